//! Resource type `group`: a group of users, or its absence.
//!
//! Omitted attributes keep their value on the node. Memberships are managed either here for the
//! whole group, or by the type `user` for each user, never by both. Unsupported on purpose: group
//! passwords and administrators, renaming, and changing the group of files after a change of the
//! id.

mod discover;
mod order;
mod state;

use std::collections::BTreeSet;
use std::time::Duration;

use runtime_sdk::{
    AccountId, AccountName, Attributes, Capability, Catalog, Claim, Compiled, Definition,
    DefinitionResult, Diagnostic, Edge, Effect, Footprint, ImpactKind, Parameters, Part, Presence,
    ResourceId, Semantics,
};
use serde::{Deserialize, Serialize};

/// Time limit. Account tools wait for each other's locks, and a directory service may answer
/// slowly.
const TIMEOUT: Duration = Duration::from_secs(2 * 60);

/// The attributes of a declaration, which are also its desired state.
#[derive(Debug, PartialEq, Attributes, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Desired {
    /// Name of the group: at most 32 letters, digits, `_`, `.` and `-`, starting with a letter or
    /// `_`.
    #[attribute(identity, exported)]
    pub name: AccountName,
    /// Presence of the group.
    #[attribute(ensure, identity, exported)]
    pub ensure: Presence,
    /// Numeric group id, from 1 to 4294967294. If it changes, existing files keep the old id.
    #[attribute(exported)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gid: Option<AccountId>,
    /// If true, a new group gets an id from the range of system groups. Has no effect on an
    /// existing group.
    #[attribute(default = false)]
    pub system: bool,
    /// Complete list of the group's members. An empty list removes all members. Users that have
    /// this group as their primary group need not be listed. If `members` is set, no `user`
    /// resource can name this group in `groups`.
    #[attribute(identity, role = NeededUser)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub members: Option<BTreeSet<AccountName>>,
}

pub struct Group;

runtime_sdk::export_resource_type!(Group);

impl Definition for Group {
    const TYPE: &'static str = "group";
    const SCHEMA_VERSION: u32 = 1;
    const SUMMARY: &'static str = "A group of users, or its absence.";

    type Attributes = Desired;
    type Desired = Desired;

    fn capabilities() -> Vec<Capability> {
        let request = |action, reason| Capability::new("accounts", action, "*", reason);
        vec![
            request("read", "to compare groups with their declaration"),
            request("create", "to create declared groups"),
            request("modify", "to change declared groups"),
            request("delete", "to remove groups that are declared absent"),
        ]
    }

    fn footprint(parameters: &Parameters) -> DefinitionResult<Footprint> {
        let AccountName(name) = Desired::name(parameters)?;
        let mut footprint =
            Footprint::empty().effect(Effect::group(&name, actions(Desired::ensure(parameters)?)));
        if let Some(members) = Desired::members(parameters)? {
            // Otherwise each membership belongs to its user.
            footprint.claims.push(Claim::new("group", name).part(Part::All));
            // `order` finds the members by these effects.
            footprint
                .effects
                .extend(members.iter().map(|member| Effect::user(&member.0, &["read"])));
        }
        Ok(footprint)
    }

    fn compile(parameters: &Parameters) -> DefinitionResult<Compiled<Desired>> {
        let desired = Desired::read(parameters)?;
        for (name, is_set) in [
            ("gid", desired.gid.is_some()),
            ("system", desired.system),
            ("members", desired.members.is_some()),
        ] {
            if is_set && desired.ensure == Presence::Absent {
                return Err(Diagnostic::inapplicable(name, desired.ensure).into());
            }
        }
        Ok(Compiled::new(desired))
    }

    fn validate(desired: &Desired) -> DefinitionResult<Semantics> {
        let capabilities =
            actions(desired.ensure).iter().map(|action| format!("accounts.{action}")).collect();
        let memberships = desired.members.iter().flatten().map(|member| {
            ImpactKind::GivesAccess
                .on(format!("the group `{}` of `{}`", desired.name.0, member.0), "members")
        });
        Ok(Semantics { capabilities, ..Semantics::of::<Self>(desired, TIMEOUT)? }
            .impacts(memberships))
    }

    fn relationships(
        id: &ResourceId,
        _: Option<&Desired>,
        catalog: &Catalog,
    ) -> DefinitionResult<Vec<Edge>> {
        order::edges(id, catalog)
    }
}

fn actions(ensure: Presence) -> &'static [&'static str] {
    match ensure {
        Presence::Present => &["read", "create", "modify"],
        Presence::Absent => &["read", "delete"],
    }
}

#[cfg(test)]
mod tests {
    use runtime_sdk::testing::{self, Declaration};
    use runtime_sdk::{DefinitionError, json as canonical};
    use serde_json::json;

    use super::*;

    fn group() -> Declaration {
        Declaration::new().set("name", "web")
    }

    fn desired(declaration: &Declaration) -> String {
        canonical::canonical(&testing::compile::<Group>(declaration, testing::any_digest).unwrap())
            .unwrap()
    }

    fn refusal(declaration: &Declaration) -> Diagnostic {
        match testing::compile::<Group>(declaration, testing::any_digest)
            .expect_err("the declaration is refused")
        {
            DefinitionError::Invalid(mut all) => all.remove(0),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn description_is_valid() {
        testing::check_description::<Group>();
    }

    #[test]
    fn name_alone_manages_no_attributes() {
        assert_eq!(desired(&group()), r#"{"ensure":"present","name":"web","system":false}"#);
    }

    #[test]
    fn members_are_sorted_and_unique() {
        let declaration = group().set("gid", 812).set("members", json!(["b", "a", "b"]));
        assert_eq!(
            desired(&declaration),
            r#"{"ensure":"present","gid":812,"members":["a","b"],"name":"web","system":false}"#
        );
        assert!(
            desired(&group().set("members", json!([]))).contains(r#""members":[]"#),
            "none is not unmanaged"
        );
    }

    #[test]
    fn definition_functions_agree() {
        let absent = group().set("ensure", "absent");
        let all = group().set("gid", 812).set("system", true).set("members", json!(["a"]));
        for declaration in [group(), absent, all, group().set("members", json!([]))] {
            testing::agree::<Group>(&declaration);
        }
    }

    #[test]
    fn compile_error_names_attribute() {
        let invalid = [
            (group().set("name", "-r"), "name"),
            (group().set("gid", 0), "gid"),
            (group().set("gid", -1), "gid"),
            (group().set("members", json!(["a:b"])), "members"),
            (group().set("ensure", "absent").set("gid", 7), "gid"),
            (group().set("ensure", "absent").set("members", json!([])), "members"),
            (group().set("ensure", "absent").set("system", true), "system"),
            (group().set("ensure", "gone"), "ensure"),
        ];
        for (declaration, attribute) in invalid {
            assert_eq!(refusal(&declaration).attribute.as_deref(), Some(attribute));
        }
    }

    #[test]
    fn members_are_claimed_separately() {
        let footprint =
            |declaration: Declaration| testing::footprint::<Group>(&declaration).unwrap();
        assert!(footprint(group()).claims.is_empty(), "the host derives the one of the group");
        let whole = footprint(group().set("members", json!(["a"])));
        assert_eq!(whole.claims[0].part, Some(Part::All), "every membership");
        assert_eq!(whole.effects[1], Effect::user("a", &["read"]));
        let deferred = group().deferred("gid");
        assert_eq!(
            footprint(deferred).effects,
            [Effect::group("web", &["read", "create", "modify"])]
        );
    }

    #[test]
    fn validate_rejects_forged_state() {
        let invalid = [
            r#"{"ensure":"present","name":"web"}"#,
            r#"{"ensure":"present","name":"a:b","system":false}"#,
            r#"{"ensure":"present","gid":0,"name":"web","system":false}"#,
            r#"{"ensure":"present","gid":4294967295,"name":"web","system":false}"#,
            r#"{"ensure":"present","members":["b","a"],"name":"web","system":false}"#,
            r#"{"ensure":"present","members":["a","a"],"name":"web","system":false}"#,
            r#"{"ensure":"present","members":["-a"],"name":"web","system":false}"#,
            r#"{"ensure":"absent","gid":7,"name":"web","system":false}"#,
            r#"{"ensure":"absent","name":"web","system":true}"#,
            r#"{"ensure":"present","extra":1,"name":"web","system":false}"#,
        ];
        for text in invalid {
            let accepted = canonical::parse_canonical::<Desired>(text)
                .ok()
                .and_then(|desired| Group::validate(&desired).ok());
            assert_eq!(accepted, None, "{text}");
        }
    }
}
