//! Mounts that are removed at the end of a test.

use std::path::{Path, PathBuf};
use std::process::Command;

/// A bind mount, removed on drop.
pub struct Mount(PathBuf);

impl Mount {
    /// Mounts a file or directory on another one.
    ///
    /// # Panics
    /// If the mount fails. It needs root.
    pub fn bind(source: &Path, target: &Path) -> Self {
        let status = Command::new("mount")
            .arg("--bind")
            .args([source, target])
            .status()
            .expect("`mount` can be started");
        assert!(status.success(), "this test mounts something: run it as root");
        Self(target.to_owned())
    }

    /// Mounts a directory on itself, through FUSE.
    ///
    /// # Panics
    /// If the mount fails. It needs root and `bindfs`.
    pub fn fuse(directory: &Path) -> Self {
        let status = Command::new("bindfs")
            .args([directory, directory])
            .status()
            .expect("`bindfs` is installed");
        assert!(status.success(), "this test needs root and /dev/fuse");
        Self(directory.to_owned())
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg(&self.0).status();
    }
}
