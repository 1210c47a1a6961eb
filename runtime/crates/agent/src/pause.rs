//! A person stops the agent for a time, so that it does not revert a change by hand.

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
    let mut remark = match pause.is_over() {
        true => "the pause is over, so the next run of the agent repairs this node\n".to_owned(),
        false => format!("the agent {}\n", pause.message()),
    };
    if let Some(member) = Member::open(&directory.fleet())? {
        member.queue_pause(pause.clone())?;
        remark.extend(crate::fleet::send_reports(&member));
    }
    Ok(CommandResult::remark(remark, json!({ "pause": pause })))
}

/// Returns true if an agent that has run within two days keeps this manifest at its release.
pub fn will_revert(state_dir: &Path, owner: &OwnerName) -> bool {
    let state = AgentDirectory::of(state_dir).read_state().unwrap_or_default();
    let repaired = state.manifests.iter().filter(|it| it.is_assigned && it.current.is_some());
    state.pause.as_ref().is_none_or(Pause::is_over)
        && state.last_pass.as_ref().is_some_and(|it| it.ended > unix_time() - 2 * 86_400)
        && repaired.filter_map(|it| it.last_run.as_ref()).any(|run| run.owner == *owner)
}

/// Leaves a warning if a person has applied another manifest during a pause, since no release reverts that manifest.
pub fn note_hotfix(state_dir: &Path, owner: &OwnerName) -> Result<(), CommandError> {
    let directory = AgentDirectory::of(state_dir);
    let state = directory.read_state().unwrap_or_default();
    let is_of_agent =
        state.manifests.iter().filter_map(|it| it.last_run.as_ref()).any(|run| run.owner == *owner);
    if is_of_agent || state.pause.as_ref().is_none_or(Pause::is_over) {
        return Ok(());
    }
    let _lock = directory.lock()?;
    let mut state = directory.read_state()?;
    state.leftovers.insert(format!(
        "during a pause, somebody has applied the manifest `{owner}`; undo it if it must go, and run `runtime agent run --again`"
    ));
    directory.write_state(&state)
}
