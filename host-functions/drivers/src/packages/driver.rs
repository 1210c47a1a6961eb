//! Interface to package managers, with one implementation for each. Only these implementations
//! know the managers' programs.

use host_base::error::HostCallError;

use super::index::PackageIndex;
use super::table::PackageTable;
use super::tools::ToolInvocation;
use super::tools::Tools;
use super::transaction::changes_versions;
use super::verify_transaction::TransactionStep;
use super::{
    Package, PackageChange, PackageManager, PackageName, PackageOffer, PackageState, PackageVerb,
    Transaction, apk, apt, dnf, pacman, zypper,
};

/// Metadata of a package file on the node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PackageFile {
    pub name: String,
    pub version: String,
    pub architecture: String,
}

/// Runs a manager's programs and parses their output.
pub trait Driver: Sync {
    /// Returns every package on the node, with its state.
    fn read(&self, tools: &dyn Tools) -> Result<PackageTable, HostCallError>;

    /// Returns the versions that the repositories offer for each subject, in the order of the
    /// subjects.
    fn offers(
        &self,
        tools: &dyn Tools,
        subjects: &[PackageName],
    ) -> Result<Vec<PackageOffer>, HostCallError>;

    /// Returns the version that the manager would install if it preferred this release.
    fn candidate_in_release(
        &self,
        _tools: &dyn Tools,
        _subject: &PackageName,
        _release: &str,
    ) -> Result<Option<String>, HostCallError> {
        Ok(None)
    }

    /// Returns the upgrades of all installed packages, except for those that `must_stay`.
    fn upgrades(
        &self,
        tools: &dyn Tools,
        manager: PackageManager,
        table: &PackageTable,
        must_stay: &dyn Fn(&str) -> bool,
    ) -> Result<Vec<PackageChange>, HostCallError> {
        newer_candidates(tools, manager, table, must_stay)
    }

    /// Returns the upgrades that [`upgrades`](Self::upgrades) would include if it could remove packages.
    fn upgrades_with_removals(
        &self,
        _tools: &dyn Tools,
        _table: &PackageTable,
        _must_stay: &dyn Fn(&str) -> bool,
    ) -> Result<Vec<PackageChange>, HostCallError> {
        Ok(Vec::new())
    }

    /// Returns those of the `upgrades` that bring a security update.
    fn security_updates(
        &self,
        _tools: &dyn Tools,
        _table: &PackageTable,
        _upgrades: Vec<PackageChange>,
    ) -> Result<Vec<PackageChange>, HostCallError> {
        Err(HostCallError::Unsupported(
            "only apt and dnf can tell security updates from others".to_owned(),
        ))
    }

    /// Returns the `upgrades`, and the removal of each dependency that no package needs afterwards.
    fn with_autoremove(
        &self,
        _tools: &dyn Tools,
        _table: &PackageTable,
        _upgrades: Vec<PackageChange>,
        _must_stay: &dyn Fn(&str) -> bool,
    ) -> Result<Vec<PackageChange>, HostCallError> {
        Err(HostCallError::Unsupported("`autoremove` needs apt".to_owned()))
    }

    /// Returns true if a fetch of the index has failed for some sources, and has still read the others.
    fn is_dead_source(&self, _error: &HostCallError) -> bool {
        false
    }

    /// Returns the query that prints the paths of the installed packages in its further arguments, one in each line.
    fn files_query(&self) -> ToolInvocation;

    /// Returns the packages that provide a name that no package has.
    fn providers(&self, _tools: &dyn Tools, _name: &str) -> Result<Vec<String>, HostCallError> {
        Ok(Vec::new())
    }

    /// Returns true if the manager has failed before any change, because it could not download a package.
    fn is_failed_download(&self, _error: &HostCallError) -> bool {
        false
    }

    /// Returns the names of all packages that the repositories offer, one per line.
    fn names(&self, tools: &dyn Tools) -> Result<String, HostCallError>;

    /// Returns the steps that the manager would take. Changes nothing.
    fn simulate(
        &self,
        tools: &dyn Tools,
        transaction: &Transaction,
        before: &PackageTable,
    ) -> Result<Vec<TransactionStep>, HostCallError>;

    /// Makes the changes of a transaction.
    fn execute(
        &self,
        tools: &dyn Tools,
        transaction: &Transaction,
        steps: &[TransactionStep],
    ) -> Result<(), HostCallError>;

    /// Marks installed packages as manually installed, so that they stay when no other package
    /// needs them.
    fn mark_manual(&self, tools: &dyn Tools, subjects: &[PackageName])
    -> Result<(), HostCallError>;

    /// Gives packages their mark as dependencies back. Only for managers whose upgrade removes it.
    fn mark_automatic(
        &self,
        _tools: &dyn Tools,
        _subjects: &[PackageName],
    ) -> Result<(), HostCallError> {
        Ok(())
    }

    /// Fetches the index. Returns the manager's words about a part of a source that it has ignored.
    fn refresh(&self, tools: &dyn Tools) -> Result<Option<String>, HostCallError>;

    /// Returns the location of the index, and the files that show when it was fetched.
    fn index(&self) -> PackageIndex;

    /// Returns the files that the manager locks while it works. A `!` at the end of a path means
    /// that the file itself is the lock.
    fn lock_files(&self) -> &'static [&'static str];

    /// Reads the metadata of a package file. The path `-` is the standard input of `tools`.
    fn inspect_file(&self, tools: &dyn Tools, path: &str) -> Result<PackageFile, HostCallError>;

    /// Returns the steps that installing a package file would take.
    fn simulate_file(
        &self,
        tools: &dyn Tools,
        path: &str,
        transaction: &Transaction,
    ) -> Result<Vec<TransactionStep>, HostCallError>;

    /// Installs a package file.
    fn execute_file(
        &self,
        tools: &dyn Tools,
        path: &str,
        transaction: &Transaction,
    ) -> Result<(), HostCallError>;

    /// Returns the suffix that the manager requires for the name of a package file.
    fn file_suffix(&self) -> &'static str;

    /// Returns true if the manager can replace configuration files that were changed on the node.
    fn replaces_configuration(&self) -> bool {
        false
    }
}

/// Formats a change as `NAME=VERSION`, or as `NAME` if it has no version.
pub(super) fn name_and_version(change: &PackageChange) -> String {
    let version = change.version.as_ref().map(|version| format!("={version}")).unwrap_or_default();
    format!("{}{version}", change.subject.name)
}

/// Returns `--`, and the `argument` of each change that affects a version.
pub(super) fn package_arguments(
    transaction: &Transaction,
    argument: fn(&PackageChange) -> String,
) -> Vec<String> {
    let changes = transaction.changes.iter().filter(|change| changes_versions(change));
    std::iter::once("--".to_owned()).chain(changes.map(argument)).collect()
}

impl PackageManager {
    /// Returns the driver for this manager.
    pub fn driver(self) -> &'static dyn Driver {
        match self {
            PackageManager::Apt => &apt::Apt,
            PackageManager::Dnf => &dnf::Dnf,
            PackageManager::Zypper => &zypper::Zypper,
            PackageManager::Pacman => &pacman::Pacman,
            PackageManager::Apk => &apk::Apk,
        }
    }
}

/// Returns an upgrade for each installed package whose candidate is newer, unless it `must_stay`.
fn newer_candidates(
    tools: &dyn Tools,
    manager: PackageManager,
    table: &PackageTable,
    must_stay: &dyn Fn(&str) -> bool,
) -> Result<Vec<PackageChange>, HostCallError> {
    let may_change = |package: &&Package| {
        package.state == PackageState::Installed
            && !must_stay(&package.name)
            && manager.check_name(&package.name).is_ok()
    };
    let subject =
        |package: &Package| PackageName { name: package.name.clone(), architecture: None };
    let mut subjects: Vec<_> = table.packages().filter(may_change).map(subject).collect();
    subjects.dedup();
    let offers = manager.driver().offers(tools, &subjects)?;
    let upgrades = subjects.into_iter().zip(offers).filter_map(|(subject, offer)| {
        let installed = table.find(manager, &subject)?;
        let candidate = offer.candidate?;
        let is_newer = manager.compare(&candidate, &installed.version).is_gt();
        is_newer.then_some(PackageChange { subject, verb: PackageVerb::Upgrade, version: None })
    });
    Ok(upgrades.collect())
}
