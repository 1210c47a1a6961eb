//! The health checks of each manifest, as of its last complete apply. After a reboot, all of them run.

use std::collections::BTreeMap;

use runtime_model::catalog::{Catalog, Resource};
use runtime_model::health::Health;
use runtime_model::health::HealthTime;
use runtime_model::ids::{OwnerName, ResourceId};
use runtime_model::report::{Outcome, Report, ResourceReport};
use runtime_state::undo_logs::{read_json, write_json};
use runtime_state::{StateView, StoreError};

use crate::apply::Row;
use crate::apply::health::check_all;
use crate::context::RunContext;
use crate::ending::Ending;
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
    let checks: Vec<_> =
        checked.map(|resource| (resource.id.clone(), resource.health.clone())).collect();

    if !request.walk.selection.is_everything()
        || all.get(&catalog.owner).map_or(checks.is_empty(), |stored| *stored == checks)
    {
        return Ok(());
    }

    all.insert(catalog.owner.clone(), checks);
    write_json(&path, &all)
}

/// Runs the checks of all manifests but `own`, and returns a report for each resource that is not healthy.
pub(crate) fn failures_of_others(
    request: &NodeRequest,
    context: &RunContext,
    view: &StateView,
    own: &OwnerName,
) -> Result<Vec<ResourceReport>, StoreError> {
    let mut failures = Vec::new();
    for (owner, id, mut checks) in stored(request, Some(view))? {
        checks.retain(|check| {
            owner != *own
                && check.when != Some(HealthTime::Status)
                && context.policy.health_check_refusal(&id, check).is_none()
        });

        if let Some(health) =
            check_all(&context.node, &checks).filter(|health| !health.status.is_healthy())
        {
            let status = health.status.as_str();
            let reason = format!("the health check of the manifest `{owner}` is {status}");
            let report = Ending::FailedAfterwards(reason).into_report(id);
            failures.push(ResourceReport { health: Some(health), ..report });
        }
    }

    Ok(failures)
}

/// Returns the stored checks. The policy may no longer allow their commands. With a `view`, those of disowned resources are left out.
pub(crate) fn stored(
    request: &NodeRequest,
    view: Option<&StateView>,
) -> Result<Vec<(OwnerName, ResourceId, Vec<Health>)>, StoreError> {
    let all: ChecksByOwner = read_json(&request.state_dir.join(FILE_NAME)).unwrap_or_default();
    let mut stored = Vec::new();
    for (owner, resources) in all {
        for (id, checks) in resources {
            let recorded = view.map(|view| view.recorded(&owner, &id)).transpose()?;
            if recorded.is_none_or(|record| record.is_some()) {
                stored.push((owner.clone(), id, checks));
            }
        }
    }
    Ok(stored)
}

/// Adds to each row the commands that its health checks ran in the last apply.
pub(crate) fn add_to_rows(request: &NodeRequest, catalog: &Catalog, rows: &mut [Row]) {
    let mut all: ChecksByOwner = read_json(&request.state_dir.join(FILE_NAME)).unwrap_or_default();
    let mut stored: BTreeMap<_, _> = all.remove(&catalog.owner).into_iter().flatten().collect();

    for (resource, row) in catalog.resources.iter().zip(rows) {
        let checks = stored.remove(&resource.id).unwrap_or_default();
        row.known_checks = checks.into_iter().map(|check| check.command).collect();
    }
}

/// Runs the checks of `catalog` that the last run already had, and returns those that fail.
pub(crate) fn failing(
    request: &NodeRequest,
    context: &RunContext,
    view: &StateView,
    catalog: &Catalog,
) -> Result<Vec<Health>, StoreError> {
    let mut all: ChecksByOwner = read_json(&request.state_dir.join(FILE_NAME)).unwrap_or_default();

    let left_out = request.walk.selection.left_out(catalog);
    let selected = catalog.resources.iter().filter(|resource| !left_out.contains_key(&resource.id));
    let declared: Vec<_> = selected.flat_map(|resource| &resource.health).collect();

    // Many tries are for a service that starts. Here they would only delay its repair.
    let briefly = |check: &Health| Health { tries: check.tries.min(3), ..check.clone() };
    let mut failing = Vec::new();
    for (id, checks) in all.remove(&catalog.owner).unwrap_or_default() {
        // An undo may have removed the resource since.
        if view.recorded(&catalog.owner, &id)?.is_some() {
            failing.extend(
                checks
                    .into_iter()
                    .filter(|check| declared.contains(&check) && !passes(context, &briefly(check))),
            );
        }
    }

    Ok(failing)
}

/// Returns true if nothing has failed in `report` but checks that are `already_failing`.
pub(crate) fn explains_all_failures(
    already_failing: &[Health],
    context: &RunContext,
    catalog: &Catalog,
    report: &Report,
) -> bool {
    let is_explained = |(resource, report): (&Resource, &ResourceReport)| {
        let (old, others): (Vec<_>, Vec<_>) =
            resource.health.iter().partition(|check| already_failing.contains(check));
        report.failure.is_none()
            && report.health.as_ref().is_some_and(|health| !health.status.is_healthy())
            && !old.is_empty()
            && others.into_iter().all(|check| passes(context, check))
    };
    let counts = report.summary();
    let results = catalog.resources.iter().zip(&report.resources);
    counts.unresolved == 0
        && results.filter(|result| is_explained(*result)).count() == counts.failed
}

fn passes(context: &RunContext, check: &Health) -> bool {
    check.when == Some(HealthTime::Status)
        || check_all(&context.node, std::slice::from_ref(check))
            .is_some_and(|health| health.status.is_healthy())
}
