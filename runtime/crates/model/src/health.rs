//! Health checks of resources, with their results.

use serde::{Deserialize, Serialize};

use super::catalog::MAX_TIMEOUT_MS;

/// Maximum number of tries of a check.
pub const MAX_TRIES: u32 = 1_000;

/// Maximum number of words in a check's command, including the program.
pub const MAX_WORDS: usize = 256;

/// `meta { health { … } }`: a program that checks the resource after it was applied.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Health {
    /// Absolute path of the program, then its arguments.
    pub command: Vec<String>,
    pub format: HealthFormat,
    /// Maximum number of tries. The first healthy result ends the check.
    pub tries: u32,
    /// Delay between two tries, in milliseconds.
    pub sleep_ms: u64,
    /// Timeout of one try, in milliseconds.
    pub timeout_ms: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub when: Option<HealthTime>,
}

/// When a check runs, if not right after its resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum HealthTime {
    /// After all resources, so that it blocks none.
    End,
    /// Only in `runtime status`.
    Status,
}

/// Format of a check's result.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum HealthFormat {
    /// Exit code: 0 is healthy, any other is not.
    Exit,
    /// Nagios plugin: 0 ok, 1 warning, 2 critical, 3 unknown, with a line of text.
    Nagios,
    /// Output of `goss validate --format json`, by the number of failed tests.
    Goss,
}

impl HealthFormat {
    pub const ALL: [HealthFormat; 3] =
        [HealthFormat::Exit, HealthFormat::Nagios, HealthFormat::Goss];

    /// Returns the name in manifests and JSON.
    pub const fn as_str(self) -> &'static str {
        match self {
            HealthFormat::Exit => "exit",
            HealthFormat::Nagios => "nagios",
            HealthFormat::Goss => "goss",
        }
    }
}

/// Result of a health check.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum HealthStatus {
    /// The check did not run, because this is a plan.
    Pending,
    /// Healthy.
    Ok,
    /// Healthy, with a warning.
    Warning,
    /// Not healthy.
    Critical,
    /// The check gave no result.
    Unknown,
}

impl HealthStatus {
    /// Returns true if the resource counts as converged.
    pub const fn is_healthy(self) -> bool {
        matches!(self, HealthStatus::Pending | HealthStatus::Ok | HealthStatus::Warning)
    }

    /// Returns the name in reports and JSON.
    pub const fn as_str(self) -> &'static str {
        match self {
            HealthStatus::Pending => "pending",
            HealthStatus::Ok => "ok",
            HealthStatus::Warning => "warning",
            HealthStatus::Critical => "critical",
            HealthStatus::Unknown => "unknown",
        }
    }
}

/// Result of a health check, with details.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HealthReport {
    pub status: HealthStatus,
    /// Number of tries.
    pub tries: u32,
    /// Output of the check, or the reason why it did not run.
    pub message: Option<String>,
}

impl Health {
    /// Returns the first error in the definition, as text for a message.
    pub fn problem(&self) -> Option<&'static str> {
        let path = self
            .command
            .first()
            .is_some_and(|program| program.starts_with('/') && program.len() > 1);
        let texts =
            self.command.len() <= MAX_WORDS && self.command.iter().all(|word| !word.contains('\0'));
        let time = |ms: u64, least: u64| (least..=MAX_TIMEOUT_MS).contains(&ms);
        if !path {
            Some("the command of the health check must start with the absolute path of a program")
        } else if !texts {
            Some(
                "the command of the health check has too many arguments, or one with a NUL character",
            )
        } else if !(1..=MAX_TRIES).contains(&self.tries) {
            Some("`tries` of the health check is out of range")
        } else if !time(self.timeout_ms, 1) || !time(self.sleep_ms, 0) {
            Some("`sleep` or `timeout` of the health check is out of range")
        } else {
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn problem_rejects_invalid_health_checks() {
        let good = Health {
            when: None,
            command: vec!["/bin/true".into()],
            format: HealthFormat::Exit,
            tries: 1,
            sleep_ms: 0,
            timeout_ms: 1,
        };
        assert_eq!(good.problem(), None);
        let with = |change: fn(&mut Health)| {
            let mut health = good.clone();
            change(&mut health);
            health.problem()
        };
        assert!(with(|health| health.command.clear()).is_some());
        assert!(with(|health| health.command[0] = "true".into()).is_some());
        assert!(with(|health| health.command.push("\0".into())).is_some());
        assert!(
            with(|health| health.tries = 0).is_some()
                && with(|health| health.timeout_ms = 0).is_some()
        );
        assert!(with(|health| health.sleep_ms = u64::MAX).is_some());
    }
}
