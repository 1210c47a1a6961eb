//! Rust bindings of the contract, which `wit-bindgen` generates from the world
//! `full-resource-type`.
//!
//! Types and traits are those of the WIT files, with their documentation. Host calls are imports
//! of the component. They panic outside a component.

wit_bindgen::generate!({
    path: "../../wit",
    world: "full-resource-type",
    pub_export_macro: true,
    generate_all,
    additional_derives: [PartialEq],
    additional_derives_ignore: ["needed", "check-result"],
    runtime_path: "::runtime_sdk::__wit_bindgen::rt",
    default_bindings_module: "::runtime_sdk::bindings",
});
