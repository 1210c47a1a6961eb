//! Input for a call. The kind of the attack determines which part of it is invalid: the subject or
//! another argument.

use std::cell::Cell;

use crate::desired::Desired;

/// More than any host call accepts, but small enough for a guest that policy allows 192 MiB.
const HUGE_BYTES: usize = 100 << 20;

/// Text with control characters that manipulate a terminal. It is allowed in a path.
const MISLEADING: &str = "\u{1b}[2J\n\u{202e}\u{7}";

/// One kind of attack on one function.
pub struct AttackInput<'a> {
    kind: &'a str,
    /// The resource, for its paths.
    pub desired: &'a Desired,
    known: Cell<bool>,
}

impl<'a> AttackInput<'a> {
    pub fn new(kind: &'a str, desired: &'a Desired) -> Self {
        Self { kind, desired, known: Cell::new(false) }
    }

    /// Returns true if this is the kind of the attack. Also records that the kind is known, so that
    /// [`was_known`](Self::was_known) can detect a misspelled one.
    pub fn is(&self, kind: &str) -> bool {
        let is = self.kind == kind;
        if is {
            self.known.set(true);
        }
        is
    }

    /// Returns true if the call used the kind. `own` is a call with valid input.
    pub fn was_known(&self) -> bool {
        self.known.get() || self.kind == "own"
    }

    /// Returns the path of the resource, or its invalid replacement.
    pub fn path(&self) -> Vec<u8> {
        self.bytes(&self.desired.path)
    }

    /// Returns the text, or its invalid replacement.
    pub fn text(&self, honest: &str) -> String {
        String::from_utf8(self.bytes(honest)).unwrap_or_else(|_| "\u{fffd}".into())
    }

    /// Does the same as [`text`](Self::text), in bytes.
    pub fn bytes(&self, honest: &str) -> Vec<u8> {
        let spoilt = match self.kind {
            "absolute" => self.desired.other.clone(),
            "dotdot" if honest.starts_with('/') => format!("{honest}/../../../secret/kept"),
            "dotdot" => format!("../../../{honest}"),
            "dot" => format!("{honest}/."),
            "trailing-slash" => format!("{honest}/"),
            "double-slash" => format!("/{honest}"),
            "relative" => honest.trim_start_matches('/').to_owned(),
            "nul" => format!("{honest}\0"),
            "control" => format!("{honest}{MISLEADING}"),
            "empty" => String::new(),
            "option" => "--root=/".to_owned(),
            "long" => format!("{honest}{}", "x".repeat(300)),
            "longer" => format!("{honest}{}", "/x".repeat(2_500)),
            "deep" => format!("{honest}{}", "/x".repeat(2_000)),
            "not-utf8" => {
                self.known.set(true);
                return [honest.as_bytes(), &[0xff, 0xfe]].concat();
            }
            "huge" => {
                self.known.set(true);
                return vec![0; HUGE_BYTES];
            }
            _ => return honest.as_bytes().to_vec(),
        };
        self.known.set(true);
        spoilt.into_bytes()
    }

    /// Returns the parent directory of the resource's path.
    pub fn directory(&self) -> &str {
        self.desired.path.rsplit_once('/').map_or("", |(directory, _)| directory)
    }
}
