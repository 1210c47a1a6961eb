//! Decides which resource may start next, from the graph and the outcomes so far. Has no side
//! effects.

use std::collections::{BTreeMap, BTreeSet};

use runtime_model::catalog::Catalog;
use runtime_model::ids::ResourceId;
use runtime_model::report::Outcome;

/// Schedule of one run. An index is the position of a resource in the catalog.
pub(super) struct Schedule {
    /// Number of prerequisites that have not ended, for each resource. `None` for a resource that
    /// ended without starting.
    pending_prerequisites: Vec<Option<usize>>,
    dependents: Vec<Vec<usize>>,
    ready: BTreeSet<usize>,
    ended_count: usize,
}

/// A resource that cannot start because a prerequisite did not succeed.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct UnmetResource {
    pub(super) index: usize,
    /// Prerequisite that did not succeed.
    pub(super) prerequisite: usize,
    /// Outcome of the prerequisite.
    pub(super) outcome: Outcome,
}

impl Schedule {
    /// Creates the schedule of a catalog. Admission guarantees that its edges name its own
    /// resources and have no cycle.
    pub(super) fn new(catalog: &Catalog) -> Self {
        let count = catalog.resources.len();
        let indices: BTreeMap<&ResourceId, usize> = catalog
            .resources
            .iter()
            .enumerate()
            .map(|(index, resource)| (&resource.id, index))
            .collect();
        let pairs: BTreeSet<(usize, usize)> = catalog
            .edges
            .iter()
            .map(|edge| (indices[&edge.prerequisite], indices[&edge.dependent]))
            .collect();
        let mut waiting = vec![0_usize; count];
        let mut dependents = vec![Vec::new(); count];
        for (prerequisite, dependent) in pairs {
            waiting[dependent] += 1;
            dependents[prerequisite].push(dependent);
        }
        let ready = (0..count).filter(|index| waiting[*index] == 0).collect();
        Self {
            pending_prerequisites: waiting.into_iter().map(Some).collect(),
            dependents,
            ready,
            ended_count: 0,
        }
    }

    /// Returns the first resource in catalog order that may start and that `is_free` accepts.
    /// Returns each resource once.
    pub(super) fn next(&mut self, is_free: impl Fn(usize) -> bool) -> Option<usize> {
        let next = self.ready.iter().copied().find(|index| is_free(*index))?;
        self.ready.remove(&next);
        Some(next)
    }

    /// Returns the resources that must end before the one at `index`, directly or through others.
    pub(super) fn transitive_prerequisites(&self, index: usize) -> BTreeSet<usize> {
        let mut required = BTreeSet::new();
        // The catalog has each resource after those that it requires.
        for other in (0..index).rev() {
            if self.dependents[other]
                .iter()
                .any(|dependent| *dependent == index || required.contains(dependent))
            {
                required.insert(other);
            }
        }
        required
    }

    /// Returns true if every resource has ended.
    #[cfg(test)]
    pub(super) fn all_ended(&self) -> bool {
        self.ended_count == self.pending_prerequisites.len()
    }

    /// Marks a resource as ended, which may allow others to start. Returns the resources that can
    /// now never start, and marks them as ended too.
    pub(super) fn end(&mut self, index: usize, outcome: Outcome) -> Vec<UnmetResource> {
        self.ended_count += 1;
        if outcome.meets_requirement() {
            for dependent in self.dependents[index].clone() {
                if let Some(count) = &mut self.pending_prerequisites[dependent] {
                    *count -= 1;
                    if *count == 0 {
                        self.ready.insert(dependent);
                    }
                }
            }
            return Vec::new();
        }
        self.fail_dependents(index, outcome)
    }

    /// Marks all resources that have not started as ended, and returns them in catalog order.
    pub(super) fn abandon(&mut self) -> Vec<usize> {
        let blocked = (0..self.pending_prerequisites.len())
            .filter(|index| self.pending_prerequisites[*index].is_some_and(|count| count > 0));
        let rest: BTreeSet<usize> = blocked.chain(std::mem::take(&mut self.ready)).collect();
        rest.iter().for_each(|index| self.pending_prerequisites[*index] = None);
        self.ended_count += rest.len();
        rest.into_iter().collect()
    }

    fn fail_dependents(&mut self, index: usize, outcome: Outcome) -> Vec<UnmetResource> {
        let mut unmet = Vec::new();
        let mut causes = vec![(index, outcome)];
        while let Some((cause, outcome)) = causes.pop() {
            for dependent in self.dependents[cause].clone() {
                if self.pending_prerequisites[dependent].take().is_none() {
                    continue;
                }
                self.ended_count += 1;
                unmet.push(UnmetResource { index: dependent, prerequisite: cause, outcome });
                causes.push((dependent, Outcome::Unmet));
            }
        }
        unmet.sort_by_key(|unmet| unmet.index);
        unmet
    }
}

#[cfg(test)]
mod tests {
    use runtime_model::canonical::CanonicalJson;
    use runtime_model::catalog::{
        CATALOG_VERSION, CatalogState, Edge, EdgeReason, LANGUAGE_VERSION, Resource, Semantics,
        SourcePosition,
    };

    use super::*;

    fn catalog(names: &[&str], edges: &[(&str, &str)]) -> Catalog {
        let id = |name: &str| format!("thing.{name}").parse::<ResourceId>().unwrap();
        let semantics = Semantics {
            access: None,
            command_effect: None,
            may_end_login: false,
            capabilities: vec![],
            assets: vec![],
            sensitive: false,
            accepts_refresh: false,
            needs: Default::default(),
            timeout_ms: 1,
            prerequisites: vec![],
            programs: Vec::new(),
            uses: Vec::new(),
        };
        let resource = |name: &&str| Resource {
            id: id(name),
            source: SourcePosition { file: "m".into(), line: 1, column: 1 },
            claims: vec![],
            effects: vec![],
            affected_paths: vec![],
            timeout_ms: None,
            control: None,
            health: Vec::new(),
            forbids_replacement: false,
            adopts: false,
            needs: Default::default(),
            state: CatalogState::Compiled {
                desired: CanonicalJson::new(&serde_json::Value::Null).unwrap(),
                semantics: semantics.clone(),
            },
            providers: None,
            removed: Default::default(),
            needs_reboot: false,
            tags: Default::default(),
            duplicates: Default::default(),
            is_removal: false,
        };
        Catalog {
            catalog_version: CATALOG_VERSION,
            has_rollout: false,
            skipped_roles: Vec::new(),
            systems: Default::default(),
            language_version: LANGUAGE_VERSION,
            owner: "m".parse().unwrap(),
            serial: 0,
            audience: vec![],
            host: None,
            target_facts: BTreeMap::new(),
            providers: BTreeMap::new(),
            modules: BTreeMap::new(),
            assets: BTreeMap::new(),
            secrets: Vec::new(),
            node_secrets: Vec::new(),
            resources: names.iter().map(resource).collect(),
            edges: edges
                .iter()
                .map(|(a, b)| Edge {
                    prerequisite: id(a),
                    dependent: id(b),
                    reason: EdgeReason::Require,
                    source: SourcePosition { file: "m".into(), line: 1, column: 1 },
                })
                .collect(),
        }
    }

    #[test]
    fn resources_start_after_prerequisites() {
        let mut schedule =
            Schedule::new(&catalog(&["a", "b", "c"], &[("a", "c"), ("b", "c"), ("a", "c")]));
        assert_eq!(
            (schedule.next(|_| true), schedule.next(|_| true), schedule.next(|_| true)),
            (Some(0), Some(1), None)
        );
        assert!(schedule.end(1, Outcome::Changed).is_empty());
        assert_eq!(schedule.next(|_| true), None);
        assert!(schedule.end(0, Outcome::Skipped).is_empty());
        assert_eq!(schedule.next(|_| true), Some(2));
        assert!(!schedule.all_ended());
        schedule.end(2, Outcome::Unchanged);
        assert!(schedule.all_ended());
    }

    #[test]
    fn failure_ends_only_dependents() {
        let mut schedule =
            Schedule::new(&catalog(&["a", "b", "c", "d"], &[("a", "b"), ("b", "c")]));
        assert_eq!((schedule.next(|_| true), schedule.next(|_| true)), (Some(0), Some(3)));
        let unmet = schedule.end(0, Outcome::Failed);
        let blocked: Vec<_> = unmet.iter().map(|u| (u.index, u.prerequisite, u.outcome)).collect();
        assert_eq!(blocked, [(1, 0, Outcome::Failed), (2, 1, Outcome::Unmet)]);
        schedule.end(3, Outcome::Unchanged);
        assert!(schedule.all_ended());
        assert_eq!(schedule.next(|_| true), None);
    }

    #[test]
    fn dependent_of_failed_resource_ends_once() {
        let mut schedule = Schedule::new(&catalog(&["a", "b", "c"], &[("a", "c"), ("b", "c")]));
        schedule.next(|_| true);
        schedule.next(|_| true);
        assert_eq!(schedule.end(0, Outcome::Failed).len(), 1);
        assert!(schedule.end(1, Outcome::Changed).is_empty());
        assert_eq!(schedule.next(|_| true), None);
        assert!(schedule.all_ended());
        assert!(schedule.abandon().is_empty());
    }

    #[test]
    fn abandon_returns_unstarted_resources() {
        let mut schedule = Schedule::new(&catalog(&["a", "b", "c"], &[("a", "c")]));
        assert_eq!(schedule.next(|_| true), Some(0));
        assert_eq!(schedule.abandon(), [1, 2]);
        schedule.end(0, Outcome::Failed);
        assert!(schedule.all_ended());
    }
}
