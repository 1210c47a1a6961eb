//! Limits an apply to the changes of a saved plan.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use host_functions::Node;
use host_functions::retire::Retirement;
use runtime_model::catalog::Catalog;
use runtime_model::digest::AssetDigest;
use runtime_model::ids::ResourceId;
use runtime_model::key::Key;
use runtime_model::report::ResourceReport;
use runtime_model::saved_plan::{SavedPlan, difference};

use crate::resolve::ResolvedResource;

/// Returns a text that differs once the file at `path` has changed, or anything in the directory
/// there.
pub(super) fn change_stamp(node: &Arc<Node>, path: &Key) -> Option<String> {
    node.file_stamp(&path.0).or_else(|| {
        let reader = Retirement::new(node, "", &[]);
        let mut paths = vec![path.0.clone()];
        let mut listed = 0;
        while let Some(directory) = paths.get(listed) {
            paths.extend(reader.entries(directory));
            listed += 1;
        }
        paths.sort();
        let stamped: Vec<Vec<u8>> = paths
            .iter()
            .flat_map(|path| [path.clone(), node.file_stamp(path).unwrap_or_default().into_bytes()])
            .collect();
        (paths.len() > 1).then(|| AssetDigest::of(&stamped.join(&0)).hex())
    })
}

/// A saved plan on the node as it is at the start of the run.
pub struct PlanApproval {
    plan: Arc<SavedPlan>,
    /// Position in the plan's report of each resource that would change.
    positions: BTreeMap<ResourceId, usize>,
    /// A file of the resource that has changed since the plan.
    changed_files: BTreeMap<ResourceId, Key>,
    /// Resources that change paths, none of which exists.
    without_files: BTreeSet<ResourceId>,
}

impl PlanApproval {
    /// Looks at the files before any resource runs, since several may edit the same one.
    pub fn new(plan: &Arc<SavedPlan>, catalog: &Catalog, node: &Arc<Node>) -> Self {
        let is_missing = |path: &Key| matches!(node.path_exists(&path.0), Ok(false));
        let without_files = catalog.resources.iter().filter(|resource| {
            !resource.affected_paths.is_empty() && resource.affected_paths.iter().all(is_missing)
        });

        let changing =
            plan.report.resources.iter().enumerate().filter(|(_, planned)| planned.is_planned());

        let changed_files = plan.premises.iter().filter_map(|(id, premises)| {
            let (path, _) = premises
                .files
                .iter()
                .find(|(path, planned)| change_stamp(node, path) != *planned)?;
            Some((id.clone(), path.clone()))
        });

        Self {
            plan: Arc::clone(plan),
            positions: changing.map(|(position, planned)| (planned.id.clone(), position)).collect(),
            changed_files: changed_files.collect(),
            without_files: without_files.map(|resource| resource.id.clone()).collect(),
        }
    }

    /// Returns the reason why the plan does not permit the `needed` change of the object with this
    /// stable id.
    pub(super) fn refusal_reason(
        &self,
        resolved: &ResolvedResource,
        needed: &ResourceReport,
        stable_id: Option<&str>,
        is_command: bool,
    ) -> Option<String> {
        let Some(position) = self.positions.get(resolved.id()) else {
            return Some("the saved plan has no change of this resource".to_owned());
        };

        if let Some(reason) = difference(
            &self.plan.report.resources[*position],
            needed,
            &resolved.module().description().selectors,
            is_command || self.without_files.contains(resolved.id()),
        ) {
            return Some(reason);
        }

        let premises = self.plan.premises.get(resolved.id())?;
        let mut inputs = resolved.inputs.iter().flat_map(|inputs| &inputs.digests);
        if let Some((name, _)) = inputs.find(|(name, digest)| {
            premises.inputs.get(*name).is_some_and(|planned| planned != *digest)
        }) {
            return Some(format!("`{name}` has another value than in the saved plan"));
        }

        if premises.stable_id.is_some() && premises.stable_id.as_deref() != stable_id {
            return Some("the saved plan was made for another object with this name".to_owned());
        }

        self.changed_files
            .get(resolved.id())
            .map(|path| format!("`{path}` has changed since the plan was saved"))
    }
}
