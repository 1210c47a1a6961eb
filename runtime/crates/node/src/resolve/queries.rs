//! Answers questions of the manifest about this node.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use host_functions::Node;
use runtime_model::node_query::NodeQuery;
use serde_json::Value as Json;

/// Maximum duration of reading the installed packages.
const PACKAGE_QUERY_TIMEOUT: Duration = Duration::from_secs(60);

/// Answers of one run. Each question is asked once, before its first use, so that a run does not
/// contradict itself.
pub(super) struct QueryAnswers {
    node: Arc<Node>,
    known: Mutex<BTreeMap<(NodeQuery, String), Json>>,
    packages: OnceLock<Result<BTreeMap<String, String>, String>>,
}

impl QueryAnswers {
    pub(super) fn new(node: &Arc<Node>) -> Self {
        Self { node: Arc::clone(node), known: Mutex::default(), packages: OnceLock::new() }
    }

    /// Returns the answer to a question.
    pub(super) fn get(&self, query: NodeQuery, subject: &str) -> Result<Json, String> {
        let key = (query, subject.to_owned());
        let known = || self.known.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(answer) = known().get(&key) {
            return Ok(answer.clone());
        }

        let answer = match query {
            NodeQuery::PathExists => Json::Bool(
                self.node.path_exists(subject.as_bytes()).map_err(|error| error.to_string())?,
            ),
            NodeQuery::UserExists => {
                Json::Bool(self.node.user(subject).map_err(|error| error.to_string())?.is_some())
            }
            NodeQuery::PackageVersion => {
                let packages = self
                    .packages
                    .get_or_init(|| self.read_packages())
                    .as_ref()
                    .map_err(String::clone)?;
                packages.get(subject).cloned().map_or(Json::Null, Json::String)
            }
        };

        Ok(known().entry(key).or_insert(answer).clone())
    }

    fn read_packages(&self) -> Result<BTreeMap<String, String>, String> {
        let packages = self
            .node
            .installed_packages(Instant::now() + PACKAGE_QUERY_TIMEOUT)
            .map_err(|error| error.to_string())?;
        Ok(packages.into_iter().map(|package| (package.name, package.version)).collect())
    }
}
