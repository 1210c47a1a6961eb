//! Undoes the runs of the releases that an operator has rolled back.

use runtime_model::error::ErrorKind;
use runtime_model::report::{Outcome, Report, ResourceReport};
use runtime_node::NodeError;

use crate::run::AgentRun;
use crate::state::{ReleaseRun, Revision};

/// Numbers of runs that the state lists: of one release, and of all. The node has dropped older logs anyway.
const MAX_RUNS_OF_RELEASE: usize = 10;
const MAX_RUNS: usize = 200;

impl AgentRun<'_> {
    /// Notes a run that a rollback must undo. The undo of a repair would only bring the drift back.
    pub(crate) fn note_run(&mut self, index: usize, revision: &Revision, report: &Report) {
        let (Revision::Bundle { release, signer, .. }, Some(run)) = (revision, &report.run) else {
            return;
        };
        let manifest = self.state.manifests[index].name.clone();
        let runs = &mut self.state.runs;
        if report
            .resources
            .iter()
            .any(|resource| resource.outcome == Outcome::Changed && !resource.drift)
            && !crate::apply::is_undone(report)
            && runs.iter().filter(|run| run.release == *release && run.manifest == manifest).count()
                < MAX_RUNS_OF_RELEASE
        {
            runs.push(ReleaseRun {
                manifest,
                release: *release,
                signer: signer.clone(),
                content: revision.file_name(),
                run: run.clone(),
            });
            runs.drain(..runs.len().saturating_sub(MAX_RUNS));
        }
    }

    /// Undoes those runs, the newest first. Their manifests then get the wanted release like a first one.
    ///
    /// # Errors
    /// If another run has the lock. The next run goes on.
    pub(crate) fn roll_back(&mut self) -> Result<(), NodeError> {
        while let Some(position) = self.state.accepted.as_ref().and_then(|(_, release)| {
            // A key that may assign only some manifests must not undo the runs of others.
            let is_of_signer = |run: &ReleaseRun| {
                run.manifest.parse().is_ok_and(|owner| {
                    self.policy.assigning_signer(&release.signer, Some(&owner)).is_ok()
                })
            };
            self.state
                .runs
                .iter()
                .rposition(|run| release.has_rolled_back(run.release) && is_of_signer(run))
        }) {
            let ReleaseRun { manifest, release, content, run, .. } =
                self.state.runs[position].clone();
            let manifest = self.state.manifests.iter_mut().find(|known| known.name == manifest);
            // The wanted release may have the same bundle for this node.
            if let Some(manifest) =
                manifest.filter(|known| known.is_leaving || known.wanted.file_name() != content)
            {
                manifest.current = None;
                manifest.has_tried_other = true;
                manifest.is_assigned &= !manifest.is_leaving;
                self.had_revision = false;
                self.request.rollback.keeps_undo_logs = true;
                self.save();
                let reason = format!("the fleet has withdrawn release {}", release.number);
                let (problem, access) = match self.undo_with_report(
                    run.as_str(),
                    runtime_node::UndoCause::Release,
                    &reason,
                ) {
                    Ok(report) => (
                        runtime_report::cause(&report).map(|cause| cause.message),
                        restored_access(&report),
                    ),
                    Err(error) if error.kind() == ErrorKind::Locked => return Err(error),
                    Err(NodeError::NoLog { .. }) => (
                        Some("the node no longer has the record of its run".to_owned()),
                        Vec::new(),
                    ),
                    Err(error) => (Some(error.to_string()), Vec::new()),
                };
                if let Some(taken) = &mut self.state.taken {
                    taken.not_undone.extend(problem.map(|problem| {
                        format!("cannot undo all of release {}: {problem}", release.number)
                    }));
                    taken.notes.extend(access);
                }
            }
            self.state.runs.remove(position);
        }
        Ok(())
    }
}

pub(crate) fn restored_access(undo: &Report) -> Vec<String> {
    undo.resources.iter().flat_map(ResourceReport::warnings).map(str::to_owned).collect()
}
