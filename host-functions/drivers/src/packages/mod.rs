//! Packages of the node, through its package managers.
//!
//! A guest names packages and versions. Only this module decides which program runs, and with
//! which arguments. Names and versions must match strict syntax rules that exclude options, paths
//! and patterns ([`manager`]).
//!
//! Each transaction is simulated first. `verify_transaction` checks the planned steps against the
//! requested changes before anything changes. The result is the difference between the installed
//! packages before and after.
//!
//! Repositories, keys and the managers' settings are files, so they are not handled here. The
//! guest chooses the manager.

mod apk;
mod apt;
pub mod batch;
pub mod cache;
pub mod declared;
mod dnf;
pub mod driver;
pub mod files;
mod index;
pub mod lock;
pub mod manager;
mod pacman;
pub mod requests;
mod rpm;
pub mod table;
pub mod tools;
pub mod transaction;
pub mod verify_transaction;
pub mod versions;
mod zypper;

use std::fmt;

use host_access::text::escape;
pub use manager::PackageManager;
use serde::{Deserialize, Serialize};
pub use tools::current_phase;

/// Maximum number of packages in one query or transaction.
pub const MAX_PACKAGES: usize = 256;

/// Maximum number of resources that wait for the same transaction. Each needs a thread.
pub const MAX_WAITING_RESOURCES: usize = 128;

/// Package, by name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct PackageName {
    /// Name of the package.
    pub name: String,
    /// Architecture, or `None` for the manager's default.
    pub architecture: Option<String>,
}

/// Installation state of a package.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PackageState {
    /// The package is not on the node.
    NotInstalled,
    /// The package was removed, but its configuration files remain.
    ConfigurationFiles,
    /// An installation or removal was interrupted.
    Partial,
    /// The package is completely installed.
    Installed,
}

/// Package on the node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Package {
    /// Name of the package.
    pub name: String,
    /// Architecture of the package.
    pub architecture: String,
    /// Installed version, complete or partial.
    pub version: String,
    /// Installation state.
    pub state: PackageState,
    /// The manager's own term for a partial state, such as `half-configured`.
    pub detail: Option<String>,
    /// True if the manager holds the package at its version.
    pub held: bool,
    /// True if the package was installed as a dependency.
    pub automatic: bool,
}

/// Versions of a package that the repositories offer.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PackageOffer {
    /// Version that the manager would install now.
    pub candidate: Option<String>,
    /// All offered versions.
    pub versions: Vec<String>,
}

/// Action on a package, as named in effects, capability requests and policy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[allow(missing_docs, reason = "named after the cases in the WIT")]
pub enum PackageVerb {
    Install,
    Upgrade,
    Downgrade,
    Remove,
    Purge,
    Hold,
    Unhold,
}

impl PackageVerb {
    /// Returns the name of the verb in effects and policy.
    pub fn as_str(self) -> &'static str {
        match self {
            PackageVerb::Install => "install",
            PackageVerb::Upgrade => "upgrade",
            PackageVerb::Downgrade => "downgrade",
            PackageVerb::Remove => "remove",
            PackageVerb::Purge => "purge",
            PackageVerb::Hold => "hold",
            PackageVerb::Unhold => "unhold",
        }
    }

    /// Returns true if the package is installed afterwards, at a version that the change decides.
    pub fn installs(self) -> bool {
        matches!(self, PackageVerb::Install | PackageVerb::Upgrade | PackageVerb::Downgrade)
    }

    /// Returns true if the package is removed afterwards.
    pub fn removes(self) -> bool {
        matches!(self, PackageVerb::Remove | PackageVerb::Purge)
    }
}

impl fmt::Display for PackageVerb {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// One change of a transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PackageChange {
    /// Package to change.
    pub subject: PackageName,
    /// Action on the package.
    pub verb: PackageVerb,
    /// Version to install, or `None` for the candidate. Only for verbs that install.
    pub version: Option<String>,
}

/// Handling of configuration files that were changed on the node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConfigurationFiles {
    /// Keeps the changed file.
    Keep,
    /// Replaces it with the file from the package.
    Replace,
}

/// Changes that are made together.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Transaction {
    /// Changes to make, with each package at most once.
    pub changes: Vec<PackageChange>,
    /// Handling of changed configuration files.
    pub configuration_files: ConfigurationFiles,
    /// True if named packages may change although they are held.
    pub change_held: bool,
    /// True to install recommended packages too. `None` uses the manager's configuration.
    pub recommends: Option<bool>,
    /// False keeps the scripts of packages from starting services.
    pub start_services: bool,
    /// Release to prefer, such as `bookworm-backports`.
    pub release: Option<String>,
    /// True if the changes return the node to an earlier state, in which it has worked.
    pub is_undo: bool,
}

impl Transaction {
    /// Returns the packages to which it applies this verb.
    fn subjects_with(&self, verb: PackageVerb) -> impl Iterator<Item = &PackageName> {
        self.changes.iter().filter(move |change| change.verb == verb).map(|change| &change.subject)
    }

    /// Returns true if a change has this verb.
    fn has(&self, verb: PackageVerb) -> bool {
        self.subjects_with(verb).next().is_some()
    }
}

/// Package whose installed version has changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Changed {
    /// Name of the package.
    pub name: String,
    /// Architecture of the package.
    pub architecture: Option<String>,
    /// Version before the change, or `None` if it was not installed.
    pub before: Option<String>,
    /// Version after the change, or `None` if it is not installed any more.
    pub after: Option<String>,
    /// True if the transaction named the package. False for a dependency.
    pub requested: bool,
}

/// Formats changes for messages, escaped: `install nginx 1.2, remove apache2`.
pub fn changes(changes: &[PackageChange]) -> String {
    let describe = |change: &PackageChange| {
        let version = change
            .version
            .as_ref()
            .map(|version| format!(" {}", escape(version)))
            .unwrap_or_default();
        format!("{} {}{version}", change.verb, escape(&change.subject.name))
    };
    changes.iter().map(describe).collect::<Vec<_>>().join(", ")
}
