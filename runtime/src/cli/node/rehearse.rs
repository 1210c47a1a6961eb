//! `runtime rehearse`, and `apply --rehearse`.

use std::sync::Arc;

use runtime_bundle::Bundle;
use runtime_command::environment::Environment;
use runtime_command::error::CommandError;
use runtime_command::exit::Exit;
use runtime_command::manifest::LocalManifest;
use runtime_command::output::{CommandOutput, CommandResult};
use runtime_controller::{CompileRequest, TargetFacts};
use runtime_model::report::{Report, RunMode};
use runtime_node::NodeRequest;
use runtime_rehearsal::{CopyOptions, CopyRequest, NodeCopy, image, rehearse};

use super::apply;
use crate::cli::args::{MachineOptions, RehearsalOptions, RehearseArgs};
use crate::cli::context::{self, is_manifest};

impl From<&MachineOptions> for CopyOptions {
    fn from(options: &MachineOptions) -> Self {
        Self { start: options.start.clone(), network: options.network, memory: options.memory }
    }
}

pub(super) fn run(
    args: &RehearseArgs,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CommandError> {
    let mut request = apply::request(&args.run, RunMode::Apply, environment, output)?;
    let options = args.options.with(&environment.settings);
    let (copy, bundle) = match &args.image {
        None => copy_node(&request, &options, environment),
        Some(image) => {
            // The secrets and the state of this machine are not those of the image.
            request.secrets_dir = args.run.secrets_dir.clone().unwrap_or_default();
            let image = Some(image::directory(image, environment)?);
            let copy = NodeCopy::start(&CopyRequest {
                image,
                ..CopyRequest::of(&request, (&options.machine).into(), environment)?
            })?;
            if is_manifest(&args.run.subject) {
                let facts = TargetFacts::Given(copy.facts()?);
                let compile = CompileRequest {
                    facts,
                    ..context::run_inputs_request(&args.run, environment)?
                };
                request.manifest = Some(Arc::new(LocalManifest::new(compile, output.options())));
            }
            request.open_bundle().map(|bundle| (copy, bundle)).map_err(CommandError::from)
        }
    }
    .map_err(CommandError::with_bundle(&args.run.subject))?;
    let report = rehearse(&copy, &bundle, &request, args.options.files, output)?;
    let mut answer = answer(&report, args.run.detailed_exitcode, output);
    if args.shell {
        output.text(&std::mem::take(&mut answer.text));
        output.remark("this shell runs in the copy, which is deleted when you leave it\n");
        copy.shell(environment)?;
    }
    Ok(answer)
}

/// Rehearses for `apply --rehearse`. Returns the answer of a rehearsal that has failed.
pub(super) fn before_apply(
    request: &NodeRequest,
    options: &RehearsalOptions,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<Option<CommandResult>, CommandError> {
    let (copy, bundle) = copy_node(request, options, environment)?;
    let report = rehearse(&copy, &bundle, request, options.files, output)?;
    if report.is_good_rehearsal() {
        output.text(&(render(&report, output) + "\n"));
        return Ok(None);
    }
    let remark = "nothing was applied, because the rehearsal has failed\n".to_owned();
    Ok(Some(CommandResult { remark, ..answer(&report, false, output) }))
}

fn copy_node(
    request: &NodeRequest,
    options: &RehearsalOptions,
    environment: &Environment,
) -> Result<(NodeCopy, Bundle), CommandError> {
    let copy_request = CopyRequest::of(request, (&options.machine).into(), environment)?;
    let bundle = request.open_bundle()?;
    // This also fails while another run changes the node.
    request.check_policy()?;
    Ok((NodeCopy::start(&copy_request)?, bundle))
}

fn render(report: &Report, output: &CommandOutput) -> String {
    runtime_report::render(report, &output.report_style())
}

fn answer(report: &Report, detailed_exitcode: bool, output: &CommandOutput) -> CommandResult {
    for resource in &report.resources {
        output.record_resource(resource);
    }
    CommandResult {
        exit: Exit::of_report(report, detailed_exitcode),
        ..CommandResult::data(render(report, output), runtime_report::conclusion(report))
    }
}
