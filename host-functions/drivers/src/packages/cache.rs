//! Cache of the node's packages for one run.
//!
//! The cache has one table for each manager. Code that may have changed packages calls
//! [`PackageCache::invalidate`]. The result of a read that was running at that moment is not
//! cached. Verification of a change never uses cached data, but updates the cache
//! ([`PackageCache::read_uncached`]).

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, TryLockError};
use std::time::{Duration, Instant, SystemTime};

use host_access::Domain;
use host_base::error::HostCallError;

use super::batch::{BatchTicket, TicketQueue};
use super::declared::DeclaredPackageChanges;
use super::table::PackageTable;
use super::tools::Tools;
use super::{Changed, PackageManager, PackageName, PackageOffer};

/// Interval between attempts to take a lock within this process.
const LOCK_RETRY_INTERVAL: Duration = Duration::from_millis(5);

/// Directories with the managers' settings, and with databases that other tools may write to.
const MANAGER_DIRECTORIES: [&[u8]; 15] = [
    b"/etc/apt",
    b"/etc/dnf",
    b"/etc/yum",
    b"/etc/zypp",
    b"/etc/pacman",
    b"/etc/apk",
    b"/var/lib/dpkg",
    b"/var/lib/apt",
    b"/var/lib/rpm",
    b"/usr/lib/sysimage",
    b"/var/lib/pacman",
    b"/lib/apk",
    b"/usr/lib/apk",
    b"/var/cache/dnf",
    b"/var/cache/zypp",
];

/// Cached package data of one node.
#[derive(Debug, Default)]
pub struct PackageCache {
    /// Counter of events that may have changed packages. Data of an earlier generation is invalid.
    generation: AtomicU64,
    known: Mutex<BTreeMap<PackageManager, CachedPackages>>,
    /// Names of packages that resources of this run may touch. A query for one candidate also
    /// looks up all of these.
    announced: Mutex<BTreeSet<String>>,
    /// Start time of the last index fetch of this run, by manager.
    fetched: Mutex<BTreeMap<PackageManager, SystemTime>>,
    /// True if the last fetch of this run has missed a source.
    pub has_dead_source: std::sync::atomic::AtomicBool,
    declared: DeclaredPackageChanges,
    /// Lock for the one transaction that runs at a time.
    transaction: Mutex<()>,
    /// Transactions that wait for this lock.
    queue: TicketQueue,
}

/// Result of waiting for the transaction lock.
pub enum LockOutcome<'c> {
    /// The caller holds the lock and must make these transactions. Its own is the first.
    Acquired(MutexGuard<'c, ()>, Vec<Arc<BatchTicket>>),
    /// Another resource has made the transaction, which changed these packages.
    Applied(Vec<Changed>),
}

#[derive(Debug)]
struct CachedPackages {
    generation: u64,
    table: Arc<PackageTable>,
    offers: BTreeMap<PackageName, PackageOffer>,
}

/// Packages on the node, and the requested offers.
pub struct PackageReading {
    pub table: Arc<PackageTable>,
    /// Offers in the order of the subjects. Empty if they were not requested.
    pub offers: Vec<PackageOffer>,
}

impl PackageCache {
    /// Invalidates all cached data, because packages may have changed.
    pub fn invalidate(&self) {
        self.generation.fetch_add(1, Ordering::SeqCst);
    }

    /// Records the objects that resources of this run may touch, as domain and key. Only packages
    /// matter here.
    pub fn announce<'e>(&self, objects: impl IntoIterator<Item = (&'e str, &'e [u8])>) {
        let packages =
            objects.into_iter().filter(|(domain, _)| *domain == Domain::Package.as_str());
        let names =
            packages.filter_map(|(_, key)| std::str::from_utf8(key).ok()).map(str::to_owned);
        self.announced.lock().unwrap_or_else(PoisonError::into_inner).extend(names);
    }

    /// Records that this run has fetched the index of a manager. `began` is the start time of the
    /// fetch.
    pub fn note_fetched(&self, manager: PackageManager, began: SystemTime) {
        self.fetched.lock().unwrap_or_else(PoisonError::into_inner).insert(manager, began);
    }

    /// Returns when this run last started to fetch the index of a manager, or `None` if it did
    /// not.
    pub fn fetched(&self, manager: PackageManager) -> Option<SystemTime> {
        self.fetched.lock().unwrap_or_else(PoisonError::into_inner).get(&manager).copied()
    }

    /// Returns the package changes that resources of this run declare.
    pub fn declared(&self) -> &DeclaredPackageChanges {
        &self.declared
    }

    /// Invalidates all cached data if a changed file belongs to a manager. Its settings decide
    /// which version it would install.
    pub fn file_changed(&self, path: &[u8]) {
        if MANAGER_DIRECTORIES.iter().any(|directory| path.starts_with(directory)) {
            self.invalidate();
        }
    }

    /// Waits until no other transaction of this run is running.
    ///
    /// # Errors
    /// Fails at the deadline.
    pub fn begin(&self, deadline: Instant) -> Result<MutexGuard<'_, ()>, HostCallError> {
        acquire(&self.transaction, deadline)
    }

    /// Waits until all others that can join have done so and no other transaction of this run is
    /// running, or until another resource has included this one in its own.
    ///
    /// # Errors
    /// Fails at the deadline.
    pub fn begin_or_join(
        &self,
        resource: &str,
        ticket: &Arc<BatchTicket>,
    ) -> Result<LockOutcome<'_>, HostCallError> {
        let joined = Instant::now();
        // The transaction itself needs time too.
        let latest = joined + ticket.deadline.saturating_duration_since(joined) / 2;
        // The others stop waiting when this resource has joined, so its ticket must be there first.
        self.queue.join(ticket);
        self.declared.join(resource);
        loop {
            let is_early = Instant::now() < latest && self.declared.expects_more_resources();
            let turn = match self.transaction.try_lock() {
                _ if is_early => None,
                Ok(guard) => Some(guard),
                Err(TryLockError::Poisoned(poisoned)) => Some(PoisonError::into_inner(poisoned)),
                Err(TryLockError::WouldBlock) => None,
            };
            if let Some(result) = ticket.result() {
                return result.map(LockOutcome::Applied);
            }
            match turn {
                Some(guard) => {
                    return Ok(LockOutcome::Acquired(guard, self.queue.take_batch(ticket)));
                }
                // A ticket that another resource has already taken keeps waiting. The combined
                // transaction ends at the earliest deadline of all.
                None if Instant::now() >= ticket.deadline && self.queue.leave(ticket) => {
                    return Err(HostCallError::Deadline);
                }
                // Many resources may wait for a long transaction.
                None => std::thread::sleep(
                    (joined.elapsed() / 20).clamp(LOCK_RETRY_INTERVAL, 10 * LOCK_RETRY_INTERVAL),
                ),
            }
        }
    }

    /// Returns package data from the cache, and reads what is missing.
    pub fn read(
        &self,
        tools: &dyn Tools,
        manager: PackageManager,
        subjects: &[PackageName],
        with_offers: bool,
    ) -> Result<PackageReading, HostCallError> {
        let mut known = acquire(&self.known, tools.deadline())?;
        let generation = self.generation.load(Ordering::SeqCst);
        if known.get(&manager).is_none_or(|known| known.generation != generation) {
            let table = Arc::new(read_with_retry(tools, manager, || manager.driver().read(tools))?);
            known.insert(manager, CachedPackages { generation, table, offers: BTreeMap::new() });
        }
        let Some(entry) = known.get_mut(&manager) else {
            return Err(HostCallError::Other(
                "the package cache has no entry for this manager".into(),
            ));
        };
        let offers =
            if with_offers { self.offers(entry, tools, manager, subjects)? } else { Vec::new() };
        Ok(PackageReading { table: Arc::clone(&entry.table), offers })
    }

    /// Reads the current package data without using the cache, and updates the cache.
    pub fn read_uncached(
        &self,
        tools: &dyn Tools,
        manager: PackageManager,
        subjects: &[PackageName],
        with_offers: bool,
    ) -> Result<PackageReading, HostCallError> {
        let generation = self.generation.load(Ordering::SeqCst);
        let table = Arc::new(read_with_retry(tools, manager, || manager.driver().read(tools))?);
        let read_offers =
            || read_with_retry(tools, manager, || manager.driver().offers(tools, subjects));
        let offers = if with_offers { read_offers()? } else { Vec::new() };
        self.store_table(manager, generation, &table);
        Ok(PackageReading { table, offers })
    }

    /// Caches a table that was read at `generation`, unless packages may have changed since. Does
    /// nothing if another thread is using the cache.
    fn store_table(&self, manager: PackageManager, generation: u64, table: &Arc<PackageTable>) {
        let Ok(mut known) = self.known.try_lock() else { return };
        if self.generation.load(Ordering::SeqCst) != generation {
            return;
        }
        match known.get_mut(&manager) {
            Some(entry) if entry.generation == generation => entry.table = Arc::clone(table),
            _ => {
                known.insert(
                    manager,
                    CachedPackages {
                        generation,
                        table: Arc::clone(table),
                        offers: BTreeMap::new(),
                    },
                );
            }
        }
    }

    /// Returns the offers for these subjects. If some are not cached, one call also looks up all
    /// announced packages.
    fn offers(
        &self,
        known: &mut CachedPackages,
        tools: &dyn Tools,
        manager: PackageManager,
        subjects: &[PackageName],
    ) -> Result<Vec<PackageOffer>, HostCallError> {
        let missing: BTreeSet<&PackageName> =
            subjects.iter().filter(|subject| !known.offers.contains_key(subject)).collect();
        if !missing.is_empty() {
            let to_query = self.with_announced(known, manager, &missing);
            let found =
                read_with_retry(tools, manager, || manager.driver().offers(tools, &to_query))?;
            known.offers.extend(to_query.into_iter().zip(found));
        }
        Ok(subjects
            .iter()
            .map(|subject| known.offers.get(subject).cloned().unwrap_or_default())
            .collect())
    }

    /// Returns these subjects and all announced packages that are not cached, for the same
    /// architectures.
    fn with_announced(
        &self,
        known: &CachedPackages,
        manager: PackageManager,
        missing: &BTreeSet<&PackageName>,
    ) -> Vec<PackageName> {
        let announced = self.announced.lock().unwrap_or_else(PoisonError::into_inner);
        let architectures: BTreeSet<&Option<String>> =
            missing.iter().map(|subject| &subject.architecture).collect();
        // Names that are invalid for this manager were announced for another one.
        let names: Vec<&String> =
            announced.iter().filter(|name| manager.check_name(name).is_ok()).collect();
        let of = |architecture: &Option<String>| {
            let subject = |name: &&String| PackageName {
                name: (*name).clone(),
                architecture: architecture.clone(),
            };
            names.iter().map(subject).collect::<Vec<_>>()
        };
        let mut to_query: BTreeSet<PackageName> = architectures.into_iter().flat_map(of).collect();
        to_query.retain(|subject| !known.offers.contains_key(subject));
        to_query.extend(missing.iter().copied().cloned());
        to_query.into_iter().collect()
    }
}

/// Reads data of a manager. A read can fail because the manager is changing packages at the same
/// time. It is then repeated once the manager has finished.
fn read_with_retry<T>(
    tools: &dyn Tools,
    manager: PackageManager,
    read: impl Fn() -> Result<T, HostCallError>,
) -> Result<T, HostCallError> {
    match read() {
        Err(HostCallError::Other(_)) => {
            super::lock::wait(tools, manager.driver().lock_files())?;
            read()
        }
        result => result,
    }
}

fn acquire<T>(mutex: &Mutex<T>, deadline: Instant) -> Result<MutexGuard<'_, T>, HostCallError> {
    loop {
        match mutex.try_lock() {
            Ok(guard) => return Ok(guard),
            Err(TryLockError::Poisoned(poisoned)) => return Ok(PoisonError::into_inner(poisoned)),
            Err(TryLockError::WouldBlock) if Instant::now() >= deadline => {
                return Err(HostCallError::Deadline);
            }
            Err(TryLockError::WouldBlock) => std::thread::sleep(LOCK_RETRY_INTERVAL),
        }
    }
}
