//! `runtime fleet enrol`: each host makes its keys, and gets its membership.

use std::sync::{Mutex, PoisonError};

use runtime_command::environment::Environment;
use runtime_command::error::{CommandError, usage};
use runtime_command::exit::Exit;
use runtime_command::output::{CommandOutput, CommandResult};
use runtime_controller::manifest::{Host, Inventory};
use runtime_controller::remote::protocol::{CommandInput, Invocation};
use runtime_controller::remote::{Login, RemoteError, Session};
use runtime_fleet::{Enrolment, FleetDirectory, NodeId, NodeKeys};
use runtime_rollout::estate::{Estate, PARALLEL_HOSTS, QUERY_TIMEOUT, invocation, map_parallel};
use runtime_rollout::overview::{conclusion, group_by, host_list, message, safe_text};
use serde_json::json;

use crate::cli::args::{FleetEnrolArgs, JoinRequest};

struct Enrolling<'a> {
    args: &'a FleetEnrolArgs,
    fleet: &'a FleetDirectory,
    policy: Option<String>,
    /// The key and the name of each member.
    members: Mutex<Vec<(NodeId, String)>>,
}

pub(in crate::cli::commands) fn run(
    args: &FleetEnrolArgs,
    mut fleet: FleetDirectory,
    inventory: Inventory,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CommandError> {
    let hosts = inventory.select_known(&args.selectors.join(","))?;
    if args.interval.is_some_and(|interval| 2 * interval.as_secs() > fleet.settings.silent_after) {
        return Err(usage(
            "with this `--interval`, the nodes would count as silent",
            "raise `silent_after` in `fleet.json` to more than twice as many seconds",
        ));
    }
    let policy = args.policy.as_deref().map(runtime_controller::read_text).transpose()?;
    if let Some((path, text)) = args.policy.as_ref().zip(policy.as_ref()) {
        runtime_policy::parse(text, crate::builtins::ALL).map_err(|problems| {
            CommandError::InvalidFile {
                path: path.clone(),
                reason: format!("line {}: {}", problems[0].line, problems[0].message),
            }
        })?;
    }
    // The first report of a node needs the streams.
    runtime_fleet::block_on(fleet.connect())?;
    let members =
        Mutex::new(fleet.nodes()?.into_iter().map(|node| (node.keys.id, node.name)).collect());
    let enrolling = Enrolling { args, fleet: &fleet, policy, members };
    let estate = Estate::open(inventory, &args.connection.login(environment), environment, output)?;
    let enrol = |host: &Host| {
        let enrolled = estate.progress.track(&host.name, "connects", || {
            if estate.is_interrupted() {
                Err(RemoteError::Interrupted.into())
            } else {
                enrolling.enrol(host, &mut estate.connect(host, Login::MayShare)?)
            }
        });
        enrolled.map_or_else(|error| (error.exit(), message(&error)), |text| (Exit::Done, text))
    };
    let results = estate
        .progress
        .show(("enrol", hosts.len()), output, || map_parallel(&hosts, PARALLEL_HOSTS, enrol));
    let named = || hosts.iter().map(|host| host.name.as_str()).zip(&results);
    let line = |group: Vec<(&str, &String)>| {
        format!("{}: {}", host_list(group.iter().map(|member| member.0)), safe_text(group[0].1))
    };
    let text = group_by(named().map(|(name, (_, text))| (text, (name, text))))
        .into_iter()
        .map(line)
        .collect();
    let (exit, data) = conclusion(named().map(|(name, (exit, _))| (name, Some(*exit))));
    Ok(CommandResult { exit, ..CommandResult::data(text, data) })
}

/// Returns the standard output and the standard error of a command of the agent.
fn ask(
    session: &mut Session,
    command: &str,
    stdin: String,
) -> Result<(String, String), RemoteError> {
    let invocation =
        Invocation { stdin: CommandInput::Text(stdin), ..invocation(["agent", command]) };
    match session.output(invocation, QUERY_TIMEOUT)? {
        (end, stdout) if end.code == Some(0) => Ok((stdout, end.stderr)),
        (end, _) => Err(RemoteError::Failed(end.stderr)),
    }
}

impl Enrolling<'_> {
    fn enrol(&self, host: &Host, session: &mut Session) -> Result<String, CommandError> {
        let keys = serde_json::from_str::<NodeKeys>(&ask(session, "keys", String::new())?.0);
        let keys = keys.map_err(|_| RemoteError::Invalid)?;
        let earlier =
            self.fleet.node(&host.name)?.filter(|enrolment| !self.fleet.is_removed(enrolment.id()));
        self.check(&host.name, &keys, earlier.as_ref())?;
        let node = earlier.map_or_else(|| self.fleet.new_enrolment(&host.name, keys), Ok)?;
        let settings = &self.fleet.settings;
        let request = JoinRequest {
            membership: self.fleet.membership(&node)?,
            from: settings.from.clone(),
            name: node.name.clone(),
            root: self.fleet.keys.signer.clone(),
            policy: self.policy.clone(),
            replace: self.args.replace,
            metrics: self.args.metrics.clone(),
            interval: self.args.interval,
            health: self.args.health,
        };
        let (_, stderr) = ask(session, "join", json!(request).to_string())?;
        self.fleet.add(&node)?;
        let warnings = stderr.lines().filter(|line| line.starts_with("warning: "));
        Ok(["enrolled"].into_iter().chain(warnings).collect::<Vec<_>>().join("\n"))
    }

    fn check(
        &self,
        name: &str,
        keys: &NodeKeys,
        earlier: Option<&Enrolment>,
    ) -> Result<(), CommandError> {
        let mut members = self.members.lock().unwrap_or_else(PoisonError::into_inner);
        let twin = members.iter().find(|(id, other)| *id == keys.id && other != name);
        let reason = if let Some((_, twin)) = twin {
            format!(
                "it has the keys of `{twin}`; on a copy of that machine, delete `/var/lib/runtime/agent` first"
            )
        } else if earlier.is_some_and(|earlier| earlier.keys != *keys) {
            format!(
                "`{name}` is enrolled with other keys; if this machine replaces it, run `runtime fleet remove {name}` first"
            )
        } else if self.fleet.is_removed(&keys.id) {
            "it was removed from the fleet; if you still trust it, delete `/var/lib/runtime/agent/fleet` on it first".to_owned()
        } else {
            members.push((keys.id.clone(), name.to_owned()));
            return Ok(());
        };
        Err(CommandError::Refused(reason))
    }
}
