//! Waits until a unit stays in one state.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::error::SystemdError;
use super::manager::SystemdManager;
use super::name::UnitName;
use super::unit::{self, Unit};

/// Interval between two reads of the unit.
const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// Time limits for waiting on a unit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Wait {
    /// Maximum time to wait.
    pub timeout: Duration,
    /// Time that the unit must stay in one state. With zero, a unit that is not changing is
    /// returned at once.
    pub steady: Duration,
}

pub async fn settled(
    manager: &SystemdManager,
    name: &UnitName,
    wait: Wait,
) -> Result<Unit, SystemdError> {
    let begin = Instant::now();
    let mut unit = unit::read(manager, name).await?;
    let mut since = begin;
    loop {
        let is_settled = !unit.is_changing() && since.elapsed() >= wait.steady;
        if is_settled || begin.elapsed() >= wait.timeout {
            return Ok(unit);
        }
        sleep(POLL_INTERVAL.min(wait.timeout.saturating_sub(begin.elapsed()))).await;
        let now = unit::read(manager, name).await?;
        if !is_same_state(&unit, &now) {
            since = Instant::now();
        }
        unit = now;
    }
}

fn is_same_state(before: &Unit, now: &Unit) -> bool {
    let state = |unit: &Unit| (unit.active_state.clone(), unit.sub_state.clone(), unit.main_pid);
    state(before) == state(now)
}
