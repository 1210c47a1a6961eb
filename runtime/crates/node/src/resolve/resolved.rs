//! A resource that is ready to be applied.
//!
//! A run holds one for each resource of the catalog. To save memory, it refers to the catalog,
//! stores only what the catalog lacks, and creates the permissions when an attempt begins.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use host_access::{Permissions, SecretLimit};
use host_base::assets::AssetSource;
use host_functions::files::SecretFile;
use host_functions::{HostContext, Node};
use runtime_engine::{AttemptLimits, Module, NodeFootprint, canonical_json};
use runtime_model::asset::AssetRef;
use runtime_model::canonical::CanonicalJson;
use runtime_model::catalog::{
    Catalog, CatalogState, Claim, Effect, Footprint, OptionsSemantics, Removed, Resource, Semantics,
};
use runtime_model::desired_state::DesiredState;
use runtime_model::health::Health;
use runtime_model::ids::{ResourceId, SecretSlot};
use runtime_model::report::{ReportedLimits, ResourceReport};
use runtime_model::secret;
use runtime_policy::{Refusal, RequiredAccess};
use serde_json::Value as Json;

use super::permissions;
use super::provider::ResolvedProvider;
use super::sources::ResolveInputs;
use crate::admission::{AdmittedModule, AdmittedProvider};

/// A resource with its desired state on this node.
#[derive(Clone)]
pub struct ResolvedResource {
    catalog: Arc<Catalog>,
    /// Index in the catalog.
    pub index: usize,
    /// Resource that is not in the catalog, because it deletes the object of one that is.
    removal: Option<Box<Resource>>,
    admitted: AdmittedModule,
    /// Semantics of a state that was compiled on this node; `None` if the catalog has them.
    semantics: Option<Box<Semantics>>,
    /// Desired state, shared with the group of its type.
    pub desired: CanonicalJson,
    /// Recorded form: the desired state with the provider and its options.
    pub desired_with_provider: CanonicalJson,
    /// Selected provider, for types with providers.
    pub provider: Option<Box<ResolvedProvider>>,
    /// Result of the safety inspection; `None` for most resources.
    safety: Option<Box<NodeFootprint>>,
    /// Limit for its files, because of the secrets in them.
    pub(super) secret_limit: Option<Box<SecretLimit>>,
    /// Secret slots that the desired state and the provider's options name.
    pub secrets: BTreeSet<SecretSlot>,
    /// `None` if the catalog has the values of all attributes.
    pub inputs: Option<Box<EvaluatedInputs>>,
}

/// Attributes that the node has evaluated for a resource.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct EvaluatedInputs {
    /// Digest of each known value, by the path of its attribute. It covers the slot of a sensitive
    /// value, not the value.
    pub digests: BTreeMap<String, String>,
    /// Attributes whose value a plan only assumes, because they read outputs that may change.
    pub pending: BTreeSet<String>,
}

impl ResolvedResource {
    pub fn resource(&self) -> &Resource {
        self.removal.as_deref().unwrap_or_else(|| &self.catalog.resources[self.index])
    }

    pub(crate) fn admitted(&self) -> &AdmittedModule {
        &self.admitted
    }

    /// Returns the same resource with the declaration in `removal`, which must be compiled.
    pub(super) fn with_resource(&self, removal: Resource) -> Self {
        let desired = removal.state.desired().expect("the declaration is compiled").clone();
        let mut resolved = Self {
            catalog: Arc::clone(&self.catalog),
            index: self.index,
            admitted: self.admitted.clone(),
            removal: Some(Box::new(removal)),
            semantics: None,
            desired_with_provider: desired.clone(),
            desired,
            provider: None,
            safety: None,
            secrets: BTreeSet::new(),
            secret_limit: self.secret_limit.clone(),
            inputs: None,
        };
        resolved.note_slots();
        resolved
    }

    pub fn catalog(&self) -> &Catalog {
        &self.catalog
    }

    /// Returns all other resources that the manifest declares.
    pub fn other_resources(&self) -> impl Iterator<Item = &Resource> {
        self.catalog.resources.iter().filter(|other| other.id != *self.id() && !other.is_removal)
    }

    /// Returns the resources with which this run deletes undeclared objects.
    pub fn deletions(&self) -> impl Iterator<Item = &Resource> {
        self.catalog.resources.iter().filter(|other| other.is_removal && other.id != *self.id())
    }

    pub fn semantics(&self) -> &Semantics {
        match (self.semantics.as_deref(), &self.resource().state) {
            (Some(semantics), _) | (None, CatalogState::Compiled { semantics, .. }) => semantics,
            (None, CatalogState::Deferred { .. } | CatalogState::Skipped) => {
                unreachable!("a state that was compiled on the node has semantics")
            }
        }
    }

    /// Returns the access that the object gives. Such an object is deleted although no run has made it,
    /// so the word of a foreign module does not count.
    pub fn access(&self) -> Option<&runtime_model::catalog::Access> {
        if self.admitted.grant.builtin { self.semantics().access.as_deref() } else { None }
    }

    pub fn id(&self) -> &ResourceId {
        &self.resource().id
    }

    /// Returns the component that serves the resource.
    pub fn module(&self) -> &Module {
        &self.admitted.module
    }

    /// Returns all claims: from the catalog, from the provider, and from the inspection of the
    /// node.
    pub fn claims(&self) -> impl Iterator<Item = &Claim> {
        let provider = self
            .provider
            .as_ref()
            .and_then(|provider| provider_footprint(self.resource(), provider));
        let safety = self.safety.iter().flat_map(|safety| &safety.claims);
        self.resource()
            .claims
            .iter()
            .chain(provider.into_iter().flat_map(|added| &added.claims))
            .chain(safety)
    }

    /// Returns the effects that the selected provider adds.
    pub fn provider_effects(&self) -> &[Effect] {
        let provider = self.provider.as_ref();
        let added = provider.and_then(|provider| provider_footprint(self.resource(), provider));
        added.map_or(&[], |added| &added.effects)
    }

    /// Returns true if `holds` is true for an effect of the declaration.
    pub fn has_effect(&self, holds: impl FnMut(&Effect) -> bool) -> bool {
        self.resource().effects.iter().any(holds)
    }

    /// Returns the capabilities that the resource needs from the node.
    pub fn capabilities(&self) -> &[String] {
        &self.semantics().capabilities
    }

    /// Returns true if the resource supports refreshes.
    pub fn accepts_refresh(&self) -> bool {
        self.semantics().accepts_refresh
    }

    /// Returns the shared actions that the resource may request.
    pub fn prerequisites(&self) -> &[String] {
        &self.semantics().prerequisites
    }

    /// Returns what happens to the object once the resource is no longer declared.
    pub fn removed(&self) -> Removed {
        self.resource().removed
    }

    /// Returns true if the resource is no longer declared, and the run deletes its object.
    pub fn is_removal(&self) -> bool {
        self.resource().is_removal
    }

    /// Returns the file and line of the declaration. `None` if there is none.
    pub fn source(&self) -> Option<String> {
        let source = &self.resource().source;
        (!self.is_removal()).then(|| format!("{}:{}", source.file, source.line))
    }

    /// Returns the files that the resource may write its secrets to.
    pub(super) fn secret_files(&self) -> impl Iterator<Item = SecretFile> {
        let is_editor =
            self.semantics().capabilities.iter().any(|name| name == host_access::READ_SECRET_FILES);
        let has_secret = self.semantics().assets.iter().any(|asset| asset.slot().is_some())
            || (is_editor && !self.secrets.is_empty());
        let paths = runtime_policy::secret_paths(self.resource())
            .filter(move |path| has_secret && !path.ends_with(b"/**"));
        paths.map(|path| SecretFile {
            foreign_module: (!self.admitted.grant.builtin).then(|| self.id().type_name.to_string()),
            ..SecretFile::limited(path.to_vec(), self.secret_limit.as_deref())
        })
    }

    pub fn health(&self) -> &[Health] {
        &self.resource().health
    }

    /// Returns the deadline and the memory limit.
    pub fn limits(&self) -> AttemptLimits {
        permissions::limits(&self.admitted, self.resource(), self.semantics())
    }

    /// Returns the limits for the report, with no memory used yet.
    pub fn reported_limits(&self) -> ReportedLimits {
        let AttemptLimits { deadline, memory_bytes } = self.limits();
        let deadline_ms = u64::try_from(deadline.as_millis()).unwrap_or(u64::MAX);
        ReportedLimits { deadline_ms, memory_bytes: memory_bytes as u64, memory_used_bytes: 0 }
    }

    /// Returns the permissions that its host calls are checked against.
    pub fn permissions(&self) -> Permissions {
        let permissions = permissions::of(&self.admitted, self.resource(), self.semantics());
        let provider = self.provider.as_ref().map(|provider| provider.name().to_string());
        Permissions { provider, secret_limit: self.secret_limit.as_deref().cloned(), ..permissions }
    }

    /// Returns true if policy names accounts that may own the resource's secret. No trace has their
    /// lookup.
    pub fn limits_secret_to_accounts(&self) -> bool {
        self.secret_limit
            .as_ref()
            .and_then(|limit| limit.accounts.as_ref())
            .is_some_and(|accounts| !accounts.is_empty())
    }

    /// Returns those of `claims` that the resource does not hold yet.
    pub fn claims_not_held(&self, claims: Vec<Claim>) -> Vec<Claim> {
        claims.into_iter().filter(|claim| !self.claims().any(|own| own.covers(claim))).collect()
    }

    /// Returns a refusal if policy does not allow `claims`, which were found on the node. A claim
    /// excludes others from an object, so it needs the same permission as a claim in the catalog.
    ///
    /// A built-in module also claims the other names of its own object, such as `sshd.service` for
    /// `ssh.service`. They need no permission, because nobody knows them before the package is
    /// installed.
    pub fn refused_claims(&self, claims: &[Claim]) -> Option<Refusal> {
        let grant = &self.admitted.grant;
        let is_other_name = |access: &RequiredAccess| {
            grant.builtin
                && matches!(access, RequiredAccess::Hold { .. })
                && !runtime_policy::is_denied(grant, access)
        };
        let required = claims
            .iter()
            .filter_map(RequiredAccess::of_claim)
            .filter(|access| !is_other_name(access))
            .collect();
        runtime_policy::refuse_outside_grant(
            &self.id().type_name,
            self.module().digest(),
            &required,
            &self.admitted.grant,
        )
    }

    /// Creates the resource at `index` of the catalog. Pass `semantics` for a state that was
    /// compiled on this node.
    pub(super) fn new(
        sources: &ResolveInputs,
        index: usize,
        desired: CanonicalJson,
        semantics: Option<Box<Semantics>>,
    ) -> Self {
        Self {
            catalog: Arc::clone(&sources.catalog),
            index,
            removal: None,
            admitted: sources.module(&sources.catalog.resources[index].id).clone(),
            semantics,
            desired_with_provider: desired.clone(),
            desired,
            provider: None,
            safety: None,
            secrets: BTreeSet::new(),
            secret_limit: None,
            inputs: None,
        }
    }

    /// Sets the provider and its options.
    ///
    /// # Errors
    /// If the options have no canonical form.
    pub(super) fn set_provider(
        &mut self,
        admitted: &AdmittedProvider,
        added: &Footprint,
        options: Json,
        semantics: &OptionsSemantics,
    ) -> Result<(), String> {
        let effects: Vec<Effect> =
            self.resource().effects.iter().chain(&added.effects).cloned().collect();
        let provider = ResolvedProvider::new(
            admitted,
            (self.id(), self.semantics()),
            &effects,
            (options, semantics),
            self.limits(),
        )?;

        let desired_state =
            DesiredState { desired: self.desired.json(), provider: Some(provider.to_recorded()) };
        self.desired_with_provider = canonical_json(&desired_state.json())?;
        self.provider = Some(Box::new(provider));
        Ok(())
    }

    /// Collects the secret slots that the desired state and the provider's options name.
    pub(super) fn note_slots(&mut self) {
        let mut slots: BTreeSet<SecretSlot> =
            self.semantics().assets.iter().filter_map(AssetRef::slot).cloned().collect();
        // Ignores errors: any other use of the key was refused before.
        let _ = secret::add_slots_of_text(&self.desired, &mut slots);
        if let Some(provider) = &self.provider {
            provider.add_slots(&mut slots);
        }
        self.secrets = slots;
    }

    pub(super) fn set_safety(&mut self, safety: NodeFootprint) {
        self.safety = (safety != NodeFootprint::default()).then(|| Box::new(safety));
    }

    /// Returns the initial report of the resource, for `apply` to complete.
    pub fn report(&self) -> ResourceReport {
        let provider = self.provider.as_ref().map(|provider| provider.name().clone());
        let reason = self.is_removal().then(|| "no longer declared".to_owned());
        ResourceReport {
            source: self.source(),
            provider,
            reason,
            ..ResourceReport::untouched(self.id().clone())
        }
    }

    /// Returns the host context of a new instance and its provider, for an attempt that began at
    /// `started`.
    pub fn host(
        &self,
        node: &Arc<Node>,
        assets: &Arc<dyn AssetSource>,
        started: Instant,
    ) -> HostContext {
        let permissions = self.permissions();
        let mut host = HostContext::new(
            Arc::clone(node),
            permissions,
            Arc::clone(assets),
            started + self.limits().deadline,
        );
        if let Some(provider) = &self.provider {
            provider.attach(&mut host, node, assets);
        }
        host
    }
}

/// Returns the claims, effects and paths that the selected provider adds to a resource.
fn provider_footprint<'r>(
    resource: &'r Resource,
    provider: &ResolvedProvider,
) -> Option<&'r Footprint> {
    resource.providers.as_ref()?.candidates.get(provider.name())?.added()
}
