//! `runtime accept`.

use std::path::Path;

use host_access::terminal::line;
use runtime_command::environment::Environment;
use runtime_command::error::{CommandError, usage};
use runtime_command::files;
use runtime_command::output::{CommandOutput, CommandResult};
use runtime_language::edit::{EditError, set_attribute};
use runtime_model::report::{Action, Outcome, RunMode};
use runtime_node::ObservedResource;
use serde_json::json;
use similar::TextDiff;

use super::apply;
use crate::cli::args::{AcceptArgs, RunArgs};

pub(super) fn run(
    args: &AcceptArgs,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CommandError> {
    let AcceptArgs { manifest, resource, write, inputs, node } = args;
    let run = RunArgs {
        subject: manifest.clone(),
        inputs: inputs.clone(),
        node: node.clone(),
        ..RunArgs::default()
    };
    let request = apply::request(&run, RunMode::Noop, environment, output)?;
    let Some(observed) = runtime_node::observe(&request, resource)? else {
        return Err(usage(
            format!("the manifest has no resource `{resource}`"),
            "`runtime plan -v` lists all resources",
        ));
    };
    if observed.outcome == Outcome::Unchanged {
        return Ok(CommandResult::remark(
            format!("`{resource}` is as declared\n"),
            json!({ "diff": null, "written": false }),
        ));
    }
    let before = files::read_manifest(manifest)?;
    let after = edited_manifest(args, &before, &observed)?;
    let name = line(&manifest.display().to_string());
    let diff =
        TextDiff::from_lines(&before, &after).unified_diff().header(&name, &name).to_string();
    let hint = if *write { "" } else { "\nto change the manifest, add `--write`\n" };
    if *write {
        files::replace(manifest, &after)?;
    }
    let data = json!({ "diff": diff, "written": write });
    Ok(CommandResult { remark: hint.to_owned(), ..CommandResult::data(diff, data) })
}

/// Returns the text of the manifest with the values of the node.
fn edited_manifest(
    args: &AcceptArgs,
    text: &str,
    observed: &ObservedResource,
) -> Result<String, CommandError> {
    let AcceptArgs { manifest, resource, .. } = args;
    if observed.outcome != Outcome::WouldChange {
        return Err(usage(
            format!("`{resource}` cannot be compared with the node"),
            "`runtime plan` shows the reason",
        ));
    }
    if observed.action != Action::Update {
        let message = format!("the object of `{resource}` is missing, or of another kind");
        return Err(usage(
            message,
            "remove the resource from the manifest, or declare `ensure = \"absent\"`",
        ));
    }
    let set =
        |text: String, (name, value): &(String, _)| set_attribute(&text, resource, name, value);
    observed
        .values
        .iter()
        .try_fold(text.to_owned(), set)
        .map_err(|error| usage(error.to_string(), hint(manifest, &error)))
}

fn hint(manifest: &Path, error: &EditError) -> String {
    match error {
        EditError::Expression { line: number, .. } | EditError::NotSet { line: number, .. } => {
            format!("edit {}:{number}", line(&manifest.display().to_string()))
        }
        EditError::NoBlock(_) => "edit the block that declares it, or its `for_each`".to_owned(),
        EditError::NoValue { .. } => "`runtime plan` shows the difference".to_owned(),
    }
}
