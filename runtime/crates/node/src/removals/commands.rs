//! Recognises a command under another address. It has no claim by which a run could.

use std::collections::{BTreeMap, BTreeSet};

use host_access::PATH;
use runtime_model::catalog::{Catalog, Claim, CommandEffect, Resource};
use runtime_model::ids::ResourceId;
use runtime_state::journal::{Removal, ResourceRecord};

fn effect_of(resource: &Resource) -> Option<&CommandEffect> {
    resource.state.semantics()?.command_effect.as_deref()
}

pub(crate) fn has_undo(removal: &Removal) -> bool {
    removal.command_effect.as_ref().is_some_and(|effect| effect.undo_paths.is_some())
}

/// Returns true if the catalog has a command without a record.
pub(super) fn has_new_command(
    recorded: &BTreeMap<ResourceId, ResourceRecord>,
    catalog: &Catalog,
) -> bool {
    catalog
        .resources
        .iter()
        .any(|resource| effect_of(resource).is_some() && !recorded.contains_key(&resource.id))
}

/// Returns the undeclared commands that a new resource declares again, each with its new address.
pub(super) fn renamed_commands(
    catalog: &Catalog,
    recorded: &BTreeMap<ResourceId, ResourceRecord>,
) -> Vec<(ResourceId, ResourceId)> {
    let declared: BTreeSet<&ResourceId> =
        catalog.resources.iter().map(|resource| &resource.id).collect();
    let new = catalog.resources.iter().filter(|resource| !recorded.contains_key(&resource.id));
    let mut new: Vec<_> =
        new.filter_map(|resource| Some((&resource.id, effect_of(resource)?))).collect();
    let new_address = |(id, recorded): (&ResourceId, &ResourceRecord)| {
        let last = recorded.removal.command_effect.as_ref()?;
        let position = new
            .iter()
            .position(|(new, effect)| new.type_name == id.type_name && effect.id == last.id)?;
        Some((id.clone(), new.remove(position).0.clone()))
    };
    recorded.iter().filter(|(id, _)| !declared.contains(id)).filter_map(new_address).collect()
}

/// Returns true if one of these `resources` may want what the undo of the command `id` rolls back: another
/// command, or a resource on a path that the undo names.
pub(super) fn may_be_wanted<'c>(
    resources: impl Iterator<Item = &'c Resource> + Clone,
    id: &ResourceId,
    recorded: &BTreeMap<ResourceId, ResourceRecord>,
) -> bool {
    let Some(last) = &recorded[id].removal.command_effect else { return false };
    let undo_paths = last.undo_paths.as_deref().unwrap_or_default();

    let may_inherit = |resource: &Resource| {
        let is_new = !recorded.contains_key(&resource.id);
        let Some(effect) = effect_of(resource) else { return is_new };
        // Instances of one `for_each` have the same words, and run in other places.
        let has_common_mark = effect.marks.iter().any(|mark| last.marks.contains(mark));
        (has_common_mark && (is_new || effect.place == last.place))
            || resource
                .affected_paths
                .iter()
                .any(|path| undo_paths.iter().any(|undone| undone.as_bytes() == path.0))
    };

    let undone = undo_paths.iter().flat_map(|path| [path.clone(), format!("{path}/**")]);
    let mut undone = undone.map(|key| Claim {
        domain: PATH.into(),
        key: key.as_str().into(),
        qualifier: String::new(),
    });
    undone.any(|undone| {
        resources.clone().flat_map(Resource::all_claims).any(|claim| undone.overlaps(claim))
    }) || resources.filter(|resource| resource.id.type_name == id.type_name).any(may_inherit)
}
