//! Commands on other machines: `--on web1`.

pub(super) mod list;
mod overview;
mod rollout;

use std::collections::BTreeSet;
use std::error::Error;
use std::fs::File;
use std::io::{Seek as _, SeekFrom};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::process::Output as ProcessOutput;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use host_access::terminal::{line, paragraph};
use runtime_bundle::Bundle;
use runtime_controller::manifest::{Host, SelectorError, select};
use runtime_controller::remote::{OwnProgram, RemoteError, RemoteHost, RemoteRun};
use runtime_controller::{ControllerError, Preparation};
use runtime_language::evaluate::may_drop_secret;
use runtime_model::catalog::{CatalogState, Resource};
use runtime_model::ids::SecretSlot;
use runtime_model::report::{Note, Outcome, Report, RunMode, Severity};
use runtime_report::ReportStyle;
use serde_json::{Value as Json, json};
use zeroize::Zeroizing;

use self::overview::{HostOutcome, HostResult, Overview};
use self::rollout::{HostChange, Rollout};
use crate::cli::args::{ApplyArgs, ConnectionOptions, InputOptions, QueryOptions, RunArgs};
use crate::cli::context::{self, Environment};
use crate::cli::error::CliError;
use crate::cli::exit::Exit;
use crate::cli::observe::DownloadBar;
use crate::cli::output::{CommandOutput, CommandResult};
use crate::cli::question;

impl From<SelectorError> for CliError {
    fn from(SelectorError { message, hint }: SelectorError) -> Self {
        Self::Usage { message, hint }
    }
}

/// A host that has its program and its bundle, and has not changed yet.
struct PreparedHost<'h> {
    remote: RemoteHost<'h>,
    bundle: File,
    /// Warnings of the compilation.
    notes: Vec<Note>,
    change: HostChange,
}

/// Settings that all hosts share.
struct HostRunner<'a> {
    args: &'a RunArgs,
    command: &'a str,
    options: Vec<String>,
    confirm_within: Option<Duration>,
    /// True to ask before a host deletes or replaces something.
    asks: bool,
    /// True if each host plans first, so that the rollout knows its change.
    is_rollout: bool,
    output: &'a CommandOutput,
    connection: Connection,
    subject: HostPayload,
}

/// What the hosts get.
enum HostPayload {
    /// Each host gets a bundle of its own.
    Manifest(Box<Preparation>),
    /// All hosts get the same bundle.
    Bundle { audience: Vec<String>, host: Option<String> },
}

impl HostPayload {
    /// Reads a bundle. Refuses one with a secret that is only for some of its hosts.
    fn of_bundle(path: &Path) -> Result<Self, CliError> {
        let catalog = Bundle::open(path)
            .and_then(|bundle| bundle.catalog())
            .map_err(ControllerError::from)?;
        let holders: BTreeSet<_> =
            catalog.secrets.iter().filter_map(SecretSlot::resource).collect();
        let is_exposed = |resource: &&Resource| {
            let is_sensitive = matches!(&resource.state, CatalogState::Compiled { semantics, .. } if semantics.sensitive);
            let is_conditional =
                resource.control.as_ref().is_some_and(|control| !control.is_constant());
            let mut attributes = resource
                .state
                .deferred_parts()
                .into_iter()
                .flat_map(|(_, attributes)| attributes.values());
            (is_conditional && (is_sensitive || holders.contains(&resource.id)))
                || attributes.any(may_drop_secret)
        };
        // These facts were not tracked, so any secret may be one that they have selected.
        let is_for_facts = !catalog.target_facts.is_empty() && catalog.host.is_none();
        let is_exposed = |resource: &&Resource| {
            is_exposed(resource) || (is_for_facts && holders.contains(&resource.id))
        };
        match catalog.resources.iter().find(is_exposed) {
            Some(resource) => Err(RemoteError::SecretOfOthers(resource.id.clone()).into()),
            None => Ok(Self::Bundle { audience: catalog.audience, host: catalog.host }),
        }
    }
}

/// Settings for the connection to all hosts.
struct Connection {
    program: OwnProgram,
    ssh: Vec<String>,
    sudo_password: Option<Zeroizing<String>>,
}

impl Connection {
    /// Asks for the password of `sudo`, if the user wants that.
    fn open(options: &ConnectionOptions, environment: &Environment) -> Result<Self, CliError> {
        let program = options
            .program
            .as_deref()
            .or(environment.program.as_deref())
            .unwrap_or(Path::new("runtime"));
        let ask =
            || rpassword::prompt_password("Password for sudo on the hosts: ").map(Zeroizing::new);
        Ok(Self {
            program: OwnProgram::open(program)?,
            ssh: environment.ssh(),
            sudo_password: options
                .ask_sudo_password
                .then(ask)
                .transpose()
                .map_err(CliError::Password)?,
        })
    }

    fn remote_host<'h>(&'h self, host: &'h Host) -> RemoteHost<'h> {
        let sudo_password = self.sudo_password.as_deref().map(String::as_str);
        RemoteHost {
            destination: &host.address,
            ssh: &self.ssh,
            program: &self.program,
            sudo_password,
            sends_password: false.into(),
        }
    }
}

/// Runs `command` on the hosts in `args`. `apply` has the further options of that command.
pub(super) fn run(
    args: &RunArgs,
    command: &str,
    apply: Option<&ApplyArgs>,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CliError> {
    let subject = if context::is_manifest(&args.subject) {
        HostPayload::Manifest(Box::new(Preparation::new(&context::run_inputs_request(
            args,
            environment,
        )?)?))
    } else if (InputOptions { hosts: None, ..args.inputs.clone() }).has_any() {
        return Err(context::unused_inputs(&args.subject));
    } else {
        HostPayload::of_bundle(&args.subject)?
    };
    let directory = args.subject.parent().unwrap_or(Path::new(""));
    let hosts = select(
        &runtime_controller::hosts(args.inputs.hosts.as_deref(), directory)?,
        &args.hosts.on,
    )?;
    let changes_hosts = apply.is_some_and(|apply| !apply.noop);
    let runner = HostRunner {
        is_rollout: changes_hosts
            && hosts.len() > 1
            && apply.is_some_and(|apply| !apply.health_only),
        args,
        command,
        options: apply
            .into_iter()
            .flat_map(forwarded_apply_options)
            .chain(forwarded_options(args))
            .collect(),
        confirm_within: apply.and_then(|apply| apply.confirm),
        asks: apply.is_some_and(|apply| !(apply.yes || apply.noop || apply.health_only))
            && question::can_ask(environment, output),
        output,
        connection: Connection::open(&args.hosts.connection, environment)?,
        subject,
    };
    // A plan changes nothing, so it shows all hosts.
    let rollout = Rollout::new(if changes_hosts { args.hosts.max_failed } else { usize::MAX });
    let (next, overview) = (AtomicUsize::new(0), Mutex::<Overview>::default());
    let work = || loop {
        let index = next.fetch_add(1, Ordering::Relaxed);
        let Some(host) = hosts.get(index) else { return };
        let result = runner.run(&rollout, index, host);
        let (mut overview, strong) = (lock(&overview), output.palette().strong);
        for (name, text) in overview.add(index, result) {
            output.text(&format!("{strong}{}:{strong:#}\n{text}\n", line(&name)));
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..args.hosts.batch.min(hosts.len()) {
            scope.spawn(work);
        }
    });
    let overview = lock(&overview);
    let exits = Vec::from_iter(overview.results.iter().map(|result| (&result.host, result.exit)));
    let (exit, data) = conclusion(&exits);
    Ok(CommandResult { exit, ..CommandResult::data(overview.table(), data) })
}

/// Runs a command on the hosts in `options`, and prints its output.
pub(super) fn query(
    options: &QueryOptions,
    mut arguments: Vec<String>,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CliError> {
    let is_json = output.options().json;
    if is_json {
        arguments.insert(0, "--json".to_owned());
    }
    let connection = Connection::open(&options.connection, environment)?;
    let hosts =
        select(&runtime_controller::hosts(options.hosts.as_deref(), Path::new(""))?, &options.on)?;
    let text = |output: &[u8]| {
        host_access::terminal::block(&String::from_utf8_lossy(output))
            .iter()
            .map(|line| format!("{line}\n"))
            .collect()
    };
    let (mut exits, mut remarks) = (Vec::new(), String::new());
    for host in &hosts {
        let (exit, answer, remark): (_, String, String) =
            match connection.remote_host(host).query(&arguments) {
                Ok(ProcessOutput { status, stdout, stderr }) => {
                    (Exit::of_status(status), text(&stdout), text(&stderr))
                }
                Err(error) => (Exit::Failed, String::new(), error_text(&message(&error))),
            };
        output.record("host", || {
            let records: Vec<Json> =
                answer.lines().filter_map(|line| serde_json::from_str(line).ok()).collect();
            let error = if records.is_empty() { json!(remark.trim()) } else { Json::Null };
            [
                ("host", json!(host.name)),
                ("exit", json!(exit.code())),
                ("records", json!(records)),
                ("error", error),
            ]
        });
        // The indent keeps a host from writing under the name of another.
        let of_host = |text: &str| match hosts.len() {
            1 => text.to_owned(),
            _ => text.lines().fold(format!("{}:\n", line(&host.name)), |all, line| {
                all + format!("  {line}").trim_end() + "\n"
            }),
        };
        if !answer.is_empty() {
            output.text(&of_host(&answer));
        }
        if !remark.is_empty() {
            remarks += &of_host(&remark);
        }
        exits.push((&host.name, Some(exit)));
    }
    let (exit, data) = conclusion(&exits);
    Ok(CommandResult { exit, ..CommandResult::remark(remarks, data) })
}

/// Returns an error with its causes, without the `error:` of diagnostics.
fn message(error: &dyn Error) -> String {
    let text = host_access::text::error_chain(error);
    text.strip_prefix("error: ").unwrap_or(&text).trim().to_owned()
}

fn error_text(message: &str) -> String {
    paragraph("error:", message, "  ").into_iter().map(|line| line + "\n").collect()
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns the options that have the same meaning on a host.
fn forwarded_options(args: &RunArgs) -> Vec<String> {
    let flags = [
        ("--again", args.again),
        ("--allow-older", args.allow_older),
        ("--allow-removals", args.allow_removals),
        ("--full", args.full),
        ("--without-policy", args.node.without_policy),
    ];
    let flags = flags.iter().filter(|(_, is_set)| *is_set).map(|(flag, _)| (*flag).to_owned());
    flags.chain(args.parallelism.map(|count| format!("--parallelism={count}"))).collect()
}

fn forwarded_apply_options(args: &ApplyArgs) -> Vec<String> {
    let flags = [
        ("--noop", args.noop),
        ("--health-only", args.health_only),
        ("--fail-fast", args.fail_fast),
        ("--undo-on-failure", args.undo_on_failure),
    ];
    let flags = flags.iter().filter(|(_, is_set)| *is_set).map(|(flag, _)| (*flag).to_owned());
    flags.chain(args.confirm.map(|time| format!("--confirm={}ms", time.as_millis()))).collect()
}

impl HostRunner<'_> {
    /// Plans on the host, and asks if that plan deletes or replaces something.
    fn plan_and_ask(
        &self,
        host: &RemoteHost<'_>,
        name: &str,
        mut bundle: &File,
    ) -> Result<HostChange, CliError> {
        let failed = |source| CliError::Read { path: self.args.subject.clone(), source };
        let start = bundle.stream_position().map_err(failed)?;
        let plan =
            host.run("plan", bundle.try_clone().map_err(failed)?, &forwarded_options(self.args))?;
        bundle.seek(SeekFrom::Start(start)).map_err(failed)?;
        let Ok(plan) = plan.report else { return Ok(HostChange::unknown(name)) };
        if self.asks && question::destroys(&plan) {
            let report_style = ReportStyle { palette: self.output.palette(), details: false };
            question::ask(
                &runtime_report::render(&plan, &report_style),
                &format!("This deletes or replaces something on {}. Apply it?", line(name)),
            )?;
        }
        Ok(HostChange::of_plan(&plan))
    }

    /// Runs the command on the host at `index`, once the rollout allows that. If its answer causes a
    /// panic, only this host fails.
    fn run(&self, rollout: &Rollout, index: usize, host: &Host) -> HostResult {
        const PANIC: &str = "cannot show the answer of the host";
        if rollout.is_stopped() {
            return HostResult::not_run(&host.name);
        }
        let prepared = catch_unwind(AssertUnwindSafe(|| self.prepare(host)))
            .unwrap_or_else(|_| Err(RemoteError::Failed(PANIC.to_owned()).into()));
        let change = prepared.as_ref().map(|it| it.change.clone()).unwrap_or_default();
        if !rollout.start(index, change) {
            return HostResult::not_run(&host.name);
        }
        let is_unreachable = matches!(prepared, Err(CliError::Remote(RemoteError::Connection(_))));
        let run = || self.result(host, prepared.and_then(|prepared| self.run_prepared(prepared)));
        let mut result = catch_unwind(AssertUnwindSafe(run)).unwrap_or_else(|_| {
            self.result(host, Err(RemoteError::Failed(PANIC.to_owned()).into()))
        });
        if is_unreachable {
            result.outcome = HostOutcome::Unreachable;
        }
        rollout.end(result.outcome == HostOutcome::Failed);
        result
    }

    /// Converts the answer of a host, and writes its record.
    fn result(&self, host: &Host, run: Result<RemoteRun, CliError>) -> HostResult {
        let (exit, report) = match run {
            Ok(RemoteRun { report: Ok(report), .. }) => {
                (Exit::of_report(&report, self.args.detailed_exitcode), Ok(report))
            }
            Ok(RemoteRun { status, report }) => (Exit::of_status(status), report),
            Err(
                error @ CliError::Remote(
                    RemoteError::OtherAudience { .. } | RemoteError::OtherHost(_),
                ),
            ) => (Exit::Refused, Err(message(&error))),
            Err(error @ CliError::Remote(_)) => (Exit::Failed, Err(message(&error))),
            Err(error) => (error.exit(), Err(message(&error))),
        };
        let report_style = ReportStyle {
            palette: self.output.palette(),
            details: self.output.options().verbosity > 0,
        };
        let (text, summary) = match &report {
            Ok(report) => {
                (runtime_report::render(report, &report_style), runtime_report::summary(report))
            }
            Err(why) => (error_text(why), why.lines().next().unwrap_or_default().to_owned()),
        };
        self.output.record("host", || {
            let (report, error) = match &report {
                Ok(report) => (json!(report), Json::Null),
                Err(why) => (Json::Null, json!(why)),
            };
            [
                ("host", json!(host.name)),
                ("exit", json!(exit.code())),
                ("report", report),
                ("error", error),
            ]
        });
        let outcome = report.as_ref().map_or(HostOutcome::Failed, |report| outcome(report, exit));
        let has_drift = report.is_ok_and(|report| report.resources.iter().any(|it| it.drift));
        HostResult { host: host.name.clone(), outcome, exit: Some(exit), has_drift, text, summary }
    }

    #[expect(clippy::disallowed_methods, reason = "reads the bundle that the user named")]
    fn prepare<'h>(&'h self, target: &'h Host) -> Result<PreparedHost<'h>, CliError> {
        let audience = match &self.subject {
            HostPayload::Manifest(manifest) => manifest.audience(),
            HostPayload::Bundle { host: Some(host), .. } if *host != target.name => {
                return Err(RemoteError::OtherHost(host.clone()).into());
            }
            HostPayload::Bundle { audience, .. } => audience,
        };
        if !target.is_in_audience(audience) {
            return Err(RemoteError::OtherAudience { audience: audience.to_vec() }.into());
        }
        let host = self.connection.remote_host(target);
        let facts = host.facts()?;
        let (bundle, warnings) = match &self.subject {
            HostPayload::Manifest(manifest) => {
                let facts = serde_json::from_slice(&facts)
                    .map_err(|_| RemoteError::Failed("the facts are not JSON".to_owned()))?;
                manifest.compile_for(
                    target,
                    facts,
                    Arc::new(DownloadBar::new(self.output.options())),
                )?
            }
            HostPayload::Bundle { .. } => {
                let path = &self.args.subject;
                (
                    File::open(path)
                        .map_err(|source| CliError::Read { path: path.clone(), source })?,
                    Vec::new(),
                )
            }
        };
        let notes = warnings.into_iter().map(|warning| {
            let position = warning.span.map(|span| format!(" ({span})")).unwrap_or_default();
            Note {
                severity: Severity::Warning,
                message: warning.summary + &position,
                hint: warning.hint,
            }
        });
        let planned =
            (self.asks || self.is_rollout).then(|| self.plan_and_ask(&host, &target.name, &bundle));
        let change = planned.transpose()?.unwrap_or_default();
        Ok(PreparedHost { remote: host, bundle, notes: notes.collect(), change })
    }

    fn run_prepared(&self, prepared: PreparedHost<'_>) -> Result<RemoteRun, CliError> {
        let PreparedHost { remote: host, bundle, notes, .. } = prepared;
        let run = host.run(self.command, bundle, &self.options);
        // A resource may ask for a confirmation too. The node then knows the time, and refuses one
        // that is late.
        let is_awaited = run
            .as_ref()
            .is_ok_and(|run| run.report.as_ref().is_ok_and(|report| report.awaits_confirmation));
        let run = match self.confirm_within.or(is_awaited.then_some(Duration::from_secs(60))) {
            Some(within) => host.confirm_apply(run, within),
            None => run,
        };
        if notes.is_empty() {
            return Ok(run?);
        }
        // The host has the bundle in any case, and must not be able to hide a warning about it.
        let warned = |error: String, notes: Vec<Note>| {
            notes.iter().fold(error, |text, note| text + "\nwarning: " + &note.message)
        };
        match run {
            Ok(RemoteRun { status, report: Ok(mut report) }) => {
                report.notes.extend(notes);
                Ok(RemoteRun { status, report: Ok(report) })
            }
            Ok(RemoteRun { status, report: Err(error) }) => {
                Ok(RemoteRun { status, report: Err(warned(error, notes)) })
            }
            Err(error) => {
                Err(RemoteError::Failed(warned(message(&CliError::from(error)), notes)).into())
            }
        }
    }
}

fn outcome(report: &Report, exit: Exit) -> HostOutcome {
    let has_changes = report
        .resources
        .iter()
        .any(|it| matches!(it.outcome, Outcome::Changed | Outcome::WouldChange));
    match exit {
        Exit::Done | Exit::Changed if !has_changes => HostOutcome::Unchanged,
        Exit::Done | Exit::Changed => HostOutcome::WithChanges,
        // A plan for a new host often depends on values that only an apply knows.
        Exit::NotConverged if report.mode == RunMode::Noop => HostOutcome::WithChanges,
        _ => HostOutcome::Failed,
    }
}

/// Returns the worst exit code, and the data of the `result` record. A host without a code has not run.
fn conclusion(exits: &[(&String, Option<Exit>)]) -> (Exit, Json) {
    let worst =
        Exit::ALL.into_iter().find(|exit| exits.iter().any(|(_, other)| *other == Some(*exit)));
    let record = |(host, exit): &(&String, Option<Exit>)| {
        Some(json!({ "host": host, "exit": (*exit)?.code() }))
    };
    let hosts = Vec::from_iter(exits.iter().filter_map(record));
    let not_run =
        Vec::from_iter(exits.iter().filter(|(_, exit)| exit.is_none()).map(|(host, _)| host));
    (worst.unwrap_or(Exit::Done), json!({ "hosts": hosts, "not_run": not_run }))
}
