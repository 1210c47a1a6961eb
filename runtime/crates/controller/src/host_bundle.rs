//! The bundle of one host, and the differences between two versions of it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use runtime_bundle::{Bundle, PartDigest, PartSource};
use runtime_language::diagnostic::Diagnostic;
use runtime_model::catalog::{Catalog, CatalogState, ProviderOptions, Resource};
use runtime_model::ids::ResourceId;
use runtime_model::secret::Secrets;
use serde_json::{Value as Json, json};

use crate::error::ControllerError;
use crate::manifest::HostStep;
use crate::remote::protocol::Safeguards;

/// The bundle of one host, with the steps around its change.
pub struct HostBundle {
    pub parts: Arc<PartSource>,
    pub catalog: Catalog,
    pub warnings: Vec<Diagnostic>,
    pub steps: Vec<HostStep>,
    /// Number of hosts that may be between their steps at once. `None` without a `rollout` block.
    pub batch: Option<usize>,
    /// Labels of its `rollout` blocks.
    pub rollouts: Vec<String>,
    pub(crate) secrets: Secrets,
}

impl HostBundle {
    pub fn safeguards(&self) -> Safeguards {
        Safeguards {
            has_steps: !self.steps.is_empty(),
            has_health_checks: self
                .catalog
                .resources
                .iter()
                .any(|resource| !resource.health.is_empty()),
        }
    }

    /// Reads a finished bundle. It has no steps.
    pub fn open(bundle: &Bundle) -> Result<Self, ControllerError> {
        Ok(Self {
            parts: Arc::new(bundle.parts()?),
            catalog: bundle.catalog()?,
            warnings: Vec::new(),
            steps: Vec::new(),
            batch: None,
            rollouts: Vec::new(),
            secrets: bundle.secrets().clone(),
        })
    }

    /// Returns the assets that a host must not keep: those of resources that are sensitive, or that
    /// the node may find to be so.
    pub fn private_assets(&self) -> BTreeSet<PartDigest> {
        let mut private = BTreeSet::new();
        for resource in &self.catalog.resources {
            match &resource.state {
                CatalogState::Compiled { semantics, .. } if semantics.sensitive => {
                    private.extend(semantics.assets.iter().filter_map(|asset| asset.digest()));
                }
                CatalogState::Deferred { sources, .. } => private.extend(sources.values()),
                CatalogState::Compiled { .. } | CatalogState::Skipped => {}
            }
            for options in
                resource.providers.iter().flat_map(|provider| provider.candidates.values())
            {
                match options {
                    ProviderOptions::Compiled { semantics, .. } if semantics.sensitive => {
                        private.extend(semantics.assets.iter().filter_map(|asset| asset.digest()));
                    }
                    ProviderOptions::Deferred { sources, .. } => private.extend(sources.values()),
                    ProviderOptions::Compiled { .. } | ProviderOptions::Refused { .. } => {}
                }
            }
        }
        private.iter().map(|digest| PartDigest::from_bytes(*digest.bytes())).collect()
    }

    /// Returns the resources that only one of the bundles manages, or that they declare differently.
    pub fn differences(&self, other: &Self) -> BTreeSet<ResourceId> {
        let own = self.declarations();
        let others = other.declarations();
        let differs = |id: &&&ResourceId| own.get(*id) != others.get(*id);
        own.keys().chain(others.keys()).filter(differs).map(|id| (*id).clone()).collect()
    }

    /// Returns all that decides about each managed resource, without positions in the manifest.
    fn declarations(&self) -> BTreeMap<&ResourceId, Json> {
        let catalog = &self.catalog;
        let declaration = |resource: &Resource| {
            let mut declared = json!(resource);
            declared["source"].take();
            remove_spans(&mut declared);
            let type_name = &resource.id.type_name;
            let modules = (catalog.modules.get(type_name), catalog.providers.get(type_name));
            json!({ "resource": declared, "modules": modules, "inputs": [] })
        };
        let managed =
            catalog.resources.iter().filter(|resource| resource.state != CatalogState::Skipped);
        let mut declarations: BTreeMap<_, _> =
            managed.map(|resource| (&resource.id, declaration(resource))).collect();
        let edges = catalog.edges.iter().map(|edge| (edge.dependent.clone(), json!(edge.key())));
        let secrets = self.secrets.iter();
        let secrets =
            secrets.filter_map(|(slot, value)| Some((slot.resource()?, json!(value.text()))));
        for (id, input) in edges.chain(secrets) {
            let inputs = declarations
                .get_mut(&id)
                .and_then(|declaration| declaration["inputs"].as_array_mut());
            inputs.into_iter().for_each(|inputs| inputs.push(input.clone()));
        }
        declarations
    }
}

/// Removes the positions of expressions, whose nodes are `[KIND, FILE:LINE:COLUMN+LENGTH, …]`.
fn remove_spans(json: &mut Json) {
    let is_span = |text: &str| {
        let numbers = text.rsplit_once(':').and_then(|(_, end)| end.split_once('+'));
        numbers.is_some_and(|(column, length)| {
            [column, length].iter().all(|number| number.parse::<u32>().is_ok())
        })
    };
    match json {
        Json::Array(items) => {
            items.get_mut(1).filter(|item| item.as_str().is_some_and(is_span)).map(Json::take);
            items.iter_mut().for_each(remove_spans);
        }
        Json::Object(members) => {
            let inner = members.iter_mut().filter(|(name, _)| *name != "compiled");
            inner.for_each(|(_, member)| remove_spans(member));
        }
        _ => {}
    }
}
