//! Audit trail: every host call of a run, and whether it was allowed.
//!
//! The trail is written to `tracing`, in spans for the run, the resource and the phase. It holds
//! names and paths, never content.

use std::sync::{Mutex, OnceLock, PoisonError};

use tracing::Span;
use tracing::field::Empty;

use super::permissions::Permissions;
use super::phase::{Operation, Phase};
use crate::text::escape;
use crate::{Access, AccessRequest, Domain, PATH, Permission};

/// Record of one host call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuditRecord {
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
    pub verdict: AccessVerdict,
}

/// Result of the access check of one call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AccessVerdict {
    /// The call was allowed.
    Allowed,
    /// A rule forbade the call. Holds the text of the rule.
    Denied(String),
    /// The call came after the deadline.
    TooLate,
}

/// Log of all host calls of a run.
#[derive(Debug)]
pub struct AuditTrail {
    run: Span,
    records: OnceLock<Mutex<Vec<AuditRecord>>>,
}

impl Default for AuditTrail {
    fn default() -> Self {
        Self {
            run: tracing::info_span!(parent: None, "run", manifest = Empty, id = Empty),
            records: OnceLock::new(),
        }
    }
}

impl AuditTrail {
    /// Names the run in its span. A plan has no `id`.
    pub fn name_run(&self, manifest: &str, id: Option<&str>) {
        self.run.record("manifest", manifest).record("id", id);
    }

    /// Returns the span of an attempt in one phase.
    pub fn span(&self, permissions: &Permissions, phase: Phase) -> Span {
        let resource = tracing::info_span!(parent: &self.run, "resource", address = %permissions.resource, module = %permissions.module.name);
        tracing::info_span!(parent: &resource, "phase", %phase)
    }

    /// Logs a call of the attempt that has these permissions.
    pub fn add(
        &self,
        span: &Span,
        permissions: &Permissions,
        phase: Phase,
        call: &str,
        subject: &str,
        verdict: AccessVerdict,
    ) {
        let resource = &permissions.resource;
        let module = &permissions.module.name;

        // The format JSON lists the entered spans, not the parent of an event.
        let _entered = span.enter();
        match &verdict {
            AccessVerdict::Allowed => tracing::debug!(%call, %subject, "host call allowed"),
            AccessVerdict::Denied(rule) => {
                tracing::warn!(%call, %subject, %rule, "host call denied")
            }
            AccessVerdict::TooLate => {
                tracing::warn!(%call, %subject, "host call after the deadline")
            }
        }

        if let Some(records) = self.records.get() {
            let [resource, module, call, subject] =
                [resource, module, call, subject].map(str::to_owned);
            records.lock().unwrap_or_else(PoisonError::into_inner).push(AuditRecord {
                resource,
                module,
                phase,
                call,
                subject,
                verdict,
            });
        }
    }

    /// Logs each object that an allowed call changes, and each program that it runs outside the sandbox of a query.
    pub fn add_changes(&self, span: &Span, request: &AccessRequest) {
        if !tracing::enabled!(tracing::Level::TRACE) {
            return;
        }

        let _entered = span.enter();
        let is_change = request.operation == Operation::Change;
        for permission in &request.permissions {
            let (kind, name) = match permission {
                Permission::Path { path, operation }
                    if is_change && operation.access() == Access::Write =>
                {
                    (PATH, path.to_string())
                }
                Permission::Object { domain, verb, name } if is_change && *verb != "read" => {
                    (domain.as_str(), escape(name))
                }
                Permission::Command { verb: "run" | "check", arguments, .. } => {
                    let program = arguments.first().and_then(Option::as_deref);
                    (Domain::Process.as_str(), escape(program.unwrap_or_default()))
                }
                _ => continue,
            };
            tracing::trace!(call = request.function, kind, name, "host call changes an object");
        }
    }

    /// Keeps all further records in memory, without a limit. For tests.
    pub fn keep_records_in_memory(&self) {
        self.records.get_or_init(Mutex::default);
    }

    /// Returns the records since [`Self::keep_records_in_memory`], oldest first.
    pub fn records(&self) -> Vec<AuditRecord> {
        self.records
            .get()
            .map(|records| records.lock().unwrap_or_else(PoisonError::into_inner).clone())
            .unwrap_or_default()
    }
}
