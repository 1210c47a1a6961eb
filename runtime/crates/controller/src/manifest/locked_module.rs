//! The entry of a module in `runtime.lock`.

use std::collections::BTreeSet;

use runtime_model::digest::ComponentDigest;
use runtime_model::ids::TypeName;
use runtime_signing::{ModuleMetadata, PublicKey, Version};
use serde::{Deserialize, Serialize};

/// Directory of the copies, in that of the manifest.
pub const MODULES_DIRECTORY: &str = ".runtime/modules";

/// A module in the lock file. A review of that file shows what an upgrade asks for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LockedModule {
    pub source: String,
    pub version: Version,
    pub digest: ComponentDigest,
    /// Size in bytes.
    pub size: u64,
    pub signer: PublicKey,
    pub requests: BTreeSet<String>,
    /// `NAME` or `NAME (required)`.
    pub attributes: BTreeSet<String>,
}

impl LockedModule {
    /// Returns the path of the copy, relative to the manifest's directory.
    pub(crate) fn path(&self, name: &TypeName) -> String {
        format!("{MODULES_DIRECTORY}/{name}-{}", self.digest.short())
    }

    /// Returns true if all that a reviewer reads here is true for this module.
    pub(crate) fn describes(&self, module: &[u8]) -> bool {
        let agrees = |metadata: ModuleMetadata| {
            (&metadata.version, &metadata.signer, &metadata.requests)
                == (&self.version, &self.signer, &self.requests)
        };
        ComponentDigest::of(module) == self.digest
            && ModuleMetadata::verified(module).ok().flatten().is_some_and(agrees)
    }
}
