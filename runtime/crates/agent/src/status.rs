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
    let mut lines =
        Vec::from_iter(state.pause.iter().map(|it| format!("the agent {}", it.message())));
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
                last.errors.iter().flat_map(|it| host_access::terminal::paragraph(" ", it, "    ")),
            );
        }
    }
    lines.extend(
        state
            .accepted
            .iter()
            .map(|(_, it)| format!("accepted: {}, valid until {}", it.title(), it.expiry())),
    );
    lines.extend(
        state
            .warnings_about_hotfixes()
            .map(|it| format!("warning: {}", host_access::terminal::line(&it))),
    );
    let accepted = state.accepted.as_ref().map(|(_, it)| it.release());
    if accepted.is_some() && accepted != state.taken_release() {
        lines.push("  its rollout has not reached this node".to_owned());
    }
    for ManifestState { name, wanted, current, last_run, is_assigned, is_current_undone, .. } in
        &state.manifests
    {
        let current_title = current.as_ref().map_or("nothing yet".to_owned(), |it| it.title());
        lines.push(match (is_assigned, is_current_undone) {
            (false, _) => format!("{name}: no longer assigned"),
            (_, true) => format!("{name}: {current_title} was rolled back by hand"),
            _ => format!("{name}: keeps to {current_title}"),
        });
        lines.extend(
            current
                .as_ref()
                .is_none_or(|it| !it.has_same_content(wanted))
                .then(|| format!("  not applied: {}", wanted.title())),
        );
        lines.extend(
            last_run.iter().map(|it| format!("  last run: {}, {}", time(it.ended), it.summary)),
        );
    }
    Ok(CommandResult::data(lines.join("\n") + "\n", json!({ "state": state })))
}
