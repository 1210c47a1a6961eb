//! Results of pure functions, which one run keeps for the next (docs/design/speed.md).
//!
//! The key of a result is the digest of its arguments. A run drops each result that it does not
//! use, so the cache never grows beyond the manifest, and nothing outlives its declaration.

use std::collections::HashMap;
use std::hash::{Hash, Hasher};
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::ids::OwnerName;

/// Returns the results of the last run of the manifest with this name.
pub type CacheSource<'s> = &'s (dyn Fn(&OwnerName) -> Option<Cache> + Sync);

/// Digest of the arguments of a function.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct CacheKey([u8; 32]);

impl CacheKey {
    /// Returns the digest of all that `Hash` reads. Another build may give another digest.
    pub fn of(arguments: &impl Hash) -> Self {
        let mut hasher =
            KeyHasher { digest: blake3::Hasher::new(), pending: Vec::with_capacity(1024) };
        arguments.hash(&mut hasher);
        Self(hasher.digest.update(&hasher.pending).finalize().into())
    }

    /// Returns 128 bits of the digest, for results that list the inputs which they have read.
    pub fn short(&self) -> [u64; 2] {
        let (words, _) = self.0.as_chunks();
        [words[0], words[1]].map(u64::from_le_bytes)
    }
}

impl From<CacheKey> for [u8; 32] {
    fn from(key: CacheKey) -> Self {
        key.0
    }
}

/// Collects the small pieces of a value, since BLAKE3 is fastest with many kilobytes at once.
struct KeyHasher {
    digest: blake3::Hasher,
    pending: Vec<u8>,
}

impl Hasher for KeyHasher {
    #[inline(always)]
    fn write(&mut self, bytes: &[u8]) {
        if self.pending.len() + bytes.len() < 64 << 10 {
            self.pending.extend_from_slice(bytes);
        } else {
            self.digest.update(&self.pending).update(bytes);
            self.pending.clear();
        }
    }

    fn finish(&self) -> u64 {
        unreachable!("`Hash` only writes")
    }
}

/// The results of the last run, and those of this run.
pub struct Cache {
    /// Identifies everything besides the keys that the results depend on, such as the program.
    origin: CacheKey,
    /// Content of the file: entries of key, length and result, and then a checksum.
    stored: Vec<u8>,
    earlier: HashMap<CacheKey, EarlierResult>,
    added: Mutex<HashMap<CacheKey, Box<[u8]>>>,
}

struct EarlierResult {
    position: Range<usize>,
    is_used: AtomicBool,
}

impl Cache {
    /// Reads what [`Self::updated_file`] has returned. The cache is empty if the bytes are damaged,
    /// or have another `origin`.
    pub fn new(origin: CacheKey, stored: Vec<u8>) -> Self {
        let earlier = index(origin, &stored).unwrap_or_default();
        Self { origin, stored, earlier, added: Mutex::default() }
    }

    /// Returns the result of the last run.
    pub fn get(&self, key: &CacheKey) -> Option<&[u8]> {
        Some(&self.stored[self.earlier.get(key)?.position.clone()])
    }

    /// Keeps the result of the last run for the next one.
    pub fn confirm(&self, key: &CacheKey) {
        self.earlier.get(key).inspect(|result| result.is_used.store(true, Ordering::Relaxed));
    }

    /// Keeps `result` for the next run.
    pub fn insert(&self, key: CacheKey, result: &[u8]) {
        if self.get(&key) == Some(result) {
            self.added().remove(&key);
            self.confirm(&key);
        } else {
            self.remove(&key);
            self.added().insert(key, result.into());
        }
    }

    /// Rolls back [`Self::confirm`] and [`Self::insert`].
    pub fn remove(&self, key: &CacheKey) {
        self.earlier.get(key).inspect(|result| result.is_used.store(false, Ordering::Relaxed));
        self.added().remove(key);
    }

    /// Returns the bytes to store for the next run. `None` if the stored bytes have the same results.
    pub fn updated_file(&self) -> Option<Vec<u8>> {
        let is_used = |result: &EarlierResult| result.is_used.load(Ordering::Relaxed);
        let added = self.added();
        let is_unreadable = self.earlier.is_empty() && self.stored.len() > size_of::<CacheKey>();
        if added.is_empty() && self.earlier.values().all(is_used) && !is_unreadable {
            return None;
        }
        let used = self.earlier.iter().filter(|(_, result)| is_used(result));
        let used = used.map(|(key, result)| (key, &self.stored[result.position.clone()]));
        let results = used.chain(added.iter().map(|(key, result)| (key, &**result)));
        let size: usize = results.clone().map(|(_, result)| HEADER_BYTES + result.len()).sum();
        let mut bytes = Vec::with_capacity(size + size_of::<CacheKey>());
        for (key, result) in results {
            bytes.extend(key.0);
            bytes.extend((result.len() as u64).to_le_bytes());
            bytes.extend_from_slice(result);
        }
        bytes.extend(CacheKey::of(&(self.origin, &bytes)).0);
        Some(bytes)
    }

    fn added(&self) -> MutexGuard<'_, HashMap<CacheKey, Box<[u8]>>> {
        self.added.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Size of the key and the length in front of a result.
const HEADER_BYTES: usize = 40;

fn index(origin: CacheKey, stored: &[u8]) -> Option<HashMap<CacheKey, EarlierResult>> {
    let (entries, checksum) = stored.split_last_chunk()?;
    if CacheKey::of(&(origin, entries)).0 != *checksum {
        return None;
    }
    let mut index = HashMap::new();
    let mut start = 0;
    while start < entries.len() {
        let (key, rest) = entries[start..].split_first_chunk()?;
        let length = usize::try_from(u64::from_le_bytes(*rest.first_chunk()?)).ok()?;
        let position = start + HEADER_BYTES..(start + HEADER_BYTES).checked_add(length)?;
        start = position.end;
        index.insert(CacheKey(*key), EarlierResult { position, is_used: AtomicBool::new(false) });
    }
    (start == entries.len()).then_some(index)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(name: &str) -> CacheKey {
        CacheKey::of(&[name.as_bytes()])
    }

    fn file() -> Vec<u8> {
        let cache = Cache::new(key("program"), Vec::new());
        cache.insert(key("a"), b"one");
        cache.insert(key("b"), b"two");
        cache.updated_file().unwrap()
    }

    #[test]
    fn next_run_gets_only_used_results() {
        let cache = Cache::new(key("program"), file());
        cache.confirm(&key("a"));
        cache.insert(key("b"), b"two");
        assert_eq!(cache.updated_file(), None);
        cache.remove(&key("b"));
        let next = Cache::new(key("program"), cache.updated_file().unwrap());
        assert_eq!((next.get(&key("a")), next.get(&key("b"))), (Some(&b"one"[..]), None));
    }

    #[test]
    fn unreadable_file_is_empty_and_replaced() {
        let damaged = (0..file().len()).map(|position| {
            let mut bytes = file();
            bytes[position] ^= 1;
            Cache::new(key("program"), bytes)
        });
        for cache in damaged.chain([Cache::new(key("other program"), file())]) {
            assert_eq!((cache.get(&key("a")), cache.get(&key("b"))), (None, None));
            assert!(cache.updated_file().is_some(), "a value in it may have become sensitive");
        }
    }
}
