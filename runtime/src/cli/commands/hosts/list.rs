//! `runtime hosts`.

use host_access::terminal::line;
use runtime_command::environment::Environment;
use runtime_command::error::CommandError;
use runtime_command::output::CommandResult;
use runtime_controller::HostsFile;
use runtime_controller::manifest::{Host, VariableLayer};
use runtime_rollout::estate::select_decrypted;
use serde_json::{Value as Json, json};

use crate::cli::args::HostsArgs;

pub(in crate::cli::commands) fn run(
    args: &HostsArgs,
    environment: &Environment,
) -> Result<CommandResult, CommandError> {
    let file = HostsFile::find(args.hosts.as_deref(), None);
    let hosts = if args.variables {
        select_decrypted(&file, &args.selectors, &environment.decryption_keys())?.1
    } else {
        file.read()?.select(&args.selectors)?
    };
    let width = |text: fn(&Host) -> &String| {
        hosts.iter().map(|host| text(host).len()).max().unwrap_or_default()
    };
    let name_width = width(|host| &host.name);
    let address_width = width(|host| &host.address);
    let mut rows = Vec::new();
    for host in &hosts {
        rows.push(format!(
            "{:name_width$}  {:address_width$}  {}",
            host.name,
            host.address,
            host.labels.join(", ")
        ));
        if args.variables {
            let variables = host.origins.iter();
            rows.extend(variables.map(|(name, origins)| format!("  {name}, from {}", origins[0])));
        }
    }
    let json = |host: &Host| {
        let variables: Vec<_> = host
            .origins
            .iter()
            .map(|(name, origins)| {
                let group = match &origins[0].layer {
                    VariableLayer::Group(group) => Some(group),
                    VariableLayer::Host(_) => None,
                };
                json!({ "name": name, "group": group, "file": origins[0].file })
            })
            .collect();
        json!({ "name": host.name, "address": host.address, "labels": host.labels, "variables": variables })
    };
    let text = rows.iter().map(|row| format!("{}\n", line(row.trim_end()))).collect();
    Ok(CommandResult::data(text, json!({ "hosts": hosts.iter().map(json).collect::<Json>() })))
}
