//! The agent as a member of a fleet: the gate and the secrets before a run, and its report.

use std::path::Path;

use runtime_distribution::{Assignment, DistributionError};
use runtime_fleet::{Member, NodeState, block_on};

use crate::AgentSettings;
use crate::run::{AgentRun, AgentRunLog, unassigned_message};
use crate::state::AgentState;

impl AgentRun<'_> {
    /// Lets the operators on the node's list of keys sign.
    pub(crate) fn trust_operators(&mut self) {
        self.policy = self.own_policy.clone();
        if let Some(list) = self.member.and_then(Member::key_list) {
            self.policy.delegate(&list.signer, list.keys());
        }
    }

    /// Stores the key list of a release. The list has its own signature, so the signer of the release does not matter.
    pub(crate) fn learn_keys(&mut self, assignment: &Assignment) -> Result<(), DistributionError> {
        if let Some((member, signed)) = self.member.zip(assignment.keys.as_ref())
            && member.learn_keys(signed, |key| self.own_policy.may_sign_keys(key))?
        {
            self.trust_operators();
        }
        Ok(())
    }

    /// Reads the gate, and returns the sealed secrets. Without the broker, the node keeps to what it has.
    pub(crate) fn ask_broker(&mut self) -> Vec<u8> {
        let mut secrets = Vec::new();
        let Some(member) = self.member else { return secrets };
        let gate = block_on(async {
            let broker = member.connect().await?;
            secrets = member.fetch_secrets(&broker).await?;
            member.open_gate(&broker).await
        });
        self.gate = gate.map_err(|error| self.log.error(&error.into())).ok().flatten();
        secrets
    }

    pub(crate) fn install_secrets(&mut self, secrets: &[u8]) {
        let Some(member) = self.member else { return };
        if !self.settings.report_only {
            let may_sign = |key: &_| self.policy.may_sign_secrets(key);
            let errors = member.install_secrets(secrets, &self.request.secrets_dir, may_sign);
            errors
                .unwrap_or_else(|error| vec![error])
                .into_iter()
                .for_each(|error| self.log.error(&error.into()));
        } else if member.has_other_secrets(secrets) {
            self.log.not_converged("this node only reports, so it takes no new secret".to_owned());
        }
    }
}

pub(crate) fn node_state(
    member: &Member,
    state: &AgentState,
    log: &AgentRunLog<'_>,
    settings: &AgentSettings,
    root: &Path,
) -> NodeState {
    let manifests = || state.manifests.iter().filter(|manifest| manifest.is_assigned);
    let source_errors = state.last_agent_run.iter().flat_map(|run| run.source_errors.clone());
    let unassigned = state
        .manifests
        .iter()
        .filter(|manifest| !manifest.is_assigned)
        .filter_map(|manifest| manifest.last_run.as_ref());
    let mut source_errors: Vec<_> =
        source_errors.chain(unassigned.map(|run| unassigned_message(&run.owner))).collect();
    let has_plan = manifests()
        .any(|manifest| manifest.last_run.as_ref().is_some_and(|run| run.counts.would_change > 0));
    source_errors.extend(has_plan.then(|| "only reports, and its plan has changes".to_owned()));
    source_errors
        .extend(manifests().find_map(|manifest| manifest.last_run.as_ref()?.reboot.clone()));
    source_errors.extend(state.warnings_about_hotfixes());
    let mut failures: Vec<_> =
        manifests().filter_map(|manifest| manifest.failure.clone()).collect();
    failures.extend(state.not_undone().cloned());
    let soak_failure = state.taken.as_ref().and_then(|taken| taken.soak_failure.clone());
    failures
        .extend(soak_failure.filter(|failure| state.is_soaking() && !failures.contains(failure)));
    if failures.is_empty() {
        failures.extend(log.errors.iter().filter(|error| !source_errors.contains(error)).cloned());
    }
    let unapplied =
        manifests().find(|manifest| !manifest.keeps_to_wanted() && !settings.report_only);
    if failures.is_empty() {
        failures.extend(unapplied.map(|manifest| format!("`{}` is not applied", manifest.name)));
    }
    let facts = runtime_node::facts(root).ok();
    let fact = |path: &str| Some(facts.as_ref()?.get(path.split('.'))?.as_str()?.to_owned());
    NodeState {
        answers_roll_call: false,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        system: ["os.id", "os.version_id", "architecture"]
            .into_iter()
            .filter_map(fact)
            .collect::<Vec<_>>()
            .join(" "),
        release: state.taken_release(),
        changed_by: state.runs.iter().map(|run| (run.signer.clone(), run.release)).collect(),
        answered_gate: state.taken.as_ref().and_then(|taken| taken.answered_gate),
        is_affected: state.taken.as_ref().is_some_and(|taken| taken.has_changes),
        failures,
        warnings: source_errors,
        notes: state.taken.iter().flat_map(|taken| taken.notes.clone()).collect(),
        summaries: manifests()
            .filter_map(|manifest| {
                Some(format!("{}: {}", manifest.name, manifest.last_run.as_ref()?.summary))
            })
            .collect(),
        changes: log.changes.clone(),
        has_drift: log.has_drift,
        key_list: member.key_list().map_or(0, |list| list.number),
        pause: state.pause.clone(),
        facts: facts.as_ref().and_then(|facts| serde_json::to_string(&facts.all()).ok()),
        secrets: member.secret_numbers(),
        is_report_only: settings.report_only,
    }
}

/// Sends the report of a run, or keeps it for later.
pub(crate) fn report(member: &Member, state: NodeState, log: &mut AgentRunLog<'_>) {
    member.queue_report(state).unwrap_or_else(|error| log.error(&error.into()));
    send_reports(member).iter().for_each(|warning| log.output.remark(warning));
}

/// Returns a warning if the reports still wait.
pub(crate) fn send_reports(member: &Member) -> Option<String> {
    let sent = block_on(async { member.send_reports(&member.connect().await?).await });
    sent.err().map(|error| format!("warning: the report waits on this node: {error}\n"))
}
