//! Runs on other machines, over `ssh`.
//!
//! A run has three phases. All hosts are connected and asked for their facts. Then each gets its
//! bundle and plans. Only then do they apply, in turns.

mod confirm;
pub mod estate;
mod host;
pub mod overview;
mod peers;
mod progress;
pub mod saved_plans;
pub mod steps;
mod turns;

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use runtime_bundle::BundleFile;
use runtime_command::environment::Environment;
use runtime_command::error::{CommandError, usage};
use runtime_command::exit::Exit;
use runtime_command::live::LiveResults;
use runtime_command::output::{CommandOutput, CommandResult};
use runtime_command::{question, warning};
use runtime_controller::git::Checkout;
use runtime_controller::manifest::Host;
use runtime_controller::remote::{Login, RemoteError, Session};
use runtime_controller::{ControllerError, HostBundle, KnownFacts, Preparation};
use runtime_language::evaluate::may_drop_secret;
use runtime_language::suggest;
use runtime_model::author::RunAuthor;
use runtime_model::catalog::{CatalogState, Resource};
use runtime_model::ids::{SecretName, SecretSlot};
use runtime_model::report::{Note, NoteKind, Outcome, Report, RunMode};
use runtime_model::selection::{Selection, selectors};
use runtime_report::ReportStyle;
use serde_json::Value as Json;

use self::estate::{Estate, PARALLEL_HOSTS, gather_facts, map_parallel};
use self::host::{HostRun, RunSettings};
use self::overview::{HostOutcome, HostResult, INTERRUPTED, message};
use self::saved_plans::{HostPlan, HostPlans, PlansVersion};
use self::turns::{Rollout, Turn, TurnEnd};

/// Number of hosts that change at the same time, by default.
const DEFAULT_BATCH: usize = 10;

/// Number of hosts that keep their connection between the phases. The others log in again.
const MAX_OPEN_SESSIONS: usize = 200;

/// The command of a run on hosts, with its own options.
pub enum RunPurpose<'a> {
    Plan {
        out: Option<&'a Path>,
        as_markdown: bool,
    },
    Health,
    /// With the options that `rehearse` gets on each host.
    Rehearse(Vec<String>),
    Apply(ApplyOptions),
}

impl RunPurpose<'_> {
    /// Returns the saved plans that limit an apply.
    pub fn approved(&self) -> Option<&HostPlans> {
        if let Self::Apply(apply) = self { apply.approved.as_ref() } else { None }
    }
}

/// Options of every run on hosts. docs/reference/cli.md explains those with the name of an option.
pub struct RolloutOptions {
    /// Options that the run on each host gets as they are.
    pub arguments: Vec<String>,
    pub selection: Selection,
    pub may_reboot: bool,
    pub wait: Option<Duration>,
    pub host_timeout: Option<Duration>,
    pub batch: Option<usize>,
    pub max_failed: usize,
    pub allow_older: bool,
    pub reveal: bool,
    pub detailed_exitcode: bool,
    pub author: RunAuthor,
    /// False for a bundle.
    pub is_manifest: bool,
    pub checkout: Option<Checkout>,
    /// Working directory of the steps on the controller.
    pub directory: PathBuf,
}

/// Options of an apply on hosts.
pub struct ApplyOptions {
    pub approved: Option<HostPlans>,
    pub fail_fast: bool,
    pub undo_on_failure: bool,
    pub confirm: runtime_model::confirm::ConfirmMode,
    pub yes: bool,
    /// Options of `rehearse`, if each host rehearses first.
    pub rehearsal: Option<Vec<String>>,
}

/// What the hosts get.
pub enum HostPayload {
    /// Each host gets a bundle of its own.
    Manifest(Box<Preparation>),
    /// All hosts get the same bundle.
    Bundle(Arc<HostBundle>),
}

impl HostPayload {
    /// Reads a bundle. Refuses one with a secret that is only for some of its hosts.
    pub fn of_bundle(file: &BundleFile, path: &Path) -> Result<Self, CommandError> {
        let bundle = file.open().map_err(ControllerError::from);
        let bundle = bundle
            .and_then(|bundle| HostBundle::open(&bundle))
            .map_err(CommandError::with_bundle(path))?;
        let catalog = &bundle.catalog;
        let holders: BTreeSet<_> =
            catalog.secrets.iter().filter_map(SecretSlot::resource).collect();
        let is_exposed = |resource: &&Resource| {
            let is_sensitive = matches!(&resource.state, CatalogState::Compiled { semantics, .. } if semantics.sensitive);
            let is_conditional =
                resource.control.as_ref().is_some_and(|control| !control.is_constant());
            let mut attributes = resource
                .state
                .deferred_parts()
                .into_iter()
                .flat_map(|(_, attributes)| attributes.values());
            (is_conditional && (is_sensitive || holders.contains(&resource.id)))
                || attributes.any(may_drop_secret)
        };
        // These facts were not tracked, so any secret may be one that they have selected.
        let is_for_facts = !catalog.target_facts.is_empty() && catalog.host.is_none();
        let is_exposed = |resource: &&Resource| {
            is_exposed(resource) || (is_for_facts && holders.contains(&resource.id))
        };
        match catalog.resources.iter().find(is_exposed) {
            Some(resource) => Err(RemoteError::SecretOfOthers(resource.id.clone()).into()),
            None => Ok(Self::Bundle(Arc::new(bundle))),
        }
    }

    fn check_audience(&self, host: &Host) -> Result<(), RemoteError> {
        let (audience, only_host) = match self {
            Self::Manifest(manifest) => (manifest.audience(), None),
            Self::Bundle(bundle) => {
                (bundle.catalog.audience.as_slice(), bundle.catalog.host.as_ref())
            }
        };
        match only_host {
            Some(other) if *other != host.name => Err(RemoteError::OtherHost(other.clone())),
            _ if !host.is_in_audience(audience) => {
                Err(RemoteError::OtherAudience { audience: audience.to_vec() })
            }
            _ => Ok(()),
        }
    }
}

/// A host that goes on to the next phase with this value, or its result.
type Phase<T> = Result<T, Box<HostResult>>;

/// A host that has planned.
struct PlannedHost<'a> {
    /// `None` if the host has ended.
    run: Option<HostRun<'a>>,
    result: HostResult,
    saved: Option<runtime_model::saved_plan::SavedPlan>,
    /// The names that the host's manifest passes to `generated_secret()`.
    generated_secrets: Vec<SecretName>,
}

impl PlannedHost<'_> {
    fn ended(result: HostResult) -> Self {
        Self { run: None, result, saved: None, generated_secrets: Vec::new() }
    }
}

/// Plans, rehearses or applies on the hosts.
pub fn run(
    (estate, hosts, facts): (&Estate, &[Host], &KnownFacts),
    payload: HostPayload,
    purpose: &RunPurpose<'_>,
    options: &RolloutOptions,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CommandError> {
    let apply = if let RunPurpose::Apply(apply) = purpose { Some(apply) } else { None };
    let approved = purpose.approved();
    if let HostPayload::Bundle(bundle) = &payload
        && apply.is_some()
        && (bundle.catalog.has_rollout || !estate.inventory.rollouts.is_empty())
    {
        return Err(usage(
            "a bundle cannot run the `rollout` blocks of its manifest or of the inventory",
            "pass the manifest instead",
        ));
    }
    refuse_shared_address(hosts)?;
    let settings = RunSettings {
        estate,
        options,
        apply,
        lock_holder: format!("{}, process {}", options.author, std::process::id()),
        run_id: runtime_controller::remote::random_run_id(),
    };
    let selection = options.selection.clone();
    let run = EstateRun { settings: &settings, hosts, payload, purpose, selection, output };
    let mut planned = run.plan_all(run.connect_all(facts, approved), approved)?;
    warn_of_generated_secrets(&mut planned);
    let as_markdown = matches!(purpose, RunPurpose::Plan { as_markdown: true, .. });
    match purpose {
        RunPurpose::Plan { out, .. } => {
            if let Some(path) = out
                && !estate.is_interrupted()
            {
                run.save(&mut planned, path)?;
            }
        }
        RunPurpose::Health | RunPurpose::Rehearse(_) => {}
        RunPurpose::Apply(apply) => {
            if approved.is_some() {
                output.note_approval();
            } else if !apply.yes && question::can_ask(environment, output) {
                run.ask(&planned)?;
            }
            if let [_] = hosts {
                let _ = estate.progress.results.set(LiveResults::new(output, RunMode::Apply));
            }
            let peers = peers::lock_peers(&settings, &mut planned);
            run.roll_out(&mut planned);
            map_parallel(peers, PARALLEL_HOSTS, drop);
        }
    }
    // Each connection waits a moment for its end.
    let results = map_parallel(planned, PARALLEL_HOSTS, |host| host.result);
    let mut answer = overview::answer(&results, as_markdown, output);
    if let Some(live) = estate.progress.results.get() {
        answer.text = live.without_shown(answer.text);
    }
    Ok(CommandResult {
        exit: if estate.is_interrupted() { Exit::Interrupted } else { answer.exit },
        ..answer
    })
}

/// Warns each host that is about to generate a secret whose name another host of the run generates too.
fn warn_of_generated_secrets(planned: &mut [PlannedHost<'_>]) {
    let names = planned.iter().flat_map(|host| host.generated_secrets.clone());
    let groups = overview::group_by(names.map(|name| (name.clone(), name)));
    let shared: Vec<_> = groups.iter().filter_map(|group| group.get(1)).collect();

    for PlannedHost { run, result, .. } in planned {
        let notes = result.report.iter().flat_map(|plan| &plan.notes);
        let warnings: Vec<_> = notes
            .filter_map(|note| match &note.kind {
                Some(NoteKind::GeneratedSecret { secret }) if shared.contains(&secret) => Some(warning(
                    format!("each host generates its own `{secret}`, so the values differ"),
                    Some("to share a password, put it into an encrypted `group_vars` file, and use it as a variable"),
                )),
                _ => None,
            })
            .collect();
        run.iter_mut().for_each(|run| run.notes.extend(warnings.clone()));
        result.notes.extend(warnings);
    }
}

fn refuse_shared_address(hosts: &[Host]) -> Result<(), CommandError> {
    let groups = overview::group_by(hosts.iter().map(|host| (&host.address, host)));
    match groups.iter().find(|group| group.len() > 1).map(Vec::as_slice) {
        Some([first, second, ..]) => Err(usage(
            format!(
                "`{}` and `{}` have the same address, so each would undo the other",
                first.name, second.name
            ),
            "describe the machine once, with the labels of both",
        )),
        _ => Ok(()),
    }
}

/// One run on all selected hosts.
struct EstateRun<'a> {
    settings: &'a RunSettings<'a>,
    hosts: &'a [Host],
    payload: HostPayload,
    purpose: &'a RunPurpose<'a>,
    selection: Selection,
    output: &'a CommandOutput,
}

/// A host that has answered.
struct ReachedHost {
    session: Option<Session>,
    facts: Option<Json>,
}

fn saved_plan_of<'p>(plans: Option<&'p HostPlans>, host: &Host) -> Option<&'p HostPlan> {
    plans?
        .hosts
        .iter()
        .find(|plan| plan.name == host.name && plan.address == host.address && plan.plan.is_some())
}

impl<'a> EstateRun<'a> {
    /// Runs one phase on all hosts at once. If an answer causes a panic, only its host fails.
    fn for_each_host<T: Send, R: Send>(
        &self,
        name: &str,
        inputs: Vec<Phase<T>>,
        work: impl Fn(usize, &'a Host, T) -> Phase<R> + Sync,
    ) -> Vec<Phase<R>> {
        let estate = self.settings.estate;
        let one = |(index, input): (usize, Phase<T>)| {
            let host = &self.hosts[index];
            estate.progress.track(&host.name, "starts", || match input? {
                _ if estate.is_interrupted() => {
                    Err(HostResult::not_run(&host.name, INTERRUPTED).into())
                }
                input => catch_panic(host, || work(index, host, input))?,
            })
        };
        let inputs = inputs.into_iter().enumerate();
        estate.progress.show((name, self.hosts.len()), self.output, || {
            map_parallel(inputs, PARALLEL_HOSTS, one)
        })
    }

    fn connect_all(
        &self,
        known: &KnownFacts,
        approved: Option<&HostPlans>,
    ) -> Vec<Phase<ReachedHost>> {
        let estate = self.settings.estate;
        let reads_facts = matches!(&self.payload, HostPayload::Manifest(it) if it.reads_facts());
        self.for_each_host(
            "connect",
            self.hosts.iter().map(|_| Ok(())).collect(),
            |index, host, ()| {
                self.payload
                    .check_audience(host)
                    .map_err(|error| HostResult::of_error(&host.name, &error.into()))?;
                if approved.is_some() && saved_plan_of(approved, host).is_none() {
                    let result = HostResult::not_run(
                        &host.name,
                        "the saved plan has nothing for this name and address",
                    );
                    return Err(HostResult { exit: Some(Exit::NotConverged), ..result }.into());
                }
                estate.progress.update(&host.name, "connects");
                let reached = estate.connect(host, Login::MayShare).and_then(|mut session| {
                    let facts = reads_facts.then(|| gather_facts(&mut session)).transpose()?;
                    Ok(ReachedHost {
                        session: (index < MAX_OPEN_SESSIONS).then_some(session),
                        facts,
                    })
                });
                match &reached {
                    Ok(ReachedHost { facts, .. }) => {
                        facts.iter().for_each(|fact| known.note(host, Ok(fact.clone())))
                    }
                    Err(error) => known.note(host, Err(message(error))),
                }
                Ok(reached.map_err(|error| HostResult::unreachable(&host.name, &error.into()))?)
            },
        )
    }

    fn compile_all(
        &self,
        reached: Vec<Phase<ReachedHost>>,
    ) -> Vec<Phase<(Option<Session>, Arc<HostBundle>)>> {
        self.for_each_host("compile", reached, |_, host, ReachedHost { session, facts }| {
            let bundle = match &self.payload {
                HostPayload::Bundle(bundle) => Arc::clone(bundle),
                HostPayload::Manifest(manifest) => {
                    let downloads = self.output.download_bar();
                    let bundle = manifest.compile_for(host, facts.as_ref(), downloads);
                    Arc::new(
                        bundle.map_err(|error| HostResult::of_error(&host.name, &error.into()))?,
                    )
                }
            };
            Ok((session, bundle))
        })
    }

    /// Fails if a selector names nothing on any host.
    fn check_selection(&self, bundles: &[&HostBundle]) -> Result<(), CommandError> {
        let unmatched: Vec<_> =
            bundles.iter().map(|bundle| self.selection.unmatched(&bundle.catalog)).collect();
        let first = unmatched.first().into_iter().flatten();
        let Some(selector) =
            first.copied().find(|selector| unmatched.iter().all(|other| other.contains(selector)))
        else {
            return Ok(());
        };
        let known: BTreeSet<_> =
            bundles.iter().flat_map(|bundle| selectors(&bundle.catalog)).collect();
        Err(usage(
            format!("`{selector}` is neither the address of a resource or role, nor a tag"),
            suggest::one_of(selector, known.iter().map(String::as_str))
                .unwrap_or_else(|| "`runtime plan -v` lists all addresses".to_owned()),
        ))
    }

    fn plan_all(
        &self,
        reached: Vec<Phase<ReachedHost>>,
        approved: Option<&'a HostPlans>,
    ) -> Result<Vec<PlannedHost<'a>>, CommandError> {
        let compiled = self.compile_all(reached);
        self.check_selection(
            &compiled.iter().flatten().map(|(_, bundle)| &**bundle).collect::<Vec<_>>(),
        )?;
        let planned = self.for_each_host("plan", compiled, |index, host, (session, bundle)| {
            let mut planned =
                self.plan_host(host, session, Arc::clone(&bundle), saved_plan_of(approved, host));
            planned.result.notes.splice(..0, warnings(&bundle));
            if index >= MAX_OPEN_SESSIONS {
                planned.run.iter_mut().for_each(|run| run.session = None);
            }
            Ok(planned)
        });
        let ended = |result: Box<HostResult>| PlannedHost::ended(*result);
        Ok(planned.into_iter().map(|planned| planned.unwrap_or_else(ended)).collect())
    }

    fn plan_host(
        &self,
        host: &'a Host,
        session: Option<Session>,
        bundle: Arc<HostBundle>,
        approved: Option<&'a HostPlan>,
    ) -> PlannedHost<'a> {
        let ended = PlannedHost::ended;
        let generated_secrets = bundle.catalog.generated_secrets();
        let unmatched = self.selection.unmatched(&bundle.catalog);
        let only: Vec<_> = self
            .selection
            .only
            .iter()
            .filter(|selector| !unmatched.contains(selector))
            .cloned()
            .collect();
        let for_this_host = |selector: &String| {
            if unmatched.contains(&selector) { String::new() } else { selector.clone() }
        };
        let skip = self.selection.skip.iter().map(for_this_host).collect();
        if only.is_empty() && !self.selection.only.is_empty() {
            return ended(HostResult::not_run(&host.name, "`--only` names nothing on this host"));
        }
        let settings = self.settings;
        let selection = Selection { only, skip };
        let mut run = HostRun {
            settings,
            host,
            bundle,
            selection,
            session: None,
            approved,
            change: Default::default(),
            open_steps: BTreeSet::new(),
            notes: Vec::new(),
            is_settled: false,
            is_unhealthy: false,
            has_drift: false,
            may_end_login: false,
            migrates: false,
            contained_commits: None,
        };
        if let Err(error) = session.map_or(Ok(()), |session| run.attach(session)) {
            return ended(HostResult::unreachable(&host.name, &error.into()));
        }
        let (mut result, saved) = match self.purpose {
            RunPurpose::Health => (run.report_health(), None),
            RunPurpose::Rehearse(options) => (run.rehearse(options), None),
            purpose => run.plan(matches!(purpose, RunPurpose::Plan { out: Some(_), .. })),
        };
        if run.session.is_none() && result.outcome == HostOutcome::Failed {
            result.outcome = HostOutcome::Unreachable;
        }
        if let Some(arguments) = settings.apply.and_then(|apply| apply.rehearsal.as_ref())
            && !run.is_settled
            && run.session.is_some()
        {
            let rehearsal = run.rehearse(arguments);
            let Some(report) = rehearsal.report.as_ref() else {
                return ended(rehearsal);
            };
            if !rehearsal.has_succeeded() {
                return ended(rehearsal);
            }
            run.notes.extend(not_rehearsed_notes(report));
        }
        let leaves_service = run.bundle.batch.is_some() && !run.change.is_empty();
        if leaves_service
            && settings.apply.is_some()
            && self.hosts.len() > 1
            && result.has_succeeded()
        {
            run.is_unhealthy = !run.check_health().has_succeeded();
        }
        let may_apply = result.report.is_some()
            || (result.exit == Some(Exit::Unresolved) && approved.is_none());
        PlannedHost {
            run: (may_apply && settings.apply.is_some()).then_some(run),
            result,
            saved,
            generated_secrets,
        }
    }

    fn save(&self, planned: &mut [PlannedHost<'_>], path: &Path) -> Result<(), CommandError> {
        let plan =
            |(host, PlannedHost { result, saved, .. }): (&Host, &mut PlannedHost<'_>)| HostPlan {
                name: host.name.clone(),
                address: host.address.clone(),
                // The file has the report that was shown, whatever else the host has sent.
                plan: saved
                    .take()
                    .zip(result.report.clone())
                    .map(|(plan, report)| runtime_model::saved_plan::SavedPlan { report, ..plan }),
                error: result.error.clone(),
                steps: result.steps.clone(),
            };
        let is_selected =
            |(_, planned): &(&Host, &mut PlannedHost<'_>)| planned.result.exit.is_some();
        let plans = HostPlans {
            hosts_plan_version: PlansVersion::First,
            author: self.settings.options.author.clone(),
            selection: self.selection.clone(),
            reboot: self.settings.options.may_reboot,
            hosts: self.hosts.iter().zip(planned).filter(is_selected).map(plan).collect(),
        };
        plans.write(path)
    }

    /// Asks once, if any plan deletes or replaces something.
    fn ask(&self, planned: &[PlannedHost<'_>]) -> Result<(), CommandError> {
        let results: Vec<_> = planned.iter().map(|host| host.result.clone()).collect();
        let destroying =
            results.iter().filter(|result| result.report.as_ref().is_some_and(question::destroys));
        let hosts = overview::host_list(destroying.map(|result| result.host.as_str()));
        if hosts.is_empty() || self.settings.estate.is_interrupted() {
            return Ok(());
        }
        let plan = overview::render(
            &results,
            &ReportStyle { details: false, ..self.output.report_style() },
        );
        let question = format!("This deletes or replaces something on {hosts}. Apply it?");
        self.settings.estate.interrupts.with_default_effect(|| question::ask(&plan, &question))?;
        self.output.note_approval();
        Ok(())
    }

    /// Returns the indices of the hosts that must succeed before `host` starts.
    fn earlier_hosts(&self, host: &Host, planned: &[PlannedHost<'_>]) -> BTreeSet<usize> {
        // `--only` names nothing on a host without an exit code.
        let takes_part = |index: &usize| planned[*index].result.exit.is_some();
        (0..self.hosts.len())
            .filter(|index| host.waits_for(&self.hosts[*index]))
            .filter(takes_part)
            .collect()
    }

    fn turn(&self, index: usize, run: &HostRun<'_>, after: BTreeSet<usize>) -> Turn {
        let option = self.settings.options.batch;
        let of_block = run.bundle.batch;
        let batch = match option.into_iter().chain(of_block).min() {
            _ if run.migrates => 1,
            _ if run.change.is_empty() => option.unwrap_or(PARALLEL_HOSTS),
            Some(batch) => batch,
            None if self.settings.options.may_reboot => 1,
            None => DEFAULT_BATCH,
        };
        Turn { index, change: run.change.clone(), batch, after }
    }

    /// Applies on the hosts that have planned, and replaces their results.
    fn roll_out(&self, planned: &mut [PlannedHost<'a>]) {
        let estate = self.settings.estate;
        let runs = planned
            .iter()
            .enumerate()
            .filter_map(|(index, planned)| Some((index, planned.run.as_ref()?)));
        let mut runs: Vec<_> = runs.into_iter().collect();
        // A host that is out of service comes back before another one leaves. Those that stay in service
        // pass their health checks before that, too.
        runs.sort_by_key(|(_, run)| {
            (run.open_steps.is_empty(), run.bundle.batch.is_none() || !run.change.is_empty())
        });
        put_weakest_first(&mut runs);
        runs.sort_by_key(|(_, run)| run.host.stage);
        let earlier: Vec<_> =
            self.hosts.iter().map(|host| self.earlier_hosts(host, planned)).collect();
        let turns: Vec<_> = runs
            .iter()
            .map(|(index, run)| self.turn(*index, run, earlier[*index].clone()))
            .collect();
        let failed = planned.iter().filter(|planned| {
            planned.run.is_none() && planned.result.outcome == HostOutcome::Failed
        });
        let total = turns.len();
        let mut rollout = Rollout::new(turns, self.settings.options.max_failed, failed.count());
        let (sender, ends) = mpsc::channel();
        let work = || {
            std::thread::scope(|scope| {
                loop {
                    while let Some(index) =
                        (!estate.is_interrupted()).then(|| rollout.start()).flatten()
                    {
                        let mut run = planned[index].run.take().expect("it starts once");
                        let sender = sender.clone();
                        scope.spawn(move || {
                            let host = run.host;
                            let notes = [warnings(&run.bundle), run.notes.clone()].concat();
                            let result = estate
                                .progress
                                .track(&host.name, "starts", || catch_panic(host, || run.apply()));
                            let mut result = result.unwrap_or_else(|failure| *failure);
                            result.notes.splice(..0, notes);
                            sender.send((index, result)).expect("the receiver outlives the scope");
                        });
                    }
                    let Some((index, result)) =
                        rollout.is_running().then(|| ends.recv().ok()).flatten()
                    else {
                        return;
                    };
                    rollout.end(
                        index,
                        match result.outcome {
                            HostOutcome::Unreachable => TurnEnd::Unreachable,
                            _ if result.has_succeeded() => TurnEnd::Succeeded,
                            _ => TurnEnd::Failed,
                        },
                    );
                    planned[index].result = result;
                }
            })
        };
        estate.progress.show(("apply", total), self.output, work);

        let has_not_started: Vec<_> = planned.iter().map(|host| host.run.is_some()).collect();
        let reason = |after: &BTreeSet<usize>| match rollout.obstacle(after) {
            _ if estate.is_interrupted() => INTERRUPTED.to_owned(),
            Some(index) if !has_not_started[index] => {
                format!("it comes after {}", self.hosts[index].name)
            }
            _ => "another host failed".to_owned(),
        };
        let waiting = planned
            .iter_mut()
            .zip(&earlier)
            .filter_map(|(host, after)| Some((host.run.take()?, &mut host.result, reason(after))));
        map_parallel(
            waiting.into_iter().collect::<Vec<_>>(),
            PARALLEL_HOSTS,
            |(mut run, result, reason)| {
                let plan =
                    std::mem::replace(result, HostResult::not_run(&run.host.name, &reason)).report;
                if let Some(plan) = plan
                    && !estate.is_interrupted()
                {
                    result.notes.extend(
                        catch_panic(run.host, || run.disable_leavers(&plan)).unwrap_or_default(),
                    );
                }
            },
        );
    }
}

/// Lets the hosts of a rollout change places, so that those go first that may not be serving anyway.
fn put_weakest_first(runs: &mut [(usize, &HostRun<'_>)]) {
    let leaves_service = |run: &HostRun<'_>| {
        run.bundle.batch.is_some() && !run.change.is_empty() && run.open_steps.is_empty()
    };
    let places = runs.iter().enumerate().filter(|(_, (_, run))| leaves_service(run));
    for places in
        overview::group_by(places.map(|(place, (_, run))| (run.bundle.rollouts.clone(), place)))
    {
        let mut pool: Vec<_> = places.iter().map(|place| runs[*place]).collect();
        pool.sort_by_key(|(_, run)| (!run.is_unhealthy, !run.has_drift));
        places.into_iter().zip(pool).for_each(|(place, run)| runs[place] = run);
    }
}

fn not_rehearsed_notes(report: &Report) -> impl Iterator<Item = Note> {
    report.resources.iter().filter(|resource| resource.outcome == Outcome::NotRehearsed).map(
        |resource| {
            let message = format!(
                "`{}` was not rehearsed: {}",
                resource.id,
                runtime_report::describe_failure(resource)
            );
            warning(message, None)
        },
    )
}

fn catch_panic<T>(host: &Host, work: impl FnOnce() -> T) -> Phase<T> {
    catch_unwind(AssertUnwindSafe(work))
        .map_err(|_| HostResult::of_error(&host.name, &RemoteError::Invalid.into()).into())
}

/// Returns the warnings of a compilation.
pub fn warnings(bundle: &HostBundle) -> Vec<Note> {
    bundle.warnings.iter().map(runtime_command::warning_note).collect()
}
