//! A person stops the agent for a time, so that it does not revert a change by hand.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use runtime_command::error::CommandError;
use runtime_command::output::CommandResult;
use runtime_distribution::unix_time;
use runtime_fleet::{Member, Pause};
use runtime_model::ids::OwnerName;
use serde_json::json;

use crate::state::AgentDirectory;

/// Pauses the agent, and reports the pause to its fleet. Waits for a running run. A zero `duration` ends a pause.
pub fn pause(
    state_dir: &Path,
    reason: &str,
    duration: Duration,
) -> Result<CommandResult, CommandError> {
    let directory = AgentDirectory::of(state_dir);
    let _lock = directory.lock()?;
    let mut state = directory.read_state()?;
    let pause = Pause {
        reason: reason.to_owned(),
        until: unix_time().saturating_add_unsigned(duration.as_secs()),
    };
    state.pause = Some(pause.clone());
    directory.write_state(&state)?;
    let mut remark = if pause.is_over() {
        "the pause is over, so the next run of the agent repairs this node\n".to_owned()
    } else {
        format!("the agent {}\n", pause.message())
    };
    if let Some(member) = Member::open(&directory.fleet())? {
        member.queue_pause(pause.clone())?;
        remark.extend(crate::fleet::send_reports(&member));
    }
    Ok(CommandResult::remark(remark, json!({ "pause": pause })))
}

/// Records that the agent no longer runs, so that an apply by hand is no hotfix.
pub fn note_disabled(state_dir: &Path) -> Result<(), CommandError> {
    let path = AgentDirectory::of(state_dir).disabled_mark();
    match std::fs::write(&path, "") {
        // An agent that has never run has no directory.
        Err(source) if source.kind() != std::io::ErrorKind::NotFound => {
            Err(CommandError::Write { path, source })
        }
        _ => Ok(()),
    }
}

/// Returns the manifests that the agent keeps at their release, if it has run within two days and is not disabled.
pub fn repaired_manifests(state_dir: &Path) -> BTreeSet<OwnerName> {
    let directory = AgentDirectory::of(state_dir);
    let state = directory.read_state().unwrap_or_default();
    let is_active = !directory.disabled_mark().exists()
        && state.last_agent_run.as_ref().is_some_and(|run| run.ended > unix_time() - 2 * 86_400);
    let repaired = state
        .manifests
        .iter()
        .filter(|manifest| is_active && manifest.is_assigned && manifest.current.is_some());
    repaired.filter_map(|manifest| Some(manifest.last_run.as_ref()?.owner.clone())).collect()
}

pub fn is_paused(state_dir: &Path) -> bool {
    let state = AgentDirectory::of(state_dir).read_state().unwrap_or_default();
    state.pause.is_some_and(|pause| !pause.is_over())
}

/// Makes the agent warn about a manifest that no release reverts, for as long as the manifest has objects.
pub fn note_hotfix(state_dir: &Path, owner: &OwnerName) -> Result<(), CommandError> {
    let directory = AgentDirectory::of(state_dir);
    let _lock = directory.lock()?;
    let mut state = directory.read_state()?;
    state.hotfixes.insert(owner.clone());
    directory.write_state(&state)
}
