//! Says in one note what stays of a role that has left its manifest.

use std::collections::BTreeMap;

use runtime_model::catalog::{Catalog, Claim, Resource};
use runtime_model::ids::ResourceId;
use runtime_model::report::{Note, NoteKind, Severity};
use serde_json::Value as Json;

const MAX_LISTED_OBJECTS: usize = 40;

const HINT: &str = "\
to remove an object, declare it with `ensure = \"absent\"`, or a service with `ensure = \"stopped\"`
a role takes along what it has created, but no data, if you apply it with \
`meta { removed = \"delete\" }` before you drop it";

/// Returns true for a resource that has left its manifest, and only takes a last refresh.
pub(super) fn is_last_refresh(resource: &Resource) -> bool {
    !resource.is_removal && resource.source.file.is_empty()
}

/// Returns the outermost role of a resource of which the manifest declares nothing any more.
pub(super) fn dropped_role(catalog: &Catalog, id: &ResourceId) -> Option<ResourceId> {
    let name = id.name.as_str();
    let is_declared = |role: &ResourceId| {
        catalog.resources.iter().any(|resource| {
            let mut ids = std::iter::once(&resource.id).chain(&resource.duplicates);
            !resource.is_removal && !is_last_refresh(resource) && ids.any(|id| id.is_in(role))
        })
    };

    name.match_indices('/')
        .filter_map(|(end, _)| ResourceId::of_role(&name[..end]).ok())
        .find(|role| id.is_in(role) && !is_declared(role))
}

/// Returns the name by which people know the object of a claim.
pub(super) fn object_name(claim: &Claim) -> String {
    let key = claim.key.to_string();
    match serde_json::from_str::<Vec<Json>>(&key).as_deref() {
        Ok([Json::String(name), ..]) if claim.is_in_own_domain() => name.clone(),
        _ => key,
    }
}

/// Returns a note for each role. `leftovers` has a few words about the object of each resource.
pub(super) fn notes(catalog: &Catalog, leftovers: &BTreeMap<ResourceId, String>) -> Vec<Note> {
    let mut by_role = BTreeMap::<ResourceId, Vec<String>>::new();
    for (id, object) in leftovers {
        if let Some(role) = dropped_role(catalog, id) {
            let address = id.to_string();
            let address = address.strip_prefix(&format!("{role}.")).unwrap_or(&address);
            // A pattern only says where the object may be.
            let is_pattern = object.ends_with('*');
            let text =
                if is_pattern { address.to_owned() } else { format!("{address} ({object})") };
            by_role.entry(role).or_default().push(text);
        }
    }

    by_role.into_iter().map(|(role, objects)| note(&role, objects)).collect()
}

fn note(role: &ResourceId, mut objects: Vec<String>) -> Note {
    if objects.len() > MAX_LISTED_OBJECTS {
        let more = objects.split_off(MAX_LISTED_OBJECTS).len();
        objects.push(format!("{more} more"));
    }

    Note {
        kind: Some(NoteKind::Undeclared),
        severity: Severity::Info,
        message: format!(
            "no longer declared: {role}; left in place, and still in effect: {}",
            objects.join(", ")
        ),
        hint: Some(HINT.to_owned()),
    }
}
