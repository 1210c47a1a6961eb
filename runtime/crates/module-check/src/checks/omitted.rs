//! Rules about attributes that are omitted, set to their default, or deferred to the node.

use runtime_model::description::Attribute;
use serde_json::Value as Json;

use crate::probe::{Probe, RefusalKind};
use crate::rule::ContractRule;
use crate::sample::Sample;
use crate::subject::{CompiledSample, refusal_message};

/// Maximum number of declarations for each of these rules.
const MAX_SUBJECTS: usize = 12;

pub(crate) fn check(probe: &Probe<'_>, subjects: &[CompiledSample]) {
    check_defaults(probe, subjects);
    check_deferred_attributes(probe, subjects);
}

fn check_defaults(probe: &Probe<'_>, subjects: &[CompiledSample]) {
    let description = probe.description();
    let of_ensure = |name: &str| {
        if name == "ensure" {
            description.ensure.as_ref().and_then(|ensure| ensure.default.clone())
        } else {
            None
        }
    };
    let default = |attribute: &Attribute| {
        attribute.default.clone().or_else(|| of_ensure(&attribute.name).map(Json::String))
    };
    if description.attributes.iter().all(|attribute| default(attribute).is_none()) {
        probe.ledger.not_applicable(ContractRule::DefaultOmitted, "no attribute has a default");
        return;
    }
    for_each_omitted(probe, subjects, default, |subject, attribute, sample| {
        match probe.compile(sample) {
            // Other attributes can forbid the value, although omitting it is valid.
            None | Some(Err(_)) => return,
            Some(Ok(_)) => probe.ledger.tried(ContractRule::DefaultOmitted),
        }
        if let Some(difference) = first_difference(probe, subject, sample) {
            let what = format!(
                "setting `{}` to its default differs from omitting it: {difference}",
                attribute.name
            );
            probe.fail(ContractRule::DefaultOmitted, Some(sample), what);
        }
    });
}

/// Calls `check` for each attribute that a declaration omits, with the attribute set to the result
/// of `value`.
fn for_each_omitted(
    probe: &Probe<'_>,
    subjects: &[CompiledSample],
    value: impl Fn(&Attribute) -> Option<Json>,
    mut check: impl FnMut(&CompiledSample, &Attribute, &Sample),
) {
    for subject in subjects.iter().take(MAX_SUBJECTS) {
        for attribute in &probe.description().attributes {
            if subject.sample.attributes.contains_key(&attribute.name) {
                continue;
            }
            let Some(value) = value(attribute) else { continue };
            let sample = subject.sample.with(&attribute.name, Some(value));
            if let Ok(sample) = sample.canonical(probe.description()) {
                check(subject, attribute, &sample);
            }
        }
    }
}

/// Returns the first difference between the results for `sample` and for the subject's own
/// declaration.
fn first_difference(
    probe: &Probe<'_>,
    subject: &CompiledSample,
    sample: &Sample,
) -> Option<String> {
    match probe.compile(sample)? {
        Err(refusal) => {
            return Some(format!("`compile` rejects the default: {}", refusal_message(&refusal)));
        }
        Ok(compiled) if compiled != subject.compiled => {
            return Some("`compile` returns another state".to_owned());
        }
        Ok(_) => {}
    }
    if let (Some(Ok(footprint)), Some(known)) = (probe.identity(sample), &subject.footprint)
        && footprint != *known
    {
        return Some("`identity` returns another footprint".to_owned());
    }
    None
}

fn check_deferred_attributes(probe: &Probe<'_>, subjects: &[CompiledSample]) {
    let description = probe.description();
    for subject in subjects.iter().take(MAX_SUBJECTS) {
        for attribute in description
            .attributes
            .iter()
            .filter(|a| !a.identity && !a.source && a.checksum_of.is_none())
        {
            if subject.sample.attributes.contains_key(&attribute.name) {
                check_deferred_attribute(probe, subject, &attribute.name);
            }
        }
    }
    if description.attributes.iter().all(|a| a.identity || a.source || a.checksum_of.is_some()) {
        probe.ledger.not_applicable(
            ContractRule::DeferredPassedOn,
            "no attribute can be deferred to the node",
        );
    }
}

fn check_deferred_attribute(probe: &Probe<'_>, subject: &CompiledSample, name: &str) {
    let (answer, reads) = probe.compile_waiting(&subject.sample, &[name]);
    let Some(answer) = answer else { return };
    if reads.waiting.borrow().is_empty() {
        return;
    }
    probe.ledger.tried(ContractRule::DeferredPassedOn);
    let wrong = match answer {
        Err(refusal) if refusal.case == RefusalKind::Parameter => return,
        Err(refusal) => format!("`compile` returns another error: {}", refusal_message(&refusal)),
        Ok(_) => "`compile` returns a state instead of a parameter error".to_owned(),
    };
    probe.fail(
        ContractRule::DeferredPassedOn,
        Some(&subject.sample),
        format!("when `{name}` is deferred to the node, {wrong}"),
    );
}
