//! Trace of a whole apply: the inputs and results of its admission and resolution.

use std::collections::BTreeMap;

use host_access::Domain;
use host_functions::Node;
use host_functions::files::KnownContent;
use host_functions::trace::Trace;
use runtime_model::catalog::{Catalog, Resource};
use runtime_model::description::Capability;
use runtime_model::ids::{ResourceId, TypeName};
use runtime_model::node_query::node_queries;
use runtime_model::report::{Note, Outcome};
use runtime_policy::Policy;
use runtime_state::Receipt;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::admission::Admitted;
use crate::resolve::{NodeResource, RealDirectories, ResolvedCatalog};

/// Everything besides the checks that the result of a run follows from.
#[derive(Debug, Serialize, Deserialize)]
pub struct RunTrace {
    /// Digest of receipt, policy, user and facts.
    inputs: [u8; 32],
    /// Groups of facts that the run gathered.
    facts: Vec<String>,
    directories: RealDirectories,
    /// Packages of all resources, which one query reads.
    packages: Vec<Vec<u8>>,
    /// Modules and providers, by their names in policy.
    pub(super) modules: BTreeMap<TypeName, TracedModule>,
    /// Host calls of the inspections before the first check.
    pub(super) inspections: BTreeMap<ResourceId, Vec<Trace>>,
    /// Resources that their `control` block excludes, with the reason.
    pub(super) skipped: BTreeMap<ResourceId, Option<String>>,
    /// Notes of the admission.
    pub notes: Vec<Note>,
    /// File of the bundle, which need not be verified again.
    pub bundle: Option<KnownContent>,
}

/// Parts of a module's description that its host calls depend on.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct TracedModule {
    pub(super) capabilities: Vec<Capability>,
    pub(super) schema_version: u32,
}

impl RunTrace {
    /// Returns the trace of a run whose resources are resolved. `None` if the run has an input that no
    /// trace covers.
    pub fn new(
        admitted: &Admitted,
        resolved: &ResolvedCatalog,
        directories: RealDirectories,
        receipt: &Receipt,
        policy: &Policy,
        node: &Node,
    ) -> Option<Self> {
        if !is_traceable(&admitted.catalog) {
            return None;
        }
        let mut skipped = BTreeMap::new();
        for resource in &resolved.resources {
            match resource {
                NodeResource::Resolved(_) => {}
                NodeResource::Ended(report) if report.outcome == Outcome::Skipped => {
                    skipped.insert(report.id.clone(), report.reason.clone());
                }
                NodeResource::Ended(_) | NodeResource::Deferred(_) => return None,
            }
        }
        let effects = admitted.catalog.resources.iter().flat_map(Resource::all_effects);
        let packages = effects.filter(|effect| effect.domain == Domain::Package.as_str());
        Some(Self {
            inputs: inputs(receipt, policy, node),
            facts: node.facts().gathered().keys().cloned().collect(),
            directories,
            packages: packages.map(|effect| effect.key.0.clone()).collect(),
            modules: modules(admitted),
            inspections: resolved.inspections.clone()?,
            skipped,
            notes: Vec::new(),
            bundle: None,
        })
    }

    #[must_use]
    pub fn with_admission(self, notes: Vec<Note>, bundle: Option<KnownContent>) -> Self {
        Self { notes, bundle, ..self }
    }

    /// Returns true if admission and resolution would have the same inputs now, apart from inspections.
    pub(super) fn has_inputs(&self, receipt: &Receipt, policy: &Policy, node: &Node) -> bool {
        for group in &self.facts {
            node.facts().get([group]);
        }
        self.inputs == inputs(receipt, policy, node) && self.directories.are_current(node)
    }

    pub(super) fn announce_packages(&self, node: &Node) {
        node.announce(self.packages.iter().map(|name| (Domain::Package.as_str(), name.as_slice())));
    }
}

fn is_traceable(catalog: &Catalog) -> bool {
    catalog.secrets.is_empty()
        && catalog.node_secrets.is_empty()
        && catalog.resources.iter().all(|resource| resource.health.is_empty())
        && node_queries(catalog).is_empty()
}

/// Debug output is stable within one program, and no other program uses the trace.
fn inputs(receipt: &Receipt, policy: &Policy, node: &Node) -> [u8; 32] {
    Sha256::digest(format!("{:?}", (receipt, policy, node.run_as(), node.facts().gathered()))).into()
}

fn modules(admitted: &Admitted) -> BTreeMap<TypeName, TracedModule> {
    let traced =
        |capabilities: &[Capability], schema_version| TracedModule { capabilities: capabilities.to_vec(), schema_version };
    let types = admitted.modules.iter().map(|(name, admitted)| {
        let description = admitted.module.description();
        (name.clone(), traced(&description.capabilities, description.schema_version))
    });
    let providers = admitted.providers.values().flat_map(BTreeMap::values).map(|admitted| {
        let description = admitted.provider.description();
        (admitted.provider.module_name(), traced(&description.capabilities, description.schema_version))
    });
    types.chain(providers).collect()
}
