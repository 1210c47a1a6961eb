//! Mark of the newest run, outside the state directory. It shows that the state was restored from a
//! backup.
//!
//! The mark is in the directory for compiled code, which backups leave out. Without it, nothing is
//! detected.

use std::io::Write as _;
use std::path::{Path, PathBuf};

use runtime_model::ids::RunId;
use runtime_model::report::{Note, Severity};
use runtime_state::{StateView, StoreError};

use crate::request::NodeRequest;

/// Returns a note if the state has no record of the run in its mark.
pub(crate) fn check(view: &StateView, request: &NodeRequest) -> Result<Option<Note>, StoreError> {
    let Some(run) = mark_path(view, request)?.and_then(|file| read(&file)) else { return Ok(None) };
    if !view.runs_with_prefix(run.as_str(), 1)?.is_empty() {
        return Ok(None);
    }
    Ok(Some(Note {
        kind: None, severity: Severity::Warning,
        message: format!("the state is older than the last run ({run}): somebody restored a backup"),
        hint: Some("refreshes of that run may happen again, and its claims are missing until each manifest is applied".into()),
    }))
}

/// Marks `run` as the newest. Logs a warning if that fails.
pub(crate) fn mark(view: &StateView, request: &NodeRequest, run: &RunId) -> Result<(), StoreError> {
    if let Some(file) = mark_path(view, request)?
        && let Err(error) = write(&file, run)
    {
        tracing::warn!(file = %file.display(), %error, "cannot mark the newest run");
    }
    Ok(())
}

/// Returns the file of the mark. Each state has its own.
fn mark_path(view: &StateView, request: &NodeRequest) -> Result<Option<PathBuf>, StoreError> {
    let cache =
        request.cache.as_deref().and_then(|cache| private_directory::existing(cache).ok()?);
    let Some((cache, id)) = cache.zip(view.id()?) else { return Ok(None) };
    Ok(Some(cache.join(format!("last-run-{id}"))))
}

#[expect(clippy::disallowed_methods, reason = "reads a file of the program's own directory")]
fn read(file: &Path) -> Option<RunId> {
    std::fs::read_to_string(file).ok()?.trim().parse().ok()
}

#[expect(clippy::disallowed_methods, reason = "writes a file in the program's own directory")]
fn write(file: &Path, run: &RunId) -> std::io::Result<()> {
    let staged_path = file.with_extension("new");
    let mut new = std::fs::File::create(&staged_path)?;
    writeln!(new, "{run}")?;
    std::fs::rename(staged_path, file)
}
