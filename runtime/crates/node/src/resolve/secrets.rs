//! Sensitive values of one run: from the bundle, from the node, and from attributes that were
//! compiled here. Only the host can read them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, PoisonError, RwLock};

use host_access::SecretLimit;
use host_base::known_secrets::KnownSecrets;
use runtime_language::slots::SlotValues;
use runtime_model::ids::{ResourceId, SecretName, SecretSlot};
use runtime_model::secret::{SecretValue, Secrets};
use runtime_policy::SecretReaders;
use zeroize::Zeroizing;

use crate::admission::AdmittedBundle;
use crate::secrets::NodeSecrets;

pub struct RunSecrets {
    values: RwLock<Secrets>,
    /// The values that the bundle has brought. No rule of the policy limits them.
    of_bundle: Vec<SecretValue>,
    node: NodeSecrets,
    readers: SecretReaders,
    /// The secrets of the node that each resource has read, with their limits.
    limits: RwLock<BTreeMap<ResourceId, Vec<(SecretValue, SecretLimit)>>>,
    /// Values that no output may repeat.
    known: Arc<KnownSecrets>,
}

impl RunSecrets {
    /// Combines the secrets of an admitted bundle with those of the node.
    pub fn new(admitted: &AdmittedBundle, node: NodeSecrets, known: Arc<KnownSecrets>) -> Self {
        let values = admitted.bundle.secrets().clone();
        known.add(values.values().flat_map(SecretValue::texts));
        Self {
            of_bundle: values.values().cloned().collect(),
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

    /// Stores the sensitive values of a resource that was compiled on this node.
    pub(super) fn store(&self, slots: &SlotValues) {
        let values = slots
            .iter()
            .filter_map(|(slot, value)| Some((slot.clone(), SecretValue::of(&value.json()?))));
        let values: Vec<_> = values.collect();
        self.known.add(values.iter().flat_map(|(_, value)| value.texts()));
        self.values.write().unwrap_or_else(PoisonError::into_inner).extend(values);
    }

    /// Gives the slot `to` the value of the slot `from`. The resource of `to` then has the limits of both resources.
    pub(super) fn copy(
        &self,
        (owner, from): (&ResourceId, &SecretSlot),
        (borrower, to): (&ResourceId, SecretSlot),
    ) {
        let limits = self.limits.read().unwrap_or_else(PoisonError::into_inner).get(owner).cloned();
        for (value, limit) in limits.into_iter().flatten() {
            self.add_limit(borrower, value, limit);
        }

        let value = self.slot(from).map(|value| (to, value));
        self.values.write().unwrap_or_else(PoisonError::into_inner).extend(value);
    }

    /// Gives the deletion `id` the value of a recorded slot, unless a declared resource has that slot.
    /// `limit` is that of a secret of the node.
    pub(crate) fn restore(
        &self,
        id: &ResourceId,
        slot: &SecretSlot,
        value: SecretValue,
        limit: Option<SecretLimit>,
    ) {
        self.known.add(value.texts());
        if let Some(limit) = limit {
            self.add_limit(id, value.clone(), limit);
        }
        self.values
            .write()
            .unwrap_or_else(PoisonError::into_inner)
            .entry(slot.clone())
            .or_insert(value);
    }

    fn add_limit(&self, id: &ResourceId, value: SecretValue, limit: SecretLimit) {
        let mut limits = self.limits.write().unwrap_or_else(PoisonError::into_inner);
        let read = limits.entry(id.clone()).or_default();
        let secret = (value, limit);
        if !read.contains(&secret) {
            read.push(secret);
        }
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
                "no policy rule allows {reader} to use the secret `{name}`, which it reads through another resource"
            ));
        };

        let value =
            self.node.get(name).ok_or_else(|| format!("the secret `{name}` was not loaded"))?;
        self.add_limit(reader, value.clone(), limit.clone());
        Ok(value.clone())
    }

    /// Returns the limit for the files of a resource, or `None` if it has read no secret of the
    /// node.
    pub(super) fn limit(
        &self,
        id: &ResourceId,
        slots: &BTreeSet<SecretSlot>,
    ) -> Option<SecretLimit> {
        let limits = self.limits.read().unwrap_or_else(PoisonError::into_inner);
        let of_secrets = limits.get(id)?;
        let mut limit =
            of_secrets.iter().map(|(_, limit)| limit.clone()).reduce(SecretLimit::intersection)?;

        // A password that may be sent as it is must not widen the forms of the login beside it, nor be
        // narrowed by them.
        for slot in slots {
            let value = self.slot(slot);
            let whole = of_secrets.iter().filter(|(secret, _)| Some(secret) == value.as_ref());
            let forms: Vec<_> = whole.flat_map(|(_, limit)| limit.forms.iter().cloned()).collect();
            if !forms.is_empty() || value.is_some_and(|value| self.of_bundle.contains(&value)) {
                limit.forms_by_slot.insert(slot.to_string(), forms);
            }
        }

        Some(limit)
    }

    /// Returns the value of a slot in the form that is written to files. A module can name any slot
    /// of its resource, so this refuses those of the inputs of an expression.
    pub(super) fn content(&self, slot: &str) -> Option<Zeroizing<Vec<u8>>> {
        let slot: SecretSlot = slot.parse().ok()?;
        if slot.is_input_of_expression() {
            return None;
        }
        self.slot(&slot)?.content()
    }
}

impl fmt::Debug for RunSecrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RunSecrets(not shown)")
    }
}
