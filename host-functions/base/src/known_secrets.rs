//! Sensitive values that no output of a command may repeat.
//!
//! Mask text where it leaves the program. Never mask text on its way to a guest: the mask would confirm a guess.

use std::collections::{BTreeMap, HashSet};
use std::sync::{OnceLock, PoisonError, RwLock};

use host_access::text::escape;
use memchr::memmem;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use zeroize::Zeroizing;

/// Text that replaces a sensitive value.
pub const MASK: &str = "(sensitive)";

/// Minimum length of a value to search for, in bytes. Ordinary text may contain shorter ones.
pub const MIN_SECRET_BYTES: usize = 5;

/// Length of the pieces by which a printed value is found after a module has cut or reformatted it.
const PIECE_BYTES: usize = 8;

/// Sensitive values of a run. Its `Debug` output hides them.
#[derive(Default)]
pub struct KnownSecrets {
    /// Longest first.
    values: RwLock<Vec<Zeroizing<String>>>,
    printed: RwLock<Printed>,
    earlier: OnceLock<EarlierValues>,
}

/// The sensitive values that programs have printed in this run.
#[derive(Default)]
struct Printed {
    values: Vec<Zeroizing<String>>,
    pieces: HashSet<[u8; PIECE_BYTES]>,
}

/// Recognises a sensitive value in a later command, which lacks the value itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ValueFingerprint {
    /// Keyed digest of the first bytes, cut short. It saves most of the digests of whole values.
    start: u16,
    length: usize,
    digest: String,
}

struct EarlierValues {
    key: Zeroizing<[u8; 32]>,
    by_start: BTreeMap<u16, Vec<ValueFingerprint>>,
}

fn keyed_digest(key: &[u8; 32], bytes: &[u8]) -> [u8; 32] {
    Sha256::new_with_prefix(key).chain_update(bytes).finalize().into()
}

fn start_digest(key: &[u8; 32], bytes: &[u8]) -> u16 {
    let [first, second, ..] = keyed_digest(key, &bytes[..MIN_SECRET_BYTES]);
    u16::from_be_bytes([first, second])
}

impl EarlierValues {
    fn find(&self, output: &[u8]) -> Vec<Zeroizing<String>> {
        let mut found = Vec::new();
        for position in 0..(output.len() + 1).saturating_sub(MIN_SECRET_BYTES) {
            let rest = &output[position..];
            for candidate in self.by_start.get(&start_digest(&self.key, rest)).into_iter().flatten()
            {
                if let Some(value) = rest.get(..candidate.length)
                    && hex::encode(keyed_digest(&self.key, value)) == candidate.digest
                {
                    found.push(String::from_utf8_lossy(value).into_owned().into());
                }
            }
        }
        found
    }
}

impl Printed {
    fn add(&mut self, value: Zeroizing<String>) {
        if self.values.contains(&value) {
            return;
        }
        let spellings =
            [value.to_string(), escape(&value), value.replace('\t', " ").replace('\n', "; ")];
        for spelling in spellings.map(Zeroizing::new) {
            // Indentation and rules of dashes are in many texts.
            let has_letters = |piece: &&[u8]| piece.iter().any(u8::is_ascii_alphanumeric);
            let pieces = spelling.as_bytes().windows(PIECE_BYTES).filter(has_letters);
            self.pieces
                .extend(pieces.filter_map(|piece| <[u8; PIECE_BYTES]>::try_from(piece).ok()));
        }
        self.values.push(value);
    }

    fn mask_pieces(&self, text: &mut String) {
        let mut is_covered = vec![false; text.len()];
        for (position, piece) in text.as_bytes().windows(PIECE_BYTES).enumerate() {
            if self.pieces.contains(piece) {
                is_covered[position..position + PIECE_BYTES].fill(true);
            }
        }

        let mut masked = String::new();
        let mut was_covered = false;
        for (position, character) in text.char_indices() {
            match (is_covered[position], was_covered) {
                (false, _) => masked.push(character),
                (true, false) => masked.push_str(MASK),
                (true, true) => {}
            }
            was_covered = is_covered[position];
        }
        *text = masked;
    }
}

impl KnownSecrets {
    /// Adds values, without the white space around them. Ignores short ones.
    pub fn add(&self, values: impl IntoIterator<Item = Zeroizing<String>>) {
        let mut known = self.values.write().unwrap_or_else(PoisonError::into_inner);
        let trimmed = values.into_iter().map(|value| Zeroizing::new(value.trim().to_owned()));
        known.extend(trimmed.filter(|value| value.len() >= MIN_SECRET_BYTES));
        known.sort_by(|left, right| right.len().cmp(&left.len()).then_with(|| left.cmp(right)));
        known.dedup();
    }

    /// Adds the values of earlier runs, which [`note_output`](Self::note_output) then finds. Only the first call counts.
    pub fn add_earlier(&self, key: [u8; 32], fingerprints: Vec<ValueFingerprint>) {
        let mut by_start = BTreeMap::<_, Vec<_>>::new();
        for fingerprint in fingerprints {
            by_start.entry(fingerprint.start).or_default().push(fingerprint);
        }
        let _ = self.earlier.set(EarlierValues { key: key.into(), by_start });
    }

    /// Returns what a later command needs to recognise the values of this run.
    pub fn fingerprints(&self, key: &[u8; 32]) -> Vec<ValueFingerprint> {
        let fingerprint = |value: &Zeroizing<String>| ValueFingerprint {
            start: start_digest(key, value.as_bytes()),
            length: value.len(),
            digest: hex::encode(keyed_digest(key, value.as_bytes())),
        };
        self.values.read().unwrap_or_else(PoisonError::into_inner).iter().map(fingerprint).collect()
    }

    /// Returns true if there is nothing to mask.
    pub fn is_empty(&self) -> bool {
        self.values.read().unwrap_or_else(PoisonError::into_inner).is_empty()
            && self.printed.read().unwrap_or_else(PoisonError::into_inner).values.is_empty()
    }

    /// Returns true if `bytes` contain a value of this run.
    pub fn occur_in(&self, bytes: &[u8]) -> bool {
        let known = self.values.read().unwrap_or_else(PoisonError::into_inner);
        known.iter().any(|value| memmem::find(bytes, value.as_bytes()).is_some())
    }

    /// Searches the whole output of a program, before anything cuts or escapes it. From then on, [`mask`](Self::mask) also
    /// finds the pieces of its sensitive values. Returns true if the output has such a value.
    pub fn note_output(&self, output: &[u8]) -> bool {
        let mut found = self.earlier.get().map_or_else(Vec::new, |earlier| earlier.find(output));
        let known = self.values.read().unwrap_or_else(PoisonError::into_inner);
        found.extend(
            known.iter().filter(|value| memmem::find(output, value.as_bytes()).is_some()).cloned(),
        );
        drop(known);

        let has_value = !found.is_empty();
        let mut printed = self.printed.write().unwrap_or_else(PoisonError::into_inner);
        found.into_iter().for_each(|value| printed.add(value));
        has_value
    }

    /// Returns true if `text` contains a value that a program has printed.
    pub fn were_printed_in(&self, text: &str) -> bool {
        let printed = self.printed.read().unwrap_or_else(PoisonError::into_inner);
        printed.values.iter().any(|value| text.contains(value.as_str()))
    }

    /// Replaces each value in `text` with `(sensitive)`.
    pub fn mask(&self, text: &mut String) {
        let replace = |text: &mut String, values: &[Zeroizing<String>]| {
            for value in values {
                if memmem::find(text.as_bytes(), value.as_bytes()).is_some() {
                    *text = text.replace(value.as_str(), MASK);
                }
            }
        };
        // Pieces come first: a short value inside a long one would break the pieces around it.
        let printed = self.printed.read().unwrap_or_else(PoisonError::into_inner);
        if !printed.pieces.is_empty() {
            printed.mask_pieces(text);
        }
        replace(text, &self.values.read().unwrap_or_else(PoisonError::into_inner));
        replace(text, &printed.values);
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

    #[test]
    fn mask_finds_printed_value_of_earlier_run_after_cut_and_escape() {
        let earlier = KnownSecrets::default();
        let later = KnownSecrets::default();
        earlier.add(
            ["user=ada\n\tpassword=tr0ub4dor\n", "short"].map(|value| value.to_owned().into()),
        );
        later.add_earlier([7; 32], earlier.fingerprints(&[7; 32]));

        assert!(!later.note_output(b"password=other"));
        assert!(later.note_output(b"cannot use user=ada\n\tpassword=tr0ub4dor or short"));
        for (text, masked) in [
            ("ord=tr0ub4dor or short", "(sensitive) or (sensitive)"),
            ("use user=ada\\u{a}\\u{9}password=tr0…", "use (sensitive)…"),
        ] {
            let mut text = text.to_owned();
            later.mask(&mut text);
            assert_eq!(text, masked);
        }
    }
}
