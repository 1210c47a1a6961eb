//! Refresh obligations: a subscriber owes a refresh because another resource changed.

use super::status::{IntentStatus, words};

words! {
    /// Status of an obligation.
    ObligationStatus {
        /// Written with the intent of the change that may cause the refresh.
        Pending = "pending",
        /// The change happened, or may have. The obligation survives failures, crashes and reboots
        /// until it is closed.
        Owed = "owed",
        /// Closed: nothing changed.
        Dropped = "dropped",
        /// Closed: the subscriber was refreshed.
        Refreshed = "refreshed",
        /// Closed: converging the subscriber had the effect of a refresh.
        Handled = "handled",
        /// Closed: the subscriber had nothing to refresh, such as a service that need not run.
        Suppressed = "suppressed",
        /// Closed: the subscriber is no longer in the accepted bundle.
        Orphaned = "orphaned",
    }
}

impl ObligationStatus {
    /// Returns true if a refresh is owed, or may become owed.
    pub const fn is_open(self) -> bool {
        matches!(self, Self::Pending | Self::Owed)
    }
}

words! {
    /// Reason for closing an owed obligation.
    CloseReason {
        /// The subscriber was refreshed.
        Refreshed = "refreshed",
        /// Converging the subscriber had the effect of a refresh.
        Handled = "handled",
        /// The subscriber had nothing to refresh, such as a service that need not run.
        Suppressed = "suppressed",
        /// The subscriber is no longer in the accepted bundle.
        Orphaned = "orphaned",
    }
}

/// Event of an obligation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ObligationEvent {
    /// The intent of the causing change reached this status.
    ChangeStands(IntentStatus),
    /// The refresh is done, or no longer needed.
    Closed(CloseReason),
}

/// Returns the status after `event`, or `None` if the event is not allowed in this status.
pub fn next_obligation(
    status: ObligationStatus,
    event: ObligationEvent,
) -> Option<ObligationStatus> {
    match (status, event) {
        (ObligationStatus::Pending, ObligationEvent::ChangeStands(IntentStatus::NotStarted)) => {
            Some(ObligationStatus::Dropped)
        }
        (ObligationStatus::Pending, ObligationEvent::ChangeStands(IntentStatus::Intended)) => {
            Some(ObligationStatus::Pending)
        }
        // Also if recovery settled the intent: it may have left a change.
        (ObligationStatus::Pending, ObligationEvent::ChangeStands(_)) => {
            Some(ObligationStatus::Owed)
        }
        // The change was partial or unknown, which made the refresh owed. Settling the intent does
        // not undo this.
        (
            ObligationStatus::Owed,
            ObligationEvent::ChangeStands(IntentStatus::Recovered | IntentStatus::Abandoned),
        ) => Some(status),
        (ObligationStatus::Owed, ObligationEvent::Closed(closing)) => Some(match closing {
            CloseReason::Refreshed => ObligationStatus::Refreshed,
            CloseReason::Handled => ObligationStatus::Handled,
            CloseReason::Suppressed => ObligationStatus::Suppressed,
            CloseReason::Orphaned => ObligationStatus::Orphaned,
        }),
        // Closed while the causing change was still unresolved. It stays closed.
        (
            closed,
            ObligationEvent::ChangeStands(IntentStatus::Recovered | IntentStatus::Abandoned),
        ) => Some(closed),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_not_started_drops_obligation() {
        for &status in IntentStatus::ALL {
            let after =
                next_obligation(ObligationStatus::Pending, ObligationEvent::ChangeStands(status));
            let expected = match status {
                IntentStatus::Intended => ObligationStatus::Pending,
                IntentStatus::NotStarted => ObligationStatus::Dropped,
                _ => ObligationStatus::Owed,
            };
            assert_eq!(after, Some(expected), "{status}");
        }
    }

    #[test]
    fn only_owed_obligation_closes_once() {
        for &closing in CloseReason::ALL {
            let event = ObligationEvent::Closed(closing);
            assert_eq!(next_obligation(ObligationStatus::Pending, event), None);
            let closed =
                next_obligation(ObligationStatus::Owed, event).expect("owed can be closed");
            assert_eq!(closed.as_str(), closing.as_str());
            assert!(!closed.is_open());
            assert_eq!(next_obligation(closed, event), None);
        }
    }
}
