//! Rust bindings of the provider contract, which `wit-bindgen` generates from the world
//! `provider`. The types that it shares with the world `resource-type` are those of
//! [`crate::bindings`].

wit_bindgen::generate!({
    path: "wit",
    world: "provider",
    pub_export_macro: true,
    generate_all,
    additional_derives: [PartialEq],
    runtime_path: "::runtime_sdk::__wit_bindgen::rt",
    default_bindings_module: "::runtime_sdk::provider::bindings",
    with: {
        "runtime:module/types@1.1.0": crate::bindings::runtime::module::types,
        "runtime:module/descriptors@1.1.0": crate::bindings::runtime::module::descriptors,
        "runtime:module/parameters@1.1.0": crate::bindings::runtime::module::parameters,
        "runtime:host/types@1.1.0": crate::bindings::runtime::host::types,
        "runtime:host/results@1.1.0": crate::bindings::runtime::host::results,
        "runtime:host/files@1.1.0": crate::bindings::runtime::host::files,
        "runtime:host/assets@1.1.0": crate::bindings::runtime::host::assets,
        "runtime:host/accounts@1.1.0": crate::bindings::runtime::host::accounts,
        "runtime:host/processes@1.1.0": crate::bindings::runtime::host::processes,
        "runtime:host/systemd@1.1.0": crate::bindings::runtime::host::systemd,
        "runtime:host/packages@1.1.0": crate::bindings::runtime::host::packages,
        "runtime:host/secrets@1.1.0": crate::bindings::runtime::host::secrets,
        "runtime:host/http@1.1.0": crate::bindings::runtime::host::http,
        "runtime:host/facts@1.1.0": crate::bindings::runtime::host::facts,
        "runtime:host/log@1.1.0": crate::bindings::runtime::host::log,
    },
});
