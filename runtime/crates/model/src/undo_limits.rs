//! Limits on what a node keeps for `runtime undo`.

/// Limits on the number and the size of the logs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UndoLimits {
    /// Number of runs. With 0, nothing is recorded.
    pub runs: usize,
    /// Size of all old contents.
    pub bytes: u64,
}

impl Default for UndoLimits {
    fn default() -> Self {
        Self { runs: 10, bytes: 1 << 30 }
    }
}
