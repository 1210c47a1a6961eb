//! Sensitive values that no output of a run may repeat.

use std::sync::{PoisonError, RwLock};

use memchr::memmem;
use zeroize::Zeroizing;

/// Text that replaces a sensitive value.
pub const MASK: &str = "(sensitive)";

/// Minimum length of a value to search for, in bytes. Ordinary text may contain shorter ones.
pub const MIN_SECRET_BYTES: usize = 5;

/// Sensitive values of a run, longest first. Its `Debug` output hides them.
#[derive(Default)]
pub struct KnownSecrets(RwLock<Vec<Zeroizing<String>>>);

impl KnownSecrets {
    /// Adds values. Ignores short ones.
    pub fn add(&self, values: impl IntoIterator<Item = Zeroizing<String>>) {
        let mut known = self.0.write().unwrap_or_else(PoisonError::into_inner);
        known.extend(values.into_iter().filter(|value| value.trim().len() >= MIN_SECRET_BYTES));
        known.sort_by(|left, right| right.len().cmp(&left.len()).then_with(|| left.cmp(right)));
        known.dedup();
    }

    /// Returns true if there are none.
    pub fn is_empty(&self) -> bool {
        self.0.read().unwrap_or_else(PoisonError::into_inner).is_empty()
    }

    /// Returns true if `bytes` contain a value.
    pub fn occur_in(&self, bytes: &[u8]) -> bool {
        let known = self.0.read().unwrap_or_else(PoisonError::into_inner);
        known.iter().any(|value| memmem::find(bytes, value.as_bytes()).is_some())
    }

    /// Replaces each value in `text` with `(sensitive)`.
    pub fn mask(&self, text: &mut String) {
        let known = self.0.read().unwrap_or_else(PoisonError::into_inner);
        for value in known.iter() {
            if memmem::find(text.as_bytes(), value.as_bytes()).is_some() {
                *text = text.replace(value.as_str(), MASK);
            }
        }
    }
}

impl std::fmt::Debug for KnownSecrets {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("KnownSecrets(not shown)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mask_replaces_whole_values() {
        let known = KnownSecrets::default();
        known.add(
            ["hunter2", "hunter2-long", "yes", "    "]
                .map(|value| Zeroizing::new(value.to_owned())),
        );
        let mut text = "yes: hunter2-long or hunter2".to_owned();
        assert!(known.occur_in(text.as_bytes()) && !known.occur_in(b"yes    "));
        known.mask(&mut text);
        assert_eq!(text, "yes: (sensitive) or (sensitive)");
    }
}
