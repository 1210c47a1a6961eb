//! Asks a module about an object that only it can read: before an undo for changes by hand, and after
//! it for the id of an object that the undo has created again.

use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use host_functions::HostContext;
use host_functions::undo::{DeclaredState, Drift, ForeignChange, Undo};
use runtime_engine::{
    Attempt, CheckResult, InSyncReading, LifecycleContext, ValidatedState, on_large_stack,
};
use runtime_model::canonical::CanonicalJson;
use runtime_model::catalog::Claim;
use runtime_model::description::CONFIGURATION_BLOCK;
use runtime_model::digest::AssetDigest;
use runtime_model::ids::{OwnerName, ResourceId, RunId};
use runtime_state::MAX_STORED_RUNS;
use runtime_state::journal::ResourceRecord;
use serde_json::Value as Json;

use crate::admission::AdmittedModule;
use crate::context::RunContext;
use crate::removals::stored_modules;
use crate::resolve::permissions;

/// Takes the place of the digest of an observed state until the change is verified. An undo then keeps the object.
pub(crate) const UNVERIFIED: &str = "unverified";

/// Takes the place of that digest after a verification in which the module has reported no state.
pub(crate) const UNOBSERVED: &str = "unobserved";

/// Returns the form in which the undo log keeps an observed state.
pub(crate) fn digest_of_observed(observed: &CanonicalJson) -> String {
    AssetDigest::of(observed.text().as_bytes()).to_string()
}

/// Has `undo` keep each object that differs from what the run has left.
///
/// It also keeps an object if `owner` has applied another version of its module in one of the `later_runs`.
pub(super) fn keep_changed_objects(
    undo: &mut Undo,
    context: &RunContext,
    state_dir: &Path,
    owner: &OwnerName,
    later_runs: &[RunId],
) {
    // The state has forgotten some of so many runs.
    let may_be_later =
        |run| later_runs.contains(&run) || later_runs.len() >= MAX_STORED_RUNS as usize;

    undo.keep_drifted_objects(|change| {
        let id: ResourceId = change.resource.parse().ok()?;
        if let Some(last) = stored_modules::last_version(owner, &id.type_name, state_dir).ok()?
            && (last.digest.to_string() != change.module.digest
                || last.switched_in.is_some_and(may_be_later))
        {
            return None;
        }
        first_drift(context, state_dir, change, ChangedObject::drift)
    });
}

/// Has the rollback `undo` keep the objects of APIs, and those with a stable id, that somebody has edited or put in the place of those of the run.
pub(super) fn keep_other_objects(undo: &mut Undo, context: &RunContext, state_dir: &Path) {
    undo.keep_drifted_objects(|change| {
        let digest = change.module.digest.parse().ok()?;
        let id: ResourceId = change.resource.parse().ok()?;
        let (has_stable_id, is_for_api) =
            match stored_modules::read(&id.type_name, digest, context, state_dir) {
                Some(admitted) => (
                    admitted.module.description().selectors.stable_id.is_some(),
                    admitted.is_for_api(),
                ),
                // A provider, or a module that this node cannot run.
                None => (change.states.iter().any(|state| state.stable_id.is_some()), false),
            };
        if !has_stable_id && (!is_for_api || change.states.is_empty()) {
            return Some(Drift::Unchanged);
        }

        first_drift(context, state_dir, change, |object| {
            if object.is_verified() {
                object.drift()
            } else if has_stable_id {
                // The object of a failed change differs anyway.
                object.drift_of_id()
            } else {
                Some(Drift::Unchanged)
            }
        })
    });
}

/// Has `undo` keep the record of each object on which its requests have had no effect.
pub(super) fn verify_requests(undo: &mut Undo, context: &RunContext, state_dir: &Path) {
    undo.verify_requests(|change| {
        let objects = left_objects(context, state_dir, change)?;
        objects.iter().try_fold(true, |has_left, object| Some(has_left && !object.is_as_left()?))
    });
}

/// Returns the first drift that `compare` finds in an object that `change` has left. `None` if the module cannot tell.
fn first_drift<'c>(
    context: &'c RunContext,
    state_dir: &Path,
    change: &ForeignChange<'c>,
    compare: impl Fn(&ChangedObject<'c>) -> Option<Drift>,
) -> Option<Drift> {
    let objects = left_objects(context, state_dir, change)?;
    let mut drifts = objects.iter().map(compare);
    drifts.find(|drift| *drift != Some(Drift::Unchanged)).unwrap_or(Some(Drift::Unchanged))
}

/// Returns the objects that `change` has left, the newest first. `None` if the module cannot tell.
///
/// A replacement under another name, or in another place, leaves two: the new object, and the absence of the old one.
fn left_objects<'c>(
    context: &'c RunContext,
    state_dir: &Path,
    change: &ForeignChange<'c>,
) -> Option<Vec<ChangedObject<'c>>> {
    let mut objects = Vec::<ChangedObject<'c>>::new();
    for declared in change.states.iter().rev() {
        let object = ChangedObject::load(context, state_dir, change.resource, declared)?;
        if !objects.iter().any(|later| later.has_name_of(&object)) {
            objects.push(object);
        }
    }
    (!objects.is_empty()).then_some(objects)
}

/// An object that a run has changed, with the module that has changed it.
pub(super) struct ChangedObject<'c> {
    context: &'c RunContext,
    id: ResourceId,
    declared: &'c DeclaredState,
    admitted: AdmittedModule,
    desired: CanonicalJson,
    validated: ValidatedState,
}

impl<'c> ChangedObject<'c> {
    /// Returns `None` if the node no longer has the module, or may not run it.
    pub(super) fn load(
        context: &'c RunContext,
        state_dir: &Path,
        resource: &str,
        declared: &'c DeclaredState,
    ) -> Option<Self> {
        let id: ResourceId = resource.parse().ok()?;
        let digest = declared.module.digest.parse().ok()?;
        let admitted = stored_modules::read(&id.type_name, digest, context, state_dir)?;
        let desired = CanonicalJson::from_canonical(declared.desired.as_str());
        let validated = on_large_stack(|| admitted.validate(&desired.json())).ok()?;
        Some(Self { context, id, declared, admitted, desired, validated })
    }

    pub(super) fn id(&self) -> &ResourceId {
        &self.id
    }

    /// Returns the values of the block `configuration` that say where the object is. Its claims may lack them.
    fn location(&self) -> Vec<Json> {
        let state = self.desired.json();
        let moving = &self.admitted.module.description().selectors.configuration;
        moving.iter().map(|name| state[CONFIGURATION_BLOCK][name].clone()).collect()
    }

    fn has_name_of(&self, other: &Self) -> bool {
        self.location() == other.location()
            && self.validated.footprint.claims == other.validated.footprint.claims
    }

    /// Returns true if the object is in the state that the run has left or intended. `None` if the module cannot tell.
    fn is_as_left(&self) -> Option<bool> {
        if self.is_verified() {
            return Some(self.drift()? == Drift::Unchanged);
        }
        Some(matches!(self.check(&self.desired)?, CheckResult::InSync(_)))
    }

    fn is_verified(&self) -> bool {
        self.declared.observed.as_deref() != Some(UNVERIFIED)
    }

    /// Compares the object with what the run has left.
    /// `None` if the module cannot tell, for example because it needs a secret that the log does not have.
    fn drift(&self) -> Option<Drift> {
        if !self.is_verified() {
            return None;
        }
        match self.check(&self.desired)? {
            CheckResult::InSync(InSyncReading { outputs, observed, .. }) => {
                let id = self.declared.stable_id.as_deref();
                if id.is_some() && self.stable_id_in(outputs.as_ref()) != id {
                    return Some(Drift::Displaced);
                }

                // The steps would also overwrite an attribute that the manifest does not declare.
                let digests = self.declared.observed.as_ref().zip(observed);
                let is_edited = digests.is_some_and(|(left, found)| {
                    left != UNOBSERVED && *left != digest_of_observed(&found)
                });
                Some(if is_edited { Drift::Edited } else { Drift::Unchanged })
            }
            CheckResult::NeedsApply(_) => Some(Drift::Edited),
            CheckResult::Skipped(_) | CheckResult::CannotPlan(_) => None,
        }
    }

    /// Compares only its stable id. `None` if the module cannot tell, or finds no object: a server may hide one for a moment.
    fn drift_of_id(&self) -> Option<Drift> {
        let found = match self.check(&self.desired)? {
            CheckResult::InSync(reading) => {
                self.stable_id_in(reading.outputs.as_ref()).map(str::to_owned)
            }
            CheckResult::NeedsApply(needed) => needed.stable_id,
            CheckResult::Skipped(_) | CheckResult::CannotPlan(_) => return None,
        };
        let is_other = Some(found?) != self.declared.stable_id;
        Some(if is_other { Drift::Displaced } else { Drift::Unchanged })
    }

    /// Returns the outputs of the object of `restored`, if it is among the deleted objects that the undo has `recreated`.
    /// Any other object with that name is somebody else's.
    pub(super) fn new_outputs(
        &self,
        restored: &ResourceRecord,
        recreated: &[&DeclaredState],
    ) -> Option<Json> {
        self.stable_id_in(restored.outputs.as_ref())?;
        let validated = on_large_stack(|| self.admitted.validate(&restored.inputs.json())).ok()?;
        let is_recreated = |claim: &Claim| {
            let name = (claim.domain.clone(), claim.key.to_string());
            recreated.iter().any(|deleted| deleted.claims.contains(&name))
        };
        if recreated.is_empty() || !validated.footprint.claims.iter().all(is_recreated) {
            return None;
        }

        match self.check(&restored.inputs)? {
            CheckResult::InSync(reading) => reading.outputs,
            _ => None,
        }
    }

    fn stable_id_in<'o>(&self, outputs: Option<&'o Json>) -> Option<&'o str> {
        outputs?[self.admitted.module.description().selectors.stable_id.as_ref()?].as_str()
    }

    /// Compares the object with `desired`. The module keeps the effects of the recorded change, so that
    /// its credentials reach no other server.
    fn check(&self, desired: &CanonicalJson) -> Option<CheckResult> {
        let Self { context, id, declared, admitted, validated, .. } = self;
        let effects = &validated.footprint.effects;

        let limits = permissions::limits_for(admitted, &validated.semantics, None);
        let mut permissions = permissions::for_effects(admitted, id, effects, &validated.semantics);
        permissions.secret_limit.clone_from(&declared.secret_limit);
        let mut host = HostContext::new(
            Arc::clone(&context.node),
            permissions,
            Arc::new((*declared).clone()),
            Instant::now() + limits.deadline,
        );
        host.has_new_secrets = false;

        let only_changes_by_hand =
            LifecycleContext { precedes_removal: true, ..Default::default() };
        context.runtime.block_on(async {
            let mut attempt = Attempt::start(&admitted.module, host, limits).await.ok()?;
            let result = attempt.check(desired, &only_changes_by_hand).await.ok()?;
            attempt.host().missing_answer.is_none().then_some(result)
        })
    }
}
