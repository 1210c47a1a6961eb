//! The rules, as data. docs/reference/conformance.md gives the reason for each rule and shows how
//! to check it.

macro_rules! rules {
    ($($(#[$doc:meta])* $name:ident = $id:literal, $holds:literal;)*) => {
        /// A rule that every component must follow.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum ContractRule {
            $(#[doc = $holds] $name,)*
        }

        impl ContractRule {
            /// All rules, in the order of reports.
            pub const ALL: &[Self] = &[$(Self::$name),*];

            /// Returns the name of the rule, whose meaning never changes.
            pub fn id(self) -> &'static str {
                match self { $(Self::$name => $id,)* }
            }

            /// Returns the rule as a sentence.
            pub fn holds(self) -> &'static str {
                match self { $(Self::$name => $holds,)* }
            }
        }
    };
}

rules! {
    DescribeTotal = "describe-total", "`describe` always returns a description";
    DescribeValid = "describe-valid", "the description is within the limits, and its names, types, defaults and selectors are consistent";
    DescribeDocumented = "describe-documented", "the type and each attribute, block, output and value of `ensure` have documentation";
    DescribeStable = "describe-stable", "`describe` returns the same result in any instance and process";
    CapabilityAsks = "capability-asks", "each requested permission exists, is requested once and has a reason";
    ImportsNone = "imports-none", "definition functions call only the declaration and the catalog";
    LimitsKept = "limits-kept", "definition functions stay well within their limits of time, memory and stack";
    NeverTraps = "never-traps", "definition functions return a result or an error for every input";
    AnswersForm = "answers-form", "results are JSON within the limits of the contract";
    ReadsDescribed = "reads-described", "definition functions read only attributes and blocks that `describe` lists";
    IdentityReads = "identity-reads", "`identity` reads only identity attributes";
    SamplesAccepted = "samples-accepted", "each declaration of the author compiles";
    CompilePure = "compile-pure", "the same declaration compiles to the same bytes in any instance, order and process";
    AnswersRepeat = "answers-repeat", "all other functions also return the same result each time";
    DefaultOmitted = "default-omitted", "setting an attribute to its default has the same result as omitting it";
    DeferredPassedOn = "deferred-passed-on", "`compile` returns a parameter error if it reads a value that only the node knows";
    EnsureWords = "ensure-words", "each value of `ensure` and each alias is accepted";
    EnsureCanonical = "ensure-canonical", "canonical values of `ensure` stay unchanged, and aliases become canonical";
    AssetsNamed = "assets-named", "assets refer to attributes that `describe` lists, and URLs have a checksum";
    AssignSlots = "assign-slots", "each requested slot accepts its asset, plain or sensitive, and no other slot does";
    ValidateAccepts = "validate-accepts", "`validate` accepts the results of `compile`";
    ValidateSemantics = "validate-semantics", "the results of `validate` are valid: a timeout from 1 ms to 24 h, known domains, actions and assets";
    IdentityFootprint = "identity-footprint", "`identity` and `validate` return the same claims, effects and paths";
    ValidateUnknown = "validate-unknown", "`validate` rejects unknown fields at every level";
    ValidateTypes = "validate-types", "`validate` rejects values of the wrong type";
    ValidateStrict = "validate-strict", "`validate` rejects all other states that `compile` cannot return";
    ViewDeclared = "view-declared", "`test-view` shows each attribute by its canonical name, and null if it is not managed";
    ExportEquals = "export-equals", "an exported attribute has the value that `compile` uses";
    ExportReads = "export-reads", "an export reads only the attributes that it needs";
    RelationshipsOwn = "relationships-own", "each derived order connects the resource with another one in the catalog";
    RelationshipsActions = "relationships-actions", "a derived order for an action names a prerequisite of its dependent";
    SelectorsTotal = "selectors-total", "migration, equality and replacement are supported exactly where they are declared";
    MessagesSilent = "messages-silent", "messages never quote values";
}

impl ContractRule {
    /// Returns the rule with this name.
    pub fn named(id: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|rule| rule.id() == id)
    }
}

impl std::fmt::Display for ContractRule {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.id())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn names_are_unique_and_found() {
        let ids: BTreeSet<&str> = ContractRule::ALL.iter().map(|rule| rule.id()).collect();
        assert_eq!(ids.len(), ContractRule::ALL.len());
        assert!(ContractRule::ALL.iter().all(|rule| ContractRule::named(rule.id()) == Some(*rule)));
        assert_eq!(ContractRule::named("no-such-rule"), None);
    }

    #[test]
    fn reference_explains_every_rule() {
        let page = include_str!("../../../../docs/reference/conformance.md");
        for rule in ContractRule::ALL {
            assert!(
                page.contains(&format!("### `{rule}`\n")),
                "docs/reference/conformance.md lacks `{rule}`"
            );
        }
    }
}
