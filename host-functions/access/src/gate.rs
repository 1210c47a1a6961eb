//! Gate that allows a change only while an intent of this attempt is on disk and not yet settled.

/// Checks for an open intent before every host call that changes the node. The journal implements
/// it.
pub trait IntentGate: Send + Sync {
    /// Returns true if an intent of this attempt is on disk and open right now.
    fn is_open(&self) -> bool;
}

/// Gate that is always closed, for attempts without an intent, such as those of a dry run.
#[derive(Debug, Clone, Copy, Default)]
pub struct ClosedGate;

impl IntentGate for ClosedGate {
    fn is_open(&self) -> bool {
        false
    }
}
