//! The steps after a run has ended on disk: its rollback, and its confirmation.

use std::sync::atomic::Ordering;

use runtime_model::catalog::Resource;
use runtime_model::ids::{ResourceId, RunId};
use runtime_model::report::{Note, NoteKind, Outcome, Report, ResourceReport, Severity};
use runtime_state::undo_logs::{UndoCause, UndoLogs};

use super::{Convergence, undo_note};
use crate::error::NodeError;
use crate::run::Work as _;
use crate::session::Session;
use crate::undo::confirm;
use crate::{known_health, rollbacks, undo, units};

impl Convergence<'_> {
    /// The next run would find an invalid file unchanged, and accept it.
    pub(super) fn must_undo(&self) -> bool {
        self.request.rollback.undo_on_failure || self.has_invalid_file.load(Ordering::Relaxed)
    }

    /// Rolls this failed run back, unless that would do harm. Returns true if it has done so, at least in part.
    pub(super) fn undo_failure(
        &self,
        session: &mut Session<'_>,
        id: &RunId,
        report: &mut Report,
    ) -> Result<bool, NodeError> {
        let (reason, hint) = if known_health::explains_all_failures(
            &self.already_unhealthy,
            &session.context,
            &self.admitted.catalog,
            report,
        ) {
            (
                "the same health checks have already failed before it".to_owned(),
                "correct the cause of these failures, or run `runtime undo`",
            )
        } else if self.has_only_repaired(id, report)? {
            ("it has only corrected drift".to_owned(), "correct the failure, and apply again")
        } else if self.has_changes {
            let mut reason = rollbacks::failure_reason(report);
            if self.has_invalid_file.load(Ordering::Relaxed) {
                reason += ", and a file that the run has written is invalid";
            }
            let own = undo::UndoRequest {
                run: Some(id.to_string()),
                packages: false,
                cause: UndoCause::Failure,
                reason: Some(reason),
            };
            let undo = undo::undo_in_session(session, &own, true)?.report;
            let Some(resource) = self.refresh_broken_by(&undo, report) else {
                let note = undo_note("the run has failed, so its changes are rolled back", &undo);
                report.notes.push(Note { kind: Some(NoteKind::Undone), ..note });
                return Ok(true);
            };

            let redo = undo::UndoRequest {
                run: undo.run.map(|run| run.to_string()),
                packages: true,
                cause: UndoCause::Release,
                reason: Some(format!("it was a rollback after which `{resource}` failed")),
            };
            let redo = undo::undo_in_session(session, &redo, true)?.report;
            report.notes.push(undo_note("the rollback is itself rolled back", &redo));
            (
                format!("`{resource}` fails with its earlier files"),
                "correct the failure, and apply again",
            )
        } else {
            return Ok(false);
        };

        if self.has_changes {
            let message = format!("the run is not rolled back, because {reason}");
            report.notes.push(Note {
                kind: Some(NoteKind::NotUndone),
                severity: Severity::Warning,
                message,
                hint: Some(hint.to_owned()),
            });
        }
        Ok(false)
    }

    /// Returns true if the run has only returned the node to a release that it already had, and has failed for another reason. A
    /// rollback would break the node again, and then refuse that release.
    fn has_only_repaired(&self, id: &RunId, report: &Report) -> Result<bool, NodeError> {
        let logs = UndoLogs::of(&self.request.state_dir)?.list();
        let last = logs
            .iter()
            .map(|log| &log.header)
            .rfind(|log| log.run != *id && log.owner == *self.owner());
        let is_repair = |resource: &ResourceReport| match resource.outcome {
            Outcome::Changed => resource.drift || resource.changes.is_empty(),
            Outcome::Failed => {
                !resource.drift && resource.health.is_none() && resource.refresh.is_none()
            }
            _ => true,
        };
        Ok(last.is_some_and(|log| log.undo.is_none() && log.release == self.release.to_string())
            && report.summary().drifted > 0
            && report.resources.iter().all(is_repair))
    }

    /// Returns a service or a refreshed command that has worked at the end of the run, and that fails in its `undo`. The old files
    /// were then broken already, or have a password that is no longer valid.
    fn refresh_broken_by(&self, undo: &Report, run: &Report) -> Option<&ResourceId> {
        // A foreign module could let its own undo fail on purpose, or that of a service.
        if undo.resources.iter().any(|reported| self.admitted.is_foreign(&reported.id.type_name)) {
            return None;
        }
        let mut resources = self.admitted.catalog.resources.iter();
        resources.find(|resource| is_broken_by(undo, run, resource)).map(|resource| &resource.id)
    }

    pub(super) fn ask_for_confirmation(
        &self,
        id: &RunId,
        report: &mut Report,
    ) -> Result<(), NodeError> {
        report.notes.extend(self.confirmation.warning());
        let Some(within) = self.confirmation.time_limit() else { return Ok(()) };

        if self.has_changes && !report.is_fully_undone() {
            self.confirmation.await_network();
            report.await_confirmation(within.as_secs());
        } else {
            // Nothing is left to roll back, so nobody has to confirm.
            confirm::confirm_run(self.request, id.as_str())?;
        }
        Ok(())
    }
}

/// Returns true if the refresh of the resource has worked in `run`, and fails in its `undo`.
fn is_broken_by(undo: &Report, run: &Report, resource: &Resource) -> bool {
    let [of_run, of_undo] = [run, undo]
        .map(|report| report.resources.iter().find(|reported| reported.id == resource.id));
    let has_worked = |reported: &ResourceReport| {
        reported.outcome == Outcome::Changed
            && (reported.refresh.is_some() || units::refreshed_unit(resource).is_some())
    };
    of_undo.is_some_and(|reported| reported.outcome == Outcome::Failed)
        && of_run.is_some_and(has_worked)
}
