//! The objects that exist on a node. The host answers a [`survey::Query`], a type turns the answer into [`Finding`]s,
//! the node drops those that a manifest explains, and the controller shows or exports the rest.

pub mod survey;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

/// The types that list their objects, each with the attributes that an export may set, in their order.
///
/// The controller refuses all others, so a node cannot set `exclusive`, or name a file of the controller.
pub const LISTING_TYPES: [(&str, &str); 7] = [
    ("package", "name hold"),
    ("group", "name gid system"),
    ("user", "name uid system group groups comment home manage_home shell expires password_hash"),
    ("ssh_key", "user path keys"),
    ("file", "path ensure target owner group mode parents validate"),
    ("service", "name ensure enabled masked"),
    (
        "container",
        "name engine image command entrypoint user environment ports volumes networks labels health options restart running",
    ),
];

/// Objects, and a message for each place that could not be looked at.
#[derive(Debug, Serialize, Deserialize)]
pub struct Listing<T> {
    pub items: Vec<T>,
    pub gaps: Vec<String>,
}

impl<T> Default for Listing<T> {
    fn default() -> Self {
        Self { items: Vec::new(), gaps: Vec::new() }
    }
}

impl<T> Listing<T> {
    /// Returns the value, or adds the error as a gap at `place`.
    pub fn or_gap<V>(
        &mut self,
        place: &str,
        result: Result<V, impl std::fmt::Display>,
    ) -> Option<V> {
        result.map_err(|error| self.gaps.push(format!("{place}: {error}"))).ok()
    }
}

/// The sections of the report, access first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Category {
    Accounts,
    SshKeys,
    SudoRules,
    Ports,
    Containers,
    Units,
    CronJobs,
    Repositories,
    Packages,
    #[default]
    Files,
}

/// An object of the node.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Finding {
    /// `KIND:NAME`. A part of an object continues the id of the object, after a `/`.
    pub id: String,
    pub category: Category,
    /// A few words for the report, without content and command lines.
    pub summary: String,
    /// Text that changes with the object, and has nothing secret. The node replaces it with a fingerprint.
    pub version: String,
    /// The claim that explains the object, if a manifest has it.
    pub claim: Claim,
    /// Domain and key that `resource` would claim as a whole.
    pub whole: Option<(String, String)>,
    /// The regular file whose content belongs to the object.
    pub file: Option<survey::RegularFile>,
    /// `None` if the object cannot be exported.
    pub resource: Option<Resource>,
    /// Advice about the part of the object that an export lacks.
    pub note: Option<String>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Claim {
    pub domain: String,
    pub key: String,
    /// Empty for the whole object.
    pub part: String,
    /// Needed in the desired state of a resource that claims the whole object.
    pub proof: Option<Proof>,
}

#[derive(Debug, Serialize, Deserialize)]
pub enum Proof {
    Text(String),
    /// The present content of the claimed file.
    Content,
}

/// A declaration. Those with the same `id` are merged, and so are their lists.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Resource {
    /// `TYPE:NAME`.
    pub id: String,
    pub attributes: BTreeMap<String, Value>,
    pub content: Option<Content>,
    /// Ids of further objects to export with this one.
    pub needs: Vec<String>,
    /// Id of the service that this object configures, if the node has that service.
    pub service: Option<String>,
}

#[derive(Debug, Serialize, Deserialize)]
pub enum Value {
    Plain(Json),
    /// One resource for each text.
    Each(Vec<String>),
    Secret(Secret),
    /// A map with a secret for each of these keys.
    Secrets(Vec<String>),
    /// A value with a secret, for an attribute that accepts no sensitive value.
    Withheld(Secret),
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub enum Content {
    Text(Vec<Part>),
    Bytes(Vec<u8>),
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub enum Part {
    Plain(String),
    Secret(Secret),
}

/// A value that becomes a sensitive variable.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Secret {
    pub name: String,
    /// Only with `--reveal`.
    pub value: Option<Json>,
}

impl Secret {
    pub fn named(name: &str) -> Self {
        Self { name: name.to_owned(), value: None }
    }
}

impl Finding {
    pub fn new(category: Category, id: String, summary: impl Into<String>) -> Self {
        Self { id, category, summary: summary.into(), ..Self::default() }
    }

    /// Says that the finding is the whole object with this claim.
    #[must_use]
    pub fn of(self, domain: &str, key: &str) -> Self {
        let claim = Claim { domain: domain.into(), key: key.into(), ..Claim::default() };
        Self { claim, whole: Some((domain.into(), key.into())), ..self }
    }

    #[must_use]
    pub fn declared(self, resource: Resource) -> Self {
        Self { resource: Some(resource), ..self }
    }

    #[must_use]
    pub fn not_exported(self, reason: &str) -> Self {
        Self { resource: None, note: Some(reason.into()), ..self }
    }
}

impl Resource {
    /// `attributes` is an object. Its empty members are left out.
    pub fn new(id: &str, attributes: Json) -> Self {
        let members = attributes.as_object().into_iter().flatten();
        let attributes = members
            .filter(|(_, value)| !["null", "\"\"", "[]", "{}"].contains(&&*value.to_string()))
            .map(|(name, value)| (name.clone(), Value::Plain(value.clone())));
        Self { id: id.into(), attributes: attributes.collect(), ..Self::default() }
    }

    #[must_use]
    pub fn with(mut self, attribute: &str, value: Value) -> Self {
        self.attributes.insert(attribute.into(), value);
        self
    }
}

/// The controller's question to a node.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Request {
    /// Ids of objects. With `lists`, an id also selects the findings beneath it, and no id selects all.
    pub objects: Vec<String>,
    pub lists: bool,
    /// True to return the resources.
    pub exports: bool,
    pub reveal: bool,
}

/// The node's answer.
#[derive(Debug, Serialize, Deserialize)]
pub struct Discovery {
    pub host: String,
    pub findings: Listing<Finding>,
}
