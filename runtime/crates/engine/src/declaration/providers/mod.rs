//! Selection of providers, and defaults for their options.
//!
//! [`select()`] chooses the provider of a resource on a node, from data alone. [`NoOptions`]
//! replaces a missing options block. Nothing here runs a provider, or depends on the name of a
//! provider or type.

mod options;
mod select;

pub use options::{NoOptions, missing_option};
pub use select::{
    ExcludedProvider, ExclusionReason, NodeIdentity, ProviderPreference, ProviderSelectionError,
    candidates_of, select,
};
