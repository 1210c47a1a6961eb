//! Compares what a confined program looks up in its copy with the node, and records where they differ.
//!
//! A disk that the copy lacks looks like a disk that does not exist, and `mkfs` then runs on it. This watch is no
//! barrier: each call continues, and a program that wants to can mislead it.
#![allow(
    clippy::disallowed_methods,
    reason = "reads the copy, and what the kernel says of its processes"
)]

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{FileExt as _, FileTypeExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use host_access::text::{escape_bytes, truncate};
use libc::{c_int, c_long, seccomp_notif};
use runtime_machine::mounts::{open_path, path_of};
use rustix::fs::{Mode, OFlags, ResolveFlags, openat, openat2};

use super::super::launch::in_memory_file;
use super::super::spec::BlindSpot;
use super::connections::last_own_process;
use crate::tree::resolve::entries;

/// What a call does with its path.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum PathUse {
    Inspect,
    /// The flags follow the path.
    Open,
    Execute,
    MeasureFileSystem,
}

/// Calls with the index of their path. With the index 1, the first argument is a directory.
pub(super) const PATH_CALLS: &[(c_long, usize, PathUse)] = &[
    (libc::SYS_openat, 1, PathUse::Open),
    (libc::SYS_openat2, 1, PathUse::Inspect),
    (libc::SYS_newfstatat, 1, PathUse::Inspect),
    (libc::SYS_statx, 1, PathUse::Inspect),
    (libc::SYS_faccessat, 1, PathUse::Inspect),
    (libc::SYS_faccessat2, 1, PathUse::Inspect),
    (libc::SYS_readlinkat, 1, PathUse::Inspect),
    (libc::SYS_chdir, 0, PathUse::Inspect),
    (libc::SYS_execve, 0, PathUse::Execute),
    (libc::SYS_statfs, 0, PathUse::MeasureFileSystem),
    #[cfg(target_arch = "x86_64")]
    (libc::SYS_open, 0, PathUse::Open),
    #[cfg(target_arch = "x86_64")]
    (libc::SYS_stat, 0, PathUse::Inspect),
    #[cfg(target_arch = "x86_64")]
    (libc::SYS_lstat, 0, PathUse::Inspect),
    #[cfg(target_arch = "x86_64")]
    (libc::SYS_access, 0, PathUse::Inspect),
    #[cfg(target_arch = "x86_64")]
    (libc::SYS_readlink, 0, PathUse::Inspect),
];

/// Starts of the paths that libraries try in every program, and do without. They count only if the command names them.
const ROUTINE_PATHS: [&str; 28] = [
    "/dev/log",
    "/dev/ptmx",
    "/etc/default/locale",
    "/etc/gai.conf",
    "/etc/gnutls",
    "/etc/gss",
    "/etc/host.conf",
    "/etc/inputrc",
    "/etc/ld.so",
    "/etc/locale",
    "/etc/login.defs",
    "/etc/machine-id",
    "/etc/perl",
    "/etc/python",
    "/etc/resolv.conf",
    "/etc/selinux/config",
    "/etc/shadow",
    "/etc/terminfo",
    "/etc/timezone",
    "/proc/1/",
    "/proc/sys/crypto",
    "/proc/sys/kernel",
    "/proc/sys/net/core/somaxconn",
    "/proc/sys/vm",
    "/run/systemd",
    "/sys/devices/system",
    "/sys/fs",
    "/sys/kernel/mm",
];

const MAX_SHOWN_PATH_BYTES: usize = 200;

const MOUNTS: &str = "the mounts of the node";

/// Watch on the lookups of one program.
pub(super) struct LookupWatch {
    root: PathBuf,
    node: OwnedFd,
    /// Directory in `/proc` of a process that has the node's mounts. `None` for another root than `/`.
    outside_process: Option<OwnedFd>,
    sees_whole_node: bool,
    named: Vec<PathBuf>,
    found: Mutex<Option<BlindSpot>>,
}

impl LookupWatch {
    /// Call it outside the copy. `named` has the paths in the program's command.
    pub(super) fn new(root: &Path, named: &[PathBuf], sees_whole_node: bool) -> io::Result<Self> {
        Ok(Self {
            root: root.to_owned(),
            node: open_path(root)?,
            outside_process: (root == "/").then(|| open_path("/proc/self")).transpose()?,
            sees_whole_node,
            named: named.to_vec(),
            found: Mutex::default(),
        })
    }

    /// Returns the first decisive difference that the program has met, or else the first of the others.
    pub(super) fn take(&self) -> Option<BlindSpot> {
        self.found.lock().unwrap_or_else(PoisonError::into_inner).take()
    }

    /// Looks at one of [`PATH_CALLS`]. Returns a file if the call must open that file instead.
    pub(super) fn inspect_path(&self, call: &seccomp_notif) -> Option<File> {
        let &(_, index, usage) =
            PATH_CALLS.iter().find(|(number, ..)| *number == c_long::from(call.data.nr))?;
        let path = absolute_path(call, index)?;

        let reads =
            usage == PathUse::Open && call.data.args[index + 1] as c_int & libc::O_PATH == 0;
        let is_named = self.is_named(&path);
        if reads && let Some(table) = mount_table(&path) {
            return self.mounts_of_node(table, is_named);
        }
        if is_routine(&path) && !is_named {
            return None;
        }

        let shown = || truncate(escape_bytes(path.as_os_str().as_bytes()), MAX_SHOWN_PATH_BYTES);
        if let Some(real) = self.hidden_object(&path, reads) {
            if is_named || !is_routine(&real) {
                let is_device = real.starts_with("/dev");
                let kind = match () {
                    () if is_device => "a device",
                    () if real.starts_with("/proc") => "the processes of the node",
                    () => "a hidden file",
                };
                self.note(kind, format!("`{}`", shown()), is_named || is_device);
            }
        } else if usage == PathUse::Execute && gives_rights(&path, call.pid) {
            self.note(
                "what a set-ID program reads",
                format!("what `{}` reads with its set-ID bit", shown()),
                is_named,
            );
        } else if usage == PathUse::MeasureFileSystem
            && (self.sees_whole_node || is_named)
            && is_under_overlay(&path)
        {
            self.note(
                "the size of a file system",
                format!("the type and size of the file system at `{}`", shown()),
                true,
            );
        }

        None
    }

    /// Looks at a call that tests or takes a lock. The file in the copy lacks the locks of the node.
    pub(super) fn inspect_lock(&self, call: &seccomp_notif) -> Option<()> {
        let descriptor = call.data.args[0] as c_int;
        let path = fs::read_link(format!("/proc/{}/fd/{descriptor}", call.pid)).ok()?;
        let inode = self.open_on_node(&path, OFlags::PATH)?.metadata().ok()?.ino();
        let locks =
            io::read_to_string(self.open_on_node("/proc/locks".as_ref(), OFlags::RDONLY)?).ok()?;

        let request = LockRequest::of(call).unwrap_or(LockRequest::Exclusive);
        let own_device = device_of_descriptor(call.pid, descriptor);
        let is_in_the_way = |line| request.meets_hidden_lock(line, inode, own_device.as_deref());
        if locks.lines().any(is_in_the_way) && (self.sees_whole_node || self.is_named(&path)) {
            let shown = truncate(escape_bytes(path.as_os_str().as_bytes()), MAX_SHOWN_PATH_BYTES);
            self.note("a lock", format!("the lock on `{shown}`"), true);
        }
        Some(())
    }

    fn is_named(&self, path: &Path) -> bool {
        let forms = [path.to_owned(), path.join("*"), path.with_file_name("*")];
        forms.iter().any(|form| self.named.contains(form))
    }

    fn note(&self, kind: &str, what: String, is_decisive: bool) {
        let is_decisive = is_decisive || self.sees_whole_node;
        let mut found = self.found.lock().unwrap_or_else(PoisonError::into_inner);
        if found.as_ref().is_none_or(|earlier| is_decisive && !earlier.is_decisive) {
            *found = Some(BlindSpot { what, kind: kind.to_owned(), is_decisive });
        }
    }

    /// Returns a copy of the node's table of mounts. In the program's own table, each mount is an overlay.
    fn mounts_of_node(&self, table: &str, is_named: bool) -> Option<File> {
        if !self.sees_whole_node {
            if is_named {
                self.note(MOUNTS, MOUNTS.to_owned(), true);
            }
            return None;
        }
        let table = openat(self.outside_process.as_ref()?, table, OFlags::CLOEXEC, Mode::empty());
        let mut bytes = Vec::new();
        let read = table
            .map_err(io::Error::from)
            .and_then(|table| io::copy(&mut File::from(table), &mut bytes));
        let copy = read.and_then(|_| in_memory_file(&bytes));
        copy.inspect_err(|_| self.note(MOUNTS, MOUNTS.to_owned(), true)).ok()
    }

    fn open_on_node(&self, path: &Path, flags: OFlags) -> Option<File> {
        let resolve = ResolveFlags::IN_ROOT | ResolveFlags::NO_MAGICLINKS;
        let open = || openat2(&self.node, path, flags | OFlags::CLOEXEC, Mode::empty(), resolve);
        // A mount or a rename anywhere on the node interrupts a path with `..`, such as a link in `/dev/disk`.
        let mut tries = std::iter::repeat_with(open).take(1_000);
        tries.find(|opened| !matches!(opened, Err(rustix::io::Errno::AGAIN)))?.ok().map(File::from)
    }

    /// Returns the path without links of the node's object at `path`, if the copy does not show that object.
    fn hidden_object(&self, path: &Path, reads: bool) -> Option<PathBuf> {
        let object = self.open_on_node(path, OFlags::PATH)?;
        let real = Path::new("/")
            .join(fs::read_link(path_of(&object)).ok()?.strip_prefix(&self.root).ok()?);

        if let Some(entry) =
            path.strip_prefix("/proc").ok().and_then(|rest| rest.iter().next()?.to_str())
        {
            if let Ok(id) = entry.parse::<c_int>() {
                return (id == 1 || last_own_process().is_none_or(|last| id > last))
                    .then_some(real);
            } else if matches!(entry, "locks" | "sysvipc") {
                return Some(real);
            }
        }

        let kind = object.metadata().ok()?.file_type();
        // The sandbox has made `/dev`, the covers of hidden directories, and the parents of granted paths. Elsewhere,
        // the program itself has caused a difference.
        let own_device = fs::metadata("/dev").ok().map(|devices| devices.dev());
        let lies_in_own_directory = |path: &Path| {
            let nearest = path.ancestors().find_map(|directory| fs::metadata(directory).ok());
            own_device.is_none() || nearest.map(|nearest| nearest.dev()) == own_device
        };

        let is_hidden = match fs::metadata(path) {
            Err(_) => lies_in_own_directory(path) || lies_in_own_directory(&real),
            // `/dev/null` covers a hidden file.
            Ok(shown) if shown.file_type().is_char_device() && !kind.is_char_device() => true,
            Ok(shown) if reads && kind.is_dir() && Some(shown.dev()) == own_device => {
                let is_missing =
                    |name: &Vec<u8>| path.join(OsStr::from_bytes(name)).symlink_metadata().is_err();
                entries(&object, "*").iter().any(is_missing)
            }
            Ok(_) => reads && kind.is_block_device(),
        };
        is_hidden.then_some(real)
    }
}

/// What a call of `flock` or `fcntl` asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LockRequest {
    Shared,
    Exclusive,
    Release,
}

impl LockRequest {
    fn of(call: &seccomp_notif) -> Option<Self> {
        let kind = if c_long::from(call.data.nr) == libc::SYS_flock {
            match call.data.args[1] as c_int & !libc::LOCK_NB {
                libc::LOCK_SH => libc::F_RDLCK,
                libc::LOCK_UN => libc::F_UNLCK,
                _ => libc::F_WRLCK,
            }
        } else {
            // `l_type` is the first field of `struct flock`.
            let mut bytes = [0; 2];
            let memory = File::open(format!("/proc/{}/mem", call.pid)).ok()?;
            memory.read_exact_at(&mut bytes, call.data.args[2]).ok()?;
            i16::from_ne_bytes(bytes).into()
        };

        Some(match kind {
            libc::F_RDLCK => Self::Shared,
            libc::F_UNLCK => Self::Release,
            _ => Self::Exclusive,
        })
    }

    /// Returns true if this line of `/proc/locks` is a lock on `inode` that would be in the way on the node.
    ///
    /// A file has the same inode in the copy, but another device. The program meets the locks on `own_device` by itself.
    fn meets_hidden_lock(self, line: &str, inode: u64, own_device: Option<&str>) -> bool {
        let suffix = format!(":{inode}");
        let Some(device) = line.split(' ').find_map(|word| word.strip_suffix(&suffix)) else {
            return false;
        };
        let conflicts = match self {
            Self::Shared => !line.contains(" READ "),
            Self::Exclusive => true,
            Self::Release => false,
        };
        conflicts && Some(device) != own_device
    }
}

/// Returns the device of an open file, as `/proc/locks` writes it. `stat` gives another one on an overlay.
fn device_of_descriptor(process: u32, descriptor: c_int) -> Option<String> {
    let details = fs::read_to_string(format!("/proc/{process}/fdinfo/{descriptor}")).ok()?;
    let mount = details.lines().find_map(|line| line.strip_prefix("mnt_id:"))?.trim();

    let mounts = fs::read_to_string(format!("/proc/{process}/mountinfo")).ok()?;
    let fields = mounts.lines().find_map(|line| line.strip_prefix(mount)?.strip_prefix(' '))?;
    let (major, minor) = fields.split(' ').nth(1)?.split_once(':')?;
    Some(format!("{:02x}:{:02x}", major.parse::<u32>().ok()?, minor.parse::<u32>().ok()?))
}

fn is_routine(path: &Path) -> bool {
    let bytes = path.as_os_str().as_bytes();
    matches!(bytes, b"/" | b"/dev/tty" | b"/proc/1")
        || ROUTINE_PATHS.iter().any(|start| bytes.starts_with(start.as_bytes()))
}

/// Returns the name in `/proc/PID` of the table of mounts at `path`.
fn mount_table(path: &Path) -> Option<&'static str> {
    let is_table = |name: &&str| path.starts_with("/proc") && path.ends_with(name);
    if path == "/etc/mtab" {
        Some("mounts")
    } else {
        ["mounts", "mountinfo"].into_iter().find(is_table)
    }
}

fn is_under_overlay(path: &Path) -> bool {
    path.exists() && !path.starts_with("/proc") && !path.starts_with("/sys")
}

/// Returns true if the program at `path` would give the process rights that it lacks. The sandbox ignores set-ID bits.
fn gives_rights(path: &Path, process: u32) -> bool {
    fs::metadata(path).is_ok_and(|program| program.mode() & 0o6000 != 0)
        && fs::metadata(format!("/proc/{process}")).is_ok_and(|process| process.uid() != 0)
}

/// Reads the path in the argument with this index. `None` for an empty or invalid path.
fn absolute_path(call: &seccomp_notif, index: usize) -> Option<PathBuf> {
    let mut bytes = [0; libc::PATH_MAX as usize];
    let memory = File::open(format!("/proc/{}/mem", call.pid)).ok()?;
    memory.read_at(&mut bytes, call.data.args[index]).ok()?;
    let path = &bytes[..memchr::memchr(0, &bytes)?];
    let directory = match (path.first()?, index, call.data.args[0] as c_int) {
        (b'/', ..) => PathBuf::new(),
        (_, 1, descriptor @ 0..) => {
            fs::read_link(format!("/proc/{}/fd/{descriptor}", call.pid)).ok()?
        }
        _ => fs::read_link(format!("/proc/{}/cwd", call.pid)).ok()?,
    };
    Some(directory.join(OsStr::from_bytes(path)).components().collect())
}

#[cfg(test)]
mod tests {
    use super::LockRequest::{Exclusive, Release, Shared};

    #[test]
    fn only_conflicting_lock_of_node_is_in_the_way() {
        for (request, held, expected) in [
            (Shared, "WRITE 7 fe:00:12", true),
            (Exclusive, "READ 7 fe:00:12", true),
            (Shared, "READ 7 fe:00:12", false),
            (Release, "WRITE 7 fe:00:12", false),
            (Exclusive, "WRITE 7 00:2a:12", false),
            (Exclusive, "WRITE 7 fe:00:112", false),
        ] {
            let line = format!("1: POSIX  ADVISORY  {held} 0 EOF");
            assert_eq!(request.meets_hidden_lock(&line, 12, Some("00:2a")), expected, "{held}");
        }
    }
}
