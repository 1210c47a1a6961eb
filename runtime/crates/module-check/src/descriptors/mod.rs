//! Generates the JSON Schema and the reference page of a resource type from its description.
//!
//! The output of `module inspect` is part of `cli/`, because it also shows the component and its
//! permissions.

mod page;
mod schema;

pub use page::{index_page, type_page};
pub use schema::{options_schema, schema};
