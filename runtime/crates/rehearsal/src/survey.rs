//! Compares the copy before and after a run: failed units, and the changes that no resource declares.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use host_access::{Domain, PATH};
use runtime_command::error::CommandError;
use runtime_command::exit::Exit;
use runtime_model::catalog::{Catalog, Resource};
use runtime_model::rehearsal::{Finding, FindingKind};

use crate::copy::NodeCopy;
use crate::ports::{self, Listener, SocketOwners};
use crate::secrecy::Secrecy;
use crate::written::{self, WrittenFile, WrittenFiles};
use crate::{node_files, processes, space};

/// Prints users, groups, and failed and running units, each line after its kind. A service that systemd starts
/// again and again has failed too.
const SURVEY_SCRIPT: &str = r#"set -e
label() { while IFS= read -r line || [ -n "$line" ]; do printf '%s %s\n' "$1" "$line"; done; }
[ ! -f /etc/passwd ] || label user < /etc/passwd
[ ! -f /etc/group ] || label group < /etc/group
if [ -d /run/systemd/system ]; then
    units=$(systemctl list-units --state=failed,auto-restart --plain --no-legend)
    printf %s "$units" | label failed
    units=$(systemctl list-units --type=service --state=running --plain --no-legend)
    printf %s "$units" | label running
fi
echo end"#;

/// Files that other findings stand for, and caches.
const IMPLIED_FILES: [&str; 11] = [
    ".pwd.lock",
    "group",
    "gshadow",
    "init.d",
    "ld.so.cache",
    "passwd",
    "rc",
    "shadow",
    "subgid",
    "subuid",
    ".updated",
];

/// Number of changed files that a finding may stand for before they are counted by directory.
const MAX_FILES_OF_DIRECTORY: usize = 3;

pub(crate) struct Survey {
    /// Each account with the rest of its line.
    accounts: BTreeMap<(FindingKind, String), String>,
    failed_units: BTreeSet<String>,
    running_units: BTreeSet<String>,
    listeners: Vec<Listener>,
    files: WrittenFiles,
}

/// The objects that the resources of a catalog declare.
struct DeclaredObjects<'c>(BTreeSet<(&'c str, String)>);

impl<'c> DeclaredObjects<'c> {
    fn of(catalog: &'c Catalog) -> Self {
        let claims = catalog.resources.iter().flat_map(Resource::all_claims);
        Self(claims.map(|claim| (claim.domain.as_str(), claim.key.display())).collect())
    }

    fn has(&self, domain: &'c str, name: &str) -> bool {
        self.0.contains(&(domain, name.to_owned()))
    }

    fn has_unit(&self, unit: &str) -> bool {
        let names = [unit, unit.trim_end_matches(".service"), &format!("{unit}.service")];
        names.iter().any(|name| self.has(Domain::Unit.as_str(), name))
    }

    fn has_path(&self, path: &Path) -> bool {
        self.has(PATH, &path.to_string_lossy())
            || path.ancestors().any(|above| self.has(PATH, &above.join("**").to_string_lossy()))
    }
}

fn finding(kind: FindingKind, subject: &str, message: impl Into<String>) -> Finding {
    Finding { kind, subject: subject.to_owned(), message: message.into() }
}

impl Survey {
    pub(crate) fn of(copy: &NodeCopy) -> Result<Self, CommandError> {
        let mut accounts = BTreeMap::new();
        let mut failed_units = BTreeSet::new();
        let end = copy.script(SURVEY_SCRIPT, &[], "")?;
        let mut running_units = BTreeSet::new();
        let lines = if end.status.success() { end.stdout.strip_suffix("end\n") } else { None };
        let Some(lines) = lines else {
            let message =
                format!("cannot list the accounts and units of the copy: {}", end.failure());
            return Err(CommandError::InCopy { exit: Exit::Failed, message, hint: None });
        };
        for line in lines.lines() {
            let (kind, rest) = line.split_once(' ').unwrap_or_default();
            let (name, rest) = rest.split_once([':', ' ']).unwrap_or_default();
            match kind {
                "user" => {
                    drop(accounts.insert((FindingKind::User, name.to_owned()), rest.to_owned()))
                }
                "group" => {
                    drop(accounts.insert((FindingKind::Group, name.to_owned()), rest.to_owned()))
                }
                "running" => drop(running_units.insert(name.to_owned())),
                _ => drop(failed_units.insert(name.to_owned())),
            }
        }
        let listeners = ports::listeners(&copy.machine.pid().to_string());
        Ok(Self {
            accounts,
            failed_units,
            running_units,
            listeners,
            files: written::list(&copy.machine),
        })
    }

    /// Returns the names of all accounts, units and ports, and each part of the paths of the written files.
    pub(crate) fn names(&self) -> BTreeSet<String> {
        let accounts = self.accounts.keys().map(|(_, name)| name);
        let ports = self.listeners.iter().map(|listener| &listener.port);
        let files = self
            .files
            .keys()
            .flat_map(|path| path.iter())
            .map(|name| name.to_string_lossy().into_owned());
        accounts
            .chain(ports)
            .chain(&self.failed_units)
            .chain(&self.running_units)
            .cloned()
            .chain(files)
            .collect()
    }

    pub(crate) fn written_since<'a>(
        &'a self,
        before: &'a Self,
    ) -> Vec<(&'a PathBuf, &'a WrittenFile)> {
        written::since(&before.files, &self.files).collect()
    }

    /// With `lists_all_files`, names each written file, and not only those in `/etc`.
    pub(crate) fn changes_since(
        &self,
        before: &Self,
        copy: &NodeCopy,
        catalog: &Catalog,
        secrecy: &Secrecy<'_>,
        lists_all_files: bool,
    ) -> Vec<Finding> {
        let declared = DeclaredObjects::of(catalog);
        let unit_name = |unit: &str| {
            let is_known = declared.has_unit(unit) || before.running_units.contains(unit);
            if is_known { unit } else { secrecy.new_name(unit) }.to_owned()
        };
        // The earlier survey can miss a unit that keeps restarting. A socket fails with its service.
        let failed = self.failed_units.difference(&before.failed_units).filter(|unit| {
            [(*unit).clone(), unit.replace(".socket", ".service")]
                .iter()
                .all(|name| !copy.settings.borrow().unstartable_units.contains(name))
        });
        let mut findings: BTreeSet<_> = failed
            .map(|unit| finding(FindingKind::FailedUnit, &unit_name(unit), "has failed"))
            .collect();
        for key @ (kind, name) in before.accounts.keys().chain(self.accounts.keys()) {
            let is_declared =
                declared.has(Domain::User.as_str(), name) || declared.has(kind.noun(), name);
            let (name, message) = match (before.accounts.get(key), self.accounts.get(key)) {
                (old, new) if is_declared || old == new => continue,
                (None, _) => (secrecy.new_name(name), "is added"),
                (_, None) => (name.as_str(), "is removed"),
                _ => (name.as_str(), "is changed"),
            };
            findings.insert(finding(*kind, name, message));
        }
        let stopped = before.running_units.difference(&self.running_units).filter(|unit| {
            !self.failed_units.contains(*unit)
                && !unit.starts_with("systemd-")
                && !declared.has_unit(unit)
        });
        findings.extend(stopped.map(|unit| finding(FindingKind::Unit, unit, "is stopped")));
        if copy.is_of_node {
            findings.extend(self.busy_users(before));
            let written = self.written_since(before);
            findings.extend(space::overflows(&written, copy));
            findings.extend(node_files::busy_programs(&written, &before.running_units));
            findings.extend(node_files::hard_links(&written));
            findings.extend(node_files::bind_mounts(&written, copy));
        }
        findings.extend(self.port_findings(before, copy, secrecy, unit_name));
        for change in self.file_findings(before, copy, &declared, lists_all_files) {
            let subject = match change.kind {
                FindingKind::Unit => unit_name(&change.subject),
                _ => secrecy.path(&change.subject),
            };
            findings.insert(Finding { subject, ..change });
        }
        findings.into_iter().collect::<Vec<_>>()
    }

    /// Returns the accounts that `usermod` or `userdel` would refuse on the node. The copy itself has shown
    /// that for the services that it runs.
    fn busy_users<'a>(&'a self, before: &'a Self) -> impl Iterator<Item = Finding> + 'a {
        let id_and_home = |line: &'a String| {
            Some((line.split(':').nth(1)?.parse::<u32>().ok()?, line.split(':').nth(4)?))
        };
        let users = before.accounts.iter().filter(|((kind, _), _)| *kind == FindingKind::User);
        users.filter_map(move |(key, line)| {
            let (old_id, _) = id_and_home(line)
                .filter(|old| self.accounts.get(key).and_then(id_and_home) != Some(*old))?;
            let owner = processes::all()
                .filter(|process| process.metadata().is_ok_and(|metadata| metadata.uid() == old_id))
                .map(|process| processes::owner_name(&process))
                .find(|owner| !before.running_units.contains(owner))?;
            let message = format!("loses its id or home, while it runs `{owner}` on the node");
            Some(finding(FindingKind::BusyUser, &key.1, message))
        })
    }

    fn port_findings(
        &self,
        before: &Self,
        copy: &NodeCopy,
        secrecy: &Secrecy<'_>,
        unit_name: impl Fn(&str) -> String,
    ) -> Vec<Finding> {
        let is_old =
            |listener: &Listener| before.listeners.iter().any(|old| old.has_place_of(listener));
        let opened: Vec<_> =
            self.listeners.iter().filter(|listener| !is_old(listener)).cloned().collect();
        let mut on_node = if copy.is_of_node { ports::listeners("self") } else { Vec::new() };
        // The copy itself shows a conflict with a listener that it had too.
        on_node.retain(|listener| {
            !is_old(listener) && opened.iter().any(|new| new.excludes(listener))
        });
        let owners = SocketOwners::find(&opened.iter().chain(&on_node).collect::<Vec<_>>());
        let is_removed = |unit: &str| {
            self.files.iter().any(|(path, file)| file.is_deleted && path.ends_with(unit))
        };
        let opened = opened.iter().filter_map(|new| {
            let owner = owners.of(new);
            let mut rivals = on_node
                .iter()
                .filter(|listener| new.excludes(listener))
                .map(|listener| owners.of(listener));
            let opened = || format!("is opened by `{}`", unit_name(owner));
            match rivals.find(|rival| *rival != owner && !is_removed(rival)) {
                Some(rival) => {
                    let message = format!("{}, but `{rival}` has it on the node", opened());
                    Some(finding(FindingKind::PortConflict, &new.port, message))
                }
                None if new.may_be_client => None,
                None => Some(finding(FindingKind::Port, secrecy.new_name(&new.port), opened())),
            }
        });
        let is_closed = |old: &&Listener| {
            !old.may_be_client && self.listeners.iter().all(|listener| listener.port != old.port)
        };
        let closed = before.listeners.iter().filter(is_closed);
        opened
            .chain(closed.map(|listener| finding(FindingKind::Port, &listener.port, "is closed")))
            .collect()
    }

    fn file_findings(
        &self,
        before: &Self,
        copy: &NodeCopy,
        declared: &DeclaredObjects<'_>,
        lists_all: bool,
    ) -> Vec<Finding> {
        let mut findings = Vec::new();
        let mut by_directory = BTreeMap::<PathBuf, Vec<Finding>>::new();
        for (path, file) in
            written::since(&before.files, &self.files).filter(|(path, _)| !declared.has_path(path))
        {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            let directory = path.parent().unwrap_or(path);
            let change = if file.is_deleted {
                "is removed"
            } else if copy.had(path) {
                "is changed"
            } else {
                "is added"
            };
            let change = finding(FindingKind::File, &path.to_string_lossy(), change);
            let is_enabling = path.starts_with("/etc/runlevels")
                || (path.starts_with("/etc/systemd/system")
                    && directory
                        .extension()
                        .is_some_and(|extension| extension == "wants" || extension == "requires"));
            if is_enabling && !declared.has_unit(&name) {
                findings.push(finding(
                    FindingKind::Unit,
                    &name,
                    if file.is_deleted { "is disabled" } else { "is enabled" },
                ));
            }
            let top = if is_enabling {
                None
            } else {
                path.strip_prefix("/etc").ok().and_then(|rest| rest.iter().next())
            };
            let is_implied = |top: &std::ffi::OsStr| {
                let top = top.to_string_lossy();
                let stem = top
                    .strip_prefix("rc")
                    .filter(|rest| rest.ends_with(".d"))
                    .map_or(top.trim_end_matches('-'), |_| "rc");
                IMPLIED_FILES.contains(&stem)
            };
            match top {
                _ if lists_all => findings.push(change),
                Some(top) if !is_implied(top) => {
                    by_directory.entry(Path::new("/etc").join(top)).or_default().push(change)
                }
                _ => {}
            }
        }
        for (directory, changes) in by_directory {
            match changes.len() {
                ..=MAX_FILES_OF_DIRECTORY => findings.extend(changes),
                count => findings.push(finding(
                    FindingKind::File,
                    &format!("{}/", directory.display()),
                    format!("has {count} such changes"),
                )),
            }
        }
        findings
    }
}
