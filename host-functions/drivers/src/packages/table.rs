//! Table of all packages on the node, read from a manager's database at one moment.

use std::collections::BTreeMap;

use super::{Changed, Package, PackageManager, PackageName, PackageState, Transaction};

/// Packages of a node, by name. A name can have several architectures, and a kernel several
/// versions.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PackageTable {
    packages: BTreeMap<String, Vec<Package>>,
    /// Default architecture for subjects without one. `None` if the manager supports only one
    /// architecture.
    native: Option<String>,
}

impl PackageTable {
    pub fn new(packages: impl IntoIterator<Item = Package>, native: Option<String>) -> Self {
        let mut table = Self { packages: BTreeMap::new(), native };
        for package in packages {
            table.packages.entry(package.name.clone()).or_default().push(package);
        }
        table
    }

    /// Returns all packages, sorted by name.
    pub fn packages(&self) -> impl Iterator<Item = &Package> {
        self.packages.values().flatten()
    }

    /// The same, by value.
    pub fn into_packages(self) -> impl Iterator<Item = Package> {
        self.packages.into_values().flatten()
    }

    /// Returns the package for a subject. Without an architecture, prefers the native one. Of
    /// several versions, returns the highest.
    pub fn find(&self, manager: PackageManager, subject: &PackageName) -> Option<&Package> {
        let named = self.packages.get(&subject.name)?;
        let highest = |predicate: &dyn Fn(&Package) -> bool| {
            named
                .iter()
                .filter(|package| predicate(package))
                .max_by(|a, b| manager.compare(&a.version, &b.version))
        };
        match &subject.architecture {
            Some(architecture) => {
                highest(&|package| architecture_matches(architecture, &package.architecture))
            }
            None => {
                let native = self.native.as_deref();
                highest(&|package| {
                    native.is_some_and(|native| architecture_matches(native, &package.architecture))
                })
                .or_else(|| highest(&|_| true))
            }
        }
    }

    /// Returns true if a package of this name is held, in any architecture.
    pub fn is_held(&self, name: &str) -> bool {
        self.packages.get(name).is_some_and(|named| named.iter().any(|package| package.held))
    }

    /// Marks the packages for which `is_held` returns true as held, and all others as not held.
    pub fn hold(&mut self, is_held: impl Fn(&str) -> bool) {
        for package in self.packages.values_mut().flatten() {
            package.held = is_held(&package.name);
        }
    }

    /// Marks the packages that were installed only as dependencies.
    pub(crate) fn mark_automatic(&mut self, is_automatic: impl Fn(&Package) -> bool) {
        for package in self.packages.values_mut().flatten() {
            package.automatic = is_automatic(package);
        }
    }

    /// Returns the sorted versions of all packages that are installed completely or partly, by
    /// name and architecture.
    fn installed(&self) -> BTreeMap<(&str, &str), Vec<&str>> {
        let mut installed: BTreeMap<_, Vec<&str>> = BTreeMap::new();
        for package in self.packages.values().flatten() {
            if matches!(package.state, PackageState::Installed | PackageState::Partial) {
                installed
                    .entry((package.name.as_str(), package.architecture.as_str()))
                    .or_default()
                    .push(&package.version);
            }
        }
        installed.values_mut().for_each(|versions| versions.sort_unstable());
        installed
    }

    /// Returns the packages whose installed versions differ between `self` and `after`, sorted by
    /// name.
    pub fn changes(&self, after: &Self, transaction: &Transaction) -> Vec<Changed> {
        let before = self.installed();
        let after = after.installed();
        let keys: std::collections::BTreeSet<_> =
            before.keys().chain(after.keys()).copied().collect();
        let differing = keys.into_iter().filter(|key| before.get(key) != after.get(key));
        let versions = |versions: Option<&Vec<&str>>| versions.map(|versions| versions.join(", "));
        differing
            .map(|(name, architecture)| Changed {
                name: name.to_owned(),
                architecture: Some(architecture.to_owned()),
                before: versions(before.get(&(name, architecture))),
                after: versions(after.get(&(name, architecture))),
                requested: transaction.changes.iter().any(|change| change.subject.name == name),
            })
            .collect()
    }
}

/// Returns true if a package of `architecture` matches the architecture `requested`. A package for
/// all architectures always matches.
pub fn architecture_matches(requested: &str, architecture: &str) -> bool {
    requested == architecture || matches!(architecture, "all" | "noarch" | "any")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn package(name: &str, architecture: &str, version: &str) -> Package {
        let name = name.to_owned();
        let architecture = architecture.to_owned();
        let version = version.to_owned();
        Package {
            name,
            architecture,
            version,
            state: PackageState::Installed,
            detail: None,
            held: false,
            automatic: false,
        }
    }

    fn subject(name: &str, architecture: Option<&str>) -> PackageName {
        PackageName { name: name.into(), architecture: architecture.map(str::to_owned) }
    }

    #[test]
    fn find_prefers_native_and_highest() {
        let packages = [
            package("libc6", "i386", "2.36"),
            package("libc6", "amd64", "2.36"),
            package("only", "i386", "1"),
            package("kernel", "amd64", "9-1"),
            package("kernel", "amd64", "10-1"),
            package("data", "all", "1"),
        ];
        let table = PackageTable::new(packages, Some("amd64".into()));
        let found = |name, architecture| {
            table
                .find(PackageManager::Apt, &subject(name, architecture))
                .map(|p| (&*p.architecture, &*p.version))
        };
        assert_eq!(found("libc6", None), Some(("amd64", "2.36")));
        assert_eq!(found("libc6", Some("i386")), Some(("i386", "2.36")));
        assert_eq!(found("only", None), Some(("i386", "1")));
        assert_eq!(found("only", Some("amd64")), None);
        assert_eq!(found("kernel", None), Some(("amd64", "10-1")));
        assert_eq!(found("data", Some("amd64")), Some(("all", "1")));
        assert_eq!(found("missing", None), None);
    }
}
