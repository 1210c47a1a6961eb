//! Objects that no resource may read or change, regardless of policy: the host's own files and
//! kernel file systems.
//!
//! Objects are recognized by their inode as well as by their path. A bind mount, hard link or
//! symbolic link to a protected object is therefore protected too.

use std::collections::HashMap;
use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::sync::{PoisonError, RwLock};

use host_access::text::escape_bytes;
use host_access::{KERNEL_DIRECTORIES, is_beneath};
use rustix::fd::{AsFd, BorrowedFd, OwnedFd};
use rustix::fs::{Mode, OFlags};
use rustix::io::Errno;

use super::identity::FileIdentity;
use super::resolve::PROC_MAGIC;
use super::root::Root;

/// Magic numbers of file systems that control the kernel: procfs, sysfs, debugfs, tracefs,
/// securityfs, both versions of control groups, bpf, efivarfs, selinuxfs, devpts.
const KERNEL_FILE_SYSTEMS: [u64; 11] = [
    PROC_MAGIC,
    0x6265_6572,
    0x6462_6720,
    0x7472_6163,
    0x7363_6673,
    0x0027_e0eb,
    0x6367_7270,
    0xcafe_4a11,
    0xde5e_81e4,
    0xf97c_ff8c,
    0x1cd1,
];

/// Maximum number of parent directories to check.
const MAX_DEPTH: usize = 4096;

/// Protected objects of a node.
#[derive(Debug)]
pub struct ProtectedObjects {
    root: FileIdentity,
    root_path: PathBuf,
    inner: RwLock<Inner>,
}

#[derive(Debug, Default, Clone)]
struct Inner {
    /// Protected objects, with their names for messages.
    objects: HashMap<FileIdentity, String>,
    /// Parent directories of protected objects, which must not be removed or replaced.
    ancestors: HashMap<FileIdentity, String>,
    /// Protected paths on the node, for objects that do not exist yet.
    paths: Vec<Vec<u8>>,
}

/// Effect of a call on an existing object, as far as protection is concerned.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ObjectImpact {
    /// The object stays in place. The call reads it or changes it.
    InPlace,
    /// The call replaces or removes the object.
    Displace,
}

impl ProtectedObjects {
    pub fn new(root: &Root) -> Self {
        let inner =
            Inner { paths: KERNEL_DIRECTORIES.map(<[u8]>::to_vec).into(), ..Inner::default() };
        let protected = Self {
            root: root.identity(),
            root_path: root.path().to_owned(),
            inner: RwLock::new(inner),
        };

        let mut inner = protected.inner.write().unwrap_or_else(PoisonError::into_inner);
        for never in KERNEL_DIRECTORIES {
            // Directories that do not exist yet are protected by path only.
            let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::DIRECTORY | OFlags::CLOEXEC;
            if let Ok(fd) = rustix::fs::openat(root.fd(), &never[1..], flags, Mode::empty())
                && let Ok(identity) = FileIdentity::of_fd(&fd)
            {
                inner.objects.insert(identity, escape_bytes(never));
            }
        }
        drop(inner);

        protected
    }

    /// Protects the object at `path`, a path of this process. If it is a symbolic link, its target
    /// is protected too.
    #[expect(
        clippy::disallowed_methods,
        reason = "these are the host's own files, whose paths the caller chose"
    )]
    pub fn add(&self, path: &Path) -> io::Result<()> {
        let absolute = std::path::absolute(path)?;
        let name = escape_bytes(absolute.as_os_str().as_bytes());
        let mut inner = self.inner.write().unwrap_or_else(PoisonError::into_inner);

        for follow in [OFlags::NOFOLLOW, OFlags::empty()] {
            match rustix::fs::open(
                &absolute,
                OFlags::PATH | OFlags::CLOEXEC | follow,
                Mode::empty(),
            ) {
                Ok(fd) => {
                    inner.objects.insert(FileIdentity::of_fd(&fd)?, name.clone());
                }
                Err(Errno::NOENT | Errno::NOTDIR) => {}
                Err(errno) => return Err(errno.into()),
            }
        }

        let (existing, missing) = real_path(&absolute);
        for directory in existing.ancestors().skip(usize::from(missing.as_os_str().is_empty())) {
            // Under the overlay of a rehearsal, all subvolumes of Btrfs have one identity. The check by path remains there.
            if crate::rehearsal::settings().is_none()
                && let Ok(fd) =
                    rustix::fs::open(directory, OFlags::PATH | OFlags::CLOEXEC, Mode::empty())
            {
                inner.ancestors.insert(FileIdentity::of_fd(&fd)?, name.clone());
            }
        }

        let root = self.root_path.canonicalize()?;
        if let Ok(relative) = existing.join(missing).strip_prefix(root) {
            let mut on_node = b"/".to_vec();
            on_node.extend_from_slice(relative.as_os_str().as_bytes());
            inner.paths.push(on_node);
        }

        Ok(())
    }

    /// Returns a description of the protected path that a call would touch, if any. `path` has no
    /// symbolic links.
    pub fn find_path(&self, path: &[u8], touch: ObjectImpact) -> Option<String> {
        let inner = self.inner.read().unwrap_or_else(PoisonError::into_inner);
        if let Some(found) =
            inner.paths.iter().find(|protected| *protected == path || is_beneath(path, protected))
        {
            return Some(format!("`{}`", escape_bytes(found)));
        }
        let found = inner
            .paths
            .iter()
            .find(|protected| touch == ObjectImpact::Displace && is_beneath(protected, path))?;
        Some(format!("the directory that contains `{}`", escape_bytes(found)))
    }

    /// Returns a description of the protected object that is `parent` or contains it, if any.
    pub fn find_parent(&self, parent: BorrowedFd<'_>) -> Result<Option<String>, Errno> {
        let inner = self.inner.read().unwrap_or_else(PoisonError::into_inner);
        if is_on_kernel_file_system(parent)? {
            return Ok(Some("a kernel file system".to_owned()));
        }
        self.find_above(parent, |directory| {
            inner.objects.get(&directory).map(|name| format!("`{name}`"))
        })
    }

    /// Returns the first result of `find` for `parent` and the directories above it, up to the
    /// root.
    pub fn find_above(
        &self,
        parent: BorrowedFd<'_>,
        find: impl Fn(FileIdentity) -> Option<String>,
    ) -> Result<Option<String>, Errno> {
        let mut directory: Option<OwnedFd> = None;
        let mut identity = FileIdentity::of_fd(parent)?;
        for _ in 0..MAX_DEPTH {
            if let Some(found) = find(identity) {
                return Ok(Some(found));
            }
            if identity == self.root {
                return Ok(None);
            }

            let here = directory.as_ref().map_or(parent, AsFd::as_fd);
            let up = rustix::fs::openat(
                here,
                "..",
                OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC,
                Mode::empty(),
            )?;
            let above = FileIdentity::of_fd(&up)?;
            if above == identity {
                return Ok(None);
            }

            identity = above;
            directory = Some(up);
        }

        Err(Errno::NAMETOOLONG)
    }

    /// Returns a description of the protected object if `object` is one. If the call displaces
    /// `object`, also checks for protected objects inside it.
    pub fn find_object(&self, object: FileIdentity, touch: ObjectImpact) -> Option<String> {
        self.inner.read().unwrap_or_else(PoisonError::into_inner).describe_object(object, touch)
    }
}

impl Clone for ProtectedObjects {
    fn clone(&self) -> Self {
        let inner = self.inner.read().unwrap_or_else(PoisonError::into_inner).clone();
        Self { root: self.root, root_path: self.root_path.clone(), inner: RwLock::new(inner) }
    }
}

impl Inner {
    fn describe_object(&self, object: FileIdentity, touch: ObjectImpact) -> Option<String> {
        let itself = self.objects.get(&object).map(|name| format!("`{name}`"));
        match touch {
            ObjectImpact::InPlace => itself,
            ObjectImpact::Displace => itself.or_else(|| {
                self.ancestors
                    .get(&object)
                    .map(|name| format!("the directory that contains `{name}`"))
            }),
        }
    }
}

/// Returns true if the object is on a file system that controls the kernel. Single files of such a
/// file system can be mounted anywhere.
pub fn is_on_kernel_file_system(object: BorrowedFd<'_>) -> Result<bool, Errno> {
    Ok(KERNEL_FILE_SYSTEMS.contains(&(rustix::fs::fstatfs(object)?.f_type as u64)))
}

/// Splits `path` into the part that exists, with symbolic links resolved, and the rest.
#[expect(
    clippy::disallowed_methods,
    reason = "these are the host's own files, whose paths the caller chose"
)]
fn real_path(path: &Path) -> (PathBuf, PathBuf) {
    let mut missing = Vec::<&OsStr>::new();
    for ancestor in path.ancestors() {
        if let Ok(real) = ancestor.canonicalize() {
            return (real, missing.iter().rev().collect());
        }
        missing.extend(ancestor.file_name());
    }
    (path.to_owned(), PathBuf::new())
}
