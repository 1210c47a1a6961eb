//! Time limits of an undo. The steps of a foreign module share one limit, since the module chooses their number.

use std::collections::BTreeMap;
use std::time::Duration;

use super::log::Log;
use super::login::UndoPass;
use super::plan::LogPosition;
use super::state::ObjectName;

/// Time limit of each step of a built-in type.
pub(super) const STEP_TIMEOUT: Duration = Duration::from_secs(15 * 60);

/// Least time for the objects of a foreign module's resource. The host restores them, and also copies them first.
const MIN_OBJECT_TIME: Duration = Duration::from_secs(30);

/// Time limit for a file in the pass for the login. A user can make their own file of keys huge. The next pass tries it again.
const LOGIN_FILE_TIMEOUT: Duration = Duration::from_secs(5);

/// The time that the resources of foreign modules have used.
#[derive(Default)]
pub(super) struct UsedTime {
    /// By resource. True for the programs and requests that the module has named.
    used: BTreeMap<(String, bool), Duration>,
}

impl UsedTime {
    /// Returns the time that is left for a step. `granted` is the deadline of the module in today's policy.
    ///
    /// # Errors
    /// Returns the reason for the report if no time is left.
    pub(super) fn left(
        &self,
        log: &Log,
        step: LogPosition,
        granted: Option<Duration>,
    ) -> Result<Duration, String> {
        if let (UndoPass::Login, LogPosition::Object(index)) = (log.pass, step)
            && matches!(log.objects[index].name, ObjectName::Path(_))
        {
            return Ok(LOGIN_FILE_TIMEOUT);
        }

        let Some((account, limit)) = shared_limit(log, step) else { return Ok(STEP_TIMEOUT) };
        let limit = granted.map_or(limit, |granted| granted.min(limit));
        match limit.saturating_sub(self.used.get(&account).copied().unwrap_or_default()) {
            Duration::ZERO => Err(format!(
                "the steps of the resource have used up their time limit of {limit:.0?}"
            )),
            left => Ok(left),
        }
    }

    pub(super) fn add(&mut self, log: &Log, step: LogPosition, time: Duration) {
        if let Some((account, _)) = shared_limit(log, step) {
            *self.used.entry(account).or_default() += time;
        }
    }
}

fn shared_limit(log: &Log, step: LogPosition) -> Option<((String, bool), Duration)> {
    match step {
        LogPosition::Object(index) => {
            let resource = &log.objects[index].resource;
            Some((
                (resource.clone(), false),
                log.foreign.get(resource)?.time_limit.max(MIN_OBJECT_TIME),
            ))
        }
        LogPosition::Action(index) => {
            let (_, resource, action) = &log.actions[index];
            // The logs of version 0.3.0 lack the limit.
            let limit =
                log.foreign.get(resource).map_or(STEP_TIMEOUT, |foreign| foreign.time_limit);
            (!action.module()?.is_builtin).then(|| ((resource.clone(), true), limit))
        }
    }
}
