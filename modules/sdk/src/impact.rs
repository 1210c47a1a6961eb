//! Results of a desired state that a plan lists for its reviewer. The host honours them only for built-in types.

use serde::Serialize;

use crate::Semantics;

/// Something that holds while an object has its desired state, such as an open port.
///
/// The host compares the impacts of the last state with those of the new one. If an open port is missing from the new
/// state, or the object is deleted, the plan says that the port closes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Impact {
    kind: ImpactKind,
    attribute: &'static str,
    subject: String,
}

/// What an [`Impact`] does to its subject.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum ImpactKind {
    /// A service or container does not run.
    Stops,
    /// Somebody can log in, or has a further right.
    GivesAccess,
    /// Somebody can no longer log in.
    EndsAccess,
    /// Other machines can connect.
    OpensPort,
    /// Other machines cannot connect.
    ClosesPort,
    /// A command changes data that other servers may share. With `--on`, no other server changes at the same time.
    Migrates,
}

impl ImpactKind {
    /// Returns this impact on `subject`, which `attribute` causes. The subject is for people, such as `80/tcp`.
    pub fn on(self, subject: impl Into<String>, attribute: &'static str) -> Impact {
        Impact { kind: self, attribute, subject: subject.into() }
    }
}

impl Semantics {
    /// Adds all impacts of the state. Call it at most once.
    #[must_use]
    pub fn impacts(mut self, impacts: impl IntoIterator<Item = Impact>) -> Self {
        let impacts: Vec<_> = impacts.into_iter().collect();
        if !impacts.is_empty() {
            self.more.push(("impacts".to_owned(), serde_json::json!(impacts).to_string()));
        }
        self
    }
}
