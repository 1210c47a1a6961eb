//! The walk over the resources, and the steps around it.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use host_access::objects::Domain;
use host_base::assets::AssetSource;
use host_functions::Node;
use runtime_model::catalog::Catalog;
use runtime_model::ids::{ResourceId, RunId};
use runtime_model::report::{
    Note, Outcome, REPORT_VERSION, Report, ResourceReport, RunMode, Severity,
};
use runtime_model::saved_plan::Premises;
use runtime_model::selection::Exclusion;
use runtime_state::journal::{Journal, JournalHandle};
use runtime_state::{StateView, Store};

use super::{Convergence, PreparedWalk};
use crate::admission::AdmittedBundle;
use crate::api_objects::ApiObjectList;
use crate::apply::{
    PlanApproval, PlannedFiles, Row, SharedActions, Subscriptions, WalkOptions, WalkState,
    hold_back_deletions, may_replace_objects, walk,
};
use crate::cache_files::CacheFile;
use crate::context::RunContext;
use crate::ending::Ending;
use crate::error::NodeError;
use crate::removals::GatedAccess;
use crate::resolve::{NodeResource, ResolvedCatalog};
use crate::run::Work as _;
use crate::secrets::sensitive_values;
use crate::time::now;
use crate::traces::Traces;
use crate::{known_health, removals, saved_plans, undo, units};

impl Convergence<'_> {
    pub(super) fn plan(
        &mut self,
        context: &RunContext,
        view: &StateView,
        mut prepared: PreparedWalk,
    ) -> Result<Report, NodeError> {
        let request = self.request;
        known_health::add_to_rows(request, &self.admitted.catalog, &mut prepared.joined.rows);
        self.notes.extend(server_warnings(&self.admitted));
        let (mut resources, premises) = self.walk(context, prepared, None)?;

        if request.walk.checks_other_manifests {
            let failures = known_health::failures_of_others(request, context, view, self.owner())?;
            failures.iter().for_each(|report| self.observer.resource_finished(report));
            resources.extend(failures);
        }

        let report = self.report(context, None, resources);
        saved_plans::write(request, view, &report, take(&mut self.release), premises)?;
        Ok(report)
    }

    pub(super) fn measure_health(
        &mut self,
        context: &RunContext,
        view: &StateView,
    ) -> Result<(), NodeError> {
        if self.request.rollback.undo_on_failure {
            self.already_unhealthy =
                known_health::failing(self.request, context, view, &self.admitted.catalog)?;
        }
        Ok(())
    }

    /// Returns the SSH keys and other entries that have given access through the resources which this run deletes.
    pub(super) fn dropped_keys(&self, view: &StateView) -> Result<BTreeSet<String>, NodeError> {
        let mut keys = BTreeSet::new();
        for resource in
            self.admitted.catalog.resources.iter().filter(|resource| resource.is_removal)
        {
            let access =
                view.recorded(self.owner(), &resource.id)?.and_then(|record| record.removal.access);
            keys.extend(access.into_iter().flat_map(|access| access.entries));
        }

        // A part that leaves a resource has the record of the whole, with the keys that stay.
        let declared =
            self.admitted.catalog.resources.iter().filter(|resource| !resource.is_removal);
        keys.retain(|key| {
            !declared.clone().any(|resource| removals::declares_entry(resource, key))
        });
        Ok(keys)
    }

    /// The journal owns the store during the walk.
    pub(super) fn walk_with_journal(
        &mut self,
        context: &RunContext,
        store: Store,
        id: &RunId,
        prepared: PreparedWalk,
    ) -> Result<(Vec<ResourceReport>, Store), NodeError> {
        let journal = Journal::start(store, id.clone()).map_err(NodeError::Thread)?;
        context.node.systemd().hide_logs_of(units::followers_of_secrets(&self.admitted.catalog));
        let revocations = Arc::clone(&prepared.revocations);
        let walked = self.walk(context, prepared, Some(journal.handle()));

        // The revoked rights and the journal are written to their end, also after an error.
        self.notes.extend(revocations.finish(self.request, &context.node));
        let finished = journal.finish();
        let (resources, _) = walked?;
        Ok((resources, finished?))
    }

    /// Processes every resource. Without a journal, nothing is changed. Also returns the premises
    /// of a plan that is saved.
    fn walk(
        &self,
        context: &RunContext,
        PreparedWalk { mut resolved, joined, claims_of_others, fingerprints, revocations }: PreparedWalk,
        journal: Option<JournalHandle>,
    ) -> Result<(Vec<ResourceReport>, BTreeMap<ResourceId, Premises>), NodeError> {
        let request = self.request;
        let catalog = &self.admitted.catalog;
        let runtime = context.runtime.handle();
        leave_out(&request.walk.selection.left_out(catalog), catalog, &mut resolved);

        context.node.set_firewall_declarations(firewall_declarations(&resolved));
        context.node.worker_permits().add(request.walk.parallelism.max(1));

        let options = WalkOptions {
            parallelism: request.walk.parallelism,
            fail_fast: request.walk.fail_fast,
        };
        let fingerprints = Arc::new(fingerprints);
        let new_state = |rows: Vec<Row>, journal| WalkState {
            mode: request.mode,
            health_only: request.walk.health_only,
            builds_image: request.builds_image,
            login_objects: Default::default(),
            owner: catalog.owner.clone(),
            node: Arc::clone(&context.node),
            assets: Arc::clone(&resolved.assets) as Arc<dyn AssetSource>,
            fingerprints: Arc::clone(&fingerprints),
            journal,
            removed_paths: removals::removed_paths(catalog, &rows),
            controlled_units: removals::controlled_units(catalog),
            rows,
            created_parts: joined.created_parts.clone(),
            api_objects: ApiObjectList::new(
                joined.api_objects.clone(),
                self.decided_api_objects.clone(),
            ),
            written_files: Default::default(),
            modules: self
                .admitted
                .modules
                .iter()
                .map(|(name, admitted)| (name.clone(), admitted.module.clone()))
                .collect(),
            foreign_types: self
                .admitted
                .modules
                .keys()
                .filter(|name| self.admitted.is_foreign(name))
                .cloned()
                .collect(),
            groups: resolved.groups.clone(),
            outputs: resolved.outputs.clone(),
            preview: PlannedFiles::default(),
            subscriptions: Subscriptions::new(&catalog.edges, &joined.obligations),
            project: self.project(),
            is_for_system: request.is_for_system(),
            approval: request
                .approved
                .as_ref()
                .map(|plan| PlanApproval::new(plan, catalog, &context.node)),
            premises: request.save_plan.as_ref().map(|_| Mutex::default()),
            claims_of_others: claims_of_others.clone(),
            confirmation: Arc::clone(&self.confirmation),
            revocations: Arc::clone(&revocations),
            postponed_validations: Mutex::default(),
            plans_reboot: Arc::clone(&self.plans_reboot),
            exposed_digests: Arc::clone(&self.exposed_digests),
            shared_actions: SharedActions::default(),
            traces: Traces::new(
                CacheFile::Traces.read(&request.location(), self.owner()),
                fingerprints.key.as_ref(),
            ),
            // A saved plan may come from `plan --full`.
            full: request.walk.full
                || request.approved.is_some()
                || context.policy.reads_all_files(),
        };

        let mut rows = joined.rows;
        if !request.walk.health_only && may_replace_objects(&resolved, &rows) {
            let dry_run = WalkState {
                mode: RunMode::Noop,
                outputs: Default::default(),
                premises: None,
                confirmation: Arc::default(),
                plans_reboot: Arc::default(),
                exposed_digests: Arc::default(),
                ..new_state(rows.clone(), None)
            };
            hold_back_deletions(&mut rows, dry_run, &self.admitted, &resolved, options, runtime)?;
        }

        let mut run = new_state(rows, journal);
        if run.full {
            run.node.read_all_files();
        }
        run.preview = PlannedFiles::new(&run, catalog, &resolved, runtime);

        let mut left_over = self.stuck.clone();
        self.observer.run_started(resolved.resources.len() + left_over.len());
        let run = Arc::new(run);
        let mut resources = walk(&run, catalog, resolved, options, self.observer, runtime)?;

        let are_valid = runtime.block_on(crate::apply::validate_postponed(&run, &mut resources));
        self.has_invalid_file.store(!are_valid, Ordering::Relaxed);
        if request.mode == RunMode::Apply
            && let Some(file) = run.traces.updated_file(&resources)
        {
            CacheFile::Traces.write(&request.location(), self.owner(), &file);
        }

        // A declared resource may have ended the login or the membership. The next run then lets the object go.
        left_over.retain(|report| {
            let departure = self.stuck_departures.get(&report.id);
            !departure.is_some_and(|departure| removals::has_lost_access(&context.node, departure))
        });
        left_over.extend(GatedAccess::unmanaged(&self.gated_access, &resources));
        if request.walk.selection.is_everything() && !request.walk.health_only {
            let listed = run.api_objects.stuck_reports(catalog, &run.rows, &resources, &left_over);
            left_over.extend(listed);
        }
        left_over.iter().for_each(|report| self.observer.resource_finished(report));
        resources.extend(left_over);

        let premises = run
            .premises
            .as_ref()
            .map(|saved| take(&mut *saved.lock().unwrap_or_else(PoisonError::into_inner)));
        Ok((resources, premises.unwrap_or_default()))
    }

    /// The node has computed further sensitive values during the walk, and may have found that older ones were exposed.
    pub(super) fn protect_new_secrets(
        &self,
        store: &mut Store,
        context: &RunContext,
    ) -> Result<(), NodeError> {
        sensitive_values::store(self.request, &context.node)?;
        let labelled = context.node.secret_files().label_found(context.node.root());
        labelled.map_err(runtime_state::undo_logs::failed("write", &self.request.state_dir))?;

        let mut exposed = self.exposed_digests.lock().unwrap_or_else(PoisonError::into_inner);
        for (resource, digest) in exposed.drain(..) {
            store.erase_digest(&resource, &digest)?;
        }
        Ok(())
    }

    pub(super) fn note_failed_units(
        &mut self,
        node: &Node,
        resources: &[ResourceReport],
        began: Instant,
    ) {
        self.notes.extend(units::failure_notes(node, &self.admitted.catalog, resources, began));
    }

    pub(super) fn note_remaining_keys(
        &mut self,
        node: &Node,
        id: &RunId,
        resources: &[ResourceReport],
        dropped_keys: BTreeSet<String>,
    ) -> Result<(), NodeError> {
        let is_idle = resources.iter().all(|resource| resource.outcome == Outcome::Unchanged);
        if !is_idle || !dropped_keys.is_empty() {
            self.notes.extend(undo::remaining_key_notes(self.request, node, id, dropped_keys)?);
        }
        Ok(())
    }

    pub(super) fn report(
        &self,
        context: &RunContext,
        run: Option<RunId>,
        resources: Vec<ResourceReport>,
    ) -> Report {
        let AdmittedBundle { catalog, bundle, .. } = &self.admitted;
        Report {
            report_version: REPORT_VERSION,
            run,
            mode: self.request.mode,
            is_undo: false,
            rehearsal: None,
            awaits_confirmation: false,
            may_end_login: self.confirmation.is_planned(),
            needs_reboot: self.request.is_for_system()
                && (self.plans_reboot.load(Ordering::Relaxed)
                    || catalog.resources.iter().zip(&resources).any(|(resource, report)| {
                        resource.needs_reboot
                            && matches!(report.outcome, Outcome::Changed | Outcome::WouldChange)
                    })),
            selection: self.request.walk.selection.clone(),
            owner: catalog.owner.clone(),
            serial: catalog.serial,
            bundle: bundle.digest(),
            modules: catalog
                .components()
                .into_iter()
                .map(|(name, module)| (name.to_string(), module.component))
                .collect(),
            started: self.started.clone(),
            ended: now(),
            files_read: context.node.files_read(),
            notes: self.notes.clone(),
            resources,
        }
    }
}

/// Ends the resources that a partial run leaves out. They are resolved all the same, so that their
/// claims hold: a `tree` must not purge their files.
fn leave_out(
    reasons: &BTreeMap<&ResourceId, Exclusion>,
    catalog: &Catalog,
    resolved: &mut ResolvedCatalog,
) {
    for (resource, planned) in catalog.resources.iter().zip(&mut resolved.resources) {
        if let Some(&reason) = reasons.get(&resource.id) {
            let ending = Ending::LeftOut {
                reason: reason.message().to_owned(),
                is_unselected: reason == Exclusion::NotSelected,
            };
            *planned = NodeResource::Ended(Box::new(ending.into_report(resource.id.clone())));
        }
    }
}

/// Returns the desired state of each resource that the run processes, and that has an effect on a table of the firewall.
fn firewall_declarations(resolved: &ResolvedCatalog) -> Vec<String> {
    let declaration = |resource: &NodeResource| {
        let NodeResource::Resolved(resource) = resource else { return None };
        let has_table = resource
            .resource()
            .effects
            .iter()
            .any(|effect| effect.domain == Domain::Firewall.as_str());
        (has_table && resource.admitted().grant.builtin).then(|| resource.desired.text().to_owned())
    };
    resolved.resources.iter().filter_map(declaration).collect()
}

/// Names each foreign module whose check may tell a server anything.
fn server_warnings(admitted: &AdmittedBundle) -> impl Iterator<Item = Note> {
    let modules = admitted.modules.iter().filter(|(name, module)| {
        let providers = admitted.providers.get(*name).into_iter().flat_map(|all| all.values());
        let mut grants = providers.map(|provider| &provider.grant).chain([&module.grant]);
        grants.any(|grant| !grant.builtin && runtime_policy::can_change_server_in_plan(grant))
            && admitted.catalog.resources.iter().any(|resource| resource.id.type_name == **name)
    });
    modules.map(|(name, _)| Note {
        kind: None,
        severity: Severity::Warning,
        message: format!("the module `{name}` can change its server in a plan"),
        hint: None,
    })
}
