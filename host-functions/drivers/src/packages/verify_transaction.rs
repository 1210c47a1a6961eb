//! Checks the steps that a manager plans against the requested transaction.
//!
//! A manager may plan other steps than requested. It may match another package by a pattern,
//! remove conflicting packages, or downgrade a dependency. Each requested change must therefore be
//! among the steps, exactly as requested.
//!
//! Extra steps may install or upgrade packages, because dependencies need this. Extra removals and
//! downgrades are returned to the caller, which checks them against the permissions.

use std::cmp::Ordering;

use host_base::error::HostCallError;

use super::table::{PackageTable, architecture_matches};
use super::{PackageChange, PackageManager, PackageState, PackageVerb, Transaction};

/// Planned step of a manager for one package.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TransactionStep {
    pub name: String,
    pub architecture: Option<String>,
    /// Version before the step. `None` if the package is not installed, or if the manager does not
    /// report it.
    pub before: Option<String>,
    /// Version after the step, or `None` if the package would be removed.
    pub after: Option<String>,
    /// True if the package is removed because it conflicts with an installed one. Only set by
    /// managers that remove and install in separate transactions.
    pub replaced: bool,
}

/// Extra step that needs its own permission.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExtraStep {
    pub name: String,
    /// Either `remove` or `downgrade`.
    pub verb: PackageVerb,
}

/// Checks that each package still has the state for which its change was requested.
///
/// # Errors
/// Fails with `changed` if a package has another state.
pub(super) fn check_preconditions(
    manager: PackageManager,
    transaction: &Transaction,
    before: &PackageTable,
) -> Result<(), HostCallError> {
    transaction
        .changes
        .iter()
        .try_for_each(|change| check_precondition(manager, change, transaction, before))
}

fn check_precondition(
    manager: PackageManager,
    change: &PackageChange,
    transaction: &Transaction,
    before: &PackageTable,
) -> Result<(), HostCallError> {
    let found = before.find(manager, &change.subject);
    let state = found.map_or(PackageState::NotInstalled, |package| package.state);
    let name = &change.subject.name;
    let changed = |what: String| {
        Err(HostCallError::Changed(format!("cannot {} package `{name}`: {what}", change.verb)))
    };
    let installed = found.map(|package| package.version.as_str());
    let already_installed =
        || changed(format!("already installed at version {}", installed.unwrap_or_default()));
    let order = match (&change.version, installed) {
        (Some(requested), Some(installed)) => Some(manager.compare(requested, installed)),
        _ => None,
    };
    if before.is_held(name)
        && !transaction.change_held
        && (change.verb.installs() || change.verb.removes())
        && !unholds_package(transaction, name)
    {
        return changed("held at its installed version".to_owned());
    }
    match (change.verb, state) {
        (PackageVerb::Install, PackageState::Installed) => already_installed(),
        (
            PackageVerb::Upgrade | PackageVerb::Downgrade,
            PackageState::NotInstalled | PackageState::ConfigurationFiles,
        ) => changed("not installed".to_owned()),
        (PackageVerb::Upgrade, _) if order.is_some_and(Ordering::is_le) => already_installed(),
        (PackageVerb::Downgrade, _) if order.is_some_and(Ordering::is_ge) => already_installed(),
        (PackageVerb::Remove, PackageState::NotInstalled | PackageState::ConfigurationFiles) => {
            changed("not installed".to_owned())
        }
        (PackageVerb::Purge, PackageState::NotInstalled) => changed("not installed".to_owned()),
        (PackageVerb::Hold | PackageVerb::Unhold, _)
        | (PackageVerb::Install, _)
        | (PackageVerb::Remove | PackageVerb::Purge, _)
        | (PackageVerb::Upgrade | PackageVerb::Downgrade, _) => Ok(()),
    }
}

/// Returns true if the transaction also unholds the package.
pub(super) fn unholds_package(transaction: &Transaction, name: &str) -> bool {
    transaction.subjects_with(PackageVerb::Unhold).any(|subject| subject.name == name)
}

/// Checks the planned steps against the transaction. Returns the extra steps that need a
/// permission.
///
/// # Errors
/// Fails with `unsupported` if the manager would not make a requested change, and with `changed`
/// if there is no higher version to upgrade to. Fails with `busy` if it would change a held
/// package that the transaction does not name.
pub(super) fn check_steps(
    manager: PackageManager,
    transaction: &Transaction,
    before: &PackageTable,
    steps: &[TransactionStep],
) -> Result<Vec<ExtraStep>, HostCallError> {
    for change in
        transaction.changes.iter().filter(|change| change.verb.installs() || change.verb.removes())
    {
        check_change_is_planned(manager, change, before, steps)?;
    }
    let mut extras = Vec::new();
    for step in steps.iter().filter(|step| !is_requested(manager, transaction, step, before)) {
        if before.is_held(&step.name) {
            return Err(HostCallError::Busy(format!(
                "the transaction would change package `{}`, which is held at its version",
                step.name
            )));
        }
        if let Some(verb) = required_verb(manager, step, before) {
            extras.push(ExtraStep { name: step.name.clone(), verb });
        }
    }
    extras.sort_by(|a, b| a.name.cmp(&b.name));
    extras.dedup();
    Ok(extras)
}

/// Returns the packages that the manager removes although the transaction does not name them for
/// removal.
pub(super) fn unrequested_removals<'s>(
    transaction: &'s Transaction,
    steps: &'s [TransactionStep],
) -> impl Iterator<Item = &'s str> {
    let is_named = |name: &str| {
        transaction
            .changes
            .iter()
            .any(|change| change.verb.removes() && change.subject.name == name)
    };
    steps
        .iter()
        .filter(move |step| step.after.is_none() && !is_named(&step.name))
        .map(|step| step.name.as_str())
}

/// Returns the packages to remove before the others are installed. The installation itself removes
/// the packages that it replaces: what depends on them can then use the new ones.
pub(super) fn removals_before_install<'t>(
    transaction: &'t Transaction,
    steps: &[TransactionStep],
) -> impl Iterator<Item = &'t PackageChange> {
    let is_replaced = |name: &str| steps.iter().any(|step| step.replaced && step.name == name);
    transaction
        .changes
        .iter()
        .filter(move |change| change.verb.removes() && !is_replaced(&change.subject.name))
}

/// Returns the permission that an extra step needs, or `None` if it installs or upgrades a
/// package.
fn required_verb(
    manager: PackageManager,
    step: &TransactionStep,
    before: &PackageTable,
) -> Option<PackageVerb> {
    let Some(after) = &step.after else { return Some(PackageVerb::Remove) };
    let installed = installed_version(manager, step, before)?;
    manager.compare(after, &installed).is_lt().then_some(PackageVerb::Downgrade)
}

fn installed_version(
    manager: PackageManager,
    step: &TransactionStep,
    before: &PackageTable,
) -> Option<String> {
    let subject =
        super::PackageName { name: step.name.clone(), architecture: step.architecture.clone() };
    let found = before
        .find(manager, &subject)
        .filter(|package| matches!(package.state, PackageState::Installed | PackageState::Partial));
    found.map(|package| package.version.clone()).or_else(|| step.before.clone())
}

/// Returns true if the transaction requests this step.
fn is_requested(
    manager: PackageManager,
    transaction: &Transaction,
    step: &TransactionStep,
    before: &PackageTable,
) -> bool {
    transaction
        .changes
        .iter()
        .any(|change| is_same_package(change, step) && performs(manager, change, step, before))
}

fn is_same_package(change: &PackageChange, step: &TransactionStep) -> bool {
    let architectures = match (&change.subject.architecture, &step.architecture) {
        (Some(requested), Some(found)) => architecture_matches(requested, found),
        _ => true,
    };
    change.subject.name == step.name && architectures
}

/// Returns true if a step makes a change. Both must be for the same package.
fn performs(
    manager: PackageManager,
    change: &PackageChange,
    step: &TransactionStep,
    before: &PackageTable,
) -> bool {
    match (change.verb, &step.after) {
        (PackageVerb::Remove | PackageVerb::Purge, after) => after.is_none(),
        (PackageVerb::Hold | PackageVerb::Unhold, _) | (_, None) => false,
        (verb, Some(after)) => {
            let versions = change
                .version
                .as_ref()
                .is_none_or(|requested| manager.compare(requested, after) == Ordering::Equal);
            let order = installed_version(manager, step, before)
                .map(|installed| manager.compare(after, &installed));
            let direction = match verb {
                PackageVerb::Upgrade => order.is_some_and(Ordering::is_gt),
                PackageVerb::Downgrade => order.is_some_and(Ordering::is_lt),
                // A package whose installation was interrupted may be installed again at the same
                // version.
                _ => order.is_none_or(Ordering::is_ge),
            };
            versions && direction
        }
    }
}

fn check_change_is_planned(
    manager: PackageManager,
    change: &PackageChange,
    before: &PackageTable,
    steps: &[TransactionStep],
) -> Result<(), HostCallError> {
    if steps
        .iter()
        .any(|step| is_same_package(change, step) && performs(manager, change, step, before))
    {
        return Ok(());
    }
    let version = change.version.as_ref().map(|version| format!(" {version}")).unwrap_or_default();
    let name = &change.subject.name;
    let does_instead: Vec<String> =
        steps.iter().filter(|step| step.name == *name).map(describe_step).collect();
    if change.verb == PackageVerb::Upgrade && change.version.is_none() && does_instead.is_empty() {
        return Err(HostCallError::Changed(format!(
            "{} offers no higher version of package `{name}`",
            manager.name()
        )));
    }
    let instead = if does_instead.is_empty() {
        "leave it unchanged".to_owned()
    } else {
        does_instead.join(" and ")
    };
    Err(HostCallError::Unsupported(format!(
        "{} does not {} package `{name}`{version} as requested: it would {instead}",
        manager.name(),
        change.verb
    )))
}

fn describe_step(step: &TransactionStep) -> String {
    match &step.after {
        Some(after) => format!("install version {}", host_access::text::escape(after)),
        None => "remove it".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::packages::{ConfigurationFiles, Package, PackageName};

    fn package(name: &str, version: &str, held: bool) -> Package {
        let name = name.to_owned();
        let version = version.to_owned();
        Package {
            name,
            architecture: "all".into(),
            version,
            state: PackageState::Installed,
            detail: None,
            held,
            automatic: false,
        }
    }

    fn before() -> PackageTable {
        PackageTable::new(
            [
                package("demo", "1.0", false),
                package("apache2", "2.4", false),
                package("lib", "5", false),
                package("fixed", "1", true),
            ],
            None,
        )
    }

    fn change(verb: PackageVerb, name: &str, version: Option<&str>) -> PackageChange {
        let subject = PackageName { name: name.into(), architecture: None };
        PackageChange { subject, verb, version: version.map(str::to_owned) }
    }

    fn transaction(changes: Vec<PackageChange>) -> Transaction {
        Transaction {
            changes,
            configuration_files: ConfigurationFiles::Keep,
            change_held: false,
            recommends: None,
            release: None,
            start_services: true,
            is_undo: false,
        }
    }

    fn step(name: &str, after: Option<&str>) -> TransactionStep {
        TransactionStep {
            name: name.into(),
            after: after.map(str::to_owned),
            ..TransactionStep::default()
        }
    }

    fn check_plan(
        changes: Vec<PackageChange>,
        steps: &[TransactionStep],
    ) -> Result<Vec<ExtraStep>, HostCallError> {
        check_steps(PackageManager::Apt, &transaction(changes), &before(), steps)
    }

    #[test]
    fn judge_returns_extra_removals_and_downgrades() {
        let install = || vec![change(PackageVerb::Install, "nginx", None)];
        let nginx = step("nginx", Some("1.22"));
        assert_eq!(
            check_plan(
                install(),
                &[nginx.clone(), step("libx", Some("1")), step("lib", Some("6"))]
            )
            .unwrap(),
            []
        );
        let removes =
            check_plan(install(), &[nginx.clone(), step("apache2", None), step("lib", Some("4"))])
                .unwrap();
        let expected = [
            ExtraStep { name: "apache2".into(), verb: PackageVerb::Remove },
            ExtraStep { name: "lib".into(), verb: PackageVerb::Downgrade },
        ];
        assert_eq!(removes, expected);
        let held = check_plan(install(), &[nginx, step("fixed", Some("2"))]);
        assert!(matches!(held, Err(HostCallError::Busy(text)) if text.contains("fixed")));
    }

    #[test]
    fn judge_rejects_other_package_or_version() {
        let pattern = check_plan(
            vec![change(PackageVerb::Install, "dem.", None)],
            &[step("demo", Some("2.0"))],
        );
        assert!(
            matches!(pattern, Err(HostCallError::Unsupported(text)) if text.contains("would leave it unchanged"))
        );
        let other = check_plan(
            vec![change(PackageVerb::Upgrade, "demo", Some("2.0"))],
            &[step("demo", Some("3.0"))],
        );
        assert!(
            matches!(other, Err(HostCallError::Unsupported(text)) if text.contains("it would install version 3.0"))
        );
        let removed =
            check_plan(vec![change(PackageVerb::Install, "demo-", None)], &[step("demo", None)]);
        assert!(removed.is_err(), "a name that a manager takes for a removal");
        let backwards = check_plan(
            vec![change(PackageVerb::Upgrade, "demo", None)],
            &[step("demo", Some("0.9"))],
        );
        assert!(backwards.is_err(), "an upgrade goes up");
        assert_eq!(
            check_plan(
                vec![change(PackageVerb::Upgrade, "demo", None)],
                &[step("demo", Some("1.1"))]
            )
            .unwrap(),
            []
        );
        assert_eq!(
            check_plan(vec![change(PackageVerb::Remove, "demo", None)], &[step("demo", None)])
                .unwrap(),
            []
        );
    }

    #[test]
    fn preconditions_reject_changed_package_state() {
        let is_rejected = |change: PackageChange| {
            check_preconditions(PackageManager::Apt, &transaction(vec![change]), &before()).is_err()
        };
        assert!(is_rejected(change(PackageVerb::Install, "demo", None)), "installed already");
        assert!(is_rejected(change(PackageVerb::Upgrade, "nginx", None)), "not installed");
        assert!(is_rejected(change(PackageVerb::Upgrade, "demo", Some("1.0"))), "at it already");
        assert!(is_rejected(change(PackageVerb::Downgrade, "demo", Some("2.0"))), "that is up");
        assert!(is_rejected(change(PackageVerb::Remove, "nginx", None)), "not there");
        assert!(is_rejected(change(PackageVerb::Upgrade, "fixed", Some("2"))), "held");
        assert!(
            !is_rejected(change(PackageVerb::Upgrade, "demo", Some("1.1")))
                && !is_rejected(change(PackageVerb::Hold, "nginx", None))
        );
        let let_go = vec![
            change(PackageVerb::Unhold, "fixed", None),
            change(PackageVerb::Upgrade, "fixed", Some("2")),
        ];
        check_preconditions(PackageManager::Apt, &transaction(let_go), &before()).unwrap();
    }
}
