//! Describes the state of the agent for a person.

use std::path::Path;

use runtime_command::error::CommandError;
use runtime_command::exit::Exit;
use runtime_command::output::CommandResult;
use serde_json::json;

use crate::state::{AgentDirectory, ManifestState};

/// Returns the last run, the accepted release and each manifest of the node with this state directory.
pub fn status(state_dir: &Path) -> Result<CommandResult, CommandError> {
    let state = AgentDirectory::of(state_dir).read_state()?;
    let time = |seconds: i64| {
        runtime_node::unix_ms_to_rfc3339(seconds.saturating_mul(1000))
            .unwrap_or_default()
            .replace(".000", "")
    };
    let mut lines: Vec<_> =
        state.pause.iter().map(|pause| format!("the agent {}", pause.message())).collect();
    match &state.last_agent_run {
        None => lines.push("the agent has not finished a run".to_owned()),
        Some(last) => {
            let exit = Exit::of_code(Some(last.exit.into()));
            lines.push(format!(
                "last run of the agent: {}, exit code {} ({})",
                time(last.ended),
                last.exit,
                exit.as_str()
            ));
            lines.extend(
                last.errors
                    .iter()
                    .flat_map(|error| host_access::terminal::paragraph(" ", error, "    ")),
            );
        }
    }
    lines.extend(state.accepted.iter().map(|(_, assignment)| {
        format!("accepted: {}, valid until {}", assignment.title(), assignment.expiry())
    }));
    lines.extend(
        state
            .warnings_about_hotfixes()
            .map(|warning| format!("warning: {}", host_access::terminal::line(&warning))),
    );
    let accepted = state.accepted.as_ref().map(|(_, assignment)| assignment.release());
    if accepted.is_some() && accepted != state.taken_release() {
        lines.push("  its rollout has not reached this node".to_owned());
    }
    for ManifestState { name, wanted, current, last_run, is_assigned, is_current_undone, .. } in
        &state.manifests
    {
        let current_title =
            current.as_ref().map_or("nothing yet".to_owned(), |current| current.title());
        lines.push(match (is_assigned, is_current_undone) {
            (false, _) => format!("{name}: no longer assigned"),
            (_, true) => format!("{name}: {current_title} was rolled back by hand"),
            _ => format!("{name}: keeps to {current_title}"),
        });
        lines.extend(
            current
                .as_ref()
                .is_none_or(|current| !current.has_same_content(wanted))
                .then(|| format!("  not applied: {}", wanted.title())),
        );
        lines.extend(
            last_run.iter().map(|run| format!("  last run: {}, {}", time(run.ended), run.summary)),
        );
    }
    Ok(CommandResult::data(lines.join("\n") + "\n", json!({ "state": state })))
}
