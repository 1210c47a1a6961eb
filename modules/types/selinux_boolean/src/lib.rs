//! Resource type `selinux_boolean`: a switch of the SELinux policy, now and after a reboot.

use std::time::Duration;

use runtime_sdk::processes::Status;
use runtime_sdk::simple::{Error, Result, Tool};
use runtime_sdk::{
    Action, Capability, Catalog, Change, CheckResult, Claim, Compiled, Context, Definition,
    DefinitionResult, Edge, Effect, Footprint, InterruptedOperation, Needed, NodeResult, Outcome,
    Parameters, Reading, ResourceId, ResourceType, Semantics, Verification,
};
use selinux_store::{CONFIGURATION, SEMANAGE, STORES};
use serde::{Deserialize, Serialize};

const TIMEOUT: Duration = Duration::from_secs(5 * 60);

const LIST: Tool = Tool::new(&[SEMANAGE, "boolean", "--list", "--noheading"]).only_queries();
/// `getsebool` takes SELinux for off in the sandbox, where this directory is read-only.
const RUNNING: Tool = Tool::new(&["/bin/cat", "/sys/fs/selinux/booleans/*"]).only_queries();
const SET: Tool = Tool::new(&["/usr/sbin/setsebool", "**"]).unconfined().exclusive().only_runs();
const TOOLS: [Tool; 3] = [LIST, RUNNING, SET];

pub struct Boolean;

runtime_sdk::export_resource_type!(Boolean);

/// There is no `ensure`, because `semanage` can only reset all booleans together.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, runtime_sdk::Attributes)]
#[serde(deny_unknown_fields)]
pub struct Desired {
    /// Such as `httpd_can_network_connect`. `semanage boolean -l` lists the names.
    #[attribute(identity, exported)]
    name: String,
    /// True turns the boolean on.
    value: bool,
}

/// The two values of a boolean.
pub struct Values {
    at_boot: bool,
    /// `None` if SELinux is off.
    running: Option<bool>,
}

impl Desired {
    fn read_values(&self) -> Result<Values> {
        let local = selinux_store::local_entries("booleans.local")?;
        let local = local.iter().find_map(|words| {
            Some(words.first()?.strip_prefix(&self.name)?.strip_prefix('=')? == "1")
        });
        let at_boot = local.map_or_else(|| self.value_in_policy(), Ok)?;
        let call = RUNNING.with([&self.name]);
        let running = match call.try_query()? {
            finished
                if finished.status != Status::Exited(0)
                    && String::from_utf8_lossy(&finished.stderr).contains("No such file") =>
            {
                None
            }
            finished => Some(call.require_success(finished)?.stdout.starts_with(b"1")),
        };
        Ok(Values { at_boot, running })
    }

    /// Reads the second value in a line such as `NAME (off , on) DESCRIPTION`.
    fn value_in_policy(&self) -> Result<bool> {
        let listed = LIST.call().query()?;
        let line = listed.lines().find(|line| line.split(' ').next() == Some(&self.name));
        let value = line.and_then(|line| line.split([',', ')']).nth(1));
        value.map(|value| value.trim() == "on").ok_or_else(|| {
            Error::NotReady(format!(
                "the policy has no boolean `{}`; `semanage boolean -l` lists the names",
                self.name
            ))
        })
    }

    fn changes(&self, found: &Values) -> NodeResult<Vec<Change>> {
        let reason = match found {
            Values { at_boot, .. } if *at_boot != self.value => {
                "the stored policy has the other value"
            }
            Values { running: Some(running), .. } if *running != self.value => {
                "the running kernel has the other value"
            }
            _ => return Ok(Vec::new()),
        };
        Ok(vec![Change::new("value", Some((!self.value).into()), Some(self.value.into()), reason)?])
    }

    fn set(&self, found: &Values) -> Result<()> {
        let assignment = |value: bool| format!("{}={}", self.name, u8::from(value));
        // An undo makes these calls newest first, and `-P` sets both values.
        if let Some(running) = found.running {
            SET.with([assignment(running)]).on_undo()?;
        }
        SET.with(["-P", &assignment(found.at_boot)]).on_undo()?;
        SET.with(["-P", &assignment(self.value)]).run()
    }
}

impl Definition for Boolean {
    const TYPE: &'static str = "selinux_boolean";
    const SCHEMA_VERSION: u32 = 1;
    const SUMMARY: &'static str = "A boolean of the SELinux policy, now and after a reboot.";

    type Attributes = Desired;
    type Desired = Desired;

    fn capabilities() -> Vec<Capability> {
        let files = [CONFIGURATION, STORES]
            .map(|path| Capability::new("files", "read", path, "to read the stored value"));
        files.into_iter().chain(TOOLS.iter().flat_map(Tool::capabilities)).collect()
    }

    fn footprint(parameters: &Parameters) -> DefinitionResult<Footprint> {
        let name = Desired::name(parameters)?;
        selinux_store::check_name(&name, "name")?;
        let effects = [CONFIGURATION, STORES]
            .map(Effect::read_path)
            .into_iter()
            .chain(TOOLS.iter().flat_map(Tool::effects));
        Ok(Footprint {
            claims: vec![Claim::new("name", name)],
            effects: effects.collect(),
            ..Footprint::empty()
        })
    }

    fn compile(parameters: &Parameters) -> DefinitionResult<Compiled<Desired>> {
        Self::footprint(parameters)?;
        Ok(Compiled::new(runtime_sdk::Attributes::read(parameters)?))
    }

    fn validate(desired: &Desired) -> DefinitionResult<Semantics> {
        Ok(Semantics {
            may_end_login: true,
            ..Semantics::of::<Self>(desired, TIMEOUT)?.capability("processes.undo")
        })
    }

    fn relationships(
        id: &ResourceId,
        _: Option<&Desired>,
        catalog: &Catalog,
    ) -> DefinitionResult<Vec<Edge>> {
        Ok(catalog
            .of_type("service")
            .iter()
            .map(|service| Edge::after(&service.id, id, "a service may need the boolean to start"))
            .collect())
    }
}

impl ResourceType for Boolean {
    type Work = Values;
    type Applied = ();

    fn check(desired: &Desired, _: &Context) -> NodeResult<CheckResult<Values>> {
        let found = match desired.read_values() {
            Err(Error::NotReady(reason)) => return Ok(CheckResult::CannotPlan(reason)),
            found => found?,
        };
        Ok(match desired.changes(&found)? {
            changes if changes.is_empty() => CheckResult::InSync(Reading {
                observed: Some(desired.value.into()),
                ..Reading::default()
            }),
            changes => CheckResult::NeedsApply(Needed::new(Action::Update, changes, found)),
        })
    }

    fn apply(desired: &Desired, found: &Values, _: &Context) -> NodeResult<(Outcome, ())> {
        desired.set(found).map_err(Error::during_change)?;
        Ok((Outcome::changed(), ()))
    }

    fn verify(desired: &Desired, _: &Values, (): &(), _: &Context) -> NodeResult<Verification> {
        let changes = desired.changes(&desired.read_values().map_err(Error::during_change)?)?;
        Ok(if changes.is_empty() {
            Verification::Converged(Some(desired.value.into()))
        } else {
            Verification::NotConverged(changes)
        })
    }

    /// The store changes in one transaction.
    fn recover(_: &Desired, _: &InterruptedOperation, _: &Context) -> NodeResult<()> {
        Ok(())
    }
}
