//! Splits the access to a node into single rights, such as one SSH key of one account. A run can then tell which
//! rights it revokes, and which it gives back.

use std::collections::BTreeSet;

use host_access::text::{escape, escape_bytes, truncate};
use host_access::{AssetName, split};
use host_base::tree::resolve::{self, PathTarget};
use host_drivers::accounts::{Password, files};
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::accounts::sudo;
use crate::accounts::ways_in::lists_ssh_keys;
use crate::files::FileContent;
use crate::shared::context::HostContext;
use crate::shared::node::Node;
use crate::undo::access::{
    MAX_FILE_BYTES, has_credential, is_of_ssh_with, lists_logins, lists_revoked_keys,
};

/// The owner of a file with keys chooses its length.
const MAX_RIGHTS_OF_FILE: usize = 5_000;

const MAX_NAME_BYTES: usize = 60;

/// Start of the identity of the right to use a key without any restriction.
const WITHOUT_OPTIONS: &str = "without options ";

/// The place where a right is written down.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RightSource {
    /// `authorized_keys` also stands for `authorized_keys2`.
    File(String),
    /// All files of sudo, so that a rule can move between them.
    Sudo,
    /// The lists of allowed users and groups in all files of sshd, which add up.
    Sshd,
    /// The entries of the user with this name, and its memberships.
    Account(String),
}

impl RightSource {
    pub(crate) fn of_path(path: &[u8], is_of_sudo: bool) -> Self {
        if is_of_sudo {
            return Self::Sudo;
        }
        if path.starts_with(b"/etc/ssh/sshd_config") {
            return Self::Sshd;
        }

        let first_file = path.strip_suffix(b"2").filter(|path| lists_ssh_keys(path));
        Self::File(String::from_utf8_lossy(first_file.unwrap_or(path)).into_owned())
    }

    /// Returns true if everybody gets in while this source lists nobody.
    pub fn is_open_if_empty(&self) -> bool {
        *self == Self::Sshd
    }

    /// Returns true if a claim on the path `key` may cover this source.
    pub fn is_claimed_by(&self, node: &Node, key: &[u8]) -> bool {
        match (self, key.strip_suffix(b"**")) {
            (Self::File(path), Some(tree)) => path.as_bytes().starts_with(tree),
            _ => *self == node.right_source(key),
        }
    }
}

/// One thing that lets somebody in, or lets them do more. It may contain a password hash, so this type has no `Debug`.
#[derive(Clone)]
pub struct Right {
    /// Where the right is written down.
    pub source: RightSource,
    /// Equal for the same right of a source.
    pub identity: Zeroizing<String>,
    /// Names the right for people, without a secret.
    pub description: String,
    /// True for a state of an account, such as not being locked. No declaration lists such a right.
    pub is_state: bool,
}

impl Right {
    fn new(source: &RightSource, identity: String, description: String) -> Self {
        Self { source: source.clone(), identity: identity.into(), description, is_state: false }
    }

    fn of_account(name: &str, identity: String, what: &str) -> Self {
        let source = RightSource::Account(name.to_owned());
        Self::new(&source, identity, format!("{what} of {}", quoted(name)))
    }

    pub(crate) fn membership(name: &str, group: &str) -> Self {
        Self::of_account(name, format!("group {group}"), &format!("the group {}", quoted(group)))
    }

    pub(crate) fn account(name: &str) -> Self {
        Self::of_account(name, "account".to_owned(), "the account")
    }

    fn password(name: &str, hash: &str) -> Self {
        Self::of_account(name, format!("password {hash}"), "an earlier password")
    }

    /// Returns the right that stands for a value of an account's attribute.
    pub fn setting(name: &str, attribute: &str, value: &str) -> Self {
        Self::of_account(name, format!("setting {attribute} {value}"), "the login")
    }
}

/// Returns the description of each of `rights` that `others` does not contain.
fn missing_rights(rights: &[Right], others: &[Right]) -> BTreeSet<String> {
    let others: BTreeSet<&str> = others.iter().map(|right| right.identity.as_str()).collect();
    let missing = rights.iter().filter(|right| !others.contains(right.identity.as_str()));
    missing.map(|right| right.description.clone()).collect()
}

fn quoted(name: &str) -> String {
    format!("`{}`", escape(&truncate(name, MAX_NAME_BYTES)))
}

/// Returns the rights that `text` gives as the content of the file at `path`.
pub(crate) fn rights_in_file(source: &RightSource, path: &[u8], text: &str) -> Vec<Right> {
    let is_copy_of_own_key = path.ends_with(b".pub") && !path.starts_with(b"/etc/ssh/");
    let names_servers = memchr::memmem::find(path, b"known_hosts").is_some();
    if is_copy_of_own_key || names_servers || is_of_ssh_with(path, "revoked") {
        return Vec::new();
    }

    let place = escape_bytes(path);
    let mut rights = Vec::new();
    if *source == RightSource::Sudo {
        for (identity, subject) in sudo::permissions(text) {
            let description = match subject {
                Some(subject) => format!("a sudo rule of {}", quoted(&subject)),
                None => format!("an include of sudo rules in {place}"),
            };
            rights.push(Right::new(source, identity, description));
        }
        return rights;
    }

    for line in text.lines().map(str::trim).filter(|line| !line.starts_with('#')) {
        let words: Vec<&str> = line.split_whitespace().collect();
        let mut add = |identity, description| {
            rights.push(Right::new(source, identity, description));
        };

        let keys = key_positions(path, line, &words);
        for &position in &keys {
            let data = words[position];
            let comment = words[position + 1..].iter().take(MAX_NAME_BYTES).copied();
            let comment = comment.collect::<Vec<_>>().join(" ");
            let end = data.get(data.len().saturating_sub(12)..).unwrap_or_default();
            let name = if comment.is_empty() { format!("…{end}") } else { comment };
            let description = format!("the SSH key {} in {place}", quoted(&name));

            // Only the type precedes the data. Options such as `from=` take this second right away.
            if position == 1 {
                add(format!("{WITHOUT_OPTIONS}{data}"), description.clone());
            }
            add(data.to_owned(), description);
        }

        if *source == RightSource::Sshd {
            let mut words = line.split([' ', '\t', '=', '"']).filter(|word| !word.is_empty());
            let list = words.next().unwrap_or_default().to_lowercase();
            if ["allowusers", "allowgroups"].contains(&list.as_str()) {
                let group = if list == "allowgroups" { "the group " } else { "" };
                for name in words.take_while(|word| !word.starts_with('#')) {
                    add(
                        format!("{list} {name}"),
                        format!("the login of {group}{} in {place}", quoted(name)),
                    );
                }
            }
        } else if keys.is_empty() && is_credential(path, line) {
            add(words.join(" "), format!("a credential in {place}"));
        }

        if rights.len() >= MAX_RIGHTS_OF_FILE {
            break;
        }
    }
    rights
}

/// Returns the rights of an entry that a resource has declared for the file at `path`: a line, or the data of a key.
pub fn declared_rights(source: &RightSource, path: &[u8], entry: &str) -> Vec<Right> {
    if entry.contains(char::is_whitespace) {
        return rights_in_file(source, path, entry);
    }
    vec![Right::new(source, entry.to_owned(), format!("a key in {}", escape_bytes(path)))]
}

/// Returns the position of each word that may be the Base64 data of an SSH key. An option can look like one too.
fn key_positions(path: &[u8], line: &str, words: &[&str]) -> Vec<usize> {
    if !lists_ssh_keys(path) && !has_credential(line) {
        return Vec::new();
    }
    (0..words.len())
        .filter(|&position| words[position].starts_with("AAAA"))
        .take(MAX_RIGHTS_OF_FILE)
        .collect()
}

fn is_credential(path: &[u8], line: &str) -> bool {
    let lists_other_credentials = lists_logins(path) && !lists_ssh_keys(path);
    has_credential(line) || (lists_other_credentials && !line.is_empty())
}

impl Node {
    /// Returns the source to which the file at `path` belongs.
    pub fn right_source(&self, path: &[u8]) -> RightSource {
        RightSource::of_path(path, self.lists_sudo_rules(path))
    }

    /// Returns true for a file that is worth reading for its rights.
    pub fn may_list_rights(&self, path: &[u8]) -> bool {
        path.starts_with(b"/etc/") || self.lists_access(path)
    }

    /// Returns the rights that `source` gives now. What cannot be read gives none.
    pub fn rights(&self, source: &RightSource) -> Vec<Right> {
        let paths = match source {
            RightSource::Account(name) => return self.rights_of_account(name),
            RightSource::Sudo => self.sudo_files(),
            RightSource::Sshd => self.sshd_files(),
            RightSource::File(path) if lists_ssh_keys(path.as_bytes()) => {
                vec![path.clone().into_bytes(), format!("{path}2").into_bytes()]
            }
            RightSource::File(path) => vec![path.clone().into_bytes()],
        };

        let mut rights = Vec::new();
        for path in paths {
            let target = self.link_target(&path);
            rights.extend(target.and_then(|target| self.right_of_link(&path, &target)));

            if let Ok(Some(bytes)) = self.root().read_file(&path, MAX_FILE_BYTES) {
                let bytes = Zeroizing::new(bytes);
                let listed = rights_in_file(source, &path, &String::from_utf8_lossy(&bytes));
                // Otherwise the node would refuse to put a key on that list again.
                if !listed.is_empty() && !lists_revoked_keys(self, &path) {
                    rights.extend(listed);
                }
            }
        }
        rights
    }

    /// Returns the right for a symbolic link at `path`, or `None` unless that path is for keys or sudo rules.
    pub fn right_of_link(&self, path: &[u8], target: &[u8]) -> Option<Right> {
        if !self.lists_access(path) {
            return None;
        }
        let identity =
            format!("link {} {}", escape_bytes(&self.real_entry(path)?), escape_bytes(target));
        let description = format!("the keys or rules behind the link {}", escape_bytes(path));
        Some(Right::new(&self.right_source(path), identity, description))
    }

    fn link_target(&self, path: &[u8]) -> Option<Vec<u8>> {
        let (directory, name) = split(path)?;
        let PathTarget::Opened { fd, .. } = resolve::open_directory(self.root(), directory).ok()?
        else {
            return None;
        };
        Some(rustix::fs::readlinkat(fd, name, Vec::new()).ok()?.into_bytes())
    }

    /// Returns the sources that a change of the account can affect: the account, and its files with keys.
    pub fn sources_of_account(&self, name: &str) -> BTreeSet<RightSource> {
        let Ok(Some(user)) = self.user(name) else { return BTreeSet::new() };
        let key_files = self.key_places().of(name, user.id, &user.home);
        let key_files = key_files.iter().map(|path| self.right_source(path.as_bytes()));
        key_files.chain([RightSource::Account(name.to_owned())]).collect()
    }

    /// Returns true if somebody has a key or a password for the account.
    pub fn has_login(&self, name: &str) -> bool {
        let account = Right::account(name);
        self.rights_of_account(name).iter().any(|right| right.identity == account.identity)
    }

    fn rights_of_account(&self, name: &str) -> Vec<Right> {
        let Ok(Some(user)) = self.user(name) else { return Vec::new() };
        // The private group of an account gives nothing, so a run may always put the account back into it.
        let groups = user.groups.iter().chain(&user.group_name).filter(|group| *group != name);
        let mut rights: Vec<Right> = groups.map(|group| Right::membership(name, group)).collect();

        let login = self.accounts().login(self.root(), name).ok().flatten();
        let has_hash = login.as_ref().is_some_and(|login| login.password == Password::Hash);
        if has_hash {
            let shadow = files::read(self.root(), b"/etc/shadow").unwrap_or_default();
            let shadow = Zeroizing::new(shadow);
            let text = String::from_utf8_lossy(&shadow);
            let fields = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
            let hash = fields.and_then(|fields| fields.trim_start_matches('!').split(':').next());
            rights.extend(hash.map(|hash| Right::password(name, hash)));
        }

        // The account of a service lets nobody in, so it may go and return freely.
        if has_hash || !self.ssh_keys(name).is_empty() {
            rights.push(Right::account(name));
        }

        let states = [
            ("unexpired", !self.has_expired(name)),
            ("unlocked", login.is_some_and(|login| !login.locked)),
            ("shell", user.shell.ends_with("sh")),
        ];
        for (state, _) in states.into_iter().filter(|(_, holds)| *holds) {
            let right = Right::of_account(name, state.to_owned(), "the login");
            rights.push(Right { is_state: true, ..right });
        }
        rights
    }
}

impl HostContext {
    /// Returns the rights that the file at `path` would give with this content.
    pub fn planned_rights_of_file(&self, path: &[u8], content: &FileContent) -> Vec<Right> {
        let Some(content) = self.load_content(content, MAX_FILE_BYTES as usize) else {
            return Vec::new();
        };
        let source = self.node().right_source(path);
        let mut rights = rights_in_file(&source, path, &String::from_utf8_lossy(&content.bytes));
        if content.is_secret {
            for right in &mut rights {
                right.description = format!("a credential in {}", escape_bytes(path));
            }
        }
        rights
    }

    /// Returns the descriptions of the rights that a file gains and loses with this content. `None` deletes the file.
    pub fn changed_rights_of_file(
        &self,
        path: &[u8],
        content: Option<&FileContent>,
    ) -> [BTreeSet<String>; 2] {
        let node = self.node();
        let source = node.right_source(path);
        if !(node.lists_access(path) || source == RightSource::Sshd) {
            return Default::default();
        }

        let bytes = node.root().read_file(path, MAX_FILE_BYTES).ok().flatten().unwrap_or_default();
        let bytes = Zeroizing::new(bytes);
        let mut before = rights_in_file(&source, path, &String::from_utf8_lossy(&bytes));
        let after = content.map(|content| self.planned_rights_of_file(path, content));
        let mut after = after.unwrap_or_default();

        // The earlier content may have been sensitive, and a description has a word of it.
        if self.permissions().assets.keys().any(|asset| matches!(asset, AssetName::Secret(_)))
            || self.permissions().conceals_content()
        {
            let hidden = format!("a credential in {}", escape_bytes(path));
            before
                .iter_mut()
                .chain(&mut after)
                .for_each(|right| right.description.clone_from(&hidden));
        }

        let given = missing_rights(&after, &before);
        // A key that only gets an option is still valid.
        before.retain(|right| !right.identity.starts_with(WITHOUT_OPTIONS));
        let mut ended = missing_rights(&before, &after);

        // Without any list, sshd lets everybody in.
        if source == RightSource::Sshd && before.is_empty() && !after.is_empty() {
            ended.insert(format!(
                "the login of everybody whom {} does not list",
                escape_bytes(path)
            ));
        }
        [given, ended]
    }

    /// Returns the rights of an account that this resource declares, and puts into `groups`.
    pub fn planned_rights_of_account(&self, name: &str, groups: &[String]) -> Vec<Right> {
        let mut rights = match self.node().user(name) {
            Ok(Some(_)) => groups.iter().map(|group| Right::membership(name, group)).collect(),
            // Its groups are of no use to a new account without a key or a password.
            _ => vec![Right::account(name)],
        };

        // A password hash is the only secret that the host takes for an account.
        for asset in self.permissions().assets.keys() {
            if let AssetName::Secret(slot) = asset
                && let Some(hash) = self.assets().secret(slot)
            {
                rights.push(Right::password(name, &String::from_utf8_lossy(&hash)));
            }
        }
        rights
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sudo_rules_have_no_limit() {
        let count = MAX_RIGHTS_OF_FILE + 1;
        let rules: Vec<String> = (0..count).map(|id| format!("user{id} ALL= ALL")).collect();
        let rights = rights_in_file(&RightSource::Sudo, b"/etc/sudoers", &rules.join("\n"));
        assert_eq!(rights.len(), count);
    }

    #[test]
    fn edit_of_file_revokes_only_what_somebody_loses() {
        let keys = "/root/.ssh/authorized_keys";
        let sudo = "/etc/sudoers.d/a";
        let ada = "ssh-ed25519 AAAAa ada";
        for (path, earlier, later, revokes) in [
            (keys, ada, "ssh-ed25519 AAAAb ada", true),
            (keys, ada, "# ssh-ed25519 AAAAa ada", true),
            (keys, ada, "restrict ssh-ed25519 AAAAa ada", true),
            (keys, "restrict ssh-ed25519 AAAAa ada", ada, false),
            (keys, ada, "ssh-ed25519  AAAAa laptop", false),
            ("/etc/ssh/keys/ada", ada, "", true),
            ("/root/.ssh/known_hosts", ada, "", false),
            ("/etc/ssh/revoked_keys", ada, "", false),
            (sudo, "ada, bob ALL=(ALL) ALL", "ada ALL=(ALL) ALL", true),
            (
                sudo,
                "bob ALL=(ALL) NOPASSWD: ALL",
                "bob ALL=(ALL) ALL\nbob ALL=(app) NOPASSWD: ALL",
                true,
            ),
            (sudo, "bob ALL= /bin/ls", "bob ALL= /bin/ls, /bin/df", true),
            (sudo, "bob ALL= /bin/ls", "ada ALL= ALL\nbob  ALL= \\\n /bin/ls # new", false),
            (sudo, "#1501 ALL=(ALL) ALL", "", true),
            (sudo, "Defaults umask=077", "", false),
            (sudo, "@include /opt/rules", "", true),
            (sudo, "# note\\\nbob ALL= ALL", "", true),
            (sudo, "bob ALL= /bin/ls # note\\\nada ALL= ALL", "bob ALL= /bin/ls", true),
            (sudo, "root, #1500 ALL= ALL", "root ALL= ALL", true),
            (
                sudo,
                "User_Alias A = ada, \\\n bob",
                "User_Alias A = ada\nUser_Alias B = \\\n bob",
                true,
            ),
            (sudo, "Defaults:bob !authenticate", "", true),
            (keys, "# note\\\nssh-ed25519 AAAAa ada", "", true),
            (keys, "command=\"a AAAAx\" ssh-rsa AAAAa", "command=\"a AAAAx\" ssh-rsa AAAAb", true),
            ("/etc/ssh/sshd_config", "AllowUsers=ada bob", "AllowUsers=ada", true),
            (sudo, "#includedir /opt/rules", "@includedir \"/opt/rules\"", false),
            ("/etc/ssh/sshd_config", "AllowUsers ada bob", "allowusers ada", true),
            ("/etc/ssh/sshd_config", "AllowUsers ada bob", "AllowUsers ada # bob", true),
            ("/etc/ssh/sshd_config", "Port 22", "Port 23", false),
            ("/etc/nginx/htpasswd", "bob:{SHA}a", "bob:{SHA}b", true),
            ("/etc/wireguard/wg0.conf", "PublicKey = a", "PublicKey = b", true),
            ("/etc/motd", "bob ALL=(ALL) ALL", "", false),
        ] {
            let source = RightSource::of_path(path.as_bytes(), path == sudo);
            let [earlier_rights, later_rights] = [earlier, later].map(|text| {
                let rights = rights_in_file(&source, path.as_bytes(), text);
                rights.iter().map(|right| right.identity.to_string()).collect::<BTreeSet<_>>()
            });

            assert_eq!(!earlier_rights.is_subset(&later_rights), revokes, "{path}: {later}");
        }
    }
}
