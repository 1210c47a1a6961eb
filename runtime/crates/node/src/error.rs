//! Errors of commands on the node.

use std::path::PathBuf;
use std::{fmt, io};

use host_access::text::escape;
use runtime_engine::CompositionConflict;
use runtime_language::suggest;
use runtime_model::error::{ErrorKind, UserError};
use runtime_model::ids::{OwnerName, RunId};
use runtime_policy::PolicyError;
use runtime_state::journal::JournalError;
use runtime_state::{ClaimConflicts, StoreError};

use crate::admission::AdmissionError;
use crate::secrets::SecretError;

/// Reason why a command on the node returned no result.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    /// An error that callers only print, and never match on.
    #[error(transparent)]
    User(#[from] UserError),
    /// A refusal that `option` lifts. The hint says to pass it, after the words in `advice`.
    #[error("{message}")]
    NeedsOption { option: &'static str, message: String, advice: &'static str },
    /// The run has changed nothing, or its log has expired. `known` are the runs with a log.
    #[error("no run with recorded changes starts with `{run}`")]
    NoLog { run: String, known: Vec<RunId> },
    #[error("this version of the manifest `{owner}` was rolled back")]
    HeldBack { owner: OwnerName, notes: Vec<String> },
    #[error("this node cannot roll a run back by itself: {0}")]
    CannotAwaitConfirmation(String),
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
    /// Another manifest or resource holds some of the objects.
    #[error("{0}")]
    Claims(ClaimConflicts),
    /// Resources of one type cannot be managed together on this node.
    #[error("{}", describe_conflicts(.0))]
    Conflicts(Vec<CompositionConflict>),
    /// The node has no record of the owner.
    #[error("unknown owner `{owner}`")]
    UnknownOwner {
        owner: OwnerName,
        /// Owners on record.
        known: Vec<OwnerName>,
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

pub(crate) fn quoted_list(names: &[impl fmt::Display]) -> String {
    names
        .iter()
        .map(|name| format!("`{}`", escape(&name.to_string())))
        .collect::<Vec<_>>()
        .join(", ")
}

impl NodeError {
    pub(crate) fn needs_option(
        option: &'static str,
        message: String,
        advice: &'static str,
    ) -> Self {
        Self::NeedsOption { option, message, advice }
    }

    pub(crate) fn several_runs(prefix: &str, runs: Vec<RunId>) -> Self {
        ErrorKind::Usage
            .error(format!("several run ids start with `{prefix}`: {}", quoted_list(&runs)))
            .hint("pass more characters of the id")
            .into()
    }

    pub(crate) fn undo_disabled() -> Self {
        let hint = "raise `runs` in the rule `undo` of the policy, or apply with `--confirm off` and without `--undo-on-failure`";
        ErrorKind::Refused.error("the policy keeps no runs for an undo").hint(hint).into()
    }

    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::User(error) => error.kind,
            Self::HeldBack { .. } => ErrorKind::NotConverged,
            Self::NoLog { .. } | Self::UnknownOwner { .. } => ErrorKind::Usage,
            Self::Policy(PolicyError::Io { .. }) => ErrorKind::Io,
            Self::Bundle(error) if error.is_io() => ErrorKind::Io,
            Self::Bundle(_) | Self::Compile(_) | Self::Engine(_) | Self::Policy(_) => {
                ErrorKind::BadData
            }
            Self::Admission(error) if error.is_refusal() => ErrorKind::Refused,
            Self::Admission(error) if error.is_io() => ErrorKind::Io,
            Self::Admission(_) => ErrorKind::BadData,
            Self::Store(error) if error.is_locked() => ErrorKind::Locked,
            Self::Store(StoreError::Blocked { .. }) => ErrorKind::Unresolved,
            Self::Open(_)
            | Self::Store(_)
            | Self::ReadPlan { .. }
            | Self::Journal(_)
            | Self::Thread(_) => ErrorKind::Io,
            Self::NeedsOption { .. }
            | Self::CannotAwaitConfirmation(_)
            | Self::Claims(_)
            | Self::Conflicts(_)
            | Self::Secret(_) => ErrorKind::Refused,
        }
    }

    /// Returns advice on how to fix the problem.
    pub fn hint(&self) -> Option<String> {
        match self {
            Self::Bundle(error) => error.hint(),
                        Self::Admission(error) => error.hint(),
            Self::Policy(error) => error.hint(),
            Self::Secret(error) => error.hint(),
            Self::Store(error) => error.hint(),
            Self::Journal(error) => error.hint(),
            Self::Claims(conflicts) if conflicts.list.iter().all(|conflict| conflict.owner == conflict.holder) => {
                Some("both are the same object on this node, for example through a symbolic link: declare it once".into())
            }
            Self::Claims(conflicts) if conflicts.list.iter().all(|conflict| conflict.claim.is_in_own_domain() && conflict.attribute.is_none()) => {
                Some("declare the object in only one manifest; to move it, first give it up with `runtime disown`".into())
            }
            Self::Claims(_) => Some(
                "declare the object in only one manifest or identically in both, or give it up with `runtime disown`".into(),
            ),
            Self::User(error) => error.hint.clone(),
            Self::NeedsOption { option, advice, .. } => Some(format!("{advice} pass `{option}`")),
            Self::UnknownOwner { owner, known } => suggest::one_of(owner.as_str(), known.iter().map(OwnerName::as_str))
                .or(Some("this machine has no such manifest. For another machine, add `--on HOST`".into())),
            Self::NoLog { known, .. } if !known.is_empty() => Some(format!("these can be rolled back: {}", quoted_list(known))),
            Self::CannotAwaitConfirmation(_) => Some("remove that cause, or pass `--confirm off` to apply without the protection from a lock-out".into()),
            Self::HeldBack { notes, .. } => {
                let advice = "change the manifest, its files or its variables, or pass `--again`";
                Some(notes.iter().map(String::as_str).chain([advice]).collect::<Vec<_>>().join("\n"))
            }
            _ => None,
        }
    }
}
