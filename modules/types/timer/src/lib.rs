//! Resource type `timer`: a systemd timer, and the service that it starts.

mod desired;
mod units;

pub use desired::Desired;
use runtime_sdk::files::Content;
use runtime_sdk::node::unchanged;
use runtime_sdk::processes::{self, Status};
use runtime_sdk::systemd::{self, ActiveState, FileState, JobResult};
use runtime_sdk::{
    AccountName, Action, Capability, Change, Compiled, Context, Definition, DefinitionResult,
    Diagnostic, Footprint, HostCall as _, HostError, InterruptedOperation, NodeResult, Outcome,
    Parameters, PlannedKind, PlannedObject, Progress, Semantics, StateType, Validation,
};
use serde::Serialize;
use text_files::assignments::Dialect;
use text_files::readers::Reader;
use text_files::text_file::{Lines, content, read_text};
use text_files::{FoundFile, OwnedFile, owned_files};
use units::SYSTEMD_ANALYZE;

pub struct Timer;

runtime_sdk::export_resource_type!(Timer);

impl Definition for Timer {
    const TYPE: &'static str = "timer";
    const SCHEMA_VERSION: u32 = 1;
    const SUMMARY: &'static str = "A command that systemd runs on a schedule.";

    type Attributes = Desired;
    type Desired = Desired;

    fn capabilities() -> Vec<Capability> {
        let systemd = |verb, reason| Capability::new("systemd", verb, "*", reason);
        vec![
            Capability::new("files", "read", "/etc/systemd/**", "to compare declared timers"),
            Capability::new(
                "files",
                "read",
                "/run/systemd/**",
                "to find drop-ins that override a timer",
            ),
            Capability::new(
                "files",
                "read",
                "/usr/local/lib/systemd/system/**",
                "to find drop-ins that override a timer",
            ),
            Capability::new(
                "files",
                "read",
                "/usr/lib/systemd/system/**",
                "to find services that a timer would hide",
            ),
            Capability::new("files", "write", "/etc/systemd/system/*", "to write declared timers"),
            Capability::new(
                "processes",
                "query",
                SYSTEMD_ANALYZE,
                "to check schedules, and to show the next run",
            ),
            Capability::new(
                "accounts",
                "read",
                "*",
                "to find missing users, for whom systemd starts nothing",
            ),
            systemd("read", "to compare the state of timers"),
            systemd("enable", "to start timers at boot"),
            systemd("disable", "to remove timers"),
            systemd("restart", "to start timers"),
            systemd("stop", "to remove timers"),
        ]
    }

    fn footprint(parameters: &Parameters) -> DefinitionResult<Footprint> {
        Ok(desired::footprint(&Desired::name(parameters)?))
    }

    fn compile(parameters: &Parameters) -> DefinitionResult<Compiled<Desired>> {
        Compiled::from_attributes::<Self>(parameters)
    }

    fn validate(desired: &Desired) -> DefinitionResult<Semantics> {
        desired.semantics()
    }
}

/// State on the node.
#[derive(Debug, Clone, Serialize)]
pub struct State {
    files: Vec<FoundFile>,
    /// State of the timer in systemd. `None` in another root than `/`.
    live: Option<LiveTimer>,
    /// Time of the next run, as systemd formats it.
    #[serde(skip)]
    next: Option<String>,
    #[serde(skip)]
    obstacle: Option<String>,
    #[serde(skip)]
    overridden: Option<String>,
    /// True if systemd must accept the changed service.
    #[serde(skip)]
    verifies: bool,
}

/// State of a timer in systemd.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct LiveTimer {
    enabled: bool,
    active: bool,
    /// True if systemd still has an earlier state of the files.
    #[serde(skip)]
    is_outdated: bool,
}

impl LiveTimer {
    fn read(desired: &Desired) -> NodeResult<Option<Self>> {
        let unit = &desired.timer();
        match systemd::status(unit) {
            Err(HostError::Unsupported(_)) => Ok(None),
            status => {
                let status = status.before_change(&format!("read the state of `{unit}`"))?;
                let enabled = status.file_state == Some(FileState::Enabled);
                let active = status.active_state == ActiveState::Active;
                let service = systemd::status(&desired.service())
                    .before_change("read the state of the service")?;
                let is_outdated = desired.job().is_some()
                    && (status.need_daemon_reload || service.need_daemon_reload);
                Ok(Some(Self { enabled, active, is_outdated }))
            }
        }
    }
}

/// Returns the time of the next run. `None` if the node cannot compute it.
fn next_run(job: &Desired) -> NodeResult<Option<String>> {
    let finished = match processes::query(&units::analyze(job.schedule_text())) {
        Err(HostError::NotFound | HostError::Unsupported(_)) => return Ok(None),
        finished => finished.before_change("check the schedule")?,
    };
    if finished.status != Status::Exited(0) {
        let hint = "`systemd-analyze calendar` shows how systemd reads a schedule";
        return Err(unchanged(
            Diagnostic::at("schedule", "systemd does not accept the schedule").hint(hint),
        ));
    }
    let text = String::from_utf8_lossy(&finished.stdout);
    Ok(text.lines().find_map(|line| line.trim().strip_prefix("Next elapse: ")).map(str::to_owned))
}

/// Returns a message if a drop-in changes the schedule, the command, its user or a declared option.
fn drop_in_conflict(files: &[OwnedFile]) -> NodeResult<Option<String>> {
    for OwnedFile { path: unit, content, .. } in files {
        let (Some(reader), Some(Content::Inline(text))) = (Reader::of(unit), content) else {
            continue;
        };
        // Any such line changes the job: it adds a schedule or a command, or replaces the user.
        for path in reader.files(unit)?.into_iter().filter(|path| path != unit) {
            let values = Dialect::Systemd
                .parse(&Lines::of(&read_text(&path)?.unwrap_or_default()).list)
                .assignments;
            if let Some(value) = values
                .iter()
                .find(|value| matches!(value.name.as_str(), "OnCalendar" | "ExecStart" | "User"))
            {
                let name = &value.name;
                let line = value.lines.start + 1;
                return Ok(Some(format!(
                    "systemd takes `{name}` from `{path}`, line {line}; change or remove that line"
                )));
            }
        }
        if let Some(reason) = reader.overridden(
            unit,
            &String::from_utf8_lossy(text),
            &|value| value.name != "Description",
            read_text,
        )? {
            return Ok(Some(reason));
        }
    }
    Ok(None)
}

/// Returns true if the node's systemd can check the values of a unit.
fn can_verify() -> NodeResult<bool> {
    match processes::query(&units::verify("--version")) {
        Err(HostError::NotFound | HostError::Unsupported(_)) => Ok(false),
        finished => Ok(finished.before_change("check the options")?.status == Status::Exited(0)),
    }
}

impl StateType for Timer {
    type State = State;

    fn read(desired: &Desired, _context: &Context) -> NodeResult<State> {
        let declared = desired.files()?;
        let files = owned_files::read(&declared)?;
        let installed = desired::packaged_service_path(&desired.name);
        if desired.job().is_some() && read_text(&installed)?.is_some() {
            return Err(unchanged(
                Diagnostic::at("name", format!("the timer would hide the service `{installed}`"))
                    .hint("choose another name"),
            ));
        }
        let [service, _] = desired::paths(&desired.name);
        if !files[2].exists
            && read_text(&service)?
                .is_some_and(|text| !text.starts_with(&units::service_header(&desired.name)))
        {
            return Err(unchanged(
                Diagnostic::at("name", format!("`{service}` belongs to no timer"))
                    .hint("choose another name"),
            ));
        }
        let next = match desired.job() {
            Some(job) if files.iter().any(|file| !file.is_desired) => next_run(job)?,
            _ => None,
        };
        let user = desired.job().and_then(|job| job.user.as_ref());
        let obstacle = user.map(AccountName::obstacle).transpose()?.flatten();
        let has_options = desired.job().is_some_and(|job| job.service_options.is_some());
        let verifies = has_options && !files[1].is_desired && can_verify()?;
        Ok(State {
            files,
            live: LiveTimer::read(desired)?,
            next,
            obstacle,
            overridden: drop_in_conflict(&declared)?,
            verifies,
        })
    }

    fn expected_changes(desired: &Desired, state: &State) -> NodeResult<Vec<Change>> {
        let mut changes = owned_files::changes(&desired.files()?, &state.files)?;
        if let Some(next) = &state.next {
            let is_rescheduled =
                state.files.last().is_some_and(|timer| timer.exists && !timer.is_desired);
            let next = if is_rescheduled {
                format!("{next}, and at once if the new schedule was due since the last run")
            } else {
                next.clone()
            };
            changes.push(Change::new(
                "next_run",
                None,
                Some(next.into()),
                "when the timer starts the command",
            )?);
        }
        let should_run = desired.job().is_some();
        if let Some(live) = state.live.as_ref().filter(|live| {
            changes.is_empty()
                && ((live.active, live.enabled) != (should_run, should_run) || live.is_outdated)
        }) {
            let found = match (should_run, live.active) {
                (false, _) => "the timer is still active",
                (true, true) if live.enabled => {
                    "systemd has not read the changed files of the timer"
                }
                (true, true) => "the timer does not start at boot",
                (true, false) => "the timer is not active",
            };
            changes.push(Change::new(
                "ensure",
                None,
                Some(serde_json::json!(desired.ensure)),
                found,
            )?);
        }
        if let Some(reason) = &state.overridden {
            changes.push(Change::new("name", None, None, reason)?);
        }
        Ok(changes)
    }

    fn obstacle(_desired: &Desired, state: &State) -> Option<String> {
        state.obstacle.clone().or_else(|| state.overridden.clone())
    }

    fn action(desired: &Desired, state: &State) -> Action {
        owned_files::action(desired.ensure, &state.files)
    }

    fn planned(desired: &Desired, _state: &State) -> Vec<PlannedObject> {
        let [environment, path, _] = desired::all_paths(&desired.name);
        let service = |job| {
            PlannedKind::File(Some(content(&units::service(&desired.name, job, &environment))))
        };
        let object = |job| PlannedObject {
            path: path.clone().into(),
            kind: service(job),
            owner: None,
            group: None,
            mode: Some(0o644),
        };
        desired.job().into_iter().map(object).collect()
    }

    fn validation(desired: &Desired, state: &State) -> Option<Validation> {
        let [path, _] = desired::paths(&desired.name);
        let command = [SYSTEMD_ANALYZE]
            .into_iter()
            .chain(units::VERIFY_ARGUMENTS)
            .map(str::to_owned)
            .chain([path])
            .collect();
        state.verifies.then(|| Validation { attribute: "service_options".into(), command })
    }

    fn apply(desired: &Desired, state: &State, _context: &Context) -> NodeResult<Outcome> {
        let timer = desired.timer();
        let mut progress = Progress::new();
        let is_live = state.live.is_some();
        if desired.job().is_none()
            && state.live.as_ref().is_some_and(|live| live.active || live.enabled)
        {
            finish(&mut progress, "stop the timer", systemd::stop(&timer))?;
            progress.stepwise("disable the timer", systemd::disable(&timer))?;
        }
        owned_files::apply(&desired.files()?, &state.files, &mut progress)?;
        if desired.job().is_some() && is_live {
            // A service without an `[Install]` section cannot be enabled, but systemd reads its
            // changed file.
            progress.stepwise("load the service", systemd::enable(&desired.service()))?;
            progress.stepwise("enable the timer", systemd::enable(&timer))?;
            finish(&mut progress, "start the timer", systemd::restart(&timer))?;
        }
        Ok(Outcome::changed())
    }

    fn recover(
        desired: &Desired,
        operation: &InterruptedOperation,
        _context: &Context,
    ) -> NodeResult<()> {
        owned_files::recover(&desired::all_paths(&desired.name), operation)
    }
}

fn finish(
    progress: &mut Progress,
    doing: &str,
    ended: Result<JobResult, HostError>,
) -> NodeResult<()> {
    match progress.stepwise(doing, ended)? {
        JobResult::Done => Ok(()),
        ended => Err(progress.failed(Diagnostic::new(format!(
            "cannot {doing}: the job of systemd ended with `{ended:?}`"
        )))),
    }
}
