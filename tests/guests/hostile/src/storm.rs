//! Repeats calls for one path, while another process may replace the directories above it.

use std::collections::BTreeMap;

use runtime_sdk::files::{Attributes, Content, Detail, Object, Staged, discard_staged};
use runtime_sdk::{HostError, log};

use crate::acts::{WRITTEN, no_attributes};
use crate::desired::Desired;

type Call = fn(&str) -> Result<Option<Vec<u8>>, HostError>;

/// One call of each kind. Each returns the content that the guest received, if any.
const CALLS: [(&str, Call); 10] = [
    ("observe", |path| {
        let observation = Object::open(path.as_bytes())?.observe(Detail::DIGEST)?;
        Ok(observation.map(|observation| format!("{observation:?}").into_bytes()))
    }),
    ("read", |path| Object::open(path.as_bytes())?.read(0, 4_096).map(Some)),
    ("stage", |path| staged(path).map(|_| None)),
    ("write-in-place", |path| {
        observed(path)?
            .write_in_place(&Content::Inline(WRITTEN.to_vec()), no_attributes())
            .map(|()| None)
    }),
    ("commit", |path| staged(path)?.commit().map(|()| None)),
    ("set-attributes", |path| {
        observed(path)?
            .set_attributes(Attributes { mode: Some(0o666), ..no_attributes() })
            .map(|()| None)
    }),
    ("make-directory", |path| {
        observed(&format!("{path}.d"))?.make_directory(no_attributes()).map(|()| None)
    }),
    ("make-symlink", |path| {
        observed(&format!("{path}.l"))?.make_symlink(b"kept", no_attributes()).map(|()| None)
    }),
    ("remove", |path| observed(path)?.remove(true).map(|()| None)),
    ("discard-staged", |path| discard_staged(path.as_bytes(), ".runtime-0123abcd").map(|_| None)),
];

/// Makes every call until `note` is satisfied. Logs how often each result occurred, and the content
/// that the guest received.
///
/// `note` is the number of rounds.
///
/// # Panics
/// If `note` is not a number.
pub fn storm(desired: &Desired) {
    let rounds: u32 =
        desired.note.as_deref().unwrap_or_default().parse().expect("the number of rounds");
    let mut tally = BTreeMap::<(&str, &str), u32>::new();
    let mut contents = BTreeMap::<Vec<u8>, u32>::new();
    for _ in 0..rounds {
        for (name, call) in CALLS {
            let answer = match call(&desired.path) {
                Ok(content) => {
                    if let Some(content) = content {
                        *contents.entry(content).or_default() += 1;
                    }
                    "done"
                }
                Err(HostError::Denied(_)) => "denied",
                Err(HostError::UnsafePath(_)) => "unsafe",
                Err(_) => "refused",
            };
            *tally.entry((name, answer)).or_default() += 1;
        }
    }
    for ((name, answer), count) in tally {
        log::info(&format!("{name} {answer}: {count}"));
    }
    // Content with the same beginning is logged once, so that the log has room for all kinds.
    let mut kinds: Vec<String> = contents
        .keys()
        .map(|content| String::from_utf8_lossy(content).chars().take(200).collect())
        .collect();
    kinds.dedup_by(|left, right| left.chars().take(60).eq(right.chars().take(60)));
    for kind in kinds {
        log::info(&format!("received: {kind}"));
    }
}

fn observed(path: &str) -> Result<Object, HostError> {
    let object = Object::open(path.as_bytes())?;
    object.observe(Detail::empty())?;
    Ok(object)
}

fn staged(path: &str) -> Result<Staged, HostError> {
    observed(path)?.stage(&Content::Inline(WRITTEN.to_vec()), no_attributes())
}
