//! `runtime show`.

use serde_json::json;

use super::context;
use crate::cli::args::ShowArgs;
use crate::cli::context::Environment;
use crate::cli::error::CliError;
use crate::cli::output::{Answer, Output};
use crate::cli::render::run as render;
use crate::model::report::Report;
use crate::pipeline::{self, RunError};
use crate::report::{self, View};

pub(super) fn run(args: &ShowArgs, environment: &Environment, output: &Output) -> Result<Answer, CliError> {
    let view = View { palette: output.palette(), details: true };
    let record_resources = |report: &Report| {
        report
            .resources
            .iter()
            .for_each(|resource| output.record("resource", || [("resource", report::resource_record(resource))]));
    };
    if let Some(path) = args.plan() {
        let plan = pipeline::read_plan(path).map_err(|error| match error {
            RunError::Input { source, .. } if source.kind() == std::io::ErrorKind::NotFound => CliError::Usage {
                message: format!("`{}` is neither the id of a run nor a file", path.display()),
                hint: "`runtime history` lists the ids".to_owned(),
            },
            error => error.into(),
        })?;
        record_resources(&plan.report);
        let view = View { details: output.speech().verbosity > 0, ..view };
        return Ok(Answer::data(
            report::render(&plan.report, &view),
            json!({ "run": null, "plan": report::conclusion(&plan.report) }),
        ));
    }
    let request = context::state_request(&args.state, environment)?;
    let Some(found) = pipeline::show(&request, args.run.as_deref())? else {
        return Ok(Answer::remark("no runs are recorded on this node\n".to_owned(), json!({ "run": null })));
    };
    found.report.iter().for_each(record_resources);
    Ok(Answer::data(render::render(&found, &view), render::fields(&found)))
}
