//! Inputs for resolving resources, before and during a run: the catalog, its modules, the facts of
//! the node, and the outputs of other resources.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use host_drivers::facts::Facts;
use host_functions::Node;
use runtime_engine::declaration::providers::{NodeIdentity, ProviderPreference};
use runtime_engine::declaration::relations::Relations;
use runtime_language::Budget;
use runtime_model::catalog::{Catalog, Edge, EdgeReason, Resource};
use runtime_model::ids::{ProviderName, ResourceId, TypeName};

use super::outputs::RunOutputs;
use super::queries::QueryAnswers;
use super::secrets::RunSecrets;
use crate::admission::{AdmittedBundle, AdmittedModule, AdmittedProvider, AdmittedProviders};

pub(super) struct ResolveInputs {
    pub(super) catalog: Arc<Catalog>,
    /// Catalog in the form that modules use to derive orders. Created only if a resource is
    /// compiled on this node.
    relations: OnceLock<Relations>,
    /// Outputs of the resources that have ended.
    pub(super) outputs: RunOutputs,
    indices: BTreeMap<ResourceId, usize>,
    pub(super) modules: BTreeMap<TypeName, AdmittedModule>,
    pub(super) providers: AdmittedProviders,
    provider_preferences: BTreeMap<TypeName, ProviderPreference>,
    /// Properties of the node that decide which provider serves a resource.
    pub(super) identity: NodeIdentity,
    /// Edges that exist because of a shared action, by their dependent.
    actions: BTreeMap<ResourceId, Vec<Edge>>,
    pub(super) facts: Arc<Facts>,
    /// Answers to questions such as `path_exists`.
    pub(super) answers: QueryAnswers,
    pub(super) secrets: Arc<RunSecrets>,
    /// Steps that all expressions may take together.
    pub(super) budget: Budget,
}

impl ResolveInputs {
    pub(super) fn new(
        admitted: &AdmittedBundle,
        node: &Arc<Node>,
        identity: NodeIdentity,
        outputs: RunOutputs,
        secrets: Arc<RunSecrets>,
    ) -> Self {
        let catalog = Arc::clone(&admitted.catalog);
        let mut actions: BTreeMap<ResourceId, Vec<Edge>> = BTreeMap::new();
        for edge in catalog.edges.iter().filter(|edge| matches!(edge.reason, EdgeReason::Action(_)))
        {
            actions.entry(edge.dependent.clone()).or_default().push(edge.clone());
        }

        Self {
            relations: OnceLock::new(),
            indices: catalog
                .resources
                .iter()
                .enumerate()
                .map(|(index, resource)| (resource.id.clone(), index))
                .collect(),
            modules: admitted.modules.clone(),
            providers: admitted.providers.clone(),
            provider_preferences: admitted.provider_preferences.clone(),
            identity,
            facts: Arc::clone(node.facts()),
            answers: QueryAnswers::new(node),
            catalog,
            outputs,
            secrets,
            budget: Budget::new(Budget::NODE),
            actions,
        }
    }

    /// Returns the catalog in the form that modules use to derive orders.
    pub(super) fn relations(&self) -> &Relations {
        self.relations.get_or_init(|| Relations::new(&self.catalog.resources))
    }

    /// Returns the module that serves a resource of the catalog.
    pub(super) fn module(&self, id: &ResourceId) -> &AdmittedModule {
        &self.modules[&id.type_name]
    }

    /// Returns the providers of the resource's type that may run on this node, if there are any.
    pub(super) fn providers(
        &self,
        id: &ResourceId,
    ) -> Option<&BTreeMap<ProviderName, AdmittedProvider>> {
        self.providers.get(&id.type_name)
    }

    /// Returns a provider that was selected for a resource.
    pub(super) fn provider(&self, id: &ResourceId, name: &ProviderName) -> &AdmittedProvider {
        &self.providers[&id.type_name][name]
    }

    /// Returns the policy of this node on the providers of the resource's type.
    pub(super) fn preference(&self, id: &ResourceId) -> ProviderPreference {
        self.provider_preferences.get(&id.type_name).cloned().unwrap_or_default()
    }

    /// Returns the edges that order a resource after another because of a shared action.
    pub(super) fn actions_of(&self, id: &ResourceId) -> &[Edge] {
        self.actions.get(id).map_or(&[], Vec::as_slice)
    }

    pub(super) fn resource(&self, id: &ResourceId) -> Option<&Resource> {
        self.indices.get(id).map(|index| &self.catalog.resources[*index])
    }
}
