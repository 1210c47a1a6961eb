//! Records and restores versions and holds, for an [undo](crate::undo).

use std::cell::Cell;
use std::sync::Arc;

use host_base::error::HostCallError;
use host_drivers::packages::declared::transaction_of;
use host_drivers::packages::transaction::{self, TransactionJob};
use host_drivers::packages::{
    PackageChange, PackageManager, PackageName, PackageState, PackageVerb, Transaction,
};

use super::host::tools;
use crate::shared::bindings::runtime::host::packages;
use crate::shared::context::HostContext;
use crate::undo::{ObjectName, ObjectState, UndoAction};

impl HostContext {
    /// Returns the installed version of a package, and true if it is held.
    pub(crate) fn package_state(
        &self,
        manager: PackageManager,
        subject: &PackageName,
    ) -> Result<(Option<String>, bool), HostCallError> {
        let node = self.node();
        let table = node
            .packages()
            .read(&tools(node, self.deadline()), manager, std::slice::from_ref(subject), false)?
            .table;
        let package = table.find(manager, subject).filter(|package| {
            !matches!(package.state, PackageState::NotInstalled | PackageState::ConfigurationFiles)
        });
        Ok((package.map(|package| package.version.clone()), table.is_held(&subject.name)))
    }

    /// Calls `make`, and records what its transaction with these `changes` has changed.
    pub(super) fn record_package_changes(
        &mut self,
        manager: PackageManager,
        changes: &[PackageChange],
        make: impl FnOnce(&mut Self) -> Result<Vec<packages::Changed>, HostCallError>,
    ) -> Result<Vec<packages::Changed>, HostCallError> {
        for change in changes
            .iter()
            .filter(|change| matches!(change.verb, PackageVerb::Hold | PackageVerb::Unhold))
        {
            let before = if change.verb == PackageVerb::Hold {
                ObjectState::Absent
            } else {
                ObjectState::Value(String::new())
            };
            self.record_state(ObjectName::Hold(manager, change.subject.clone()), before)?;
        }
        self.record_transaction(true)?;
        let count = self.changes();
        let changed = make(self);
        for package in changed.iter().flatten() {
            let subject = PackageName {
                name: package.name.clone(),
                architecture: package.architecture.clone(),
            };
            self.record_state(
                ObjectName::Package(manager, subject),
                package.before.clone().map_or(ObjectState::Absent, ObjectState::Value),
            )?;
        }
        if let Ok(changed) = &changed {
            self.record_purged_leftovers(changes, changed)?;
        }
        if changed.is_ok()
            || (self.changes() == count && !matches!(changed, Err(HostCallError::StillAtWork(_))))
        {
            self.record_transaction(false)?;
        }
        changed
    }

    /// Records the purge of packages that had only their configuration files left. No version shows that change.
    fn record_purged_leftovers(
        &self,
        changes: &[PackageChange],
        changed: &[packages::Changed],
    ) -> Result<(), HostCallError> {
        for change in changes.iter().filter(|change| change.verb == PackageVerb::Purge) {
            let name = &change.subject.name;
            if !changed.iter().any(|package| package.name == *name && package.before.is_some()) {
                let what = format!("it has deleted the configuration files of `{name}`");
                self.record_action(UndoAction::Irreversible(what))?;
            }
        }
        Ok(())
    }

    /// Makes exactly these changes. Fails before the first if the manager would remove another
    /// package.
    pub(crate) fn restore_packages(
        &mut self,
        manager: PackageManager,
        changes: Vec<PackageChange>,
    ) -> Result<(), HostCallError> {
        let transaction =
            Transaction { changes, change_held: true, is_undo: true, ..transaction_of([]) };
        let restored = self.record_package_changes(manager, &transaction.changes, |context| {
            let node = Arc::clone(context.node());
            let work = TransactionJob {
                manager,
                transaction: &transaction,
                file: None,
                begun: &Cell::new(false),
            };
            let tools = tools(&node, context.deadline());
            let apply = || {
                transaction::apply(&tools, &work, &mut |extras| {
                    let other = extras.iter().find(|extra| !extra.verb.installs());
                    other.map_or(Ok(()), |other| {
                        Err(HostCallError::invalid(format!(
                            "the package `{}` would go too",
                            other.name
                        )))
                    })
                })
            };

            let mut changed = apply();
            // The undo may have restored a repository that the index lacks.
            let installs = transaction.changes.iter().any(|change| change.verb.installs());
            if changed.is_err() && installs && !work.begun.get() {
                // Another source may be dead. The second attempt says what is still missing.
                let _ = transaction::refresh(manager.driver(), &tools);
                changed = apply();
            }
            context.end_transaction(&work, changed)
        });
        restored.map(drop)
    }
}
