//! Reloads systemd at the end of an apply, and reports the units that have failed during the run.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use host_access::Domain;
use host_drivers::systemd::is_read_at_reload;
use host_functions::Node;
use runtime_model::catalog::{Catalog, CatalogState, Effect, Resource};
use runtime_model::ids::{OwnerName, SecretSlot};
use runtime_model::key::Key;
use runtime_model::report::{Note, Outcome, ResourceReport, Severity};
use runtime_state::{RunEnding, RunKind, StateView};

use crate::ending::Ending;
use crate::error::NodeError;

const SYSTEMD_TIMEOUT: Duration = Duration::from_secs(120);

/// Notes the files of systemd that the last apply may have written without a reload, because it
/// was killed or has failed.
pub(crate) fn note_unread_files(
    node: &Node,
    view: &StateView,
    owner: &OwnerName,
) -> Result<(), NodeError> {
    let Some(last) = view.runs(Some(owner), 1)?.pop() else { return Ok(()) };
    let has_ended_well = matches!(last.ending, Some(RunEnding::Converged | RunEnding::Incomplete));
    if last.kind == RunKind::Apply && !has_ended_well {
        for holding in view.holdings(Some(owner), None)? {
            if is_read_at_reload(&holding.held.claim.key.0) {
                node.systemd().mark_awaiting_reload(&holding.held.resource.to_string());
            }
        }
    }
    Ok(())
}

/// Makes systemd read the files that have changed since its last reload. If it does not, their
/// resources have failed.
pub(crate) fn reload(node: &Node, reports: &mut [ResourceReport]) {
    let writers = node.systemd().take_resources_awaiting_reload();
    if !writers.is_empty()
        && node.systemd().is_init()
        && let Err(error) = node.systemd().daemon_reload(Instant::now() + SYSTEMD_TIMEOUT)
    {
        for report in reports {
            let has_converged = matches!(report.outcome, Outcome::Changed | Outcome::Unchanged);
            if has_converged && writers.contains(&report.id.to_string()) {
                let reason = format!("systemd has not read its files again: {error}");
                Ending::FailedAfterwards(reason).write_to(report);
            }
        }
    }
}

/// Returns the resources that come right after one that may hold a secret. A daemon that cannot parse
/// a file may log a piece of the secret, which no search for the whole value finds.
pub(crate) fn followers_of_secrets(catalog: &Catalog) -> BTreeSet<String> {
    let mut holders: BTreeSet<_> =
        catalog.secrets.iter().filter_map(SecretSlot::resource).collect();
    let sensitive = catalog.resources.iter().filter(|resource| match &resource.state {
        CatalogState::Compiled { semantics, .. } => semantics.sensitive,
        CatalogState::Deferred { .. } => true,
        CatalogState::Skipped => false,
    });
    holders.extend(sensitive.map(|resource| resource.id.clone()));
    let edges = catalog.edges.iter().filter(|edge| holders.contains(&edge.prerequisite));
    edges.map(|edge| edge.dependent.to_string()).collect()
}

/// Returns a warning for each unit that has failed since `began`, unless a failed resource names it.
pub(crate) fn failure_notes(
    node: &Node,
    catalog: &Catalog,
    reports: &[ResourceReport],
    began: Instant,
) -> Vec<Note> {
    // A rehearsal lists the failed units itself.
    let is_rehearsal = host_base::rehearsal::settings().is_some();
    if is_rehearsal || reports.iter().all(|report| report.outcome != Outcome::Changed) {
        return Vec::new();
    }

    let failed = catalog
        .resources
        .iter()
        .zip(reports)
        .filter(|(_, report)| report.outcome == Outcome::Failed);
    let effects = failed.flat_map(|(resource, _)| resource.all_effects());
    let units = effects.filter(|effect| effect.domain == Domain::Unit.as_str());
    let named: BTreeSet<_> = units.map(|effect| effect.key.to_string()).collect();

    let failures =
        node.systemd().recent_failures(began.elapsed(), Instant::now() + SYSTEMD_TIMEOUT);
    let others = failures.into_iter().flatten().filter(|(unit, wholes)| {
        !named.contains(unit) && !wholes.iter().any(|whole| named.contains(whole))
    });

    let note = |(unit, _)| Note {
        kind: None,
        severity: Severity::Warning,
        message: format!("the unit `{unit}` has failed during this run"),
        hint: Some(format!("run `journalctl -u {unit}` to read its log")),
    };
    others.map(note).collect()
}

/// Returns the unit that a refresh of the resource restarts or reloads.
pub(crate) fn refreshed_unit(resource: &Resource) -> Option<&Key> {
    let is_refreshed = |effect: &&Effect| {
        effect.domain == Domain::Unit.as_str()
            && effect.actions.iter().any(|action| action == "restart")
    };
    resource.effects.iter().find(is_refreshed).map(|effect| &effect.key)
}
