//! Answers the questions of an undo to the policy.

use std::collections::BTreeSet;

use host_access::{AllowedForms, Grant, ObjectGrant, PathPattern, SecretLimit};
use host_functions::undo::{RecordedModule, UndoPolicy};
use runtime_model::digest::BundleDigest;
use runtime_model::ids::{OwnerName, ResourceId};
use runtime_policy::{BuiltinVersion, Decision, ModuleIdentity, Policy};

pub(super) struct TodaysPolicy<'p> {
    pub(super) policy: &'p Policy,
    /// Manifest of the run that is rolled back.
    pub(super) owner: &'p OwnerName,
    /// Bundle of that run, if the node still has its record.
    pub(super) bundle: Option<BundleDigest>,
}

impl UndoPolicy for TodaysPolicy<'_> {
    fn denied(&self) -> (&[PathPattern], ObjectGrant) {
        (self.policy.denied_files(), self.policy.denied_objects())
    }

    fn mountable(&self) -> Vec<PathPattern> {
        self.policy.mountable_paths(true)
    }

    fn has_limited_writer(&self, path: &[u8]) -> bool {
        self.policy.has_writer_without_code(path)
    }

    fn grant(&self, module: &RecordedModule) -> Result<Grant, String> {
        let (Ok(name), Ok(digest)) = (module.name.parse(), module.digest.parse()) else {
            return Err("its record is damaged".to_owned());
        };
        let signer = module.signer.as_ref().and_then(|key| key.parse().ok());
        let identity = ModuleIdentity {
            name: &name,
            digest,
            // An upgrade of the program has changed the digests of its modules.
            builtin: module.is_builtin.then_some(BuiltinVersion::Same),
            signer: signer.as_ref(),
            required: &BTreeSet::new(),
        };
        match self.policy.decide(&identity) {
            Decision::Granted { grant, .. } => Ok(*grant),
            Decision::Refused(refusal) => Err(refusal.reason),
        }
    }

    fn file_limit(&self, secret: &str, path: &[u8]) -> Option<SecretLimit> {
        self.policy.file_limit(secret, path)
    }

    fn secret_forms(&self, secret: &str, resource: &str) -> Option<AllowedForms> {
        let id: ResourceId = resource.parse().ok()?;
        self.policy.forms_for_undo(secret, self.owner, self.bundle, &id.type_name)
    }
}
