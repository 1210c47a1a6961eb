//! One pass of the agent: fetch, apply, fall back, and record.

use std::sync::Arc;
use std::time::{Duration, Instant};

use runtime_controller::manifest_directory;
use runtime_distribution::unix_time;
use runtime_model::author::{Commit, RunAuthor};
use runtime_model::error_kind::ErrorKind;
use runtime_model::report::{Report, RunMode, UNDONE_NOTE};
use runtime_node::{NodeError, NodeRequest};
use runtime_policy::Policy;
use runtime_report::ReportStyle;
use serde_json::{Value as Json, json};

use super::settings::Source;
use super::source::authorize;
use super::state::{AgentDirectory, AgentState, PassRecord, Revision, RunRecord};
use super::{context, metrics};
use crate::cli::args::{AgentRunArgs, AgentSettings, RunArgs};
use crate::cli::context::{Environment, OutputOptions};
use crate::cli::error::CliError;
use crate::cli::exit::Exit;
use crate::cli::node::manifest::LocalManifest;
use crate::cli::node::progress::RunProgress;
use crate::cli::node::signals::Interruptions;
use crate::cli::output::{CommandOutput, CommandResult};
use crate::cli::printer;

/// Time for which a pass waits for another pass, or for somebody's apply.
const LOCK_TIMEOUT: Duration = Duration::from_secs(5 * 60);
const LOCK_RETRY_INTERVAL: Duration = Duration::from_millis(200);

pub(super) struct Pass<'a> {
    args: &'a AgentRunArgs,
    pub(super) environment: &'a Environment,
    pub(super) settings: &'a AgentSettings,
    pub(super) source: &'a Source,
    pub(super) directory: &'a AgentDirectory,
    pub(super) state: AgentState,
    pub(super) policy: Policy,
    /// A request without a bundle.
    pub(super) request: NodeRequest,
    log: PassLog<'a>,
}

/// Shows the steps of a pass as they end, and keeps their results.
struct PassLog<'a> {
    output: &'a CommandOutput,
    exits: Vec<Exit>,
    errors: Vec<String>,
    runs: Vec<Json>,
}

impl PassLog<'_> {
    fn error(&mut self, error: &CliError) {
        self.output.remark(&printer::render(error, &self.output.stderr_palette()));
        self.exits.push(error.exit());
        self.errors.push(host_access::text::truncate(host_access::text::error_chain(error), 1_000));
    }

    /// Reports that the node is not in the state that its source wants.
    fn not_converged(&mut self, message: String) {
        self.output.remark(&format!("warning: {message}\n"));
        self.exits.push(Exit::NotConverged);
        self.errors.push(message);
    }

    fn exit(&self) -> Exit {
        Exit::ALL.into_iter().find(|it| self.exits.contains(it)).unwrap_or(Exit::Done)
    }
}

pub(super) fn run(
    args: &AgentRunArgs,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CliError> {
    let (settings, source) = AgentSettings::read(&args.config)?;
    let mode = if settings.report_only { RunMode::Noop } else { RunMode::Apply };
    let request = context::node_request(None, &args.node, mode, environment)?;
    let (directory, deadline) =
        (AgentDirectory::of(&request.state_dir), Instant::now() + LOCK_TIMEOUT);
    let _lock = loop {
        match directory.try_lock()? {
            Some(lock) => break lock,
            // That pass runs the health checks itself.
            None if args.health_only => {
                return Ok(CommandResult::data(String::new(), json!({ "runs": [], "errors": [] })));
            }
            None if Instant::now() < deadline => std::thread::sleep(LOCK_RETRY_INTERVAL),
            None => return Err(CliError::OtherPass),
        }
    };
    let mut state = directory.read_state()?;
    let mut log = PassLog { output, exits: Vec::new(), errors: Vec::new(), runs: Vec::new() };
    let policy =
        request.policy.as_ref().map_or(Ok(Policy::without_file(request.builtins)), |path| {
            Policy::load(path, request.builtins)
        });
    let mut is_source_ok = false;
    match policy {
        Err(error) => log.error(&NodeError::from(error).into()),
        Ok(policy) => {
            let (settings, source, directory) = (&settings, &source, &directory);
            let mut pass = Pass {
                args,
                environment,
                settings,
                source,
                directory,
                state,
                policy,
                request,
                log,
            };
            is_source_ok = !args.health_only && pass.update();
            pass.apply_all().unwrap_or_else(|error| pass.log.error(&error));
            (state, log) = (pass.state, pass.log);
        }
    }
    if !args.health_only {
        state.last_pass = Some(PassRecord {
            ended: unix_time(),
            exit: log.exit().code(),
            is_source_ok,
            errors: log.errors.clone(),
        });
    }
    match directory.write_state(&state) {
        Ok(()) => directory.prune(&state),
        Err(error) => log.error(&error),
    }
    if let Some(Err(error)) = settings.metrics.as_ref().map(|path| metrics::write(path, &state)) {
        log.error(&error);
    }
    Ok(CommandResult {
        exit: log.exit(),
        ..CommandResult::data(String::new(), json!({ "runs": log.runs, "errors": log.errors }))
    })
}

impl Pass<'_> {
    /// Asks the source what the node should run. Returns false if it keeps to what it had.
    fn update(&mut self) -> bool {
        let wanted = match self.fetch() {
            Ok(wanted) => wanted,
            Err(error) => {
                self.log.error(&error);
                return false;
            }
        };
        if let Some((_, assignment)) = self.state.accepted.as_ref().filter(|_| wanted.is_empty()) {
            self.log.not_converged(format!(
                "{} has no bundle for the labels and facts of this node",
                assignment.title()
            ));
        }
        let earlier = Vec::from_iter(self.state.revisions().cloned());
        for name in self.state.want(wanted) {
            self.log.output.remark(&format!("warning: `{name}` is no longer assigned: its objects stay, and nothing repairs them\n"));
        }
        // A pass that is killed in its apply must not forget which number it has accepted.
        if !self.state.revisions().eq(&earlier)
            && let Err(error) = self.directory.write_state(&self.state)
        {
            self.log.error(&error);
        }
        true
    }

    fn apply_all(&mut self) -> Result<(), CliError> {
        let signals =
            Interruptions::forward_to(&self.request.interrupt).map_err(NodeError::Thread)?;
        for index in 0..self.state.manifests.len() {
            let manifest = &self.state.manifests[index];
            let (wanted, current) = (manifest.wanted.clone(), manifest.current.clone());
            let needs_repair = if self.args.health_only {
                current.as_ref().is_some_and(|it| self.is_unhealthy(it))
            } else if self.settings.report_only {
                self.converge(index, &wanted, |_| {});
                false
            } else {
                current.as_ref().is_some_and(|it| it.has_same_content(&wanted))
                    || self.try_new(index, &wanted)
            };
            if let Some(current) = current.filter(|_| needs_repair && signals.exit().is_none()) {
                self.repair(index, &current);
            }
            if let Some(exit) = signals.exit() {
                self.log.exits.push(exit);
                break;
            }
        }
        Ok(())
    }

    /// Applies a revision that the node does not keep to yet. Returns true if it stays with the earlier one.
    fn try_new(&mut self, index: usize, wanted: &Revision) -> bool {
        let manifest = &self.state.manifests[index];
        if manifest.is_held && !self.args.again {
            let (name, title) = (&manifest.name, wanted.title());
            self.log.not_converged(format!("`{name}` of {title} was taken back on this node; push it again, or run `runtime agent run --again`"));
            return true;
        }
        // If the earlier revision fails too, going back would keep out every mend.
        let has_good = manifest.current.is_some()
            && manifest.last_run.as_ref().is_some_and(|it| !it.has_failed);
        let undo_on_failure =
            has_good && !self.settings.no_undo && self.policy.undo_limits().runs > 0;
        let (allow_older, allow_removals) = match wanted {
            Revision::Bundle { allow_older, allow_removals, .. } => (*allow_older, *allow_removals),
            Revision::Commit { .. } => (false, false),
        };
        let report = self.converge(index, wanted, |request| {
            (request.undo_on_failure, request.again) = (undo_on_failure, true);
            request.allow_older |= allow_older;
            request.allow_removals |= allow_removals;
        });
        let Some(report) = report else { return true };
        // A firewall may have cut the node off, which then takes the run back by itself.
        let is_cut_off =
            report.awaits_confirmation && !(self.reaches_source() && self.confirm(&report));
        if is_cut_off {
            self.log.not_converged(format!(
                "the source is out of reach after {}, so the node takes it back",
                wanted.title()
            ));
        }
        let is_abandoned = undo_on_failure && has_failed(&report);
        let manifest = &mut self.state.manifests[index];
        manifest.is_held =
            is_cut_off || report.notes.iter().any(|note| note.message.starts_with(UNDONE_NOTE));
        if !is_cut_off && !is_abandoned && !self.request.interrupt.is_requested() {
            manifest.current = Some(wanted.clone());
        }
        is_abandoned && !is_cut_off
    }

    /// Applies the revision that the node keeps to. A run since may have had a higher `serial`.
    fn repair(&mut self, index: usize, current: &Revision) {
        let report = self.converge(index, current, |request| request.allow_older = true);
        if let Some(report) = report.filter(|it| it.awaits_confirmation) {
            self.confirm(&report);
        }
    }

    fn confirm(&mut self, report: &Report) -> bool {
        let run = report.run.as_ref().map(ToString::to_string).unwrap_or_default();
        let confirmed = runtime_node::confirm_run(&self.request, &run)
            .map_err(|error| self.log.error(&error.into()));
        confirmed.inspect(|_| self.log.output.text(&format!("run {run} is confirmed\n"))).is_ok()
    }

    fn is_unhealthy(&mut self, current: &Revision) -> bool {
        let request = self.request_for(current).map(|it| NodeRequest {
            mode: RunMode::Noop,
            health_only: true,
            allow_older: true,
            ..it
        });
        match request.and_then(|it| self.apply(&it)) {
            Ok(report) if has_failed(&report) => {
                let cause = runtime_report::cause(&report).map(|it| it.message).unwrap_or_default();
                self.log
                    .output
                    .remark(&format!("warning: {}\n", host_access::terminal::line(&cause)));
                true
            }
            Ok(_) => false,
            Err(error) => {
                self.log.error(&error);
                false
            }
        }
    }

    /// Applies or plans a revision, and reports that. `None` if the run could not start.
    fn converge(
        &mut self,
        index: usize,
        revision: &Revision,
        adjust: impl FnOnce(&mut NodeRequest),
    ) -> Option<Report> {
        let (output, started) = (self.log.output, Instant::now());
        output.text(&format!("{}: {}\n", self.state.manifests[index].name, revision.title()));
        let report = self.request_for(revision).and_then(|mut request| {
            adjust(&mut request);
            self.apply(&request)
        });
        let report = report.map_err(|error| self.on_error(revision, &error)).ok()?;
        let style =
            ReportStyle { palette: output.palette(), details: output.options().verbosity > 0 };
        output.text(&runtime_report::render(&report, &style));
        let exit = Exit::of_report(&report, self.settings.report_only);
        self.log.exits.push(exit);
        self.log.runs.push(runtime_report::conclusion(&report));
        let (last_run, ended) = (&mut self.state.manifests[index].last_run, unix_time());
        *last_run = Some(RunRecord {
            owner: report.owner.clone(),
            bundle: report.bundle,
            ended,
            succeeded: matches!(exit, Exit::Done | Exit::Changed)
                .then_some(ended)
                .or(last_run.as_ref().and_then(|it| it.succeeded)),
            has_failed: has_failed(&report),
            seconds: started.elapsed().as_secs_f64(),
            counts: report.summary(),
            summary: runtime_report::summary(&report),
        });
        Some(report)
    }

    fn on_error(&mut self, revision: &Revision, error: &CliError) {
        self.log.error(error);
        // The disk has damaged the bundle, so the next pass fetches it again.
        if matches!(error, CliError::Node(NodeError::Bundle(error)) if !error.is_io()) {
            let _ = std::fs::remove_file(self.directory.path_of(revision));
        }
    }

    fn apply(&self, request: &NodeRequest) -> Result<Report, CliError> {
        let deadline = Instant::now() + LOCK_TIMEOUT;
        let silent = CommandOutput::of_process(OutputOptions::default());
        loop {
            match runtime_node::apply(request, &RunProgress::new(&silent, "apply"), None) {
                Err(error)
                    if error.kind() == ErrorKind::Locked
                        && Instant::now() < deadline
                        && !request.interrupt.is_requested() =>
                {
                    std::thread::sleep(LOCK_RETRY_INTERVAL)
                }
                result => return Ok(result?),
            }
        }
    }

    fn request_for(&self, revision: &Revision) -> Result<NodeRequest, CliError> {
        authorize(revision, &self.policy)?;
        let AgentRunArgs { again, allow_older, allow_removals, .. } = *self.args;
        let path = self.directory.path_of(revision);
        let mut request =
            NodeRequest { again, allow_older, allow_removals, ..self.request.clone() };
        let mut author = RunAuthor { user: "agent".to_owned(), commit: None };
        match revision {
            Revision::Bundle { pushed_as, .. } => {
                author.user = format!("agent (release {pushed_as})");
                request.bundle = Some(path.into());
            }
            Revision::Commit { id, manifest, .. } => {
                author.commit = Some(Commit { id: id.clone(), is_modified: false });
                let mut run = RunArgs {
                    subject: path.join(manifest),
                    node: self.args.node.clone(),
                    ..RunArgs::default()
                };
                // Without its entry, the node would silently get the default of each variable.
                let hosts = manifest_directory(&run.subject).join("hosts.hcl");
                if hosts.exists() || self.settings.host.is_some() {
                    let hostname = || {
                        runtime_node::facts(&request.root)
                            .ok()?
                            .get(["hostname"])?
                            .as_str()
                            .map(str::to_owned)
                    };
                    run.inputs.host =
                        Some(self.settings.host.clone().or_else(hostname).unwrap_or_default());
                    run.inputs.hosts = Some(hosts);
                }
                run.inputs.sources.allowed_addresses =
                    self.settings.allowed_urls().unwrap_or_default();
                run.inputs.sources.ca_file.clone_from(&self.settings.ca_file);
                let compile = context::compile_here_request(&run, self.environment)?;
                request.manifest =
                    Some(Arc::new(LocalManifest::new(compile, OutputOptions::default())));
            }
        }
        Ok(NodeRequest { author: Some(author), ..request })
    }
}

fn has_failed(report: &Report) -> bool {
    matches!(Exit::of_report(report, false), Exit::Failed | Exit::Unresolved)
}
