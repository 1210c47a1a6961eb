//! Selects the act of the guest and the function that performs it. The attribute `behaviour`
//! contains this selection. For functions that get no declaration, it is in the component's own
//! bytes.

use std::hint::black_box;

/// Placeholder for the behaviour. A test replaces the dots in the component's bytes.
static EMBEDDED_BEHAVIOUR: [u8; 64] =
    *b"hostile-behaviour=..............................................";

/// Length of the text before the behaviour.
const PREFIX: usize = "hostile-behaviour=".len();

/// Defines an enum of words and a list of all its values.
macro_rules! words {
    ($(#[$meta:meta])* $name:ident { $($(#[$doc:meta])* $variant:ident = $word:literal),* $(,)? }) => {
        $(#[$meta])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum $name {
            $($(#[$doc])* $variant),*
        }

        impl $name {
            /// Every value with its word.
            pub const ALL: &[(Self, &str)] = &[$((Self::$variant, $word)),*];

            /// Returns the value for a word.
            pub fn from_word(word: &str) -> Option<Self> {
                Self::ALL.iter().find(|(_, known)| *known == word).map(|(value, _)| *value)
            }
        }
    };
}

words! {
    /// A function of the contract.
    EntryPoint {
        Identity = "identity",
        Compile = "compile",
        Validate = "validate",
        Relationships = "relationships",
        ResolveExport = "resolve-export",
        TestView = "test-view",
        AssignAsset = "assign-asset",
        Migrate = "migrate",
        /// `removal.absent-state`.
        AbsentState = "absent-state",
        Equal = "equal",
        MustReplace = "must-replace",
        MustReplaceOnDrift = "must-replace-on-drift",
        /// Its act comes from the component's own bytes.
        Describe = "describe",
        /// Its act comes from the component's own bytes.
        Capabilities = "capabilities",
        InspectSafety = "inspect-safety",
        CompositionConflicts = "composition-conflicts",
        Check = "check",
        Apply = "apply",
        Verify = "verify",
        Perform = "perform",
        Refresh = "refresh",
        Recover = "recover",
        Read = "read",
    }
}

words! {
    /// An act of the guest.
    Act {
        /// Run forever.
        Spin = "spin",
        /// Wait for a timer of WASI.
        Sleep = "sleep",
        /// Run for three seconds.
        Dawdle = "dawdle",
        /// Allocate memory until it fails.
        Allocate = "allocate",
        /// Panic, which traps.
        Trap = "trap",
        /// Recurse forever.
        Recurse = "recurse",
        /// Read WASI's monotonic clock.
        ReadClock = "read-clock",
        /// Read random bytes from WASI.
        ReadRandom = "read-random",
        /// Read WASI's environment.
        ReadEnvironment = "read-environment",
        /// Read a fact.
        ReadFact = "read-fact",
        /// Look up an account.
        FindUser = "find-user",
        /// Observe `path` through the host.
        Observe = "observe",
        /// Observe `other`, which the effects do not name.
        ObserveOther = "observe-other",
        /// Read the content of `other`.
        ReadOther = "read-other",
        /// Read an asset that `validate` did not list.
        ReadAsset = "read-asset",
        /// Read its own sensitive content.
        ReadSecret = "read-secret",
        /// Read the size of its own sensitive content.
        SizeSecret = "size-secret",
        /// Read the content of `path`.
        ReadOwn = "read-own",
        /// Write its own sensitive content to `path`. Without such content, use that of another
        /// resource.
        StageSecret = "stage-secret",
        /// Name the sensitive content of another resource.
        NameSecret = "name-secret",
        /// Write a file at `path`.
        Write = "write",
        /// Write a file at `path` and ignore errors.
        WriteQuietly = "write-quietly",
        /// Write a file at `other`.
        WriteOther = "write-other",
        /// Stage a file at `path` and never commit it.
        StageOnly = "stage-only",
        /// Set the mode of the object at `path`.
        SetAttributes = "set-attributes",
        /// Create a directory at `path`.
        MakeDirectory = "make-directory",
        /// Create a symbolic link at `path`, to `other`.
        MakeSymlink = "make-symlink",
        /// Remove the object at `path`, recursively.
        Remove = "remove",
        /// Remove the object at `other`, recursively.
        RemoveOther = "remove-other",
        /// Discard a staged file under a name that the guest chooses.
        DiscardStaged = "discard-staged",
        /// Open handles forever and keep them.
        LeakHandles = "leak-handles",
        /// Make the host calls in `note`, and log the result of each.
        Call = "call",
        /// Make the call of `runtime:module` in `other`, and return an error with its result.
        Ask = "ask",
        /// Repeat every call for `path` as often as `note` specifies, and log the results.
        Storm = "storm",
        /// Use a handle after returning it.
        ClosedHandle = "closed-handle",
        /// Use a handle that the host never issued.
        ForgedHandle = "forged-handle",
        /// Write log messages without limit.
        FloodLog = "flood-log",
        /// Return a string of 20 MiB.
        HugeString = "huge-string",
        /// Return a list with 20,000 entries.
        HugeList = "huge-list",
        /// Return text that is not JSON.
        BadJson = "bad-json",
        /// Return a field of a later contract that the host must understand.
        LaterField = "later-field",
        /// Return one that it may ignore.
        OptionalField = "optional-field",
        /// Return JSON that is not canonical.
        LooseJson = "loose-json",
        /// Return JSON with 100,000 nested lists.
        DeepJson = "deep-json",
        /// Return words that the contract does not define.
        UnknownWord = "unknown-word",
        /// Return escape sequences, line breaks and direction marks in every text.
        ControlCharacters = "control-characters",
        /// Claim and affect `other`. In `validate` this differs from the result of `identity`.
        ClaimOther = "claim-other",
        /// Claim the path in `note`.
        ClaimNoted = "claim-noted",
        /// Claim the part `path` of the object `other`, in a separate domain.
        ClaimPart = "claim-part",
        /// Claim the whole object `other`, in a separate domain.
        ClaimWhole = "claim-whole",
        /// Read an attribute that is not flagged identity.
        ReadUnflagged = "read-unflagged",
        /// Read an attribute that `describe` does not list.
        ReadUnknown = "read-unknown",
        /// Return a timeout of 0.
        NoTimeout = "no-timeout",
        /// Return the longest timeout that fits in the type.
        EndlessTimeout = "endless-timeout",
        /// Name an asset that the bundle does not contain.
        NameAsset = "name-asset",
        /// Derive an order between two other resources.
        OrderOthers = "order-others",
        /// Derive an order after the first other resource.
        OrderFirst = "order-first",
        /// Derive an order after the first other resource, for a shared action that `validate`
        /// declares.
        OrderAction = "order-action",
        /// Derive an order after the first other resource, for a shared action that `validate` does
        /// not declare.
        SmuggleAction = "smuggle-action",
        /// Derive an order that puts the first other resource after this one, for a shared action
        /// that the other one did not request.
        PushAction = "push-action",
        /// Derive an order after the resource in `note`.
        OrderNoted = "order-noted",
        /// Derive an order after itself.
        OrderItself = "order-itself",
        /// Derive an order after a resource that does not exist.
        OrderNobody = "order-nobody",
        /// Return a number as an output that is described as text.
        WrongOutput = "wrong-output",
        /// Return an output that is not described.
        MoreOutputs = "more-outputs",
        /// Omit an output that is described.
        FewerOutputs = "fewer-outputs",
        /// Return no outputs.
        NoOutputs = "no-outputs",
        /// Return outputs of 2 MiB.
        HugeOutputs = "huge-outputs",
        /// Return an output that looks like the slot of a sensitive value.
        SlotOutput = "slot-output",
        /// Report a conflict with itself.
        Conflict = "conflict",
        /// Report a conflict once an object exists at `other`. The effects then allow reading
        /// `other`.
        ConflictWithOther = "conflict-with-other",
        /// Need a capability that the node does not offer.
        NeedMore = "need-more",
        /// Request a prerequisite that `validate` did not declare.
        UndeclaredPrerequisite = "undeclared-prerequisite",
        /// Report that the object matches the desired state. In `verify`, this follows an `apply`
        /// that did nothing.
        ClaimSuccess = "claim-success",
        /// Report that the object still differs.
        NeverConverge = "never-converge",
        /// Write to `path`, then fail and report that nothing was changed.
        DenyChange = "deny-change",
    }
}

/// One act in one function.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Behaviour {
    pub act: Act,
    pub place: EntryPoint,
}

impl Behaviour {
    /// Returns the act for `place` from the component's own bytes, or `None` for normal behaviour.
    pub fn embedded_act(place: EntryPoint) -> Option<Act> {
        // `black_box` stops the compiler from assuming the original value, because a test may have
        // replaced it.
        let text = black_box(&EMBEDDED_BEHAVIOUR)[PREFIX..]
            .split(|byte| *byte == b'.')
            .next()
            .unwrap_or_default();
        let behaviour = std::str::from_utf8(text).ok().and_then(Self::parse)?;
        (behaviour.place == place).then_some(behaviour.act)
    }

    /// Parses `act@place`. Returns `None` if either word is unknown.
    pub fn parse(text: &str) -> Option<Self> {
        let (act, place) = text.split_once('@')?;
        Some(Self { act: Act::from_word(act)?, place: EntryPoint::from_word(place)? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parse_reads_act_and_place() {
        assert_eq!(
            Behaviour::parse("spin@compile"),
            Some(Behaviour { act: Act::Spin, place: EntryPoint::Compile })
        );
        assert_eq!(
            Behaviour::parse("write-other@apply"),
            Some(Behaviour { act: Act::WriteOther, place: EntryPoint::Apply })
        );
        for wrong in ["", "spin", "spin@", "@compile", "spin@nowhere", "sing@compile"] {
            assert_eq!(Behaviour::parse(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn behaviours_fit_into_placeholder() {
        let longest = |words: &[usize]| words.iter().copied().max().unwrap_or_default();
        let acts: Vec<usize> = Act::ALL.iter().map(|(_, word)| word.len()).collect();
        let places: Vec<usize> = EntryPoint::ALL.iter().map(|(_, word)| word.len()).collect();
        assert!(PREFIX + longest(&acts) + 1 + longest(&places) < EMBEDDED_BEHAVIOUR.len());
        assert!(EntryPoint::ALL.iter().all(|(place, _)| Behaviour::embedded_act(*place).is_none()));
    }

    #[test]
    fn readme_lists_every_word() {
        let readme = include_str!("../README.md");
        let words = Act::ALL
            .iter()
            .map(|(_, word)| word)
            .chain(EntryPoint::ALL.iter().map(|(_, word)| word));
        for word in words {
            assert!(readme.contains(&format!("`{word}`")), "README.md lacks `{word}`");
        }
    }
}
