//! `runtime validate`.

use std::path::Path;

use host_access::terminal::line;
use runtime_command::count;
use runtime_command::environment::Environment;
use runtime_command::error::CommandError;
use runtime_command::output::{CommandOutput, CommandResult};
use runtime_controller::ControllerError;
use serde_json::json;

use super::compile;
use crate::cli::args::{CompileOptions, ValidateArgs};
use crate::cli::context;

pub(super) fn run(
    args: &ValidateArgs,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CommandError> {
    context::check_subject(&args.subject)?;
    if context::is_manifest(&args.subject) {
        validate_manifest(&args.subject, &args.options, environment, output)
    } else {
        validate_bundle(&args.subject, &args.options)
    }
}

fn validate_manifest(
    path: &Path,
    options: &CompileOptions,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CommandError> {
    let request =
        context::with_optional_keys(context::validate_request(path, options, environment)?);
    let summary = match runtime_controller::validate(&request, output.download_bar()) {
        Err(verdict @ ControllerError::PartlyValidated) => {
            return Ok(CommandResult::remark(
                format!("`{}` is {verdict}\n", line(&path.display().to_string())),
                json!({ "is_partial": true }),
            ));
        }
        summary => summary?,
    };
    let text = format!(
        "`{}` is valid: {}\n",
        line(&path.display().to_string()),
        compile::contents_summary(&summary)
    ) + &compile::warnings(&summary);
    Ok(CommandResult::remark(text, json!({ "manifest": compile::fields(&summary) })))
}

fn validate_bundle(path: &Path, options: &CompileOptions) -> Result<CommandResult, CommandError> {
    if options.inputs.has_any() || options.target.is_some() {
        return Err(context::unused_inputs(path));
    }
    let (digest, catalog) =
        runtime_controller::inspect_bundle(path).map_err(CommandError::with_bundle(path))?;
    let contents =
        format!("owner `{}`, {}", catalog.owner, count(catalog.resources.len(), "resource"));
    let text = format!("`{}` is a valid bundle: {contents}\n", line(&path.display().to_string()));
    let fields = json!({ "digest": digest, "owner": catalog.owner, "serial": catalog.serial, "resources": catalog.resources.len() });
    Ok(CommandResult::remark(text, json!({ "bundle": fields })))
}

#[cfg(test)]
mod tests {
    use super::*;
    use runtime_command::output::OutputOptions;

    #[test]
    fn bundle_with_variables_is_rejected() {
        let options =
            CompileOptions { target: Some("facts.json".into()), ..CompileOptions::default() };
        let args =
            ValidateArgs { subject: "site.wasm.tar".into(), on: Vec::new(), since: None, options };
        let output = CommandOutput::of_process(OutputOptions::default());
        let error = run(&args, &Environment::default(), &output).unwrap_err();
        assert_eq!(error.exit().code(), 64);
        assert!(error.to_string().contains("site.wasm.tar"), "{error}");
    }
}
