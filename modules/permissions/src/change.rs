//! Relative modes, as `chmod` writes them: `u+rwX,go-w`.

use runtime_sdk::{AttributeType, Diagnostic, Type, Value};
use serde::{Deserialize, Serialize};

/// Text of a relative mode.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ModeChange(String);

/// Permission bits that objects lose and get.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct BitChanges {
    pub remove: u32,
    pub add: u32,
    /// Only for directories, and for files that somebody can execute.
    pub add_execute: u32,
}

impl ModeChange {
    pub fn bits(&self) -> Result<BitChanges, Diagnostic> {
        let invalid = || {
            Diagnostic::at("mode", "`mode` is not a relative mode")
                .hint("write it as for `chmod`, such as `u+rwX,go-w`: with `X`, only directories and programs become executable")
        };
        self.0
            .split(',')
            .try_fold(BitChanges::default(), add_clause)
            .filter(|bits| bits.remove & bits.add == 0)
            .ok_or_else(invalid)
    }
}

impl AttributeType for ModeChange {
    fn attribute_type() -> Type {
        Type::String
    }

    fn from_value(attribute: &str, value: Value) -> Result<Self, Diagnostic> {
        let change = Self(String::from_value(attribute, value)?);
        change.bits()?;
        Ok(change)
    }
}

/// Adds a clause such as `go-w`.
fn add_clause(bits: BitChanges, text: &str) -> Option<BitChanges> {
    let (classes, rest) = text.split_at(text.find(['+', '-', '='])?);
    let (operator, permissions) = rest.split_at(1);
    let classes = match classes {
        "" => return None,
        _ => classes.chars().try_fold(0, |all, class| {
            Some(
                all | match class {
                    'u' => 0o700,
                    'g' => 0o070,
                    'o' => 0o007,
                    'a' => 0o777,
                    _ => return None,
                },
            )
        })?,
    };
    let (mut plain, mut execute) = (0, 0);
    for permission in permissions.chars() {
        match permission {
            'r' => plain |= classes & 0o444,
            'w' => plain |= classes & 0o222,
            'x' => plain |= classes & 0o111,
            's' if classes == 0o070 => plain |= 0o2000,
            'X' => execute |= classes & 0o111,
            _ => return None,
        }
    }
    let BitChanges { remove, add, add_execute } = bits;
    match operator {
        _ if permissions.is_empty() && operator != "=" => None,
        "+" => Some(BitChanges { remove, add: add | plain, add_execute: add_execute | execute }),
        "-" if execute == 0 => Some(BitChanges { remove: remove | plain, ..bits }),
        // `X` must see the old execute bits, so they stay.
        "=" => Some(BitChanges {
            remove: remove | classes & !plain & !execute,
            add: add | plain,
            add_execute: add_execute | execute,
        }),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bits(text: &str) -> Option<(u32, u32, u32)> {
        ModeChange(text.into()).bits().ok().map(|bits| (bits.remove, bits.add, bits.add_execute))
    }

    #[test]
    fn clauses_become_bits() {
        assert_eq!(bits("u+rwX,go-w"), Some((0o022, 0o600, 0o100)));
        assert_eq!(bits("a=rX"), Some((0o222, 0o444, 0o111)));
        assert_eq!(bits("o="), Some((0o007, 0, 0)));
        for invalid in ["", "0644", "+x", "u+", "u+s", "u-X", "k+r", "u+r,u-r", "u+rw,"] {
            assert_eq!(bits(invalid), None, "{invalid:?}");
        }
    }
}
