//! `runtime agent enable` and `disable`: the settings, the rule in the policy, and the units of systemd.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use private_directory::Durability;
use runtime_agent::{AgentSettings, SETTINGS_PATH, Source};
use runtime_command::environment::{Environment, POLICY_PATH};
use runtime_command::error::{CommandError, usage};
use runtime_command::interrupts::Interrupts;
use runtime_command::output::CommandResult;
use runtime_command::{files, program, set_flags};
use runtime_distribution::DistributionError;
use runtime_fleet::Member;
use runtime_model::report::RunMode;
use runtime_node::NodeError;
use runtime_policy::{Policy, SignerUse, signer_rule};
use serde_json::json;

use crate::cli::args::{AgentEnableArgs, JoinRequest, NodeOptions, StateOptions};
use crate::cli::stdin;

const UNIT_DIRECTORY: &str = "/etc/systemd/system";

/// Names of the services and their timers.
pub(super) const RUN_UNIT: &str = "runtime-agent";
const HEALTH_UNIT: &str = "runtime-health";

const LISTEN_UNIT: &str = "runtime-listen.service";

/// Places of the program from a package, and of one that `runtime fleet enrol` installs.
const PACKAGED_PROGRAM: &str = "/usr/bin/runtime";
const INSTALLED_PROGRAM: &str = "/usr/local/bin/runtime";

const DEFAULT_INTERVAL: Duration = Duration::from_secs(30 * 60);

/// Start of a new policy. It allows what a node without a policy allows.
const OPEN_POLICY: &str = r#"# Written by `runtime agent enable`. `runtime policy suggest` prints narrower rules.
builtins { allow = ["*"] }
health { run = [["**"]] }
manifest { read = ["/", "/**"] }

# Ends the sessions of a leaver.
module "user" {
  accounts {
    users = ["*"]
    verbs = ["kill"]
  }
}
"#;

const GIT_NOTICE: &str = "note: with git, this node compiles the manifest itself. It can read the whole repository, \
    and nothing is signed: whoever can push to that branch decides what runs here\n";

fn require_systemd(environment: &Environment) -> Result<(), CommandError> {
    if !environment.is_root {
        Err(usage("only root can set up the agent", "run it with `sudo`"))
    } else if !Path::new("/run/systemd/system").is_dir() {
        Err(usage(
            "this machine does not run systemd",
            "write `/etc/runtime/agent.hcl`, and let cron start `runtime agent run`",
        ))
    } else {
        Ok(())
    }
}

pub(super) fn enable(
    args: &AgentEnableArgs,
    environment: &Environment,
) -> Result<CommandResult, CommandError> {
    let is_given = !args.settings.from.is_empty();
    let source = is_given
        .then(|| {
            args.settings.source().map_err(|reason| usage("invalid options for the agent", reason))
        })
        .transpose()?;
    require_systemd(environment)?;
    let program = installed_program(environment)?;
    let source = match source {
        Some(source) => refuse_lost_settings(args).map(|()| source)?,
        None if args.signers.is_empty()
            || args.interval.or(args.health).is_some()
            || !args.settings.values().is_empty() =>
        {
            return Err(usage(
                "the source is missing",
                "name it with `--from`; without it, `--signer` only adds a key",
            ));
        }
        None => AgentSettings::read(Path::new(SETTINGS_PATH))?.1,
    };
    let (policy, mut remark) = new_policy(args, &source, environment)?;
    // Nothing is written before this point.
    files::make_directory(Path::new("/etc/runtime"))?;
    match policy {
        Some(text) if environment.policy.is_some() => {
            files::replace(Path::new(POLICY_PATH), &text)?
        }
        Some(text) => files::write(Path::new(POLICY_PATH), text.as_bytes())?,
        None => {}
    }
    if !is_given {
        return Ok(CommandResult::remark(remark, json!({ "settings": null })));
    }
    files::write(Path::new(SETTINGS_PATH), args.settings.to_text().as_bytes())?;
    write_units(
        RUN_UNIT,
        "Fetch and apply the configuration of this machine",
        &format!("{program} agent run"),
        args.interval.unwrap_or(DEFAULT_INTERVAL),
    )?;
    match args.health {
        Some(interval) => write_units(
            HEALTH_UNIT,
            "Check the health of this machine",
            &format!("{program} agent run --health-only"),
            interval,
        )?,
        None => remove_units(HEALTH_UNIT)?,
    }
    let is_member =
        Member::open(&super::fleet::directory(&StateOptions::default(), environment)?)?.is_some();
    if is_member {
        // The run has a unit of its own, so these limits hold only for what talks to the broker all day.
        let unit = format!(
            "# Written by `runtime agent enable`.\n[Unit]\nDescription=Start the agent when the fleet has news\n\
             After=network.target\nStartLimitIntervalSec=0\n\n[Service]\nExecStart={program} agent listen --systemd\n\
             Restart=always\nRestartSec=10\nMemoryMax=200M\n\n[Install]\nWantedBy=multi-user.target\n"
        );
        files::write(&Path::new(UNIT_DIRECTORY).join(LISTEN_UNIT), unit.as_bytes())?;
    }
    systemctl(&["daemon-reload"])?;
    if is_member {
        systemctl(&["enable", LISTEN_UNIT])?;
        systemctl(&["restart", "--no-block", LISTEN_UNIT])?;
    }
    for name in [RUN_UNIT].into_iter().chain(args.health.map(|_| HEALTH_UNIT)) {
        systemctl(&["enable", &format!("{name}.timer")])?;
        systemctl(&["restart", "--no-block", &format!("{name}.timer")])?;
    }
    // cloud-init runs during the boot, for which the run may wait.
    systemctl(&["start", "--no-block", &format!("{RUN_UNIT}.service")])?;
    if Path::new(UNIT_DIRECTORY).join("timers.target.wants/runtime-apply.timer").exists() {
        remark += "warning: `runtime-apply.timer` applies /etc/runtime/site.hcl too\n";
    }
    if environment.variable(&["https_proxy", "all_proxy"]).is_some() {
        remark += "warning: the timer does not use your proxy; set `https_proxy` with `systemctl edit runtime-agent`\n";
    }
    remark += "the agent is enabled, and its first run has started: see `runtime agent status` and `journalctl -u runtime-agent`\n";
    Ok(CommandResult::remark(remark, json!({ "settings": args.settings })))
}

/// Makes this machine a member of the fleet that standard input describes, and enables the agent.
pub(super) fn join(environment: &Environment) -> Result<CommandResult, CommandError> {
    require_systemd(environment)?;
    let request: JoinRequest = serde_json::from_str(&stdin::text()?).map_err(|error| {
        usage(error.to_string(), "only `runtime fleet enrol` runs this command")
    })?;
    // An older program must not replace the one that can read the state.
    let state = super::context::state_request(&StateOptions::default(), environment)?.state_dir;
    runtime_state::check_format(&state).map_err(NodeError::from)?;
    let environment =
        &Environment { program: Some(install_program()?.into()), ..environment.clone() };
    let earlier =
        Path::new(SETTINGS_PATH).exists().then(|| AgentSettings::read(Path::new(SETTINGS_PATH)));
    let earlier = earlier.transpose()?.map(|(settings, _)| settings).unwrap_or_default();
    let settings = AgentSettings {
        from: request.from,
        host: Some(request.name),
        metrics: request.metrics.or(earlier.metrics),
        ..earlier
    };
    let kept = |unit| if request.replace { None } else { timer_interval(unit) };
    let signers = vec![request.root];
    let owners = Vec::new();
    let interval = request.interval.or(kept(RUN_UNIT));
    let health = request.health.or(kept(HEALTH_UNIT));
    let mut args = AgentEnableArgs {
        settings,
        signers,
        owners,
        interval,
        health,
        replace: request.replace,
        signs_secrets: true,
    };
    args.settings.source().map_err(|reason| usage("invalid options for the agent", reason))?;
    let mut environment = environment.clone();
    if let Some(policy) = &request.policy {
        files::make_directory(Path::new("/etc/runtime"))?;
        files::write(Path::new(POLICY_PATH), policy.as_bytes())?;
        environment.policy = Some(POLICY_PATH.into());
    }
    let directory = super::fleet::directory(&StateOptions::default(), &environment)?;
    args.settings.ca_file =
        Member::join(&directory, &request.membership)?.or(args.settings.ca_file);
    enable(&args, &environment)
}

/// Returns the path of a lasting copy of this program. Only a package manager changes the program of a package.
fn install_program() -> Result<&'static str, CommandError> {
    let own = fs::read("/proc/self/exe")
        .map_err(|source| CommandError::Read { path: "/proc/self/exe".into(), source })?;
    let is_same = |path| fs::read(path).is_ok_and(|bytes| bytes == own);
    if Path::new(PACKAGED_PROGRAM).exists() {
        let other = || {
            usage(
                format!("`{PACKAGED_PROGRAM}` is another version of the program"),
                "install the same one first",
            )
        };
        return is_same(PACKAGED_PROGRAM).then_some(PACKAGED_PROGRAM).ok_or_else(other);
    }
    if !is_same(INSTALLED_PROGRAM) {
        private_directory::replace(INSTALLED_PROGRAM.as_ref(), &own[..], 0o755, Durability::Synced)
            .map_err(|source| CommandError::Write { path: INSTALLED_PROGRAM.into(), source })?;
    }
    Ok(INSTALLED_PROGRAM)
}

pub(super) fn disable(environment: &Environment) -> Result<CommandResult, CommandError> {
    require_systemd(environment)?;
    let listener = Path::new(UNIT_DIRECTORY).join(LISTEN_UNIT);
    if listener.exists() {
        systemctl(&["disable", "--now", LISTEN_UNIT])?;
        fs::remove_file(&listener)
            .map_err(|source| CommandError::Write { path: listener, source })?;
    }
    [RUN_UNIT, HEALTH_UNIT].into_iter().try_for_each(remove_units)?;
    systemctl(&["daemon-reload"])?;
    Ok(CommandResult::remark(
        "the agent is disabled; a run that has started goes on to its end\n".to_owned(),
        json!({}),
    ))
}

/// Fails if the node has a setting that the command leaves out. Without its label, it would get another
/// bundle.
fn refuse_lost_settings(args: &AgentEnableArgs) -> Result<(), CommandError> {
    if args.replace || !Path::new(SETTINGS_PATH).exists() {
        return Ok(());
    }
    let earlier = AgentSettings::read(Path::new(SETTINGS_PATH))?.0.values();
    let new = args.settings.values();
    let has_interval =
        timer_interval(RUN_UNIT).is_some_and(|interval| interval != DEFAULT_INTERVAL);
    let of_timers = [
        ("interval", has_interval && args.interval.is_none()),
        ("health", timer_interval(HEALTH_UNIT).is_some() && args.health.is_none()),
    ];
    let lost =
        earlier.keys().filter(|name| !new.contains_key(*name)).cloned().chain(set_flags(of_timers));
    match lost.into_iter().collect::<Vec<_>>().join("`, `") {
        names if names.is_empty() => Ok(()),
        names => Err(usage(
            format!("this would drop the agent's setting of `{names}`"),
            "pass all options again, or add `--replace`",
        )),
    }
}

/// Returns the period of a timer that [`write_units`] has written.
fn timer_interval(name: &str) -> Option<Duration> {
    let text = fs::read_to_string(Path::new(UNIT_DIRECTORY).join(format!("{name}.timer"))).ok()?;
    let seconds = text.lines().find_map(|line| line.strip_prefix("RandomizedDelaySec="))?;
    seconds.parse().ok().map(Duration::from_secs)
}

/// Returns the path of this program, if it can stay in a unit of root.
fn installed_program(environment: &Environment) -> Result<String, CommandError> {
    let path = environment.program.clone().unwrap_or_default();
    let is_safe = private_directory::check_ancestors(&path).is_ok()
        && fs::metadata(&path).is_ok_and(|metadata| {
            use std::os::unix::fs::MetadataExt as _;
            metadata.uid() == 0 && metadata.mode() & 0o022 == 0
        });
    let is_temporary =
        ["/tmp", "/var/tmp", "/var/cache", "/dev"].iter().any(|prefix| path.starts_with(prefix));
    let text = path
        .to_str()
        .filter(|text| text.chars().all(|c| c.is_ascii_alphanumeric() || "/._-+".contains(c)));
    let text = if is_safe && !is_temporary { text } else { None };
    text.map(str::to_owned).ok_or_else(|| {
        let message = format!(
            "`{}` is in a temporary place, or others than root can change it",
            path.display()
        );
        usage(message, "install it first: `install -m 755 runtime /usr/local/bin/`")
    })
}

/// Returns the text of the policy if it must change, and what to tell the user.
fn new_policy(
    args: &AgentEnableArgs,
    source: &Source,
    environment: &Environment,
) -> Result<(Option<String>, String), CommandError> {
    let builtins = crate::builtins::ALL;
    if environment.policy.is_none() {
        super::context::node_request(None, &NodeOptions::default(), RunMode::Noop, environment)?
            .check_policy()?;
    }
    let policy = environment
        .policy
        .as_ref()
        .map_or(Ok(Policy::without_file(builtins)), |path| Policy::load(path, builtins));
    let policy = policy.map_err(NodeError::from)?;
    match source {
        Source::Git(_) if !args.signers.is_empty() => {
            return Err(usage("nothing in git is signed", "remove `--signer`"));
        }
        Source::Git(_) => {
            let refused = |refusal: runtime_policy::Refusal| DistributionError::Refused {
                hint: refusal.hint(),
                message: refusal.reason,
            };
            policy.check_unsigned_source(&args.settings.from).map_err(refused)?;
            return Ok((None, GIT_NOTICE.to_owned()));
        }
        Source::Releases { .. }
            if args.signers.is_empty() && policy.assigned_owners().is_empty() =>
        {
            return Err(usage(
                "the policy lets no key assign releases",
                "name the public key with `--signer`",
            ));
        }
        Source::Releases { .. } => {}
    }
    let owners = match &args.owners[..] {
        [] if policy.assigned_owners().is_empty() => vec!["*".to_owned()],
        [] => policy.assigned_owners(),
        owners => owners.iter().map(ToString::to_string).collect(),
    };
    let signer_use =
        if args.signs_secrets { SignerUse::Fleet(&owners) } else { SignerUse::Assign(&owners) };
    let mut names = (1..)
        .map(
            |number| if number == 1 { "releases".to_owned() } else { format!("releases_{number}") },
        )
        .filter(|name| !policy.has_signer_named(name));
    let mut rules = String::new();
    let mut remark = String::new();
    for (name, _) in policy
        .operator_keys()
        .filter(|(_, key)| !args.signers.is_empty() && !args.signers.contains(key))
    {
        let advice = if args.signs_secrets {
            ", which the fleet cannot revoke; `--policy` replaces it".to_owned()
        } else {
            format!("; to revoke that key, delete its `signer` block in `{POLICY_PATH}`")
        };
        remark += &format!("warning: the policy still trusts `{name}`{advice}\n");
    }
    for key in &args.signers {
        if policy.denies_key(key) {
            return Err(CommandError::Refused(format!("`deny` in the policy lists the key {key}")));
        }
        // The owner of the node may have narrowed the rule, so no second one widens it.
        if let Ok(name) = policy.assigning_signer(key, None) {
            remark += &format!(
                "note: the policy has this key as the signer `{name}`, and stays as it is\n"
            );
            if args.signs_secrets && !(policy.may_sign_secrets(key) && policy.may_sign_keys(key)) {
                remark += &format!(
                    "warning: the signer `{name}` needs `secrets` and `keys` in `may`, or the node refuses secrets or releases\n"
                );
            }
        } else {
            rules +=
                &format!("\n{}", signer_rule(&names.next().unwrap_or_default(), key, &signer_use));
        }
    }
    if rules.is_empty() {
        return Ok((None, remark));
    }
    let start = environment
        .policy
        .as_deref()
        .map_or(Ok(OPEN_POLICY.to_owned()), runtime_controller::read_text)?;
    Ok((Some(start + &rules), format!("{remark}added to `{POLICY_PATH}`:{rules}")))
}

/// Returns the times of a timer with this period.
fn calendar(interval: Duration) -> String {
    match interval.as_secs() {
        86_400 => "daily".to_owned(),
        3_600 => "hourly".to_owned(),
        60 => "minutely".to_owned(),
        seconds @ ..60 => format!("*:*:0/{seconds}"),
        seconds @ ..3_600 => format!("*:0/{}", seconds / 60),
        seconds => format!("0/{}:00", seconds / 3_600),
    }
}

fn write_units(
    name: &str,
    description: &str,
    command: &str,
    interval: Duration,
) -> Result<(), CommandError> {
    let head = format!("# Written by `runtime agent enable`.\n[Unit]\nDescription={description}\n");
    // `User` sets $HOME, where the logins are. A stopped run finishes its resources in progress.
    // If the kernel kills a worker for its memory, only one resource fails.
    let service = format!(
        "{head}Wants=network-online.target\nAfter=network-online.target\n\n[Service]\nType=oneshot\nUser=root\n\
         ExecStart={command}\nKillMode=mixed\nOOMPolicy=continue\nTimeoutStopSec=15min\nSuccessExitStatus=2 143\n"
    );
    let timer = format!(
        "{head}\n[Timer]\nOnCalendar={}\nRandomizedDelaySec={}\nFixedRandomDelay=true\nAccuracySec=1\nPersistent=true\n\n\
         [Install]\nWantedBy=timers.target\n",
        calendar(interval),
        interval.as_secs()
    );
    let write = |(kind, text): (&str, String)| {
        files::write(&Path::new(UNIT_DIRECTORY).join(format!("{name}.{kind}")), text.as_bytes())
    };
    [("service", service), ("timer", timer)].into_iter().try_for_each(write)
}

fn remove_units(name: &str) -> Result<(), CommandError> {
    let [timer, service] =
        ["timer", "service"].map(|kind| Path::new(UNIT_DIRECTORY).join(format!("{name}.{kind}")));
    if timer.exists() {
        systemctl(&["disable", "--now", &format!("{name}.timer")])?;
    }
    let remove = |path: std::path::PathBuf| {
        fs::remove_file(&path).map_err(|source| CommandError::Write { path, source })
    };
    [timer, service].into_iter().filter(|path| path.exists()).try_for_each(remove)
}

fn systemctl(arguments: &[&str]) -> Result<(), CommandError> {
    let mut command = Command::new("systemctl");
    command.args(arguments).env("PATH", "/usr/bin:/bin");
    let end = program::run(command, None, Duration::from_secs(120), &Interrupts::default());
    end.failure.map_or(Ok(()), |reason| {
        let source = std::io::Error::other(format!(
            "`systemctl {}`: {reason}: {}",
            arguments.join(" "),
            end.output.trim()
        ));
        Err(CommandError::Write { path: UNIT_DIRECTORY.into(), source })
    })
}
