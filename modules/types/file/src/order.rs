//! Orders resources by path: a directory comes before its contents, and removals in a directory
//! come before the removal of the directory.
//!
//! Each resource gets an order only with the nearest declared directory above it. That directory
//! has its own order with the next one. A resource with deferred values has a path, but no desired
//! state yet. It cannot be `absent`, which accepts no attribute that can be deferred.

use runtime_sdk::{
    Catalog, DefinitionError, DefinitionResult, Diagnostic, Edge, Peer, ResourceId, TypedPeer,
};

use crate::File;
use crate::desired::{Desired, Ensure};

/// Reason for ordering the contents after a directory.
const APPLY_ORDER_REASON: &str = "a directory is applied before its contents";

/// Reason for removing the contents before a directory.
const REMOVAL_ORDER_REASON: &str = "a directory is removed after its contents";

/// Returns the order of one resource relative to the declared directories.
pub fn edges(
    id: &ResourceId,
    desired: Option<&Desired>,
    catalog: &Catalog,
) -> DefinitionResult<Vec<Edge>> {
    let mut edges = Vec::new();
    let mut visited = Vec::new();
    for path in own_paths(id, desired, catalog)? {
        if let Some(directory) = nearest_declared_directory(id, &path, catalog)?
            .filter(|directory| !visited.contains(&directory.id))
        {
            visited.push(directory.id.clone());
            edges.extend(directory_edge(id, desired, &directory)?);
        }
    }
    if let Some(source) = desired.and_then(Desired::copied_path) {
        // `permissions` comes after all files that it covers.
        let writers =
            catalog.above(source.as_bytes()).into_iter().chain(catalog.within(source.as_bytes()));
        for peer in writers.filter(|peer| {
            peer.id != *id && peer.id.type_name != "permissions" && !visited.contains(&peer.id)
        }) {
            edges.push(Edge::after(id, &peer.id, "a file is written before it is copied"));
        }
    }
    Ok(edges)
}

/// Returns the order of a resource and a declared directory above one of its paths.
fn directory_edge(
    id: &ResourceId,
    desired: Option<&Desired>,
    directory: &TypedPeer<File>,
) -> DefinitionResult<Option<Edge>> {
    let is_removed =
        |desired: Option<&Desired>| desired.is_some_and(|desired| desired.ensure == Ensure::Absent);
    Ok(match (is_removed(directory.desired.as_ref()), is_removed(desired)) {
        (false, _) => Some(Edge::after(id, &directory.id, APPLY_ORDER_REASON)),
        (true, true) => Some(Edge::after(&directory.id, id, REMOVAL_ORDER_REASON)),
        // This resource would create the directory again that the other one removes, in every run.
        (true, false) if desired.is_some_and(|desired| desired.parents) => {
            return Err(parent_removed_error(&directory.id).into());
        }
        // The resource needs a directory that is removed. No order helps: it fails on the node.
        (true, false) => None,
    })
}

fn parent_removed_error(directory: &ResourceId) -> Diagnostic {
    Diagnostic::at(
        "parents",
        format!("`{directory}` removes a directory that this resource creates"),
    )
    .hint("remove `parents`, or the other resource")
}

/// Returns the path of a resource and the allowed destinations of a link there.
fn own_paths(
    id: &ResourceId,
    desired: Option<&Desired>,
    catalog: &Catalog,
) -> DefinitionResult<Vec<Vec<u8>>> {
    match desired {
        Some(desired) => {
            Ok(desired.managed_paths().map(|place| place.as_bytes().to_vec()).collect())
        }
        // The resource has deferred values, so its paths come from the catalog.
        None => match catalog.find(id) {
            Some(own) => Ok(own.affected_paths),
            None => Err(DefinitionError::Other(format!("the catalog does not contain `{id}`"))),
        },
    }
}

/// Returns the nearest declared directory, or link to one, above `path`.
fn nearest_declared_directory(
    own: &ResourceId,
    path: &[u8],
    catalog: &Catalog,
) -> DefinitionResult<Option<TypedPeer<File>>> {
    let own_type = |peer: &Peer| {
        peer.id.type_name == <File as runtime_sdk::Definition>::TYPE && peer.id != *own
    };
    let directories = catalog.above(path).into_iter().filter(own_type);
    let directories =
        directories.map(TypedPeer::<File>::decode).collect::<DefinitionResult<Vec<_>>>()?;
    let can_hold = |desired: &Desired| desired.ensure != Ensure::File;
    let directories =
        directories.into_iter().filter(|peer| peer.desired.as_ref().is_none_or(can_hold));
    let depth = |peer: &TypedPeer<File>| {
        peer.affected_paths.iter().filter(|directory| is_above(directory, path)).map(Vec::len).max()
    };
    Ok(directories.max_by_key(depth))
}

fn is_above(directory: &[u8], path: &[u8]) -> bool {
    directory == b"/" || path.strip_prefix(directory).is_some_and(|rest| rest.starts_with(b"/"))
}

#[cfg(test)]
mod tests {
    use runtime_sdk::EdgeReason;
    use runtime_sdk::testing::{Declaration, Peers, foreign};

    use super::*;

    fn file(path: &str) -> Declaration {
        Declaration::new().set("path", path)
    }

    fn directory(path: &str) -> Declaration {
        file(path).set("ensure", "directory")
    }

    fn absent(path: &str) -> Declaration {
        file(path).set("ensure", "absent")
    }

    /// Returns the edges of a resource, as `first < second`.
    fn orders(peers: &Peers, name: &str) -> Vec<String> {
        let edges = peers.relationships::<File>(name).unwrap();
        edges
            .iter()
            .map(|edge| format!("{} < {}", edge.prerequisite.name, edge.dependent.name))
            .collect()
    }

    fn reason(peers: &Peers, name: &str) -> String {
        match peers.relationships::<File>(name).unwrap().remove(0).reason {
            EdgeReason::Order(words) => words,
            other => panic!("{other:?}"),
        }
    }

    fn none() -> Vec<String> {
        Vec::new()
    }

    #[test]
    fn file_follows_nearest_declared_directory() {
        let peers = Peers::new()
            .add::<File>("root", &directory("/"))
            .add::<File>("srv", &directory("/srv"))
            .add::<File>("site", &directory("/srv/site"))
            .add::<File>("page", &file("/srv/site/pages/index"))
            .add::<File>("other", &file("/srv/sites"));
        assert_eq!(orders(&peers, "page"), ["site < page"]);
        assert_eq!(orders(&peers, "site"), ["srv < site"]);
        assert_eq!(orders(&peers, "srv"), ["root < srv"]);
        assert_eq!(orders(&peers, "other"), ["srv < other"]);
        assert_eq!(orders(&peers, "root"), none());
        assert_eq!(reason(&peers, "page"), "a directory is applied before its contents");
    }

    #[test]
    fn link_precedes_paths_beneath_it() {
        let peers = Peers::new()
            .add::<File>(
                "current",
                &file("/srv/current").set("ensure", "symlink").set("target", "releases/1"),
            )
            .add::<File>("plain", &file("/srv/plain"))
            .add::<File>("beneath_link", &file("/srv/current/conf"))
            .add::<File>("beneath_file", &file("/srv/plain/conf"));
        assert_eq!(orders(&peers, "beneath_link"), ["current < beneath_link"]);
        assert_eq!(orders(&peers, "beneath_file"), none());
    }

    #[test]
    fn contents_are_removed_before_directory() {
        let peers = Peers::new()
            .add::<File>("srv", &absent("/srv"))
            .add::<File>("site", &absent("/srv/site"))
            .add::<File>("page", &absent("/srv/site/index"));
        assert_eq!(orders(&peers, "page"), ["page < site"]);
        assert_eq!(orders(&peers, "site"), ["site < srv"]);
        assert_eq!(orders(&peers, "srv"), none());
        assert_eq!(reason(&peers, "page"), "a directory is removed after its contents");
    }

    #[test]
    fn removal_follows_remaining_directory() {
        let peers = Peers::new()
            .add::<File>("srv", &directory("/srv"))
            .add::<File>("old", &absent("/srv/old"));
        assert_eq!(orders(&peers, "old"), ["srv < old"]);
    }

    #[test]
    fn file_in_removed_directory_is_unordered() {
        let peers = Peers::new()
            .add::<File>("srv", &absent("/srv"))
            .add::<File>("page", &file("/srv/page"));
        assert_eq!(orders(&peers, "page"), none());
    }

    #[test]
    fn parents_conflict_with_removed_directory() {
        let page = file("/srv/site/page").set("parents", true);
        let peers = Peers::new().add::<File>("srv", &absent("/srv")).add::<File>("page", &page);
        let Err(DefinitionError::Invalid(refusal)) = peers.relationships::<File>("page") else {
            panic!("it is taken")
        };
        assert_eq!(refusal[0].attribute.as_deref(), Some("parents"));
        assert_eq!(refusal[0].message, "`file.srv` removes a directory that this resource creates");
    }

    #[test]
    fn file_follows_directories_of_link_destinations() {
        let motd = file("/etc/motd")
            .set("links", "follow")
            .set("leads_to", serde_json::json!(["/run/x/motd", "/run/x/y/motd"]));
        let peers = Peers::new()
            .add::<File>("etc", &directory("/etc"))
            .add::<File>("run", &directory("/run/x"))
            .add::<File>("motd", &motd)
            .add_deferred::<File>(
                "waits",
                &file("/srv/it")
                    .set("links", "follow")
                    .set("leads_to", serde_json::json!(["/run/x/it"])),
            );
        assert_eq!(orders(&peers, "motd"), ["etc < motd", "run < motd"]);
        assert_eq!(orders(&peers, "waits"), ["run < waits"]);
    }

    #[test]
    fn link_destination_precedes_its_contents() {
        let site = directory("/srv/site")
            .set("links", "follow")
            .set("leads_to", serde_json::json!(["/data/site", "/srv/site/own"]));
        let peers = Peers::new()
            .add::<File>("srv", &directory("/srv"))
            .add::<File>("site", &site)
            .add::<File>("page", &file("/data/site/index"));
        assert_eq!(
            (orders(&peers, "page"), orders(&peers, "site")),
            (vec!["site < page".into()], vec!["srv < site".into()])
        );
    }

    #[test]
    fn parents_still_follow_declared_directory() {
        let page = file("/srv/site/pages/index").set("parents", true);
        let other = file("/srv/site/pages/other").set("parents", true);
        let peers = Peers::new()
            .add::<File>("srv", &directory("/srv"))
            .add::<File>("page", &page)
            .add::<File>("other", &other);
        assert_eq!(
            (orders(&peers, "page"), orders(&peers, "other")),
            (vec!["srv < page".into()], vec!["srv < other".into()])
        );
    }

    #[test]
    fn deferred_resource_is_ordered_by_path() {
        let peers = Peers::new()
            .add_deferred::<File>("srv", &directory("/srv").deferred("owner"))
            .add_deferred::<File>("page", &file("/srv/page").deferred("content"));
        assert_eq!(orders(&peers, "page"), ["srv < page"]);
    }

    #[test]
    fn other_resource_types_are_ignored() {
        let other = foreign("package.nginx", Vec::new(), Vec::new(), vec![b"/srv".to_vec()]);
        let peers = Peers::new().add_peer(other).add::<File>("page", &file("/srv/page"));
        assert_eq!(orders(&peers, "page"), none());
    }
}
