//! Audit trail: every host call of a run, and whether it was allowed.
//!
//! The trail is written to `tracing`. It holds names and paths, never content.

use std::sync::{Mutex, OnceLock, PoisonError};

use super::permissions::Permissions;
use super::phase::Phase;

/// Record of one host call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    /// Resource whose attempt made the call.
    pub resource: String,
    /// Module that made the call: that of the resource type, or of the selected provider.
    pub module: String,
    /// Phase of the attempt when it made the call.
    pub phase: Phase,
    /// Name of the host function, such as `files.object.stage`.
    pub call: String,
    /// Object of the call as the guest named it, escaped.
    pub subject: String,
    /// Result of the access check.
    pub verdict: Verdict,
}

/// Result of the access check of one call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// The call was allowed.
    Allowed,
    /// A rule forbade the call. Holds the text of the rule.
    Denied(String),
    /// The call came after the deadline.
    TooLate,
}

/// Log of all host calls of a run.
#[derive(Debug, Default)]
pub struct AuditTrail {
    kept: OnceLock<Mutex<Vec<Record>>>,
}

impl AuditTrail {
    /// Logs a call of the attempt that has these permissions.
    pub(crate) fn add(&self, permissions: &Permissions, phase: Phase, call: &str, subject: &str, verdict: Verdict) {
        let (resource, module) = (&permissions.resource, &permissions.module.name);
        match &verdict {
            Verdict::Allowed => tracing::trace!(%resource, %module, %phase, %call, %subject, "host call"),
            Verdict::Denied(rule) => tracing::warn!(%resource, %module, %phase, %call, %subject, %rule, "host call denied"),
            Verdict::TooLate => tracing::warn!(%resource, %module, %phase, %call, %subject, "host call after the deadline"),
        }
        if let Some(kept) = self.kept.get() {
            let [resource, module, call, subject] = [resource, module, call, subject].map(str::to_owned);
            kept.lock().unwrap_or_else(PoisonError::into_inner).push(Record { resource, module, phase, call, subject, verdict });
        }
    }

    /// Keeps all further records in memory, without a limit. For tests.
    pub fn keep(&self) {
        self.kept.get_or_init(Mutex::default);
    }

    /// Returns the records since [`keep`](Self::keep), oldest first.
    pub fn records(&self) -> Vec<Record> {
        self.kept.get().map(|kept| kept.lock().unwrap_or_else(PoisonError::into_inner).clone()).unwrap_or_default()
    }
}
