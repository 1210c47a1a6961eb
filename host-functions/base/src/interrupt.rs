//! Ends a run early, as its operator requests.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Write as _};
use std::os::fd::BorrowedFd;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Requests to end a run. After the first, no further resource starts. After the second, the
/// commands of the resources in progress are ended too. Package managers always finish.
#[derive(Debug, Default)]
pub struct Interrupt {
    requests: AtomicU32,
    /// Input pipes of the helpers that run commands.
    helpers: Mutex<BTreeMap<u32, File>>,
}

/// Entry for a running command. Dropping it removes the entry.
#[derive(Debug)]
pub(crate) struct RunningCommand<'i> {
    interrupt: &'i Interrupt,
    helper: u32,
}

impl Interrupt {
    /// Requests the end of the run.
    pub fn request(&self) {
        if self.requests.fetch_add(1, Ordering::SeqCst) > 0 {
            // A helper that has just exited needs no message.
            self.helpers().values_mut().for_each(|helper| drop(helper.write_all(b"\n")));
        }
    }

    /// Returns true if no further resource may start.
    pub fn is_requested(&self) -> bool {
        self.requests.load(Ordering::SeqCst) > 0
    }

    /// Returns true if the resources in progress must end, too.
    pub fn is_urgent(&self) -> bool {
        self.requests.load(Ordering::SeqCst) > 1
    }

    /// Adds a command that the process `helper` runs. A byte on `input` ends the command.
    pub(crate) fn add(&self, helper: u32, input: BorrowedFd<'_>) -> io::Result<RunningCommand<'_>> {
        let mut helpers = self.helpers();
        if self.is_urgent() {
            return Err(io::Error::new(io::ErrorKind::Interrupted, "the run is ending"));
        }
        helpers.insert(helper, File::from(input.try_clone_to_owned()?));
        Ok(RunningCommand { interrupt: self, helper })
    }

    fn helpers(&self) -> MutexGuard<'_, BTreeMap<u32, File>> {
        self.helpers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for RunningCommand<'_> {
    fn drop(&mut self) {
        self.interrupt.helpers().remove(&self.helper);
    }
}
