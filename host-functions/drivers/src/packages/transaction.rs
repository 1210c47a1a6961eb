//! Runs a transaction: simulates and verifies it, waits for the lock, makes the changes, and reads
//! the packages again.

use std::cell::Cell;
use std::time::SystemTime;

use host_base::error::HostCallError;

use super::driver::Driver;
use super::table::PackageTable;
use super::tools::Tools;
use super::verify_transaction::{
    ExtraStep, TransactionStep, check_preconditions, check_steps, unholds_package,
};
use super::{
    Changed, ConfigurationFiles, PackageChange, PackageManager, PackageName, PackageState,
    PackageVerb, Transaction, lock,
};

/// Function that authorises the extra changes of a transaction.
pub(super) type AuthorizeExtraSteps<'p> = dyn FnMut(&[ExtraStep]) -> Result<(), HostCallError> + 'p;

/// Transaction to make, from the repositories or from a package file.
pub struct TransactionJob<'w> {
    pub manager: PackageManager,
    pub transaction: &'w Transaction,
    /// Path of the package file on the node.
    pub file: Option<&'w str>,
    /// Set to true when the manager starts to make changes. From then on, packages may have
    /// changed.
    pub begun: &'w Cell<bool>,
}

/// Makes the changes and returns the packages whose versions differ afterwards.
pub fn apply(
    tools: &dyn Tools,
    work: &TransactionJob<'_>,
    permit: &mut AuthorizeExtraSteps<'_>,
) -> Result<Vec<Changed>, HostCallError> {
    let manager = work.manager;
    let transaction = work.transaction;
    let driver = manager.driver();
    if transaction.configuration_files == ConfigurationFiles::Replace
        && !driver.replaces_configuration()
    {
        let message = format!("{} cannot replace changed configuration files", manager.name());
        return Err(HostCallError::Unsupported(message));
    }
    lock::wait(tools, driver.lock_files())?;
    let before = driver.read(tools)?;
    // Another transaction of the run may already have made some of the changes.
    let missing = |change: &&PackageChange| !is_in_place(manager, change, &before);
    let changes: Vec<PackageChange> = transaction.changes.iter().filter(missing).cloned().collect();
    let rest = Transaction { changes, ..transaction.clone() };
    let mut attempt =
        || make(tools, &TransactionJob { transaction: &rest, ..*work }, permit, &before);
    let after = match (!rest.changes.is_empty()).then(&mut attempt).transpose() {
        Err(error) if driver.is_failed_download(&error) && refresh(driver, tools).is_ok() => {
            Some(attempt()?)
        }
        result => result?,
    };
    let after = after.as_ref().unwrap_or(&before);
    let installed = transaction
        .changes
        .iter()
        .filter(|change| change.verb.installs())
        .map(|change| &change.subject);
    let unmarked: Vec<PackageName> = installed
        .filter(|subject| after.find(manager, subject).is_some_and(|package| package.automatic))
        .cloned()
        .collect();
    if !unmarked.is_empty() {
        work.begun.set(true);
        driver.mark_manual(tools, &unmarked)?;
    }
    Ok(before.changes(after, transaction))
}

/// Like [`apply`], but automatically installed packages keep that mark.
pub fn upgrade(
    tools: &dyn Tools,
    work: &TransactionJob<'_>,
    permit: &mut AuthorizeExtraSteps<'_>,
) -> Result<Vec<Changed>, HostCallError> {
    if work.transaction.changes.is_empty() {
        return Ok(Vec::new());
    }
    lock::wait(tools, work.manager.driver().lock_files())?;
    let before = work.manager.driver().read(tools)?;
    let after = make(tools, work, permit, &before)?;
    let is_automatic = |table: &PackageTable, subject| {
        table.find(work.manager, subject).is_some_and(|package| package.automatic)
    };
    let subjects = work.transaction.subjects_with(PackageVerb::Upgrade);
    let unmarked: Vec<_> = subjects
        .filter(|subject| is_automatic(&before, *subject) && !is_automatic(&after, *subject))
        .cloned()
        .collect();
    if !unmarked.is_empty() {
        work.manager.driver().mark_automatic(tools, &unmarked)?;
    }
    Ok(before.changes(&after, work.transaction))
}

/// Fetches the index, and returns when that began. A failed fetch leaves the age of the index as it was.
pub fn refresh(driver: &dyn Driver, tools: &dyn Tools) -> Result<FetchedIndex, HostCallError> {
    let index = driver.index();
    let before = index.save_times(tools.root())?;
    let began = SystemTime::now();
    let ignored = driver.refresh(tools).inspect_err(|_| before.restore())?;
    index.mark_fetched(tools.root(), began).map(|()| FetchedIndex { began, ignored })
}

/// Result of [`refresh`].
pub struct FetchedIndex {
    pub began: SystemTime,
    /// The manager's words about a part of a source that it has ignored.
    pub ignored: Option<String>,
}

/// Makes changes that are not in place yet, and reads all packages again.
fn make(
    tools: &dyn Tools,
    work: &TransactionJob<'_>,
    permit: &mut AuthorizeExtraSteps<'_>,
    before: &PackageTable,
) -> Result<PackageTable, HostCallError> {
    let manager = work.manager;
    let transaction = work.transaction;
    let driver = manager.driver();
    check_preconditions(manager, transaction, before)?;
    let steps = simulate(driver, tools, work, before).map_err(simulation_error)?;
    let extras = check_steps(manager, transaction, before, &steps)?;
    if !extras.is_empty() {
        permit(&extras)?;
    }
    lock::wait(tools, driver.lock_files())?;
    work.begun.set(true);
    let executed = execute(driver, tools, work, &steps);
    if let Err(HostCallError::StillAtWork(message)) = executed {
        return Err(HostCallError::StillAtWork(message));
    }
    let after = driver.read(tools)?;
    if let Err(error) = executed {
        // A manager may also fail because of unrelated packages, whose installation was
        // interrupted earlier.
        if !transaction.changes.iter().all(|change| is_done(manager, change, before, &after)) {
            return Err(error);
        }
        tracing::warn!(%error, "a package manager failed after it had made all requested changes");
    }
    restore_holds(driver, tools, transaction, before, &after)?;
    Ok(after)
}

/// Returns true if a package already has the requested state. Ignores whether it is marked as
/// wanted.
fn is_in_place(manager: PackageManager, change: &PackageChange, table: &PackageTable) -> bool {
    let found = table.find(manager, &change.subject);
    let state = found.map_or(PackageState::NotInstalled, |package| package.state);
    let installed = if state == PackageState::Installed { found } else { None };
    let has_version = |version: &String| {
        installed.is_some_and(|package| manager.compare(version, &package.version).is_eq())
    };
    match change.verb {
        PackageVerb::Install => change.version.as_ref().map_or(installed.is_some(), has_version),
        PackageVerb::Upgrade | PackageVerb::Downgrade => {
            change.version.as_ref().is_some_and(has_version)
        }
        PackageVerb::Remove => {
            matches!(state, PackageState::NotInstalled | PackageState::ConfigurationFiles)
        }
        PackageVerb::Purge => state == PackageState::NotInstalled,
        PackageVerb::Hold => table.is_held(&change.subject.name),
        PackageVerb::Unhold => !table.is_held(&change.subject.name),
    }
}

/// Returns true if a change was made between two reads.
pub fn is_done(
    manager: PackageManager,
    change: &PackageChange,
    before: &PackageTable,
    after: &PackageTable,
) -> bool {
    if change.verb != PackageVerb::Upgrade || change.version.is_some() {
        return is_in_place(manager, change, after);
    }
    let old = before.find(manager, &change.subject);
    let new = after.find(manager, &change.subject);
    let new = new.filter(|package| package.state == PackageState::Installed);
    new.is_some_and(|new| old.is_none_or(|old| manager.compare(&new.version, &old.version).is_gt()))
}

/// Holds packages again that the manager released while it changed them. Skips packages that the
/// transaction unholds.
fn restore_holds(
    driver: &dyn Driver,
    tools: &dyn Tools,
    transaction: &Transaction,
    before: &PackageTable,
    after: &PackageTable,
) -> Result<(), HostCallError> {
    let let_go = |change: &PackageChange| {
        let name = &change.subject.name;
        let unheld = unholds_package(transaction, name);
        change.verb.installs() && before.is_held(name) && !after.is_held(name) && !unheld
    };
    let lost = transaction.changes.iter().filter(|change| let_go(change));
    let changes: Vec<PackageChange> = lost
        .map(|change| PackageChange {
            subject: change.subject.clone(),
            verb: PackageVerb::Hold,
            version: None,
        })
        .collect();
    if changes.is_empty() {
        return Ok(());
    }
    driver.execute(tools, &Transaction { changes, ..transaction.clone() }, &[])
}

/// Converts an error of the simulation. Nothing has changed yet, so the manager does not support
/// the change.
fn simulation_error(error: HostCallError) -> HostCallError {
    match error {
        // apt gives this advice only if packages were broken before.
        HostCallError::Other(why) if why.contains("--fix-broken install") => {
            HostCallError::WrongKind(format!(
                "dpkg needs a repair, for example after a full disk; run `apt-get --fix-broken install`: {why}"
            ))
        }
        HostCallError::Other(why) => HostCallError::Unsupported(why),
        other => other,
    }
}

fn simulate(
    driver: &dyn Driver,
    tools: &dyn Tools,
    work: &TransactionJob<'_>,
    before: &PackageTable,
) -> Result<Vec<TransactionStep>, HostCallError> {
    match work.file {
        Some(path) => driver.simulate_file(tools, path, work.transaction),
        None if !work.transaction.changes.iter().any(changes_versions) => Ok(Vec::new()),
        None => driver.simulate(tools, work.transaction, before),
    }
}

fn execute(
    driver: &dyn Driver,
    tools: &dyn Tools,
    work: &TransactionJob<'_>,
    steps: &[TransactionStep],
) -> Result<(), HostCallError> {
    match work.file {
        Some(path) => driver.execute_file(tools, path, work.transaction),
        None => driver.execute(tools, work.transaction, steps),
    }
}

/// Returns true if a change affects the installed version, and not only the hold.
pub(super) fn changes_versions(change: &PackageChange) -> bool {
    !matches!(change.verb, PackageVerb::Hold | PackageVerb::Unhold)
}

/// Checks the syntax of a transaction. It must have 1 to `MAX_PACKAGES` changes. Each package can
/// have one change of its version and one of its hold.
pub fn check(manager: PackageManager, transaction: &Transaction) -> Result<(), HostCallError> {
    let changes = &transaction.changes;
    if changes.is_empty() || changes.len() > super::MAX_PACKAGES {
        return Err(HostCallError::invalid(format!(
            "a transaction must have 1 to {} changes, not {}",
            super::MAX_PACKAGES,
            changes.len()
        )));
    }
    transaction.release.iter().try_for_each(|release| check_release(manager, release))?;
    let mut visited = std::collections::BTreeSet::new();
    for change in changes {
        check_change(manager, change)?;
        if !visited.insert((&change.subject, changes_versions(change))) {
            return Err(HostCallError::invalid(format!(
                "duplicate change of package `{}` in one transaction",
                change.subject.name
            )));
        }
    }
    Ok(())
}

/// Checks the name of a release.
pub fn check_release(manager: PackageManager, release: &str) -> Result<(), HostCallError> {
    if manager != PackageManager::Apt {
        return Err(HostCallError::Unsupported(format!("{} has no releases", manager.name())));
    }
    let is_name = release.len() <= 128
        && release.starts_with(|c: char| c.is_ascii_alphanumeric())
        && release.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c));
    is_name.then_some(()).ok_or_else(|| {
        HostCallError::invalid("a release must be a name such as `bookworm-backports`")
    })
}

/// Checks the name and the architecture of a package.
pub fn check_subject(manager: PackageManager, subject: &PackageName) -> Result<(), HostCallError> {
    manager.check_name(&subject.name)?;
    subject
        .architecture
        .iter()
        .try_for_each(|architecture| manager.check_architecture(architecture))
}

/// Checks the names and the version in one change.
pub fn check_change(manager: PackageManager, change: &PackageChange) -> Result<(), HostCallError> {
    check_subject(manager, &change.subject)?;
    change.version.iter().try_for_each(|version| manager.check_version(version))?;
    if change.version.is_some() && !change.verb.installs() {
        return Err(HostCallError::invalid(format!("`{}` does not accept a version", change.verb)));
    }
    Ok(())
}
