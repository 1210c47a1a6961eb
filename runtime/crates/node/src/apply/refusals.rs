//! Puts the refusals of a run before its deletions. An edit often replaces one object with another, and the old object
//! must stay if the new one is refused.
//!
//! A run with deletions first makes a plan. Each deletion then requires the resources that have failed in this plan. So a
//! failure that the run itself cures, such as a missing package, only delays the deletions.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use host_access::Domain;
use host_functions::Node;
use runtime_model::catalog::{Effect, Resource};
use runtime_model::description::ABSENT;
use runtime_model::report::{Action, Outcome, OutcomeClass, ResourceReport};
use runtime_state::journal::JournalError;
use serde_json::Value as Json;
use tokio::runtime::Handle;

use super::{PlannedFiles, Row, RunObserver, WalkOptions, WalkState, walk};
use crate::admission::AdmittedBundle;
use crate::ending::Ending;
use crate::resolve::{NodeResource, ResolvedCatalog, ResolvedResource};

const PACKAGE_QUERY_TIMEOUT: Duration = Duration::from_secs(60);

/// What the plan says about a resource.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Forecast {
    Deletion,
    /// A deletion that ends access.
    Revocation,
    /// The resource fails, unless the deletions at these positions remove the cause.
    Refusal {
        cures: Vec<usize>,
    },
    Other,
}

/// Returns true if the run may delete an object, and also manages others.
pub fn may_replace_objects(plan: &ResolvedCatalog, rows: &[Row]) -> bool {
    let mut may_delete = false;
    let mut has_declaration = false;

    for (planned, row) in plan.resources.iter().zip(rows) {
        match planned {
            NodeResource::Resolved(resolved) if resolved.is_removal() => may_delete = true,
            NodeResource::Resolved(resolved) => {
                may_delete |= has_new_ensure(resolved, row);
                has_declaration = true;
            }
            _ => has_declaration = true,
        }
    }

    may_delete && has_declaration && rows.len() > 1
}

/// Returns true if `ensure` has changed since the last run, or if a new resource is absent.
fn has_new_ensure(resolved: &ResolvedResource, row: &Row) -> bool {
    match &row.record {
        Some(record) if record.inputs == resolved.desired_with_provider => false,
        Some(record) => {
            let ensure = &resolved.desired.json()["ensure"];
            *ensure == ABSENT || *ensure != record.inputs.json()["ensure"]
        }
        None => {
            resolved.desired.text().contains(ABSENT) && resolved.desired.json()["ensure"] == ABSENT
        }
    }
}

/// Makes the deletions in `rows` require the resources that fail in `dry_run`.
///
/// # Errors
/// Those of [`walk`].
pub fn hold_back_deletions(
    rows: &mut [Row],
    mut dry_run: WalkState,
    admitted: &AdmittedBundle,
    plan: &ResolvedCatalog,
    options: WalkOptions,
    runtime: &Handle,
) -> Result<(), JournalError> {
    let catalog = &*admitted.catalog;
    let copy = copy_for_dry_run(plan, &catalog.resources);
    dry_run.preview = PlannedFiles::new(&dry_run, catalog, &copy, runtime);

    // A precondition, the policy or a missing provider has ended such a resource. Nothing that it requires can change that.
    let is_certain = |index: usize| matches!(&plan.resources[index], NodeResource::Ended(report) if is_refusal(report));
    for index in (0..rows.len()).filter(|index| is_certain(*index)) {
        rows[index].prerequisites.clear();
        dry_run.rows[index].prerequisites.clear();
    }

    let dry_run = Arc::new(dry_run);
    let options = WalkOptions { fail_fast: false, ..options };
    let reports = walk(&dry_run, catalog, copy, options, &NoObserver, runtime)?;

    for (row, report) in rows.iter_mut().zip(&reports) {
        row.was_seen = matches!(report.action, Action::Delete | Action::Replace)
            || report.outcome == Outcome::Stuck;
    }

    if !reports.iter().any(is_refusal) {
        return Ok(());
    }

    let forecasts = forecasts(&dry_run, plan, &catalog.resources, &reports);
    let prerequisites: Vec<&[usize]> = rows.iter().map(|row| &row.prerequisites[..]).collect();
    let waiting = waiting_deletions(&forecasts, &prerequisites);

    // A foreign module could fail on purpose, so it holds back only what foreign modules have made.
    let is_foreign = |index: usize| admitted.is_foreign(&catalog.resources[index].id.type_name);
    for (refused, forecast) in forecasts.iter().enumerate() {
        if !matches!(forecast, Forecast::Refusal { .. }) {
            continue;
        }
        for &deletion in &waiting {
            if !is_foreign(refused) || is_foreign(deletion) {
                rows[deletion].prerequisites.push(refused);
                rows[deletion].is_held_back = true;
            }
        }
    }

    // Other work goes on without the deletions, unless the manifest itself requires one of them.
    for index in 0..rows.len() {
        if rows[index].is_held_back {
            continue;
        }
        for first in rows[index].prerequisites.clone() {
            let is_declared_order = || {
                !catalog.resources[first].is_removal
                    && forecasts[index] != Forecast::Revocation
                    && !dry_run
                        .subscriptions
                        .subscribers(&catalog.resources[first].id)
                        .contains(&catalog.resources[index].id)
            };
            if rows[first].is_held_back && !is_declared_order() {
                rows[index].optional_prerequisites.insert(first);
            }
        }
    }
    Ok(())
}

/// Returns the deletions that wait for the refusals: all that no refused resource may need first.
fn waiting_deletions(forecasts: &[Forecast], prerequisites: &[&[usize]]) -> Vec<usize> {
    let mut open = Vec::new();
    for (index, forecast) in forecasts.iter().enumerate() {
        if let Forecast::Refusal { cures } = forecast {
            open.push(index);
            open.extend(cures);
        }
    }

    let mut needed = BTreeSet::new();
    while let Some(index) = open.pop() {
        if needed.insert(index) {
            open.extend(prerequisites[index]);
        }
    }

    (0..forecasts.len())
        .filter(|index| forecasts[*index] == Forecast::Deletion && !needed.contains(index))
        .collect()
}

/// Returns the resources for a dry run that leaves no trace in the real one.
fn copy_for_dry_run(plan: &ResolvedCatalog, resources: &[Resource]) -> ResolvedCatalog {
    let mut copies = Vec::new();

    for (planned, resource) in plan.resources.iter().zip(resources) {
        // An apply runs a guard without a sandbox, so no guard may run before its turn.
        let has_guard =
            resource.claims.is_empty() && resource.any_program_effect("query").is_some();

        copies.push(match planned {
            NodeResource::Ended(report) => NodeResource::Ended(report.clone()),
            NodeResource::Resolved(resolved) if !has_guard => {
                NodeResource::Resolved(resolved.clone())
            }
            _ => NodeResource::Ended(Box::new(ResourceReport {
                action: if resource.is_removal { Action::Delete } else { Action::Skip },
                ..Ending::Planned.into_report(resource.id.clone())
            })),
        });
    }

    ResolvedCatalog {
        resources: copies,
        groups: plan.groups.clone(),
        assets: Arc::clone(&plan.assets),
        outputs: Default::default(),
        conflicts: Vec::new(),
    }
}

fn is_refusal(report: &ResourceReport) -> bool {
    report.outcome.class() == OutcomeClass::Failed
        || matches!(report.outcome, Outcome::NoProvider | Outcome::CannotPlan)
}

fn forecasts(
    run: &WalkState,
    plan: &ResolvedCatalog,
    resources: &[Resource],
    reports: &[ResourceReport],
) -> Vec<Forecast> {
    let mut forecasts = vec![Forecast::Other; reports.len()];
    let mut revoked = BTreeSet::new();
    let mut names = Vec::new();

    for (index, planned) in plan.resources.iter().enumerate() {
        let NodeResource::Resolved(resolved) = planned else { continue };
        let report = &reports[index];
        let deletes = report.outcome == Outcome::WouldChange && report.action == Action::Delete;
        if !resolved.is_removal() && !deletes {
            continue;
        }

        if ends_access(&run.node, resolved, &run.rows[index]) {
            forecasts[index] = Forecast::Revocation;
            revoked.insert(resolved.id());
        } else {
            forecasts[index] = Forecast::Deletion;
            names.push((index, object_names(&run.node, resolved)));
        }
    }

    for (index, report) in reports.iter().enumerate() {
        // A unit keeps its peers until it stops, and an account cannot go before its jobs.
        let mut required = run.rows[index].record.iter().flat_map(|last| &last.removal.requires);
        if forecasts[index] == Forecast::Deletion && required.any(|id| revoked.contains(id)) {
            forecasts[index] = Forecast::Revocation;
        }

        if !resources[index].is_removal && is_refusal(report) {
            let is_checked = matches!(plan.resources[index], NodeResource::Resolved(_));
            let message = report.failure.as_ref().map(|failure| &failure.message);
            let message = message.or(report.reason.as_ref()).map_or("", String::as_str);
            let cures = names.iter().filter(|(_, names)| is_checked && mentions(message, names));
            forecasts[index] =
                Forecast::Refusal { cures: cures.map(|(deletion, _)| *deletion).collect() };
        }
    }
    forecasts
}

/// Returns true if somebody may lose a login, a right or an open port with this deletion.
fn ends_access(node: &Node, deletion: &ResolvedResource, row: &Row) -> bool {
    let is_whole_firewall = |effect: &Effect| {
        effect.domain == Domain::Firewall.as_str()
            && effect.qualifier.is_none()
            && effect.actions.iter().any(|action| action == "write")
    };

    row.record.as_ref().is_some_and(|record| record.removal.access.is_some())
        || !deletion.module().description().rights.is_empty()
        || (deletion.semantics().may_end_login && !deletion.has_effect(is_whole_firewall))
        || deletion.claims().any(|claim| node.object_gives_access(&claim.domain, &claim.key.0))
}

/// Returns the names under which an error may mention what the deletion removes.
fn object_names(node: &Node, deletion: &ResolvedResource) -> BTreeSet<String> {
    let mut names = BTreeSet::new();

    for claim in deletion.claims() {
        let name = claim.key.to_string();
        if claim.domain == Domain::Package.as_str() {
            let files = node.files_of_package(&name, Instant::now() + PACKAGE_QUERY_TIMEOUT);
            names.extend(files.unwrap_or_default());
        }
        if claim.is_in_own_domain() {
            let identity: Vec<Json> = serde_json::from_str(&name).unwrap_or_default();
            names.extend(identity.iter().filter_map(Json::as_str).map(str::to_owned));
        }
        names.insert(name);
    }
    names
}

/// Returns true if one of the names is a word of the message.
fn mentions(message: &str, names: &BTreeSet<String>) -> bool {
    let mut words = message.split(|c: char| c.is_whitespace() || "`'\",;:()".contains(c));
    words.any(|word| !word.is_empty() && names.contains(word))
}

struct NoObserver;

impl RunObserver for NoObserver {
    fn run_started(&self, _total: usize) {}

    fn resource_finished(&self, _report: &ResourceReport) {}
}

#[cfg(test)]
mod tests {
    use super::Forecast::{Deletion, Other, Refusal, Revocation};
    use super::*;

    #[test]
    fn deletion_waits_unless_refused_resource_may_need_it() {
        let refusal = |cures: &[usize]| Refusal { cures: cures.to_vec() };
        let cases: [(_, [&[usize]; 3], &[usize]); 6] = [
            ([refusal(&[]), Deletion, Deletion], [&[], &[], &[1]], &[1, 2]),
            ([refusal(&[]), Revocation, Deletion], [&[], &[2], &[]], &[2]),
            ([refusal(&[1]), Deletion, Deletion], [&[], &[], &[1]], &[2]),
            ([refusal(&[2]), Deletion, Deletion], [&[], &[], &[1]], &[]),
            ([Deletion, Other, refusal(&[])], [&[], &[0], &[1]], &[]),
            ([Deletion, refusal(&[]), Deletion], [&[], &[0], &[]], &[2]),
        ];

        for (forecasts, prerequisites, waiting) in cases {
            assert_eq!(waiting_deletions(&forecasts, &prerequisites), waiting, "{forecasts:?}");
        }
    }

    #[test]
    fn message_mentions_only_whole_names() {
        let names = ["cron".to_owned(), "/etc/a.conf".to_owned()].into();

        for (message, expected) in [
            ("`/etc/a.conf` is in the way", true),
            ("cron and anacron would both run", true),
            ("`/etc/a.conf.d` is in the way", false),
            ("`/usr/lib/systemd/system/cron.service` is in the way", false),
        ] {
            assert_eq!(mentions(message, &names), expected, "{message}");
        }
    }
}
