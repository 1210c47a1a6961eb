//! Lists directories, and empties them without following links or leaving their mount.
//!
//! Emptying a directory takes two walks. The first one looks for obstacles: a mount, a protected
//! object, or too many levels. Only the second one removes entries, so nothing is removed in vain.
//! Each directory is opened by name in its open parent. A link that takes its place is removed,
//! not followed.

use std::ffi::CString;

use host_access::{AccessRequest, DenialRule};
use host_base::error::HostCallError;
use host_base::files::object::{FileHandle, FileKind};
use host_base::files::resolved_path::ResolvedPath;
use host_base::tree::identity::FileIdentity;
use host_base::tree::protected::{ObjectImpact, is_on_kernel_file_system};
use host_base::tree::resolve::OPEN_DIRECTORY_FLAGS;
use rustix::fd::{AsFd, BorrowedFd, OwnedFd};
use rustix::fs::{AtFlags, Dir, FileType, Mode, ResolveFlags};
use rustix::io::Errno;

use crate::shared::context::HostContext;

/// Maximum depth of a directory tree to remove. Each level keeps one file descriptor open.
const MAX_DEPTH: usize = 128;

/// Maximum total size of the names that `read-directory` returns, in bytes.
const MAX_TOTAL_NAME_BYTES: usize = 1024 * 1024;

impl HostContext {
    /// Implements `object.read-directory`. The caller has authorized the request.
    pub(super) fn read_object_directory(
        &mut self,
        request: &AccessRequest,
        object: &FileHandle,
    ) -> Result<Vec<Vec<u8>>, HostCallError> {
        let resolved =
            self.locate(request, &object.path)?.existing().ok_or(HostCallError::NotFound)?;
        let (handle, stat) = resolved.handle()?.ok_or(HostCallError::NotFound)?;
        self.guard(request, &stat)?;
        resolved.require_kind(&stat, FileKind::Directory)?;
        if is_on_kernel_file_system(handle.as_fd())
            .map_err(|errno| resolved.failed("accessing", errno))?
        {
            return Err(self
                .deny(request, DenialRule::Protected { what: "a kernel file system".to_owned() }));
        }
        let mut names = Vec::new();
        let mut size = 0;
        for name in names_in(&resolved, &open_top_directory(&resolved, handle.as_fd())?)? {
            self.check_deadline()?;
            let name = name?.into_bytes();
            size += name.len();
            if size > MAX_TOTAL_NAME_BYTES {
                return Err(HostCallError::TooLarge(format!(
                    "the file names in `{}` exceed the limit of 1 MiB",
                    resolved.display_path
                )));
            }
            names.push(name);
        }
        names.sort_unstable();
        Ok(names)
    }
}

/// Purpose of a walk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum WalkPurpose {
    CheckRemovable,
    Remove,
}

/// One level of a walk.
struct WalkLevel {
    directory: OwnedFd,
    /// Remaining names, last first.
    names: Vec<CString>,
    /// Name of the directory in the level above. `None` for the top.
    name: Option<CString>,
}

/// Fails if something beneath the directory behind `handle` must not be removed.
pub(super) fn check_removable(
    context: &mut HostContext,
    request: &AccessRequest,
    resolved: &ResolvedPath,
    handle: BorrowedFd<'_>,
) -> Result<(), HostCallError> {
    walk(
        context,
        request,
        resolved,
        open_top_directory(resolved, handle)?,
        WalkPurpose::CheckRemovable,
    )
}

/// Removes everything beneath the directory behind `handle`, after `check_removable` has checked it.
pub(super) fn remove_contents(
    context: &mut HostContext,
    request: &AccessRequest,
    resolved: &ResolvedPath,
    handle: BorrowedFd<'_>,
) -> Result<(), HostCallError> {
    walk(context, request, resolved, open_top_directory(resolved, handle)?, WalkPurpose::Remove)
}

fn open_top_directory(
    resolved: &ResolvedPath,
    handle: BorrowedFd<'_>,
) -> Result<OwnedFd, HostCallError> {
    rustix::fs::openat(handle, ".", OPEN_DIRECTORY_FLAGS, Mode::empty())
        .map_err(|errno| resolved.failed("opening", errno))
}

fn walk(
    context: &mut HostContext,
    request: &AccessRequest,
    resolved: &ResolvedPath,
    top: OwnedFd,
    pass: WalkPurpose,
) -> Result<(), HostCallError> {
    let mut levels = vec![read_level(resolved, top, None)?];
    while let Some(current) = levels.last_mut() {
        context.check_deadline()?;
        let Some(name) = current.names.pop() else {
            leave_directory(resolved, &mut levels, pass)?;
            continue;
        };
        let Some(directory) =
            visit(context, request, resolved, current.directory.as_fd(), &name, pass)?
        else {
            continue;
        };
        if levels.len() == MAX_DEPTH {
            return Err(HostCallError::TooLarge(format!(
                "`{}` is more than {MAX_DEPTH} directories deep",
                resolved.display_path
            )));
        }
        levels.push(read_level(resolved, directory, Some(name))?);
    }
    Ok(())
}

fn read_level(
    resolved: &ResolvedPath,
    directory: OwnedFd,
    name: Option<CString>,
) -> Result<WalkLevel, HostCallError> {
    let names = names_in(resolved, &directory)?.collect::<Result<_, _>>()?;
    Ok(WalkLevel { directory, names, name })
}

/// Returns the names in a directory, in the order of the file system.
fn names_in<'r>(
    resolved: &'r ResolvedPath,
    directory: &OwnedFd,
) -> Result<impl Iterator<Item = Result<CString, HostCallError>> + use<'r>, HostCallError> {
    let failed = |errno| resolved.failed("listing", errno);
    let entries = Dir::read_from(directory).map_err(failed)?;
    let is_own = |name: &CString| !matches!(name.to_bytes(), b"." | b"..");
    let names =
        entries.map(move |entry| entry.map(|entry| entry.file_name().to_owned()).map_err(failed));
    Ok(names.filter(move |name| name.as_ref().map_or(true, is_own)))
}

/// Leaves a directory after its last entry. The second walk also removes it.
fn leave_directory(
    resolved: &ResolvedPath,
    levels: &mut Vec<WalkLevel>,
    pass: WalkPurpose,
) -> Result<(), HostCallError> {
    let done = levels.pop().and_then(|level| level.name);
    if pass == WalkPurpose::CheckRemovable {
        return Ok(());
    }
    let (Some(name), Some(above)) = (done, levels.last()) else { return Ok(()) };
    match rustix::fs::unlinkat(&above.directory, &name, AtFlags::REMOVEDIR) {
        Ok(()) | Err(Errno::NOENT) => Ok(()),
        // Another process is adding entries.
        Err(Errno::EXIST | Errno::NOTEMPTY) => Err(HostCallError::NotEmpty),
        Err(errno) => Err(resolved.failed("removing a directory beneath", errno)),
    }
}

/// Handles one entry. If it is a directory, opens and returns it.
fn visit(
    context: &mut HostContext,
    request: &AccessRequest,
    resolved: &ResolvedPath,
    directory: BorrowedFd<'_>,
    name: &CString,
    pass: WalkPurpose,
) -> Result<Option<OwnedFd>, HostCallError> {
    let stat = match rustix::fs::statat(directory, name, AtFlags::SYMLINK_NOFOLLOW) {
        Ok(stat) => stat,
        Err(Errno::NOENT) => return Ok(None),
        Err(errno) => return Err(resolved.failed("accessing an object beneath", errno)),
    };
    if let Some(what) =
        context.protected().find_object(FileIdentity::of(&stat), ObjectImpact::Displace)
    {
        return Err(context.deny(request, DenialRule::Protected { what }));
    }
    if FileType::from_raw_mode(stat.st_mode) == FileType::Directory {
        return open_subdirectory(resolved, directory, name).map(Some);
    }
    match pass {
        WalkPurpose::CheckRemovable => Ok(None),
        WalkPurpose::Remove => match rustix::fs::unlinkat(directory, name, AtFlags::empty()) {
            Ok(()) | Err(Errno::NOENT) => Ok(None),
            Err(errno) => Err(resolved.failed("removing a file beneath", errno)),
        },
    }
}

/// Opens a directory for the walk. Fails if something is mounted there.
fn open_subdirectory(
    resolved: &ResolvedPath,
    directory: BorrowedFd<'_>,
    name: &CString,
) -> Result<OwnedFd, HostCallError> {
    let within = ResolveFlags::BENEATH
        | ResolveFlags::NO_SYMLINKS
        | ResolveFlags::NO_MAGICLINKS
        | ResolveFlags::NO_XDEV;
    rustix::fs::openat2(directory, name, OPEN_DIRECTORY_FLAGS, Mode::empty(), within).map_err(
        |errno| match errno {
            Errno::XDEV => HostCallError::UnsafePath(format!(
                "`{}` contains a mount point",
                resolved.display_path
            )),
            Errno::LOOP | Errno::NOTDIR | Errno::NOENT => HostCallError::Busy(format!(
                "another process changed `{}` during its removal",
                resolved.display_path
            )),
            _ => resolved.failed("opening a directory beneath", errno),
        },
    )
}
