//! Detects secrets that changed since the last run, without recording their values.

use std::sync::Arc;

use runtime_model::ids::SecretSlot;
use runtime_state::FingerprintKey;
use runtime_state::journal::SecretOrigin;

use crate::resolve::{ResolvedResource, RunSecrets};

pub struct SecretFingerprints {
    /// `None` in a dry run (noop) on a node without a key: every secret then counts as changed.
    pub key: Option<FingerprintKey>,
    pub secrets: Arc<RunSecrets>,
}

impl SecretFingerprints {
    /// Returns the fingerprint of the secrets that `resolved` uses, or `None` if it uses none.
    pub(crate) fn of(&self, resolved: &ResolvedResource) -> Option<String> {
        if resolved.secrets.is_empty() {
            return None;
        }
        let values = resolved.secrets.iter().map(|slot| (slot, self.secrets.slot(slot)));
        // Without a key, the fingerprint is empty and matches no record.
        Some(self.key.as_ref().map(|key| key.fingerprint(values)).unwrap_or_default())
    }

    /// Returns the fingerprint of the value in `slot`, or `None` without a key. Equal values have
    /// equal fingerprints in all manifests.
    pub fn of_value(&self, slot: &SecretSlot) -> Option<String> {
        self.key.as_ref().map(|key| key.fingerprint_of_value(self.secrets.slot(slot)))
    }

    /// Returns where a later run can find the value in `slot` again.
    pub(super) fn origin(&self, slot: &SecretSlot, is_for_api: bool) -> Option<SecretOrigin> {
        let value = self.secrets.slot(slot)?;
        match self.secrets.node_secrets().iter().find(|(_, of_node)| **of_node == value) {
            Some((name, _)) if is_for_api => {
                Some(SecretOrigin::NodeValue(name.clone(), self.of_value(slot)?))
            }
            Some((name, _)) => Some(SecretOrigin::Node(name.clone())),
            None => self.of_value(slot).map(SecretOrigin::Fingerprint),
        }
    }
}
