//! Remembers which bundles were validated on this node. The catalog of a bundle must have the right format, and
//! its components must return for each resource what the catalog holds.
//!
//! Definitions are pure, so the result depends only on the catalog, the components and this
//! program. The cache is next to the compiled code, in a directory that no other user can write
//! to. Policy, facts and claims are checked in every run.

use std::hash::{Hash as _, Hasher as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use runtime_model::digest::{BundleDigest, ComponentDigest};
use sha2::{Digest as _, Sha256};

use super::Engine;
use super::cache::{DigestHasher, read_checked, write_checked};

/// Maximum number of remembered validations. The oldest are dropped first.
const KEPT: usize = 128;

/// Identifies a bundle and those of its components that may run on this node. Without components, only its
/// catalog.
#[derive(Debug, Clone)]
pub struct ValidationKey(Sha256);

impl ValidationKey {
    pub fn new(bundle: BundleDigest, components: impl IntoIterator<Item = ComponentDigest>) -> Self {
        let mut hasher = Sha256::new();
        hasher.update(b"validation 1\0");
        hasher.update(bundle.to_string());
        for component in components {
            hasher.update(component.to_string());
        }
        Self(hasher)
    }

    /// Returns the text in the file, for this program and engine.
    fn key(&self, by: &str) -> String {
        let mut hasher = self.0.clone();
        hasher.update(by);
        hex::encode(hasher.finalize())
    }
}

impl Engine {
    /// Runs `recompute` unless this bundle was already validated on this node.
    ///
    /// # Errors
    /// Those of `recompute`.
    pub fn validate_once<E>(&self, key: &ValidationKey, recompute: impl FnOnce() -> Result<(), E>) -> Result<(), E> {
        let directory = self.cache.as_ref().map(|cache| cache.directory());
        let validations = directory.and_then(|directory| ValidationCache::open(directory, &self.wasmtime));
        if validations.as_ref().is_some_and(|validations| validations.has(key)) {
            return Ok(());
        }
        recompute()?;
        if let Some(validations) = validations.filter(|_| self.writes_validation_cache) {
            validations.note(key);
        }
        Ok(())
    }
}

/// Validations remembered on this node.
struct ValidationCache {
    file: PathBuf,
    /// Identifies the program and the engine.
    by: String,
}

impl ValidationCache {
    /// Opens the cache in `directory`, which must be private. Returns `None` if the running
    /// executable cannot be identified.
    fn open(directory: &Path, engine: &wasmtime::Engine) -> Option<Self> {
        let mut engine_hash = DigestHasher::default();
        engine.precompile_compatibility_hash().hash(&mut engine_hash);
        let by = format!("{} {:016x}", this_program().ok()?, engine_hash.finish());
        Some(Self { file: directory.join("validated"), by })
    }

    fn has(&self, key: &ValidationKey) -> bool {
        let key = key.key(&self.by);
        self.keys().contains(&key)
    }

    /// Remembers a validation. Logs a warning if it cannot be stored.
    fn note(&self, key: &ValidationKey) {
        let mut keys = self.keys();
        keys.push(key.key(&self.by));
        let first = keys.len().saturating_sub(KEPT);
        if let Err(error) = write_checked(&self.file, keys[first..].join("\n").as_bytes()) {
            tracing::warn!(file = %self.file.display(), %error, "cannot store a validation in the cache");
        }
    }

    /// Returns the remembered validations, oldest first. A damaged file counts as empty.
    fn keys(&self) -> Vec<String> {
        let bytes = read_checked(&self.file).unwrap_or_default();
        String::from_utf8(bytes).unwrap_or_default().lines().map(str::to_owned).collect()
    }
}

/// Identifies the running executable by its version, file and modification time.
#[expect(clippy::disallowed_methods, reason = "looks at our own program")]
pub fn this_program() -> std::io::Result<String> {
    let file = std::fs::metadata("/proc/self/exe")?;
    let (seconds, nanoseconds) = (file.mtime(), file.mtime_nsec());
    Ok(format!("{} {} {} {} {seconds}.{nanoseconds}", env!("CARGO_PKG_VERSION"), file.dev(), file.ino(), file.size()))
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "tests damage a file of their own")]
mod tests {
    use super::*;
    use crate::EngineOptions;

    fn key(bundle: u8, components: &[u8]) -> ValidationKey {
        ValidationKey::new(BundleDigest::of(&[bundle]), components.iter().map(|component| ComponentDigest::of(&[*component])))
    }

    fn cache(directory: &Path, by: &str) -> ValidationCache {
        ValidationCache { file: directory.join("validated"), by: by.to_owned() }
    }

    #[test]
    fn only_successful_validation_is_cached() {
        let directory = tempfile::tempdir().unwrap();
        let engine = |cache: bool, writes_validation_cache| {
            let cache = cache.then(|| directory.path().join("cache"));
            Engine::new(EngineOptions { cache, writes_validation_cache, ..EngineOptions::default() }).unwrap()
        };
        let key = ValidationKey::new(BundleDigest::of(b"bundle"), []);
        let asks = |engine: &Engine, answer: Result<(), ()>| {
            let mut asked = false;
            let answer = engine.validate_once(&key, || {
                asked = true;
                answer
            });
            (asked, answer)
        };
        let (run, plan, without) = (engine(true, true), engine(true, false), engine(false, true));
        assert_eq!(asks(&run, Err(())), (true, Err(())));
        assert_eq!(asks(&plan, Ok(())), (true, Ok(())), "a refusal is not kept");
        assert_eq!(asks(&run, Ok(())), (true, Ok(())), "a plan keeps nothing");
        for known in [&run, &plan, &engine(true, true)] {
            assert_eq!(asks(known, Err(())), (false, Ok(())));
        }
        assert_eq!(asks(&without, Ok(())), (true, Ok(())));
        assert_eq!(asks(&without, Ok(())), (true, Ok(())), "without a cache it is asked each time");
    }

    #[test]
    fn validation_belongs_to_bundle_and_program() {
        let directory = tempfile::tempdir().unwrap();
        let ours = cache(directory.path(), "ours");
        assert!(!ours.has(&key(1, &[1, 2])));
        ours.note(&key(1, &[1, 2]));
        assert!(ours.has(&key(1, &[1, 2])));
        for other in [key(2, &[1, 2]), key(1, &[1]), key(1, &[2, 1]), key(1, &[])] {
            assert!(!ours.has(&other), "{other:?}");
        }
        assert!(!cache(directory.path(), "another program").has(&key(1, &[1, 2])));
    }

    #[test]
    fn cache_drops_oldest_validations() {
        let directory = tempfile::tempdir().unwrap();
        let ours = cache(directory.path(), "ours");
        for bundle in 0..=128 {
            ours.note(&key(bundle, &[]));
        }
        assert!(!ours.has(&key(0, &[])) && ours.has(&key(1, &[])) && ours.has(&key(128, &[])));
        let mut bytes = std::fs::read(directory.path().join("validated")).unwrap();
        *bytes.last_mut().unwrap() ^= 1;
        std::fs::write(directory.path().join("validated"), bytes).unwrap();
        assert!(!ours.has(&key(128, &[])));
    }

    #[test]
    fn program_identity_is_stable() {
        assert_eq!(this_program().unwrap(), this_program().unwrap());
    }
}
