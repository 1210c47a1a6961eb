//! Deletes the object of a resource that is no longer declared: decides if it may go, and ends what
//! depends on it.

use std::collections::BTreeSet;

use host_access::PATH;
use host_drivers::accounts::User;
use host_functions::retire::{Account, DeletedAccount, Retirement, is_service};
use runtime_engine::{CheckResult, canonical_json};
use runtime_model::catalog::{Claim, Control, DeclaredProgram, REST_QUALIFIER, Resource};
use runtime_model::ids::ResourceId;
use runtime_model::key::Key;
use runtime_model::rehearsal::Facility;
use runtime_model::report::{Action, LogEntry, ResourceReport, RunMode};
use runtime_model::secret::has_slot;
use runtime_state::journal::Removal;

use super::ResourceTurn;
use super::decide::{self, Conclusion, Deletion};
use super::identity::{RecordedObject, other_object_reason};
use crate::ending::Ending;
use crate::removals::decide::{Departure, Fate, Heir, REMOVE_BY_HAND, decide};
use crate::removals::{commands, is_nested, may_share_objects, stuck_ending};
use crate::resolve::is_configuration_slot;

const LOST_SECRET: &str =
    "its deletion needs a secret that neither the node nor a declared resource has";

impl ResourceTurn<'_> {
    pub(super) fn is_undeclared(&self) -> bool {
        self.resolved.is_removal() && !self.is_replacement
    }

    /// Returns true if this run first deletes a value that is in the way of this resource's values.
    pub(super) fn follows_nested_deletion(&self) -> bool {
        let mut deleted = self.resolved.deletions().flat_map(|other| &other.claims);
        deleted.any(|old| self.resolved.claims().any(|new| is_nested(old, new)))
    }

    pub(super) fn follows_overlapping_deletion(&self) -> bool {
        let own = self.resolved.resource();
        !own.is_removal
            && own.claims.iter().any(Claim::is_in_own_domain)
            && self.resolved.deletions().any(|other| may_share_objects(other, own))
    }

    /// Returns true for an old part of a file that the pattern of its successor may find.
    fn may_be_replaced_first(&self) -> bool {
        self.row.is_untouched
            && self
                .resolved
                .claims()
                .any(|claim| claim.is_on_part_of_file() && self.is_declared_by_others(&claim.key))
    }

    fn retirement(&self) -> Retirement {
        Retirement::new(
            &self.run.node,
            &self.resolved.id().to_string(),
            &self.resolved.permissions().grant.files.deny,
        )
    }

    /// Returns the account that this resource manages.
    fn account(&self) -> Option<Account> {
        let whole = self.resolved.claims().filter(|claim| claim.qualifier.is_empty());
        let objects = whole.map(|claim| (claim.domain.as_str(), claim.key.0.as_slice()));
        Account::among(objects, &self.resolved.admitted().grant)
    }

    /// Returns true if the run may stop the units whose files this deletion removes. No policy is asked for that
    /// step, so a module gets it only if it is built in, or is as powerful as root anyway.
    fn may_stop_units(&self) -> bool {
        let grant = &self.resolved.permissions().grant;
        self.is_undeclared() && (grant.builtin || grant.files.code)
    }

    /// Notes the group that a new user will share its name with.
    pub(super) fn note_earlier_group(&mut self) {
        let account = if self.report.action == Action::Create { self.account() } else { None };
        self.created.earlier_group = account.and_then(|account| account.own_group(&self.run.node));
    }

    /// Completes the record of a user. Its home is not among the paths that a deletion removes.
    pub(super) fn complete_user_record(&self, removal: &mut Removal) {
        let Some(account) = self.account() else { return };

        let earlier = if self.report.action != Action::Create {
            self.recorded().map(|recorded| &recorded.removal)
        } else {
            None
        };
        removal.user_id = account.user(&self.run.node).map(|user| user.id);
        removal.earlier_group =
            earlier.map_or(self.created.earlier_group, |earlier| earlier.earlier_group);
        removal.created_paths.clear();

        let changes_id = self
            .report
            .changes
            .iter()
            .any(|change| change.after == removal.user_id.map(Into::into));
        // An account that got another id without a run is somebody else's, and no removal may delete it.
        removal.is_created &= self.resolved.resource().adopts
            || changes_id
            || earlier.is_none_or(|earlier| earlier.user_id == removal.user_id);
    }

    /// Returns the ending of an undeclared object that stays.
    pub(super) async fn ending_if_object_stays(&mut self) -> Option<Ending> {
        if !self.is_undeclared() {
            return None;
        }

        let mut departure = Departure {
            // The first decision has found that the object should go.
            is_created: true,
            gives_access: self.recorded().is_some_and(|recorded| recorded.removal.access.is_some()),
            heir: self.heir_under_other_path().map(Heir::Possible),
            data: self.foreign_entry().map(|entry| format!("it holds `{}`", Key(entry))),
            dependent: self.declared_dependent().or_else(|| self.row.needed_by.clone()),
            obstacle: self.lacks_secret().then(|| LOST_SECRET.to_owned()),
            ..Departure::default()
        };
        if self.may_see_other_account() {
            let why =
                "the credentials have changed, and its type has no id that identifies the object";
            departure.obstacle.get_or_insert_with(|| why.to_owned());
        }
        // The comparison runs the module, so it comes only if nothing else decides.
        if decide(&departure) == Fate::Delete && !departure.gives_access && !self.row.is_untouched {
            departure.change = self.change_since_last_run().await;
        }

        match decide(&departure) {
            Fate::Delete => None,
            Fate::LeaveInPlace(why) => Some(Ending::LeftInPlace(why.unwrap_or_default())),
            Fate::Stuck { why, .. } | Fate::Refuse(why) => Some(self.give_up(&why)),
        }
    }

    /// Returns a resource that declares the object of this deletion under another path. This run may have moved their mount.
    fn heir_under_other_path(&self) -> Option<ResourceId> {
        let is_same = |old: &Claim, new: &Claim| {
            old.domain == PATH
                && new.domain == PATH
                && old.key != new.key
                && old.qualifier == new.qualifier
                && self.run.node.is_same_entry(&old.key.0, &new.key.0)
        };
        self.resolved.claims().next()?;
        // If a resource has only some of the claims, such as one of two keys, the rest must still go.
        // A foreign module could name any file through a link.
        let is_builtin = |other: &&Resource| !self.run.foreign_types.contains(&other.id.type_name);
        let mut others = self.resolved.other_resources().filter(is_builtin);
        let heir = others.find(|other| {
            self.resolved.claims().all(|old| other.all_claims().any(|new| is_same(old, new)))
        })?;
        Some(heir.id.clone())
    }

    /// Returns a declared resource that needs the object of this deletion.
    fn declared_dependent(&self) -> Option<String> {
        let whole = self.resolved.claims().filter(|claim| claim.qualifier.is_empty());
        whole.filter(|claim| self.run.node.has_object(&claim.domain, &claim.key.0)).find_map(
            |claim| {
                let name = claim.key.to_string();
                let dependent = self.resolved.other_resources().find(|other| {
                    other.control.as_deref().is_none_or(Control::is_constant)
                    // A foreign module could name any object, and so keep a job of root or a group alive.
                    && self.run.modules[&other.id.type_name].is_builtin()
                    // Searching the text first saves parsing most states.
                    && other.state.desired().is_some_and(|state| state.text().contains(&name))
                    && self.run.properties(other).needs(claim)
                })?;
                Some(format!("`{}`", dependent.id))
            },
        )
    }

    /// Says that no run will roll back what a command has done, if the resource declares another
    /// one in its place.
    pub(super) fn warn_of_earlier_command(&mut self) {
        let Some(last) =
            self.recorded().filter(|record| self.is_command() && record.removal.is_created)
        else {
            return;
        };
        if commands::has_undo(&last.removal) && !self.is_absent() && !self.names_object_of(last) {
            self.warn("what the earlier command has done stays: this one has another effect, so no removal runs the earlier `undo`");
        }
    }

    /// Returns true if the configuration or a program of the deletion has a sensitive value that
    /// this run does not know.
    fn lacks_secret(&self) -> bool {
        let has_secret = |program: &DeclaredProgram| {
            program
                .line
                .iter()
                .chain(program.environment.iter().map(|(_, value)| value))
                .any(Option::is_none)
        };
        let is_passed = self.resolved.semantics().programs.iter().any(has_secret);
        self.resolved.secrets.iter().any(|slot| {
            (is_passed || is_configuration_slot(slot))
                && self.run.fingerprints.secrets.slot(slot).is_none()
        })
    }

    /// Locks the account of this resource, which cannot be deleted. Returns a line for the report.
    fn lock_account(&self) -> Option<LogEntry> {
        let account = self.account()?;
        Some(match self.run.mode {
            RunMode::Noop => LogEntry::Info(
                "an apply locks the account, unless it is root or the login of that run".to_owned(),
            ),
            RunMode::Apply => match self.retirement().lock_account(&account) {
                Ok(true) => LogEntry::Info("the account is locked".to_owned()),
                Ok(false) => LogEntry::Warning(
                    "the account is not locked, because it is root or the login of this run"
                        .to_owned(),
                ),
                Err(error) => LogEntry::Warning(format!("the account cannot be locked: {error}")),
            },
        })
    }

    /// Returns the ending of an object that should have gone, and drops its changes from the report. An account is locked instead.
    fn give_up(&mut self, why: &str) -> Ending {
        let id = self.resolved.id();
        let lock = self.lock_account();
        let log = lock.into_iter().chain(std::mem::take(&mut self.report.log)).collect();
        self.report =
            ResourceReport { log, action: Action::Skip, ..ResourceReport::untouched(id.clone()) };

        let whole = self.resolved.claims().find(|claim| claim.qualifier.is_empty());
        let claim = whole.or(self.resolved.claims().next());
        stuck_ending(id, why, REMOVE_BY_HAND, &self.run.owner, claim)
    }

    /// Returns an entry of the resource's directory that no resource of this run deletes.
    fn foreign_entry(&self) -> Option<Vec<u8>> {
        let is_whole = |claim: &&Claim| claim.domain == PATH && claim.qualifier.is_empty();
        let retirement = self.retirement();
        // A resource with other claims, such as a user, fills its directory itself or leaves it
        // alone.
        let only_paths = self
            .resolved
            .claims()
            .all(|claim| claim.domain == PATH && claim.qualifier != REST_QUALIFIER);

        let mut pending: Vec<Vec<u8>> = self
            .resolved
            .claims()
            .filter(|claim| only_paths && is_whole(claim))
            .map(|claim| claim.key.0.clone())
            .collect();
        let unmounts = self.resolved.semantics().needs.contains(&Facility::Mounts);
        let affected = self.resolved.resource().affected_paths.iter().map(|path| path.0.clone());
        pending.extend(affected.filter(|path| unmounts && retirement.is_tmpfs(path)));

        while let Some(directory) = pending.pop() {
            for entry in retirement.entries(&directory) {
                // In an apply, those resources have had their turn. Only empty directories are left
                // of them.
                let leaves = self.run.removed_paths.contains(&entry);
                if !leaves
                    || (self.run.mode == RunMode::Apply
                        && self
                            .run
                            .node
                            .file_size_and_ctime(&entry)
                            .is_some_and(|(size, _)| size > 0))
                {
                    return Some(entry);
                }
                pending.push(entry);
            }
        }
        None
    }

    /// Returns the units that lose their file with this deletion, and that no resource controls.
    pub(super) fn units_to_stop(&self) -> Vec<String> {
        if !self.may_stop_units() {
            return Vec::new();
        }

        let created =
            self.recorded().into_iter().flat_map(|recorded| &recorded.removal.created_paths);
        let whole = self
            .resolved
            .claims()
            .filter(|claim| claim.domain == PATH && claim.qualifier.is_empty())
            .map(|claim| &claim.key);
        let mut paths: BTreeSet<&Key> = whole.collect();
        if self.resolved.claims().any(|claim| claim.qualifier == REST_QUALIFIER) {
            paths.extend(created);
        }

        let retirement = self.retirement();
        let units = paths.into_iter().flat_map(|path| retirement.units_of(&path.0));
        units.filter(|unit| !self.run.controlled_units.contains(unit)).collect()
    }

    /// Stops and disables [`units_to_stop`](Self::units_to_stop), and removes the empty directories
    /// that would keep one from going. Fails if a unit runs on.
    pub(super) fn prepare_deletion(&mut self) -> Result<(), Ending> {
        if !self.is_undeclared() {
            return Ok(());
        }

        let mut retirement = self.retirement();
        retirement
            .stop_units(&self.units_to_stop(), self.run.removed_paths.iter())
            .map_err(|why| self.give_up(&why))?;

        let paths = self.resolved.claims().filter(|claim| claim.domain == PATH);
        let directories: Vec<Vec<u8>> =
            paths.map(|claim| [claim.key.0.as_slice(), b"/"].concat()).collect();

        // In reverse order, so that each directory comes after those in it.
        let inner = self
            .run
            .removed_paths
            .iter()
            .rev()
            .filter(|path| directories.iter().any(|directory| path.starts_with(directory)));
        // If one stays, the module says so.
        inner.for_each(|path| drop(retirement.remove_if_empty(path)));
        Ok(())
    }

    /// Returns the account of this resource, which this turn may delete.
    pub(super) fn departing_user(&self) -> Option<User> {
        self.account()?.user(&self.run.node)
    }

    /// Returns the claims of the other resources, except those of foreign modules of other types.
    /// Such a module could otherwise keep a step from being made outside its grant.
    pub(super) fn declared_by_others(&self) -> impl Iterator<Item = &Claim> {
        let is_trusted = |other: &&Resource| {
            let type_name = &other.id.type_name;
            *type_name == self.resolved.id().type_name
                || !self.run.foreign_types.contains(type_name)
        };
        self.resolved.other_resources().filter(is_trusted).flat_map(Resource::all_claims)
    }

    fn is_declared_by_others(&self, path: &Key) -> bool {
        self.declared_by_others().any(|claim| claim.domain == PATH && claim.key == *path)
    }

    /// Completes a deletion, or says that the object stays. `departing_user` is the account as it was before.
    pub(super) fn finish_deletion(
        &mut self,
        conclusion: Conclusion,
        departing_user: Option<User>,
    ) -> Conclusion {
        if !self.is_undeclared() {
            self.finish_declared_deletion(&conclusion.ending, departing_user);
            return conclusion;
        }

        let deletion = Deletion {
            mode: self.run.mode,
            is_account: departing_user.is_some(),
            has_saved_plan: self.run.approval.is_some(),
        };
        if let Some(why) = decide::stuck_reason(deletion, &conclusion.ending) {
            let ending = self.give_up(why);
            if self.run.mode == RunMode::Apply && conclusion.ending.failure().is_some() {
                self.report.action = Action::Delete;
            }
            return Conclusion {
                ending,
                has_obstacle: conclusion.has_obstacle && !deletion.is_account,
            };
        }

        match (&conclusion.ending, departing_user) {
            (Ending::Changed, Some(user)) => self.clean_up_after_account(&user),
            (Ending::Planned | Ending::Undecided(_), _) => {
                return self.planned_deletion(conclusion.ending).into();
            }
            _ => {}
        }
        conclusion
    }

    /// Adds to the plan of a deletion what the run knows beyond its check.
    fn planned_deletion(&mut self, ending: Ending) -> Ending {
        const REPLACED_FIRST: &str = "its successor may replace it first";

        if let Some(reason) = &self.row.failed_deletion {
            let line = "the last apply has found that; the next one tries again";
            self.inform([line.to_owned()]);
            return Ending::Stuck(reason.clone());
        }
        match ending {
            _ if !self.may_be_replaced_first() => ending,
            Ending::Undecided(_) => Ending::Undecided(REPLACED_FIRST.to_owned()),
            _ => Ending::Expected(REPLACED_FIRST.to_owned()),
        }
    }

    fn finish_declared_deletion(&mut self, ending: &Ending, departing_user: Option<User>) {
        if self.report.action != Action::Delete {
            return;
        }

        // An account that is declared absent must not stay open because its user is logged in.
        if matches!(ending, Ending::Failed(_)) && self.run.mode == RunMode::Apply {
            self.report.log.extend(self.lock_account());
        }

        if *ending == Ending::Changed
            && let Some(user) = departing_user
        {
            self.clean_up_after_account(&user);
        }
    }

    fn clean_up_after_account(&mut self, user: &User) {
        let Some(account) = self.account() else { return };
        let mut deleted =
            DeletedAccount { account: &account, user, kept_group: None, paths: Vec::new() };

        if self.is_undeclared() {
            let mut claims = self.declared_by_others();
            let is_declared = claims.any(|claim| account.is_own_group(&claim.domain, &claim.key.0));
            let earlier = self.recorded().and_then(|recorded| recorded.removal.earlier_group);
            deleted.kept_group = earlier.or(is_declared.then_some(user.group));
            deleted.paths = self.run.removed_paths.iter().map(Vec::as_slice).collect();
        }

        // A manifest that deletes the account and declares its home has said what becomes of that home.
        let home = Key::from(user.home.as_str());
        let has_declared_home = self.is_declared_by_others(&home);
        if self.is_undeclared() || !has_declared_home {
            deleted.paths.push(user.home.as_bytes());
        }

        let mut warnings = self.retirement().clean_up(deleted);
        if self.is_undeclared() && has_declared_home {
            warnings.push(format!(
                "`{home}` passes to no other user; give it to the new one with `permissions`"
            ));
        }
        self.report.log.extend(warnings.into_iter().map(LogEntry::Warning));
    }

    /// Describes how the object differs from what the last run recorded, if it does.
    async fn change_since_last_run(&mut self) -> Option<String> {
        // A command has no state to compare.
        let recorded = self.recorded()?;
        if self.is_command() {
            return None;
        }

        // Sensitive values are not recorded, so an object with such values cannot be compared.
        // Credentials are not part of it.
        let has_only_credentials = !self.resolved.secrets.is_empty()
            && self.resolved.secrets.iter().all(is_configuration_slot);
        let is_comparable = recorded.secrets.is_none() || has_only_credentials;
        let is_builtin = self.resolved.admitted().grant.builtin;
        let mut last = self.recorded_desired_state(recorded);
        let has_id = self.selectors().stable_id.is_some();
        if is_comparable || !is_builtin {
            // The secret of a foreign type may be the login to the server, so the state keeps it.
            last = self.with_current_credentials(last);
        } else if has_id {
            last = self.resolved.desired.clone();
        } else if self
            .resolved
            .claims()
            .all(|claim| claim.domain == PATH || is_service(&claim.domain))
        {
            // The run has looked at the times of its files.
            return None;
        } else {
            // The secret of an account is its password, which a deletion is meant to end.
            let mut state = last.json();
            state.as_object_mut()?.retain(|_, value| !has_slot(value));
            last = canonical_json(&state).ok()?;
        }

        let not_compared = |why: &dyn std::fmt::Display| {
            Some(format!("it cannot be compared with the last run: {why}"))
        };
        let mut attempt = match self.attempt().await {
            Ok(attempt) => attempt,
            Err(error) => return not_compared(&error),
        };
        let object = match self.recorded_object(&mut attempt).await {
            Ok(object) => object,
            Err(verdict) => return Some(verdict.failure.message),
        };
        let mut context = self.check_context();
        context.precedes_removal = true;
        let found = attempt.check(&last, &context).await;
        if self.finds_other_object(&object, &found) {
            return Some(other_object_reason(self.selectors()));
        }

        self.was_found = match &found {
            Ok(CheckResult::InSync(_)) => Some(true),
            Ok(CheckResult::NeedsApply(needed)) => Some(needed.action != Action::Create),
            _ => None,
        };

        let recorded = self.recorded()?;
        let needs_lost_secret = if is_builtin {
            has_only_credentials || !is_comparable
        } else {
            attempt.host().has_missed_secret.get()
        };
        match found {
            // The deletion fails too, if it needs the missing secret.
            Err(_) if needs_lost_secret => None,
            _ if is_builtin && !is_comparable && has_id => None,
            Ok(CheckResult::NeedsApply(needed)) if needed.action != Action::Create => {
                // A deletion is meant to end a password, so it does not matter who has set it.
                let last = self.recorded_desired_state(recorded).json();
                let changes = needed.changes.iter();
                let names = changes.map(|change| change.attribute.as_str());
                let names: Vec<_> = names.filter(|name| !has_slot(&last[name])).collect();
                (needed.changes.is_empty() || !names.is_empty()).then(|| {
                    format!("somebody has changed it since the last run ({})", names.join(", "))
                })
            }
            Err(error) => not_compared(&error),
            Ok(CheckResult::InSync(_)) => None,
            Ok(_) if !is_builtin && matches!(object, RecordedObject::Same(_)) => {
                not_compared(&"it exists, but the check has not found it")
            }
            Ok(_) if self.row.was_seen && self.is_of_api() => {
                not_compared(&"it was there when this run began, and the next apply looks again")
            }
            _ => None,
        }
    }
}
