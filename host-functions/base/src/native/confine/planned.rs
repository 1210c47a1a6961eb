//! Objects that exist in the copy, but not yet on the node.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Write as _};
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use host_access::{join, split};
use runtime_machine::mounts::path_of;
use rustix::fs::{AtFlags, FileType, Gid, Mode, OFlags, Uid, chownat, mkdirat, openat, statat};

use super::super::view::{PlannedKind, PlannedObject};
use super::copy::{PATH_ONLY, open_child};
use crate::tree::resolve::entries;
use crate::tree::root::Root;

/// Maximum size of a unit file, in bytes.
const MAX_UNIT_BYTES: u64 = 1 << 20;

/// Directories of systemd unit files. A service has its runtime directory only while it runs, but
/// programs such as `sshd -t` need it.
const UNIT_DIRECTORIES: [&str; 3] =
    ["/usr/lib/systemd/system", "/lib/systemd/system", "/etc/systemd/system"];

/// Creates the planned objects in `copy`, and the runtime directories of all services. Returns the files that have
/// got a new content. Follows no link: an object that cannot be created without one is left out.
///
/// # Errors
/// If the copy is read-only, because the kernel has put no overlay on it. The program would judge
/// the old files.
pub(super) fn make<'o>(
    copy: &Root,
    objects: &'o [PlannedObject],
) -> io::Result<BTreeSet<&'o Path>> {
    let mut written = BTreeSet::new();
    if objects.is_empty() {
        return Ok(written);
    }

    for name in UNIT_DIRECTORIES.iter().flat_map(|units| runtime_directories(copy, units)) {
        let _ = make_directories(copy, format!("/run/{name}").as_bytes());
    }

    for object in objects {
        match make_object(copy, object) {
            Ok(()) => written.extend(object.content().map(|_| PathBuf::as_path(&object.path))),
            Err(error) => match error.kind() {
                io::ErrorKind::ReadOnlyFilesystem | io::ErrorKind::StorageFull => {
                    return Err(error);
                }
                _ => {}
            },
        }
    }

    Ok(written)
}

/// Opens the directory at `path`, and creates what is missing on the way.
fn make_directories(copy: &Root, path: &[u8]) -> io::Result<OwnedFd> {
    let mut names = path.split(|byte| *byte == b'/').filter(|name| !name.is_empty());
    names.try_fold(copy.fd().try_clone_to_owned()?, |directory, name| {
        let made = mkdirat(&directory, name, Mode::from_raw_mode(0o755));
        Ok(open_child(&directory, name).map_err(|errno| made.err().unwrap_or(errno))?)
    })
}

fn make_object(copy: &Root, object: &PlannedObject) -> io::Result<()> {
    let Some((parent, name)) = split(object.path.as_os_str().as_bytes()) else { return Ok(()) };
    let parent = match object.kind {
        PlannedKind::Absent => super::copy::open_in(copy, parent)?,
        _ => make_directories(copy, parent)?,
    };

    let found = statat(&parent, name, AtFlags::SYMLINK_NOFOLLOW).ok();
    let stays = matches!(
        (&object.kind, found.map(|found| FileType::from_raw_mode(found.st_mode))),
        (PlannedKind::Directory, Some(FileType::Directory))
            | (PlannedKind::File(_), Some(FileType::RegularFile))
    );
    if found.is_some() && !stays {
        remove(&parent, name)?;
    }

    match &object.kind {
        PlannedKind::Absent => return Ok(()),
        PlannedKind::Directory | PlannedKind::File(None) if stays => {}
        PlannedKind::Symlink(target) => rustix::fs::symlinkat(target, &parent, name)?,
        PlannedKind::Directory => mkdirat(&parent, name, Mode::from_raw_mode(0o755))?,
        PlannedKind::File(content) => {
            let flags =
                (PATH_ONLY - OFlags::PATH) | OFlags::WRONLY | OFlags::CREATE | OFlags::TRUNC;
            let file = openat(&parent, name, flags, Mode::from_raw_mode(0o644))?;
            File::from(file).write_all(content.as_ref().map_or(&[], |content| &content.bytes))?;
        }
    }

    let made = open_child(&parent, name)?;
    let owner = object.owner.map(Uid::from_raw);
    let group = object.group.map(Gid::from_raw);
    chownat(&made, "", owner, group, AtFlags::EMPTY_PATH)?;
    if let (Some(mode), PlannedKind::Directory | PlannedKind::File(_)) = (object.mode, &object.kind)
    {
        rustix::fs::chmod(path_of(&made), Mode::from_raw_mode(mode))?;
    }
    Ok(())
}

/// Removes an entry of the copy, with everything in it.
fn remove(parent: &OwnedFd, name: &[u8]) -> io::Result<()> {
    if rustix::fs::unlinkat(parent, name, AtFlags::empty()).is_ok() {
        return Ok(());
    }
    let directory = open_child(parent, name)?;
    entries(&directory, "*").iter().try_for_each(|name| remove(&directory, name))?;
    Ok(rustix::fs::unlinkat(parent, name, AtFlags::REMOVEDIR)?)
}

/// Returns the names in `RuntimeDirectory=` of all services in a directory of unit files.
fn runtime_directories(copy: &Root, units: &str) -> Vec<String> {
    let names =
        super::copy::open_in(copy, units.as_bytes()).map(|units| entries(&units, "*.service"));
    let read =
        |name: &Vec<u8>| copy.read_file(&join(units.as_bytes(), name), MAX_UNIT_BYTES).ok()?;
    let texts = names.iter().flatten().filter_map(read);
    texts.flat_map(|text| parse_runtime_directories(&String::from_utf8_lossy(&text))).collect()
}

fn parse_runtime_directories(text: &str) -> Vec<String> {
    let values = text
        .lines()
        .filter_map(|line| line.trim().strip_prefix("RuntimeDirectory="))
        .flat_map(str::split_whitespace);
    // `%` starts a specifier of systemd. An absolute path or `..` would leave `/run`, and systemd
    // refuses those too.
    values
        .filter(|name| !name.contains(['%', '"']) && !name.starts_with('/') && !name.contains(".."))
        .map(str::to_owned)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runtime_directories_are_read_from_units() {
        let unit = "[Service]\nRuntimeDirectory=sshd app/one\nRuntimeDirectory=%p ../etc /etc\nRuntimeDirectoryMode=0755\n";
        assert_eq!(parse_runtime_directories(unit), ["sshd", "app/one"]);
    }
}
