//! What the copy of a rehearsal lacks, and the findings of a rehearsal besides the outcomes of its first apply.

use serde::{Deserialize, Serialize};

/// Something that a resource needs of a real machine. `facilities` in `wit/definition.wit` explains each case.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Facility {
    Device,
    Kernel,
    Mounts,
    Network,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Finding {
    pub kind: FindingKind,
    /// Address of the resource, or name of the object.
    pub subject: String,
    /// Rest of the sentence after the subject, such as `is added`.
    pub message: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FindingKind {
    /// The second apply has changed the resource again, or has failed at it.
    Unsettled,
    FailedUnit,
    /// A program listens on a port that another one has on the node.
    PortConflict,
    /// An account is removed or gets another id or home, while it has a process on the node.
    BusyUser,
    /// More is written to a file system than it has free on the node.
    NoSpace,
    /// A program is overwritten in place, while it runs on the node.
    BusyProgram,
    /// A changed file has another name on the node, and not in the copy. Its effect there is not rehearsed.
    SharedFile,
    User,
    Group,
    Port,
    Unit,
    File,
}

impl FindingKind {
    /// Returns true if the rehearsal fails because of it.
    pub fn is_problem(self) -> bool {
        matches!(
            self,
            Self::Unsettled
                | Self::FailedUnit
                | Self::PortConflict
                | Self::BusyUser
                | Self::NoSpace
                | Self::BusyProgram
        )
    }

    /// Returns the word before the subject.
    pub fn noun(self) -> &'static str {
        match self {
            Self::Unsettled => "resource",
            Self::FailedUnit | Self::Unit => "unit",
            Self::PortConflict | Self::Port => "port",
            Self::BusyUser | Self::User => "user",
            Self::NoSpace => "file system",
            Self::Group => "group",
            Self::BusyProgram | Self::SharedFile | Self::File => "file",
        }
    }
}
