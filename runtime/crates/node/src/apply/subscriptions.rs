//! Subscriptions between resources, and the refreshes that they cause.
//!
//! In an apply run, only the journal decides which refreshes are owed. A dry run (noop) writes
//! nothing, so this module collects the changes that it predicts.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};

use runtime_model::catalog::Edge;
use runtime_model::ids::ResourceId;
use runtime_model::report::{Refresh, RefreshEnding};
use runtime_state::journal::OpenObligation;

#[derive(Debug, Default)]
pub struct Subscriptions {
    subscribers: BTreeMap<ResourceId, BTreeSet<ResourceId>>,
    sources: BTreeMap<ResourceId, BTreeSet<ResourceId>>,
    /// Open obligations of earlier runs: for each subscriber, the resources that changed.
    open_obligations: BTreeMap<ResourceId, BTreeSet<ResourceId>>,
    changed: Mutex<BTreeSet<ResourceId>>,
}

impl Subscriptions {
    /// Creates the subscriptions from a catalog's edges and the obligations that are open before
    /// the run.
    pub fn new(edges: &[Edge], open: &[OpenObligation]) -> Self {
        let mut subscriptions = Self::default();
        for edge in edges.iter().filter(|edge| edge.reason.is_subscription()) {
            let source = edge.prerequisite.clone();
            let subscriber = edge.dependent.clone();
            subscriptions.subscribers.entry(source.clone()).or_default().insert(subscriber.clone());
            subscriptions.sources.entry(subscriber).or_default().insert(source);
        }
        for obligation in open {
            let open_obligations =
                subscriptions.open_obligations.entry(obligation.subscriber.clone()).or_default();
            open_obligations.insert(obligation.because_of.clone());
        }
        subscriptions
    }

    /// Returns the resources that owe a refresh if `source` changes.
    pub(super) fn subscribers(&self, source: &ResourceId) -> Vec<ResourceId> {
        self.subscribers.get(source).into_iter().flatten().cloned().collect()
    }

    /// Returns true if `subscriber` may owe a refresh.
    pub(super) fn may_owe_refresh(&self, subscriber: &ResourceId) -> bool {
        self.sources.contains_key(subscriber) || self.open_obligations.contains_key(subscriber)
    }

    /// Notes that `source` has changed, or would change.
    pub(super) fn note_change(&self, source: &ResourceId) {
        if self.subscribers.contains_key(source) {
            self.changed.lock().unwrap_or_else(PoisonError::into_inner).insert(source.clone());
        }
    }

    /// Returns the refresh that a resource still owes after a run that leaves it out.
    pub(super) fn owed_refresh(&self, subscriber: &ResourceId) -> Option<Refresh> {
        let because_of = self.planned_refresh_sources(subscriber);
        (!because_of.is_empty()).then_some(Refresh { because_of, ending: RefreshEnding::Owed })
    }

    /// Returns the resources whose changes would refresh `subscriber`, sorted. Not for a resource
    /// that an apply processes.
    pub(super) fn planned_refresh_sources(&self, subscriber: &ResourceId) -> Vec<ResourceId> {
        let changed = self.changed.lock().unwrap_or_else(PoisonError::into_inner);
        let sources = self
            .sources
            .get(subscriber)
            .into_iter()
            .flatten()
            .filter(|source| changed.contains(source));
        let all: BTreeSet<&ResourceId> =
            self.open_obligations.get(subscriber).into_iter().flatten().chain(sources).collect();
        all.into_iter().cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use runtime_model::catalog::{EdgeReason, SourcePosition};
    use runtime_state::journal::ObligationStatus;

    use super::*;

    fn id(text: &str) -> ResourceId {
        text.parse().unwrap()
    }

    fn edge(from: &str, to: &str, reason: EdgeReason) -> Edge {
        let source = SourcePosition { file: "m".into(), line: 1, column: 1 };
        Edge { prerequisite: id(from), dependent: id(to), reason, source }
    }

    #[test]
    fn subscribe_and_notify_are_one_subscription() {
        let edges = [
            edge("file.a", "service.w", EdgeReason::Subscribe),
            edge("file.a", "service.w", EdgeReason::Notify),
            edge("file.b", "service.w", EdgeReason::Require),
        ];
        let subscriptions = Subscriptions::new(&edges, &[]);
        assert_eq!(subscriptions.subscribers(&id("file.a")), [id("service.w")]);
        assert_eq!(subscriptions.subscribers(&id("file.b")), []);
        assert!(
            subscriptions.may_owe_refresh(&id("service.w"))
                && !subscriptions.may_owe_refresh(&id("file.a"))
        );
    }

    #[test]
    fn would_owe_includes_open_obligations() {
        let open_obligations = OpenObligation {
            obligation: 1,
            because_of: id("file.z"),
            subscriber: id("service.w"),
            status: ObligationStatus::Owed,
        };
        let subscriptions = Subscriptions::new(
            &[edge("file.a", "service.w", EdgeReason::Notify)],
            &[open_obligations],
        );
        assert_eq!(subscriptions.planned_refresh_sources(&id("service.w")), [id("file.z")]);
        subscriptions.note_change(&id("file.other"));
        subscriptions.note_change(&id("file.a"));
        assert_eq!(
            subscriptions.planned_refresh_sources(&id("service.w")),
            [id("file.a"), id("file.z")]
        );
    }
}
