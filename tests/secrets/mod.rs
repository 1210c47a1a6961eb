//! Tests of invariant I7: sensitive values appear only where they are allowed.
#![allow(clippy::disallowed_methods, reason = "makes and looks at directories of its own")]

mod commands;
mod memory;
pub mod needles;
pub mod refusals;
