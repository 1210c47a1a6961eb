//! Finds the resources whose outcome in the copy may not hold on the node.

use std::collections::BTreeMap;

use runtime_model::catalog::{Catalog, Resource};
use runtime_model::ids::ResourceId;
use runtime_model::properties::Properties;
use runtime_model::report::{Action, Note, Outcome, Report, Severity};

use super::imitate::list;
use super::note;

/// Words in the sockets of databases. Their resource types read only what lies in files, which the copy has.
const DATABASES: [&str; 2] = ["mysql", "postgres"];

/// Words in the addresses of servers on the same machine.
const LOCAL_HOSTS: [&str; 4] = ["127.0.0.1", "[::1]", "localhost", "unix:"];

/// Outcomes of a plan on the node, for the resources that have another one in the unchanged copy.
pub(super) struct PlanDifferences(BTreeMap<ResourceId, Outcome>);

impl PlanDifferences {
    pub(super) fn of(node_plan: &Report, copy_plan: &Report) -> Self {
        let in_copy =
            BTreeMap::from_iter(copy_plan.resources.iter().map(|it| (&it.id, it.outcome)));
        let differing =
            node_plan.resources.iter().filter(|it| in_copy.get(&it.id) != Some(&it.outcome));
        Self(differing.map(|it| (it.id.clone(), it.outcome)).collect())
    }

    /// Marks an unchanged or skipped resource as not rehearsed, unless the node confirms that outcome.
    /// Returns a warning about the resources that only the copy would change.
    pub(super) fn correct(&self, report: &mut Report, catalog: &Catalog) -> Option<Note> {
        let declarations = BTreeMap::from_iter(catalog.resources.iter().map(|it| (&it.id, it)));
        let has_changes = report.summary().changed > 0;
        let mut needless = Vec::new();
        for resource in &mut report.resources {
            let on_node = self.0.get(&resource.id).copied().filter(|it| *it != resource.outcome);
            let reason = match (resource.outcome, on_node) {
                (in_copy, Some(on_node)) if is_idle(in_copy) => Some(format!(
                    "it is {} in the copy, but a plan on the node says `{}`",
                    in_copy.as_str(),
                    on_node.as_str().replace('-', " ")
                )),
                (Outcome::Unchanged, None) => {
                    declarations.get(&resource.id).and_then(|it| why_unconfirmed(it, has_changes))
                }
                _ => None,
            };
            if reason.is_some() {
                (resource.outcome, resource.action) = (Outcome::NotRehearsed, Action::Skip);
                (resource.reason, resource.health) = (reason, None);
            } else if on_node.is_some_and(is_idle) && resource.outcome != Outcome::NotRehearsed {
                needless.push(format!("`{}`", resource.id));
            }
        }
        let needless = list(needless.into_iter());
        let message =
            format!("a plan leaves these alone on the node, but not in the copy: {needless}");
        let hint = Some("the apply may not do what the rehearsal shows for them");
        (!needless.is_empty()).then(|| note(Severity::Warning, message, hint))
    }
}

fn is_idle(outcome: Outcome) -> bool {
    matches!(outcome, Outcome::Unchanged | Outcome::Skipped)
}

/// Returns true if a program that the manifest chooses gives the answer. It can look at anything.
fn has_own_check(resource: &Resource) -> bool {
    let properties = Properties::of(resource);
    properties.declares("only_if")
        || properties.declares("unless")
        || (resource.id.type_name.as_str() == "query" && properties.declares("command"))
}

/// Returns why the plan on the node cannot confirm that the resource is unchanged.
fn why_unconfirmed(resource: &Resource, has_changes: bool) -> Option<String> {
    let has_own_check = has_own_check(resource);
    // Types such as `git` name a remote server, and are unchanged without it.
    let may_differ = |server: &String| {
        let has_any = |words: &[&str]| words.iter().any(|it| server.contains(it));
        has_own_check
            || ((server.starts_with('/') || has_any(&LOCAL_HOSTS)) && !has_any(&DATABASES))
    };
    match resource.servers().map(|it| it.display()).find(may_differ) {
        Some(server) => {
            Some(format!("it has asked `{server}` in the copy, and the node may answer otherwise"))
        }
        None => (has_own_check && has_changes).then(|| {
            "it is unchanged in the copy, but its check may answer otherwise on the changed node".to_owned()
        }),
    }
}
