//! Files that the run will write, for programs that validate them before anything is written.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use host_access::Domain;
use host_base::error::HostCallError;
use host_base::native::PlannedObject;
use host_functions::HostContext;
use host_functions::files::FileContent;
use host_functions::retire::is_service;
use runtime_engine::{Attempt, CheckResult, LifecycleContext};
use runtime_model::catalog::{Catalog, Effect, Resource};
use runtime_model::ids::ResourceId;
use tokio::runtime::Handle;

use super::resource::repeated_check;
use super::run::WalkState;
use crate::resolve::{NodeResource, ResolvedCatalog, ResolvedResource};

/// Maximum total size of the planned files, in bytes.
pub(super) const MAX_TOTAL_CONTENT_BYTES: usize = 24 << 20;

/// Planned objects of the resources that have not ended yet.
#[derive(Default)]
pub struct PlannedFiles {
    objects: Mutex<BTreeMap<ResourceId, PlannedObjects>>,
    /// Resources that may still make something that no preview shows, such as a command or a certificate.
    makers: Mutex<BTreeSet<ResourceId>>,
    /// The makers that each resource waits for, or whose paths its files name.
    needs: BTreeMap<ResourceId, BTreeSet<ResourceId>>,
}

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

        let is_maker = |resource: &&Resource| {
            resources
                .get(&resource.id)
                .is_none_or(|checks| checks.as_ref().is_none_or(Vec::is_empty))
                && !resource.effects.iter().any(|effect| is_service(&effect.domain))
        };
        let makers: Vec<&Resource> = catalog.resources.iter().filter(is_maker).collect();
        let needs = needed_makers(catalog, &makers, &resources);
        let makers = Mutex::new(makers.iter().map(|maker| maker.id.clone()).collect());

        Self { objects: Mutex::new(resources), makers, needs }
    }

    /// Removes a resource that has ended, and whose objects are now on the node.
    pub(super) fn forget(&self, id: &ResourceId) {
        self.objects.lock().unwrap_or_else(PoisonError::into_inner).remove(id);
        self.forget_maker(id);
    }

    /// Notes that a resource will make nothing more.
    pub(super) fn forget_maker(&self, id: &ResourceId) {
        self.makers.lock().unwrap_or_else(PoisonError::into_inner).remove(id);
    }

    /// Returns the resources that have yet to make something that this one may need.
    pub(super) fn awaited_by(&self, id: &ResourceId) -> Vec<ResourceId> {
        let makers = self.makers.lock().unwrap_or_else(PoisonError::into_inner);
        self.needs
            .get(id)
            .into_iter()
            .flat_map(|needs| needs.intersection(&makers))
            .cloned()
            .collect()
    }

    /// Returns the planned objects of the selected resources, and those among them whose objects
    /// are unknown.
    pub(super) fn objects_of(
        &self,
        is_selected: impl Fn(&ResourceId) -> bool,
    ) -> (Vec<PlannedObject>, Vec<ResourceId>) {
        let resources = self.objects.lock().unwrap_or_else(PoisonError::into_inner);
        let mut objects = Vec::new();
        let mut unknown = Vec::new();
        for (id, known) in resources.iter().filter(|(id, _)| is_selected(id)) {
            match known {
                Some(known) => objects.extend(known.iter().cloned()),
                None => unknown.push(id.clone()),
            }
        }
        (objects, unknown)
    }
}

/// Returns the makers that each resource with planned files waits for, or whose paths its files name.
fn needed_makers(
    catalog: &Catalog,
    makers: &[&Resource],
    planned: &BTreeMap<ResourceId, PlannedObjects>,
) -> BTreeMap<ResourceId, BTreeSet<ResourceId>> {
    let mut prerequisites: BTreeMap<&ResourceId, Vec<&ResourceId>> = BTreeMap::new();
    for edge in &catalog.edges {
        prerequisites.entry(&edge.dependent).or_default().push(&edge.prerequisite);
    }

    let ids: BTreeSet<_> = makers.iter().map(|maker| &maker.id).collect();
    let effects =
        makers.iter().flat_map(|maker| maker.effects.iter().map(|effect| (&maker.id, effect)));
    let paths: BTreeMap<&[u8], &ResourceId> = effects
        .filter(|(_, effect)| writes_files(std::slice::from_ref(effect)))
        .map(|(id, effect)| (effect.key.0.as_slice(), id))
        .collect();

    let of_resource = |id: &ResourceId, objects: &[PlannedObject]| {
        let mut earlier = BTreeSet::new();
        let mut next = vec![id];
        while let Some(id) = next.pop() {
            next.extend(
                prerequisites
                    .get(id)
                    .into_iter()
                    .flatten()
                    .filter(|prerequisite| earlier.insert(**prerequisite)),
            );
        }

        let contents = objects.iter().filter_map(PlannedObject::content);
        let words = contents
            .flat_map(|content| content.bytes.split(|byte| b" \t\r\n\"'=;,".contains(byte)));
        let named = words.filter_map(|word| paths.get(word));
        earlier.intersection(&ids).chain(named).map(|id| (*id).clone()).collect()
    };

    let known = planned.iter().filter_map(|(id, objects)| Some((id, objects.as_ref()?)));
    known
        .filter(|(_, objects)| !objects.is_empty())
        .map(|(id, objects)| (id.clone(), of_resource(id, objects)))
        .collect()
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
