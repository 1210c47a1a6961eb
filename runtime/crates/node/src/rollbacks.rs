//! Each automatic rollback is visible later. Nobody may have watched it, so the node keeps its reason and the access
//! that has returned, and leaves a message for whoever sends alerts.

use std::fs;
use std::path::Path;

use host_functions::Node;
use host_functions::undo::{UndoCause, UndoStep};
use runtime_model::report::{Outcome, Report};
use runtime_model::status::Rollback;
use runtime_state::undo_logs::{read_json, write_json};

use crate::request::NodeRequest;

/// The runs are no place for this: an agent pushes a run out of the state within hours.
const FILE_NAME: &str = "rollbacks";

const MAX_ROLLBACKS: usize = 100;

/// If this directory exists, it gets a file with a text for each rollback. Whoever has made it sends and deletes them.
const MESSAGE_DIRECTORY: &str = "/run/runtime-rollbacks";

/// Returns the automatic rollbacks of the node, oldest first.
pub(crate) fn list(state_dir: &Path) -> Vec<Rollback> {
    read_json(&state_dir.join(FILE_NAME)).unwrap_or_default()
}

/// Records a rollback that has ended. A failure is only logged, since the rollback itself has worked.
pub(crate) fn record(request: &NodeRequest, rollback: Rollback) {
    let mut all = list(&request.state_dir);

    // On a full disk, the rollback after a lock-out is tried again and again.
    let is_repetition = rollback.returned_access.is_empty()
        && all.last().is_some_and(|last| last.run == rollback.run);
    if is_repetition {
        return;
    }

    if request.is_for_system()
        && let Err(error) = leave_message(&rollback)
        && error.kind() != std::io::ErrorKind::NotFound
    {
        tracing::warn!(%error, "cannot leave a message about the rollback");
    }

    all.push(rollback);
    all.drain(..all.len().saturating_sub(MAX_ROLLBACKS));
    store(request, &all);
}

/// Ends the time in which `status` shows the rollbacks of a manifest, if this apply has brought a new version of it.
pub(crate) fn supersede(request: &NodeRequest, report: &Report) {
    let has_news = report
        .resources
        .iter()
        .any(|resource| resource.outcome == Outcome::Changed && !resource.drift);
    if !has_news {
        return;
    }

    let earlier = list(&request.state_dir);
    let mut all = earlier.clone();
    for rollback in all.iter_mut().filter(|rollback| rollback.owner == report.owner) {
        rollback.is_superseded = true;
    }
    if all != earlier {
        store(request, &all);
    }
}

/// Returns the reason that follows from the cause of an undo. `None` if a person has asked for the undo.
pub(crate) fn usual_reason(cause: UndoCause) -> Option<&'static str> {
    match cause {
        UndoCause::Operator => None,
        UndoCause::Release => Some("its release was withdrawn"),
        UndoCause::LockOut => Some("no new login has confirmed it in time"),
        UndoCause::Failure => Some("it has failed"),
    }
}

/// Names the revoked access that the steps of an undo have given back.
pub(crate) fn returned_access(steps: &[UndoStep], node: &Node) -> Vec<String> {
    let mut all = Vec::new();
    for step in steps.iter().filter(|step| step.is_change()) {
        match &step.returned_access {
            Some(names) if names.is_empty() => {
                all.push(format!("the earlier access in {}", step.subject));
            }
            names => all.extend(names.iter().flatten().cloned()),
        }
    }

    for name in &mut all {
        node.known_secrets().mask(name);
    }
    all
}

/// Returns why a run has failed. The words are our own, since the output of a program may contain a secret.
pub(crate) fn failure_reason(report: &Report) -> String {
    let mut failed = report.resources.iter().filter(|resource| {
        matches!(resource.outcome, Outcome::Failed | Outcome::Refused | Outcome::Unresolved)
    });
    let reason = match failed.next() {
        Some(first) if first.failure.is_none() && first.health.is_some() => {
            format!("the health check of `{}` has failed", first.id)
        }
        Some(first) => format!("`{}` has failed", first.id),
        None => "the run has failed".to_owned(),
    };
    match failed.count() {
        0 => reason,
        more => format!("{reason} (and {more} more)"),
    }
}

fn store(request: &NodeRequest, all: &[Rollback]) {
    if let Err(error) = write_json(&request.state_dir.join(FILE_NAME), &all) {
        tracing::warn!(%error, "cannot store the list of rollbacks");
    }
}

#[expect(clippy::disallowed_methods, reason = "writes the program's own message")]
fn leave_message(rollback: &Rollback) -> std::io::Result<()> {
    // The sender must not see half of the text.
    let hidden = Path::new(MESSAGE_DIRECTORY).join(".new");
    fs::write(&hidden, rollback.lines().join("\n"))?;
    fs::rename(&hidden, hidden.with_file_name(rollback.undo.as_str()))
}
