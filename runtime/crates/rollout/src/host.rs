//! The work on one host: its plan, and then its steps, its apply and its reboot.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use host_access::Domain;
use runtime_command::error::CommandError;
use runtime_command::exit::Exit;
use runtime_command::{set_flags, warning};
use runtime_controller::HostBundle;
use runtime_controller::git::{MissingWork, missing_work};
use runtime_controller::manifest::{Host, StepPhase};
use runtime_controller::remote::protocol::{BootPhase, CommandInput, HostStatus, Invocation};
use runtime_controller::remote::{Login, RemoteError, RunRecords, Session, last_error};
use runtime_model::author::RunAuthor;
use runtime_model::catalog::Resource;
use runtime_model::ids::OwnerName;
use runtime_model::report::{EffectClass, Note, NoteKind, Outcome, Report, RunMode};
use runtime_model::saved_plan::SavedPlan;
use runtime_model::selection::Selection;
use serde_json::{Value as Json, json};

use crate::estate::{APPLY_TIMEOUT, Estate, QUERY_TIMEOUT, invocation};
use crate::overview::{HostOutcome, HostResult, INTERRUPTED, message};
use crate::saved_plans::HostPlan;
use crate::steps;
use crate::turns::HostChange;
use crate::{ApplyOptions, RolloutOptions};

const PLAN_TIMEOUT: Duration = Duration::from_secs(3600);
const REBOOT_TIMEOUT: Duration = Duration::from_secs(15 * 60);

/// Time between two logins to a host that restarts, itself or its `sshd`.
pub(crate) const LOGIN_INTERVAL: Duration = Duration::from_secs(1);

/// Settings that all hosts of a run share.
pub(crate) struct RunSettings<'a> {
    pub(crate) estate: &'a Estate,
    pub(crate) options: &'a RolloutOptions,
    /// `None` for a plan.
    pub(crate) apply: Option<&'a ApplyOptions>,
    /// Id of the apply on each host, so that one `undo` can name it.
    pub(crate) run_id: String,
    /// Describes this run to the others that want its hosts.
    pub(crate) lock_holder: String,
}

impl RunSettings<'_> {
    /// Keeps other rollouts from the host until the session ends. Waits for them as long as `--wait` says.
    pub(crate) fn lock(&self, host: &Host, session: &mut Session) -> Result<(), RemoteError> {
        let deadline = Instant::now() + self.options.wait.unwrap_or_default();
        let may_wait = || Instant::now() < deadline && self.estate.interrupts.sleep(LOGIN_INTERVAL);
        while let Err(error) = session.lock(&self.lock_holder) {
            self.estate.progress.update(&host.name, &message(&error));
            if !(matches!(error, RemoteError::Locked(_)) && may_wait()) {
                return Err(error);
            }
        }
        Ok(())
    }
}

/// A host with its bundle.
pub(crate) struct HostRun<'a> {
    pub(crate) settings: &'a RunSettings<'a>,
    pub(crate) host: &'a Host,
    pub(crate) bundle: Arc<HostBundle>,
    /// The selectors that name something in this bundle.
    pub(crate) selection: Selection,
    /// It has the bundle. `None` while the host waits without a connection.
    pub(crate) session: Option<Session>,
    pub(crate) approved: Option<&'a HostPlan>,
    pub(crate) change: HostChange,
    /// Manifests whose steps an earlier run has not finished.
    pub(crate) open_steps: BTreeSet<OwnerName>,
    /// Warnings that the plan and the apply both show.
    pub(crate) notes: Vec<Note>,
    /// True if the plan changes no resource.
    pub(crate) is_settled: bool,
    /// True if its health checks have failed before the rollout.
    pub(crate) is_unhealthy: bool,
    pub(crate) has_drift: bool,
    /// True if the plan has a change that can lock the operator out.
    pub(crate) may_end_login: bool,
    /// True if the plan has a migration, which must not overlap that of another host.
    pub(crate) migrates: bool,
    /// The commits that have revoked access on the host, as far as the checkout contains them. `None` until the host is asked.
    pub(crate) contained_commits: Option<BTreeSet<String>>,
}

impl HostRun<'_> {
    pub(crate) fn show(&self, status: &str) {
        self.settings.estate.progress.update(&self.host.name, status);
    }

    fn timeout(&self, default: Duration) -> Duration {
        self.settings.options.host_timeout.unwrap_or(default)
    }

    /// Sends the bundle over this session, and uses it from now on.
    pub(crate) fn attach(&mut self, mut session: Session) -> Result<(), RemoteError> {
        if self.settings.apply.is_some() && self.bundle.batch.is_some() {
            self.settings.lock(self.host, &mut session)?;
        }
        self.show("gets the bundle");
        session.send_bundle(&self.bundle, self.timeout(PLAN_TIMEOUT))?;
        self.session = Some(session);
        Ok(())
    }

    /// Uses the session, or a new one if there is none. An error ends it.
    fn with_session<T>(
        &mut self,
        work: impl FnOnce(&mut Session) -> Result<T, RemoteError>,
    ) -> Result<T, RemoteError> {
        if self.session.is_none() {
            self.attach(self.settings.estate.connect(self.host, Login::MayShare)?)?;
        }
        let result = work(self.session.as_mut().expect("it is attached"));
        self.session.take_if(|_| result.is_err());
        result
    }

    pub(crate) fn status(&mut self) -> Result<HostStatus, RemoteError> {
        self.with_session(Session::status)
    }

    /// Returns the options that tell the host of which revocations the checkout knows.
    fn contains_options(&mut self) -> Result<Vec<String>, RemoteError> {
        if let Some(checkout) = &self.settings.options.checkout
            && self.contained_commits.is_none()
        {
            self.contained_commits = Some(checkout.contained(self.status()?.revoking_commits));
        }
        Ok(self.contained_commits.iter().flatten().map(|id| format!("--contains={id}")).collect())
    }

    /// Runs `plan` or `apply` on the bundle. Also returns the plan, if `saves_plan`.
    fn converge(
        &mut self,
        command: &str,
        options: Vec<String>,
        extra: Invocation,
    ) -> (HostResult, Option<SavedPlan>) {
        let RunSettings { options: run, estate, .. } = self.settings;
        let host = &self.host.name;
        let is_noop = command == "plan" || options.iter().any(|option| option == "--health-only");
        let mut arguments = Vec::from(["--json", command, "-"].map(str::to_owned));
        arguments.extend(run.arguments.iter().cloned());
        arguments.push(format!("--author={}", json!(self.settings.options.author)));
        arguments.push(format!("--run-id={}", self.settings.run_id));
        if extra.approved_plan.is_none() {
            arguments
                .extend(self.selection.only.iter().map(|selector| format!("--only={selector}")));
            arguments
                .extend(self.selection.skip.iter().map(|selector| format!("--skip={selector}")));
        }
        arguments.extend(options);
        match self.contains_options() {
            Ok(options) => arguments.extend(options),
            Err(error) => return (HostResult::of_error(host, &error.into()), None),
        }
        let invocation = Invocation { arguments, stdin: CommandInput::Bundle, ..extra };
        let mut records = RunRecords::default();
        let timeout = self.timeout(if is_noop { PLAN_TIMEOUT } else { APPLY_TIMEOUT });
        self.show(command);
        let end = self.with_session(|session| {
            session.run(invocation, timeout, |line| {
                let known = records.resources.len();
                records.add(line);
                if let Some(resource) = records.resources.get(known)
                    && command == "apply"
                {
                    estate.progress.add_result(resource);
                }
                let first = || records.active.first().map(ToString::to_string);
                let active = records.phase.clone().or_else(first).unwrap_or_default();
                if records.result.is_none() {
                    estate.progress.update(
                        host,
                        &format!(
                            "{command} {}/{} {active}",
                            records.resources.len(),
                            records.total
                        ),
                    );
                }
            })
        });
        let failed = |error: RemoteError| (HostResult::of_error(host, &error.into()), None);
        let end = match end {
            Ok(end) => end,
            Err(error) if is_noop || command == "rehearse" => return failed(error),
            Err(error @ RemoteError::Silent(_)) => {
                return failed(RemoteError::Failed(format!(
                    "{error}, and is told to stop after its resources in progress"
                )));
            }
            Err(error) => {
                return failed(RemoteError::Failed(format!(
                    "lost during its apply, which may go on: {}",
                    message(&error)
                )));
            }
        };
        if run.reveal {
            estate.progress.reveal(host, &end.stderr);
        }
        let mut report = match records.result {
            Some(Ok(report)) if (report.mode == RunMode::Noop) == is_noop => report,
            Some(Ok(_)) => return failed(RemoteError::Invalid),
            Some(Err(error)) => {
                let mut result = HostResult::not_run(host, "");
                let exit = Some(Exit::of_code(end.code))
                    .filter(|exit| !matches!(exit, Exit::Done | Exit::Changed));
                result.fail(exit.unwrap_or(Exit::Failed), error.to_string());
                return (result, None);
            }
            None if estate.is_interrupted() => {
                return (HostResult::not_run(host, INTERRUPTED), None);
            }
            None => {
                return failed(RemoteError::Failed(format!(
                    "the program on the host has ended early: {}",
                    last_error(&end.stderr)
                )));
            }
        };
        report.sort_like(&self.bundle.catalog);
        let mut result = HostResult::of_report(host, report, run.detailed_exitcode);
        if Exit::of_code(end.code) == Exit::Interrupted && !result.has_succeeded() {
            result.fail(Exit::Interrupted, "interrupted".to_owned());
        }
        (result, serde_json::from_slice(&end.saved_plan).ok())
    }

    /// Applies only the resources of `plan` that end the sessions of a person, so that no leaver stays because another host has
    /// failed. Such a resource refuses the login of the run, so it needs no confirmation. Returns the notes for the report.
    pub(crate) fn disable_leavers(&mut self, plan: &Report) -> Vec<Note> {
        let is_leaver = |resource: &&Resource| {
            resource.all_effects().any(|effect| {
                effect.domain == Domain::User.as_str()
                    && effect.actions.iter().any(|action| action == "kill")
            }) && plan
                .resources
                .iter()
                .any(|planned| planned.id == resource.id && planned.is_planned())
        };
        let catalog = &self.bundle.catalog;
        let leavers: BTreeSet<_> =
            catalog.resources.iter().filter(is_leaver).map(|leaver| &leaver.id).collect();
        self.selection.only = leavers.iter().map(ToString::to_string).collect();
        let names = self.selection.only.join(", ");
        let left_out = self.selection.left_out(catalog);
        // A resource that a leaver requires may be the one that has failed.
        let needs_other_change = plan.resources.iter().any(|planned| {
            planned.is_planned()
                && !leavers.contains(&planned.id)
                && !left_out.contains_key(&planned.id)
                && catalog.resources.iter().any(|resource| resource.id == planned.id)
        });
        if leavers.is_empty() {
            return Vec::new();
        }
        let mut notes = Vec::new();
        let mut cause = Some("it requires another change".to_owned());
        if !needs_other_change {
            let (result, _) =
                self.converge("apply", vec!["--confirm=off".to_owned()], Invocation::default());
            notes.extend(result.report.iter().flat_map(|report| report.notes.clone()));
            cause = failure(result);
        }
        notes.push(warning(
            match cause {
                Some(cause) => format!("{names} may still log in: {cause}"),
                None => format!(
                    "only {names} was applied, since a leaver does not wait for other hosts"
                ),
            },
            None,
        ));
        notes
    }

    pub(crate) fn rehearse(&mut self, options: &[String]) -> HostResult {
        self.converge("rehearse", options.to_vec(), Invocation::default()).0
    }

    /// Runs all health checks, also in a partial run: each can show that the host does not serve.
    pub(crate) fn check_health(&mut self) -> HostResult {
        self.check_whole_health(&["--health-only"])
    }

    fn check_whole_health(&mut self, options: &[&str]) -> HostResult {
        let selection = std::mem::take(&mut self.selection);
        let options = options.iter().map(|option| (*option).to_owned()).collect();
        let (result, _) = self.converge("apply", options, Invocation::default());
        self.selection = selection;
        result
    }

    /// Runs the health checks for `--health-only`. A host that a rollout has left out of service fails.
    pub(crate) fn report_health(&mut self) -> HostResult {
        let (mut result, _) =
            self.converge("apply", vec!["--health-only".to_owned()], Invocation::default());
        match self.read_open_steps() {
            _ if !result.has_succeeded() => {}
            Err(error) => result.fail(Exit::Failed, message(&error)),
            Ok(()) if self.open_steps.is_empty() => {}
            Ok(()) => result.fail(Exit::NotConverged, "it may be out of service".to_owned()),
        }
        result.notes.extend(self.open_steps.iter().map(open_steps_note));
        result
    }

    fn read_open_steps(&mut self) -> Result<(), RemoteError> {
        if self.bundle.batch.is_some() {
            self.open_steps = self.status()?.open_steps;
        }
        Ok(())
    }

    /// Plans, and notes the change of the host.
    pub(crate) fn plan(&mut self, saves_plan: bool) -> (HostResult, Option<SavedPlan>) {
        let saves_plan = saves_plan || self.approved.is_some();
        let (mut result, saved) =
            self.converge("plan", Vec::new(), Invocation { saves_plan, ..Invocation::default() });
        let Some(plan) = &result.report else {
            // Only an apply completes an interrupted undo. Its change equals that of no other host.
            self.change.add(&self.host.name);
            return (result, None);
        };
        // The host must not leave its service for an apply that it will refuse.
        let of_node = plan.notes.iter().find(|note| note.kind == Some(NoteKind::Refused));
        let refusal = plan.hold().map(|note| (note, Exit::NotConverged));
        if let Some((note, exit)) = refusal.or(of_node.map(|note| (note, Exit::Refused)))
            && self.settings.apply.is_some()
        {
            let mut refused = HostResult::not_run(&self.host.name, "");
            let hint = note.hint.as_deref().unwrap_or_default();
            refused.fail(exit, format!("{}; {hint}", note.message));
            return (refused, None);
        }
        self.change = HostChange::of_plan(plan);
        let is_grave = self.deletes_or_gives_access(plan);
        self.is_settled = self.change.is_empty();
        self.has_drift = plan.summary().drifted > 0;
        self.may_end_login = plan.may_end_login;
        let mut impacts = plan.resources.iter().flat_map(|resource| &resource.impacts);
        self.migrates =
            impacts.any(|impact| impact.kind == runtime_model::review::ImpactKind::Migrates);
        let reboots = self.settings.options.may_reboot && plan.needs_reboot;
        let checked = self.check_commits(is_grave).and_then(|()| Ok(self.read_open_steps()?));
        let checked = checked.and_then(|()| if reboots { self.check_safeguards() } else { Ok(()) });
        let extras = [("reboot", reboots), ("steps", !self.open_steps.is_empty())];
        set_flags(extras).for_each(|action| self.change.add(&action));
        result.notes.clone_from(&self.notes);
        result.notes.extend(self.open_steps.iter().map(open_steps_note));
        if !self.change.is_empty() {
            let of_phase = |phase| {
                self.bundle
                    .steps
                    .iter()
                    .filter(move |step| step.settings.phase == phase)
                    .map(steps::describe)
            };
            let reboot = reboots.then(|| "reboot, and health checks".to_owned());
            result.steps = of_phase(StepPhase::Before)
                .chain(reboot)
                .chain(of_phase(StepPhase::After))
                .collect();
            if result.outcome == HostOutcome::Unchanged && !result.steps.is_empty() {
                result.outcome = HostOutcome::WithChanges;
                result.exit = result.exit.map(|exit| {
                    if self.settings.options.detailed_exitcode { Exit::Changed } else { exit }
                });
            }
        }
        let outdated = self
            .approved
            .zip(saved.as_ref())
            .and_then(|(approved, current)| approved.outdated_reason(current, &result.steps));
        let outdated = outdated
            .map(|reason| CommandError::Refused(format!("the saved plan is outdated: {reason}")));
        match checked.err().or(outdated) {
            Some(CommandError::Refused(reason)) if self.settings.apply.is_none() => {
                result.notes.push(warning(reason, None));
                (result, saved)
            }
            Some(error) => (HostResult::of_error(&self.host.name, &error), None),
            None => (result, saved),
        }
    }

    /// Refuses a reboot without the steps that another manifest has for this host.
    fn check_safeguards(&mut self) -> Result<(), CommandError> {
        let own = self.bundle.safeguards();
        let others = self.status()?.safeguards;
        let lacking = others.iter().find(|(owner, other)| {
            **owner != self.bundle.catalog.owner && other.has_steps && !own.has_steps
        });
        lacking.map_or(Ok(()), |(owner, _)| {
            Err(CommandError::Refused(format!(
                "`{owner}` has the steps of this host: pass `--reboot` to an apply of that manifest instead"
            )))
        })
    }

    /// Returns true if the plan deletes an object, or changes an account, a key or a rule of sudo.
    fn deletes_or_gives_access(&self, plan: &Report) -> bool {
        let gives_access = |resource: &Resource| {
            resource.state.semantics().is_some_and(|semantics| semantics.access.is_some())
                || resource.claims.iter().any(|claim| {
                    matches!(Domain::parse(&claim.domain), Some(Domain::User | Domain::Group))
                })
        };
        let granting =
            self.bundle.catalog.resources.iter().filter(|resource| gives_access(resource));
        let granting: BTreeSet<_> = granting.map(|resource| &resource.id).collect();
        runtime_command::question::destroys(plan)
            || plan
                .resources
                .iter()
                .any(|report| report.is_planned() && granting.contains(&report.id))
    }

    /// Warns of a change from a checkout that lacks what earlier applies have brought. Refuses it if it `is_grave`.
    fn check_commits(&mut self, is_grave: bool) -> Result<(), CommandError> {
        if self.settings.options.allow_older || self.change.is_empty() {
            return Ok(());
        }
        let owner = format!("--owner={}", self.bundle.catalog.owner);
        let history = invocation(["--json", "history", "--limit=100", &owner]);
        let (_, records) = self.with_session(|session| session.output(history, QUERY_TIMEOUT))?;
        let mut authors = Vec::new();
        let runs = records.lines().rev().filter_map(|line| serde_json::from_str::<Json>(line).ok());
        for record in runs {
            let (run, counts) = (&record["run"], &record["run"]["counts"]);
            let is_partial = !counts["left_out"].is_null();
            let is_without_effect = counts["changed"] == 0 && counts["failed"] == 0;
            if run["mode"] != "apply"
                || run["outcome"] == "refused"
                || (is_partial && is_without_effect)
            {
                continue;
            }
            let author = serde_json::from_value::<RunAuthor>(run["author"].clone()).ok();
            authors.extend(author.filter(|author| !authors.contains(author)));
            // A complete run has made the host equal to its commit, or has found it so.
            if !is_partial {
                break;
            }
        }
        authors.into_iter().try_for_each(|author| self.check_commit(author, is_grave))
    }

    fn check_commit(&mut self, earlier: RunAuthor, is_grave: bool) -> Result<(), CommandError> {
        let RolloutOptions { is_manifest, checkout, author, .. } = self.settings.options;
        let Some(MissingWork { message, is_certain }) =
            missing_work(checkout.as_ref(), author, &earlier)
        else {
            return Ok(());
        };
        if !is_certain || !is_manifest || !is_grave {
            self.notes.push(warning(message, None));
            return Ok(());
        }
        Err(CommandError::Refused(format!("{message}: get those changes, or pass `--allow-older`")))
    }

    pub(crate) fn has_steps(&self) -> bool {
        !self.change.is_empty() && !self.bundle.steps.is_empty()
    }

    /// Changes the host between its steps.
    pub(crate) fn apply(&mut self) -> HostResult {
        // The host may have gone while it has waited. A second try opens a new connection.
        let before = if self.change.is_empty() {
            None
        } else {
            match self.status().or_else(|_| self.status()) {
                Ok(status) => Some(status),
                Err(error) => return HostResult::unreachable(&self.host.name, &error.into()),
            }
        };
        if !self.has_steps() {
            return self.change_host(before.as_ref());
        }
        let host = &self.host.name;
        let owner = self.bundle.catalog.owner.clone();
        // The mark comes first, so that the next run finishes the steps of a killed controller.
        if let Err(error) = self.with_session(|session| session.mark_steps(&owner, true)) {
            return HostResult::of_error(host, &error.into());
        }
        let mut done = Vec::new();
        let (mut result, is_intact) = match self.run_steps(StepPhase::Before, &mut done) {
            Err(error) => (HostResult::of_error(host, &error.into()), true),
            Ok(()) if self.settings.estate.is_interrupted() => {
                (HostResult::not_run(host, INTERRUPTED), true)
            }
            Ok(()) => {
                let mut result = self.change_host(before.as_ref());
                if result.has_succeeded() && !self.selection.is_everything() {
                    let unhealthy = failure(self.check_health());
                    unhealthy.into_iter().for_each(|cause| {
                        result.fail(Exit::Failed, format!("not healthy after its change: {cause}"));
                    });
                }
                let is_intact = self.is_as_before(&result) && self.check_health().has_succeeded();
                (result, is_intact)
            }
        };
        done.append(&mut result.steps);
        let mut is_open = true;
        // Only the checks that have failed can show that the host works again.
        let unchecked =
            self.open_steps.iter().find(|step| **step != owner || !self.selection.is_everything());
        let unchecked = if result.has_succeeded() { unchecked } else { None };
        if let Some(other) = unchecked.cloned() {
            result.fail(
                Exit::NotConverged,
                format!("it stays out of service until a complete apply of `{other}` succeeds"),
            );
            if !self.open_steps.contains(&owner) {
                let _ = self.with_session(|session| session.mark_steps(&owner, false));
            }
            is_open = false;
        } else if result.has_succeeded() || (is_intact && self.open_steps.is_empty()) {
            let close =
                |run: &mut Self| run.with_session(|session| session.mark_steps(&owner, false));
            match self
                .run_steps(StepPhase::After, &mut done)
                .and_then(|()| close(self).or_else(|_| close(self)))
            {
                Ok(()) => is_open = false,
                Err(error) if result.has_succeeded() => result.fail(Exit::Failed, message(&error)),
                Err(error) => done.push(message(&error)),
            }
        }
        done.extend(is_open.then(|| steps::LEFT_OPEN.to_owned()));
        result.steps = done;
        if result.outcome == HostOutcome::Unchanged {
            result.outcome = HostOutcome::WithChanges;
        }
        result
    }

    /// Returns true if a failed apply has changed nothing, or has been undone.
    fn is_as_before(&self, result: &HostResult) -> bool {
        let is_undone = self.settings.apply.is_some_and(|apply| apply.undo_on_failure)
            && result.exit == Some(Exit::Failed);
        let is_untouched = |report: &Report| {
            report.resources.iter().all(|resource| match (resource.outcome, &resource.failure) {
                (Outcome::Failed | Outcome::Refused, Some(failure)) => {
                    failure.effect == EffectClass::BeforeChange
                }
                (outcome, _) => {
                    !matches!(outcome, Outcome::Changed | Outcome::Failed | Outcome::Unresolved)
                }
            })
        };
        match &result.report {
            _ if result.has_succeeded() => false,
            Some(report) => {
                is_untouched(report)
                    || (is_undone
                        && result.error.is_none()
                        && !report.has_note(&NoteKind::NotUndone))
            }
            None => matches!(result.exit, None | Some(Exit::Refused | Exit::Locked)),
        }
    }

    fn run_steps(&self, phase: StepPhase, done: &mut Vec<String>) -> Result<(), RemoteError> {
        let place = (self.settings.estate, self.settings.options.directory.as_path());
        steps::run_phase(&self.bundle.steps, phase, self.host, place, done)
    }

    /// Applies, confirms and reboots. `before` is `None` if the plan had no change.
    fn change_host(&mut self, before: Option<&HostStatus>) -> HostResult {
        let Some(apply) = self.settings.apply else {
            return HostResult::not_run(&self.host.name, "this is a plan");
        };
        let flags = set_flags([
            ("--set=fail_fast=true", apply.fail_fast),
            ("--undo-on-failure", apply.undo_on_failure),
        ]);
        let options =
            flags.chain([format!("--confirm={}", self.mode_on_host(apply.confirm, before))]);
        // A host that an earlier apply of the saved plan has finished may change nothing more.
        let approved_plan = self
            .approved
            .and_then(|approved| approved.plan.as_ref())
            .map(|plan| json!(plan).to_string());
        let (mut result, _) = match approved_plan {
            Some(_) if self.is_settled => self.converge("plan", Vec::new(), Invocation::default()),
            _ => self.converge(
                "apply",
                options.collect(),
                Invocation { approved_plan, ..Invocation::default() },
            ),
        };
        let finished =
            self.confirm(&mut result, apply.confirm, before).and_then(|()| match before {
                Some(before) if result.has_succeeded() => self.reboot(before, &mut result),
                _ => Ok(()),
            });
        if let Err(error) = finished {
            let error = CommandError::from(error);
            result.fail(error.exit(), message(&error));
        }
        if let Some(session) = self.session.as_mut()
            && result.report.is_some()
            && let Err(error) = session.keep_parts(&self.bundle, QUERY_TIMEOUT)
        {
            tracing::info!(host = self.host.name, %error, "the host keeps no parts of the bundle");
            self.session = None;
        }
        result
    }

    /// Repeats new logins until `check` returns something for one of them.
    pub(crate) fn log_in_again<T>(
        &self,
        deadline: Instant,
        check: impl Fn(Session) -> Result<Option<T>, RemoteError>,
    ) -> Result<T, RemoteError> {
        let estate = self.settings.estate;
        while estate.interrupts.sleep(LOGIN_INTERVAL) {
            match estate.connect(self.host, Login::FRESH).and_then(&check) {
                Ok(Some(found)) => return Ok(found),
                Err(RemoteError::Interrupted) => break,
                _ if Instant::now() < deadline => {}
                Ok(None) => {
                    return Err(RemoteError::Failed("it has not finished a new boot".to_owned()));
                }
                Err(error) => return Err(error),
            }
        }
        Err(RemoteError::Interrupted)
    }

    /// Reboots the host if that is needed and allowed. Waits for that reboot, or for one that a command
    /// of the apply has begun, and then checks the health of the host.
    fn reboot(&mut self, before: &HostStatus, result: &mut HostResult) -> Result<(), RemoteError> {
        // Somebody else may have scheduled a reboot for the night.
        let stays_up = |status: HostStatus| {
            status.boot_id == before.boot_id
                && (status.phase != BootPhase::Stopping || before.phase == BootPhase::Stopping)
        };
        // A second try opens a new connection, since the apply may have restarted the network.
        let is_up = self.status().or_else(|_| self.status()).is_ok_and(stays_up);
        let is_due = self.settings.options.may_reboot
            && result.report.as_ref().is_some_and(|report| report.needs_reboot);
        if is_up && !is_due {
            return Ok(());
        }
        if self.settings.estate.is_interrupted() {
            return Err(RemoteError::Interrupted);
        }
        if is_up {
            let bundle = Arc::clone(&self.bundle);
            let _ = self.with_session(|session| session.keep_parts(&bundle, QUERY_TIMEOUT));
            let reboot = self.with_session(|session| {
                session.output(invocation(["run", "--", "reboot"]), QUERY_TIMEOUT)
            });
            // The reboot may end the command, and the connection.
            if let Ok((end, stdout)) = reboot
                && end.code != Some(0)
                && self.status().is_ok_and(stays_up)
            {
                return Err(RemoteError::Failed(format!(
                    "cannot reboot: {}\n{stdout}",
                    last_error(&end.stderr)
                )));
            }
        }
        self.session = None;
        self.show("reboots");
        let timeout = self.timeout(REBOOT_TIMEOUT);
        let is_back = |mut session: Session| {
            let status = session.status()?;
            Ok((status.boot_id != before.boot_id && status.phase == BootPhase::Running)
                .then_some(session))
        };
        let session =
            self.log_in_again(Instant::now() + timeout, is_back).map_err(|error| match error {
                RemoteError::Interrupted => error,
                _ => RemoteError::Failed(format!(
                    "lost after its change, and not back within {} s: {}; for a slow host, raise `--set host_timeout`",
                    timeout.as_secs(),
                    message(&error)
                )),
            })?;
        self.attach(session)?;
        let health = self.check_whole_health(&["--health-only", "--after-reboot"]);
        if let Some(report) = &mut result.report {
            report.needs_reboot = health.report.as_ref().is_some_and(|report| report.needs_reboot);
            report.notes.retain(|note| report.needs_reboot || note.kind != Some(NoteKind::Reboot));
        }
        if let Some(cause) = failure(health) {
            result.steps.push("rebooted".to_owned());
            return Err(RemoteError::Failed(format!("not healthy after its reboot: {cause}")));
        }
        result.outcome = HostOutcome::WithChanges;
        result.exit = result
            .exit
            .map(|exit| if self.settings.options.detailed_exitcode { Exit::Changed } else { exit });
        let is_checked = self.bundle.safeguards().has_health_checks
            || before.safeguards.values().any(|safeguard| safeguard.has_health_checks);
        let step = if is_checked { "rebooted, and healthy" } else { "rebooted; no health check" };
        result.steps.push(step.to_owned());
        Ok(())
    }
}

/// Returns the cause, if health checks have failed.
fn failure(health: HostResult) -> Option<String> {
    let cause = health.report.as_ref().and_then(runtime_report::cause).map(|cause| cause.message);
    (!health.has_succeeded()).then(|| cause.or(health.error).unwrap_or_default())
}

fn open_steps_note(owner: &OwnerName) -> Note {
    let message =
        format!("a run of `{owner}` has not finished its steps, so the host may be out of service");
    let hint = format!(
        "a complete apply of `{owner}` runs all of them again, before those of other hosts"
    );
    warning(message, Some(&hint))
}
