//! SDK for providers. A provider is the component that implements a resource type on some systems,
//! such as apt for package.
//!
//! As for a resource type, there are two traits. [`ProviderDefinition`] is the pure half, and
//! [`ProviderLifecycle`] is the half that accesses the node. A provider implements both for one
//! type and calls `runtime_sdk::export_provider!(Apt);`. Its options are the fields of a struct
//! that derives [`Attributes`](trait@crate::Attributes).
//!
//! The resource type defines the data that it exchanges with its providers: its desired state, and
//! the state that a provider observes. Put these types into a crate that both use.
//! [`crate::selected_provider`] describes how a type calls its provider.

mod adapter;

#[expect(missing_docs, reason = "generated: some items of the WIT cannot have documentation")]
#[allow(
    clippy::all,
    clippy::allow_attributes_without_reason,
    unused_qualifications,
    reason = "generated code"
)]
pub mod bindings;

pub use adapter::ProviderAdapter;
pub use bindings::exports::runtime::module::options_definition::{
    Semantics as OptionsSemantics, System,
};
pub use bindings::exports::runtime::module::provider_lifecycle::Context as ProviderContext;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::node::{NodeResult, not_supported};
use crate::{
    AssetRef, Attribute, Attributes, Capability, Compiled, DefinitionError, DefinitionResult,
    Footprint, InterruptedOperation, Outcome, Parameters,
};

/// The pure half of a provider.
pub trait ProviderDefinition: 'static {
    /// Name of the resource type that the provider implements.
    const TYPE: &'static str;

    /// Name of the provider and of its options block: lower-case letters, digits and `_`, starting
    /// with a letter.
    const NAME: &'static str;

    /// Version of the options' format, starting at 1.
    const SCHEMA_VERSION: u32;

    /// One sentence that names the tool or service that the provider uses.
    const SUMMARY: &'static str;

    /// The attributes of the options block: a struct that derives [`Attributes`](trait@Attributes).
    /// Use `()` if there are no options, or if [`attributes`](Self::attributes) lists them.
    type Attributes: Attributes;

    /// The compiled options. They must serialize deterministically and reject unknown fields.
    type Options: Serialize + DeserializeOwned + 'static;

    /// The desired state of the resource type. It may contain only the fields that the provider
    /// needs.
    type Desired: DeserializeOwned + 'static;

    /// Returns the supported systems, created with [`System::id`] or [`System::any`].
    fn systems() -> Vec<System>;

    /// Returns additional conditions on the running node, such as `init:systemd`. Empty by default.
    fn conditions() -> Vec<String> {
        Vec::new()
    }

    /// Returns the descriptors of all options. By default, these are those of
    /// [`Attributes`](Self::Attributes).
    fn attributes() -> Vec<Attribute> {
        Self::Attributes::attributes()
    }

    /// Returns the permissions that the provider requests.
    fn capabilities() -> Vec<Capability>;

    /// Returns the claims and effects that this provider adds to `base`, which are those of the
    /// type. May read only identity options. Empty by default.
    fn footprint(_base: &Footprint, _parameters: &Parameters) -> DefinitionResult<Footprint> {
        Ok(Footprint::empty())
    }

    /// Returns the options of a declaration. Without an options block, no option is set.
    fn compile(parameters: &Parameters) -> DefinitionResult<Compiled<Self::Options>>;

    /// Inserts the name of one asset that `compile` requested into the options.
    fn assign_asset(
        _options: &mut Self::Options,
        slot: &str,
        _asset: AssetRef,
    ) -> DefinitionResult<()> {
        Err(DefinitionError::Unsupported(format!(
            "`{}` requests no assets, so it has no slot `{slot}`",
            Self::NAME
        )))
    }

    /// Checks the options and returns their properties, including the footprint that
    /// [`footprint`](Self::footprint) returned. Must reject options that [`compile`](Self::compile)
    /// cannot produce, and any desired state that this provider does not support. `desired` is
    /// `None` while the state waits for the node.
    fn validate(
        options: &Self::Options,
        base: &Footprint,
        desired: Option<&Self::Desired>,
    ) -> DefinitionResult<OptionsSemantics>;
}

/// The half of a provider that accesses the node. Optional functions return an error by default.
pub trait ProviderLifecycle: ProviderDefinition {
    /// The observed state, in the format that the resource type reads.
    type Observation: Serialize + DeserializeOwned + 'static;

    /// Returns the parts of the object's identity that only the node knows, in the format that the
    /// resource type reads. May read only metadata.
    fn inspect(
        _desired: &Self::Desired,
        _options: &Self::Options,
        _context: &ProviderContext,
    ) -> NodeResult<Value> {
        Err(unsupported_error::<Self>("does not determine identities on the node"))
    }

    /// Returns the current state of the object and changes nothing. A missing object is a result
    /// and not an error.
    fn read(
        desired: &Self::Desired,
        options: &Self::Options,
        context: &ProviderContext,
    ) -> NodeResult<Self::Observation>;

    /// Changes the object from `current` to the desired state. The host ignores outputs in the
    /// result, because only the resource type has outputs.
    fn apply(
        desired: &Self::Desired,
        options: &Self::Options,
        current: &Self::Observation,
        context: &ProviderContext,
    ) -> NodeResult<Outcome>;

    /// Handles a change of a subscribed resource.
    fn refresh(
        _desired: &Self::Desired,
        _options: &Self::Options,
        _context: &ProviderContext,
    ) -> NodeResult<Outcome> {
        Err(unsupported_error::<Self>("does not support refresh"))
    }

    /// Runs a shared action, by its key.
    fn perform(
        action: &str,
        _desired: &Self::Desired,
        _options: &Self::Options,
        _context: &ProviderContext,
    ) -> NodeResult<Outcome> {
        Err(unsupported_error::<Self>(&format!("has no shared action `{action}`")))
    }

    /// Cleans up after an interrupted operation, so that the resource can safely be read and
    /// applied again. Unsupported by default: an operator must then inspect the node.
    fn recover(
        _desired: &Self::Desired,
        _options: &Self::Options,
        _operation: &InterruptedOperation,
        _context: &ProviderContext,
    ) -> NodeResult<()> {
        Err(unsupported_error::<Self>("cannot recover from an interrupted operation"))
    }
}

fn unsupported_error<T: ProviderDefinition + ?Sized>(what: &str) -> crate::LifecycleError {
    not_supported(format!("the provider `{}` {what}", T::NAME))
}

impl System {
    /// Matches systems with this `ID` in os-release, or with this id in `ID_LIKE`.
    pub fn id(id: &str) -> Self {
        Self { id: id.into(), versions: Vec::new() }
    }

    /// Matches any system that no other provider of the type names.
    pub fn any() -> Self {
        Self::id("*")
    }

    /// Restricts the match to these values of `VERSION_ID`. Systems without `VERSION_ID` always
    /// match.
    #[must_use]
    pub fn versions(mut self, versions: &[&str]) -> Self {
        self.versions = versions.iter().map(|version| (*version).to_owned()).collect();
        self
    }
}

impl OptionsSemantics {
    /// Creates the properties of options with this footprint, which adds to that of the type. They
    /// have no assets and no capabilities, and are not sensitive.
    pub fn new(footprint: Footprint) -> Self {
        Self {
            capabilities: Vec::new(),
            assets: Vec::new(),
            sensitive: false,
            footprint,
            more: Vec::new(),
        }
    }

    /// Adds a capability that the provider needs for the resource, in the form `files.write`.
    #[must_use]
    pub fn capability(mut self, name: &str) -> Self {
        self.capabilities.push(name.into());
        self
    }

    /// Adds an asset that the options name.
    #[must_use]
    pub fn asset(mut self, name: &str) -> Self {
        self.assets.push(name.into());
        self
    }
}

/// Exports the component of a provider: `export_provider!(Apt);`. Call it once per crate.
#[macro_export]
macro_rules! export_provider {
    ($provider:ty) => {
        const _: () = {
            type Exported = $crate::provider::ProviderAdapter<$provider>;
            $crate::__on_start!($crate::panic::report_panics);
    $crate::provider::bindings::export!(Exported with_types_in $crate::provider::bindings);
        };
    };
}
