//! When a node rolls an apply back unless somebody confirms it.

use std::fmt;
use std::time::Duration;

/// Value of `--confirm`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConfirmMode {
    Off,
    /// Only if a change can lock the operator out, within [`ConfirmMode::AUTO_TIME`].
    Auto,
    /// After any change, within this time from the end of the run.
    Within(Duration),
}

impl ConfirmMode {
    /// Time for two logins that get no answer.
    pub const AUTO_TIME: Duration = Duration::from_secs(30);
}

impl fmt::Display for ConfirmMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Off => f.write_str("off"),
            Self::Auto => f.write_str("auto"),
            Self::Within(time) => write!(f, "{}ms", time.as_millis()),
        }
    }
}
