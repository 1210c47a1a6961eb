//! Host functions of `checks`, and the rule for all queries: an answer from a sandbox that has misled the program is no
//! answer.

use std::path::PathBuf;

use host_access::objects::pattern::words;
use host_access::{AccessRequest, DenialRule, NodePath, Operation};
use host_base::error::HostCallError;
use host_base::native::spec::{BLOCKED_NAMESPACES, BLOCKED_NETWORK, BLOCKED_PROCESSES};
use host_base::native::{ProcessReport, ProcessStatus};
use host_base::system_tool::SYSTEM_PATH;
use host_base::tree::resolve::{self, PathTarget};
use rustix::fs::OFlags;

use super::{Command, GuestText, requests};
use crate::shared::bindings::runtime::unstable::checks as wit;
use crate::shared::context::HostContext;

/// Reason why the result of a module's `check` is not certain. Each text names what the sandbox could not show.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MissingAnswer {
    /// Only in a plan. The apply will ask the node itself.
    Undecided(String),
    /// The apply can only ask the sandbox too.
    Blind(String),
}

impl wit::Host for HostContext {
    fn check(&mut self, command: wit::Command) -> Result<wit::Answer, HostCallError> {
        let command = Command { writes: None, ..self.command(command)? };
        let request = requests::check(&command, self.inputs(&command)?);
        let is_granted = self.authorization().permits(&request);
        if self.permissions().grant.builtin {
            self.reject_misplaced_program(&command)?;
        }
        if is_granted && self.node().is_applying() {
            self.authorize(&request)?;
            self.spoil_trace();
            self.check_files_run(&request, &command)?;
            let report = self.check_on_node(&command)?;
            self.reveal(&command, &report);
            return self.guest_result(&report, &command, false).map(wit::Answer::OnNode);
        }
        let report = match self.report_of_query("checks.check", &command, true) {
            Err(HostCallError::Unsupported(why)) if is_granted => {
                self.missing_answer = Some(MissingAnswer::Undecided(why));
                return Ok(wit::Answer::Undecided);
            }
            report => report?,
        };
        // A script can turn a failure into a success, so neither result of a weaker sandbox is an answer here.
        let cause = blind_spot(&report, &command)
            .or_else(|| blocked(&report, &command))
            .or_else(|| weakness(&report));
        match cause {
            None => {}
            Some(cause) if is_granted => {
                self.missing_answer = Some(MissingAnswer::Undecided(cause));
                if self.permissions().grant.builtin {
                    return Ok(wit::Answer::Undecided);
                }
            }
            Some(cause) => self.reject_answer(
                &command,
                &format!(
                    "{cause}. To let an apply run it on the node itself, add `processes {{ check }}` to the policy: \
                     `runtime policy suggest` prints the rule"
                ),
            )?,
        }
        self.query_result(&report, &command).map(wit::Answer::InSandbox)
    }

    fn query(&mut self, command: wit::Command) -> Result<wit::Finished, HostCallError> {
        let command = Command { writes: None, ..self.command(command)? };
        let report = self.report_of_query("checks.query", &command, true)?;
        match blocked(&report, &command) {
            Some(cause) => self.reject_answer(&command, &cause)?,
            None => self.require_answer(&report, &command)?,
        }
        self.query_result(&report, &command)
    }

    fn device_exists(&mut self, path: String) -> Result<bool, HostCallError> {
        let path = NodePath::parse(path.into_bytes())?;
        let request = AccessRequest::new("checks.device-exists", Operation::Metadata, &path);
        self.authorize(&request)?;
        self.spoil_trace();
        if self.permissions().grant.builtin && path.as_bytes().starts_with(b"/dev/") {
            let target = resolve::open(self.node().root(), path.as_bytes(), OFlags::PATH)?;
            if target.path().starts_with(b"/dev/") {
                return Ok(matches!(target, PathTarget::Opened { .. }));
            }
        }
        Err(self.deny(&request, DenialRule::Protected { what: "this path".to_owned() }))
    }
}

impl HostContext {
    /// A guard whose program is not installed yet counts as failed. With a mistyped path, that would start the command.
    fn reject_misplaced_program(&self, command: &Command) -> Result<(), HostCallError> {
        let exists = |path: &str| self.node().path_exists(path.as_bytes()).unwrap_or_default();
        let program = command.program.to_string();
        let (directory, name) = program.rsplit_once('/').unwrap_or_default();
        if !SYSTEM_PATH.split(':').any(|system| system == directory) || exists(&program) {
            return Ok(());
        }
        match SYSTEM_PATH
            .split(':')
            .map(|system| format!("{system}/{name}"))
            .find(|path| exists(path))
        {
            Some(path) => {
                Err(HostCallError::invalid(format!("`{program}` does not exist: write `{path}`")))
            }
            None => Ok(()),
        }
    }

    /// Rejects the answer of a query that the sandbox has misled.
    pub(super) fn require_answer(
        &mut self,
        report: &ProcessReport,
        command: &Command,
    ) -> Result<(), HostCallError> {
        // The change of a confined type lacks the same optional files as its query, so the two agree.
        let granted_runs = self.permissions().grant.objects.commands.get("run");
        let change_sees_more =
            granted_runs.is_some_and(|runs| runs.iter().any(|run| run.inputs().unconfined));
        let is_decisive = report.blind_spot.as_ref().is_some_and(|spot| spot.is_decisive);
        let mut cause = blind_spot(report, command);
        if let Some(cause) = &mut cause
            && !self.permissions().grant.builtin
        {
            *cause += ". The program sees only the files that its type may read: see `reads` of a declared type";
        }
        if !is_decisive
            && !change_sees_more
            && let Some(doubt) = cause.take()
        {
            self.doubtful_absence = Some(no_answer(command, &doubt));
        }

        // The SDK judges the other entries of `blocked` by itself.
        if !self.permissions().grant.builtin
            && report.blocked.iter().any(|name| name == BLOCKED_PROCESSES)
            && found_nothing(report)
        {
            cause = blocked(report, command);
        }
        cause
            .or_else(|| failure_by_weakness(report))
            .map_or(Ok(()), |cause| self.reject_answer(command, &cause))
    }

    fn reject_answer(&mut self, command: &Command, cause: &str) -> Result<(), HostCallError> {
        let message = no_answer(command, cause);
        if self.permissions().grant.builtin {
            return Err(HostCallError::Unsupported(message));
        }
        // Another module must not find out which hidden files exist. The run discards the result of its check instead.
        self.missing_answer.get_or_insert(MissingAnswer::Blind(message));
        Ok(())
    }
}

fn no_answer(command: &Command, cause: &str) -> String {
    format!("`{}` has no answer, because {cause}", command.program)
}

/// Returns the absolute paths in the arguments and the input of a command. A pattern gives `DIRECTORY/*`.
pub(super) fn named_paths(command: &Command) -> Vec<PathBuf> {
    const MAX_PATHS: usize = 256;
    let texts = command.arguments.iter().chain(&command.stdin).flat_map(GuestText::plain_parts);
    let path = |word: &str| match word.split_once(['*', '?', '[', '$']) {
        Some((start, _)) => PathBuf::from(start.rsplit_once('/').unwrap_or_default().0).join("*"),
        None => PathBuf::from(word),
    };
    texts.flat_map(words).filter(|word| word.starts_with('/')).take(MAX_PATHS).map(path).collect()
}

fn has_failed(report: &ProcessReport) -> bool {
    report.ended != ProcessStatus::Exited(0)
}

fn found_nothing(report: &ProcessReport) -> bool {
    has_failed(report) || report.stdout.trim_ascii().is_empty()
}

fn has_server(command: &Command) -> bool {
    !command.sockets.is_empty() || !command.servers.is_empty()
}

/// Names an object that the program has looked for, and that the sandbox lacks.
pub(super) fn blind_spot(report: &ProcessReport, command: &Command) -> Option<String> {
    let spot = report.blind_spot.as_ref()?;
    // Programs try optional settings, which the sandbox of a foreign module lacks. That does no harm if the program has
    // found its object, or has asked a server.
    (spot.is_decisive || (found_nothing(report) && !has_server(command)))
        .then(|| format!("the sandbox cannot show {}", spot.what))
}

/// Names a server, or a part of the kernel, that the program could not reach.
fn blocked(report: &ProcessReport, command: &Command) -> Option<String> {
    let has = |name: &str| report.blocked.iter().any(|blocked| blocked == name);
    let server = report.blocked.iter().find(|blocked| *blocked != BLOCKED_NETWORK);
    Some(match server {
        _ if has(BLOCKED_PROCESSES) => {
            "the sandbox cannot show the processes of the node".to_owned()
        }
        // A client may try other addresses before the address of its server.
        _ if report.blocked.is_empty() || (has_server(command) && !has_failed(report)) => {
            return None;
        }
        _ if has(BLOCKED_NAMESPACES) => "the sandbox allows no namespaces and no mounts".to_owned(),
        Some(server) if server.starts_with(['/', '@']) => {
            format!("the sandbox cannot reach \"{server}\" unless `sockets` lists it")
        }
        Some(server) => format!(
            "the sandbox cannot reach {server} unless `sockets` lists it as `tcp:HOST:PORT`"
        ),
        None => {
            "the sandbox cannot show the firewall, raw packets or settings of interfaces".to_owned()
        }
    })
}

pub(super) fn weakness(report: &ProcessReport) -> Option<String> {
    report.sandbox_lacks.as_ref().map(|feature| format!("the sandbox on this node lacks {feature}"))
}

/// Names what the sandbox lacks, if that may have made the program fail.
fn failure_by_weakness(report: &ProcessReport) -> Option<String> {
    let cause = weakness(report)?;
    has_failed(report).then(|| {
        format!("{cause}. Enable that, or add `processes {{ unconfined_queries = true }}` to the module's rule in the policy")
    })
}
