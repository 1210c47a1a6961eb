//! Compares the copy before and after a run: failed units, and the changes that no resource declares.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use host_access::{Domain, PATH};
use runtime_model::catalog::{Catalog, Resource};
use runtime_model::rehearsal::{Finding, FindingKind};

use super::copy::NodeCopy;
use super::ports::{self, Listener, SocketOwners};
use super::written::{self, WrittenFiles};
use crate::cli::error::CliError;

/// Prints users, groups and failed units, each line after its kind. A service that systemd starts again and
/// again has failed too.
const SURVEY_SCRIPT: &str = r"
sed 's/^/user /' /etc/passwd; sed 's/^/group /' /etc/group
[ -d /run/systemd/system ] || exit 0
systemctl list-units --state=failed,auto-restart --plain --no-legend | sed 's/^/failed /'";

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

pub(super) struct Survey {
    /// Each account with the rest of its line.
    accounts: BTreeMap<(FindingKind, String), String>,
    failed_units: BTreeSet<String>,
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

    fn has_path(&self, path: &Path) -> bool {
        self.has(PATH, &path.to_string_lossy())
            || path.ancestors().any(|above| self.has(PATH, &above.join("**").to_string_lossy()))
    }
}

fn finding(kind: FindingKind, subject: &str, message: impl Into<String>) -> Finding {
    Finding { kind, subject: subject.to_owned(), message: message.into() }
}

impl Survey {
    pub(super) fn of(copy: &NodeCopy) -> Result<Self, CliError> {
        let (mut accounts, mut failed_units) = (BTreeMap::new(), BTreeSet::new());
        for line in copy.script(SURVEY_SCRIPT, &[], "")?.stdout.lines() {
            let (kind, rest) = line.split_once(' ').unwrap_or_default();
            let (name, rest) = rest.split_once([':', ' ']).unwrap_or_default();
            match kind {
                "user" => {
                    drop(accounts.insert((FindingKind::User, name.to_owned()), rest.to_owned()))
                }
                "group" => {
                    drop(accounts.insert((FindingKind::Group, name.to_owned()), rest.to_owned()))
                }
                _ => drop(failed_units.insert(name.to_owned())),
            }
        }
        let listeners = ports::listeners(&copy.machine.pid().to_string());
        Ok(Self { accounts, failed_units, listeners, files: written::list(&copy.machine) })
    }

    /// With `lists_all_files`, names each written file, and not only those in `/etc`.
    pub(super) fn changes_since(
        &self,
        before: &Self,
        copy: &NodeCopy,
        catalog: &Catalog,
        lists_all_files: bool,
    ) -> Vec<Finding> {
        let declared = DeclaredObjects::of(catalog);
        let failed = self.failed_units.difference(&before.failed_units);
        let mut findings = BTreeSet::from_iter(
            failed.map(|unit| finding(FindingKind::FailedUnit, unit, "has failed")),
        );
        for key @ (kind, name) in before.accounts.keys().chain(self.accounts.keys()) {
            let is_declared =
                declared.has(Domain::User.as_str(), name) || declared.has(kind.noun(), name);
            let message = match (before.accounts.get(key), self.accounts.get(key)) {
                (old, new) if is_declared || old == new => continue,
                (None, _) => "is added",
                (_, None) => "is removed",
                _ => "is changed",
            };
            findings.insert(finding(*kind, name, message));
        }
        findings.extend(self.port_findings(before, copy));
        findings.extend(self.file_findings(before, copy, &declared, lists_all_files));
        Vec::from_iter(findings)
    }

    fn port_findings(&self, before: &Self, copy: &NodeCopy) -> Vec<Finding> {
        let only_in = |one: &'_ [Listener], other: &[Listener]| {
            Vec::from_iter(
                one.iter().filter(|it| !other.iter().any(|other| other.port == it.port)).cloned(),
            )
        };
        let opened = only_in(&self.listeners, &before.listeners);
        let mut on_node = if copy.is_of_node { ports::listeners("self") } else { Vec::new() };
        on_node.retain(|it| opened.iter().any(|new| new.excludes(it)));
        let owners = SocketOwners::find(&Vec::from_iter(opened.iter().chain(&on_node)));
        let is_removed = |unit: &str| {
            self.files.iter().any(|(path, file)| file.is_deleted && path.ends_with(unit))
        };
        let opened = opened.iter().map(|new| {
            let owner = owners.of(new);
            let mut rivals = on_node.iter().filter(|it| new.excludes(it)).map(|it| owners.of(it));
            match rivals.find(|rival| *rival != owner && !is_removed(rival)) {
                Some(rival) => finding(
                    FindingKind::PortConflict,
                    &new.port,
                    format!("is opened by `{owner}`, but `{rival}` has it on the node"),
                ),
                None => finding(FindingKind::Port, &new.port, format!("is opened by `{owner}`")),
            }
        });
        let closed = only_in(&before.listeners, &self.listeners);
        opened
            .chain(closed.iter().map(|it| finding(FindingKind::Port, &it.port, "is closed")))
            .collect()
    }

    fn file_findings(
        &self,
        before: &Self,
        copy: &NodeCopy,
        declared: &DeclaredObjects<'_>,
        lists_all: bool,
    ) -> Vec<Finding> {
        let (mut findings, mut by_directory) =
            (Vec::new(), BTreeMap::<PathBuf, Vec<Finding>>::new());
        for (path, file) in
            written::since(&before.files, &self.files).filter(|(path, _)| !declared.has_path(path))
        {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            let directory = path.parent().unwrap_or(path);
            let existed =
                copy.origin.join(path.strip_prefix("/").unwrap_or(path)).symlink_metadata().is_ok();
            let change = if file.is_deleted {
                "is removed"
            } else if existed {
                "is changed"
            } else {
                "is added"
            };
            let change = finding(FindingKind::File, &path.to_string_lossy(), change);
            let is_enabling = path.starts_with("/etc/runlevels")
                || (path.starts_with("/etc/systemd/system")
                    && directory.extension().is_some_and(|it| it == "wants" || it == "requires"));
            let units = [&*name, name.trim_end_matches(".service"), &format!("{name}.service")];
            if is_enabling && !units.iter().any(|unit| declared.has(Domain::Unit.as_str(), unit)) {
                findings.push(finding(
                    FindingKind::Unit,
                    &name,
                    if file.is_deleted { "is disabled" } else { "is enabled" },
                ));
            }
            let top = path
                .strip_prefix("/etc")
                .ok()
                .and_then(|it| it.iter().next())
                .filter(|_| !is_enabling);
            let is_implied = |top: &std::ffi::OsStr| {
                let top = top.to_string_lossy();
                let stem = top
                    .strip_prefix("rc")
                    .filter(|it| it.ends_with(".d"))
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
