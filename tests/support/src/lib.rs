//! Test kit for the whole program: scratch nodes, machines, hostile guests, and inspection of what
//! a run left.
//!
//! [`TestNode`] runs the program as a command. [`InProcessNode`] runs the pipeline in the test
//! process. [`machine`] provides whole machines to run the program in.

#![allow(
    clippy::disallowed_methods,
    reason = "the test kit makes directories, files and processes for tests"
)]

pub use command_output::CommandOutput;
pub use in_process_node::InProcessNode;
pub use ledger::Ledger;
pub use tamper::{replace_component, tamper};
/// Real machines: Debian, booted or not, and Alpine.
pub use test_machine as machine;
pub use test_node::TestNode;
pub use tree::Tree;

pub mod account_tools;
pub mod cases;
pub mod code_cache;
pub mod guests;
pub mod https;
pub mod in_process_node;
pub mod ledger;
pub mod markdown;
pub mod mount;
pub mod steps;
pub mod tree;

mod command_output;
mod tamper;
mod test_node;

/// The rule of a policy that gives built-in types all permissions that no other rule restricts.
pub const ALLOW_BUILTINS: &str = "builtins { allow = [\"*\"] }\n";
