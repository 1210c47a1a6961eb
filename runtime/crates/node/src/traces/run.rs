//! Trace of a whole apply: the inputs and results of its admission and resolution.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use host_access::Domain;
use host_functions::Node;
use host_functions::files::KnownContent;
use host_functions::trace::Trace;
use runtime_model::catalog::{Catalog, Resource};
use runtime_model::description::Capability;
use runtime_model::ids::{ResourceId, SecretName, TypeName};
use runtime_model::node_query::node_queries;
use runtime_model::report::{Note, Outcome};
use runtime_model::source_trace::SourceTrace;
use runtime_policy::Policy;
use runtime_state::{FingerprintKey, Receipt};
use serde::{Deserialize, Serialize};

use crate::admission::AdmittedBundle;
use crate::request::ManifestCompiler;
use crate::resolve::{NodeResource, RealDirectories, ResolvedCatalog};
use crate::secrets::{self, NodeSecrets};

/// Everything besides the checks that the result of a run follows from.
#[derive(Debug, Serialize, Deserialize)]
pub struct RunTrace {
    /// Keyed digest of the [`RunInputs`].
    pub(super) inputs: [u8; 32],
    /// Groups of facts that the run gathered.
    pub(super) facts: Vec<String>,
    /// Secrets of the node that the bundle uses.
    pub(super) node_secrets: Vec<SecretName>,
    pub(super) directories: RealDirectories,
    /// Packages of all resources, which one query reads.
    pub(super) packages: Vec<Vec<u8>>,
    /// Number of checks that run a program.
    pub programs: usize,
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
    /// Inputs of the compilation, if the run began with a manifest.
    pub manifest: Option<ManifestTrace>,
}

/// Inputs of admission and resolution, besides the bundle's content.
pub struct RunInputs<'r> {
    /// Receipt of the traced apply.
    pub receipt: &'r Receipt,
    pub policy: &'r Policy,
    pub node: &'r Arc<Node>,
    pub secrets_dir: &'r Path,
    pub key: &'r FingerprintKey,
}

impl RunInputs<'_> {
    /// Debug output is stable within one program, and no other program uses the trace.
    fn digest(&self, secrets: &NodeSecrets) -> [u8; 32] {
        let plain = format!(
            "{:?}",
            (self.receipt, self.policy, self.node.run_as(), self.node.facts().gathered())
        );
        let secrets = secrets.values().map(|value| value.text().as_bytes());
        self.key.digest("run", [plain.as_bytes()].into_iter().chain(secrets))
    }
}

/// A [`SourceTrace`] with keyed digests, because variables and files may be sensitive.
#[derive(Debug, Serialize, Deserialize)]
pub struct ManifestTrace {
    request: [u8; 32],
    questions: String,
    answers: [u8; 32],
}

impl ManifestTrace {
    pub fn new(
        SourceTrace { request, questions, answers }: SourceTrace,
        key: &FingerprintKey,
    ) -> Self {
        Self {
            request: keyed_digest(key, &request),
            questions,
            answers: keyed_digest(key, &answers),
        }
    }

    /// Returns true if the options, the manifest and the files that the command line names are the
    /// same.
    pub fn has_same_request(&self, compiler: &dyn ManifestCompiler, key: &FingerprintKey) -> bool {
        compiler.request_digest().is_some_and(|request| keyed_digest(key, &request) == self.request)
    }

    /// Returns true if all other files and facts that the compilation has read are the same.
    pub fn has_same_answers(&self, compiler: &dyn ManifestCompiler, key: &FingerprintKey) -> bool {
        compiler
            .answers_digest(&self.questions)
            .is_some_and(|answers| keyed_digest(key, &answers) == self.answers)
    }
}

fn keyed_digest(key: &FingerprintKey, digest: &[u8; 32]) -> [u8; 32] {
    key.digest("manifest", [digest.as_slice()])
}

/// Parts of a module's description that its host calls depend on.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct TracedModule {
    pub(super) capabilities: Vec<Capability>,
    pub(super) schema_version: u32,
    pub(super) signer: Option<runtime_signing::PublicKey>,
}

impl RunTrace {
    /// Returns the trace of a run whose resources are resolved. `None` if the run has an input that
    /// no trace covers.
    pub fn new(
        admitted: &AdmittedBundle,
        resolved: &ResolvedCatalog,
        directories: RealDirectories,
        inputs: &RunInputs<'_>,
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
            inputs: inputs.digest(resolved.assets.secrets().node_secrets()),
            node_secrets: admitted.catalog.node_secrets.clone(),
            programs: 0,
            facts: inputs.node.facts().gathered().keys().cloned().collect(),
            directories,
            packages: packages.map(|effect| effect.key.0.clone()).collect(),
            modules: traced_modules(admitted),
            inspections: resolved.inspections.clone()?,
            skipped,
            notes: Vec::new(),
            bundle: None,
            manifest: None,
        })
    }

    #[must_use]
    pub fn with_admission(
        self,
        notes: Vec<Note>,
        bundle: Option<KnownContent>,
        manifest: Option<ManifestTrace>,
    ) -> Self {
        Self { notes, bundle, manifest, ..self }
    }

    /// Returns true if admission and resolution would have the same inputs now, apart from
    /// inspections.
    pub(super) fn has_same_inputs(&self, inputs: &RunInputs<'_>) -> bool {
        for group in &self.facts {
            inputs.node.facts().get([group]);
        }
        secrets::read(inputs.secrets_dir, &self.node_secrets)
            .is_ok_and(|secrets| self.inputs == inputs.digest(&secrets))
            && self.directories.are_current(inputs.node)
    }

    pub(super) fn announce_packages(&self, node: &Node) {
        node.announce(self.packages.iter().map(|name| (Domain::Package.as_str(), name.as_slice())));
    }
}

fn is_traceable(catalog: &Catalog) -> bool {
    catalog.resources.iter().all(|resource| resource.health.is_empty())
        && node_queries(catalog).is_empty()
}

fn traced_modules(admitted: &AdmittedBundle) -> BTreeMap<TypeName, TracedModule> {
    let traced = |capabilities: &[Capability], schema_version, digest| TracedModule {
        signer: admitted.signed.signer(digest).cloned(),
        capabilities: capabilities.to_vec(),
        schema_version,
    };
    let types = admitted.modules.iter().map(|(name, admitted)| {
        let description = admitted.module.description();
        (
            name.clone(),
            traced(&description.capabilities, description.schema_version, admitted.module.digest()),
        )
    });
    let providers = admitted.providers.values().flat_map(BTreeMap::values).map(|admitted| {
        let description = admitted.provider.description();
        (
            admitted.provider.module_name(),
            traced(
                &description.capabilities,
                description.schema_version,
                admitted.provider.digest(),
            ),
        )
    });
    types.chain(providers).collect()
}
