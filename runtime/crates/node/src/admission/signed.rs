//! Verifies the signatures of modules, and keeps a signer's module from going back to an older version.

use std::collections::BTreeMap;

use runtime_bundle::Bundle;
use runtime_model::builtins::Builtins;
use runtime_model::digest::ComponentDigest;
use runtime_policy::{Policy, Refusal};
use runtime_signing::{ModuleMetadata, PublicKey, Version};
use runtime_state::undo_logs::{failed, write_json};

use super::AdmissionError;
use crate::error::NodeError;
use crate::request::NodeRequest;

/// File in the state directory, with the highest version of each `NAME KEY`.
const VERSIONS_FILE: &str = "module-versions";

/// The modules of a bundle that have a valid signature.
pub struct SignedModules(BTreeMap<ComponentDigest, ModuleMetadata>);

fn identity(module: &ModuleMetadata) -> String {
    format!("{} {}", module.name, module.signer)
}

/// A damaged file is an error, since an empty one would allow every version.
#[expect(clippy::disallowed_methods, reason = "the program's own state directory")]
fn highest_versions(request: &NodeRequest) -> Result<BTreeMap<String, Version>, NodeError> {
    let path = request.state_dir.join(VERSIONS_FILE);
    match std::fs::read(&path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(BTreeMap::new()),
        bytes => Ok(bytes
            .and_then(|bytes| Ok(serde_json::from_slice(&bytes)?))
            .map_err(failed("read", &path))?),
    }
}

impl SignedModules {
    /// Compiles nothing. Loading a module later checks that its metadata is true.
    ///
    /// # Errors
    /// If a signature does not hold.
    pub(crate) fn of(bundle: &Bundle, builtins: Builtins) -> Result<Self, AdmissionError> {
        let mut signed = BTreeMap::new();
        for digest in bundle.components().filter(|digest| builtins.with_digest(digest).is_none()) {
            let metadata =
                ModuleMetadata::verified(&bundle.component(digest)?).map_err(|error| {
                    AdmissionError::Policy(vec![Refusal {
                        reason: format!("the module {digest}: {error}"),
                        rule: None,
                    }])
                })?;
            signed.extend(metadata.map(|metadata| (digest, metadata)));
        }
        Ok(Self(signed))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn signer(&self, digest: ComponentDigest) -> Option<&PublicKey> {
        self.0.get(&digest).map(|metadata| &metadata.signer)
    }

    /// Forgets the modules that will not run. Nobody has checked their metadata.
    pub(super) fn retain(&mut self, is_loaded: impl Fn(ComponentDigest) -> bool) {
        self.0.retain(|digest, _| is_loaded(*digest));
    }

    /// Fails if the node has run a higher version of a module that the policy allows by its signer.
    pub(crate) fn check_versions(
        &self,
        request: &NodeRequest,
        policy: &Policy,
    ) -> Result<(), NodeError> {
        let by_signer = self
            .0
            .iter()
            .filter(|(digest, metadata)| !policy.has_digest_rule(&metadata.name, **digest));

        if !request.waivers.allow_older {
            for (_, module) in by_signer {
                if let Some(highest) = highest_versions(request)?
                    .remove(&identity(module))
                    .filter(|version| *version > module.version)
                {
                    return Err(NodeError::needs_option(
                        "--allow-older",
                        format!(
                            "the module `{}` has the version {}, but this node has already run {highest}",
                            module.name, module.version
                        ),
                        "to go back to the older release,",
                    ));
                }
            }
        }

        Ok(())
    }

    pub(crate) fn record_versions(&self, request: &NodeRequest) -> Result<(), NodeError> {
        if self.is_empty() {
            return Ok(());
        }
        let mut versions = highest_versions(request)?;
        let is_higher = |metadata: &&ModuleMetadata| {
            versions.get(&identity(metadata)) < Some(&metadata.version)
        };
        let higher: Vec<_> = self.0.values().filter(is_higher).collect();
        if !higher.is_empty() {
            versions.extend(
                higher.into_iter().map(|metadata| (identity(metadata), metadata.version.clone())),
            );
            write_json(&request.state_dir.join(VERSIONS_FILE), &versions)?;
        }
        Ok(())
    }
}
