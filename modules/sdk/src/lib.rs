//! SDK for resource types and providers of `runtime`.
//!
//! A resource type is one WebAssembly component that exports the world `resource-type` of `wit/`.
//! This crate generates the bindings of that world and offers simpler Rust traits on top of them:
//!
//! - [`simple::Simple`]: one struct and three functions. Start here. The others are for types that
//!   need assets, orders, blocks or rules for replacement.
//! - [`Definition`]: the pure half. It runs on the controller, and again on the node to check the
//!   bundle.
//! - [`StateType`]: the half that runs on the node, for types that read a state, compare it and
//!   apply the difference.
//! - [`ResourceType`]: the same half for all other types: commands, refresh, prerequisites. Every
//!   `StateType` implements it.
//!
//! The attributes of a declaration are the fields of a struct that derives
//! [`Attributes`](trait@Attributes). The derive generates descriptors and readers from the fields.
//!
//! A module implements `Definition` and one of the other two traits for a type, and calls
//! `runtime_sdk::export_resource_type!(Thing);`. The macro adds the behaviour that all types
//! share: strict decoding, canonical JSON, and one comparison for check and verify.
//!
//! A type that delegates its work to providers (such as apt for package) sets
//! [`Definition::HAS_PROVIDERS`]. It calls the selected provider through [`selected_provider`]. A
//! provider is a separate component, written with [`provider`].
//!
//! A module that needs neither trait can implement the generated traits of [`bindings`] and call
//! [`export_component!`].
//!
//! Definitions can be tested without WebAssembly: [`testing`] runs them natively, with attributes
//! from memory. Host calls work only in a component.

#![deny(missing_docs)]

// The code that `export!` generates refers to this crate as `runtime_sdk`, also inside the crate.
extern crate self as runtime_sdk;

#[expect(missing_docs, reason = "generated: some items of the WIT cannot have documentation")]
#[allow(
    clippy::all,
    clippy::allow_attributes_without_reason,
    unused_qualifications,
    reason = "generated code"
)]
pub mod bindings;

pub mod json;

pub mod diagnostic;

pub mod attribute;

pub mod attribute_type;

pub mod block;

pub mod output;

pub mod attributes;

pub mod ensure;

pub mod parameters;

pub mod values;

pub mod path;

pub mod principal;

pub mod account;

mod access;

mod impact;

pub mod definition;

pub mod rules;

pub mod catalog;

pub mod node;

pub mod simple;

pub mod state_type;

pub mod resource_type;

pub mod processes;

mod text;

pub mod provider;

pub mod selected_provider;

mod source_file;

mod file_name;

mod ownership;

mod chmod;
pub mod mode;

mod validation_program;

pub mod log;

#[doc(hidden)]
pub mod panic;

pub mod testing;

mod adapter;

#[cfg(all(target_family = "wasm", feature = "allocator"))]
mod memory;

pub use account::{AccountId, AccountName};
pub use adapter::{Adapter, HeldWork};
pub use attribute::{Attribute, Type};
pub use attribute_type::AttributeType;
pub use attributes::Attributes;
pub use bindings::exports::runtime::module::definition::{
    Access, AccessKind, AssetRequest, AssetSource, Capability, CommandEffect, DefinitionError,
    EnsureVocabulary, Facilities, RecordSelectors, Semantics,
};
pub use bindings::exports::runtime::module::lifecycle::{
    Action, Change, ContentChange, Context, PlannedKind, PlannedObject, Prior, Validation,
};
pub use bindings::exports::runtime::module::orders::{Edge, EdgeReason};
pub use bindings::exports::runtime::module::records::RecordedState;
pub use bindings::exports::runtime::module::safety::{Conflict, Safety};
pub use bindings::exports::runtime::module::test_view::TestedState;
pub use bindings::runtime::host::results::{
    Diagnostic, EffectClass, Failure, InterruptedOperation, LifecycleError, OperationReason,
    Outcome,
};
pub use bindings::runtime::host::types::{HostError, Text};
pub use bindings::runtime::host::{
    accounts, assets, facts, files, http, packages, secrets, systemd, undo,
};
pub use bindings::runtime::module::catalog_view::Peer;
pub use bindings::runtime::module::descriptors::Role;
pub use bindings::runtime::module::types::{
    AssetRef, Claim, Digest, Effect, Footprint, Part, Qualifier, ResourceId,
};
pub use bindings::runtime::unstable;
pub use block::Block;
pub use catalog::{Catalog, TypedPeer};
pub use chmod::ModeChange;
pub use definition::{Compiled, Definition};
pub use diagnostic::DefinitionResult;
pub use ensure::{Ensure, Presence, Vocabulary};
pub use file_name::FileName;
pub use impact::{Impact, ImpactKind};
pub use mode::Mode;
pub use node::{HostCall, NodeResult, Progress};
pub use output::Output;
pub use ownership::Ownership;
pub use parameters::{Child, Parameters};
pub use principal::Principal;
pub use resource_type::{CheckResult, Needed, Reading, ResourceType, Verification};
pub use rules::Rules;
pub use runtime_sdk_derive::{AttributeType, Attributes, Ensure};
#[doc(hidden)]
pub use serde as __serde;
pub use serde_json::Value;
pub use source_file::source_file;
pub use state_type::StateType;
pub use text::Encoding;
pub use validation_program::ValidationProgram;
pub use values::{Asset, Bytes, FileText, Sensitive};
#[doc(hidden)]
pub use wit_bindgen as __wit_bindgen;

/// Exports the component of a [`ResourceType`]: `export_resource_type!(File);`. Call it once per
/// crate.
#[macro_export]
macro_rules! export_resource_type {
    ($resource_type:ty) => {
        const _: () = {
            type Exported = $crate::Adapter<$resource_type>;
            $crate::export_component!(Exported);
        };
    };
}

/// Exports a component that implements the generated `Guest` traits of [`bindings`]
/// directly. The argument is the identifier of its type. Call
/// it once per crate.
#[macro_export]
macro_rules! export_component {
    ($component:ident) => {
        $crate::__report_panics!();
        $crate::bindings::export!($component with_types_in $crate::bindings);
    };
}

/// Compiles the code of the authoring guide as doc tests of this crate.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/authors/module-authoring.md")]
mod authoring_guide {}
