//! Selects the flaw of this component. A test writes its name into the component's own bytes.

use std::hint::black_box;
use std::sync::atomic::{AtomicU32, Ordering};

/// Placeholder for the name. Tests search for the text before `none`, and pad the name with dots.
static BEHAVIOUR: [u8; 48] = *b"broken-behaviour=none...........................";

/// Length of the text before the name.
const PREFIX: usize = "broken-behaviour=".len();

/// Defines the flaws and a list of their names.
macro_rules! flaws {
    ($($(#[doc = $doc:literal])* $name:ident = $word:literal,)*) => {
        /// A flaw.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Flaw {
            $($(#[doc = $doc])* $name,)*
        }

        impl Flaw {
            /// Every flaw with its name.
            pub const ALL: &[(Self, &str)] = &[$((Self::$name, $word)),*];
        }
    };
}

flaws! {
    /// `describe` counts its calls.
    DescribeCounts = "describe-counts",
    /// `describe` traps.
    DescribeTraps = "describe-traps",
    /// `describe` returns an attribute without documentation.
    DescribeSilent = "describe-silent",
    /// `describe` returns a default of the wrong type.
    DescribeDefault = "describe-default",
    /// `describe` requests an unknown permission.
    AskUnknown = "ask-unknown",
    /// `compile` counts its calls.
    CompileCounts = "compile-counts",
    /// The result of `compile` depends on the previous declaration.
    CompileLooksBack = "compile-looks-back",
    /// `compile` reads the clock.
    CompileClock = "compile-clock",
    /// `compile` runs forever.
    CompileSpins = "compile-spins",
    /// `compile` allocates all available memory.
    CompileAllocates = "compile-allocates",
    /// `compile` returns text that is no JSON.
    CompileBroken = "compile-broken",
    /// `compile` reads an attribute that is not described.
    CompileReadsUnknown = "compile-reads-unknown",
    /// `compile` treats a value that waits for the node as omitted.
    CompileIgnoresWaiting = "compile-ignores-waiting",
    /// `compile` quotes a value in a message.
    CompileQuotes = "compile-quotes",
    /// An asset refers to an attribute that does not exist.
    AssetBlames = "asset-blames",
    /// `assign-asset` accepts every slot.
    SlotAny = "slot-any",
    /// `validate` does not list the asset.
    AssetUnlisted = "asset-unlisted",
    /// The value of an omitted attribute differs from the documented default.
    DefaultDiffers = "default-differs",
    /// An alias of `ensure` has the meaning of another word.
    AliasDiffers = "alias-differs",
    /// `compile` rejects a word of `ensure`.
    WordRefused = "word-refused",
    /// `identity` reads an attribute that is not flagged identity.
    IdentityReads = "identity-reads",
    /// `identity` returns another path than `validate`.
    IdentityDiffers = "identity-differs",
    /// `validate` rejects the result of `compile`.
    ValidateRefuses = "validate-refuses",
    /// `validate` counts its calls.
    ValidateCounts = "validate-counts",
    /// `validate` returns a timeout of 0.
    ValidateNoTime = "validate-no-time",
    /// `validate` accepts unknown fields.
    ValidateUnknown = "validate-unknown",
    /// `validate` accepts values of another type.
    ValidateTypes = "validate-types",
    /// `validate` omits a check that `compile` makes.
    ValidateLoose = "validate-loose",
    /// `test-view` omits an attribute.
    ViewHides = "view-hides",
    /// `test-view` contains an attribute under its alias.
    ViewAlias = "view-alias",
    /// `test-view` returns null for an attribute that is set.
    ViewNull = "view-null",
    /// An exported value differs from the desired state.
    ExportDiffers = "export-differs",
    /// Exporting an unmanaged attribute traps.
    ExportTraps = "export-traps",
    /// Exporting an attribute reads a sensitive one.
    ExportReads = "export-reads",
    /// `relationships` returns an order between other resources.
    EdgeOthers = "edge-others",
    /// `relationships` returns an order with a resource that does not exist.
    EdgeUnknown = "edge-unknown",
    /// `relationships` requests an action that `validate` does not list.
    EdgeAction = "edge-action",
    /// `equal` accepts attributes that no selector names.
    EqualAny = "equal-any",
    /// `equal` returns false for identical values.
    EqualNever = "equal-never",
    /// `migrate` accepts state of the current version.
    MigrateAny = "migrate-any",
}

/// Returns true if the component has this flaw.
pub fn has(flaw: Flaw) -> bool {
    // `black_box` stops the compiler from assuming the original value, because a test may have
    // replaced it.
    let behaviour = black_box(&BEHAVIOUR);
    let word = behaviour[PREFIX..].split(|byte| *byte == b'.').next().unwrap_or_default();
    Flaw::ALL.iter().any(|(known, name)| *known == flaw && name.as_bytes() == word)
}

/// Returns the number of previous calls in this instance.
pub fn count() -> u32 {
    static COUNT: AtomicU32 = AtomicU32::new(0);
    COUNT.fetch_add(1, Ordering::Relaxed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flaw_names_fit_into_placeholder() {
        assert!(
            Flaw::ALL
                .iter()
                .all(|(flaw, word)| PREFIX + word.len() < BEHAVIOUR.len() && !has(*flaw))
        );
    }
}
