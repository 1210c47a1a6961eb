//! `runtime why`.

use host_access::terminal::line;
use runtime_command::environment::Environment;
use runtime_command::error::CommandError;
use runtime_command::output::{CommandOutput, CommandResult};
use runtime_node::ManagedObject;
use runtime_report::ReportStyle;
use serde_json::{Value as Json, json};

use super::context;
use crate::cli::args::WhyArgs;

pub(super) fn run(
    args: &WhyArgs,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CommandError> {
    let found =
        runtime_node::why(&context::state_request(&args.state, environment)?, &args.object)?;
    let data = json!({ "managed": found.iter().map(fields).collect::<Vec<_>>() });
    if found.is_empty() {
        return Ok(CommandResult::remark(
            format!("no manifest manages `{}` on this node\n", line(&args.object)),
            data,
        ));
    }
    let report_style = ReportStyle { details: false, ..output.report_style() };
    let parts: Vec<String> = found.iter().map(|managed| text(managed, &report_style)).collect();
    Ok(CommandResult::data(parts.join("\n"), data))
}

fn text(managed: &ManagedObject, report_style: &ReportStyle) -> String {
    let ManagedObject { object, owner, resource, source, changed } = managed;
    let location = source.as_ref().map(|source| format!(", {}", line(source))).unwrap_or_default();
    let head = format!(
        "{} {}: `{resource}` of the manifest `{owner}`{location}\n",
        line(&object.domain),
        object.key
    );
    match changed {
        None => head + "no recorded run has changed it\n",
        Some(report) => {
            let run =
                report.run.as_ref().map(|run| run.as_str()[..12].to_owned()).unwrap_or_default();
            format!(
                "{head}last changed by run {run} at {}:\n{}",
                report.ended,
                runtime_report::body(report, report_style)
            )
        }
    }
}

fn fields(managed: &ManagedObject) -> Json {
    let ManagedObject { object, owner, resource, source, changed } = managed;
    let run = changed.as_ref().and_then(|report| report.run.clone());
    let change = changed
        .iter()
        .flat_map(|report| &report.resources)
        .map(runtime_report::resource_record)
        .next();
    json!({ "object": object, "owner": owner, "resource": resource, "source": source, "run": run, "change": change })
}
