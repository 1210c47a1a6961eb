//! The host function of `undo`: records the programs and requests that take a change back.

use host_access::{AccessRequest, Operation};
use host_base::error::HostCallError;

use super::requests;
use crate::shared::bindings::runtime::host::undo as wit;
use crate::shared::context::HostContext;
use crate::undo::UndoAction;

const MAX_STEPS: usize = 64;

impl wit::Host for HostContext {
    fn offer(&mut self, steps: Vec<wit::Step>) -> Result<bool, HostCallError> {
        const FUNCTION: &str = "undo.offer";
        self.authorize(&AccessRequest::new(
            FUNCTION,
            Operation::Change,
            format_args!("{} steps", steps.len()),
        ))?;

        if steps.len() > MAX_STEPS {
            return Err(HostCallError::TooLarge(format!("an undo has at most {MAX_STEPS} steps")));
        }
        // An undo could not compare the object before the steps of a provider.
        if self.permissions().holds_data || self.is_provider {
            return Ok(false);
        }

        let mut actions = Vec::new();
        for step in steps {
            actions.push(match step {
                wit::Step::Request(request) => match self.recorded_request(request)? {
                    Some(request) => UndoAction::Send(request),
                    None => return Ok(false),
                },
                wit::Step::Program(command) => {
                    let command = self.command(command)?;
                    let request =
                        requests::for_undo(FUNCTION, &command, self.inputs_of_run(&command)?);
                    if !self.authorization().permits(&request) {
                        return Ok(false);
                    }
                    self.check_files_run(&request, &command)?;
                    self.note_undo_step(command.slots());
                    UndoAction::Undo(self.recorded_command(&command)?)
                }
            });
        }

        // An undo takes the newest action first.
        actions.reverse();
        self.record_actions(actions).map(|()| true)
    }
}
