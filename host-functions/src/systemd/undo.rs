//! Reads and restores the state of a unit, for an [undo](crate::undo).

use std::time::Duration;

use host_access::{join, split};
use host_base::error::HostCallError;
use host_drivers::systemd::{FileChange, SystemdJob, Unit, UnitName, Wait};

use super::host::to_host_error;
use crate::shared::context::HostContext;
use crate::undo::{Extent, ObjectName, ServiceState};

const ENABLED: &str = "enabled";
const MASKED: &str = "masked";

/// Time that a service must stay active if it does not signal its readiness. An apply watches it just as long.
const MIN_ACTIVE_TIME: Duration = Duration::from_secs(1);

/// Directories of units, without those that exist only until the next boot. `systemctl enable`
/// writes to the first.
const UNIT_DIRECTORIES: [&str; 3] =
    ["/etc/systemd/system", "/usr/local/lib/systemd/system", "/usr/lib/systemd/system"];

const GENERATED_DIRECTORIES: [&str; 3] =
    ["/run/systemd/generator.early", "/run/systemd/generator", "/run/systemd/generator.late"];

/// Returns the name of the unit whose file is at `path`, if it is one that runs something.
pub fn unit_at(path: &[u8]) -> Option<&str> {
    let (directory, name) = str::from_utf8(path).ok()?.rsplit_once('/')?;
    (is_runnable_unit(name)
        && (UNIT_DIRECTORIES.contains(&directory) || directory == "/lib/systemd/system"))
        .then_some(name)
}

fn is_runnable_unit(unit: &str) -> bool {
    matches!(unit.rsplit_once('.'), Some((_, "service" | "socket" | "timer" | "path")))
}

fn state(unit: &Unit) -> ServiceState {
    let is_active = !matches!(unit.active_state.as_str(), "inactive" | "failed" | "deactivating");
    let boot = match unit.file_state.as_deref() {
        // The unit of an init script.
        Some("generated") if unit.is_fully_enabled == Some(true) => Some(ENABLED),
        Some(state @ (ENABLED | MASKED)) => Some(state),
        _ => None,
    };
    ServiceState { is_active, boot: boot.into_iter().map(str::to_owned).collect() }
}

impl HostContext {
    fn read_unit(&self, name: &str) -> Result<(UnitName, Unit), HostCallError> {
        let name = self.unit_name(name)?;
        let unit = self
            .node()
            .systemd()
            .unit(&name, self.deadline())
            .map_err(|error| to_host_error(&name, error))?;
        Ok((name, unit))
    }

    /// Returns the output of `systemctl`, or nothing if it cannot run.
    fn systemctl(&self, arguments: &[&str]) -> String {
        self.run_tool(&[&["/usr/bin/systemctl"], arguments].concat())
            .map(|report| String::from_utf8_lossy(&report.stdout).into_owned())
            .unwrap_or_default()
    }

    /// Returns the units that systemd loses with the file at `path`: none if it has another file
    /// for them.
    pub(crate) fn units_lost_with_file(&self, path: &[u8]) -> Vec<String> {
        let node = self.node();
        if !node.systemd().is_init() {
            return Vec::new();
        }
        let Some(name) = unit_at(path) else { return self.units_generated_from(path) };
        let own = split(path).and_then(|(directory, _)| node.real_directory(directory));
        let has_other_file = |directory: &&str| {
            node.real_directory(directory.as_bytes()) != own
                && node.path_exists(format!("{directory}/{name}").as_bytes()).unwrap_or(true)
        };
        let script = format!("/etc/init.d/{}", name.trim_end_matches(".service"));
        if UNIT_DIRECTORIES.iter().any(has_other_file)
            || node.path_exists(script.as_bytes()).unwrap_or(true)
        {
            return Vec::new();
        }
        let Some((template, kind)) = name.split_once("@.") else { return vec![name.to_owned()] };
        let listed = self.systemctl(&[
            "list-units",
            "--all",
            "--plain",
            "--no-legend",
            "--",
            &format!("{template}@*.{kind}"),
        ]);
        listed.lines().filter_map(|line| Some(line.split_whitespace().next()?.to_owned())).collect()
    }

    /// Returns the services that a generator has made from the file at `path`, such as a quadlet.
    fn units_generated_from(&self, path: &[u8]) -> Vec<String> {
        const MAX_UNIT_BYTES: u64 = 1 << 20;
        let source = [b"SourcePath=", path].concat();
        let mut units = Vec::new();
        for directory in GENERATED_DIRECTORIES.map(str::as_bytes) {
            let names = self.entry_names(directory).unwrap_or_default();
            for name in names.into_iter().filter(|name| name.ends_with(b".service")) {
                let text = self.node().root().read_file(&join(directory, &name), MAX_UNIT_BYTES);
                let text = text.ok().flatten().unwrap_or_default();
                if text.split(|byte| *byte == b'\n').any(|line| line == source) {
                    units.extend(String::from_utf8(name));
                }
            }
        }
        units
    }

    /// Records the units that systemd stops together with this one.
    pub(super) fn record_dependents(&mut self, name: &str) -> Result<(), HostCallError> {
        /// Maximum number of units to record.
        const MAX_DEPENDENTS: usize = 100;
        let mut units = vec![name.to_owned()];
        let mut next = 0;
        while next < MAX_DEPENDENTS
            && let Some(unit) = units.get(next).cloned()
        {
            self.record_object(ObjectName::Unit(unit.clone()), Extent::Whole)?;
            let found = self.systemctl(&[
                "show",
                "--value",
                "--property=RequiredBy,BoundBy,ConsistsOf",
                "--",
                &unit,
            ]);
            let is_new = |other: &&str| {
                is_runnable_unit(other)
                    && UnitName::parse(other).is_ok()
                    && !units.iter().any(|known| known == other)
            };
            units.extend(
                found.split_whitespace().filter(is_new).map(str::to_owned).collect::<Vec<_>>(),
            );
            next += 1;
        }
        Ok(())
    }

    /// Makes a change of the links that enable a unit, and records each of them. The unit's own
    /// list of targets may differ.
    pub(super) fn change_links(
        &mut self,
        change: FileChange,
        name: &UnitName,
    ) -> Result<bool, HostCallError> {
        let links = |context: &Self| -> Vec<Vec<u8>> {
            let top = UNIT_DIRECTORIES[0].as_bytes();
            let directories = context
                .entry_names(top)
                .into_iter()
                .flatten()
                .map(|directory| join(top, &directory));
            let has_link = |directory: &Vec<u8>| {
                context
                    .entry_names(directory)
                    .into_iter()
                    .flatten()
                    .any(|entry| entry == name.as_str().as_bytes())
            };
            directories
                .filter(has_link)
                .map(|directory| join(&directory, name.as_str().as_bytes()))
                .collect()
        };
        let before = links(self);
        // systemd removes a directory with its last link.
        let directories = before.iter().filter_map(|link| Some(split(link)?.0));
        before
            .iter()
            .map(Vec::as_slice)
            .chain(directories)
            .try_for_each(|path| self.record_path(path, Extent::Whole))?;
        let has_changed = self.change_unit_file(change, name)?;
        self.record_created(links(self).into_iter().filter(|link| !before.contains(link)))
            .map(|()| has_changed)
    }

    pub(crate) fn stop_and_disable(&mut self, name: &str) -> Result<(), HostCallError> {
        self.node().systemd().mark_awaiting_reload(&self.permissions().resource);
        self.record_dependents(name)?;
        self.restore_unit(name, &ServiceState::default(), false)
    }

    /// Adds the links that an enabled unit lacks.
    pub(crate) fn complete_links(&self, name: &str) -> Result<(), HostCallError> {
        let (name, unit) = self.read_unit(name)?;
        if state(&unit).boot.contains(ENABLED) {
            self.change_unit_file(FileChange::Enable, &name)?;
        }
        Ok(())
    }

    /// Adds the aliases that an enabled unit has lost when it was disabled.
    pub(crate) fn complete_aliases(&self, name: &str) -> Result<(), HostCallError> {
        let (parsed, unit) = self.read_unit(name)?;
        let lacks_alias = self.node().systemd().lacks_alias(&unit, self.deadline());
        if lacks_alias.map_err(|error| to_host_error(&parsed, error))? {
            self.complete_links(name)?;
        }
        Ok(())
    }

    pub(crate) fn unit_state(&self, name: &str) -> Result<ServiceState, HostCallError> {
        Ok(state(&self.read_unit(name)?.1))
    }

    /// Takes away what the `earlier` state lacks. With `adds`, gives back what it has.
    pub(crate) fn restore_unit(
        &mut self,
        name: &str,
        earlier: &ServiceState,
        adds: bool,
    ) -> Result<(), HostCallError> {
        let (name, unit) = self.read_unit(name)?;
        let present = state(&unit);
        let differs =
            |word: &str| earlier.boot.contains(word) == adds && present.boot.contains(word) != adds;
        if !adds {
            if present.is_active && !earlier.is_active {
                self.finish_job(SystemdJob::Stop, &name)?;
            }
            let changes = [(MASKED, FileChange::Unmask), (ENABLED, FileChange::Disable)]
                .into_iter()
                .filter(|(word, _)| differs(word));
            return changes
                .into_iter()
                .try_for_each(|(_, change)| self.change_links(change, &name).map(drop));
        }
        // The undo has removed the package that had started it.
        if unit.load_state != "loaded" && !differs(MASKED) {
            return Ok(());
        }
        if differs(ENABLED) {
            self.change_unit_file(FileChange::Enable, &name)?;
        }
        if earlier.is_active && !present.is_active {
            self.finish_job(SystemdJob::Start, &name)?;
            self.require_running(&name)?;
        }
        if differs(MASKED) {
            self.change_unit_file(FileChange::Mask, &name).map(drop)
        } else {
            Ok(())
        }
    }

    pub(crate) fn refresh_unit(&self, name: &str, is_reload: bool) -> Result<(), HostCallError> {
        let (name, unit) = self.read_unit(name)?;
        if unit.load_state != "loaded" {
            return Ok(());
        }
        let job = if is_reload { SystemdJob::ReloadOrRestart } else { SystemdJob::Restart };
        self.finish_job(job, &name)?;
        self.require_running(&name)
    }

    /// Fails if a service ends right after its start. systemd calls the start of such a service done.
    fn require_running(&self, name: &UnitName) -> Result<(), HostCallError> {
        let (_, started) = self.read_unit(name.as_str())?;
        if started.signals_readiness && started.main_pid.is_none() {
            return Ok(());
        }

        let left = MIN_ACTIVE_TIME.saturating_sub(started.active_for.unwrap_or(MIN_ACTIVE_TIME));
        let wait = Wait { timeout: left, steady: left };
        let settled = self.node().systemd().settled(name, wait, self.deadline());
        let unit = settled.map_err(|error| to_host_error(name, error))?;
        let is_running = matches!(unit.active_state.as_str(), "active" | "reloading");
        if is_running && unit.restarts <= started.restarts {
            return Ok(());
        }
        Err(HostCallError::Other(format!(
            "the service does not keep running: see `journalctl -u {name}`"
        )))
    }

    pub(super) fn finish_job(&self, job: SystemdJob, name: &UnitName) -> Result<(), HostCallError> {
        let systemd = self.node().systemd();
        // The run may have used up the limit of starts.
        let _ = systemd.reset_failed(name, self.deadline());
        match systemd
            .run_job(job, name, self.deadline())
            .map_err(|error| to_host_error(name, error))?
            .as_str()
        {
            "done" => match self.read_unit(name.as_str())?.1.parts_down.first() {
                Some(part) => Err(HostCallError::Other(format!(
                    "its part `{part}` is down: see `journalctl -u {part}`"
                ))),
                None => Ok(()),
            },
            result => Err(HostCallError::Other(format!(
                "the job of systemd ended as `{result}`: see `journalctl -u {name}`"
            ))),
        }
    }
}
