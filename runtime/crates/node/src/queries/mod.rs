//! Commands that read the node and its records, or release a claim. None of them changes a
//! resource.

pub(crate) mod discover;
pub(crate) mod on_record;
pub(crate) mod policy_needs;
pub(crate) mod status;
pub(crate) mod suggest_policy;
pub(crate) mod why;
