//! Results of a check: a verdict for each rule, and the findings behind it.

use std::cell::RefCell;
use std::collections::BTreeMap;

use runtime_model::digest::ComponentDigest;
use runtime_model::ids::TypeName;
use serde_json::Value as Json;

use super::rule::ContractRule;
use super::sample::Sample;

/// Maximum number of findings that are kept for one rule. The others are counted.
const MAX_FINDINGS: usize = 5;

/// Result of checking one rule.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RuleVerdict {
    /// The rule was checked, and the component always followed it.
    Passed,
    /// The component broke the rule.
    Failed,
    /// The rule could not be checked completely, for this reason. Counts neither as passed nor as
    /// failed.
    NotTried(String),
    /// The rule does not apply to the component, for this reason.
    NotApplicable(String),
}

impl RuleVerdict {
    /// Returns the name of the verdict in records.
    pub fn as_str(&self) -> &'static str {
        match self {
            Self::Passed => "passed",
            Self::Failed => "failed",
            Self::NotTried(_) => "not-tried",
            Self::NotApplicable(_) => "not-applicable",
        }
    }

    /// Returns the reason, for verdicts without findings.
    pub fn reason(&self) -> Option<&str> {
        match self {
            Self::NotTried(reason) | Self::NotApplicable(reason) => Some(reason),
            Self::Passed | Self::Failed => None,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum FindingSeverity {
    /// Information only.
    Note,
    /// Probably wrong, but the check cannot be certain.
    Warning,
    /// The rule is broken.
    Failure,
}

impl FindingSeverity {
    /// Returns the name of the severity in records.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Note => "note",
            Self::Warning => "warning",
            Self::Failure => "failure",
        }
    }
}

/// An observation about the component.
#[derive(Debug, Clone, PartialEq)]
pub struct Finding {
    pub severity: FindingSeverity,
    /// Description in one sentence. Text from the module is escaped and truncated.
    pub what: String,
    /// Name of the declaration that caused the finding.
    pub sample: Option<String>,
    /// Input of the call: the declaration, unless the check passed something else.
    pub input: Option<Json>,
}

/// Result for one rule.
#[derive(Debug, Clone, PartialEq)]
pub struct RuleReport {
    pub rule: ContractRule,
    pub verdict: RuleVerdict,
    /// Number of times that the rule was checked.
    pub tried: u64,
    /// Findings, the most severe first. Only a few are kept.
    pub findings: Vec<Finding>,
    /// Number of further findings.
    pub more: u64,
}

/// Result of checking a component.
#[derive(Debug, Clone, PartialEq)]
pub struct CheckReport {
    pub component: ComponentDigest,
    /// Resource type of the component, if it describes itself.
    pub type_name: Option<TypeName>,
    /// Interfaces of `runtime:unstable` that it imports.
    pub unstable_imports: Vec<&'static str>,
    /// Number of the author's declarations that were used.
    pub authored: usize,
    /// Number of generated declarations that were used.
    pub generated: usize,
    /// Results for all rules, in the order of the rules.
    pub rules: Vec<RuleReport>,
}

impl CheckReport {
    /// Returns the number of rules with this verdict.
    pub fn count(&self, word: &str) -> usize {
        self.rules.iter().filter(|rule| rule.verdict.as_str() == word).count()
    }
}

#[derive(Default)]
struct RuleTally {
    tried: u64,
    failed: bool,
    not_tried: Option<String>,
    not_applicable: Option<String>,
    findings: Vec<Finding>,
    more: u64,
}

/// Collects the results of a check.
#[derive(Default)]
pub(super) struct Ledger(RefCell<BTreeMap<ContractRule, RuleTally>>);

impl Ledger {
    /// Counts one check of the rule.
    pub(super) fn tried(&self, rule: ContractRule) {
        self.update_tally(rule, |entry| entry.tried += 1);
    }

    /// Records that a part of the rule could not be checked. Keeps the first reason.
    pub(super) fn not_tried(&self, rule: ContractRule, reason: impl Into<String>) {
        self.update_tally(rule, |entry| {
            entry.not_tried.get_or_insert_with(|| reason.into());
        });
    }

    /// Records that the rule does not apply. Keeps the first reason.
    pub(super) fn not_applicable(&self, rule: ContractRule, reason: impl Into<String>) {
        self.update_tally(rule, |entry| {
            entry.not_applicable.get_or_insert_with(|| reason.into());
        });
    }

    /// Returns true if the rule is broken.
    pub(super) fn has_failed(&self, rule: ContractRule) -> bool {
        self.update_tally(rule, |entry| entry.failed)
    }

    /// Records that a rule is broken.
    pub(super) fn fail(
        &self,
        rule: ContractRule,
        sample: Option<&Sample>,
        what: impl Into<String>,
    ) {
        self.record(rule, FindingSeverity::Failure, sample, what.into(), None);
    }

    /// Records a finding of any severity. Without `input`, the finding shows the declaration.
    pub(super) fn record(
        &self,
        rule: ContractRule,
        severity: FindingSeverity,
        sample: Option<&Sample>,
        what: String,
        input: Option<Json>,
    ) {
        let input = input.or_else(|| sample.map(Sample::display_json));
        let sample = sample.map(|sample| sample.name.clone());
        self.find(rule, Finding { severity, what, sample, input });
    }

    fn find(&self, rule: ContractRule, finding: Finding) {
        self.update_tally(rule, |entry| {
            entry.failed |= finding.severity == FindingSeverity::Failure;
            // The same finding with another declaration adds no information.
            if entry.findings.iter().any(|known| known.what == finding.what) {
                entry.more += 1;
                return;
            }
            if entry.findings.len() < MAX_FINDINGS {
                entry.findings.push(finding);
                return;
            }
            entry.more += 1;
            let milder = entry.findings.iter_mut().find(|known| known.severity < finding.severity);
            if let Some(milder) = milder {
                *milder = finding;
            }
        });
    }

    fn update_tally<T>(&self, rule: ContractRule, change: impl FnOnce(&mut RuleTally) -> T) -> T {
        change(self.0.borrow_mut().entry(rule).or_default())
    }

    /// Returns all rules with their verdict. A rule without any record was not checked, for the
    /// reason `otherwise`.
    pub(super) fn conclude(self, otherwise: &str) -> Vec<RuleReport> {
        let mut entries = self.0.into_inner();
        let conclude = |rule: &ContractRule| {
            let mut entry = entries.remove(rule).unwrap_or_default();
            entry.findings.sort_by_key(|finding| std::cmp::Reverse(finding.severity));
            RuleReport {
                rule: *rule,
                verdict: verdict(&entry, otherwise),
                tried: entry.tried,
                findings: entry.findings,
                more: entry.more,
            }
        };
        ContractRule::ALL.iter().map(conclude).collect()
    }
}

fn verdict(entry: &RuleTally, otherwise: &str) -> RuleVerdict {
    match entry {
        RuleTally { failed: true, .. } => RuleVerdict::Failed,
        RuleTally { not_tried: Some(reason), .. } => RuleVerdict::NotTried(reason.clone()),
        RuleTally { tried: 1.., .. } => RuleVerdict::Passed,
        RuleTally { not_applicable: Some(reason), .. } => {
            RuleVerdict::NotApplicable(reason.clone())
        }
        _ => RuleVerdict::NotTried(otherwise.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn finding(severity: FindingSeverity, what: &str) -> Finding {
        Finding { severity, what: what.into(), sample: None, input: None }
    }

    #[test]
    fn unchecked_rules_never_pass() {
        let ledger = Ledger::default();
        ledger.tried(ContractRule::EnsureWords);
        ledger.not_tried(ContractRule::EnsureWords, "no declaration with `link`");
        ledger.tried(ContractRule::CompilePure);
        ledger.not_applicable(ContractRule::AssignSlots, "no assets");
        ledger.tried(ContractRule::ValidateTypes);
        ledger.not_tried(ContractRule::ValidateTypes, "one");
        ledger.find(ContractRule::ValidateTypes, finding(FindingSeverity::Failure, "accepted"));
        let report = ledger.conclude("nothing got that far");
        let of = |rule: ContractRule| {
            report.iter().find(|report| report.rule == rule).unwrap().verdict.clone()
        };
        assert_eq!(
            of(ContractRule::EnsureWords),
            RuleVerdict::NotTried("no declaration with `link`".into())
        );
        assert_eq!(of(ContractRule::CompilePure), RuleVerdict::Passed);
        assert_eq!(of(ContractRule::AssignSlots), RuleVerdict::NotApplicable("no assets".into()));
        assert_eq!(of(ContractRule::ValidateTypes), RuleVerdict::Failed);
        assert_eq!(
            of(ContractRule::NeverTraps),
            RuleVerdict::NotTried("nothing got that far".into())
        );
        assert_eq!(report.len(), ContractRule::ALL.len());
    }

    #[test]
    fn most_severe_findings_are_kept() {
        let ledger = Ledger::default();
        for number in 0..7 {
            ledger.find(
                ContractRule::ValidateStrict,
                finding(FindingSeverity::Warning, &number.to_string()),
            );
        }
        ledger.find(ContractRule::ValidateStrict, finding(FindingSeverity::Failure, "grave"));
        ledger.find(ContractRule::ValidateStrict, finding(FindingSeverity::Failure, "grave"));
        let report = ledger
            .conclude("")
            .into_iter()
            .find(|report| report.rule == ContractRule::ValidateStrict)
            .unwrap();
        assert_eq!((report.findings.len(), report.more), (MAX_FINDINGS, 4));
        assert_eq!(report.findings[0].what, "grave");
    }
}
