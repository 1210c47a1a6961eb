//! Rules for secrets: the catalog lists exactly those that resources refer to. A slot belongs to
//! one resource.

use std::collections::BTreeSet;

use runtime_model::asset::AssetRef;
use runtime_model::catalog::{Catalog, CatalogState, ProviderOptions, Resource, configuration_id};
use runtime_model::ids::{SecretName, SecretSlot};
use runtime_model::secret::{self, SecretReads};

use super::{is_ascending, rule_error};
use crate::catalog::CatalogError;

pub(super) fn check(catalog: &Catalog) -> Result<(), CatalogError> {
    if !is_ascending(&catalog.secrets) || !is_ascending(&catalog.node_secrets) {
        return Err(CatalogError::rule(
            "`secrets` or `node_secrets`",
            "the entries are out of order or contain a duplicate",
        ));
    }
    let mut slots = BTreeSet::new();
    let mut names = BTreeSet::new();
    for resource in &catalog.resources {
        check_control_reads_no_secret(resource)?;
        let named = SecretReferences::of(resource)?;
        let is_own = |slot: &&SecretSlot| slot.resource().as_ref() == Some(&resource.id);
        if let Some(other) = named.slots.iter().find(|slot| !is_own(slot)) {
            return Err(rule_error(
                resource,
                &format!("it refers to the secret `{other}`, which does not belong to it"),
            ));
        }
        if let Some(missing) =
            named.slots.iter().find(|slot| catalog.secrets.binary_search(slot).is_err())
        {
            return Err(rule_error(
                resource,
                &format!("its secret `{missing}` is not in `secrets`"),
            ));
        }
        if let Some(missing) =
            named.names.iter().find(|name| catalog.node_secrets.binary_search(name).is_err())
        {
            return Err(rule_error(
                resource,
                &format!("it reads the secret `{missing}`, which is not in `node_secrets`"),
            ));
        }
        slots.extend(named.slots);
        names.extend(named.names);
    }
    for (type_name, values) in &catalog.configurations {
        let mut own = BTreeSet::new();
        let is_own = |slot: &SecretSlot| {
            slot.resource() == Some(configuration_id(type_name))
                && catalog.secrets.binary_search(slot).is_ok()
        };
        if secret::add_slots(values, &mut own).is_err() || !own.iter().all(is_own) {
            let what = format!("the configuration of `{type_name}`");
            return Err(CatalogError::rule(what, "it refers to a secret that it does not have"));
        }
        slots.extend(own);
    }
    if let Some(extra) = catalog.secrets.iter().find(|slot| !slots.contains(slot)) {
        return Err(CatalogError::rule(format!("secret `{extra}`"), "no resource refers to it"));
    }
    match catalog.node_secrets.iter().find(|name| !names.contains(name)) {
        Some(extra) => Err(CatalogError::rule(format!("secret `{extra}`"), "no resource reads it")),
        None => Ok(()),
    }
}

/// Secrets that one resource refers to.
#[derive(Default)]
struct SecretReferences {
    slots: BTreeSet<SecretSlot>,
    names: BTreeSet<SecretName>,
}

impl SecretReferences {
    fn of(resource: &Resource) -> Result<Self, CatalogError> {
        let mut named = Self::default();
        match &resource.state {
            CatalogState::Compiled { desired, semantics } => {
                secret::add_slots_of_text(desired, &mut named.slots)
                    .map_err(|error| rule_error(resource, &error.to_string()))?;
                named.slots.extend(semantics.assets.iter().filter_map(AssetRef::slot).cloned());
            }
            CatalogState::Deferred { .. } | CatalogState::Skipped => {}
        }
        for candidate in
            resource.providers.iter().flat_map(|providers| providers.candidates.values())
        {
            if let ProviderOptions::Compiled { options, semantics, .. } = candidate {
                secret::add_slots(options, &mut named.slots)
                    .map_err(|error| rule_error(resource, &error.to_string()))?;
                named.slots.extend(semantics.assets.iter().filter_map(AssetRef::slot).cloned());
            }
        }
        let mut reads = SecretReads::default();
        resource.deferred().iter().for_each(|(_, expression)| reads.add(expression));
        named.slots.extend(reads.slots.into_iter().cloned());
        for name in reads.names {
            let name = name.and_then(|name| name.parse().ok());
            named.names.insert(name.ok_or_else(|| {
                rule_error(resource, "it calls `secret` without a constant, valid name")
            })?);
        }
        Ok(named)
    }
}

/// Rejects a `control` condition that reads a secret, because reports show its result.
fn check_control_reads_no_secret(resource: &Resource) -> Result<(), CatalogError> {
    let Some(control) = &resource.control else { return Ok(()) };
    let mut reads = SecretReads::default();
    control.conditions().for_each(|condition| reads.add(condition));
    if reads.is_empty() {
        Ok(())
    } else {
        Err(rule_error(resource, "its `control` reads a secret"))
    }
}
