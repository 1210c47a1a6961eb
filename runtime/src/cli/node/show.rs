//! `runtime show`.

use std::io::ErrorKind;

use runtime_command::environment::Environment;
use runtime_command::error::{CommandError, usage};
use runtime_command::markdown;
use runtime_command::output::{CommandOutput, CommandResult};
use runtime_model::report::Report;
use runtime_node::NodeError;
use serde_json::json;

use super::context;
use crate::cli::args::ShowArgs;
use crate::cli::render::run as render;

pub(super) fn run(
    args: &ShowArgs,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CommandError> {
    let report_style = output.report_style();
    let record_resources = |report: &Report| {
        report.resources.iter().for_each(|resource| output.record_resource(resource));
    };
    if let Some(path) = args.plan() {
        let plan = runtime_node::read_plan(path).map_err(|error| match error {
            NodeError::ReadPlan { source, .. } if source.kind() == ErrorKind::NotFound => usage(
                format!("`{}` is neither the id of a run nor a file", path.display()),
                "`runtime history` lists the ids",
            ),
            error => error.into(),
        })?;
        record_resources(&plan.report);
        return Ok(CommandResult::data(
            if args.markdown {
                markdown::of_report(&plan.report, report_style.details)
            } else {
                runtime_report::render(&plan.report, &report_style)
            },
            json!({ "run": null, "plan": runtime_report::conclusion(&plan.report) }),
        ));
    }
    let request = context::state_request(&args.state, environment)?;
    let Some(found) = runtime_node::show(&request, args.run.as_deref())? else {
        return Ok(CommandResult::remark(
            "no runs are recorded on this node\n".to_owned(),
            json!({ "run": null }),
        ));
    };
    found.report.iter().for_each(record_resources);
    Ok(CommandResult::data(render::render(&found, &report_style), render::fields(&found)))
}
