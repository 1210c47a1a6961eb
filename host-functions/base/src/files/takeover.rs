//! Objects that pass from other users to a new owner. What those users have prepared must not
//! outlast that.

use runtime_machine::mounts::path_of;
use rustix::fd::{AsFd, BorrowedFd};
use rustix::fs::{Dir, FileType, Stat, XattrFlags};
use rustix::io::Errno;

use super::extended::{ACCESS_LIST, DEFAULT_ACCESS_LIST, MAX_BYTES};
use super::labels::Label;
use super::resolved_path::ResolvedPath;
use crate::error::HostCallError;

/// Tags of the entries of an access list that name a user or a group.
const NAMED_TAGS: [u8; 2] = [0x02, 0x08];

/// Returns true for root and the user of this process.
fn is_root_or_current_user(user: u32) -> bool {
    user == 0 || user == rustix::process::geteuid().as_raw()
}

/// Returns true if an open directory can be the one that this process has just made. A user who can write its parent may
/// have put their own directory under that name, or a closed one of root.
pub fn is_new_directory(directory: impl AsFd) -> Result<bool, Errno> {
    if rustix::fs::fstat(&directory)?.st_uid != rustix::process::geteuid().as_raw() {
        return Ok(false);
    }
    for entry in Dir::read_from(&directory)? {
        if !matches!(entry?.file_name().to_bytes(), b"." | b"..") {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Returns true if an object of another user gets a new owner.
pub fn is_takeover(before: &Stat, owner: Option<u32>) -> bool {
    !is_root_or_current_user(before.st_uid) && owner.is_some_and(|owner| owner != before.st_uid)
}

/// Returns true if a new object is for somebody else than the user whose directory passes on an
/// access list to it.
pub fn inherits_foreign_access_list(directory: impl AsFd, owner: Option<u32>) -> bool {
    rustix::fs::fstat(directory).is_ok_and(|directory| is_takeover(&directory, owner.or(Some(0))))
}

/// Removes the users and groups that the access list names, and the default list of a directory.
pub fn clear_access_lists(
    resolved: &ResolvedPath,
    object: BorrowedFd<'_>,
) -> Result<(), HostCallError> {
    remove_named_entries(object)
        .map_err(|errno| resolved.failed("clearing the access list of", errno))
}

pub fn remove_named_entries(object: BorrowedFd<'_>) -> Result<(), Errno> {
    let done = |result| {
        if matches!(result, Err(Errno::NODATA | Errno::OPNOTSUPP)) { Ok(()) } else { result }
    };
    done(rustix::fs::fremovexattr(object, DEFAULT_ACCESS_LIST))?;

    let mut list = vec![0; MAX_BYTES];
    done(rustix::fs::fgetxattr(object, ACCESS_LIST, list.as_mut_slice()).and_then(|length| {
        // Without the whole list, the group would get the rights of the mask.
        let (version, entries) = list[..length].split_at(length.min(4));
        let (entries, _) = entries.as_chunks::<8>();
        let base_entries = entries.iter().filter(|entry| !NAMED_TAGS.contains(&entry[0])).flatten();
        rustix::fs::fsetxattr(
            object,
            ACCESS_LIST,
            &version.iter().chain(base_entries).copied().collect::<Vec<u8>>(),
            XattrFlags::empty(),
        )
    }))
}

/// Returns the access list of an object, in the form of the kernel. A handle of the object is enough.
pub fn access_list(object: impl AsFd) -> Option<Vec<u8>> {
    let mut list = vec![0; MAX_BYTES];
    let length = rustix::fs::getxattr(path_of(&object), ACCESS_LIST, &mut list[..]).ok()?;
    Some(list[..length].to_vec())
}

/// Returns true if the access list of an object names a user or a group.
pub fn has_named_entries(object: impl AsFd) -> bool {
    access_list(&object).is_some_and(|list| names_accounts(&list))
}

/// Returns true if an access list, in the form of the kernel, names a user or a group.
pub fn names_accounts(list: &[u8]) -> bool {
    list.iter().skip(4).step_by(8).any(|tag| NAMED_TAGS.contains(tag))
}

/// Labels a directory that others could write before a change, and cannot write after it. Their
/// files may still be in it.
pub fn label_closed_directory(directory: BorrowedFd<'_>, before: &Stat) {
    let is_closed = |stat: &Stat| is_root_or_current_user(stat.st_uid) && stat.st_mode & 0o022 == 0;
    let was_open = FileType::from_raw_mode(before.st_mode).is_dir() && !is_closed(before);
    if was_open && rustix::fs::fstat(directory).is_ok_and(|after| is_closed(&after)) {
        Label::TakenOver.set(directory, b"");
    }
}
