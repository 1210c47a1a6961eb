//! When a node rolls an apply back unless somebody confirms it.

use std::fmt;
use std::time::Duration;

/// Value of `--confirm`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ConfirmMode {
    #[default]
    Off,
    /// Only if a change can lock the operator out, within [`ConfirmMode::AUTO_TIME`].
    Auto,
    /// After any change, within this time from the end of the run.
    Within(Duration),
    /// Like `Auto`, but a node that cannot await a confirmation warns and goes on. The agent has nobody to ask.
    IfPossible,
    /// The node has no systemd. It only keeps the log, with which the controller undoes the run over its open connection.
    ByController,
}

impl ConfirmMode {
    /// Time for two logins that get no answer.
    pub const AUTO_TIME: Duration = Duration::from_secs(30);
}

impl fmt::Display for ConfirmMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Off => f.write_str("off"),
            Self::Auto | Self::IfPossible => f.write_str("auto"),
            Self::ByController => f.write_str("controller"),
            Self::Within(time) => write!(f, "{}ms", time.as_millis()),
        }
    }
}
