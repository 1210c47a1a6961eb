//! Plans a resource that reads outputs which may change. The attributes that read them are
//! *pending*. All others are compared.

use std::sync::Arc;
use std::time::Instant;

use runtime_engine::{CheckResult, on_large_stack};
use runtime_model::description::is_within;
use runtime_model::key::Key;
use runtime_model::report::{Action, Change, ResourceReport};

use super::{ResourceTurn, TurnResult};
use crate::apply::denials;
use crate::apply::run::WalkState;
use crate::ending::Ending;
use crate::resolve::DeferredResource;

/// Adds the changes that are certain to the report of a resource that is `waiting` for outputs.
pub(super) async fn compare_known_inputs(
    run: &Arc<WalkState>,
    deferred: &DeferredResource,
    waiting: ResourceReport,
) -> TurnResult {
    let mut ended = TurnResult::from(waiting);
    let Some(resolved) =
        deferred.assume().filter(|resolved| run.rows[resolved.index].incompatibility.is_none())
    else {
        return ended;
    };

    let mut turn = ResourceTurn::new(run, &resolved, Instant::now());
    // A command must not get a value that nobody has declared, not even its guard.
    let has_query = resolved.resource().any_program_effect("query").is_some();
    let compared = if has_query { None } else { turn.compare_known_inputs().await };
    turn.save_premises();

    if let Some(ending) = compared {
        ending.write_to(&mut turn.report);
        ended.outputs =
            if ended.report.may_replace.is_empty() { turn.lasting_outputs() } else { None };
        let ResourceReport { reason, may_replace, .. } = ended.report;
        let action =
            if turn.report.action == Action::Unchanged { Action::Skip } else { turn.report.action };
        let pending = resolved.inputs.iter().flat_map(|inputs| inputs.pending.clone()).collect();
        ended.report = ResourceReport {
            action,
            incomplete_preview: reason,
            may_replace,
            pending,
            drift: false,
            ..turn.report
        };
    }

    let recorded = run.rows[resolved.index].record.as_ref().map(|record| record.inputs.json());
    let migrations = on_large_stack(|| crate::review::migrations(&resolved, recorded));
    ended.report.impacts.extend(migrations);
    ended
}

impl ResourceTurn<'_> {
    /// Returns true if `change` is one of a pending attribute, and so only follows from an
    /// assumption.
    pub(super) fn is_pending(&self, change: &Change) -> bool {
        self.resolved
            .inputs
            .iter()
            .flat_map(|inputs| &inputs.pending)
            .any(|name| is_within(&change.attribute, name))
    }

    /// Returns `None` if the check has no answer, which may be due to an assumed value.
    async fn compare_known_inputs(&mut self) -> Option<Ending> {
        let mut attempt = self.attempt().await.ok()?;
        let object = self.recorded_object(&mut attempt).await.ok()?;
        let result = attempt.check(&self.resolved.desired, &self.check_context()).await;

        match &result {
            _ if attempt.host().missing_answer.is_some() => return None,
            _ if denials::refuse_write_in_check(self.module(), &mut attempt).is_some() => {
                return None;
            }
            Ok(CheckResult::InSync(_)) => {}
            Ok(CheckResult::NeedsApply(needed)) if needed.incomplete_preview.is_none() => {
                self.note_required_changes(needed, &mut attempt)
            }
            _ => return None,
        }

        let is_file = |path: &&Key| self.run.node.file_stamp(&path.0).is_some();
        self.written_files.extend(
            self.resolved
                .resource()
                .affected_paths
                .iter()
                .filter(is_file)
                .cloned()
                .collect::<Vec<_>>(),
        );

        let mut changes = std::mem::take(&mut self.report.changes);
        changes.retain(|change| !self.is_pending(change));
        // A difference of a file may contain an assumed value.
        changes.iter_mut().for_each(|change| change.diff = None);

        let is_certain =
            !changes.is_empty() || matches!(self.report.action, Action::Create | Action::Delete);
        self.report.changes = changes;
        if !is_certain {
            self.report.action = Action::Unchanged;
        }
        if !is_certain && !self.selectors().can_replace() {
            return Some(Ending::Planned);
        }

        let planned = match self.needed_replacement(object, &result) {
            Ok(Some(replacement)) => self.plan_replacement(replacement).map(drop),
            other => other.map(drop),
        };
        Some(planned.map_or_else(Ending::from, |()| Ending::Planned))
    }
}
