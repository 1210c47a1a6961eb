//! Files that the run will write, for programs that validate them before anything is written.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use host_access::Domain;
use host_functions::HostContext;
use host_functions::error::HostCallError;
use host_functions::files::FileContent;
use host_functions::processes::native::PlannedObject;
use runtime_engine::{Attempt, CheckResult, LifecycleContext};
use runtime_model::catalog::{Catalog, Effect};
use runtime_model::ids::ResourceId;
use tokio::runtime::Handle;

use super::resource::repeated_check;
use super::run::WalkState;
use crate::resolve::{NodeResource, ResolvedCatalog, ResolvedResource};

/// Maximum total size of the planned files, in bytes.
pub(super) const MAX_TOTAL_CONTENT_BYTES: usize = 24 << 20;

/// Planned objects of the resources that have not ended yet.
#[derive(Default)]
pub struct PlannedFiles(Mutex<BTreeMap<ResourceId, PlannedObjects>>);

/// Planned objects of one resource. `None` if they are too large, depend on values or steps of
/// the run itself, or come from a module that is not built in.
type PlannedObjects = Option<Vec<PlannedObject>>;

impl PlannedFiles {
    /// Checks each resource that writes files, to get its planned content. Does nothing if no
    /// resource of the run validates files with a program.
    pub fn new(
        run: &WalkState,
        catalog: &Catalog,
        plan: &ResolvedCatalog,
        runtime: &Handle,
    ) -> Self {
        let validates = |effects: &[Effect]| writes_files(effects) && effects.iter().any(is_query);
        if !catalog.resources.iter().any(|resource| validates(&resource.effects)) {
            return Self::default();
        }
        let mut remaining_bytes = MAX_TOTAL_CONTENT_BYTES;
        let mut resources = BTreeMap::new();
        for (planned, resource) in plan.resources.iter().zip(&catalog.resources) {
            let known = match planned {
                _ if !writes_files(&resource.effects) => continue,
                NodeResource::Ended(_) => continue,
                NodeResource::Deferred(_) => None,
                NodeResource::Resolved(resolved) => {
                    runtime.block_on(planned_objects(run, resolved, &mut remaining_bytes))
                }
            };
            resources.insert(resource.id.clone(), known);
        }
        Self(Mutex::new(resources))
    }

    /// Removes a resource that has ended: its objects are now on the node.
    pub(super) fn forget(&self, id: &ResourceId) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).remove(id);
    }

    /// Returns the planned objects of all resources except `own`, and the resources whose objects
    /// are unknown.
    pub(super) fn objects_of_others(
        &self,
        own: &ResourceId,
    ) -> (Vec<PlannedObject>, Vec<ResourceId>) {
        let resources = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (mut objects, mut unknown) = (Vec::new(), Vec::new());
        for (id, known) in resources.iter().filter(|(id, _)| *id != own) {
            match known {
                Some(known) => objects.extend(known.iter().cloned()),
                None => unknown.push(id.clone()),
            }
        }
        (objects, unknown)
    }
}

/// Loads the content of planned objects and subtracts its size from `remaining_bytes`, in bytes.
/// Returns `None` if it does not fit.
pub(super) fn load_contents(
    host: &mut HostContext,
    planned: Vec<PlannedObject<FileContent>>,
    remaining_bytes: &mut usize,
) -> Result<PlannedObjects, HostCallError> {
    let mut objects = Vec::with_capacity(planned.len());
    for object in planned {
        let Some(object) = host.load_planned(object, *remaining_bytes)? else { return Ok(None) };
        *remaining_bytes -= object.content().map_or(0, |content| content.bytes.len());
        objects.push(object);
    }
    Ok(Some(objects))
}

async fn planned_objects(
    run: &WalkState,
    resolved: &ResolvedResource,
    remaining_bytes: &mut usize,
) -> PlannedObjects {
    if repeated_check(run, resolved, Instant::now()).is_some() {
        return Some(Vec::new());
    }
    let host = run.host(resolved, Instant::now());
    let mut attempt = Attempt::start(resolved.module(), host, resolved.limits()).await.ok()?;
    match attempt.check(&resolved.desired, &LifecycleContext::default()).await.ok()? {
        CheckResult::InSync(_) | CheckResult::Skipped(_) => Some(Vec::new()),
        CheckResult::CannotPlan(_) => None,
        // The validator of another resource may read what this module must not, and run what it plans.
        CheckResult::NeedsApply(needed) if !attempt.host().permissions().grant.builtin => {
            needed.planned.is_empty().then(Vec::new)
        }
        CheckResult::NeedsApply(needed) => {
            load_contents(attempt.host(), needed.planned, remaining_bytes).ok()?
        }
    }
}

fn writes_files(effects: &[Effect]) -> bool {
    effects.iter().any(|effect| {
        effect.domain == "path" && effect.actions.iter().any(|action| action == "write")
    })
}

fn is_query(effect: &Effect) -> bool {
    effect.domain == Domain::Process.as_str()
        && effect.actions.iter().any(|action| action == "query")
}
