//! Finds the resources for which the copy does not stand for the node. A guard can look at anything, such as a
//! network interface, so no list of the differences would do.

use std::collections::{BTreeMap, BTreeSet};

use runtime_model::catalog::{Catalog, Resource};
use runtime_model::ids::ResourceId;
use runtime_model::properties::Properties;
use runtime_model::report::{Action, Note, Outcome, Report, Severity};

use super::imitate::list;
use super::note;

/// Words in the sockets of servers that answer from their files, which the copy has.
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

    /// Marks what the copy has left alone, and the node may not, as not rehearsed. Returns notes on the other doubts.
    pub(super) fn correct(&self, report: &mut Report, catalog: &Catalog) -> Vec<Note> {
        let declarations = BTreeMap::from_iter(catalog.resources.iter().map(|it| (&it.id, it)));
        let has_changes = report.summary().changed > 0;
        let (mut needless, mut unconfirmed) = (BTreeSet::new(), BTreeSet::new());
        for resource in &mut report.resources {
            let on_node = self.0.get(&resource.id).copied().filter(|it| *it != resource.outcome);
            let unchanged =
                declarations.get(&resource.id).filter(|_| resource.outcome == Outcome::Unchanged);
            let reason = match on_node {
                Some(on_node) if is_idle(resource.outcome) => Some(format!(
                    "it is {} in the copy, but a plan on the node says `{}`",
                    resource.outcome.as_str(),
                    on_node.as_str().replace('-', " ")
                )),
                _ => unchanged.and_then(|it| stateful_server(it)).map(|server| {
                    format!(
                        "it has asked `{server}` in the copy, and the node may answer otherwise"
                    )
                }),
            };
            if reason.is_some() {
                (resource.outcome, resource.action) = (Outcome::NotRehearsed, Action::Skip);
                (resource.reason, resource.health) = (reason, None);
            } else if on_node.is_some_and(is_idle) && resource.outcome != Outcome::NotRehearsed {
                needless.insert(format!("`{}`", resource.id));
            } else if unchanged
                .is_some_and(|it| has_guard(it) && (has_changes || it.servers().next().is_some()))
            {
                unconfirmed.insert(format!("`{}`", resource.id));
            }
        }
        let notes = [
            (
                Severity::Warning,
                "a plan leaves these alone on the node, but not in the copy",
                needless,
                "the apply may not do what the rehearsal shows for them",
            ),
            (
                Severity::Info,
                "only the copy has answered the guards of these unchanged commands",
                unconfirmed,
                "a guard that looks at the network, a device or a server may answer otherwise in the apply",
            ),
        ];
        let notes = notes.into_iter().filter(|(_, _, addresses, _)| !addresses.is_empty());
        let notes = notes.map(|(severity, text, addresses, hint)| {
            note(severity, format!("{text}: {}", list(addresses.into_iter())), Some(hint))
        });
        notes.collect()
    }
}

fn is_idle(outcome: Outcome) -> bool {
    matches!(outcome, Outcome::Unchanged | Outcome::Skipped)
}

fn has_guard(resource: &Resource) -> bool {
    let properties = Properties::of(resource);
    properties.declares("only_if") || properties.declares("unless")
}

/// Returns a server of the resource that may answer from its memory, as systemd and Docker do.
fn stateful_server(resource: &Resource) -> Option<String> {
    let is_local =
        |name: &String| name.starts_with('/') || LOCAL_HOSTS.iter().any(|it| name.contains(it));
    let servers = resource.servers().map(|it| it.display());
    // Types such as `git` name a far server, and are unchanged without it. A guard may use an address of the node.
    let mut asked = servers.filter(|name| is_local(name) || has_guard(resource));
    asked.find(|name| !DATABASES.iter().any(|it| name.contains(it)))
}
