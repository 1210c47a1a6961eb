//! Permissions of one attempt at one resource. They are fixed when the attempt begins.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::asset_name::AssetName;
use super::effects::Effect;
use super::grant::{CapabilityRequest, Grant};
use super::phase::Phase;

/// Permissions that host calls are checked against. The phase is checked separately.
#[derive(Debug, Clone)]
pub struct Permissions {
    /// Address of the resource, such as `file.motd`. Used in messages.
    pub resource: String,
    /// Beginning of the names of its secret slots, before the first `/`.
    pub slots: String,
    /// Component that makes the host calls.
    pub module: Module,
    /// Capabilities that the module requests in `describe`.
    pub requested: Arc<Vec<CapabilityRequest>>,
    /// Permissions that policy grants to the module.
    pub grant: Arc<Grant>,
    /// Access that the resource declares.
    pub effects: Vec<Effect>,
    /// Assets that the resource's own `validate` listed.
    pub assets: BTreeMap<AssetName, Sensitivity>,
    /// True if the resource may read files that hold a secret. Only resources of built-in types can ask for that.
    pub reads_secret_files: bool,
    /// Widest mode of the resource's files, because of the secrets in them.
    pub widest_mode: Option<u32>,
    /// Selected provider, which the resource type may call. `None` for types without providers,
    /// and for the providers themselves.
    pub provider: Option<String>,
}

/// All data that a request is checked against: the permissions and the current state of the
/// attempt.
#[derive(Debug, Clone, Copy)]
pub struct AuthorizationContext<'a> {
    /// Permissions of the attempt.
    pub permissions: &'a Permissions,
    /// Current phase of the attempt.
    pub phase: Phase,
    /// True if an intent of this attempt is on disk and open.
    pub intent_open: bool,
    /// Staging name that the intent records.
    pub staging_name: Option<&'a str>,
    /// User id and group id of this process.
    pub run_as: (u32, u32),
}

impl Permissions {
    /// Returns true if the resource has a sensitive value. The guest then sees neither content nor size nor
    /// digest of any file.
    pub fn conceals_content(&self) -> bool {
        self.secrets().next().is_some()
    }

    /// Returns the slots of the resource's sensitive assets.
    pub(crate) fn secrets(&self) -> impl Iterator<Item = &str> {
        self.assets.keys().filter_map(|asset| match asset {
            AssetName::Secret(slot) => Some(slot.as_str()),
            AssetName::Plain(_) => None,
        })
    }
}

/// Component as named in messages and policy rows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Module {
    /// Name of its policy row or resource type.
    pub name: String,
    /// Digest of its bytes, `sha256:…`.
    pub digest: String,
}

/// Sensitivity of an asset.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sensitivity {
    /// The guest may read the content, and reports may show it.
    Plain,
    /// Only the host may read the content, to write it to its destination.
    Sensitive,
}
