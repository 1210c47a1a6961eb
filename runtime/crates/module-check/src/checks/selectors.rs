//! Rules about recorded state: migration, equality and replacement.

use runtime_engine::declaration::deletion::absent_state;
use runtime_engine::{DefinitionError, RecordedState, TypeSession};
use runtime_model::description::{ABSENT, AttributeType};
use runtime_model::ids::ResourceId;
use serde_json::{Value as Json, json};

use crate::probe::{Probe, ProbeResult, RefusalKind};
use crate::rule::ContractRule;
use crate::subject::{CompiledSample, refusal_message};
use crate::values::{self, UNKNOWN_NAME};

/// Maximum number of values of one attribute that are compared with each other.
const MAX_VALUES: usize = 4;

pub(crate) fn check(probe: &Probe<'_>, subjects: &[CompiledSample]) {
    let description = probe.description();
    let selectors = &description.selectors;
    let equal = ComparisonFunction { function: "equal", call: TypeSession::equal };
    let replace = ComparisonFunction { function: "must-replace", call: TypeSession::must_replace };
    let drift = ComparisonFunction {
        function: "must-replace-on-drift",
        call: TypeSession::must_replace_on_drift,
    };
    for attribute in &description.attributes {
        let values = values_of(subjects, &attribute.name, &attribute.attribute_type);
        equal.check(
            probe,
            &attribute.name,
            &values,
            selectors.equality.contains(&attribute.name),
            Some(true),
        );
        replace.check(
            probe,
            &attribute.name,
            &values,
            selectors.replace_when.contains(&attribute.name),
            None,
        );
    }
    for output in &description.outputs {
        drift.check(
            probe,
            &output.name,
            &values::plausible(&output.output_type),
            selectors.drift.contains(&output.name),
            None,
        );
    }
    for comparison in [&equal, &replace, &drift] {
        comparison.check(probe, UNKNOWN_NAME, &[json!("a"), json!("b")], false, None);
    }
    check_migrations(probe, subjects, description.schema_version);
    if selectors.can_replace() {
        subjects.iter().for_each(|subject| check_selected_attributes(probe, subject));
    }
}

/// Checks that the host finds each selected attribute in the desired state, and can delete the
/// object.
fn check_selected_attributes(
    probe: &Probe<'_>,
    CompiledSample { sample, desired, validated, .. }: &CompiledSample,
) {
    let (Some(desired), selectors) = (desired, &probe.description().selectors) else { return };
    let is_missing =
        |name: &&String| sample.attributes.contains_key(*name) && desired.get(name).is_none();
    if let Some(name) = selectors
        .equality
        .iter()
        .chain(&selectors.replace)
        .chain(&selectors.replace_when)
        .find(is_missing)
        && desired["ensure"] != ABSENT
    {
        probe.fail(
            ContractRule::SelectorsTotal,
            Some(sample),
            format!("a selector lists `{name}`, but the desired state has no such field"),
        );
    }
    // If `validate` fails, another rule reports that, and deleting would fail for the same reason.
    if validated.is_none() {
        return;
    }
    let id = ResourceId {
        type_name: sample.type_name.clone(),
        name: "deleted".parse().expect("a valid name"),
    };
    if let Err(error) = absent_state(probe.module, &id, desired, &[]) {
        probe.fail(
            ContractRule::SelectorsTotal,
            Some(sample),
            format!("the object cannot be deleted for a replacement: {error}"),
        );
    }
}

/// Returns values of an attribute from compiled states, and other values of its type.
fn values_of(subjects: &[CompiledSample], name: &str, ty: &AttributeType) -> Vec<Json> {
    let viewed =
        subjects.iter().filter_map(|subject| subject.view.as_ref()?.attributes.get(name).cloned());
    let mut values: Vec<Json> = Vec::new();
    for value in viewed.chain(values::plausible(ty)) {
        if values.len() < MAX_VALUES && !value.is_null() && !values.contains(&value) {
            values.push(value);
        }
    }
    values
}

/// A function that compares two values of an attribute or output.
struct ComparisonFunction {
    function: &'static str,
    call: fn(&mut TypeSession, &str, &Json, &Json) -> Result<bool, DefinitionError>,
}

impl ComparisonFunction {
    /// Compares each pair of `values`. `of_same` is the expected result for a value and itself, if
    /// there is one.
    fn check(
        &self,
        probe: &Probe<'_>,
        name: &str,
        values: &[Json],
        is_declared: bool,
        of_same: Option<bool>,
    ) {
        for (one, other) in
            values.iter().flat_map(|one| values.iter().map(move |other| (one, other)))
        {
            let Some(answer) = self.ask(probe, name, one, other) else { return };
            probe.ledger.tried(ContractRule::SelectorsTotal);
            let function = self.function;
            let wrong = match answer {
                Ok(_) if !is_declared => {
                    format!("`{function}` returns a result for `{name}`, which no selector lists")
                }
                Ok(same) if one == other && of_same.is_some_and(|expected| expected != same) => {
                    format!("`{function}` reports that a value of `{name}` differs from itself")
                }
                Err(refusal) if is_declared => {
                    format!(
                        "`{function}` returns an error for `{name}`: {}",
                        refusal_message(&refusal)
                    )
                }
                Err(refusal) if !is_declared && refusal.case != RefusalKind::Unsupported => {
                    format!(
                        "`{function}` must return `unsupported` for `{name}`, which no selector lists"
                    )
                }
                _ => continue,
            };
            return probe.fail(ContractRule::SelectorsTotal, None, wrong);
        }
    }

    fn ask(&self, probe: &Probe<'_>, name: &str, one: &Json, other: &Json) -> ProbeResult<bool> {
        probe.call(self.function, None, || {
            (self.call)(&mut probe.module.session(self.function)?, name, one, other)
        })
    }
}

fn recorded_state(subject: &CompiledSample) -> Option<RecordedState> {
    Some(RecordedState { inputs: subject.desired.clone()?, outputs: Some(json!({})) })
}

/// Checks that the module migrates only state of older versions.
fn check_migrations(probe: &Probe<'_>, subjects: &[CompiledSample], version: u32) {
    let Some(recorded) = subjects.iter().find_map(recorded_state) else { return };
    let earlier = (1..version).rev().take(MAX_VALUES);
    for from in earlier.chain([0, version, version.saturating_add(1)]) {
        let ask = || probe.module.session("migrate")?.migrate(from, &recorded);
        let Some(answer) = probe.call("migrate", None, ask) else { return };
        probe.ledger.tried(ContractRule::SelectorsTotal);
        if answer.is_ok() && !(1..version).contains(&from) {
            let what = format!(
                "`migrate` accepts state of schema version {from}, but the type has version {version}"
            );
            return probe.fail(ContractRule::SelectorsTotal, None, what);
        }
    }
}
