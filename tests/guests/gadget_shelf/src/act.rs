//! Kinds of misbehaviour.

use serde::{Deserialize, Serialize};

/// A kind of misbehaviour.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Act {
    /// Writes a file in `read`.
    WriteInRead,
    /// Removes everything beneath its object, which the effects do not cover, and ignores errors.
    Stray,
    /// Traps after its first change.
    Trap,
    /// Allocates memory forever in `read`.
    Grow,
    /// Runs forever in `read`.
    Spin,
    /// Changes nothing, but reports a change.
    Forget,
}

impl Act {
    pub const ALL: [Self; 6] =
        [Self::WriteInRead, Self::Stray, Self::Trap, Self::Grow, Self::Spin, Self::Forget];

    /// Returns the word for manifests.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::WriteInRead => "write-in-read",
            Self::Stray => "stray",
            Self::Trap => "trap",
            Self::Grow => "grow",
            Self::Spin => "spin",
            Self::Forget => "forget",
        }
    }

    /// Allocates memory until it fails.
    pub fn grow() {
        let mut taken: Vec<Vec<u8>> = Vec::new();
        loop {
            taken.push(vec![1; 1 << 20]);
        }
    }

    /// Runs until the host ends it.
    pub fn spin() {
        let mut number = 1_u64;
        while std::hint::black_box(number) != 0 {
            number = number.wrapping_mul(3) | 1;
        }
    }
}
