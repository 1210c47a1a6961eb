//! Provider `systemd` of the resource type `service`: units, over D-Bus.
//!
//! The host calls systemd and waits for its jobs. This crate converts unit states to those of a
//! service, and decides when a started service counts as running.

mod observe;

use runtime_sdk::node::not_supported;
use runtime_sdk::provider::{
    OptionsSemantics, ProviderContext, ProviderDefinition, ProviderLifecycle, System,
};
use runtime_sdk::systemd::{self, JobResult};
use runtime_sdk::{
    Capability, Compiled, DefinitionResult, Diagnostic, Footprint, HostCall as _, HostError,
    NodeResult, Outcome, Parameters, Progress, Value,
};
use serde::{Deserialize, Serialize};
use service_provider::{
    Activity, DAEMON_RELOAD, Desired, Identity, Observation, ServiceName, ServiceStep,
};

/// Maximum wait for a service that is starting or stopping, in milliseconds. After that, it is
/// reported in this state.
const MAX_TRANSITION_WAIT_MS: u32 = 10_000;

/// Time that a service must stay active to count as started, in milliseconds. It applies to
/// services with a process, also if they have signalled their readiness, and to those that systemd has restarted.
const MIN_ACTIVE_MS: u32 = 1_000;

pub struct Systemd;

runtime_sdk::export_provider!(Systemd);

/// Options of the provider, which has none.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Options {}

impl ProviderDefinition for Systemd {
    const TYPE: &'static str = "service";
    const NAME: &'static str = "systemd";
    const SCHEMA_VERSION: u32 = 1;
    const SUMMARY: &'static str = "Services on systems with systemd as the init system.";

    type Attributes = ();
    type Options = Options;
    type Desired = Desired;

    fn systems() -> Vec<System> {
        vec![System::any()]
    }

    fn conditions() -> Vec<String> {
        vec!["init:systemd".to_owned()]
    }

    fn capabilities() -> Vec<Capability> {
        let verbs = [
            ("read", "to compare units with their declaration"),
            ("start", "to start units that are declared running"),
            ("stop", "to stop units that are declared stopped"),
            ("restart", "to restart units on a refresh"),
            ("reload", "to reload units on a refresh"),
            ("reset-failed", "to start units that have failed"),
            ("enable", "to enable units at boot"),
            ("disable", "to disable units at boot"),
            ("mask", "to mask units, so that nobody can start them"),
            ("unmask", "to unmask units"),
            ("daemon-reload", "to load changed unit files"),
        ];
        verbs.map(|(verb, reason)| Capability::new("systemd", verb, "*", reason)).into()
    }

    fn compile(_parameters: &Parameters) -> DefinitionResult<Compiled<Options>> {
        Ok(Compiled::new(Options {}))
    }

    fn validate(
        _options: &Options,
        _base: &Footprint,
        desired: Option<&Desired>,
    ) -> DefinitionResult<OptionsSemantics> {
        if desired.is_some_and(|desired| desired.name.unit().contains('+')) {
            return Err(
                Diagnostic::at("name", "the name of a systemd unit cannot contain `+`").into()
            );
        }
        Ok(OptionsSemantics::new(Footprint::empty()).capability("systemd.read"))
    }
}

impl ProviderLifecycle for Systemd {
    type Observation = Observation;

    fn inspect(
        desired: &Desired,
        _options: &Options,
        _context: &ProviderContext,
    ) -> NodeResult<Value> {
        let names = systemd::identity(desired.name.unit())
            .before_change("read the names of the service")?;
        let identity = Identity { names: names.unwrap_or_default() };
        Ok(serde_json::json!(identity))
    }

    fn read(
        desired: &Desired,
        _options: &Options,
        _context: &ProviderContext,
    ) -> NodeResult<Observation> {
        read_when_settled(&desired.name).before_change("read the state of the service")
    }

    fn apply(
        desired: &Desired,
        _options: &Options,
        current: &Observation,
        _context: &ProviderContext,
    ) -> NodeResult<Outcome> {
        service_provider::converge(desired, current, |step, progress| {
            run_step(step, &desired.name, progress)
        })
    }

    fn refresh(
        desired: &Desired,
        _options: &Options,
        _context: &ProviderContext,
    ) -> NodeResult<Outcome> {
        service_provider::refresh(desired, |step, progress| run_step(step, &desired.name, progress))
    }

    fn perform(
        action: &str,
        _desired: &Desired,
        _options: &Options,
        _context: &ProviderContext,
    ) -> NodeResult<Outcome> {
        if action != DAEMON_RELOAD {
            return Err(not_supported(format!("unknown shared action `{action}`")));
        }
        Progress::new().whole("reload the unit files", systemd::daemon_reload())?;
        Ok(Outcome { executed: true, ..Outcome::changed() })
    }

    /// systemd completes requested jobs by itself, and repeating a completed request has no effect.
    fn recover(
        _desired: &Desired,
        _options: &Options,
        _operation: &runtime_sdk::InterruptedOperation,
        _context: &ProviderContext,
    ) -> NodeResult<()> {
        Ok(())
    }
}

/// Reads the service after it has finished starting or stopping.
///
/// A service that became active a moment ago is observed for longer. systemd may be restarting it
/// in a loop, and it would then appear to run each time.
fn read_when_settled(name: &ServiceName) -> Result<Observation, HostError> {
    let mut unit = systemd::settled(name.unit(), MAX_TRANSITION_WAIT_MS, 0)?;
    let restarts = unit.restarts;
    loop {
        let age = unit.active_ms.and_then(|age| u32::try_from(age).ok()).unwrap_or(MIN_ACTIVE_MS);
        let left = MIN_ACTIVE_MS.saturating_sub(age);
        if left == 0 || (unit.signals_readiness && unit.main_pid.is_none() && unit.restarts == 0) {
            return Ok(observe::observation(&unit));
        }
        unit = systemd::settled(name.unit(), left, left)?;
        if unit.restarts > restarts {
            return Ok(observe::mark_failing(observe::observation(&unit)));
        }
    }
}

fn run_step(step: ServiceStep, name: &ServiceName, progress: &mut Progress) -> NodeResult<()> {
    let unit = name.unit();
    match step {
        ServiceStep::Unmask => {
            check_unit_file_result(progress, "unmask the service", systemd::unmask(unit))
        }
        ServiceStep::Enable => {
            check_unit_file_result(progress, "enable the service", systemd::enable(unit))
        }
        ServiceStep::Disable => {
            check_unit_file_result(progress, "disable the service", systemd::disable(unit))
        }
        ServiceStep::Mask => mask(progress, unit),
        ServiceStep::ForgetFailure => {
            progress.whole("reset the failed state of the service", systemd::reset_failed(unit))
        }
        ServiceStep::Stop => run_job(progress, "stop the service", name, systemd::stop(unit)),
        ServiceStep::Start => {
            run_start_job(progress, "start the service", name, systemd::start(unit))
        }
        ServiceStep::Restart => {
            run_start_job(progress, "restart the service", name, systemd::restart(unit))
        }
        ServiceStep::Reload => {
            run_start_job(progress, "reload the service", name, systemd::reload(unit))
        }
        ServiceStep::ReloadOrRestart => run_start_job(
            progress,
            "reload or restart the service",
            name,
            systemd::reload_or_restart(unit),
        ),
    }
}

fn check_unit_file_result(
    progress: &mut Progress,
    doing: &str,
    result: Result<bool, HostError>,
) -> NodeResult<()> {
    progress.stepwise(doing, result).map(|_| ())
}

fn mask(progress: &mut Progress, unit: &str) -> NodeResult<()> {
    match systemd::mask(unit) {
        Err(HostError::AlreadyExists) => Err(progress.failed(
            Diagnostic::at("masked", format!("cannot mask the service: `/etc/systemd/system/{unit}` already exists"))
                .hint("declare this file absent, use the real name of the service if the file is a link, or remove `masked`"),
        )),
        result => check_unit_file_result(progress, "mask the service", result),
    }
}

fn run_job(
    progress: &mut Progress,
    doing: &str,
    name: &ServiceName,
    ended: Result<JobResult, HostError>,
) -> NodeResult<()> {
    match progress.stepwise(doing, ended)? {
        JobResult::Done => Ok(()),
        ended => Err(error_with_log(
            progress,
            name,
            format!("cannot {doing}: {}", observe::describe_job_failure(&ended)),
        )),
    }
}

/// Runs a job after which the service must run and stay active.
fn run_start_job(
    progress: &mut Progress,
    doing: &str,
    name: &ServiceName,
    ended: Result<JobResult, HostError>,
) -> NodeResult<()> {
    run_job(progress, doing, name, ended)?;
    let found = progress.harmless("read the state of the service", read_when_settled(name))?;
    if let Some(part) = found.parts_down.first() {
        let _ = systemd::show_log(name.unit());
        let error = Diagnostic::new(format!("`{part}`, which is a part of the service, is down"));
        return Err(
            progress.failed(error.hint(format!("run `journalctl -u {part}` to read its log")))
        );
    }
    if found.activity == Activity::Running {
        return Ok(());
    }
    Err(error_with_log(
        progress,
        name,
        format!("the service does not keep running: {}", found.words),
    ))
}

/// Returns the error, and writes the last lines of the service's log to the report.
fn error_with_log(
    progress: &Progress,
    name: &ServiceName,
    message: String,
) -> runtime_sdk::LifecycleError {
    // The failure is reported even if the log cannot be read.
    let _ = systemd::show_log(name.unit());
    progress.failed(
        Diagnostic::new(message).hint(format!("run `journalctl -u {name}` to read its log")),
    )
}
