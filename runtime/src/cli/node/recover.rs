//! `runtime recover`.

use host_access::terminal::{line, paragraph};
use runtime_command::environment::Environment;
use runtime_command::error::CommandError;
use runtime_command::exit::Exit;
use runtime_command::output::CommandResult;
use runtime_model::report::RunMode;
use runtime_node::{Recovery, UnresolvedIntent};
use serde_json::{Value as Json, json};

use super::context;
use crate::cli::args::RecoverArgs;

pub(super) fn run(
    args: &RecoverArgs,
    environment: &Environment,
) -> Result<CommandResult, CommandError> {
    let request =
        context::node_request(args.bundle.as_deref(), &args.node, RunMode::Apply, environment)?;
    let recovery = runtime_node::recover(&request, &args.accept);
    let recovery = match &args.bundle {
        Some(bundle) => recovery.map_err(CommandError::with_bundle(bundle))?,
        None => recovery?,
    };
    Ok(command_result(&recovery))
}

fn command_result(recovery: &Recovery) -> CommandResult {
    let mut lines: Vec<String> =
        recovery.recovered.iter().map(|id| format!("{id}: recovered")).collect();
    for (id, open) in &recovery.unresolved {
        lines.push(format!("{id}: unresolved: {}", line(&open.reason)));
        lines.extend(open.hint.iter().flat_map(|hint| paragraph("  hint:", hint, "    ")));
    }
    lines.push(format!(
        "recover: {} recovered, {} unresolved",
        recovery.recovered.len(),
        recovery.unresolved.len()
    ));
    let unresolved = |(id, open): (_, &UnresolvedIntent)| json!({ "id": id, "reason": open.reason, "hint": open.hint });
    let unresolved: Vec<Json> = recovery.unresolved.iter().map(unresolved).collect();
    let exit = if unresolved.is_empty() { Exit::Done } else { Exit::Unresolved };
    let data = json!({ "recovered": recovery.recovered, "unresolved": unresolved });
    CommandResult { exit, ..CommandResult::data(lines.join("\n") + "\n", data) }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn unresolved_changes_have_hints() {
        let open = UnresolvedIntent {
            reason: "it cannot\u{1b} say".to_owned(),
            hint: Some("look at it".to_owned()),
            has_leftover: false,
        };
        let unresolved = BTreeMap::from([("file.b".parse().unwrap(), open)]);
        let left =
            command_result(&Recovery { recovered: vec!["file.a".parse().unwrap()], unresolved });
        insta::assert_snapshot!(left.text, @r#"
        file.a: recovered
        file.b: unresolved: it cannot\u{1b} say
          hint: look at it
        recover: 1 recovered, 1 unresolved
        "#);
        assert_eq!(left.exit, Exit::Unresolved);
        let none = command_result(&Recovery { recovered: Vec::new(), unresolved: BTreeMap::new() });
        assert_eq!(
            (none.text.as_str(), none.exit),
            ("recover: 0 recovered, 0 unresolved\n", Exit::Done)
        );
    }
}
