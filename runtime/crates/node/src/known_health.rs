//! The health checks of each manifest, as of its last complete apply. After a reboot, all of them run.

use std::collections::BTreeMap;

use runtime_model::catalog::Catalog;
use runtime_model::health::Health;
use runtime_model::ids::{OwnerName, ResourceId};
use runtime_model::report::{Outcome, ResourceReport};
use runtime_state::undo_logs::{read_json, write_json};
use runtime_state::{StateView, StoreError};

use crate::apply::health::check_all;
use crate::context::RunContext;
use crate::request::NodeRequest;

const FILE_NAME: &str = "health-checks";

type ChecksByOwner = BTreeMap<OwnerName, Vec<(ResourceId, Vec<Health>)>>;

/// Stores the checks of the resources that an apply has not skipped.
pub(crate) fn store(
    request: &NodeRequest,
    catalog: &Catalog,
    reports: &[ResourceReport],
) -> Result<(), StoreError> {
    let path = request.state_dir.join(FILE_NAME);
    let mut all: ChecksByOwner = read_json(&path).unwrap_or_default();
    let applies = |id: &ResourceId| {
        reports.iter().any(|report| report.id == *id && report.outcome != Outcome::Skipped)
    };
    let checked = catalog
        .resources
        .iter()
        .filter(|resource| !resource.health.is_empty() && applies(&resource.id));
    let checks =
        Vec::from_iter(checked.map(|resource| (resource.id.clone(), resource.health.clone())));
    if !request.selection.is_everything()
        || all.get(&catalog.owner).map_or(checks.is_empty(), |stored| *stored == checks)
    {
        return Ok(());
    }
    all.insert(catalog.owner.clone(), checks);
    write_json(&path, &all)
}

/// Runs the checks of all manifests but `own`, and returns a report for each resource that is not healthy. Leaves out
/// disowned resources, and commands that the policy no longer allows.
pub(crate) fn failures_of_others(
    request: &NodeRequest,
    context: &RunContext,
    view: &StateView,
    own: &OwnerName,
) -> Result<Vec<ResourceReport>, StoreError> {
    let all: ChecksByOwner = read_json(&request.state_dir.join(FILE_NAME)).unwrap_or_default();
    let mut failures = Vec::new();
    for (owner, resources) in all.into_iter().filter(|(owner, _)| owner != own) {
        for (id, mut checks) in resources {
            let is_managed = view.recorded(&owner, &id)?.is_some();
            checks.retain(|check| {
                is_managed && context.policy.health_check_refusal(&id, check).is_none()
            });
            if let Some(health) =
                check_all(&context.node, &checks).filter(|health| !health.status.is_healthy())
            {
                let reason = Some(format!(
                    "the health check of the manifest `{owner}` is {}",
                    health.status.as_str()
                ));
                failures.push(ResourceReport {
                    outcome: Outcome::Failed,
                    reason,
                    health: Some(health),
                    ..ResourceReport::untouched(id)
                });
            }
        }
    }
    Ok(failures)
}
