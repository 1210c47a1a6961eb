//! Root directory of the node, opened once.

use std::io::Read as _;
use std::os::fd::AsRawFd as _;
use std::os::unix::ffi::OsStringExt as _;
use std::path::{Path, PathBuf};

use host_access::text::escape_bytes;
use rustix::fd::{AsFd, BorrowedFd, OwnedFd};
use rustix::fs::{FileType, Mode, OFlags, ResolveFlags};
use rustix::io::Errno;
use rustix::thread::CapabilitySet;

use super::identity::FileIdentity;
use super::resolve;
use super::resolve::PathTarget;
use super::untrusted_links::UntrustedLinks;
use crate::error::HostCallError;

/// Root directory of the node. The kernel resolves every path beneath it (`openat2`), without any
/// fallback.
#[derive(Debug)]
pub struct Root {
    fd: OwnedFd,
    path: PathBuf,
    identity: FileIdentity,
    is_system: bool,
    run_as: (u32, u32),
    may_set_capabilities: bool,
    untrusted_links: UntrustedLinks,
}

/// Error for a root that cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum RootError {
    /// The path cannot be opened as a directory.
    #[error("cannot open directory `{}`", path.display())]
    Open {
        /// Path as the caller gave it.
        path: PathBuf,
        /// Cause of the failure.
        #[source]
        source: std::io::Error,
    },
    /// The kernel cannot resolve paths safely, because it has no `openat2`.
    #[error("the system call `openat2` is unavailable: Linux 5.6 or later is required")]
    Openat2(#[source] std::io::Error),
}

impl Root {
    /// Opens the directory at `path`. Follows symbolic links, because the operator chose the path.
    ///
    /// # Errors
    /// Fails if `path` cannot be opened as a directory, or if the kernel has no `openat2`.
    pub fn open(path: &Path) -> Result<Self, RootError> {
        let failed = |errno: Errno| RootError::Open { path: path.to_owned(), source: errno.into() };
        let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC;
        let fd = rustix::fs::open(path, flags, Mode::empty()).map_err(failed)?;
        let identity = FileIdentity::of_fd(&fd).map_err(failed)?;
        let system = rustix::fs::stat("/").map_err(failed)?;

        rustix::fs::openat2(
            &fd,
            ".",
            flags,
            Mode::empty(),
            ResolveFlags::IN_ROOT | ResolveFlags::NO_SYMLINKS,
        )
        .map_err(|errno| RootError::Openat2(errno.into()))?;

        let run_as = (rustix::process::geteuid().as_raw(), rustix::process::getegid().as_raw());
        let capabilities = rustix::thread::capabilities(None).map_err(failed)?;
        let may_set_capabilities = capabilities.effective.contains(CapabilitySet::SETFCAP);
        let is_system = identity == FileIdentity::of(&system);

        Ok(Self {
            fd,
            path: path.to_owned(),
            identity,
            is_system,
            run_as,
            may_set_capabilities,
            untrusted_links: UntrustedLinks::default(),
        })
    }

    /// Returns the places out of which no link is followed. The caller adds those of earlier runs.
    pub fn untrusted_links(&self) -> &UntrustedLinks {
        &self.untrusted_links
    }

    /// Returns true if this is the root of the running system. Only then do system lookups, such
    /// as those of users, describe this node.
    pub fn is_system(&self) -> bool {
        self.is_system
    }

    /// Returns the path by which the root was opened, for messages and for files of the host
    /// beneath it.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the user id and group id of this process.
    pub fn run_as(&self) -> (u32, u32) {
        self.run_as
    }

    /// Returns true if this process may set capabilities on files.
    pub fn may_set_capabilities(&self) -> bool {
        self.may_set_capabilities
    }

    /// Returns the current absolute path of the root, for another process that has to enter it.
    ///
    /// # Errors
    /// Fails if the kernel does not report the path, or if the directory was moved or removed.
    pub fn real_path(&self) -> Result<PathBuf, HostCallError> {
        let failed = |errno| HostCallError::system(errno, "finding the root of the node");
        let link = format!("/proc/self/fd/{}", self.fd.as_raw_fd());
        let target = rustix::fs::readlink(link.as_str(), Vec::new()).map_err(failed)?;
        let path = PathBuf::from(std::ffi::OsString::from_vec(target.into_bytes()));
        let same =
            rustix::fs::stat(&path).is_ok_and(|stat| FileIdentity::of(&stat) == self.identity);
        if same {
            Ok(path)
        } else {
            Err(HostCallError::Changed("the root of the node was moved or removed".to_owned()))
        }
    }

    pub fn identity(&self) -> FileIdentity {
        self.identity
    }

    pub fn fd(&self) -> BorrowedFd<'_> {
        self.fd.as_fd()
    }

    /// Returns the content of a regular file that the host itself needs, or `None` if it does not
    /// exist. Follows trusted symbolic links.
    ///
    /// # Errors
    /// Fails if the file cannot be read, is not a regular file, or has more than `cap` bytes.
    pub fn read_file(&self, path: &[u8], cap: u64) -> Result<Option<Vec<u8>>, HostCallError> {
        let doing = format!("reading `{}`", escape_bytes(path));
        let target = resolve::open(self, path, OFlags::RDONLY | OFlags::NONBLOCK | OFlags::NOCTTY)?;
        let PathTarget::Opened { fd, .. } = target else { return Ok(None) };

        let stat = rustix::fs::fstat(&fd).map_err(|errno| HostCallError::system(errno, &doing))?;
        if FileType::from_raw_mode(stat.st_mode) != FileType::RegularFile {
            return Err(HostCallError::WrongKind(format!("{doing}: it is not a regular file")));
        }

        let mut content = Vec::new();
        std::fs::File::from(fd)
            .take(cap + 1)
            .read_to_end(&mut content)
            .map_err(|error| HostCallError::Other(format!("{doing}: {}", error.kind())))?;
        if content.len() as u64 > cap {
            return Err(HostCallError::TooLarge(format!(
                "{doing}: it exceeds the limit of {cap} bytes"
            )));
        }

        Ok(Some(content))
    }
}
