//! Applies one manifest in a run: tries its new revision, or repairs drift towards the current one.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use runtime_command::error::CommandError;
use runtime_command::exit::Exit;
use runtime_command::manifest::LocalManifest;
use runtime_command::output::{CommandOutput, OutputOptions};
use runtime_command::progress::RunProgress;
use runtime_controller::{Decryption, HostsFile, manifest_directory};
use runtime_distribution::{DistributionError, unix_time};
use runtime_model::author::{Commit, RunAuthor};
use runtime_model::confirm::ConfirmMode;
use runtime_model::error::ErrorKind;
use runtime_model::ids::RunId;
use runtime_model::report::{NoteKind, Outcome, Report, RunMode};
use runtime_node::{NodeError, NodeRequest, Revocation, UndoCause, UndoRequest, Waivers};
use runtime_state::journal::random_run_id;

use crate::git::GitSource;
use crate::run::{AgentRun, AgentRunRequest, LOCK_RETRY_INTERVAL, LOCK_TIMEOUT};
use crate::source::authorize;
use crate::state::{ManifestState, Revision, RunRecord, UnsettledRun};

/// Number of requests to the source before a node counts as cut off.
const SOURCE_TRIES: u64 = 3;

/// A source can fake that a release has cut the node off. So that it can only delay, the node tries again after this time.
const CUT_OFF_HOLD_SECONDS: i64 = 3_600;

fn plan_of_any_release(mut request: NodeRequest) -> NodeRequest {
    request.mode = RunMode::Noop;
    request.waivers.allow_older = true;
    request
}

impl AgentRun<'_> {
    pub(crate) fn apply_manifest(&mut self, index: usize) {
        // A killed run of a new revision may have revoked access, which a repair towards the older revision would restore.
        if self.state.manifests[index].unfinished.iter().any(|run| self.has_revoked_access(run)) {
            self.state.manifests[index].current = None;
        }

        let is_retry =
            self.state.manifests[index].held_until.take_if(|end| *end <= unix_time()).is_some();
        if is_retry {
            self.state.manifests.iter_mut().for_each(|manifest| manifest.is_held = false);
            self.is_retry = true;
        }
        for run in self.state.manifests[index].unfinished.clone() {
            self.pause_repair_if_revoked(index, &run);
        }
        let manifest = &mut self.state.manifests[index];
        if self.args.again {
            manifest.is_held = false;
            manifest.is_current_undone = false;
        }
        // A release with the earlier content gives the access back on purpose.
        manifest.is_repair_paused &= !manifest.keeps_to_wanted();
        let wanted = manifest.wanted.clone();
        let current = manifest.current.clone();
        // A failure from before a release says nothing about it.
        let had_failed = manifest.last_run.as_ref().is_some_and(|run| run.has_failed);
        let needs_repair = if self.settings.report_only && !self.args.health_only {
            self.converge(index, &wanted, |_| {});
            false
        } else if self.args.health_only {
            let current = if manifest.is_current_undone { None } else { current.as_ref() };
            let Some(cause) = current.and_then(|current| self.health_failure(current)) else {
                return;
            };
            self.had_source = self.reaches_source();
            self.fail_soak(Some(cause), had_failed);
            true
        } else if manifest.keeps_to_wanted() || authorize(&wanted, &self.policy).is_err() {
            for run in std::mem::take(&mut manifest.unfinished).iter().rev() {
                self.undo(run.as_str(), "it was interrupted, and its release is no longer wanted");
            }
            // A repair would hide that the release does not last.
            let is_on_trial = !had_failed && self.state.is_soaking();
            let cause = if is_on_trial {
                current.as_ref().and_then(|current| self.health_failure(current))
            } else {
                None
            };
            self.fail_soak(cause, had_failed);
            true
        } else {
            // Only the source can confirm that a revision still holds, unless its apply has begun.
            let may_try =
                self.is_wanted_confirmed || manifest.is_held || !manifest.unfinished.is_empty();
            !may_try || self.try_new(index, &wanted)
        };
        if let Some(current) = current
            && needs_repair
            && !self.request.interrupt.is_requested()
        {
            self.repair(index, &current);
        }
    }

    /// Counts a failed health check against a release whose rollout is open.
    fn fail_soak(&mut self, cause: Option<String>, had_failed: bool) {
        let is_on_trial = !had_failed && self.state.is_settled() && self.state.is_soaking();
        if let Some(taken) = self
            .state
            .taken
            .as_mut()
            .filter(|taken| taken.has_changes && is_on_trial && cause.is_some())
        {
            taken.soak_failure = cause;
            self.log.exits.push(Exit::Failed);
        }
    }

    /// Applies a revision that the node does not keep to yet. Returns true if it stays with the earlier one.
    fn try_new(&mut self, index: usize, wanted: &Revision) -> bool {
        if self.state.manifests[index].is_held {
            self.report_undone(index, wanted);
            self.abandon_release(false);
            return true;
        }
        // An object may move between the manifests of a release, so their runs are kept together.
        let of_other_manifests = self.state.unsettled.iter().flat_map(|unsettled| &unsettled.run);
        // This run may give the login that replaces the one which another run has ended.
        let has_revoked = of_other_manifests
            .chain(&self.state.manifests[index].unfinished)
            .any(|run| self.revoked_access(run) == Some(Revocation::Login));
        let may_undo = !has_revoked && !self.settings.no_undo && self.policy.undo_limits().runs > 0;
        let is_first = self.state.manifests[index].current.is_none();
        let undo_on_failure =
            (self.is_worth_keeping(index) || (is_first && self.had_revision)) && may_undo;
        let (allow_older, allow_removals) = match wanted {
            Revision::Bundle { allow_older, allow_removals, .. } => (*allow_older, *allow_removals),
            Revision::Commit { .. } => (false, false),
        };
        let is_retry = self.is_retry;
        // If this run is killed, a later one can roll its run back.
        let run = random_run_id();
        self.state.manifests[index].unfinished.push(run.clone());
        let had_tried_other =
            std::mem::replace(&mut self.state.manifests[index].has_tried_other, true);
        self.save();
        let (report, is_cut_off) = self.converge_keeping_source(index, wanted, |request| {
            request.rollback.undo_on_failure = undo_on_failure;
            request.run_id = Some(run.clone());
            request.waivers.allow_older |= allow_older;
            request.waivers.allow_removals |= allow_removals;
            request.waivers.again |= is_retry;
        });
        if report.is_none() && self.has_revoked_access(&run) {
            self.state.manifests[index].current = None;
            return false;
        }
        let is_rejected = |report: &Report| {
            undo_on_failure && has_failed(report) && !report.has_note(&NoteKind::NotUndone)
        };
        let is_abandoned = is_cut_off || report.as_ref().is_none_or(is_rejected);
        if self.request.interrupt.is_requested() && !is_abandoned {
            return false;
        }
        self.state.manifests[index].unfinished.pop();
        let Some(report) = report else {
            self.state.manifests[index].has_tried_other = had_tried_other;
            if self.log.exits.last() != Some(&Exit::Locked) {
                self.abandon_release(false);
            }
            return true;
        };
        let mut is_undone = is_cut_off || is_undone(&report);
        let unfinished = std::mem::take(&mut self.state.manifests[index].unfinished);
        if is_abandoned {
            for run in unfinished.iter().rev() {
                is_undone |=
                    self.undo(run.as_str(), "it was interrupted, and the next try has failed");
            }
        }
        // A repair towards the earlier revision would restore the access that the rollback has left revoked.
        let stays_revoked =
            is_abandoned && unfinished.iter().chain([&run]).any(|run| self.has_revoked_access(run));
        let manifest = &mut self.state.manifests[index];
        let was_repair_paused = manifest.is_repair_paused;
        manifest.is_repair_paused = is_abandoned && (stays_revoked || was_repair_paused);
        manifest.is_held = is_undone;
        manifest.held_until = is_cut_off.then(|| unix_time() + CUT_OFF_HOLD_SECONDS);
        if !is_abandoned {
            let earlier = manifest.current.replace(wanted.clone());
            manifest.is_current_undone = false;
            manifest.has_tried_other = false;
            let run = if report.summary().changed > 0 || report.has_note(&NoteKind::NotUndone) {
                report.run.clone()
            } else {
                None
            };
            let manifest = manifest.name.clone();
            self.state.unsettled.extend(undo_on_failure.then_some(UnsettledRun {
                manifest,
                earlier,
                run,
                was_repair_paused,
            }));
        } else {
            // The other manifests of the release may have given the login that replaces the one which this run has ended.
            if self.revoked_access(&run) == Some(Revocation::Login) {
                self.state.unsettled.clear();
            }
            self.abandon_release(is_undone);
        }
        is_abandoned
    }

    /// Keeps the node from having a release in part, since an object may move between its manifests. Rolls back
    /// those that have it. A release that has changed something is not tried again.
    fn abandon_release(&mut self, mut has_changed: bool) {
        self.is_wanted_confirmed = false;
        while let Some(UnsettledRun { manifest, earlier, run, was_repair_paused }) =
            self.state.unsettled.pop()
        {
            let Some(index) = self.state.manifests.iter().position(|known| known.name == manifest)
            else {
                continue;
            };
            let revoked = run.as_ref().and_then(|run| self.revoked_access(run));
            if revoked == Some(Revocation::Login) {
                self.log.not_converged(format!("`{manifest}` keeps the new release, because a rollback would give back revoked access"));
                continue;
            }
            has_changed |= run.is_some();
            if let Some(run) = run.filter(|run| {
                !self.undo(run.as_str(), "another manifest of its release has failed")
            }) {
                self.log.not_converged(format!(
                    "run {run} of `{manifest}` has no log, so some of its changes stay"
                ));
            }
            let manifest = &mut self.state.manifests[index];
            manifest.is_repair_paused = revoked.is_some() || was_repair_paused;
            manifest.current = earlier.clone();
            manifest.has_tried_other = true;
            earlier.iter().for_each(|revision| self.repair(index, revision));
        }
        for manifest in
            self.state.manifests.iter_mut().filter(|manifest| manifest.is_assigned && has_changed)
        {
            manifest.is_held = !manifest.keeps_to_wanted();
        }
    }

    /// Applies a revision, and undoes the run if it has cut the node off from its source. Returns true in that case.
    fn converge_keeping_source(
        &mut self,
        index: usize,
        revision: &Revision,
        adjust: impl Fn(&mut NodeRequest),
    ) -> (Option<Report>, bool) {
        let Some(report) = self.converge(index, revision, &adjust) else { return (None, false) };
        // A node that had no source before the run must still repair its firewall.
        let is_lost = self.had_source
            && report.summary().changed > 0
            && !is_undone(&report)
            && !self.awaits_source();
        let reason = "the node could no longer reach the source of its releases";
        let has_undone =
            is_lost && report.run.as_ref().is_some_and(|run| self.undo(run.as_str(), reason));
        // Until here, the node would undo a change of its firewall even if this process died.
        self.confirm(&report);
        if has_undone && self.awaits_source() {
            let failure = format!(
                "{} has cut this node off from its source, so the node has undone it",
                revision.title()
            );
            self.note_failure(index, revision, Some(failure.clone()));
            self.log.not_converged(failure);
            return (Some(report), true);
        }
        self.had_source &= !is_lost;
        if !has_undone {
            return (Some(report), false);
        }

        // The next run finds the access revoked already, so its log will not show that.
        if self.state.manifests[index].current.as_ref() != Some(revision)
            && let Some(run) = &report.run
        {
            self.pause_repair_if_revoked(index, run);
        }
        self.log.output.text(
            "the source does not answer after the undo either, so the release was not the cause\n",
        );
        let report = self.converge(index, revision, |request| {
            adjust(request);
            request.waivers.again = true;
            request.run_id = None;
        });
        (report.inspect(|report| self.confirm(report)), false)
    }

    fn awaits_source(&self) -> bool {
        (0..SOURCE_TRIES).any(|number| {
            std::thread::sleep(Duration::from_secs(2 * number));
            self.reaches_source()
        })
    }

    /// Returns true if the node is better off as it is than with a new revision that fails. If the current
    /// one fails too, going back would keep out every mend.
    fn is_worth_keeping(&mut self, index: usize) -> bool {
        let manifest = &self.state.manifests[index];
        let Some(current) = manifest.current.clone() else { return false };
        if manifest.is_repair_paused {
            return true;
        }
        // Applying another revision lifts the hold of an undo by hand, so it is noted first.
        let plan = self
            .request_for(&current)
            .and_then(|request| self.apply(&plan_of_any_release(request)));
        self.state.manifests[index].is_current_undone |=
            plan.as_ref().is_ok_and(|plan| plan.hold().is_some());
        let has_failed = |agent: &Self| {
            // The run itself ignores the health checks that have failed before it.
            agent.state.manifests[index]
                .last_run
                .as_ref()
                .is_some_and(|run| run.has_failed && !run.is_only_unhealthy)
        };
        if self.state.manifests[index].is_current_undone
            || plan.is_err()
            || !self.state.manifests[index].unfinished.is_empty()
        {
            return self.state.manifests[index].is_current_undone || !has_failed(self);
        }
        if has_failed(self) {
            // That failure may be over, and is no result of this run.
            let earlier = self.log.exits.len();
            self.repair(index, &current);
            self.log.exits.truncate(earlier);
        }
        !has_failed(self)
    }

    /// Assumes the worst if the log of the run cannot be read.
    fn revoked_access(&self, run: &RunId) -> Option<Revocation> {
        runtime_node::revoked_access(&self.request, run).unwrap_or(Some(Revocation::Login))
    }

    /// Notes durably that a repair towards the current revision would give back what a run of a newer one has revoked.
    fn pause_repair_if_revoked(&mut self, index: usize, run: &RunId) {
        if self.has_revoked_access(run) {
            self.state.manifests[index].is_repair_paused = true;
            self.save();
        }
    }

    fn has_revoked_access(&self, run: &RunId) -> bool {
        self.revoked_access(run).is_some()
    }

    /// Rolls a run back. Returns false if it has changed nothing.
    ///
    /// Revoked access stays revoked even if the node seems cut off, because its source can fake that by not answering.
    fn undo(&mut self, run: &str, reason: &str) -> bool {
        self.state.runs.retain(|recorded| recorded.run.as_str() != run);
        match self.undo_with_report(run, UndoCause::Failure, reason) {
            Err(NodeError::NoLog { .. }) => return false,
            Err(error) => self.log.error(&error.into()),
            Ok(report) => {
                if let Some(taken) = &mut self.state.taken {
                    taken.notes.extend(crate::rollback::restored_access(&report));
                }
            }
        }
        true
    }

    pub(crate) fn undo_with_report(
        &self,
        run: &str,
        cause: UndoCause,
        reason: &str,
    ) -> Result<Report, NodeError> {
        let (_, report) = runtime_node::undo_run(
            &self.request,
            &UndoRequest {
                run: Some(run.to_owned()),
                packages: false,
                cause,
                reason: Some(reason.to_owned()),
            },
        )?;
        self.show(&report);
        Ok(report)
    }

    fn show(&self, report: &Report) {
        let output = self.log.output;
        output.text(&runtime_report::render(report, &output.report_style()));
    }

    fn report_undone(&mut self, index: usize, revision: &Revision) {
        let name = &self.state.manifests[index].name;
        let title = revision.title();
        self.log.not_converged(format!("`{name}` of {title} was rolled back on this node; publish a correction, or run `runtime agent run --again`"));
    }

    /// Applies the revision that the node keeps to.
    fn repair(&mut self, index: usize, current: &Revision) {
        // The run of another revision lifts the hold of an undo, and may have had a higher `serial`.
        let manifest = &mut self.state.manifests[index];
        if manifest.is_repair_paused {
            return;
        }
        let has_tried_other = manifest.has_tried_other;
        manifest.is_current_undone &= has_tried_other;
        if manifest.is_current_undone {
            return self.report_undone(index, current);
        }
        // A newer release with the earlier content gives access back on purpose.
        let newest = if manifest.keeps_to_wanted() { &manifest.wanted } else { current };
        let revision = newest.for_run();

        let is_retry = self.is_retry;
        let (report, is_cut_off) = self.converge_keeping_source(index, current, |request| {
            request.provenance.agent_revision =
                request.provenance.agent_revision.and(Some(revision));
            request.waivers.allow_older |= has_tried_other;
            request.waivers.again |= is_retry;
        });

        let manifest = &mut self.state.manifests[index];
        manifest.has_tried_other &= report.is_none();
        if is_cut_off {
            manifest.held_until = Some(unix_time() + CUT_OFF_HOLD_SECONDS);
        }
    }

    fn confirm(&mut self, report: &Report) {
        let Some(run) = report.run.as_ref() else { return };
        if !report.awaits_confirmation {
            return;
        }
        match runtime_node::confirm_run(&self.request, run.as_str()) {
            Ok(_) => self.log.output.text(&format!("run {run} is confirmed\n")),
            Err(error) => self.log.error(&error.into()),
        }
    }

    fn health_failure(&mut self, current: &Revision) -> Option<String> {
        let request = self.request_for(current).map(|mut request| {
            request.walk.health_only = true;
            plan_of_any_release(request)
        });
        match request.and_then(|request| self.apply(&request)) {
            Ok(report) if has_failed(&report) => {
                let cause =
                    runtime_report::cause(&report).map(|cause| cause.message).unwrap_or_default();
                self.log
                    .output
                    .remark(&format!("warning: {}\n", host_access::terminal::line(&cause)));
                Some(cause)
            }
            Ok(_) => None,
            Err(error) => {
                self.log.error(&error);
                None
            }
        }
    }

    /// Applies or plans a revision, and reports that. `None` if the run could not start.
    fn converge(
        &mut self,
        index: usize,
        revision: &Revision,
        adjust: impl FnOnce(&mut NodeRequest),
    ) -> Option<Report> {
        let output = self.log.output;
        let started = Instant::now();
        output.text(&format!("{}: {}\n", self.state.manifests[index].name, revision.title()));
        let report = self.request_for(revision).and_then(|mut request| {
            adjust(&mut request);
            self.apply(&request)
        });
        let report = report.map_err(|error| self.on_error(index, revision, error)).ok()?;
        self.show(&report);
        // A check that only an apply can make is no drift.
        let differs = report
            .resources
            .iter()
            .any(|resource| resource.outcome == Outcome::WouldChange && !resource.is_undecided);
        let exit = Exit::of_report(&report, self.settings.report_only && differs);
        self.log.exits.push(exit);
        self.log.runs.push(runtime_report::conclusion(&report));
        let changed =
            report.resources.iter().filter(|resource| resource.outcome == Outcome::Changed);
        self.log.changes.extend(changed.map(|resource| resource.id.to_string()));
        self.log.has_drift |= report.summary().drifted > 0;
        let cause = runtime_report::cause(&report).map(|cause| cause.message);
        self.note_failure(index, revision, cause);
        self.note_run(index, revision, &report);
        self.note_undeclared(index, revision, &report);
        // A manifest in git may get another name. Nothing repairs the objects of the old one.
        let manifest = &mut self.state.manifests[index];
        if let Some(last_run) = manifest.last_run.take_if(|last| last.owner != report.owner) {
            let renamed = ManifestState::new(last_run.owner.to_string(), revision.clone());
            self.state.manifests.push(ManifestState {
                is_assigned: false,
                last_run: Some(last_run),
                ..renamed
            });
        }
        let last_run = &mut self.state.manifests[index].last_run;
        let ended = unix_time();
        *last_run = Some(RunRecord {
            owner: report.owner.clone(),
            bundle: report.bundle,
            ended,
            succeeded: matches!(exit, Exit::Done | Exit::Changed)
                .then_some(ended)
                .or(last_run.as_ref().and_then(|run| run.succeeded)),
            has_failed: has_failed(&report),
            is_only_unhealthy: is_only_unhealthy(&report),
            seconds: started.elapsed().as_secs_f64(),
            counts: report.summary(),
            summary: runtime_report::summary(&report),
            reboot: report
                .notes
                .iter()
                .find(|note| note.kind == Some(NoteKind::Reboot))
                .map(|note| note.message.clone()),
        });
        Some(report)
    }

    /// Keeps the notes about objects that are left in place, since nobody reads the report of an agent.
    fn note_undeclared(&mut self, index: usize, revision: &Revision, report: &Report) {
        if is_undone(report) || self.settings.report_only {
            return;
        }
        // The same revision cannot have dropped an object, so a person has applied another one in between.
        let current = self.state.manifests[index].current.as_ref();
        let is_by_hand =
            self.was_paused || current.is_some_and(|current| current.has_same_content(revision));
        let notes = report.notes.iter().filter(|note| note.kind == Some(NoteKind::Undeclared));
        // Data in a directory shows only at the turn of its deletion.
        let with_data =
            report.resources.iter().filter(|resource| resource.is_left_in_place).filter_map(
                |resource| Some(format!("{} is {}", resource.id, resource.reason.as_ref()?)),
            );
        for message in notes.map(|note| note.message.clone()).chain(with_data) {
            if is_by_hand {
                self.state.leftovers.insert(format!(
                    "after a run by hand, {message}; check it, and dismiss this warning with `runtime agent run --again`"
                ));
            } else if let Some(taken) = &mut self.state.taken {
                taken.notes.push(message);
            }
        }
    }

    fn note_failure(&mut self, index: usize, revision: &Revision, failure: Option<String>) {
        let manifest = &mut self.state.manifests[index];
        if manifest.wanted.has_same_content(revision) {
            manifest.failure = failure;
        }
    }

    fn on_error(&mut self, index: usize, revision: &Revision, error: CommandError) {
        self.note_failure(index, revision, Some(host_access::text::error_chain(&error)));
        let CommandError::Node(cause) = &error else { return self.log.error(&error) };
        let option = match cause {
            NodeError::HeldBack { .. } => {
                let manifest = &mut self.state.manifests[index];
                manifest.is_current_undone |= manifest.current.as_ref() == Some(revision);
                return self.report_undone(index, revision);
            }
            // The disk has damaged the bundle, so the next run fetches it again.
            NodeError::Bundle(cause) if !cause.is_io() => {
                let _ = std::fs::remove_file(self.directory.path_of(revision));
                return self.log.error(&error);
            }
            NodeError::NeedsOption { option, .. } => option,
            _ => return self.log.error(&error),
        };
        // The options of a release count only for its first apply.
        let is_repair = self.state.manifests[index].current.as_ref() == Some(revision);
        let command = if matches!(revision, Revision::Bundle { .. }) && !is_repair {
            if self.member.is_some() { "fleet publish" } else { "bundle push" }
        } else {
            "agent run"
        };
        let hint = format!("if that is right, run `runtime {command}` with `{option}`");
        self.log.error(&DistributionError::refused(cause.to_string()).with_hint(hint).into());
    }

    fn apply(&self, request: &NodeRequest) -> Result<Report, CommandError> {
        let deadline = Instant::now() + LOCK_TIMEOUT;
        let silent = CommandOutput::of_process(OutputOptions::default());
        loop {
            match runtime_node::apply(request, &RunProgress::new(&silent, "apply"), None) {
                Err(error)
                    if error.kind() == ErrorKind::Locked
                        && Instant::now() < deadline
                        && !request.interrupt.is_requested() =>
                {
                    std::thread::sleep(LOCK_RETRY_INTERVAL)
                }
                result => return Ok(result?),
            }
        }
    }

    /// Returns the request to apply a revision, if the policy allows its origin.
    fn request_for(&self, revision: &Revision) -> Result<NodeRequest, CommandError> {
        authorize(revision, &self.policy)?;
        let AgentRunRequest { again, allow_older, allow_removals, .. } = *self.args;
        let path = self.directory.path_of(revision);
        let mut request = self.request.clone();
        request.waivers =
            Waivers { again, allow_older, allow_removals, retry: false, ..request.waivers };
        request.rollback.confirm = ConfirmMode::IfPossible;
        // Only the operator's own `--allow-older` gives any access back. That of a release may reach the node late.
        request.provenance.agent_revision = (!allow_older).then(|| revision.for_run());

        let mut author = RunAuthor { user: "agent".to_owned(), commit: None };
        match revision {
            Revision::Bundle { release, builtins, .. } => {
                author.user = format!("agent (release {})", release.number);
                request.admission.released_builtins.clone_from(builtins);
                request.bundle = Some(path.into());
                request.provenance.is_signed_release = true;
            }
            Revision::Commit { id, manifest, source, .. } => {
                request.provenance.origin =
                    source.parse().ok().map(|git: GitSource| git.origin(&path));
                author.commit = Some(Commit { id: id.clone(), is_modified: false });
                let mut compile = (self.args.compile)(&path.join(manifest))?;
                // Without its entry, the node would silently get the default of each variable.
                let hosts = manifest_directory(&compile.manifest).join("hosts.hcl");
                if hosts.exists() || self.settings.host.is_some() {
                    let hostname = || {
                        runtime_node::facts(&request.root)
                            .ok()?
                            .get(["hostname"])?
                            .as_str()
                            .map(str::to_owned)
                    };
                    compile.host =
                        Some(self.settings.host.clone().or_else(hostname).unwrap_or_default());
                    check_host(&hosts, compile.host.as_deref().unwrap_or_default())?;
                    compile.hosts = Some(hosts);
                }
                compile.keys.decryption = Decryption::Refused;
                compile.sources.addresses = self.settings.allowed_urls().unwrap_or_default();
                compile.sources.ca_file.clone_from(&self.settings.ca_file);
                request.manifest =
                    Some(Arc::new(LocalManifest::new(compile, OutputOptions::default())));
            }
        }
        request.provenance.author = Some(author);
        Ok(request)
    }
}

pub(crate) fn is_undone(report: &Report) -> bool {
    report.has_note(&NoteKind::Undone)
}

fn has_failed(report: &Report) -> bool {
    matches!(Exit::of_report(report, false), Exit::Failed | Exit::Unresolved)
}

fn is_only_unhealthy(report: &Report) -> bool {
    let unhealthy = report
        .resources
        .iter()
        .filter(|resource| resource.outcome == Outcome::Failed && resource.health.is_some());
    let counts = report.summary();
    unhealthy.count() == counts.failed + counts.unresolved
}

fn check_host(hosts: &Path, name: &str) -> Result<(), CommandError> {
    if HostsFile::find(Some(hosts), None).read()?.hosts.iter().any(|host| host.name == name) {
        return Ok(());
    }
    let reason = format!(
        "it has no host `{name}`: add this node, or name its entry with `runtime agent enable --host`"
    );
    Err(CommandError::InvalidFile { path: "hosts.hcl".into(), reason })
}
