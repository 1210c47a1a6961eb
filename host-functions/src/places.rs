//! Limits how many resources of a run are processed at the same time.

use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};

/// Places for resources in progress. A resource that waits for a package transaction lends its
/// place, so that all packages can join one transaction.
#[derive(Debug, Default)]
pub struct WorkerPermits {
    /// Number of free places. Negative while more resources have returned than places were free.
    free: Mutex<isize>,
    freed: Condvar,
}

/// A place that is occupied until the value is dropped.
#[derive(Debug)]
pub struct WorkerPermit<'p>(&'p WorkerPermits);

/// A place that others can use until the value is dropped.
#[derive(Debug)]
pub(crate) struct Lent<'p>(&'p WorkerPermits);

impl WorkerPermits {
    /// Adds places.
    pub fn add(&self, count: usize) {
        *self.free() += isize::try_from(count).unwrap_or(isize::MAX);
        self.freed.notify_all();
    }

    /// Waits for a free place and occupies it.
    pub fn take(&self) -> WorkerPermit<'_> {
        let is_full = |free: &mut isize| *free <= 0;
        *self.freed.wait_while(self.free(), is_full).unwrap_or_else(PoisonError::into_inner) -= 1;
        WorkerPermit(self)
    }

    /// Frees the caller's place while it waits. Taking it back does not wait, so there can briefly
    /// be more resources in progress.
    pub(crate) fn lend(&self) -> Lent<'_> {
        self.give();
        Lent(self)
    }

    fn give(&self) {
        *self.free() += 1;
        self.freed.notify_one();
    }

    fn free(&self) -> MutexGuard<'_, isize> {
        self.free.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for WorkerPermit<'_> {
    fn drop(&mut self) {
        self.0.give();
    }
}

impl Drop for Lent<'_> {
    fn drop(&mut self) {
        *self.0.free() -= 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lent_place_serves_another() {
        let places = WorkerPermits::default();
        places.add(1);
        let first = places.take();
        let lent = places.lend();
        let second = places.take();
        drop(lent);
        assert_eq!(*places.free(), -1);
        drop((first, second));
        assert_eq!(*places.free(), 1);
    }
}
