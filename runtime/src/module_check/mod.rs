//! Checks a component against the contract.
//!
//! [`check`] loads a component and checks each [`Rule`] with the author's declarations and with
//! generated ones. A rule that could not be checked is reported as such, and never counts as
//! passed. Only definition functions are called, so nothing runs against a node. The caller reads
//! the declarations from files and starts the second process whose results must be the same
//! ([`Elsewhere`]).

mod checks;
pub mod descriptors;
mod generate;
mod mutate;
mod parameters;
mod probe;
mod provider;
mod report;
mod rule;
mod sample;
mod subject;
#[cfg(test)]
pub(crate) mod testing;
mod told;
mod transcript;
mod values;

use std::time::Duration;

pub use report::{Finding, Report, RuleReport, Severity, Verdict};
pub use rule::Rule;
pub use sample::{ChildBlock, Sample, slot};
pub use transcript::{Elsewhere, Transcript};

use crate::engine::{CallError, Engine, EngineError, Fault, Loaded, Module};
use crate::model::digest::ComponentDigest;
use probe::Probe;
use report::Ledger;
use sample::free_name;
use transcript::Instances;

/// Maximum duration of a call during a check. It is a fifth of the limit in a run, so that slower
/// machines stay within that limit.
pub const DEADLINE: Duration = Duration::from_secs(2);

/// Maximum number of the author's declarations that are used.
pub const MAX_SAMPLES: usize = 64;

/// Reason for a rule that was never checked.
const NOTHING_TO_TRY: &str = "no declaration reached this check";

/// Checks a component with the author's declarations, at most [`MAX_SAMPLES`] of them.
///
/// # Errors
/// If it does not fit the contract at all.
pub fn check(
    engine: &Engine,
    bytes: &[u8],
    samples: &[Sample],
    elsewhere: Option<&(dyn Elsewhere + Sync)>,
) -> Result<Report, EngineError> {
    match engine.load_any(bytes) {
        Ok(Loaded::Type(module)) => Ok(crate::engine::on_large_stack(|| checked(&module, samples, elsewhere))),
        Ok(Loaded::Provider(found)) => {
            Ok(crate::engine::on_large_stack(|| provider::check(&found, &named_apart(samples), elsewhere)))
        }
        Err(EngineError::Describe { digest, source }) => {
            Ok(undescribed(digest, describe_rule(&source), source.fault.to_string()))
        }
        Err(EngineError::Description { digest, reason }) => Ok(undescribed(digest, Rule::DescribeValid, reason)),
        Err(error) => Err(error),
    }
}

/// Returns the component's results, for comparison with those in another process.
///
/// # Errors
/// If it cannot be loaded.
pub fn transcribe(engine: &Engine, bytes: &[u8], samples: &[Sample]) -> Result<Transcript, EngineError> {
    let module = match engine.load_any(bytes)? {
        Loaded::Type(module) => module,
        Loaded::Provider(found) => {
            return Ok(crate::engine::on_large_stack(|| provider::transcribe(&found, &named_apart(samples))));
        }
    };
    Ok(crate::engine::on_large_stack(|| {
        let ledger = Ledger::default();
        let subjects = subject::gather(&Probe::new(&module, &ledger), &named_apart(samples));
        // Reversed, so that the calls happen in another order, too.
        let samples: Vec<Sample> = subjects.into_iter().rev().map(|subject| subject.sample).collect();
        Transcript::of(&module, &samples, Instances::Fresh)
    }))
}

fn checked(module: &Module, samples: &[Sample], elsewhere: Option<&(dyn Elsewhere + Sync)>) -> Report {
    let ledger = Ledger::default();
    ledger.tried(Rule::DescribeTotal);
    ledger.tried(Rule::DescribeValid);
    let samples = named_apart(samples);
    if samples.is_empty() {
        ledger.not_tried(Rule::SamplesAccepted, "no declaration: pass a file with `--declaration`");
    }
    let probe = Probe::new(module, &ledger);
    let subjects = subject::gather(&probe, &samples);
    checks::describe::check(&probe, &subjects);
    checks::purity::check(&probe, &subjects, elsewhere);
    checks::omitted::check(&probe, &subjects);
    checks::ensure::check(&probe, &subjects);
    checks::assets::check(&probe, &subjects);
    checks::view::check(&probe, &subjects);
    // Runs after the rules about purity and the test view, because it depends on their results.
    checks::validate::check(&probe, &subjects);
    checks::relationships::check(&probe, &subjects);
    checks::selectors::check(&probe, &subjects);
    checks::messages::check(&probe, &subjects);
    let given = subjects.iter().filter(|subject| subject.sample.is_given).count();
    Report {
        component: module.digest(),
        type_name: Some(module.type_name().clone()),
        given,
        generated: subjects.len() - given,
        rules: ledger.conclude(NOTHING_TO_TRY),
    }
}

/// Gives each sample a unique name, which identifies its results.
fn named_apart(samples: &[Sample]) -> Vec<Sample> {
    let mut apart: Vec<Sample> = Vec::new();
    for sample in samples.iter().take(MAX_SAMPLES) {
        let name = free_name(&sample.name, apart.iter().map(|known| known.name.as_str()));
        apart.push(Sample { name, ..sample.clone() });
    }
    apart
}

fn describe_rule(error: &CallError) -> Rule {
    match error.fault {
        Fault::Trap { .. } | Fault::Panic { .. } => Rule::DescribeTotal,
        _ => probe::broken_rule(error),
    }
}

/// Returns the report on a component without a usable description.
fn undescribed(component: ComponentDigest, rule: Rule, what: String) -> Report {
    let ledger = Ledger::default();
    if rule == Rule::DescribeValid {
        ledger.tried(Rule::DescribeTotal);
    }
    ledger.find(rule, Finding { severity: Severity::Failure, what, sample: None, input: None });
    let rules = ledger.conclude("the component has no valid description");
    Report { component, type_name: None, given: 0, generated: 0, rules }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::builtins;
    use crate::engine::EngineOptions;

    /// Creates the second transcript in this same process. For tests only.
    struct Here(Vec<u8>, Vec<Sample>);

    impl Elsewhere for Here {
        fn transcript(&self) -> Result<Transcript, String> {
            transcribe(&engine(), &self.0, &self.1).map_err(|error| error.to_string())
        }
    }

    fn engine() -> Engine {
        Engine::new(EngineOptions { definition_deadline: DEADLINE, ..EngineOptions::cached() }).unwrap()
    }

    #[test]
    fn builtins_pass_all_rules() {
        let mut failed = Vec::new();
        for builtin in builtins::all() {
            let samples = crate::pipeline::read_samples("samples.hcl", builtin.samples.to_owned()).unwrap();
            assert!(!samples.is_empty(), "`modules/{}/samples.hcl` declares nothing", builtin.name);
            let elsewhere = Here(builtin.bytes.to_vec(), samples.clone());
            let report = check(&engine(), builtin.bytes, &samples, Some(&elsewhere)).unwrap();
            for rule in &report.rules {
                let is_kept = matches!(rule.verdict, Verdict::Passed | Verdict::NotApplicable(_));
                let warnings: Vec<_> = rule.findings.iter().filter(|finding| finding.severity > Severity::Note).collect();
                if !is_kept || !warnings.is_empty() {
                    failed.push(format!("{}: {rule:#?}", builtin.name));
                }
            }
        }
        assert!(failed.is_empty(), "{}", failed.join("\n"));
    }

    #[test]
    fn check_rejects_non_component() {
        assert!(matches!(check(&engine(), b"text", &[], None), Err(EngineError::Invalid { .. })));
    }

    #[test]
    fn duplicate_sample_names_are_numbered() {
        let sample = Sample {
            type_name: "thing".parse().unwrap(),
            name: "a".into(),
            is_given: true,
            attributes: Default::default(),
            blocks: vec![],
        };
        let apart = named_apart(&vec![sample; 3]);
        assert_eq!(apart.iter().map(|sample| sample.name.as_str()).collect::<Vec<_>>(), ["a", "a:2", "a:3"]);
        assert_eq!(named_apart(&vec![apart[0].clone(); 100]).len(), MAX_SAMPLES);
    }
}
