//! Sensitive values and node secrets that a catalog refers to.

use std::collections::BTreeSet;

use runtime_model::catalog::Resource;
use runtime_model::ids::{ResourceId, SecretName, SecretSlot};
use runtime_model::secret;
use runtime_model::secret::SecretReads;
use serde_json::Value as Json;

use super::Compiler;

impl Compiler {
    /// Returns true if a final state refers only to known slots of its own resource.
    pub(super) fn has_same_slots(&self, id: &ResourceId, desired: &Json) -> bool {
        let mut slots = BTreeSet::new();
        let secrets = self.secrets();
        let is_own =
            |slot: &SecretSlot| secrets.contains_key(slot) && slot.resource().as_ref() == Some(id);
        secret::add_slots(desired, &mut slots).is_ok() && slots.iter().all(is_own)
    }
}

/// Returns the names of node secrets that deferred resources read, sorted.
pub(super) fn node_secrets(resources: &[Resource]) -> Vec<SecretName> {
    let mut reads = SecretReads::default();
    for resource in resources {
        resource.deferred().iter().for_each(|(_, expression)| reads.add(expression));
    }
    // Evaluation has already validated all names.
    let names: BTreeSet<SecretName> =
        reads.names.into_iter().flatten().filter_map(|name| name.parse().ok()).collect();
    names.into_iter().collect()
}
