//! The inputs of a compilation, from which a later run can see that it would give the same catalog.

/// Everything that a compilation has read. The digests are not keyed, so they must stay in memory.
#[derive(Clone)]
pub struct SourceTrace {
    /// Digest of the options, and of the files that they name.
    pub request: [u8; 32],
    /// Names of the other files and of the facts, in a format of the controller. None is sensitive.
    pub questions: String,
    /// Digest of their content.
    pub answers: [u8; 32],
}
