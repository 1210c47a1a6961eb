//! Recognises a command under another address. It has no claim by which a run could.

use std::collections::{BTreeMap, BTreeSet};

use host_access::PATH;
use runtime_model::catalog::{Catalog, Claim, Resource};
use runtime_model::conventions::{COMMAND_CONTEXT_FIELDS, fields_match, undone_paths};
use runtime_model::ids::ResourceId;
use runtime_state::journal::ResourceRecord;
use serde_json::Value as Json;

/// Returns the undeclared commands that a new resource declares again, each with its new address.
pub(crate) fn renamed_commands(
    catalog: &Catalog,
    recorded: &BTreeMap<ResourceId, ResourceRecord>,
) -> Vec<(ResourceId, ResourceId)> {
    let declared: BTreeSet<&ResourceId> =
        catalog.resources.iter().map(|resource| &resource.id).collect();
    let is_new =
        |resource: &&Resource| resource.claims.is_empty() && !recorded.contains_key(&resource.id);
    let mut new: Vec<(&ResourceId, Json)> = catalog
        .resources
        .iter()
        .filter(is_new)
        .filter_map(|it| Some((&it.id, it.state.desired()?.json())))
        .collect();
    let new_address = |(id, recorded): (&ResourceId, &ResourceRecord)| {
        let last = recorded.inputs.json();
        let position = new.iter().position(|(new, desired)| {
            new.type_name == id.type_name
                && !last["command"].is_null()
                && fields_match(&["command", "creates"], &last, desired)
                && fields_match(&COMMAND_CONTEXT_FIELDS, &last, desired)
        })?;
        Some((id.clone(), new.remove(position).0.clone()))
    };
    recorded.iter().filter(|(id, _)| !declared.contains(id)).filter_map(new_address).collect()
}

/// Returns true if an undeclared command names its undo, and no resource may want what this takes
/// back: another command, or one on a path that the undo names.
pub(crate) fn is_left_to_undo(
    catalog: &Catalog,
    id: &ResourceId,
    recorded: &ResourceRecord,
    is_new: &dyn Fn(&Resource) -> bool,
) -> bool {
    let last = recorded.inputs.json();
    let may_inherit =
        |resource: &Resource| match resource.state.desired().map(|desired| desired.json()) {
            Some(desired) => {
                let shares =
                    |field: &str| !last[field].is_null() && fields_match(&[field], &last, &desired);
                // Instances of one `for_each` have the same words, and run in other places.
                let may_be_same =
                    is_new(resource) || fields_match(&COMMAND_CONTEXT_FIELDS, &last, &desired);
                shares("creates")
                    || (may_be_same && ["command", "undo", "unless"].into_iter().any(shares))
            }
            None => is_new(resource),
        };
    let holds_declared = |path: &str| {
        let [itself, beneath] = [path.to_owned(), format!("{path}/**")].map(|key| Claim {
            domain: PATH.into(),
            key: key.as_str().into(),
            qualifier: String::new(),
        });
        catalog
            .resources
            .iter()
            .flat_map(Resource::all_claims)
            .any(|claim| itself.overlaps(claim) || beneath.overlaps(claim))
    };
    !last["undo"].is_null()
        && !undone_paths(&last).iter().any(|path| holds_declared(path))
        && !catalog.resources.iter().filter(|it| it.id.type_name == id.type_name).any(may_inherit)
}
