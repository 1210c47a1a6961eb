//! Reads a group on the node, compares it with its declaration, and changes it.

use std::collections::BTreeSet;

use runtime_sdk::accounts::{self, GroupChange, NewGroup};
use runtime_sdk::node::unchanged;
use runtime_sdk::{
    Action, Change, Conflict, Context, Diagnostic, HostCall as _, InterruptedOperation, NodeResult,
    Outcome, Presence, Progress, ResourceId, StateType,
};
use serde::Serialize;

use crate::{Desired, Group};

/// State that was read from the node for one resource.
#[derive(Serialize)]
pub struct State {
    /// Group with the declared name, or `None` if it does not exist.
    group: Option<ObservedGroup>,
}

/// Group on the node.
#[derive(Serialize)]
struct ObservedGroup {
    gid: u32,
    /// Users that the group lists, sorted. `None` if the members are not managed.
    members: Option<Vec<String>>,
    /// True if the group is in the node's own account files, and can be changed there.
    #[serde(skip)]
    local: bool,
}

impl StateType for Group {
    type State = State;

    fn conflicts(groups: &[(ResourceId, Desired)], _: &Context) -> NodeResult<Vec<Conflict>> {
        Ok(crate::order::conflicts(groups))
    }

    fn read(desired: &Desired, context: &Context) -> NodeResult<State> {
        let declared = members(desired);
        let had_members = |last: Desired| {
            last.name == desired.name && last.members.is_some_and(|members| !members.is_empty())
        };
        // Only `members` has the claim and the right to change memberships.
        if declared.is_none()
            && desired.ensure == Presence::Present
            && context.last_desired().is_some_and(had_members)
        {
            return refuse(
                "members",
                "without `members`, the users that it has listed would stay in the group",
                "apply once with `members = []`; to keep them, run `runtime disown` for the group",
            );
        }
        let group = accounts::read_group(&desired.name.0).before_change("read the group")?;
        let group = group.map(|group| ObservedGroup {
            gid: group.id,
            members: declared.map(|declared| {
                let unwanted =
                    group.hidden_members.into_iter().filter(|member| !declared.contains(member));
                unwanted
                    .chain(group.members)
                    .collect::<BTreeSet<_>>()
                    .into_iter()
                    .collect::<Vec<_>>()
            }),
            local: group.local,
        });
        Ok(State { group })
    }

    fn expected_changes(desired: &Desired, State { group }: &State) -> NodeResult<Vec<Change>> {
        let changes = match (desired.ensure, group) {
            (Presence::Absent, None) => Vec::new(),
            (Presence::Absent, _) => vec![desired.ensure.change("exists")?],
            _ => differences(desired, group.as_ref())?,
        };
        let (Some(found), Some(Change { attribute, .. })) = (group, changes.first()) else {
            return Ok(changes);
        };
        // The host never does this, so a plan must not promise it.
        if found.gid == 0 && attribute != "members" {
            let what = if attribute == "gid" { "renumbered" } else { "removed" };
            return refuse(
                attribute,
                &format!("the group `{}` has the id 0, so it cannot be {what}", desired.name.0),
                &format!("remove `{attribute}`, or use another group"),
            );
        }
        if !found.local {
            return refuse(
                "name",
                "the group exists only in a directory service, so it cannot be changed on this node",
                "change it in the directory service, or use another name",
            );
        }
        Ok(changes)
    }

    fn action(desired: &Desired, state: &State) -> Action {
        match (desired.ensure, &state.group) {
            (Presence::Absent, _) => Action::Delete,
            (_, None) => Action::Create,
            _ => Action::Update,
        }
    }

    fn apply(desired: &Desired, checked: &State, context: &Context) -> NodeResult<Outcome> {
        // Another resource may have changed the members since the check, but nothing else.
        let now = Self::read(desired, context)?;
        let identity = |state: &State| state.group.as_ref().map(|group| (group.gid, group.local));
        if identity(&now) != identity(checked) {
            return refuse("name", "the group changed after the check", "apply again");
        }
        let name = &desired.name.0;
        let id = desired.gid.map(|gid| gid.0);
        let members = members(desired);
        let (step, result) = match (desired.ensure, now.group) {
            (Presence::Absent, _) => ("remove the group", accounts::delete_group(name)),
            (_, None) => {
                let group =
                    NewGroup { id, system: desired.system, members: members.unwrap_or_default() };
                ("create the group", accounts::create_group(name, &group))
            }
            (_, Some(found)) => {
                let id = id.filter(|id| *id != found.gid);
                let members = if members == found.members { None } else { members };
                if let Some(id) = id {
                    runtime_sdk::log::warning(&format!(
                        "files keep the old id, also in homes; `chown -R --from=:{} :{id} DIRECTORY` moves them",
                        found.gid
                    ));
                } else if members.is_none() {
                    return Ok(Outcome::changed());
                }
                ("change the group", accounts::change_group(name, &GroupChange { id, members }))
            }
        };
        Progress::new().whole(step, result)?;
        Ok(Outcome::changed())
    }

    /// The account tools change their files completely or not at all, so the resource can safely be
    /// checked and applied again.
    fn recover(_: &Desired, _: &InterruptedOperation, _: &Context) -> NodeResult<()> {
        Ok(())
    }
}

fn members(desired: &Desired) -> Option<Vec<String>> {
    Some(desired.members.as_ref()?.iter().map(|member| member.0.clone()).collect())
}

fn refuse<T>(attribute: &str, message: &str, hint: &str) -> NodeResult<T> {
    Err(unchanged(Diagnostic::at(attribute, message).hint(hint)))
}

/// Returns each managed attribute that differs from `found`, or all of them for a new group.
fn differences(desired: &Desired, found: Option<&ObservedGroup>) -> NodeResult<Vec<Change>> {
    let mut changes: Vec<_> =
        found.is_none().then(|| desired.ensure.change("does not exist")).into_iter().collect();
    let mut add = |attribute, before, after, reason: &str| {
        let reason = if found.is_some() { reason } else { "set on creation" };
        changes.push(Change::new(attribute, before, Some(after), reason));
    };
    let gid = found.map(|found| found.gid);
    if let Some(declared) = desired.gid
        && gid != Some(declared.0)
    {
        add(
            "gid",
            gid.map(Into::into),
            declared.0.into(),
            "the id differs; files keep the old one",
        );
    }
    let present = found.and_then(|found| found.members.clone()).unwrap_or_default();
    if let Some(declared) = members(desired)
        && declared != present
    {
        let shared = declared.iter().filter(|member| present.contains(member)).count();
        let reason = match (declared.len() - shared, present.len() - shared) {
            (missing, 0) => format!("{missing} missing"),
            (0, more) => format!("{more} not declared"),
            (missing, more) => format!("{missing} missing, {more} not declared"),
        };
        add("members", found.map(|_| present.into()), declared.into(), &reason);
    }
    changes.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use runtime_sdk::{AccountId, AccountName, EffectClass, LifecycleError};

    use super::*;

    fn desired(ensure: Presence) -> Desired {
        Desired { name: AccountName("web".into()), ensure, gid: None, system: false, members: None }
    }

    fn members(names: &[&str]) -> Option<BTreeSet<AccountName>> {
        Some(names.iter().map(|name| AccountName((*name).into())).collect())
    }

    fn found(gid: u32, names: &[&str]) -> State {
        let members = Some(names.iter().map(|name| (*name).to_owned()).collect());
        State { group: Some(ObservedGroup { gid, members, local: true }) }
    }

    fn reasons(desired: &Desired, state: &State) -> Vec<(String, String)> {
        Group::expected_changes(desired, state)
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
            let LifecycleError::Failed(failure) =
                Group::expected_changes(declared, &found(0, &[])).unwrap_err()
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
            Group::expected_changes(&desired(Presence::Absent), &state).unwrap_err()
        else {
            panic!()
        };
        assert_eq!(failure.effect_class, EffectClass::BeforeChange);
    }
}
