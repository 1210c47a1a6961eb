//! Roots of machines. Each is created once, kept in the user's cache, and not changed afterwards.

use std::fs;
use std::path::{Path, PathBuf};

use crate::{alpine, cache, debian, emulator};

/// Operating system of a machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum System {
    /// Debian 12 with systemd, D-Bus, apt and the shadow tools. It also has dnf, rpm, zypper and
    /// pacman from Debian's own packages, and the tools that create their repositories.
    ///
    /// No package source is configured: [`crate::repositories::offer_servers`] adds one.
    Debian,
    /// Debian 13 with systemd, sshd and curl. Its repository has podman, and all that the built-in roles install.
    Debian13,
    /// Like `Debian13`, but its repository has the programs that configure a network.
    Debian13Network,
    /// Like `Debian13`, but Debian 12. Only checks before a release use it.
    Debian12Server,
    /// Alpine with apk, OpenRC and busybox. It also has the GNU C library, so that programs of
    /// this computer run.
    Alpine,
    /// Debian 12 with its kernel and QEMU, for [`crate::Machine::shell_in_virtual_machine`].
    Emulator,
}

impl System {
    /// Returns the root directory. The first caller creates it, while all others wait.
    ///
    /// # Panics
    /// If the root cannot be created.
    pub fn root(self) -> PathBuf {
        cache::get_or_create(self.name(), |directory| self.make(directory))
    }

    /// Returns the name of the directory. Increase its last number with every change of the root,
    /// or of the way in which its layers are made.
    pub(crate) fn name(self) -> &'static str {
        match self {
            System::Debian => "debian-12-12",
            System::Debian13 => "debian-13-9",
            System::Debian13Network => "debian-13-network-1",
            System::Debian12Server => "debian-12-server-4",
            System::Alpine => "alpine-3.23-1",
            System::Emulator => "emulator-12-1",
        }
    }

    fn make(self, directory: &Path) {
        match self {
            System::Debian
            | System::Debian13
            | System::Debian13Network
            | System::Debian12Server => debian::make(self, directory),
            System::Alpine => alpine::make(directory),
            System::Emulator => emulator::make(directory),
        }
    }
}

/// Writes a file in a new root, and creates its parent directories.
pub(crate) fn write(root: &Path, path: &str, content: &str) {
    let path = root.join(path);
    fs::create_dir_all(path.parent().expect("a file has a directory"))
        .expect("a directory can be made");
    fs::write(&path, content)
        .unwrap_or_else(|error| panic!("cannot write {}: {error}", path.display()));
}
