//! Shared actions of one run. Each is performed once for all resources whose check came before it.
//!
//! A check that began before the action may still request it. The action is then not repeated, and
//! the resource is checked again.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex as SyncMutex, PoisonError};

use tokio::sync::{Mutex, OwnedMutexGuard};

/// Last start of each action, on a logical clock.
#[derive(Debug, Default)]
pub struct SharedActions {
    clock: AtomicU64,
    last: SyncMutex<BTreeMap<String, Arc<Mutex<u64>>>>,
}

/// Exclusive right to perform one action.
pub(super) struct SharedActionPermit<'d> {
    clock: &'d AtomicU64,
    last: OwnedMutexGuard<u64>,
}

impl SharedActions {
    /// Returns the current time of the logical clock. Call this before a check.
    pub(super) fn now(&self) -> u64 {
        self.clock.load(Ordering::SeqCst)
    }

    /// Waits while another resource performs `action`. Returns `None` if the action has started
    /// since `checked`: the caller must then check again.
    pub(super) async fn take(&self, action: &str, checked: u64) -> Option<SharedActionPermit<'_>> {
        let lock = {
            let mut all = self.last.lock().unwrap_or_else(PoisonError::into_inner);
            Arc::clone(all.entry(action.to_owned()).or_default())
        };
        let last = lock.lock_owned().await;
        (*last <= checked).then_some(SharedActionPermit { clock: &self.clock, last })
    }
}

impl SharedActionPermit<'_> {
    /// Marks the start of the action. It serves every check that came before.
    pub(super) fn begin(&mut self) {
        *self.last = self.clock.fetch_add(1, Ordering::SeqCst) + 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn one_action_serves_earlier_checks() {
        let shared_actions = SharedActions::default();
        let early = shared_actions.now();
        let also_early = shared_actions.now();
        let mut permit = shared_actions.take("reload", early).await.expect("the first delivers");
        permit.begin();
        drop(permit);
        assert!(
            shared_actions.take("reload", also_early).await.is_none(),
            "it was done for this one too"
        );
        assert!(
            shared_actions.take("reload", shared_actions.now()).await.is_some(),
            "a later check may need it again"
        );
        assert!(
            shared_actions.take("update", also_early).await.is_some(),
            "another action is another matter"
        );
    }

    #[tokio::test]
    async fn unused_permit_can_be_retaken() {
        let shared_actions = SharedActions::default();
        let checked = shared_actions.now();
        drop(shared_actions.take("reload", checked).await);
        assert!(shared_actions.take("reload", checked).await.is_some());
    }
}
