//! Decides which resource may start next, from the graph and the outcomes so far. Has no side
//! effects.

use std::collections::BTreeSet;

use runtime_model::report::Outcome;

/// Schedule of one run. An index is the position of a resource in the catalog.
pub(super) struct Schedule {
    /// Number of prerequisites that have not ended, for each resource. `None` for a resource that
    /// ended without starting.
    pending_prerequisites: Vec<Option<usize>>,
    dependents: Vec<Vec<usize>>,
    /// For each resource, the prerequisites that need not succeed.
    optional_prerequisites: Vec<BTreeSet<usize>>,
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
    /// Admission guarantees that the edges have no cycle.
    pub(super) fn new(rows: &[super::Row]) -> Self {
        let mut dependents = vec![Vec::new(); rows.len()];
        for (index, row) in rows.iter().enumerate() {
            row.prerequisites.iter().for_each(|first| dependents[*first].push(index));
        }
        Self {
            pending_prerequisites: rows.iter().map(|row| Some(row.prerequisites.len())).collect(),
            dependents,
            optional_prerequisites: rows
                .iter()
                .map(|row| row.optional_prerequisites.clone())
                .collect(),
            ready: (0..rows.len()).filter(|index| rows[*index].prerequisites.is_empty()).collect(),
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

    pub(super) fn has_ready(&self) -> bool {
        !self.ready.is_empty()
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
                self.count_prerequisite(dependent);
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

    /// Notes that one more prerequisite of `dependent` is out of its way.
    fn count_prerequisite(&mut self, dependent: usize) {
        if let Some(count) = &mut self.pending_prerequisites[dependent] {
            *count -= 1;
            if *count == 0 {
                self.ready.insert(dependent);
            }
        }
    }

    fn fail_dependents(&mut self, index: usize, outcome: Outcome) -> Vec<UnmetResource> {
        let mut unmet = Vec::new();
        let mut causes = vec![(index, outcome)];

        while let Some((cause, outcome)) = causes.pop() {
            for dependent in self.dependents[cause].clone() {
                if self.optional_prerequisites[dependent].contains(&cause) {
                    self.count_prerequisite(dependent);
                    continue;
                }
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
    use super::*;
    use crate::apply::Row;

    #[test]
    fn failed_optional_prerequisite_only_orders() {
        let mut rows = rows(&["a", "b"], &[("a", "b")]);
        rows[1].optional_prerequisites.insert(0);
        let mut schedule = Schedule::new(&rows);

        assert_eq!([schedule.next(|_| true), schedule.next(|_| true)], [Some(0), None]);
        assert_eq!(schedule.end(0, Outcome::Failed), []);
        assert_eq!(schedule.next(|_| true), Some(1));
    }

    fn rows(names: &[&str], edges: &[(&str, &str)]) -> Vec<Row> {
        let position = |name| names.iter().position(|other| other == name).unwrap();
        let mut rows: Vec<_> = names.iter().map(|_| Row::default()).collect();
        for (first, then) in edges {
            rows[position(then)].prerequisites.push(position(first));
        }
        rows
    }

    #[test]
    fn resources_start_after_prerequisites() {
        let mut schedule =
            Schedule::new(&rows(&["a", "b", "c"], &[("a", "c"), ("b", "c"), ("a", "c")]));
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
        let mut schedule = Schedule::new(&rows(&["a", "b", "c", "d"], &[("a", "b"), ("b", "c")]));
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
        let mut schedule = Schedule::new(&rows(&["a", "b", "c"], &[("a", "c"), ("b", "c")]));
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
        let mut schedule = Schedule::new(&rows(&["a", "b", "c"], &[("a", "c")]));
        assert_eq!(schedule.next(|_| true), Some(0));
        assert_eq!(schedule.abandon(), [1, 2]);
        schedule.end(0, Outcome::Failed);
        assert!(schedule.all_ended());
    }
}
