//! Symbolic modes as GNU `chmod` reads them, such as `u+rwX,go-w`. Their result depends on the mode that a file has.

use serde::{Deserialize, Serialize};

use crate::{AttributeType, Diagnostic, Type, Value};

/// A clause without a class, such as `+w`, leaves these bits out.
const UMASK: u32 = 0o022;
const SET_ID_BITS: u32 = 0o6000;

/// Text of a symbolic mode.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ModeChange(pub String);

impl ModeChange {
    /// Returns the mode that `chmod` makes of `mode`, with the umask 022. An invalid text changes nothing.
    pub fn apply(&self, mode: u32, is_directory: bool) -> u32 {
        self.try_apply(mode, is_directory).unwrap_or(mode)
    }

    /// Checks the text of this `attribute`.
    ///
    /// # Errors
    /// If `chmod` refuses it, or if a second `chmod` could change a file again.
    pub fn check(&self, attribute: &str) -> Result<(), Diagnostic> {
        let settles = |mode, is_directory| {
            self.try_apply(mode, is_directory)
                .is_some_and(|once| self.apply(once, is_directory) == once)
        };
        let problem = if self.0.len() > 100 || self.try_apply(0, false).is_none() {
            "is not a symbolic mode"
        } else if (0..=0o777).all(|mode| settles(mode, false) && settles(mode, true)) {
            return Ok(());
        } else {
            "would change a file again in the next run"
        };
        Err(Diagnostic::at(attribute, format!("`{attribute}` {problem}")).hint("write it as for `chmod`, such as `u+rwX,go-w`: with `X`, only directories and programs become executable"))
    }

    fn try_apply(&self, mode: u32, is_directory: bool) -> Option<u32> {
        self.0.split(',').try_fold(mode, |mode, clause| apply_clause(clause, mode, is_directory))
    }
}

impl AttributeType for ModeChange {
    fn attribute_type() -> Type {
        Type::String
    }

    fn from_value(attribute: &str, value: Value) -> Result<Self, Diagnostic> {
        let change = Self(String::from_value(attribute, value)?);
        change.check(attribute).map(|()| change)
    }
}

/// Applies a clause such as `go-w`, or `u+r-x`.
fn apply_clause(clause: &str, mut mode: u32, is_directory: bool) -> Option<u32> {
    const OPERATORS: [char; 3] = ['+', '-', '='];
    let (classes, operations) = clause.split_at(clause.find(OPERATORS)?);
    let named = bits_of(classes, &[('u', 0o4700), ('g', 0o2070), ('o', 0o1007), ('a', 0o7777)])?;
    let (cleared, changed) = if named == 0 { (0o7777, 0o7777 & !UMASK) } else { (named, named) };
    for (operator, permissions) in
        operations.matches(OPERATORS).zip(operations.split(OPERATORS).skip(1))
    {
        let search = if is_directory || mode & 0o111 != 0 { 0o111 } else { 0 };
        let bits = changed
            & match permissions {
                "u" => (mode >> 6 & 7) * 0o111,
                "g" => (mode >> 3 & 7) * 0o111,
                "o" => (mode & 7) * 0o111,
                _ => bits_of(
                    permissions,
                    &[
                        ('r', 0o444),
                        ('w', 0o222),
                        ('x', 0o111),
                        ('X', search),
                        ('s', SET_ID_BITS),
                        ('t', 0o1000),
                    ],
                )?,
            };
        mode = match operator {
            "+" => mode | bits,
            "-" => mode & !bits,
            _ if is_directory => mode & (!cleared | SET_ID_BITS) | bits,
            _ => mode & !cleared | bits,
        };
    }
    Some(mode)
}

fn bits_of(letters: &str, table: &[(char, u32)]) -> Option<u32> {
    letters
        .chars()
        .try_fold(0, |all, letter| Some(all | table.iter().find(|(known, _)| *known == letter)?.1))
}
