//! Questions that a manifest asks about a node, with functions such as `path_exists`.

use std::collections::{BTreeMap, BTreeSet};

use host_access::NodePath;
use serde_json::Value as Json;

use super::catalog::Catalog;
use super::expression::{Expression, ExpressionKind};
use super::ids::ResourceId;

/// Maximum length of the name of a user or package, in bytes.
const MAX_NAME_BYTES: usize = 255;

/// A question that only the node can answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum NodeQuery {
    PathExists,
    PackageVersion,
    UserExists,
}

impl NodeQuery {
    const ALL: [Self; 3] = [Self::PathExists, Self::PackageVersion, Self::UserExists];

    /// Returns the name of the function.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::PathExists => "path_exists",
            Self::PackageVersion => "package_version",
            Self::UserExists => "user_exists",
        }
    }

    /// Checks the argument of the function.
    ///
    /// # Errors
    /// Returns a message if it is no absolute path, or no name.
    pub fn check(self, subject: &str) -> Result<(), String> {
        match self {
            Self::PathExists => {
                NodePath::parse(subject.into()).map(drop).map_err(|error| error.to_string())
            }
            Self::PackageVersion | Self::UserExists => {
                let is_name = !subject.is_empty()
                    && subject.len() <= MAX_NAME_BYTES
                    && !subject.contains(char::is_control);
                if is_name { Ok(()) } else { Err("invalid name".to_owned()) }
            }
        }
    }

    /// Returns the question that a call asks, with its argument. `None` for other functions.
    pub fn of_call<'e>(name: &str, arguments: &'e [Expression]) -> Option<(Self, Option<&'e str>)> {
        let query = Self::ALL.into_iter().find(|query| query.as_str() == name)?;
        let subject = match arguments {
            [Expression { kind: ExpressionKind::Literal(Json::String(subject)), .. }] => {
                Some(subject.as_str())
            }
            _ => None,
        };
        Some((query, subject.filter(|subject| query.check(subject).is_ok())))
    }
}

/// Returns the first question in an expression.
pub fn first_query(expression: &Expression) -> Option<NodeQuery> {
    let mut first = None;
    expression.walk(&mut |part| {
        if let ExpressionKind::Call { name, arguments, .. } = &part.kind {
            first = first.or_else(|| Some(NodeQuery::of_call(name, arguments)?.0));
        }
    });
    first
}

/// Questions of a catalog, each with the resources that ask it.
pub type NodeQueries<'c> = BTreeMap<(NodeQuery, &'c str), BTreeSet<&'c ResourceId>>;

/// Returns the questions that the resources of a catalog ask.
pub fn node_queries(catalog: &Catalog) -> NodeQueries<'_> {
    let mut queries = NodeQueries::new();
    for resource in &catalog.resources {
        for expression in resource.expressions() {
            expression.walk(&mut |part| {
                if let ExpressionKind::Call { name, arguments, .. } = &part.kind
                    && let Some((query, Some(subject))) = NodeQuery::of_call(name, arguments)
                {
                    queries.entry((query, subject)).or_default().insert(&resource.id);
                }
            });
        }
    }
    queries
}

/// State of an imaginary node, which answers the questions of a test.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, serde::Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct NodeState {
    /// Paths that exist.
    pub paths: BTreeSet<String>,
    /// Versions of installed packages.
    pub packages: BTreeMap<String, String>,
    /// Users that exist.
    pub users: BTreeSet<String>,
}

impl NodeState {
    /// Returns the answer to a question.
    pub fn answer(&self, query: NodeQuery, subject: &str) -> Json {
        match query {
            NodeQuery::PathExists => Json::Bool(self.paths.contains(subject)),
            NodeQuery::PackageVersion => {
                self.packages.get(subject).cloned().map_or(Json::Null, Json::String)
            }
            NodeQuery::UserExists => Json::Bool(self.users.contains(subject)),
        }
    }
}
