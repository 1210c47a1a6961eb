//! Compiles attributes with a component: a resource type returns a desired state, a provider its
//! options.
//!
//! Controller and node take the same steps. A [`CompileContext`] holds the differences: the source
//! of values and assets, and the handling of errors.
use std::collections::BTreeSet;
use std::rc::Rc;

use host_access::text::escape;
use runtime_model::asset::AssetRef;
use runtime_model::catalog::{Footprint, OptionsSemantics, Semantics};
use runtime_model::ids::{ResourceId, SecretSlot};
use runtime_model::secret;
use serde_json::Value as Json;

use crate::{
    AssetRequest, CompiledDeclaration, DefinitionError, Module, OneInstance, Parameters, Provider,
    ValidatedState,
};

/// Functions of a component that depend on data alone, for one declaration.
pub trait Definition {
    /// Result of `validate` besides claims and effects.
    type Semantics: HasAssets + Clone + PartialEq;

    fn compile(
        &self,
        id: &ResourceId,
        attributes: Rc<dyn Parameters>,
    ) -> Result<CompiledDeclaration, DefinitionError>;

    fn assign_asset(
        &self,
        desired: &Json,
        slot: &str,
        asset: &AssetRef,
    ) -> Result<Json, DefinitionError>;

    fn validate(&self, desired: &Json) -> Result<ValidatedState<Self::Semantics>, DefinitionError>;
}

impl Definition for Module {
    type Semantics = Semantics;

    fn compile(
        &self,
        id: &ResourceId,
        attributes: Rc<dyn Parameters>,
    ) -> Result<CompiledDeclaration, DefinitionError> {
        Module::compile(self, id, attributes)
    }

    fn assign_asset(
        &self,
        desired: &Json,
        slot: &str,
        asset: &AssetRef,
    ) -> Result<Json, DefinitionError> {
        Module::assign_asset(self, desired, slot, asset)
    }

    fn validate(&self, desired: &Json) -> Result<ValidatedState, DefinitionError> {
        Module::validate(self, desired)
    }
}

impl Definition for OneInstance<'_> {
    type Semantics = Semantics;

    fn compile(
        &self,
        id: &ResourceId,
        attributes: Rc<dyn Parameters>,
    ) -> Result<CompiledDeclaration, DefinitionError> {
        self.call("compile", |session| session.compile(id, attributes))
    }

    fn assign_asset(
        &self,
        desired: &Json,
        slot: &str,
        asset: &AssetRef,
    ) -> Result<Json, DefinitionError> {
        self.call("assign-asset", |session| session.assign_asset(desired, slot, asset))
    }

    fn validate(&self, desired: &Json) -> Result<ValidatedState, DefinitionError> {
        self.call("validate", |session| session.validate(desired))
    }
}

/// Provider that compiles its options for one resource.
pub struct OptionsDefinition<'p> {
    pub provider: &'p Provider,
    /// Claims, effects and affected paths of the resource type.
    pub footprint: &'p Footprint,
    /// Desired state of the resource. `None` if the node compiles it.
    pub desired: Option<&'p Json>,
}

impl Definition for OptionsDefinition<'_> {
    type Semantics = OptionsSemantics;

    fn compile(
        &self,
        id: &ResourceId,
        attributes: Rc<dyn Parameters>,
    ) -> Result<CompiledDeclaration, DefinitionError> {
        self.provider.compile_options(id, attributes)
    }

    fn assign_asset(
        &self,
        desired: &Json,
        slot: &str,
        asset: &AssetRef,
    ) -> Result<Json, DefinitionError> {
        self.provider.assign_asset(desired, slot, asset)
    }

    fn validate(
        &self,
        desired: &Json,
    ) -> Result<ValidatedState<OptionsSemantics>, DefinitionError> {
        self.provider.validate(desired, self.footprint, self.desired)
    }
}

pub trait HasAssets {
    /// Returns the referenced assets, sorted.
    fn assets(&mut self) -> &mut Vec<AssetRef>;
}

impl HasAssets for Semantics {
    fn assets(&mut self) -> &mut Vec<AssetRef> {
        &mut self.assets
    }
}

impl HasAssets for OptionsSemantics {
    fn assets(&mut self) -> &mut Vec<AssetRef> {
        &mut self.assets
    }
}

/// Environment of a compilation: the controller or the node.
pub trait CompileContext {
    /// Error of a failed compilation.
    type Error;

    /// Returns the attributes for the component to read.
    fn attributes(&self) -> Rc<dyn Parameters>;

    /// Returns the result of `compile`, or an error if an attribute could not be read. A component
    /// may ignore such an error.
    fn check_reads(
        &self,
        answer: Result<CompiledDeclaration, DefinitionError>,
    ) -> Result<CompiledDeclaration, Self::Error>;

    /// Returns the asset for each request, in the order of the requests.
    fn assets(&mut self, requests: &[AssetRequest]) -> Result<AssetNames, Self::Error>;

    /// Returns true if the component received `slot` when it read an attribute.
    fn has_slot(&self, slot: &SecretSlot) -> bool;

    /// Converts an error of the component.
    fn failed(&self, error: DefinitionError) -> Self::Error;

    /// Converts a violation of the contract. `what` continues a sentence that starts with "the
    /// module".
    fn broken(&self, what: String) -> Self::Error;
}

/// Assets by the slot of their request, in the order of the requests.
pub type AssetNames = Vec<(String, AssetRef)>;

/// Compiled desired state, or compiled options of a provider.
pub struct CompiledState<S> {
    /// Result of `compile`, before assets are assigned.
    pub unassigned: Json,
    /// Final state, with assets assigned.
    pub desired: Json,
    /// Result of `validate`.
    pub validated: ValidatedState<S>,
    /// Slots of the sensitive values that the state refers to.
    pub slots: BTreeSet<SecretSlot>,
}

/// Compiles the declaration `id`.
///
/// # Errors
/// If the component rejects the declaration or violates the contract, or if `context` lacks a
/// value or asset.
pub fn compile<D: Definition, C: CompileContext>(
    definition: &D,
    id: &ResourceId,
    context: &mut C,
) -> Result<CompiledState<D::Semantics>, C::Error> {
    let answer = definition.compile(id, context.attributes());
    let CompiledDeclaration { desired: unassigned, assets: requests, .. } =
        context.check_reads(answer)?;
    let names = context.assets(&requests)?;
    let (desired, mut validated) =
        assign(definition, &unassigned, &names).map_err(|error| context.failed(error))?;
    let assets = validated.semantics.assets();
    check_assets(assets, &names).map_err(|what| context.broken(what))?;
    let mut slots: BTreeSet<SecretSlot> =
        assets.iter().filter_map(AssetRef::slot).cloned().collect();
    if let Err(error) = secret::add_slots(&desired, &mut slots) {
        return Err(context.broken(format!("returns an invalid desired state: {error}")));
    }
    match slots.iter().find(|slot| !context.has_slot(slot)) {
        Some(slot) => {
            Err(context
                .broken(format!("refers to the secret slot `{slot}`, which it did not read")))
        }
        None => Ok(CompiledState { unassigned, desired, validated, slots }),
    }
}

/// Assigns assets to a compiled state, and validates the result.
pub fn assign<D: Definition>(
    definition: &D,
    unassigned: &Json,
    names: &AssetNames,
) -> Result<(Json, ValidatedState<D::Semantics>), DefinitionError> {
    let mut desired = unassigned.clone();
    for (slot, asset) in names {
        desired = definition.assign_asset(&desired, slot, asset)?;
    }
    let validated = definition.validate(&desired)?;
    Ok((desired, validated))
}

/// Returns an error unless the state refers to exactly the requested assets.
fn check_assets(assets: &[AssetRef], names: &AssetNames) -> Result<(), String> {
    if let Some(asset) = assets.iter().find(|asset| !names.iter().any(|(_, name)| name == *asset)) {
        return Err(format!("refers to the asset `{asset}`, which it did not request"));
    }
    match names.iter().find(|(_, name)| !assets.contains(name)) {
        Some((slot, _)) => {
            Err(format!("requests the asset `{}`, but omits it in `validate`", escape(slot)))
        }
        None => Ok(()),
    }
}
