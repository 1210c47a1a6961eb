//! The clients of PostgreSQL and MySQL, for the resource types that manage their objects. Both log in
//! as the administrator through a local socket, and read their script from standard input.

use runtime_sdk::simple::{Diagnostic, require};

pub mod mysql;
pub mod postgres;

/// Rejects a name that a server would cut, or that has a control character.
pub fn check_name(attribute: &str, name: &str, max_bytes: usize) -> Result<(), Diagnostic> {
    let is_valid = (1..=max_bytes).contains(&name.len()) && !name.contains(char::is_control);
    require(
        is_valid,
        attribute,
        &format!("must have 1 to {max_bytes} bytes, and no control character"),
    )
}
