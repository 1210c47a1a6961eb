//! The small way to write a resource type: one struct and three functions.
//!
//! The SDK derives the rest: `ensure`, the desired state, the claim, effects and requests,
//! validation, the changes of a plan, the undo of requests, and the view for tests. The derive also
//! exports the component. [`FakeHost`](crate::testing::FakeHost) tests such a type without a node.

mod definition;
mod files;
pub(crate) mod host;
mod lifecycle;
mod need;
mod order;
mod origin;
mod request;
mod secret;
mod simple_type;
mod tool;
mod undo;

use std::time::Duration;

pub use self::files::{
    FileAccess, is_owned_by, list_directory, make_directory, read_file, remove_directory,
    remove_file, write_file,
};
pub use self::lifecycle::{is_live, is_removal, last_declared};
pub use self::need::Need;
pub use self::order::Order;
pub use self::origin::Origin;
pub use self::request::{Request, url_encoded};
pub use self::secret::{IfMatches, Scheme, Secret};
pub use self::simple_type::SimpleType;
pub use self::tool::{Call, Tool, shell_quoted};
use crate::bindings::exports::runtime::module::definition::Description;
pub use crate::{AttributeType, Diagnostic, Encoding, Rules, Text, Value};
use crate::{Attributes, DefinitionResult, HostError, Output};
pub use runtime_sdk_derive::Resource;
pub use serde_json::json;

/// Result of the functions of a [`Simple`] type.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Reason why a function of a [`Simple`] type fails. `?` converts a [`Diagnostic`] and a
/// [`HostError`] to it.
#[derive(Debug, Clone, PartialEq)]
pub enum Error {
    /// The operation has failed.
    Failed(Diagnostic),
    /// The host has denied a call.
    Denied(Diagnostic),
    /// Something that another resource may provide is missing, such as the program or its server.
    /// The host tries again after the other resources, and a plan says that it cannot know yet.
    NotReady(String),
    /// The resource does not apply to this node, for this reason. Only for [`Simple::get`].
    Skipped(String),
}

impl From<Diagnostic> for Error {
    fn from(diagnostic: Diagnostic) -> Self {
        Self::Failed(diagnostic)
    }
}

impl From<HostError> for Error {
    fn from(error: HostError) -> Self {
        Self::of_host("call the host", &error)
    }
}

impl Error {
    /// Creates a failure: one sentence without a full stop, and without sensitive values.
    pub fn new(message: impl Into<String>) -> Self {
        Self::Failed(Diagnostic::new(message))
    }

    /// Like [`of_host`](Self::of_host), for a function that fails with `wrong-kind` while its server or user is missing.
    pub fn unless_not_ready(doing: &str) -> impl FnOnce(HostError) -> Self {
        move |error| match error {
            HostError::WrongKind(reason) => Self::NotReady(reason),
            error => Self::of_host(doing, &error),
        }
    }

    /// Returns the sentence that says what is wrong.
    pub fn message(&self) -> &str {
        match self {
            Self::Failed(diagnostic) | Self::Denied(diagnostic) => &diagnostic.message,
            Self::NotReady(reason) | Self::Skipped(reason) => reason,
        }
    }

    /// Converts the error of a host call. `doing` completes the sentence "cannot …".
    pub fn of_host(doing: &str, error: &HostError) -> Self {
        let diagnostic =
            Diagnostic::new(format!("cannot {doing}: {}", crate::node::explain(error)));
        match error {
            HostError::Denied(_) => Self::Denied(diagnostic),
            _ => Self::Failed(diagnostic),
        }
    }
}

/// A struct whose fields are the attributes of a resource type. Derive it.
///
/// The struct's comment is the summary of the type. `#[resource(name = "…")]` names the type, and
/// `holds_data` there sets [`Definition::HOLDS_DATA`](crate::Definition::HOLDS_DATA). Fields have the
/// options of [`Attributes`](trait@Attributes), except for blocks, and must be `Serialize`. Those with
/// `identity` name the object: no two resources can have equal values in all of them.
///
/// Two more options say that a field is no attribute of the resource:
///
/// - `configuration`: it belongs to the block `configuration`, as an [`Origin`] and its token do.
/// - `output`: [`Simple::get`] fills it, and other resources can read it. Its type is an `Option`.
pub trait Resource: Attributes + 'static {
    /// Name of the type.
    const TYPE: &'static str;

    /// One sentence that describes the managed object.
    const SUMMARY: &'static str;

    /// True if only `ensure = "absent"` deletes an object.
    const HOLDS_DATA: bool;

    /// Returns the name and value of each attribute. Null if it is not set.
    fn values(&self) -> DefinitionResult<Vec<(&'static str, Value)>>;
}

/// A resource type that reads an object, sets it and deletes it. `self` is the declaration.
pub trait Simple: Resource {
    /// Everything that the functions use on the node. The policy rule follows from it.
    const NEEDS: &[Need];

    /// Version of the attributes, from 1. Increase it if a recorded value changes its name or its
    /// meaning, and implement [`migrate`](Self::migrate).
    const VERSION: u32 = 1;

    /// True if an undo is derived from [`set`](Self::set) and [`delete`](Self::delete). The SDK calls
    /// them once more, with the earlier values, and records their requests and programs instead of
    /// making them. By default this holds for a type that changes a server with requests.
    const DERIVES_UNDO: bool = Need::changes_server(Self::NEEDS);

    /// True if the type knows without a trial which of its changes have no undo.
    #[doc(hidden)]
    const IS_DECLARED: bool = false;

    /// Time limit for one resource.
    const TIMEOUT: Duration = Duration::from_secs(300);

    /// True if the type implements [`refresh`](Self::refresh).
    const ACCEPTS_REFRESH: bool = false;

    /// Identity attributes that do not name the object. They are compared like other attributes.
    const UNNAMING: &[&str] = &[];

    /// Attributes for whose change [`set`](Self::set) replaces the object. The plan then says so.
    const REPLACING: &[&str] = &[];

    /// Attributes that change by themselves, as `running` does at a crash. A difference there does not stop a removal.
    const VOLATILE: &[&str] = &[];

    /// Optional attributes that give rights, as `true`, a list or a map. If a manifest drops one, the next run sets it to
    /// `false` or empty. After that it is not managed, like any omitted attribute. If an object that was there before leaves
    /// its manifest with such a right or with a secret, its removal is stuck.
    const RIGHTS: &[&str] = &[];

    /// True if a wrong change can lock the operator out. `--on` then confirms the run with a new login.
    const MAY_END_LOGIN: bool = false;

    /// Returns the rules for equality and replacement, and names the stable id. None by default.
    fn rules() -> Rules {
        Rules::new()
    }

    /// Converts the attributes and outputs that a run has recorded under an older [`VERSION`](Self::VERSION).
    /// They are a JSON object. Pure: no host calls.
    fn migrate(from_version: u32, _attributes: Value) -> Result<Value> {
        let name = Self::TYPE;
        Err(Error::new(format!("`{name}` cannot migrate state from schema version {from_version}")))
    }

    /// Returns what this declaration needs of a real machine, such as `Facilities::NETWORK`. A rehearsal then
    /// reports it as not rehearsed, and not as failed.
    fn facilities(&self) -> crate::Facilities {
        crate::Facilities::empty()
    }

    /// Returns the servers that this declaration passes to [`Call::connect`], such as `tcp:example.org:443`. The policy is
    /// then checked before the run, and `policy suggest` lists only these servers. Pure: no host calls.
    fn servers(&self) -> Vec<String> {
        Vec::new()
    }

    /// The same for the objects of [`Need::objects`].
    fn uses(&self) -> Vec<crate::Effect> {
        Vec::new()
    }

    /// Returns command lines that the policy must allow before the run.
    #[doc(hidden)]
    fn commands(&self) -> Vec<crate::processes::Command> {
        Vec::new()
    }

    /// Returns the ports and the access of this declaration, for the summary of a plan. Only for built-in types.
    #[doc(hidden)]
    fn impacts(&self) -> Vec<crate::Impact> {
        Vec::new()
    }

    /// Returns true if nobody has changed the object, which differs only because its source has a newer version. The
    /// plan then shows no drift.
    fn is_outdated(&self, _found: &Self) -> Result<bool> {
        Ok(false)
    }

    /// Returns what is wrong with the existing object beside its attributes, such as "expires soon". The plan lists each
    /// problem, and the apply calls [`set`](Self::set).
    fn problems(&self) -> Result<Vec<String>> {
        Ok(Vec::new())
    }

    /// Returns the reason why a type that has an undo cannot undo this change. The plan shows it.
    fn why_no_undo(&self, _action: crate::Action) -> Option<String> {
        None
    }

    /// Returns the object as it is, or `None` if it does not exist. Must not change anything, and
    /// must fail if it cannot tell. The SDK compares each field that is not `None` in `self`, also
    /// after `set`.
    fn get(&self) -> Result<Option<Self>>;

    /// Creates the object, or changes the one that [`get`](Self::get) has `found`. Must be safe to
    /// repeat after it was interrupted.
    fn set(&self, found: Option<&Self>) -> Result<()>;

    /// Deletes the object, which exists. `self` has the outputs that [`get`](Self::get) has found.
    fn delete(&self) -> Result<()>;

    /// Returns true if the object exists. With `ensure = "absent"`, the SDK calls only this and
    /// [`delete`](Self::delete), and `self` may have nothing but its identity. For a type with fields that
    /// are outputs, it calls `get` instead.
    fn exists(&self) -> Result<bool> {
        Ok(self.get()?.is_some())
    }

    /// Returns the one spelling of an attribute's value, which may be null. Implement it if the
    /// system takes several for the same, such as names in any case. Pure: no host calls.
    fn normalize(_attribute: &str, value: Value) -> Value {
        value
    }

    /// Returns the resources that come before or after this one, if a manifest has them. Pure: no
    /// host calls.
    fn orders(&self) -> Vec<Order> {
        Vec::new()
    }

    /// Rejects values that the types of the fields allow. Pure: no host calls.
    fn check_attributes(&self) -> Result<(), Diagnostic> {
        Ok(())
    }

    /// Reacts to a change of a subscribed resource, while the object exists.
    fn refresh(&self) -> Result<()> {
        Err(Error::new("the type accepts a refresh, but does not implement it"))
    }

    /// Describes the values that other resources can read once this one is applied.
    fn describe_outputs() -> Vec<Output> {
        Vec::new()
    }

    /// Returns these values as a JSON object, for an object that [`get`](Self::get) has returned.
    fn outputs(&self) -> Result<Value> {
        Ok(Value::Null)
    }

    /// Cleans up after an interrupted change. Sensitive values are not available. By default the
    /// next check decides what is left to do.
    fn recover(&self) -> Result<()> {
        Ok(())
    }

    /// Replaces `HOLDS_DATA`, for a type that learns it when it is loaded.
    #[doc(hidden)]
    fn holds_data() -> bool {
        Self::HOLDS_DATA
    }

    /// Replaces `NEEDS`, for a type that learns them when it is loaded.
    #[doc(hidden)]
    fn needs() -> &'static [Need] {
        Self::NEEDS
    }

    /// Returns the needs of a change with this action. The host refuses the change before it starts, if
    /// policy grants one of their programs or requests in no form. All of `NEEDS` by default.
    fn needs_of(_action: crate::Action) -> Vec<Need> {
        Self::needs().to_vec()
    }

    /// As [`Definition::amend`](crate::Definition::amend).
    #[doc(hidden)]
    fn amend(_description: &mut Description) {}
}

/// Fails with "`ATTRIBUTE` RULE" unless `holds`, for [`Simple::check_attributes`].
pub fn require(holds: bool, attribute: &str, rule: &str) -> Result<(), Diagnostic> {
    holds.then_some(()).ok_or_else(|| Diagnostic::at(attribute, format!("`{attribute}` {rule}")))
}

/// Returns the name of a unit as `systemctl` reads it: without a type such as `.timer`, it is a service.
pub fn full_unit_name(name: &str) -> String {
    let types = [
        "automount",
        "device",
        "mount",
        "path",
        "scope",
        "service",
        "slice",
        "socket",
        "swap",
        "target",
        "timer",
    ];
    if name.rsplit_once('.').is_some_and(|(_, suffix)| types.contains(&suffix)) {
        name.to_owned()
    } else {
        format!("{name}.service")
    }
}
