//! Permission bits, in octal and symbolic notation. Everywhere else they are numbers, so different
//! notations compare equal.

use std::fmt;
use std::str::FromStr;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::{AttributeType, Diagnostic, Type, Value};

/// Permission bits with setuid, setgid and sticky bit, from 0 to 0o7777. In JSON: four octal
/// digits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Mode(u32);

/// All valid bits of a mode.
const ALL_MODE_BITS: u32 = 0o7777;

/// Hint for the notation of a mode.
pub const HINT: &str =
    "write octal digits, such as `0644`, or all three classes, such as `u=rw,go=r`";

/// Reason why a text is not a mode.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ModeError {
    /// It is neither octal nor symbolic.
    #[error("the mode is neither octal nor symbolic")]
    Unknown,
    /// An octal mode has another number of digits.
    #[error("an octal mode must have three or four digits from 0 to 7")]
    Digits,
    /// `+` or `-`: the result would depend on the current mode.
    #[error("a symbolic mode accepts only `=`, not `+` or `-`")]
    Relative,
    /// A class is unknown.
    #[error("the classes of a symbolic mode are `u`, `g`, `o` and `a`")]
    Class,
    /// A permission is unknown, or does not exist for its class.
    #[error(
        "the permissions of a symbolic mode are `r`, `w`, `x`, `s` (for `u` and `g`) and `t` (for `o`)"
    )]
    Permission,
    /// A class is set twice.
    #[error("the symbolic mode sets a class twice")]
    Twice,
    /// A class is not set.
    #[error("the symbolic mode leaves out a class")]
    Missing,
}

impl Mode {
    /// Returns the mode with these bits, or `None` if they exceed 0o7777.
    pub fn from_bits(bits: u32) -> Option<Self> {
        (bits <= ALL_MODE_BITS).then_some(Self(bits))
    }

    /// Returns the bits, from 0 to 0o7777.
    pub fn bits(self) -> u32 {
        self.0
    }
}

impl fmt::Display for Mode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:04o}", self.0)
    }
}

impl FromStr for Mode {
    type Err = ModeError;

    fn from_str(text: &str) -> Result<Self, ModeError> {
        match text.as_bytes().first() {
            Some(b'0'..=b'9') => parse_octal(text),
            Some(b'a'..=b'z') => parse_symbolic(text),
            _ => Err(ModeError::Unknown),
        }
    }
}

impl AttributeType for Mode {
    fn attribute_type() -> Type {
        Type::String
    }

    fn from_value(attribute: &str, value: Value) -> Result<Self, Diagnostic> {
        let text = String::from_value(attribute, value)?;
        text.parse()
            .map_err(|error: ModeError| Diagnostic::at(attribute, error.to_string()).hint(HINT))
    }
}

fn parse_octal(text: &str) -> Result<Mode, ModeError> {
    let is_octal = text.bytes().all(|digit| (b'0'..=b'7').contains(&digit));
    // `02775` is how Ansible and C write `2775`.
    let has_prefix = text.len() == 5 && text.starts_with('0');
    if !is_octal || !((3..=4).contains(&text.len()) || has_prefix) {
        return Err(ModeError::Digits);
    }
    u32::from_str_radix(text, 8).map(Mode).map_err(|_| ModeError::Digits)
}

/// Parses `u=rw,go=r`. Each class must be set exactly once, so that the result does not depend on
/// the current mode.
fn parse_symbolic(text: &str) -> Result<Mode, ModeError> {
    let mut bits = 0;
    let mut covered = 0;
    for clause in text.split(',') {
        let Some((classes, permissions)) = clause.split_once('=') else {
            return Err(if clause.contains(['+', '-']) {
                ModeError::Relative
            } else {
                ModeError::Unknown
            });
        };
        let named = named_classes(classes)?;
        if covered & named != 0 {
            return Err(ModeError::Twice);
        }
        covered |= named;
        for permission in permissions.chars() {
            bits |= permission_bits(permission, named)?;
        }
    }
    if covered == USER | GROUP | OTHER { Ok(Mode(bits)) } else { Err(ModeError::Missing) }
}

const USER: u32 = 0o700;
const GROUP: u32 = 0o070;
const OTHER: u32 = 0o007;

/// Returns the mask of the classes in `text`: three bits for each class.
fn named_classes(text: &str) -> Result<u32, ModeError> {
    if text.is_empty() {
        return Err(ModeError::Class);
    }
    let mut named = 0;
    for class in text.chars() {
        let bits = match class {
            'u' => USER,
            'g' => GROUP,
            'o' => OTHER,
            'a' => USER | GROUP | OTHER,
            '+' | '-' => return Err(ModeError::Relative),
            _ => return Err(ModeError::Class),
        };
        if named & bits != 0 {
            return Err(ModeError::Twice);
        }
        named |= bits;
    }
    Ok(named)
}

/// Returns the bits of one permission for the classes in `named`.
fn permission_bits(permission: char, named: u32) -> Result<u32, ModeError> {
    let bits = match permission {
        'r' => named & 0o444,
        'w' => named & 0o222,
        'x' => named & 0o111,
        's' => {
            (if named & USER != 0 { 0o4000 } else { 0 })
                | (if named & GROUP != 0 { 0o2000 } else { 0 })
        }
        't' if named & OTHER != 0 => 0o1000,
        _ => 0,
    };
    if bits == 0 { Err(ModeError::Permission) } else { Ok(bits) }
}

impl Serialize for Mode {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Mode {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        match parse_octal(&text) {
            Ok(mode) if text.len() == 4 => Ok(mode),
            _ => Err(D::Error::custom("invalid mode: expected four octal digits")),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn parse(text: &str) -> Result<String, ModeError> {
        text.parse::<Mode>().map(|mode| mode.to_string())
    }

    #[test]
    fn mode_spellings_are_equal() {
        for text in ["644", "0644", "u=rw,go=r", "go=r,u=rw", "u=wr,g=r,o=r", "go=rr,u=rw"] {
            assert_eq!(parse(text).as_deref(), Ok("0644"), "{text}");
        }
        for (text, mode) in [
            ("000", "0000"),
            ("7777", "7777"),
            ("02775", "2775"),
            ("a=", "0000"),
            ("u=rwx,go=", "0700"),
            ("a=rx", "0555"),
        ] {
            assert_eq!(parse(text).as_deref(), Ok(mode), "{text}");
        }
    }

    #[test]
    fn special_bits_require_their_class() {
        for (text, mode) in [
            ("u=rwxs,go=rx", "4755"),
            ("u=rwx,g=rxs,o=", "2750"),
            ("ug=rwxs,o=", "6770"),
            ("a=rwxt", "1777"),
        ] {
            assert_eq!(parse(text).as_deref(), Ok(mode), "{text}");
        }
        assert_eq!(parse("ug=rw,o=s"), Err(ModeError::Permission));
        assert_eq!(parse("ug=rwt,o=r"), Err(ModeError::Permission));
    }

    #[test]
    fn invalid_mode_reports_reason() {
        let invalid = [
            ("", ModeError::Unknown),
            (" 644", ModeError::Unknown),
            ("-644", ModeError::Unknown),
            ("64", ModeError::Digits),
            ("10644", ModeError::Digits),
            ("0o644", ModeError::Digits),
            ("648", ModeError::Digits),
            ("rw-r--r--", ModeError::Relative),
            ("u+x,go=r", ModeError::Relative),
            ("u-x=r,go=", ModeError::Relative),
            ("u=rw", ModeError::Missing),
            ("u=rw,g=r", ModeError::Missing),
            ("u=rw,a=r", ModeError::Twice),
            ("uu=rw,go=r", ModeError::Twice),
            ("u=X,go=r", ModeError::Permission),
            ("u=rw,go=u", ModeError::Permission),
            ("k=rw,go=r", ModeError::Class),
            ("u=rw,=r,go=r", ModeError::Class),
            ("u=rw,go=r,", ModeError::Unknown),
            ("u", ModeError::Unknown),
        ];
        for (text, reason) in invalid {
            assert_eq!(parse(text), Err(reason), "{text:?}");
        }
    }

    #[test]
    fn json_accepts_only_four_digits() {
        let read = serde_json::from_str::<Mode>;
        assert_eq!(read(r#""0644""#).unwrap().bits(), 0o644);
        for wrong in [r#""644""#, "420", r#""u=rw,go=r""#, r#""8644""#, "null"] {
            assert!(read(wrong).is_err(), "{wrong}");
        }
    }

    proptest! {
        #[test]
        fn every_mode_round_trips(bits in 0_u32..=0o7777) {
            let mode = Mode::from_bits(bits).unwrap();
            prop_assert_eq!(mode.to_string().parse::<Mode>(), Ok(mode));
        }

        #[test]
        fn parsed_mode_is_in_range(text in "[ugoarwxst=,+0-9 -]{0,12}") {
            if let Ok(mode) = text.parse::<Mode>() {
                prop_assert!(mode.bits() <= 0o7777);
            }
        }
    }

    #[test]
    fn from_bits_rejects_excess_bits() {
        assert_eq!(Mode::from_bits(0o10000), None);
    }
}
