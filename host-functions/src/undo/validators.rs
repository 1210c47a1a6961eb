//! Keeps an undo from making a service read files that their validator rejects.
//!
//! The restored files were valid in their day. But somebody may have broken another file of the service since then, and a
//! restart would end a service that still works, such as sshd.

use std::collections::{BTreeMap, BTreeSet};

use host_access::text::with_output;
use host_access::{Grant, ProgramInputs};
use host_base::error::HostCallError;
use host_base::native::ProcessStatus;
use serde::{Deserialize, Serialize};

use super::log::{Log, RecordedModule, UndoAction, UndoEntry};
use super::plan::{Undo, UndoStep, names_deleted_file};
use super::policy::UndoPolicy;
use crate::processes::Command;
use crate::shared::context::HostContext;

/// A program that has accepted the files of a resource in the run.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct RecordedValidator {
    pub(crate) command: Command,
    pub(crate) inputs: ProgramInputs,
    pub(crate) module: RecordedModule,
}

impl HostContext {
    pub(crate) fn append_validator(&self, validator: RecordedValidator) {
        let entry = UndoEntry::Validator(self.permissions().resource.clone(), validator);
        // If the log takes no entry, the change fails at its own entry.
        let _ = self.node().recorder().append(&entry);
    }
}

/// Returns the grant for each validator that can run after these steps, by resource.
pub(super) fn grants(
    context: &HostContext,
    log: &Log,
    policy: &dyn UndoPolicy,
    steps: &[UndoStep],
) -> BTreeMap<String, Grant> {
    let grant_for = |validator: &RecordedValidator| {
        let RecordedValidator { command, inputs, module } = validator;
        let grant = policy.grant(module).ok()?;
        let line = command.line();
        let words: Vec<_> = line.iter().map(Option::as_deref).collect();
        let is_allowed = grant.objects.check_command("query", &words, inputs).is_ok()
            && !context.is_denied_program(&grant, command.program.as_bytes());
        (is_allowed && !names_deleted_file(&line, steps)).then_some(grant)
    };

    let validators = log.validators.iter();
    validators
        .filter_map(|(resource, validator)| Some((resource.clone(), grant_for(validator)?)))
        .collect()
}

impl Undo {
    /// Fails if a validator rejects the files that the action with this index would make a service or a command read.
    pub(super) fn validate_before(&mut self, index: usize) -> Result<(), HostCallError> {
        let action = &self.log.actions[index].2;
        let sources: BTreeSet<&String> = match action {
            UndoAction::Refresh { service, .. } => {
                let subscriptions = self.log.subscribers.iter();
                subscriptions.filter(|(_, other)| other == service).map(|(from, _)| from).collect()
            }
            UndoAction::Repeat(command) => command.causes.iter().collect(),
            _ => return Ok(()),
        };

        let mut passed = Vec::new();
        for resource in sources {
            let Some(grant) = self.validator_grants.get(resource) else { continue };
            let validator = &self.log.validators[resource];
            self.record_for_redo(resource, validator, action);
            if !passed.contains(&&validator.command) {
                require_valid_files(&mut self.context.with_grant(grant), &validator.command)?;
                passed.push(&validator.command);
            }
        }
        Ok(())
    }

    /// An undo can be undone too, and then needs the same validator.
    fn record_for_redo(&self, resource: &str, validator: &RecordedValidator, action: &UndoAction) {
        let recorder = self.context.node().recorder();
        let _ = recorder.append(&UndoEntry::Validator(resource.to_owned(), validator.clone()));
        if let UndoAction::Refresh { service, .. } = action {
            let resource = resource.to_owned();
            let service = service.clone();
            let _ = recorder.append(&UndoEntry::Subscriber { resource, service });
        }
    }
}

fn require_valid_files(context: &mut HostContext, command: &Command) -> Result<(), HostCallError> {
    let program = &command.program;
    let reason = match context.run_validator(command, Vec::new()) {
        Ok(result) if result.ended == ProcessStatus::Exited(0) => return Ok(()),
        // The undo has removed the package of the validator.
        Err(HostCallError::NotFound) => return Ok(()),
        Ok(result) => match result.output {
            Some(output) => {
                with_output(&format!("`{program}` rejects the files"), output.as_bytes())
            }
            None => format!("`{program}` rejects the files; `runtime undo --reveal` shows why"),
        },
        Err(error) => format!("`{program}` cannot check the files: {error}"),
    };
    Err(HostCallError::Other(format!("not done, because {reason}")))
}
