//! Rules about states that `validate` must refuse, because `compile` cannot return them.
//!
//! The check does not know which states are valid for a module. If `validate` accepts an altered
//! state, the check compiles the attributes in its test view. If that gives exactly the altered
//! state, the state is valid.

use host_access::text::truncate;
use runtime_engine::{TestedState, ValidatedState};
use serde_json::Value as Json;

use crate::mutate::{Mutation, MutationKind};
use crate::probe::Probe;
use crate::report::FindingSeverity;
use crate::rule::ContractRule;
use crate::sample::Sample;
use crate::subject::CompiledSample;
use crate::{mutate, subject, values};

/// Rules that a module must follow for this method to be conclusive.
const REQUIRED_RULES: [ContractRule; 3] =
    [ContractRule::ViewDeclared, ContractRule::CompilePure, ContractRule::AssignSlots];

/// Maximum number of declarations whose state is altered.
const MAX_SUBJECTS: usize = 12;

pub(crate) fn check(probe: &Probe<'_>, subjects: &[CompiledSample]) {
    check_footprints(probe, subjects);
    let known = subjects.iter().filter(|subject| subject.validated.is_some());
    for subject in known.take(MAX_SUBJECTS) {
        let Some(desired) = &subject.desired else { continue };
        for mutation in mutate::all(desired) {
            check_mutation(probe, subject, &mutation);
        }
    }
}

fn check_footprints(probe: &Probe<'_>, subjects: &[CompiledSample]) {
    for subject in subjects {
        let (Some(footprint), Some(validated)) = (&subject.footprint, &subject.validated) else {
            continue;
        };
        probe.ledger.tried(ContractRule::IdentityFootprint);
        let differs = [
            ("claims", footprint.claims != validated.footprint.claims),
            ("effects", footprint.effects != validated.footprint.effects),
            ("affected paths", footprint.affected_paths != validated.footprint.affected_paths),
        ];
        for (what, _) in differs.into_iter().filter(|(_, differs)| *differs) {
            let what = format!("`identity` and `validate` return different {what}");
            probe.fail(ContractRule::IdentityFootprint, Some(&subject.sample), what);
        }
    }
}

fn check_mutation(probe: &Probe<'_>, subject: &CompiledSample, mutation: &Mutation) {
    let Some(answer) = probe.validate(&subject.sample, &mutation.state) else { return };
    let rule = match mutation.kind {
        MutationKind::Unknown => ContractRule::ValidateUnknown,
        MutationKind::Type => ContractRule::ValidateTypes,
        MutationKind::Removed | MutationKind::Value => ContractRule::ValidateStrict,
    };
    probe.ledger.tried(rule);
    let Ok(validated) = answer else { return };
    let severity = match compile_test_view(probe, subject, &mutation.state, &validated) {
        RoundTrip::SameState => return,
        // A test view or a `compile` that breaks its own rule proves nothing about `validate`.
        _ if REQUIRED_RULES.iter().any(|required| probe.ledger.has_failed(*required)) => {
            FindingSeverity::Warning
        }
        // A test view does not contain child blocks.
        _ if !subject.sample.blocks.is_empty() && rule != ContractRule::ValidateUnknown => {
            FindingSeverity::Warning
        }
        RoundTrip::OtherState if rule == ContractRule::ValidateStrict => FindingSeverity::Warning,
        RoundTrip::Rejected | RoundTrip::OtherState => FindingSeverity::Failure,
    };
    let what = format!("`validate` accepts a state in which {}", mutation.what);
    probe.ledger.record(
        rule,
        severity,
        Some(&subject.sample),
        what,
        Some(truncate_long_texts(&mutation.state)),
    );
}

/// Shortens very long texts in a state for display.
fn truncate_long_texts(state: &Json) -> Json {
    values::map_texts(state, &|text| match text.len() {
        ..=200 => text.to_owned(),
        bytes => format!("{}… ({bytes} bytes)", truncate(text, 40)),
    })
}

/// Result of compiling the test view of a state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RoundTrip {
    /// The same state.
    SameState,
    /// Another state.
    OtherState,
    /// No state: the view, the description or `compile` refuses it.
    Rejected,
}

/// Compiles the test view of `state` and compares the result with `state`.
fn compile_test_view(
    probe: &Probe<'_>,
    subject: &CompiledSample,
    state: &Json,
    validated: &ValidatedState,
) -> RoundTrip {
    let Some(Ok(view)) = probe.view(&subject.sample, state) else { return RoundTrip::Rejected };
    let mut round_trip = RoundTrip::Rejected;
    for sample in samples_for_view(probe, subject, &view, validated) {
        let Ok(sample) = sample.canonical(probe.description()) else { continue };
        let Some(Ok(compiled)) = probe.compile(&sample) else { continue };
        if subject::assign_all(probe, &sample, &compiled).as_ref() == Some(state) {
            return RoundTrip::SameState;
        }
        round_trip = RoundTrip::OtherState;
    }
    round_trip
}

/// Returns the declarations that can belong to a test view: the subject's own with the values of
/// the view, with and without its assets.
fn samples_for_view(
    probe: &Probe<'_>,
    subject: &CompiledSample,
    view: &TestedState,
    validated: &ValidatedState,
) -> Vec<Sample> {
    let mut sample = subject.sample.clone();
    for (name, value) in &view.attributes {
        // A name that is not an attribute breaks another rule.
        if probe.description().attributes.iter().any(|attribute| attribute.name == *name) {
            sample = sample.with(name, Some(value.clone()).filter(|value| !value.is_null()));
        }
    }
    let mut without = sample.clone();
    if validated.semantics.assets.is_empty() {
        for request in &subject.compiled.assets {
            without = without.without(&request.attribute);
            // Modules usually refuse a checksum without a source.
            for attribute in &probe.description().attributes {
                if attribute.checksum_of.as_ref() == Some(&request.attribute) {
                    without = without.without(&attribute.name);
                }
            }
        }
    }
    vec![sample, without]
}
