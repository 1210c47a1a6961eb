//! Desired state and footprint of a command.

use std::collections::BTreeMap;

use runtime_sdk::{
    AttributeType, Diagnostic, Effect, Footprint, Presence, Principal, Qualifier, Type, Value,
};
use serde::{Deserialize, Serialize};

use crate::umask::Umask;
use crate::word::Word;

/// Condition for showing the output of a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq, runtime_sdk::AttributeType)]
pub enum ShowOutput {
    OnFailure,
    /// After each execution.
    Always,
    Never,
}

/// Condition under which a successful command has changed something.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum ChangedIf {
    /// The output contains this text.
    Prints(String),
    /// Only `false` is valid: the command never changes anything.
    Always(bool),
}

impl AttributeType for ChangedIf {
    fn attribute_type() -> Type {
        Type::Union(vec![Type::String, Type::Boolean])
    }

    fn from_value(attribute: &str, value: Value) -> Result<Self, Diagnostic> {
        match value {
            Value::String(text) => Ok(Self::Prints(text)),
            Value::Bool(always) => Ok(Self::Always(always)),
            _ => Err(Diagnostic::at(attribute, format!("`{attribute}` must be text or `false`"))),
        }
    }
}

/// Converts the attribute's default for `describe`.
impl From<ShowOutput> for Value {
    fn from(show: ShowOutput) -> Self {
        serde_json::json!(show)
    }
}

/// Desired state of a command. `None` leaves a setting to the host's default.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Desired {
    /// Program and arguments. With `shell`, the one argument of `/bin/sh -c`.
    pub command: Vec<Word>,
    /// True if `command` is a single string for a shell.
    pub shell: bool,
    /// Path that the command creates.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub creates: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub only_if: Option<Vec<Word>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unless: Option<Vec<Word>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub undo: Option<Vec<Word>>,
    #[serde(default = "present", skip_serializing_if = "is_present")]
    pub ensure: Presence,
    /// Sockets that guards may connect to.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sockets: Vec<String>,
    /// True to run only when a subscribed resource has changed.
    pub refresh_only: bool,
    /// True to run in every run, without a guard.
    pub always: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub parallel: bool,
    /// Exit codes that mean success, sorted and without duplicates. `None` means only 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub returns: Option<Vec<u8>>,
    /// Text in the output that means failure.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed_if: Option<String>,
    /// Condition for a change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub changed_if: Option<ChangedIf>,
    /// Complete environment, except for the default `PATH`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub environment: Option<BTreeMap<String, Word>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub directory: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<Principal>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<Principal>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub umask: Option<Umask>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stdin: Option<Word>,
    /// Maximum number of attempts.
    pub tries: u32,
    /// Seconds between two attempts.
    pub try_sleep: u32,
    /// Time limit of one attempt, in seconds.
    pub timeout: u32,
    /// True if the output is sensitive.
    pub sensitive: bool,
    pub show_output: ShowOutput,
}

fn present() -> Presence {
    Presence::Present
}

fn is_present(ensure: &Presence) -> bool {
    *ensure == Presence::Present
}

impl Desired {
    /// Returns the exit codes that mean success.
    pub fn success_codes(&self) -> &[u8] {
        self.returns.as_deref().unwrap_or(&[0])
    }

    /// Returns the declared environment variables.
    pub fn variables(&self) -> impl Iterator<Item = (&String, &Word)> {
        self.environment.iter().flatten()
    }
}

/// Returns the footprint: any program, the sockets of guards, and the path in `creates`. Policy
/// restricts it further by program and arguments.
pub fn footprint(creates: Option<&str>, sockets: &[String], parallel: bool) -> Footprint {
    let qualifier = parallel.then_some(Qualifier::Parallel);
    let footprint =
        Footprint::empty().effect(Effect { qualifier, ..Effect::program("*", &["query", "run"]) });
    let footprint = sockets.iter().fold(footprint, |footprint, socket| {
        footprint.effect(Effect::program(socket, &["connect"]))
    });
    match creates {
        Some(path) if !is_device(path) => footprint.effect(Effect::read_path(path)).affects(path),
        _ => footprint,
    }
}

pub fn is_device(path: &str) -> bool {
    path.starts_with("/dev/")
}
