//! Collects what a bundle needs from a policy.

use std::collections::BTreeMap;

use runtime_model::builtins::Builtins;
use runtime_model::catalog::Catalog;
use runtime_model::description::Role;
use runtime_model::ids::{ResourceId, TypeName};
use runtime_model::properties::Properties;
use runtime_model::provider::module_name;
use runtime_policy::{FileAttributes, ModuleNeeds, suggest};

use crate::admission::{required_access, secrets};
use crate::resolve::ResolvedResource;

/// Access that the modules of a catalog need.
pub struct PolicyNeeds<'c> {
    builtins: Builtins,
    catalog: &'c Catalog,
    modules: BTreeMap<TypeName, ModuleNeeds<'c>>,
    compiled: FileAttributes,
    /// Resources whose programs are known only during the run.
    unknown: Vec<ResourceId>,
}

impl<'c> PolicyNeeds<'c> {
    pub fn of(catalog: &'c Catalog, builtins: Builtins) -> Self {
        let needs = |type_name: &TypeName, digest, required| {
            let ids = catalog.resources.iter().map(|resource| &resource.id);
            let resources = ids.filter(|id| id.type_name == *type_name).collect();
            ModuleNeeds { digest, required, resources, capabilities: Vec::new(), signer: None }
        };

        let types = required_access::by_type(catalog).into_iter().map(|(name, required)| {
            (name.clone(), needs(name, catalog.modules[name].component, required))
        });
        let mut modules: BTreeMap<TypeName, ModuleNeeds<'c>> = types.collect();

        let providers = catalog.providers.iter().flat_map(|(type_name, providers)| {
            providers.iter().map(move |(name, provider)| (type_name, name, provider))
        });
        let providers = providers.filter_map(|(type_name, name, provider)| {
            let mut required = required_access::of_provider(catalog, type_name, name);
            // A built-in provider also has the rules of its type.
            if builtins.with_digest(&provider.component).is_some() {
                required.retain(|access| !modules[type_name].required.contains(access));
            }
            Some((
                module_name(type_name, name).ok()?,
                needs(type_name, provider.component, required),
            ))
        });
        modules.extend(providers.collect::<Vec<_>>());

        Self { builtins, catalog, modules, compiled: BTreeMap::new(), unknown: Vec::new() }
    }

    /// Adds the requests of a module.
    pub fn add_description(
        &mut self,
        description: &runtime_model::description::Description,
        signer: Option<&runtime_signing::PublicKey>,
    ) {
        if let Some(needs) = self.modules.get_mut(&description.type_name) {
            needs.capabilities.clone_from(&description.capabilities);
            needs.signer = signer.cloned();
        }
    }

    /// Adds the needs of a resource whose desired state is known on this node.
    pub fn add_resolved(&mut self, resolved: &ResolvedResource) {
        if let Some(needs) = self.modules.get_mut(&resolved.id().type_name) {
            needs.required.extend(required_access::of_state(
                &resolved.resource().effects,
                resolved.semantics(),
            ));
            // A type that requests any user for its programs needs only those that it names.
            let properties =
                Properties::of_desired(&resolved.desired.json(), resolved.module().description());
            for user in properties.names(&[Role::NeededUser]) {
                let requested = &resolved.module().description().capabilities;
                for (suggested, requested) in needs.capabilities.iter_mut().zip(requested) {
                    if let Some((suggested, requested)) =
                        suggested.program.as_mut().zip(requested.program.as_ref())
                        && requested.users == ["*"]
                    {
                        suggested.users.retain(|name| name != "*" && name != user);
                        suggested.users.push(user.to_owned());
                    }
                }
            }
        }

        if !resolved.secrets.is_empty() {
            self.compiled.insert(resolved.id().clone(), resolved.desired.json());
        }
    }

    /// Adds a resource that reads outputs of others, so that its programs are not known yet.
    pub fn add_unknown(&mut self, id: &ResourceId) {
        self.unknown.push(id.clone());
    }

    /// Returns the text of the policy.
    pub fn policy(&self) -> String {
        suggest(
            self.builtins,
            self.catalog,
            &self.modules,
            &secrets::secret_uses(self.catalog),
            &self.compiled,
            &self.unknown,
        )
    }
}
