//! Orders a group after its members, and finds groups that cannot be managed together.
//!
//! Only the effects of resources of other types are known here. A present user may be created, an
//! absent one may only be deleted, and a user has a `join` effect on each of its groups.

use std::collections::BTreeMap;

use runtime_sdk::{
    AccountId, Catalog, Conflict, DefinitionError, DefinitionResult, Diagnostic, Edge, Effect,
    Peer, ResourceId,
};

use crate::Desired;

/// Reason for ordering a group after its members.
const MEMBER_ORDER_REASON: &str = "a group is applied after the users that it lists in `members`";

/// Returns the order of one group relative to its members.
pub fn edges(id: &ResourceId, catalog: &Catalog) -> DefinitionResult<Vec<Edge>> {
    let own = catalog
        .find(id)
        .ok_or_else(|| DefinitionError::Other(format!("the catalog does not contain `{id}`")))?;
    let members: Vec<&[u8]> = own
        .effects
        .iter()
        .filter(|effect| effect.domain == "user")
        .map(|effect| &effect.key[..])
        .collect();
    if members.is_empty() {
        return Ok(Vec::new());
    }
    let name = own
        .effects
        .iter()
        .find(|effect| effect.domain == "group")
        .map(|effect| effect.key.clone())
        .unwrap_or_default();
    let users = catalog.of_type("user");
    let listed = users
        .iter()
        .filter(|peer| managed_user(peer).is_some_and(|user| members.contains(&&user.key[..])));
    listed.map(|peer| edge(id, &name, peer)).collect()
}

/// Returns the effect on the user that `peer` manages, if it manages one.
fn managed_user(peer: &Peer) -> Option<&Effect> {
    peer.effects.iter().find(|effect| {
        effect.domain == "user" && (has_action(effect, "create") || has_action(effect, "delete"))
    })
}

fn has_action(effect: &Effect, action: &str) -> bool {
    effect.actions.iter().any(|own| own == action)
}

fn edge(id: &ResourceId, name: &[u8], user: &Peer) -> DefinitionResult<Edge> {
    if managed_user(user).is_some_and(|effect| has_action(effect, "delete")) {
        let message = format!("`{}` is listed in `members` but declared absent", user.id);
        return Err(Diagnostic::at("members", message)
            .hint("remove the user from `members`, or declare the user present")
            .into());
    }
    if user
        .effects
        .iter()
        .any(|effect| effect.domain == "group" && effect.key == name && has_action(effect, "join"))
    {
        let message =
            format!("`{}` is listed in `members` and also joins this group itself", user.id);
        return Err(Diagnostic::at("members", message)
            .hint("declare the membership only once: remove the user from `members`")
            .into());
    }
    Ok(Edge::after(id, &user.id, MEMBER_ORDER_REASON))
}

/// Finds groups that declare the same id.
pub fn conflicts(group: &[(ResourceId, Desired)]) -> Vec<Conflict> {
    let mut by_id: BTreeMap<AccountId, Vec<ResourceId>> = BTreeMap::new();
    for (id, desired) in group {
        if let Some(gid) = desired.gid {
            by_id.entry(gid).or_default().push(id.clone());
        }
    }
    let message = |gid: AccountId| format!("more than one group has the id {}", gid.0);
    let shared = by_id.into_iter().filter(|(_, resources)| resources.len() > 1);
    shared.map(|(gid, resources)| Conflict { resources, message: message(gid) }).collect()
}

#[cfg(test)]
mod tests {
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
