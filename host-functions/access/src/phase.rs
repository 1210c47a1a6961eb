//! Phases of an attempt at a resource, and the kinds of host calls that each phase allows.

use std::fmt;

/// Phase of an attempt at a resource. The engine sets it before each call into the guest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Phase {
    /// All functions of `definition`. Host calls are denied, and the engine makes them trap.
    Definition,
    /// `inspect-safety` and `composition-conflicts`.
    Inspect,
    /// `check` and `read`.
    Check,
    /// `work.verify`.
    Verify,
    /// `perform`: a shared action, such as reloading the configuration of systemd. No other change
    /// is allowed.
    Perform,
    /// `work.apply`, `refresh` and `delete`.
    Apply,
    /// `recover-interrupted`.
    Recover,
    /// The host reads the node itself, to show the changes in a plan, or a type lists its objects. Same rights as `Check`.
    Display,
}

/// Kind of host call.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Operation {
    /// Writes a message for the operator, or pauses. Touches nothing.
    Message,
    /// Reads metadata of an object, but not its content. Also facts and accounts.
    Metadata,
    /// Reads the content of an object, or data derived from it.
    Content,
    /// Changes the node.
    Change,
    /// Does a shared action, which belongs to no single resource.
    Maintenance,
    /// Cleans up after an interrupted run.
    Cleanup,
}

impl Operation {
    /// Returns true if the operation changes the node, which needs an open intent.
    pub fn changes(self) -> bool {
        matches!(self, Operation::Change | Operation::Maintenance | Operation::Cleanup)
    }
}

impl Phase {
    /// All phases.
    pub const ALL: [Phase; 8] = [
        Phase::Definition,
        Phase::Inspect,
        Phase::Check,
        Phase::Verify,
        Phase::Perform,
        Phase::Apply,
        Phase::Recover,
        Phase::Display,
    ];

    /// Returns true if the phase allows this kind of host call. A change also needs an open
    /// intent.
    pub fn allows(self, operation: Operation) -> bool {
        match self {
            Phase::Definition => false,
            Phase::Inspect => matches!(operation, Operation::Message | Operation::Metadata),
            Phase::Check | Phase::Verify | Phase::Display => {
                matches!(operation, Operation::Message | Operation::Metadata | Operation::Content)
            }
            Phase::Perform => {
                matches!(
                    operation,
                    Operation::Message
                        | Operation::Metadata
                        | Operation::Content
                        | Operation::Maintenance
                )
            }
            Phase::Apply => !matches!(operation, Operation::Cleanup | Operation::Maintenance),
            Phase::Recover => operation != Operation::Maintenance,
        }
    }
}

impl fmt::Display for Phase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Phase::Definition => "definition",
            Phase::Inspect => "inspect",
            Phase::Check => "check",
            Phase::Verify => "verify",
            Phase::Perform => "perform",
            Phase::Apply => "apply",
            Phase::Recover => "recover",
            Phase::Display => "display",
        })
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Operation::Message => "writing to the log",
            Operation::Metadata => "reading metadata",
            Operation::Content => "reading content",
            Operation::Change => "changing the node",
            Operation::Maintenance => "shared actions",
            Operation::Cleanup => "removing staged files",
        })
    }
}
