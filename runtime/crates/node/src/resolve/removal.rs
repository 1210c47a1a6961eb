//! Resources that delete an object: the attributes that name it, with `ensure = "absent"`.

use std::collections::BTreeMap;
use std::rc::Rc;

use runtime_engine::declaration::deletion::{absent_state, with_credentials};
use runtime_engine::declaration::providers::NoOptions;
use runtime_engine::{DefinitionError, Module, ValidatedState, canonical_json, on_large_stack};
use runtime_model::canonical::CanonicalJson;
use runtime_model::catalog::{
    ALL_PARTS_QUALIFIER, Access, CatalogState, Claim, Effect, Footprint, ProviderCandidates,
    ProviderOptions, Removed, Resource, SourcePosition,
};
use runtime_model::description::CONFIGURATION_BLOCK;
use runtime_model::desired_state::DesiredState;
use runtime_model::ids::{ProviderName, ResourceId, SecretSlot};
use runtime_model::secret::{placeholder, slot_of};
use runtime_state::journal::ResourceRecord;
use serde_json::Value as Json;

use super::resolved::ResolvedResource;
use super::resource::ResolveFailure;
use super::secrets::RunSecrets;
use crate::admission::{AdmittedModule, AdmittedProvider, required_access};

/// Modules that serve a resource type.
#[derive(Clone, Copy)]
pub struct TypeModules<'m> {
    pub module: &'m AdmittedModule,
    pub providers: Option<&'m BTreeMap<ProviderName, AdmittedProvider>>,
}

/// Returns the resource that deletes the object of `recorded`, or the reason why it cannot be
/// deleted.
pub fn removal(
    id: &ResourceId,
    recorded: &ResourceRecord,
    modules: TypeModules<'_>,
    lost_secrets: &[String],
) -> Result<Resource, String> {
    let description = modules.module.module.description();
    if !description.can_delete() {
        return Err(format!("`{}` resources cannot be deleted", id.type_name));
    }
    if description.holds_data {
        return Err("it holds data; only `ensure = \"absent\"` deletes it".to_owned());
    }
    in_absent_state(id, recorded, modules, lost_secrets)
}

/// Returns a resource that manages nothing, and only takes the last refresh of a resource that has left its manifest.
/// `None` unless its type has no deletion, and states such a resource.
pub fn last_refresh(
    id: &ResourceId,
    recorded: &ResourceRecord,
    modules: TypeModules<'_>,
) -> Option<Resource> {
    if modules.module.module.description().can_delete() {
        return None;
    }
    let resource = in_absent_state(id, recorded, modules, &[]).ok()?;
    Some(Resource { is_removal: false, removed: Removed::Keep, ..resource })
}

fn in_absent_state(
    id: &ResourceId,
    recorded: &ResourceRecord,
    modules: TypeModules<'_>,
    lost_secrets: &[String],
) -> Result<Resource, String> {
    let module = &modules.module.module;
    let description = module.description();
    if description.schema_version != recorded.schema_version {
        return Err(format!("another version of `{}` managed it", id.type_name));
    }

    let desired_state = DesiredState::read(recorded.inputs.json(), description.has_providers)?;
    let failed = |error: DefinitionError| error.to_string();
    let (desired, validated, providers, of_record) = on_large_stack(|| {
        let recorded = module
            .validate(&desired_state.desired)
            .map(|recorded| recorded.footprint)
            .unwrap_or_default();
        let (desired, validated) =
            absent_state(module, id, &desired_state.desired, lost_secrets).map_err(failed)?;
        let provider = desired_state.provider.as_ref().map(|recorded| {
            let known = modules.providers.and_then(|providers| providers.get(&recorded.provider));
            let admitted = known
                .ok_or_else(|| format!("the provider `{}` is not available", recorded.provider))?;
            with_provider(id, admitted, &validated.footprint, &desired)
        });
        Ok::<_, String>((desired, validated, provider.transpose()?, recorded))
    })?;

    let mut footprint = validated.footprint;
    footprint.effects.extend(additional_read_effects(of_record.effects, &footprint.effects));
    Ok(Resource {
        id: id.clone(),
        source: SourcePosition { file: String::new(), line: 1, column: 1 },
        claims: footprint.claims,
        effects: footprint.effects,
        affected_paths: footprint.affected_paths,
        timeout_ms: None,
        control: None,
        health: Vec::new(),
        forbids_replacement: false,
        adopts: false,
        has_own_configuration: recorded.removal.has_own_configuration,
        needs: Default::default(),
        state: CatalogState::Compiled {
            desired: canonical_json(&desired)?,
            semantics: validated.semantics,
        },
        providers: providers.map(Box::new),
        removed: Removed::Delete,
        needs_reboot: false,
        tags: Default::default(),
        duplicates: Default::default(),
        is_removal: true,
    })
}

/// One item or value of a state, as a state of its own.
pub struct ListedPart {
    pub inputs: CanonicalJson,
    pub claims: Vec<Claim>,
    pub access: Option<Box<Access>>,
}

/// Drops the claims on all parts of a file where `claims` also names single parts. They only keep
/// others out, and are no object that could be deleted or inherited. Nor is the directory of a tree
/// of which the resource owns one aspect, such as an entry of its access lists.
pub fn drop_exclusions(claims: &mut Vec<Claim>) {
    if claims.iter().any(Claim::is_on_part_of_file) {
        claims.retain(|claim| claim.qualifier != ALL_PARTS_QUALIFIER);
    }
    if claims.iter().any(|claim| claim.is_on_part_of_file() && claim.key.0.ends_with(b"/**")) {
        claims.retain(|claim| claim.qualifier != runtime_model::catalog::DIRECTORY_QUALIFIER);
    }
}

/// Splits a state whose objects a list or an object names. Returns a state with its claims for each
/// item or value.
pub fn listed_parts(admitted: &AdmittedModule, desired: &CanonicalJson) -> Vec<ListedPart> {
    let desired = desired.json();
    let Some(name) = attribute_with_parts(&admitted.module, &desired) else { return Vec::new() };
    let parts = match &desired[name] {
        Json::Array(items) => items.iter().map(|item| Json::Array(vec![item.clone()])).collect(),
        values => single_values(values),
    };

    let single = |part: Json| {
        let mut state = desired.clone();
        state[name] = part;
        let ValidatedState { mut footprint, semantics, .. } = admitted.validate(&state).ok()?;
        drop_exclusions(&mut footprint.claims);
        Some(ListedPart {
            inputs: canonical_json(&state).ok()?,
            claims: footprint.claims,
            access: semantics.access,
        })
    };

    on_large_stack(|| parts.into_iter().filter_map(single).collect())
}

/// Returns the name of the list or the object that names the parts of a state.
pub fn attribute_with_parts<'m>(module: &'m Module, desired: &Json) -> Option<&'m String> {
    let mut names = module.description().naming_attributes().map(|attribute| &attribute.name);
    names.find(|name| desired[name].is_array() || desired[name].is_object())
}

/// Returns each value of nested objects alone, within the same objects. Null declares none.
fn single_values(values: &Json) -> Vec<Json> {
    match values {
        Json::Null => Vec::new(),
        Json::Object(members)
            if !members.is_empty() && !slot_of(values).is_ok_and(|slot| slot.is_some()) =>
        {
            members
                .iter()
                .flat_map(|(name, inner)| {
                    single_values(inner)
                        .into_iter()
                        .map(move |value| serde_json::json!({ name: value }))
                })
                .collect()
        }
        value => vec![value.clone()],
    }
}

/// Returns the effects that are not in `known`, reduced to reading. The run needs them to compare
/// the object with its last declaration.
fn additional_read_effects(mut effects: Vec<Effect>, known: &[Effect]) -> Vec<Effect> {
    let is_known = |effect: &Effect| {
        known.iter().any(|known| (&known.domain, &known.key) == (&effect.domain, &effect.key))
    };
    for effect in &mut effects {
        effect.actions.retain(|action| action == "read" || action == "query");
    }
    effects.retain(|effect| !effect.actions.is_empty() && !is_known(effect));
    effects
}

/// Returns `provider` without options, as the only one that can serve a resource.
fn with_provider(
    id: &ResourceId,
    admitted: &AdmittedProvider,
    base: &Footprint,
    desired: &Json,
) -> Result<ProviderCandidates, String> {
    let provider = &admitted.provider;
    let compiled = provider.compile_options(id, Rc::new(NoOptions(provider.clone())));
    let options = compiled.map_err(|error| error.to_string())?.desired;
    let ValidatedState { footprint, semantics, .. } = admitted.validate(&options, base, desired)?;

    let name = provider.name().clone();
    let candidates =
        [(name.clone(), ProviderOptions::Compiled { options, semantics, added: footprint })].into();
    Ok(ProviderCandidates { forced: Some(name), candidates })
}

/// Returns the reason why policy does not let `resource` delete its object.
pub fn denial(admitted: &AdmittedModule, resource: &Resource) -> Option<String> {
    let required = required_access::of_resource(resource).collect();
    runtime_policy::refuse_outside_grant(
        &resource.id.type_name,
        admitted.module.digest(),
        &required,
        &admitted.grant,
    )
    .map(|refusal| refusal.reason)
}

impl ResolvedResource {
    /// Returns the resource that deletes the object of `recorded`, so that this one can create
    /// another.
    pub fn removal(&self, recorded: &ResourceRecord) -> Result<Self, String> {
        let inputs = with_credentials(
            recorded.inputs.json(),
            &self.desired.json()[CONFIGURATION_BLOCK],
            self.module().description(),
        );
        let recorded = ResourceRecord { inputs: canonical_json(&inputs)?, ..recorded.clone() };
        let resource = removal(
            self.id(),
            &recorded,
            TypeModules { module: self.admitted(), providers: None },
            &[],
        )?;
        match denial(self.admitted(), &resource) {
            Some(why) => Err(why),
            None => Ok(self.with_resource(resource)),
        }
    }

    /// Returns this deletion with the credentials of `sibling`, if that has the same type and
    /// server.
    fn with_credentials_of(&self, sibling: &Self, secrets: &RunSecrets) -> Option<Self> {
        let description = self.module().description();
        let own = self.desired.json();
        let current = sibling.desired.json().get(CONFIGURATION_BLOCK)?.clone();
        let mut names = description
            .attributes_of(Some(CONFIGURATION_BLOCK))
            .iter()
            .map(|attribute| &attribute.name);
        if names.any(|name| {
            description.is_location_attribute(name)
                && current[name] != own[CONFIGURATION_BLOCK][name]
        }) {
            return None;
        }

        // A resource can use only its own slots.
        for slot in &sibling.secrets {
            if is_configuration_slot(slot) {
                secrets.copy((sibling.id(), slot), (self.id(), own_slot(slot, self.id())?));
            }
        }

        let current = with_own_slots(canonical_json(&current).ok()?, self.id());
        let desired = with_credentials(own, &current.json(), description);
        let semantics = self.admitted().validate(&desired).ok()?.semantics;
        let state = CatalogState::Compiled { desired: canonical_json(&desired).ok()?, semantics };
        let mut configured = self.with_resource(Resource { state, ..self.resource().clone() });
        configured.secret_limit = secrets.limit(self.id(), &configured.secrets).map(Box::new);
        Some(configured)
    }
}

/// Returns the slot that the resource `id` has for the same attribute.
pub fn own_slot(slot: &SecretSlot, id: &ResourceId) -> Option<SecretSlot> {
    let (_, attribute) = slot.as_str().split_once('/')?;
    format!("{}/{attribute}", id.slot_path()).parse().ok()
}

/// Returns a recorded state with the slots of `id`. A renamed resource and an old object have those of their former address,
/// which they may not use.
pub fn with_own_slots(state: CanonicalJson, id: &ResourceId) -> CanonicalJson {
    fn rename(value: &mut Json, id: &ResourceId) {
        if let Ok(Some(slot)) = slot_of(value) {
            *value = placeholder(&own_slot(&slot, id).unwrap_or(slot));
        } else if let Json::Object(members) = value {
            members.values_mut().for_each(|member| rename(member, id));
        }
    }

    let mut renamed = state.json();
    rename(&mut renamed, id);
    canonical_json(&renamed).unwrap_or(state)
}

/// Returns true for a slot in the block `configuration`.
pub fn is_configuration_slot(slot: &SecretSlot) -> bool {
    host_access::is_configuration_slot(slot.as_str())
}

/// Gives each deletion the current credentials of the shared block that it has used. Requires a large stack.
pub(super) fn refresh_credentials(
    resources: &mut [Result<Box<ResolvedResource>, ResolveFailure>],
    secrets: &RunSecrets,
) {
    // Another block may have the credentials of another account, at which the same name is another object.
    let has_shared_configuration = |resource: &&mut Box<ResolvedResource>| {
        resource.provider.is_none()
            && !resource.resource().has_own_configuration
            && resource.module().description().block(CONFIGURATION_BLOCK).is_some()
    };
    let (deletions, declared): (Vec<_>, Vec<_>) = resources
        .iter_mut()
        .flatten()
        .filter(has_shared_configuration)
        .partition(|resource| resource.is_removal());

    for deletion in deletions {
        let mut siblings = declared.iter().filter(|sibling| {
            sibling.id().type_name == deletion.id().type_name
                && sibling.id().role() == deletion.id().role()
        });
        if let Some(configured) =
            siblings.find_map(|sibling| deletion.with_credentials_of(sibling, secrets))
        {
            **deletion = configured;
        }
    }
}
