//! System calls that can change a file, and the paths that they affect.

use std::ffi::OsStr;
use std::fs::File;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use libc::{c_int, c_long};

use super::listener::Call;

/// Maximum size of a path, and of the data of one write, in bytes.
const MAX_BYTES: usize = 64 << 20;
const PAGE: u64 = 4096;

/// A pending system call that changes or syncs something in a watched directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SyscallStep {
    /// Number among the steps of one program, starting at 1.
    pub number: usize,
    /// Name of the operation. Variants of a system call, such as `renameat2`, share one name.
    pub call: &'static str,
    /// Affected path.
    pub path: PathBuf,
    /// Second path of a rename or a hard link.
    pub to: Option<PathBuf>,
    /// Effect on the file.
    pub change: Change,
}

/// Effect of a step on the name or the content of a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// Opens a file, and creates or empties it if requested.
    Open {
        /// True if the file is emptied.
        truncate: bool,
    },
    Write {
        /// Position in the file, in bytes.
        offset: u64,
        /// Data to write.
        bytes: Vec<u8>,
    },
    /// Sets the length of the file.
    Truncate(u64),
    /// Writes earlier changes to disk.
    Sync,
    /// Removes a name.
    Remove,
    /// Replaces a name with another.
    Rename,
    /// Any other change.
    Other,
}

/// Arguments that identify the affected paths. Numbers are argument positions.
#[derive(Clone, Copy)]
enum PathArgument {
    Descriptor(usize),
    Path(usize),
    /// Descriptor of a directory, and a path.
    At(usize, usize),
    Paths(usize, usize),
    AtAndAt([usize; 4]),
}

/// Kind of change that a system call makes. Numbers are argument positions.
#[derive(Clone, Copy)]
enum SyscallEffect {
    /// Opens a file with these flags.
    Open(usize),
    /// Opens a file with the flags in this structure.
    OpenHow(usize),
    /// Creates or empties a file.
    Create,
    /// Writes at the current position: data and length.
    Write(usize, usize),
    /// Writes at a given position: data, length and position.
    WriteAt(usize, usize, usize),
    Truncate(usize),
    Sync,
    Remove,
    Rename,
    Other,
}

type SyscallEntry = (c_long, &'static str, PathArgument, SyscallEffect);

const DESCRIPTOR: PathArgument = PathArgument::Descriptor(0);
const AT: PathArgument = PathArgument::At(0, 1);
const AT_AND_AT: PathArgument = PathArgument::AtAndAt([0, 1, 2, 3]);

/// This system call is newer than the lists of some machines.
const FCHMODAT2: c_long = 452;

/// System calls that exist on every architecture.
const KNOWN: &[SyscallEntry] = &[
    (libc::SYS_openat, "open", AT, SyscallEffect::Open(2)),
    (libc::SYS_openat2, "open", AT, SyscallEffect::OpenHow(2)),
    (libc::SYS_write, "write", DESCRIPTOR, SyscallEffect::Write(1, 2)),
    (libc::SYS_pwrite64, "write", DESCRIPTOR, SyscallEffect::WriteAt(1, 2, 3)),
    (libc::SYS_writev, "write", DESCRIPTOR, SyscallEffect::Other),
    (libc::SYS_pwritev, "write", DESCRIPTOR, SyscallEffect::Other),
    (libc::SYS_pwritev2, "write", DESCRIPTOR, SyscallEffect::Other),
    (libc::SYS_copy_file_range, "write", PathArgument::Descriptor(2), SyscallEffect::Other),
    (libc::SYS_sendfile, "write", DESCRIPTOR, SyscallEffect::Other),
    (libc::SYS_splice, "write", PathArgument::Descriptor(2), SyscallEffect::Other),
    (libc::SYS_fallocate, "fallocate", DESCRIPTOR, SyscallEffect::Other),
    (libc::SYS_ftruncate, "truncate", DESCRIPTOR, SyscallEffect::Truncate(1)),
    (libc::SYS_truncate, "truncate", PathArgument::Path(0), SyscallEffect::Truncate(1)),
    (libc::SYS_fsync, "fsync", DESCRIPTOR, SyscallEffect::Sync),
    (libc::SYS_fdatasync, "fsync", DESCRIPTOR, SyscallEffect::Sync),
    (libc::SYS_syncfs, "syncfs", DESCRIPTOR, SyscallEffect::Other),
    (libc::SYS_sync_file_range, "sync_file_range", DESCRIPTOR, SyscallEffect::Other),
    (libc::SYS_renameat, "rename", AT_AND_AT, SyscallEffect::Rename),
    (libc::SYS_renameat2, "rename", AT_AND_AT, SyscallEffect::Rename),
    (libc::SYS_linkat, "link", AT_AND_AT, SyscallEffect::Other),
    (libc::SYS_symlinkat, "symlink", PathArgument::At(1, 2), SyscallEffect::Other),
    (libc::SYS_mkdirat, "mkdir", AT, SyscallEffect::Other),
    (libc::SYS_mknodat, "mknod", AT, SyscallEffect::Other),
    (libc::SYS_unlinkat, "unlink", AT, SyscallEffect::Remove),
    (libc::SYS_fchmod, "chmod", DESCRIPTOR, SyscallEffect::Other),
    (libc::SYS_fchmodat, "chmod", AT, SyscallEffect::Other),
    (FCHMODAT2, "chmod", AT, SyscallEffect::Other),
    (libc::SYS_fchown, "chown", DESCRIPTOR, SyscallEffect::Other),
    (libc::SYS_fchownat, "chown", AT, SyscallEffect::Other),
    (libc::SYS_fsetxattr, "setxattr", DESCRIPTOR, SyscallEffect::Other),
    (libc::SYS_setxattr, "setxattr", PathArgument::Path(0), SyscallEffect::Other),
    (libc::SYS_lsetxattr, "setxattr", PathArgument::Path(0), SyscallEffect::Other),
    (libc::SYS_fremovexattr, "removexattr", DESCRIPTOR, SyscallEffect::Other),
    (libc::SYS_removexattr, "removexattr", PathArgument::Path(0), SyscallEffect::Other),
    (libc::SYS_lremovexattr, "removexattr", PathArgument::Path(0), SyscallEffect::Other),
    (libc::SYS_utimensat, "utimens", AT, SyscallEffect::Other),
];

/// System calls that exist only on older architectures. Their paths are relative to the working
/// directory.
#[cfg(target_arch = "x86_64")]
const OLDER: &[SyscallEntry] = &[
    (libc::SYS_open, "open", PathArgument::Path(0), SyscallEffect::Open(1)),
    (libc::SYS_creat, "open", PathArgument::Path(0), SyscallEffect::Create),
    (libc::SYS_rename, "rename", PathArgument::Paths(0, 1), SyscallEffect::Rename),
    (libc::SYS_link, "link", PathArgument::Paths(0, 1), SyscallEffect::Other),
    (libc::SYS_symlink, "symlink", PathArgument::Path(1), SyscallEffect::Other),
    (libc::SYS_mkdir, "mkdir", PathArgument::Path(0), SyscallEffect::Other),
    (libc::SYS_mknod, "mknod", PathArgument::Path(0), SyscallEffect::Other),
    (libc::SYS_unlink, "unlink", PathArgument::Path(0), SyscallEffect::Remove),
    (libc::SYS_rmdir, "unlink", PathArgument::Path(0), SyscallEffect::Remove),
    (libc::SYS_chmod, "chmod", PathArgument::Path(0), SyscallEffect::Other),
    (libc::SYS_chown, "chown", PathArgument::Path(0), SyscallEffect::Other),
    (libc::SYS_lchown, "chown", PathArgument::Path(0), SyscallEffect::Other),
    (libc::SYS_utimes, "utimens", PathArgument::Path(0), SyscallEffect::Other),
];
#[cfg(not(target_arch = "x86_64"))]
const OLDER: &[SyscallEntry] = &[];

fn known() -> impl Iterator<Item = &'static SyscallEntry> {
    KNOWN.iter().chain(OLDER)
}

/// Returns the numbers of all known system calls.
pub(super) fn numbers() -> Vec<c_long> {
    known().map(|(number, ..)| *number).collect()
}

impl SyscallStep {
    /// Returns the step for a system call, or `None` if it changes nothing in `directories`.
    pub(super) fn of(call: &Call, directories: &[PathBuf], number: usize) -> Option<Self> {
        let (_, name, form, act) = known().find(|(known, ..)| *known == call.number)?;
        let caller = Caller { call };
        let opens = match act {
            SyscallEffect::Open(flags) => Some(call.arguments[*flags]),
            SyscallEffect::OpenHow(how) => {
                Some(u64::from_ne_bytes(caller.bytes(call.arguments[*how], 8)?.try_into().ok()?))
            }
            _ => None,
        };
        if opens.is_some_and(|flags| {
            flags & u64::from((libc::O_CREAT | libc::O_TRUNC).cast_unsigned()) == 0
        }) {
            return None;
        }
        let (path, to) = caller.paths(*form)?;
        if !directories.iter().any(|directory| {
            path.starts_with(directory) || to.as_ref().is_some_and(|to| to.starts_with(directory))
        }) {
            return None;
        }
        let change = caller.change(*act, opens)?;
        Some(Self { number, call: *name, path, to, change })
    }

    /// Describes the step, with paths relative to `directory`.
    pub fn describe(&self, directory: &Path) -> String {
        let show = |path: &Path| path.strip_prefix(directory).unwrap_or(path).display().to_string();
        let to = self.to.as_deref().map_or_else(String::new, |to| format!(" -> {}", show(to)));
        format!("{} {}{to}", self.call, show(&self.path))
    }

    /// Returns true if the step affects something in `directory`.
    pub fn is_in(&self, directory: &Path) -> bool {
        self.path.starts_with(directory)
            || self.to.as_ref().is_some_and(|to| to.starts_with(directory))
    }
}

/// The thread that made the call. Its arguments stay the same while it waits.
struct Caller<'c> {
    call: &'c Call,
}

impl Caller<'_> {
    fn paths(&self, form: PathArgument) -> Option<(PathBuf, Option<PathBuf>)> {
        let own = libc::AT_FDCWD as u64;
        let argument = |index: usize| self.call.arguments[index];
        Some(match form {
            PathArgument::Descriptor(index) => (self.descriptor(argument(index))?, None),
            PathArgument::Path(index) => (self.path(own, argument(index))?, None),
            PathArgument::At(directory, path) => {
                (self.path(argument(directory), argument(path))?, None)
            }
            PathArgument::Paths(from, to) => {
                (self.path(own, argument(from))?, Some(self.path(own, argument(to))?))
            }
            PathArgument::AtAndAt([directory, from, other, to]) => {
                let from = self.path(argument(directory), argument(from))?;
                (from, Some(self.path(argument(other), argument(to))?))
            }
        })
    }

    fn process(&self, name: &str) -> PathBuf {
        Path::new("/proc").join(self.call.thread.to_string()).join(name)
    }

    /// Returns the path of an open descriptor. For a removed file, that is its last path.
    fn descriptor(&self, descriptor: u64) -> Option<PathBuf> {
        let open = std::fs::read_link(self.process(&format!("fd/{}", descriptor as c_int))).ok()?;
        let named = open.as_os_str().as_bytes();
        Some(PathBuf::from(OsStr::from_bytes(named.strip_suffix(b" (deleted)").unwrap_or(named))))
    }

    fn path(&self, directory: u64, address: u64) -> Option<PathBuf> {
        let path = if address == 0 { PathBuf::new() } else { self.text(address)? };
        if let Ok(own) = path.strip_prefix("/proc/self") {
            // This is a link of the kernel to an open file.
            return std::fs::read_link(self.process("").join(own)).ok();
        }
        if path.is_absolute() {
            return Some(path);
        }
        let directory = match directory as c_int {
            libc::AT_FDCWD => std::fs::read_link(self.process("cwd")).ok()?,
            _ => self.descriptor(directory)?,
        };
        Some(if path.as_os_str().is_empty() { directory } else { directory.join(path) })
    }

    fn change(&self, act: SyscallEffect, opens: Option<u64>) -> Option<Change> {
        let argument = |index: usize| self.call.arguments[index];
        Some(match act {
            SyscallEffect::Open(_) | SyscallEffect::OpenHow(_) => {
                Change::Open { truncate: opens? & u64::from(libc::O_TRUNC.cast_unsigned()) != 0 }
            }
            SyscallEffect::Create => Change::Open { truncate: true },
            SyscallEffect::Write(bytes, count) => Change::Write {
                offset: self.position(argument(0))?,
                bytes: self.bytes(argument(bytes), argument(count))?,
            },
            SyscallEffect::WriteAt(bytes, count, offset) => Change::Write {
                offset: argument(offset),
                bytes: self.bytes(argument(bytes), argument(count))?,
            },
            SyscallEffect::Truncate(length) => Change::Truncate(argument(length)),
            SyscallEffect::Sync => Change::Sync,
            SyscallEffect::Remove => Change::Remove,
            SyscallEffect::Rename => Change::Rename,
            SyscallEffect::Other => Change::Other,
        })
    }

    /// Returns the position of the next write to a descriptor.
    fn position(&self, descriptor: u64) -> Option<u64> {
        let fdinfo =
            std::fs::read_to_string(self.process(&format!("fdinfo/{}", descriptor as c_int)))
                .ok()?;
        fdinfo.lines().find_map(|line| line.strip_prefix("pos:")?.trim().parse().ok())
    }

    fn bytes(&self, address: u64, count: u64) -> Option<Vec<u8>> {
        let mut bytes = vec![0; usize::try_from(count).ok().filter(|count| *count <= MAX_BYTES)?];
        File::open(self.process("mem"))
            .and_then(|memory| memory.read_exact_at(&mut bytes, address))
            .ok()?;
        Some(bytes)
    }

    /// Reads a NUL-terminated string, page by page. The page after its end may not be readable.
    fn text(&self, mut address: u64) -> Option<PathBuf> {
        let mut text = Vec::new();
        while text.len() < MAX_BYTES {
            let page = self.bytes(address, PAGE - address % PAGE)?;
            match page.iter().position(|byte| *byte == 0) {
                Some(end) => {
                    text.extend_from_slice(&page[..end]);
                    return Some(PathBuf::from(OsStr::from_bytes(&text)));
                }
                None => text.extend_from_slice(&page),
            }
            address += PAGE - address % PAGE;
        }
        None
    }
}
