//! Asks a module about an object that only it can read: before an undo for changes by hand, and after
//! it for the id of an object that the undo has created again.

use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use host_functions::HostContext;
use host_functions::undo::{DeclaredState, Undo};
use runtime_engine::{Attempt, CheckResult, InSyncReading, LifecycleContext, on_large_stack};
use runtime_model::canonical::CanonicalJson;
use runtime_model::ids::ResourceId;
use runtime_state::journal::ResourceRecord;
use serde_json::Value as Json;

use crate::admission::AdmittedModule;
use crate::context::RunContext;
use crate::removals::stored_modules;
use crate::resolve::permissions;

/// Has `undo` keep each object that differs from what the run has left.
pub(super) fn keep_changed_objects(undo: &mut Undo, context: &RunContext, state_dir: &Path) {
    undo.keep_drifted_objects(|resource, declared| {
        ChangedObject::load(context, state_dir, resource, declared?)?.has_drifted()
    });
}

/// Has `undo` keep only the objects that somebody has put in the place of those of the run.
pub(super) fn keep_other_objects(undo: &mut Undo, context: &RunContext, state_dir: &Path) {
    undo.keep_drifted_objects(|resource, declared| {
        let Some(declared) = declared else { return Some(false) };
        match ChangedObject::load(context, state_dir, resource, declared) {
            Some(object) => object.is_displaced(),
            None => declared.stable_id.is_none().then_some(false),
        }
    });
}

/// An object that a run has changed, with the module that has changed it.
pub(super) struct ChangedObject<'c> {
    context: &'c RunContext,
    id: ResourceId,
    declared: &'c DeclaredState,
    admitted: AdmittedModule,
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
        Some(Self { context, id, declared, admitted })
    }

    pub(super) fn id(&self) -> &ResourceId {
        &self.id
    }

    /// Returns true if the object differs from what the run has left, or another one has its name.
    /// `None` if the module cannot tell, for example because it needs a secret that the log does not have.
    fn has_drifted(&self) -> Option<bool> {
        let desired = CanonicalJson::from_canonical(self.declared.desired.as_str());
        match self.check(&desired)? {
            CheckResult::InSync(InSyncReading { outputs, .. }) => {
                let expected = self.declared.stable_id.as_deref();
                Some(expected.is_some() && self.stable_id_in(outputs.as_ref()) != expected)
            }
            CheckResult::NeedsApply(_) => Some(true),
            CheckResult::Skipped(_) | CheckResult::CannotPlan(_) => None,
        }
    }

    /// Returns true if an object with another stable id has its name. `None` if the module cannot tell.
    fn is_displaced(&self) -> Option<bool> {
        if self.admitted.module.description().selectors.stable_id.is_none() {
            return Some(false);
        }

        let found =
            match self.check(&CanonicalJson::from_canonical(self.declared.desired.as_str()))? {
                CheckResult::InSync(reading) => {
                    self.stable_id_in(reading.outputs.as_ref()).map(str::to_owned)
                }
                CheckResult::NeedsApply(needed) => needed.stable_id,
                CheckResult::Skipped(_) | CheckResult::CannotPlan(_) => return None,
            };
        Some(found.is_some() && found != self.declared.stable_id)
    }

    /// Returns the outputs of the object, if the undo has created it again as `restored` describes it.
    pub(super) fn new_outputs(&self, restored: &ResourceRecord) -> Option<Json> {
        let earlier_id = self.stable_id_in(restored.outputs.as_ref())?;
        if self.declared.stable_id.as_deref() == Some(earlier_id) {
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

    fn check(&self, desired: &CanonicalJson) -> Option<CheckResult> {
        let Self { context, id, declared, admitted } = self;
        let validated = on_large_stack(|| admitted.module.validate(&desired.json())).ok()?;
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
