//! Detects that a program has touched one of some files of its copy, or has listed its processes.

use std::cell::Cell;
use std::mem::MaybeUninit;
use std::os::fd::{BorrowedFd, OwnedFd};
use std::path::{Path, PathBuf};

use nix::sys::fanotify::{EventFFlags, Fanotify, FanotifyEvent, InitFlags, MarkFlags, MaskFlags};
use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};
use rustix::io::Errno;

use super::super::spec::HelperError;
use crate::files::labels::Label;
use crate::tree::identity::FileIdentity;

/// Queue of inotify events. The helper creates it, its child in the copy adds the files, and the
/// helper reads it once all processes of the program have ended.
pub(in super::super) struct FileWatch(OwnedFd);

impl FileWatch {
    pub(in super::super) fn new() -> Result<Self, HelperError> {
        let queue = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK);
        queue
            .map(Self)
            .map_err(|errno| HelperError::other("watching the files that hold secrets", errno))
    }

    /// Watches the file at `path`. Ignores a missing one.
    pub(super) fn add(&self, path: &Path) -> Result<(), Errno> {
        match inotify::add_watch(
            &self.0,
            path,
            WatchFlags::OPEN | WatchFlags::ATTRIB | WatchFlags::MOVE_SELF,
        ) {
            Ok(_) | Err(Errno::NOENT | Errno::NOTDIR | Errno::LOOP) => Ok(()),
            Err(errno) => Err(errno),
        }
    }

    /// Returns true if a file was touched, or if the queue cannot be read.
    pub(in super::super) fn has_events(&self) -> bool {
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
pub(in super::super) struct OpenWatch<'a> {
    queue: Fanotify,
    known_secret_files: &'a [PathBuf],
    is_complete: Cell<bool>,
}

impl<'a> OpenWatch<'a> {
    /// Returns `None` without the capabilities of the machine's own root.
    pub(in super::super) fn new(known_secret_files: &'a [PathBuf]) -> Option<Self> {
        let flags =
            InitFlags::FAN_CLOEXEC | InitFlags::FAN_NONBLOCK | InitFlags::FAN_UNLIMITED_QUEUE;
        let queue = Fanotify::init(
            flags,
            EventFFlags::O_RDONLY | EventFFlags::O_NONBLOCK | EventFFlags::O_LARGEFILE,
        )
        .ok()?;
        Some(Self { queue, known_secret_files, is_complete: Cell::new(true) })
    }

    /// Watches the mount at `path`. Ignores one that another mount hides.
    pub(super) fn add_mount(&self, path: &Path) {
        let flags = MarkFlags::FAN_MARK_ADD | MarkFlags::FAN_MARK_MOUNT;
        match self.queue.mark(flags, MaskFlags::FAN_OPEN, rustix::fs::CWD, Some(path)) {
            Ok(()) | Err(nix::Error::ENOENT | nix::Error::ENOTDIR) => {}
            Err(_) => self.is_complete.set(false),
        }
    }

    /// Kills what the program has left, and returns true if a moved secret was opened. `None` if
    /// events are missing. Only the first process of the program's namespace may call it.
    pub(in super::super) fn finish(&self) -> Option<bool> {
        let _ = nix::sys::signal::kill(nix::unistd::Pid::from_raw(-1), nix::sys::signal::SIGKILL);
        let known = self.known_secret_files.iter().filter_map(|path| rustix::fs::stat(path).ok());
        let known: Vec<FileIdentity> = known.map(|stat| FileIdentity::of(&stat)).collect();
        let is_moved = |file: BorrowedFd<'_>| {
            Label::Secret.is_on(file)
                && !FileIdentity::of_fd(file).is_ok_and(|found| known.contains(&found))
        };
        loop {
            match self.queue.read_events() {
                Ok(events) if events.iter().filter_map(FanotifyEvent::fd).any(is_moved) => {
                    return Some(true);
                }
                Ok(_) => {}
                Err(nix::Error::EAGAIN) => return self.is_complete.get().then_some(false),
                Err(_) => return None,
            }
        }
    }
}

/// Watch on `/proc` in the copy. A program that lists it looks for processes, and misses those of
/// the node.
pub(in super::super) struct ProcessListWatch(OwnedFd);

impl ProcessListWatch {
    pub(in super::super) const PATH: &str = "/proc";

    pub(in super::super) fn new() -> Option<Self> {
        let queue = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK).ok()?;
        inotify::add_watch(&queue, Self::PATH, WatchFlags::ACCESS).ok().map(|_| Self(queue))
    }

    pub(in super::super) fn was_listed(&self) -> bool {
        let mut buffer = [MaybeUninit::uninit(); 4096];
        let mut events = inotify::Reader::new(&self.0, &mut buffer);
        // Events with a name are about files such as `/proc/meminfo`.
        std::iter::from_fn(|| Some(events.next().ok()?.file_name().is_none()))
            .any(|is_directory| is_directory)
    }
}
