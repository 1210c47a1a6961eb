//! Resource type `package`: a package of the system's package manager, at a version, at the latest
//! version, or removed.
//!
//! The selected provider reads and changes the package. Everything else is here and the same for
//! all providers: what counts as a difference, the handling of held packages, the plan and the
//! verification. No code here depends on a provider's name. Repositories and their keys belong to
//! the type `repository`. Unsupported on purpose: groups of packages.

mod attributes;
mod compare;
mod discover;

use std::time::Duration;

use attributes::Attributes;
use package_provider::{Desired, Observation, REFRESH_INDEX};
use package_provider::{Ensure, WhenHeld};
use runtime_sdk::node::unchanged;
use runtime_sdk::{
    Action, Capability, Change, CheckResult, Compiled, Context, Definition, DefinitionResult,
    Diagnostic, Footprint, InterruptedOperation, Needed, NodeResult, Outcome, Parameters, Reading,
    ResourceType, Semantics, Value, Verification, json, selected_provider,
};

/// Time limit, long enough for a large download.
const TIMEOUT: Duration = Duration::from_secs(30 * 60);

pub struct Package;

runtime_sdk::export_resource_type!(Package);

impl Definition for Package {
    const TYPE: &'static str = "package";
    const SCHEMA_VERSION: u32 = 1;
    const SUMMARY: &'static str = "A package of the system's package manager: installed, at a version, at the latest version, or removed.";
    const HAS_PROVIDERS: bool = true;

    type Attributes = Attributes;
    type Desired = Desired;

    fn capabilities() -> Vec<Capability> {
        // The provider requests the capabilities for packages.
        Vec::new()
    }

    fn footprint(parameters: &Parameters) -> DefinitionResult<Footprint> {
        Ok(attributes::desired(parameters)?.footprint())
    }

    fn compile(parameters: &Parameters) -> DefinitionResult<Compiled<Desired>> {
        Ok(Compiled::new(attributes::desired(parameters)?))
    }

    fn validate(desired: &Desired) -> DefinitionResult<Semantics> {
        desired.check()?;
        Ok(Semantics::new(desired.footprint(), TIMEOUT).prerequisite(REFRESH_INDEX))
    }

    fn absent_state(recorded: Desired, _: &[String]) -> DefinitionResult<Desired> {
        // The declaration's own hold must not stop the deletion.
        let when_held = if recorded.hold == Some(true) { WhenHeld::Change } else { WhenHeld::Fail };
        Ok(Desired {
            ensure: Ensure::Absent,
            version: None,
            hold: None,
            when_held,
            allow_downgrade: false,
            ..recorded
        })
    }
}

impl ResourceType for Package {
    type Work = Observation;
    type Applied = ();

    fn check(desired: &Desired, context: &Context) -> NodeResult<CheckResult<Observation>> {
        // A newer version in a repository is nobody's change of this node.
        if context.precedes_removal() && desired.version.is_none() && desired.hold.is_none() {
            return Ok(CheckResult::InSync(Reading::default()));
        }
        let found: Observation = selected_provider::read(desired)?;
        plan(desired, found)
    }

    fn apply(
        desired: &Desired,
        found: &Observation,
        _context: &Context,
    ) -> NodeResult<(Outcome, ())> {
        Ok((selected_provider::apply(desired, found)?, ()))
    }

    fn verify(
        desired: &Desired,
        _work: &Observation,
        _applied: &(),
        _context: &Context,
    ) -> NodeResult<Verification> {
        let found: Observation = selected_provider::read(desired)?;
        let changes = compare::changes(desired, &found)?;
        Ok(if changes.is_empty() {
            Verification::Converged(Some(drift_state(&found)?))
        } else {
            Verification::NotConverged(changes)
        })
    }

    fn perform(action: &str, desired: &Desired, _context: &Context) -> NodeResult<Outcome> {
        selected_provider::perform(action, desired)
    }

    fn recover(
        desired: &Desired,
        operation: &InterruptedOperation,
        _context: &Context,
    ) -> NodeResult<()> {
        selected_provider::recover(desired, operation)
    }
}

/// Plans the changes from the observed to the desired state.
fn plan(desired: &Desired, found: Observation) -> NodeResult<CheckResult<Observation>> {
    let changes = compare::changes(desired, &found)?;
    if let Some(reason) = compare::hold_reason(desired, &found)? {
        return Ok(CheckResult::Skipped(reason));
    }
    if found.target_version_unconfirmed && found.needs_index_update {
        let preview = match &found.advice {
            Some(advice) => format!(
                "the package index is fetched first: so far, {}; {advice}",
                not_offered_message(desired)
            ),
            None => {
                "the package index is fetched first, and may contain another version".to_owned()
            }
        };
        let mut needed = needed(desired, changes, found)?;
        needed.incomplete_preview = Some(preview);
        needed.prerequisite = Some(REFRESH_INDEX.to_owned());
        return Ok(CheckResult::NeedsApply(needed));
    }
    if found.target_version_unconfirmed {
        let attribute = if desired.version.is_some() { "version" } else { "name" };
        let diagnostic = Diagnostic::at(attribute, not_offered_message(desired));
        return Err(unchanged(match found.advice {
            Some(advice) => diagnostic.hint(advice),
            None => diagnostic,
        }));
    }
    if changes.is_empty() {
        return Ok(CheckResult::InSync(Reading {
            observed: Some(drift_state(&found)?),
            ..Reading::default()
        }));
    }
    Ok(CheckResult::NeedsApply(needed(desired, changes, found)?))
}

fn needed(
    desired: &Desired,
    changes: Vec<Change>,
    found: Observation,
) -> NodeResult<Needed<Observation>> {
    let action = action(desired, &found);
    let keeps_version = |change: &Change| {
        change.attribute == "hold" || change.before.as_deref() == Some("\"automatic\"")
    };
    let loses_version = action == Action::Delete
        || (action == Action::Update && !changes.iter().all(keeps_version));
    let reason =
        "the earlier version returns only with `--packages`, and only while a repository has it";
    Ok(Needed {
        irreversible: loses_version.then(|| reason.to_owned()),
        // The host then knows that a newer version in a repository is no drift.
        observed: Some(drift_state(&found)?),
        ..Needed::new(action, changes, found)
    })
}

fn not_offered_message(desired: &Desired) -> String {
    let version = desired
        .version
        .as_ref()
        .map(|version| format!(" at version `{version}`"))
        .unwrap_or_default();
    format!("no repository offers `{}`{version}", desired.name)
}

fn action(desired: &Desired, found: &Observation) -> Action {
    use package_provider::State;
    match (desired.ensure.installs(), found.state) {
        (false, _) => Action::Delete,
        (true, State::Absent | State::ConfigurationFiles) => Action::Create,
        (true, _) => Action::Update,
    }
}

/// Returns the state to record for drift detection: only what a person could have changed, not
/// what the index offers at the moment.
fn drift_state(found: &Observation) -> NodeResult<Value> {
    let Observation { state, detail, installed_version, architecture, held, .. } = found;
    let value = serde_json::json!({
        "state": state, "detail": detail, "installed_version": installed_version, "architecture": architecture, "held": held,
    });
    // Converts through canonical JSON, so that a value without a canonical form is an error.
    Ok(json::parse(&json::canonical(&value)?)?)
}

/// Returns the attributes that a plan changes, for tests.
#[cfg(test)]
fn changed_attributes(plan: &CheckResult<Observation>) -> Vec<&str> {
    match plan {
        CheckResult::NeedsApply(needed) => {
            needed.changes.iter().map(|change| change.attribute.as_str()).collect()
        }
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests;
