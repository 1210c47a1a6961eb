//! `runtime fleet`: the commands of an operator (docs/fleet.md).

mod publish;
mod status;

use std::io::{IsTerminal as _, Read as _};
use std::net::TcpListener;
use std::path::Path;

use runtime_command::count;
use runtime_command::environment::Environment;
use runtime_command::error::CommandError;
use runtime_command::exit::Exit;
use runtime_command::output::{CommandOutput, CommandResult};
use runtime_controller::manifest::{Host, Inventory};
use runtime_distribution::{Address, DistributionError};
use runtime_fleet::{Enrolment, FleetDirectory, FleetSettings, FleetView, SecretUpdate, block_on};
use runtime_rollout::overview::host_list;
use serde_json::json;
use zeroize::Zeroizing;

use super::{hosts, key};
use crate::cli::args::{
    FleetArgs, FleetCommand, FleetInitArgs, FleetPageArgs, FleetSecretArgs, FleetSecretCommand,
};

/// The limit of a secret on a node, in bytes.
const MAX_SECRET_BYTES: usize = 64 << 10;

fn usage(message: impl Into<String>, hint: &str) -> CommandError {
    CommandError::Usage { message: message.into(), hint: hint.to_owned() }
}

pub(super) fn run(
    args: &FleetArgs,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CommandError> {
    let fleet = || FleetDirectory::open(&args.directory);
    match &args.command {
        FleetCommand::Init(init_args) => init(init_args, &args.directory),
        FleetCommand::Enrol(args) => hosts::enrol::run(args, &fleet()?, environment, output),
        FleetCommand::Remove { names } => remove(names, &fleet()?),
        FleetCommand::Publish(args) => publish::publish(args, &fleet()?, environment, output),
        FleetCommand::Resume(args) => publish::resume(args, &fleet()?, environment, output),
        FleetCommand::Hold { reason } => publish::hold(reason, &fleet()?),
        FleetCommand::Status { words } => status::status(words, &fleet()?, environment),
        FleetCommand::Show { name } => status::show(&member(&fleet()?, name)?, &fleet()?),
        FleetCommand::Secret(FleetSecretCommand::Put(args)) => {
            set_secret(args, true, &fleet()?, environment)
        }
        FleetCommand::Secret(FleetSecretCommand::Remove(args)) => {
            set_secret(args, false, &fleet()?, environment)
        }
        FleetCommand::Page(args) => page(args, fleet()?, output),
    }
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
        signers: args.signers.clone(),
        silent_after: args.silent_after.as_secs(),
    };
    let servers = FleetDirectory::create(directory, &settings)?;
    let lines = String::from_iter(servers.iter().map(|it| format!("  {}\n", it.display())));
    let remark = format!(
        "wrote `{}`. Commit it; git ignores its keys. Keep `root.key` offline, and give `access.key` to the operators.\n\
         Copy each of these to its server, and run `nats-server -c nats.conf` in it:\n{lines}",
        directory.display()
    );
    Ok(CommandResult::remark(remark, json!({ "servers": servers })))
}

fn member(fleet: &FleetDirectory, name: &str) -> Result<Enrolment, CommandError> {
    let unknown = || {
        usage(format!("the fleet has no node `{name}`"), "`runtime fleet status WORD` finds nodes")
    };
    fleet.node(name)?.ok_or_else(unknown)
}

fn remove(names: &[String], fleet: &FleetDirectory) -> Result<CommandResult, CommandError> {
    let nodes = names.iter().map(|it| member(fleet, it)).collect::<Result<Vec<_>, _>>()?;
    block_on(async {
        let broker = fleet.connect().await?;
        for node in &nodes {
            broker.forget_secrets(node.id()).await?;
            fleet.remove(&node.name)?;
        }
        Ok(())
    })?;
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
        && str::from_utf8(&value).is_ok_and(|it| !it.trim().is_empty());
    is_valid.then_some(value).ok_or_else(|| {
        usage("the secret is empty, is no text, or exceeds 64 KiB", "pass it on standard input")
    })
}

fn set_secret(
    args: &FleetSecretArgs,
    has_value: bool,
    fleet: &FleetDirectory,
    environment: &Environment,
) -> Result<CommandResult, CommandError> {
    let key = key::read(&args.key.key, environment)?;
    fleet.check_signer(&key.public_key())?;
    let all = fleet.nodes()?;
    let is_ambiguous = |word: &&str| {
        all.iter().any(|it| it.name == *word)
            && all.iter().any(|it| it.name != *word && it.labels.contains(*word))
    };
    if let Some(word) = args
        .to
        .iter()
        .flat_map(|it| it.split(','))
        .map(|it| it.trim().trim_start_matches('!'))
        .find(is_ambiguous)
    {
        return Err(usage(
            format!("`{word}` is the name of a node, and a label of others"),
            "enrol one of them with another name or label",
        ));
    }
    let mut nodes = all.clone();
    let host = |it: &Enrolment| Host {
        labels: it.labels.iter().cloned().collect(),
        ..Host::new(&it.name)
    };
    let selected =
        Inventory::from(Vec::from_iter(nodes.iter().map(host))).select_known(&args.to.join(","));
    let selected =
        selected.map_err(|it| usage(it.message, "only enrolled names and labels select a node"))?;
    let names = std::collections::BTreeSet::from_iter(selected.into_iter().map(|it| it.name));
    nodes.retain(|it| names.contains(&it.name));
    let value = has_value.then(read_secret).transpose()?;
    let update = SecretUpdate {
        name: &args.name,
        value: value.as_ref().map(|it| it.as_slice()),
        key: &key,
        signers: &fleet.settings.signers,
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
            fleet.add(&node).map_err(with_progress)?;
        }
        Ok(holders)
    })?;
    let (selected, others): (Vec<_>, Vec<_>) =
        holders.into_iter().partition(|it| names.contains(*it));
    let (action, changed) = match has_value {
        true => ("is sealed to", Vec::from_iter(names.iter().map(String::as_str))),
        false => ("is taken from", selected),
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
    let remark = (!others.is_empty()).then(|| {
        format!("warning: these keep the `{name}` that they have: {}\n", host_list(others))
    });
    let exit = if changed.is_empty() { Exit::NotConverged } else { Exit::Done };
    Ok(CommandResult {
        exit,
        remark: remark.unwrap_or_default(),
        ..CommandResult::data(text, json!({ "nodes": changed }))
    })
}

fn page(
    args: &FleetPageArgs,
    fleet: FleetDirectory,
    output: &CommandOutput,
) -> Result<CommandResult, CommandError> {
    let bound = TcpListener::bind(args.listen).and_then(|it| Ok((it.local_addr()?, it)));
    let (address, listener) =
        bound.map_err(DistributionError::io(format!("listen on {}", args.listen)))?;
    if !address.ip().is_loopback() {
        output.remark("warning: the page has no login, so whoever reaches it can read it and stop a rollout\n");
    }
    match block_on(async {
        let broker = fleet.connect().await?;
        let view = FleetView::load(fleet, &broker).await?;
        output.remark(&format!("the page is at http://{address}/\n"));
        runtime_fleet::page::serve(listener, view, broker, args.names.clone()).await
    })? {}
}
