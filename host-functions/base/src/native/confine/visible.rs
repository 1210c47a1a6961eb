//! Builds a root that has only some paths of the copy.

use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::path::Path;

use runtime_machine::mount_table;
use runtime_machine::mounts::{
    attach, clone_mount, clone_tree, copy_attributes, open_path, path_of, staged,
};
use rustix::fs::{AtFlags, FileType, Mode, StatxFlags, fstat, mkdirat, mknodat, statx};
use rustix::io::Errno;

use super::copy::{TEMPORARY_DIRECTORIES, make_read_only, mount_list, open_child};
use crate::tree::resolve::entries;
use crate::tree::root::Root;

/// A root with some paths of the copy.
pub(super) struct Selection {
    pub(super) root: OwnedFd,
    /// Ids of the mounts on which the program may open only what every user may read.
    pub(super) public_mounts: Vec<u64>,
}

/// Returns a new root with the objects of `copy` that match `public` or `patterns`, and with empty temporary directories.
///
/// As for the file functions, a pattern does not grant the target of a link. So the root gets the link itself.
pub(super) fn select(
    copy: &Root,
    public: &[String],
    patterns: &[String],
    is_read_only: bool,
) -> io::Result<Selection> {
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

    show_all(copy, &root, public, &[])?;
    let public_mounts = protect_mounts_beneath(&stage)?;

    for directory in TEMPORARY_DIRECTORIES {
        own_mount(&stage.join(&directory[1..]), 0o1777)?;
    }
    show_all(copy, &root, patterns, &public_mounts)?;

    if is_read_only {
        make_read_only(&root)?;
    }
    Ok(Selection { root, public_mounts })
}

/// Makes the mounts beneath `directory` read-only, so that the program cannot change a mode there. Returns their ids.
fn protect_mounts_beneath(directory: &Path) -> io::Result<Vec<u64>> {
    let mut ids = Vec::new();
    for entry in mount_table::topmost(&mount_list()?) {
        if entry.point.parent().is_some_and(|parent| parent.starts_with(directory)) {
            let mount = open_path(&entry.point)?;
            make_read_only(&mount)?;
            ids.push(mount_id(&mount)?);
        }
    }
    Ok(ids)
}

fn mount_id(object: &OwnedFd) -> io::Result<u64> {
    let found = statx(object, "", AtFlags::EMPTY_PATH, StatxFlags::MNT_ID)?;
    if found.stx_mask & StatxFlags::MNT_ID.bits() == 0 {
        return Err(Errno::NOTSUP.into());
    }
    Ok(found.stx_mnt_id)
}

fn show_all(
    copy: &Root,
    root: &OwnedFd,
    patterns: &[String],
    public_mounts: &[u64],
) -> io::Result<()> {
    for pattern in patterns {
        match pattern.split('/').filter(|part| !part.is_empty()).collect::<Vec<_>>()[..] {
            ["**"] => [&["*"][..], &["*", "**"]]
                .iter()
                .try_for_each(|parts| show(copy.fd(), root, parts, public_mounts))?,
            ref parts => show(copy.fd(), root, parts, public_mounts)?,
        }
    }
    Ok(())
}

/// Gives the directory `to` the objects of `from` that match the `parts` of a pattern. A `**` before other parts
/// matches nothing, since it would take a search. A file on one of the `public_mounts` gets a mount of its own.
fn show(from: impl AsFd, to: &OwnedFd, parts: &[&str], public_mounts: &[u64]) -> io::Result<()> {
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
                show(object, &target, rest, public_mounts)?;
            }
            FileType::Symlink => {}
            _ if is_new || public_mounts.contains(&mount_id(&target)?) => {
                attach(&clone_mount(&object)?, target)?
            }
            _ => {}
        }
    }

    Ok(())
}
