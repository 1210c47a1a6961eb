//! Data types of journal entries.

use std::collections::{BTreeMap, BTreeSet};

use runtime_model::catalog::{Access, CommandEffect};
use runtime_model::ids::{SecretName, SecretSlot};
use std::sync::Arc;

use runtime_model::canonical::CanonicalJson;
use runtime_model::catalog::Claim;
use runtime_model::digest::ComponentDigest;
use runtime_model::ids::{OwnerName, ResourceId, RunId};
use runtime_model::key::Key;
use runtime_model::project::ProjectId;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use super::obligation::{CloseReason, ObligationStatus};
use super::status::{IntentEvent, IntentOutcome, words};

words! {
    /// Kind of change that converges an object.
    IntentAction {
        Create = "create",
        /// Changes the object in place.
        Update = "update",
        /// Creates a new object in place of the old one.
        Replace = "replace",
        Delete = "delete",
    }
}

/// Purpose of a change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum IntentOperation {
    /// Brings the object to its desired state.
    Converge(IntentAction),
    /// Refreshes the resource after a change of something that it subscribes to.
    Refresh,
    /// Performs a shared action that the resource requested, named by its key.
    Perform(String),
}

/// A change that is about to start.
#[derive(Debug, Clone, PartialEq)]
pub struct NewIntent {
    pub owner: OwnerName,
    pub resource: ResourceId,
    /// Component that makes the change.
    pub component: ComponentDigest,
    /// Schema version of `desired`.
    pub schema_version: u32,
    /// Desired state, as canonical JSON.
    pub desired: String,
    pub operation: IntentOperation,
    /// Resources that owe a refresh if this one changes, without duplicates.
    pub subscribers: Vec<ResourceId>,
    /// Control group for the processes of the change, if any.
    pub cgroup: Option<String>,
}

/// State of the object that an interrupted change was to create.
#[derive(Debug, Clone, PartialEq)]
pub struct IntendedState {
    /// True if the run was killed. Any other has looked for the object itself.
    pub is_lost: bool,
    pub schema_version: u32,
    pub desired: CanonicalJson,
}

/// Outcome of an intent.
#[derive(Debug, Clone, PartialEq)]
pub struct Settlement {
    pub ending: IntentOutcome,
    /// State to record for the next run. `None` keeps the earlier record.
    pub record: Option<ResourceRecord>,
    /// Reason for an unexpected outcome, for people. Contains no attribute values.
    pub detail: Option<String>,
    /// Refresh obligations that this settlement closes, in the same transaction.
    pub closes: Vec<(i64, CloseReason)>,
}

/// Event of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JournalEvent {
    RunBegan,
    /// The bundle is accepted and its claims are recorded.
    Admitted,
    Intent(IntentEvent),
    /// A claim is disowned. The detail of the entry names it.
    Disowned,
    /// The report is stored.
    Reported,
    RunEnded,
}

impl JournalEvent {
    /// Returns the name used in the database and in JSON.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::RunBegan => "run_began",
            Self::Admitted => "admitted",
            Self::Intent(event) => event.as_str(),
            Self::Disowned => "disowned",
            Self::Reported => "reported",
            Self::RunEnded => "run_ended",
        }
    }

    /// Returns the event with this name.
    pub fn parse(word: &str) -> Option<Self> {
        [Self::RunBegan, Self::Admitted, Self::Disowned, Self::Reported, Self::RunEnded]
            .into_iter()
            .find(|event| event.as_str() == word)
            .or_else(|| IntentEvent::parse(word).map(Self::Intent))
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JournalEntry {
    /// Position in the order of all entries of the state directory.
    pub sequence: i64,
    pub run: RunId,
    /// Resource of the intent; `None` for events of the run itself.
    pub resource: Option<ResourceId>,
    pub event: JournalEvent,
    /// Explanation for people.
    pub detail: Option<String>,
}

/// Time at which a [`JournalObserver`] is called.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CommitPhase {
    /// The entry is written but not committed. A crash now loses it.
    BeforeDurable,
    /// The entry is on disk, but no caller has its answer yet. A crash now keeps it.
    AfterDurable,
}

/// Callback for every entry, called on the writer thread before and after the entry becomes
/// durable. Tests use it to stop the process at these points.
pub type JournalObserver = Arc<dyn Fn(CommitPhase, &JournalEntry) + Send + Sync>;

/// A refresh obligation that is still open.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OpenObligation {
    pub obligation: i64,
    /// Resource whose change caused the obligation.
    pub because_of: ResourceId,
    /// Resource that owes the refresh.
    pub subscriber: ResourceId,
    /// Either pending or owed.
    pub status: ObligationStatus,
}

/// State that a run recorded for one resource. Contains no sensitive values.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResourceRecord {
    /// Component that managed the resource.
    pub component: ComponentDigest,
    /// Schema version of `inputs`.
    pub schema_version: u32,
    /// Desired state.
    pub inputs: CanonicalJson,
    /// Outputs of the resource.
    pub outputs: Option<Json>,
    /// State at the last observation.
    pub observed: Option<CanonicalJson>,
    /// Fingerprint of the sensitive values in `inputs`, made by
    /// [`FingerprintKey`](crate::FingerprintKey). `None` if `inputs` has no sensitive
    /// values.
    pub secrets: Option<String>,
    /// Data for the run that finds the resource no longer declared.
    pub removal: Removal,
    /// True if the run left the object in its desired state. A later intent clears this until it
    /// is settled.
    pub converged: bool,
}

/// Data for deleting the object of a resource that is no longer declared.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Removal {
    /// True if a run of this node created the object.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_created: bool,
    /// Claims on the parts that runs of this node added, if the resource lists parts of a file.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub created_parts: BTreeSet<Claim>,
    /// Paths that runs of this node created for the resource, such as the parents of a file. They
    /// have no symbolic links.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub created_paths: BTreeSet<Key>,
    /// Id of the user that the resource manages. An account with another one is not the same.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user_id: Option<u32>,
    /// Id of the group with the name of that user, if it was there before the user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub earlier_group: Option<u32>,
    /// The object, if the type is for an API. The resource may already claim another one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub api_object: Option<Box<crate::ApiObjectId>>,
    /// For an object of an API: the roles that were skipped. A role that is skipped later may be the new place of the resource.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub skipped_roles: Vec<ResourceId>,
    /// True if the manifest wants the object deleted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub deletes: bool,
    /// Project that may delete the object. `None` if its origin is unknown, as before format 9.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub project: Option<ProjectId>,
    /// Resource that names another object now, instead of this one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub successor: Option<ResourceId>,
    /// Addresses that the resource had before it was renamed.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub former_addresses: BTreeSet<ResourceId>,
    /// Resources that this one depended on. Their objects are deleted later.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub requires: BTreeSet<ResourceId>,
    /// Resources that are refreshed after the deletion.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub subscribers: BTreeSet<ResourceId>,
    /// Access that the object gives, as its built-in type has stated it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub access: Option<Box<Access>>,
    /// What the command of the resource does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub command_effect: Option<Box<CommandEffect>>,
    /// True if the resource had a `configuration` block of its own. The shared block may be for another account.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_own_configuration: bool,
    /// True if `removed = "keep"` in the block `manifest` does not protect the object: its resource or a hotfix overrides that.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub overrides_keep: bool,
    /// True if the resource is for an API, and had `meta { adopt = true }`. That says nothing about later credentials.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_adopt: bool,
    /// Where a deletion can find the value of each secret again.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub secret_origins: BTreeMap<SecretSlot, SecretOrigin>,
}

/// Names a sensitive value without revealing it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SecretOrigin {
    /// A secret of the node.
    Node(SecretName),
    /// A secret of the node that one server has got, with the fingerprint of that value.
    NodeValue(SecretName, String),
    /// A value of the bundle, by its fingerprint under the key of the node.
    Fingerprint(String),
}

impl SecretOrigin {
    /// Returns the fingerprint of the value, if the record has it.
    pub fn fingerprint(&self) -> Option<&str> {
        match self {
            Self::Node(_) => None,
            Self::NodeValue(_, fingerprint) | Self::Fingerprint(fingerprint) => Some(fingerprint),
        }
    }
}

impl ResourceRecord {
    /// Returns the fingerprint of the secrets that the run of this record has used, even if the object may have others by now.
    pub fn used_secrets(&self) -> Option<&str> {
        self.secrets.as_deref().map(|fingerprint| fingerprint.trim_end_matches('?'))
    }

    /// Returns true if a difference from `desired` is drift. An earlier run must have observed the
    /// object as converged, with the same desired state, sensitive values and component. Something
    /// else has then changed it since. A command that runs in every run has no observation, so it
    /// never drifts.
    pub fn difference_is_drift(
        &self,
        desired: &CanonicalJson,
        component: &ComponentDigest,
        secrets: Option<&str>,
    ) -> bool {
        let same_values = self.secrets.as_deref() == secrets;
        self.converged
            && self.observed.is_some()
            && same_values
            && self.inputs == *desired
            && self.component == *component
    }
}
