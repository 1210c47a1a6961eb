//! Components that are providers of a resource type, and their definition functions.
//!
//! On the node, host functions of the type's attempt call a provider through
//! [`selected_provider`]. The provider of a resource is selected elsewhere, in `declaration`.

#[cfg(target_os = "linux")]
mod attempt;
mod bindings;
mod convert;

use std::rc::Rc;

use runtime_model::asset::AssetRef;
use runtime_model::catalog::{Footprint, OptionsSemantics};
use runtime_model::ids::{ProviderName, ResourceId, TypeName};
use runtime_model::provider::ProviderDescription;
use serde_json::Value as Json;

#[cfg(target_os = "linux")]
pub use self::attempt::{ProviderSetup, selected_provider};
use self::bindings::exports::runtime::module::{
    options_definition as definition, provider_lifecycle as lifecycle,
};
use super::component::{Component, ComponentWorld, interface};
use super::contract::{CompiledDeclaration, Parameters, ValidatedState};
use super::convert::{footprint, parse_json, resource_id, wit_footprint};
use super::definition::{Session, is_identity};
use super::error::{DefinitionError, GuestCallError};

pub type Provider = Component<ProviderWorld>;

/// The world `provider` of `wit/`.
pub enum ProviderWorld {}

interface!(definition);
interface!(lifecycle);

impl ComponentWorld for ProviderWorld {
    type Description = ProviderDescription;
    type Definition = definition::GuestIndices;
    type Lifecycle = lifecycle::GuestIndices;
    type Optional = ();

    fn find_optional<T>(_: &wasmtime::component::InstancePre<T>) -> wasmtime::Result<()> {
        Ok(())
    }

    fn type_name(description: &ProviderDescription) -> &TypeName {
        &description.type_name
    }

    fn module_name(description: &ProviderDescription) -> TypeName {
        description.module_name().expect("loading rejects a longer name")
    }

    fn describe(
        session: &mut Session<Self>,
    ) -> Result<Result<ProviderDescription, String>, GuestCallError> {
        let answer = session.guest.call_describe(&mut session.store);
        Ok(convert::description(session.returned(answer)?))
    }
}

impl Provider {
    /// Returns the name of the provider, which is unique within its resource type.
    pub fn name(&self) -> &ProviderName {
        &self.description().name
    }

    /// Returns the claims and effects that the provider adds to `base`, the footprint from the
    /// resource type. `options` are those of the declaration.
    pub fn footprint(
        &self,
        id: &ResourceId,
        base: &Footprint,
        options: Rc<dyn Parameters>,
    ) -> Result<Footprint, DefinitionError> {
        let mut session = self.session("identity")?;
        let provider = self.clone();
        let readable = move |block: Option<&str>, name: &str| {
            block.is_some() || is_identity(&provider.description().options, name)
        };
        session.store.data_mut().show_declaration(options, Some(Rc::new(readable)));
        let answer =
            session.guest.call_identity(&mut session.store, &resource_id(id), &wit_footprint(base));
        let declared = session.answer(answer)?;
        session.checked(footprint(self.type_name(), declared))
    }

    /// Compiles the options of a declaration.
    pub fn compile_options(
        &self,
        id: &ResourceId,
        options: Rc<dyn Parameters>,
    ) -> Result<CompiledDeclaration, DefinitionError> {
        let mut session = self.session("compile-options")?;
        session.store.data_mut().show_declaration(options, None);
        let answer = session.guest.call_compile_options(&mut session.store, &resource_id(id));
        let compiled = session.answer(answer)?;
        session.checked(convert::compiled(compiled))
    }

    /// Puts the name of an asset into the options.
    pub fn assign_asset(
        &self,
        options: &Json,
        slot: &str,
        asset: &AssetRef,
    ) -> Result<Json, DefinitionError> {
        let mut session = self.session("assign-asset")?;
        let options = session.argument(options)?;
        let answer =
            session.guest.call_assign_asset(&mut session.store, &options, slot, &asset.to_string());
        let assigned = session.answer(answer)?;
        session.checked(parse_json(&assigned))
    }

    /// Checks options and returns their semantics. `desired` is `None` while it is deferred to the
    /// node.
    pub fn validate(
        &self,
        options: &Json,
        base: &Footprint,
        desired: Option<&Json>,
    ) -> Result<ValidatedState<OptionsSemantics>, DefinitionError> {
        let mut session = self.session("validate")?;
        let options = session.argument(options)?;
        let desired = desired.map(|desired| session.argument(desired)).transpose()?;
        let answer = session.guest.call_validate(
            &mut session.store,
            &options,
            &wit_footprint(base),
            desired.as_ref(),
        );
        let semantics = session.answer(answer)?;
        session.checked(convert::validated(self.type_name(), semantics))
    }
}
