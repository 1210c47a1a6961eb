//! Records how each object was before a run changed it, and puts it back.
//!
//! Every host function that changes the node calls the [`Recorder`] first, so a module writes
//! nothing for an undo, and cannot avoid the record. An [`Undo`] compares one [`Log`] with the
//! node. It records its own changes in the same way.

pub(crate) mod access;
mod declared_state;
mod log;
mod login;
pub(crate) mod network;
mod other_accounts;
mod plan;
mod policy;
mod record;
pub(crate) mod recorder;
mod restore;
mod share;
mod state;
mod time;
mod validators;

pub use access::Revocation;
pub use declared_state::{ChangeKind, ChangeRecord, DeclaredState, Drift, ForeignChange};
pub use log::{Log, RecordedModule};
pub(crate) use log::{RecordedCommand, RecordedSecrets, UndoAction};
pub use login::UndoPass;
pub use plan::{StepCommand, StepEffect, Undo, UndoCause, UndoStep};
pub use policy::UndoPolicy;
pub use recorder::Recorder;
pub(crate) use state::{
    Extent, ObjectName, ObjectState, ParentState, PathKind, PathState, ServiceState, TextOrBytes,
};
pub(crate) use validators::RecordedValidator;

/// Programs that change nothing which an undo would miss. The host records the mount point of the
/// first two.
const REVERSIBLE_PROGRAMS: [&[&str]; 5] = [
    &[crate::kernel::MOUNT],
    &[crate::kernel::UNMOUNT],
    &["/usr/bin/apt-get", "update"],
    &["/usr/bin/pacman-key"],
    &["/usr/bin/systemd-run", "--quiet", "--collect"],
];

/// Returns true if a built-in type can run this command line without a loss for an undo. `None` is
/// a sensitive word.
pub fn is_reversible(line: &[Option<String>]) -> bool {
    let starts_line = |words: &&[&str]| {
        words.iter().map(|word| Some(*word)).eq(line.iter().take(words.len()).map(Option::as_deref))
    };
    REVERSIBLE_PROGRAMS.iter().any(starts_line)
}
