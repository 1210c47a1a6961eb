//! Applies a bundle twice to a throwaway copy of the node, and reports what happened.
//!
//! The copy guards against accidents. Its programs run only inside it, its output has limits, and nothing follows its
//! links.
#![cfg(target_os = "linux")]
#![allow(
    clippy::disallowed_methods,
    reason = "reads the node to imitate it, and changes only its copy"
)]

mod copy;
pub mod image;
pub mod imitate;
pub mod laws;
mod node_files;
mod ports;
mod processes;
mod relay;
pub mod repositories;
pub mod role_test;
mod run_directory;
mod secrecy;
mod space;
mod survey;
pub mod written;

use runtime_bundle::Bundle;
use runtime_command::error::CommandError;
use runtime_command::output::CommandOutput;
use runtime_command::progress::RunProgress;
use runtime_command::set_flags;
use runtime_model::rehearsal::{Finding, FindingKind};
use runtime_model::report::{Note, Outcome, Report, Severity};
use runtime_node::NodeRequest;

pub use self::copy::{CommandEnd, CopyOptions, CopyRequest, NodeCopy, report_of};
use self::secrecy::Secrecy;
use self::survey::Survey;

/// Returns the report of the first apply, with the findings. They name all written files with `lists_files`.
pub fn rehearse(
    copy: &NodeCopy,
    bundle: &Bundle,
    request: &NodeRequest,
    lists_files: bool,
    output: &CommandOutput,
) -> Result<Report, CommandError> {
    let catalog = bundle.catalog().map_err(runtime_node::NodeError::from)?;
    let secrecy =
        Secrecy::of(copy, bundle, &catalog, &request.secrets_dir, request.revealed.is_some())?;
    repositories::open(copy)?;
    let mut arguments = run_arguments(request);
    let progress = |name| RunProgress::new(output, name).without_records();
    let settled = if copy.is_of_node {
        imitate::settled_on_node(&catalog, request, &progress("plan"))?
    } else {
        Default::default()
    };
    let mut notes = imitate::prepare(copy, &catalog, settled)?;
    let before = Survey::of(copy)?;
    let mut report = copy.converge("apply", &arguments, bundle, &progress("rehearse"))?;
    report.run = None;
    report.rehearsal = Some(Vec::new());
    let mut findings = Vec::new();
    if report.is_good_rehearsal() {
        arguments.extend(set_flags([("--full", !request.walk.full)]));
        findings = unsettled(&copy.converge("apply", &arguments, bundle, &progress("again"))?);
    }
    let after = Survey::of(copy)?;
    findings.extend(after.changes_since(&before, copy, &catalog, &secrecy, lists_files));
    // Even a run without changes writes its state, which may lie in a bind mount.
    findings
        .retain(|finding| finding.kind != FindingKind::SharedFile || report.summary().changed > 0);
    notes.extend(copy.relay.note(&secrecy));
    let texts = findings.iter().flat_map(|finding| [&finding.subject, &finding.message]);
    notes.extend(secrecy::note_on_withheld(texts.chain(notes.iter().map(|note| &note.message))));
    if report.needs_reboot {
        notes.push(note(Severity::Info, "the reboot is not rehearsed".to_owned(), None));
    }
    if copy.is_of_node && report.summary().failed + report.summary().changed > 0 {
        notes.extend(imitate::note_on_stopped_units(copy));
        notes.extend(space::note_on_low_space(&after.written_since(&before), copy));
    }
    let texts =
        findings.iter_mut().flat_map(|finding| [&mut finding.subject, &mut finding.message]);
    texts
        .chain(notes.iter_mut().map(|note| &mut note.message))
        .for_each(|message| secrecy.secrets.mask(message));
    request.revealed.iter().for_each(|revealed| output.remark(&revealed.take()));
    report.rehearsal = Some(findings);
    report.notes.splice(..0, notes);
    Ok(report)
}

/// Returns the options of `request` that the plans and applies of a rehearsal share.
fn run_arguments(request: &NodeRequest) -> Vec<String> {
    let flags = set_flags([
        // A copy may try what an undo has rolled back.
        ("--again", true),
        ("--allow-older", request.waivers.allow_older),
        ("--allow-removals", request.waivers.allow_removals),
        ("--full", request.walk.full),
        ("--reveal", request.revealed.is_some()),
        ("--policy=none", request.waivers.without_policy),
    ]);
    let only = request.walk.selection.only.iter().map(|selector| format!("--only={selector}"));
    let skip = request.walk.selection.skip.iter().map(|selector| format!("--skip={selector}"));
    let commits = request.provenance.contained_commits.iter().map(|id| format!("--contains={id}"));
    flags
        .chain(commits)
        .chain(only)
        .chain(skip)
        .chain(request.provenance.origin.map(|origin| format!("--origin={origin}")))
        .chain([format!("--set=parallelism={}", request.walk.parallelism)])
        .collect()
}

/// Returns the resources that a second apply has not left alone.
pub fn unsettled(second: &Report) -> Vec<Finding> {
    let findings = second.resources.iter().filter_map(|resource| {
        let names: Vec<_> =
            resource.changes.iter().map(|change| format!("`{}`", change.attribute)).collect();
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
    Note { kind: None, severity, message, hint: hint.map(str::to_owned) }
}
