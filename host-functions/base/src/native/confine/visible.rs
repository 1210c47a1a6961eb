//! Builds a root that has only some paths of the copy.

use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::path::Path;

use runtime_machine::mounts::{
    attach, clone_mount, clone_tree, copy_attributes, open_path, path_of, staged,
};
use rustix::fs::{FileType, Mode, fstat, mkdirat, mknodat};
use rustix::io::Errno;

use super::copy::{TEMPORARY_DIRECTORIES, make_read_only, open_child};
use crate::tree::resolve::entries;
use crate::tree::root::Root;

/// Returns a new root with the objects of `copy` that match `patterns`, and with empty temporary directories.
///
/// As for the file functions, a pattern does not grant the target of a link. So the root gets the link itself.
pub(super) fn select(copy: &Root, patterns: &[String], is_read_only: bool) -> io::Result<OwnedFd> {
    let stage = staged("visible", 0);
    let own_mount = |path: &Path, mode| {
        rustix::fs::mkdir(path, Mode::empty())?;
        rustix::fs::chmod(path, Mode::from_raw_mode(mode))?;
        let directory = open_path(path)?;
        let mount = clone_mount(&directory)?;
        attach(&mount, directory).map(|()| mount)
    };

    let root = own_mount(&stage, 0o755)?;
    for name in ["dev", "proc", "var"] {
        mkdirat(&root, name, Mode::from_raw_mode(0o755))?;
    }
    for directory in TEMPORARY_DIRECTORIES {
        own_mount(&stage.join(&directory[1..]), 0o1777)?;
    }

    for pattern in patterns {
        match pattern.split('/').filter(|part| !part.is_empty()).collect::<Vec<_>>()[..] {
            ["**"] => [&["*"][..], &["*", "**"]]
                .iter()
                .try_for_each(|parts| show(copy.fd(), &root, parts))?,
            ref parts => show(copy.fd(), &root, parts)?,
        }
    }

    if is_read_only {
        make_read_only(&root)?;
    }
    Ok(root)
}

/// Gives the directory `to` the objects of `from` that match the `parts` of a pattern. A `**` before other parts
/// matches nothing, since it would take a search.
fn show(from: impl AsFd, to: &OwnedFd, parts: &[&str]) -> io::Result<()> {
    let Some((part, rest)) = parts.split_first() else { return Ok(()) };
    for name in entries(&from, part) {
        let Ok(object) = open_child(&from, &name) else { continue };
        let kind = FileType::from_raw_mode(fstat(&object)?.st_mode);
        let made = match kind {
            FileType::Symlink => {
                rustix::fs::symlinkat(rustix::fs::readlinkat(&object, "", [])?, to, &name)
            }
            FileType::Directory => mkdirat(to, &name, Mode::empty()),
            _ if rest.is_empty() => mknodat(to, &name, FileType::RegularFile, Mode::empty(), 0),
            _ => continue,
        };
        // An earlier pattern may have shown it.
        let is_new = made != Err(Errno::EXIST) && made.map(|()| true)?;

        let target = open_child(to, &name)?;
        match kind {
            FileType::Directory if rest == ["**"] => attach(&clone_tree(&object)?, target)?,
            FileType::Directory => {
                if is_new {
                    copy_attributes(&object, path_of(&target).as_ref())?;
                }
                show(object, &target, rest)?;
            }
            _ if is_new && kind != FileType::Symlink => attach(&clone_mount(&object)?, target)?,
            _ => {}
        }
    }

    Ok(())
}
