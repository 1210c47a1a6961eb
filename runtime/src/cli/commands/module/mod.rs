//! `runtime module`: commands for authors of resource types.

pub(in crate::cli) mod build;
pub(super) mod check;
pub(super) mod inspect;
pub(super) mod list;
pub(super) mod new;
pub(super) mod publish;
mod subject;
pub(in crate::cli) mod trial;
