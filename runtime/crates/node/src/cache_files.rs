//! The files in which a run keeps results for the next run of its manifest (docs/design/speed.md).
//!
//! A damaged file counts as empty, and so does the file of another program, machine or root. So
//! nothing here waits for the disk, and an error costs only time.
#![expect(clippy::disallowed_methods, reason = "the program's own file and directory")]

use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};

use runtime_model::cache::{Cache, CacheKey};
use runtime_model::ids::OwnerName;
use runtime_state::{StateLocation, machine};

/// Content of a file.
#[derive(Clone, Copy)]
pub(crate) enum CacheFile {
    /// Answers of modules to the compiler, or to the admission of a bundle.
    Compiled,
    /// Traces of checks.
    Traces,
}

impl CacheFile {
    fn name(self, owner: &OwnerName) -> String {
        match self {
            Self::Compiled => format!("compiled-{owner}"),
            Self::Traces => format!("traces-{owner}"),
        }
    }

    /// Returns `None` if the program or the machine cannot be identified.
    pub(crate) fn read(self, location: &StateLocation, owner: &OwnerName) -> Option<Cache> {
        let program = fs::metadata("/proc/self/exe").ok()?;
        let program = (program.dev(), program.ino(), program.size(), program.modified().ok()?);
        let origin = format!("{:?}", (program, machine(&location.root).ok()?, &location.root));
        let stored = || {
            // A compilation reads the file before the run has checked who can write there.
            let directory = private_directory::existing(&location.directory).ok()??;
            let path = directory.join(self.name(owner));
            private_directory::own_file(&directory, &path).ok()??;
            fs::read(path).ok()
        };
        Some(Cache::new(CacheKey::of(&origin), stored().unwrap_or_default()))
    }

    /// Replaces the file. The caller holds the lock of the state.
    pub(crate) fn write(self, location: &StateLocation, owner: &OwnerName, bytes: &[u8]) {
        let path = location.directory.join(self.name(owner));
        // ext4 starts to write a file to the disk if it has been truncated.
        let _ = fs::remove_file(&path);
        let file = OpenOptions::new().mode(0o600).write(true).create_new(true).open(&path);
        if let Err(error) = file.and_then(|mut file| file.write_all(bytes)) {
            tracing::warn!(file = %path.display(), %error, "cannot store the cache");
        }
    }
}
