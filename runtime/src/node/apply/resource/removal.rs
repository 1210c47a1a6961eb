//! Deletes the object of a resource that is no longer declared: decides if it may go, and ends what depends on it.

use std::collections::BTreeSet;

use host_functions::access::{Domain, PATH};
use host_functions::accounts::User;
use host_functions::retire::{Retirement, unit_at};

use super::Turn;
use super::replace::RecordedObject;
use crate::engine::{CheckResult, Reason};
use crate::model::catalog::{Claim, REST};
use crate::model::key::Key;
use crate::model::report::{Action, Outcome, ResourceReport, RunMode};
use crate::node::journal::Removal;

impl Turn<'_> {
    fn is_undeclared(&self) -> bool {
        self.ready.is_removal() && !self.is_replacement
    }

    fn retirement(&self) -> Retirement {
        Retirement::new(&self.run.node, &self.ready.id().to_string(), &self.ready.permissions().grant.files.deny)
    }

    /// Returns the user that this resource manages. It also has claims on the memberships.
    fn user_name(&self) -> Option<String> {
        let is_account = |claim: &&Claim| claim.domain == Domain::User.as_str() && claim.qualifier.is_empty();
        self.ready.claims().find(is_account).map(|claim| claim.key.to_string())
    }

    /// Returns the user that this turn deletes.
    fn account(&self) -> Option<String> {
        self.user_name().filter(|_| self.is_undeclared())
    }

    /// Notes the group that a new user will share its name with.
    pub(super) fn note_earlier_group(&mut self) {
        let name = self.user_name().filter(|_| self.report.action == Action::Create);
        self.earlier_group = name.and_then(|name| Some(self.run.node.group(&name).ok()??.id));
    }

    /// Completes the record of a user. Its home is not among the paths that a deletion removes.
    pub(super) fn add_account(&self, removal: &mut Removal) {
        let Some(name) = self.user_name() else { return };
        let earlier = self.recorded().map(|recorded| &recorded.removal).filter(|_| self.report.action != Action::Create);
        removal.user_id = self.run.node.user(&name).ok().flatten().map(|user| user.id);
        removal.earlier_group = earlier.map_or(self.earlier_group, |earlier| earlier.earlier_group);
        removal.created_paths.clear();
        let changes_id = self.report.changes.iter().any(|change| change.after == removal.user_id.map(Into::into));
        removal.is_created &= changes_id || earlier.is_none_or(|earlier| earlier.user_id == removal.user_id);
    }

    /// Ends the turn and returns true if the object stays.
    pub(super) async fn keeps_object(&mut self) -> bool {
        if !self.is_undeclared() {
            return false;
        }
        if let Some(entry) = self.foreign_entry() {
            self.end(Outcome::Skipped, Action::Skip, format!("no longer declared, kept because it holds `{}`", Key(entry)));
            return true;
        }
        let recorded_id = self.recorded().and_then(|recorded| recorded.removal.user_id);
        if self.leaver().zip(recorded_id).is_some_and(|(user, id)| user.id != id) {
            self.end(Outcome::Skipped, Action::Skip, "no longer declared, kept because another account has its name".to_owned());
            return true;
        }
        let reason = self.reason_to_keep().await;
        reason.map(|reason| self.keep(&reason)).is_some()
    }

    /// Reports an object that should have gone. An account is locked instead.
    fn keep(&mut self, why: &str) {
        let lock = self.account().map(|name| match self.run.mode {
            RunMode::Noop => "an apply locks the account, unless it is root or the login of that run".to_owned(),
            RunMode::Apply => match self.retirement().lock_account(&name) {
                Ok(true) => "the account is locked".to_owned(),
                Ok(false) => "warning: the account is not locked, because it is root or the login of this run".to_owned(),
                Err(error) => format!("warning: the account cannot be locked: {error}"),
            },
        });
        let claim = self.ready.claims().find(|claim| claim.qualifier.is_empty()).or(self.ready.claims().next());
        let log = lock.into_iter().chain(std::mem::take(&mut self.report.log)).collect();
        self.report = ResourceReport { log, ..ResourceReport::kept(self.ready.id().clone(), why, &self.run.owner, claim) };
    }

    /// Returns an entry of the resource's directory that no resource of this run deletes.
    fn foreign_entry(&self) -> Option<Vec<u8>> {
        let is_whole = |claim: &&Claim| claim.domain == PATH && claim.qualifier.is_empty();
        let retirement = self.retirement();
        // A resource with other claims, such as a user, fills its directory itself or leaves it alone.
        let only_paths = self.ready.claims().all(|claim| claim.domain == PATH && claim.qualifier != REST);
        let mut pending: Vec<Vec<u8>> =
            self.ready.claims().filter(|claim| only_paths && is_whole(claim)).map(|claim| claim.key.0.clone()).collect();
        let unmounts = self.ready.claims().any(|claim| claim.key.0 == b"/etc/fstab");
        let affected = self.ready.resource().affected_paths.iter().map(|path| path.0.clone());
        pending.extend(affected.filter(|path| unmounts && retirement.is_tmpfs(path)));
        while let Some(directory) = pending.pop() {
            for entry in retirement.entries(&directory) {
                // In an apply, those resources have had their turn. Only empty directories are left of them.
                let leaves = self.run.removed_paths.contains(&entry);
                if !leaves
                    || (self.run.mode == RunMode::Apply && self.run.node.size_and_time(&entry).is_some_and(|(size, _)| size > 0))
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
        if !self.is_undeclared() {
            return Vec::new();
        }
        let created = self.recorded().into_iter().flat_map(|recorded| &recorded.removal.created_paths);
        let whole = self.ready.claims().filter(|claim| claim.qualifier.is_empty()).map(|claim| &claim.key);
        let paths: BTreeSet<&Key> =
            whole.chain(created.filter(|_| self.ready.claims().any(|claim| claim.qualifier == REST))).collect();
        let retirement = self.retirement();
        let units = paths.into_iter().flat_map(|path| retirement.units_of(&path.0));
        units.filter(|unit| !self.run.controlled_units.contains(unit)).collect()
    }

    /// Stops and disables [`units_to_stop`](Self::units_to_stop), and removes the empty directories that would keep one from going.
    /// Returns false if a unit runs on.
    pub(super) fn prepare_deletion(&mut self) -> bool {
        if !self.is_undeclared() {
            return true;
        }
        let mut retirement = self.retirement();
        let units = self.units_to_stop();
        // A socket or timer that goes too would start its service again.
        let starts_one = |starter: &&str| {
            let stem = starter.rsplit_once('.').map(|(stem, _)| stem);
            units.iter().any(|unit| unit.strip_suffix(".service") == stem)
        };
        let starters = self
            .run
            .removed_paths
            .iter()
            .filter_map(|path| unit_at(path))
            .filter(|unit| !unit.ends_with(".service") && !unit.contains("@."));
        let starters: Vec<String> = starters.filter(starts_one).map(str::to_owned).collect();
        for unit in starters.into_iter().chain(units) {
            if let Err(error) = retirement.stop_unit(&unit) {
                self.keep(&format!("`{unit}` cannot be stopped: {error}"));
                return false;
            }
        }
        let directories: Vec<Vec<u8>> = self.ready.claims().map(|claim| [claim.key.0.as_slice(), b"/"].concat()).collect();
        let inner =
            self.run.removed_paths.iter().rev().filter(|path| directories.iter().any(|directory| path.starts_with(directory)));
        // If one stays, the module says so.
        inner.for_each(|path| drop(retirement.remove_if_empty(path)));
        true
    }

    /// Returns the id and the home of the account that this turn deletes.
    pub(super) fn leaver(&self) -> Option<User> {
        self.run.node.user(&self.account()?).ok()?
    }

    /// Completes a deletion. `leaver` is the account as it was before.
    pub(super) fn finish_deletion(&mut self, leaver: Option<User>) {
        if !self.is_undeclared() || self.run.mode == RunMode::Noop {
            return;
        }
        let mut retirement = self.retirement();
        match (self.report.outcome, leaver) {
            (Outcome::Changed, Some(user)) => {
                if let Some((name, id)) = self.account().zip(self.recorded().and_then(|recorded| recorded.removal.earlier_group))
                {
                    let error = retirement.keep_group(&name, id).err();
                    self.report
                        .log
                        .extend(error.map(|error| format!("warning: the group {name} is gone with the user: {error}")));
                }
                for path in self.run.removed_paths.iter().map(Vec::as_slice).chain([user.home.as_bytes()]) {
                    let error = retirement.close_directory(path, user.id).err();
                    self.report
                        .log
                        .extend(error.map(|error| format!("warning: a later user with this id gets its files: {error}")));
                }
            }
            (Outcome::Changed, None)
                if (self.ready.claims().any(|claim| unit_at(&claim.key.0).is_some())
                    || !self.report.prerequisites.is_empty())
                    && self.run.node.systemd().is_init() =>
            {
                retirement.reload_units();
            }
            (Outcome::Failed, Some(_)) => {
                let why = self.report.failure.as_ref().map(|failure| failure.message.clone()).unwrap_or_default();
                self.keep(&why);
                self.has_obstacle = false;
            }
            _ => {}
        }
    }

    /// Returns the reason to keep the object of a resource that is no longer declared, if the object
    /// differs from what the last run recorded.
    async fn reason_to_keep(&self) -> Option<String> {
        // Sensitive values are not recorded, so an object with such values cannot be compared.
        let recorded =
            self.recorded().filter(|recorded| recorded.secrets.is_none() && !self.ready.claims().any(Claim::gives_access))?;
        let mut attempt = self.attempt().await.ok()?;
        let reason = Reason { prior: self.prior(), ..Reason::default() };
        let object = self.recorded_object(&mut attempt).await;
        let found = attempt.check(&self.desired_of(recorded), &reason).await;
        match (object.map(|object| self.identified(object, &found)), found) {
            (Ok(RecordedObject::Other(verdict)) | Err(verdict), _) => Some(verdict.failure.message),
            (_, Ok(CheckResult::NeedsApply(needed))) if needed.action != Action::Create => {
                let attributes: Vec<&str> = needed.changes.iter().map(|change| change.attribute.as_str()).collect();
                Some(format!("somebody has changed it since the last run ({})", attributes.join(", ")))
            }
            (_, Err(error)) => Some(format!("it cannot be compared with the last run: {error}")),
            _ => None,
        }
    }
}
