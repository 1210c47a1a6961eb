//! The expression language: converts HCL text to expressions, and expressions to values.
//!
//! It does not know resource types, and prints nothing. It opens no files: the caller
//! provides them through [`evaluate::EvaluationScope`]. docs/reference/language.md is its manual.

pub mod blocks;
pub mod declared_type;
pub mod diagnostic;
pub mod evaluate;
pub mod format;
pub mod functions;
pub mod literal;
pub mod names;
pub mod notation;
pub mod number;
pub mod parse;
pub mod slots;
pub mod source;
pub mod suggest;
pub mod value;

pub mod jinja;
mod lower;
mod marks;
mod members;
mod node;
mod references;
mod templates;

pub use self::evaluate::Budget;
pub use self::lower::{Lowering, address_hint};
pub use self::node::{
    NodeEvaluationError, NodeExpressionError, NodeScope, NodeValue, check_node_expression,
    evaluate_on_node,
};
pub use self::references::role_address;
