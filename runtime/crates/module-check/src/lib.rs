//! Checks a component against the contract.
//!
//! [`check`] loads a component and checks each [`ContractRule`] with the author's declarations and
//! with generated ones. A rule that could not be checked is reported as such, and never counts as
//! passed. Only definition functions are called, so nothing runs against a node. The caller reads
//! the declarations from files and starts the second process whose results must be the same
//! ([`OtherProcess`]).

#![cfg_attr(
    test,
    allow(clippy::disallowed_methods, reason = "unit tests make their own files and processes")
)]

mod checks;
mod declarations;
mod generate;
mod mutate;
pub mod pages;
mod parameters;
mod probe;
mod provider;
mod report;
mod rule;
mod sample;
mod subject;
#[cfg(test)]
pub(crate) mod testing;
mod to_json;
mod transcript;
mod values;

use std::time::Duration;

pub use declarations::{CheckRequest, check_module, read_samples, transcribe_module};
use probe::Probe;
use report::Ledger;
pub use report::{CheckReport, Finding, FindingSeverity, RuleReport, RuleVerdict};
pub use rule::ContractRule;
use runtime_engine::{Engine, EngineError, Fault, GuestCallError, LoadedComponent, Module};
use runtime_model::digest::ComponentDigest;
use sample::free_name;
pub use sample::{Sample, SampleBlock, slot};
use transcript::InstanceReuse;
pub use transcript::{OtherProcess, Transcript};

/// Maximum duration of a call during a check. It is a fifth of the limit in a run, so that slower
/// machines stay within that limit.
pub const DEADLINE: Duration = Duration::from_secs(2);

/// Maximum number of the author's declarations that are used.
pub const MAX_SAMPLES: usize = 64;

/// Reason for a rule that was never checked.
const NOT_REACHED_REASON: &str = "no declaration reached this check";

/// Checks a component with the author's declarations, at most [`MAX_SAMPLES`] of them.
///
/// # Errors
/// If it does not fit the contract at all.
pub fn check(
    engine: &Engine,
    bytes: &[u8],
    samples: &[Sample],
    other_process: Option<&(dyn OtherProcess + Sync)>,
) -> Result<CheckReport, EngineError> {
    match engine.load_any(bytes) {
        Ok(LoadedComponent::Type(module)) => {
            Ok(runtime_engine::on_large_stack(|| run_checks(&module, samples, other_process)))
        }
        Ok(LoadedComponent::Provider(found)) => Ok(runtime_engine::on_large_stack(|| {
            provider::check(&found, &with_unique_names(samples), other_process)
        })),
        Err(EngineError::Describe { digest, source }) => {
            Ok(undescribed_report(digest, describe_rule(&source), source.fault.to_string()))
        }
        Err(EngineError::Description { digest, reason }) => {
            Ok(undescribed_report(digest, ContractRule::DescribeValid, reason))
        }
        Err(error) => Err(error),
    }
}

/// Returns the component's results, for comparison with those in another process.
pub fn transcribe(
    engine: &Engine,
    bytes: &[u8],
    samples: &[Sample],
) -> Result<Transcript, EngineError> {
    let module = match engine.load_any(bytes)? {
        LoadedComponent::Type(module) => module,
        LoadedComponent::Provider(found) => {
            return Ok(runtime_engine::on_large_stack(|| {
                provider::transcribe(&found, &with_unique_names(samples))
            }));
        }
    };
    Ok(runtime_engine::on_large_stack(|| {
        let ledger = Ledger::default();
        let subjects = subject::gather(&Probe::new(&module, &ledger), &with_unique_names(samples));
        // Reversed, so that the calls happen in another order, too.
        let samples: Vec<Sample> =
            subjects.into_iter().rev().map(|subject| subject.sample).collect();
        Transcript::of(&module, &samples, InstanceReuse::Fresh)
    }))
}

fn run_checks(
    module: &Module,
    samples: &[Sample],
    other_process: Option<&(dyn OtherProcess + Sync)>,
) -> CheckReport {
    let ledger = Ledger::default();
    ledger.tried(ContractRule::DescribeTotal);
    ledger.tried(ContractRule::DescribeValid);
    let samples = with_unique_names(samples);
    if samples.is_empty() {
        ledger.not_tried(
            ContractRule::SamplesAccepted,
            "no declaration: pass a file with `--declaration`",
        );
    }
    let probe = Probe::new(module, &ledger);
    let subjects = subject::gather(&probe, &samples);
    checks::describe::check(&probe, &subjects);
    checks::purity::check(&probe, &subjects, other_process);
    checks::omitted::check(&probe, &subjects);
    checks::ensure::check(&probe, &subjects);
    checks::assets::check(&probe, &subjects);
    checks::view::check(&probe, &subjects);
    // Runs after the rules about purity and the test view, because it depends on their results.
    checks::validate::check(&probe, &subjects);
    checks::relationships::check(&probe, &subjects);
    checks::selectors::check(&probe, &subjects);
    checks::messages::check(&probe, &subjects);
    let authored = subjects.iter().filter(|subject| subject.sample.is_authored).count();
    CheckReport {
        component: module.digest(),
        unstable_imports: module.unstable_imports(),
        type_name: Some(module.type_name().clone()),
        authored,
        generated: subjects.len() - authored,
        rules: ledger.conclude(NOT_REACHED_REASON),
    }
}

/// Gives each sample a unique name, which identifies its results.
fn with_unique_names(samples: &[Sample]) -> Vec<Sample> {
    let mut unique: Vec<Sample> = Vec::new();
    for sample in samples.iter().take(MAX_SAMPLES) {
        let name = free_name(&sample.name, unique.iter().map(|known| known.name.as_str()));
        unique.push(Sample { name, ..sample.clone() });
    }
    unique
}

fn describe_rule(error: &GuestCallError) -> ContractRule {
    match error.fault {
        Fault::Trap { .. } | Fault::Panic { .. } => ContractRule::DescribeTotal,
        _ => probe::broken_rule(error),
    }
}

/// Returns the report on a component without a usable description.
fn undescribed_report(component: ComponentDigest, rule: ContractRule, what: String) -> CheckReport {
    let ledger = Ledger::default();
    if rule == ContractRule::DescribeValid {
        ledger.tried(ContractRule::DescribeTotal);
    }
    ledger.fail(rule, None, what);
    let rules = ledger.conclude("the component has no valid description");
    CheckReport {
        component,
        type_name: None,
        unstable_imports: Vec::new(),
        authored: 0,
        generated: 0,
        rules,
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn duplicate_sample_names_are_numbered() {
        let sample = Sample {
            type_name: "thing".parse().unwrap(),
            name: "a".into(),
            is_authored: true,
            attributes: Default::default(),
            blocks: vec![],
        };
        let unique = with_unique_names(&vec![sample; 3]);
        assert_eq!(
            unique.iter().map(|sample| sample.name.as_str()).collect::<Vec<_>>(),
            ["a", "a:2", "a:3"]
        );
        assert_eq!(with_unique_names(&vec![unique[0].clone(); 100]).len(), MAX_SAMPLES);
    }
}
