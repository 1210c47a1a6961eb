//! The rollback after a lost login restores what that login needs, and keeps the keys and rights of other accounts
//! revoked. If one object has both, or in doubt, the login wins.

use std::collections::BTreeSet;

use super::log::{ChangedObject, Log};
use super::state::{Extent, ObjectName, ObjectState, PathKind, TextOrBytes};
use crate::accounts::ways_in::{NON_SYSTEM_IDS, lists_ssh_keys};
use crate::shared::context::HostContext;

/// A larger file of sudo is restored without a look at its rules.
const MAX_RULES_BYTES: u64 = 1 << 20;

/// Position of the home in a line of `/etc/passwd`.
const HOME_FIELD: usize = 5;

/// The accounts through which a run was started.
#[derive(Default)]
pub(super) struct LostLogin {
    names: BTreeSet<String>,
    /// Their groups before and after the run. `None` in doubt.
    groups: Option<BTreeSet<String>>,
    /// Their files with keys before and after the run. `None` in doubt.
    key_files: Option<BTreeSet<Vec<u8>>>,
    key_files_of_all_accounts: BTreeSet<Vec<u8>>,
}

impl LostLogin {
    /// Returns `None` if the log does not name the login, or an account of it is gone.
    pub(super) fn of(context: &HostContext, log: &Log) -> Option<Self> {
        let node = context.node();
        let places = node.key_places();
        let key_files_of = |name: &str, id, home: &str| -> Vec<Vec<u8>> {
            let paths = places.of(name, id, home).into_iter().map(String::into_bytes);
            paths.map(|path| node.real_entry(&path).unwrap_or(path)).collect()
        };

        let names = log.own_login.clone()?;
        let mut groups = BTreeSet::new();
        let mut key_files = BTreeSet::new();
        let mut has_changed_account = false;
        for name in &names {
            let user = node.user(name).ok()??;
            key_files.extend(key_files_of(name, user.id, &user.home));
            groups.extend(user.groups.iter().chain(&user.group_name).cloned());
            groups.extend(user.directory_groups.iter().cloned());

            for object in log.objects.iter().filter(|object| object.may_differ()) {
                match (&object.name, &object.before) {
                    (ObjectName::Memberships(other), ObjectState::Groups(earlier))
                        if other == name =>
                    {
                        groups.extend(earlier.iter().cloned());
                    }
                    (ObjectName::User(other), ObjectState::Account(lines)) if other == name => {
                        let line = String::from_utf8_lossy(&lines.get("/etc/passwd")?.first()?.0);
                        let earlier_home = line.split(':').nth(HOME_FIELD)?;
                        key_files.extend(key_files_of(name, user.id, earlier_home));
                        has_changed_account = true;
                    }
                    _ => {}
                }
            }
        }

        // A link may lead to the file of another account.
        let has_link = key_files.iter().any(|path| {
            let state = context.path_state(path, Extent::Attributes, false);
            state.is_ok_and(|state| matches!(state.path_kind(), Some(PathKind::Symlink(_))))
        });
        let users = node.local_users().unwrap_or_default();
        Some(Self {
            names,
            // The account may have had another primary group.
            groups: (!has_changed_account).then_some(groups),
            key_files: (!has_link).then_some(key_files),
            key_files_of_all_accounts: users
                .iter()
                .flat_map(|(name, id, home)| key_files_of(name, *id, home))
                .collect(),
        })
    }

    /// Returns true if the login certainly does not need the earlier state of `object`.
    pub(super) fn can_do_without(
        &self,
        context: &HostContext,
        log: &Log,
        object: &ChangedObject,
    ) -> bool {
        match &object.name {
            ObjectName::User(name) => self.is_other_account(name) && was_of_person(&object.before),
            ObjectName::Memberships(name) => self.is_other_account(name),
            ObjectName::Path(TextOrBytes(path)) if context.node().lists_sudo_rules(path) => {
                edited_rules(context, log, path, object)
                    .is_some_and(|(earlier, present)| self.is_edit_for_others(&earlier, &present))
            }
            ObjectName::Path(TextOrBytes(path)) => {
                path.ends_with(b"htpasswd") || self.is_key_file_of_others(path)
            }
            _ => false,
        }
    }

    /// sudo needs the account of root, and may ask for its password.
    fn is_other_account(&self, name: &str) -> bool {
        name != "root" && !self.names.contains(name)
    }

    fn is_key_file_of_others(&self, path: &[u8]) -> bool {
        // The run may have deleted the account of that home.
        let is_in_home = lists_ssh_keys(path)
            && host_access::split(path).is_some_and(|(parent, _)| parent.ends_with(b"/.ssh"));
        (is_in_home || self.key_files_of_all_accounts.contains(path))
            && self.key_files.as_ref().is_some_and(|own| !own.contains(path))
    }

    /// Returns true if two texts of sudoers differ only in rules for other users and groups.
    fn is_edit_for_others(&self, earlier: &str, present: &str) -> bool {
        // The last matching rule wins, so the other lines must also keep their order.
        let [earlier_rest, present_rest] = [earlier, present].map(|text| {
            let lines = text.lines().map(str::trim);
            lines.filter(|line| !self.is_line_for_others(line)).collect::<Vec<_>>()
        });
        earlier_rest == present_rest && !earlier.contains("\\\n") && !present.contains("\\\n")
    }

    fn is_line_for_others(&self, line: &str) -> bool {
        // `#include` and `#1000` are no comments.
        if line.is_empty() || line == "#" || line.starts_with("# ") {
            return true;
        }

        let Some((head, _)) = line.split_once('=') else { return false };
        let words: Vec<&str> =
            head.split([' ', '\t', ',']).filter(|word| !word.is_empty()).collect();
        let [subjects @ .., _hosts] = &words[..] else { return false };
        !subjects.is_empty() && subjects.iter().all(|subject| self.is_other_subject(subject))
    }

    fn is_other_subject(&self, subject: &str) -> bool {
        // `ALL`, an alias, an id or a negation may stand for the login.
        let is_plain = |name: &str| {
            name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || "._-".contains(c))
        };
        match subject.strip_prefix('%') {
            Some(group) => {
                is_plain(group) && self.groups.as_ref().is_some_and(|own| !own.contains(group))
            }
            None => is_plain(subject) && self.is_other_account(subject),
        }
    }
}

/// Returns the earlier and the present text of a file of sudo. `None` if more than its text has changed.
fn edited_rules(
    context: &HostContext,
    log: &Log,
    path: &[u8],
    object: &ChangedObject,
) -> Option<(String, String)> {
    let ObjectState::Path(before) = &object.before else { return None };
    let earlier = log.old_content(before, MAX_RULES_BYTES)?;

    let present = match context.path_state(path, Extent::Attributes, false).ok()? {
        ObjectState::Absent => Vec::new(),
        // sudo ignores a file with the wrong owner or mode.
        ObjectState::Path(now)
            if (now.owner, now.group, now.mode) == (before.owner, before.group, before.mode) =>
        {
            context.node().root().read_file(path, MAX_RULES_BYTES).ok()??
        }
        _ => return None,
    };
    Some((String::from_utf8_lossy(&earlier).into(), String::from_utf8_lossy(&present).into()))
}

/// Returns false for an account of the system. A login may need one, such as `sshd`.
fn was_of_person(earlier: &ObjectState) -> bool {
    let ObjectState::Account(lines) = earlier else { return true };
    let line = lines.get("/etc/passwd").and_then(|lines| lines.first());
    let id = line.and_then(|line| str::from_utf8(&line.0).ok()?.split(':').nth(2)?.parse().ok());
    id.is_some_and(|id| NON_SYSTEM_IDS.contains(&id))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn admin() -> LostLogin {
        LostLogin {
            names: ["admin".to_owned()].into(),
            groups: Some(["sudo".to_owned()].into()),
            key_files: Some([b"/home/admin/.ssh/authorized_keys".to_vec()].into()),
            key_files_of_all_accounts: [b"/etc/ssh/keys/ada".to_vec()].into(),
        }
    }

    #[test]
    fn sudo_rules_stay_revoked_only_if_the_login_cannot_need_them() {
        for (earlier, present, stays) in [
            ("admin ALL=ALL\nzoe ALL=ALL", "admin ALL=ALL", true),
            ("# Ops\n%ops ALL=ALL", "", true),
            ("admin ALL=ALL\nzoe ALL=ALL", "", false),
            ("zoe, admin ALL=ALL", "", false),
            ("%sudo ALL=ALL", "", false),
            ("OPS ALL=ALL", "", false),
            ("#1000 ALL=ALL", "", false),
            ("root ALL=ALL", "", false),
            ("zoe ALL=ALL\n@includedir /etc/sudoers.d", "", false),
            ("zoe ALL=ALL", "Defaults requiretty", false),
        ] {
            assert_eq!(admin().is_edit_for_others(earlier, present), stays, "{earlier}");
        }
    }

    #[test]
    fn keys_stay_revoked_only_in_the_files_of_other_accounts() {
        for (path, stays) in [
            ("/home/ada/.ssh/authorized_keys", true),
            ("/root/.ssh/authorized_keys2", true),
            ("/etc/ssh/keys/ada", true),
            ("/home/admin/.ssh/authorized_keys", false),
            ("/etc/ssh/authorized_keys", false),
            ("/etc/wireguard/wg0.conf", false),
        ] {
            assert_eq!(admin().is_key_file_of_others(path.as_bytes()), stays, "{path}");
            assert!(!LostLogin::default().is_key_file_of_others(path.as_bytes()));
        }
    }
}
