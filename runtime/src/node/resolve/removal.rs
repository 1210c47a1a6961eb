//! Resources that delete an object: the attributes that name it, with `ensure = "absent"`.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use serde_json::Value as Json;

use super::resolved::ResolvedResource;
use crate::declaration::providers::NoOptions;
use crate::engine::{
    Child, DefinitionError, Module, ParameterError, Parameters, Provider, Validated, canonical_json, on_large_stack,
};
use crate::model::canonical::CanonicalJson;
use crate::model::catalog::{Claim, Effect, Footprint, ProviderOptions, Providers, Removed, Resource, Source, State};
use crate::model::description::{ABSENT, Attribute, CONFIGURATION, Description};
use crate::model::desired_state::DesiredState;
use crate::model::ids::{ProviderName, ResourceId};
use crate::node::admission::required_access;
use crate::node::admission::{AdmittedModule, AdmittedProvider};
use crate::node::journal::Recorded;
use crate::node::policy;

/// Modules that serve a resource type.
#[derive(Clone, Copy)]
pub struct TypeModules<'m> {
    pub module: &'m AdmittedModule,
    pub providers: Option<&'m BTreeMap<ProviderName, AdmittedProvider>>,
}

/// Returns the resource that deletes the object of `recorded`, or the reason why it cannot be
/// deleted. `configuration` is the current one, if there is any.
pub fn removal(
    id: &ResourceId,
    recorded: &Recorded,
    configuration: Option<&Json>,
    modules: TypeModules<'_>,
) -> Result<Resource, String> {
    let module = &modules.module.module;
    let description = module.description();
    if !description.can_delete() {
        return Err(format!("`{}` resources cannot be deleted", id.type_name));
    }
    if description.schema_version != recorded.schema_version {
        return Err(format!("another version of `{}` managed it", id.type_name));
    }
    let managed = DesiredState::read(recorded.inputs.json(), description.has_providers)?;
    let failed = |error: DefinitionError| error.to_string();
    let (compiled, validated, providers, recorded) = on_large_stack(|| {
        let compile = |is_given: fn(&Attribute) -> bool| {
            let parameters = Rc::new(Given::absent(&managed.desired, configuration, description, is_given));
            module.compile(id, parameters).map_err(failed)
        };
        let recorded = module.validate(&managed.desired).map(|recorded| recorded.footprint).unwrap_or_default();
        let deletion = |is_given| {
            let compiled = compile(is_given)?;
            let validated = module.validate(&compiled.desired).map_err(failed)?;
            Ok::<_, String>((compiled, validated))
        };
        let is_same_object = |(_, validated): &(_, Validated)| {
            let claims = &recorded.claims;
            claims.is_empty() || validated.footprint.claims.iter().all(|claim| claims.iter().any(|other| other.covers(claim)))
        };
        // Some objects need more than their name, such as the format of a file, or a path that has a default.
        let by_name = deletion(Attribute::names_object);
        let (compiled, validated) = match by_name {
            Ok(by_name) if is_same_object(&by_name) => by_name,
            by_name => deletion(|attribute| attribute.identity && !attribute.destructive).or(by_name)?,
        };
        let provider = managed.provider.as_ref().map(|recorded| {
            let known = modules.providers.and_then(|providers| providers.get(&recorded.provider));
            let admitted = known.ok_or_else(|| format!("the provider `{}` is not available", recorded.provider))?;
            with_provider(id, &admitted.provider, &validated.footprint, &compiled.desired).map_err(failed)
        });
        Ok::<_, String>((compiled, validated, provider.transpose()?, recorded))
    })?;
    let mut footprint = validated.footprint;
    footprint.effects.extend(reads(recorded.effects, &footprint.effects));
    Ok(Resource {
        id: id.clone(),
        source: Source { file: String::new(), line: 1, column: 1 },
        claims: footprint.claims,
        effects: footprint.effects,
        affected_paths: footprint.affected_paths,
        timeout_ms: None,
        control: None,
        health: None,
        state: State::Compiled { desired: canonical_json(&compiled.desired)?, semantics: validated.semantics },
        providers: providers.map(Box::new),
        removed: Removed::Delete,
        is_removal: true,
    })
}

/// Splits a state whose objects a list names. Returns a state with its claims for each item.
pub fn listed_parts(module: &Module, desired: &CanonicalJson) -> Vec<(CanonicalJson, Vec<Claim>)> {
    let desired = desired.json();
    let list = module.description().naming_attributes().find_map(|it| Some((&it.name, desired.get(&it.name)?.as_array()?)));
    let Some((name, items)) = list else { return Vec::new() };
    let single = |item: &Json| {
        let mut state = desired.clone();
        state[name] = Json::Array(vec![item.clone()]);
        Some((canonical_json(&state).ok()?, module.validate(&state).ok()?.footprint.claims))
    };
    on_large_stack(|| items.iter().filter_map(single).collect())
}

/// Returns the effects that are not in `known`, reduced to reading. The run needs them to compare the object
/// with its last declaration.
fn reads(mut effects: Vec<Effect>, known: &[Effect]) -> Vec<Effect> {
    let is_known = |effect: &Effect| known.iter().any(|known| (&known.domain, &known.key) == (&effect.domain, &effect.key));
    for effect in &mut effects {
        effect.actions.retain(|action| action == "read" || action == "query");
    }
    effects.retain(|effect| !effect.actions.is_empty() && !is_known(effect));
    effects
}

/// Returns `provider` without options, as the only one that can serve a resource.
fn with_provider(id: &ResourceId, provider: &Provider, base: &Footprint, desired: &Json) -> Result<Providers, DefinitionError> {
    let options = provider.compile_options(id, Rc::new(NoOptions(provider.clone())))?.desired;
    let Validated { footprint, semantics, .. } = provider.validate(&options, base, Some(desired))?;
    let name = provider.name().clone();
    let candidates = [(name.clone(), ProviderOptions::Compiled { options, semantics, added: footprint })].into();
    Ok(Providers { forced: Some(name), candidates })
}

/// Returns the reason why policy does not let `resource` delete its object.
pub fn denial(admitted: &AdmittedModule, resource: &Resource) -> Option<String> {
    let required = required_access::of_resource(resource).collect();
    policy::outside(&resource.id.type_name, admitted.module.digest(), &required, &admitted.grant).map(|refusal| refusal.reason)
}

impl ResolvedResource {
    /// Returns the resource that deletes the object of `recorded`, so that this one can create
    /// another.
    ///
    /// # Errors
    /// Returns the reason why it cannot be deleted.
    pub fn removal(&self, recorded: &Recorded) -> Result<Self, String> {
        let current = self.desired.json();
        let modules = TypeModules { module: self.admitted(), providers: None };
        let resource = removal(self.id(), recorded, current.get(CONFIGURATION), modules)?;
        match denial(self.admitted(), &resource) {
            Some(why) => Err(why),
            None => Ok(self.with_resource(resource)),
        }
    }
}

/// Attributes of a declaration, or of its block `configuration`.
struct Given {
    attributes: BTreeMap<String, Json>,
    known: BTreeSet<String>,
    configuration: Option<Rc<Given>>,
}

impl Given {
    /// Returns the recorded values of the attributes with `is_given`, and `ensure = "absent"`.
    fn absent(inputs: &Json, configuration: Option<&Json>, description: &Description, is_given: fn(&Attribute) -> bool) -> Self {
        let given = description.attributes.iter().filter(|attribute| is_given(attribute));
        let named = given.filter_map(|attribute| Some((attribute.name.clone(), inputs.get(&attribute.name)?.clone())));
        let mut attributes: BTreeMap<String, Json> = named.collect();
        attributes.insert("ensure".to_owned(), Json::from(ABSENT));
        let given = Self { attributes, known: names(&description.attributes), configuration: None };
        let Some(Json::Object(recorded)) = inputs.get(CONFIGURATION) else { return given };
        // The recorded configuration finds the object. Everything else in it, such as credentials,
        // may be out of date.
        let finds = |name: &String| description.selectors.configuration.contains(name);
        let current = configuration.and_then(Json::as_object).unwrap_or(recorded);
        let known = names(description.attributes_of(Some(CONFIGURATION)));
        let attributes = recorded.iter().filter(|(name, _)| finds(name)).chain(current.iter().filter(|(name, _)| !finds(name)));
        let attributes = attributes.map(|(name, value)| (name.clone(), value.clone())).collect();
        Self { configuration: Some(Rc::new(Self { attributes, known, configuration: None })), ..given }
    }
}

fn names(attributes: &[Attribute]) -> BTreeSet<String> {
    attributes.iter().map(|attribute| attribute.name.clone()).collect()
}

impl Parameters for Given {
    fn read(&self, name: &str) -> Result<Option<Json>, ParameterError> {
        match self.attributes.get(name) {
            None if !self.known.contains(name) => Err(ParameterError::Unknown),
            value => Ok(value.filter(|value| !value.is_null()).cloned()),
        }
    }

    fn children(&self, block: &str) -> Result<Vec<Child>, ParameterError> {
        let configuration = self.configuration.iter().filter(|_| block == CONFIGURATION);
        Ok(configuration.map(|given| Child { label: None, parameters: Rc::clone(given) as Rc<dyn Parameters> }).collect())
    }
}
