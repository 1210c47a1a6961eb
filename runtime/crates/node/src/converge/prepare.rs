//! The steps that decide what a run does, before its first change.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::sync::Arc;

use host_functions::Node;
use runtime_model::catalog::Claim;
use runtime_model::confirm::ConfirmMode;
use runtime_model::ids::{ResourceId, RunId};
use runtime_model::project::ProjectId;
use runtime_model::report::{Note, NoteKind, RunMode, Severity};
use runtime_state::journal::{OpenObligation, ResourceRecord};
use runtime_state::undo_logs::LogHeader;
use runtime_state::{Admission, FingerprintKey, Receipt, StateView, Store};

use super::{Convergence, JoinedRecords};
use crate::admission::AdmittedBundle;
use crate::apply::{RowJoin, SettledIntents};
use crate::cache_files::CacheFile;
use crate::claims::RunClaims;
use crate::context::RunContext;
use crate::error::NodeError;
use crate::linked_claims::LinkedClaims;
use crate::removals::{KeptObjects, SecretSources, stored_modules, undeclared};
use crate::request::NodeRequest;
use crate::resolve::{ResolvedCatalog, RunSecrets, resolve};
use crate::revocations::Revocations;
use crate::run::Work as _;
use crate::secrets::{places, sensitive_values};
use crate::time::now_unix_ms;
use crate::{migration, removals, undo};

impl Convergence<'_> {
    pub(super) fn start_undo_log(
        &self,
        store: &mut Store,
        context: &RunContext,
        id: &RunId,
    ) -> Result<(), NodeError> {
        let header = LogHeader {
            run: id.clone(),
            owner: self.owner().clone(),
            began: self.started.clone(),
            release: self.release.to_string(),
            undo: None,
            origin: self.request.provenance.origin,
            is_named: self.project().id == Some(ProjectId::Named),
        };
        undo::start_log(store, context, self.request, header)
    }

    /// A plan creates no key. Without one, no run has recorded a fingerprint either.
    pub(super) fn fingerprint_key(
        &self,
        context: &RunContext,
        id: Option<&RunId>,
    ) -> Result<Option<FingerprintKey>, NodeError> {
        let key = match id {
            Some(_) => Some(FingerprintKey::find_or_make(&self.request.state_dir)?),
            None => FingerprintKey::find(&self.request.state_dir)?,
        };
        if let Some(key) = &key {
            context.node.set_trace_key(key.for_traces());
        }
        Ok(key)
    }

    /// Adds a resource for each object that the manifest no longer declares, and returns the objects that stay.
    pub(super) fn add_deletions(
        &mut self,
        view: &StateView,
        context: &RunContext,
        recorded: &BTreeMap<ResourceId, ResourceRecord>,
        SettledIntents { unresolved, .. }: &SettledIntents,
        key: Option<&FingerprintKey>,
    ) -> Result<KeptObjects, NodeError> {
        let of_run = self.secrets.as_ref().expect("`check` has read the secrets");
        let sources = SecretSources { of_run, directory: &self.request.secrets_dir, key };
        let target = (&mut self.admitted, &mut self.notes);
        let mut kept = removals::add(target, view, recorded, context, unresolved, sources)?;
        kept.has_replacement = self.request.provenance.checkout.is_some()
            && removals::projects::has_replacement(&self.admitted, recorded);

        self.stuck = undeclared::unresolved_reports(&self.admitted, unresolved);
        Ok(kept)
    }

    /// A partial run deletes nothing, so it needs no consent, and reports no stuck object.
    pub(super) fn settle_removals(
        &mut self,
        view: &StateView,
        kept: &mut KeptObjects,
        id: Option<&RunId>,
    ) -> Result<(), NodeError> {
        if !self.request.walk.selection.is_everything() {
            // It does replace objects.
            let refusal = kept.has_replacement.then(|| {
                removals::projects::refusal_of_checkout(self.request, view, self.owner(), id)
            });
            return refusal.transpose()?.flatten().map_or(Ok(()), |error| self.refuse(error));
        }

        self.limit_removals(view, kept, id)?;
        self.stuck.append(&mut kept.stuck);
        self.stuck_departures = take(&mut kept.stuck_departures);
        self.decided_api_objects = take(&mut kept.decided_api_objects);
        self.gated_access = take(&mut kept.gated_access);
        Ok(())
    }

    /// Refuses an apply whose removals need the operator's consent. A plan only warns, and not of their mere number.
    fn limit_removals(
        &mut self,
        view: &StateView,
        kept: &mut KeptObjects,
        id: Option<&RunId>,
    ) -> Result<(), NodeError> {
        let request = self.request;
        let mut of_others = None;

        if request.waivers.allow_removals {
            kept.last_way_in = None;
            kept.too_many = None;
        } else {
            of_others = removals::projects::refusal(&self.admitted, self.project(), &kept.deleted);
        }

        // That refusal comes first, because the hints of the others would lead to the loss of another project's objects.
        if of_others.is_none() && (kept.has_replacement || !kept.deleted.is_empty()) {
            of_others = removals::projects::refusal_of_checkout(request, view, self.owner(), id)?;
        }

        match (of_others.or(kept.last_way_in.take()), kept.too_many.take()) {
            (Some(error), _) => self.refuse(error),
            // A person has seen the deletions of a saved plan.
            (None, Some(error)) if id.is_some() && request.approved.is_none() => Err(error),
            (None, _) => Ok(()),
        }
    }

    /// Ends an apply with this error. A plan only warns of it.
    fn refuse(&mut self, error: NodeError) -> Result<(), NodeError> {
        if self.request.mode == RunMode::Apply {
            return Err(error);
        }
        self.notes.push(Note {
            kind: Some(NoteKind::Refused),
            severity: Severity::Warning,
            message: format!("an apply is refused: {error}"),
            hint: error.hint(),
        });
        Ok(())
    }

    /// Refuses an apply that would give revoked access back by accident. A plan only warns.
    pub(super) fn check_revocations(
        &mut self,
        context: &RunContext,
        resolved: &ResolvedCatalog,
    ) -> Result<Arc<Revocations>, NodeError> {
        let request = self.request;
        let release = self.release.to_string();
        let revocations =
            Revocations::open(request, &context.node, self.owner(), release, self.started.clone())?;

        let catalog = &self.admitted.catalog;
        if let Some(error) = revocations.refusal_of_run(request, context, catalog, resolved) {
            self.refuse(error)?;
        }
        Ok(Arc::new(revocations))
    }

    /// Keeps this run from reaching the files of other manifests through a link. Returns their claims.
    pub(super) fn protect_other_manifests(
        &self,
        view: &StateView,
        node: &Node,
        claims: &RunClaims,
    ) -> Result<Vec<Claim>, NodeError> {
        let others = view.holdings_of_others(self.owner())?;
        if let Some(linked) = LinkedClaims::new(&claims.taken, &others) {
            node.set_claims_of_others(Box::new(linked));
        }
        Ok(others.into_iter().map(|other| other.held.claim).collect())
    }

    pub(super) fn note_undeclared(
        &mut self,
        view: &StateView,
        claims: &RunClaims,
        settled: &SettledIntents,
        kept: &mut KeptObjects,
    ) -> Result<(), NodeError> {
        let catalog = &self.admitted.catalog;
        kept.outdated = removals::history::outdated_claims(view, catalog, &claims.as_in_catalog)?;

        // Such an object is never left in place: the walk deletes it, or reports it as stuck.
        for (object, entry) in view.api_objects(self.owner(), None)? {
            if entry.awaits_deletion()
                && !kept.released_api_objects.contains_key(&object)
                && kept.outdated.contains_key(&entry.resource)
            {
                kept.noted.insert(entry.resource);
            }
        }
        self.notes.extend(undeclared::notes(view, &self.admitted, &settled.unresolved, kept)?);
        Ok(())
    }

    /// Makes the row of each resource. Old objects and renamed resources first get their new addresses.
    pub(super) fn join_records(
        &self,
        view: &StateView,
        mut recorded: BTreeMap<ResourceId, ResourceRecord>,
        kept: &mut KeptObjects,
        settled: SettledIntents,
    ) -> Result<JoinedRecords, NodeError> {
        let catalog = &*self.admitted.catalog;
        let owner = self.owner();

        let renamed = removals::renamed_records(view, &self.admitted, kept, &recorded)?;
        removals::record_old_objects(&mut recorded, &kept.old);
        for (from, _) in &renamed {
            recorded.get_mut(from).into_iter().for_each(|record| record.note_rename(from));
        }
        removals::rename(&mut recorded, &renamed);

        let mut interrupted = view.interrupted_creations(owner)?;
        removals::rename(&mut interrupted, &renamed);

        let mut join = RowJoin::new(&self.admitted);
        // A deletion can add a module, which has not seen its records yet.
        join.add(migration::migrate_all(&mut recorded, &self.admitted), |row, why| {
            row.incompatibility = Some(why)
        });
        join.add(interrupted, |row, creation| row.interrupted_creation = Some(creation));
        join.add(settled.unresolved, |row, intent| row.unresolved = Some(intent.reason));
        join.add(settled.recovery_time, |row, time| row.recovery_time = time);
        join.add(take(&mut kept.needed_by), |row, dependent| row.needed_by = Some(dependent));
        join.add(kept.untouched.iter().map(|id| (id.clone(), ())), |row, ()| {
            row.is_untouched = true
        });

        if self.request.mode == RunMode::Noop {
            join.add(removals::history::failed_deletions(view, catalog)?, |row, why| {
                row.failed_deletion = Some(why)
            });
            let failed =
                view.open_intents(Some(owner))?.into_iter().map(|intent| (intent.resource, ()));
            join.add(failed, |row, ()| row.follows_failure = true);
        }

        let mut created_parts = BTreeSet::new();
        let mut gone = Vec::new();
        for (id, record) in recorded {
            created_parts.extend(record.removal.created_parts.iter().cloned());
            if join.row(&id).is_none()
                && !kept.retained.contains(&id)
                && !catalog.is_in_skipped_role(&id)
            {
                gone.push(id);
                continue;
            }

            if let Some(row) = record.removal.successor.as_ref().and_then(|new| join.row(new)) {
                row.paths_of_old_objects.extend(record.removal.created_paths.iter().cloned());
            }
            if let Some(row) = join.row(&id) {
                row.record = Some(record);
            }
        }

        let mut obligations = view.open_obligations(owner)?;
        for OpenObligation { subscriber, .. } in &mut obligations {
            if join.row(subscriber).is_none()
                && let Some((_, to)) = renamed.iter().find(|(from, _)| from == subscriber)
            {
                *subscriber = to.clone();
            }
        }

        let api_objects = view.api_objects(owner, None)?;
        Ok(JoinedRecords {
            rows: join.rows,
            created_parts,
            obligations,
            api_objects,
            renamed,
            gone,
        })
    }

    /// Fails if an apply could not take its claims.
    pub(super) fn check_claims(
        &self,
        view: &StateView,
        claims: &RunClaims,
    ) -> Result<(), NodeError> {
        let conflicts = view.conflicts(self.owner(), &claims.taken, &claims.retained)?;
        if conflicts.is_empty() { Ok(()) } else { Err(NodeError::Claims(conflicts)) }
    }

    /// Records the receipt, takes the claims, and stores how the rows differ from the state.
    pub(super) fn take_claims(
        &mut self,
        store: &mut Store,
        context: &RunContext,
        run: &RunId,
        claims: RunClaims,
        kept: KeptObjects,
        joined: &JoinedRecords,
    ) -> Result<(), NodeError> {
        let request = self.request;
        let compiled = request.manifest.as_ref().and_then(|manifest| manifest.take_cache_file());
        if let Some(file) = compiled.or(self.admitted.cache_file.take()) {
            CacheFile::Compiled.write(&request.location(), self.owner(), &file);
        }

        let skipped = claims.retained.into_iter().chain(kept.retained).collect();
        // This fails after a conflict, so it comes before any record is moved or forgotten.
        store.admit(&Admission {
            run: run.clone(),
            receipt: self.receipt(),
            resources: claims.taken,
            skipped,
            old: kept.old,
        })?;

        context.persist_marks(&request.state_dir)?;
        let has_foreign_module = self.admitted.modules.values().any(|module| !module.grant.builtin);
        let has_secrets = !context.node.known_secrets().is_empty();
        places::store(request, has_foreign_module || has_secrets)?;
        sensitive_values::store(request, &context.node)?;

        store.move_records(run, self.owner(), &joined.renamed)?;
        store.hand_over(&kept.shared)?;
        store.put_api_objects(run, self.owner(), &kept.released_api_objects)?;
        undeclared::forget(store, &self.admitted, &joined.gone)?;

        // A module is on disk before its first intent, so that a later run can recover without the bundle.
        context.foreign_modules.add(&self.admitted)?;
        stored_modules::store(&self.admitted, request, run)?;

        if let ConfirmMode::Within(time) = request.rollback.confirm {
            self.confirmation.request(time)?;
        }
        Ok(())
    }

    fn receipt(&self) -> Receipt {
        let catalog = &self.admitted.catalog;
        Receipt {
            owner: catalog.owner.clone(),
            bundle: self.admitted.bundle.digest(),
            serial: catalog.serial,
            components: catalog
                .components()
                .into_iter()
                .map(|(name, module)| (name, module.component))
                .collect(),
            policy: self.admitted.policy.clone(),
            at: now_unix_ms(),
        }
    }
}

pub(super) fn resolve_catalog(
    admitted: &AdmittedBundle,
    request: &NodeRequest,
    context: &RunContext,
    secrets: RunSecrets,
) -> Result<ResolvedCatalog, NodeError> {
    let resolved = resolve(
        admitted,
        secrets,
        &context.node,
        request.walk.parallelism,
        context.runtime.handle(),
    );
    if resolved.conflicts.is_empty() {
        Ok(resolved)
    } else {
        Err(NodeError::Conflicts(resolved.conflicts))
    }
}
