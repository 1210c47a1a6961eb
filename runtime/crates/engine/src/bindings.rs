//! Bindings of the contract, generated from `wit/`. [`super::convert`] translates these types, and
//! no code outside this directory uses them.

#![allow(
    missing_docs,
    clippy::all,
    clippy::pedantic,
    reason = "generated code; the WIT is its documentation"
)]

wasmtime::component::bindgen!({
    path: "../../../wit",
    world: "full-resource-type",
    imports: { default: trappable },
    // Required because calls of providers are async. Their bindings are in host-functions.
    require_store_data_send: true,
    exports: {
        "runtime:module/lifecycle": async,
        "runtime:module/records.read": async,
        "runtime:module/refresh": async,
        "runtime:module/actions": async,
        "runtime:module/safety": async,
        "runtime:module/recovery": async,
    },
    with: {
        "runtime:host": host_functions::bindings::runtime::host,
    },
});

use exports::runtime::module::{definition, lifecycle, orders, records, safety, test_view};
use host_functions::contract::Extensible;
use runtime::module::{descriptors, types};

host_functions::extensible! {
    definition::Block { attributes }
    definition::Compiled { assets, warnings }
    definition::Description { attributes, blocks, outputs, ensure, capabilities, selectors }
    definition::EnsureVocabulary {}
    definition::Output {}
    definition::Program {}
    definition::RecordSelectors {}
    definition::Semantics { claims, effects, programs }
    descriptors::AssetRequest {}
    descriptors::Attribute {}
    descriptors::Capability { program }
    descriptors::ProgramRequest {}
    lifecycle::Change { content }
    lifecycle::ContentChange {}
    lifecycle::Needed { changes, planned, validation }
    lifecycle::Outcome {}
    lifecycle::PlannedObject {}
    lifecycle::Reading { validation }
    lifecycle::Validation {}
    orders::Edge {}
    records::RecordedState {}
    safety::Conflict {}
    safety::Safety { claims }
    test_view::TestedState {}
    types::Claim {}
    types::Diagnostic {}
    types::Effect {}
    types::Footprint { claims, effects }
}

impl Extensible for lifecycle::CheckResult {
    fn required_key(&self) -> Option<&str> {
        match self {
            Self::InSync(reading) => reading.required_key(),
            Self::NeedsApply(needed) => needed.required_key(),
            Self::Skipped(_) | Self::CannotPlan(_) => None,
        }
    }
}

impl Extensible for lifecycle::Verification {
    fn required_key(&self) -> Option<&str> {
        match self {
            Self::Converged(_) => None,
            Self::NotConverged(changes) => changes.required_key(),
        }
    }
}
