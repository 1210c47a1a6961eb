//! One run of the agent: fetch, apply each manifest, and record.

use std::path::Path;
use std::time::Duration;

use runtime_command::environment::Environment;
use runtime_command::error::CommandError;
use runtime_command::exit::Exit;
use runtime_command::output::{CommandOutput, CommandResult};
use runtime_command::printer;
use runtime_command::signals::Interruptions;
use runtime_controller::CompileRequest;
use runtime_distribution::unix_time;
use runtime_fleet::{Gate, Member, Pause};
use runtime_model::ids::OwnerName;
use runtime_model::report::RunMode;
use runtime_node::{DisownRequest, NodeError, NodeRequest, StateRequest};
use runtime_policy::Policy;
use serde_json::{Value as Json, json};

use crate::settings::Source;
use crate::state::{AgentDirectory, AgentRunRecord, AgentState, ManifestState};
use crate::{AgentSettings, fleet, metrics};

/// Time for which a run waits for another run, or for somebody's apply.
pub(crate) const LOCK_TIMEOUT: Duration = Duration::from_secs(5 * 60);
pub(crate) const LOCK_RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// What the caller chooses for one run.
pub struct AgentRunRequest<'a> {
    /// File of the settings.
    pub config: &'a Path,
    /// True to fetch nothing, and to apply only if a health check fails.
    pub health_only: bool,
    /// True to try a release again that was rolled back.
    pub again: bool,
    pub allow_older: bool,
    pub allow_removals: bool,
    /// A request without a bundle. The settings decide its mode.
    pub node: NodeRequest,
    /// Returns the request to compile a manifest from git on this node.
    pub compile: &'a dyn Fn(&Path) -> Result<CompileRequest, CommandError>,
}

pub(crate) struct AgentRun<'a> {
    pub(crate) args: &'a AgentRunRequest<'a>,
    pub(crate) environment: &'a Environment,
    pub(crate) settings: &'a AgentSettings,
    pub(crate) source: &'a Source,
    pub(crate) directory: &'a AgentDirectory,
    pub(crate) state: AgentState,
    pub(crate) member: Option<&'a Member>,
    /// The policy as its file has it.
    pub(crate) own_policy: Policy,
    /// `own_policy`, plus a signer for each operator of the fleet.
    pub(crate) policy: Policy,
    /// A request without a bundle.
    pub(crate) request: NodeRequest,
    pub(crate) log: AgentRunLog<'a>,
    /// True if the source has named the wanted revisions in this run.
    pub(crate) is_wanted_confirmed: bool,
    /// True if the hold of a release has ended in this run.
    pub(crate) is_retry: bool,
    /// True if the source has answered before the next change.
    pub(crate) had_source: bool,
    /// The gate of the node's fleet, if it lets the node pass.
    pub(crate) gate: Option<Gate>,
    /// True if the node has kept to a revision before this run.
    pub(crate) had_revision: bool,
    /// True if a pause has ended since the last run.
    pub(crate) was_paused: bool,
}

/// Shows the steps of a run as they end, and keeps their results.
pub(crate) struct AgentRunLog<'a> {
    pub(crate) output: &'a CommandOutput,
    pub(crate) exits: Vec<Exit>,
    pub(crate) errors: Vec<String>,
    pub(crate) runs: Vec<Json>,
    /// Addresses of the changed resources.
    pub(crate) changes: Vec<String>,
    pub(crate) has_drift: bool,
}

impl AgentRunLog<'_> {
    pub(crate) fn error(&mut self, error: &CommandError) {
        self.output.remark(&printer::render(error, &self.output.stderr_palette()));
        self.exits.push(error.exit());
        self.errors.push(host_access::text::truncate(host_access::text::error_chain(error), 1_000));
    }

    /// Reports that the node is not in the state that its source wants.
    pub(crate) fn not_converged(&mut self, message: String) {
        self.output.remark(&format!("warning: {message}\n"));
        self.exits.push(Exit::NotConverged);
        self.errors.push(message);
    }

    fn exit(&self) -> Exit {
        Exit::ALL.into_iter().find(|exit| self.exits.contains(exit)).unwrap_or(Exit::Done)
    }
}

/// Makes one run. Its exit code is that of the worst step.
pub fn run(
    args: &AgentRunRequest<'_>,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CommandError> {
    let (settings, source) = AgentSettings::read(args.config)?;
    let mode = if settings.report_only { RunMode::Noop } else { RunMode::Apply };
    let request = NodeRequest { mode, ..args.node.clone() };
    let directory = AgentDirectory::of(&request.state_dir);
    let _lock = directory.lock()?;
    let _ = std::fs::remove_file(directory.disabled_mark());
    let mut state = directory.read_state().inspect_err(|error| {
        let last_agent_run = Some(AgentRunRecord {
            exit: error.exit().code(),
            ended: unix_time(),
            ..AgentRunRecord::default()
        });
        let state = AgentState { last_agent_run, ..AgentState::default() };
        let _ = settings.metrics.as_ref().map(|path| metrics::write(path, &state, 0));
    })?;
    let (exits, errors, runs, changes, has_drift) = Default::default();
    let mut log = AgentRunLog { output, exits, errors, runs, changes, has_drift };
    let member = Member::open(&directory.fleet()).unwrap_or_else(|error| {
        log.error(&error.into());
        None
    });
    let root = request.root.clone();
    let policy =
        request.policy.as_ref().map_or(Ok(Policy::without_file(request.builtins)), |path| {
            Policy::load(path, request.builtins)
        });
    let mut is_source_ok = false;
    let mut source_errors = None;
    let was_paused = state.pause.take_if(|pause| pause.is_over() && !args.health_only).is_some();
    match policy {
        _ if state.pause.is_some() => {
            output.text(&format!(
                "the agent {}\n",
                state.pause.as_ref().map(Pause::message).unwrap_or_default()
            ));
        }
        Err(error) => log.error(&NodeError::from(error).into()),
        Ok(policy) => {
            let settings = &settings;
            let source = &source;
            let directory = &directory;
            let had_revision = state.manifests.iter().any(|manifest| manifest.current.is_some());
            let mut agent = AgentRun {
                args,
                environment,
                settings,
                source,
                directory,
                state,
                member: member.as_ref(),
                own_policy: policy.clone(),
                policy,
                request,
                log,
                is_wanted_confirmed: false,
                is_retry: false,
                had_source: false,
                gate: None,
                had_revision,
                was_paused,
            };
            agent.trust_operators();
            if !args.health_only {
                let secrets = agent.ask_broker();
                // The release has the list of the keys that may sign secrets.
                is_source_ok = agent.update();
                agent.install_secrets(&secrets);
                source_errors = Some(agent.log.errors.clone());
            }
            agent.apply_all().unwrap_or_else(|error| agent.log.error(&error));
            state = agent.state;
            log = agent.log;
        }
    }
    let ended = unix_time();
    let exit = log.exit().code();
    let errors = log.errors.clone();
    if !args.health_only {
        let source_errors = source_errors.unwrap_or_else(|| errors.clone());
        state.last_agent_run =
            Some(AgentRunRecord { ended, exit, is_source_ok, errors, source_errors });
    } else if let Some(last_agent_run) = state.last_agent_run.as_mut()
        && exit != 0
    {
        last_agent_run.exit = exit;
        last_agent_run.errors = errors;
    }
    match directory.write_state(&state) {
        Ok(()) => directory.prune(&state),
        Err(error) => log.error(&error),
    }
    if let Some(member) = member.as_ref()
        && (!args.health_only || !log.exits.is_empty())
    {
        fleet::report(member, fleet::node_state(member, &state, &log, &settings, &root), &mut log);
    }
    let unsent = member.as_ref().map_or(0, Member::unsent_reports);
    if let Some(Err(error)) =
        settings.metrics.as_ref().map(|path| metrics::write(path, &state, unsent))
    {
        log.error(&error);
    }
    Ok(CommandResult {
        exit: log.exit(),
        ..CommandResult::data(String::new(), json!({ "runs": log.runs, "errors": log.errors }))
    })
}

impl AgentRun<'_> {
    /// Asks the source what the node should run. Returns false if it keeps to what it had.
    fn update(&mut self) -> bool {
        let fetched = self.fetch();
        self.had_source = !fetched.as_ref().is_err_and(|fetched| fetched.exit() == Exit::Io);
        let wanted = match fetched {
            Ok(Some(wanted)) => wanted,
            Ok(None) => return true,
            Err(error) => {
                self.log.error(&error);
                return false;
            }
        };
        if let Some((_, assignment)) = self.state.accepted.as_ref()
            && wanted.is_empty()
        {
            self.log.not_converged(format!(
                "{} has no bundle for the labels and facts of this node",
                assignment.title()
            ));
        }
        let earlier: Vec<_> = self.state.revisions().cloned().collect();
        self.state.want(wanted);
        self.is_wanted_confirmed = true;
        // A run that is killed in its apply must not forget which number it has accepted.
        if !self.state.revisions().eq(&earlier) {
            self.save();
        }
        true
    }

    pub(crate) fn save(&mut self) {
        self.directory.write_state(&self.state).unwrap_or_else(|error| self.log.error(&error));
    }

    fn apply_all(&mut self) -> Result<(), CommandError> {
        let signals =
            Interruptions::forward_to(&self.request.interrupt).map_err(NodeError::Thread)?;
        if self.args.again {
            self.state.leftovers.clear();
            self.state.taken.iter_mut().for_each(|taken| {
                taken.soak_failure = None;
                taken.not_undone = Vec::new();
            });
        }
        if self.is_wanted_confirmed && !self.settings.report_only {
            self.roll_back()?;
        }
        if !self.args.health_only {
            for problem in self.state.not_undone() {
                self.log.not_converged(format!(
                    "{problem}; clean up by hand, and run `runtime agent run --again`"
                ));
            }
        }
        for index in 0..self.state.manifests.len() {
            // Those that leave come last.
            let is_settled = self.state.is_settled() || self.settings.report_only;
            let manifest = &mut self.state.manifests[index];
            manifest.is_assigned &= !(manifest.is_leaving && is_settled);
            if manifest.is_assigned {
                let has_unfinished_run = !manifest.unfinished.is_empty();
                self.request.rollback.keeps_undo_logs =
                    has_unfinished_run || (!self.state.unsettled.is_empty() && !is_settled);
                self.apply_manifest(index);
            }
            if self.state.is_settled() {
                self.state.unsettled.clear();
            }
            if let Some(exit) = signals.exit() {
                self.log.exits.push(exit);
                return Ok(());
            }
        }
        if !self.args.health_only {
            self.report_unassigned();
        }
        Ok(())
    }

    /// Names the manifests that still have objects, and that nothing repairs. Forgets the others.
    fn report_unassigned(&mut self) {
        let owner_of = |state: &ManifestState| state.last_run.as_ref().map(|run| run.owner.clone());
        let assigned: Vec<_> = self
            .state
            .manifests
            .iter()
            .filter(|manifest| manifest.is_assigned)
            .filter_map(owner_of)
            .collect();
        let NodeRequest { root, state_dir, scratch, .. } = self.request.clone();
        let state = StateRequest { root, state_dir, scratch };
        let has_objects = |owner: &OwnerName| {
            let request = DisownRequest {
                state: state.clone(),
                owner: owner.clone(),
                object: None,
                noop: true,
            };
            match runtime_node::disown(&request) {
                Ok(summary) => !summary.disowned.is_empty(),
                Err(error) => !matches!(error, NodeError::UnknownOwner { .. }),
            }
        };
        self.state.hotfixes.retain(|owner| !assigned.contains(owner) && has_objects(owner));
        self.state.manifests.retain(|manifest| {
            let Some(owner) = owner_of(manifest).filter(|owner| !assigned.contains(owner)) else {
                return manifest.is_assigned;
            };
            let is_kept = has_objects(&owner);
            if is_kept {
                self.log.not_converged(unassigned_message(&owner));
            }
            is_kept
        });
    }
}

pub(crate) fn unassigned_message(owner: &OwnerName) -> String {
    format!(
        "`{owner}` is no longer assigned, so nothing repairs its objects; if that is right, run `runtime disown {owner}`"
    )
}
