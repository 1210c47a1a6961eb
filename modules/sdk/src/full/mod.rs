//! The full lifecycle of a resource type, for what [`Simple`](crate::simple::Simple) cannot say: assets,
//! blocks, providers, commands and prerequisites.
//!
//! - [`Definition`] is the pure half. It runs on the controller, and again on the node to check the
//!   bundle. Its attributes are the fields of a struct that derives [`Attributes`](trait@Attributes).
//! - [`ResourceType`] is the half that runs on the node: check, apply and verify.
//! - [`StateType`] is its state-based form: read a state, compare it, and apply the difference.
//!
//! A module implements `Definition` and one of the other two, and calls
//! [`export_resource_type!`](crate::export_resource_type). The macro adds strict decoding and canonical JSON.
//!
//! A type that delegates its work to providers sets [`Definition::HAS_PROVIDERS`], and calls them
//! through [`selected_provider`].
//!
//! The root of the crate has each of these names too.

pub mod account;
pub mod attribute;
pub mod attribute_type;
pub mod attributes;
pub mod block;
pub mod catalog;
pub mod definition;
pub mod diagnostic;
pub mod ensure;
pub mod json;
pub mod log;
pub mod mode;
pub mod node;
pub mod output;
pub mod parameters;
pub mod path;
pub mod principal;
pub mod processes;
pub mod resource_type;
pub mod rules;
pub mod selected_provider;
pub mod state_type;
pub mod values;

pub use self::account::{AccountId, AccountName};
pub use self::attribute::{Attribute, Type};
pub use self::attribute_type::AttributeType;
pub use self::attributes::Attributes;
pub use self::block::Block;
pub use self::catalog::{Catalog, TypedPeer};
pub use self::definition::{Compiled, Definition};
pub use self::diagnostic::DefinitionResult;
pub use self::ensure::{Ensure, Presence, Vocabulary};
pub use self::mode::Mode;
pub use self::node::{HostCall, NodeResult, Progress};
pub use self::output::Output;
pub use self::parameters::{Child, Parameters};
pub use self::principal::Principal;
pub use self::resource_type::{CheckResult, Needed, Reading, ResourceType, Verification};
pub use self::rules::Rules;
pub use self::state_type::StateType;
pub use self::values::{Asset, Bytes, FileText, Sensitive};
pub use crate::adapter::{Adapter, HeldWork};
pub use crate::bindings::exports::runtime::module::definition::{
    Access, AccessKind, AssetRequest, AssetSource, Capability, CommandEffect, DefinitionError,
    EnsureVocabulary, Facilities, RecordSelectors, Semantics,
};
pub use crate::bindings::exports::runtime::module::lifecycle::{
    Action, Change, ContentChange, Context, PlannedKind, PlannedObject, Prior, Validation,
};
pub use crate::bindings::exports::runtime::module::orders::{Edge, EdgeReason};
pub use crate::bindings::exports::runtime::module::records::RecordedState;
pub use crate::bindings::exports::runtime::module::safety::{Conflict, Safety};
pub use crate::bindings::exports::runtime::module::test_view::TestedState;
pub use crate::bindings::runtime::host::results::{
    Diagnostic, EffectClass, Failure, InterruptedOperation, LifecycleError, OperationReason,
    Outcome,
};
pub use crate::bindings::runtime::host::types::{HostError, Text};
pub use crate::bindings::runtime::host::{
    accounts, assets, facts, files, http, packages, secrets, systemd, undo,
};
pub use crate::bindings::runtime::module::catalog_view::Peer;
pub use crate::bindings::runtime::module::descriptors::Role;
pub use crate::bindings::runtime::module::types::{
    AssetRef, Claim, Digest, Effect, Footprint, Part, Qualifier, ResourceId,
};
pub use crate::bindings::runtime::unstable;
pub use crate::chmod::ModeChange;
pub use crate::file_name::FileName;
pub use crate::impact::{Impact, ImpactKind};
pub use crate::ownership::Ownership;
pub use crate::source_file::source_file;
pub use crate::text::Encoding;
pub use crate::validation_program::ValidationProgram;
pub use runtime_sdk_derive::{AttributeType, Attributes, Ensure};
pub use serde_json::Value;
