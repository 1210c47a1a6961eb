//! Observed state of the group, and its comparison with the desired state.

use std::collections::BTreeSet;

use runtime_sdk::node::unchanged;
use runtime_sdk::{
    AccountName, Change, Diagnostic, HostCall as _, NodeResult, Presence, Value, accounts,
};
use serde::Serialize;
use serde_json::json;

use crate::Desired;

/// State that was read from the node for one resource.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct State {
    /// Group with the declared name, or `None` if it does not exist.
    pub group: Option<ObservedGroup>,
}

/// Group on the node.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct ObservedGroup {
    pub gid: u32,
    /// Users that the group lists, sorted. `None` if the members are not managed.
    pub members: Option<Vec<String>>,
    /// True if the group is in the node's own account files, and can be changed there.
    #[serde(skip)]
    pub local: bool,
}

impl State {
    /// Returns true if both states are equal, ignoring the members.
    pub fn matches_except_members(&self, other: &State) -> bool {
        let without = |state: &State| {
            state.group.clone().map(|group| ObservedGroup { members: None, ..group })
        };
        without(self) == without(other)
    }
}

/// Reads the group from the node.
pub fn read(desired: &Desired) -> NodeResult<State> {
    let group = accounts::read_group(&desired.name.0).before_change("read the group")?;
    let found = |group: accounts::Group| ObservedGroup {
        gid: group.id,
        members: desired.members.as_ref().map(|declared| {
            let unwanted = group
                .hidden_members
                .into_iter()
                .filter(|member| declared.iter().all(|declared| declared.0 != *member));
            group.members.into_iter().chain(unwanted).collect::<BTreeSet<_>>().into_iter().collect()
        }),
        local: group.local,
    };
    Ok(State { group: group.map(found) })
}

/// Returns the differences, or an empty list if the node is as desired.
///
/// # Errors
/// If a difference cannot be changed: the group exists only in a directory service, or it has the
/// id 0 and would be removed or get another id.
pub fn changes(desired: &Desired, state: &State) -> NodeResult<Vec<Change>> {
    if state.group.as_ref().is_some_and(|found| found.gid == 0) {
        protect_root_group(desired)?;
    }
    let changes = match (desired.ensure, &state.group) {
        (Presence::Absent, None) => Vec::new(),
        (Presence::Absent, Some(_)) => vec![desired.ensure.change("exists")?],
        (Presence::Present, None) => {
            let mut changes = vec![desired.ensure.change("does not exist")?];
            changes.extend(differences(desired, None)?);
            changes
        }
        (Presence::Present, Some(found)) => differences(desired, Some(found))?,
    };
    match &state.group {
        Some(found) if !found.local && !changes.is_empty() => Err(unchanged(
            Diagnostic::at("name", "the group exists only in a directory service, so it cannot be changed on this node")
                .hint("change it in the directory service, or use another name"),
        )),
        _ => Ok(changes),
    }
}

/// Rejects removing the group with the id 0 or changing its id. The host never does this, so a
/// plan must not promise it.
fn protect_root_group(desired: &Desired) -> NodeResult<()> {
    let (attribute, what) = match (desired.ensure, desired.gid) {
        (Presence::Absent, _) => ("ensure", "removed"),
        (Presence::Present, Some(_)) => ("gid", "renumbered"),
        (Presence::Present, None) => return Ok(()),
    };
    let message = format!("the group `{}` has the id 0, so it cannot be {what}", desired.name.0);
    Err(unchanged(
        Diagnostic::at(attribute, message)
            .hint(format!("remove `{attribute}`, or use another group")),
    ))
}

const CREATION_REASON: &str = "set on creation";

/// Returns each managed attribute that differs from `found`, or all of them for a new group.
fn differences(desired: &Desired, found: Option<&ObservedGroup>) -> NodeResult<Vec<Change>> {
    let mut changes = Vec::new();
    if let Some(declared) = desired.gid
        && found.is_none_or(|found| found.gid != declared.0)
    {
        let reason = if found.is_some() {
            "the id differs; files keep the old one"
        } else {
            CREATION_REASON
        };
        changes.push(Change::new(
            "gid",
            found.map(|found| json!(found.gid)),
            Some(json!(declared)),
            reason,
        )?);
    }
    if let Some(declared) = &desired.members {
        let own = found.map(|found| found.members.clone().unwrap_or_default());
        let reason = members_reason(declared, own.as_deref());
        changes.extend(
            reason
                .map(|reason| {
                    Change::new("members", own.map(Value::from), Some(json!(declared)), reason)
                })
                .transpose()?,
        );
    }
    Ok(changes)
}

/// Describes how the members differ, or returns `None` if they do not. A new group has no members
/// yet.
fn members_reason(declared: &[AccountName], own: Option<&[String]>) -> Option<String> {
    let Some(own) = own else { return (!declared.is_empty()).then(|| CREATION_REASON.to_owned()) };
    let missing = declared.iter().filter(|member| !own.contains(&member.0)).count();
    let more =
        own.iter().filter(|member| !declared.iter().any(|declared| declared.0 == **member)).count();
    match (missing, more) {
        (0, 0) => None,
        (missing, 0) => Some(format!("{missing} missing")),
        (0, more) => Some(format!("{more} not declared")),
        (missing, more) => Some(format!("{missing} missing, {more} not declared")),
    }
}

#[cfg(test)]
mod tests {
    use runtime_sdk::{AccountId, EffectClass, LifecycleError};

    use super::*;

    fn desired(ensure: Presence) -> Desired {
        Desired { name: AccountName("web".into()), ensure, gid: None, system: false, members: None }
    }

    fn members(names: &[&str]) -> Option<Vec<AccountName>> {
        Some(names.iter().map(|name| AccountName((*name).into())).collect())
    }

    fn found(gid: u32, names: &[&str]) -> State {
        let members = Some(names.iter().map(|name| (*name).to_owned()).collect());
        State { group: Some(ObservedGroup { gid, members, local: true }) }
    }

    fn reasons(desired: &Desired, state: &State) -> Vec<(String, String)> {
        changes(desired, state)
            .unwrap()
            .into_iter()
            .map(|change| (change.attribute, change.reason))
            .collect()
    }

    #[test]
    fn omitted_attributes_are_ignored() {
        assert_eq!(reasons(&desired(Presence::Present), &found(7, &["a"])), []);
        assert_eq!(reasons(&desired(Presence::Absent), &State { group: None }), []);
    }

    #[test]
    fn new_group_lists_all_attributes() {
        let declared = Desired {
            gid: Some(AccountId(7)),
            members: members(&["a"]),
            ..desired(Presence::Present)
        };
        let names: Vec<String> =
            reasons(&declared, &State { group: None }).into_iter().map(|(name, _)| name).collect();
        assert_eq!(names, ["ensure", "gid", "members"]);
        let empty = Desired { members: members(&[]), ..desired(Presence::Present) };
        assert_eq!(
            reasons(&empty, &State { group: None }).len(),
            1,
            "a group that is made has no members"
        );
    }

    #[test]
    fn differences_have_reasons() {
        let declared = Desired {
            gid: Some(AccountId(7)),
            members: members(&["a", "b"]),
            ..desired(Presence::Present)
        };
        assert_eq!(reasons(&declared, &found(7, &["a", "b"])), []);
        assert_eq!(
            reasons(&declared, &found(8, &["a", "b"])),
            [("gid".into(), "the id differs; files keep the old one".into())]
        );
        let reason = |names: &[&str]| reasons(&declared, &found(7, names)).remove(0).1;
        assert_eq!(reason(&["a"]), "1 missing");
        assert_eq!(reason(&["a", "b", "c"]), "1 not declared");
        assert_eq!(reason(&["c"]), "2 missing, 1 not declared");
        assert_eq!(
            reasons(&desired(Presence::Absent), &found(7, &[])),
            [("ensure".into(), "exists".into())]
        );
    }

    #[test]
    fn root_group_is_never_removed() {
        let renumbered = Desired { gid: Some(AccountId(7)), ..desired(Presence::Present) };
        for (declared, attribute) in [(&desired(Presence::Absent), "ensure"), (&renumbered, "gid")]
        {
            let LifecycleError::Failed(failure) = changes(declared, &found(0, &[])).unwrap_err()
            else {
                panic!("{attribute}")
            };
            assert_eq!(failure.diagnostic.attribute.as_deref(), Some(attribute));
        }
        let listed = Desired { members: members(&["a"]), ..desired(Presence::Present) };
        assert_eq!(reasons(&listed, &found(0, &[])).len(), 1, "whatever else may be changed");
    }

    #[test]
    fn ldap_group_cannot_be_changed() {
        let mut state = found(7, &[]);
        if let Some(found) = &mut state.group {
            found.local = false;
        }
        assert_eq!(reasons(&desired(Presence::Present), &state), []);
        let LifecycleError::Failed(failure) =
            changes(&desired(Presence::Absent), &state).unwrap_err()
        else {
            panic!()
        };
        assert_eq!(failure.effect_class, EffectClass::BeforeChange);
    }
}
