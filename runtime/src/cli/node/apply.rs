//! `runtime apply`.

use std::sync::Arc;
use std::time::{Duration, Instant};

use host_base::container;
use runtime_command::environment::Environment;
use runtime_command::error::{CommandError, usage};
use runtime_command::exit::Exit;
use runtime_command::live::LiveResults;
use runtime_command::manifest::LocalManifest;
use runtime_command::output::{CommandOutput, CommandResult};
use runtime_command::progress::RunProgress;
use runtime_command::signals::Interruptions;
use runtime_command::{files, markdown, question};
use runtime_controller::HostsFile;
use runtime_model::confirm::ConfirmMode;
use runtime_model::error::ErrorKind;
use runtime_model::report::{Note, RunMode};
use runtime_node::{NodeError, NodeRequest};
use runtime_report::ReportStyle;

use super::{context, rehearse};
use crate::cli::args::{ApplyArgs, RehearsalOptions, RunArgs};
use crate::cli::commands::module::build;
use crate::cli::context::{is_manifest, unused_inputs};

/// Directory of the manifest that `runtime-apply.timer` applies. That manifest is always for this computer.
pub(super) const TIMER_DIRECTORY: &str = "/etc/runtime";

const LOCK_RETRY_INTERVAL: Duration = Duration::from_millis(500);

pub(super) fn run(
    args: &ApplyArgs,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CommandError> {
    let mode = if args.health_only { RunMode::Noop } else { RunMode::Apply };
    check_target(args, environment)?;
    let scratch = image_scratch(args, environment)?;
    let environment = &Environment {
        cache_dir: scratch
            .as_ref()
            .map(|scratch| scratch.path().join("cache"))
            .or_else(|| environment.cache_dir.clone()),
        ..environment.clone()
    };
    let mut request = request(&args.run, mode, environment, output)?;
    request.state_dir =
        scratch.as_ref().map_or(request.state_dir, |scratch| scratch.path().join("state"));
    request.walk.health_only = args.health_only;
    request.walk.checks_other_manifests = args.after_reboot;
    request.builds_image = args.build_image;
    request.approved = args.plan.as_deref().map(runtime_node::read_plan).transpose()?;
    if let Some(plan) = &request.approved {
        request.walk.selection = plan.report.selection.clone();
        output.note_approval();
    }
    let settings = &environment.settings;
    if mode == RunMode::Apply {
        request.walk.fail_fast = settings.fail_fast;
        request.rollback.undo_on_failure = args.undo_on_failure || settings.undo_on_failure;
        // Nothing would confirm the run of a timer, so the setting `confirm` is only for `--on`.
        request.rollback.confirm = args.confirm.unwrap_or(request.rollback.confirm);
    }
    if args.rehearse {
        let failed = rehearse::before_apply(
            &request,
            &RehearsalOptions::default().with(settings),
            environment,
            output,
        );
        if let Some(answer) = failed.map_err(CommandError::with_bundle(&args.run.subject))? {
            return Ok(answer);
        }
    }
    let asks = mode == RunMode::Apply
        && !args.yes
        && args.plan.is_none()
        && question::can_ask(environment, output);
    // The rollback must be armed before the first change, and only a plan knows if the run needs it. A controller has planned.
    let may_need_rollback = request.rollback.confirm == ConfirmMode::Auto
        && args.run.author.is_none()
        && args.run.node.state.root.is_none();
    if asks || may_need_rollback {
        // If the plan fails, the apply reports why, or recovers first.
        let plan = runtime_node::apply(
            &NodeRequest { mode: RunMode::Noop, ..request.clone() },
            &RunProgress::new(output, "plan").without_records(),
            None,
        );
        if let Err(error @ NodeError::Compile(_)) = plan {
            return Err(error.into());
        }
        if may_need_rollback && plan.as_ref().is_ok_and(|plan| plan.may_end_login) {
            request.rollback.confirm = ConfirmMode::Within(ConfirmMode::AUTO_TIME);
        }
        if asks && let Some(plan) = plan.ok().filter(question::destroys) {
            let view = ReportStyle { details: false, ..output.report_style() };
            question::ask(
                &runtime_report::render(&plan, &view),
                "This deletes or replaces something. Apply it?",
            )?;
            output.note_approval();
        }
    }
    report(&args.run, &request, "apply", false, environment, output)
}

/// Fails if the operator may not mean this computer, or has not said whether a container becomes an image.
#[expect(clippy::disallowed_methods, reason = "looks for the program's own state")]
fn check_target(args: &ApplyArgs, environment: &Environment) -> Result<(), CommandError> {
    let RunArgs { subject, node, inputs, author, .. } = &args.run;
    if args.build_image && container::has_init() {
        return Err(usage(
            "`--build-image` keeps no state, but an init system runs here",
            "remove `--build-image`",
        ));
    }
    // Only a controller passes an author.
    if args.build_image || args.health_only || node.state.root.is_some() || author.is_some() {
        return Ok(());
    }
    if is_manifest(subject) && !args.local && !subject.starts_with(TIMER_DIRECTORY) {
        let inventory =
            inputs.hosts.clone().or_else(|| HostsFile::find(None, Some(subject)).existing_path());
        if let Some(inventory) = inventory {
            return Err(usage(
                format!(
                    "this would change this computer, and not the servers in `{}`",
                    inventory.display()
                ),
                "name the servers, as in `--on all`; to change this computer, pass `--local`",
            ));
        }
    }
    let has_state = node.state.state_dir.is_some()
        || environment.state_dir().is_some_and(|directory| directory.exists());
    if container::is_bare() && !has_state {
        return Err(usage(
            "this container has no init system, and no state of an earlier run",
            "in a Dockerfile, pass `--build-image`; for a container that lives on, pass `--state-dir /var/lib/runtime` once",
        ));
    }
    Ok(())
}

/// Returns a directory for state and cache while an image is built. They have old contents, secrets and a key, which must
/// not stay in the image.
#[expect(clippy::disallowed_methods, reason = "the program's own state and cache")]
fn image_scratch(
    args: &ApplyArgs,
    environment: &Environment,
) -> Result<Option<tempfile::TempDir>, CommandError> {
    if !args.build_image || args.run.node.state.state_dir.is_some() {
        return Ok(None);
    }
    let directory = tempfile::tempdir_in(&environment.scratch).map_err(|error| {
        usage(
            format!(
                "cannot make a temporary directory in `{}`: {error}",
                environment.scratch.display()
            ),
            "set `$TMPDIR`",
        )
    })?;
    Ok(Some(directory))
}

/// Returns the request for a run with the manifest or the bundle that `args` names.
pub(super) fn request(
    args: &RunArgs,
    mode: RunMode,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<NodeRequest, CommandError> {
    let mut request = context::run_request(args, mode, environment)?;
    request.provenance.manifests_of_agent = runtime_agent::repaired_manifests(&request.state_dir);
    if is_manifest(&args.subject) {
        let mut manifest = context::compile_here_request(args, environment)?;
        for directory in &args.dev {
            let path = build::into_target(directory, environment)?;
            let (digest, described) = runtime_controller::describe_component(
                &files::read_component(&path)?,
                request.builtins,
                request.cache.clone(),
            )?;
            let name = described.into_type().type_name;
            manifest.modules.retain(|(other, _)| other != name.as_str());
            manifest.modules.push((name.to_string(), path));
            request.admission.rebuilt_modules.push((name, digest));
        }
        request.bundle = None;
        request.manifest = Some(Arc::new(LocalManifest::new(manifest, output.options())));
    } else if args.inputs.has_any() || !args.dev.is_empty() {
        return Err(unused_inputs(&args.subject));
    }
    Ok(request)
}

/// Returns a warning if the node's agent will revert this run, or cannot be told about it.
fn tell_agent(request: &NodeRequest, owner: &runtime_model::ids::OwnerName) -> Option<Note> {
    let is_paused = runtime_agent::is_paused(&request.state_dir);
    let (message, hint) = match (request.provenance.manifests_of_agent.contains(owner), is_paused) {
        (true, false) => (
            "the agent of this node reverts what differs from its release".to_owned(),
            "to keep these changes, run `runtime agent pause REASON --for 2h` on the node",
        ),
        (false, true) => (
            format!(
                "the agent will not remind you of this hotfix: {}",
                runtime_agent::note_hotfix(&request.state_dir, owner).err()?
            ),
            "run `runtime undo` when you no longer need these changes",
        ),
        _ => return None,
    };
    Some(runtime_command::warning(message, Some(hint)))
}

/// Runs `request` and returns its report as the answer.
pub(super) fn report(
    args: &RunArgs,
    request: &NodeRequest,
    command: &str,
    as_markdown: bool,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CommandError> {
    let signals = match request.mode {
        RunMode::Apply => {
            Some(Interruptions::forward_to(&request.interrupt).map_err(NodeError::Thread)?)
        }
        RunMode::Noop => None,
    };
    let deadline = Instant::now() + args.wait.unwrap_or_default();
    let live = LiveResults::new(output, request.mode);
    let mut report = loop {
        let progress = RunProgress::new(output, command)
            .with_starts(args.author.is_some())
            .with_results(&live);
        match progress.watch(|| runtime_node::apply(request, &progress, None)) {
            Err(error)
                if error.kind() == ErrorKind::Locked
                    && Instant::now() < deadline
                    && !request.interrupt.is_requested() =>
            {
                std::thread::sleep(LOCK_RETRY_INTERVAL)
            }
            result => break result.map_err(CommandError::with_bundle(&args.subject))?,
        }
    };
    if report.summary().changed > 0 {
        let warning = tell_agent(request, &report.owner);
        report.notes.extend(warning);
    }
    // The process ends soon, and freeing a large catalog takes longer than that.
    std::mem::forget(request.manifest.clone());
    if let Some(revealed) = &request.revealed {
        output.remark(&revealed.take());
    }
    let view = output.report_style();
    let interrupted = signals.as_ref().and_then(Interruptions::exit);
    let exit = interrupted.unwrap_or_else(|| Exit::of_report(&report, args.detailed_exitcode));
    let text = if as_markdown {
        markdown::of_report(&report, view.details)
    } else {
        live.without_shown(runtime_report::render(&report, &view))
    };
    let mut result = CommandResult::data(text, runtime_report::conclusion(&report));
    if !environment.is_root && args.node.state.root.is_none() && exit == Exit::Failed {
        result.remark += &format!(
            "hint: most resources need root: run `sudo runtime {command}`, or name a server with `--on`\n"
        );
    }
    Ok(CommandResult { exit, ..result })
}
