//! `ensure = "absent"`: runs `undo` in place of the command.

use runtime_sdk::{
    Action, Change, CheckResult, Needed, NodeResult, Presence, Prior, Reading, Verification, json,
};

use crate::desired::Desired;
use crate::guard::{self, RunDecision};
use crate::program::Ids;
use crate::word;
use crate::work::{Applied, Work};

/// Returns the state whose command runs for `desired`.
pub fn effective_state(desired: &Desired) -> Desired {
    match &desired.undo {
        Some(undo) if desired.ensure == Presence::Absent => Desired {
            command: undo.clone(),
            shell: false,
            undo: None,
            creates: None,
            only_if: None,
            returns: None,
            failed_if: None,
            changed_if: None,
            stdin: None,
            ..desired.clone()
        },
        _ => desired.clone(),
    }
}

/// Asks `creates` and `unless` if the command has had its effect. `None` without these guards.
fn evaluate_guards(desired: &Desired, ids: Ids) -> NodeResult<Option<RunDecision>> {
    let has_guard = desired.creates.is_some() || desired.unless.is_some();
    has_guard
        .then(|| guard::evaluate(&Desired { only_if: None, ..desired.clone() }, ids))
        .transpose()
}

/// Checks whether `undo` is needed. Without a guard, it runs once after a run that has declared the
/// command.
pub fn check(desired: &Desired, prior: Option<&Prior>) -> NodeResult<CheckResult<Work>> {
    let Some(ids) = Ids::find(desired)? else {
        return Ok(CheckResult::CannotPlan(
            "the user or group of `undo` does not exist".to_owned(),
        ));
    };
    let was_present = |prior: &Prior| {
        json::parse::<Desired>(&prior.inputs).is_ok_and(|last| last.ensure == Presence::Present)
    };
    let is_in_effect = match evaluate_guards(desired, ids)? {
        None => prior.is_some_and(was_present),
        Some(RunDecision::Unknown(why) | RunDecision::Run { incomplete: Some(why), .. }) => {
            return Ok(CheckResult::CannotPlan(why));
        }
        Some(need) => need == RunDecision::NotNeeded,
    };
    if !is_in_effect {
        return Ok(CheckResult::InSync(Reading::default()));
    }
    let line = word::command_line(&effective_state(desired).command);
    let change = Change::new("undo", None, Some(line.into()), "it takes the command back")?;
    Ok(CheckResult::NeedsApply(Needed::new(Action::Delete, vec![change], Work { ids: Some(ids) })))
}

pub fn verify(desired: &Desired, applied: &Applied) -> NodeResult<Verification> {
    if evaluate_guards(desired, applied.ids)? != Some(RunDecision::NotNeeded) {
        return Ok(Verification::Converged(None));
    }
    let reason = "`undo` ran, but `creates` or `unless` still finds the effect of the command";
    Ok(Verification::NotConverged(vec![Change::new("undo", None, None, reason)?]))
}
