//! Writes and reads saved plans, and compares them with the node.

use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io::{Read as _, Write as _};
use std::path::Path;
use std::sync::Arc;

use private_directory::Durability;
use runtime_model::error::ErrorKind;
use runtime_model::ids::{OwnerName, ResourceId, RunId};
use runtime_model::report::Report;
use runtime_model::saved_plan::{PLAN_VERSION, Premises, ReleaseIdentity, SavedPlan};
use runtime_state::{MAX_STORED_RUNS, RunKind, StateView, machine};

use crate::error::NodeError;
use crate::request::NodeRequest;

/// Maximum size of a plan file, in bytes.
const MAX_PLAN_BYTES: u64 = 256 << 20;

const PLAN_AGAIN: &str = "plan again: `runtime plan SITE.hcl --out FILE`";

/// Writes the plan in `report` to the file that the request names.
#[expect(clippy::disallowed_methods, reason = "writes the file that the user named")]
pub(crate) fn write(
    request: &NodeRequest,
    view: &StateView,
    report: &Report,
    release: ReleaseIdentity,
    mut premises: BTreeMap<ResourceId, Premises>,
) -> Result<(), NodeError> {
    let Some(path) = &request.save_plan else { return Ok(()) };

    let mut runs = view.recorded_by(&report.owner)?;
    let changing = report
        .resources
        .iter()
        .filter(|resource| resource.is_planned())
        .map(|resource| &resource.id);
    let premises = changing
        .map(|id| {
            (
                id.clone(),
                Premises { run: runs.remove(id), ..premises.remove(id).unwrap_or_default() },
            )
        })
        .collect();
    let plan = SavedPlan {
        plan_version: PLAN_VERSION,
        machine: machine(&request.root)?,
        release,
        last_undo: last_undo(view, &report.owner)?,
        report: report.clone(),
        premises,
    };
    let text = serde_json::to_string_pretty(&plan).expect("a plan is plain data") + "\n";

    // A new file takes the name, since another user may have put a link or a file of their own
    // there.
    let replace = || private_directory::replace(path, text.as_bytes(), 0o600, Durability::Cached);
    let written = if path.parent() == Some(Path::new("/dev")) || path.starts_with("/dev/fd") {
        OpenOptions::new()
            .write(true)
            .open(path)
            .and_then(|mut device| device.write_all(text.as_bytes()))
    } else {
        replace()
    };
    written.map_err(|source| {
        ErrorKind::Io
            .error(format!("cannot write the plan `{}`", path.display()))
            .cause(source)
            .into()
    })
}

fn last_undo(view: &StateView, owner: &OwnerName) -> Result<Option<RunId>, NodeError> {
    Ok(view
        .runs(Some(owner), MAX_STORED_RUNS)?
        .into_iter()
        .find(|run| run.kind == RunKind::Undo)
        .map(|run| run.run))
}

/// Reads a plan file.
///
/// # Errors
/// If it cannot be read, or is not a plan of this version.
#[expect(clippy::disallowed_methods, reason = "reads the file that the user named")]
pub fn read(path: &Path) -> Result<Arc<SavedPlan>, NodeError> {
    let failed = |source| NodeError::ReadPlan { path: path.to_owned(), source };

    let mut text = Vec::new();
    File::open(path)
        .map_err(failed)?
        .take(MAX_PLAN_BYTES + 1)
        .read_to_end(&mut text)
        .map_err(failed)?;
    if text.len() as u64 > MAX_PLAN_BYTES {
        return Err(ErrorKind::BadData
            .error(format!("`{}` exceeds the limit of {MAX_PLAN_BYTES} bytes", path.display()))
            .into());
    }

    match serde_json::from_slice::<SavedPlan>(&text) {
        Ok(plan) if plan.plan_version == PLAN_VERSION => Ok(Arc::new(plan)),
        other => {
            let error = ErrorKind::BadData
                .error(format!(
                    "`{}` is not a plan that this version of `runtime` has saved",
                    path.display()
                ))
                .hint(PLAN_AGAIN);
            Err(match other {
                Err(cause) => error.cause(cause).into(),
                Ok(_) => error.into(),
            })
        }
    }
}

/// Checks that the plan of the request was made for this release and node, and that no run has
/// changed its resources since.
///
/// # Errors
/// If not. Also if the state cannot be read.
pub(crate) fn check(
    request: &NodeRequest,
    view: &StateView,
    release: &ReleaseIdentity,
) -> Result<(), NodeError> {
    let Some(plan) = &request.approved else { return Ok(()) };
    let stale = |reason: &str| {
        Err(ErrorKind::Refused
            .error(format!("the saved plan cannot be applied: {reason}"))
            .hint(PLAN_AGAIN)
            .into())
    };

    if !plan.is_for_release(release) {
        return stale("it was made for another manifest, or for another version of it");
    }
    if plan.machine != machine(&request.root)? {
        return stale("it was made for another node");
    }
    if last_undo(view, &plan.report.owner)?.is_some_and(|undo| Some(undo) != plan.last_undo) {
        return stale("a later undo has changed the node");
    }

    let runs = view.recorded_by(&plan.report.owner)?;
    match plan.premises.iter().find(|(id, premises)| runs.get(id) != premises.run.as_ref()) {
        Some((id, _)) => stale(&format!("a later run has changed `{id}`")),
        None => Ok(()),
    }
}
