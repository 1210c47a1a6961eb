//! One row for each resource of a run, with all that the run knows about it before the walk.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use runtime_model::catalog::{CatalogState, Edge};
use runtime_model::ids::ResourceId;
use runtime_model::key::Key;
use runtime_model::report::ResourceReport;
use runtime_state::journal::IntendedState;
use runtime_state::journal::ResourceRecord;

use crate::admission::AdmittedBundle;
use crate::ending::Ending;

/// A row has the position of its resource in the catalog. A plan and an apply make the same rows.
#[derive(Clone, Default)]
pub struct Row {
    /// Record of the last run, also if the resource had another address then.
    pub record: Option<ResourceRecord>,
    /// Reason why this version of the module cannot read the record.
    pub incompatibility: Option<String>,
    /// Reason why an interrupted change is not recovered yet.
    pub unresolved: Option<String>,
    /// The object of this creation may exist without a record.
    pub interrupted_creation: Option<IntendedState>,
    /// True if the last change has failed. False in an apply, which recovers it first.
    pub follows_failure: bool,
    /// Time that recovery has used of the resource's deadline.
    pub recovery_time: Duration,
    /// Positions of the resources that must end first.
    pub prerequisites: Vec<usize>,
    /// Those of `prerequisites` that need not succeed.
    pub optional_prerequisites: BTreeSet<usize>,
    /// Those of `prerequisites` that only the foreign module of the resource asks for.
    pub chosen_prerequisites: BTreeSet<usize>,
    /// Units of the services that subscribe to the resource.
    pub subscribed_units: BTreeSet<String>,
    /// Paths that runs have created for earlier objects of the resource.
    pub paths_of_old_objects: Vec<Key>,
    /// Reason why the last apply has failed to delete the object. `None` in an apply, which tries again.
    pub failed_deletion: Option<String>,
    /// Names a resource that stays and needs the object, so that its deletion must wait.
    pub needed_by: Option<String>,
    /// True for a deletion whose files only runs have changed.
    pub is_untouched: bool,
    /// True if the plan before this apply has found an object to delete or replace.
    pub was_seen: bool,
    /// True for a deletion that waits for the resources which the run expects to refuse.
    pub is_held_back: bool,
    /// In a plan: the commands of the resource's health checks, as of the last apply.
    pub known_checks: Vec<Vec<String>>,
}

impl Row {
    /// Returns the report of the resource if an interrupted change blocks it.
    pub(super) fn unresolved_report(&self, id: &ResourceId) -> Option<Box<ResourceReport>> {
        Some(Box::new(self.unresolved_ending()?.into_report(id.clone())))
    }

    pub(super) fn unresolved_ending(&self) -> Option<Ending> {
        let why = self.unresolved.as_ref()?;
        Some(Ending::Unresolved(format!("an interrupted change is not recovered yet: {why}")))
    }
}

/// Joins stored data, which has addresses, to the rows of a catalog.
pub struct RowJoin<'c> {
    positions: HashMap<&'c ResourceId, usize>,
    pub rows: Vec<Row>,
}

impl<'c> RowJoin<'c> {
    /// Makes the rows with their edges. Admission guarantees that edges name resources of the catalog.
    pub fn new(admitted: &'c AdmittedBundle) -> Self {
        let catalog = &admitted.catalog;
        let positions: HashMap<_, _> =
            catalog.resources.iter().map(|resource| &resource.id).zip(0..).collect();
        let mut rows: Vec<_> = catalog.resources.iter().map(|_| Row::default()).collect();

        for edge in &catalog.edges {
            let first = positions[&edge.prerequisite];
            let then = positions[&edge.dependent];
            rows[then].prerequisites.push(first);
            let subscriber = &catalog.resources[then];
            if edge.reason.is_subscription() && subscriber.state != CatalogState::Skipped {
                rows[first]
                    .subscribed_units
                    .extend(crate::units::refreshed_unit(subscriber).map(Key::to_string));
            }
        }

        // A foreign module may put its resource before any other. If its failure blocked those, it could stop a revocation.
        let is_imposed = |edge: &&Edge| {
            edge.reason.is_derived()
                && admitted.is_foreign(&edge.prerequisite.type_name)
                && edge.prerequisite.type_name != edge.dependent.type_name
        };
        let (imposed, declared): (Vec<_>, Vec<_>) = catalog.edges.iter().partition(is_imposed);
        for edge in imposed {
            rows[positions[&edge.dependent]]
                .optional_prerequisites
                .insert(positions[&edge.prerequisite]);
        }
        for edge in declared {
            rows[positions[&edge.dependent]]
                .optional_prerequisites
                .remove(&positions[&edge.prerequisite]);
        }

        // It may also put its resource after any other, and so hold back the later deletion of that one.
        let is_chosen = |edge: &&Edge| {
            edge.reason.is_derived()
                && admitted.is_foreign(&edge.dependent.type_name)
                && edge.prerequisite.type_name != edge.dependent.type_name
        };
        let (chosen, declared): (Vec<_>, Vec<_>) = catalog.edges.iter().partition(is_chosen);
        for edge in chosen {
            rows[positions[&edge.dependent]]
                .chosen_prerequisites
                .insert(positions[&edge.prerequisite]);
        }
        for edge in declared {
            rows[positions[&edge.dependent]]
                .chosen_prerequisites
                .remove(&positions[&edge.prerequisite]);
        }

        Self { positions, rows }
    }

    pub fn row(&mut self, id: &ResourceId) -> Option<&mut Row> {
        self.rows.get_mut(*self.positions.get(id)?)
    }

    /// Calls `set` for each value whose address has a row.
    pub fn add<T>(
        &mut self,
        values: impl IntoIterator<Item = (ResourceId, T)>,
        set: impl Fn(&mut Row, T),
    ) {
        for (id, value) in values {
            if let Some(row) = self.row(&id) {
                set(row, value);
            }
        }
    }
}
