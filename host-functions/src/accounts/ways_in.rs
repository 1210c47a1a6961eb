//! Finds the ways in which an account can log in or become root, so that a removal neither leaves a
//! person's access open nor locks the operator out.

use std::collections::BTreeSet;
use std::time::{SystemTime, UNIX_EPOCH};

use host_access::{Domain, PATH};
use host_base::tree::resolve::{self, PathTarget};
use host_drivers::accounts::Password;

use crate::shared::node::Node;

/// Maximum size of a file with keys or rules, in bytes.
const MAX_FILE_BYTES: u64 = 16 << 20;

/// The ids that `useradd` gives to people by default, up to that of `nobody`.
pub(crate) const NON_SYSTEM_IDS: std::ops::Range<u32> = 1_000..65_534;

/// Files that can refuse any login. A path that ends with `/` stands for all files below it.
const LOGIN_FILTERS: [&str; 5] =
    ["/etc/hosts.allow", "/etc/hosts.deny", "/etc/nologin", "/etc/security/", "/usr/bin/sudo"];

/// A line of a file that gives access: an SSH key, or a rule of sudo.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AccessLine {
    /// Path of the file.
    pub path: Vec<u8>,
    /// The line, without white space around it.
    pub text: String,
}

/// Values of `AuthorizedKeysFile` in any part of the configuration of sshd, and its defaults.
pub(crate) struct KeyPlaces(Vec<String>);

impl KeyPlaces {
    /// Returns the paths from which sshd may read the keys of a user.
    pub(crate) fn of(&self, name: &str, id: u32, home: &str) -> BTreeSet<String> {
        let home = home.trim_end_matches('/');
        let expand = |pattern: &String| {
            let path =
                pattern.replace("%h", home).replace("%u", name).replace("%U", &id.to_string());
            if path.starts_with('/') { path } else { format!("{home}/{path}") }
        };
        self.0.iter().map(expand).collect()
    }
}

/// Returns the Base64 data of the SSH keys in the lines that are no comments.
pub fn key_data(text: &str) -> impl Iterator<Item = &str> {
    let lines = text.lines().filter(|line| !line.trim_start().starts_with('#'));
    lines.flat_map(str::split_whitespace).filter(|word| word.starts_with("AAAA"))
}

impl Node {
    /// Returns the ids of the accounts through which this run was started, the person's first: the
    /// caller of sudo, the login of the session, and the user of the process.
    #[expect(
        clippy::disallowed_methods,
        reason = "asks the kernel and `sudo` who has started this process"
    )]
    pub fn own_logins(&self) -> Vec<u32> {
        let ids =
            [std::env::var("SUDO_UID").ok(), std::fs::read_to_string("/proc/self/loginuid").ok()];
        let ids = ids.into_iter().flatten().filter_map(|id| id.trim().parse().ok());
        // A process outside any session has the highest id.
        ids.filter(|id| *id != u32::MAX).chain([self.run_as().0]).collect()
    }

    /// Returns true for the id of root, or of a login of this run.
    pub fn is_own_login(&self, id: u32) -> bool {
        id == 0 || self.own_logins().contains(&id)
    }

    /// Returns the objects that a new login like that of this run needs, besides sshd, its keys and sudo: the domain and the key
    /// of each. A key that ends with `/` is a prefix.
    pub fn objects_of_own_login(&self) -> Vec<(&'static str, String)> {
        let mut objects = Vec::from(LOGIN_FILTERS.map(|path| (PATH, path.to_owned())));
        objects.extend(crate::undo::network::objects());
        if let Ok((Some(name), _)) = self.owner_names(self.own_logins()[0], 0)
            && let Ok(Some(user)) = self.user(&name)
        {
            objects.push((Domain::User.as_str(), name));
            let keys = std::path::Path::new(&user.home).join(".ssh");
            let directories = keys.ancestors().filter(|path| path.parent().is_some());
            objects.extend(directories.map(|path| (PATH, path.display().to_string())));
            objects.extend(user.groups.into_iter().map(|group| (Domain::Group.as_str(), group)));
        }
        objects
    }

    /// Returns the lines of a file that are no comments. A file that cannot be read has none.
    pub fn access_lines(&self, path: &[u8]) -> Vec<AccessLine> {
        let bytes = self.root().read_file(path, MAX_FILE_BYTES).ok().flatten().unwrap_or_default();
        let text = String::from_utf8_lossy(&bytes);
        let lines =
            text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
        lines.map(|line| AccessLine { path: path.to_vec(), text: line.to_owned() }).collect()
    }

    /// Returns the paths of the configuration of sshd.
    pub(crate) fn sshd_files(&self) -> Vec<Vec<u8>> {
        let mut files = vec![b"/etc/ssh/sshd_config".to_vec()];
        if let Ok(PathTarget::Opened { fd, path }) =
            resolve::open_directory(self.root(), b"/etc/ssh/sshd_config.d")
        {
            files.extend(
                resolve::entries(fd, "*.conf").iter().map(|name| host_access::join(&path, name)),
            );
        }
        files
    }

    pub(crate) fn key_places(&self) -> KeyPlaces {
        let defaults = [".ssh/authorized_keys", ".ssh/authorized_keys2"].map(str::to_owned);
        KeyPlaces(defaults.into_iter().chain(self.sshd_paths("AuthorizedKeysFile")).collect())
    }

    /// Returns true if sshd reads keys from `path`, although the file lacks the usual name. Its settings are read once
    /// for each run.
    pub(crate) fn is_unusual_key_file(&self, path: &[u8]) -> bool {
        struct UnusualPlaces(KeyPlaces);

        let UnusualPlaces(places) = self.state(|| {
            let mut patterns = self.sshd_paths("AuthorizedKeysFile");
            patterns.retain(|pattern| !lists_ssh_keys(format!("/{pattern}").as_bytes()));
            UnusualPlaces(KeyPlaces(patterns))
        });
        if places.0.is_empty() {
            return false;
        }
        let Some((_, name)) = host_access::split(path) else { return false };

        let users = self.local_users().unwrap_or_default();
        let mut files = users.iter().flat_map(|(user, id, home)| places.of(user, *id, home));
        files.any(|file| {
            let file = file.as_bytes();
            file == path || (file.ends_with(name) && self.real_entry(file).as_deref() == Some(path))
        })
    }

    /// Returns the paths that a keyword has in any part of the configuration of sshd.
    pub(crate) fn sshd_paths(&self, keyword: &str) -> Vec<String> {
        let files = self.sshd_files();
        let mut patterns = Vec::new();
        for line in files.iter().flat_map(|path| self.access_lines(path)) {
            let mut words = line.text.split([' ', '\t', '=', '"']).filter(|word| !word.is_empty());
            if words.next().is_some_and(|first| first.eq_ignore_ascii_case(keyword)) {
                patterns.extend(
                    words
                        .take_while(|word| !word.starts_with('#') && *word != "none")
                        .map(str::to_owned),
                );
            }
        }
        patterns
    }

    /// Returns the real paths of the files with the SSH keys of root, of this run's login, and of each user with a rule of sudo.
    pub(crate) fn key_files_of_administrators(&self) -> BTreeSet<Vec<u8>> {
        let sudo_files = self.sudo_files();
        let places = self.key_places();
        let users = self.local_users().unwrap_or_default();
        users
            .iter()
            .filter(|(name, id, _)| {
                self.is_own_login(*id) || !self.sudo_rules(name, &sudo_files).is_empty()
            })
            .flat_map(|(name, id, home)| places.of(name, *id, home))
            .filter_map(|path| self.real_entry(path.as_bytes()))
            .collect()
    }

    /// Returns each local account that accepts one of the `keys`, which are Base64 data, with the line that has the key.
    pub fn accounts_with_keys(&self, keys: &BTreeSet<String>) -> Vec<(String, AccessLine)> {
        let places = self.key_places();
        let mut found = Vec::new();
        for (name, id, home) in self.local_users().unwrap_or_default() {
            // sshd reads a file of any size.
            let is_too_large = |path: &String| {
                matches!(
                    self.root().read_file(path.as_bytes(), MAX_FILE_BYTES),
                    Err(host_base::error::HostCallError::TooLarge(_))
                )
            };
            if let Some(path) = places.of(&name, id, &home).into_iter().find(is_too_large) {
                found.push((
                    name,
                    AccessLine {
                        path: path.into_bytes(),
                        text: "perhaps; the file is too large".to_owned(),
                    },
                ));
                continue;
            }
            for line in places
                .of(&name, id, &home)
                .iter()
                .flat_map(|path| self.access_lines(path.as_bytes()))
            {
                if key_data(&line.text.replace(['\r', '\x0b', '\x0c'], ""))
                    .any(|key| keys.contains(key))
                    && !self.has_expired(&name)
                {
                    found.push((name.clone(), line));
                    // One line for each account is enough, and a user must not flood the report.
                    break;
                }
            }
        }
        found
    }

    pub(crate) fn has_expired(&self, name: &str) -> bool {
        let today =
            SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs() / 86_400;
        let login = self.accounts().login(self.root(), name).ok().flatten();
        login
            .and_then(|login| login.expires)
            .is_some_and(|day| (1..=today).contains(&u64::from(day)))
    }

    /// Returns the SSH keys in the home of the user.
    pub fn ssh_keys(&self, name: &str) -> Vec<AccessLine> {
        let Ok(Some(user)) = self.user(name) else { return Vec::new() };
        let path = |file| format!("{}/.ssh/{file}", user.home.trim_end_matches('/'));
        ["authorized_keys", "authorized_keys2"]
            .into_iter()
            .flat_map(|file| self.access_lines(path(file).as_bytes()))
            .collect()
    }

    /// Returns the rules of sudo that name the user or one of its groups. `files` are the [files of sudo](Self::sudo_files).
    pub fn sudo_rules(&self, name: &str, files: &[Vec<u8>]) -> Vec<AccessLine> {
        let Ok(Some(user)) = self.user(name) else { return Vec::new() };
        let is_user = |subject: &str| match subject.strip_prefix('%') {
            Some(group) => user.groups.iter().chain(&user.group_name).any(|own| own == group),
            None => subject == name || subject == "ALL",
        };
        let mut rules: Vec<_> = files.iter().flat_map(|path| self.access_lines(path)).collect();
        rules.retain(|rule| {
            rule.text.split_whitespace().take(1).flat_map(|word| word.split(',')).any(is_user)
        });
        rules
    }

    /// Returns true for a file with SSH keys or rules of sudo.
    pub(crate) fn lists_keys_or_rules(&self, path: &[u8]) -> bool {
        lists_ssh_keys(path) || self.lists_sudo_rules(path)
    }

    /// Returns true if `name` is a person's account that accepts a password, or an SSH key for which
    /// `stays` holds. A shell that refuses logins does not count, since SFTP and tunnels need none.
    pub fn person_can_log_in(&self, name: &str, stays: impl Fn(&AccessLine) -> bool) -> bool {
        if !matches!(self.user(name), Ok(Some(user)) if NON_SYSTEM_IDS.contains(&user.id)) {
            return false;
        }
        let login = self.accounts().login(self.root(), name).ok().flatten();

        let has_password =
            login.is_some_and(|login| !login.locked && login.password != Password::Unusable);
        !self.has_expired(name) && (has_password || self.ssh_keys(name).iter().any(stays))
    }
}

/// Returns true for `authorized_keys` and `authorized_keys2`.
pub(crate) fn lists_ssh_keys(path: &[u8]) -> bool {
    path.strip_suffix(b"2").unwrap_or(path).ends_with(b"/authorized_keys")
}
