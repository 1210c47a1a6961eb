//! `ensure = "absent"`: runs `undo` in place of the command.

use std::collections::BTreeMap;

use runtime_sdk::{
    Action, Change, CheckResult, DefinitionResult, Diagnostic, Needed, NodeResult, Presence, Prior,
    Reading, Sensitive, Verification, json,
};

use crate::desired::Desired;
use crate::guard::{self, RunDecision};
use crate::program::Ids;
use crate::word::{self, Word};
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

/// Returns the state that runs the `undo` of `recorded`, without the secrets that only the command needs.
pub fn absent_state(mut recorded: Desired, lost_secrets: &[String]) -> DefinitionResult<Desired> {
    let is_lost = |word: &Word| matches!(&word.0, Sensitive::Slot(slot) if lost_secrets.iter().any(|lost| lost == slot.as_str()));
    let undo = recorded.undo.clone().unwrap_or_default();
    let environment = recorded.environment.take().unwrap_or_default();
    let (lost, environment): (BTreeMap<_, _>, BTreeMap<_, _>) =
        environment.into_iter().partition(|(_, value)| is_lost(value));
    // A script would take a missing variable for an empty text.
    let names_lost = |text: &str| lost.keys().any(|name| text.contains(name));
    if undo.iter().any(|word| is_lost(word) || word.plain().is_some_and(names_lost)) {
        let reason = "its `undo` needs a secret that neither the node nor a declared resource has";
        return Err(Diagnostic::new(reason).into());
    }
    // Without its secret, the guard would fail, and say that there is nothing to undo.
    let unless =
        recorded.unless.take().filter(|guard| lost.is_empty() && !guard.iter().any(is_lost));
    Ok(Desired {
        ensure: Presence::Absent,
        command: undo,
        shell: false,
        stdin: None,
        only_if: None,
        failed_if: None,
        changed_if: None,
        always: unless.is_none() && recorded.creates.is_none(),
        refresh_only: false,
        sockets: if unless.is_some() { recorded.sockets.clone() } else { Vec::new() },
        environment: Some(environment).filter(|variables| !variables.is_empty()),
        unless,
        ..recorded
    })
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
        Some(need) => matches!(need, RunDecision::NotNeeded | RunDecision::Undecided),
    };
    if !is_in_effect {
        return Ok(CheckResult::InSync(Reading::default()));
    }
    let line = word::command_line(&effective_state(desired).command);
    let change = Change::new("undo", None, Some(line.into()), "it rolls the command back")?;
    Ok(CheckResult::NeedsApply(Needed::new(Action::Delete, vec![change], Work { ids: Some(ids) })))
}

pub fn verify(desired: &Desired, applied: &Applied) -> NodeResult<Verification> {
    if evaluate_guards(desired, applied.ids)? != Some(RunDecision::NotNeeded) {
        return Ok(Verification::Converged(None));
    }
    let reason = "`undo` ran, but `creates` or `unless` still finds the effect of the command";
    Ok(Verification::NotConverged(vec![Change::new("undo", None, None, reason)?]))
}
