//! Reads the state of a unit from systemd.

use std::collections::HashMap;
use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};
use zbus::{Connection, OwnedObjectPath, OwnedVariant};

use super::error::{SystemdError, sanitize};
use super::manager::{SystemdManager, UNIT_INTERFACE, property};
use super::name::UnitName;

/// Maximum number of names, or drop-in files, returned for a unit.
const MAX_LIST_ENTRIES: usize = 256;

const SERVICE_INTERFACE: &str = "org.freedesktop.systemd1.Service";

/// Properties that list the units which start this one. Older versions of systemd lack some.
const STARTED_BY_PROPERTIES: [&str; 4] = ["WantedBy", "RequiredBy", "UpheldBy", "TriggeredBy"];

/// State of a unit at one moment. States are text, because new versions of systemd may add values.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Unit {
    /// Canonical name.
    pub id: String,
    /// All names, sorted, including the canonical one.
    pub names: Vec<String>,
    /// Description from the unit file.
    pub description: String,
    /// One of `loaded`, `not-found`, `masked`, `bad-setting`, `error`, `merged` and `stub`.
    pub load_state: String,
    /// One of `active`, `reloading`, `inactive`, `failed`, `activating`, `deactivating`,
    /// `maintenance` and `refreshing`.
    pub active_state: String,
    /// Detailed state, which depends on the unit type: `running`, `exited`, `auto-restart`,
    /// `start-pre`.
    pub sub_state: String,
    /// Current state of the unit file: `enabled`, `disabled`, `static`, `masked`, `alias`,
    /// `indirect`, `generated`, `transient`, `linked`, `bad`, or one of these with `-runtime`.
    /// `None` without a file.
    pub file_state: Option<String>,
    /// True if enabling the unit would change nothing. Set only if `file_state` does not show
    /// this.
    pub is_fully_enabled: Option<bool>,
    /// True if another loaded unit wants, requires, upholds or triggers it.
    pub is_started_by_others: bool,
    /// Path of the unit file.
    pub fragment_path: Option<String>,
    /// Paths of its drop-in files.
    pub drop_ins: Vec<String>,
    /// True if its files have changed since systemd read them.
    pub need_daemon_reload: bool,
    /// True if the unit supports reload.
    pub can_reload: bool,
    /// Main process of a running service.
    pub main_pid: Option<u32>,
    /// Result of the last run of a service: `success`, `exit-code`, `signal`, `timeout`.
    pub result: Option<String>,
    /// Time since the unit became active, or `None` if it is not active.
    pub active_for: Option<Duration>,
    /// True if systemd waits until the service is ready. False for the types `simple`, `exec` and
    /// `idle`.
    pub signals_readiness: bool,
    /// Number of automatic restarts since the last manual start.
    pub restarts: u32,
    /// Services that are part of this active unit, and are down although they should run.
    pub parts_down: Vec<String>,
    /// True if a service that is part of it is starting or stopping.
    pub has_changing_part: bool,
}

impl Unit {
    /// Returns true if the unit is changing to another state. Waiting for an automatic restart
    /// does not count, because it may never end.
    pub fn is_changing(&self) -> bool {
        self.has_changing_part || is_transition(&self.active_state, &self.sub_state)
    }

    /// Returns true for a service that has ended and that systemd will start again.
    pub(super) fn waits_for_restart(&self) -> bool {
        self.sub_state.starts_with("auto-restart")
    }
}

fn is_transition(active_state: &str, sub_state: &str) -> bool {
    matches!(active_state, "activating" | "deactivating" | "reloading" | "refreshing")
        && !sub_state.starts_with("auto-restart")
}

/// Returns the parts of an active unit that are down, and true if another one is starting or stopping.
///
/// A unit such as `postgresql.service` runs nothing itself, and stays active whatever its parts do.
async fn read_parts(
    manager: &SystemdManager,
    whole: &mut Properties,
) -> Result<(Vec<String>, bool), SystemdError> {
    let wanted_units = [whole.list("Wants")?, whole.list("Requires")?].concat();
    let started = whole.number("InactiveExitTimestampMonotonic")?;
    let mut down = Vec::new();
    let mut is_changing = false;
    for name in whole.list("ConsistsOf")?.into_iter().filter(|name| name.ends_with(".service")) {
        let path: OwnedObjectPath = manager.call("LoadUnit", &name.as_str()).await?;
        let mut part = Properties(all_properties(manager.connection(), &path).await?);
        let state = part.text("ActiveState")?;
        let is_wanted = wanted_units.contains(&name);
        let is_down = match state.as_str() {
            "active" => false,
            _ if is_transition(&state, &part.text("SubState")?) => {
                is_changing = true;
                false
            }
            // A masked part, an unmet condition and a finished job are as their author wants them.
            "inactive" => {
                let has_unmet_condition = part.number("ConditionTimestampMonotonic")? > 0
                    && !part.flag("ConditionResult")?;
                let kind = property(manager.connection(), &path, SERVICE_INTERFACE, "Type").await?;
                is_wanted
                    && part.text("LoadState")? == "loaded"
                    && !has_unmet_condition
                    && text(kind, "Type")? != "oneshot"
            }
            _ => is_wanted || part.number("StateChangeTimestampMonotonic")? >= started,
        };
        down.extend(is_down.then_some(name));
    }
    down.sort();
    Ok((down, is_changing))
}

/// Returns each unit that has failed within the last `period`, with the units that it is a part of.
pub async fn recent_failures(
    manager: &SystemdManager,
    period: Duration,
) -> Result<Vec<(String, Vec<String>)>, SystemdError> {
    type Listed = (
        String,
        String,
        String,
        String,
        String,
        String,
        OwnedObjectPath,
        u32,
        String,
        OwnedObjectPath,
    );
    let listed: Vec<Listed> = manager.call("ListUnitsFiltered", &(vec!["failed"],)).await?;
    let mut failed = Vec::new();
    for (name, _, _, _, _, _, path, ..) in listed.into_iter().take(MAX_LIST_ENTRIES) {
        let mut unit = Properties(all_properties(manager.connection(), &path).await?);
        if time_since(unit.number("StateChangeTimestampMonotonic")?) <= period {
            failed.push((sanitize(&name), unit.list("PartOf")?));
        }
    }
    failed.sort();
    Ok(failed)
}

/// Reads a unit. If the unit does not exist, its load state is `not-found`.
pub async fn read(manager: &SystemdManager, name: &UnitName) -> Result<Unit, SystemdError> {
    let path: OwnedObjectPath = manager.call("LoadUnit", &name.as_str()).await?;
    let connection = manager.connection();
    let mut properties = Properties(all_properties(connection, &path).await?);
    let id = properties.text("Id")?;
    let names = properties.list("Names")?;
    let file_state = match UnitName::parse(&id) {
        Ok(id) => file_state(manager, &id).await?,
        Err(_) => None,
    };
    let is_service = UnitName::parse(&id).is_ok_and(|id| id.is_service());
    let service = if is_service { Some(service(connection, &path).await?) } else { None };
    let Service { main_pid, result, signals_readiness, restarts } = service.unwrap_or_default();
    let active_state = properties.text("ActiveState")?;
    let (parts_down, has_changing_part) = match active_state.as_str() {
        "active" => read_parts(manager, &mut properties).await?,
        _ => Default::default(),
    };
    let active_for = time_since(properties.number("ActiveEnterTimestampMonotonic")?);
    let mut names = names;
    names.sort();
    Ok(Unit {
        names,
        description: properties.text("Description")?,
        load_state: properties.text("LoadState")?,
        active_for: (active_state == "active").then_some(active_for),
        active_state,
        sub_state: properties.text("SubState")?,
        file_state,
        is_fully_enabled: None,
        is_started_by_others: STARTED_BY_PROPERTIES
            .iter()
            .any(|name| properties.list(name).is_ok_and(|units| !units.is_empty())),
        fragment_path: Some(properties.text("FragmentPath")?).filter(|path| !path.is_empty()),
        drop_ins: properties.list("DropInPaths")?,
        need_daemon_reload: properties.flag("NeedDaemonReload")?,
        can_reload: properties.flag("CanReload")?,
        main_pid,
        result,
        signals_readiness,
        restarts,
        parts_down,
        has_changing_part,
        id,
    })
}

/// Returns the time since a timestamp of systemd, which counts microseconds of the monotonic clock.
fn time_since(timestamp: u64) -> Duration {
    let now = clock_gettime(ClockId::Monotonic);
    let now =
        Duration::new(now.tv_sec.unsigned_abs(), u32::try_from(now.tv_nsec).unwrap_or_default());
    now.saturating_sub(Duration::from_micros(timestamp))
}

/// Returns the canonical name and all names of a unit, or `None` if it does not exist.
pub async fn identity(
    manager: &SystemdManager,
    name: &UnitName,
) -> Result<Option<(String, Vec<String>)>, SystemdError> {
    let path: OwnedObjectPath = manager.call("LoadUnit", &name.as_str()).await?;
    let get = |property_name| property(manager.connection(), &path, UNIT_INTERFACE, property_name);
    let state = text(get("LoadState").await?, "LoadState")?;
    if state == "not-found" {
        return Ok(None);
    }
    let id = text(get("Id").await?, "Id")?;
    let names: Vec<String> = get("Names").await?.try_into().map_err(|_| malformed("Names"))?;
    let mut names: Vec<String> =
        names.iter().take(MAX_LIST_ENTRIES).map(|name| sanitize(name)).collect();
    names.sort();
    Ok(Some((id, names)))
}

/// Reads the current state of the unit file. The property of the unit may be outdated.
async fn file_state(
    manager: &SystemdManager,
    name: &UnitName,
) -> Result<Option<String>, SystemdError> {
    match manager.call::<_, String>("GetUnitFileState", &name.as_str()).await {
        Ok(state) => Ok(Some(sanitize(&state)).filter(|state| !state.is_empty())),
        Err(SystemdError::NoSuchUnit) => Ok(None),
        Err(other) => Err(other),
    }
}

/// Returns the state of each unit's file, or `None` for a unit without a file.
pub async fn file_states(
    manager: &SystemdManager,
    units: &[UnitName],
) -> Result<Vec<Option<String>>, SystemdError> {
    let mut states = Vec::with_capacity(units.len().min(MAX_LIST_ENTRIES));
    for unit in units.iter().take(MAX_LIST_ENTRIES) {
        states.push(file_state(manager, unit).await?);
    }
    Ok(states)
}

async fn all_properties(
    connection: &Connection,
    path: &OwnedObjectPath,
) -> Result<HashMap<String, OwnedVariant>, SystemdError> {
    let reply = connection
        .call_method(
            Some(super::manager::DESTINATION),
            path.as_ref(),
            Some("org.freedesktop.DBus.Properties"),
            "GetAll",
            &UNIT_INTERFACE,
        )
        .await?;
    Ok(reply.body().deserialize()?)
}

/// Properties that only services have.
struct Service {
    main_pid: Option<u32>,
    result: Option<String>,
    signals_readiness: bool,
    restarts: u32,
}

impl Default for Service {
    /// Returns the values for a unit that is not a service.
    fn default() -> Self {
        Self { main_pid: None, result: None, signals_readiness: true, restarts: 0 }
    }
}

async fn service(connection: &Connection, path: &OwnedObjectPath) -> Result<Service, SystemdError> {
    let get = |name| property(connection, path, SERVICE_INTERFACE, name);
    let (pid, result, kind, restarts) =
        tokio::try_join!(get("MainPID"), get("Result"), get("Type"), get("NRestarts"))?;
    let number = |value: OwnedVariant, name| u32::try_from(value).map_err(|_| malformed(name));
    Ok(Service {
        main_pid: Some(number(pid, "MainPID")?).filter(|pid| *pid != 0),
        result: Some(text(result, "Result")?),
        signals_readiness: !matches!(text(kind, "Type")?.as_str(), "simple" | "exec" | "idle"),
        restarts: number(restarts, "NRestarts")?,
    })
}

/// Properties of a unit. Each can be read only once.
struct Properties(HashMap<String, OwnedVariant>);

impl Properties {
    fn take(&mut self, name: &'static str) -> Result<OwnedVariant, SystemdError> {
        self.0.remove(name).ok_or_else(|| malformed(name))
    }

    fn text(&mut self, name: &'static str) -> Result<String, SystemdError> {
        text(self.take(name)?, name)
    }

    fn number(&mut self, name: &'static str) -> Result<u64, SystemdError> {
        self.take(name)?.try_into().map_err(|_| malformed(name))
    }

    fn flag(&mut self, name: &'static str) -> Result<bool, SystemdError> {
        self.take(name)?.try_into().map_err(|_| malformed(name))
    }

    fn list(&mut self, name: &'static str) -> Result<Vec<String>, SystemdError> {
        let list: Vec<String> = self.take(name)?.try_into().map_err(|_| malformed(name))?;
        Ok(list.iter().take(MAX_LIST_ENTRIES).map(|item| sanitize(item)).collect())
    }
}

fn text(value: OwnedVariant, name: &'static str) -> Result<String, SystemdError> {
    String::try_from(value).map(|text| sanitize(&text)).map_err(|_| malformed(name))
}

fn malformed(property: &str) -> SystemdError {
    SystemdError::Bus(format!(
        "the property `{property}` of a unit is missing or has an unexpected type"
    ))
}
