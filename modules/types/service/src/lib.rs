//! Resource type `service`: a service of the init system, running or stopped, started at boot or
//! not.
//!
//! The selected provider reads and changes the service. Everything else is here and the same for
//! all providers: what counts as a difference, the plan and the need for a refresh. No code here
//! depends on a provider's name. Unsupported on purpose: the definition of a service, which is a
//! file.

mod attributes;
mod compare;
mod discover;
mod order;

use std::time::Duration;

use attributes::Attributes;
use runtime_sdk::{
    Action, Capability, Catalog, CheckResult, Claim, Compiled, Context, Definition,
    DefinitionResult, Edge, EffectClass, Footprint, ImpactKind, InterruptedOperation, Needed,
    NodeResult, Outcome, Parameters, Reading, ResourceId, ResourceType, Safety, Semantics, Value,
    Verification, selected_provider,
};
use service_provider::{
    Activity, DAEMON_RELOAD, Desired, Identity, Observation, OnRefresh, starts_anew,
};

/// Time limit, longer than init systems wait for a service to start or stop.
const TIMEOUT: Duration = Duration::from_secs(5 * 60);

pub struct Service;

runtime_sdk::export_resource_type!(Service);

impl Definition for Service {
    const TYPE: &'static str = "service";
    const SCHEMA_VERSION: u32 = 1;
    const SUMMARY: &'static str =
        "A service of the init system: running or stopped, started at boot or not.";
    const HAS_PROVIDERS: bool = true;

    type Attributes = Attributes;
    type Desired = Desired;

    fn capabilities() -> Vec<Capability> {
        // The provider requests the capabilities for units.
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
        let mut semantics =
            Semantics::new(desired.footprint(), TIMEOUT).prerequisite(DAEMON_RELOAD);
        semantics.accepts_refresh = true;

        let stops = desired.ensure == Some(service_provider::Ensure::Stopped);
        Ok(semantics.impacts(stops.then(|| ImpactKind::Stops.on(desired.name.unit(), "ensure"))))
    }

    /// A service has no deletion. One that leaves its manifest only takes a last refresh.
    fn absent_state(recorded: Desired, _: &[String]) -> DefinitionResult<Desired> {
        Ok(Desired { ensure: None, enabled: None, masked: None, ..recorded })
    }

    fn relationships(
        id: &ResourceId,
        desired: Option<&Desired>,
        catalog: &Catalog,
    ) -> DefinitionResult<Vec<Edge>> {
        let reloads = desired.and_then(|desired| desired.reload_on.as_ref()).into_iter().flatten();
        reloads
            .map(|source| order::reload_edge(id, source, catalog))
            .chain(order::edges(id, desired, catalog).into_iter().map(Ok))
            .collect()
    }
}

const NOT_STARTED: &str = "not started, since no init system runs in another root";

impl ResourceType for Service {
    type Work = Observation;
    type Applied = ();

    /// Claims the other names of the service as well, so that no other resource can manage it by
    /// one of them.
    fn inspect(desired: &Desired, _context: &Context) -> NodeResult<Safety> {
        let identity: Identity = selected_provider::inspect(desired)?;
        Ok(Safety { claims: claims(desired, identity), affected_paths: Vec::new() })
    }

    fn check(desired: &Desired, context: &Context) -> NodeResult<CheckResult<Observation>> {
        let cannot_start =
            !context.live && desired.ensure == Some(service_provider::Ensure::Running);
        let desired = &attainable(desired, context);
        let mut found: Observation = selected_provider::read(desired)?;
        if cannot_start && !desired.needs_definition() {
            if !found.exists {
                let reason = "the service does not exist in this root; install its package first";
                return Ok(CheckResult::CannotPlan(reason.to_owned()));
            }
            if !desired.changes_anything() {
                return Ok(CheckResult::Skipped(NOT_STARTED.to_owned()));
            }
        }
        if cannot_start {
            runtime_sdk::log::info(NOT_STARTED);
        }

        // A generator may make the service from any file, but only at a reload.
        let is_reloaded = context.performed.iter().any(|action| action == DAEMON_RELOAD);
        found.definition_changed |= found.may_be_generated && !is_reloaded && context.live;
        if desired.enabled == Some(false) && found.boot == service_provider::Boot::ByOthers {
            runtime_sdk::log::warning(
                "`enabled = false` has no effect, because another unit starts the service; set `masked = true`",
            );
        }
        plan(desired, found)
    }

    fn apply(
        desired: &Desired,
        found: &Observation,
        context: &Context,
    ) -> NodeResult<(Outcome, ())> {
        Ok((selected_provider::apply(&attainable(desired, context), found)?, ()))
    }

    fn verify(
        desired: &Desired,
        _work: &Observation,
        _applied: &(),
        context: &Context,
    ) -> NodeResult<Verification> {
        let desired = &attainable(desired, context);
        let found: Observation = selected_provider::read(desired)?;
        let differences = compare::differences(desired, &found)?;
        if !differences.changes.is_empty() {
            return Ok(Verification::NotConverged(differences.changes));
        }
        differences.fail_if_refused(EffectClass::PartialChange)?;
        Ok(Verification::Converged(Some(drift_state(&found))))
    }

    fn perform(action: &str, desired: &Desired, _context: &Context) -> NodeResult<Outcome> {
        selected_provider::perform(action, desired)
    }

    fn refresh(desired: &Desired, context: &Context) -> NodeResult<Outcome> {
        match &desired.reload_on {
            Some(sources) if context.changed.iter().all(|changed| sources.contains(changed)) => {
                selected_provider::refresh(&Desired {
                    on_refresh: OnRefresh::Reload,
                    reload_on: None,
                    ..desired.clone()
                })
            }
            _ => selected_provider::refresh(desired),
        }
    }

    fn recover(
        desired: &Desired,
        operation: &InterruptedOperation,
        _context: &Context,
    ) -> NodeResult<()> {
        selected_provider::recover(desired, operation)
    }
}

/// Returns the desired state without what only a running init system can do, if the node is an image.
fn attainable(desired: &Desired, context: &Context) -> Desired {
    if context.live {
        desired.clone()
    } else {
        Desired { ensure: None, daemon_reload: false, ..desired.clone() }
    }
}

/// Returns one claim for each other name of the service. A resource that changes nothing claims
/// nothing.
fn claims(desired: &Desired, identity: Identity) -> Vec<Claim> {
    if !desired.changes_anything() {
        return Vec::new();
    }
    let others = identity.names.into_iter().filter(|name| name != desired.name.unit());
    others.map(|name| Claim { domain: "unit".into(), key: name.into_bytes(), part: None }).collect()
}

/// Plans the changes from the observed to the desired state.
fn plan(desired: &Desired, found: Observation) -> NodeResult<CheckResult<Observation>> {
    let differences = compare::differences(desired, &found)?;
    let is_running = desired.may_run() && found.activity == Activity::Running;
    let is_unread = found.definition_changed
        && desired.daemon_reload
        && (desired.needs_definition() || is_running);
    if differences.changes.is_empty() && !is_unread {
        differences.fail_if_refused(EffectClass::BeforeChange)?;
        return Ok(CheckResult::InSync(Reading {
            observed: Some(drift_state(&found)),
            refreshable: is_running,
            ..Reading::default()
        }));
    }
    let mut needed = Needed::new(Action::Update, differences.changes, found);
    needed.incomplete_preview = differences.refusal.map(|refusal| refusal.message);
    needed.handles_refresh = starts_anew(desired, &needed.work);
    needed.prerequisite = is_unread.then(|| DAEMON_RELOAD.to_owned());
    if !needed.work.exists && desired.needs_definition() {
        needed.incomplete_preview = Some("the service does not exist on this node yet".to_owned());
    }
    Ok(CheckResult::NeedsApply(needed))
}

/// Returns the state to record for drift detection: only what a person could have changed.
fn drift_state(found: &Observation) -> Value {
    let Observation { activity, boot, mask, .. } = found;
    serde_json::json!({ "activity": activity, "boot": boot, "mask": mask })
}

#[cfg(test)]
mod tests;
