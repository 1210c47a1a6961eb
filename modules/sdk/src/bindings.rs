//! Rust bindings of the contract, which `wit-bindgen` generates from the world
//! `full-resource-type`, and of the package `runtime:unstable`.
//!
//! Types and traits are those of the WIT files, with their documentation. Host calls are imports
//! of the component. They panic outside a component.

wit_bindgen::generate!({
    // A component imports only the functions that it calls.
    inline: "
        package runtime:sdk;

        world resource-type {
            include runtime:module/full-resource-type@1.1.0;
            include runtime:unstable/imports@0.1.0;
        }
    ",
    path: "wit",
    world: "runtime:sdk/resource-type",
    pub_export_macro: true,
    generate_all,
    additional_derives: [PartialEq],
    additional_derives_ignore: ["needed", "check-result"],
    runtime_path: "::runtime_sdk::__wit_bindgen::rt",
    default_bindings_module: "::runtime_sdk::bindings",
});
