//! Host functions of `upgrades`: all packages for which the repositories offer a newer version.

use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use host_access::Domain;
use host_base::error::HostCallError;
use host_drivers::packages::table::PackageTable;
use host_drivers::packages::transaction::{self, TransactionJob};
use host_drivers::packages::verify_transaction::TransactionStep;
use host_drivers::packages::{
    MAX_PACKAGES, PackageManager, PackageName, PackageState, Transaction, declared, requests,
};

use super::host::tools;
use crate::log::Level;
use crate::shared::bindings::runtime::host::packages::{Changed, Manager};
use crate::shared::bindings::runtime::unstable::upgrades::{self, Selection};
use crate::shared::context::HostContext;

/// Maximum length of a pattern in `exclude`, in bytes.
const MAX_PATTERN_BYTES: usize = 200;

impl upgrades::Host for HostContext {
    fn pending(
        &mut self,
        manager: Manager,
        selection: Selection,
    ) -> Result<Vec<Changed>, HostCallError> {
        self.list_upgrades(manager.try_into()?, &selection, false)
    }

    fn pending_with_autoremove(
        &mut self,
        manager: Manager,
        selection: Selection,
    ) -> Result<Vec<Changed>, HostCallError> {
        self.list_upgrades(manager.try_into()?, &selection, true)
    }

    fn upgrade(
        &mut self,
        manager: Manager,
        selection: Selection,
    ) -> Result<Vec<Changed>, HostCallError> {
        self.run_upgrade(manager.try_into()?, &selection, false)
    }

    fn upgrade_with_autoremove(
        &mut self,
        manager: Manager,
        selection: Selection,
    ) -> Result<Vec<Changed>, HostCallError> {
        self.run_upgrade(manager.try_into()?, &selection, true)
    }
}

impl HostContext {
    fn list_upgrades(
        &mut self,
        manager: PackageManager,
        selection: &Selection,
        autoremove: bool,
    ) -> Result<Vec<Changed>, HostCallError> {
        let mut request = requests::pending_upgrades();
        if autoremove {
            request.function = "upgrades.pending-with-autoremove";
        }
        self.authorize(&request)?;
        if self.node().packages().has_dead_source.load(Ordering::Relaxed) {
            let reason = "a source of packages does not answer, so its upgrades are missing; correct or remove the source that `apt-get update` lists";
            // A stuck resource counts as no change, so a foreign module could hide one.
            if self.permissions().grant.builtin {
                self.shortfall = Some(reason.to_owned());
            } else {
                self.log.add(Level::Warning, reason);
            }
        }

        let (_, planned) = self.plan_upgrade(manager, selection, autoremove)?;
        // The upgrade itself does not depend on this answer.
        let kept_back = self.kept_back(manager, selection, &planned).unwrap_or_default();
        if !kept_back.is_empty() {
            let message = format!(
                "not upgraded, because another package would be removed: {}; see `apt-get -s dist-upgrade`, or list them in `exclude`",
                kept_back.join(", ")
            );
            self.log.add(Level::Warning, &message);
        }
        Ok(planned)
    }

    /// Returns the selected packages whose new version is not `planned`, because it needs a removal.
    fn kept_back(
        &self,
        manager: PackageManager,
        selection: &Selection,
        planned: &[Changed],
    ) -> Result<Vec<String>, HostCallError> {
        let driver = manager.driver();
        let tools = tools(self.node(), self.deadline());
        let table = driver.read(&tools)?;
        let must_stay = |name: &str| self.must_stay(&table, selection, name);

        let mut changes = driver.upgrades_with_removals(&tools, &table, &must_stay)?;
        changes.retain(|change| planned.iter().all(|package| package.name != change.subject.name));
        if selection.security_only && !changes.is_empty() {
            changes = driver.security_updates(&tools, &table, changes)?;
        }
        Ok(changes.into_iter().map(|change| change.subject.name).collect())
    }

    /// Returns true if an upgrade must leave out the package `name`.
    fn must_stay(&self, table: &PackageTable, selection: &Selection, name: &str) -> bool {
        table.is_held(name)
            || selection.exclude.iter().any(|pattern| matches_pattern(pattern, name))
            || self.permissions().grant.objects.denies(Domain::Package, name).is_some()
            || self.node().packages().declared().has_version(name)
    }

    fn run_upgrade(
        &mut self,
        manager: PackageManager,
        selection: &Selection,
        autoremove: bool,
    ) -> Result<Vec<Changed>, HostCallError> {
        let mut request = requests::upgrade_all(autoremove);
        if autoremove {
            request.function = "upgrades.upgrade-with-autoremove";
        }
        self.authorize(&request)?;
        let node = Arc::clone(self.node());
        node.packages().declared().join(&self.permissions().resource);
        let _alone = node.packages().begin(self.deadline())?;
        let (transaction, planned) = self.plan_upgrade(manager, selection, autoremove)?;
        let changed = self.record_package_changes(manager, &transaction.changes, |context| {
            let work = TransactionJob {
                manager,
                transaction: &transaction,
                file: None,
                begun: &Cell::new(false),
            };
            let tools = tools(&node, context.deadline());
            let changed = transaction::upgrade(&tools, &work, &mut |extras| {
                let is_planned = |name: &str| planned.iter().any(|package| package.name == name);
                match extras.iter().find(|extra| !is_planned(&extra.name)) {
                    Some(extra) => {
                        Err(HostCallError::Changed(format!("`{}` would change too", extra.name)))
                    }
                    None => Ok(()),
                }
            });
            context.end_transaction(&work, changed)
        });
        self.note_still_at_work(changed)
    }

    /// Returns the transaction that upgrades the selected packages, and all that it would change.
    fn plan_upgrade(
        &self,
        manager: PackageManager,
        selection: &Selection,
        autoremove: bool,
    ) -> Result<(Transaction, Vec<Changed>), HostCallError> {
        let patterns = &selection.exclude;
        if patterns.len() > MAX_PACKAGES
            || patterns.iter().any(|pattern| pattern.len() > MAX_PATTERN_BYTES)
        {
            return Err(HostCallError::TooLarge(
                "`exclude` has too many or too long names".to_owned(),
            ));
        }
        let driver = manager.driver();
        let tools = tools(self.node(), self.deadline());
        let table = driver.read(&tools)?;
        let must_stay = |name: &str| self.must_stay(&table, selection, name);
        let mut changes = driver.upgrades(&tools, manager, &table, &must_stay)?;
        if selection.security_only {
            changes = driver.security_updates(&tools, &table, changes)?;
        }
        if autoremove {
            changes = driver.with_autoremove(&tools, &table, changes, &must_stay)?;
        }
        let transaction = Transaction { changes, ..declared::transaction_of([]) };
        if transaction.changes.is_empty() {
            return Ok((transaction, Vec::new()));
        }
        let steps = driver.simulate(&tools, &transaction, &table)?;
        if let Some(step) = steps.iter().find(|step| must_stay(&step.name)) {
            return Err(HostCallError::invalid(format!(
                "another upgrade needs to change `{}`, which must stay as it is; exclude the packages that belong to it too",
                step.name
            )));
        }
        let mut planned: Vec<_> =
            steps.into_iter().map(|step| planned_change(manager, &table, step)).collect();
        planned.sort_by(|left, right| left.name.cmp(&right.name));
        Ok((transaction, planned))
    }
}

fn planned_change(manager: PackageManager, table: &PackageTable, step: TransactionStep) -> Changed {
    let subject = PackageName { name: step.name, architecture: step.architecture };
    let installed =
        table.find(manager, &subject).filter(|package| package.state == PackageState::Installed);
    let before = installed.map(|package| package.version.clone());
    Changed {
        name: subject.name,
        architecture: subject.architecture,
        requested: before.is_some(),
        before,
        after: step.after,
    }
}

/// Returns true if `name` matches `pattern`, in which `*` stands for any text.
fn matches_pattern(pattern: &str, name: &str) -> bool {
    let mut parts = pattern.split('*');
    let Some(rest) = name.strip_prefix(parts.next().unwrap_or_default()) else { return false };
    let Some(last) = parts.next_back() else { return rest.is_empty() };
    let rest = parts.try_fold(rest, |rest, part| Some(rest.split_once(part)?.1));
    rest.is_some_and(|rest| rest.ends_with(last))
}

#[cfg(test)]
mod tests {
    #[test]
    fn pattern_matches_whole_names() {
        for (pattern, name, expected) in [
            ("nginx", "nginx", true),
            ("nginx", "nginx-common", false),
            ("linux-*", "linux-image-amd64", true),
            ("*postgres*", "libpostgres-dev", true),
            ("a*a", "a", false),
            ("lib*-dev", "libc6-dev-i386", false),
        ] {
            assert_eq!(super::matches_pattern(pattern, name), expected, "{pattern} {name}");
        }
    }
}
