//! Explains who manages an object, and which run changed it last.

use std::collections::BTreeSet;

use host_functions::Node;
use runtime_model::catalog::Claim;
use runtime_model::ids::{OwnerName, ResourceId};
use runtime_model::key::Key;
use runtime_model::report::{Outcome, Report};
use runtime_state::{ClaimHolding, MAX_STORED_RUNS, StateView};

use crate::error::NodeError;
use crate::queries::on_record::StateRequest;
use crate::stored_report;

/// Resource that manages an object.
#[derive(Debug, Clone, PartialEq)]
pub struct ManagedObject {
    /// Object as the resource claims it.
    pub object: Claim,
    /// Name of the manifest.
    pub owner: OwnerName,
    pub resource: ResourceId,
    /// File and line of the declaration, in the newest run.
    pub source: Option<String>,
    /// Report of the last run that changed it, with this resource only.
    pub changed: Option<Report>,
}

/// Returns the resources that manage `query`: an absolute path, `DOMAIN:NAME`, or the name of a
/// package, service, user or group.
pub fn why(request: &StateRequest, query: &str) -> Result<Vec<ManagedObject>, NodeError> {
    let snapshot = request.snapshot()?;
    let view = snapshot.view();
    let names: Vec<String> =
        [query.to_owned()].into_iter().chain(real_path(request, query)).collect();
    let mut holdings = view.holdings(None, None)?;
    holdings.retain(|holding| names.iter().any(|name| matches_query(&holding.held.claim, name)));
    let mut visited = BTreeSet::new();
    holdings
        .retain(|holding| visited.insert((holding.owner.clone(), holding.held.resource.clone())));
    holdings.into_iter().map(|holding| managed_object(view, holding)).collect()
}

/// Returns `path` without the links in its directory.
fn real_path(request: &StateRequest, path: &str) -> Option<String> {
    let (directory, name) =
        path.rsplit_once('/').filter(|(directory, _)| directory.starts_with('/'))?;
    let real = Node::open(&request.root, &[]).ok()?.real_directory(directory.as_bytes())?;
    Some(format!("{}/{name}", String::from_utf8(real).ok()?.trim_end_matches('/')))
}

fn matches_query(claim: &Claim, query: &str) -> bool {
    if query.starts_with('/') {
        let object = Claim {
            domain: "path".into(),
            key: Key::from(query),
            qualifier: claim.qualifier.clone(),
        };
        return claim.domain == "path" && claim.covers(&object);
    }
    let (domain, name) =
        query.split_once(':').map_or((None, query), |(domain, name)| (Some(domain), name));
    let is_name =
        claim.key.0 == name.as_bytes() || claim.key.0 == format!("{name}.service").as_bytes();
    claim.domain != "path" && domain.is_none_or(|domain| claim.domain == domain) && is_name
}

/// Looks for the resource in the reports of its manifest, the newest first.
fn managed_object(
    view: &StateView,
    ClaimHolding { owner, held }: ClaimHolding,
) -> Result<ManagedObject, NodeError> {
    let mut managed = ManagedObject {
        object: held.claim,
        owner,
        resource: held.resource,
        source: None,
        changed: None,
    };
    let former = view
        .recorded(&managed.owner, &managed.resource)?
        .map(|recorded| recorded.removal.former_addresses)
        .unwrap_or_default();

    for run in view.runs(Some(&managed.owner), MAX_STORED_RUNS)? {
        let Some(text) = view.report(&run.run)? else { continue };
        // Reports of other versions are left out.
        let Ok(mut report) = stored_report::decode(&run.run, &text) else { continue };

        let is_renamed = report.resources.iter().all(|found| found.id != managed.resource);
        report.resources.retain(|found| {
            if is_renamed { former.contains(&found.id) } else { found.id == managed.resource }
        });
        report.notes.clear();
        let Some(found) = report.resources.first() else { continue };

        managed.source = managed.source.or_else(|| found.source.clone());
        if found.outcome == Outcome::Changed {
            managed.changed = Some(report);
            break;
        }
    }

    Ok(managed)
}
