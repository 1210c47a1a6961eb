//! Finds the access that a run has revoked, and that its undo would give back.

use std::cell::LazyCell;
use std::collections::BTreeSet;

use host_base::tree::resolve::is_trusted_owner;

use super::log::{ChangedObject, Log};
use super::state::{ContentCopy, ObjectName, ObjectState, PathKind, TextOrBytes};
use crate::accounts::rights::{Right, RightSource, rights_in_file};
use crate::accounts::sudo;
use crate::accounts::ways_in::{key_data, lists_ssh_keys};
use crate::shared::context::HostContext;
use crate::shared::node::Node;

/// A larger file is no list of keys or rules.
pub(crate) const MAX_FILE_BYTES: u64 = 16 << 20;

/// The owner of a file with keys must not flood a report.
const MAX_NAMED_RIGHTS: usize = 20;

/// Parts of a line with an SSH key or a peer of WireGuard, in lower case and without white space. sshd can be told to
/// read its keys from any path.
const KEY_MARKS: [&str; 5] =
    ["ssh-ed25519aaaa", "ssh-rsaaaaa", "aaaae2vjzhnh", "@openssh.comaaaa", "publickey="];

/// The names between the first two `$` of a password hash, from crypt(5), `htpasswd` and Mosquitto.
const CRYPT_SCHEMES: [&str; 17] = [
    "1", "2a", "2b", "2x", "2y", "3", "5", "6", "7", "apr1", "argon2d", "argon2i", "argon2id",
    "gy", "md5", "sha1", "y",
];

/// The kind of access that a run has revoked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Revocation {
    /// A file has lost a line that looks like a credential. Any user or module can put such a line into a file of their own.
    Line,
    /// An account or an administrator has lost a login or rights. The run may have given other access in its place.
    Login,
}

/// Returns the strongest kind of access that the run of `log` has revoked.
pub(super) fn strongest(context: &HostContext, log: &Log) -> Option<Revocation> {
    if has_ended_login(context, log) {
        return Some(Revocation::Login);
    }
    // A module chooses the number and the size of its files. What cannot be read in time counts as revoked.
    let may_be_revoked =
        |object| context.check_deadline().is_err() || is_revoked(context, log, object);
    (!log.revokers.is_empty() || log.objects.iter().any(may_be_revoked)).then_some(Revocation::Line)
}

/// Returns true if the run has revoked access through an object that only administrators can change.
pub(super) fn has_ended_login(context: &HostContext, log: &Log) -> bool {
    let key_files = LazyCell::new(|| context.node().key_files_of_administrators());
    let is_of_administrators = |object: &&ChangedObject| match &object.name {
        ObjectName::Path(TextOrBytes(path)) => {
            context.node().lists_sudo_rules(path)
                || path.starts_with(b"/etc/ssh/")
                || key_files.contains(path)
        }
        name => matches!(name, ObjectName::User(_) | ObjectName::Memberships(_)),
    };
    !log.leavers.is_empty()
        || log
            .objects
            .iter()
            .filter(is_of_administrators)
            .any(|object| is_revoked(context, log, object))
}

/// Returns true if somebody may need the object to log in.
pub(super) fn serves_login(node: &Node, object: &ObjectName) -> bool {
    match object {
        ObjectName::Path(TextOrBytes(path)) => {
            node.lists_keys_or_rules(path) || path.starts_with(b"/etc/ssh/")
        }
        // A package may have sudo, or the shell of a new account.
        name => matches!(
            name,
            ObjectName::User(_)
                | ObjectName::Group(_)
                | ObjectName::Memberships(_)
                | ObjectName::Package(..)
        ),
    }
}

/// Returns true if somebody would get in again, or get more rights, once `object` has its earlier state.
pub(super) fn is_revoked(context: &HostContext, log: &Log, object: &ChangedObject) -> bool {
    let ChangedObject { name, before, after, .. } = object;
    if after.as_ref().is_some_and(|after| after.matches(before)) {
        return false;
    }
    let present = |path: &[u8]| {
        let bytes = context
            .node()
            .root()
            .read_file(path, MAX_FILE_BYTES)
            .ok()
            .flatten()
            .unwrap_or_default();
        String::from_utf8_lossy(&bytes).into_owned()
    };
    let node = context.node();
    match (name, before) {
        (ObjectName::Path(TextOrBytes(path)), ObjectState::Absent) => {
            path.starts_with(b"/etc/") && revokes_by_gain(node, path, "", &present(path))
        }
        (_, ObjectState::Absent) => false,
        (ObjectName::User(_) | ObjectName::Memberships(_), _) => context
            .state_of(name, before.extent(), ContentCopy::Nothing)
            .map_or(true, |present| is_wider_account(before, &present)),
        (ObjectName::Path(TextOrBytes(path)), ObjectState::Path(earlier)) => match &earlier.kind {
            // The settings behind another link may keep somebody out.
            PathKind::Symlink(_) => node.lists_access(path) || path.starts_with(b"/etc/ssh/"),
            // Its owner can put any line into a file, and could so keep a failed run in place.
            _ if !node.lists_access(path)
                && !path.starts_with(b"/etc/")
                && !is_trusted_owner(node.root(), earlier.owner) =>
            {
                false
            }
            PathKind::File(Some(_))
                if after.as_ref().and_then(ObjectState::path_kind) != Some(&earlier.kind) =>
            {
                let Some(earlier) = log.old_content(earlier, MAX_FILE_BYTES) else {
                    // Without a copy, nobody can tell what the file has lost.
                    return node.lists_access(path) || earlier.copy_in(&log.directory).is_none();
                };
                let earlier = String::from_utf8_lossy(&earlier);
                let present = present(path);
                (has_lost_line(&node.right_source(path), path, &earlier, &present)
                    && !lists_revoked_keys(node, path))
                    || revokes_by_gain(node, path, &earlier, &present)
            }
            _ => false,
        },
        _ => false,
    }
}

/// Names the rights that return with the earlier state of a revoked `object`, as far as they have names.
pub(super) fn returning_rights(
    context: &HostContext,
    log: &Log,
    object: &ChangedObject,
    present: &ObjectState,
) -> Vec<String> {
    let rights = match (&object.name, &object.before, present) {
        (ObjectName::User(name), ..) => vec![Right::account(name)],
        (ObjectName::Memberships(name), ObjectState::Groups(earlier), ObjectState::Groups(now)) => {
            earlier.difference(now).map(|group| Right::membership(name, group)).collect()
        }
        (ObjectName::Path(TextOrBytes(path)), ObjectState::Path(earlier), _)
            if earlier.secret.is_none() =>
        {
            let content = log.old_content(earlier, MAX_FILE_BYTES).unwrap_or_default();
            let source = context.node().right_source(path);
            let now = context.node().rights(&source);
            let now: BTreeSet<&str> = now.iter().map(|right| right.identity.as_str()).collect();

            let mut rights = rights_in_file(&source, path, &String::from_utf8_lossy(&content));
            rights.retain(|right| !now.contains(right.identity.as_str()));
            rights
        }
        _ => Vec::new(),
    };

    let mut names: Vec<String> = rights.into_iter().map(|right| right.description).collect();
    names.dedup();
    if names.len() > MAX_NAMED_RIGHTS {
        let more = names.split_off(MAX_NAMED_RIGHTS).len();
        names.push(format!("the rest of `{}` ({more} more)", object.name));
    }
    names
}

impl Log {
    /// Returns the Base64 data of each SSH key that this run has taken out of a file from which sshd reads keys.
    pub fn revoked_keys(&self, node: &Node) -> BTreeSet<String> {
        let places = node.key_places();
        let users = node.local_users().unwrap_or_default();
        let key_files: BTreeSet<_> = users
            .iter()
            .flat_map(|(name, id, home)| places.of(name, *id, home))
            .map(String::into_bytes)
            .collect();
        let mut keys = BTreeSet::new();
        for object in &self.objects {
            if let (ObjectName::Path(TextOrBytes(path)), ObjectState::Path(earlier)) =
                (&object.name, &object.before)
                && (key_files.contains(path)
                    || (node.lists_access(path) && !self.foreign.contains_key(&object.resource)))
                && let Some(earlier) = self.old_content(earlier, MAX_FILE_BYTES)
            {
                // A key that has left `authorized_keys2` may still be declared for the file beside it.
                let mut present = node.access_lines(path);
                if path.ends_with(b"/authorized_keys2") {
                    present.extend(node.access_lines(&path[..path.len() - 1]));
                }
                let present: BTreeSet<_> =
                    present.iter().flat_map(|line| key_data(&line.text)).collect();
                keys.extend(
                    key_data(&String::from_utf8_lossy(&earlier))
                        .filter(|key| !present.contains(key))
                        .map(str::to_owned),
                );
            }
        }
        keys
    }
}

impl Node {
    /// Returns true if a line of the file lets somebody in, such as an SSH key or a peer of WireGuard.
    pub fn lists_credentials(&self, path: &[u8]) -> bool {
        let content = self.root().read_file(path, MAX_FILE_BYTES).ok().flatten();
        content.is_some_and(|content| {
            has_lost_line(&self.right_source(path), path, &String::from_utf8_lossy(&content), "")
        })
    }

    /// Returns true if the file has keys or sudo rules that count only because this node is set up to read it. No type
    /// can know that from the path.
    pub fn lists_access_in_unusual_place(&self, path: &[u8]) -> bool {
        let is_of_sudo = self.lists_sudo_rules(path) && !path.starts_with(sudo::SUDOERS);
        (is_of_sudo || self.is_unusual_key_file(path)) && self.lists_credentials(path)
    }

    /// Returns true for a file in which each line gives access.
    pub(crate) fn lists_access(&self, path: &[u8]) -> bool {
        lists_logins(path) || self.lists_sudo_rules(path) || self.is_unusual_key_file(path)
    }
}

/// Returns true for a file in which each line is an SSH key, a principal or a password.
pub(crate) fn lists_logins(path: &[u8]) -> bool {
    lists_ssh_keys(path) || path.ends_with(b"htpasswd") || is_of_ssh_with(path, "principals")
}

pub(crate) fn lists_revoked_keys(node: &Node, path: &[u8]) -> bool {
    is_of_ssh_with(path, "revoked")
        || node.sshd_paths("RevokedKeys").iter().any(|listed| listed.as_bytes() == path)
}

/// Returns true for a path in `/etc/ssh` or in a directory `.ssh` whose rest contains `word`.
pub(crate) fn is_of_ssh_with(path: &[u8], word: &str) -> bool {
    let path = String::from_utf8_lossy(path);
    let rest = path.strip_prefix("/etc/ssh/").or_else(|| Some(path.split_once("/.ssh/")?.1));
    rest.is_some_and(|rest| rest.contains(word))
}

/// Returns true if the present text keeps somebody out with a new line. sshd can include its settings from any file.
fn revokes_by_gain(node: &Node, path: &[u8], earlier: &str, present: &str) -> bool {
    let known: BTreeSet<&str> = earlier.lines().collect();
    let has_new_line = present.lines().any(|line| !known.contains(line) && !is_remark(line.trim()));
    narrows_logins(earlier, present) || (has_new_line && lists_revoked_keys(node, path))
}

/// Returns the names that `keyword` lists in settings of sshd, each with the condition of its `Match` block.
fn listed_names<'t>(text: &'t str, keyword: &str) -> BTreeSet<(&'t str, &'t str)> {
    let mut condition = "";
    let mut names = BTreeSet::new();
    for (name, value) in text.lines().filter_map(|line| line.trim().split_once([' ', '\t', '='])) {
        if name.eq_ignore_ascii_case("Match") {
            condition = value;
        } else if name.eq_ignore_ascii_case(keyword) {
            names.extend(
                value
                    .split_whitespace()
                    .take_while(|word| !word.starts_with('#'))
                    .map(|name| (condition, name)),
            );
        }
    }
    names
}

/// Returns true if the present settings of sshd keep out a user or a group that the earlier settings let in.
fn narrows_logins(earlier: &str, present: &str) -> bool {
    let names = |keyword: &str| [earlier, present].map(|text| listed_names(text, keyword));
    ["DenyUsers", "DenyGroups"]
        .map(names)
        .iter()
        .any(|[earlier, present]| !present.is_subset(earlier))
        || ["AllowUsers", "AllowGroups"].map(names).iter().any(|[earlier, present]| {
            // sshd adds up the lists of all its files. So a file that loses its whole list may end logins too.
            let is_first_list =
                |(condition, _): &(&str, &str)| earlier.iter().all(|(other, _)| other != condition);
            !earlier.is_subset(present) || present.iter().any(is_first_list)
        })
}

/// Returns true unless each line that gives access is still there, exactly and in its order. Any looser comparison lets the
/// owner of a file write a line that stands in for a revoked one.
fn has_lost_line(source: &RightSource, path: &[u8], earlier: &str, present: &str) -> bool {
    let gives_access = |line: &&str| match source {
        RightSource::Sudo => sudo::may_permit(line),
        _ => !is_remark(line) && (lists_logins(path) || has_credential(line)),
    };
    let mut present = present.lines().map(str::trim_ascii);
    let mut earlier = earlier.lines().map(str::trim_ascii).filter(gives_access);

    !path.ends_with(b"known_hosts") && earlier.any(|line| !present.any(|kept| kept == line))
}

fn is_remark(line: &str) -> bool {
    line.is_empty() || line.starts_with('#')
}

/// Returns true if the line contains a key, or a hash in the form `NAME:$SCHEME$…` or `NAME:{SCHEME}…`.
pub(crate) fn has_credential(line: &str) -> bool {
    let squeezed = line.split_whitespace().collect::<String>().to_ascii_lowercase();
    let schemes = |start, end| {
        line.split(start).skip(1).filter_map(move |rest| Some(rest.split_once(end)?.0))
    };
    // Variables such as `:$port$uri` and `:{port}` are no schemes.
    let is_of_crypt = |scheme: &str| CRYPT_SCHEMES.contains(&scheme);
    let is_of_ldap = |scheme: &str| {
        scheme.starts_with(char::is_uppercase) && !scheme.contains(char::is_lowercase)
    };

    KEY_MARKS.iter().any(|mark| squeezed.contains(mark))
        || schemes(":$", '$').any(is_of_crypt)
        || schemes(":{", '}').any(is_of_ldap)
}

fn is_wider_account(earlier: &ObjectState, present: &ObjectState) -> bool {
    let (earlier, present) = match (earlier, present) {
        (ObjectState::Groups(earlier), ObjectState::Groups(present)) => {
            return !earlier.is_subset(present);
        }
        (ObjectState::Account(earlier), ObjectState::Account(present)) => (earlier, present),
        _ => return true,
    };
    // Returns the earlier and the present value of a field, if they differ.
    let change = |file: &str, index: usize| {
        let [earlier, present] = [earlier, present].map(|lines| {
            lines
                .get(file)
                .and_then(|lines| lines.first()?.0.split(|byte| *byte == b':').nth(index))
                .unwrap_or_default()
        });
        (earlier != present).then_some((earlier, present))
    };
    let password = change("/etc/shadow", 1);
    let expiry = change("/etc/shadow", 7);
    let primary_group = change("/etc/passwd", 3);
    let shell = change("/etc/passwd", 6);
    password.is_some_and(|(earlier, _)| !earlier.starts_with(b"!"))
        || expiry.is_some_and(|(_, present)| !present.is_empty())
        || primary_group.is_some()
        || shell.is_some_and(|(_, present)| !present.ends_with(b"sh"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_revokes_access_only_if_it_loses_a_key_or_rule() {
        let both = "ssh-ed25519 AAAAa ada\nssh-ed25519 AAAAb bob\n";
        let ada = "ssh-ed25519 AAAAa ada\n";
        for (path, earlier, present, is_revoked) in [
            ("/root/.ssh/authorized_keys", both, ada, true),
            ("/root/.ssh/authorized_keys", ada, both, false),
            ("/root/.ssh/authorized_keys", ada, "restrict ssh-ed25519 AAAAa ada", true),
            ("/root/.ssh/authorized_keys", "command=\"a # b\" ssh-rsa AAAAa", "command=\"a", true),
            ("/etc/ssh/keys/bob", both, ada, true),
            ("/root/.ssh/known_hosts", both, ada, false),
            ("/etc/sudoers.d/a", "bob ALL=(ALL) ALL", "", true),
            ("/etc/sudoers.d/a", "# bob\nDefaults lecture", "", false),
            ("/etc/sudoers", "bob ALL= /bin/ls", "# more\nada ALL= ALL\n bob ALL= /bin/ls", false),
            (
                "/etc/sudoers",
                "a ALL= ALL\na ALL= !ALL\na ALL= ALL",
                "a ALL= ALL\na ALL= !ALL",
                true,
            ),
            ("/etc/sudoers", "Defaults:bob passprompt=\"# \", !authenticate", "", true),
            ("/root/.ssh/authorized_keys", ada, "ssh-ed25519\u{a0}AAAAa\u{a0}ada", true),
            ("/etc/sudoers", "bob ALL= ALL", "bob ALL= ALL, !/bin/sh", true),
            ("/etc/wireguard/wg0.conf", "PublicKey = a", "PublicKey = b", true),
            ("/home/ops/.ssh/authorized_principals", "ada\nbob", "ada", true),
            ("/etc/ssh/principals/root", "ada\nbob", "ada", true),
            ("/etc/dovecot/users", "bob:$6$salt$hash", "", true),
            ("/etc/sudoers.d/a", "Defaults:bob !authenticate", "", true),
            ("/etc/sudoers.d/a", "#1501 ALL=(ALL) ALL", "", true),
            ("/etc/wireguard/wg0.conf", "publickey  = a", "", true),
            ("/etc/nginx/users", "bob:$1$salt$hash", "", true),
            ("/etc/nginx/users", "bob:{SHA}hvfkN/qlp/zhXR3cuerq6jd2Z7g=", "", true),
            ("/etc/nginx/site", "proxy_pass http://a:$port$request_uri;", "", false),
            ("/etc/caddy/Caddyfile", "reverse_proxy a:{port}/long/path", "", false),
            ("/etc/motd", "bob ALL=(ALL) ALL", "", false),
        ] {
            let source = RightSource::of_path(path.as_bytes(), path.starts_with("/etc/sudoers"));
            assert_eq!(
                has_lost_line(&source, path.as_bytes(), earlier, present),
                is_revoked,
                "{path}: {present}"
            );
        }
    }

    #[test]
    fn sshd_revokes_access_only_if_its_lists_get_narrower() {
        for (earlier, present, is_narrower) in [
            ("", "DenyUsers bob", true),
            ("DenyUsers bob", "", false),
            ("", "AllowGroups ops", true),
            ("AllowGroups ops", "", true),
            ("AllowUsers ada bob", "allowusers ada", true),
            ("AllowUsers ada", "AllowUsers ada bob", false),
            ("AllowUsers ada bob", "AllowUsers ada # bob has left", true),
            (
                "AllowUsers ada bob\nMatch Host a\nAllowUsers bob",
                "AllowUsers ada\nMatch Host a\nAllowUsers bob",
                true,
            ),
        ] {
            assert_eq!(narrows_logins(earlier, present), is_narrower, "{earlier} to {present}");
        }
    }

    #[test]
    fn account_revokes_access_only_if_it_gets_narrower() {
        let account = |password: &str, expiry: &str, shell: &str| {
            let lines = [
                ("/etc/passwd", format!("bob:x:1:1::/:{shell}")),
                ("/etc/shadow", format!("bob:{password}:1:::::{expiry}:")),
            ];
            ObjectState::Account(
                lines.map(|(file, line)| (file.to_owned(), vec![TextOrBytes(line.into())])).into(),
            )
        };
        let open = account("$6$a", "", "/bin/sh");
        for narrower in [
            account("!$6$a", "", "/bin/sh"),
            account("$6$a", "1", "/bin/sh"),
            account("$6$a", "", "/sbin/nologin"),
        ] {
            assert!(
                is_wider_account(&open, &narrower) && !is_wider_account(&narrower, &open),
                "{narrower:?}"
            );
        }
        assert!(is_wider_account(&open, &ObjectState::Absent));
        assert!(!is_wider_account(&open, &account("$6$a", "", "/bin/bash")));
    }
}
