//! The containers of each manifest, as of its last apply. `runtime status` reports those that have stopped since.

use std::collections::BTreeMap;

use host_functions::{DeclaredContainer, Node};
use runtime_model::catalog::Catalog;
use runtime_model::health::HealthStatus;
use runtime_model::ids::{OwnerName, ResourceId};
use runtime_model::report::{Outcome, ResourceReport};
use runtime_model::status::CheckStatus;
use runtime_state::undo_logs::{read_json, write_json};
use runtime_state::{StateView, StoreError};

use crate::request::NodeRequest;

const FILE_NAME: &str = "containers.json";

type ContainersByOwner = BTreeMap<OwnerName, BTreeMap<ResourceId, DeclaredContainer>>;

fn read(request: &NodeRequest) -> ContainersByOwner {
    read_json(&request.state_dir.join(FILE_NAME)).unwrap_or_default()
}

/// Stores the containers that an apply has found. A resource that has not converged keeps its earlier container.
pub(crate) fn store(
    request: &NodeRequest,
    node: &Node,
    catalog: &Catalog,
    reports: &[ResourceReport],
) -> Result<(), StoreError> {
    let mut all = read(request);
    let earlier = all.remove(&catalog.owner).unwrap_or_default();
    let mut found = node.declared_containers().clone();
    if earlier.is_empty() && found.is_empty() {
        return Ok(());
    }

    let mut present = BTreeMap::new();
    for (resource, report) in catalog.resources.iter().zip(reports) {
        let container = match report.outcome {
            _ if resource.is_removal => None,
            Outcome::Skipped => None,
            Outcome::Changed | Outcome::Unchanged => found.remove(&resource.id.to_string()),
            _ => earlier.get(&resource.id).cloned(),
        };
        present.extend(container.map(|container| (resource.id.clone(), container)));
    }

    if present == earlier {
        return Ok(());
    }
    all.insert(catalog.owner.clone(), present);
    write_json(&request.state_dir.join(FILE_NAME), &all)
}

/// Returns the stored containers, without those that were disowned or undone.
pub(crate) fn stored(
    request: &NodeRequest,
    view: &StateView,
) -> Result<Vec<(ResourceId, DeclaredContainer)>, StoreError> {
    let mut stored = Vec::new();
    for (owner, containers) in read(request) {
        for (id, container) in containers {
            if view.recorded(&owner, &id)?.is_some() {
                stored.push((id, container));
            }
        }
    }
    Ok(stored)
}

/// Returns `None` unless something is wrong.
pub(crate) fn check(
    node: &Node,
    (resource, container): (ResourceId, DeclaredContainer),
) -> Option<CheckStatus> {
    let (status, message) = match node.has_stopped(&container) {
        Ok(false) => return None,
        Ok(true) => (
            HealthStatus::Critical,
            format!("the container {} does not run; apply the manifest", container.name),
        ),
        Err(error) => (HealthStatus::Unknown, error.to_string()),
    };
    Some(CheckStatus { resource, status, message: Some(message) })
}
