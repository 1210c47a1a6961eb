//! Bindings of the contract, generated from `wit/`. [`super::convert`] translates these types, and
//! no code outside this directory uses them.

#![allow(
    missing_docs,
    clippy::all,
    clippy::pedantic,
    reason = "generated code; the WIT is its documentation"
)]

wasmtime::component::bindgen!({
    inline: "
        package runtime:engine;

        world all {
            include runtime:module/full-resource-type@1.1.0;
            include runtime:module/provider@1.1.0;
        }
    ",
    path: "../../../wit",
    world: "runtime:engine/all",
    imports: { default: trappable },
    // Required because calls of providers are async. Their bindings are in host-functions.
    require_store_data_send: true,
    with: {
        "runtime:host": host_functions::bindings::runtime::host,
    },
});

use exports::runtime::module::{
    definition, lifecycle, options_definition, orders, records, safety, test_view,
};
use host_functions::contract::Extensible;
use runtime::module::{descriptors, types};

host_functions::extensible! {
    definition::Description { attributes, blocks, capabilities }
    definition::Semantics { queries, runs }
    descriptors::Attribute {}
    descriptors::Capability { program }
    lifecycle::Needed { requests }
    options_definition::Description { options, capabilities }
    options_definition::Semantics {}
}

impl lifecycle::Context {
    /// Returns the context of a resource that no run has seen before.
    pub(crate) fn without_history(remaining: std::time::Duration) -> Self {
        Self {
            remaining_ms: remaining.as_secs() * 1000,
            reason: lifecycle::OperationReason::Converge,
            staging_name: None,
            prior: None,
            changed: Vec::new(),
            follows_failure: false,
            performed: Vec::new(),
            is_removal: false,
            live: true,
            more: Vec::new(),
        }
    }
}

impl Extensible for definition::Compiled {}
impl Extensible for lifecycle::Verification {}
impl Extensible for options_definition::CompiledOptions {}
impl Extensible for orders::Edge {}
impl Extensible for records::RecordedState {}
impl Extensible for safety::Conflict {}
impl Extensible for safety::Safety {}
impl Extensible for test_view::TestedState {}
impl Extensible for types::Footprint {}

impl Extensible for definition::Block {
    fn required_key(&self) -> Option<&str> {
        self.attributes.required_key()
    }
}

impl Extensible for lifecycle::CheckResult {
    fn required_key(&self) -> Option<&str> {
        match self {
            Self::NeedsApply(needed) => needed.required_key(),
            Self::InSync(_) | Self::Skipped(_) | Self::CannotPlan(_) => None,
        }
    }
}
