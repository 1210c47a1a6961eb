//! Formats the report of a run, as text or as JSON.
//!
//! The functions convert a [`Report`](runtime_model::report::Report) or a part of it, and have no
//! side effects. The caller selects colours and details with a [`ReportStyle`].
//!
//! Text from a module, a manifest or the node is escaped when it enters the program. As a second
//! defence, it passes through [`host_access::terminal`] here, which leaves escaped text unchanged.

pub use amounts::{duration, size};
pub use cause::{FailureCause, cause, describe_failure, failure_text, outcome_sentence};
pub use json::{conclusion, resource_record};
pub use palette::Palette;
pub use review::{Review, Topic};
pub use text::{ReportStyle, blocks, body, counts, note_lines, render, result_lines, summary};
pub use values::value;

mod amounts;
mod cause;
mod changes;
mod commands;
mod json;
mod palette;
mod resource;
mod review;
mod roles;
mod text;
mod values;

pub mod samples;
