//! Claims of a run, with the attributes that decide if two manifests can share an object.

use host_functions::Node;
use runtime_model::cache::CacheKey;
use runtime_model::canonical::CanonicalJson;
use runtime_model::catalog::Claim;
use runtime_model::description::Attribute;
use runtime_model::ids::{ResourceId, SecretSlot};
use runtime_model::report::Outcome;
use runtime_state::ResourceClaims;
use runtime_state::StoredDeclaration;
use serde_json::{Map, Value as Json};
use std::collections::{HashMap, HashSet};

use crate::admission::AdmittedBundle;
use crate::apply::SecretFingerprints;
use crate::resolve::{NodeResource, RealDirectories, ResolvedCatalog, ResolvedResource};

/// Claims that a run takes, and resources whose recorded claims it keeps.
#[derive(Default)]
pub(crate) struct RunClaims {
    pub(crate) taken: Vec<ResourceClaims>,
    pub(crate) retained: Vec<ResourceId>,
    /// Addresses whose stored claims are known to be in the catalog.
    pub(crate) as_in_catalog: HashSet<String>,
}

impl RunClaims {
    pub(crate) fn of(
        admitted: &AdmittedBundle,
        plan: &ResolvedCatalog,
        fingerprints: &SecretFingerprints,
        node: &Node,
        mut stored: HashMap<String, StoredDeclaration>,
    ) -> Self {
        let mut all = Self::default();
        let mut directories = RealDirectories::default();

        for (planned, resource) in plan.resources.iter().zip(&admitted.catalog.resources) {
            let mut claims = match planned {
                NodeResource::Resolved(resolved) => resolved.claims().cloned().collect(),
                NodeResource::Ended(report)
                    if matches!(report.outcome, Outcome::Skipped | Outcome::NoProvider) =>
                {
                    all.retained.push(report.id.clone());
                    continue;
                }
                // The resource is declared, so its claims belong to this owner. That holds even if
                // this run cannot process it, or its desired state is not known yet.
                NodeResource::Ended(_) | NodeResource::Deferred(_) => {
                    resource.all_claims().cloned().collect()
                }
            };

            directories.add_granted_claims(node, (admitted, &resource.id.type_name), &mut claims);
            let mut taken = ResourceClaims {
                resource: resource.id.clone(),
                claims,
                declared: None,
                digest: None,
            };

            if let NodeResource::Resolved(resolved) = planned {
                let modules = (
                    resolved.module().digest(),
                    resolved.provider.as_ref().map(|selected| selected.provider.digest()),
                );
                let digest = CacheKey::of(&(
                    modules,
                    &resolved.desired_with_provider,
                    fingerprints.of(resolved),
                    &taken.claims,
                ))
                .into();
                taken.digest = Some(digest);
                taken.declared = match stored.remove_entry(&resource.id.to_string()) {
                    Some((address, stored)) if stored.digest == Some(digest) => {
                        all.as_in_catalog
                            .extend((taken.claims == resource.claims).then_some(address));
                        Some(stored.attributes)
                    }
                    _ => declared_attributes(resolved, &taken.claims, fingerprints),
                };
            }

            all.taken.push(taken);
        }

        all
    }
}

/// Returns the attributes that a resource declares, with the options of its provider as
/// `PROVIDER.OPTION`. Replaces each sensitive value with a fingerprint. `None` if no other manifest can share the object.
fn declared_attributes(
    resolved: &ResolvedResource,
    claims: &[Claim],
    fingerprints: &SecretFingerprints,
) -> Option<CanonicalJson> {
    // Only one record can say that a run has created the object. A second manifest would outlive that record.
    if resolved.admitted().is_for_api() && claims.iter().any(Claim::is_in_own_domain) {
        return None;
    }

    // Of an object that only its module knows, such as a container, a default may be as binding as any other value.
    let is_of_host = |claim: &Claim| {
        claim.domain == host_access::PATH || host_access::Domain::parse(&claim.domain).is_some()
    };
    let described = if claims.iter().any(is_of_host) {
        &resolved.module().description().attributes[..]
    } else {
        &[]
    };
    let mut attributes = non_default_attributes(resolved.desired.json(), described)?;

    if let Some(provider) = &resolved.provider {
        let options =
            non_default_attributes(provider.to_recorded().options, provider.described_options())?;
        attributes.extend(
            options.into_iter().map(|(name, value)| (format!("{}.{name}", provider.name()), value)),
        );
    }

    let attributes = CanonicalJson::new(&Json::Object(attributes)).ok()?;
    // Reversed, because the name of one slot can begin with that of another.
    let with_fingerprints = |text: String, slot: &SecretSlot| match fingerprints.of_value(slot) {
        Some(fingerprint) => text.replace(slot.as_str(), &fingerprint),
        None => text,
    };
    Some(CanonicalJson::from_canonical(
        resolved.secrets.iter().rev().fold(attributes.text().to_owned(), with_fingerprints),
    ))
}

/// Returns the members of a desired state that differ from their default, or `None` if the state
/// is not an object. An omitted attribute has its default there. `ensure` is always included,
/// because naming a package is enough to install it.
fn non_default_attributes(state: Json, described: &[Attribute]) -> Option<Map<String, Json>> {
    let Json::Object(mut members) = state else { return None };
    members.retain(|name, value| {
        let default = described
            .iter()
            .find(|attribute| attribute.name == *name)
            .and_then(|attribute| attribute.default.as_ref());
        !value.is_null() && (name == "ensure" || default != Some(value))
    });
    Some(members)
}
