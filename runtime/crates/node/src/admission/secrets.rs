//! Decides which secrets of the node a bundle may use.
//!
//! This covers secrets that expressions read directly. Secrets that they read through an export of
//! another resource are known only at evaluation, and are checked against the same policy then.
use runtime_model::catalog::Catalog;
use runtime_model::digest::BundleDigest;
use runtime_model::secret::SecretReads;
use runtime_policy::{Policy, SecretReaders, SecretUses};

use super::AdmissionError;

/// Returns the resources that may use each secret that the catalog reads.
///
/// # Errors
/// Returns all refusals.
pub(super) fn decide(
    catalog: &Catalog,
    bundle: BundleDigest,
    policy: &Policy,
) -> Result<SecretReaders, AdmissionError> {
    let policy = policy.clone().with_generated_secrets(catalog.generated_secrets());
    let mut refusals = policy.secret_refusals(&catalog.owner, bundle, &secret_uses(catalog));
    refusals.extend(policy.shared_rules_refusal(catalog));
    if refusals.is_empty() {
        Ok(policy.secret_readers(catalog, bundle))
    } else {
        Err(AdmissionError::Policy(refusals))
    }
}

/// Returns the resources whose expressions read each secret.
pub fn secret_uses(catalog: &Catalog) -> SecretUses<'_> {
    let mut uses = SecretUses::new();
    for resource in &catalog.resources {
        let mut reads = SecretReads::default();
        resource.deferred().iter().for_each(|(_, expression)| reads.add(expression));
        // The rules of the catalog guarantee that each is a valid name.
        for name in reads.names.into_iter().flatten().filter_map(|name| name.parse().ok()) {
            uses.entry(name).or_default().push(resource);
        }
    }
    uses
}
