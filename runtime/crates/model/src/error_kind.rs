//! Kinds of errors of commands.

/// Kind of an error. The command line assigns an exit code and a heading to each.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorKind {
    /// The request is invalid.
    Usage,
    /// A manifest, bundle, module or policy is invalid.
    BadData,
    /// An operation on a file, a download or the node failed.
    Io,
    /// Another run holds the lock.
    Locked,
    /// The run was refused, and nothing has changed.
    Refused,
    /// An earlier run was interrupted during a change that is not recovered yet.
    Unresolved,
    /// The node stays in another state than the declared one.
    NotConverged,
}
