//! The answer of `runtime status`.

use serde::{Deserialize, Serialize};

use crate::health::HealthStatus;
use crate::ids::{OwnerName, ResourceId, RunId};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ServerStatus {
    /// The newest apply or undo of each manifest.
    pub runs: Vec<LastRun>,
    /// True if a run was at work during the checks. `runs` may then be empty.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_changing: bool,
    pub checks: Vec<CheckStatus>,
    /// Reason why the server needs a reboot.
    pub reboot: Option<String>,
    /// The automatic rollbacks that no later apply has superseded, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rollbacks: Vec<Rollback>,
}

/// An undo that the program has started by itself. No text has the output of a program.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rollback {
    pub owner: OwnerName,
    /// The run that was rolled back.
    pub run: RunId,
    pub undo: RunId,
    /// Start of the undo, RFC 3339 in UTC.
    pub began: String,
    pub reason: String,
    /// Names of the revoked rights that are valid again.
    pub returned_access: Vec<String>,
    /// True once an apply has brought a new version of the manifest.
    pub is_superseded: bool,
}

impl Rollback {
    /// Returns the text for people, not escaped.
    pub fn lines(&self) -> Vec<String> {
        let Self { owner, run, began, reason, .. } = self;
        let run: String = run.as_str().chars().take(12).collect();
        let minute: String = began.chars().take("2025-01-01T00:00".len()).collect();
        let time = minute.replace('T', " ");

        let mut lines =
            vec![format!("run {run} of `{owner}` was rolled back at {time} UTC, because {reason}")];
        lines.extend(self.returned_access.iter().map(|right| format!("{right} is valid again")));
        lines
    }

    /// Returns true for the undo, and for the run that it has rolled back.
    pub fn concerns(&self, run: &RunId) -> bool {
        self.run == *run || self.undo == *run
    }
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
