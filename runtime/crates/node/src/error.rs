//! Errors of commands on the node.

use std::path::PathBuf;
use std::{fmt, io};

use host_access::text::escape;
use host_base::error::HostCallError;
use host_drivers::systemd::SystemdError;
use runtime_engine::CompositionConflict;
use runtime_language::suggest;
use runtime_model::catalog::{Claim, ClaimedObject};
use runtime_model::error_kind::ErrorKind;
use runtime_model::ids::{OwnerName, ResourceId, RunId};
use runtime_model::report::REPORT_VERSION;
use runtime_policy::PolicyError;
use runtime_state::journal::JournalError;
use runtime_state::{ClaimConflicts, ClaimHolding, StoreError};

use crate::admission::AdmissionError;
use crate::secrets::SecretError;

/// Reason why a command on the node returned no result.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    #[error("no run has changes that can be rolled back")]
    NothingToUndo,
    /// The run has changed nothing, or its log has expired. `known` are the runs with a log.
    #[error("no run with recorded changes starts with `{run}`")]
    NoLog { run: String, known: Vec<RunId> },
    #[error("the undo of run {run} was interrupted, so the node is partly in its earlier state")]
    UndoInterrupted { run: RunId },
    #[error("the undo of run {run} has begun, and is not complete")]
    UndoUnfinished { run: RunId, source: StoreError },
    #[error("`{selector}` is neither the address of a resource or role, nor a tag")]
    UnknownSelector { selector: String, hint: Option<String> },
    #[error("the policy keeps no runs for an undo")]
    UndoDisabled,
    #[error("this version of the manifest `{owner}` was rolled back")]
    HeldBack { owner: OwnerName, notes: Vec<String> },
    #[error("the time to confirm run {run} is over, so the node rolls it back")]
    TooLateToConfirm { run: RunId },
    #[error("this node cannot roll a run back by itself: {0}")]
    CannotAwaitConfirmation(String),
    #[error("a bundle is required")]
    NoBundle,
    /// Error of the [`ManifestCompiler`](crate::ManifestCompiler).
    #[error(transparent)]
    Compile(Box<dyn std::error::Error + Send + Sync>),
    #[error(transparent)]
    Bundle(#[from] runtime_bundle::BundleError),
    #[error(transparent)]
    Engine(#[from] runtime_engine::EngineError),
    #[error("cannot read `{}`", path.display())]
    ReadPlan {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("`{}` exceeds the limit of {cap} bytes", path.display())]
    PlanTooLarge { path: PathBuf, cap: u64 },
    #[error(transparent)]
    Export(#[from] ExportError),
    #[error(transparent)]
    Policy(#[from] PolicyError),
    #[error(transparent)]
    Admission(#[from] AdmissionError),
    #[error(transparent)]
    Secret(#[from] SecretError),
    #[error(transparent)]
    Open(#[from] host_functions::node::OpenNodeError),
    #[error(transparent)]
    Store(StoreError),
    #[error(transparent)]
    Journal(#[from] JournalError),
    /// Earlier runs had a policy file, and this one has none.
    #[error("the policy file of earlier runs is missing")]
    PolicyMissing,
    #[error("cannot write the plan `{}`", path.display())]
    SavePlan {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    /// The file for `--plan` is not a saved plan.
    #[error("`{}` is not a plan that this version of `runtime` has saved", path.display())]
    InvalidPlanFile {
        path: PathBuf,
        #[source]
        source: Option<serde_json::Error>,
    },
    /// The saved plan does not fit the bundle, the node or its state.
    #[error("the saved plan cannot be applied: {reason}")]
    StalePlan { reason: String },
    /// Too many objects would be deleted for a change that nobody confirmed.
    #[error(
        "{removals} of the {objects} objects of `{owner}` are no longer declared and would be deleted"
    )]
    TooManyRemovals { owner: OwnerName, removals: usize, objects: usize },
    #[error(
        "this manifest has no object in common with the last manifest named `{owner}`, and would delete {removals} of its objects"
    )]
    OtherProject { owner: OwnerName, removals: usize },
    #[error(
        "deleting `{resource}` would take the last {way} from `{login}`, the login of this run"
    )]
    LastWayIn { resource: ResourceId, way: &'static str, login: String },
    #[error(
        "`{resource}` cannot be deleted: another resource declares one of its files, and `{rest}` would stay"
    )]
    PartlyDeclared { owner: OwnerName, resource: ResourceId, rest: String },
    /// A built-in type and a foreign module have the same name, and the bundle has the one that did
    /// not make the record.
    #[error(
        "`{resource}` is on record from {}, and this bundle has another module of that name",
        if *was_builtin { "the built-in type" } else { "a module that is not built in" }
    )]
    RecordOfOtherModule { owner: OwnerName, resource: ResourceId, was_builtin: bool },
    /// The node has already accepted a newer release of the manifest.
    #[error("`{owner}` has the serial {serial}, but this node has already accepted {newest}")]
    OlderSerial { owner: OwnerName, serial: u64, newest: u64 },
    #[error(
        "the module `{name}` has the version {version}, but this node has already run {highest}"
    )]
    OlderModule { name: runtime_model::ids::TypeName, version: String, highest: String },
    /// The manifest is for other nodes.
    #[error(
        "the manifest is for {}, and this node {}",
        quoted_list(audience),
        hostname_clause(names)
    )]
    OtherAudience { audience: Vec<String>, names: Vec<String> },
    /// The manifest or one of its roles is for other systems.
    #[error("`{part}` supports {}, and this node runs `{system}`", quoted_list(supported))]
    OtherSystem { part: String, supported: Vec<String>, system: String },
    /// Another manifest or resource holds some of the objects.
    #[error("{0}")]
    Claims(ClaimConflicts),
    /// Resources of one type cannot be managed together on this node.
    #[error("{}", describe_conflicts(.0))]
    Conflicts(Vec<CompositionConflict>),
    #[error("no run id starts with `{prefix}`")]
    NoRun {
        /// Requested beginning of the run's id.
        prefix: String,
    },
    #[error("several run ids start with `{prefix}`: {}", quoted_list(runs))]
    SeveralRuns {
        /// Requested beginning of the run's id.
        prefix: String,
        /// The newest runs that match.
        runs: Vec<RunId>,
    },
    /// Another version of this program wrote the report.
    #[error(
        "the report of run `{run}` has version {version}, but this program reads only version {REPORT_VERSION}"
    )]
    ReportVersionMismatch {
        run: RunId,
        /// Version of the report.
        version: u32,
    },
    #[error("cannot read the report of run `{run}`")]
    UnreadableReport {
        run: RunId,
        #[source]
        source: serde_json::Error,
    },
    /// The node has no record of the owner.
    #[error("unknown owner `{owner}`")]
    UnknownOwner {
        owner: OwnerName,
        /// Owners on record.
        known: Vec<OwnerName>,
    },
    /// The owner does not hold the object, and has not disowned it before.
    #[error("`{owner}` has no claim on the {} `{}`{}", escape(&object.domain), object.key, holders_clause(held_by))]
    UnknownObject {
        owner: OwnerName,
        /// Object that was to be disowned.
        object: ClaimedObject,
        /// Claims of the owner.
        holds: Vec<Claim>,
        /// Other holders of the object.
        held_by: Vec<ClaimHolding>,
    },
    #[error("cannot start a thread")]
    Thread(#[source] io::Error),
}

impl From<StoreError> for NodeError {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Conflicts(conflicts) => Self::Claims(conflicts),
            error => Self::Store(error),
        }
    }
}

fn describe_conflicts(found: &[CompositionConflict]) -> String {
    let messages = found.iter().map(|conflict| {
        let names: Vec<String> = conflict.resources.iter().map(|id| format!("`{id}`")).collect();
        let together = if names.len() > 1 { " together" } else { "" };
        format!("{} cannot be managed{together}: {}", names.join(" and "), conflict.message)
    });
    messages.collect::<Vec<_>>().join("\n")
}

fn holders_clause(by: &[ClaimHolding]) -> String {
    let holders =
        by.iter().map(|holding| format!("`{}` of `{}`", holding.held.resource, holding.owner));
    let holders = holders.collect::<Vec<_>>().join(", ");
    if holders.is_empty() { holders } else { format!(", which is claimed by {holders}") }
}

/// Returns the objects of claims in the notation of the command line.
fn claimed_object_names(claims: &[Claim]) -> Vec<String> {
    let mut objects: Vec<String> =
        claims.iter().map(|claim| format!("{}:{}", escape(&claim.domain), claim.key)).collect();
    objects.dedup();
    objects
}

fn hostname_clause(names: &[String]) -> String {
    if names.is_empty() {
        "has no hostname".to_owned()
    } else {
        format!("is {}", quoted_list(names))
    }
}

fn quoted_list(names: &[impl fmt::Display]) -> String {
    names
        .iter()
        .map(|name| format!("`{}`", escape(&name.to_string())))
        .collect::<Vec<_>>()
        .join(", ")
}

impl NodeError {
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::UndoInterrupted { .. } => ErrorKind::Unresolved,
            Self::HeldBack { .. } => ErrorKind::NotConverged,
            Self::UndoDisabled
            | Self::TooLateToConfirm { .. }
            | Self::CannotAwaitConfirmation(_) => ErrorKind::Refused,
            Self::NoBundle
            | Self::NothingToUndo
            | Self::UnknownSelector { .. }
            | Self::NoLog { .. }
            | Self::NoRun { .. }
            | Self::SeveralRuns { .. }
            | Self::UnknownOwner { .. }
            | Self::UnknownObject { .. } => ErrorKind::Usage,
            Self::Export(error) if error.is_about_object() => ErrorKind::Usage,
            Self::Export(_) | Self::Policy(PolicyError::Io { .. }) => ErrorKind::Io,
            Self::Bundle(error) if error.is_io() => ErrorKind::Io,
            Self::Bundle(_)
            | Self::Compile(_)
            | Self::Engine(_)
            | Self::PlanTooLarge { .. }
            | Self::InvalidPlanFile { .. }
            | Self::Policy(_) => ErrorKind::BadData,
            Self::Admission(error) if error.is_refusal() => ErrorKind::Refused,
            Self::Admission(error) if error.is_io() => ErrorKind::Io,
            Self::Admission(_) => ErrorKind::BadData,
            Self::Store(error) if error.is_locked() => ErrorKind::Locked,
            Self::Store(StoreError::Blocked { .. }) => ErrorKind::Unresolved,
            Self::Open(_)
            | Self::Store(_)
            | Self::UndoUnfinished { .. }
            | Self::ReadPlan { .. }
            | Self::SavePlan { .. }
            | Self::ReportVersionMismatch { .. }
            | Self::UnreadableReport { .. }
            | Self::Journal(_)
            | Self::Thread(_) => ErrorKind::Io,
            Self::PolicyMissing
            | Self::StalePlan { .. }
            | Self::TooManyRemovals { .. }
            | Self::OtherProject { .. }
            | Self::LastWayIn { .. }
            | Self::PartlyDeclared { .. }
            | Self::RecordOfOtherModule { .. }
            | Self::OlderSerial { .. }
            | Self::OlderModule { .. }
            | Self::OtherAudience { .. }
            | Self::OtherSystem { .. }
            | Self::Claims(_)
            | Self::Conflicts(_)
            | Self::Secret(_) => ErrorKind::Refused,
        }
    }

    /// Returns advice on how to fix the problem.
    pub fn hint(&self) -> Option<String> {
        match self {
            Self::Bundle(error) => error.hint(),
            Self::Export(error) => error.hint(),
            Self::Admission(error) => error.hint(),
            Self::Policy(error) => error.hint(),
            Self::Secret(error) => error.hint(),
            Self::Store(error) => error.hint(),
            Self::Journal(error) => error.hint(),
            Self::Claims(conflicts) if conflicts.list.iter().all(|conflict| conflict.owner == conflict.holder) => {
                Some("both are the same object on this node, for example through a symbolic link: declare it once".into())
            }
            Self::Claims(_) => Some(
                "declare the object in only one manifest or identically in both, or give it up with `runtime disown`".into(),
            ),
            Self::NoRun { .. } => Some("`runtime history` lists the runs".into()),
            Self::SeveralRuns { .. } => Some("pass more characters of the id".into()),
            Self::ReportVersionMismatch { .. } => Some("use the version of `runtime` that wrote the report".into()),
            Self::UnknownOwner { owner, known } => suggest::one_of(owner.as_str(), known.iter().map(OwnerName::as_str))
                .or(Some("this machine has no such manifest. For another machine, add `--on HOST`".into())),
            Self::UnknownObject { object, holds, .. } => {
                let (address, holds) = (format!("{}:{}", object.domain, object.key), claimed_object_names(holds));
                suggest::one_of_addresses(&address, ':', holds.iter().map(String::as_str))
                    .or_else(|| Some("the owner has no claims on this node".into()))
            }
            Self::PolicyMissing => Some("restore it, name it with `--policy FILE`, or pass `--policy=none` once to run without a policy from now on".into()),
            Self::StalePlan { .. } | Self::InvalidPlanFile { .. } => Some("plan again: `runtime plan SITE.hcl --out FILE`".into()),
            Self::TooManyRemovals { .. } => Some("check the plan, and then pass `--allow-removals`".into()),
            Self::LastWayIn { .. } => Some("if there is another way in, pass `--allow-removals`".into()),
            Self::PartlyDeclared { owner, rest, .. } => {
                Some(format!("apply once without the new resource, or keep the file with `runtime disown {owner} path:{rest}`"))
            }
            Self::RecordOfOtherModule { owner, .. } => {
                Some(format!("apply once without resources of this type, or keep their objects with `runtime disown {owner}`"))
            }
            Self::OlderSerial { .. } | Self::OlderModule { .. } => Some("to go back to the older release, pass `--allow-older`".into()),
            Self::OtherAudience { .. } => Some("add a name of this node to `audience` in the `manifest` block".into()),
            Self::OtherSystem { .. } => Some("adapt it, and add the system to `systems` in its `manifest` block; `runtime role copy NAME` copies a built-in role".into()),
            Self::NoLog { known, .. } if !known.is_empty() => Some(format!("these can be rolled back: {}", quoted_list(known))),
            Self::NothingToUndo => Some("`runtime history` lists the runs; `runtime undo RUN` also rolls back an undo".into()),
            Self::UnknownSelector { hint, .. } => hint.clone(),
            Self::UndoInterrupted { .. } => Some("run `runtime undo` to complete it".into()),
            Self::UndoUnfinished { .. } => Some("remove the cause, and run `runtime undo`; an `apply` also completes this undo first".into()),
            Self::UndoDisabled => Some("raise `runs` in the rule `undo` of the policy, or apply with `--confirm off` and without `--undo-on-failure`".into()),
            Self::CannotAwaitConfirmation(_) => Some("remove that cause, or pass `--confirm off` to apply without the protection from a lock-out".into()),
            Self::OtherProject { .. } => Some("give each project its own `name` in the `manifest` block; if this is the same project, pass `--allow-removals`".into()),
            Self::HeldBack { notes, .. } => {
                let advice = "change the manifest, its files or its variables, or pass `--again`";
                Some(notes.iter().map(String::as_str).chain([advice]).collect::<Vec<_>>().join("\n"))
            }
            Self::NoBundle => Some("pass the path of a bundle".into()),
            _ => None,
        }
    }
}

/// Reason why an object cannot be exported.
#[derive(Debug, thiserror::Error)]
pub enum ExportError {
    #[error("the node has no {type_name} `{name}`")]
    Missing { type_name: &'static str, name: String },
    #[error("`{0}` is not text, or larger than 256 KiB")]
    NotText(String),
    #[error("`{0}` is neither a file, a directory nor a symbolic link")]
    SpecialFile(String),
    #[error("only its owner may read `{0}`, so the file may have a secret")]
    Private(String),
    #[error(transparent)]
    Call(#[from] HostCallError),
    #[error(transparent)]
    Systemd(#[from] SystemdError),
}

impl ExportError {
    /// Returns true if the object does not exist, or a manifest cannot contain it.
    pub fn is_about_object(&self) -> bool {
        matches!(
            self,
            Self::Missing { .. } | Self::NotText(_) | Self::SpecialFile(_) | Self::Private(_)
        ) || matches!(
            self,
            Self::Call(
                HostCallError::Denied(_)
                    | HostCallError::UnsafePath(_)
                    | HostCallError::InvalidArgument(_)
            )
        )
    }

    /// Returns advice for the user.
    pub fn hint(&self) -> Option<String> {
        match self {
            Self::Private(_) => Some("pass `--reveal` to export the file anyway".to_owned()),
            Self::NotText(path) => Some(format!(
                "copy it beside the manifest, and write `source` instead of exporting `file:{path}`"
            )),
            _ => None,
        }
    }
}
