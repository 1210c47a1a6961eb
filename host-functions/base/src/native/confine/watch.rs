//! Detects that a program has touched one of some files of its copy, or has listed its processes.

use std::ffi::OsStr;
use std::mem::MaybeUninit;
use std::os::fd::{AsFd as _, BorrowedFd, OwnedFd};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use host_access::PathPattern;
use nix::sys::fanotify::{
    EventFFlags, Fanotify, FanotifyEvent, FanotifyResponse, InitFlags, MarkFlags, MaskFlags,
    Response,
};
use runtime_machine::mount_table;
use runtime_machine::mounts::path_of;
use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};
use rustix::fs::{AtFlags, CWD, Mode, ResolveFlags, Statx, StatxAttributes, StatxFlags, openat2};
use rustix::io::Errno;

use super::super::spec::HelperError;
use super::super::view::PrivateCopy;
use super::Confining as _;
use super::copy::{KERNEL_TYPES, PATH_ONLY, mount_list};
use crate::files::labels::Label;
use crate::tree::identity::FileIdentity;

/// Queue of inotify events. The helper creates it, its child in the copy adds the files, and the
/// helper reads it once all processes of the program have ended.
pub(super) struct FileWatch(OwnedFd);

impl FileWatch {
    pub(super) fn new() -> Result<Self, HelperError> {
        let queue = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK);
        queue
            .map(Self)
            .map_err(|errno| HelperError::other("watching the files that hold secrets", errno))
    }

    pub(super) fn add(&self, file: &OwnedFd) -> Result<(), Errno> {
        let events = WatchFlags::OPEN | WatchFlags::ATTRIB | WatchFlags::MOVE_SELF;
        inotify::add_watch(&self.0, path_of(file), events).map(drop)
    }

    /// Returns true if a file was touched, or if the queue cannot be read.
    pub(super) fn has_events(&self) -> bool {
        let mut buffer = [MaybeUninit::uninit(); 4096];
        let mut events = inotify::Reader::new(&self.0, &mut buffer);
        loop {
            match events.next() {
                // The copy has ended.
                Ok(event) if event.events().intersects(ReadFlags::UNMOUNT | ReadFlags::IGNORED) => {
                }
                Err(Errno::AGAIN) => return false,
                Ok(_) | Err(_) => return true,
            }
        }
    }
}

/// Queue of all files that the program opens. Their labels show a secret that somebody has moved.
pub(super) struct OpenWatch<'a> {
    queue: Arc<Fanotify>,
    /// `None` if the program may read secrets.
    known_secret_files: Option<&'a [PathBuf]>,
    denied: &'a [String],
    public_mounts: Vec<u64>,
    /// True if each opening waits for [`answer`](Self::answer).
    denies: bool,
    /// True if all mounts are watched.
    is_complete: bool,
    has_denied: Arc<AtomicBool>,
}

/// Follows no link, because a module can plan one at a known path.
fn identities(paths: &[PathBuf]) -> Vec<FileIdentity> {
    let open = |path| openat2(CWD, path, PATH_ONLY, Mode::empty(), ResolveFlags::NO_SYMLINKS);
    paths.iter().flat_map(open).flat_map(|file| FileIdentity::of_fd(file.as_fd())).collect()
}

fn is_moved(file: BorrowedFd<'_>, known: &[FileIdentity]) -> bool {
    Label::Secret.is_on(file)
        && !FileIdentity::of_fd(file).is_ok_and(|found| known.contains(&found))
}

/// Returns true if the policy denies the file. One that existed at the start has an empty file mounted in its place.
fn is_denied(file: BorrowedFd<'_>, patterns: &[PathPattern]) -> bool {
    if patterns.is_empty() {
        return false;
    }
    let Ok(path) = rustix::fs::readlink(path_of(&file), Vec::new()) else { return true };
    let path = path.as_bytes().strip_suffix(b" (deleted)").unwrap_or(path.as_bytes());

    let is_mounted = || {
        rustix::fs::statx(file, "", AtFlags::EMPTY_PATH, StatxFlags::empty())
            .is_ok_and(|found| found.stx_attributes.contains(StatxAttributes::MOUNT_ROOT))
    };
    patterns.iter().any(|pattern| pattern.matches(path)) && !is_mounted()
}

/// Returns true if the file lies on one of the `public_mounts`, and not every user may read it. One that existed at the
/// start is hidden already.
fn is_private(file: BorrowedFd<'_>, public_mounts: &[u64]) -> bool {
    let describe = |object: BorrowedFd<'_>| {
        rustix::fs::statx(object, "", AtFlags::EMPTY_PATH, StatxFlags::MODE | StatxFlags::MNT_ID)
    };
    let Ok(own) = describe(file) else { return true };
    if !public_mounts.contains(&own.stx_mnt_id) {
        return false;
    }
    let is_mount_root = |found: &Statx| found.stx_attributes.contains(StatxAttributes::MOUNT_ROOT);
    if own.stx_mode & 0o004 == 0 || is_mount_root(&own) {
        return own.stx_mode & 0o004 == 0;
    }

    let Ok(path) = rustix::fs::readlink(path_of(&file), Vec::new()) else { return true };
    for directory in Path::new(OsStr::from_bytes(path.as_bytes())).ancestors().skip(1) {
        let opened = openat2(CWD, directory, PATH_ONLY, Mode::empty(), ResolveFlags::NO_SYMLINKS);
        match opened.and_then(|directory| describe(directory.as_fd())) {
            // On another mount, the program has moved a directory above it, and put its own in that place.
            Ok(found) if found.stx_mnt_id != own.stx_mnt_id || found.stx_mode & 0o005 != 0o005 => {
                return true;
            }
            Ok(found) if is_mount_root(&found) => return false,
            Ok(_) => {}
            Err(_) => return true,
        }
    }
    true
}

impl<'a> OpenWatch<'a> {
    /// Creates the queue for [`start`](Self::start). Returns `None` if the view asks for no watch, and without the
    /// capabilities of the machine's own root.
    pub(super) fn queue(view: &PrivateCopy) -> Option<Arc<Fanotify>> {
        if view.known_secret_files.is_none() && view.visible.is_none() {
            return None;
        }
        let mode = if view.visible.is_some() {
            InitFlags::FAN_CLASS_CONTENT
        } else {
            InitFlags::FAN_NONBLOCK
        };
        let queue = Fanotify::init(
            InitFlags::FAN_CLOEXEC | InitFlags::FAN_UNLIMITED_QUEUE | mode,
            EventFFlags::O_RDONLY | EventFFlags::O_NONBLOCK | EventFFlags::O_LARGEFILE,
        );
        queue.ok().map(Arc::new)
    }

    /// Watches the mounts of the copy that this process is in. It must open no file on them before it calls
    /// [`answer`](Self::answer).
    pub(super) fn start(
        view: &'a PrivateCopy,
        queue: Option<&Arc<Fanotify>>,
        public_mounts: Vec<u64>,
    ) -> Result<Option<Self>, HelperError> {
        let watch = queue.and_then(|queue| Self::new(view, Arc::clone(queue), public_mounts));
        if view.requires_open_watch && !watch.as_ref().is_some_and(|watch| watch.is_complete) {
            let doing = "watching for a moved secret, a new file in `deny`, or a new private file (a module that you trust like root needs no such watch: `files { code = true }`)";
            return Err(Errno::NOTSUP).confining(doing);
        }
        Ok(watch)
    }

    fn new(view: &'a PrivateCopy, queue: Arc<Fanotify>, public_mounts: Vec<u64>) -> Option<Self> {
        let denies = view.visible.is_some();
        let event = if denies { MaskFlags::FAN_OPEN_PERM } else { MaskFlags::FAN_OPEN };
        let mut is_complete = true;
        for mount in mount_table::topmost(&mount_list().ok()?) {
            if !KERNEL_TYPES.contains(&mount.kind.as_str()) {
                let flags = MarkFlags::FAN_MARK_ADD | MarkFlags::FAN_MARK_MOUNT;
                let marked = queue.mark(flags, event, CWD, Some(&mount.point));
                // With these errors, another mount hides it.
                is_complete &=
                    matches!(marked, Ok(()) | Err(nix::Error::ENOENT | nix::Error::ENOTDIR));
            }
        }
        Some(Self {
            queue,
            known_secret_files: view.known_secret_files.as_deref(),
            denied: &view.denied,
            public_mounts,
            denies,
            is_complete,
            has_denied: Arc::default(),
        })
    }

    /// Allows or denies each opening on a new thread, if the view asks for that.
    pub(super) fn answer(&self) {
        if !self.denies {
            return;
        }

        let queue = Arc::clone(&self.queue);
        let known = self.known_secret_files.map(identities);
        let public_mounts = self.public_mounts.clone();
        let denied: Vec<PathPattern> = self.denied.iter().flat_map(|text| text.parse()).collect();
        let has_denied = Arc::clone(&self.has_denied);
        std::thread::spawn(move || {
            loop {
                // The kernel denies an opening whose event it cannot deliver.
                let events = queue.read_events().unwrap_or_default();
                for file in events.iter().filter_map(FanotifyEvent::fd) {
                    let is_secret = known.as_ref().is_some_and(|known| is_moved(file, known));
                    has_denied.fetch_or(is_secret, Ordering::SeqCst);
                    let denies =
                        is_secret || is_denied(file, &denied) || is_private(file, &public_mounts);
                    let response = if denies { Response::FAN_DENY } else { Response::FAN_ALLOW };
                    let _ = queue.write_response(FanotifyResponse::new(file, response));
                }
            }
        });
    }

    /// Kills what the program has left, and returns true if a moved secret was opened. `None` if
    /// events are missing. Only the first process of the program's namespace may call it.
    pub(super) fn finish(&self) -> Option<bool> {
        let _ = nix::sys::signal::kill(nix::unistd::Pid::from_raw(-1), nix::sys::signal::SIGKILL);
        self.known_secret_files?;
        if self.denies {
            let has_denied = self.has_denied.load(Ordering::SeqCst);
            return (has_denied || self.is_complete).then_some(has_denied);
        }

        // A known file counts too: under another name, it has another inode in the overlay.
        loop {
            match self.queue.read_events() {
                Ok(events)
                    if events
                        .iter()
                        .filter_map(FanotifyEvent::fd)
                        .any(|file| Label::Secret.is_on(file)) =>
                {
                    return Some(true);
                }
                Ok(_) => {}
                Err(nix::Error::EAGAIN) => return self.is_complete.then_some(false),
                Err(_) => return None,
            }
        }
    }
}

/// Watch on `/proc` in the copy. A program that lists it looks for processes, and misses those of
/// the node.
pub(super) struct ProcessListWatch(OwnedFd);

impl ProcessListWatch {
    pub(super) fn new() -> Option<Self> {
        let queue = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK).ok()?;
        inotify::add_watch(&queue, "/proc", WatchFlags::ACCESS).ok().map(|_| Self(queue))
    }

    pub(super) fn was_listed(&self) -> bool {
        let mut buffer = [MaybeUninit::uninit(); 4096];
        let mut events = inotify::Reader::new(&self.0, &mut buffer);
        // Events with a name are about files such as `/proc/meminfo`.
        std::iter::from_fn(|| Some(events.next().ok()?.file_name().is_none()))
            .any(|is_directory| is_directory)
    }
}
