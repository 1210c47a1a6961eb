//! Resolves paths beneath the root to open file descriptors. Follows only symbolic links that no
//! other user could have changed, and no link [out of the directory of a container](super::untrusted_links).
//!
//! The caller's descriptor always comes from one `openat2` call that follows no links
//! (`RESOLVE_NO_SYMLINKS`). If that call meets a link (`ELOOP`), the link is read and checked.
//! Then its target replaces it in the path, and the open is tried again. A link that is swapped in
//! between can make the call fail, but cannot redirect it. The caller also gets the full path of
//! the opened object, and checks it against policy before touching anything.

use host_access::path::lexical_target;
use host_access::text::{escape_bytes, truncate};
use host_access::{PathPattern, is_beneath, join};
use rustix::fd::{AsFd, BorrowedFd, OwnedFd};
use rustix::fs::{Dir, FileType, Mode, OFlags, ResolveFlags};
use rustix::io::Errno;

use super::identity::StatFingerprint;
use super::root::Root;
use super::untrusted_links::UntrustedLink;
use crate::error::HostCallError;

/// Maximum number of symbolic links in one path, as in the kernel.
const MAX_LINKS: u32 = 40;

/// Maximum number of attempts to open a path that keeps changing.
const MAX_OPEN_ATTEMPTS: u32 = 16;

/// Maximum length of a path with its links expanded, in bytes.
const MAX_EXPANDED_PATH_BYTES: usize = 16 * 1024;

/// Magic number of procfs, whose magic links can lead anywhere.
pub(crate) const PROC_MAGIC: u64 = 0x9fa0;

const NO_LINKS: ResolveFlags = ResolveFlags::NO_SYMLINKS.union(ResolveFlags::NO_MAGICLINKS);

/// Flags that open a directory for reading, and follow no link to it.
pub const OPEN_DIRECTORY_FLAGS: OFlags =
    OFlags::RDONLY.union(OFlags::DIRECTORY).union(OFlags::NOFOLLOW).union(OFlags::CLOEXEC);

/// Result of resolving a path.
#[derive(Debug)]
pub enum PathTarget {
    /// The object exists. `path` is its path without symbolic links.
    Opened { fd: OwnedFd, path: Vec<u8> },
    /// The object or one of its parents does not exist. `path` is the expected path without links.
    Missing { path: Vec<u8> },
    /// `at` is not a directory, although the path needs one there.
    NotDirectory { at: Vec<u8>, path: Vec<u8> },
}

impl PathTarget {
    /// Returns the path without symbolic links, whether the object exists or not.
    pub fn path(&self) -> &[u8] {
        let (Self::Opened { path, .. } | Self::Missing { path } | Self::NotDirectory { path, .. }) =
            self;
        path
    }
}

/// Returns the names in `directory` that match one part of a [`PathPattern`]. A part without a wildcard is returned
/// even if it does not exist. `**` matches nothing, and a directory that cannot be read is empty.
pub fn entries(directory: impl AsFd, part: &str) -> Vec<Vec<u8>> {
    let pattern = match PathPattern::parse(&format!("/{part}")) {
        Ok(pattern) if pattern.is_exact() => return vec![pattern.literal_directory().split_off(1)],
        Ok(pattern) if part != "**" => pattern,
        _ => return Vec::new(),
    };
    let flags = OFlags::DIRECTORY | OFlags::CLOEXEC;
    let list = rustix::fs::openat(directory, ".", flags, Mode::empty()).and_then(Dir::new);
    let names = list
        .into_iter()
        .flatten()
        .map_while(Result::ok)
        .map(|entry| entry.file_name().to_bytes().to_vec());
    names
        .filter(|name| !matches!(&name[..], b"." | b"..") && pattern.matches(&join(b"/", name)))
        .collect()
}

/// Opens the directory `path`, to use it as the parent in further calls.
pub fn open_directory(root: &Root, path: &[u8]) -> Result<PathTarget, HostCallError> {
    open(root, path, OFlags::PATH | OFlags::DIRECTORY)
}

/// Opens the object at `path`, which must be absolute and normalized. Follows trusted links,
/// including one at the last part.
pub fn open(root: &Root, path: &[u8], flags: OFlags) -> Result<PathTarget, HostCallError> {
    let doing = || format!("resolving `{}`", escape_bytes(path));
    let mut links = 0;
    let mut expanded = path.to_vec();
    for _ in 0..MAX_OPEN_ATTEMPTS {
        match open_plain(root.fd(), &expanded, flags, ResolveFlags::IN_ROOT) {
            Ok(fd) => return Ok(PathTarget::Opened { fd, path: expanded }),
            Err(Errno::NOENT) => return Ok(PathTarget::Missing { path: expanded }),
            Err(Errno::LOOP | Errno::NOTDIR) => match Walk::new(root, path, &mut links).run()? {
                WalkOutcome::Path(path) => expanded = path,
                WalkOutcome::Missing(path) => return Ok(PathTarget::Missing { path }),
                WalkOutcome::NotDirectory { at, path } => {
                    return Ok(PathTarget::NotDirectory { at, path });
                }
            },
            Err(errno) => return Err(HostCallError::system(errno, &doing())),
        }

        // The path has no links left, but is still not a directory.
        if flags.contains(OFlags::DIRECTORY) && is_not_directory(root, &expanded, flags) {
            return Ok(PathTarget::NotDirectory { at: expanded.clone(), path: expanded });
        }
    }

    Err(HostCallError::Busy(format!("{}: the path keeps changing", doing())))
}

/// Returns each directory and link on the way to `path`, and last the object itself. Whoever can replace one of them can
/// redirect the path. Like a program, the walk follows each link.
pub fn steps_to(root: &Root, path: &[u8]) -> Vec<Vec<u8>> {
    let mut links = 0;
    let mut walk = Walk { follows_users: true, ..Walk::new(root, path, &mut links) };
    // A link to `.` or `..` ends at an earlier step.
    if let Ok(WalkOutcome::Path(end)) = walk.expand()
        && walk.visited.last() != Some(&end)
    {
        walk.visited.push(end);
    }
    walk.visited
}

/// Returns where `path` leads for a program, which also follows the links of other users. `None` if it leads nowhere.
///
/// # Errors
/// If the way has a link that a container or a foreign module may have made, and that leads out of its place.
pub fn destination_for_program(root: &Root, path: &[u8]) -> Result<Option<Vec<u8>>, HostCallError> {
    let mut links = 0;
    let mut walk = Walk { follows_users: true, ..Walk::new(root, path, &mut links) };
    let end = match walk.expand() {
        Ok(WalkOutcome::Path(end) | WalkOutcome::Missing(end)) => end,
        // The program gets the same error, and reports it better.
        Ok(WalkOutcome::NotDirectory { .. }) | Err(HostCallError::PermissionDenied(_)) => {
            return Ok(None);
        }
        Err(error) => return Err(error),
    };
    walk.untrusted.iter().try_for_each(|link| link.check(&end))?;
    Ok(Some(end))
}

/// Opens the directory `path` in two steps: `directory` beneath the root, then the rest beneath
/// `directory`, which the kernel does not let it leave. `path` must have no links.
pub fn open_confined(root: &Root, directory: &[u8], path: &[u8]) -> Result<OwnedFd, HostCallError> {
    let doing =
        || format!("resolving `{}` beneath `{}`", escape_bytes(path), escape_bytes(directory));
    let flags = OFlags::PATH | OFlags::DIRECTORY;
    let failed = |errno| match errno {
        Errno::LOOP | Errno::XDEV => {
            HostCallError::Busy(format!("{}: the path keeps changing", doing()))
        }
        _ => HostCallError::system(errno, &doing()),
    };

    let outer = open_plain(root.fd(), directory, flags, ResolveFlags::IN_ROOT).map_err(failed)?;
    let rest = match path {
        _ if path == directory => b"/".to_vec(),
        _ if is_beneath(path, directory) => {
            path[if directory == b"/" { 0 } else { directory.len() }..].to_vec()
        }
        _ => {
            return Err(HostCallError::UnsafePath(format!(
                "{}: the path is outside the directory",
                doing()
            )));
        }
    };

    open_plain(outer.as_fd(), &rest, flags, ResolveFlags::BENEATH).map_err(failed)
}

fn is_not_directory(root: &Root, path: &[u8], flags: OFlags) -> bool {
    matches!(open_plain(root.fd(), path, flags, ResolveFlags::IN_ROOT), Err(Errno::NOTDIR))
}

/// Opens a path without following any symbolic link. `path` is absolute and starts at `directory`.
fn open_plain(
    directory: BorrowedFd<'_>,
    path: &[u8],
    flags: OFlags,
    within: ResolveFlags,
) -> Result<OwnedFd, Errno> {
    let relative = path.strip_prefix(b"/").unwrap_or(path);
    let relative = if relative.is_empty() { b"." } else { relative };

    let mut tries = 0;
    loop {
        match rustix::fs::openat2(
            directory,
            relative,
            flags | OFlags::CLOEXEC,
            Mode::empty(),
            within | NO_LINKS,
        ) {
            // The kernel could not rule out that a rename moved the path out of the root.
            Err(Errno::AGAIN | Errno::INTR) if tries < MAX_OPEN_ATTEMPTS => tries += 1,
            result => return result,
        }
    }
}

/// Result of a walk along a path.
enum WalkOutcome {
    /// Path without links.
    Path(Vec<u8>),
    /// Something on the path is missing. Holds the expected path.
    Missing(Vec<u8>),
    /// `at` is not a directory, but the path continues.
    NotDirectory { at: Vec<u8>, path: Vec<u8> },
}

/// Expands the symbolic links of a path, part by part. It opens no file for the caller.
struct Walk<'r> {
    root: &'r Root,
    /// Current position, as a path without links.
    at: Vec<u8>,
    /// Remaining parts, last first.
    rest: Vec<Vec<u8>>,
    /// Number of links followed so far, over all walks of this path.
    links: &'r mut u32,
    declared: &'r [u8],
    /// Paths of all parts so far, also of those that do not exist.
    visited: Vec<Vec<u8>>,
    untrusted: Vec<UntrustedLink>,
    /// True to follow a link whoever owns it.
    follows_users: bool,
}

impl<'r> Walk<'r> {
    fn new(root: &'r Root, declared: &'r [u8], links: &'r mut u32) -> Self {
        let mut walk = Self {
            root,
            at: b"/".to_vec(),
            rest: Vec::new(),
            links,
            declared,
            visited: Vec::new(),
            untrusted: Vec::new(),
            follows_users: false,
        };
        walk.push(declared);
        walk
    }

    fn push(&mut self, path: &[u8]) {
        self.rest.extend(
            path.split(|byte| *byte == b'/')
                .rev()
                .filter(|part| !part.is_empty())
                .map(<[u8]>::to_vec),
        );
    }

    fn run(&mut self) -> Result<WalkOutcome, HostCallError> {
        let outcome = self.expand()?;
        let (WalkOutcome::Path(end)
        | WalkOutcome::Missing(end)
        | WalkOutcome::NotDirectory { path: end, .. }) = &outcome;
        self.untrusted.iter().try_for_each(|link| link.check(end))?;
        Ok(outcome)
    }

    fn expand(&mut self) -> Result<WalkOutcome, HostCallError> {
        let mut directory = self.open_current_directory()?;
        while let Some(part) = self.rest.pop() {
            match part.as_slice() {
                b"." => {}
                b".." => {
                    self.at = lexical_target(&self.at, b"..");
                    directory = self.open_current_directory()?;
                }
                name => match self.step(directory.as_fd(), name)? {
                    WalkStep::Descend(fd) => directory = fd,
                    WalkStep::FollowedLink => directory = self.open_current_directory()?,
                    WalkStep::End(walked) => return Ok(walked),
                },
            }
        }
        Ok(WalkOutcome::Path(self.at.clone()))
    }

    /// Advances to `name` in `directory`, the current position.
    fn step(&mut self, directory: BorrowedFd<'_>, name: &[u8]) -> Result<WalkStep, HostCallError> {
        let next = join(&self.at, name);
        self.visited.push(next.clone());
        let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let fd = match rustix::fs::openat2(
            directory,
            name,
            flags,
            Mode::empty(),
            ResolveFlags::BENEATH | NO_LINKS,
        ) {
            Ok(fd) => fd,
            Err(Errno::NOENT) => {
                return Ok(WalkStep::End(WalkOutcome::Missing(self.append_remaining(next)?)));
            }
            Err(errno) => return Err(self.failed(errno)),
        };

        let stat = rustix::fs::fstat(&fd).map_err(|errno| self.failed(errno))?;
        match FileType::from_raw_mode(stat.st_mode) {
            FileType::Symlink => {
                if !self.follows_users {
                    self.check_link_owner(directory, fd.as_fd(), stat.st_uid, &next)?;
                }
                let link = StatFingerprint::of(&stat);
                self.untrusted.extend(self.root.untrusted_links().find(&next, link)?);
                let target = rustix::fs::readlinkat(&fd, "", Vec::new())
                    .map_err(|errno| self.failed(errno))?;
                self.follow(target.as_bytes())?;
                Ok(WalkStep::FollowedLink)
            }
            FileType::Directory => {
                self.at = next;
                Ok(WalkStep::Descend(fd))
            }
            _ if self.rest.is_empty() => {
                self.at = next;
                Ok(WalkStep::Descend(fd))
            }
            _ => Ok(WalkStep::End(WalkOutcome::NotDirectory {
                path: self.append_remaining(next.clone())?,
                at: next,
            })),
        }
    }

    /// Fails if anyone except root and the user of this process could have created the link at
    /// `next`, in `directory`.
    fn check_link_owner(
        &self,
        directory: BorrowedFd<'_>,
        link: BorrowedFd<'_>,
        owner: u32,
        next: &[u8],
    ) -> Result<(), HostCallError> {
        let refuse = |why: &str| {
            let text = format!(
                "symbolic link `{}` in the path `{}` {why}",
                escape_bytes(next),
                escape_bytes(self.declared)
            );
            Err(HostCallError::UnsafePath(truncate(text, crate::error::MAX_ERROR_TEXT_BYTES)))
        };

        let statfs = rustix::fs::fstatfs(link).map_err(|errno| self.failed(errno))?;
        if statfs.f_type as u64 == PROC_MAGIC {
            return refuse("is on a procfs file system");
        }

        if !is_trusted_owner(self.root, owner) {
            return refuse("belongs to neither root nor the user of this process");
        }

        let stat = rustix::fs::fstat(directory).map_err(|errno| self.failed(errno))?;
        if !is_trusted_directory(self.root, &stat) {
            refuse("is in a directory that other users can write to")
        } else {
            Ok(())
        }
    }

    fn follow(&mut self, target: &[u8]) -> Result<(), HostCallError> {
        *self.links += 1;
        let length = target.len()
            + self.at.len()
            + self.rest.iter().map(|part| part.len() + 1).sum::<usize>();
        if *self.links > MAX_LINKS || length > MAX_EXPANDED_PATH_BYTES {
            let declared = escape_bytes(self.declared);
            return Err(HostCallError::UnsafePath(format!(
                "resolving `{declared}`: more than {MAX_LINKS} symbolic links"
            )));
        }
        if target.starts_with(b"/") {
            self.at = b"/".to_vec();
        }
        self.push(target);
        Ok(())
    }

    fn open_current_directory(&self) -> Result<OwnedFd, HostCallError> {
        open_plain(
            self.root.fd(),
            &self.at,
            OFlags::PATH | OFlags::DIRECTORY,
            ResolveFlags::IN_ROOT,
        )
        .map_err(|errno| match errno {
            Errno::LOOP | Errno::NOTDIR | Errno::NOENT => HostCallError::Busy(format!(
                "resolving `{}`: the path keeps changing",
                escape_bytes(self.declared)
            )),
            _ => self.failed(errno),
        })
    }

    /// Appends the remaining parts to `path`, beyond the part that exists.
    ///
    /// Fails if one is `..`. The result would return to parts that exist, and these may be links that nobody has followed.
    fn append_remaining(&mut self, mut path: Vec<u8>) -> Result<Vec<u8>, HostCallError> {
        let end = path.clone();
        let turns_back = self.rest.iter().any(|part| part == b"..");
        while let Some(part) = self.rest.pop() {
            path = lexical_target(&path, &part);
            self.visited.push(path.clone());
        }

        if turns_back {
            return Err(HostCallError::UnsafePath(format!(
                "a link on the way to `{}` has `..` after `{}`, which is no directory",
                escape_bytes(self.declared),
                escape_bytes(&end)
            )));
        }
        Ok(path)
    }

    fn failed(&self, errno: Errno) -> HostCallError {
        HostCallError::system(errno, &format!("resolving `{}`", escape_bytes(self.declared)))
    }
}

/// Result of one step.
enum WalkStep {
    Descend(OwnedFd),
    FollowedLink,
    End(WalkOutcome),
}

/// Returns true for root and for the user of this process.
pub fn is_trusted_owner(root: &Root, owner: u32) -> bool {
    owner == 0 || owner == root.run_as().0
}

/// Returns true if only root and the user of this process can add, remove or rename entries in the
/// directory. This covers access lists, because their mask shows in the group bits. A sticky bit
/// does not help, since it still lets others add entries.
pub fn is_trusted_directory(root: &Root, stat: &rustix::fs::Stat) -> bool {
    is_trusted_owner(root, stat.st_uid) && stat.st_mode & 0o022 == 0
}

impl Root {
    /// Resolves the symbolic links in the directory path `path`, which need not exist. Returns
    /// `None` if a link may not be followed.
    pub fn real_directory(&self, path: &[u8]) -> Option<Vec<u8>> {
        Some(open_directory(self, path).ok()?.path().to_vec())
    }

    /// Returns true if `path` leads through a link that a container or a foreign module may have made.
    pub fn has_untrusted_link(&self, path: &[u8]) -> bool {
        let mut links = 0;
        let mut walk = Walk::new(self, path, &mut links);
        walk.expand().is_err() || !walk.untrusted.is_empty()
    }

    /// Returns true if an object exists at the absolute path `path`. Follows trusted symbolic
    /// links.
    pub fn path_exists(&self, path: &[u8]) -> Result<bool, HostCallError> {
        Ok(matches!(open(self, path, OFlags::PATH)?, PathTarget::Opened { .. }))
    }
}
