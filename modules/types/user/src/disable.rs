//! The attribute `disabled`: an account that stays, so that its id stays taken, and that gives no access.

use runtime_sdk::unstable::logins;
use runtime_sdk::{Change, NodeResult, Progress, log};
use serde_json::json;

use crate::attributes::Membership;
use crate::desired::Desired;
use crate::expiry::Expiry;
use crate::state::State;

/// People lock an account with the day 1. With another day, `disabled = false` does not undo their lock.
const DISABLED_SINCE: Expiry = Expiry::Day(2);

/// Returns the desired state with the values that `disabled` and the dropped groups stand for.
pub fn expand(desired: &Desired, state: &State) -> Desired {
    let mut desired = desired.clone();
    if let Some(user) = &state.user
        && !state.dropped_groups.is_empty()
        && (desired.membership != Membership::Exact || desired.groups.is_none())
    {
        let other_groups = user
            .groups
            .iter()
            .chain(&user.directory_groups)
            .filter(|group| !state.dropped_groups.contains(group));
        desired
            .groups
            .get_or_insert_default()
            .extend(other_groups.cloned().map(runtime_sdk::AccountName));
        desired.membership = Membership::Exact;
    }
    match desired.disabled {
        Some(true) => {
            desired.expires = Some(DISABLED_SINCE);
            desired.groups = Some(Vec::new());
            desired.membership = Membership::Exact;
        }
        Some(false) if state.login.is_some_and(|login| login.expires == DISABLED_SINCE) => {
            desired.expires.get_or_insert(Expiry::Never);
            desired.locked.get_or_insert(false);
        }
        _ => {}
    }
    desired
}

/// Returns the reason why the account must not be disabled, if it is declared so.
pub fn refusal(desired: &Desired) -> NodeResult<Option<String>> {
    if !desired.is_disabled() {
        return Ok(None);
    }
    Progress::new().harmless("look up the user", logins::protection(&desired.name.0))
}

/// Returns a change for each kind of access that the user has besides the expiry and the groups.
pub fn remaining_access(name: &str) -> NodeResult<Vec<Change>> {
    let access = Progress::new().harmless("read the access of the user", logins::read(name))?;
    for service in &access.services {
        log::warning(&format!(
            "`{service}` runs with the id of `{name}`, and is not ended; stop it, or give it another user"
        ));
    }
    if !access.may_kill && !access.processes.is_empty() {
        log::warning(&format!(
            "the policy lacks the verb `kill` for `{name}`; add the rule from `runtime policy suggest`, or run `pkill -KILL -u {name}`"
        ));
    }
    let flags = [("password", access.has_password), ("lingering", access.lingers)]
        .into_iter()
        .filter(|(_, is_set)| *is_set);
    let lists = [
        ("key_files", access.key_files, "they are deleted"),
        ("jobs", access.jobs, "they are disabled"),
        ("processes", access.processes, "they must end"),
    ];
    let lists = lists.into_iter().filter(|(_, found, _)| !found.is_empty());
    flags
        .map(|(kind, _)| {
            Change::new(kind, Some(json!(true)), Some(json!(false)), "the account is disabled")
        })
        .chain(lists.map(|(kind, found, reason)| {
            Change::new(kind, Some(json!(found)), Some(json!([])), reason)
        }))
        .collect()
}

/// Ends the access of an account that has just expired.
pub fn end_access(name: &str, progress: &mut Progress) -> NodeResult<()> {
    // A running process of the user can make this step fail, or put a key back. So only its second result counts.
    let _ = progress.stepwise("revoke the access of the user", logins::revoke(name));
    if progress.harmless("read the access of the user", logins::read(name))?.may_kill {
        progress.stepwise("end the processes of the user", logins::kill(name))?;
    }
    progress.stepwise("revoke the access of the user", logins::revoke(name))
}
