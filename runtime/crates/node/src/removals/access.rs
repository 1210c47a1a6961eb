//! Ends the access of people who leave a manifest, and keeps that of the operator.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use host_access::{Domain, PATH};
use host_functions::Node;
use host_functions::accounts::ways_in::AccessLine;
use runtime_model::catalog::{Access, AccessKind, CatalogState, Claim, Resource};
use runtime_model::description::ABSENT;
use runtime_model::ids::ResourceId;
use runtime_model::report::{Outcome, ResourceReport};
use runtime_state::journal::ResourceRecord;

use super::gather::Undeclared;
use super::history::{ClaimsOf, own_claim};
use super::old_objects::{old_object_address, with_granted_paths};
use crate::admission::AdmittedBundle;
use crate::error::NodeError;

fn access_of(resource: &Resource) -> Option<&Access> {
    resource.state.semantics()?.access.as_deref()
}

/// Returns true if `heir` declares each key or rule of `access` again.
pub(super) fn is_repeated(access: &Access, heir: &Resource) -> bool {
    !access.entries.is_empty() && access.entries.iter().all(|old| declares_entry(heir, old))
}

/// Returns true if the resource gives access through this key or rule.
pub(crate) fn declares_entry(resource: &Resource, entry: &str) -> bool {
    let mut declared = access_of(resource).into_iter().flat_map(|access| &access.entries);
    // One type names a key by its data, and another by its whole line.
    declared.any(|own| has_word(own, entry) || has_word(entry, own))
}

fn has_word(line: &str, entry: &str) -> bool {
    line == entry || line.split_whitespace().any(|word| word == entry)
}

/// Returns the deletion that removes `line`.
pub(super) fn revoker<'r>(deleted: &[Undeclared<'r>], line: &AccessLine) -> Option<&'r ResourceId> {
    deleted.iter().find(|object| removes_line(object, line)).map(|object| object.id)
}

fn removes_line(object: &Undeclared<'_>, line: &AccessLine) -> bool {
    let Some(access) = &object.recorded.removal.access else { return false };
    let has_file = |claim: &Claim| {
        claim.key.0 == line.path
            || claim.key.0.strip_suffix(b"**").is_some_and(|prefix| line.path.starts_with(prefix))
    };
    let has_file = object.claims.iter().any(has_file);
    has_file
        && (access.entries.is_empty()
            || access.entries.iter().any(|entry| line.text.contains(entry)))
}

/// Fails if the deletions remove the last SSH key or the last rule of sudo of this run's own login, and
/// the manifest declares no new one. A password does not count, since sshd may not accept it.
pub(super) fn keep_way_in(
    admitted: &AdmittedBundle,
    node: &Arc<Node>,
    recorded: &BTreeMap<ResourceId, ResourceRecord>,
    deleted: &[Undeclared<'_>],
) -> Result<(), NodeError> {
    let id = node.own_logins()[0];
    let has_access = deleted.iter().any(|object| object.recorded.removal.access.is_some());
    let Some(login) =
        (has_access && node.root().is_system()).then(|| node.owner_names(id, 0).ok()?.0).flatten()
    else {
        return Ok(());
    };

    let mut keys = node.ssh_keys(&login);
    // sshd may read the keys from another place than the home.
    for object in deleted {
        if object
            .recorded
            .removal
            .access
            .as_ref()
            .is_some_and(|access| access.account.as_ref() == Some(&login))
        {
            let files = object.claims.iter().filter(|claim| claim.domain == PATH);
            keys.extend(files.flat_map(|file| node.access_lines(&file.key.0)));
        }
    }

    let rules = if id == 0 { Vec::new() } else { node.sudo_rules(&login, &node.sudo_files()) };

    for (kind, way, lines) in
        [(AccessKind::Login, "SSH key", keys), (AccessKind::Privilege, "rule of sudo", rules)]
    {
        let gives_new_way = |resource: &Resource| {
            let is_new = recorded
                .get(&resource.id)
                .is_none_or(|last| resource.state.desired() != Some(&last.inputs));
            is_new
                && access_of(resource).is_some_and(|new| {
                    new.kind == kind && new.account.as_ref().is_none_or(|account| *account == login)
                })
        };

        let revokers: Option<Vec<_>> = lines.iter().map(|line| revoker(deleted, line)).collect();
        if let Some(&resource) = revokers.unwrap_or_default().first()
            && !admitted.catalog.resources.iter().any(gives_new_way)
        {
            return Err(NodeError::needs_option(
                "--allow-removals",
                format!(
                    "deleting `{resource}` would take the last {way} from `{login}`, the login of this run"
                ),
                "if there is another way in,",
            ));
        }
    }

    Ok(())
}

/// Access that an earlier run has given, through a resource with a `control`.
///
/// A skipped resource keeps its object, but an operator who removes a label from a host expects the
/// access to end. So such an object is stuck.
pub(crate) struct GatedAccess {
    id: ResourceId,
    /// True if the controller knew that the condition is false.
    is_always_skipped: bool,
    /// Resources that declare the same object.
    heirs: Vec<ResourceId>,
    report: ResourceReport,
}

impl GatedAccess {
    pub(super) fn find(
        admitted: &AdmittedBundle,
        node: &Node,
        recorded: &BTreeMap<ResourceId, ResourceRecord>,
        own: &ClaimsOf,
    ) -> Vec<Self> {
        let resources = &admitted.catalog.resources;
        let declared = LazyCell::new(|| {
            resources
                .iter()
                .map(|resource| {
                    (
                        &resource.id,
                        with_granted_paths(node, (admitted, resource), resource.all_claims()),
                    )
                })
                .collect::<Vec<_>>()
        });

        let of_resource = |(id, is_always_skipped): (&ResourceId, bool)| {
            let record = recorded.get(id)?;
            let claims = own.get(id)?;
            let claim = own_claim(id, claims)?;
            let is_open_account = claim.domain == Domain::User.as_str()
                && record.inputs.json()["ensure"] != ABSENT
                && (record.removal.is_created
                    || node.person_can_log_in(&claim.key.to_string(), |_| true));
            if !record.removal.deletes || !(record.removal.access.is_some() || is_open_account) {
                return None;
            }

            let is_same = |other: &Claim| other.overlaps(claim) && !other.can_coexist_with(claim);
            let heirs = declared.iter().filter(|(heir, claims)| {
                admitted.may_inherit(&heir.type_name, &id.type_name) && claims.iter().any(is_same)
            });
            let address = old_object_address(id, claim).unwrap_or_else(|| id.clone());
            let why = "its `control` is false now, but it may still give access; to delete it, leave it out with \
                       `for_each` instead";
            Some(Self {
                id: id.clone(),
                is_always_skipped,
                heirs: heirs.map(|(heir, _)| (*heir).clone()).collect(),
                report: super::stuck_unless_disowned(
                    &address,
                    why,
                    &admitted.catalog.owner,
                    Some(claim),
                )
                .into_report(address),
            })
        };

        let gated = resources.iter().filter_map(|resource| {
            let is_always_skipped = resource.state == CatalogState::Skipped;
            (is_always_skipped || resource.control.is_some())
                .then_some((&resource.id, is_always_skipped))
        });
        let in_roles = recorded.keys().filter(|id| admitted.catalog.is_in_skipped_role(id));
        gated.chain(in_roles.map(|id| (id, true))).filter_map(of_resource).collect()
    }

    /// Returns the resource, if its report is certain before the run.
    pub(super) fn always_skipped(&self) -> Option<ResourceId> {
        (self.is_always_skipped && self.heirs.is_empty()).then(|| self.id.clone())
    }

    /// Returns a report for each access that no resource of the run has managed.
    pub(crate) fn unmanaged(all: &[Self], run: &[ResourceReport]) -> Vec<ResourceReport> {
        let skipped = run.iter().filter(|report| report.outcome == Outcome::Skipped);
        let skipped: BTreeSet<_> = skipped.map(|report| &report.id).collect();
        let is_unmanaged = |gated: &&Self| {
            (gated.is_always_skipped || skipped.contains(&gated.id))
                && gated.heirs.iter().all(|heir| skipped.contains(heir))
        };
        all.iter().filter(is_unmanaged).map(|gated| gated.report.clone()).collect()
    }
}
