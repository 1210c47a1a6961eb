//! Directory with everything that an `unpack` has prepared. It lies in the directory of the
//! archive, under the staging name of the operation, so that a rename puts each file in its place.

use std::io::Read as _;

use host_base::error::HostCallError;
use host_base::files::resolved_path::ResolvedPath;
use host_base::files::takeover::is_new_directory;
use host_drivers::archives::entry::MemberContent;
use host_drivers::archives::listing::{TOP_DIRECTORY_NAME, parse};
use rustix::fd::{AsFd as _, BorrowedFd, OwnedFd};
use rustix::fs::{AtFlags, Dir, Gid, Mode, OFlags, Uid};
use rustix::io::Errno;

use super::directory::OpenDirectory;

/// Name of the file that lists the members which did not exist before.
const CREATED_LIST_NAME: &str = "created";

/// Name of that file while it is written.
const PARTIAL_LIST_NAME: &str = "created.new";

/// Name of a link before it is moved to its place.
const STAGED_LINK_NAME: &str = "link";

/// Maximum size of the list, in bytes.
const MAX_LIST_BYTES: u64 = 8 << 20;

/// Owner, group and mode of a new object. `None` is the user of this process.
#[derive(Debug, Clone, Copy)]
pub(super) struct Ownership {
    pub(super) owner: Option<u32>,
    pub(super) group: Option<u32>,
    /// True in the directory of another user, whose access list the object must not keep.
    pub(super) clears_access_lists: bool,
}

impl Ownership {
    fn ids(self) -> (Option<Uid>, Option<Gid>) {
        (self.owner.map(Uid::from_raw), self.group.map(Gid::from_raw))
    }

    /// Sets owner, group and mode of an open file or directory.
    pub(super) fn set(self, fd: BorrowedFd<'_>, mode: u32) -> Result<(), Errno> {
        let (owner, group) = self.ids();
        rustix::fs::fchown(fd, owner, group)?;
        if self.clears_access_lists {
            host_base::files::takeover::remove_named_entries(fd)?;
        }
        rustix::fs::fchmod(fd, Mode::from_raw_mode(mode))
    }
}

/// Open staging directory.
#[derive(Debug)]
pub(super) struct StagingDirectory {
    fd: OwnedFd,
    name: String,
    /// Number of staged files, which is the name of the next one.
    files: usize,
}

impl StagingDirectory {
    /// Creates the directory.
    pub(super) fn create(directory: &OpenDirectory, name: &str) -> Result<Self, HostCallError> {
        let failed = |errno| directory.failed("creating a staging directory in", "", errno);
        rustix::fs::mkdirat(directory.fd(), name, Mode::RWXU).map_err(failed)?;
        let fd = directory.subdirectory(name)?.ok_or_else(|| failed(Errno::NOENT))?;
        if !is_new_directory(&fd).map_err(failed)? {
            return Err(failed(Errno::EXIST));
        }
        Ok(Self { fd, name: name.to_owned(), files: 0 })
    }

    /// Opens the directory that an earlier operation has left, or returns `None` if there is none.
    pub(super) fn open_leftover(
        directory: &OpenDirectory,
        name: &str,
        run_as: u32,
    ) -> Result<Option<Self>, HostCallError> {
        let Some(fd) = directory.subdirectory(name)? else { return Ok(None) };
        let stat =
            rustix::fs::fstat(&fd).map_err(|errno| directory.failed("accessing", name, errno))?;
        if stat.st_uid != run_as {
            return Err(HostCallError::UnsafePath(format!(
                "another user has created `{}`",
                directory.path(name)
            )));
        }
        Ok(Some(Self { fd, name: name.to_owned(), files: 0 }))
    }

    /// Writes a new file, and returns its name in the staging directory.
    pub(super) fn write(
        &mut self,
        content: &mut MemberContent<'_>,
        ownership: Ownership,
        mode: u32,
    ) -> Result<String, HostCallError> {
        let name = self.files.to_string();
        self.files += 1;
        let failed = |errno| HostCallError::system(errno, "writing a staged file");
        let file = self.new_file(&name).map_err(failed)?;
        let mut buffer = vec![0; host_base::files::CHUNK_BYTES];
        loop {
            let count = content.fill(&mut buffer)?;
            write_all(&file, &buffer[..count]).map_err(failed)?;
            if count < buffer.len() {
                break;
            }
        }
        ownership.set(file.as_fd(), mode).map_err(failed)?;
        Ok(name)
    }

    /// Records the members that the operation is about to create. Replaces an earlier list as a
    /// whole.
    pub(super) fn record_created(&self, members: &[String]) -> Result<(), HostCallError> {
        let text: String = members.iter().flat_map(|member| [member, "\n"]).collect();
        let written = self.new_file(PARTIAL_LIST_NAME).and_then(|file| {
            write_all(&file, text.as_bytes())?;
            rustix::fs::fsync(&file)?;
            rustix::fs::renameat(&self.fd, PARTIAL_LIST_NAME, &self.fd, CREATED_LIST_NAME)
        });
        written.map_err(|errno| HostCallError::system(errno, "writing the list of new files"))
    }

    fn new_file(&self, name: &str) -> Result<OwnedFd, Errno> {
        let flags =
            OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        rustix::fs::openat(&self.fd, name, flags, Mode::RUSR | Mode::WUSR)
    }

    /// Moves a staged file to its place.
    pub(super) fn put(
        &self,
        staged: &str,
        parent: BorrowedFd<'_>,
        name: &str,
    ) -> Result<(), Errno> {
        host_base::files::selinux::keep_label((self.fd.as_fd(), staged), (parent, name))?;
        rustix::fs::renameat(&self.fd, staged, parent, name)
    }

    /// Creates a symbolic link, and moves it to its place.
    pub(super) fn put_symlink(
        &self,
        target: &str,
        ownership: Ownership,
        parent: BorrowedFd<'_>,
        name: &str,
    ) -> Result<(), Errno> {
        rustix::fs::symlinkat(target, &self.fd, STAGED_LINK_NAME)?;
        let (owner, group) = ownership.ids();
        let placed = rustix::fs::chownat(
            &self.fd,
            STAGED_LINK_NAME,
            owner,
            group,
            AtFlags::SYMLINK_NOFOLLOW,
        )
        .and_then(|()| self.put(STAGED_LINK_NAME, parent, name));

        // The target was checked for the link's place. From here, it may lead out of the directory.
        if placed.is_err() {
            rustix::fs::unlinkat(&self.fd, STAGED_LINK_NAME, AtFlags::empty())?;
        }
        placed
    }

    /// Creates another name of `file` in `directory`, and moves it to its place.
    pub(super) fn put_hard_link(
        &self,
        (directory, file): (BorrowedFd<'_>, &str),
        parent: BorrowedFd<'_>,
        name: &str,
    ) -> Result<(), Errno> {
        rustix::fs::linkat(directory, file, &self.fd, STAGED_LINK_NAME, AtFlags::empty())?;
        // Another resource may manage `file`. If it is a symbolic link, its new name would lead somewhere else.
        let linked = rustix::fs::statat(&self.fd, STAGED_LINK_NAME, AtFlags::SYMLINK_NOFOLLOW)?;
        if !rustix::fs::FileType::from_raw_mode(linked.st_mode).is_file() {
            rustix::fs::unlinkat(&self.fd, STAGED_LINK_NAME, AtFlags::empty())?;
            return Err(Errno::PERM);
        }
        self.put(STAGED_LINK_NAME, parent, name)?;
        // A rename onto another name of the same file does nothing.
        match rustix::fs::unlinkat(&self.fd, STAGED_LINK_NAME, AtFlags::empty()) {
            Err(Errno::NOENT) | Ok(()) => Ok(()),
            Err(errno) => Err(errno),
        }
    }

    /// Removes the staging directory with everything in it.
    pub(super) fn remove(self, directory: &OpenDirectory) -> Result<(), HostCallError> {
        let removed = Dir::read_from(&self.fd).and_then(|entries| {
            for entry in entries {
                let entry = entry?;
                if !matches!(entry.file_name().to_bytes(), b"." | b"..") {
                    rustix::fs::unlinkat(&self.fd, entry.file_name(), AtFlags::empty())?;
                }
            }
            rustix::fs::unlinkat(directory.fd(), &self.name, AtFlags::REMOVEDIR)
        });
        removed.map_err(|errno| directory.failed("removing", &self.name, errno))
    }

    /// Removes the staging directory, and the members that its operation has created.
    pub(super) fn undo(
        self,
        directory: &OpenDirectory,
        resolved: &ResolvedPath,
    ) -> Result<(), HostCallError> {
        let created = self
            .read_created_list()
            .map_err(|errno| directory.failed("reading", &self.name, errno))?;
        remove_members(directory, created.lines().filter(|name| *name != TOP_DIRECTORY_NAME))?;
        self.remove(directory)?;
        if created.lines().any(|name| name == TOP_DIRECTORY_NAME) {
            remove_top(resolved)
        } else {
            Ok(())
        }
    }

    /// Returns the list of new members. Empty if the operation has not got that far.
    fn read_created_list(&self) -> Result<String, Errno> {
        let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let file = match rustix::fs::openat(&self.fd, CREATED_LIST_NAME, flags, Mode::empty()) {
            Ok(file) => std::fs::File::from(file),
            Err(Errno::NOENT) => return Ok(String::new()),
            Err(errno) => return Err(errno),
        };
        let mut text = String::new();
        file.take(MAX_LIST_BYTES)
            .read_to_string(&mut text)
            .map_err(|error| Errno::from_io_error(&error).unwrap_or(Errno::IO))?;
        Ok(text)
    }
}

/// Removes members, each before its parent directory. Keeps directories that are not empty, and
/// objects of another type.
pub(super) fn remove_members<'n>(
    directory: &OpenDirectory,
    members: impl Iterator<Item = &'n str>,
) -> Result<(), HostCallError> {
    let mut members = members.map(parse).collect::<Result<Vec<_>, _>>()?;
    members.sort_unstable();
    members
        .iter()
        .rev()
        .try_for_each(|(name, is_directory)| directory.remove(name, *is_directory).map(drop))
}

/// Removes the directory of an archive if it is empty.
pub(super) fn remove_top(resolved: &ResolvedPath) -> Result<(), HostCallError> {
    match rustix::fs::unlinkat(&resolved.parent, &resolved.name, AtFlags::REMOVEDIR) {
        Ok(()) => resolved.sync_directory(),
        Err(Errno::NOENT | Errno::NOTEMPTY | Errno::EXIST | Errno::BUSY) => Ok(()),
        Err(errno) => Err(resolved.failed("removing", errno)),
    }
}

fn write_all(file: &OwnedFd, mut bytes: &[u8]) -> Result<(), Errno> {
    while !bytes.is_empty() {
        match rustix::io::write(file, bytes) {
            Ok(count) => bytes = &bytes[count..],
            Err(Errno::INTR) => {}
            Err(errno) => return Err(errno),
        }
    }
    Ok(())
}
