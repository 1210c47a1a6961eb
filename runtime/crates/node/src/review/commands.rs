//! Lists the commands that a resource runs.

use host_access::{ANY, Domain};
use runtime_model::catalog::DeclaredProgram;
use runtime_model::description::{Capability, ProgramRequest};
use runtime_model::report::{Action, RefreshEnding, ResourceReport, RunMode};
use runtime_model::review::{CommandPurpose, ReportedCommand};

use super::Reviewed;
use crate::resolve::ResolvedResource;

/// Maximum number of requested programs in a report, and of the arguments of each. A pattern replaces the rest.
const MAX_PATTERNS: usize = 64;

/// `PATH` of a command for which the manifest sets none.
const DEFAULT_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// Returns the name of the user whose run this is, or else its ID.
pub(crate) fn user_of_run() -> String {
    let user = rustix::process::geteuid();
    if user.is_root() { "root".to_owned() } else { user.as_raw().to_string() }
}

impl Reviewed<'_> {
    pub(super) fn commands(
        &self,
        report: &ResourceReport,
        may_change: bool,
    ) -> Vec<ReportedCommand> {
        let mut commands = match self.resolved {
            _ if !self.module.is_builtin() && may_change => self.requested_commands(),
            Some(resolved) if self.module.is_builtin() => self.declared_commands(resolved),
            _ => Vec::new(),
        };

        let is_refresh_dropped = report.action == Action::Unchanged
            && report
                .refresh
                .as_ref()
                .is_some_and(|refresh| refresh.ending == RefreshEnding::Suppressed);
        if !may_change || is_refresh_dropped {
            // Without this, an edit of the command would first show in the plan of an unrelated change.
            for command in &mut commands {
                if command.purpose == CommandPurpose::Change && command.is_new {
                    command.purpose = CommandPurpose::Later;
                }
            }
            commands.retain(|command| command.purpose != CommandPurpose::Change);
        }
        if self.mode == RunMode::Apply {
            commands.retain(|command| command.purpose == CommandPurpose::Change);
            return commands;
        }

        for check in &self.resource.health {
            let line = check.command.iter().cloned().map(Some).collect();
            commands.push(ReportedCommand {
                is_new: !self.row.known_checks.contains(&check.command),
                ..ReportedCommand::new(CommandPurpose::HealthCheck, line, user_of_run())
            });
        }
        commands
    }

    /// Returns the commands in the desired state of a built-in type.
    fn declared_commands(&self, resolved: &ResolvedResource) -> Vec<ReportedCommand> {
        let semantics = resolved.semantics();
        let programs = &semantics.programs;
        let is_new = |program| {
            let record = self.row.record.as_ref();
            record.is_none_or(|record| record.inputs != resolved.desired_with_provider)
                && !self.recorded_programs().contains(program)
        };

        let has_input = programs.iter().any(|program| program.stdin);
        let inputs = if has_input { self.facts_of(&self.desired()).inputs } else { Vec::new() };
        let first_change = programs.iter().position(|program| program.changes);

        let mut commands = Vec::new();
        for (index, program) in programs.iter().enumerate() {
            let purpose = match (semantics.command_effect.is_some(), program.changes) {
                (true, true) if Some(index) == first_change => CommandPurpose::Change,
                (true, true) => CommandPurpose::Undo,
                (true, false) => CommandPurpose::Guard,
                (false, false) => CommandPurpose::Query,
                // The type has made this line from its attributes, which the report shows.
                (false, true) => continue,
            };

            let input = inputs.get(index).cloned().flatten();
            let mut command = reported(purpose, program, input);
            command.is_new = purpose != CommandPurpose::Query && is_new(program);
            if semantics.sensitive {
                conceal(&mut command);
            }
            commands.push(command);
        }
        commands
    }

    fn recorded_programs(&self) -> Vec<DeclaredProgram> {
        let validated = self.recorded_state().and_then(|state| self.module.validate(&state).ok());
        validated.map(|validated| validated.semantics.programs).unwrap_or_default()
    }

    /// Returns what a foreign type may run for this resource. The host allows it no other command.
    fn requested_commands(&self) -> Vec<ReportedCommand> {
        let may_run = |program: &str| {
            self.resource.effects.iter().any(|effect| {
                effect.domain == Domain::Process.as_str()
                    && effect.actions.iter().any(|action| action == "run")
                    && (program.contains(ANY)
                        || [program, ANY].iter().any(|key| effect.key.0 == key.as_bytes()))
            })
        };
        let requests = self.module.description().capabilities.iter().filter(|request| {
            request.interface == "processes" && request.action == "run" && may_run(&request.scope)
        });

        let mut commands: Vec<_> = requests.take(MAX_PATTERNS + 1).map(requested).collect();
        if let Some(rest) = commands.get_mut(MAX_PATTERNS) {
            let line = vec![Some(ANY.to_owned()), Some("**".to_owned())];
            *rest = ReportedCommand::new(CommandPurpose::Requested, line, ANY.to_owned());
        }
        commands
    }
}

fn reported(
    purpose: CommandPurpose,
    program: &DeclaredProgram,
    input: Option<String>,
) -> ReportedCommand {
    let user = program.user.clone().unwrap_or_else(user_of_run);
    let is_set = |(name, value): &&(String, Option<String>)| {
        name != "PATH" || value.as_deref() != Some(DEFAULT_PATH)
    };

    ReportedCommand {
        directory: program.directory.clone(),
        environment: program.environment.iter().filter(is_set).cloned().collect(),
        input: program.stdin.then(|| input.unwrap_or_else(|| "(sensitive)".to_owned())),
        ..ReportedCommand::new(purpose, program.line.clone(), user)
    }
}

fn conceal(command: &mut ReportedCommand) {
    let values = command.line.iter_mut().skip(1).chain(command.environment.values_mut());
    values.for_each(|value| *value = None);
    command.input.iter_mut().for_each(|input| *input = "(sensitive)".to_owned());
}

fn requested(request: &Capability) -> ReportedCommand {
    let any = ProgramRequest {
        arguments: vec!["**".to_owned()],
        users: vec![ANY.to_owned()],
        ..ProgramRequest::default()
    };
    let ProgramRequest { arguments, users, stdin, .. } = request.program.as_ref().unwrap_or(&any);

    let mut line = vec![request.scope.clone()];
    line.extend(arguments.iter().take(MAX_PATTERNS).cloned());
    line.extend((arguments.len() > MAX_PATTERNS).then(|| "**".to_owned()));
    let user = if users.is_empty() { user_of_run() } else { users.join(" or ") };

    let line = line.into_iter().map(Some).collect();
    ReportedCommand {
        input: stdin.then(|| ANY.to_owned()),
        ..ReportedCommand::new(CommandPurpose::Requested, line, user)
    }
}
