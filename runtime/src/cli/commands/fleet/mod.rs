//! `runtime fleet`: the commands of an operator (docs/jobs/fleet.md).

mod compile;
mod publish;
mod status;

use std::io::{IsTerminal as _, Read as _};
use std::net::TcpListener;
use std::path::Path;

use host_access::NamePattern;
use runtime_command::count;
use runtime_command::environment::Environment;
use runtime_command::error::{CommandError, usage};
use runtime_command::exit::Exit;
use runtime_command::output::{CommandOutput, CommandResult};
use runtime_controller::HostsFile;
use runtime_controller::manifest::Inventory;
use runtime_distribution::{Address, DistributionError};
use runtime_fleet::{Enrolment, FleetDirectory, FleetSettings, FleetView, SecretUpdate, block_on};
use runtime_rollout::overview::host_list;
use runtime_signing::PublicKey;
use serde_json::json;
use zeroize::Zeroizing;

use super::{hosts, key};
use crate::cli::args::{
    FleetArgs, FleetCommand, FleetInitArgs, FleetOperatorCommand, FleetPageArgs, FleetSecretArgs,
    FleetSecretCommand,
};

/// The limit of a secret on a node, in bytes.
const MAX_SECRET_BYTES: usize = 64 << 10;

/// Returns a line about some hosts. Empty if there are none.
fn warning<'n>(text: &str, hosts: impl IntoIterator<Item = &'n str>) -> String {
    match host_list(hosts) {
        list if list.is_empty() => list,
        list => format!("warning: {text}: {list}\n"),
    }
}

pub(super) fn run(
    args: &FleetArgs,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CommandError> {
    if let FleetCommand::Init(init_args) = &args.command {
        return init(init_args, &args.directory);
    }
    let mut fleet = FleetDirectory::open(&args.directory, environment.client(None))?;
    fleet.login_file = environment.variable(&["nats_creds"]).map_or(fleet.login_file, Into::into);
    let hosts_file =
        HostsFile::find(args.hosts.as_deref(), Some(&args.directory.with_file_name("hosts.hcl")));
    // A mistake in the inventory must not keep anybody from stopping a release, or from ending a login.
    let needs_hosts = !matches!(
        args.command,
        FleetCommand::Hold { .. }
            | FleetCommand::Lift(_)
            | FleetCommand::Rollback { .. }
            | FleetCommand::Remove { .. }
            | FleetCommand::Operator(_)
    );
    let inventory = match hosts_file.read() {
        Err(_) if !needs_hosts => Inventory::from(Vec::new()),
        inventory => inventory?,
    };
    let labels =
        |labels: &[String]| labels.iter().filter(|label| *label != "all").cloned().collect();
    fleet.labels =
        inventory.hosts.iter().map(|host| (host.name.clone(), labels(&host.labels))).collect();
    match &args.command {
        FleetCommand::Init(_) => unreachable!("it has returned"),
        FleetCommand::Enrol(args) => hosts::enrol::run(args, fleet, inventory, environment, output),
        FleetCommand::Remove { names } => remove(names, fleet),
        FleetCommand::Publish(args) => {
            publish::publish(args, fleet, &hosts_file, environment, output)
        }
        FleetCommand::Resume(args) => publish::resume(args, fleet, environment, output),
        FleetCommand::Rollback { rollout, timeout } => {
            publish::rollback(rollout, *timeout, fleet, environment, output)
        }
        FleetCommand::Hold { reason } => publish::hold(reason, fleet, environment),
        FleetCommand::Lift(key) => publish::lift(key, fleet, environment),
        FleetCommand::Status { words } => status::status(words, fleet),
        FleetCommand::Show { name } => status::show(name, fleet),
        FleetCommand::Secret(FleetSecretCommand::Put(args)) => {
            set_secret(args, true, fleet, &inventory, environment)
        }
        FleetCommand::Secret(FleetSecretCommand::Remove(args)) => {
            set_secret(args, false, fleet, &inventory, environment)
        }
        FleetCommand::Operator(command) => change_operators(command, fleet),
        FleetCommand::Page(args) => page(args, fleet, output),
    }
}

/// Returns the name of the file, and its key.
fn read_operator(path: &Path) -> Result<(String, PublicKey), CommandError> {
    let key =
        runtime_controller::read_text(path)?.lines().nth(1).and_then(|line| line.parse().ok());
    let name = path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
    let invalid = || {
        usage(
            format!("`{}` is not a public key", path.display()),
            "name the `.pub` file of `runtime key new NAME`",
        )
    };
    Ok((name, key.ok_or_else(invalid)?))
}

fn change_operators(
    command: &FleetOperatorCommand,
    mut fleet: FleetDirectory,
) -> Result<CommandResult, CommandError> {
    let remark = match command {
        FleetOperatorCommand::Add { key } => {
            let (name, key) = read_operator(key)?;
            let file = block_on(fleet.add_operator(&name, key))?;
            format!(
                "added `{name}`. Move `{}` to their computer, as `fleet/login.creds`\n",
                file.display()
            )
        }
        FleetOperatorCommand::Remove { name } => {
            block_on(fleet.remove_operator(name))?;
            format!(
                "the login of `{name}` has ended. The nodes trust that key until the next release, so go on now:\n  1. `runtime fleet status` names the last release of that key\n  2. if you do not trust that release, run `runtime fleet rollback` until the status no longer names it\n  3. run `runtime fleet publish`, with `--trust-release` for a release that you trust\n"
            )
        }
    };
    Ok(CommandResult::remark(remark, json!({ "keys": fleet.keys })))
}

fn init(args: &FleetInitArgs, directory: &Path) -> Result<CommandResult, CommandError> {
    match &args.from {
        Address::Registry(_) => {}
        Address::Directory(path) if path.is_absolute() => {}
        _ => {
            return Err(usage(
                "operators and nodes cannot both use this `--from`",
                "name a registry, or an absolute path",
            ));
        }
    }
    let settings = FleetSettings {
        servers: args.servers.clone(),
        from: args.from.to_string(),
        silent_after: args.silent_after.as_secs(),
    };
    let registry_ca =
        args.registry.ca_file.as_deref().map(runtime_controller::read_text).transpose()?;
    let servers = FleetDirectory::create(
        directory,
        &settings,
        read_operator(&args.operator)?,
        registry_ca.as_deref(),
    )?;
    let lines: String = servers.iter().map(|server| format!("  {}\n", server.display())).collect();
    let remark = format!(
        "wrote `{}`. Commit it; git ignores its keys. `login.creds` is your own login. Move `root.key` offline once the nodes are enrolled.\n\
         Copy each of these to its server, and run `nats-server -c nats.conf` in it:\n{lines}",
        directory.display()
    );
    Ok(CommandResult::remark(remark, json!({ "servers": servers })))
}

fn load_view(mut fleet: FleetDirectory) -> runtime_fleet::Result<FleetView> {
    block_on(async {
        let broker = fleet.connect().await?;
        FleetView::load(fleet, &broker).await
    })
}

fn unknown_node(name: &str) -> CommandError {
    usage(format!("the fleet has no node `{name}`"), "`runtime fleet status WORD` finds nodes")
}

fn remove(names: &[String], mut fleet: FleetDirectory) -> Result<CommandResult, CommandError> {
    let member = |name: &String| fleet.node(name)?.ok_or_else(|| unknown_node(name));
    let nodes = names.iter().map(member).collect::<Result<Vec<_>, _>>()?;
    block_on(fleet.remove_nodes(&nodes))?;
    let remark = format!(
        "removed {}; if one was broken into, change its secrets\n",
        count(nodes.len(), "node")
    );
    Ok(CommandResult::remark(remark, json!({ "removed": names })))
}

fn read_secret() -> Result<Zeroizing<Vec<u8>>, CommandError> {
    let mut value = Zeroizing::new(Vec::with_capacity(MAX_SECRET_BYTES + 1));
    if std::io::stdin().is_terminal() {
        value.extend(
            Zeroizing::new(rpassword::prompt_password("Secret: ").map_err(CommandError::Password)?)
                .bytes(),
        );
    } else {
        let read = std::io::stdin().take(MAX_SECRET_BYTES as u64 + 1).read_to_end(&mut value);
        read.map_err(|source| CommandError::Read { path: "-".into(), source })?;
    }
    let is_valid = value.len() <= MAX_SECRET_BYTES
        && str::from_utf8(&value).is_ok_and(|text| !text.trim().is_empty());
    is_valid.then_some(value).ok_or_else(|| {
        usage("the secret is empty, is no text, or exceeds 64 KiB", "pass it on standard input")
    })
}

fn set_secret(
    args: &FleetSecretArgs,
    has_value: bool,
    mut fleet: FleetDirectory,
    inventory: &Inventory,
    environment: &Environment,
) -> Result<CommandResult, CommandError> {
    let key = key::read(&args.key.key, environment)?;
    let selected = inventory.select_known(&args.to.join(","))?;
    let value = has_value.then(read_secret).transpose()?;
    // The broker knows of removals that this checkout may lack.
    block_on(fleet.connect())?;
    fleet.operator(&key.public_key())?;
    let all = fleet.nodes()?;
    let is_ambiguous = |word: &&str| {
        all.iter().any(|host| host.name == *word)
            && all.iter().any(|host| host.name != *word && host.labels.contains(*word))
    };
    let words: Vec<_> = args.to.iter().flat_map(|list| list.split(',')).map(str::trim).collect();
    if let Some(word) = words.iter().map(|word| word.trim_start_matches('!')).find(is_ambiguous) {
        return Err(usage(
            format!("`{word}` is the name of a node, and a label of others"),
            "rename one of them in the inventory",
        ));
    }
    let is_selected = |node: &&Enrolment| selected.iter().any(|host| host.name == node.name);
    let nodes: Vec<_> = all.iter().filter(is_selected).cloned().collect();
    let names: std::collections::BTreeSet<_> = nodes.iter().map(|node| node.name.clone()).collect();
    if nodes.is_empty() {
        return Err(usage(
            format!("`{}` selects no member of the fleet", args.to.join(",")),
            "enrol the hosts first",
        ));
    }
    let patterns: Vec<_> =
        words.iter().filter_map(|word| word.parse::<NamePattern>().ok()).collect();
    let signers: Vec<_> = fleet.keys.keys().cloned().collect();
    let update = SecretUpdate {
        name: &args.name,
        value: value.as_ref().map(|value| value.as_slice()),
        key: &key,
        signers: &signers,
    };
    let holders = block_on(async {
        let broker = fleet.connect().await?;
        let holders = broker.holders(&args.name, &all).await?;
        for (done, mut node) in nodes.into_iter().enumerate() {
            let with_progress = |error: DistributionError| {
                let is_final = matches!(error, DistributionError::Refused { .. });
                let advice = if is_final { "" } else { "; run the command again" };
                error.with_hint(format!("{done} of {} nodes have it{advice}", names.len()))
            };
            let number = broker.put_secret(&node, &update).await.map_err(with_progress)?;
            node.secrets.insert(args.name.clone(), number);
            let labels = node
                .labels
                .iter()
                .filter(|label| has_value && patterns.iter().any(|pattern| pattern.matches(label)));
            node.secret_labels.insert(args.name.clone(), labels.cloned().collect());
            node.secret_labels.retain(|_, labels| !labels.is_empty());
            fleet.add(&node).map_err(with_progress)?;
        }
        Ok(holders)
    })?;
    let (selected_holders, others): (Vec<_>, Vec<_>) =
        holders.into_iter().partition(|holder| names.contains(*holder));
    let (action, changed) = if has_value {
        ("is sealed to", names.iter().map(String::as_str).collect::<Vec<_>>())
    } else {
        ("is taken from", selected_holders)
    };
    let name = &args.name;
    let text = match changed.len() {
        0 => format!(
            "the broker has no `{name}` for any of these nodes; one that still has it deletes it\n"
        ),
        number => format!(
            "`{name}` {action} {}: {}\n",
            count(number, "node"),
            host_list(changed.iter().copied())
        ),
    };
    let mut remark = warning(&format!("these keep the `{name}` that they have"), others);
    let strangers =
        selected.iter().map(|host| host.name.as_str()).filter(|name| !names.contains(*name));
    remark += &warning("these hosts are not members of the fleet, and are left out", strangers);
    let exit = if changed.is_empty() { Exit::NotConverged } else { Exit::Done };
    Ok(CommandResult { exit, remark, ..CommandResult::data(text, json!({ "nodes": changed })) })
}

fn page(
    args: &FleetPageArgs,
    mut fleet: FleetDirectory,
    output: &CommandOutput,
) -> Result<CommandResult, CommandError> {
    let bound =
        TcpListener::bind(args.listen).and_then(|listener| Ok((listener.local_addr()?, listener)));
    let (address, listener) =
        bound.map_err(DistributionError::io(format!("listen on {}", args.listen)))?;
    if !address.ip().is_loopback() {
        output.remark("warning: the page has no login, so whoever reaches it can read it and put the fleet on hold\n");
    }
    match block_on(async {
        let broker = fleet.connect().await?;
        let view = FleetView::load(fleet, &broker).await?;
        output.remark(&format!("the page is at http://{address}/\n"));
        runtime_fleet::page::serve(listener, view, broker, args.names.clone()).await
    })? {}
}
