//! The files and accounts that the packages have brought, and the packages that came with the system.
//!
//! Only dpkg is asked in depth. Of other package managers, only the paths are known.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::io::Read as _;

use host_base::error::HostCallError;
use host_base::tree::Root;
use md5::{Digest as _, Md5};

use super::{names_in, read_text};
use crate::packages::tools::Tools;
use crate::packages::{PackageManager, PackageState};

const MAX_BYTES: u64 = 64 << 20;
const DPKG_INFO: &str = "/var/lib/dpkg/info";

/// This directory has a file for each link with which a package has enabled a unit.
const ENABLED_UNITS: &str = "/var/lib/systemd/deb-systemd-helper-enabled";

/// Packaged files, each with the link that the script of its package makes.
const DEFAULT_SITES: [(&str, &str); 2] = [
    ("/etc/nginx/sites-available/default", "/etc/nginx/sites-enabled/default"),
    (
        "/etc/apache2/sites-available/000-default.conf",
        "/etc/apache2/sites-enabled/000-default.conf",
    ),
];

#[derive(Debug, Default)]
pub struct PackageRecords {
    pub(super) knows_content: bool,
    /// Each path, with the MD5 digest of its content if that is known.
    pub(super) paths: HashMap<String, Option<String>>,
    /// The paths whose absence is a change.
    pub(super) expected: BTreeSet<String>,
    /// Digests of the files that scripts may copy to `/etc`.
    templates: HashSet<String>,
    /// The scripts that run at an installation, without comments.
    scripts: String,
    /// The lines of scripts and of sysusers.d(5) that may name a new account, as words.
    account_lines: Vec<Vec<String>>,
    /// The packages that a new system has, and nobody has asked for.
    pub(super) base: HashSet<String>,
}

/// Packages may list `/lib/x` for `/usr/lib/x`.
fn merged(path: &str) -> String {
    let path = path.trim_matches('/');
    if path.starts_with("lib/") { format!("/usr/{path}") } else { format!("/{path}") }
}

fn settings(text: &str) -> impl Iterator<Item = &str> {
    text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'))
}

impl PackageRecords {
    pub(super) fn read(manager: PackageManager, tools: &dyn Tools) -> Result<Self, HostCallError> {
        let mut records = Self::default();
        let root = tools.root();
        if manager == PackageManager::Apt {
            records.read_dpkg(root)?;
        } else {
            let packages = manager.driver().read(tools)?.into_packages();
            let installed = packages.filter(|package| package.state == PackageState::Installed);
            let query = manager.driver().files_query().and(installed.map(|package| package.name));
            let listed = tools.run(&query)?;
            listed.require_success(query.name())?;
            records.paths.extend(listed.text().lines().map(|path| (merged(path), None)));
        }
        for name in names_in(root, "/usr/lib/sysusers.d")? {
            let path = format!("/usr/lib/sysusers.d/{name}");
            if records.paths.contains_key(&path) {
                let text = read_text(root, &path, MAX_BYTES)?;
                let words = |line: &str| {
                    line.split_whitespace().skip(1).take(2).map(str::to_owned).collect()
                };
                records.account_lines.extend(settings(&text).map(words));
            }
        }
        Ok(records)
    }

    fn read_dpkg(&mut self, root: &Root) -> Result<(), HostCallError> {
        self.knows_content = true;
        let read = |path: &str| read_text(root, path, MAX_BYTES);
        // Documentation and programs are most of the paths, and are never looked up.
        let is_wanted = |path: &&str| {
            ["etc", "usr/local", "/sys", "keyrings", "/spool/", "opt/", "srv/", "/www"]
                .iter()
                .any(|part| path.contains(part))
        };
        for name in names_in(root, DPKG_INFO)? {
            let text = || read(&format!("{DPKG_INFO}/{name}"));
            match name.rsplit('.').next() {
                Some("list") => {
                    for path in text()?.lines().filter(is_wanted) {
                        self.paths.entry(merged(path)).or_default();
                    }
                }
                Some("md5sums") => {
                    for (digest, path) in text()?.lines().filter_map(|line| line.split_once("  ")) {
                        self.templates.insert(digest.to_owned());
                        if is_wanted(&path) {
                            self.paths.insert(merged(path), Some(digest.to_owned()));
                        }
                    }
                }
                Some("preinst" | "postinst") => self.add_script(&text()?),
                _ => {}
            }
        }
        self.add_status(&read("/var/lib/dpkg/status")?);
        for (digest, path) in
            read("/var/lib/ucf/hashfile")?.lines().filter_map(|line| line.split_once("  "))
        {
            self.paths.insert(path.to_owned(), Some(digest.to_owned()));
        }
        let sites = DEFAULT_SITES.iter().filter(|(file, _)| self.expected.contains(*file));
        let mut links: Vec<_> = sites.map(|(_, link)| (*link).to_owned()).collect();
        for entry in names_in(root, ENABLED_UNITS)? {
            let units = names_in(root, &format!("{ENABLED_UNITS}/{entry}"))?;
            links.extend(units.iter().map(|unit| format!("/etc/systemd/system/{entry}/{unit}")));
            self.paths.insert(format!("/etc/systemd/system/{entry}"), None);
        }
        self.paths.extend(links.iter().map(|link| (link.clone(), None)));
        self.expected.extend(links);
        self.remove_requested_from_base(root)
    }

    fn add_script(&mut self, script: &str) {
        let script = script.replace("\\\n", " ");
        let adds_account = |text: &str| {
            ["adduser", "useradd", "addgroup", "groupadd", "usermod"]
                .iter()
                .any(|tool| text.contains(tool))
        };
        let has_accounts = adds_account(&script);
        for line in settings(&script) {
            self.scripts.extend([line, "\n"]);
            // Many scripts keep the name in a variable.
            let sets_name = || {
                let variable = line.split_once('=').unwrap_or_default().0.to_lowercase();
                ["user", "group", "name"].iter().any(|word| variable.contains(word))
            };
            if has_accounts && (adds_account(line) || sets_name()) {
                self.account_lines.push(
                    line.split([' ', '\t', '"', '\'', '=', ';', '}']).map(str::to_owned).collect(),
                );
            }
        }
    }

    /// Adds the configuration files, and the packages of a standard system with their dependencies.
    fn add_status(&mut self, status: &str) {
        let mut dependencies = BTreeMap::new();
        let mut pending = Vec::new();
        for stanza in status.split("\n\n") {
            let field = |name: &str| {
                stanza.lines().find_map(|line| line.strip_prefix(name)).unwrap_or_default()
            };
            let name = field("Package: ");
            dependencies.insert(name, [field("Depends: "), field("Pre-Depends: ")]);
            if field("Essential: ") == "yes"
                || ["required", "important", "standard"].contains(&field("Priority: "))
            {
                pending.push(name);
            }
            let files = stanza.split_once("\nConffiles:\n").unwrap_or_default().1.lines();
            for line in files.map_while(|line| line.strip_prefix(' ')) {
                let entry =
                    line.trim_end_matches(" remove-on-upgrade").trim_end_matches(" obsolete");
                let (path, digest) = entry.rsplit_once(' ').unwrap_or_default();
                let is_current = entry == line && field("Status: ").ends_with(" installed");
                // A file that has moved to another package is listed by both.
                if is_current || !self.expected.contains(path) {
                    self.paths.insert(path.to_owned(), Some(digest.to_owned()));
                }
                self.expected.extend(is_current.then(|| path.to_owned()));
            }
        }
        while let Some(name) = pending.pop() {
            if self.base.insert(name.to_owned()) {
                let lists = dependencies.get(name).into_iter().flatten();
                pending.extend(
                    lists
                        .flat_map(|list| list.split(','))
                        .filter_map(|entry| entry.trim().split([' ', ':']).next()),
                );
            }
        }
    }

    /// A minimal image lacks standard packages such as cron, until somebody asks for them.
    fn remove_requested_from_base(&mut self, root: &Root) -> Result<(), HostCallError> {
        for name in
            names_in(root, "/var/log/apt")?.iter().filter(|name| name.starts_with("history.log"))
        {
            // A damaged log only shortens the list of packages.
            let Ok(Some(mut bytes)) =
                root.read_file(format!("/var/log/apt/{name}").as_bytes(), MAX_BYTES)
            else {
                continue;
            };
            if name.ends_with(".gz") {
                let _ = flate2::read::GzDecoder::new(&*std::mem::take(&mut bytes))
                    .take(MAX_BYTES)
                    .read_to_end(&mut bytes);
            }
            // Debian's installer reads the progress from a descriptor.
            let is_request =
                |line: &&str| line.starts_with("Commandline:") && !line.contains("Status-Fd");
            for word in String::from_utf8_lossy(&bytes)
                .lines()
                .filter(is_request)
                .flat_map(|line| line.split([' ', '=']).skip(2))
            {
                self.base.remove(word);
            }
        }
        Ok(())
    }

    /// Returns true if one command of a package names all these accounts.
    pub(super) fn adds(&self, accounts: &[&str]) -> bool {
        self.account_lines
            .iter()
            .any(|words| accounts.iter().all(|name| words.iter().any(|word| word == name)))
    }

    /// Returns true if a package has written this content to `path`.
    pub(super) fn explains(&self, root: &Root, path: &str, content: &[u8]) -> bool {
        let digest = hex::encode(Md5::digest(content));
        if let Some(packaged) = self.paths.get(path) {
            return packaged.as_ref() == Some(&digest);
        }
        let text = String::from_utf8_lossy(content);
        if let Some(stack) = path.strip_prefix("/etc/pam.d/common-") {
            let sources =
                [format!("/var/lib/pam/{stack}"), format!("/usr/share/pam/common-{stack}")];
            let known =
                sources.map(|path| read_text(root, &path, MAX_BYTES).unwrap_or_default()).concat();
            // pam-auth-update(8) computes the jumps in brackets.
            let rule = |line: &str| line.split_whitespace().skip(1).collect::<Vec<_>>().join(" ");
            let known = known.split_whitespace().collect::<Vec<_>>().join(" ");
            return settings(&text)
                .map(rule)
                .all(|rule| known.contains(rule.rsplit("] ").next().unwrap_or_default()));
        }
        if path.starts_with("/root/") {
            return self.templates.contains(&digest);
        }
        let is_default = self.templates.contains(&digest) || settings(&text).next().is_none();
        is_default
            && self
                .scripts
                .split(path)
                .skip(1)
                .any(|rest| rest.starts_with([' ', '"', '\'', '\n', ';']))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn script_explains_only_its_accounts() {
        let mut records = PackageRecords::default();
        records.add_script("USER=\"redis\"\n# adduser ada\necho deploy\nadduser --system \\\n postgres\nadduser postgres ssl-cert\n");
        records.add_script("USER=bob\n");
        for accounts in [&["redis"][..], &["postgres"], &["postgres", "ssl-cert"]] {
            assert!(records.adds(accounts), "{accounts:?}");
        }
        for accounts in [&["ada"][..], &["bob"], &["deploy"], &["system"], &["redis", "ssl-cert"]] {
            assert!(!records.adds(accounts), "{accounts:?}");
        }
    }

    #[test]
    fn status_gives_base_and_configuration() {
        let mut records = PackageRecords::default();
        records.add_status(
            "Package: a\nStatus: install ok installed\nPriority: required\nDepends: b:any (>= 1) | c\nConffiles:\n /etc/a b 11\n /etc/old 22 obsolete\nDescription: x\n y z\n\n\
             Package: c\nStatus: deinstall ok config-files\nConffiles:\n /etc/c 33\n /etc/a b 44\n",
        );
        assert!(records.base.contains("b") && !records.base.contains("c"));
        assert_eq!(records.expected.iter().collect::<Vec<_>>(), ["/etc/a b"]);
        assert_eq!((records.paths.len(), records.paths["/etc/a b"].as_deref()), (3, Some("11")));
    }
}
