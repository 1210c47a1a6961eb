//! The steps before a run has a record. Each can refuse the run.

use std::collections::BTreeMap;
use std::sync::Arc;

use runtime_language::suggest;
use runtime_model::error::ErrorKind;
use runtime_model::ids::RunId;
use runtime_model::report::{Note, Severity};
use runtime_model::secret::SecretValue;
use runtime_model::selection::selectors;
use runtime_state::undo_logs::UndoLogs;
use runtime_state::{StateOrigin, StateView};

use super::{Convergence, undo_note};
use crate::context::RunContext;
use crate::error::{NodeError, quoted_list};
use crate::removals::stored_modules;
use crate::resolve::RunSecrets;
use crate::session::Session;
use crate::{last_run, saved_plans, secrets, undo};

impl Convergence<'_> {
    /// Fails if the manifest is for other nodes or systems, or older than a release that the node has
    /// accepted.
    pub(super) fn check_release(
        &self,
        context: &RunContext,
        view: &StateView,
    ) -> Result<(), NodeError> {
        let catalog = &self.admitted.catalog;
        let fact = |name: &str| Some(context.node.facts().get([name])?.as_str()?.to_owned());
        let names: Vec<String> = ["hostname", "fqdn"].into_iter().filter_map(fact).collect();
        if !catalog.audience.is_empty() && !catalog.audience.iter().any(|name| names.contains(name))
        {
            let node = if names.is_empty() {
                "has no hostname".to_owned()
            } else {
                format!("is {}", quoted_list(&names))
            };
            return Err(ErrorKind::Refused
                .error(format!(
                    "the manifest is for {}, and this node {node}",
                    quoted_list(&catalog.audience)
                ))
                .hint("add a name of this node to `audience` in the `manifest` block")
                .into());
        }

        let os = |name| {
            context.node.facts().get(["os", name]).and_then(|fact| Some(fact.as_str()?.to_owned()))
        };
        let id = os("id").unwrap_or_default();
        let system = os("version_id").map_or(id.clone(), |version| format!("{id}-{version}"));
        // `rocky-9` stands for `rocky-9.4` too, and `debian` for all its releases.
        let matches = |listed: &String| {
            *listed == id || *listed == system || system.starts_with(&format!("{listed}."))
        };
        let mut refusing = BTreeMap::<&Vec<String>, Vec<String>>::new();
        for (part, listed) in
            catalog.systems.iter().filter(|(_, listed)| !listed.iter().any(matches))
        {
            refusing.entry(listed).or_default().push(part.clone());
        }

        if !refusing.is_empty() {
            let reasons = refusing.iter().map(|(listed, parts)| {
                format!("{} can run only on {}", quoted_list(parts), quoted_list(listed))
            });
            return Err(ErrorKind::Refused
                .error(format!("this node runs `{system}`, but {}", reasons.into_iter().collect::<Vec<_>>().join("; ")))
                .hint(format!("to try anyway, write `untested_systems = [\"{system}\"]` into your `manifest` block, and read the plan"))
                .into());
        }

        let newest = view.newest_receipt(&catalog.owner)?.map_or(0, |receipt| receipt.serial);
        if catalog.serial < newest && !self.request.waivers.allow_older {
            return Err(NodeError::needs_option(
                "--allow-older",
                format!(
                    "`{}` has the serial {}, but this node has already accepted {newest}",
                    catalog.owner, catalog.serial
                ),
                "to go back to the older release,",
            ));
        }

        self.admitted.signed.check_versions(self.request, &context.policy)
    }

    pub(super) fn check_selection(&self) -> Result<(), NodeError> {
        let catalog = &self.admitted.catalog;
        let Some(&selector) = self.request.walk.selection.unmatched(catalog).first() else {
            return Ok(());
        };
        let mut error = ErrorKind::Usage
            .error(format!("`{selector}` is neither the address of a resource or role, nor a tag"));
        error.hint = suggest::one_of(selector, selectors(catalog).iter().map(String::as_str));
        Err(error.into())
    }

    /// Fails if the policy file of earlier runs is missing. Adds notes about the state and the
    /// first run.
    pub(super) fn check_origin(&mut self, view: &StateView) -> Result<(), NodeError> {
        let StateOrigin { is_copied, .. } = view.origin(&self.request.root)?;
        self.request.require_policy(view)?;
        if is_copied {
            self.notes.push(Note {
                kind: None, severity: Severity::Warning,
                message: "the state was copied from another machine".into(),
                hint: Some(format!(
                    "this is right for a copy of the whole machine; otherwise, delete `{}` and apply again",
                    self.request.state_dir.display()
                )),
            });
        }
        self.notes.extend(last_run::check(view, self.request)?);
        Ok(())
    }

    /// A killed undo has left a mixture of two states, which only an apply can end. Returns a note about that undo.
    pub(super) fn complete_undo(
        &self,
        session: &mut Session<'_>,
        id: Option<&RunId>,
    ) -> Result<Option<Note>, NodeError> {
        if id.is_none() {
            undo::refuse_interrupted(self.request)?;
            return Ok(None);
        }

        UndoLogs::of(&self.request.state_dir)?.refuse_unconfirmed()?;
        let report = undo::complete_interrupted(session)?;
        Ok(report.map(|report| undo_note("completed an interrupted undo first", &report)))
    }

    /// Fails if an undo has rolled this release back, or if its saved plan is outdated.
    pub(super) fn check_hold(
        &mut self,
        view: &StateView,
        id: Option<&RunId>,
        completed_undo: Option<Note>,
    ) -> Result<(), NodeError> {
        let request = self.request;
        self.release = undo::release_identity(&self.admitted, request)?;
        if id.is_some() {
            saved_plans::check(request, view, &self.release)?;
        }

        // A run of health checks applies nothing, so it neither meets nor lifts a hold.
        if !request.walk.health_only {
            let completed = completed_undo.as_ref();
            self.notes.extend(undo::check_hold(request, &self.admitted, &self.release, completed)?);
        }

        self.notes.extend(completed_undo);
        Ok(())
    }

    pub(super) fn introduce_run(
        &self,
        Session { context, state, .. }: &mut Session<'_>,
        id: Option<&RunId>,
    ) -> Result<(), NodeError> {
        let request = self.request;
        if let Some(store) = state.store() {
            store.set_origin(&request.root, request.policy.is_some() && request.is_for_system())?;
        }

        let owner = self.admitted.catalog.owner.as_str();
        context.node.secret_files().set_manifest(owner);
        context.node.audit().name_run(owner, id.map(RunId::as_str));
        Ok(())
    }

    pub(super) fn read_secrets(&mut self, context: &RunContext) -> Result<(), NodeError> {
        let (of_node, notes) =
            secrets::generated::read_or_generate(&self.admitted.catalog, self.request)?;
        self.notes.extend(notes);

        let known = context.node.known_secrets();
        known.add(of_node.values().flat_map(SecretValue::texts));
        self.secrets = Some(RunSecrets::new(&self.admitted, of_node, Arc::clone(known)));

        let policy = context.policy.clone();
        let files = context.node.secret_files();
        files.set_policy(Box::new(move |name, path| policy.file_limit(name, path)));
        Ok(())
    }

    /// Adds the modules that earlier runs have stored, so that their objects can be deleted.
    pub(super) fn load_stored_modules(
        &mut self,
        context: &RunContext,
        view: &StateView,
    ) -> Result<(), NodeError> {
        context.foreign_modules.check(&self.admitted, view)?;
        stored_modules::load(&mut self.admitted, view, context, &self.request.state_dir)
    }
}
