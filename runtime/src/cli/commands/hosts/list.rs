//! `runtime hosts`.

use std::path::Path;

use host_access::terminal::line;
use runtime_controller::manifest::{Host, select};
use serde_json::{Value as Json, json};

use crate::cli::args::HostsArgs;
use crate::cli::error::CliError;
use crate::cli::output::CommandResult;

/// Returns the name of each variable, with its group if it comes from one.
fn variables(host: &Host) -> impl Iterator<Item = (&String, Option<&String>)> {
    host.variables.keys().map(|name| (name, host.inherited.get(name)))
}

pub(in crate::cli::commands) fn run(args: &HostsArgs) -> Result<CommandResult, CliError> {
    let hosts =
        select(&runtime_controller::hosts(args.hosts.as_deref(), Path::new(""))?, &args.selectors)?;
    let width = |text: fn(&Host) -> &String| {
        hosts.iter().map(|host| text(host).len()).max().unwrap_or_default()
    };
    let (name_width, address_width) = (width(|host| &host.name), width(|host| &host.address));
    let mut rows = Vec::new();
    for host in &hosts {
        rows.push(format!(
            "{:name_width$}  {:address_width$}  {}",
            host.name,
            host.address,
            host.labels.join(", ")
        ));
        rows.extend(variables(host).filter(|_| args.variables).map(|(name, group)| match group {
            Some(group) => format!("  {name} (group `{group}`)"),
            None => format!("  {name}"),
        }));
    }
    let json = |host: &Host| {
        let variables = Vec::from_iter(
            variables(host).map(|(name, group)| json!({ "name": name, "group": group })),
        );
        json!({ "name": host.name, "address": host.address, "labels": host.labels, "variables": variables })
    };
    let text = rows.iter().map(|row| format!("{}\n", line(row.trim_end()))).collect();
    Ok(CommandResult::data(text, json!({ "hosts": hosts.iter().map(json).collect::<Json>() })))
}
