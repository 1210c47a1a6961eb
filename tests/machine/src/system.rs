//! Roots of machines. Each is created once, kept in the user's cache, and not changed afterwards.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use crate::{alpine, debian, emulator};

/// Operating system of a machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum System {
    /// Debian 12 with systemd, D-Bus, apt and the shadow tools. It also has dnf, rpm, zypper and
    /// pacman from Debian's own packages, and the tools that create their repositories.
    ///
    /// No package source is configured: [`crate::repositories::offer_servers`] adds one.
    Debian,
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
        let directory = cache();
        fs::create_dir_all(&directory)
            .unwrap_or_else(|error| panic!("cannot make {}: {error}", directory.display()));
        let root = directory.join(self.name());
        if root.is_dir() {
            return root;
        }
        let lock = File::create(directory.join(format!("{}.lock", self.name())))
            .expect("a lock file can be made");
        lock.lock().expect("a file can be locked");
        if !root.is_dir() {
            let partial = directory.join(format!("{}.partial", self.name()));
            if partial.exists() {
                fs::remove_dir_all(&partial).expect("a stale directory can be removed");
            }
            self.make(&partial);
            fs::rename(&partial, &root).expect("a directory can be renamed");
        }
        root
    }

    /// Returns the name of the directory. Increase its last number with every change of the root.
    fn name(self) -> &'static str {
        match self {
            System::Debian => "debian-12-8",
            System::Alpine => "alpine-3.23-1",
            System::Emulator => "emulator-12-1",
        }
    }

    fn make(self, directory: &Path) {
        match self {
            System::Debian => debian::make(directory),
            System::Alpine => alpine::make(directory),
            System::Emulator => emulator::make(directory),
        }
    }
}

fn cache() -> PathBuf {
    let path_from_env =
        |name| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let cache = path_from_env("XDG_CACHE_HOME")
        .or_else(|| path_from_env("HOME").map(|home| home.join(".cache")));
    cache.expect("`HOME` or `XDG_CACHE_HOME` names a directory").join("runtime-tests")
}

/// Writes a file in a new root, and creates its parent directories.
pub(crate) fn write(root: &Path, path: &str, content: &str) {
    let path = root.join(path);
    fs::create_dir_all(path.parent().expect("a file has a directory"))
        .expect("a directory can be made");
    fs::write(&path, content)
        .unwrap_or_else(|error| panic!("cannot write {}: {error}", path.display()));
}
