//! The rules for one resource, as functions from plain values to a plain value. They ask neither the node nor the journal.
//!
//! The other files of this directory gather the values, and do what the rules decide.

use host_functions::processes::MissingAnswer;
use runtime_engine::{CheckResult, InSyncReading, RequiredChanges};
use runtime_model::report::{Action, EffectClass, RunMode};

use crate::apply::verdict::{self, FailureVerdict};
use crate::ending::Ending;

/// What the run knows about a resource when its check has returned.
#[derive(Debug, Clone, Copy)]
pub(super) struct Found {
    pub mode: RunMode,
    /// True if the resource has left its manifest, and this turn deletes its object.
    pub is_undeclared: bool,
    /// True if this run first deletes a value that is in the way of this resource's values.
    pub follows_nested_deletion: bool,
}

/// The answer of a module to a check.
pub(super) enum Answer {
    Result(CheckResult),
    /// `text` is the error as the module has reported it.
    Error {
        verdict: FailureVerdict,
        text: String,
    },
}

/// Step of a turn after its check.
#[derive(Debug, PartialEq)]
pub(super) enum Next {
    End(Conclusion),
    /// Records the object, and makes the refreshes that it owes.
    KeepInSync(InSyncReading),
    /// Plans or makes these changes.
    Change(RequiredChanges),
}

/// The end of one turn.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Conclusion {
    pub ending: Ending,
    /// True if nothing was changed because of an obstacle that other resources may still remove. The resource gets
    /// another turn after them.
    pub has_obstacle: bool,
}

impl Conclusion {
    /// A missing file or program may come from a package of the same manifest. A refusal stays in any case.
    pub(super) fn at_obstacle(ending: Ending, mode: RunMode) -> Self {
        let may_succeed = matches!(ending, Ending::Failed(_) | Ending::CannotPlan(_));
        Self { has_obstacle: may_succeed && mode == RunMode::Apply, ending }
    }
}

impl From<Ending> for Conclusion {
    fn from(ending: Ending) -> Self {
        Self { ending, has_obstacle: false }
    }
}

impl From<FailureVerdict> for Conclusion {
    fn from(verdict: FailureVerdict) -> Self {
        Ending::from(verdict).into()
    }
}

/// Returns what follows a check whose object needs no replacement.
pub(super) fn after_check(found: Found, answer: Answer) -> Next {
    let is_plan = found.mode == RunMode::Noop;

    match answer {
        Answer::Error { text, .. } if is_plan && found.follows_nested_deletion => {
            let reason = format!("an old value must be deleted first: {text}");
            Next::End(Ending::CannotPlan(reason).into())
        }
        Answer::Error { verdict, .. } => {
            Next::End(Conclusion::at_obstacle(verdict.into(), found.mode))
        }
        Answer::Result(CheckResult::CannotPlan(reason)) => {
            Next::End(Conclusion::at_obstacle(Ending::CannotPlan(reason), found.mode))
        }
        Answer::Result(CheckResult::Skipped(why)) if found.is_undeclared => {
            Next::End(Ending::LeftInPlace(why).into())
        }
        Answer::Result(CheckResult::Skipped(why)) => Next::End(Ending::Skipped(why).into()),
        Answer::Result(CheckResult::InSync(reading)) => Next::KeepInSync(reading),
        Answer::Result(CheckResult::NeedsApply(needed)) => Next::Change(needed),
    }
}

/// What a check has found under the name of a resource, compared with its record.
#[derive(Debug, Clone, Copy)]
pub(super) struct Sighting {
    /// What the module wants to do. `None` if the object is as declared.
    pub action: Option<Action>,
    /// True if the manifest lets runs manage an existing object that they did not create.
    pub adopts: bool,
    /// True if the manifest declares that the object must not exist.
    pub is_absent: bool,
    /// True if the manifest names another place than the record, and the recorded object still exists.
    pub is_moved: bool,
    /// True if both places have the same claims.
    pub is_same_claim: bool,
    /// `None` if the check has found no stable id.
    pub has_recorded_id: Option<bool>,
    /// True if the object is not the recorded one.
    pub is_other: bool,
    /// True if the manifest has changed an input that replaces the object.
    pub has_replacing_edit: bool,
    pub has_saved_plan: bool,
}

/// What the object of a check is to its resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Identity {
    /// The recorded object, or there is no record.
    Recorded,
    /// Another object, with which the turn goes on.
    Other,
    /// The recorded object must give way to one in the new place.
    Moved,
    /// The resource should delete the recorded object, and looks in another place.
    Missed,
    /// The recorded object should move, and somebody else's object is in the new place.
    PlaceTaken,
    /// Somebody else's object, which the resource would change.
    Untouchable,
}

pub(super) fn identify(sighting: Sighting) -> Identity {
    let Sighting { action, adopts, is_absent, is_moved, is_same_claim, .. } = sighting;

    if is_moved && is_absent && is_same_claim {
        return Identity::Missed;
    }
    if is_moved && !is_absent {
        let is_same_object = sighting.has_recorded_id.unwrap_or(is_same_claim);
        let is_free = action == Some(Action::Create) || is_same_object || adopts;
        return if is_free { Identity::Moved } else { Identity::PlaceTaken };
    }

    if !sighting.is_other {
        return Identity::Recorded;
    }

    // A saved plan has no entry for an object in sync, so nobody has seen that it is another one.
    let is_unseen = sighting.has_saved_plan && action.is_none();
    let would_change = action.is_some() || sighting.has_replacing_edit;
    if is_unseen || (would_change && !adopts) { Identity::Untouchable } else { Identity::Other }
}

/// What a turn has learnt beside the answers of the module.
#[derive(Debug, Default)]
pub(super) struct Doubts {
    /// In a plan: an earlier step of the run decides what the resource has to do.
    pub earlier_change: Option<&'static str>,
    pub missing_answer: Option<MissingAnswer>,
    /// Part of the change that the host could not do, such as ending a session.
    pub shortfall: Option<String>,
}

/// Returns the ending that is true in view of these doubts.
pub(super) fn with_doubts(mut ending: Ending, doubts: Doubts) -> Ending {
    if let Some(why) = doubts.earlier_change
        && ending.outcome().meets_requirement()
    {
        ending = Ending::Undecided(why.to_owned());
    }

    match (ending, doubts.missing_answer, doubts.shortfall) {
        (Ending::Planned | Ending::Undecided(_), Some(MissingAnswer::Undecided(cause)), _) => {
            Ending::Undecided(cause)
        }
        (Ending::Changed | Ending::Unchanged, _, Some(reason)) => Ending::Stuck(reason),
        (ending, ..) => ending,
    }
}

/// Returns the ending of a resource whose old object is deleted already.
pub(super) fn after_replacement(mut ending: Ending) -> Ending {
    match &mut ending {
        Ending::Failed(failure) | Ending::Refused(failure) => {
            failure.message += "; the old object is deleted, and the next run creates the new one";
            if failure.effect == EffectClass::BeforeChange {
                failure.effect = EffectClass::PartialChange;
            }
            ending
        }
        Ending::Unchanged => Ending::Changed,
        _ => ending,
    }
}

/// What the run knows about the deletion of an object that is no longer declared.
#[derive(Debug, Clone, Copy)]
pub(super) struct Deletion {
    pub mode: RunMode,
    /// True if the object is an account that exists.
    pub is_account: bool,
    pub has_saved_plan: bool,
}

/// Returns the reason why a deletion with this ending counts as stuck, and not as failed.
pub(super) fn stuck_reason(deletion: Deletion, ending: &Ending) -> Option<&str> {
    match ending {
        // The run locks the account instead, so its access ends.
        Ending::Failed(failure) if deletion.is_account => Some(&failure.message),
        // A saved plan has promised the deletion.
        Ending::Failed(failure) | Ending::Refused(failure) => {
            let has_changed_nothing = failure.effect == EffectClass::BeforeChange;
            (has_changed_nothing && !deletion.has_saved_plan).then_some(&failure.message)
        }
        Ending::CannotPlan(reason) if deletion.mode == RunMode::Apply && !deletion.is_account => {
            Some(reason)
        }
        _ => None,
    }
}

/// What the run knows about where an object has come from.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Provenance {
    /// True if the manifest lets runs manage an existing object that they did not create.
    pub adopts: bool,
    pub has_run_command: bool,
    /// True if another object has taken the place of the recorded one.
    pub is_other_object: bool,
    /// True if a run has created the recorded object, and the resource still names it. `None` without a record.
    pub was_created: Option<bool>,
    /// True if a killed run may have created the object, and a deletion would compare all of it.
    pub follows_killed_creation: bool,
}

/// Returns true if runs count as the creator of the object, so that they may replace and delete it.
pub(super) fn counts_as_created(action: Action, provenance: Provenance) -> bool {
    match action {
        Action::Create => true,
        Action::Delete => false,
        _ if provenance.adopts || provenance.has_run_command => true,
        _ if provenance.is_other_object => false,
        _ => provenance.was_created.unwrap_or(provenance.follows_killed_creation),
    }
}

/// Maximum number of times that one resource can request the same shared action.
const MAX_REQUESTS_PER_ACTION: usize = 3;

/// Returns the verdict on a shared action that the resource must not request.
pub(super) fn refusal_of_action(
    module: &str,
    action: &str,
    declared: &[String],
    requested: &[String],
) -> Option<FailureVerdict> {
    // Repeats are allowed, because another resource may make the action necessary again. For
    // example, a new repository requires another update of the package index.
    let times = requested.iter().filter(|earlier| *earlier == action).count();

    let why = if !declared.iter().any(|declared| declared == action) {
        "which its `validate` does not list as a prerequisite"
    } else if times >= MAX_REQUESTS_PER_ACTION {
        "which has already run for this resource"
    } else {
        return None;
    };
    Some(verdict::unpermitted_action(module, action, why))
}

#[cfg(test)]
mod tests {
    use runtime_model::report::Outcome;

    use super::*;

    const PLAN: RunMode = RunMode::Noop;
    const APPLY: RunMode = RunMode::Apply;

    fn verdict(is_refusal: bool, effect: EffectClass) -> FailureVerdict {
        let mut failure = verdict::unpermitted_action("file", "a", "b").failure;
        failure.effect = effect;
        FailureVerdict { is_refusal, failure }
    }

    fn failed(effect: EffectClass) -> Ending {
        verdict(false, effect).into()
    }

    fn refused() -> Ending {
        verdict(true, EffectClass::BeforeChange).into()
    }

    fn answer(name: &str) -> Answer {
        let error = |is_refusal| Answer::Error {
            verdict: verdict(is_refusal, EffectClass::BeforeChange),
            text: String::new(),
        };
        match name {
            "error" => error(false),
            "denial" => error(true),
            "unknown" => Answer::Result(CheckResult::CannotPlan(String::new())),
            "skipped" => Answer::Result(CheckResult::Skipped(String::new())),
            _ => Answer::Result(CheckResult::InSync(InSyncReading::default())),
        }
    }

    #[test]
    fn check_decides_what_follows() {
        for (mode, facts, name, expected) in [
            (APPLY, "", "in sync", "keep"),
            (APPLY, "", "error", "failed, or again"),
            (PLAN, "", "error", "failed"),
            (APPLY, "", "denial", "refused"),
            (APPLY, "", "unknown", "unknown, or again"),
            (PLAN, "", "unknown", "unknown"),
            (PLAN, "nested", "error", "unknown"),
            (APPLY, "nested", "error", "failed, or again"),
            (APPLY, "", "skipped", "skipped"),
            (APPLY, "undeclared", "skipped", "left in place"),
        ] {
            let found = Found {
                mode,
                is_undeclared: facts.contains("undeclared"),
                follows_nested_deletion: facts.contains("nested"),
            };

            let next = match after_check(found, answer(name)) {
                Next::KeepInSync(_) => "keep".to_owned(),
                Next::Change(_) => "change".to_owned(),
                Next::End(Conclusion { ending: Ending::LeftInPlace(_), .. }) => {
                    "left in place".to_owned()
                }
                Next::End(Conclusion { ending, has_obstacle }) => {
                    let again = if has_obstacle { ", or again" } else { "" };
                    format!("{}{again}", ending.outcome().as_str())
                }
            };
            assert_eq!(next, expected, "{mode:?} {facts} {name}");
        }
    }

    #[test]
    fn object_of_somebody_else_changes_only_if_adopted() {
        let create = Some(Action::Create);
        let update = Some(Action::Update);
        for (facts, action, expected) in [
            ("", update, Identity::Recorded),
            ("other", None, Identity::Other),
            ("other", update, Identity::Untouchable),
            ("other adopts", update, Identity::Other),
            ("other edit", None, Identity::Untouchable),
            ("other edit adopts", None, Identity::Other),
            ("other adopts saved", None, Identity::Untouchable),
            ("other adopts saved", update, Identity::Other),
            ("moved", create, Identity::Moved),
            ("moved", None, Identity::PlaceTaken),
            ("moved adopts", update, Identity::Moved),
            ("moved claim", update, Identity::Moved),
            ("moved claim new-id", update, Identity::PlaceTaken),
            ("moved same-id", update, Identity::Moved),
            ("moved absent claim", None, Identity::Missed),
            ("moved absent", None, Identity::Recorded),
        ] {
            let has = |fact| facts.split(' ').any(|word| word == fact);
            let sighting = Sighting {
                action,
                adopts: has("adopts"),
                is_absent: has("absent"),
                is_moved: has("moved"),
                is_same_claim: has("claim"),
                has_recorded_id: (has("same-id") || has("new-id")).then(|| has("same-id")),
                is_other: has("other"),
                has_replacing_edit: has("edit"),
                has_saved_plan: has("saved"),
            };
            assert_eq!(identify(sighting), expected, "{facts} {action:?}");
        }
    }

    #[test]
    fn doubts_change_no_failure() {
        let undecided = |why: &str| Ending::Undecided(why.to_owned());
        for (ending, facts, expected) in [
            (Ending::Unchanged, "", Ending::Unchanged),
            (Ending::Unchanged, "earlier", undecided("earlier")),
            (Ending::Planned, "earlier", undecided("earlier")),
            (Ending::Unchanged, "missing", Ending::Unchanged),
            (Ending::Planned, "missing", undecided("missing")),
            (Ending::Unchanged, "earlier missing", undecided("missing")),
            (Ending::Changed, "shortfall", Ending::Stuck("shortfall".to_owned())),
            (refused(), "earlier missing shortfall", refused()),
        ] {
            let fact = |name: &'static str| facts.contains(name).then_some(name);
            let doubts = Doubts {
                earlier_change: fact("earlier"),
                missing_answer: fact("missing").map(|why| MissingAnswer::Undecided(why.into())),
                shortfall: fact("shortfall").map(str::to_owned),
            };
            assert_eq!(with_doubts(ending, doubts), expected, "{facts}");
        }
    }

    #[test]
    fn replacement_has_always_changed_something() {
        assert_eq!(after_replacement(Ending::Unchanged).outcome(), Outcome::Changed);

        let ending = after_replacement(failed(EffectClass::BeforeChange));
        assert_eq!(ending.failure().unwrap().effect, EffectClass::PartialChange);
    }

    #[test]
    fn deletion_is_stuck_if_it_has_done_no_harm() {
        let unknown = || Ending::CannotPlan(String::new());
        for (mode, facts, ending, is_stuck) in [
            (APPLY, "", failed(EffectClass::BeforeChange), true),
            (APPLY, "", refused(), true),
            (APPLY, "", failed(EffectClass::PartialChange), false),
            (APPLY, "account", failed(EffectClass::PartialChange), true),
            (APPLY, "saved", failed(EffectClass::BeforeChange), false),
            (APPLY, "saved account", failed(EffectClass::BeforeChange), true),
            (APPLY, "saved account", refused(), false),
            (APPLY, "", unknown(), true),
            (PLAN, "", unknown(), false),
            (APPLY, "account", unknown(), false),
            (APPLY, "", Ending::Changed, false),
        ] {
            let deletion = Deletion {
                mode,
                is_account: facts.contains("account"),
                has_saved_plan: facts.contains("saved"),
            };
            assert_eq!(stuck_reason(deletion, &ending).is_some(), is_stuck, "{facts} {ending:?}");
        }
    }

    #[test]
    fn only_own_or_adopted_object_counts_as_created() {
        for (action, facts, was_created, expected) in [
            (Action::Create, "other", Some(false), true),
            (Action::Delete, "adopts", Some(true), false),
            (Action::Update, "", None, false),
            (Action::Update, "", Some(true), true),
            (Action::Unchanged, "other", Some(true), false),
            (Action::Unchanged, "other adopts", Some(false), true),
            (Action::Update, "command", Some(false), true),
            (Action::Unchanged, "killed", None, true),
            (Action::Unchanged, "killed", Some(false), false),
        ] {
            let provenance = Provenance {
                adopts: facts.contains("adopts"),
                has_run_command: facts.contains("command"),
                is_other_object: facts.contains("other"),
                was_created,
                follows_killed_creation: facts.contains("killed"),
            };
            assert_eq!(counts_as_created(action, provenance), expected, "{action:?} {facts}");
        }
    }

    #[test]
    fn shared_action_must_be_declared_and_must_end() {
        let declared = ["index".to_owned()];
        for (action, times, is_allowed) in
            [("index", 2, true), ("index", 3, false), ("x", 0, false)]
        {
            let requested = vec![action.to_owned(); times];
            let refusal = refusal_of_action("package", action, &declared, &requested);
            assert_eq!(refusal.is_none(), is_allowed, "{action} {times}");
        }
    }
}
