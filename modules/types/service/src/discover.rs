//! Lists the units that somebody has enabled, disabled or masked, and the ports on which programs listen.

use std::collections::BTreeSet;

use discovery::survey::{File, Listener, Query, Unit};
use discovery::{Category, Finding, Listing, Resource, ask, json};

/// The first port that the kernel picks for a client.
const FIRST_EPHEMERAL_PORT: u16 = 32_768;

/// Units that systemd enables when it is installed.
const PRESET_UNITS: [&str; 3] =
    ["getty@tty1.service", "remote-fs.target", "systemd-pstore.service"];

discovery::export_function!(discover);

fn discover(found: &mut Listing<Finding>, name: Option<String>) {
    if let Some(name) = name {
        return add_unit(found, &name);
    }
    let links: Vec<File> = ask(found, Query::ChangedFiles(vec!["/etc/systemd/system".into()]));
    for name in
        &links.iter().filter_map(File::linked_unit).collect::<BTreeSet<_>>() - &PRESET_UNITS.into()
    {
        add_unit(found, name);
    }
    let listeners = ask(found, Query::Listeners);
    found.items.extend(listeners.into_iter().filter_map(port));
}

fn add_unit(found: &mut Listing<Finding>, name: &str) {
    for Unit { name, is_active, file_state } in ask(found, Query::Unit(name.into())) {
        let short = name.strip_suffix(".service").unwrap_or(&name);
        let is_masked = file_state == "masked";
        let enabled =
            ["enabled", "disabled"].contains(&&*file_state).then_some(file_state == "enabled");
        // A package starts its service, also one that somebody has turned off here.
        let ensure = match (is_active, enabled) {
            (true, _) if !is_masked => Some("running"),
            (false, Some(false))
                if name.ends_with(".timer") || !is_started_by_others(found, short) =>
            {
                Some("stopped")
            }
            _ => None,
        };
        let attributes = json!({ "name": short, "ensure": ensure, "enabled": enabled, "masked": is_masked.then_some(true) });
        let resource = Resource::new(&format!("service:{short}"), attributes);
        let finding =
            Finding::new(Category::Units, resource.id.clone(), file_state).of("unit", &name);
        let note = match short {
            "postgresql" => Some("its databases and roles; copy them with `pg_dumpall`".into()),
            "mariadb" | "mysql" => {
                Some("its databases and users; copy them with `mysqldump`".into())
            }
            _ => None,
        };
        // A `service` needs at least one state.
        if resource.attributes.len() > 1 {
            found.items.push(Finding { note, ..finding }.declared(resource));
        } else {
            found.items.push(finding);
        }
    }
}

fn is_started_by_others(found: &mut Listing<Finding>, name: &str) -> bool {
    ["timer", "socket", "path"]
        .iter()
        .any(|kind| !ask::<Unit>(found, Query::Unit(format!("{name}.{kind}"))).is_empty())
}

/// A manifest explains the ports of its services, and a package explains those that no other machine reaches.
fn port(
    Listener { protocol, address, program, unit, is_packaged_unit }: Listener,
) -> Option<Finding> {
    let is_local = address.ip().is_loopback();
    let is_client = protocol == "udp"
        && program.is_some()
        && (address.port() >= FIRST_EPHEMERAL_PORT || [68, 546].contains(&address.port()));
    if is_client || (is_local && is_packaged_unit) {
        return None;
    }
    let place = match address.ip() {
        _ if is_local => format!("localhost:{}", address.port()),
        ip if ip.is_unspecified() => address.port().to_string(),
        _ => address.to_string(),
    };
    let summary = program.into_iter().chain(unit.clone()).collect::<Vec<_>>().join(" in ");
    let unit = unit.unwrap_or_default();
    // `postgresql.service` starts `postgresql@17-main.service`.
    let service =
        unit.split_once('@').map_or(unit.clone(), |(template, _)| format!("{template}.service"));
    Some(
        Finding::new(Category::Ports, format!("port:{place}/{protocol}"), summary)
            .of("unit", &service),
    )
}
