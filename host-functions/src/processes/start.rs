//! Converts an authorized command to a spec for the helper: resolves sensitive values, ids and
//! the time limit.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;
use std::path::PathBuf;
use std::time::Duration;

use host_access::text::{error_chain, escape, truncate};
use host_access::{CONNECT, DenialRule, ProgramInputs};
use rustix::fs::OFlags;
use rustix::io::Errno;

use super::command::{Command, DEFAULT_UMASK};
use super::native::{
    Leftovers, Network, PrivateCopy, ProcessCredentials, ProcessIsolation, ProcessReport,
    ProcessSpec, RelayedServer, RunError, starting,
};
use super::own::run_tool;
use super::requests;
use crate::accounts::AccountKind;
use crate::context::HostContext;
use crate::error::{HostCallError, MAX_ERROR_TEXT_BYTES};
use crate::node::Node;
use crate::secrets::text::GuestText;
use crate::tree::resolve;
use crate::tree::resolve::PathTarget;
use crate::tree::secret_files::is_password_file;
use crate::undo::{self, Extent, ObjectName, RecordedCommand, UndoAction};

impl HostContext {
    /// Implements `query`. The caller has authorized the request. `view` has the planned objects,
    /// and what the caller hides or watches.
    pub(super) fn query_program(
        &mut self,
        command: &Command,
        mut view: PrivateCopy,
    ) -> Result<ProcessReport, HostCallError> {
        view.sockets = self.resolved_sockets(command)?;
        view.servers = self.resolved_servers(command)?;
        // Every node has password files. A policy that allows unconfined queries accepts that they
        // can be read.
        let has_secrets =
            view.hidden.iter().chain(&view.watched).any(|path| !is_password_file(path));
        let has_planned = !view.objects.is_empty();
        view.network = if view.sockets.is_empty() && view.servers.is_empty() && !has_planned {
            Network::Node
        } else {
            Network::Own
        };
        view.hidden.extend(self.hidden_from_queries()?);
        let confined = self.spec(command, ProcessIsolation::Confined(view))?;
        let failed = match self.node().runner().run(&confined) {
            Ok(report) => return Ok(report),
            Err(RunError::Confine { doing, why }) => {
                format!("{}: {}", escape(&doing), escape(&why))
            }
            Err(error) => return Err(call_error(error, command)),
        };
        if has_planned {
            return Err(HostCallError::Unsupported(truncate(
                format!("this node cannot show planned files to a program ({failed})"),
                MAX_ERROR_TEXT_BYTES,
            )));
        }
        if !self.permissions().grant.objects.unconfined_queries {
            return Err(HostCallError::Unsupported(truncate(
                format!(
                    "this node cannot confine queries ({failed}); to run those of this module without confinement, add \
                     `processes {{ unconfined_queries = true }}` to its policy row"
                ),
                MAX_ERROR_TEXT_BYTES,
            )));
        }
        tracing::warn!(
            resource = self.permissions().resource,
            "a query runs without confinement, as policy allows: {failed}"
        );
        let free = ProcessSpec { isolation: ProcessIsolation::NoNewRights, ..confined };
        let report = self.node().runner().run(&free).map_err(|error| call_error(error, command))?;
        Ok(ProcessReport { touched_watched: has_secrets, ..report })
    }

    /// Resolves the paths of the sockets that `command` names, and checks them against policy
    /// again. Missing sockets are left out.
    fn resolved_sockets(&mut self, command: &Command) -> Result<Vec<PathBuf>, HostCallError> {
        let mut sockets = Vec::new();
        for declared in &command.sockets {
            let PathTarget::Opened { path, .. } =
                resolve::open(self.node().root(), declared.as_bytes(), OFlags::PATH)?
            else {
                continue;
            };
            let path = String::from_utf8(path)
                .map_err(|_| HostCallError::invalid("the path of a socket is not UTF-8"))?;
            if std::path::Path::new(&path).starts_with("/proc") {
                return Err(HostCallError::invalid("`/proc` has no sockets"));
            }
            if !self.permissions().grant.objects.grants_command(CONNECT, &[Some(&path)]) {
                let (arguments, inputs) = (vec![Some(path)], ProgramInputs::default());
                let rule = DenialRule::CommandNotGranted {
                    verb: CONNECT,
                    arguments,
                    inputs,
                    missing: None,
                };
                let request = requests::query(command, self.inputs(command)?);
                return Err(self.deny(&request, rule));
            }
            sockets.push(path.into());
        }
        Ok(sockets)
    }

    /// Finds the addresses of the TCP servers that `command` names.
    fn resolved_servers(&mut self, command: &Command) -> Result<Vec<RelayedServer>, HostCallError> {
        let mut servers = Vec::new();
        for server in &command.servers {
            let request = requests::query(command, self.inputs(command)?);
            let may_be_local =
                self.permissions().grant.objects.grants_local_server(&server.to_string());
            let addresses = self.resolve_server(&request, server, may_be_local)?;
            servers.push(RelayedServer { server: server.clone(), addresses });
        }
        Ok(servers)
    }

    /// Returns the confinement of a program that may write these directories.
    fn writable_view(
        &mut self,
        command: &Command,
        writes: &[host_access::NodePath],
    ) -> Result<PrivateCopy, HostCallError> {
        let mut writable = Vec::new();
        for directory in writes {
            let request = requests::write_directory(directory);
            self.authorize(&request)?;
            let is_directory = self.open_archive_directory(&request, directory)?.1.is_some();
            let found = resolve::open_directory(self.node().root(), directory.as_bytes())?;
            let (true, PathTarget::Opened { path, fd }) = (is_directory, found) else {
                return Err(HostCallError::WrongKind(format!("`{directory}` is not a directory")));
            };
            self.authorize_resolved(&request, &path)?;
            self.require_control(command, directory)?;
            if !self.permissions().grant.builtin {
                self.check_writable_tree(&request, command, fd, &path)?;
            }
            writable.push(PathBuf::from(OsString::from_vec(path)));
        }
        let mut view = self.view_without_secrets();
        view.hidden.extend(self.hidden_from_queries()?);
        Ok(PrivateCopy {
            network: Network::Own,
            sockets: self.resolved_sockets(command)?,
            servers: self.resolved_servers(command)?,
            writable: Some(writable),
            ..view
        })
    }

    /// Returns the inputs of a command that need a grant.
    pub(super) fn inputs(&self, command: &Command) -> Result<ProgramInputs, HostCallError> {
        let (own_user, own_group) = self.node().run_as();
        let name = |kind, id: u32| {
            let found = self.node().accounts().name(self.node().root(), kind, id)?;
            Ok::<_, HostCallError>(found.unwrap_or_else(|| id.to_string()))
        };
        let user = command.user.filter(|user| (*user, own_user) != (0, 0));
        let group = command.group.filter(|group| *group != own_group || user.is_some());
        let directory = command
            .directory
            .as_ref()
            .map(|path| String::from_utf8_lossy(path.as_bytes()).into_owned());
        let writes = command.writes.iter().flatten();
        Ok(ProgramInputs {
            environment: command.variables_to_grant(),
            directory: directory.filter(|path| path != "/"),
            user: user.map(|user| name(AccountKind::User, user)).transpose()?,
            group: group.map(|group| name(AccountKind::Group, group)).transpose()?,
            ids: [user, group],
            stdin: command.stdin.is_some(),
            open_umask: command.umask.is_some_and(|umask| umask & 0o002 == 0),
            writes: writes
                .map(|path| String::from_utf8_lossy(path.as_bytes()).into_owned())
                .collect(),
            unconfined: false,
        })
    }

    /// Implements `run`. The caller has authorized the request.
    pub(super) fn run_program(
        &mut self,
        command: &Command,
    ) -> Result<ProcessReport, HostCallError> {
        let isolation = match &command.writes {
            Some(writes) => ProcessIsolation::Confined(self.writable_view(command, writes)?),
            None => ProcessIsolation::Free,
        };
        let mut spec = self.spec(command, isolation)?;
        // The processes of a confined program end with their namespace.
        let group = self.control_group().filter(|_| command.writes.is_none()).cloned();
        if let Some(group) = &group {
            group.make().map_err(|error| HostCallError::Other(escaped_error_text(&error)))?;
            spec.control_group = Some(group.directory());
        }
        self.record_program(command)?;
        let before = self.may_have_changed();
        self.mark_change();
        let result = self.node().runner().run(&spec);
        if let Err(RunError::Start { .. } | RunError::Confine { .. }) = &result {
            self.clear_change_mark(before);
        }
        let ended = group.map_or(Ok(()), |group| group.end());
        let report = result.map_err(|error| call_error(error, command))?;
        ended.map_err(|error| HostCallError::Other(escaped_error_text(&error)))?;
        Ok(report)
    }

    /// Records what an undo must know of a program that is about to run.
    fn record_program(&mut self, command: &Command) -> Result<(), HostCallError> {
        let line = command.line();
        if self.permissions().grant.builtin && undo::is_reversible(&line) {
            let mounts = [crate::kernel::MOUNT, crate::kernel::UNMOUNT]
                .iter()
                .any(|tool| tool.as_bytes() == command.program.as_bytes());
            let point =
                line.last().cloned().flatten().filter(|path| {
                    mounts && path.starts_with('/') && self.node().root().is_system()
                });
            if let Some(path) = point.as_ref().filter(|path| {
                command.program.as_bytes() == crate::kernel::UNMOUNT.as_bytes()
                    && self.is_tmpfs(path)
            }) && self.entry_names(path.as_bytes()).is_some_and(|names| !names.is_empty())
            {
                self.record_action(UndoAction::Irreversible(format!(
                    "it has dropped the files in `{path}`"
                )))?;
            }
            return point.map_or(Ok(()), |path| {
                self.record_object(ObjectName::Mount(path), Extent::Whole).map(drop)
            });
        }
        // An undo would repeat a confined program without its confinement.
        let can_repeat = !command.withholds_output() && command.writes.is_none();
        match (self.has_undo_command, self.is_refreshing && can_repeat) {
            (true, _) => Ok(()),
            (false, true) => {
                self.record_action(UndoAction::Repeat(self.recorded_command(command)?))
            }
            (false, false) => self.record_action(UndoAction::Irreversible(format!(
                "it has run `{}`",
                command.program
            ))),
        }
    }

    pub(super) fn recorded_command(
        &self,
        command: &Command,
    ) -> Result<RecordedCommand, HostCallError> {
        Ok(RecordedCommand::new(
            &self.spec(command, ProcessIsolation::Free)?,
            command.display_line().to_string(),
            command.withholds_output(),
        ))
    }

    fn spec(
        &self,
        command: &Command,
        isolation: ProcessIsolation,
    ) -> Result<ProcessSpec, HostCallError> {
        let utf8 = |bytes: &[u8]| {
            String::from_utf8(bytes.to_vec())
                .map_err(|_| HostCallError::invalid("a path is not UTF-8"))
        };
        let root = self.node().root();
        let resolved = |text: &GuestText| self.resolve_text(text);
        // The host has checked plain texts already.
        let without_nul = |text: &GuestText| match resolved(text)? {
            bytes if bytes.contains(&0) => {
                Err(HostCallError::invalid("a sensitive argument or variable contains a NUL byte"))
            }
            bytes => Ok(bytes),
        };
        let environment =
            command.environment.iter().map(|(name, value)| Ok((name.clone(), without_nul(value)?)));
        let proxy = crate::rehearsal::proxy_variables(false).into_iter();
        let proxy =
            proxy.map(|(name, value)| Ok((name.to_owned(), value.as_bytes().to_vec().into())));
        Ok(ProcessSpec {
            program: utf8(command.program.as_bytes())?,
            arguments: command
                .arguments
                .iter()
                .map(without_nul)
                .collect::<Result<_, HostCallError>>()?,
            environment: proxy.chain(environment).collect::<Result<_, HostCallError>>()?,
            directory: command
                .directory
                .as_ref()
                .map_or(Ok("/".to_owned()), |path| utf8(path.as_bytes()))?,
            root: if root.is_system() { None } else { Some(root.real_path()?) },
            identity: self.identity(command)?,
            umask: command.umask.unwrap_or(DEFAULT_UMASK),
            stdin: command.stdin.as_ref().map(resolved).transpose()?.unwrap_or_default(),
            output_limit: command.output_limit,
            timeout: command.timeout.unwrap_or(Duration::MAX).min(self.remaining()),
            isolation,
            leftovers: Leftovers::End,
            control_group: None,
        })
    }

    /// Returns the user and groups of the program. `None` keeps those of the run.
    pub(super) fn identity(
        &self,
        command: &Command,
    ) -> Result<Option<ProcessCredentials>, HostCallError> {
        let (Command { user: Some(_), .. } | Command { group: Some(_), .. }) = command else {
            return Ok(None);
        };
        let (own_user, _) = self.node().run_as();
        let user = command.user.unwrap_or(own_user);
        let found = self.node().accounts().memberships(self.node().root(), user)?;
        let (group, mut groups) = match (command.group, found) {
            (Some(group), found) => (group, found.map(|found| found.groups).unwrap_or_default()),
            (None, Some(found)) => (found.group, found.groups),
            (None, None) => {
                return Err(HostCallError::invalid(format!(
                    "user {user} has no account, so a group is required"
                )));
            }
        };
        if !groups.contains(&group) {
            groups.insert(0, group);
        }
        Ok(Some(ProcessCredentials { user, group, groups }))
    }
}

/// Runs a health check that a manifest declares, with the rights of the run. No module is
/// involved.
pub fn check_health(
    node: &Node,
    command: &[String],
    timeout: Duration,
) -> Result<ProcessReport, RunError> {
    run_tool(node.root(), node.runner(), command, timeout)
}

fn escaped_error_text(error: &dyn std::error::Error) -> String {
    truncate(escape(&error_chain(error)), MAX_ERROR_TEXT_BYTES)
}

/// Converts an error of the runner. `NotFound` means that the program does not exist. If something
/// else is missing, such as the working directory, the text names it.
fn call_error(error: RunError, command: &Command) -> HostCallError {
    match error {
        RunError::Start { doing, source } => {
            let is_program =
                doing == starting(&String::from_utf8_lossy(command.program.as_bytes()));
            let doing = escape(&doing);
            match source.raw_os_error().filter(|code| *code > 0).map(Errno::from_raw_os_error) {
                Some(Errno::NOENT) if !is_program => HostCallError::WrongKind(truncate(
                    format!("{doing}: no such file or directory"),
                    MAX_ERROR_TEXT_BYTES,
                )),
                Some(errno) => HostCallError::system(errno, &doing),
                None => HostCallError::Other(escaped_error_text(&source)),
            }
        }
        error @ RunError::Confine { .. } => HostCallError::Unsupported(escaped_error_text(&error)),
        error => HostCallError::Other(escaped_error_text(&error)),
    }
}
