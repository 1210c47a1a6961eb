//! Decides when each host may start its apply. The first host of each distinct change runs alone.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use runtime_model::report::{Outcome, Report};

/// The resources that an apply changes on a host, each with its action. Values do not count.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct HostChange(BTreeSet<String>);

impl HostChange {
    pub(crate) fn of_plan(plan: &Report) -> Self {
        let changing = plan.resources.iter().filter(|resource| match resource.outcome {
            Outcome::Unchanged | Outcome::Skipped | Outcome::LeftOut | Outcome::NoProvider => false,
            Outcome::Stuck => resource.is_planned(),
            _ => true,
        });
        Self(changing.map(|resource| format!("{} {:?}", resource.id, resource.action)).collect())
    }

    /// Adds something that no plan lists, such as a reboot.
    pub(crate) fn add(&mut self, action: &str) {
        self.0.insert(action.to_owned());
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// A host that waits for its apply.
#[derive(Debug, Clone)]
pub(crate) struct Turn {
    pub(crate) index: usize,
    pub(crate) change: HostChange,
    /// Number of hosts that may run while this one does, with itself.
    pub(crate) batch: usize,
    /// Indices of the hosts that must have succeeded first.
    pub(crate) after: BTreeSet<usize>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TurnEnd {
    Succeeded,
    Failed,
    /// It was lost before its change, so it proves nothing, and stops only the hosts that come after it.
    Unreachable,
}

/// The progress of one apply on several hosts. Hosts start in their order.
pub(crate) struct Rollout {
    waiting: VecDeque<Turn>,
    running: BTreeMap<usize, Turn>,
    /// Changes that have succeeded on a host.
    proven: BTreeSet<HostChange>,
    succeeded: BTreeSet<usize>,
    /// Number of further hosts that may fail. `None` once the rollout has stopped.
    tolerance: Option<usize>,
}

impl Rollout {
    /// `failed` hosts have failed before the start.
    pub(crate) fn new(turns: Vec<Turn>, max_failed: usize, failed: usize) -> Self {
        let (running, proven, succeeded) = Default::default();
        let tolerance = max_failed.checked_sub(failed);
        Self { waiting: turns.into(), running, proven, succeeded, tolerance }
    }

    /// Returns a host in `after` that has not succeeded, and does not run.
    pub(crate) fn obstacle(&self, after: &BTreeSet<usize>) -> Option<usize> {
        after.difference(&self.succeeded).find(|index| !self.running.contains_key(index)).copied()
    }

    fn is_trial(&self, turn: &Turn) -> bool {
        !turn.change.is_empty() && !self.proven.contains(&turn.change)
    }

    /// Returns the index of a host that starts now.
    pub(crate) fn start(&mut self) -> Option<usize> {
        self.tolerance?;
        while self.obstacle(&self.waiting.front()?.after).is_some() {
            self.waiting.pop_front();
        }

        let next = self.waiting.front()?;
        if !next.after.is_subset(&self.succeeded) {
            return None;
        }
        let limit = |turn: &Turn| if self.is_trial(turn) { 1 } else { turn.batch };
        if self.running.values().chain([next]).any(|turn| limit(turn) <= self.running.len()) {
            return None;
        }
        let index = next.index;
        let turn = self.waiting.pop_front()?;
        self.running.insert(index, turn);
        Some(index)
    }

    pub(crate) fn end(&mut self, index: usize, end: TurnEnd) {
        let Some(turn) = self.running.remove(&index) else { return };
        match end {
            TurnEnd::Succeeded => {
                self.succeeded.insert(index);
                self.proven.insert(turn.change);
            }
            TurnEnd::Failed if self.is_trial(&turn) => self.tolerance = None,
            TurnEnd::Failed => {
                self.tolerance = self.tolerance.and_then(|tolerance| tolerance.checked_sub(1))
            }
            TurnEnd::Unreachable => {}
        }
    }

    pub(crate) fn is_running(&self) -> bool {
        !self.running.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each letter is the change of a host, and `-` is none.
    fn rollout(changes: &str, batch: usize, max_failed: usize) -> Rollout {
        let turn = |(index, letter): (usize, char)| {
            let change =
                HostChange((letter != '-').then(|| letter.to_string()).into_iter().collect());
            Turn { index, change, batch, after: BTreeSet::new() }
        };
        Rollout::new(changes.chars().enumerate().map(turn).collect(), max_failed, 0)
    }

    /// Returns the hosts that start together, if those in `ends` do not succeed.
    fn waves(mut rollout: Rollout, ends: &[(usize, TurnEnd)]) -> Vec<Vec<usize>> {
        let wave = || {
            let started: Vec<_> = std::iter::from_fn(|| rollout.start()).collect();
            for index in &started {
                let end = ends.iter().find(|(other, _)| other == index);
                rollout.end(*index, end.map_or(TurnEnd::Succeeded, |(_, end)| *end));
            }
            Some(started).filter(|started| !started.is_empty())
        };
        std::iter::from_fn(wave).collect()
    }

    #[test]
    fn first_host_of_each_change_runs_alone() {
        let expected: [&[usize]; 6] = [&[0, 1], &[2], &[3, 4], &[5], &[6], &[7]];
        assert_eq!(waves(rollout("--wwwwdd", 2, 0), &[]), expected);
    }

    #[test]
    fn failures_stop_the_rollout() {
        let failed = |index| (index, TurnEnd::Failed);
        assert_eq!(waves(rollout("www", 1, 9), &[failed(0)]), [[0]]);
        assert_eq!(waves(rollout("wwww", 1, 1), &[failed(1), failed(2)]), [[0], [1], [2]]);
        assert_eq!(Rollout::new(rollout("w", 1, 0).waiting.into(), 0, 1).start(), None);
    }

    #[test]
    fn host_waits_for_those_before_it() {
        let ordered = || {
            let mut rollout = rollout("-----", 9, 9);
            rollout.waiting[2].after = [0].into();
            rollout.waiting[3].after = [1].into();
            rollout.waiting[4].after = [2].into();
            rollout
        };
        let expected: [&[usize]; 3] = [&[0, 1], &[2, 3], &[4]];
        assert_eq!(waves(ordered(), &[]), expected);
        for end in [TurnEnd::Failed, TurnEnd::Unreachable] {
            assert_eq!(waves(ordered(), &[(0, end)]), [vec![0, 1], vec![3]]);
        }
    }

    #[test]
    fn unreachable_first_host_hands_over() {
        let expected: [&[usize]; 3] = [&[0], &[1], &[2, 3]];
        assert_eq!(waves(rollout("wwww", 9, 0), &[(0, TurnEnd::Unreachable)]), expected);
    }
}
