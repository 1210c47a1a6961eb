//! New file next to its target, before the commit.

use host_access::NodePath;
use host_base::error::HostCallError;
use host_base::files::atomic_replace::StagedObject;
use host_base::files::object::{LastObservation, SharedObservation};
use host_base::tree::identity::StatFingerprint;
use rustix::fd::OwnedFd;

/// File that is written but not yet in place. Dropping it without a commit removes it.
#[derive(Debug)]
pub struct Staged {
    pub(super) path: NodePath,
    pub(super) last_observation: SharedObservation,
    pub(super) file: OwnedFd,
    pub(super) staging: StagedObject,
    /// True if the content is a secret.
    pub(super) is_secret: bool,
    /// Change mark of the attempt from before the file was staged.
    pub(super) changed_before: bool,
    /// Number of changes of the attempt when the file was staged.
    pub(super) changes: u64,
}

impl Staged {
    /// Removes the file if it is not in place. If it is certainly gone, returns the change mark
    /// and the number of changes to restore.
    pub(super) fn undo(self) -> Option<(bool, u64)> {
        self.staging.undo().then_some((self.changed_before, self.changes))
    }

    /// Returns the last observation of the target.
    pub(super) fn last_observation(&self) -> LastObservation {
        self.last_observation.get()
    }

    pub(super) fn is_in_place(&self) -> bool {
        self.staging.is_in_place()
    }

    /// Puts the file in place. `observed` is the current state of the target, if it differs from the
    /// last observation.
    pub(super) fn replace(
        &mut self,
        observed: Option<StatFingerprint>,
    ) -> Result<(), HostCallError> {
        self.staging.replace(
            observed.map_or_else(|| self.last_observation.get(), LastObservation::Present),
        )?;
        let now = rustix::fs::fstat(&self.file)
            .map_err(|errno| self.staging.resolved.failed("accessing", errno))?;
        self.last_observation.set(LastObservation::from(Some(&now)));
        Ok(())
    }
}
