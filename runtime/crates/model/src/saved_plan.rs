//! A plan in a file. It limits a later apply to the changes that somebody has seen.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::description::{ABSENT, Selectors, is_within};
use super::ids::{ResourceId, RunId};
use super::key::Key;
use super::report::{Action, Change, Report, ResourceReport};

/// Version of the format.
pub const PLAN_VERSION: u32 = 2;

/// Changes that an apply may make. docs/formats/plan.md describes the file.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SavedPlan {
    pub plan_version: u32,
    /// Digest of the node's machine ID.
    pub machine: Option<String>,
    pub release: ReleaseIdentity,
    /// Newest undo of the manifest. An undo restores records, so they do not show it.
    pub last_undo: Option<RunId>,
    /// The plan as it was shown.
    pub report: Report,
    /// Premises of each resource that would change.
    pub premises: BTreeMap<ResourceId, Premises>,
}

/// Identity of a manifest with its files and variables. Unlike the digest of a bundle, it is the same for
/// each compilation.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReleaseIdentity {
    /// Digest of the catalog.
    pub catalog: String,
    /// Fingerprint of the secrets in the bundle. `None` without any, and in a plan on a node that has no
    /// key for fingerprints yet.
    pub secrets: Option<String>,
}

impl std::fmt::Display for ReleaseIdentity {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} {}", self.catalog, self.secrets.as_deref().unwrap_or_default())
    }
}

impl SavedPlan {
    pub fn is_for_release(&self, release: &ReleaseIdentity) -> bool {
        let ReleaseIdentity { catalog, secrets } = &self.release;
        *catalog == release.catalog && (secrets.is_none() || *secrets == release.secrets)
    }
}

/// Inputs on which a planned change depends, besides the values that the plan shows.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Premises {
    /// Last run that recorded the resource.
    pub run: Option<RunId>,
    /// Digest of each attribute that the node has evaluated. The release covers all others.
    pub inputs: BTreeMap<String, String>,
    /// Stable id of the object.
    pub stable_id: Option<String>,
    /// Objects that get another content or are deleted, each with a text that differs after any
    /// change of it.
    pub files: Vec<(Key, Option<String>)>,
}

/// Returns the reason why the `planned` change does not permit the `needed` one, or `None` if it
/// does. `selectors` are those of the type. `loses_nothing` is true for a command, and for a resource
/// whose files did not exist when the apply began.
pub fn difference(
    planned: &ResourceReport,
    needed: &ResourceReport,
    selectors: &Selectors,
    loses_nothing: bool,
) -> Option<String> {
    if let Some(provider) = planned.provider.as_ref()
        && planned.provider != needed.provider
    {
        return Some(format!("the saved plan has the provider `{provider}` for this resource"));
    }
    let has_pending = !planned.pending.is_empty();
    let is_incomplete = planned.incomplete_preview.is_some() && !has_pending;
    // The plan could not compare the object, so it has shown no value that may be overwritten.
    let is_open = is_incomplete
        && planned.action == Action::Skip
        && (needed.action == Action::Create || (needed.action == Action::Update && loses_nothing));
    // The plan of a check without an answer says only whether the object is to be deleted.
    let is_open = is_open
        || (planned.is_undecided
            && planned.changes.is_empty()
            && (needed.action == Action::Delete) == (planned.action == Action::Delete));
    let is_pending = |change: &Change| {
        let mut pending = planned.pending.iter().chain(&planned.may_replace);
        // A pending list of files does not announce the deletion of one.
        let deletes = change.after.as_ref().is_some_and(|after| after == ABSENT);
        pending.any(|name| {
            *name == change.attribute || (is_within(&change.attribute, name) && !deletes)
        })
    };
    // The file has no difference between null and no value.
    let values = |change: &Change| {
        [&change.before, &change.after].map(|value| value.clone().unwrap_or_default())
    };
    let is_planned = |change: &Change| {
        planned.changes.iter().filter(|expected| expected.attribute == change.attribute).any(
            |expected| {
                // An earlier resource may bring the object, and a new package index its version.
                let has_result =
                    expected.after == change.after || !planned.prerequisites.is_empty();
                values(expected) == values(change) || (is_incomplete && has_result)
            },
        )
    };
    let mut replacing = needed
        .changes
        .iter()
        .filter(|change| needed.action == Action::Replace && selectors.replaces(&change.attribute));
    if let Some(other) = replacing.find(|change| {
        !(is_pending(change) || planned.action == Action::Replace && is_planned(change))
    }) {
        return Some(format!(
            "the saved plan does not say that `{}` can replace the object",
            other.attribute
        ));
    }
    let permits_action = match (planned.action, needed.action) {
        _ if is_open => true,
        (Action::Skip, _) if is_incomplete => {
            return Some("the saved plan could not show this change".to_owned());
        }
        (Action::Skip, Action::Update) => has_pending,
        (Action::Skip | Action::Update, Action::Replace) => needed.changes.iter().any(is_pending),
        (planned, needed) => planned == needed,
    };
    if !permits_action {
        return Some("the saved plan has another action for this resource".to_owned());
    }
    // A file that is made from several attributes changes under the name of one. The premises cover
    // its old content.
    let may_follow = |change: &Change| {
        has_pending
            && (needed.action == Action::Create
                || (change.before.is_none() && change.after.is_none()))
    };
    let other = needed.changes.iter().find(|change| {
        !(is_open || is_planned(change) || is_pending(change) || may_follow(change))
    })?;
    Some(format!("the saved plan does not have this change of `{}`", other.attribute))
}
