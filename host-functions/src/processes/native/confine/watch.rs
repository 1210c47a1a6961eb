//! Detects that a program has touched one of some files of its copy, or has listed its processes.

use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;
use std::path::Path;

use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};
use rustix::io::Errno;

use super::super::order::Failure;

/// Queue of inotify events. The helper creates it, its child in the copy adds the files, and the helper reads it once
/// all processes of the program have ended.
pub(in super::super) struct FileWatch(OwnedFd);

impl FileWatch {
    pub(in super::super) fn new() -> Result<Self, Failure> {
        let queue = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK);
        queue.map(Self).map_err(|errno| Failure::other("watching the files that hold secrets", errno))
    }

    /// Watches the file at `path`. Ignores a missing one.
    pub(super) fn add(&self, path: &Path) -> Result<(), Errno> {
        match inotify::add_watch(&self.0, path, WatchFlags::OPEN | WatchFlags::ATTRIB | WatchFlags::MOVE_SELF) {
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
                Ok(event) if event.events().intersects(ReadFlags::UNMOUNT | ReadFlags::IGNORED) => {}
                Err(Errno::AGAIN) => return false,
                Ok(_) | Err(_) => return true,
            }
        }
    }
}

/// Watch on `/proc` in the copy. A program that lists it looks for processes, and misses those of the node.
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
        std::iter::from_fn(|| Some(events.next().ok()?.file_name().is_none())).any(|is_directory| is_directory)
    }
}
