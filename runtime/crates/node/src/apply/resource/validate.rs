//! Runs the program that a resource declares with `validate`. It must accept the planned files
//! before anything is written.

use host_access::NodePath;
use host_access::terminal::line;
use host_base::error::HostCallError;
use host_base::native::{PlannedObject, ProcessStatus};
use host_functions::files::FileContent;
use host_functions::processes::{Command, GuestText, ValidatorResult};
use runtime_engine::{Attempt, ValidationCommand};
use runtime_model::ids::ResourceId;
use runtime_model::report::{EffectClass, Failure, ReportedPhase, RunMode};

use super::ResourceTurn;
use crate::apply::preview;
use crate::apply::verdict::FailureVerdict;

const VALIDATOR_SEARCH_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// Maximum number of output lines in an error.
const MAX_QUOTED_OUTPUT_LINES: usize = 40;

impl ResourceTurn<'_> {
    /// Runs the program on a private copy of the node that has all planned files.
    pub(super) fn validate(
        &mut self,
        attempt: &mut Attempt,
        validation: &ValidationCommand,
        planned: &[PlannedObject<FileContent>],
    ) -> Result<(), FailureVerdict> {
        let id = self.resolved.id();
        let preview = &self.run.preview;
        let host = attempt.host();
        let (objects, unknown) = preview.objects_of(|other| other != id);

        let mut validate = |mut objects: Vec<PlannedObject>| {
            let mut room = preview::MAX_TOTAL_CONTENT_BYTES;
            let own =
                preview::load_contents(host, planned.to_vec(), &mut room)?.ok_or_else(|| {
                    let limit = preview::MAX_TOTAL_CONTENT_BYTES >> 20;
                    HostCallError::TooLarge(format!(
                        "cannot load the planned files (limit: {limit} MiB)"
                    ))
                })?;
            objects.extend(own);
            host.validate(&command(validation)?, objects)
        };

        let is_plan = self.run.mode == RunMode::Noop;
        let (ready, _) =
            preview.objects_of(|other| other != id && preview.awaited_by(other).is_empty());
        let some_wait = ready.len() < objects.len();
        // A file that waits for a command, such as an HTTPS site for its certificate, is judged in its own turn.
        let result = match validate(objects) {
            Ok(result) if result.ended != ProcessStatus::Exited(0) && some_wait => validate(ready),
            result => result,
        };
        let awaited = preview.awaited_by(id);

        match result {
            Ok(ValidatorResult { ended: ProcessStatus::Exited(0), .. }) => Ok(()),
            Ok(result) if is_plan && !awaited.is_empty() => {
                let name = &validation.attribute;
                self.report.incomplete_preview =
                    Some(format!("`{name}` fails now, and runs again after `{}`", awaited[0]));
                self.inform([failure_message(&result)]);
                Ok(())
            }
            Ok(result) if is_plan && !unknown.is_empty() => {
                let message = format!(
                    "`{}` failed {}: {}",
                    validation.attribute,
                    missing_files_clause(&unknown),
                    failure_message(&result)
                );
                self.inform([message]);
                Ok(())
            }
            Ok(result) => Err(self.validation_failure(
                validation,
                failure_message(&result),
                hint(&result, &unknown),
            )),
            Err(HostCallError::NotFound) if is_plan => {
                let program =
                    line(validation.command.first().map(String::as_str).unwrap_or_default());
                self.inform([format!(
                    "`{}` runs during apply: `{program}` does not exist yet",
                    validation.attribute
                )]);
                Ok(())
            }
            Err(HostCallError::Denied(denial)) => {
                Err(self.check_refusal(denial.to_string(), denial.hint()))
            }
            Err(error) => Err(self.validation_failure(
                validation,
                format!("cannot run the program: {error}"),
                None,
            )),
        }
    }

    /// Returns true if no sandbox can show the planned files. The validator then runs when all files are written.
    pub(super) fn postpones_validation(&mut self, validation: &ValidationCommand) -> bool {
        let postpones = self.run.mode == RunMode::Apply && host_base::container::lacks_namespaces();
        self.postponed_validation = postpones.then(|| validation.clone());
        postpones
    }

    pub(super) fn validate_written(
        &self,
        attempt: &mut Attempt,
        validation: &ValidationCommand,
    ) -> Option<Failure> {
        attempt.host().set_phase(host_access::Phase::Verify);
        let why = match command(validation)
            .and_then(|command| attempt.host().validate(&command, Vec::new()))
        {
            Ok(ValidatorResult { ended: ProcessStatus::Exited(0), .. }) => return None,
            Ok(result) => failure_message(&result),
            Err(error) => format!("cannot run the program: {error}"),
        };
        let hint = "without a sandbox, a file is validated after it is written".to_owned();
        Some(Failure {
            effect: EffectClass::PartialChange,
            ..self.validation_failure(validation, why, Some(hint)).failure
        })
    }

    fn validation_failure(
        &self,
        validation: &ValidationCommand,
        why: String,
        hint: Option<String>,
    ) -> FailureVerdict {
        let failure = Failure {
            module: self.module().into(),
            phase: ReportedPhase::Check,
            effect: EffectClass::BeforeChange,
            attribute: Some(validation.attribute.clone()),
            message: format!(
                "`{}` failed: {why}",
                validation.command.first().unwrap_or(&validation.attribute)
            ),
            hint,
            limit: None,
            is_change_in_check: false,
        };
        FailureVerdict { is_refusal: false, failure }
    }
}

pub(super) fn command(validation: &ValidationCommand) -> Result<Command, HostCallError> {
    let mut words = validation.command.iter().cloned();
    let program = NodePath::parse(words.next().unwrap_or_default().into_bytes())?;
    let environment = vec![("PATH".to_owned(), GuestText::Plain(VALIDATOR_SEARCH_PATH.to_owned()))];
    Ok(Command { environment, ..Command::new(program, words.map(GuestText::Plain).collect()) })
}

/// Returns the exit status of the program and its last lines of output.
fn failure_message(result: &ValidatorResult) -> String {
    let ended = match result.ended {
        ProcessStatus::Exited(code) => format!("the program exited with code {code}"),
        ProcessStatus::Killed(signal) => format!("the program was killed by signal {signal}"),
        ProcessStatus::TimedOut => {
            format!("the program timed out; {}", runtime_engine::Fault::DEADLINE_HINT)
        }
    };
    let Some(output) = &result.output else {
        return format!("{ended}; its output may be sensitive: `--reveal` shows it");
    };
    let lines: Vec<&str> = output.lines().filter(|line| !line.trim().is_empty()).collect();
    let last = &lines[lines.len().saturating_sub(MAX_QUOTED_OUTPUT_LINES)..];
    [&[ended.as_str()], last].concat().join("\n")
}

fn hint(result: &ValidatorResult, unknown: &[ResourceId]) -> Option<String> {
    if unknown.is_empty() || result.sandbox_cause.is_some() {
        return result.sandbox_cause.clone();
    }
    Some(format!(
        "the program ran {}; if it needs any of them, add their resources to `meta {{ require }}`",
        missing_files_clause(unknown)
    ))
}

fn missing_files_clause(unknown: &[ResourceId]) -> String {
    let names: Vec<String> = unknown.iter().take(5).map(|id| format!("`{id}`")).collect();
    let more = unknown.len().saturating_sub(names.len());
    let more = if more > 0 { format!(" and {more} more") } else { String::new() };
    format!("without the files of {}{more}, which are not known yet", names.join(", "))
}
