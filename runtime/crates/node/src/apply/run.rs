//! State that all resources of one run share.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Instant;

use host_base::assets::AssetSource;
use host_functions::{HostContext, Node};
use runtime_engine::{Attempt, AttemptError, LifecycleContext};
use runtime_model::catalog::Claim;
use runtime_model::ids::{OwnerName, ResourceId};
use runtime_model::project::RunProject;
use runtime_model::properties::Properties;
use runtime_model::report::{Outcome, ResourceReport, RunMode};
use runtime_model::saved_plan::Premises;
use runtime_policy::Refusal;
use runtime_state::journal::{JournalError, JournalHandle};
use serde_json::Value as Json;

use super::approval::PlanApproval;
use super::preview::PlannedFiles;
use super::resource::TurnResult;
use super::secret_fingerprints::SecretFingerprints;
use super::shared_actions::SharedActions;
use super::subscriptions::Subscriptions;
use crate::resolve::{AvailableOutputs, ResolvedResource, RunOutputs, TypeGroups};
use crate::traces::Traces;

pub struct WalkState {
    pub mode: RunMode,
    /// True if the run only performs health checks.
    pub health_only: bool,
    pub builds_image: bool,
    /// See [`Node::objects_of_own_login`].
    pub login_objects: std::sync::OnceLock<Vec<(&'static str, String)>>,
    /// Owner of the bundle.
    pub owner: OwnerName,
    pub node: Arc<Node>,
    /// Content of the assets that resources name.
    pub assets: Arc<dyn AssetSource>,
    /// Detects secrets that changed since the last run.
    pub fingerprints: Arc<SecretFingerprints>,
    /// Journal for the intents; `None` in a dry run (noop).
    pub journal: Option<JournalHandle>,
    pub rows: Vec<super::Row>,
    /// Parts of files that any resource of the owner has added, such as SSH keys.
    pub created_parts: BTreeSet<Claim>,
    pub(crate) api_objects: crate::api_objects::ApiObjectList,
    /// Paths of the resources that are no longer declared, with those that runs have created for
    /// them.
    pub removed_paths: BTreeSet<Vec<u8>>,
    /// Files whose content a resource of this run has changed, or would change.
    pub written_files: Mutex<BTreeSet<runtime_model::key::Key>>,
    pub modules: BTreeMap<runtime_model::ids::TypeName, runtime_engine::Module>,
    /// Types whose module, or one of whose providers, is not built in.
    pub foreign_types: BTreeSet<runtime_model::ids::TypeName>,
    /// Units that a resource starts or stops itself.
    pub controlled_units: BTreeSet<String>,
    /// Resources by type, to find conflicts within a type.
    pub groups: TypeGroups,
    /// Outputs of resources, for the resources that read them.
    pub outputs: RunOutputs,
    /// Planned files of the resources that have not ended yet.
    pub preview: PlannedFiles,
    pub subscriptions: Subscriptions,
    pub project: RunProject,
    /// False for another root than `/`, which needs no reboot.
    pub is_for_system: bool,
    /// Shared actions that the run has performed.
    pub shared_actions: SharedActions,
    /// Saved plan that limits the run to its changes.
    pub approval: Option<PlanApproval>,
    /// Premises of the changes so far. `None` unless the plan is saved.
    pub premises: Option<Mutex<BTreeMap<ResourceId, Premises>>>,
    /// Claims of other manifests. Empty unless a type of the run replaces objects by rules.
    pub claims_of_others: Vec<Claim>,
    /// Validators that run at the end, in a container without a sandbox.
    pub postponed_validations:
        Mutex<BTreeMap<ResourceId, (Arc<ResolvedResource>, runtime_engine::ValidationCommand)>>,
    pub confirmation: Arc<crate::undo::confirm::Confirmation>,
    pub revocations: Arc<crate::revocations::Revocations>,
    /// Set in a plan if a module says that a change needs a reboot.
    pub plans_reboot: Arc<std::sync::atomic::AtomicBool>,
    /// Digests that earlier runs have stored of a content that is sensitive now.
    pub exposed_digests: Arc<Mutex<Vec<(ResourceId, String)>>>,
    /// Checks that earlier runs made.
    pub traces: Traces,
    /// True if files are read even if they have not changed since the last run.
    pub full: bool,
}

impl WalkState {
    /// Returns true if a change of the resource can keep the operator from logging in again.
    pub(super) fn may_end_login(&self, resolved: &ResolvedResource) -> bool {
        self.node.is_live()
            && (resolved.semantics().may_end_login
                || resolved.claims().any(|claim| self.is_needed_by_login(claim)))
    }

    fn is_needed_by_login(&self, claim: &Claim) -> bool {
        let objects = self.login_objects.get_or_init(|| self.node.objects_of_own_login());
        objects.iter().any(|(domain, key)| {
            claim.domain == *domain
                && claim
                    .key
                    .0
                    .strip_prefix(key.as_bytes())
                    .is_some_and(|rest| rest.is_empty() || key.ends_with('/'))
        })
    }

    /// Returns what a resource of the catalog declares about its path, and what it needs.
    pub(super) fn properties(&self, resource: &runtime_model::catalog::Resource) -> Properties {
        Properties::of(resource, self.modules[&resource.id.type_name].description())
    }

    /// Publishes the outputs of an ended resource: those of this run, or else the recorded ones. A
    /// failed resource publishes nothing, because the resources that read it never start. Returns
    /// the report without known secrets.
    pub(super) fn note_outputs(&self, index: usize, ended: TurnResult) -> ResourceReport {
        let TurnResult { mut report, outputs, .. } = ended;
        let secrets = self.node.known_secrets();
        if !secrets.is_empty() {
            report.edit_texts(&mut |text| secrets.mask(text));
        }

        if self.mode == RunMode::Apply {
            self.preview.forget(&report.id);
        } else if report.outcome != Outcome::WouldChange {
            self.preview.forget_maker(&report.id);
        }

        let module = self.modules.get(&report.id.type_name);
        if module.is_some_and(|module| module.description().outputs.is_empty()) {
            return report;
        }

        let outputs = outputs.map(|outputs| match module {
            Some(module) => self.without_printed_secrets(module, outputs),
            None => outputs,
        });
        let recorded = || self.rows[index].record.as_ref()?.outputs.clone();
        let known =
            |outputs: Option<Json>, without| outputs.map_or(without, AvailableOutputs::Known);
        let available = match report.outcome {
            Outcome::Changed => known(outputs, AvailableOutputs::NoneReturned),
            Outcome::Unchanged => known(outputs.or_else(recorded), AvailableOutputs::NoneReturned),
            Outcome::Skipped => known(recorded(), AvailableOutputs::Skipped),
            Outcome::WouldChange => {
                AvailableOutputs::WouldChange { lasting: outputs, recorded: recorded() }
            }
            _ => return report,
        };

        self.outputs.note(report.id.clone(), available);
        report
    }

    /// Removes each plain output in which a built-in type passes on a secret that its program has printed. The state and
    /// other resources would take that secret for ordinary text.
    pub(super) fn without_printed_secrets(
        &self,
        module: &runtime_engine::Module,
        mut outputs: Json,
    ) -> Json {
        let secrets = self.node.known_secrets();
        let has_secret = |value: &Json| {
            let texts = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
            texts.iter().filter_map(Json::as_str).any(|text| secrets.were_printed_in(text))
        };
        let is_sensitive =
            |name: &str| module.description().output(name).is_some_and(|output| output.sensitive);

        // The programs of a foreign module cannot read a secret, and a missing output would confirm its guess.
        if module.is_builtin()
            && let Some(members) = outputs.as_object_mut()
        {
            members.retain(|name, value| is_sensitive(name) || !has_secret(value));
        }
        outputs
    }

    /// Asks for the reboot that a resource needs. It comes before the change, so that a crash cannot
    /// lose it.
    pub(super) fn request_reboot(&self, resolved: &ResolvedResource, module_needs_it: bool) {
        // The report of this run asks for the reboot in any case.
        if ((resolved.resource().needs_reboot && self.is_for_system)
            || (module_needs_it && !self.node.is_image()))
            && let Err(error) = host_drivers::reboot::request()
        {
            tracing::warn!(%error, "cannot note the reboot for later runs");
        }
    }

    /// Returns the host context of a new instance, for an attempt that began at `started`.
    pub(super) fn host(&self, resolved: &ResolvedResource, started: Instant) -> HostContext {
        resolved.host(&self.node, &self.assets, started)
    }

    /// Returns the journal. Panics in a dry run (noop), which has none.
    pub(super) fn journal(&self) -> &JournalHandle {
        self.journal.as_ref().expect("a dry run ends before it needs the journal")
    }

    /// Repeats `inspect-safety` and `composition-conflicts`. Returns the claims that `resolved`
    /// does not hold yet, and a message if it conflicts with another resource of its type.
    pub(super) async fn inspect_again(
        &self,
        attempt: &mut Attempt,
        resolved: &ResolvedResource,
        reason: &LifecycleContext,
    ) -> Result<(Vec<Claim>, Option<String>), AttemptError> {
        let safety = self.groups.safety(attempt, resolved, reason).await?.unwrap_or_default();
        let conflicts = self.groups.conflicts(attempt, &resolved.id().type_name, reason).await?;
        let own = conflicts.into_iter().find(|conflict| conflict.resources.contains(resolved.id()));
        Ok((resolved.claims_not_held(safety.claims), own.map(|conflict| conflict.message)))
    }

    /// Adds claims to `resolved`, or returns the reason why it cannot have them.
    pub(super) async fn add_claims(
        &self,
        resolved: &ResolvedResource,
        claims: Vec<Claim>,
    ) -> Result<Option<Refusal>, JournalError> {
        if claims.is_empty() {
            return Ok(None);
        }
        if let Some(refusal) = resolved.refused_claims(&claims) {
            return Ok(Some(refusal));
        }
        let conflicts = self.journal().add_claims(&self.owner, resolved.id(), claims).await?;
        Ok(conflicts
            .list
            .first()
            .map(|conflict| Refusal { reason: conflict.to_string(), rule: None }))
    }
}
