//! Compares the desired with the observed state, for plans and for verification. Makes no host
//! calls.

use std::collections::BTreeSet;

use runtime_sdk::node::unchanged;
use runtime_sdk::{Change, Diagnostic, NodeResult, Presence, Value};
use serde_json::json;

use crate::attributes::Membership;
use crate::desired::Desired;
use crate::primary::PrimaryGroup;
use crate::state::{ObservedUser, State};

const REASON_NEW_USER: &str = "set on creation";

/// Returns the differences, or an empty list if the node is as desired.
///
/// # Errors
/// If a difference cannot be changed: the user exists only in a directory service, or it has
/// the id 0 and would be removed or get another id.
pub fn changes(desired: &Desired, state: &State) -> NodeResult<Vec<Change>> {
    if state.user.as_ref().is_some_and(|found| found.uid == 0) {
        protect_root(desired)?;
    }
    let changes = match (desired.ensure, &state.user) {
        (Presence::Absent, found) => removal_changes(desired, state, found.is_some())?,
        (Presence::Present, None) => {
            let mut changes = vec![desired.ensure.change("does not exist")?];
            changes.extend(differences(desired, state, None)?);
            changes
        }
        (Presence::Present, Some(found)) => differences(desired, state, Some(found))?,
    };
    match &state.user {
        Some(found) if !found.local && !changes.is_empty() => Err(unchanged(
            Diagnostic::at(
                "name",
                "the user exists only in a directory service, so it cannot be changed on this node",
            )
            .hint("change it in the directory service, or use another name"),
        )),
        _ => Ok(changes),
    }
}

/// Rejects removing the user with the id 0 or changing its id. The host never does this, so a plan
/// must not promise it.
fn protect_root(desired: &Desired) -> NodeResult<()> {
    let (attribute, what) = match (desired.ensure, desired.uid) {
        (Presence::Absent, _) => ("ensure", "removed"),
        (Presence::Present, Some(_)) => ("uid", "renumbered"),
        (Presence::Present, None) => return Ok(()),
    };
    let message = format!("the user `{}` has the id 0, so it cannot be {what}", desired.name.0);
    Err(unchanged(
        Diagnostic::at(attribute, message)
            .hint(format!("remove `{attribute}`, or use another user")),
    ))
}

fn removal_changes(desired: &Desired, state: &State, is_there: bool) -> NodeResult<Vec<Change>> {
    let mut changes = Vec::new();
    if is_there {
        changes.push(desired.ensure.change("exists")?);
    }
    if !state.home_users.is_empty() || state.home_is_foreign {
        return Err(unchanged(home_removal_error(desired, &state.home_users)));
    }
    if state.has_home == Some(true) {
        let reason = "exists; it is removed with all its contents";
        changes.push(Change::new("home", desired.managed_home().map(Value::from), None, reason)?);
    }
    Ok(changes)
}

/// Returns the error for a home directory that cannot be removed.
fn home_removal_error(desired: &Desired, users: &[String]) -> Diagnostic {
    let home = desired.managed_home().unwrap_or_default();
    match users {
        [] => Diagnostic::at(
            "home",
            format!("`{home}` cannot be removed: the account has another home directory, or does not own this one"),
        )
        .hint("remove `manage_home`, and remove the directory with a `file` resource"),
        users => Diagnostic::at(
            "home",
            format!("`{home}` cannot be removed: it belongs to `{}` or contains their home", users.join("`, `")),
        )
        .hint("remove `manage_home`, or remove those users in an earlier run"),
    }
}

/// Returns each managed attribute that differs from `found`, or all of them for a new user.
fn differences(
    desired: &Desired,
    state: &State,
    found: Option<&ObservedUser>,
) -> NodeResult<Vec<Change>> {
    let mut changes = vec![
        plain_change(
            "uid",
            desired.uid.map(|uid| uid.0),
            found.map(|found| found.uid),
            "the id differs",
        )?,
        primary_group_change(desired.group.as_ref(), found)?,
        own_group_change(desired, state)?,
        groups_change(desired, found)?,
        plain_change(
            "comment",
            desired.comment.as_deref(),
            found.map(|found| found.comment.as_str()),
            "the comment differs",
        )?,
        plain_change(
            "home",
            desired.home.as_ref().map(|home| home.0.as_str()),
            found.map(|found| found.home.as_str()),
            "the home directory differs",
        )?,
        plain_change(
            "shell",
            desired.shell.as_ref().map(|shell| shell.0.as_str()),
            found.map(|found| found.shell.as_str()),
            "the shell differs",
        )?,
        missing_home_change(state)?,
        expiry_change(desired, state, found)?,
        lock_change(desired, state, found)?,
        password_change(desired, state, found)?,
    ];
    let ages = if found.is_some() {
        state.login.map(|login| login.password_ages.attributes())
    } else {
        None
    };
    for (index, (attribute, declared)) in desired.password_ages.attributes().into_iter().enumerate()
    {
        let own = ages.and_then(|ages| ages[index].1);
        changes.push(plain_change(attribute, declared, own, "the number of days differs")?);
    }
    Ok(changes.into_iter().flatten().collect())
}

/// Compares an attribute by its plain value.
fn plain_change<T: PartialEq + Into<Value>>(
    attribute: &str,
    declared: Option<T>,
    found: Option<T>,
    reason: &str,
) -> NodeResult<Option<Change>> {
    let Some(declared) = declared else { return Ok(None) };
    if found.as_ref() == Some(&declared) {
        return Ok(None);
    }
    let reason = if found.is_some() { reason } else { REASON_NEW_USER };
    Change::new(attribute, found.map(Into::into), Some(declared.into()), reason).map(Some)
}

/// Compares the primary group by id or by name, as it is declared.
fn primary_group_change(
    declared: Option<&PrimaryGroup>,
    found: Option<&ObservedUser>,
) -> NodeResult<Option<Change>> {
    let Some(declared) = declared else { return Ok(None) };
    if found.is_some_and(|found| found.has_primary_group(declared)) {
        return Ok(None);
    }
    let before = found.map(|found| match (declared, &found.group) {
        (PrimaryGroup::Name(_), Some(name)) => json!(name),
        _ => json!(found.gid),
    });
    let reason = if found.is_some() {
        "the primary group differs; files in the home directory get it too, unless the group itself gets a new id"
    } else {
        REASON_NEW_USER
    };
    Change::new("group", before, Some(json!(declared)), reason).map(Some)
}

/// Reports an existing group with the name of a new user, since it becomes the primary group.
fn own_group_change(desired: &Desired, state: &State) -> NodeResult<Option<Change>> {
    let reason = "the group already exists and becomes the primary group";
    state
        .has_own_group
        .then(|| Change::new("group", None, Some(json!(desired.name)), reason))
        .transpose()
}

/// Returns the groups to join and the groups to leave. Groups from a directory service cannot be
/// left here.
pub fn membership(desired: &Desired, found: Option<&ObservedUser>) -> (Vec<String>, Vec<String>) {
    let Some(declared) = &desired.groups else { return Default::default() };
    let (local, directory) =
        found.map(|found| (&found.groups[..], &found.directory_groups[..])).unwrap_or_default();
    let is_in = |group: &String| local.contains(group) || directory.contains(group);
    let join =
        declared.iter().map(|group| &group.0).filter(|group| !is_in(group)).cloned().collect();
    // `groups` never has the primary group, in which the user may be listed too.
    let primary = found
        .filter(|found| desired.group.as_ref().is_some_and(|group| found.has_primary_group(group)))
        .and_then(|found| found.group.as_ref());
    let is_left = |group: &&String| {
        desired.membership == Membership::Exact
            && primary != Some(*group)
            && !declared.iter().any(|declared| declared.0 == **group)
    };
    (join, local.iter().filter(is_left).cloned().collect())
}

fn groups_change(desired: &Desired, found: Option<&ObservedUser>) -> NodeResult<Option<Change>> {
    let (join, leave) = membership(desired, found);
    if join.is_empty() && leave.is_empty() {
        return Ok(None);
    }
    let mut reason = match (found.is_some(), join.len(), leave.len()) {
        (false, ..) => REASON_NEW_USER.to_owned(),
        (true, join, 0) => format!("{join} missing"),
        (true, 0, leave) => format!("{leave} not declared"),
        (true, join, leave) => format!("{join} missing, {leave} not declared"),
    };
    if let Some(warning) = remaining_groups_warning(desired, found) {
        reason = format!("{reason}; {warning}");
    }
    let before = found.map(|found| sorted(found.groups.iter().chain(&found.directory_groups)));
    let after = sorted(before.iter().flatten().filter(|group| !leave.contains(group)).chain(&join));
    Change::new("groups", before.map(|before| json!(before)), Some(json!(after)), reason).map(Some)
}

/// Returns a warning about groups that `exact` membership cannot remove, if there are any.
pub fn remaining_groups_warning(desired: &Desired, found: Option<&ObservedUser>) -> Option<String> {
    let declared = desired.groups.as_ref()?;
    if desired.membership != Membership::Exact {
        return None;
    }
    let is_declared = |group: &String| declared.iter().any(|declared| declared.0 == *group);
    let remaining: Vec<&str> = found?
        .directory_groups
        .iter()
        .filter(|group| !is_declared(group))
        .map(String::as_str)
        .collect();
    (!remaining.is_empty()).then(|| {
        format!("memberships from a directory service remain: `{}`", remaining.join("`, `"))
    })
}

fn sorted<'g>(groups: impl Iterator<Item = &'g String>) -> Vec<String> {
    groups.cloned().collect::<BTreeSet<_>>().into_iter().collect()
}

fn missing_home_change(state: &State) -> NodeResult<Option<Change>> {
    match state.has_home {
        Some(false) => Change::new(
            "manage_home",
            Some(json!(false)),
            Some(json!(true)),
            "the home directory does not exist",
        )
        .map(Some),
        _ => Ok(None),
    }
}

fn expiry_change(
    desired: &Desired,
    state: &State,
    found: Option<&ObservedUser>,
) -> NodeResult<Option<Change>> {
    let own = if found.is_some() { state.login.map(|login| login.expires) } else { None };
    match desired.expires {
        Some(declared) if own != Some(declared) => {
            let reason = if found.is_some() { "the expiry date differs" } else { REASON_NEW_USER };
            Change::new("expires", own.map(|own| json!(own)), Some(json!(declared)), reason)
                .map(Some)
        }
        _ => Ok(None),
    }
}

fn lock_change(
    desired: &Desired,
    state: &State,
    found: Option<&ObservedUser>,
) -> NodeResult<Option<Change>> {
    let Some(declared) = desired.locked else { return Ok(None) };
    let own = if found.is_some() { state.login } else { None };
    if own.is_some_and(|login| login.has_lock(declared)) {
        return Ok(None);
    }
    let reason = match (found.is_some(), declared) {
        (false, _) => REASON_NEW_USER,
        (true, true) => "the account accepts a password",
        (true, false) => "the account is locked",
    };
    Change::new("locked", own.map(|login| json!(login.locked)), Some(json!(declared)), reason)
        .map(Some)
}

/// Compares the password hash. The change shows neither the old nor the new hash.
fn password_change(
    desired: &Desired,
    state: &State,
    found: Option<&ObservedUser>,
) -> NodeResult<Option<Change>> {
    if desired.password_hash.is_none() || state.has_password == Some(true) {
        return Ok(None);
    }
    let reason = if found.is_some() { "the password hash differs" } else { REASON_NEW_USER };
    Change::new("password_hash", None, None, reason).map(Some)
}

#[cfg(test)]
mod tests {
    use runtime_sdk::{AccountId, AccountName, Asset, EffectClass, LifecycleError};

    use super::*;
    use crate::ages::Ages;
    use crate::expiry::Expiry;
    use crate::state::LoginState;
    use crate::testing::{desired, found, names as account_names, state};

    fn reasons(desired: &Desired, state: &State) -> Vec<(String, String)> {
        changes(desired, state)
            .unwrap()
            .into_iter()
            .map(|change| (change.attribute, change.reason))
            .collect()
    }

    fn attributes(desired: &Desired, state: &State) -> Vec<String> {
        reasons(desired, state).into_iter().map(|(attribute, _)| attribute).collect()
    }

    fn login(locked: bool, has_lock_mark: bool) -> Option<LoginState> {
        Some(LoginState {
            locked,
            expires: Expiry::Never,
            password_ages: Ages::default(),
            has_lock_mark,
        })
    }

    #[test]
    fn root_is_never_removed_or_renumbered() {
        let root = state(Some(ObservedUser { uid: 0, ..found() }));
        let renumbered = Desired { uid: Some(AccountId(7)), ..desired(Presence::Present) };
        for (declared, attribute) in [(&desired(Presence::Absent), "ensure"), (&renumbered, "uid")]
        {
            let LifecycleError::Failed(failure) = changes(declared, &root).unwrap_err() else {
                panic!("{attribute}")
            };
            assert_eq!(
                (failure.diagnostic.attribute.as_deref(), failure.effect_class),
                (Some(attribute), EffectClass::BeforeChange)
            );
        }
        let other_shell = Desired {
            shell: Some(crate::home::Shell("/bin/false".into())),
            ..desired(Presence::Present)
        };
        assert_eq!(attributes(&other_shell, &root), ["shell"], "whatever else may be changed");
    }

    #[test]
    fn omitted_attributes_are_ignored() {
        assert_eq!(reasons(&desired(Presence::Present), &state(Some(found()))), []);
        assert_eq!(reasons(&desired(Presence::Absent), &state(None)), []);
    }

    #[test]
    fn new_user_lists_all_attributes() {
        let declared = Desired {
            uid: Some(AccountId(7)),
            group: Some(PrimaryGroup::Id(7)),
            groups: account_names(&["adm"]),
            comment: Some(String::new()),
            shell: Some(crate::home::Shell("/bin/sh".into())),
            expires: Some(Expiry::Never),
            locked: Some(true),
            password_hash: Some(Asset::pending()),
            home: Some(crate::home::Home("/h".into())),
            manage_home: Some(true),
            ..desired(Presence::Present)
        };
        let nothing = State { has_home: Some(false), ..state(None) };
        let expected = [
            "ensure",
            "uid",
            "group",
            "groups",
            "comment",
            "home",
            "shell",
            "manage_home",
            "expires",
            "locked",
            "password_hash",
        ];
        assert_eq!(attributes(&declared, &nothing), expected);
        let password = changes(&declared, &nothing).unwrap().pop().unwrap();
        assert_eq!(
            (password.before, password.after),
            (None, None),
            "a change must not show a hash"
        );
    }

    #[test]
    fn groups_are_compared_by_membership() {
        let with = |membership, groups: &[&str]| Desired {
            membership,
            groups: account_names(groups),
            ..desired(Presence::Present)
        };
        let own = state(Some(found()));
        assert_eq!(reasons(&with(Membership::Minimum, &["adm"]), &own), []);
        assert_eq!(reasons(&with(Membership::Minimum, &[]), &own), []);
        let reason =
            |membership, groups: &[&str]| reasons(&with(membership, groups), &own).remove(0).1;
        assert_eq!(reason(Membership::Minimum, &["new"]), "1 missing");
        assert_eq!(reason(Membership::Exact, &["adm"]), "1 not declared");
        assert_eq!(reason(Membership::Exact, &["new"]), "1 missing, 2 not declared");
        assert_eq!(reasons(&with(Membership::Exact, &["adm", "ssl"]), &own), []);
        let change = changes(&with(Membership::Minimum, &["new"]), &own).unwrap().remove(0);
        assert_eq!(change.after.as_deref(), Some(r#"["adm","new","ssl"]"#), "what it will be in");
        assert_eq!(
            membership(&with(Membership::Exact, &["new"]), Some(&found())).1,
            ["adm", "ssl"]
        );
    }

    #[test]
    fn ldap_groups_are_kept_and_reported() {
        let exact = Desired {
            membership: Membership::Exact,
            groups: account_names(&["adm", "ssl"]),
            ..desired(Presence::Present)
        };
        let mut own =
            state(Some(ObservedUser { directory_groups: vec!["staff".into()], ..found() }));
        let warning = "memberships from a directory service remain: `staff`";
        assert_eq!(reasons(&exact, &own), []);
        assert_eq!(remaining_groups_warning(&exact, own.user.as_ref()).as_deref(), Some(warning));
        let fewer = Desired { groups: account_names(&["adm"]), ..exact };
        let change = changes(&fewer, &own).unwrap().remove(0);
        assert_eq!(change.reason, format!("1 not declared; {warning}"));
        assert_eq!(change.after.as_deref(), Some(r#"["adm","staff"]"#));
        own.user = Some(ObservedUser { directory_groups: vec!["new".into()], ..found() });
        let joined = Desired { groups: account_names(&["new"]), ..desired(Presence::Present) };
        assert_eq!(reasons(&joined, &own), [], "the directory gives what is declared");
    }

    #[test]
    fn existing_own_group_becomes_primary() {
        let change =
            changes(&desired(Presence::Present), &State { has_own_group: true, ..state(None) })
                .unwrap()
                .remove(1);
        assert_eq!(
            (change.attribute.as_str(), change.after.as_deref()),
            ("group", Some(r#""web""#))
        );
        assert_eq!(change.reason, "the group already exists and becomes the primary group");
    }

    #[test]
    fn foreign_home_is_never_removed() {
        let declared = Desired {
            home: Some(crate::home::Home("/srv/app".into())),
            manage_home: Some(true),
            ..desired(Presence::Absent)
        };
        let refusal = |users: &[&str], home_is_foreign| {
            let home_users = users.iter().map(|user| (*user).to_owned()).collect();
            let state = State { has_home: Some(true), home_is_foreign, home_users, ..state(None) };
            match changes(&declared, &state) {
                Err(LifecycleError::Failed(failure)) => failure.diagnostic.message,
                other => panic!("{other:?}"),
            }
        };
        assert_eq!(
            refusal(&["third"], false),
            "`/srv/app` cannot be removed: it belongs to `third` or contains their home"
        );
        assert_eq!(
            refusal(&[], true),
            "`/srv/app` cannot be removed: the account has another home directory, or does not own this one"
        );
    }

    #[test]
    fn primary_group_is_compared_as_declared() {
        let with = |group| Desired { group: Some(group), ..desired(Presence::Present) };
        let own = state(Some(found()));
        assert_eq!(reasons(&with(PrimaryGroup::Name(AccountName("web".into()))), &own), []);
        assert_eq!(reasons(&with(PrimaryGroup::Id(1000)), &own), []);
        let change = changes(&with(PrimaryGroup::Id(7)), &own).unwrap().remove(0);
        assert_eq!((change.before.as_deref(), change.after.as_deref()), (Some("1000"), Some("7")));
    }

    #[test]
    fn account_without_password_can_be_unlocked() {
        let unlocked = Desired { locked: Some(false), ..desired(Presence::Present) };
        let with = |login| State { login, ..state(Some(found())) };
        assert_eq!(reasons(&unlocked, &with(login(false, false))), []);
        assert_eq!(reasons(&unlocked, &with(login(true, false))), []);
        assert_eq!(
            reasons(&unlocked, &with(login(true, true))),
            [("locked".into(), "the account is locked".into())]
        );
        let with_hash = Desired { password_hash: Some(Asset::pending()), ..unlocked };
        assert_eq!(attributes(&with_hash, &with(login(true, true))), ["locked", "password_hash"]);
    }

    #[test]
    fn leftover_home_is_removed() {
        let gone = Desired {
            home: Some(crate::home::Home("/h".into())),
            manage_home: Some(true),
            ..desired(Presence::Absent)
        };
        let left = State { has_home: Some(true), ..state(None) };
        let goes = "exists; it is removed with all its contents";
        assert_eq!(reasons(&gone, &left), [("home".into(), goes.into())]);
        assert_eq!(
            attributes(&gone, &State { has_home: Some(true), ..state(Some(found())) }),
            ["ensure", "home"]
        );
        assert_eq!(reasons(&gone, &State { has_home: Some(false), ..state(None) }), []);
        let foreign = State { home_is_foreign: true, ..left };
        assert!(
            changes(&gone, &foreign).is_err(),
            "somebody else's is not touched, whatever is declared"
        );
    }

    #[test]
    fn ldap_user_cannot_be_changed() {
        let own = state(Some(ObservedUser { local: false, ..found() }));
        assert_eq!(reasons(&desired(Presence::Present), &own), []);
        assert!(changes(&desired(Presence::Absent), &own).is_err());
    }
}
