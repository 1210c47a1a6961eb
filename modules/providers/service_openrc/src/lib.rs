//! Provider `openrc` of the resource type `service`: scripts in `/etc/init.d`, on Alpine and all
//! other systems with OpenRC as their init system.

use std::time::Duration;

use runtime_sdk::provider::{
    OptionsSemantics, ProviderContext, ProviderDefinition, ProviderLifecycle, System,
};
use runtime_sdk::unstable::openrc::{self, State};
use runtime_sdk::{
    Capability, Compiled, DefinitionResult, Diagnostic, Footprint, HostCall as _, HostError,
    NodeResult, Outcome, Parameters, Progress, Value,
};
use serde::{Deserialize, Serialize};
use service_provider::{
    Activity, Boot, Desired, Identity, Mask, Observation, ServiceName, ServiceStep,
};

/// Maximum wait for a service that is starting or stopping. After that, it is reported in this state.
const MAX_TRANSITION_WAIT: Duration = Duration::from_secs(30);

const POLL_INTERVAL: Duration = Duration::from_millis(200);

pub struct Openrc;

runtime_sdk::export_provider!(Openrc);

/// Attributes of the options block.
#[derive(runtime_sdk::Attributes)]
pub struct Attributes {
    /// Runlevel in which an enabled service starts.
    #[attribute(default = "default")]
    pub runlevel: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Options {
    /// Runlevel in which an enabled service starts.
    pub runlevel: String,
}

impl ProviderDefinition for Openrc {
    const TYPE: &'static str = "service";
    const NAME: &'static str = "openrc";
    const SCHEMA_VERSION: u32 = 1;
    const SUMMARY: &'static str = "Services on systems with OpenRC as the init system.";

    type Attributes = Attributes;
    type Options = Options;
    type Desired = Desired;

    fn systems() -> Vec<System> {
        vec![System::any()]
    }

    fn conditions() -> Vec<String> {
        vec!["init:openrc".to_owned()]
    }

    fn capabilities() -> Vec<Capability> {
        // Services of OpenRC use the capabilities of systemd units.
        let verbs = [
            ("read", "to compare services with their declaration"),
            ("start", "to start services that are declared running"),
            ("stop", "to stop services that are declared stopped"),
            ("restart", "to restart services on a refresh"),
            ("reload", "to reload services on a refresh"),
            ("enable", "to enable services at boot"),
            ("disable", "to disable services at boot"),
        ];
        verbs.map(|(verb, reason)| Capability::new("systemd", verb, "*", reason)).into()
    }

    fn compile(parameters: &Parameters) -> DefinitionResult<Compiled<Options>> {
        let options = Options { runlevel: Attributes::runlevel(parameters)? };
        check(&options)?;
        Ok(Compiled::new(options))
    }

    fn validate(
        options: &Options,
        _base: &Footprint,
        desired: Option<&Desired>,
    ) -> DefinitionResult<OptionsSemantics> {
        check(options)?;
        if let Some(desired) = desired {
            reject_unsupported(desired)?;
        }
        Ok(OptionsSemantics::new(Footprint::empty()).capability("systemd.read"))
    }
}

fn check(options: &Options) -> Result<(), Diagnostic> {
    let sound = |byte: u8| byte.is_ascii_alphanumeric() || b"_.-".contains(&byte);
    let first = options.runlevel.bytes().next().is_some_and(|byte| byte.is_ascii_alphanumeric());
    if first && options.runlevel.len() <= 64 && options.runlevel.bytes().all(sound) {
        return Ok(());
    }
    Err(Diagnostic::at(
        "runlevel",
        "`runlevel` must be 1 to 64 letters, digits, `_`, `.` and `-`, starting with a letter or digit",
    ))
}

/// Rejects attributes that OpenRC does not support.
fn reject_unsupported(desired: &Desired) -> Result<(), Diagnostic> {
    let Some(script) = desired.name.script() else {
        return Err(Diagnostic::at(
            "name",
            "OpenRC supports only services, not other types of units",
        ));
    };
    if script.contains([':', '\\']) {
        return Err(Diagnostic::at(
            "name",
            "the name of an OpenRC service cannot contain `:` or `\\`",
        ));
    }
    if desired.masked.is_some() {
        return Err(Diagnostic::at("masked", "OpenRC does not support masked services")
            .hint("remove `masked`, or set `enabled = false`"));
    }
    Ok(())
}

impl ProviderLifecycle for Openrc {
    type Observation = Observation;

    /// Returns no other names, since a service of OpenRC has only one.
    fn inspect(
        _desired: &Desired,
        _options: &Options,
        _context: &ProviderContext,
    ) -> NodeResult<Value> {
        Ok(serde_json::json!(Identity { names: Vec::new() }))
    }

    fn read(
        desired: &Desired,
        options: &Options,
        _context: &ProviderContext,
    ) -> NodeResult<Observation> {
        let found = read_when_settled(script(&desired.name)?)
            .before_change("read the state of the service")?;
        Ok(observation(desired, options, found.as_ref()))
    }

    fn apply(
        desired: &Desired,
        options: &Options,
        current: &Observation,
        _context: &ProviderContext,
    ) -> NodeResult<Outcome> {
        let script = script(&desired.name)?;
        service_provider::converge(desired, current, |step, progress| {
            run_step(step, script, options, progress)
        })
    }

    fn refresh(
        desired: &Desired,
        options: &Options,
        _context: &ProviderContext,
    ) -> NodeResult<Outcome> {
        let script = script(&desired.name)?;
        service_provider::refresh(desired, |step, progress| {
            run_step(step, script, options, progress)
        })
    }

    /// OpenRC records the state of each service, so the resource can safely be checked and applied
    /// again.
    fn recover(
        _desired: &Desired,
        _options: &Options,
        _operation: &runtime_sdk::InterruptedOperation,
        _context: &ProviderContext,
    ) -> NodeResult<()> {
        Ok(())
    }
}

fn script(name: &ServiceName) -> NodeResult<&str> {
    name.script().ok_or_else(|| {
        runtime_sdk::node::unchanged(Diagnostic::at("name", "OpenRC supports only services"))
    })
}

/// Reads the service after it has finished starting or stopping. Until then, OpenRC refuses each other command.
fn read_when_settled(script: &str) -> Result<Option<openrc::Service>, HostError> {
    let mut waited = Duration::ZERO;
    loop {
        let found = openrc::status(script)?;
        let is_changing =
            found.as_ref().is_some_and(|service| activity(service.state).0 == Activity::Changing);
        if !is_changing || waited >= MAX_TRANSITION_WAIT {
            return Ok(found);
        }
        std::thread::sleep(POLL_INTERVAL);
        waited += POLL_INTERVAL;
    }
}

fn observation(
    desired: &Desired,
    options: &Options,
    found: Option<&openrc::Service>,
) -> Observation {
    let (activity, words) =
        found.map_or((Activity::Stopped, "stopped"), |service| activity(service.state));
    let is_enabled = found.is_some_and(|service| match desired.enabled {
        // A disabled service must not be in any runlevel.
        Some(false) => !service.runlevels.is_empty(),
        _ => service.runlevels.contains(&options.runlevel),
    });
    Observation {
        exists: found.is_some(),
        activity,
        words: words.to_owned(),
        boot: if is_enabled { Boot::Enabled } else { Boot::Disabled },
        mask: Mask::Unmasked,
        definition_changed: false,
        may_be_generated: false,
        parts_down: Vec::new(),
    }
}

fn activity(state: State) -> (Activity, &'static str) {
    match state {
        State::Stopped => (Activity::Stopped, "stopped"),
        State::Started => (Activity::Running, "started"),
        // The service was started, and runs once its dependencies are available. Starting it again
        // has no effect.
        State::Inactive => (Activity::Running, "inactive"),
        State::Starting => (Activity::Changing, "starting"),
        State::Stopping => (Activity::Changing, "stopping"),
        State::Crashed => (Activity::Failed, "crashed"),
    }
}

fn run_step(
    step: ServiceStep,
    script: &str,
    options: &Options,
    progress: &mut Progress,
) -> NodeResult<()> {
    let (doing, result) = match step {
        ServiceStep::Enable => ("enable the service", openrc::add(script, &options.runlevel)),
        ServiceStep::Disable => return disable(script, progress),
        ServiceStep::ForgetFailure => {
            ("reset the crashed state of the service", openrc::zap(script))
        }
        ServiceStep::Start => ("start the service", openrc::start(script)),
        ServiceStep::Stop => ("stop the service", openrc::stop(script)),
        // OpenRC does not record whether a script supports more than a restart.
        ServiceStep::Restart | ServiceStep::ReloadOrRestart => {
            ("restart the service", openrc::restart(script))
        }
        ServiceStep::Reload => ("reload the service", openrc::reload(script)),
        ServiceStep::Mask | ServiceStep::Unmask => {
            let error = Diagnostic::at("masked", "OpenRC does not support masked services");
            return Err(progress.failed(error));
        }
    };
    check_script_result(progress, doing, result)
}

/// Removes the service from all its runlevels.
fn disable(script: &str, progress: &mut Progress) -> NodeResult<()> {
    let found = progress.harmless("read the runlevels of the service", openrc::status(script))?;
    for runlevel in found.map(|service| service.runlevels).unwrap_or_default() {
        check_script_result(progress, "disable the service", openrc::remove(script, &runlevel))?;
    }
    Ok(())
}

/// Fails if the call or its script has failed.
fn check_script_result(
    progress: &mut Progress,
    doing: &str,
    result: Result<openrc::ScriptResult, HostError>,
) -> NodeResult<()> {
    match progress.stepwise(doing, result)? {
        Ok(()) => Ok(()),
        Err(text) if text.is_empty() => {
            Err(progress.failed(Diagnostic::new(format!("cannot {doing}: the init script failed"))))
        }
        Err(text) => Err(progress.failed(Diagnostic::new(format!("cannot {doing}: {text}")))),
    }
}

#[cfg(test)]
mod tests {
    use runtime_sdk::testing::Declaration;
    use service_provider::{Ensure, OnRefresh};

    use super::*;

    fn desired(name: &str) -> Desired {
        let name = ServiceName::parse("name", name).unwrap();
        Desired {
            name,
            ensure: Some(Ensure::Running),
            enabled: Some(true),
            masked: None,
            on_refresh: OnRefresh::Restart,
            reload_on: None,
            daemon_reload: true,
        }
    }

    fn options() -> Options {
        Options { runlevel: "default".to_owned() }
    }

    fn service(state: State, runlevels: &[&str]) -> openrc::Service {
        openrc::Service {
            state,
            runlevels: runlevels.iter().map(|name| (*name).to_owned()).collect(),
        }
    }

    #[test]
    fn runlevel_has_default() {
        let compile = |declaration: Declaration| {
            Openrc::compile(&declaration.parameters()).map(|compiled| compiled.desired)
        };
        assert_eq!(compile(Declaration::new()).unwrap(), options());
        assert_eq!(compile(Declaration::new().set("runlevel", "boot")).unwrap().runlevel, "boot");
        for bad in ["", "-d", "a/b", ".."] {
            assert!(compile(Declaration::new().set("runlevel", bad)).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn validate_rejects_unsupported_attributes() {
        let is_invalid = |desired: &Desired| {
            Openrc::validate(&options(), &desired.footprint(), Some(desired)).is_err()
        };
        assert!(!is_invalid(&desired("nginx")));
        assert!(is_invalid(&desired("ssh.socket")));
        assert!(is_invalid(&Desired { masked: Some(false), ..desired("nginx") }));
        assert!(is_invalid(&desired("a:b")));
    }

    #[test]
    fn disabled_service_has_no_runlevels() {
        let boot = |enabled, runlevels: &[&str]| {
            let desired = Desired { enabled, ..desired("nginx") };
            observation(&desired, &options(), Some(&service(State::Started, runlevels))).boot
        };
        assert_eq!(boot(Some(true), &["default"]), Boot::Enabled);
        assert_eq!(boot(Some(true), &["boot"]), Boot::Disabled);
        assert_eq!(boot(Some(false), &["boot"]), Boot::Enabled, "it is to be in none");
        assert_eq!(boot(Some(false), &[]), Boot::Disabled);
    }

    #[test]
    fn state_maps_to_activity() {
        let activity_in =
            |state| observation(&desired("nginx"), &options(), Some(&service(state, &[]))).activity;
        assert_eq!(activity_in(State::Stopped), Activity::Stopped);
        assert_eq!(activity_in(State::Started), Activity::Running);
        assert_eq!(activity_in(State::Inactive), Activity::Running);
        assert_eq!(activity_in(State::Starting), Activity::Changing);
        assert_eq!(activity_in(State::Stopping), Activity::Changing);
        assert_eq!(activity_in(State::Crashed), Activity::Failed);
        let absent = observation(&desired("nginx"), &options(), None);
        assert!(!absent.exists && absent.activity == Activity::Stopped);
    }
}
