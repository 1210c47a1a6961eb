//! Report of a run. A plan is the report of a run that changes nothing.
//!
//! Exactly one version of the JSON form is supported. See docs/formats/report.md.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use super::digest::{BundleDigest, ComponentDigest};
use super::health::HealthReport;
use super::ids::{OwnerName, ProviderName, ResourceId, RunId};
use super::rehearsal::Finding;
use super::review::{CommandPurpose, Impact, ReportedCommand, ReportedObject, RoleArguments};
use super::selection::Selection;

/// The only report version that this program writes and reads.
pub const REPORT_VERSION: u32 = 2;

/// Mode of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RunMode {
    /// The run changes the node.
    Apply,
    /// The run only reports the changes that it would make.
    Noop,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[must_use = "the report contains the outcome of the run"]
pub struct Report {
    /// Always [`REPORT_VERSION`].
    pub report_version: u32,
    /// Identifier of the run. `None` for noop, which is not recorded.
    pub run: Option<RunId>,
    pub mode: RunMode,
    /// True for an undo or its plan. It has no serial, bundle and modules.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_undo: bool,
    /// True if the node rolls the run back unless it is confirmed. The last note says how.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub awaits_confirmation: bool,
    /// True for a plan with a change that can lock the operator out.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_end_login: bool,
    /// True if the node needs a reboot, or would need one after this plan.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needs_reboot: bool,
    /// Set if the run was an apply on a copy of the node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rehearsal: Option<Vec<Finding>>,
    /// Part of the catalog to which the run was limited.
    #[serde(default, skip_serializing_if = "Selection::is_everything")]
    pub selection: Selection,
    /// Name of the manifest.
    pub owner: OwnerName,
    /// Serial of the manifest.
    pub serial: u64,
    pub bundle: BundleDigest,
    /// Component of each resource type.
    pub modules: BTreeMap<String, ComponentDigest>,
    /// Start time, RFC 3339 in UTC.
    pub started: String,
    /// End time, RFC 3339 in UTC.
    pub ended: String,
    /// Number of files whose content the run has read.
    #[serde(default)]
    pub files_read: usize,
    /// Notes that do not concern a single resource.
    pub notes: Vec<Note>,
    /// All resources in catalog order, then removed resources with an unsettled interrupted
    /// change.
    pub resources: Vec<ResourceReport>,
}

impl Report {
    /// Returns the note of a plan whose release an undo has rolled back.
    pub fn hold(&self) -> Option<&Note> {
        self.notes.iter().find(|note| note.kind == Some(NoteKind::HeldBack))
    }

    /// Puts the resources in the order of the catalog. Records come in the order in which they have ended.
    pub fn sort_like(&mut self, catalog: &super::catalog::Catalog) {
        let positions: BTreeMap<_, _> =
            catalog.resources.iter().map(|resource| &resource.id).zip(0..).collect();
        self.resources.sort_by_cached_key(|resource| {
            (positions.get(&resource.id).copied().unwrap_or(usize::MAX), resource.id.clone())
        });
    }

    /// Lets the run await its confirmation for this many seconds, with a note that says so.
    pub fn await_confirmation(&mut self, seconds: u64) {
        self.awaits_confirmation = true;
        self.notes.push(Note {
            kind: Some(NoteKind::Confirmation),
            severity: Severity::Info,
            message: format!(
                "the node rolls this run back unless it is confirmed within {seconds} s"
            ),
            hint: self
                .run
                .as_ref()
                .map(|id| format!("log in again, and run `runtime confirm {id}`")),
        });
    }

    pub fn has_note(&self, kind: &NoteKind) -> bool {
        self.notes.iter().any(|note| note.kind.as_ref() == Some(kind))
    }

    /// Returns true if the run has failed, and its rollback has left nothing. What a rollback leaves can lock the operator out.
    pub fn is_fully_undone(&self) -> bool {
        self.notes
            .iter()
            .any(|note| note.kind == Some(NoteKind::Undone) && note.severity == Severity::Info)
    }

    /// Takes [`Self::await_confirmation`] back.
    pub fn mark_confirmed(&mut self) {
        self.awaits_confirmation = false;
        self.notes.retain(|note| note.kind != Some(NoteKind::Confirmation));
    }

    /// Returns the number of findings because of which a rehearsal fails.
    pub fn problem_count(&self) -> usize {
        self.rehearsal.iter().flatten().filter(|finding| finding.kind.is_problem()).count()
    }

    /// Returns true for a rehearsal that has found nothing wrong in what it could try.
    pub fn is_good_rehearsal(&self) -> bool {
        let is_good = |resource: &ResourceReport| {
            resource.outcome.meets_requirement() || resource.outcome == Outcome::NotRehearsed
        };
        self.rehearsal.is_some() && self.problem_count() == 0 && self.resources.iter().all(is_good)
    }

    /// Counts the resources by outcome.
    pub fn summary(&self) -> Summary {
        let mut summary = Summary { total: self.resources.len(), ..Summary::default() };
        for resource in &self.resources {
            *summary.counter(resource.outcome.class()) += 1;
            summary.unresolved += usize::from(resource.outcome == Outcome::Unresolved);
            summary.left_out += usize::from(resource.outcome == Outcome::LeftOut);
            summary.undecided += usize::from(resource.is_left_to_apply());
            summary.drifted += usize::from(resource.drift);
        }
        summary
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Note {
    /// Set for the notes that a program acts on, so that none reads the message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kind: Option<NoteKind>,
    pub severity: Severity,
    pub message: String,
    /// Suggested fix.
    pub hint: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "name", rename_all = "kebab-case")]
pub enum NoteKind {
    /// The run awaits its confirmation.
    Confirmation,
    /// The node needs a reboot.
    Reboot,
    /// `--undo-on-failure` has rolled this apply back.
    Undone,
    /// This apply has failed, and is kept in spite of `--undo-on-failure`.
    NotUndone,
    /// An undo has rolled this release back, so an apply would be refused.
    HeldBack,
    /// An apply would be refused, for example because it gives revoked access back.
    Refused,
    /// This undo rolls back the run that began at this time.
    Undoes { run: RunId, began: String },
    /// An object is no longer declared, and is left in place.
    Undeclared,
    /// The node generates this secret in this run.
    GeneratedSecret { secret: crate::ids::SecretName },
    /// The bundle does not use this rule of the policy.
    UnusedRule { rule: String },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    /// Information that needs no action.
    Info,
    /// Probable mistake.
    Warning,
}

/// Result of one resource.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ResourceReport {
    pub id: ResourceId,
    /// File and line of the declaration, such as `site.hcl:12`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// Selected provider, for types with providers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub provider: Option<ProviderName>,
    #[serde(flatten, with = "outcome_members")]
    pub outcome: Outcome,
    /// Action on the object, done or planned.
    pub action: Action,
    /// All that the resource may change. Empty if it is unchanged or skipped.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub objects: Vec<ReportedObject>,
    /// Attributes that differed at the check.
    pub changes: Vec<Change>,
    /// The declared attributes, if a plan could not compare them with the object.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub declared: BTreeMap<String, Json>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub commands: Vec<ReportedCommand>,
    /// Only a plan has impacts.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub impacts: BTreeSet<Impact>,
    /// True if the resource has objects, and its type or provider is not built in.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_foreign: bool,
    /// Set for a resource of a built-in role. For a planned change and a skip, it has the arguments that the resource uses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role_arguments: Option<RoleArguments>,
    /// True if the object differs although its desired state is the same as after the last
    /// converged run.
    pub drift: bool,
    /// True if its `control`, or the lack of its name in `--only`, keeps the resource out of the run.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unselected: bool,
    /// True for an object that is no longer declared, and that the run has kept at the turn of its deletion.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_left_in_place: bool,
    /// Reason why the resource was not changed. Errors are in `failure`.
    pub reason: Option<String>,
    /// Reason why `changes` may be incomplete.
    pub incomplete_preview: Option<String>,
    /// True if only the apply can find out whether the resource needs a change. `incomplete_preview` says why.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_undecided: bool,
    /// Reason why an undo could not roll this change back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub irreversible: Option<String>,
    /// Attributes that wait for another resource, and may then replace the object.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub may_replace: BTreeSet<String>,
    /// Attributes that wait for another resource, if the plan has compared all others.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub pending: BTreeSet<String>,
    /// Shared actions that ran before it, or would run.
    pub prerequisites: Vec<String>,
    /// Refresh that was due, with its result.
    pub refresh: Option<Refresh>,
    /// Result of the health check. `None` without a check, or if the run did not get that far.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub health: Option<HealthReport>,
    /// Error, if the resource failed.
    pub failure: Option<Failure>,
    /// Log messages of the module, at most 64 KiB.
    pub log: Vec<LogEntry>,
    /// Duration of the attempt, in microseconds.
    pub duration_us: u64,
    /// Limits and memory use of the attempt. `None` without an attempt.
    pub limits: Option<ReportedLimits>,
}

impl ResourceReport {
    /// Returns true if an apply would try a change. That includes a deletion at which the last one
    /// has failed.
    pub fn is_planned(&self) -> bool {
        self.outcome == Outcome::WouldChange || self.is_failed_deletion()
    }

    /// Returns true if a plan cannot tell whether the resource changes, or how.
    pub fn is_left_to_apply(&self) -> bool {
        let has_no_action = match self.action {
            Action::Skip => true,
            Action::Unchanged => self.refresh.is_none(),
            _ => false,
        };
        self.outcome == Outcome::WouldChange && (self.is_undecided || has_no_action)
    }

    pub fn commands_for(&self, purpose: CommandPurpose) -> impl Iterator<Item = &ReportedCommand> {
        self.commands.iter().filter(move |command| command.purpose == purpose)
    }

    pub fn is_failed_deletion(&self) -> bool {
        (self.outcome, self.action) == (Outcome::Stuck, Action::Delete)
    }

    /// Returns the texts of the warnings in its log.
    pub fn warnings(&self) -> impl Iterator<Item = &str> {
        self.log.iter().filter_map(|entry| match entry {
            LogEntry::Warning(text) => Some(text.as_str()),
            LogEntry::Info(_) => None,
        })
    }

    /// Calls `edit` with every text that came from the node or from a module.
    pub fn edit_texts(&mut self, edit: &mut dyn FnMut(&mut String)) {
        self.objects.iter_mut().for_each(|object| edit(&mut object.name));
        self.commands.iter_mut().for_each(|command| command.edit_texts(edit));
        let arguments = self.role_arguments.iter_mut().flat_map(BTreeMap::values_mut);
        arguments.chain(self.declared.values_mut()).for_each(|value| edit_json(value, edit));
        for mut impact in std::mem::take(&mut self.impacts) {
            edit(&mut impact.subject);
            self.impacts.insert(impact);
        }

        let Self { changes, reason, incomplete_preview, health, failure, log, .. } = self;
        for Change { before, after, reason, diff, .. } in changes {
            before.iter_mut().chain(after).for_each(|value| edit_json(value, edit));
            std::iter::once(reason).chain(diff).for_each(&mut *edit);
        }
        reason.iter_mut().chain(incomplete_preview).for_each(&mut *edit);
        for LogEntry::Info(text) | LogEntry::Warning(text) in log {
            edit(text);
        }
        health.iter_mut().filter_map(|health| health.message.as_mut()).for_each(&mut *edit);
        if let Some(Failure { message, hint, .. }) = failure {
            std::iter::once(message).chain(hint).for_each(edit);
        }
    }

    /// Returns the report of a resource that the run has not reached.
    pub fn untouched(id: ResourceId) -> Self {
        Self {
            id,
            source: None,
            provider: None,
            outcome: Outcome::NotReached,
            action: Action::Unchanged,
            objects: Vec::new(),
            changes: Vec::new(),
            declared: BTreeMap::new(),
            commands: Vec::new(),
            impacts: BTreeSet::new(),
            is_foreign: false,
            role_arguments: None,
            drift: false,
            is_unselected: false,
            is_left_in_place: false,
            reason: None,
            incomplete_preview: None,
            is_undecided: false,
            irreversible: None,
            may_replace: BTreeSet::new(),
            pending: BTreeSet::new(),
            prerequisites: Vec::new(),
            refresh: None,
            health: None,
            failure: None,
            log: Vec::new(),
            duration_us: 0,
            limits: None,
        }
    }
}

/// Message in the log of a resource. In JSON it is one string, which has a prefix for a warning.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub enum LogEntry {
    Info(String),
    Warning(String),
}

const WARNING_PREFIX: &str = "warning: ";

impl fmt::Display for LogEntry {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Info(text) => formatter.write_str(text),
            Self::Warning(text) => write!(formatter, "{WARNING_PREFIX}{text}"),
        }
    }
}

impl From<String> for LogEntry {
    fn from(line: String) -> Self {
        match line.strip_prefix(WARNING_PREFIX) {
            Some(text) => Self::Warning(text.to_owned()),
            None => Self::Info(line),
        }
    }
}

impl From<LogEntry> for String {
    fn from(entry: LogEntry) -> Self {
        entry.to_string()
    }
}

fn edit_json(json: &mut Json, edit: &mut dyn FnMut(&mut String)) {
    match json {
        Json::String(text) => edit(text),
        Json::Array(items) => items.iter_mut().for_each(|item| edit_json(item, edit)),
        Json::Object(members) => members.values_mut().for_each(|member| edit_json(member, edit)),
        Json::Null | Json::Bool(_) | Json::Number(_) => {}
    }
}

/// Limits of one attempt, with its memory use.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReportedLimits {
    /// Deadline, in milliseconds.
    pub deadline_ms: u64,
    /// Maximum memory of a module instance, in bytes.
    pub memory_bytes: u64,
    /// Highest memory use of a module instance, in bytes.
    pub memory_used_bytes: u64,
}

/// Refresh that was due for a resource.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Refresh {
    /// Changed resources that caused it, sorted.
    pub because_of: Vec<ResourceId>,
    pub ending: RefreshEnding,
}

/// Result of a refresh.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RefreshEnding {
    /// Not done, because the run changes nothing.
    Would,
    /// Done.
    Refreshed,
    /// Not needed, because applying the resource has the same effect.
    Handled,
    /// Dropped, because there is nothing to refresh.
    Suppressed,
    /// Still due: the run did not get that far.
    Owed,
}

/// One of the eight results that people see. JSON calls it `outcome`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum OutcomeClass {
    Unchanged,
    Changed,
    WouldChange,
    Skipped,
    Failed,
    Blocked,
    Unknown,
    Stuck,
}

impl OutcomeClass {
    pub fn as_str(self) -> &'static str {
        outcome_members::usual(self).as_str()
    }
}

/// Writes an [`Outcome`] as its class, and adds `cause` if the class has several outcomes and this is not the usual one.
mod outcome_members {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use super::{Outcome, OutcomeClass};

    #[derive(Serialize, Deserialize)]
    struct Members {
        outcome: OutcomeClass,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        cause: Option<Outcome>,
    }

    pub(super) fn usual(class: OutcomeClass) -> Outcome {
        match class {
            OutcomeClass::Unchanged => Outcome::Unchanged,
            OutcomeClass::Changed => Outcome::Changed,
            OutcomeClass::WouldChange => Outcome::WouldChange,
            OutcomeClass::Skipped => Outcome::Skipped,
            OutcomeClass::Failed => Outcome::Failed,
            OutcomeClass::Blocked => Outcome::Unmet,
            OutcomeClass::Unknown => Outcome::CannotPlan,
            OutcomeClass::Stuck => Outcome::Stuck,
        }
    }

    #[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
    pub(super) fn serialize<S: Serializer>(outcome: &Outcome, to: S) -> Result<S::Ok, S::Error> {
        let class = outcome.class();
        Members { outcome: class, cause: (*outcome != usual(class)).then_some(*outcome) }
            .serialize(to)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Outcome, D::Error> {
        Members::deserialize(from).map(|members| members.cause.unwrap_or(usual(members.outcome)))
    }
}

/// Exact result of a resource, for the decisions of a run. People see its [`OutcomeClass`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    /// The object already had the desired state.
    Unchanged,
    /// The object was changed and verified.
    Changed,
    /// The object differs, but the run changes nothing.
    WouldChange,
    /// The attempt failed.
    Failed,
    /// Policy denies the resource or one of its host calls, or the resolved resource contradicts
    /// its catalog.
    Refused,
    /// Its `control` condition excludes it.
    Skipped,
    /// A resource that it requires did not succeed.
    Unmet,
    /// No provider supports this node.
    NoProvider,
    /// The module could not predict the change.
    CannotPlan,
    /// An intent of an earlier run is not settled.
    Unresolved,
    /// The run ended before it.
    NotReached,
    /// An object should have gone or returned to its earlier state, and stays as it is.
    Stuck,
    /// `--only` or `--skip` excludes it.
    LeftOut,
    /// A copy of the node cannot do what it needs.
    NotRehearsed,
}

impl Outcome {
    pub fn class(self) -> OutcomeClass {
        match self {
            Self::Unchanged => OutcomeClass::Unchanged,
            Self::Changed => OutcomeClass::Changed,
            Self::WouldChange => OutcomeClass::WouldChange,
            Self::Skipped | Self::LeftOut => OutcomeClass::Skipped,
            Self::Failed | Self::Refused | Self::Unresolved => OutcomeClass::Failed,
            Self::Unmet | Self::NoProvider | Self::NotReached => OutcomeClass::Blocked,
            Self::CannotPlan | Self::NotRehearsed => OutcomeClass::Unknown,
            Self::Stuck => OutcomeClass::Stuck,
        }
    }

    /// Returns true if dependent resources may run.
    pub fn meets_requirement(self) -> bool {
        matches!(
            self,
            Self::Unchanged
                | Self::Changed
                | Self::WouldChange
                | Self::Skipped
                | Self::Stuck
                | Self::LeftOut
        )
    }

    /// Returns the name in logs.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Unchanged => "unchanged",
            Self::Changed => "changed",
            Self::WouldChange => "would-change",
            Self::Failed => "failed",
            Self::Refused => "refused",
            Self::Skipped => "skipped",
            Self::Unmet => "blocked",
            Self::NoProvider => "no-provider",
            Self::CannotPlan => "unknown",
            Self::Unresolved => "unresolved",
            Self::NotReached => "not-reached",
            Self::Stuck => "stuck",
            Self::LeftOut => "left-out",
            Self::NotRehearsed => "not-rehearsed",
        }
    }
}

/// Change to an object.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// No change.
    Unchanged,
    /// Creates the object.
    Create,
    /// Changes the object.
    Update,
    /// Replaces the object with a new one.
    Replace,
    /// Deletes the object.
    Delete,
    /// Skips the object.
    Skip,
}

/// Attribute that differs.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Change {
    pub attribute: String,
    /// Observed value.
    pub before: Option<Json>,
    /// Desired value.
    pub after: Option<Json>,
    /// Reason why the values count as different.
    pub reason: String,
    /// Text diff of the content, or the reason why there is none.
    pub diff: Option<String>,
    /// The file whose content changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
}

/// Error of a resource.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Failure {
    /// Module that failed.
    pub module: String,
    /// Phase of the attempt in which it failed.
    pub phase: ReportedPhase,
    pub effect: EffectClass,
    /// Attribute that caused the error, if any.
    pub attribute: Option<String>,
    pub message: String,
    /// Suggested fix.
    pub hint: Option<String>,
    /// Exceeded limit, such as `deadline 30s` or `memory 64MiB`.
    pub limit: Option<String>,
    /// True if the module has tried to change the node during a check.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_change_in_check: bool,
}

/// Phase of an attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReportedPhase {
    /// Evaluates `control` and deferred values, and compiles the resource from them.
    Resolve,
    /// Determines dynamic claims and conflicts.
    Inspect,
    /// Compares the observed with the desired state.
    Check,
    /// Runs a shared action.
    Perform,
    /// Changes the object.
    Apply,
    /// Refreshes the object after a resource that it subscribes to changed.
    Refresh,
    /// Compares again after the change.
    Verify,
    /// Makes an interrupted operation safe.
    Recover,
}

impl ReportedPhase {
    /// Returns the name in reports.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Resolve => "resolve",
            Self::Inspect => "inspect",
            Self::Check => "check",
            Self::Perform => "perform",
            Self::Apply => "apply",
            Self::Refresh => "refresh",
            Self::Verify => "verify",
            Self::Recover => "recover",
        }
    }
}

/// Extent to which a failed attempt may have changed the node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum EffectClass {
    /// No change.
    BeforeChange,
    /// Some changes were made, and the rest were certainly not.
    PartialChange,
    /// Unknown: changes may have been made.
    UnknownOutcome,
    /// Some changes were made, and the rest is unknown.
    PartialChangeUnknown,
}

/// Number of resources by outcome.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Summary {
    /// Number of all resources.
    pub total: usize,
    pub unchanged: usize,
    pub changed: usize,
    pub would_change: usize,
    pub failed: usize,
    pub skipped: usize,
    pub blocked: usize,
    pub unknown: usize,
    pub stuck: usize,
    /// Number of failed resources that have an interrupted change.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub unresolved: usize,
    /// Number of skipped resources that `--only` or `--skip` excludes.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub left_out: usize,
    /// Number of resources in `would_change` about which only the apply can decide.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub undecided: usize,
    /// Number of resources that drifted, regardless of their outcome.
    pub drifted: usize,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_zero(count: &usize) -> bool {
    *count == 0
}

impl Summary {
    fn counter(&mut self, class: OutcomeClass) -> &mut usize {
        match class {
            OutcomeClass::Unchanged => &mut self.unchanged,
            OutcomeClass::Changed => &mut self.changed,
            OutcomeClass::WouldChange => &mut self.would_change,
            OutcomeClass::Skipped => &mut self.skipped,
            OutcomeClass::Failed => &mut self.failed,
            OutcomeClass::Blocked => &mut self.blocked,
            OutcomeClass::Unknown => &mut self.unknown,
            OutcomeClass::Stuck => &mut self.stuck,
        }
    }
}
