//! What earlier runs have left on record about the objects of a manifest.

use std::collections::{BTreeMap, HashSet};
use std::ops::RangeInclusive;

use host_access::PATH;
use runtime_model::catalog::{Catalog, Claim};
use runtime_model::ids::RunId;
use runtime_model::ids::{OwnerName, ResourceId};
use runtime_model::report::{Outcome, OutcomeClass, ResourceReport};
use runtime_state::{ClaimHolding, MAX_STORED_RUNS, RunKind, StateView};

use crate::error::NodeError;
use crate::stored_report;

/// Claims by resource.
pub(crate) type ClaimsOf = BTreeMap<ResourceId, Vec<Claim>>;

/// The newest complete apply that has a report.
#[derive(Default)]
pub(crate) struct LastApply {
    pub(crate) reports: BTreeMap<ResourceId, ResourceReport>,
}

impl LastApply {
    pub(super) fn outcome(&self, id: &ResourceId) -> Option<Outcome> {
        self.reports.get(id).map(|report| report.outcome)
    }
}

pub(crate) fn last_apply(view: &StateView, owner: &OwnerName) -> Result<LastApply, NodeError> {
    let runs = view.runs(Some(owner), MAX_STORED_RUNS)?;
    for run in runs.into_iter().filter(|run| run.kind == RunKind::Apply) {
        if let Some(report) =
            view.report(&run.run)?.and_then(|text| stored_report::decode(&run.run, &text).ok())
        {
            // A partial run has not compared most objects.
            if !report.selection.is_everything() {
                continue;
            }

            let reports = report
                .resources
                .into_iter()
                .map(|resource| (resource.id.clone(), resource))
                .collect();
            return Ok(LastApply { reports });
        }
    }

    Ok(LastApply::default())
}

/// Tells from the time of a file's last change whether a run has written or compared its present content.
pub(super) struct RunTimes<'v> {
    view: &'v StateView,
    /// Newest first, with their times in Unix milliseconds.
    runs: Vec<(RunId, RunKind, RangeInclusive<i64>)>,
}

impl<'v> RunTimes<'v> {
    pub(super) fn read(view: &'v StateView, owner: &OwnerName) -> Result<Self, NodeError> {
        let runs = view.runs(Some(owner), MAX_STORED_RUNS)?.into_iter();
        Ok(Self {
            view,
            runs: runs
                .filter_map(|run| Some((run.run, run.kind, run.began_at..=run.ended_at?)))
                .collect(),
        })
    }

    /// Returns the end of the last apply in which a resource has converged, and whether that apply has corrected drift.
    /// In each report, the first of its `addresses` counts. If they all `share_file`, an address that had no turn does not.
    pub(super) fn last_converged(
        &self,
        addresses: &[&ResourceId],
        share_file: bool,
    ) -> Option<(i64, bool)> {
        let counts = |resource: &&ResourceReport| {
            !share_file || resource.outcome.class() != OutcomeClass::Blocked
        };

        self.runs.iter().filter(|(_, kind, _)| *kind == RunKind::Apply).find_map(
            |(run, _, time)| {
                let report = stored_report::decode(run, &self.view.report(run).ok()??).ok()?;
                let resource = addresses.iter().find_map(|id| {
                    report.resources.iter().find(|resource| resource.id == **id).filter(counts)
                })?;
                matches!(resource.outcome, Outcome::Changed | Outcome::Unchanged)
                    .then_some((*time.end(), resource.drift))
            },
        )
    }

    pub(super) fn undos(&self) -> impl Iterator<Item = &RangeInclusive<i64>> {
        self.runs.iter().filter(|(_, kind, _)| *kind == RunKind::Undo).map(|(.., time)| time)
    }
}

/// Returns the objects that the last apply has failed to delete, with the reason.
pub(crate) fn failed_deletions(
    view: &StateView,
    catalog: &Catalog,
) -> Result<BTreeMap<ResourceId, String>, NodeError> {
    let deletes = catalog.resources.iter().any(|resource| resource.is_removal);
    let failed = if deletes { last_apply(view, &catalog.owner)?.reports } else { BTreeMap::new() }
        .into_values()
        .filter(ResourceReport::is_failed_deletion);
    Ok(failed.filter_map(|report| Some((report.id, report.reason?))).collect())
}

/// Returns the claims of the owner by resource, and those of all other owners.
pub(super) fn claims_by_holder(
    view: &StateView,
    owner: &OwnerName,
) -> Result<(ClaimsOf, Vec<ClaimHolding>), NodeError> {
    let mut own = ClaimsOf::new();
    let mut others = Vec::new();
    for holding in view.holdings(None, None)? {
        if holding.owner == *owner {
            own.entry(holding.held.resource).or_default().push(holding.held.claim)
        } else {
            others.push(holding)
        }
    }
    Ok((own, others))
}

/// Returns the claims of each resource that holds one which the catalog no longer gives it. Only
/// these resources can have left an object behind.
pub(crate) fn outdated_claims(
    view: &StateView,
    catalog: &Catalog,
    as_in_catalog: &HashSet<String>,
) -> Result<ClaimsOf, NodeError> {
    let mut outdated = view.claims_except(&catalog.owner, as_in_catalog)?;
    for resource in &catalog.resources {
        let is_declared = |held: &Claim| resource.all_claims().any(|claim| claim == held);
        if outdated.get(&resource.id).is_some_and(|held| held.iter().all(is_declared)) {
            outdated.remove(&resource.id);
        }
    }
    Ok(outdated)
}

/// Returns the claim of a resource on its own object. A user, for example, also claims its home
/// directory and its memberships.
pub(crate) fn own_claim<'c>(
    resource: &ResourceId,
    claims: impl IntoIterator<Item = &'c Claim>,
) -> Option<&'c Claim> {
    claims.into_iter().min_by_key(|claim| claim_rank(resource, claim))
}

/// Ranks the claims of a resource. The claim on its own object is the lowest.
pub(super) fn claim_rank(resource: &ResourceId, claim: &Claim) -> (bool, bool, bool, usize) {
    (
        claim.domain != resource.type_name.as_str(),
        claim.domain != PATH,
        !claim.qualifier.is_empty(),
        claim.key.0.len(),
    )
}
