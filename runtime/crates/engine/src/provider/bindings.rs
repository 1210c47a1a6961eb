//! Bindings of the world `provider`. Types shared with the world `resource-type` come from
//! [`crate::bindings`]. No code outside this directory uses them.

#![allow(
    missing_docs,
    clippy::all,
    clippy::pedantic,
    reason = "generated code; the WIT is its documentation"
)]

wasmtime::component::bindgen!({
    path: "../../../wit",
    world: "provider",
    imports: { default: trappable },
    exports: { "runtime:module/provider-lifecycle": async },
    with: {
        "runtime:host": host_functions::bindings::runtime::host,
        "runtime:module/types": crate::bindings::runtime::module::types,
        "runtime:module/descriptors": crate::bindings::runtime::module::descriptors,
        "runtime:module/parameters": crate::bindings::runtime::module::parameters,
    },
});

use exports::runtime::module::options_definition;

host_functions::extensible! {
    options_definition::Description { options, capabilities }
    options_definition::Semantics {}
}

impl host_functions::contract::Extensible for options_definition::CompiledOptions {}
