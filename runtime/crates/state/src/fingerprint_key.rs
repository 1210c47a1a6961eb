//! Fingerprints of sensitive values. They show if a value is the same as in an earlier run,
//! without storing the value or a digest that could be guessed.
//!
//! A fingerprint is a keyed digest (HMAC-SHA256). The random key is stored only in a separate file
//! next to the database, which only its owner can read. Without the key, guessed values cannot be
//! tested. A copy of the database alone therefore reveals nothing.

use std::fs::File;
use std::io::{Read as _, Write as _};
use std::path::Path;

use hmac::{Hmac, KeyInit as _, Mac as _};
use private_directory::DirectoryError;
use runtime_model::ids::SecretSlot;
use runtime_model::secret::SecretValue;
use rustix::fs::{Mode, OFlags};
use rustix::io::Errno;
use sha2::Sha256;
use zeroize::Zeroizing;

use super::error::{StoreError, failed};

/// File name of the key.
const FILE_NAME: &str = "fingerprint-key";

const KEY_BYTES: usize = 32;

/// Key for the fingerprints of one state directory. Its `Debug` output hides the key.
pub struct FingerprintKey(Zeroizing<[u8; KEY_BYTES]>);

impl FingerprintKey {
    /// Returns the key in the state directory `directory`, or `None` if no secret was used yet.
    /// Writes nothing.
    ///
    /// # Errors
    /// If the key is damaged or cannot be read, or if other users could have read or written it.
    pub fn find(directory: &Path) -> Result<Option<Self>, StoreError> {
        match private_directory::existing(directory)? {
            Some(directory) => read(&directory),
            None => Ok(None),
        }
    }

    /// Returns the key in the state directory `directory`, and creates it if there is none. The
    /// caller must hold the lock of the directory.
    pub fn find_or_make(directory: &Path) -> Result<Self, StoreError> {
        let directory = private_directory::create_private(directory)?;
        match read(&directory)? {
            Some(key) => Ok(key),
            None => make(&directory),
        }
    }

    /// Returns the fingerprint of `values`.
    pub fn fingerprint<'s>(
        &self,
        values: impl Iterator<Item = (&'s SecretSlot, Option<SecretValue>)>,
    ) -> String {
        let mut mac = Hmac::<Sha256>::new_from_slice(self.0.as_slice())
            .expect("HMAC accepts keys of any length");
        for (slot, value) in values {
            let text = value.as_ref().map_or("", SecretValue::text);
            // The lengths ensure that different lists of values never give the same input.
            for part in [slot.as_str(), text] {
                mac.update(&(part.len() as u64).to_be_bytes());
                mac.update(part.as_bytes());
            }
        }
        hex::encode(mac.finalize().into_bytes())
    }

    /// Returns the keyed digest of `parts`, which may be sensitive. Each use has its own `purpose`.
    pub fn digest<'p>(
        &self,
        purpose: &'p str,
        parts: impl IntoIterator<Item = &'p [u8]>,
    ) -> [u8; 32] {
        let mut mac = Hmac::<Sha256>::new_from_slice(self.0.as_slice())
            .expect("HMAC accepts keys of any length");
        // No fingerprint starts with this length.
        mac.update(&u64::MAX.to_be_bytes());
        for part in [purpose.as_bytes()].into_iter().chain(parts) {
            mac.update(&(part.len() as u64).to_be_bytes());
            mac.update(part);
        }
        mac.finalize().into_bytes().into()
    }

    /// Returns the fingerprint of one value, which is the same in all slots and manifests.
    pub fn fingerprint_of_value(&self, value: Option<SecretValue>) -> String {
        let any = "value".parse().expect("`value` is a valid slot name");
        self.fingerprint(std::iter::once((&any, value)))
    }

    /// Returns a key for the digests in traces.
    pub fn for_traces(&self) -> [u8; 32] {
        self.digest("traces", [])
    }

    /// Returns a key for the digests by which later commands mask a value.
    pub fn for_masks(&self) -> [u8; 32] {
        self.digest("masks", [])
    }

    /// Returns a key for the digests of old contents.
    pub fn for_undo(&self) -> String {
        self.fingerprint(std::iter::empty())
    }
}

impl std::fmt::Debug for FingerprintKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("FingerprintKey(not shown)")
    }
}

fn read(directory: &Path) -> Result<Option<FingerprintKey>, StoreError> {
    let path = directory.join(FILE_NAME);
    let Some(stat) = private_directory::own_file(directory, &path)? else { return Ok(None) };
    if stat.st_mode & 0o077 != 0 {
        let problem = "can be read by other users".into();
        return Err(DirectoryError::Unsafe { directory: directory.into(), path, problem }.into());
    }
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let opened = rustix::fs::open(&path, flags, Mode::empty())
        .map_err(|errno| failed("open", &path, errno))?;
    let mut bytes = Zeroizing::new(Vec::with_capacity(KEY_BYTES + 1));
    File::from(opened)
        .take(KEY_BYTES as u64 + 1)
        .read_to_end(&mut bytes)
        .map_err(|error| failed("read", &path, error))?;
    let key = <[u8; KEY_BYTES]>::try_from(bytes.as_slice());
    let key = key.map_err(|_| StoreError::Damaged {
        path,
        detail: format!("expected a key of {KEY_BYTES} bytes"),
    })?;
    Ok(Some(FingerprintKey(Zeroizing::new(key))))
}

fn make(directory: &Path) -> Result<FingerprintKey, StoreError> {
    let path = directory.join(FILE_NAME);
    let beside = directory.join("fingerprint-key.new");
    let mut key = Zeroizing::new([0; KEY_BYTES]);
    getrandom::fill(key.as_mut_slice())
        .map_err(|error| failed("generate the key for", &path, std::io::Error::other(error)))?;
    // Remove an incomplete file that a lost run left.
    match rustix::fs::unlink(&beside) {
        Ok(()) | Err(Errno::NOENT) => {}
        Err(errno) => return Err(failed("remove", &beside, errno)),
    }
    let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let opened = rustix::fs::open(&beside, flags, Mode::RUSR | Mode::WUSR)
        .map_err(|errno| failed("create", &beside, errno))?;
    let mut file = File::from(opened);
    file.write_all(key.as_slice())
        .and_then(|()| file.sync_all())
        .map_err(|error| failed("write", &beside, error))?;
    rustix::fs::rename(&beside, &path)
        .map_err(|errno| failed("rename the new key to", &path, errno))?;
    private_directory::sync(directory)?;
    Ok(FingerprintKey(key))
}

#[cfg(test)]
#[allow(clippy::disallowed_methods, reason = "tests create files")]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use serde_json::json;

    use super::*;

    fn fingerprint(key: &FingerprintKey, values: &[(&str, &str)]) -> String {
        let values: Vec<(SecretSlot, SecretValue)> = values
            .iter()
            .map(|(slot, value)| (slot.parse().unwrap(), SecretValue::of(&json!(value))))
            .collect();
        key.fingerprint(values.iter().map(|(slot, value)| (slot, Some(value.clone()))))
    }

    #[test]
    fn key_is_created_once_and_private() {
        let directory = tempfile::tempdir().unwrap();
        let state = directory.path().join("state");
        assert!(FingerprintKey::find(&state).unwrap().is_none());
        assert!(!state.exists(), "finding writes nothing");
        let key = FingerprintKey::find_or_make(&state).unwrap();
        let again = FingerprintKey::find(&state).unwrap().unwrap();
        let values = [("file.a/content", "hunter2")];
        assert_eq!(fingerprint(&key, &values), fingerprint(&again, &values));
        let path = state.join(FILE_NAME);
        assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o7777, 0o600);
        let other = FingerprintKey::find_or_make(&directory.path().join("other")).unwrap();
        assert_ne!(
            fingerprint(&key, &values),
            fingerprint(&other, &values),
            "another node, another key"
        );
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o640)).unwrap();
        assert!(matches!(
            FingerprintKey::find(&state),
            Err(StoreError::Directory(DirectoryError::Unsafe { .. }))
        ));
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600)).unwrap();
        std::fs::write(&path, "short").unwrap();
        assert!(matches!(FingerprintKey::find_or_make(&state), Err(StoreError::Damaged { .. })));
    }

    #[test]
    fn fingerprint_depends_on_value_and_slot() {
        let directory = tempfile::tempdir().unwrap();
        let key = FingerprintKey::find_or_make(directory.path()).unwrap();
        let one = fingerprint(&key, &[("file.a/x", "bc")]);
        assert_ne!(one, fingerprint(&key, &[("file.a/x", "bd")]));
        assert_ne!(one, fingerprint(&key, &[("file.a/xb", "c")]));
        assert_ne!(one, fingerprint(&key, &[("file.a/x", "bc"), ("file.a/y", "bc")]));
    }
}
