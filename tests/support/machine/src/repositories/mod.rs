//! Local package repositories in a machine, created with the real tools, so that no test needs the
//! network.
//!
//! Each repository has the same packages: `demo` 1.0, `needs` 1.0 (depends on `demo`), `fights`
//! 1.0 (conflicts with `demo`) and `other` 1.0. A package has its version in
//! `/usr/share/NAME/version`, and a configuration file `/etc/NAME/NAME.conf`. [`offer`] adds
//! `demo` 2.0. [`stock`] creates a repository of other packages.

use crate::Machine;
use crate::debian::SERVERS;
pub use crate::debian::{USUAL, server_repository};

const SERVERS_LIST: &str = "/etc/apt/sources.list.d/servers.list";

/// A package manager with a local repository in the machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Manager {
    /// dpkg with apt.
    Apt,
    /// rpm with dnf.
    Dnf,
    /// rpm with zypper.
    Zypper,
    /// pacman.
    Pacman,
    /// apk, on an Alpine machine.
    Apk,
}

/// Creates the repository, makes it the only one of the package manager, and fetches its index.
///
/// # Panics
/// If the repository cannot be created.
#[track_caller]
pub fn make(machine: &Machine, manager: Manager) {
    make_of(machine, manager, "demo 1.0, needs 1.0, fights 1.0, other 1.0");
}

/// Like `make`, with these packages instead, in the form `NAME VERSION, …`.
///
/// Some names have special relations: `exim` and `postfix` are mail agents that conflict with each
/// other, and `mailer` needs one of them. With apt, the install script of `picky` fails unless
/// `/etc/picky/allowed` exists, and that of `chatty` prints lines for half a second.
///
/// # Panics
/// If the repository cannot be created.
#[track_caller]
pub fn make_of(machine: &Machine, manager: Manager, packages: &str) {
    run(machine, manager, packages, "configure");
}

/// Like [`make`], with these packages instead, by name and version.
///
/// # Panics
/// If the repository cannot be created.
#[track_caller]
pub fn stock(machine: &Machine, manager: Manager, packages: &[(String, &str)]) {
    let packages: Vec<String> =
        packages.iter().map(|(name, version)| format!("{name} {version}")).collect();
    run(machine, manager, &packages.join(", "), "configure");
}

/// Adds `demo` 2.0 to the repository. The package manager does not see it before its next index
/// refresh.
///
/// # Panics
/// If the repository cannot be changed.
#[track_caller]
pub fn offer(machine: &Machine, manager: Manager) {
    run(machine, manager, "demo 2.0", "offer");
}

/// Adds a repository with Debian's own server packages, and fetches its index. It contains
/// openssh, nginx, postgresql, redis, exim4, postfix and more, with their dependencies. The
/// repository is a mount, so a reboot removes it.
///
/// # Panics
/// If apt rejects the repository.
#[track_caller]
pub fn offer_servers(machine: &Machine) {
    machine.mount_read_only(&server_repository(machine.system()), SERVERS);
    machine.shell(&format!(
        "echo 'deb [trusted=yes] file:{SERVERS} ./' > {SERVERS_LIST}; apt-get update -qq; \
         touch /var/lib/apt/lists/lock"
    ));
}

/// Installs a package of [`offer_servers`], starts no daemon, and leaves no package source.
pub(crate) fn install_for_layer(machine: &Machine, package: &str) {
    offer_servers(machine);
    // The age of an index decides whether a run fetches it, so a layer must not keep one.
    machine.shell(&format!(
        "printf '#!/bin/sh\\nexit 101\\n' > /usr/sbin/policy-rc.d; chmod +x /usr/sbin/policy-rc.d
        apt-get install -qq -y {package}
        rm /usr/sbin/policy-rc.d {SERVERS_LIST}; apt-get update -qq; apt-get clean"
    ));
}

#[track_caller]
fn run(machine: &Machine, manager: Manager, packages: &str, step: &str) {
    let script = match manager {
        Manager::Apt => include_str!("apt.sh"),
        Manager::Dnf | Manager::Zypper => include_str!("rpm.sh"),
        Manager::Pacman => include_str!("pacman.sh"),
        Manager::Apk => include_str!("apk.sh"),
    };
    let tool = if manager == Manager::Zypper { "zypper" } else { "dnf" };
    let shell = if manager == Manager::Apk { "sh" } else { "bash" };
    let _ = machine.run(&[shell, "-ec", script, "repository", packages, step, tool]).success();
}
