//! `runtime rehearse`: applies a bundle twice to a throwaway copy of the node, and reports what happened.
//!
//! The copy guards against accidents. Its programs run only inside it, its output has limits, and nothing follows its
//! links.
#![allow(
    clippy::disallowed_methods,
    reason = "reads the node to imitate it, and changes only its copy"
)]

mod copy;
mod image;
mod imitate;
mod likeness;
pub(in crate::cli) mod module_try;
mod node_files;
mod ports;
mod processes;
mod relay;
mod repositories;
pub(in crate::cli) mod role_test;
mod run_directory;
mod secrecy;
mod space;
mod survey;
mod written;

use runtime_bundle::Bundle;
use runtime_model::rehearsal::{Finding, FindingKind};
use runtime_model::report::{Note, Outcome, Report, RunMode, Severity};
use runtime_node::NodeRequest;
use runtime_report::ReportStyle;

use self::copy::{CopyRequest, NodeCopy, WITHOUT_SERVERS};
use self::likeness::PlanComparison;
use self::secrecy::Secrecy;
use self::survey::Survey;
use super::apply;
use super::progress::RunProgress;
use crate::cli::args::{RehearsalOptions, RehearseArgs, set_flags};
use crate::cli::context::{Environment, is_manifest};
use crate::cli::error::CliError;
use crate::cli::exit::Exit;
use crate::cli::output::{CommandOutput, CommandResult};

pub(super) fn run(
    args: &RehearseArgs,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CliError> {
    let mut request = apply::request(&args.run, RunMode::Apply, environment, output)?;
    let (copy, bundle) = match &args.image {
        None => copy_node(&request, &args.options, environment),
        Some(image) => {
            // The secrets and the state of this machine are not those of the image.
            request.secrets_dir = args.run.secrets_dir.clone().unwrap_or_default();
            let image = Some(image::directory(image, environment)?);
            let copy = NodeCopy::start(&CopyRequest {
                image,
                ..CopyRequest::of(&request, &args.options.machine, environment)?
            })?;
            if is_manifest(&args.run.subject) {
                request.manifest = Some(copy.manifest_compiler(&args.run, environment, output)?);
            }
            request.open_bundle().map(|bundle| (copy, bundle)).map_err(CliError::from)
        }
    }
    .map_err(CliError::with_bundle(&args.run.subject))?;
    let report = rehearse(&copy, &bundle, &request, &args.options, output)?;
    let mut answer = answer(&report, args.run.detailed_exitcode, output);
    if args.shell {
        output.text(&std::mem::take(&mut answer.text));
        output.remark("this shell runs in the copy, which goes when you leave it\n");
        copy.shell(environment)?;
    }
    Ok(answer)
}

/// Rehearses for `apply --rehearse`, and limits `request` to the rehearsed changes. Returns the answer of a
/// rehearsal that has failed.
pub(super) fn before_apply(
    request: &mut NodeRequest,
    options: &RehearsalOptions,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<Option<CommandResult>, CliError> {
    let (copy, bundle) = copy_node(request, options, environment)?;
    let report = rehearse(&copy, &bundle, request, options, output)?;
    if report.is_good_rehearsal() {
        output.text(&(render(&report, output) + "\n"));
        request.rehearsed_changes = Some(report.rehearsed_changes().into());
        return Ok(None);
    }
    let remark = "nothing was applied, because the rehearsal has failed\n".to_owned();
    Ok(Some(CommandResult { remark, ..answer(&report, false, output) }))
}

fn copy_node(
    request: &NodeRequest,
    options: &RehearsalOptions,
    environment: &Environment,
) -> Result<(NodeCopy, Bundle), CliError> {
    let copy_request = CopyRequest::of(request, &options.machine, environment)?;
    let bundle = request.open_bundle()?;
    // This also fails while another run changes the node.
    request.check_policy()?;
    Ok((NodeCopy::start(&copy_request)?, bundle))
}

/// Returns the report of the first apply, with the findings.
fn rehearse(
    copy: &NodeCopy,
    bundle: &Bundle,
    request: &NodeRequest,
    options: &RehearsalOptions,
    output: &CommandOutput,
) -> Result<Report, CliError> {
    let catalog = bundle.catalog().map_err(runtime_node::NodeError::from)?;
    let secrecy =
        Secrecy::of(copy, bundle, &catalog, &request.secrets_dir, request.revealed.is_some())?;
    repositories::open(copy)?;
    let mut arguments = run_arguments(request);
    let progress = |name| RunProgress::new(output, name).without_records();
    let node_plan = copy.is_of_node.then(|| copy.plan_on_node(&arguments, bundle)).transpose()?;
    let mut notes = imitate::prepare(copy, &catalog, node_plan.as_ref(), &options.machine.start)?;
    let comparison = node_plan.map(|node_plan| {
        let arguments = [&arguments[..], &[WITHOUT_SERVERS.to_owned()]].concat();
        let copy_plan = copy.converge("plan", &arguments, bundle, &progress("plan"));
        copy_plan.map(|copy_plan| PlanComparison::of(&node_plan, &copy_plan, &catalog, copy))
    });
    let comparison = comparison.transpose()?;
    let before = Survey::of(copy)?;
    let mut report = copy.converge("apply", &arguments, bundle, &progress("rehearse"))?;
    report.run = None;
    report.rehearsal = Some(Vec::new());
    let mut findings = Vec::new();
    if report.is_good_rehearsal() {
        arguments.extend(set_flags([("--full", !request.full)]));
        findings = unsettled(&copy.converge("apply", &arguments, bundle, &progress("again"))?);
    }
    if let Some(comparison) = &comparison {
        notes.extend(comparison.correct(&mut report));
    }
    let after = Survey::of(copy)?;
    findings.extend(after.changes_since(&before, copy, &catalog, &secrecy, options.files));
    // Even a run without changes writes its state, which may lie in a bind mount.
    findings.retain(|it| it.kind != FindingKind::SharedFile || report.summary().changed > 0);
    if let Some(comparison) = &comparison {
        let has_shared_file = findings.iter().any(|it| it.kind == FindingKind::SharedFile);
        comparison.mark_idle_in_copy(&mut report, has_shared_file);
    }
    notes.extend(copy.relay.note(&secrecy));
    let texts = findings.iter().flat_map(|it| [&it.subject, &it.message]);
    notes.extend(secrecy::note_on_withheld(texts.chain(notes.iter().map(|it| &it.message))));
    if report.needs_reboot {
        notes.push(note(Severity::Info, "the reboot is not rehearsed".to_owned(), None));
    }
    if copy.is_of_node && report.summary().failed + report.summary().changed > 0 {
        notes.extend(imitate::note_on_stopped_units(copy));
        notes.extend(space::note_on_low_space(&after.written_since(&before), copy));
    }
    let texts = findings.iter_mut().flat_map(|it| [&mut it.subject, &mut it.message]);
    texts.chain(notes.iter_mut().map(|it| &mut it.message)).for_each(|it| secrecy.secrets.mask(it));
    request.revealed.iter().for_each(|revealed| output.remark(&revealed.take()));
    report.rehearsal = Some(findings);
    report.notes.splice(..0, notes);
    Ok(report)
}

/// Returns the options of `request` that the plans and applies of a rehearsal share.
fn run_arguments(request: &NodeRequest) -> Vec<String> {
    let flags = set_flags([
        ("--again", request.again),
        ("--allow-older", request.allow_older),
        ("--allow-removals", request.allow_removals),
        ("--full", request.full),
        ("--reveal", request.revealed.is_some()),
        ("--without-policy", request.without_policy),
    ]);
    let only = request.selection.only.iter().map(|it| format!("--only={it}"));
    let skip = request.selection.skip.iter().map(|it| format!("--skip={it}"));
    flags
        .chain(only)
        .chain(skip)
        .chain([format!("--parallelism={}", request.parallelism)])
        .collect()
}

/// Returns the resources that a second apply has not left alone.
fn unsettled(second: &Report) -> Vec<Finding> {
    let findings = second.resources.iter().filter_map(|resource| {
        let names = Vec::from_iter(resource.changes.iter().map(|it| format!("`{}`", it.attribute)));
        let message = match resource.outcome {
            Outcome::Changed if names.is_empty() => {
                "never settles: a second apply changes it again".to_owned()
            }
            Outcome::Changed => {
                format!("never settles: a second apply changes {} again", names.join(", "))
            }
            Outcome::Failed | Outcome::Refused | Outcome::Unresolved => {
                format!("fails in a second apply: {}", runtime_report::describe_failure(resource))
            }
            _ => return None,
        };
        Some(Finding { kind: FindingKind::Unsettled, subject: resource.id.to_string(), message })
    });
    findings.collect()
}

fn note(severity: Severity, message: String, hint: Option<&str>) -> Note {
    Note { severity, message, hint: hint.map(str::to_owned) }
}

fn render(report: &Report, output: &CommandOutput) -> String {
    let style = ReportStyle { palette: output.palette(), details: output.options().verbosity > 0 };
    runtime_report::render(report, &style)
}

fn answer(report: &Report, detailed_exitcode: bool, output: &CommandOutput) -> CommandResult {
    for resource in &report.resources {
        output.record("resource", || [("resource", runtime_report::resource_record(resource))]);
    }
    CommandResult {
        exit: Exit::of_report(report, detailed_exitcode),
        ..CommandResult::data(render(report, output), runtime_report::conclusion(report))
    }
}
