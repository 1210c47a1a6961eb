//! Builds a complete provider from its specific part: [`Provider`] of a [`NativeManager`].
//!
//! The specific part names the provider, the supported systems, the package manager, its
//! architecture names and its limits. The rest is the same for all providers and defined here:
//! compiling the options, and reading and changing the node with [`PackageOperations`].

use std::marker::PhantomData;

use runtime_sdk::provider::{
    OptionsSemantics, ProviderContext, ProviderDefinition, ProviderLifecycle, System,
};
use runtime_sdk::{
    Asset, AssetRef, Attribute, Capability, Compiled, DefinitionResult, Diagnostic, Footprint,
    NodeResult, Outcome, Parameters,
};

use crate::desired::Desired;
use crate::observation::Observation;
use crate::operations::{PackageOperations, capabilities, perform};
use crate::options::{OfferedOptions, Options};

/// Specific part of a provider.
pub trait NativeManager: 'static {
    /// Name of the provider, of its options block, and of the package manager in host calls.
    const NAME: &'static str;

    /// Summary of the provider, in one sentence.
    const SUMMARY: &'static str;

    /// Supported systems, by the `ID` in os-release.
    const SYSTEMS: &'static [&'static str];

    /// Architecture names of other package managers, each with the name that this one uses.
    const ARCHITECTURES: &'static [(&'static str, &'static str)];

    /// Supported options.
    const OFFERS: OfferedOptions;

    /// Rejects attributes that the package manager does not support.
    ///
    /// # Errors
    /// If the desired state has one.
    fn refuse(desired: &Desired) -> Result<(), Diagnostic>;
}

/// Provider with the specific part `N`: `runtime_sdk::export_provider!(Provider<Apt>);`.
pub struct Provider<N>(PhantomData<N>);

impl<N: NativeManager> Provider<N> {
    /// Returns this package manager's name for an architecture. A name without a translation is
    /// returned unchanged.
    pub fn architecture(word: &str) -> &str {
        N::ARCHITECTURES.iter().find(|(other, _)| *other == word).map_or(word, |(_, own)| *own)
    }

    /// Returns the desired state with this package manager's name for the architecture.
    fn native(desired: &Desired) -> Desired {
        let architecture =
            desired.architecture.as_deref().map(|word| Self::architecture(word).to_owned());
        Desired { architecture, ..desired.clone() }
    }

    fn operations(options: &Options) -> PackageOperations<'_> {
        PackageOperations {
            manager: N::NAME,
            index_max_age: options.index_max_age,
            recommends: options.recommends,
            start_services: options.start_services.unwrap_or(true),
            source: options.source.as_ref().and_then(Asset::name),
            release: options.release.as_deref(),
        }
    }
}

impl<N: NativeManager> ProviderDefinition for Provider<N> {
    const TYPE: &'static str = "package";
    const NAME: &'static str = N::NAME;
    const SCHEMA_VERSION: u32 = 1;
    const SUMMARY: &'static str = N::SUMMARY;

    // The options depend on `OFFERS`: see `attributes`.
    type Attributes = ();
    type Options = Options;
    type Desired = Desired;

    fn systems() -> Vec<System> {
        N::SYSTEMS.iter().copied().map(System::id).collect()
    }

    fn attributes() -> Vec<Attribute> {
        N::OFFERS.attributes()
    }

    fn capabilities() -> Vec<Capability> {
        capabilities()
    }

    fn compile(parameters: &Parameters) -> DefinitionResult<Compiled<Options>> {
        N::OFFERS.compile(parameters)
    }

    fn assign_asset(options: &mut Options, slot: &str, asset: AssetRef) -> DefinitionResult<()> {
        Asset::assign_slot(options.source.as_mut(), "source", slot, asset)
    }

    fn validate(
        options: &Options,
        _base: &Footprint,
        desired: Option<&Desired>,
    ) -> DefinitionResult<OptionsSemantics> {
        N::OFFERS.check(options)?;
        if let Some(desired) = desired {
            N::refuse(desired)?;
        }
        Ok(options.semantics()?)
    }
}

impl<N: NativeManager> ProviderLifecycle for Provider<N> {
    type Observation = Observation;

    fn read(
        desired: &Desired,
        options: &Options,
        _context: &ProviderContext,
    ) -> NodeResult<Observation> {
        Self::operations(options).read(&Self::native(desired))
    }

    fn apply(
        desired: &Desired,
        options: &Options,
        current: &Observation,
        _context: &ProviderContext,
    ) -> NodeResult<Outcome> {
        Self::operations(options).apply(&Self::native(desired), current)
    }

    fn perform(
        action: &str,
        _desired: &Desired,
        options: &Options,
        _context: &ProviderContext,
    ) -> NodeResult<Outcome> {
        perform(action, &Self::operations(options))
    }

    /// Continuing is always safe: the package manager completes an interrupted installation when
    /// the same package is requested again.
    fn recover(
        _desired: &Desired,
        _options: &Options,
        _operation: &runtime_sdk::InterruptedOperation,
        _context: &ProviderContext,
    ) -> NodeResult<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests;
