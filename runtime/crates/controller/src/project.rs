//! Reads the files of a project: manifests, tests, variables, inventories and settings.
//!
//! The author of a commit can make any of them a link, and an error shows the first line of its target. Another user of
//! this computer can put one into a shared directory.

#![allow(
    clippy::disallowed_methods,
    reason = "finds the directory that confines all further access"
)]

use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use cap_std::ambient_authority;
use cap_std::fs::Dir;

use crate::error::ControllerError;
use crate::input_files;
use crate::manifest::{GIT_DIRECTORY, is_file_of_git};

/// True with `--untrusted`. It holds for the whole process, so that no way to a file can miss it.
static IS_UNTRUSTED: AtomicBool = AtomicBool::new(false);

/// A directory that no link may leave: the working tree of git, or else the directory of the manifest.
#[derive(Debug, Clone)]
pub struct Project {
    /// Absolute, and with the links through which the user has named it.
    root: PathBuf,
    /// Owner of a file that the user has named, and so trusts.
    trusted_owner: Option<u32>,
}

fn absolute(path: &Path) -> PathBuf {
    std::path::absolute(Path::new(".").join(path)).unwrap_or_default()
}

/// Ignores a `.git` that a stranger has put into a shared directory, such as `/tmp`.
fn work_tree(directory: &Path) -> Option<&Path> {
    let is_own = |owner: Option<u32>| {
        owner.is_none_or(is_trusted) || owner_of(directory).is_ok_and(|own| own == owner)
    };
    directory.ancestors().find(|above| owner_of(&above.join(GIT_DIRECTORY)).is_ok_and(is_own))
}

impl Project {
    /// Treats all projects as hostile from now on. Their files can then run nothing, so their owner does not matter.
    pub fn distrust_all() {
        IS_UNTRUSTED.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_untrusted() -> bool {
        IS_UNTRUSTED.load(Ordering::Relaxed)
    }

    pub fn around(directory: &Path) -> Self {
        let directory = absolute(directory);
        // The text before a `..` names no directory above.
        let last_step_up = directory.ancestors().find(|above| above.ends_with(".."));
        let without_step_up = last_step_up.and_then(|above| {
            Some(above.canonicalize().ok()?.join(directory.strip_prefix(above).ok()?))
        });
        let directory = without_step_up.unwrap_or(directory);
        // A link of a checkout must not select another project.
        let is_in_checkout = |parent: &&Path| {
            work_tree(parent).is_some()
                || (Self::is_untrusted() && parent.starts_with(absolute(Path::new(""))))
        };
        let links = directory.ancestors().filter(|above| above.is_symlink());
        let start =
            links.filter_map(Path::parent).filter(is_in_checkout).last().unwrap_or(&directory);
        Self { root: work_tree(start).unwrap_or(start).to_owned(), trusted_owner: None }
    }

    /// Also accepts the files of whoever owns `named`.
    #[must_use]
    pub fn trusting_owner_of(self, named: &Path) -> Self {
        Self { trusted_owner: owner_of(&absolute(named)).ok().flatten(), ..self }
    }

    /// Returns the path without links of an existing object, relative to the project.
    ///
    /// # Errors
    /// If the object is missing, or lies outside the project.
    pub fn confine(&self, path: &Path) -> Result<PathBuf, ControllerError> {
        let failed = |source| ControllerError::Input { path: path.to_owned(), source };
        let real = absolute(path).canonicalize().map_err(failed)?;
        let root = self.root.canonicalize().map_err(failed)?;
        match real.strip_prefix(root) {
            Ok(inner) if !is_file_of_git(inner) => Ok(inner.to_owned()),
            _ => Err(ControllerError::OutsideProject { path: path.to_owned() }),
        }
    }

    /// Returns true if the project has a say in where `path` leads.
    fn has_link_in(&self, path: &Path) -> bool {
        let root = self.root.canonicalize().unwrap_or_default();
        let is_inside =
            |directory: &Path| directory.canonicalize().is_ok_and(|real| real.starts_with(&root));
        // `/dev/stdin` is a link, and lies in a project whose directory is `/`.
        !path.starts_with("/dev")
            && absolute(path)
                .ancestors()
                .any(|part| part.is_symlink() && part.parent().is_some_and(is_inside))
    }

    /// Checks a path from the command line. It may lie anywhere, unless a link of the project leads there.
    pub fn check_named(&self, path: &Path) -> Result<(), ControllerError> {
        if self.has_link_in(path) { self.confine(path).map(drop) } else { Ok(()) }
    }

    /// Fails unless an object, its directory and the target of a link belong to somebody whom the user trusts.
    pub fn check_owner(&self, path: &Path) -> Result<(), ControllerError> {
        let full = absolute(path);
        let failed = |source| ControllerError::Input { path: path.to_owned(), source };
        for object in [
            full.canonicalize().map_err(failed)?,
            if full.is_dir() { full.clone() } else { full.with_file_name(".") },
            full,
        ] {
            if let Some(owner) = owner_of(&object).map_err(failed)?
                && !is_trusted(owner)
                && !Self::is_untrusted()
                && self.trusted_owner != Some(owner)
            {
                return Err(ControllerError::ForeignOwner { path: path.to_owned(), owner });
            }
        }
        Ok(())
    }

    /// Reads a file that the command line does not name.
    pub fn read_found(&self, path: &Path) -> Result<Vec<u8>, ControllerError> {
        let inner = self.confine(path)?;
        self.check_owner(path)?;
        let open = |root: Dir| {
            // Opening a named pipe would wait for its other end.
            if root.metadata(&inner)?.is_file() {
                root.open(&inner)
            } else {
                Err(io::Error::other("not a regular file"))
            }
        };
        input_files::read_opened(
            path,
            Dir::open_ambient_dir(&self.root, ambient_authority()).and_then(open),
        )
    }

    /// Like [`read_found`](Self::read_found), for a text.
    pub fn found_text(&self, path: &Path) -> Result<String, ControllerError> {
        input_files::into_text(path, self.read_found(path)?)
    }

    /// Reads a text file from the command line.
    pub fn named_text(&self, path: &Path) -> Result<String, ControllerError> {
        self.check_named(path)?;
        input_files::read_text(path)
    }
}

#[cfg(unix)]
fn owner_of(path: &Path) -> io::Result<Option<u32>> {
    Ok(Some(std::os::unix::fs::MetadataExt::uid(&path.symlink_metadata()?)))
}

#[cfg(not(unix))]
fn owner_of(path: &Path) -> io::Result<Option<u32>> {
    path.symlink_metadata().map(|_| None)
}

/// Returns true for root, the user of this process, and the caller of `sudo`. git has the same rule.
fn is_trusted(owner: u32) -> bool {
    #[cfg(unix)]
    let user = rustix::process::geteuid().as_raw();
    #[cfg(not(unix))]
    let user = owner;
    [0, user].contains(&owner)
        || (user == 0 && std::env::var("SUDO_UID").is_ok_and(|caller| caller.parse() == Ok(owner)))
}
