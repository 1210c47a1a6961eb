//! What a reviewer must know about a change: its objects, its commands, and its impact on people and connections.
//!
//! The host derives these facts. It takes no word of a foreign module for them, except what it also enforces.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// Something on the node that a resource changes, or may change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReportedObject {
    /// A domain of the host, such as `path` or `unit`. For any other object, the name of the resource type.
    pub kind: String,
    /// A path that ends in `/**` stands for everything in that directory.
    pub name: String,
    /// True for an object that only serves another one, such as the parent directory of a file.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_auxiliary: bool,
}

/// A command line that a resource runs, or may run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReportedCommand {
    pub purpose: CommandPurpose,
    /// The program and its arguments. `None` is a sensitive argument.
    pub line: Vec<Option<String>>,
    /// Name or ID of the user.
    pub user: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub directory: Option<String>,
    /// The variables that the manifest sets. `None` is a sensitive value.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub environment: BTreeMap<String, Option<String>>,
    /// Standard input. A sensitive one is `(sensitive)`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub input: Option<String>,
    /// True if the last apply has not had this command.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_new: bool,
}

impl ReportedCommand {
    pub fn new(purpose: CommandPurpose, line: Vec<Option<String>>, user: String) -> Self {
        let environment = BTreeMap::new();
        Self { purpose, line, user, directory: None, environment, input: None, is_new: false }
    }

    /// Calls `edit` with each text of the command.
    pub fn edit_texts(&mut self, edit: &mut dyn FnMut(&mut String)) {
        let words = self.line.iter_mut().chain(self.environment.values_mut());
        words.chain([&mut self.directory, &mut self.input]).flatten().for_each(edit);
    }
}

/// Why a command runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CommandPurpose {
    /// It makes the change: for the resource, for its refresh, or for its removal.
    Change,
    /// It is new or edited, but this run does not need it. A later refresh or change runs it.
    Later,
    /// It decides whether the change is needed. Each apply runs it on the node.
    Guard,
    /// Each apply runs it on the node, after the resource.
    HealthCheck,
    /// A later undo or removal runs it.
    Undo,
    /// It only reads, in the sandbox.
    Query,
    /// A foreign type may run it. The line is a pattern, in which `*` is any text and `**` are any arguments.
    Requested,
}

/// A result of a change that needs the eye of a reviewer.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Impact {
    pub kind: ImpactKind,
    /// The unit, path, port or right, in words for people.
    pub subject: String,
}

impl Impact {
    pub fn new(kind: ImpactKind, subject: impl Into<String>) -> Self {
        Self { kind, subject: subject.into() }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ImpactKind {
    /// An update deletes a file. A deleted resource has the action `delete` instead.
    Deletes,
    Restarts,
    Stops,
    GivesAccess,
    EndsAccess,
    OpensPort,
    ClosesPort,
    /// A command changes data that other servers may share.
    Migrates,
}

/// An impact that holds while an object has a desired state. The contract describes it under `impacts`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DeclaredImpact {
    pub kind: ImpactKind,
    /// The attribute that causes it.
    pub attribute: String,
    pub subject: String,
}

/// The values that a manifest has passed to a built-in role, by their path, such as `sites["a"].proxy`.
pub type RoleArguments = BTreeMap<String, serde_json::Value>;
