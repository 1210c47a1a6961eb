//! Host functions of `processes`.

use std::time::{Duration, Instant};

use container_settings::Engine;
use host_access::text::{escape, truncate};
use host_access::{Access, AccessRequest, DenialRule, NodePath, ProgramInputs, TCP};
use host_base::error::HostCallError;
use host_base::native::spec::{BLOCKED_NAMESPACES, BLOCKED_NETWORK, BLOCKED_PROCESSES};
use host_base::native::{PrivateCopy, ProcessReport, ProcessStatus};
use host_base::tcp_server::TcpServer;
use host_drivers::accounts::AccountKind;

use super::command::Command;
use super::requests;
use crate::secrets::text::GuestText;
use crate::shared::bindings::runtime::host::processes as wit;
use crate::shared::context::HostContext;
use crate::shared::contract::supported;
use crate::undo::{RecordedCommand, UndoAction};

const ENGINES: [Engine; 2] = [Engine::Docker, Engine::Podman];

impl wit::Host for HostContext {
    fn query(&mut self, command: wit::Command) -> Result<wit::Finished, HostCallError> {
        let mut command = self.command(command)?;
        let directories = command.writes.take().unwrap_or_default();
        for directory in &directories {
            let request = requests::query(&command, self.inputs(&command)?);
            self.authorize(&request)?;
            // The result would show what exists outside the grant.
            let grant = &self.permissions().grant;
            if !grant.builtin && !grant.files.may_write(directory.as_bytes(), true) {
                let path = directory.as_bytes().to_vec();
                let rule = DenialRule::NotGranted { access: Access::Write, path, beneath: true };
                return Err(self.deny(&request, rule));
            }
            self.require_control(&command, directory)?;
        }
        // A built-in type knows what its own programs need, and they run faster without the watch.
        let is_watched = !self.permissions().grant.builtin;
        let report = self.report_of_query("processes.query", &command, is_watched)?;
        self.require_answer(&report, &command)?;
        self.query_result(&report, &command)
    }

    fn run(&mut self, command: wit::Command) -> Result<wit::Finished, HostCallError> {
        let command = self.command(command)?;
        let request = requests::run(&command, self.inputs_of_run(&command)?);
        self.authorize(&request)?;
        self.check_files_run(&request, &command)?;
        let written = |context: &Self| {
            let tops = command
                .writes
                .iter()
                .flatten()
                .map(NodePath::as_bytes)
                .chain(context.program_outputs.keys().map(Vec::as_slice));
            Ok(tops.map(|top| context.tree_paths(top)).collect::<Result<Vec<_>, _>>()?.concat())
        };
        // Compose creates and removes containers past the functions of `containers`.
        let is_engine = |socket: &NodePath| {
            ENGINES.iter().any(|engine| engine.socket().as_bytes() == socket.as_bytes())
        };
        let uses_engine = command.sockets.iter().any(is_engine);
        if uses_engine {
            self.node().note_containers()?;
        }
        let report = self.labelling_new(written, |context| context.run_program(&command));
        if uses_engine {
            self.node().note_containers()?;
        }
        // The program may have changed any package.
        self.node().packages().invalidate();
        self.record_new_outputs()?;
        self.guest_result(&report?, &command, true)
    }

    fn on_undo(&mut self, command: wit::Command) -> Result<(), HostCallError> {
        self.record_undo_command("processes.on-undo", command, UndoAction::Undo)
    }

    fn after_undo(&mut self, command: wit::Command) -> Result<(), HostCallError> {
        self.record_undo_command("processes.after-undo", command, UndoAction::Repeat)
    }

    fn capture(&mut self, command: wit::Command) -> Result<String, HostCallError> {
        let command = Command { writes: None, ..self.command(command)? };
        let report = self.report_of_query("processes.capture", &command, false)?;
        self.refuse_moved_secret(&report, &command)?;
        // The guest may use the new slot in any form, so it must hold nothing that policy restricts.
        let problem = match report.ended {
            _ if reads_secret(&report, &command) => "has read a secret",
            _ if report.cut => "has too much output",
            ProcessStatus::Exited(0) => {
                return self.derive_slot(false, |_| Ok(report.stdout.to_vec().into()));
            }
            _ => "has failed",
        };
        Err(HostCallError::Other(format!("`{}` {problem}", command.program)))
    }

    fn pause(&mut self, milliseconds: u64) -> Result<(), HostCallError> {
        self.authorize(&requests::pause(milliseconds))?;
        let until = Instant::now().checked_add(Duration::from_millis(milliseconds));
        let until = until.map_or(self.deadline(), |until| until.min(self.deadline()));
        std::thread::sleep(until.saturating_duration_since(Instant::now()));
        self.check_deadline()
    }
}

impl HostContext {
    /// Converts and checks a guest's command.
    pub(super) fn command(&self, from: wit::Command) -> Result<Command, HostCallError> {
        let from = supported(from)?;
        if !from.confined && !from.writes.is_empty() {
            return Err(HostCallError::invalid("`writes` needs a confined program"));
        }
        let path = |path: String| NodePath::parse(path.into_bytes());
        let paths = |paths: Vec<String>| paths.into_iter().map(path).collect::<Result<Vec<_>, _>>();
        let (servers, sockets): (Vec<_>, _) =
            from.sockets.into_iter().partition(|socket| socket.starts_with(TCP));
        let variable = |(name, value)| Ok((name, GuestText::try_from(value)?));
        let command = Command {
            program: path(from.program)?,
            arguments: from
                .arguments
                .into_iter()
                .map(TryInto::try_into)
                .collect::<Result<_, _>>()?,
            environment: from
                .environment
                .into_iter()
                .map(variable)
                .collect::<Result<_, HostCallError>>()?,
            directory: from.directory.map(path).transpose()?,
            user: from.user.map(|user| self.account_id(AccountKind::User, &user)).transpose()?,
            group: from
                .group
                .map(|group| self.account_id(AccountKind::Group, &group))
                .transpose()?,
            umask: from.umask,
            stdin: from.stdin.map(TryInto::try_into).transpose()?,
            output_limit: from.output_limit,
            timeout: from.timeout_ms.map(Duration::from_millis),
            withhold: from.withhold,
            sockets: paths(sockets)?,
            servers: servers
                .iter()
                .map(|server| TcpServer::parse(&server[TCP.len()..]))
                .collect::<Result<_, _>>()?,
            writes: from.confined.then(|| paths(from.writes)).transpose()?,
            others_may_write: from.others_may_write,
            login_variables: from.login_variables,
        };
        command.check()?;
        Ok(command)
    }

    /// Returns the id of a user or group that is given by name or by id.
    fn account_id(&self, kind: AccountKind, account: &str) -> Result<u32, HostCallError> {
        if let Ok(id) = account.parse() {
            return Ok(id);
        }
        self.node().accounts().find(self.node().root(), kind, account)?.ok_or_else(|| {
            let kind = if kind == AccountKind::User { "user" } else { "group" };
            let account = escape(&truncate(account, 80));
            HostCallError::WrongKind(format!("the {kind} `{account}` does not exist"))
        })
    }

    pub(super) fn inputs_of_run(&self, command: &Command) -> Result<ProgramInputs, HostCallError> {
        let unconfined = command.writes.is_none() && !self.permissions().grant.builtin;
        Ok(ProgramInputs { unconfined, ..self.inputs(command)? })
    }

    fn record_undo_command(
        &mut self,
        function: &'static str,
        command: wit::Command,
        action: fn(RecordedCommand) -> UndoAction,
    ) -> Result<(), HostCallError> {
        let command = self.command(command)?;
        let request = requests::for_undo(function, &command, self.inputs_of_run(&command)?);
        self.authorize(&request)?;
        self.check_files_run(&request, &command)?;
        // The host cannot tell whether the program would delete the data. The undo then keeps the change.
        if command.writes.is_some() && self.permissions().holds_data {
            return Ok(());
        }
        let recorded = self.recorded_command(&command)?;
        self.has_undo_command = true;
        self.note_undo_step(command.slots());
        self.record_action(action(recorded))
    }

    /// Runs a query. No [trace](crate::shared::trace) repeats this call: the check itself costs
    /// little more than the program. If it `is_watched`, the report has its blind spot.
    pub(super) fn report_of_query(
        &mut self,
        function: &'static str,
        command: &Command,
        is_watched: bool,
    ) -> Result<ProcessReport, HostCallError> {
        let request = AccessRequest { function, ..requests::query(command, self.inputs(command)?) };
        self.authorize(&request)?;
        self.spoil_trace();
        self.check_files_run(&request, command)?;
        // The exit code of a query is an answer, so a connection that it misses must not go unnoticed.
        let named_paths = is_watched.then(|| super::checks::named_paths(command));
        let view = PrivateCopy { needs_listener: true, named_paths, ..self.private_copy(command)? };
        self.query_program(command, view)
    }

    /// Fails if the program of a module that is not built in has opened a moved secret. Its exit
    /// code could tell the content.
    pub(super) fn refuse_moved_secret(
        &self,
        report: &ProcessReport,
        command: &Command,
    ) -> Result<(), HostCallError> {
        if self.permissions().grant.builtin || report.opened_moved_secret != Some(true) {
            return Ok(());
        }
        Err(HostCallError::UnsafePath(format!(
            "`{}` opens a file with a secret that somebody has moved",
            command.program
        )))
    }

    pub(super) fn query_result(
        &mut self,
        report: &ProcessReport,
        command: &Command,
    ) -> Result<wit::Finished, HostCallError> {
        // The output of a query that succeeds is data, and no message for the operator.
        self.guest_result(report, command, report.ended != ProcessStatus::Exited(0))
    }

    /// Converts a report for the guest. Withholds the output if the program may have read a secret, and never because of
    /// its text: that would confirm a guess. With `reveals`, the operator can ask for withheld output.
    pub(super) fn guest_result(
        &mut self,
        report: &ProcessReport,
        command: &Command,
        reveals: bool,
    ) -> Result<wit::Finished, HostCallError> {
        self.refuse_moved_secret(report, command)?;
        let withheld = reads_secret(report, command);
        if !withheld {
            self.node().known_secrets().note_output(&report.stdout);
            self.node().known_secrets().note_output(&report.stderr);
        }
        if withheld && reveals {
            self.reveal(command, report);
        }
        let output = |bytes: &[u8]| if withheld { Vec::new() } else { bytes.to_vec() };
        Ok(wit::Finished {
            status: match report.ended {
                ProcessStatus::Exited(code) => wit::Status::Exited(code),
                ProcessStatus::Killed(signal) => wit::Status::Killed(signal),
                ProcessStatus::TimedOut => wit::Status::TimedOut,
            },
            stdout: output(&report.stdout),
            stderr: output(&report.stderr),
            cut: report.cut && !withheld,
            withheld,
            left_processes: report.left_processes,
            blocked: report.blocked.iter().map(|name| unreachable(name)).collect(),
        })
    }
}

/// Returns true if the program has got a sensitive value, or has opened a secret file.
fn reads_secret(report: &ProcessReport, command: &Command) -> bool {
    command.withholds_output() || report.touched_watched || report.opened_moved_secret == Some(true)
}

/// Converts an entry of the report's `blocked`.
fn unreachable(name: &str) -> wit::Unreachable {
    match name {
        BLOCKED_NETWORK => wit::Unreachable::Network,
        BLOCKED_NAMESPACES => wit::Unreachable::Namespaces,
        BLOCKED_PROCESSES => wit::Unreachable::Processes,
        socket => wit::Unreachable::Socket(socket.to_owned()),
    }
}
