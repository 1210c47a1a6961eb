//! Observed state of a package, as a provider returns it.

use serde::{Deserialize, Serialize};

/// Installation state of a package.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum State {
    Absent,
    /// Only its configuration files are left.
    ConfigurationFiles,
    /// An installation or removal was interrupted.
    Partial,
    Installed,
}

/// Order of the installed version relative to the target, by the rules of the package manager.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum VersionOrder {
    /// The installed version is lower.
    Lower,
    Equal,
    /// The installed version is higher.
    Higher,
}

/// Package on the node, and the version that applying would install.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Observation {
    pub state: State,
    /// Package manager's own word for a partial state.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub installed_version: Option<String>,
    /// Architecture of the installed package.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub architecture: Option<String>,
    /// True if the package manager holds the package at its version.
    pub held: bool,
    /// True if the package was installed as a dependency, so that the package manager may remove it
    /// with the packages that need it.
    #[serde(default)]
    pub automatic: bool,
    /// Version after applying: the declared one, the one that the repositories offer, or the
    /// installed one if it stays. `None` if it is unknown, or if the package must be removed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target_version: Option<String>,
    /// True if the target is unreliable, because the index is too old or does not contain it.
    pub target_version_unconfirmed: bool,
    /// True if the index must be fetched to confirm the target. If false, no repository offers an
    /// unconfirmed target.
    pub needs_index_update: bool,
    /// Advice for a package or version that the index does not contain: a similar name, or the
    /// versions that it offers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub advice: Option<String>,
    /// Order of the installed version relative to the target. `None` unless both are known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub order: Option<VersionOrder>,
}
