//! The half of a resource type that runs on the node.

use serde_json::Value;

use crate::node::{NodeResult, not_supported};
use crate::{
    Action, Capability, Change, Conflict, Context, Definition, InterruptedOperation, Outcome,
    PlannedObject, Prior, ResourceId, Safety, Validation,
};

/// A resource type that plans its own work, applies it and verifies the result.
///
/// Implement [`StateType`](crate::StateType) instead if comparing a state that can be read at any
/// time is enough to verify success. Every `StateType` also implements this trait. Implement this
/// trait directly for commands, refresh, prerequisites, incomplete previews, and work that
/// verification must not repeat. The host applies each work at most once.
pub trait ResourceType: Definition {
    /// The work that [`check`](Self::check) found necessary. It exists only in this component and
    /// is never recorded.
    type Work: 'static;

    /// Data that [`apply`](Self::apply) passes to [`verify`](Self::verify). It exists only in this
    /// component and is never recorded.
    type Applied: 'static;

    /// Returns the capabilities that this node offers to the type, with the names that `validate`
    /// uses. Empty by default, so that only policy decides.
    fn available() -> Vec<String> {
        Vec::new()
    }

    /// Returns claims and paths that only the node can determine. Unsupported by default, which
    /// means that there are never any.
    fn inspect(_desired: &Self::Desired, _context: &Context) -> NodeResult<Safety> {
        Err(not_supported(format!("`{}` has no claims that depend on the node", Self::TYPE)))
    }

    /// Returns conflicts between the resources of this type. Unsupported by default, which means
    /// that there are never any.
    fn conflicts(
        _group: &[(ResourceId, Self::Desired)],
        _context: &Context,
    ) -> NodeResult<Vec<Conflict>> {
        Err(not_supported(format!(
            "resources of the type `{}` conflict only through their claims",
            Self::TYPE
        )))
    }

    /// Returns the necessary work. Must not change anything.
    fn check(desired: &Self::Desired, context: &Context) -> NodeResult<CheckResult<Self::Work>>;

    /// Does the work.
    fn apply(
        desired: &Self::Desired,
        work: &Self::Work,
        context: &Context,
    ) -> NodeResult<(Outcome, Self::Applied)>;

    /// Checks that the work was successful. Must only read, and not repeat the work.
    fn verify(
        desired: &Self::Desired,
        work: &Self::Work,
        applied: &Self::Applied,
        context: &Context,
    ) -> NodeResult<Verification>;

    /// Runs a shared action that [`check`](Self::check) requested. Unsupported by default.
    fn perform(_action: &str, _desired: &Self::Desired, _context: &Context) -> NodeResult<Outcome> {
        Err(not_supported(format!("`{}` has no shared actions", Self::TYPE)))
    }

    /// Handles a change of a subscribed resource. Called only if [`Reading::refreshable`] is true.
    /// Unsupported by default. `validate` must return whether the type supports it.
    fn refresh(_desired: &Self::Desired, _context: &Context) -> NodeResult<Outcome> {
        Err(not_supported(format!("`{}` does not support refresh", Self::TYPE)))
    }

    /// Cleans up after an interrupted operation, so that the resource can safely be checked and
    /// applied again. Unsupported by default: an operator must then inspect the node.
    fn recover(
        _desired: &Self::Desired,
        _operation: &InterruptedOperation,
        _context: &Context,
    ) -> NodeResult<()> {
        Err(not_supported(format!("`{}` cannot recover from an interrupted operation", Self::TYPE)))
    }

    /// Returns the outputs of the object that an earlier run recorded, or `None` if it no longer
    /// exists. Required for types with a [stable id](crate::Rules::stable_id).
    fn read(_prior: &Prior, _context: &Context) -> NodeResult<Option<Value>> {
        Err(not_supported(format!("`{}` cannot read recorded objects", Self::TYPE)))
    }
}

/// Result of [`ResourceType::check`].
#[derive(Debug, Clone, PartialEq)]
pub enum CheckResult<W> {
    /// No work is necessary.
    InSync(Reading),
    /// The resource does not apply to this node, for this reason.
    Skipped(String),
    /// The necessary work cannot be determined, for this reason.
    CannotPlan(String),
    /// Work is necessary.
    NeedsApply(Needed<W>),
}

impl<W> CheckResult<W> {
    /// Converts the work, if the result has any.
    pub(crate) fn map_work<V>(self, convert: impl FnOnce(W) -> V) -> CheckResult<V> {
        match self {
            Self::InSync(reading) => CheckResult::InSync(reading),
            Self::Skipped(reason) => CheckResult::Skipped(reason),
            Self::CannotPlan(reason) => CheckResult::CannotPlan(reason),
            Self::NeedsApply(needed) => CheckResult::NeedsApply(Needed {
                action: needed.action,
                changes: needed.changes,
                work: convert(needed.work),
                incomplete_preview: needed.incomplete_preview,
                prerequisite: needed.prerequisite,
                handles_refresh: needed.handles_refresh,
                planned: needed.planned,
                validation: needed.validation,
                stable_id: needed.stable_id,
                observed: needed.observed,
                requests: needed.requests,
                irreversible: needed.irreversible,
                needs_reboot: needed.needs_reboot,
            }),
        }
    }
}

/// State of an object that needs no work.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Reading {
    /// The observed state. The host records it and uses it to detect drift. Without it, a later
    /// difference counts as a change and never as drift.
    pub observed: Option<Value>,
    /// Outputs of the type. `None` keeps the outputs that the last run recorded.
    pub outputs: Option<Value>,
    /// True if a refresh has work to do.
    pub refreshable: bool,
    /// A program that must succeed before a [rule](crate::Rules) replaces the object.
    pub validation: Option<Validation>,
}

/// The necessary work and its preview.
#[derive(Debug, Clone, PartialEq)]
pub struct Needed<W> {
    /// Effect of the work on the object.
    pub action: Action,
    /// The attributes that differ, in any order. May be empty if only maintenance work is needed.
    pub changes: Vec<Change>,
    /// Input for [`ResourceType::apply`].
    pub work: W,
    /// Reason why the list of changes may be incomplete.
    pub incomplete_preview: Option<String>,
    /// Key of a shared action to run first. `validate` must have declared it.
    pub prerequisite: Option<String>,
    /// True if applying the work also does the work of a refresh.
    pub handles_refresh: bool,
    /// State of the objects at their paths after the change, for the validations of the run.
    pub planned: Vec<PlannedObject>,
    /// A program that must accept the future state of the node before the work is applied.
    pub validation: Option<Validation>,
    /// [Stable id](crate::Rules::stable_id) of the object that exists now.
    pub stable_id: Option<String>,
    /// The observed state. With it, a [rule](crate::Rules) replaces no object whose attribute already
    /// has the desired value.
    pub observed: Option<Value>,
    /// Requests of [`Definition::capabilities`] that the work will use. The host refuses the change if
    /// policy grants nothing of one, so that the work does not stop halfway.
    pub requests: Vec<Capability>,
    /// Reason why an undo could not take the change back, if the host cannot know it.
    pub irreversible: Option<String>,
    /// True if the node needs a reboot after the change.
    pub needs_reboot: bool,
}

impl<W> Needed<W> {
    /// Creates work with a complete preview and without a prerequisite.
    pub fn new(action: Action, changes: Vec<Change>, work: W) -> Self {
        Self {
            action,
            changes,
            work,
            incomplete_preview: None,
            prerequisite: None,
            handles_refresh: false,
            planned: Vec::new(),
            validation: None,
            stable_id: None,
            observed: None,
            requests: Vec::new(),
            irreversible: None,
            needs_reboot: false,
        }
    }
}

/// Result of [`ResourceType::verify`].
#[derive(Debug, Clone, PartialEq)]
pub enum Verification {
    /// The work was successful. Contains the observed state, which the host records.
    Converged(Option<Value>),
    /// These attributes still differ, in any order.
    NotConverged(Vec<Change>),
}
