//! The directory that an archive is unpacked into.
//!
//! Every access starts at its open descriptor. The kernel follows no links from there, and does not
//! leave the file system, so a directory that another user can change leads nowhere else.

use std::collections::BTreeMap;

use host_access::text::escape_bytes;
use host_access::{AccessRequest, NodePath};
use host_base::error::HostCallError;
use host_base::files::resolved_path::ResolvedPath;
use host_base::tree::ObjectHolder;
use host_base::tree::resolve::{OPEN_DIRECTORY_FLAGS, is_trusted_directory, is_trusted_owner};
use host_base::tree::root::Root;
use host_drivers::archives::listing::parse;
use rustix::fd::{AsFd as _, BorrowedFd, OwnedFd};
use rustix::fs::{AtFlags, FileType, Mode, OFlags, ResolveFlags, Stat};
use rustix::io::Errno;
use sha2::{Digest as _, Sha256};

use crate::shared::context::HostContext;

const CONFINED_RESOLVE_FLAGS: ResolveFlags = ResolveFlags::BENEATH
    .union(ResolveFlags::NO_SYMLINKS)
    .union(ResolveFlags::NO_MAGICLINKS)
    .union(ResolveFlags::NO_XDEV);

/// Open directory. Names in it are relative, and empty for the directory itself.
#[derive(Debug)]
pub(crate) struct OpenDirectory {
    fd: OwnedFd,
    /// Path for messages.
    display_path: String,
}

impl HostContext {
    /// Opens the directory at `path`. Returns it with its resolved path, or `None` if nothing
    /// exists there.
    pub(crate) fn open_archive_directory(
        &mut self,
        request: &AccessRequest,
        path: &NodePath,
    ) -> Result<(Option<ResolvedPath>, Option<OpenDirectory>), HostCallError> {
        let Some(resolved) = self.locate(request, path)?.existing() else {
            return Ok((None, None));
        };
        let directory = OpenDirectory::open(&resolved)?;
        if let Some(directory) = &directory {
            let stat = rustix::fs::fstat(&directory.fd)
                .map_err(|errno| directory.failed("accessing", "", errno))?;
            self.guard(request, &stat)?;
        }
        Ok((Some(resolved), directory))
    }

    /// Returns true if another resource of the run manages this member. It is then left to that
    /// resource.
    pub(crate) fn is_managed_by_other_resource(&self, path: &NodePath, name: &str) -> bool {
        self.other_holder(path, name).is_some_and(|holder| !holder.path.ends_with(b"/**"))
    }

    /// Returns true if the member lies in a subdirectory that another resource fills.
    pub(crate) fn is_in_other_tree(&self, path: &NodePath, name: &str) -> bool {
        let tree = self
            .other_holder(path, name)
            .and_then(|holder| Some(holder.path.strip_suffix(b"/**")?.len()));
        tree.is_some_and(|length| length > path.as_bytes().len())
    }

    fn other_holder(&self, path: &NodePath, name: &str) -> Option<ObjectHolder> {
        let member = host_access::join(path.as_bytes(), name.as_bytes());
        let in_home = self.node().registry().holder_in_home(&member);
        in_home.or_else(|| {
            self.node().path_claims()?.other_holder(&member, &self.permissions().resource)
        })
    }

    /// Returns for owner, group and mode of a member whether another resource decides on it.
    pub(crate) fn declared_by_others(&self, path: &NodePath, name: &str) -> Option<[bool; 3]> {
        let member = if name.is_empty() {
            path.as_bytes().to_vec()
        } else {
            host_access::join(path.as_bytes(), name.as_bytes())
        };
        self.node().path_claims()?.declared_by_others(
            path.as_bytes(),
            &member,
            &self.permissions().resource,
        )
    }
}

impl OpenDirectory {
    /// Opens the directory at a resolved path, or returns `None` if nothing exists there.
    pub(crate) fn open(resolved: &ResolvedPath) -> Result<Option<Self>, HostCallError> {
        let display_path = resolved.display_path.clone();
        match rustix::fs::openat(
            &resolved.parent,
            &resolved.name,
            OPEN_DIRECTORY_FLAGS,
            Mode::empty(),
        ) {
            Ok(fd) => Ok(Some(Self { fd, display_path })),
            Err(Errno::NOENT) => Ok(None),
            Err(Errno::NOTDIR | Errno::LOOP) => Err(HostCallError::WrongKind(format!(
                "`{display_path}` is not a directory; in place of a symbolic link, name its destination"
            ))),
            Err(errno) => Err(resolved.failed("opening", errno)),
        }
    }

    /// Returns the links at the top that lead to a subdirectory, with their targets, such as `man`
    /// in `/usr/local`. Leaves out those of the resource itself, and all if another user could have
    /// made them.
    pub(crate) fn links_to_subdirectories(
        &self,
        root: &Root,
        is_own: impl Fn(&str) -> bool,
    ) -> Result<BTreeMap<String, String>, HostCallError> {
        let mut links = BTreeMap::new();
        let failed = |errno| self.failed("listing", "", errno);
        if !is_trusted_directory(root, &rustix::fs::fstat(&self.fd).map_err(failed)?) {
            return Ok(links);
        }
        for entry in rustix::fs::Dir::read_from(&self.fd).map_err(failed)? {
            let entry = entry.map_err(failed)?;
            let name = entry
                .file_name()
                .to_str()
                .ok()
                .filter(|name| entry.file_type().is_symlink() && !is_own(name));
            let Some(name) = name else { continue };
            let target = self
                .read_link(name)?
                .and_then(|target| String::from_utf8(target).ok())
                .unwrap_or_default();
            let is_trusted =
                self.stat(name)?.is_some_and(|stat| is_trusted_owner(root, stat.st_uid));
            if is_trusted
                && matches!(parse(&target), Ok((_, false)))
                && self.subdirectory(&target).is_ok_and(|found| found.is_some())
            {
                links.insert(name.to_owned(), target);
            }
        }
        Ok(links)
    }

    pub(crate) fn fd(&self) -> BorrowedFd<'_> {
        self.fd.as_fd()
    }

    /// Returns the metadata of a member, or `None` if it does not exist. Something that is no
    /// directory above the member counts as missing.
    pub(crate) fn stat(&self, name: &str) -> Result<Option<Stat>, HostCallError> {
        let Some(fd) = self.open_member(name, OFlags::PATH | OFlags::NOFOLLOW)? else {
            return Ok(None);
        };
        rustix::fs::fstat(&fd).map(Some).map_err(|errno| self.failed("accessing", name, errno))
    }

    /// Opens a regular file for reading, or returns `None` if another object or nothing is there.
    pub(crate) fn open_file(&self, name: &str) -> Result<Option<(OwnedFd, Stat)>, HostCallError> {
        // A pipe or device must neither block nor acquire a terminal.
        let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::NOCTTY;
        let Some(stat) =
            self.stat(name)?.filter(|stat| FileType::from_raw_mode(stat.st_mode).is_file())
        else {
            return Ok(None);
        };
        let Some(fd) = self.open_member(name, flags)? else { return Ok(None) };
        let now = rustix::fs::fstat(&fd).map_err(|errno| self.failed("reading", name, errno))?;
        Ok(((now.st_dev, now.st_ino) == (stat.st_dev, stat.st_ino)).then_some((fd, now)))
    }

    /// Returns the target of a symbolic link, or `None` if there is none.
    pub(crate) fn read_link(&self, name: &str) -> Result<Option<Vec<u8>>, HostCallError> {
        let Some(fd) = self.open_member(name, OFlags::PATH | OFlags::NOFOLLOW)? else {
            return Ok(None);
        };
        match rustix::fs::readlinkat(&fd, "", Vec::new()) {
            Ok(target) => Ok(Some(target.into_bytes())),
            Err(Errno::INVAL | Errno::NOENT) => Ok(None),
            Err(errno) => Err(self.failed("reading the symbolic link", name, errno)),
        }
    }

    /// Opens the parent directory of a member, or returns `None` if it does not exist. Also returns
    /// the last part of the name.
    pub(crate) fn parent<'n>(
        &self,
        name: &'n str,
    ) -> Result<Option<(OwnedFd, &'n str)>, HostCallError> {
        let (parent, last) = name.rsplit_once('/').unwrap_or(("", name));
        Ok(self.open_member(parent, OFlags::PATH | OFlags::DIRECTORY)?.map(|fd| (fd, last)))
    }

    /// Opens a directory in it, or returns `None` if it does not exist.
    pub(crate) fn subdirectory(&self, name: &str) -> Result<Option<OwnedFd>, HostCallError> {
        self.open_member(name, OPEN_DIRECTORY_FLAGS)
    }

    fn open_member(&self, name: &str, flags: OFlags) -> Result<Option<OwnedFd>, HostCallError> {
        let path = if name.is_empty() { "." } else { name };
        match rustix::fs::openat2(
            &self.fd,
            path,
            flags | OFlags::CLOEXEC,
            Mode::empty(),
            CONFINED_RESOLVE_FLAGS,
        ) {
            Ok(fd) => Ok(Some(fd)),
            Err(Errno::NOENT | Errno::NOTDIR | Errno::LOOP | Errno::NXIO) => Ok(None),
            Err(Errno::XDEV) => Err(HostCallError::UnsafePath(format!(
                "a file system is mounted at or above `{}`",
                self.path(name)
            ))),
            Err(errno) => Err(self.failed("opening", name, errno)),
        }
    }

    /// Removes a member of the expected type. Returns false if nothing or another object is there,
    /// or a directory that is mounted or not empty.
    pub(crate) fn remove(&self, name: &str, is_directory: bool) -> Result<bool, HostCallError> {
        let Some((parent, last)) = self.parent(name)? else { return Ok(false) };
        let flags = if is_directory { AtFlags::REMOVEDIR } else { AtFlags::empty() };
        match rustix::fs::unlinkat(&parent, last, flags) {
            Ok(()) => Ok(true),
            Err(Errno::NOENT | Errno::NOTDIR | Errno::ISDIR | Errno::NOTEMPTY | Errno::EXIST) => {
                Ok(false)
            }
            // A mounted directory belongs to somebody else.
            Err(Errno::BUSY) if is_directory => Ok(false),
            Err(errno) => Err(self.failed("removing", name, errno)),
        }
    }

    /// Writes everything that was changed to disk.
    pub(crate) fn sync(&self) -> Result<(), HostCallError> {
        rustix::fs::syncfs(&self.fd).map_err(|errno| self.failed("syncing", "", errno))
    }

    pub(crate) fn failed(&self, doing: &str, name: &str, errno: Errno) -> HostCallError {
        HostCallError::system(errno, &format!("{doing} `{}`", self.path(name)))
    }

    /// Returns the path of a member, for messages.
    pub(crate) fn path(&self, name: &str) -> String {
        match name {
            "" => self.display_path.clone(),
            name => format!(
                "{}/{}",
                self.display_path.trim_end_matches('/'),
                escape_bytes(name.as_bytes())
            ),
        }
    }
}

/// Hash over the metadata of members, in the order of their names.
#[derive(Default)]
pub(crate) struct MembersFingerprint(Sha256);

impl MembersFingerprint {
    /// Adds a member. Only the existence counts for one that is left to another resource. The times
    /// and size of a directory change with the files of others in it.
    pub(crate) fn add(&mut self, name: &str, stat: Option<&Stat>, is_managed_elsewhere: bool) {
        let exists = stat.is_some();
        let state = if !is_managed_elsewhere {
            stat.map(|stat| {
                let times = (stat.st_mtime, stat.st_mtime_nsec, stat.st_ctime, stat.st_ctime_nsec);
                let own = (!FileType::from_raw_mode(stat.st_mode).is_dir()).then_some((
                    stat.st_ino,
                    stat.st_size,
                    times,
                ));
                (stat.st_mode, stat.st_uid, stat.st_gid, own)
            })
        } else {
            None
        };
        self.0.update(format!("{name}\n{exists} {state:?}\n"));
    }

    pub(crate) fn finish(self) -> String {
        hex::encode(self.0.finalize())
    }
}
