//! Host functions of `processes`.

use std::time::{Duration, Instant};

use host_access::NodePath;

use super::command::{Command, CommandText};
use super::native::{PrivateCopy, ProcessReport, ProcessStatus};
use super::requests;
use crate::bindings::runtime::host::processes as wit;
use crate::context::HostContext;
use crate::error::HostCallError;
use crate::trace::Call;
use crate::undo::UndoAction;

impl wit::Host for HostContext {
    fn query(&mut self, command: wit::Command) -> Result<wit::Finished, HostCallError> {
        self.query_traced_program(&Command::try_from(command)?)
    }

    fn run(&mut self, command: wit::Command) -> Result<wit::Finished, HostCallError> {
        let command = Command::try_from(command)?;
        let request = requests::run(&command, self.inputs(&command)?);
        self.authorize(&request)?;
        self.check_files_run(&request, &command)?;
        let report = self.run_program(&command);
        // The program may have changed any package.
        self.node().packages().invalidate();
        Ok(self.to_guest_result(report?, &command))
    }

    fn on_undo(&mut self, command: wit::Command) -> Result<(), HostCallError> {
        let command = Command::try_from(command)?;
        let request = requests::on_undo(&command, self.inputs(&command)?);
        self.authorize(&request)?;
        self.check_files_run(&request, &command)?;
        self.has_undo_command = true;
        self.record_action(UndoAction::Undo(self.recorded_command(&command)?))
    }

    fn pause(&mut self, milliseconds: u64) -> Result<(), HostCallError> {
        self.authorize(&requests::pause(milliseconds))?;
        let until = Instant::now().checked_add(Duration::from_millis(milliseconds));
        let until = until.map_or(self.deadline(), |until| until.min(self.deadline()));
        std::thread::sleep(until.saturating_duration_since(Instant::now()));
        self.check_deadline()
    }
}

impl TryFrom<wit::Command> for Command {
    type Error = HostCallError;

    fn try_from(from: wit::Command) -> Result<Self, HostCallError> {
        let command = Self {
            program: NodePath::parse(from.program.into_bytes())?,
            arguments: from.arguments.into_iter().map(Into::into).collect(),
            environment: from
                .environment
                .into_iter()
                .map(|(name, value)| (name, value.into()))
                .collect(),
            directory: from.directory.map(|path| NodePath::parse(path.into_bytes())).transpose()?,
            user: from.user,
            group: from.group,
            umask: from.umask,
            stdin: from.stdin.map(Into::into),
            output_limit: from.output_limit,
            timeout: from.timeout_ms.map(Duration::from_millis),
            withhold: from.withhold,
            sockets: from
                .sockets
                .into_iter()
                .map(|path| NodePath::parse(path.into_bytes()))
                .collect::<Result<_, _>>()?,
        };
        command.check()?;
        Ok(command)
    }
}

impl From<wit::Text> for CommandText {
    fn from(text: wit::Text) -> Self {
        match text {
            wit::Text::Plain(text) => CommandText::Plain(text),
            wit::Text::Secret(slot) => CommandText::Secret(slot),
        }
    }
}

impl HostContext {
    /// Implements `query`. A [trace](crate::trace) can repeat this call.
    pub(crate) fn query_traced_program(
        &mut self,
        command: &Command,
    ) -> Result<wit::Finished, HostCallError> {
        let request = requests::query(command, self.inputs(command)?);
        self.authorize(&request)?;
        self.check_files_run(&request, command)?;
        let secret_files = self.secret_files_not_granted();
        let known_secret_files =
            self.known_secret_files().filter(|_| !self.permissions().reads_secret_files);
        // A module that is not built in could learn the content from exit codes.
        let is_builtin = self.permissions().grant.builtin;
        let view = match is_builtin {
            true => {
                PrivateCopy { watched: secret_files, known_secret_files, ..PrivateCopy::default() }
            }
            false => {
                PrivateCopy { hidden: secret_files, known_secret_files, ..PrivateCopy::default() }
            }
        };
        let report = self.query_program(command, view)?;
        if !is_builtin && report.opened_moved_secret == Some(true) {
            return Err(HostCallError::UnsafePath(format!(
                "`{}` opens a file with a secret that somebody has moved",
                command.program
            )));
        }
        let finished = self.to_guest_result(report, command);
        // A guest that has read a secret may have put it into the command. An unconfined program
        // may change the node.
        if self.has_read_secret
            || command.withholds_output()
            || command.stdin.is_some()
            || self.permissions().grant.objects.unconfined_queries
        {
            self.spoil_trace();
        }
        self.trace_debug(&finished, || Call::Query { command: Box::new(command.clone()) });
        Ok(finished)
    }

    /// Converts a report for the guest. Withholds the output if the program may have read a secret.
    fn to_guest_result(&self, mut report: ProcessReport, command: &Command) -> wit::Finished {
        let known = self.node().known_secrets();
        let has_read_secret = report.touched_watched || report.opened_moved_secret == Some(true);
        let withheld = command.withholds_output()
            || has_read_secret
            || known.occur_in(&report.stdout)
            || known.occur_in(&report.stderr);
        let take_output =
            |bytes: &mut Vec<u8>| if withheld { Vec::new() } else { std::mem::take(bytes) };
        wit::Finished {
            status: match report.ended {
                ProcessStatus::Exited(code) => wit::Status::Exited(code),
                ProcessStatus::Killed(signal) => wit::Status::Killed(signal),
                ProcessStatus::TimedOut => wit::Status::TimedOut,
            },
            stdout: take_output(&mut report.stdout),
            stderr: take_output(&mut report.stderr),
            cut: report.cut && !withheld,
            withheld,
            left_processes: report.left_processes,
            blocked: std::mem::take(&mut report.blocked),
        }
    }
}
