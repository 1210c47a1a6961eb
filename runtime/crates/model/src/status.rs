//! The answer of `runtime status`.

use serde::{Deserialize, Serialize};

use crate::health::HealthStatus;
use crate::ids::{OwnerName, ResourceId};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ServerStatus {
    /// The newest apply or undo of each manifest.
    pub runs: Vec<LastRun>,
    pub checks: Vec<CheckStatus>,
    /// Reason why the server needs a reboot.
    pub reboot: Option<String>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct LastRun {
    pub owner: OwnerName,
    /// Seconds since 1970.
    pub began: i64,
    /// The word that `runtime history` shows, or `undone`.
    pub outcome: String,
    pub by: Option<String>,
}

/// Current result of one health check.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct CheckStatus {
    pub resource: ResourceId,
    pub status: HealthStatus,
    pub message: Option<String>,
}
