//! A plan in a file. It limits a later apply to the changes that somebody has seen.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::description::Selectors;
use super::digest::BundleDigest;
use super::ids::{OwnerName, ProviderName, ResourceId, RunId};
use super::report::{Action, Change, Outcome, Report, ResourceReport};

/// Version of the format.
pub const PLAN_VERSION: u32 = 1;

/// Changes that an apply may make. docs/formats/plan.md describes the file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SavedPlan {
    pub plan_version: u32,
    pub bundle: BundleDigest,
    pub owner: OwnerName,
    /// Digest of the node's machine ID.
    pub machine: Option<String>,
    /// Time of the plan, for people.
    pub made: String,
    /// Resources that may change.
    pub resources: BTreeMap<ResourceId, PermittedChange>,
}

/// Change that a plan permits.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PermittedChange {
    /// Last run that recorded the resource.
    pub run: Option<RunId>,
    /// Permitted action. `None` permits any, because the plan could not predict the change.
    pub action: Option<Action>,
    /// Provider that the plan has selected, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub provider: Option<ProviderName>,
    /// Attributes that may replace the object, if `action` is `None`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub may_replace: BTreeSet<String>,
    /// Attributes that may change, each with a digest of its old and new value. `None` permits any,
    /// because the plan may be incomplete.
    pub changes: Option<BTreeMap<String, String>>,
}

impl SavedPlan {
    /// Returns the plan in `report`. `runs` has the last run that recorded each resource.
    pub fn new(report: &Report, machine: Option<String>, runs: &BTreeMap<ResourceId, RunId>) -> Self {
        let planned = report.resources.iter().filter_map(|resource| {
            let run = runs.get(&resource.id).cloned();
            let change = match resource.outcome {
                Outcome::WouldChange if resource.action == Action::Skip && resource.incomplete_preview.is_some() => {
                    unknown(run, resource)
                }
                Outcome::WouldChange => PermittedChange {
                    run,
                    action: Some(resource.action),
                    provider: resource.provider.clone(),
                    may_replace: BTreeSet::new(),
                    changes: resource.incomplete_preview.is_none().then(|| resource.changes.iter().map(digest).collect()),
                },
                Outcome::CannotPlan => unknown(run, resource),
                _ => return None,
            };
            Some((resource.id.clone(), change))
        });
        let resources = planned.collect();
        let (bundle, owner, made) = (report.bundle, report.owner.clone(), report.ended.clone());
        Self { plan_version: PLAN_VERSION, bundle, owner, machine, made, resources }
    }

    /// Returns the reason why the plan does not permit the change in `resource`, or `None` if it does.
    /// `selectors` are those of its type.
    pub fn forbids(&self, resource: &ResourceReport, selectors: &Selectors) -> Option<String> {
        let (id, action, changes) = (&resource.id, resource.action, &resource.changes);
        let Some(permitted) = self.resources.get(id) else {
            return Some("the saved plan has no change of this resource".to_owned());
        };
        if permitted.action.is_some_and(|permitted| permitted != action) {
            return Some("the saved plan has another action for this resource".to_owned());
        }
        if let Some(provider) = permitted.provider.as_ref().filter(|_| permitted.provider != resource.provider) {
            return Some(format!("the saved plan has the provider `{provider}` for this resource"));
        }
        let replaces = |change: &&Change| action == Action::Replace && selectors.replaces(&change.attribute);
        let is_announced = |change: &&Change| permitted.action.is_some() || permitted.may_replace.contains(&change.attribute);
        if let Some(other) = changes.iter().filter(replaces).find(|change| !is_announced(change)) {
            return Some(format!("the saved plan does not say that `{}` can replace the object", other.attribute));
        }
        let known = permitted.changes.as_ref()?;
        let is_known = |change: &&Change| {
            digest(change) == (change.attribute.clone(), known.get(&change.attribute).cloned().unwrap_or_default())
        };
        let other = changes.iter().find(|change| !is_known(change))?;
        Some(format!("the saved plan does not have this change of `{}`", other.attribute))
    }
}

/// Returns the permission for a change that the plan cannot know.
fn unknown(run: Option<RunId>, resource: &ResourceReport) -> PermittedChange {
    PermittedChange {
        run,
        action: None,
        provider: resource.provider.clone(),
        may_replace: resource.may_replace.clone(),
        changes: None,
    }
}

/// Returns the attribute with a digest of its values.
fn digest(change: &Change) -> (String, String) {
    let values = serde_json::json!([change.before, change.after]).to_string();
    (change.attribute.clone(), hex::encode(Sha256::digest(values)))
}
