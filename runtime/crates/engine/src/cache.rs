//! Cache of compiled components on disk.
//!
//! A cached file becomes machine code in this process. The directory is therefore used only if no
//! other user can write to it. Each file name holds the digest of the component and a hash of
//! everything else that affects the code. Each file begins with the BLAKE3 digest of its content.
//! If the directory or a file fails a check, the component is compiled again: the cache never causes
//! a failure.

use std::fs;
use std::hash::{Hash, Hasher};
use std::io::{Read as _, Write as _};
use std::path::{Path, PathBuf};

use host_access::text::error_chain;
use runtime_model::digest::ComponentDigest;
use sha2::{Digest as _, Sha256};
use wasmtime::Engine;
use wasmtime::component::Component;

/// Maximum size of a cached file, in bytes.
pub(super) const MAX_FILE_BYTES: u64 = 512 << 20;

/// A private directory of compiled components.
pub(super) struct CodeCache {
    directory: PathBuf,
    /// Hash of the engine's configuration, the target and the full version of wasmtime.
    compatibility: String,
}

impl CodeCache {
    /// Opens the cache in `directory` and creates the directory if needed. Logs a warning and
    /// returns `None` if other users could write to it.
    pub(super) fn open(directory: &Path, engine: &Engine) -> Option<Self> {
        let mut hasher = DigestHasher::default();
        // Version 0.2.0 has another digest in its files. The two must not replace each other's.
        "blake3".hash(&mut hasher);
        engine.precompile_compatibility_hash().hash(&mut hasher);
        let compatibility = hex::encode(hasher.0.finalize());
        match private_directory::create_private(directory) {
            Ok(directory) => Some(Self { directory, compatibility }),
            Err(error) => {
                let reason = error_chain(&error);
                tracing::warn!(directory = %directory.display(), reason, "the code cache is not used");
                None
            }
        }
    }

    /// Returns the machine code of a component if the cache has an intact copy.
    pub(super) fn get(&self, digest: ComponentDigest, origin: CodeOrigin) -> Option<Vec<u8>> {
        read_checked(&self.path(digest, origin))
    }

    /// Stores machine code. Logs a warning if that fails.
    pub(super) fn put(&self, digest: ComponentDigest, origin: CodeOrigin, code: &[u8]) {
        if let Err(reason) = write_checked(&self.path(digest, origin), code) {
            tracing::warn!(%digest, %reason, "cannot store compiled code in the code cache");
        }
    }

    fn path(&self, digest: ComponentDigest, origin: CodeOrigin) -> PathBuf {
        let suffix = match origin {
            CodeOrigin::MainProcess => "",
            CodeOrigin::Worker => "-worker",
        };
        self.directory.join(format!("{}-{}{suffix}.cwasm", digest.hex(), &self.compatibility[..32]))
    }
}

/// The process that has compiled a component. Another version of the program can have the same
/// component built in, and must not take the code of a worker for its own.
#[derive(Clone, Copy)]
pub(super) enum CodeOrigin {
    MainProcess,
    Worker,
}

/// Loads machine code. Only a worker may pass code that a worker has compiled.
#[expect(unsafe_code, reason = "the one place where bytes become machine code")]
pub(super) fn deserialize(engine: &Engine, bytes: &[u8]) -> wasmtime::Result<Component> {
    // SAFETY: in the main process, this program has compiled `bytes` from a built-in component. They
    // come from its own file, or from a directory that no other user can write to. In a worker, they
    // come from another worker of the same module, and nothing trusts the worker anyway.
    unsafe { Component::deserialize(engine, bytes) }
}

#[expect(clippy::disallowed_methods, reason = "the code cache reads its own directory")]
fn read_checked(path: &Path) -> Option<Vec<u8>> {
    if fs::symlink_metadata(path).ok().filter(fs::Metadata::is_file)?.len() > MAX_FILE_BYTES {
        return None;
    }
    let mut file = fs::File::open(path).ok()?;
    let mut digest = [0; 32];
    let mut code = Vec::new();
    file.read_exact(&mut digest).and_then(|()| file.read_to_end(&mut code)).ok()?;
    (blake3::hash(&code) == digest).then_some(code)
}

#[expect(clippy::disallowed_methods, reason = "the code cache writes its own directory")]
fn write_checked(path: &Path, code: &[u8]) -> std::io::Result<()> {
    let temporary = path.with_extension(format!("{}.tmp", std::process::id()));
    let written = (|| {
        let mut options = fs::OpenOptions::new();
        #[cfg(unix)]
        std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
        let mut file = options.write(true).create_new(true).open(&temporary)?;
        file.write_all(blake3::hash(code).as_bytes())?;
        file.write_all(code)?;
        file.sync_all()?;
        fs::rename(&temporary, path)
    })();
    if written.is_err() {
        // The file may not exist. A leftover only takes space, and the next process uses another
        // name.
        let _ = fs::remove_file(&temporary);
    }
    written
}

/// Computes a stable digest of a type's `Hash`.
#[derive(Default)]
pub(super) struct DigestHasher(Sha256);

impl Hasher for DigestHasher {
    fn write(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    fn finish(&self) -> u64 {
        let digest = self.0.clone().finalize();
        u64::from_le_bytes(digest[..8].try_into().expect("a digest has 32 bytes"))
    }
}
