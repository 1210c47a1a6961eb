//! systemd units, over D-Bus.
//!
//! A unit is changed by a job, which is awaited, or through the links of its unit file. D-Bus
//! returns all states, so no program output is parsed.

mod bus;
pub mod definitions;
mod error;
mod manager;
mod name;
mod unit;
mod wait;

use std::collections::BTreeSet;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use bus::{Bus, with_deadline};
use definitions::InstallSection;
pub use definitions::is_read_at_reload;
pub use error::SystemdError;
use manager::SystemdManager;
pub use name::{MAX_UNIT_NAME_BYTES, UnitName, UnitNameError};
pub use unit::Unit;
pub use wait::Wait;

/// Kind of job that systemd can run for a unit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[allow(missing_docs, reason = "named after the commands of systemctl")]
pub enum SystemdJob {
    Start,
    Stop,
    Restart,
    Reload,
    ReloadOrRestart,
}

impl SystemdJob {
    fn method(self) -> &'static str {
        match self {
            SystemdJob::Start => "StartUnit",
            SystemdJob::Stop => "StopUnit",
            SystemdJob::Restart => "RestartUnit",
            SystemdJob::Reload => "ReloadUnit",
            SystemdJob::ReloadOrRestart => "ReloadOrRestartUnit",
        }
    }
}

/// Change of a unit file's links.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[allow(missing_docs, reason = "named after the commands of systemctl")]
pub enum FileChange {
    Enable,
    Disable,
    Mask,
    Unmask,
}

/// systemd on one node.
pub struct Systemd {
    /// Path of the node's `/` in this process. `None` if the root is not that of the running
    /// system.
    base: Option<PathBuf>,
    bus: Bus,
    /// Resources that have changed a file of systemd since it has read them.
    resources_awaiting_reload: Mutex<BTreeSet<String>>,
    resources_with_hidden_logs: Mutex<BTreeSet<String>>,
}

impl fmt::Debug for Systemd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Systemd").field("socket", &self.bus.socket()).finish_non_exhaustive()
    }
}

/// Directory that exists only if systemd is the init system, see sd_booted(3).
const BOOT_MARKER: &str = "run/systemd/system";
const SYSTEM_BUS_SOCKET: &str = "run/dbus/system_bus_socket";

impl Systemd {
    /// Creates a client for the system whose `/` is at `base` in this process. `None` means a root
    /// without a running system.
    pub fn new(base: Option<&Path>) -> Self {
        let socket = base.unwrap_or(Path::new("/")).join(SYSTEM_BUS_SOCKET);
        Self {
            base: base.map(Path::to_owned),
            bus: Bus::new(socket),
            resources_awaiting_reload: Mutex::default(),
            resources_with_hidden_logs: Mutex::default(),
        }
    }

    /// Returns true if systemd is the init system of the node.
    pub fn is_init(&self) -> bool {
        self.base.as_ref().is_some_and(|base| rustix::fs::lstat(base.join(BOOT_MARKER)).is_ok())
    }

    /// Fails if systemd is not the init system of the running system.
    pub(crate) fn require_init(&self) -> Result<(), SystemdError> {
        if self.base.is_none() {
            return Err(SystemdError::Unsupported(
                "units are supported only on the running system, not with `--root`",
            ));
        }
        if !self.is_init() {
            return Err(SystemdError::Unsupported("systemd is not the init system of this node"));
        }
        Ok(())
    }

    /// Runs `work` with the manager, if systemd is the init system. Gives up at `deadline`.
    fn request<F, T>(
        &self,
        deadline: Instant,
        work: impl FnOnce(SystemdManager) -> F + Send + 'static,
    ) -> Result<T, SystemdError>
    where
        F: Future<Output = Result<T, SystemdError>> + Send + 'static,
        T: Send + 'static,
    {
        self.require_init()?;
        self.bus
            .with_manager(deadline, move |manager, deadline| with_deadline(deadline, work(manager)))
    }

    /// Moves a process to a scope of its own, with the children that it starts from now on.
    pub(crate) fn start_scope(
        &self,
        name: &str,
        process: u32,
        deadline: Instant,
    ) -> Result<(), SystemdError> {
        let name = name.to_owned();
        self.request(
            deadline,
            move |manager| async move { manager.start_scope(&name, process).await },
        )
    }

    /// Returns the canonical name and all names of a unit, or `None` if it does not exist.
    pub fn identity(
        &self,
        name: &UnitName,
        deadline: Instant,
    ) -> Result<Option<(String, Vec<String>)>, SystemdError> {
        let name = name.clone();
        self.request(deadline, move |manager| async move { unit::identity(&manager, &name).await })
    }

    /// Returns the current state of a unit. For a missing unit, its load state is `not-found`.
    pub fn unit(&self, name: &UnitName, deadline: Instant) -> Result<Unit, SystemdError> {
        let now = Wait { timeout: Duration::ZERO, steady: Duration::ZERO };
        self.settled(name, now, deadline)
    }

    /// Waits until a unit has stayed in one state for `steady` and is not changing to another.
    /// Returns its state then, or after `timeout`.
    pub fn settled(
        &self,
        name: &UnitName,
        wait: Wait,
        deadline: Instant,
    ) -> Result<Unit, SystemdError> {
        let name = name.clone();
        let mut unit = self.request(deadline, move |manager| async move {
            wait::settled(&manager, &name, wait).await
        })?;
        if let Some(base) = &self.base {
            unit.need_daemon_reload |= definitions::has_unread_drop_in(base, &unit);
            unit.is_fully_enabled = self.is_fully_enabled(base, &unit, deadline)?;
        }
        Ok(unit)
    }

    /// Returns true if enabling a unit would change nothing, or `None` if the state of its file
    /// already shows this.
    fn is_fully_enabled(
        &self,
        base: &Path,
        unit: &Unit,
        deadline: Instant,
    ) -> Result<Option<bool>, SystemdError> {
        if let Some(script) = definitions::init_script(base, unit) {
            return Ok(Some(definitions::script_is_enabled(base, &script)));
        }
        match unit.file_state.as_deref() {
            Some("indirect") => {}
            Some("enabled") if self.lacks_alias(unit, deadline)? => return Ok(Some(false)),
            // Any link in `/etc` counts as `enabled`, and none of a package does.
            Some(state @ ("enabled" | "disabled")) => {
                return Ok(definitions::is_wanted(base, unit)
                    .filter(|is_wanted| *is_wanted != (state == "enabled")));
            }
            _ => return Ok(None),
        }
        // `indirect` has two meanings: the unit only enables others, or another instance of its
        // template is enabled.
        let InstallSection { has_links, also, .. } = definitions::read_install_section(base, unit);
        let states = self.bus.with_manager(deadline, move |manager, deadline| async move {
            with_deadline(deadline, unit::file_states(&manager, &also)).await
        })?;
        Ok(Some(!has_links && states.iter().flatten().all(|state| state != "disabled")))
    }

    /// Returns true if enabling `unit` would create and keep an alias.
    ///
    /// # Errors
    /// Fails if systemd does not answer.
    pub fn lacks_alias(&self, unit: &Unit, deadline: Instant) -> Result<bool, SystemdError> {
        let Some(base) = &self.base else { return Ok(false) };
        let aliases = definitions::missing_aliases(base, unit);
        if aliases.is_empty() || unit.active_state != "active" {
            return Ok(!aliases.is_empty());
        }

        self.request(deadline, move |manager| async move {
            for alias in aliases {
                if !is_known(&manager, &alias).await {
                    return Ok(true);
                }
            }
            Ok(false)
        })
    }

    /// Returns the init script of a generated service, or `None` for a unit with its own file.
    pub fn init_script(
        &self,
        name: &UnitName,
        deadline: Instant,
    ) -> Result<Option<String>, SystemdError> {
        let unit = self.unit(name, deadline)?;
        Ok(self.base.as_deref().and_then(|base| definitions::init_script(base, &unit)))
    }

    /// Runs a job and returns its result: `done`, `failed`, `canceled`, `timeout`, `dependency` or
    /// `skipped`. A start skips the delay of a pending automatic restart.
    ///
    /// # Errors
    /// Fails if systemd refuses the job. Cancels the job at the deadline and fails, but what it
    /// has begun continues.
    pub fn run_job(
        &self,
        job: SystemdJob,
        name: &UnitName,
        deadline: Instant,
    ) -> Result<String, SystemdError> {
        self.require_init()?;
        let starts = matches!(job, SystemdJob::Start | SystemdJob::Restart);
        // The service requires its socket, so it has been restarted too.
        let job = if starts && self.renew_generated_socket(name, deadline)? {
            SystemdJob::Start
        } else {
            job
        };
        let name = name.clone();
        self.bus.with_manager(deadline, move |manager, deadline| async move {
            // systemd would delay the start until the automatic restart.
            let waits = job == SystemdJob::Start
                && with_deadline(deadline, unit::read(&manager, &name)).await?.waits_for_restart();
            let job = if waits { SystemdJob::Restart } else { job };
            manager.run_job(job.method(), &name, deadline).await
        })
    }

    /// Restarts the socket of a service, if a generator takes its addresses from the configuration of that service. Ubuntu
    /// has one for sshd, whose new port would otherwise take effect only at the next boot. Returns true after such a restart.
    fn renew_generated_socket(
        &self,
        service: &UnitName,
        deadline: Instant,
    ) -> Result<bool, SystemdError> {
        const GENERATOR: &str = "/usr/lib/systemd/system-generators/sshd-socket-generator";
        if !matches!(service.as_str(), "ssh.service" | "sshd.service")
            || rustix::fs::stat(GENERATOR).is_err()
        {
            return Ok(false);
        }
        let socket = UnitName::parse("ssh.socket").expect("it is a valid name");
        if self.unit(&socket, deadline)?.active_state == "inactive" {
            return Ok(false);
        }
        self.daemon_reload(deadline)?;
        // At the limit of starts, nothing would listen any more.
        self.reset_failed(&socket, deadline)?;
        self.reset_failed(service, deadline)?;
        Ok(self.run_job(SystemdJob::Restart, &socket, deadline)? == "done")
    }

    /// Clears the failed state of a unit, and its count of recent starts.
    pub fn reset_failed(&self, name: &UnitName, deadline: Instant) -> Result<(), SystemdError> {
        let name = name.clone();
        self.request(deadline, move |manager| async move {
            manager.call("ResetFailedUnit", &name.as_str()).await
        })
    }

    /// Changes the links of a unit's file permanently. Returns true if a link changed. systemd then
    /// reloads its files, as after `systemctl enable`. It also does so after enabling a unit that
    /// needs a reload, even if no link changed.
    pub fn change_file(
        &self,
        change: FileChange,
        name: &UnitName,
        deadline: Instant,
    ) -> Result<bool, SystemdError> {
        self.require_init()?;
        let name = name.clone();
        self.bus.with_manager(deadline, move |manager, deadline| async move {
            with_deadline(deadline, async {
                let changed = change_file(&manager, change, &name).await?;
                if changed
                    || (change == FileChange::Enable
                        && unit::read(&manager, &name).await?.need_daemon_reload)
                {
                    manager.call::<_, ()>("Reload", &()).await?;
                }
                Ok(changed)
            })
            .await
        })
    }

    /// Returns each unit that has failed within the last `period`, with the units that it is a part of.
    pub fn recent_failures(
        &self,
        period: Duration,
        deadline: Instant,
    ) -> Result<Vec<(String, Vec<String>)>, SystemdError> {
        self.request(deadline, move |manager| async move {
            unit::recent_failures(&manager, period).await
        })
    }

    /// Names the resources whose units may log a secret, or a piece of one.
    pub fn hide_logs_of(&self, resources: BTreeSet<String>) {
        *self.resources_with_hidden_logs.lock().unwrap_or_else(PoisonError::into_inner) = resources;
    }

    pub fn has_hidden_logs(&self, resource: &str) -> bool {
        self.resources_with_hidden_logs
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .contains(resource)
    }

    /// Makes systemd read all unit files again.
    ///
    /// # Errors
    /// Fails if systemd refuses, or has not finished at the deadline.
    pub fn daemon_reload(&self, deadline: Instant) -> Result<(), SystemdError> {
        self.require_init()?;
        let writers = self.take_resources_awaiting_reload();
        let reloaded = self.bus.with_manager(deadline, move |manager, deadline| async move {
            with_deadline(deadline, manager.call("Reload", &())).await
        });
        reloaded.inspect_err(|_| {
            writers.iter().for_each(|resource| self.mark_awaiting_reload(resource))
        })
    }

    /// Notes that `resource` has changed a file that systemd [reads at a
    /// reload](is_read_at_reload).
    pub fn mark_awaiting_reload(&self, resource: &str) {
        self.resources_awaiting_reload
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(resource.to_owned());
    }

    /// Returns the resources whose files systemd has not read yet, and forgets them.
    pub fn take_resources_awaiting_reload(&self) -> BTreeSet<String> {
        std::mem::take(
            &mut self.resources_awaiting_reload.lock().unwrap_or_else(PoisonError::into_inner),
        )
    }
}

/// Changed links of unit files: kind of change, path and target.
type LinkChanges = Vec<(String, String, String)>;

async fn change_file(
    manager: &SystemdManager,
    change: FileChange,
    name: &UnitName,
) -> Result<bool, SystemdError> {
    // A mask applies to the given name. The other changes work only with the canonical name.
    let canonical_name = match change {
        FileChange::Mask => None,
        _ => unit::identity(manager, name).await?.map(|(canonical_name, _)| canonical_name),
    };
    let names = vec![canonical_name.as_deref().unwrap_or(name.as_str())];
    // The changes survive a reboot, and never replace an existing file.
    let runtime = false;
    let force = false;
    let changes: LinkChanges = match change {
        FileChange::Enable => {
            let (_, changes): (bool, LinkChanges) =
                manager.call("EnableUnitFiles", &(names, runtime, force)).await?;
            drop_harmful_aliases(manager, name, &changes).await?;
            changes
        }
        FileChange::Disable => {
            // systemd also removes the link to a unit file outside of its directories, and so the unit itself.
            let link = format!("/etc/systemd/system/{}", names[0]);
            let target = rustix::fs::readlink(&link, Vec::new())
                .ok()
                .and_then(|target| target.into_string().ok());
            let own_name = format!("/{}", names[0]);

            let changes: LinkChanges = manager.call("DisableUnitFiles", &(names, runtime)).await?;
            if let Some(target) = target
                && target.starts_with('/')
                && target.ends_with(&own_name)
                && changes.iter().any(|(_, removed, _)| *removed == link)
            {
                let _: LinkChanges =
                    manager.call("LinkUnitFiles", &(vec![target], runtime, force)).await?;
            }
            changes
        }
        FileChange::Mask => manager.call("MaskUnitFiles", &(names, runtime, force)).await?,
        FileChange::Unmask => {
            let mut changes = LinkChanges::new();
            for is_until_reboot in [false, true] {
                let arguments = (names.clone(), is_until_reboot);
                changes
                    .extend(manager.call::<_, LinkChanges>("UnmaskUnitFiles", &arguments).await?);
            }
            changes
        }
    };
    Ok(!changes.is_empty())
}

/// Removes the new aliases of a running unit under which systemd already knows a missing unit, such as `sshd.service`.
/// At its next reload, systemd may give the unit the state of that missing unit, and lose its processes.
async fn drop_harmful_aliases(
    manager: &SystemdManager,
    name: &UnitName,
    changes: &LinkChanges,
) -> Result<(), SystemdError> {
    let names = changes
        .iter()
        .filter_map(|(_, link, _)| Some((link, link.strip_prefix("/etc/systemd/system/")?)));
    let (dependencies, aliases): (Vec<_>, Vec<_>) = names.partition(|(_, name)| name.contains('/'));
    // Without another link, the alias is what enables the unit.
    if aliases.is_empty()
        || dependencies.is_empty()
        || unit::read(manager, name).await?.active_state != "active"
    {
        return Ok(());
    }
    for (link, alias) in aliases.into_iter().filter(|(_, alias)| *alias != name.as_str()) {
        if is_known(manager, alias).await {
            // If the link stays, the verification of the service reports the lost process.
            let _ = rustix::fs::unlink(link.as_str());
        }
    }
    Ok(())
}

/// Returns true if systemd has a unit of this name in its memory, also a missing one that another unit names.
async fn is_known(manager: &SystemdManager, name: &str) -> bool {
    manager.call::<_, zbus::OwnedObjectPath>("GetUnit", &name).await.is_ok()
}

#[cfg(test)]
mod root_tests;
