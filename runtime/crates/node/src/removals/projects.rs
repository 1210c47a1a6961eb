//! Keeps a manifest without a name from deleting the objects of another project.

use runtime_model::error::ErrorKind;
use runtime_model::ids::ResourceId;
use runtime_model::project::{ProjectId, RunProject};

use crate::admission::AdmittedBundle;
use crate::error::{NodeError, quoted_list};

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
