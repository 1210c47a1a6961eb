//! Control group for the programs of one resource. The intent stores its name, so that recovery
//! can end the processes left in it.

use host_access::Domain;
use host_access::text::error_chain;
use host_base::native::ControlGroup;
use runtime_state::journal::random_name;

use crate::resolve::ResolvedResource;

/// Returns the control group for the programs of `resolved`. `None` if it may not run programs, or
/// the node has no control groups. The first program creates the group.
pub(super) fn control_group_for(resolved: &ResolvedResource) -> Option<ControlGroup> {
    let runs = |actions: &[String]| actions.iter().any(|action| action == "run");
    let may_run = resolved
        .has_effect(|effect| effect.domain == Domain::Process.as_str() && runs(&effect.actions));
    may_run.then(|| ControlGroup::below_current(&random_name())).flatten()
}

/// Ends every process in the control group that an intent names.
pub(super) fn end_processes(path: &str) -> Result<(), String> {
    match ControlGroup::named(path) {
        Ok(None) => Ok(()),
        Ok(Some(group)) => group.end().map_err(|error| error_chain(&error)),
        Err(error) => Err(error_chain(&error)),
    }
}
