//! Permissions for the functions of `packages`. Each package needs one for its name and verb, and
//! for its version if an effect limits it.

use host_access::{
    AccessRequest, AssetName, AssetUse, Domain, HostInterface, Operation, Permission,
};

use crate::packages::{PackageChange, PackageManager, PackageName, PackageVerb, Transaction};

pub fn query(subjects: &[PackageName]) -> AccessRequest {
    let names = subjects.iter().map(|subject| subject.name.as_str()).collect::<Vec<_>>().join(", ");
    let read = |subject: &PackageName| package_permission("read", &subject.name);
    AccessRequest::new("packages.query", Operation::Content, names)
        .needs_all(subjects.iter().map(read))
}

/// A tool of root unpacks the file, so only a module that may install the package can bring one.
pub fn version_from(subject: &PackageName, file: Option<&AssetName>) -> AccessRequest {
    let read = |name: &AssetName| Permission::Asset { name: name.clone(), usage: AssetUse::Read };
    AccessRequest::new("packages.version-from", Operation::Content, subject.name.as_str())
        .needs(package_permission("read", &subject.name))
        .needs_all(file.map(read))
        .needs_all(file.map(|_| package_permission(PackageVerb::Install.as_str(), &subject.name)))
}

pub fn index(manager: PackageManager) -> AccessRequest {
    AccessRequest::new("packages.index", Operation::Content, manager.name())
        .needs(Permission::Packages)
}

pub fn compare_versions(manager: PackageManager) -> AccessRequest {
    AccessRequest::new("packages.compare-versions", Operation::Metadata, manager.name())
        .needs(Permission::Packages)
}

/// A change of a held package also needs the permission to unhold it.
pub fn apply(transaction: &Transaction) -> AccessRequest {
    let changes = &transaction.changes;
    let held = if transaction.change_held { changes.iter() } else { [].iter() };
    AccessRequest::new("packages.apply", Operation::Change, crate::packages::changes(changes))
        .needs_all(changes.iter().flat_map(change_permissions))
        .needs_all(
            held.map(|change| {
                package_permission(PackageVerb::Unhold.as_str(), &change.subject.name)
            }),
        )
}

pub fn install_file(asset: &AssetName, change: &PackageChange) -> AccessRequest {
    AccessRequest::new(
        "packages.install-file",
        Operation::Change,
        crate::packages::changes(std::slice::from_ref(change)),
    )
    .needs(Permission::Asset { name: asset.clone(), usage: AssetUse::Read })
    .needs_all(change_permissions(change))
}

pub fn refresh_index(manager: PackageManager) -> AccessRequest {
    AccessRequest::new("packages.refresh-index", Operation::Maintenance, manager.name()).needs(
        Permission::SharedAction { interface: HostInterface::Packages, verb: "refresh-index" },
    )
}

/// Name with which effects and policy mean all packages together.
const ALL_PACKAGES: &str = "(all)";

pub fn pending_upgrades() -> AccessRequest {
    AccessRequest::new("upgrades.pending", Operation::Content, ALL_PACKAGES)
        .needs(package_permission("read", ALL_PACKAGES))
}

pub fn upgrade_all(autoremove: bool) -> AccessRequest {
    AccessRequest::new("upgrades.upgrade", Operation::Change, ALL_PACKAGES)
        .needs(package_permission(PackageVerb::Upgrade.as_str(), ALL_PACKAGES))
        .needs_all(
            autoremove.then(|| package_permission(PackageVerb::Remove.as_str(), ALL_PACKAGES)),
        )
}

fn change_permissions(change: &PackageChange) -> impl Iterator<Item = Permission> {
    let verb = change.verb.as_str();
    let name = change.subject.name.clone();
    let version = change.version.clone();
    let version = change.verb.installs().then(|| Permission::PackageVersion {
        verb,
        name: name.clone(),
        version,
    });
    std::iter::once(package_permission(verb, &name)).chain(version)
}

fn package_permission(verb: &'static str, name: &str) -> Permission {
    Permission::Object { domain: Domain::Package, verb, name: name.to_owned() }
}
