//! Sensitive values of one run: from the bundle, from the node, and from attributes that were
//! compiled here. Only the host can read them.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, PoisonError, RwLock};

use host_access::SecretLimit;
use host_functions::KnownSecrets;
use runtime_language::slots::SlotValues;
use runtime_model::ids::{ResourceId, SecretName, SecretSlot};
use runtime_model::secret::{SecretValue, Secrets};
use runtime_policy::SecretReaders;
use zeroize::Zeroizing;

use crate::admission::AdmittedBundle;
use crate::secrets::NodeSecrets;

pub struct RunSecrets {
    values: RwLock<Secrets>,
    node: NodeSecrets,
    readers: SecretReaders,
    /// Limit for the files of each resource that has read a secret of the node.
    limits: RwLock<BTreeMap<ResourceId, SecretLimit>>,
    /// Values that no output may repeat.
    known: Arc<KnownSecrets>,
}

impl RunSecrets {
    /// Combines the secrets of an admitted bundle with those of the node.
    pub fn new(admitted: &AdmittedBundle, node: NodeSecrets, known: Arc<KnownSecrets>) -> Self {
        let values = admitted.bundle.secrets().clone();
        known.add(values.values().flat_map(SecretValue::texts));
        Self {
            values: RwLock::new(values),
            node,
            readers: admitted.secret_readers.clone(),
            limits: RwLock::default(),
            known,
        }
    }

    pub fn node_secrets(&self) -> &NodeSecrets {
        &self.node
    }

    pub(super) fn is_empty(&self) -> bool {
        self.node.is_empty()
            && self.values.read().unwrap_or_else(PoisonError::into_inner).is_empty()
    }

    /// Stores the sensitive values of a resource that was compiled on this node.
    pub(super) fn store(&self, slots: &SlotValues) {
        let values = slots
            .iter()
            .filter_map(|(slot, value)| Some((slot.clone(), SecretValue::of(&value.json()?))));
        let values: Vec<_> = values.collect();
        self.known.add(values.iter().flat_map(|(_, value)| value.texts()));
        self.values.write().unwrap_or_else(PoisonError::into_inner).extend(values);
    }

    /// Gives the slot `to` the value of the slot `from`.
    pub(super) fn copy(&self, from: &SecretSlot, to: SecretSlot) {
        let value = self.slot(from).map(|value| (to, value));
        self.values.write().unwrap_or_else(PoisonError::into_inner).extend(value);
    }

    /// Returns the value of a slot.
    pub fn slot(&self, slot: &SecretSlot) -> Option<SecretValue> {
        self.values.read().unwrap_or_else(PoisonError::into_inner).get(slot).cloned()
    }

    /// Returns a secret of the node for the resource `reader`.
    ///
    /// # Errors
    /// Returns a message if policy does not allow the resource to read the secret, or if the secret
    /// was not loaded.
    pub(super) fn of_node(
        &self,
        name: &SecretName,
        reader: Option<&ResourceId>,
    ) -> Result<SecretValue, String> {
        let Some((reader, limit)) = self
            .readers
            .get(name)
            .zip(reader)
            .and_then(|(readers, reader)| readers.get_key_value(reader))
        else {
            let reader =
                reader.map_or_else(|| "a condition".to_owned(), |reader| format!("`{reader}`"));
            return Err(format!(
                "no policy row allows {reader} to use the secret `{name}`, which it reads through another resource"
            ));
        };
        let mut limits = self.limits.write().unwrap_or_else(PoisonError::into_inner);
        let limit =
            limits.remove(reader).into_iter().fold(limit.clone(), SecretLimit::intersection);
        limits.insert(reader.clone(), limit);
        self.node.get(name).cloned().ok_or_else(|| format!("the secret `{name}` was not loaded"))
    }

    /// Returns the limit for the files of a resource, or `None` if it has read no secret of the
    /// node.
    pub(super) fn limit(&self, id: &ResourceId) -> Option<SecretLimit> {
        self.limits.read().unwrap_or_else(PoisonError::into_inner).get(id).cloned()
    }

    /// Returns the value of a slot in the form that is written to files.
    pub(super) fn content(&self, slot: &str) -> Option<Zeroizing<Vec<u8>>> {
        self.slot(&slot.parse().ok()?)?.content()
    }
}

impl fmt::Debug for RunSecrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RunSecrets(not shown)")
    }
}
