//! Limits how many resources of a run are processed at the same time.

use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};

/// Semaphore for resources in progress. A resource that waits for a package transaction lends its
/// permit, so that all packages can join one transaction.
#[derive(Debug, Default)]
pub struct WorkerPermits {
    /// Number of free permits. Negative while more resources have returned than permits were free.
    free: Mutex<isize>,
    freed: Condvar,
}

/// Permit that is held until the value is dropped.
#[derive(Debug)]
pub struct WorkerPermit<'p>(&'p WorkerPermits);

/// Permit that others can use until the value is dropped.
#[derive(Debug)]
pub(crate) struct LentPermit<'p>(&'p WorkerPermits);

impl WorkerPermits {
    /// Adds permits.
    pub fn add(&self, count: usize) {
        *self.free() += isize::try_from(count).unwrap_or(isize::MAX);
        self.freed.notify_all();
    }

    /// Waits for a free permit and takes it.
    pub fn take(&self) -> WorkerPermit<'_> {
        let is_full = |free: &mut isize| *free <= 0;
        *self.freed.wait_while(self.free(), is_full).unwrap_or_else(PoisonError::into_inner) -= 1;
        WorkerPermit(self)
    }

    /// Frees the caller's permit while it waits. Taking it back does not wait, so there can briefly
    /// be more resources in progress.
    pub(crate) fn lend(&self) -> LentPermit<'_> {
        self.release();
        LentPermit(self)
    }

    fn release(&self) {
        *self.free() += 1;
        self.freed.notify_one();
    }

    fn free(&self) -> MutexGuard<'_, isize> {
        self.free.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for WorkerPermit<'_> {
    fn drop(&mut self) {
        self.0.release();
    }
}

impl Drop for LentPermit<'_> {
    fn drop(&mut self) {
        *self.0.free() -= 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lent_permit_serves_another() {
        let permits = WorkerPermits::default();
        permits.add(1);
        let first = permits.take();
        let lent = permits.lend();
        let second = permits.take();
        drop(lent);
        assert_eq!(*permits.free(), -1);
        drop((first, second));
        assert_eq!(*permits.free(), 1);
    }
}
