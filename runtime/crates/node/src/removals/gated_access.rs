//! Reports the accounts, keys and rules of sudo whose `control` has become false.
//!
//! A skipped resource keeps its object. An operator who removes a label from a host expects the access to end.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use host_access::Domain;
use host_functions::Node;
use runtime_model::catalog::{CatalogState, Claim, Resource};
use runtime_model::conventions::is_sudo_rule;
use runtime_model::ids::ResourceId;
use runtime_model::report::{Outcome, ResourceReport};
use runtime_state::journal::ResourceRecord;

use super::old_objects::{ClaimsOf, old_object_address, with_real_paths};
use super::undeclared::own_claim;
use crate::admission::AdmittedBundle;

/// Access that an earlier run has given, through a resource with a `control`.
pub(crate) struct GatedAccess {
    id: ResourceId,
    /// True if the controller knew that the condition is false.
    is_always_skipped: bool,
    /// Resources that declare the same object.
    heirs: Vec<ResourceId>,
    report: ResourceReport,
}

impl GatedAccess {
    pub(super) fn find(
        admitted: &AdmittedBundle,
        node: &Node,
        recorded: &BTreeMap<ResourceId, ResourceRecord>,
        own: &ClaimsOf,
    ) -> Vec<Self> {
        let resources = &admitted.catalog.resources;
        let declared = LazyCell::new(|| {
            Vec::from_iter(
                resources.iter().map(|it| (&it.id, with_real_paths(node, it.all_claims()))),
            )
        });
        let of_resource = |Resource { id, state, control, .. }: &Resource| {
            let is_always_skipped = *state == CatalogState::Skipped;
            let record = recorded.get(id).filter(|_| is_always_skipped || control.is_some())?;
            let claims = own.get(id)?;
            let (claim, inputs) = (own_claim(id, claims)?, record.inputs.json());
            let gives_access = claims.iter().any(Claim::gives_access)
                || is_sudo_rule(&inputs)
                || (claim.domain == Domain::User.as_str() && record.removal.is_created);
            if !record.removal.deletes || !gives_access || inputs["ensure"] == "absent" {
                return None;
            }
            let is_same = |other: &Claim| other.overlaps(claim) && !other.can_coexist_with(claim);
            let heirs = declared.iter().filter(|(_, claims)| claims.iter().any(is_same));
            let address = old_object_address(id, claim).unwrap_or_else(|| id.clone());
            Some(Self {
                id: id.clone(),
                is_always_skipped,
                heirs: heirs.map(|(heir, _)| (*heir).clone()).collect(),
                report: ResourceReport::skipped_access(address, &admitted.catalog.owner, claim),
            })
        };
        resources.iter().filter_map(of_resource).collect()
    }

    /// Returns the resource, if its report is certain before the run.
    pub(super) fn always_skipped(&self) -> Option<ResourceId> {
        (self.is_always_skipped && self.heirs.is_empty()).then(|| self.id.clone())
    }

    /// Returns a report for each access that no resource of the run has managed.
    pub(crate) fn unmanaged(all: &[Self], run: &[ResourceReport]) -> Vec<ResourceReport> {
        let skipped = run.iter().filter(|it| it.outcome == Outcome::Skipped);
        let skipped = BTreeSet::from_iter(skipped.map(|it| &it.id));
        let is_unmanaged = |it: &&Self| {
            (it.is_always_skipped || skipped.contains(&it.id))
                && it.heirs.iter().all(|heir| skipped.contains(heir))
        };
        all.iter().filter(is_unmanaged).map(|it| it.report.clone()).collect()
    }
}
