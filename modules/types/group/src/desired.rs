//! Desired state of a group: compilation, validation and semantics.

use std::time::Duration;

use runtime_sdk::{
    AccountId, AccountName, Claim, Compiled, DefinitionResult, Diagnostic, Effect, Footprint,
    Parameters, Presence, Semantics,
};
use serde::{Deserialize, Serialize};

use crate::attributes::Attributes;

/// Time limit. Account tools wait for each other's locks, and a directory service may answer
/// slowly.
const TIMEOUT: Duration = Duration::from_secs(2 * 60);

/// Desired state of a group. `None` keeps the value on the node.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Desired {
    pub name: AccountName,
    pub ensure: Presence,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gid: Option<AccountId>,
    /// True if a new group gets an id from the range of system groups.
    pub system: bool,
    /// Complete list of members, sorted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub members: Option<Vec<AccountName>>,
}

/// Attributes that determine claims and effects.
pub struct Identity {
    name: AccountName,
    ensure: Presence,
    members: Option<Vec<AccountName>>,
}

impl Identity {
    /// Returns the effects on the group. Managed members add a claim on all memberships of the
    /// group, which otherwise belong to the users.
    pub fn footprint(&self) -> Footprint {
        let actions: &[&str] = match self.ensure {
            Presence::Present => &["read", "create", "modify"],
            Presence::Absent => &["read", "delete"],
        };
        let mut footprint = Footprint::empty().effect(Effect::group(&self.name.0, actions));
        if self.members.is_some() {
            footprint
                .claims
                .push(Claim::new("group", self.name.0.clone()).part(runtime_sdk::Part::All));
            // Read access makes the users visible to `order`, which derives the order from these
            // effects.
            footprint.effects.extend(
                self.members.iter().flatten().map(|member| Effect::user(&member.0, &["read"])),
            );
        }
        footprint
    }
}

impl Desired {
    fn identity(&self) -> Identity {
        Identity { name: self.name.clone(), ensure: self.ensure, members: self.members.clone() }
    }
}

/// Reads the attributes that determine claims and effects.
pub fn identity(parameters: &Parameters) -> DefinitionResult<Identity> {
    Ok(Identity {
        name: Attributes::name(parameters)?,
        ensure: Attributes::ensure(parameters)?,
        members: members(parameters)?,
    })
}

/// Returns the declared members, sorted and without duplicates.
fn members(parameters: &Parameters) -> DefinitionResult<Option<Vec<AccountName>>> {
    Ok(Attributes::members(parameters)?.map(|mut members| {
        members.sort();
        members.dedup();
        members
    }))
}

pub fn compile(parameters: &Parameters) -> DefinitionResult<Compiled<Desired>> {
    let Identity { name, ensure, members } = identity(parameters)?;
    let system = Attributes::system(parameters)?;
    if ensure == Presence::Absent {
        let parameters =
            [("gid", parameters.has("gid")?), ("system", system), ("members", members.is_some())];
        if let Some((name, _)) = parameters.iter().find(|(_, is_set)| *is_set) {
            return Err(Diagnostic::inapplicable(name, Presence::Absent).into());
        }
    }
    Ok(Compiled::new(Desired { name, ensure, gid: Attributes::gid(parameters)?, system, members }))
}

/// Checks a complete desired state and returns its semantics.
pub fn validate(desired: &Desired) -> DefinitionResult<Semantics> {
    let Desired { name, ensure, gid, system, members } = desired;
    if !name.is_valid() {
        return Err(AccountName::refusal("name").into());
    }
    if gid.is_some_and(|gid| !gid.is_valid()) {
        return Err(AccountId::refusal("gid").into());
    }
    if let Some(members) = members {
        if members.iter().any(|member| !member.is_valid()) {
            return Err(AccountName::refusal("members").into());
        }
        if members.windows(2).any(|pair| pair[0] >= pair[1]) {
            return Err(Diagnostic::at(
                "members",
                "`members` is not sorted, or contains a duplicate",
            )
            .into());
        }
    }
    let parameters = [("gid", gid.is_some()), ("system", *system), ("members", members.is_some())];
    if let (Presence::Absent, Some((name, _))) =
        (ensure, parameters.iter().find(|(_, is_set)| *is_set))
    {
        return Err(Diagnostic::inapplicable(name, Presence::Absent).into());
    }
    let semantics =
        Semantics::new(desired.identity().footprint(), TIMEOUT).capability("accounts.read");
    Ok(match ensure {
        Presence::Present => semantics.capability("accounts.create").capability("accounts.modify"),
        Presence::Absent => semantics.capability("accounts.delete"),
    })
}

#[cfg(test)]
mod tests {
    use runtime_sdk::testing::{self, Declaration};
    use runtime_sdk::{Definition as _, DefinitionError, json as canonical};
    use serde_json::json;

    use super::*;
    use crate::Group;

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
        assert_eq!(whole.claims[0].part, Some(runtime_sdk::Part::All), "every membership");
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
