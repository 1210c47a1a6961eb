//! Finds out which items of a list a run has added to a file, such as SSH keys. Only those are
//! deleted once they leave the list.

use std::collections::BTreeSet;

use runtime_engine::{CheckResult, LifecycleContext};
use runtime_model::catalog::{ALL_PARTS_QUALIFIER, Claim};
use runtime_model::description::ABSENT;
use runtime_model::report::Action;

use super::ResourceTurn;
use crate::resolve::{ListedPart, listed_parts};

impl ResourceTurn<'_> {
    /// Returns true if the resource declares a list of parts that must exist.
    fn lists_parts(&self) -> bool {
        let has_only_parts = self.resolved.claims().any(Claim::is_on_part_of_file)
            && self
                .resolved
                .claims()
                .all(|claim| claim.is_on_part_of_file() || claim.qualifier == ALL_PARTS_QUALIFIER);
        has_only_parts && self.resolved.provider.is_none() && {
            let desired = self.resolved.desired.json();
            let mut names = self.resolved.module().description().naming_attributes();
            desired["ensure"] != ABSENT
                && names.any(|attribute| {
                    desired[&attribute.name].is_array() || desired[&attribute.name].is_object()
                })
        }
    }

    /// Checks each part alone before an update, which finds some parts and adds others.
    pub(super) async fn note_missing_parts(&mut self) {
        if self.report.action != Action::Update || !self.lists_parts() {
            return;
        }
        for ListedPart { inputs, claims, .. } in
            listed_parts(self.resolved.admitted(), &self.resolved.desired)
        {
            let Ok(mut attempt) = self.attempt().await else { return };
            if let Ok(CheckResult::NeedsApply(needed)) =
                attempt.check(&inputs, &LifecycleContext::default()).await
                && needed.action == Action::Create
            {
                self.created.parts.extend(claims);
            }
        }
    }

    /// Returns the claims on the parts that this run or an earlier one has added. With
    /// `is_created`, those are all.
    pub(super) fn created_parts(&self, is_created: bool) -> BTreeSet<Claim> {
        if !self.lists_parts() {
            return BTreeSet::new();
        }
        let gives_access = self.resolved.access().is_some();
        self.resolved
            .claims()
            .filter(|claim| claim.is_on_part_of_file())
            .filter(|claim| {
                is_created
                    || gives_access
                    || self.created.parts.contains(claim)
                    || self.run.created_parts.contains(claim)
            })
            .cloned()
            .collect()
    }
}
