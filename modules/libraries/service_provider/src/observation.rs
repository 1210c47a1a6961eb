//! Observed state of a service, as a provider returns it.

use serde::{Deserialize, Serialize};

/// Activity of a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Activity {
    /// Running, or completed and still counted as running.
    Running,
    Stopped,
    /// Not running because of a failure.
    Failed,
    /// Starting, stopping or waiting for a restart, even after the provider waited for a final
    /// state.
    Changing,
}

/// Start of a service at boot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Boot {
    Enabled,
    /// Enabled, but only until the next boot.
    UntilReboot,
    /// Enabled, but without a target or an alias that its definition names.
    Elsewhere,
    /// Enabled by its package, which disabling does not undo.
    ByPackage,
    Disabled,
    /// Cannot be enabled, but another unit starts the service: a target, a timer or a socket.
    ByOthers,
    /// Cannot be enabled, and no other unit starts the service.
    Static,
}

/// Mask of a service. A masked service cannot be started.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Mask {
    Unmasked,
    /// Masked, but only until the next boot.
    UntilReboot,
    Masked,
}

/// Service on the node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Observation {
    pub exists: bool,
    pub activity: Activity,
    /// Activity in the words of the init system: `active (running)`.
    pub words: String,
    pub boot: Boot,
    pub mask: Mask,
    /// True if the definition on disk differs from the one that the init system has loaded.
    pub definition_changed: bool,
    /// True if the service does not exist, but loading the definitions may create it.
    #[serde(default)]
    pub may_be_generated: bool,
    /// Parts of a running service that are down, such as a cluster of PostgreSQL.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub parts_down: Vec<String>,
}

/// Identity of a service, which only the node knows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Identity {
    /// All names of the service. Empty if it does not exist.
    pub names: Vec<String>,
}
