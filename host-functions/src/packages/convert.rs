//! Conversions between the types generated from the WIT and the types of this crate.

use std::cmp::Ordering;

use host_drivers::packages::{
    ConfigurationFiles, PackageChange, PackageName, PackageState, PackageVerb, Transaction,
};

use crate::shared::bindings::runtime::host::packages;

impl From<packages::Subject> for PackageName {
    fn from(packages::Subject { name, architecture, .. }: packages::Subject) -> Self {
        Self { name, architecture }
    }
}

impl From<PackageState> for packages::State {
    fn from(state: PackageState) -> Self {
        match state {
            PackageState::NotInstalled => packages::State::NotInstalled,
            PackageState::ConfigurationFiles => packages::State::ConfigurationFiles,
            PackageState::Partial => packages::State::Partial,
            PackageState::Installed => packages::State::Installed,
        }
    }
}

impl From<Ordering> for packages::Order {
    fn from(order: Ordering) -> Self {
        match order {
            Ordering::Less => packages::Order::Older,
            Ordering::Equal => packages::Order::Equal,
            Ordering::Greater => packages::Order::Newer,
        }
    }
}

impl From<packages::Change> for PackageChange {
    fn from(packages::Change { subject, kind, .. }: packages::Change) -> Self {
        use packages::ChangeKind;
        let (verb, version) = match kind {
            ChangeKind::Install(version) => (PackageVerb::Install, version),
            ChangeKind::Upgrade(version) => (PackageVerb::Upgrade, version),
            ChangeKind::Downgrade(version) => (PackageVerb::Downgrade, Some(version)),
            ChangeKind::Remove => (PackageVerb::Remove, None),
            ChangeKind::Purge => (PackageVerb::Purge, None),
            ChangeKind::Hold => (PackageVerb::Hold, None),
            ChangeKind::Unhold => (PackageVerb::Unhold, None),
        };
        Self { subject: subject.into(), verb, version }
    }
}

impl From<packages::ConfigurationFiles> for ConfigurationFiles {
    fn from(configuration_files: packages::ConfigurationFiles) -> Self {
        match configuration_files {
            packages::ConfigurationFiles::Keep => ConfigurationFiles::Keep,
            packages::ConfigurationFiles::Replace => ConfigurationFiles::Replace,
        }
    }
}

impl From<packages::Transaction> for Transaction {
    fn from(transaction: packages::Transaction) -> Self {
        let packages::Transaction {
            changes,
            configuration_files,
            change_held,
            recommends,
            start_services,
            release,
        } = transaction;
        let changes = changes.into_iter().map(Into::into).collect();
        Self {
            changes,
            configuration_files: configuration_files.into(),
            change_held,
            recommends,
            start_services,
            release,
            is_undo: false,
        }
    }
}
