//! Rules about repeatable results: in one instance called twice, in another order, in another
//! instance and in another process.

use crate::probe::Probe;
use crate::rule::ContractRule;
use crate::sample::Sample;
use crate::subject::CompiledSample;
use crate::transcript::{InstanceReuse, OtherProcess, Transcript};

/// Rules that a transcript checks.
const TRANSCRIPT_RULES: [ContractRule; 3] =
    [ContractRule::DescribeStable, ContractRule::CompilePure, ContractRule::AnswersRepeat];

pub(crate) fn check(
    probe: &Probe<'_>,
    subjects: &[CompiledSample],
    other_process: Option<&(dyn OtherProcess + Sync)>,
) {
    let samples: Vec<Sample> = subjects.iter().map(|subject| subject.sample.clone()).collect();
    let backwards: Vec<Sample> = samples.iter().rev().cloned().collect();
    let twice: Vec<Sample> = samples.iter().chain(&samples).cloned().collect();
    let fresh = Transcript::of(probe.module, &samples, InstanceReuse::Fresh);
    let again = Transcript::of(probe.module, &samples, InstanceReuse::Fresh);
    // The second answer of an instance replaces the first.
    let repeated = Transcript::of(probe.module, &twice, InstanceReuse::One);
    let reversed = Transcript::of(probe.module, &backwards, InstanceReuse::One);
    let described = has_stable_description(probe);
    for function in fresh.answers.keys() {
        probe.ledger.tried(rule_of(function));
    }
    compare(probe, &fresh, &again, "in another instance");
    compare(probe, &fresh, &repeated, "when called again in one instance");
    compare(probe, &fresh, &reversed, "when called in another order");
    if !described {
        probe.fail(
            ContractRule::DescribeStable,
            None,
            "`describe` returns another result when called again in one instance",
        );
    }
    let other = other_process.map_or_else(
        || Err("no other process was started".to_owned()),
        |other_process| other_process.transcript(),
    );
    match other {
        Ok(other) => compare(probe, &fresh, &other, "in another process with another environment"),
        Err(why) => TRANSCRIPT_RULES.iter().for_each(|rule| {
            probe.ledger.not_tried(*rule, format!("not compared with another process: {why}"))
        }),
    }
}

/// Returns true if one instance returns the same description three times, and it is the one from
/// loading.
fn has_stable_description(probe: &Probe<'_>) -> bool {
    let Ok(mut session) = probe.module.session("describe") else { return true };
    (0..3).all(|_| match session.describe() {
        Ok(Ok(description)) => description == *probe.description(),
        Ok(Err(_)) => false,
        Err(error) => {
            probe.record_failed_call(&error, None);
            true
        }
    })
}

fn rule_of(function: &str) -> ContractRule {
    match function {
        "describe" => ContractRule::DescribeStable,
        "compile" | "assign-asset" => ContractRule::CompilePure,
        _ => ContractRule::AnswersRepeat,
    }
}

/// Reports the differences between two transcripts. If `compile` differs for a declaration, the
/// functions that use its result are not reported.
fn compare(probe: &Probe<'_>, one: &Transcript, other: &Transcript, how: &str) {
    let found = one.differences(other);
    let compiled_otherwise = |sample: &str| {
        found.iter().any(|(function, key)| {
            rule_of(function) == ContractRule::CompilePure && first_word(key) == sample
        })
    };
    for (function, key) in &found {
        let follows = matches!(function.as_str(), "validate" | "test-view" | "relationships")
            && compiled_otherwise(first_word(key));
        if !follows {
            let of = if key.is_empty() { String::new() } else { format!(" for `{key}`") };
            probe.fail(
                rule_of(function),
                None,
                format!("`{function}` returns another result{of} {how}"),
            );
        }
    }
}

fn first_word(key: &str) -> &str {
    key.split(' ').next().unwrap_or_default()
}
