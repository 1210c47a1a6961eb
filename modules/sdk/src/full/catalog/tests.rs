use serde::{Deserialize, Serialize};

use super::*;
use crate::testing::{Declaration, Peers, foreign};
use crate::{
    Capability, Compiled, DefinitionError, DefinitionResult, Footprint, Parameters, Semantics,
    TestedState,
};

#[derive(runtime_sdk_derive::Attributes)]
struct GroupAttributes {
    /// Name of the group.
    #[attribute(identity, exported)]
    name: String,
    /// Name of a group that must exist first.
    after: Option<String>,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Desired {
    #[serde(skip_serializing_if = "Option::is_none")]
    after: Option<String>,
    name: String,
}

/// A type that is applied after the group in `after`. It requests a shared action if a file
/// beneath `/etc/groups` changes.
struct Group;

impl Definition for Group {
    const TYPE: &'static str = "group";
    const SCHEMA_VERSION: u32 = 1;
    const SUMMARY: &'static str = "A group.";

    type Attributes = GroupAttributes;
    type Desired = Desired;

    fn capabilities() -> Vec<Capability> {
        Vec::new()
    }

    fn footprint(_: &Parameters) -> DefinitionResult<Footprint> {
        Ok(Footprint::empty())
    }

    fn compile(declaration: &Parameters) -> DefinitionResult<Compiled<Desired>> {
        Ok(Compiled::new(Desired {
            after: GroupAttributes::after(declaration)?,
            name: GroupAttributes::name(declaration)?,
        }))
    }

    fn validate(_: &Desired) -> DefinitionResult<Semantics> {
        Ok(Semantics::new(Footprint::empty(), std::time::Duration::from_secs(1))
            .prerequisite("groups.reload"))
    }

    fn test_view(desired: &Desired) -> DefinitionResult<TestedState> {
        TestedState::new(&serde_json::json!({ "name": desired.name, "after": desired.after }))
    }

    fn relationships(
        id: &ResourceId,
        desired: Option<&Desired>,
        catalog: &Catalog,
    ) -> DefinitionResult<Vec<Edge>> {
        let predecessor = desired.and_then(|desired| desired.after.as_deref());
        let peers = catalog.of::<Self>()?;
        let earlier = peers.iter().filter(|peer| {
            peer.desired.as_ref().is_some_and(|peer| Some(peer.name.as_str()) == predecessor)
        });
        let named = earlier.map(|peer| Edge::after(id, &peer.id, "it builds on that group"));
        let is_below = |path: &Vec<u8>| path.starts_with(b"/etc/groups/");
        let all = catalog.all();
        let files = all.iter().filter(|peer| peer.affected_paths.iter().any(is_below));
        Ok(named.chain(files.map(|peer| Edge::action(id, &peer.id, "groups.reload"))).collect())
    }
}

fn group(name: &str) -> Declaration {
    Declaration::new().set("name", name)
}

fn id(address: &str) -> ResourceId {
    address.parse().unwrap()
}

#[test]
fn own_peers_have_desired_state() {
    let peers = Peers::new()
        .add::<Group>("wheel", &group("wheel"))
        .add::<Group>("ops", &group("ops").set("after", "wheel"));
    assert_eq!(peers.relationships::<Group>("wheel").unwrap(), []);
    let edge = Edge::after(&id("group.ops"), &id("group.wheel"), "it builds on that group");
    assert_eq!(peers.relationships::<Group>("ops").unwrap(), [edge]);
}

#[test]
fn deferred_peer_has_no_desired_state() {
    let ops = group("ops").set("after", "wheel");
    let peers =
        Peers::new().add_deferred::<Group>("wheel", &group("wheel")).add::<Group>("ops", &ops);
    assert_eq!(peers.relationships::<Group>("ops").unwrap(), []);
}

#[test]
fn peers_are_found_by_affected_path() {
    let file = foreign("file.groups", Vec::new(), Vec::new(), vec![b"/etc/groups/ops".to_vec()]);
    let other = foreign("file.other", Vec::new(), Vec::new(), vec![b"/etc/other".to_vec()]);
    let peers = Peers::new().add::<Group>("ops", &group("ops")).add_peer(file).add_peer(other);
    let edge = Edge::action(&id("group.ops"), &id("file.groups"), "groups.reload");
    assert_eq!(peers.relationships::<Group>("ops").unwrap(), [edge]);
}

#[test]
fn malformed_peer_error_names_resource() {
    let strange = |text: &str| Peer {
        desired: Some(text.into()),
        ..foreign("group.strange", Vec::new(), Vec::new(), Vec::new())
    };
    for text in [r#"{"name":"x","secret":"hunter2"}"#, r#"{"name": "x"}"#, r#"{"name":5}"#] {
        let peers = Peers::new().add::<Group>("ops", &group("ops")).add_peer(strange(text));
        let error = peers.relationships::<Group>("ops").unwrap_err();
        let DefinitionError::Invalid(diagnostic) = error else { panic!("{error:?}") };
        assert!(
            diagnostic[0].message.starts_with("invalid desired state of `group.strange`: "),
            "{diagnostic:?}"
        );
        assert!(!diagnostic[0].message.contains("hunter2"));
    }
    let other = foreign("user.root", Vec::new(), Vec::new(), Vec::new());
    let error = TypedPeer::<Group>::decode(other).err().unwrap();
    assert!(
        matches!(error, DefinitionError::Invalid(diagnostic) if diagnostic[0].message == "`user.root` is not of the type `group`")
    );
}
