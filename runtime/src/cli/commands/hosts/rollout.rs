//! Decides when each host may start its apply. The first host of each distinct change runs alone.

use std::collections::BTreeSet;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};

use runtime_model::report::{Outcome, Report};

/// The resources that an apply changes on a host, each with its action. Values do not count.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct HostChange(BTreeSet<String>);

impl HostChange {
    pub(super) fn of_plan(plan: &Report) -> Self {
        let changing = plan
            .resources
            .iter()
            .filter(|it| !matches!(it.outcome, Outcome::Unchanged | Outcome::Skipped));
        Self(changing.map(|it| format!("{} {:?}", it.id, it.action)).collect())
    }

    /// Returns the change of a host that has no plan. It equals that of no other host.
    pub(super) fn unknown(host: &str) -> Self {
        Self(BTreeSet::from([host.to_owned()]))
    }
}

/// The progress of one apply on several hosts. Hosts start in the order of their index.
pub(super) struct Rollout {
    state: Mutex<RolloutState>,
    state_changed: Condvar,
    max_failed: usize,
}

#[derive(Default)]
struct RolloutState {
    /// Index of the host that starts next.
    next: usize,
    running_count: usize,
    /// Change of the host that runs alone.
    on_trial: Option<HostChange>,
    /// Changes that have succeeded on a host.
    proven: BTreeSet<HostChange>,
    failed_count: usize,
    is_stopped: bool,
}

impl RolloutState {
    fn is_new(&self, change: &HostChange) -> bool {
        !change.0.is_empty() && !self.proven.contains(change)
    }

    fn may_start(&self, change: &HostChange) -> bool {
        self.on_trial.is_none() && (self.running_count == 0 || !self.is_new(change))
    }
}

impl Rollout {
    pub(super) fn new(max_failed: usize) -> Self {
        Self { state: Mutex::default(), state_changed: Condvar::new(), max_failed }
    }

    fn lock(&self) -> MutexGuard<'_, RolloutState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.lock().is_stopped
    }

    /// Waits until the host may start, and returns false if it never may. Each index must come once, or
    /// the later hosts wait until the rollout stops.
    pub(super) fn start(&self, index: usize, change: HostChange) -> bool {
        let waits = |state: &mut RolloutState| {
            !state.is_stopped && (state.next != index || !state.may_start(&change))
        };
        let mut state = self
            .state_changed
            .wait_while(self.lock(), waits)
            .unwrap_or_else(PoisonError::into_inner);
        if state.is_stopped {
            return false;
        }
        state.next += 1;
        state.running_count += 1;
        state.on_trial = state.is_new(&change).then_some(change);
        self.state_changed.notify_all();
        true
    }

    /// Notes the end of a host that has started.
    pub(super) fn end(&self, has_failed: bool) {
        let mut state = self.lock();
        let tried = state.on_trial.take();
        state.running_count -= 1;
        state.failed_count += usize::from(has_failed);
        state.is_stopped |= (has_failed && tried.is_some()) || state.failed_count > self.max_failed;
        state.proven.extend(tried);
        self.state_changed.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_host_of_each_change_runs_alone() {
        let (rollout, none) = (Rollout::new(5), HostChange::default());
        let [web, database] = ["web", "database"].map(HostChange::unknown);
        let may_start = |change| rollout.lock().may_start(change);
        assert!(rollout.start(0, none.clone()) && may_start(&none) && !may_start(&web));
        rollout.end(false);
        assert!(rollout.start(1, web.clone()) && !may_start(&none) && !may_start(&web));
        rollout.end(false);
        assert!(rollout.start(2, web.clone()) && may_start(&web) && !may_start(&database));
        rollout.end(true);
        assert!(rollout.start(3, database.clone()), "a proven change may fail");
        rollout.end(true);
        assert!(!rollout.start(4, none.clone()));
    }
}
