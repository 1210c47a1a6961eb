//! Records the desired state of an object, so that an undo can ask its module about later changes by hand.

use std::collections::BTreeMap;
use std::io::{self, Read};

use host_access::SecretLimit;
use host_access::digest::Digest;
use host_base::assets::{AssetSource, NoAssets};
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use super::log::UndoEntry;
use super::policy::check_secrets;
use super::{RecordedModule, RecordedSecrets, TextOrBytes, UndoPolicy};
use crate::HostContext;

/// The state in which a run has left an object that only its module can read.
#[derive(Clone, Serialize, Deserialize)]
pub struct DeclaredState {
    /// The module that has made the change.
    pub module: RecordedModule,
    /// The desired state, as canonical JSON.
    pub desired: String,
    /// Stable id of the object, if it exists and its type has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stable_id: Option<String>,
    /// Digest of all that the module has observed after the change, also of undeclared attributes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed: Option<String>,
    /// Domain and key of each claim of the resource.
    #[serde(default)]
    pub claims: Vec<(String, String)>,
    /// The kind of the change.
    #[serde(default)]
    pub change: ChangeKind,
    /// Forms in which the module may use the credentials.
    pub secret_limit: Option<SecretLimit>,
    /// By slot. The recorded steps of the undo have these values anyway.
    credentials: BTreeMap<String, TextOrBytes>,
    /// Number of the first action in the log that takes this change back.
    #[serde(skip)]
    pub(super) first_step: Option<usize>,
}

/// The way in which a run has changed an object.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ChangeKind {
    /// It did not exist before.
    Creation,
    /// It has other attributes now, or was refreshed.
    #[default]
    Update,
    /// It no longer exists.
    Deletion,
}

/// The parts of a [`DeclaredState`] that the node knows. They are documented there.
#[allow(missing_docs, reason = "see `DeclaredState`")]
pub struct ChangeRecord<'r> {
    pub desired: &'r str,
    pub stable_id: Option<&'r str>,
    pub observed: Option<String>,
    pub claims: Vec<(String, String)>,
    pub change: ChangeKind,
}

/// The changes of one resource whose objects only its foreign module can read.
pub struct ForeignChange<'l> {
    /// Address of the resource.
    pub resource: &'l str,
    /// The module that has named the steps of the undo.
    pub module: &'l RecordedModule,
    /// The state after each change that is not undone yet, oldest first. A replacement has two. Empty if a change was cut short.
    pub states: &'l [DeclaredState],
}

/// Result of comparing the objects of a [`ForeignChange`] with what the run has left.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Drift {
    /// They are as the run has left them.
    Unchanged,
    /// An attribute differs.
    Edited,
    /// An object with another stable id has the name.
    Displaced,
}

impl DeclaredState {
    /// Adds this state to those of its resource. A refresh repeats the last one, and observes nothing.
    pub(super) fn add_to(mut self, states: &mut Vec<Self>) {
        if let Some(last) = states.pop_if(|last| last.desired == self.desired) {
            self.observed = self.observed.or(last.observed);
            self.change = last.change;
            self.first_step = last.first_step.or(self.first_step);
        }
        states.push(self);
    }

    /// Returns false if the policy has withdrawn a secret that the module would get for its comparison.
    pub(super) fn is_allowed<'l>(
        &self,
        policy: &dyn UndoPolicy,
        resource: &str,
        mut of_steps: impl Iterator<Item = &'l RecordedSecrets>,
    ) -> bool {
        let own = RecordedSecrets::of(self.secret_limit.as_ref());
        let is_granted = |secrets: &RecordedSecrets| {
            check_secrets(policy, resource, &self.module, secrets).is_ok()
        };
        // In the logs of version 0.3.0, only the steps name the secrets.
        self.credentials.is_empty() || (is_granted(&own) && of_steps.all(is_granted))
    }
}

impl std::fmt::Debug for DeclaredState {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("DeclaredState").finish_non_exhaustive()
    }
}

impl AssetSource for DeclaredState {
    fn size(&self, digest: &Digest) -> Option<u64> {
        NoAssets.size(digest)
    }

    fn open(&self, digest: &Digest) -> io::Result<Box<dyn Read + Send>> {
        NoAssets.open(digest)
    }

    fn secret(&self, slot: &str) -> Option<Zeroizing<Vec<u8>>> {
        self.credentials.get(slot).map(|value| value.0.clone().into())
    }
}

impl HostContext {
    /// Notes that the module has named a step of the undo, which has the values of these slots.
    pub(crate) fn note_undo_step<'s>(&mut self, slots: impl Iterator<Item = &'s str>) {
        self.slots_of_undo.get_or_insert_default().extend(slots.map(str::to_owned));
    }

    /// Records that a foreign module has deleted the object of its resource, to create it again.
    pub fn record_replacement(&self) {
        if self.permissions().grant.builtin {
            return;
        }
        // If the log takes no entry, the creation fails at its own entry.
        let _ = self.append_to_undo_log(&UndoEntry::Replaced(self.permissions().resource.clone()));
    }

    /// Records that the module has changed the object towards the `desired` state.
    /// Does nothing unless a third-party module has named the steps of an undo.
    pub fn record_declared_state(&self, record: ChangeRecord<'_>) {
        let ChangeRecord { desired, stable_id, observed, claims, change } = record;
        let (Some(slots_of_undo), false) = (&self.slots_of_undo, self.permissions().grant.builtin)
        else {
            return;
        };
        let with_value =
            |slot: &String| Some((slot.clone(), TextOrBytes(self.assets().secret(slot)?.to_vec())));
        let credentials =
            slots_of_undo.union(&self.slots_of_reads).filter_map(with_value).collect();
        let state = DeclaredState {
            module: self.recorded_module(),
            desired: desired.to_owned(),
            stable_id: stable_id.map(str::to_owned),
            observed,
            claims,
            change,
            secret_limit: self.permissions().secret_limit.clone(),
            credentials,
            first_step: None,
        };
        // Without this entry, an undo keeps the change.
        let _ = self.append_to_undo_log(&UndoEntry::Declared {
            resource: self.permissions().resource.clone(),
            state,
        });
    }
}
