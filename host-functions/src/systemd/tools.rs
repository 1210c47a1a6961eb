//! Functions that D-Bus does not offer, through systemd's programs: logs, and init scripts that
//! start at boot.

use host_access::text::{truncate, with_output};
use host_base::error::{HostCallError, MAX_ERROR_TEXT_BYTES};
use host_base::native::{ProcessReport, ProcessStatus};
use host_drivers::systemd::{FileChange, UnitName};

use crate::shared::context::HostContext;

const JOURNALCTL: &str = "/usr/bin/journalctl";

/// Program that `systemctl enable` runs for an init script. Each distribution has its own.
const SYSV_INSTALL: &str = "/lib/systemd/systemd-sysv-install";

impl HostContext {
    /// Returns the last lines that the programs of a unit logged.
    pub(super) fn last_log_lines(&self, unit: &UnitName) -> Result<Vec<String>, HostCallError> {
        if self.may_have_changed() {
            // The last lines of a program may not be in the journal yet. A plan skips this,
            // because it writes to disk.
            let _ = self.run_systemd_tool(&[JOURNALCTL, "--sync"])?;
        }
        let of_unit = format!("_SYSTEMD_UNIT={unit}");
        let report = self.run_systemd_tool(&[
            JOURNALCTL,
            "--quiet",
            "--output=cat",
            "--lines=10",
            "--since=-5min",
            &of_unit,
        ])?;
        Ok(String::from_utf8_lossy(&report.stdout).lines().map(str::to_owned).collect())
    }

    /// Enables or disables an init script at boot.
    pub(super) fn change_init_script(
        &self,
        change: FileChange,
        script: &str,
    ) -> Result<(), HostCallError> {
        let verb = if change == FileChange::Enable { "enable" } else { "disable" };
        let report = self.run_systemd_tool(&[SYSV_INSTALL, verb, script])?;
        if report.ended == ProcessStatus::Exited(0) {
            return Ok(());
        }
        Err(HostCallError::Other(with_output(
            &format!("cannot {verb} the init script `{script}`"),
            &report.stderr,
        )))
    }

    fn run_systemd_tool(&self, command: &[&str]) -> Result<ProcessReport, HostCallError> {
        self.run_tool(command).map_err(|error| {
            HostCallError::Other(truncate(
                format!("cannot run `{}`: {error}", command[0]),
                MAX_ERROR_TEXT_BYTES,
            ))
        })
    }
}
