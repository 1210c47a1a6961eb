//! Evaluates the steps of a `rollout` block for one host.

use runtime_language::diagnostic::Diagnostic;
use runtime_language::value::Taint;
use runtime_model::expression::Expression;
use serde::de::DeserializeOwned;

use super::{Evaluation, Exports};
use crate::manifest::rollouts::StepBlock;
use crate::manifest::{HostStep, RolloutBlock};

impl Evaluation {
    /// Returns the steps without errors. The others are reported.
    pub fn steps(&self, rollout: &RolloutBlock, exports: &dyn Exports) -> Vec<HostStep> {
        let step = |StepBlock { settings, command, stdin, on }: &StepBlock| {
            let program = command;
            let arguments = "`command` must be a list of strings";
            let command: Vec<String> = self.public_step_value(program, arguments, exports)?;
            if command.is_empty() {
                self.add(Diagnostic::error(&program.span, "`command` is empty"));
            }
            let on = match on {
                Some(on) => self.public_step_value(on, "`on` must be a string", exports)?,
                None => None,
            };
            let (stdin, is_sensitive) = match stdin {
                Some(stdin) => self.step_value(stdin, "`stdin` must be a string", exports)?,
                None => (None, false),
            };
            let settings = settings.clone();
            let span = rollout.span.clone();
            Some(HostStep { settings, command, stdin, is_sensitive, on, span })
        };
        rollout.steps.iter().filter_map(step).collect()
    }

    /// Returns the steps of a `rollout` block without compiling a resource. `None` after an error.
    pub fn steps_alone(&self, rollout: &RolloutBlock) -> Option<Vec<HostStep>> {
        let steps = self.steps(rollout, &super::instances::DeferredExports);
        (steps.len() == rollout.steps.len()).then_some(steps)
    }

    fn public_step_value<T: DeserializeOwned>(
        &self,
        expression: &Expression,
        expected: &str,
        exports: &dyn Exports,
    ) -> Option<T> {
        let (value, is_sensitive) = self.step_value(expression, expected, exports)?;
        if is_sensitive {
            let hint = "pass a secret as `stdin`: every user can read the arguments of a program";
            let error = Diagnostic::error(&expression.span, "this part of a step is sensitive");
            self.add(error.hint(hint.to_owned()));
        }
        Some(value)
    }

    /// Returns a value, and true if it is sensitive.
    fn step_value<T: DeserializeOwned>(
        &self,
        expression: &Expression,
        expected: &str,
        exports: &dyn Exports,
    ) -> Option<(T, bool)> {
        let value = self.value(expression, exports).ok()?;
        // A host would otherwise write commands for the controller and for other hosts.
        let json = if value.marks().taint() == Taint::None { value.json() } else { None };
        let Some(json) = json else {
            let error =
                Diagnostic::error(&expression.span, "a step cannot use what a host reports");
            self.add(error.hint("use `host.name`, `host.address` or a variable".to_owned()));
            return None;
        };
        let converted = serde_json::from_value(json).ok();
        if converted.is_none() {
            self.add(Diagnostic::error(&expression.span, expected));
        }
        Some((converted?, value.marks().is_sensitive()))
    }
}
