//! Orders a group after its members, and finds groups that cannot be managed together.
//!
//! Only the effects of resources of other types are known here. A present user may be created, an
//! absent one may only be deleted, and a user has a `join` effect on each of its groups.

use std::collections::BTreeMap;

use runtime_sdk::{
    Catalog, Conflict, DefinitionResult, Diagnostic, Edge, Effect, Peer, ResourceId,
};

use crate::Desired;

/// Reason for ordering a group after its members.
const MEMBER_ORDER_REASON: &str = "a group is applied after the users that it lists in `members`";

/// Returns the order of one group relative to its members.
pub fn edges(id: &ResourceId, catalog: &Catalog) -> DefinitionResult<Vec<Edge>> {
    let effects = catalog.find(id).map(|own| own.effects).unwrap_or_default();
    let (members, group): (Vec<_>, _) =
        effects.into_iter().partition(|effect| effect.domain == "user");
    let mut edges = Vec::new();
    // Reading the users would make this answer depend on each of them.
    if members.is_empty() {
        return Ok(edges);
    }
    for user in catalog.of_type("user") {
        let refuse = |why, hint| {
            Err(Diagnostic::at("members", format!("`{}` is listed in `members` {why}", user.id))
                .hint(hint)
                .into())
        };
        if may(&user, "delete", &members) {
            return refuse(
                "but declared absent",
                "remove the user from `members`, or declare the user present",
            );
        }
        if may(&user, "create", &members) {
            if may(&user, "join", &group) {
                return refuse(
                    "and also joins this group itself",
                    "declare the membership only once: remove the user from `members`",
                );
            }
            edges.push(Edge::after(id, &user.id, MEMBER_ORDER_REASON));
        }
    }
    Ok(edges)
}

/// Returns true if `peer` may perform `action` on one of the `objects`.
fn may(peer: &Peer, action: &str, objects: &[Effect]) -> bool {
    peer.effects.iter().any(|effect| {
        effect.actions.iter().any(|own| own == action)
            && objects
                .iter()
                .any(|object| object.domain == effect.domain && object.key == effect.key)
    })
}

/// Finds groups that declare the same id.
pub fn conflicts(group: &[(ResourceId, Desired)]) -> Vec<Conflict> {
    let mut by_id = BTreeMap::<_, Vec<_>>::new();
    for (id, desired) in group {
        if let Some(gid) = desired.gid {
            by_id.entry(gid.0).or_default().push(id.clone());
        }
    }
    by_id.retain(|_, resources| resources.len() > 1);
    by_id
        .into_iter()
        .map(|(gid, resources)| Conflict {
            resources,
            message: format!("more than one group has the id {gid}"),
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use runtime_sdk::DefinitionError;
    use runtime_sdk::testing::{Declaration, Peers, foreign};
    use serde_json::json;

    use super::*;
    use crate::Group;

    fn group(name: &str) -> Declaration {
        Declaration::new().set("name", name)
    }

    fn user(address: &str, name: &str, actions: &[&str], joins: &[&str]) -> Peer {
        let joined = joins.iter().map(|group| Effect::group(group, &["join"]));
        foreign(
            address,
            Vec::new(),
            joined.chain([Effect::user(name, actions)]).collect(),
            Vec::new(),
        )
    }

    fn refusal(peers: &Peers) -> String {
        match peers.relationships::<Group>("web").expect_err("it is refused") {
            DefinitionError::Invalid(mut all) => all.remove(0).message,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn group_follows_listed_users() {
        let peers = Peers::new()
            .add_deferred::<Group>(
                "web",
                &group("web").set("members", json!(["alice", "system"])).deferred("gid"),
            )
            .add_peer(user("user.a", "alice", &["read", "create", "modify"], &[]))
            .add_peer(user("user.b", "bob", &["read", "create", "modify"], &["web"]));
        let edges = peers.relationships::<Group>("web").unwrap();
        assert_eq!(
            edges,
            [Edge::after(
                &"group.web".parse().unwrap(),
                &"user.a".parse().unwrap(),
                MEMBER_ORDER_REASON
            )]
        );
        let without = Peers::new().add::<Group>("web", &group("web")).add_peer(user(
            "user.a",
            "alice",
            &["create"],
            &["web"],
        ));
        assert_eq!(without.relationships::<Group>("web").unwrap(), []);
    }

    #[test]
    fn contradicting_members_are_rejected() {
        let web =
            || Peers::new().add::<Group>("web", &group("web").set("members", json!(["alice"])));
        let absent = web().add_peer(user("user.a", "alice", &["read", "delete"], &[]));
        assert_eq!(refusal(&absent), "`user.a` is listed in `members` but declared absent");
        let twice = web().add_peer(user("user.a", "alice", &["create"], &["web"]));
        assert_eq!(
            refusal(&twice),
            "`user.a` is listed in `members` and also joins this group itself"
        );
    }

    #[test]
    fn groups_cannot_share_an_id() {
        let declared = |name: &str, gid: u32| {
            let declaration = group(name).set("gid", gid);
            (
                format!("group.{name}").parse().unwrap(),
                runtime_sdk::testing::compile::<Group>(
                    &declaration,
                    runtime_sdk::testing::any_digest,
                )
                .unwrap(),
            )
        };
        let found = conflicts(&[declared("a", 7), declared("b", 8), declared("c", 7)]);
        assert_eq!(found.len(), 1);
        assert_eq!(found[0].resources, ["group.a".parse().unwrap(), "group.c".parse().unwrap()]);
        assert_eq!(found[0].message, "more than one group has the id 7");
    }
}
