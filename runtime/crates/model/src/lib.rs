//! Data types that several steps share.
//!
//! They parse and format their own text forms. They do not read files, run guests or import a
//! step.

pub mod asset;
pub mod attribute_path;
pub mod author;
pub mod builtins;
pub mod cache;
pub mod canonical;
pub mod catalog;
pub mod confirm;
pub mod description;
pub mod desired_state;
pub mod digest;
pub mod error;
pub mod expression;
pub mod health;
pub mod ids;
pub mod instance_key;
pub mod key;
pub mod kind;
pub mod node_query;
pub mod parallel;
pub mod project;
pub mod properties;
pub mod provider;
pub mod rehearsal;
pub mod report;
pub mod review;
pub mod saved_plan;
pub mod secret;
pub mod selection;
pub mod status;
pub mod undo_limits;
pub mod units;
