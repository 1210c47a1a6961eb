//! Finds the secrets of an undeclared resource again, on the node or in the bundle. No record has a value.

use std::path::Path;

use host_access::SECRET;
use runtime_engine::canonical_json;
use runtime_model::catalog::Resource;
use runtime_model::description::{CONFIGURATION_BLOCK, Description};
use runtime_model::ids::{ResourceId, SecretName, SecretSlot};
use runtime_model::secret::{SecretValue, placeholder, slot_of};
use runtime_policy::Policy;
use runtime_state::FingerprintKey;
use runtime_state::journal::{ResourceRecord, SecretOrigin};

use crate::admission::{AdmittedBundle, AdmittedModule};
use crate::resolve::{RunSecrets, own_slot, with_own_slots};

/// The places in which a run can look for a secret.
#[derive(Clone, Copy)]
pub(crate) struct SecretSources<'r> {
    pub of_run: &'r RunSecrets,
    /// Directory with the secrets of the node.
    pub directory: &'r Path,
    pub key: Option<&'r FingerprintKey>,
}

impl SecretSources<'_> {
    /// Returns the record with the credentials of the `configuration` block that the manifest has kept,
    /// and gives the run their values. `None` unless the resource has used that block, and it is for the same server.
    pub(super) fn with_kept_credentials(
        &self,
        id: &ResourceId,
        recorded: &ResourceRecord,
        description: &Description,
        admitted: &AdmittedBundle,
    ) -> Option<ResourceRecord> {
        // A role has a shared block of its own.
        if recorded.removal.has_own_configuration || id.role().is_some() {
            return None;
        }
        let mut current = admitted.catalog.configurations.get(&id.type_name)?.clone();
        let mut inputs = recorded.inputs.json();
        for attribute in description.attributes_of(Some(CONFIGURATION_BLOCK)) {
            let name = &attribute.name;
            if description.is_location_attribute(name)
                && current[name] != inputs[CONFIGURATION_BLOCK][name]
            {
                return None;
            }
        }

        // A resource can use only its own slots.
        let mut recorded = recorded.clone();
        for (name, value) in current.as_object_mut()? {
            let Some(slot) = slot_of(value).ok()? else { continue };
            let own = id.configuration_slot(name)?;
            self.of_run.restore(id, &own, self.of_run.slot(&slot)?, None);
            recorded.removal.secret_origins.remove(&own);
            *value = placeholder(&own);
        }

        inputs.get_mut(CONFIGURATION_BLOCK)?.as_object_mut()?.append(current.as_object_mut()?);
        recorded.inputs = canonical_json(&inputs).ok()?;
        Some(recorded)
    }

    /// Gives the run the values of the secrets that `deletion` has, and returns the slots that stay empty.
    ///
    /// A server gets only the value of a node's secret that it has got before. A new one may be meant for another server.
    pub(super) fn restore(
        &self,
        (deletion, module): (&Resource, &AdmittedModule),
        recorded: &ResourceRecord,
        admitted: &AdmittedBundle,
        policy: &Policy,
    ) -> Vec<String> {
        let desired = deletion.state.desired().map_or("", |desired| desired.text());
        let owner = &admitted.catalog.owner;
        let bundle = admitted.bundle.digest();

        let mut lost = Vec::new();
        for (slot, origin) in recorded
            .removal
            .secret_origins
            .iter()
            .filter(|(slot, _)| desired.contains(slot.as_str()))
        {
            let of_node = |name: &SecretName| {
                let reader = with_effects_of_slot(deletion, slot);
                let limit = policy.secret_limit(name, owner, bundle, &reader)?;
                let mut read =
                    crate::secrets::read(self.directory, std::slice::from_ref(name)).ok()?;
                Some((read.remove(name)?, Some(limit)))
            };
            let found = match origin {
                // The slot of an old object has the address of the declared resource, whose module could use it.
                _ if !module.grant.builtin && slot.resource().as_ref() != Some(&deletion.id) => {
                    None
                }
                SecretOrigin::Node(name) => of_node(name),
                SecretOrigin::NodeValue(name, fingerprint) => {
                    of_node(name).filter(|(value, _)| self.matches(value, fingerprint))
                }
                SecretOrigin::Fingerprint(fingerprint) => {
                    let mut values = admitted.bundle.secrets().values();
                    let value = values.find(|value| self.matches(value, fingerprint));
                    value.map(|value| (value.clone(), None))
                }
            };

            match found {
                Some((value, limit)) => self.of_run.restore(&deletion.id, slot, value, limit),
                None => lost.push(slot.to_string()),
            }
        }

        lost
    }

    fn matches(&self, value: &SecretValue, fingerprint: &str) -> bool {
        self.key.is_some_and(|key| key.fingerprint_of_value(Some(value.clone())) == fingerprint)
    }
}

/// Returns the record with the slots of `id`, which for an old object is not the address that has recorded it.
pub(super) fn for_address(recorded: &ResourceRecord, id: &ResourceId) -> ResourceRecord {
    let mut record = recorded.clone();
    record.inputs = with_own_slots(record.inputs, id);
    let origins = record.removal.secret_origins.into_iter();
    record.removal.secret_origins =
        origins.filter_map(|(slot, origin)| Some((own_slot(&slot, id)?, origin))).collect();
    record
}

/// Returns `deletion` without the effects of its other secrets, which other rules of the policy allow.
fn with_effects_of_slot(deletion: &Resource, slot: &SecretSlot) -> Resource {
    let desired = deletion.state.desired().map(|desired| desired.json()).unwrap_or_default();
    let holds_slot = |attribute: &str| {
        desired.get(attribute).is_some_and(|value| value.to_string().contains(slot.as_str()))
    };
    let mut reader = deletion.clone();
    reader.effects.retain(|effect| {
        effect.qualifier.as_deref().is_none_or(holds_slot) || effect.domain != SECRET
    });
    reader
}
