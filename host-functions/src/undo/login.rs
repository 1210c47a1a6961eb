//! After a lock-out, what the login needs returns in a pass of its own. That pass looks at no other object, so no module or
//! user can delay it with large files or slow steps.

use host_access::is_for_data;

use super::log::{Log, UndoAction};
use super::plan::{LogPosition, StepEffect, Undo, UndoStep};
use super::state::{ObjectName, TextOrBytes};

/// The part of a log that an undo takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UndoPass {
    /// All steps, in their usual order.
    Whole,
    /// Only what a login needs.
    Login,
    /// All that is left after `Login`. An object that has failed there is tried again, since it may need another object.
    AfterLogin,
}

impl Log {
    /// Drops what does not belong to `pass`.
    pub fn select(&mut self, pass: UndoPass) {
        let Self { objects, actions, logins, foreign, .. } = self;
        // Any module can claim that a login needs it. So the steps and files of a contained module never count.
        let action_serves_login = |resource: &String, action: &UndoAction| {
            logins.contains(resource) && action.module().is_none_or(|module| module.is_builtin)
        };
        let object_serves_login = |resource: &String, name: &ObjectName| {
            let is_trusted = match name {
                ObjectName::Path(TextOrBytes(path)) => {
                    !is_for_data(path) || !foreign.contains_key(resource)
                }
                name => !matches!(name, ObjectName::Package(..) | ObjectName::Hold(..)),
            };
            is_trusted && logins.contains(resource)
        };

        match pass {
            UndoPass::Whole => {}
            UndoPass::Login => {
                objects.retain(|object| object_serves_login(&object.resource, &object.name));
                actions.retain(|(_, resource, action)| action_serves_login(resource, action));
            }
            // A service reads its files again, in case that more of them return.
            UndoPass::AfterLogin => actions.retain(|(_, resource, action)| {
                !action_serves_login(resource, action)
                    || matches!(action, UndoAction::Refresh { .. })
            }),
        }
        self.pass = pass;
    }
}

impl Undo {
    /// Puts the steps of the pass for the login before those of this pass, for the report.
    pub fn prepend(&mut self, login: Self) {
        let offset = self.log.actions.len();
        self.log.actions.extend(login.log.actions);

        let is_repeated = |step: &UndoStep| {
            self.steps
                .iter()
                .any(|later| (&later.resource, &later.subject) == (&step.resource, &step.subject))
        };
        let mut steps = Vec::new();
        for mut step in login.steps {
            match &mut step.source {
                LogPosition::Action(index) => *index += offset,
                LogPosition::Object(_)
                    if matches!(step.effect, StepEffect::Keep(_) | StepEffect::Failed(_)) =>
                {
                    continue;
                }
                LogPosition::Object(_) => {}
            }
            if !is_repeated(&step) {
                steps.push(step);
            }
        }
        self.steps.splice(..0, steps);
    }
}
