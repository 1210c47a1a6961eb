//! Claims of a run, with the attributes that decide if two manifests can share an object.

use host_functions::Node;
use runtime_model::canonical::CanonicalJson;
use runtime_model::description::Attribute;
use runtime_model::ids::{ResourceId, SecretSlot};
use runtime_model::report::Outcome;
use runtime_state::ResourceClaims;
use serde_json::{Map, Value as Json};

use crate::admission::AdmittedBundle;
use crate::apply::SecretFingerprints;
use crate::resolve::{NodeResource, RealDirectories, ResolvedCatalog, ResolvedResource};

/// Claims that a run takes, and resources whose recorded claims it keeps.
pub(crate) struct RunClaims {
    pub(crate) taken: Vec<ResourceClaims>,
    pub(crate) retained: Vec<ResourceId>,
}

impl RunClaims {
    pub(crate) fn of(
        admitted: &AdmittedBundle,
        plan: &ResolvedCatalog,
        fingerprints: &SecretFingerprints,
        node: &Node,
    ) -> Self {
        let mut claims = Self { taken: Vec::new(), retained: Vec::new() };
        for (planned, resource) in plan.resources.iter().zip(&admitted.catalog.resources) {
            match planned {
                NodeResource::Resolved(resolved) => claims.taken.push(ResourceClaims {
                    resource: resolved.id().clone(),
                    claims: resolved.claims().cloned().collect(),
                    declared: declared_attributes(resolved, fingerprints),
                }),
                NodeResource::Ended(report)
                    if matches!(report.outcome, Outcome::Skipped | Outcome::NoProvider) =>
                {
                    claims.retained.push(report.id.clone());
                }
                // The resource is declared, so its claims belong to this owner. That holds even if
                // this run cannot process it, or its desired state is not known yet.
                NodeResource::Ended(_) | NodeResource::Deferred(_) => {
                    claims.taken.push(ResourceClaims {
                        resource: resource.id.clone(),
                        claims: resource.all_claims().cloned().collect(),
                        declared: None,
                    })
                }
            }
        }
        let mut directories = RealDirectories::default();
        claims.taken.iter_mut().for_each(|taken| directories.add_claims(node, &mut taken.claims));
        claims
    }
}

/// Returns the attributes that a resource declares, with the options of its provider as
/// `PROVIDER.OPTION`. Replaces each sensitive value with a fingerprint.
fn declared_attributes(
    resolved: &ResolvedResource,
    fingerprints: &SecretFingerprints,
) -> Option<CanonicalJson> {
    let mut attributes = non_default_attributes(
        resolved.desired.json(),
        &resolved.module().description().attributes,
    )?;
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
