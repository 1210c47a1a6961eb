//! Converts an authorized command to a spec for the helper: resolves sensitive values, ids and
//! the time limit.

use std::time::Duration;

use host_access::text::{error_chain, escape, truncate};
use host_access::{Permissions, ProgramInputs};
use host_base::container::{self, WithoutSandbox};
use host_base::error::{HostCallError, MAX_ERROR_TEXT_BYTES};
use host_base::native::own::{DEFAULT_UMASK, own_spec};
use host_base::native::{
    Leftovers, PrivateCopy, ProcessCredentials, ProcessIsolation, ProcessReport, ProcessSpec,
    ProcessStatus, RunError, SensitiveBytes, starting,
};
use host_base::tree::resolve;
use host_base::tree::secret_files::is_password_file;
use host_drivers::accounts::AccountKind;
use rustix::io::Errno;

use super::command::Command;
use crate::secrets::text::GuestText;
use crate::shared::context::HostContext;
use crate::shared::node::Node;
use crate::undo::{
    self, Extent, ObjectName, RecordedCommand, RecordedModule, RecordedSecrets, UndoAction,
};

impl HostContext {
    /// Runs a query or a validator in this sandbox. The caller has authorized the request.
    pub(super) fn query_program(
        &mut self,
        command: &Command,
        view: PrivateCopy,
    ) -> Result<ProcessReport, HostCallError> {
        // Every node has password files. A policy that allows unconfined queries accepts that they
        // can be read.
        let has_secrets = view.watched.iter().any(|path| !is_password_file(path));
        let has_planned = !view.objects.is_empty();
        if self.runs_without_sandbox()? {
            let spec = self.spec(command, ProcessIsolation::NoNewRights)?;
            let report =
                self.node().runner().run(&spec).map_err(|error| call_error(error, command))?;
            // Nothing watches which files it opens. Its output is still searched for the secrets of the run.
            return Ok(ProcessReport { opened_moved_secret: Some(false), ..report });
        }
        // The program's own time limit starts after this wait.
        let _slot = host_base::native::slots::take(self.deadline());
        let confined = self.spec(command, ProcessIsolation::Confined(view))?;
        let failed = match self.node().runner().run(&confined) {
            Ok(report) => {
                let Some(feature) = &report.sandbox_lacks else { return Ok(report) };
                self.node().note_weak_sandbox(feature);
                let may_leave = self.permissions().grant.objects.unconfined_queries
                    && self.permissions().grant.builtin;
                if report.ended == ProcessStatus::Exited(0) || has_planned || !may_leave {
                    return Ok(report);
                }
                format!("the sandbox lacks {feature}")
            }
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
                     `processes {{ unconfined_queries = true }}` to its policy rule"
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

    /// Runs a check outside the sandbox. The caller has authorized the request.
    pub(super) fn check_on_node(&self, command: &Command) -> Result<ProcessReport, HostCallError> {
        let spec = self.spec(command, ProcessIsolation::Free)?;
        self.run_spec(&spec, command).map_err(|error| call_error(error, command))
    }

    fn run_spec(&self, spec: &ProcessSpec, command: &Command) -> Result<ProcessReport, RunError> {
        let run = || self.node().runner().run_command(spec);
        if command.withholds_output() {
            host_base::rehearsal::between_surveys(self.deadline(), run)
        } else {
            run()
        }
    }

    /// Returns true in a container that cannot make a sandbox. Fails there, unless this module may do without one.
    fn runs_without_sandbox(&self) -> Result<bool, HostCallError> {
        let grant = &self.permissions().grant;
        let reason = match self.node().without_sandbox() {
            _ if !container::lacks_namespaces() => return Ok(false),
            _ if !grant.builtin => "only the programs of built-in types run without it",
            WithoutSandbox::Never => "a plan runs no program without it; an apply does",
            WithoutSandbox::IfGranted if !grant.objects.unconfined_queries => {
                "to run this program without it, add `processes { unconfined_queries = true }` to the module's rule in the policy"
            }
            WithoutSandbox::IfGranted | WithoutSandbox::Always => return Ok(true),
        };
        Err(HostCallError::Unsupported(format!(
            "this container lacks CAP_SYS_ADMIN for the sandbox, and {reason}"
        )))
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
        let mut environment = command.variables_to_grant();
        // With `HOME`, a program reads settings that a foreign module may have written.
        if command.login_variables
            && !self.permissions().grant.builtin
            && command.environment.iter().all(|(name, _)| name != "HOME")
        {
            let variables = login_variables(self.node(), command.user.unwrap_or(own_user))?;
            let home = variables.into_iter().find(|(name, _)| name == "HOME");
            environment.extend(home.map(|(name, value)| host_access::EnvironmentVariable {
                name,
                value: Some(String::from_utf8_lossy(&value).into_owned()),
            }));
        }
        Ok(ProgramInputs {
            environment,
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
        let isolation = match command.writes {
            Some(_) if self.runs_without_sandbox()? => {
                // This checks the directories that the program writes.
                self.private_copy(command).map(|_| ProcessIsolation::NoNewRights)?
            }
            Some(_) => ProcessIsolation::Confined(self.private_copy(command)?),
            None => ProcessIsolation::Free,
        };
        let mut spec = self.spec(command, isolation)?;
        // The processes of a confined program end with their namespace.
        let group = if command.writes.is_none() { self.control_group().cloned() } else { None };
        if let Some(group) = &group {
            group.make().map_err(|error| HostCallError::Other(escaped_error_text(&error)))?;
            spec.control_group = Some(group.directory());
        }
        self.record_program(command)?;
        let foreign_writes =
            if self.permissions().grant.builtin { None } else { command.writes.as_deref() };
        let _reserves = self.hold_reserves(foreign_writes.unwrap_or_default())?;
        let before = self.may_have_changed();
        self.mark_change();
        let result = self.run_spec(&spec, command);
        if let Err(RunError::Start { .. } | RunError::Confine { .. }) = &result {
            self.clear_change_mark(before);
        }
        let ended = group.map_or(Ok(()), |group| group.end());
        let report = result.map_err(|error| call_error(error, command))?;
        ended.map_err(|error| HostCallError::Other(escaped_error_text(&error)))?;
        if command.program.as_bytes() == crate::kernel::MOUNT.as_bytes()
            && self.permissions().grant.builtin
            && let Some(Some(mount_point)) = command.line().last()
            && mount_point.starts_with('/')
        {
            self.label_new_filesystem(mount_point.as_bytes())?;
        }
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
        let can_repeat = !command.withholds_output()
            && (command.writes.is_none() || !self.permissions().holds_data);
        match (self.has_undo_command, self.refresh_causes.is_some() && can_repeat) {
            (true, _) => Ok(()),
            (false, true) => {
                let recorded = self.recorded_command(command)?;
                self.record_action(UndoAction::Repeat(recorded))
            }
            (false, false) => self.record_action(UndoAction::has_run(&command.program)),
        }
    }

    pub(crate) fn recorded_module(&self) -> RecordedModule {
        let Permissions { module, grant, .. } = self.permissions();
        RecordedModule {
            name: module.name.clone(),
            digest: module.digest.clone(),
            is_builtin: grant.builtin,
            signer: grant.signer.clone(),
        }
    }

    /// Returns the node's secrets that a program or request may have.
    pub(crate) fn recorded_secrets(&self, has_sensitive_value: bool) -> RecordedSecrets {
        if has_sensitive_value {
            RecordedSecrets::of(self.permissions().secret_limit.as_ref())
        } else {
            RecordedSecrets::default()
        }
    }

    pub(super) fn recorded_command(
        &mut self,
        command: &Command,
    ) -> Result<RecordedCommand, HostCallError> {
        // Only this run knows its claims and its private paths. The undo writes to no other place than the one checked here.
        let mut real_writes = Vec::new();
        for directory in command.writes.iter().flatten() {
            real_writes.push(undo::TextOrBytes(self.locate_writable(directory)?.path().to_vec()));
        }

        // Version 0.2.0 knows no `confined`. With this isolation, it runs the program without an effect, and not with all rights.
        let isolation = if command.writes.is_some() {
            ProcessIsolation::Confined(PrivateCopy::default())
        } else {
            ProcessIsolation::Free
        };
        let hidden = if command.writes.is_some() {
            let paths = self.hidden_own_files().map(|path| path.as_os_str().as_encoded_bytes());
            paths.map(|path| undo::TextOrBytes(path.to_vec())).collect()
        } else {
            Vec::new()
        };
        Ok(RecordedCommand {
            shown: command.display_line(),
            has_secret: command.withholds_output(),
            spec: self.spec(command, isolation)?.into(),
            confined: command.writes.is_some().then(|| command.clone().into()),
            hidden,
            real_writes,
            module: self.recorded_module(),
            causes: self.refresh_causes.clone().unwrap_or_default(),
            line: command.line(),
            inputs: self.inputs_of_run(command)?.into(),
            secrets: self.recorded_secrets(command.slots().next().is_some()),
        })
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
        let user = command.user.unwrap_or(self.node().run_as().0);
        if let Some(directory) = &command.directory {
            resolve::destination_for_program(root, directory.as_bytes())?;
            // No other user may choose where root works.
            if user == 0 {
                resolve::open_directory(root, directory.as_bytes())?;
            }
        }

        self.check_resolved_size(command.texts())?;
        let resolved = |text: &GuestText| self.resolve_text(text).map(SensitiveBytes::new);
        // The host has checked plain texts already.
        let without_nul = |text: &GuestText| match resolved(text)? {
            bytes if bytes.contains(&0) => {
                Err(HostCallError::invalid("a sensitive argument or variable contains a NUL byte"))
            }
            bytes => Ok(bytes),
        };
        let environment =
            command.environment.iter().map(|(name, value)| Ok((name.clone(), without_nul(value)?)));
        let proxy = host_base::rehearsal::proxy_variables(false).into_iter();
        let proxy = proxy.map(|(name, value)| Ok((name.to_owned(), value.into())));
        let login =
            command.login_variables.then(|| login_variables(self.node(), user)).transpose()?;
        let is_unset =
            |(name, _): &(String, _)| command.environment.iter().all(|(own, _)| own != name);
        let directory = if command.login_variables { command.directory.as_ref() } else { None };
        let directory =
            directory.map(|path| ("PWD".to_owned(), SensitiveBytes::new(path.as_bytes().to_vec())));
        let login = login.into_iter().flatten().chain(directory).filter(is_unset).map(Ok);
        Ok(ProcessSpec {
            program: utf8(command.program.as_bytes())?,
            arguments: command
                .arguments
                .iter()
                .map(without_nul)
                .collect::<Result<_, HostCallError>>()?,
            environment: proxy
                .chain(login)
                .chain(environment)
                .collect::<Result<_, HostCallError>>()?,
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
    let mut spec = own_spec(node.root(), command, timeout, ProcessIsolation::Free)?;
    spec.environment.extend(login_variables(node, node.run_as().0).unwrap_or_default());
    node.runner().run(&spec)
}

/// Returns `HOME`, `USER` and `LOGNAME` of an account. An id without one has none.
fn login_variables(node: &Node, user: u32) -> Result<Vec<(String, SensitiveBytes)>, HostCallError> {
    let accounts = node.accounts();
    let root = node.root();
    let Some(name) = accounts.name(root, AccountKind::User, user)? else { return Ok(Vec::new()) };
    let home = accounts.user(root, &name)?.map(|user| user.home).unwrap_or_default();
    let variables = [("HOME", &home), ("USER", &name), ("LOGNAME", &name)];
    Ok(variables.map(|(name, value)| (name.to_owned(), value.as_str().into())).into())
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

impl HostContext {
    /// Runs a system tool that a host function needs, with the rights of the run.
    pub(crate) fn run_tool(&self, command: &[&str]) -> Result<ProcessReport, RunError> {
        let command: Vec<String> = command.iter().map(|word| (*word).to_owned()).collect();
        let node = self.node();
        node.runner().run(&own_spec(
            node.root(),
            &command,
            self.remaining(),
            ProcessIsolation::Free,
        )?)
    }
}
