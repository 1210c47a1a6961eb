//! Components that are providers of a resource type, and their definition functions.
//!
//! On the node, host functions of the type's attempt call a provider through
//! [`selected_provider`]. The provider of a resource is selected elsewhere, in `declaration`.

#[cfg(target_os = "linux")]
mod attempt;
mod convert;

use std::rc::Rc;

use runtime_model::asset::AssetRef;
use runtime_model::catalog::{Footprint, OptionsSemantics};
use runtime_model::ids::{ProviderName, ResourceId, TypeName};
use runtime_model::provider::ProviderDescription;
use serde_json::Value as Json;

#[cfg(target_os = "linux")]
pub use self::attempt::{ProviderSetup, selected_provider};
use super::component::{Component, ComponentWorld};
use super::contract::{CompiledDeclaration, Parameters, ValidatedState};
use super::convert::{footprint, parse_json, resource_id, wit_footprint};
use super::definition::{Session, is_identity};
use super::error::{DefinitionError, GuestCallError};
use super::worker::protocol::exports::options_definition as definition;

pub type Provider = Component<ProviderWorld>;

/// The world `provider` of `wit/`.
pub enum ProviderWorld {}

impl ComponentWorld for ProviderWorld {
    type Description = ProviderDescription;

    fn type_name(description: &ProviderDescription) -> &TypeName {
        &description.type_name
    }

    fn module_name(description: &ProviderDescription) -> TypeName {
        description.module_name().expect("loading rejects a longer name")
    }

    fn describe(
        session: &mut Session<Self>,
    ) -> Result<Result<ProviderDescription, String>, GuestCallError> {
        let mut answer = session.call(definition::DESCRIBE, ())?;
        let types = answer.options.iter_mut().map(|option| &mut option.type_json);
        if !session.component.is_builtin()
            && let Err(reason) = crate::foreign_types::simplify(types)
        {
            return Ok(Err(reason));
        }
        Ok(convert::description(answer))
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
        session.state().show_declaration(options, Some(Rc::new(readable)));
        let declared = session.ask(definition::IDENTITY, (resource_id(id), wit_footprint(base)))?;
        session.checked(footprint(self.type_name(), declared))
    }

    /// Compiles the options of a declaration.
    pub fn compile_options(
        &self,
        id: &ResourceId,
        options: Rc<dyn Parameters>,
    ) -> Result<CompiledDeclaration, DefinitionError> {
        let mut session = self.session("compile-options")?;
        session.state().show_declaration(options, None);
        let compiled = session.ask(definition::COMPILE_OPTIONS, (resource_id(id),))?;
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
        let assigned =
            session.ask(definition::ASSIGN_ASSET, (options, slot.to_owned(), asset.to_string()))?;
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
        let semantics =
            session.ask(definition::VALIDATE, (options, wit_footprint(base), desired))?;
        session.checked(convert::validated(self.type_name(), semantics))
    }
}
