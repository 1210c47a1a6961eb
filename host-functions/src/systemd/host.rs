//! Host functions of `systemd`.

use std::time::{Duration, Instant};

use host_access::text::{escape, truncate};
use host_access::{AccessRequest, Domain};
use host_base::error::HostCallError;
use host_drivers::systemd::{FileChange, SystemdError, SystemdJob, UnitName, Wait};

use super::{convert, requests};
use crate::log::Level;
use crate::shared::bindings::runtime::host::systemd as wit;
use crate::shared::bindings::runtime::host::systemd::JobResult;
use crate::shared::context::HostContext;
use crate::shared::trace::Call;
use crate::undo::{Extent, ObjectName, UndoAction};

/// Maximum size of an invalid name in an error text, in bytes.
const MAX_DISPLAY_NAME_BYTES: usize = 80;

impl wit::Host for HostContext {
    fn identity(&mut self, name: String) -> Result<Option<Vec<String>>, HostCallError> {
        let name = self.unit_name(&name)?;
        self.authorize(&requests::identity(&name))?;
        if self.node().is_image() {
            self.spoil_trace();
            return Ok(None);
        }
        let found = self
            .node()
            .systemd()
            .identity(&name, self.deadline())
            .map_err(|error| to_host_error(&name, error))?;
        self.trace_answer(&found, || Call::UnitNames { name: name.as_str().to_owned() });
        Ok(found.map(|(canonical, names)| {
            let others = names.into_iter().filter(|other| *other != canonical).collect::<Vec<_>>();
            [vec![canonical], others].concat()
        }))
    }

    fn status(&mut self, name: String) -> Result<wit::Unit, HostCallError> {
        let name = self.unit_name(&name)?;
        self.authorize(&requests::status(&name))?;
        let unit = self
            .node()
            .systemd()
            .unit(&name, self.deadline())
            .map_err(|error| to_host_error(&name, error))?;
        Ok(convert::unit(unit))
    }

    fn settled(
        &mut self,
        name: String,
        patience_ms: u32,
        steady_ms: u32,
    ) -> Result<wit::Unit, HostCallError> {
        self.settled_traced(&name, patience_ms, steady_ms)
    }

    fn show_log(&mut self, name: String) -> Result<(), HostCallError> {
        let name = self.unit_name(&name)?;
        // Not every user may read the journal, so a foreign module needs the right to change the unit.
        let grant = &self.permissions().grant;
        let is_granted = |verb: &&str| grant.objects.grants(Domain::Unit, verb, name.as_str());
        let verb =
            ["start", "restart", "reload", "stop"].into_iter().find(is_granted).unwrap_or("start");
        let verb = if grant.builtin { "read" } else { verb };
        self.authorize(&requests::show_log(&name, verb))?;

        let systemd = self.node().systemd();
        let parts = systemd.unit(&name, self.deadline()).map_err(convert::error)?.parts_down;
        let is_hidden = systemd.has_hidden_logs(&self.permissions().resource);
        let name = parts.first().map_or(Ok(name), |part| self.unit_name(part))?;
        let mut lines = self.last_log_lines(&name)?;
        if is_hidden
            || lines.iter().any(|line| self.node().known_secrets().note_output(line.as_bytes()))
        {
            lines = vec![format!(
                "the log may contain sensitive values: run `journalctl -u {name}` to read it"
            )];
        }
        for line in lines {
            let _ = self.log.add(Level::Info, &line);
        }
        Ok(())
    }

    fn start(&mut self, name: String) -> Result<JobResult, HostCallError> {
        self.run_unit_job(requests::start, SystemdJob::Start, &name)
    }

    fn stop(&mut self, name: String) -> Result<JobResult, HostCallError> {
        let result = self.run_unit_job(requests::stop, SystemdJob::Stop, &name)?;
        if let Some(stem) = name.strip_suffix(".service")
            && let Ok(socket) = UnitName::parse(&format!("{stem}.socket"))
            && self
                .node()
                .systemd()
                .unit(&socket, self.deadline())
                .is_ok_and(|unit| unit.active_state == "active")
        {
            self.log.add(Level::Warning, &format!("`{socket}` still listens, and starts the service for the next client; stop and disable it too, with a second `service`"));
        }
        Ok(result)
    }

    fn restart(&mut self, name: String) -> Result<JobResult, HostCallError> {
        self.run_unit_job(requests::restart, SystemdJob::Restart, &name)
    }

    fn reload(&mut self, name: String) -> Result<JobResult, HostCallError> {
        self.run_unit_job(requests::reload, SystemdJob::Reload, &name)
    }

    fn reload_or_restart(&mut self, name: String) -> Result<JobResult, HostCallError> {
        self.run_unit_job(requests::reload_or_restart, SystemdJob::ReloadOrRestart, &name)
    }

    fn reset_failed(&mut self, name: String) -> Result<(), HostCallError> {
        let name = self.unit_name(&name)?;
        let deadline = self.begin_change(&requests::reset_failed(&name))?;
        self.node()
            .systemd()
            .reset_failed(&name, deadline)
            .map_err(|error| to_host_error(&name, error))
    }

    fn enable(&mut self, name: String) -> Result<bool, HostCallError> {
        self.authorize_and_change_file(requests::enable, FileChange::Enable, &name)
    }

    fn disable(&mut self, name: String) -> Result<bool, HostCallError> {
        self.authorize_and_change_file(requests::disable, FileChange::Disable, &name)
    }

    fn mask(&mut self, name: String) -> Result<bool, HostCallError> {
        self.authorize_and_change_file(requests::mask, FileChange::Mask, &name)
    }

    fn unmask(&mut self, name: String) -> Result<bool, HostCallError> {
        self.authorize_and_change_file(requests::unmask, FileChange::Unmask, &name)
    }

    fn daemon_reload(&mut self) -> Result<(), HostCallError> {
        let deadline = self.begin_change(&requests::daemon_reload())?;
        self.node().systemd().daemon_reload(deadline).map_err(convert::error)
    }
}

impl HostContext {
    /// Returns the state of a unit, once no job changes it. A [trace](crate::shared::trace) can repeat this
    /// call.
    pub(crate) fn settled_traced(
        &mut self,
        name: &str,
        patience_ms: u32,
        steady_ms: u32,
    ) -> Result<wit::Unit, HostCallError> {
        let unit = self.unit_name(name)?;
        self.authorize(&requests::settled(&unit))?;
        if self.node().is_image() {
            self.spoil_trace();
            return self.offline_unit(&unit).map(convert::unit);
        }
        let wait = Wait {
            timeout: Duration::from_millis(patience_ms.into()),
            steady: Duration::from_millis(steady_ms.into()),
        };
        let found = self
            .node()
            .systemd()
            .settled(&unit, wait, self.deadline())
            .map_err(|error| to_host_error(&unit, error))?;
        let found = convert::unit(found);
        self.trace_debug(&found, || Call::Settled {
            name: name.to_owned(),
            patience_ms,
            steady_ms,
        });
        Ok(found)
    }

    /// Parses a unit name from a guest. An invalid name fails before authorisation, because no
    /// permission could cover it.
    pub(super) fn unit_name(&self, name: &str) -> Result<UnitName, HostCallError> {
        UnitName::parse(name).map_err(|error| {
            let display_name: String = truncate(name, MAX_DISPLAY_NAME_BYTES);
            HostCallError::invalid(format!(
                "invalid unit name `{}`: {error}",
                escape(&display_name)
            ))
        })
    }

    /// Authorises a call that changes the node, and marks the node as possibly changed. Returns
    /// the deadline.
    fn begin_change(&mut self, request: &AccessRequest) -> Result<Instant, HostCallError> {
        self.authorize(request)?;
        self.mark_change();
        Ok(self.deadline())
    }

    fn run_unit_job(
        &mut self,
        request: fn(&UnitName) -> AccessRequest,
        job: SystemdJob,
        name: &str,
    ) -> Result<JobResult, HostCallError> {
        let name = self.unit_name(name)?;
        self.begin_unit_change(&request(&name), &name)?;
        if job == SystemdJob::Stop {
            self.record_dependents(name.as_str())?;
        } else if job != SystemdJob::Start {
            self.record_action(UndoAction::Refresh {
                service: ObjectName::Unit(name.to_string()),
                is_reload: job != SystemdJob::Restart,
            })?;
        }
        let deadline = self.deadline();
        let result = self.node().systemd().run_job(job, &name, deadline);
        // Programs of the unit may have changed packages.
        self.node().packages().invalidate();
        Ok(convert::job_result(result.map_err(|error| to_host_error(&name, error))?))
    }

    fn authorize_and_change_file(
        &mut self,
        request: fn(&UnitName) -> AccessRequest,
        change: FileChange,
        name: &str,
    ) -> Result<bool, HostCallError> {
        let name = self.unit_name(name)?;
        if self.node().is_image() {
            self.authorize(&request(&name))?;
            return self.change_offline(change, &name);
        }
        self.begin_unit_change(&request(&name), &name)?;
        self.change_links(change, &name)
    }

    fn begin_unit_change(
        &mut self,
        request: &AccessRequest,
        name: &UnitName,
    ) -> Result<(), HostCallError> {
        self.authorize(request)?;
        self.record_object(ObjectName::Unit(name.to_string()), Extent::Whole)?;
        self.mark_change();
        Ok(())
    }

    pub(super) fn change_unit_file(
        &self,
        change: FileChange,
        name: &UnitName,
    ) -> Result<bool, HostCallError> {
        let systemd = self.node().systemd();
        let deadline = self.deadline();
        let is_boot = matches!(change, FileChange::Enable | FileChange::Disable);
        let script = if is_boot { systemd.init_script(name, deadline) } else { Ok(None) };
        match script.map_err(|error| to_host_error(name, error))? {
            None => systemd
                .change_file(change, name, deadline)
                .map_err(|error| to_host_error(name, error)),
            Some(script) => {
                self.change_init_script(change, &script)?;
                systemd.daemon_reload(deadline).map_err(convert::error)?;
                Ok(true)
            }
        }
    }
}

/// Converts an error and adds the name of the unit.
pub(super) fn to_host_error(name: &UnitName, error: SystemdError) -> HostCallError {
    match error {
        SystemdError::Masked => HostCallError::PermissionDenied(format!("`{name}` is masked")),
        SystemdError::NotApplicable(message) => {
            HostCallError::invalid(format!("`{name}`: {message}"))
        }
        SystemdError::Refused(message) => {
            HostCallError::Other(format!("systemd refused the operation for `{name}`: {message}"))
        }
        other => convert::error(other),
    }
}
