//! Decides which paths of the node manifests may ask about, with `path_exists`.
//!
//! Questions about packages and users need no permission, because any process can ask them.

use runtime_model::catalog::Catalog;
use runtime_model::node_query::{NodeQueries, NodeQuery, node_queries};

use super::decide::covers;
use super::rule::{patterns, quoted_list};
use super::{Policy, Refusal};

impl Policy {
    /// Returns a refusal for each path that `catalog` may not ask about. Without a policy file it
    /// may ask about all, and with one only about those that it lists.
    pub fn query_refusals(&self, catalog: &Catalog) -> Vec<Refusal> {
        let queries = node_queries(catalog);
        let refuse = |path: &str| {
            let is_denied = covers(&self.deny.files, path.as_bytes());
            if !is_denied
                && self.queries.as_ref().is_none_or(|allowed| covers(allowed, path.as_bytes()))
            {
                return None;
            }
            let reason =
                format!("the policy does not allow the manifest to ask whether `{path}` exists");
            Some(Refusal { reason, rule: (!is_denied).then(|| queries_rule([path].into_iter())) })
        };
        queried_paths(&queries).filter_map(refuse).collect()
    }
}

/// Returns the rule that allows the questions. `None` if they need no permission.
pub(super) fn rule_of_queries(queries: &NodeQueries<'_>) -> Option<String> {
    let mut paths = queried_paths(queries).peekable();
    paths.peek().is_some().then(|| queries_rule(paths))
}

fn queried_paths<'q>(queries: &'q NodeQueries<'_>) -> impl Iterator<Item = &'q str> {
    queries.keys().filter(|(query, _)| *query == NodeQuery::PathExists).map(|(_, path)| *path)
}

fn queries_rule<'p>(paths: impl Iterator<Item = &'p str>) -> String {
    let patterns = patterns(paths.map(str::as_bytes));
    format!("manifest {{\n  read = [{}]\n}}", quoted_list(patterns.iter()))
}
