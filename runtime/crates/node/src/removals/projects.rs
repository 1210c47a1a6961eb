//! Keeps a run from deleting the objects of another project, and those that a colleague has added since its checkout.

use std::collections::BTreeMap;

use runtime_engine::declaration::comparison::StateComparison;
use runtime_model::error::ErrorKind;
use runtime_model::ids::{OwnerName, ResourceId, RunId};
use runtime_model::project::{ProjectId, RunProject};
use runtime_state::journal::ResourceRecord;
use runtime_state::{MAX_STORED_RUNS, RunEnding, RunKind, StateView};

use super::old_objects::known_state;
use crate::admission::AdmittedBundle;
use crate::error::{NodeError, quoted_list};
use crate::request::NodeRequest;

const MAX_LISTED_OBJECTS: usize = 3;

/// Returns the error for a run whose `deleted` objects may belong to another project.
pub(crate) fn refusal(
    admitted: &AdmittedBundle,
    project: RunProject,
    deleted: &[(ResourceId, Option<ProjectId>)],
) -> Option<NodeError> {
    let of_others: Vec<_> = deleted
        .iter()
        .filter(|(_, recorded)| !project.may_delete(*recorded))
        .map(|(id, _)| id)
        .collect();
    if of_others.is_empty() {
        return None;
    }

    let mut objects = quoted_list(&of_others[..of_others.len().min(MAX_LISTED_OBJECTS)]);
    if of_others.len() > MAX_LISTED_OBJECTS {
        objects += &format!(" and {} more", of_others.len() - MAX_LISTED_OBJECTS);
    }

    // The plan and the apply suggest the same name, and two projects get different ones.
    let (reason, digits) = match project.id {
        Some(ProjectId::Origin(origin)) => {
            ("which came from another or an unknown directory or repository", origin.hex())
        }
        _ => ("which may belong to another project", admitted.bundle.catalog_digest().hex()),
    };

    let owner = &admitted.catalog.owner;
    let message = format!("this manifest has no name, and would delete {objects}, {reason}");
    let hint = format!(
        "for a new project, write `manifest {{ name = \"{owner}-{}\" }}`\n\
         for the same project, write `manifest {{ name = \"{owner}\" }}`, or pass `--allow-removals`",
        &digits[..6]
    );
    Some(ErrorKind::Refused.error(message).hint(hint).into())
}

/// Returns true if an edit of the manifest makes the rules of a type delete an object, and create another.
pub(crate) fn has_replacement(
    admitted: &AdmittedBundle,
    recorded: &BTreeMap<ResourceId, ResourceRecord>,
) -> bool {
    admitted.catalog.resources.iter().any(|resource| {
        let module = &admitted.modules[&resource.id.type_name].module;
        if !module.description().selectors.can_replace() {
            return false;
        }
        let Some(last) = recorded.get(&resource.id) else { return false };

        let last = last.inputs.json();
        let desired = known_state(&last, &resource.state);
        let comparison = StateComparison(module);
        let changes = [
            comparison.relocating(&last, &desired),
            comparison.replacing(Some(&last), &desired, |_| None),
        ];
        changes.into_iter().flatten().any(|changes| !changes.is_empty())
    })
}

/// Returns the error for a run that deletes something, if its checkout lacks a commit that is in effect on the node.
pub(crate) fn refusal_of_checkout(
    request: &NodeRequest,
    view: &StateView,
    owner: &OwnerName,
    own_run: Option<&RunId>,
) -> Result<Option<NodeError>, NodeError> {
    let Some(checkout) = &request.provenance.checkout else { return Ok(None) };
    if request.waivers.allow_older {
        return Ok(None);
    }

    for run in view.runs(Some(owner), MAX_STORED_RUNS)? {
        let summary = run.summary.unwrap_or_default();
        let is_partial = summary.left_out > 0;
        if run.kind != RunKind::Apply
            || run.ending == Some(RunEnding::Refused)
            || Some(&run.run) == own_run
            || (is_partial && summary.changed + summary.failed == 0)
        {
            continue;
        }

        if let Some(message) = run.author.and_then(|author| checkout.missing_work(&author)) {
            let message = format!("this run would delete objects, but {message}");
            let advice = "get those changes; to delete the objects on purpose,";
            return Ok(Some(NodeError::needs_option("--allow-older", message, advice)));
        }
        // A complete run has made the node equal to its commit, or has found it so.
        if !is_partial {
            break;
        }
    }
    Ok(None)
}
