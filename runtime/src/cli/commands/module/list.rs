//! `runtime module list`.

use host_access::terminal::line;
use runtime_command::environment::Environment;
use runtime_command::error::CommandError;
use runtime_command::output::CommandResult;
use serde_json::json;

use crate::builtins;
use crate::cli::render::table;

pub(in crate::cli) fn run(environment: &Environment) -> Result<CommandResult, CommandError> {
    let mut rows = Vec::new();
    let mut modules = Vec::new();
    let all = runtime_controller::describe_builtins(builtins::ALL, environment.cache())?;
    for (builtin, (digest, described)) in builtins::ALL.iter().zip(all) {
        let description = described.into_type();
        rows.push(vec![builtin.name.to_owned(), line(&description.summary)]);
        modules.push(json!({
            "name": builtin.name,
            "summary": description.summary,
            "schema_version": description.schema_version,
            "digest": digest,
        }));
    }
    let text: String = table(&rows, "").iter().map(|row| format!("{row}\n")).collect();
    Ok(CommandResult::data(text, json!({ "modules": modules })))
}
