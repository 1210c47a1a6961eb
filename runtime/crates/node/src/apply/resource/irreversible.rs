//! Finds the changes of a plan that an undo could not roll back.

use host_access::UNDO_COMMAND_CAPABILITY;
use host_functions::undo::is_reversible;
use runtime_model::report::Action;

use super::ResourceTurn;

impl ResourceTurn<'_> {
    /// Returns the reason why an undo could not roll a change back, as far as the host knows by itself.
    pub(super) fn irreversibility_reason(&self, action: Action) -> Option<String> {
        let semantics = self.resolved.semantics();
        let is_builtin = self.resolved.permissions().grant.builtin;
        let mut programs = semantics
            .programs
            .iter()
            .filter(|program| program.changes && !(is_builtin && is_reversible(&program.line)));

        // A declared type says by itself which change it cannot undo.
        let module = self.resolved.module();
        let has_undo = (module.is_declared()
            || semantics.capabilities.iter().any(|name| name == UNDO_COMMAND_CAPABILITY))
            && !module.description().holds_data;
        if !has_undo && let Some(program) = programs.next() {
            return Some(format!(
                "nothing records what `{}` changes",
                program.line.first()?.as_ref()?
            ));
        }

        if self.resolved.module().description().holds_data && action == Action::Create {
            return Some("it holds data, which an undo keeps".to_owned());
        }

        // Such a type names its programs in its requests, not in each desired state.
        let capabilities = &self.resolved.module().description().capabilities;
        if !has_undo
            && let Some(request) = capabilities.iter().find(|request| {
                (request.action == "run" && request.program.is_some()) || request.action == "change"
            })
        {
            return Some(match request.program {
                Some(_) => format!("nothing records what `{}` changes", request.scope),
                None => "nothing records what its requests change".to_owned(),
            });
        }

        None
    }
}
