//! Orders a user relative to the declared groups, and rejects contradictions between them.
//!
//! Only the effects of a group are known here: a present group may be created, an absent one may
//! only be deleted.

use runtime_sdk::{
    Catalog, DefinitionError, DefinitionResult, Diagnostic, Edge, Effect, Peer, ResourceId,
};

/// Reason for ordering a user after its groups.
const REASON_AFTER_GROUPS: &str = "a user is applied after its groups";

/// Reason for ordering a removed user before the removed groups.
const REASON_BEFORE_GROUPS: &str = "users are removed before groups";

/// Reason for ordering the group with a removed user's name after the user.
const REASON_OWN_GROUP: &str = "removing a user can also remove the group with the same name";

/// Returns the order of one user relative to the declared groups.
pub fn edges(id: &ResourceId, catalog: &Catalog) -> DefinitionResult<Vec<Edge>> {
    let own = catalog
        .find(id)
        .ok_or_else(|| DefinitionError::Other(format!("the catalog does not contain `{id}`")))?;
    let homes = own.affected_paths.clone();
    let own = UserEffects::of(&own)
        .ok_or_else(|| DefinitionError::Other(format!("`{id}` has no effect on a user")))?;
    let edges = catalog.of_type("group").into_iter().map(|group| own.edge(id, &group));
    let is_home = |peer: &Peer| {
        peer.id.type_name == "file" && peer.affected_paths.iter().any(|path| homes.contains(path))
    };
    let created_homes = if own.is_removed { &[] } else { &homes[..] };
    let files = created_homes.iter().flat_map(|home| catalog.within(home)).filter(is_home);
    let files = files.map(|file| {
        Edge::after(&file.id, id, "a user creates its home").way_out("remove `manage_home`")
    });
    Ok(edges.collect::<DefinitionResult<Vec<_>>>()?.into_iter().flatten().chain(files).collect())
}

/// Properties of a user, derived from its effects.
struct UserEffects {
    name: Vec<u8>,
    is_removed: bool,
    /// Groups that the user joins.
    joins: Vec<Vec<u8>>,
    /// True if one of them is the primary group, so that no group is created with the user. The
    /// primary group is the one without a claim on the membership.
    has_primary: bool,
}

impl UserEffects {
    fn of(peer: &Peer) -> Option<Self> {
        let user = peer.effects.iter().find(|effect| effect.domain == "user")?;
        let joins: Vec<Vec<u8>> = peer
            .effects
            .iter()
            .filter(|effect| effect.domain == "group")
            .map(|effect| effect.key.clone())
            .collect();
        let is_membership = |group: &Vec<u8>| {
            peer.claims.iter().any(|claim| claim.domain == "group" && claim.key == *group)
        };
        let has_primary = joins.iter().any(|group| !is_membership(group));
        Some(Self {
            name: user.key.clone(),
            is_removed: has_action(user, "delete"),
            joins,
            has_primary,
        })
    }

    fn edge(&self, id: &ResourceId, peer: &Peer) -> DefinitionResult<Option<Edge>> {
        let managed = |effect: &&Effect| {
            effect.domain == "group"
                && (has_action(effect, "create") || has_action(effect, "delete"))
        };
        let Some(group) = peer.effects.iter().find(managed) else { return Ok(None) };
        let goes_away = has_action(group, "delete");
        let is_joined = self.joins.contains(&group.key);
        let is_own = group.key == self.name && !self.has_primary;
        match (self.is_removed, goes_away) {
            (true, true) => Ok(Some(Edge::after(&peer.id, id, REASON_BEFORE_GROUPS))),
            (true, false) if group.key == self.name => {
                Ok(Some(Edge::after(&peer.id, id, REASON_OWN_GROUP)))
            }
            (true, false) => Ok(None),
            (false, true) if is_joined => Err(absent_group_error(&peer.id).into()),
            (false, false) if is_joined => Ok(Some(Edge::after(id, &peer.id, REASON_AFTER_GROUPS))),
            (false, true) if is_own => Err(own_group_error(&peer.id).into()),
            (false, false) if is_own => Ok(Some(Edge::after(id, &peer.id, REASON_AFTER_GROUPS))),
            (false, _) => Ok(None),
        }
    }
}

fn has_action(effect: &Effect, action: &str) -> bool {
    effect.actions.iter().any(|own| own == action)
}

fn absent_group_error(group: &ResourceId) -> Diagnostic {
    Diagnostic::new(format!("the user joins `{group}`, which is declared absent"))
        .hint("declare the group present, or remove it from `group` and `groups`")
}

fn own_group_error(group: &ResourceId) -> Diagnostic {
    let message = format!(
        "the primary group defaults to the group with the user's name, which `{group}` declares absent"
    );
    Diagnostic::at("group", message).hint("set another primary group in `group`")
}

#[cfg(test)]
mod tests {
    use runtime_sdk::testing::{Declaration, Peers, foreign};
    use serde_json::json;

    use super::*;
    use crate::User;

    fn user() -> Declaration {
        Declaration::new().set("name", "web")
    }

    fn group(address: &str, name: &str, ensure: &str) -> Peer {
        let actions: &[&str] =
            if ensure == "absent" { &["delete", "read"] } else { &["create", "modify", "read"] };
        foreign(address, Vec::new(), vec![Effect::group(name, actions)], Vec::new())
    }

    /// Returns the edges of the user, as `first < second`.
    fn orders(declaration: &Declaration, groups: &[Peer]) -> Result<Vec<String>, String> {
        let peers = groups
            .iter()
            .fold(Peers::new().add_deferred::<User>("web", declaration), |peers, group| {
                peers.add_peer(group.clone())
            });
        match peers.relationships::<User>("web") {
            Ok(edges) => Ok(edges
                .iter()
                .map(|edge| format!("{} < {}", edge.prerequisite, edge.dependent))
                .collect()),
            Err(DefinitionError::Invalid(mut all)) => Err(all.remove(0).message),
            Err(other) => panic!("{other:?}"),
        }
    }

    #[test]
    fn user_follows_its_groups() {
        let groups = [
            group("group.w", "web", "present"),
            group("group.a", "adm", "present"),
            group("group.o", "other", "present"),
        ];
        let declaration = user().set("group", "web").set("groups", json!(["adm"])).deferred("uid");
        assert_eq!(
            orders(&declaration, &groups).unwrap(),
            ["group.a < user.web", "group.w < user.web"]
        );
    }

    #[test]
    fn removed_user_precedes_removed_groups() {
        let gone = user().set("ensure", "absent");
        let groups = [
            group("group.a", "adm", "absent"),
            group("group.w", "web", "present"),
            group("group.o", "other", "present"),
        ];
        assert_eq!(orders(&gone, &groups).unwrap(), ["user.web < group.a", "user.web < group.w"]);
    }

    #[test]
    fn absent_group_cannot_be_joined() {
        let absent = [group("group.a", "adm", "absent")];
        let message = "the user joins `group.a`, which is declared absent";
        assert_eq!(orders(&user().set("groups", json!(["adm"])), &absent).unwrap_err(), message);
        assert_eq!(orders(&user().set("group", "adm"), &absent).unwrap_err(), message);
        assert_eq!(orders(&user(), &absent).unwrap(), [""; 0]);
        let own = [group("group.w", "web", "absent")];
        let message = "the primary group defaults to the group with the user's name, which `group.w` declares absent";
        assert_eq!(orders(&user(), &own).unwrap_err(), message);
        assert_eq!(
            orders(&user().set("group", 100), &own).unwrap(),
            [""; 0],
            "another primary group"
        );
    }

    #[test]
    fn user_follows_group_of_same_name() {
        let own = [group("group.w", "web", "present")];
        assert_eq!(orders(&user(), &own).unwrap(), ["group.w < user.web"]);
        assert_eq!(
            orders(&user().set("groups", json!(["adm"])), &own).unwrap(),
            ["group.w < user.web"]
        );
        assert_eq!(
            orders(&user().set("group", 100), &own).unwrap(),
            [""; 0],
            "another primary group"
        );
    }
}
