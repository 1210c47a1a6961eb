//! Answers the questions of an undo to the policy.

use std::collections::BTreeSet;

use host_access::{Grant, ObjectGrant, PathPattern, SecretLimit};
use host_functions::undo::{RecordedModule, UndoPolicy};
use runtime_model::ids::ResourceId;
use runtime_policy::{BuiltinVersion, Decision, ModuleIdentity, Policy};

pub(super) struct TodaysPolicy<'p>(pub(super) &'p Policy);

impl UndoPolicy for TodaysPolicy<'_> {
    fn denied(&self) -> (&[PathPattern], ObjectGrant) {
        (self.0.denied_files(), self.0.denied_objects())
    }

    fn mountable(&self) -> Vec<PathPattern> {
        self.0.mountable_paths(true)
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
        match self.0.decide(&identity) {
            Decision::Granted { grant, .. } => Ok(*grant),
            Decision::Refused(refusal) => Err(refusal.reason),
        }
    }

    fn file_limit(&self, secret: &str, path: &[u8]) -> Option<SecretLimit> {
        self.0.file_limit(secret, path)
    }

    fn allows_secret(&self, secret: &str, resource: &str) -> bool {
        resource.parse().is_ok_and(|id: ResourceId| self.0.allows_secret(secret, &id.type_name))
    }
}
