//! `runtime disown`.

use host_access::terminal::line;
use runtime_command::count;
use runtime_command::environment::Environment;
use runtime_command::error::CommandError;
use runtime_command::output::CommandResult;
use runtime_model::catalog::ClaimedObject;
use runtime_node::{DisownRequest, DisownSummary};
use runtime_state::ClaimHolding;
use runtime_state::journal::OpenObligation;
use serde_json::{Value as Json, json};

use super::context;
use crate::cli::args::DisownArgs;
use crate::cli::render::run as render;

pub(super) fn run(
    args: &DisownArgs,
    environment: &Environment,
) -> Result<CommandResult, CommandError> {
    let request = DisownRequest {
        state: context::state_request(&args.state, environment)?,
        owner: args.owner.clone(),
        object: args.object.clone(),
        noop: args.noop,
    };
    Ok(command_result(&request, &runtime_node::disown(&request)?))
}

fn command_result(request: &DisownRequest, summary: &DisownSummary) -> CommandResult {
    let owner = &request.owner;
    let disowned = &summary.disowned;
    let lapsed = |owed: &OpenObligation| json!({ "subscriber": owed.subscriber, "because_of": owed.because_of });
    let data = json!({
        "run": summary.run,
        "owner": owner,
        "noop": request.noop,
        "disowned": disowned.claims,
        "forgotten": disowned.forgotten,
        "lapsed": disowned.lapsed.iter().map(lapsed).collect::<Vec<Json>>(),
    });
    if disowned.is_empty() {
        return CommandResult::remark(no_claims_message(request, &summary.held_by), data);
    }
    let mut lines: Vec<String> = disowned.claims.iter().map(render::claim).collect();
    let would = if request.noop { "would be " } else { "" };
    lines.push(format!(
        "disown: {} of `{owner}` {would}given up",
        count(disowned.claims.len(), "claim")
    ));
    let dropped = if request.noop { "would be dropped" } else { "dropped" };
    match disowned.lapsed.len() {
        0 => {}
        1 => lines.push(format!("  1 pending refresh {dropped}")),
        many => lines.push(format!("  {many} pending refreshes {dropped}")),
    }
    CommandResult::data(lines.join("\n") + "\n", data)
}

/// Returns the message for a disowning without claims. Names the other owners of the object, if
/// there are any.
fn no_claims_message(request: &DisownRequest, held_by: &[ClaimHolding]) -> String {
    let owner = &request.owner;
    let Some(ClaimedObject { domain, key }) = &request.object else {
        return format!("`{owner}` has no claims on this node\n");
    };
    let mut text = format!("`{owner}` has no claim on the {} `{key}`\n", line(domain));
    for holding in held_by {
        text += &format!("  claimed by `{}` of `{}`\n", holding.held.resource, holding.owner);
    }
    text
}
