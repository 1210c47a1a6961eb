//! Implements the generated traits for a [`ProviderLifecycle`]. Converts canonical JSON.

use std::marker::PhantomData;

use super::bindings::exports::runtime::module::{options_definition as pure, provider_lifecycle};
use super::{ProviderContext, ProviderDefinition, ProviderLifecycle};
use crate::node::NodeResult;
use crate::{
    AssetRef, DefinitionResult, Footprint, InterruptedOperation, Outcome, Parameters, ResourceId,
    json,
};

/// The component of a [`ProviderLifecycle`]. See [`export_provider!`](crate::export_provider).
pub struct ProviderAdapter<T>(PhantomData<T>);

/// Returns the result of `describe`.
pub(crate) fn describe<T: ProviderDefinition>() -> pure::Description {
    pure::Description {
        type_name: T::TYPE.into(),
        provider_name: T::NAME.into(),
        schema_version: T::SCHEMA_VERSION,
        summary: T::SUMMARY.into(),
        systems: T::systems(),
        conditions: T::conditions(),
        options: T::attributes().into_iter().map(Into::into).collect(),
        capabilities: T::capabilities(),
        more: Vec::new(),
    }
}

impl<T: ProviderDefinition> pure::Guest for ProviderAdapter<T> {
    fn describe() -> pure::Description {
        describe::<T>()
    }

    fn identity(id: ResourceId, base: Footprint) -> DefinitionResult<Footprint> {
        T::footprint(&base, &Parameters::from_host(&id))
    }

    fn compile_options(id: ResourceId) -> DefinitionResult<pure::CompiledOptions> {
        let compiled = T::compile(&Parameters::from_host(&id))?;
        Ok(pure::CompiledOptions {
            options: json::canonical(&compiled.desired)?,
            assets: compiled.assets,
        })
    }

    fn assign_asset(options: String, slot: String, asset: AssetRef) -> DefinitionResult<String> {
        let mut options: T::Options = json::parse_canonical(&options)?;
        T::assign_asset(&mut options, &slot, asset)?;
        Ok(json::canonical(&options)?)
    }

    fn validate(
        options: String,
        base: Footprint,
        desired: Option<String>,
    ) -> DefinitionResult<pure::Semantics> {
        let desired: Option<T::Desired> = desired.as_deref().map(json::parse).transpose()?;
        T::validate(&json::parse_canonical(&options)?, &base, desired.as_ref())
    }
}

/// Decodes the desired state and the options, which every lifecycle call gets.
fn parameters<T: ProviderDefinition>(
    desired: &str,
    options: &str,
    context: &ProviderContext,
) -> NodeResult<(T::Desired, T::Options)> {
    crate::adapter::check_keys(&context.more)?;
    Ok((json::parse(desired)?, json::parse(options)?))
}

impl<T: ProviderLifecycle> provider_lifecycle::Guest for ProviderAdapter<T> {
    fn inspect(desired: String, options: String, context: ProviderContext) -> NodeResult<String> {
        let (desired, options) = parameters::<T>(&desired, &options, &context)?;
        Ok(json::canonical(&T::inspect(&desired, &options, &context)?)?)
    }

    fn read(desired: String, options: String, context: ProviderContext) -> NodeResult<String> {
        let (desired, options) = parameters::<T>(&desired, &options, &context)?;
        Ok(json::canonical(&T::read(&desired, &options, &context)?)?)
    }

    fn apply(
        desired: String,
        options: String,
        current: String,
        context: ProviderContext,
    ) -> NodeResult<Outcome> {
        let (desired, options) = parameters::<T>(&desired, &options, &context)?;
        T::apply(&desired, &options, &json::parse(&current)?, &context)
    }

    fn refresh(desired: String, options: String, context: ProviderContext) -> NodeResult<Outcome> {
        let (desired, options) = parameters::<T>(&desired, &options, &context)?;
        T::refresh(&desired, &options, &context)
    }

    fn perform(
        action: String,
        desired: String,
        options: String,
        context: ProviderContext,
    ) -> NodeResult<Outcome> {
        let (desired, options) = parameters::<T>(&desired, &options, &context)?;
        T::perform(&action, &desired, &options, &context)
    }

    fn recover_interrupted(
        desired: String,
        options: String,
        operation: InterruptedOperation,
        context: ProviderContext,
    ) -> NodeResult<()> {
        let (desired, options) = parameters::<T>(&desired, &options, &context)?;
        T::recover(&desired, &options, &operation, &context)
    }
}
