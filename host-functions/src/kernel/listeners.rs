//! The ports on which programs and containers wait for other machines.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use container_settings::{Engine, LABEL};
use host_base::error::HostCallError;
use host_drivers::engines::api::{items, text};
use host_drivers::sockets;
use host_drivers::systemd::UnitName;

use super::firewall::{IPTABLES, NFT};
use crate::HostContext;
use crate::shared::bindings::runtime::unstable::kernel::{Exposure, Listener, PublishedPort};

/// Programs that hold the ports of a running container of root.
const FORWARDERS: [&str; 2] = ["docker-proxy", "conmon"];

/// Programs that hold such a port while they start its container.
const ENGINES: [&str; 2] = ["dockerd", "podman"];

/// The container that publishes a port on all addresses.
struct Publisher {
    /// Empty if no engine lists the container.
    name: String,
    inner_port: Option<u16>,
    is_declared: bool,
}

/// By port and protocol. `None` is a program of the node.
type Ports = BTreeMap<(u16, String), Option<Publisher>>;

fn ports_of_sockets() -> Result<Ports, HostCallError> {
    let sockets = sockets::listeners()
        .map_err(|error| HostCallError::Other(format!("cannot list the sockets: {error}")))?;

    let mut ports = Ports::new();
    for socket in sockets.into_iter().filter(|socket| !socket.address.ip().is_loopback()) {
        let key = (socket.address.port(), socket.protocol);
        // An engine does not list a container that still starts, and podman answers only if its socket is on.
        let program = socket.program.as_deref().unwrap_or_default();
        if FORWARDERS.contains(&program) {
            if socket.address.ip().is_unspecified() {
                let unknown =
                    Publisher { name: String::new(), inner_port: None, is_declared: false };
                ports.insert(key, Some(unknown));
            }
        } else if !ENGINES.contains(&program) {
            ports.entry(key).or_insert(None);
        }
    }
    Ok(ports)
}

fn ports(context: &HostContext) -> Result<Ports, HostCallError> {
    let mut ports = ports_of_sockets()?;
    for engine in [Engine::Docker, Engine::Podman] {
        let containers = context.engine_api(engine).running_containers()?;
        for container in items(&containers) {
            let name = text(&container["Names"][0]).trim_start_matches('/');
            for published in items(&container["Ports"]) {
                let number = |field: &str| u16::try_from(published[field].as_u64()?).ok();
                let Some(port) = number("PublicPort") else { continue };

                let key = (port, text(&published["Type"]).to_owned());
                match text(&published["IP"]) {
                    "" | "0.0.0.0" | "::" => {
                        let publisher = Publisher {
                            name: name.to_owned(),
                            inner_port: number("PrivatePort"),
                            is_declared: container["Labels"][LABEL].is_string(),
                        };
                        ports.insert(key, Some(publisher));
                    }
                    address if address.starts_with("127.") || address == "::1" => {}
                    // No firewall closes it, and its owner has chosen who reaches it.
                    _ if matches!(ports.get(&key), Some(None)) => drop(ports.remove(&key)),
                    _ => {}
                }
            }
        }
    }
    Ok(ports)
}

pub(super) fn list(context: &HostContext) -> Result<Vec<Listener>, HostCallError> {
    let listener = |((port, protocol), publisher): (_, Option<Publisher>)| Listener {
        port,
        protocol,
        is_declared: publisher.as_ref().is_some_and(|publisher| publisher.is_declared),
        container: publisher.map(|publisher| publisher.name),
    };
    Ok(ports(context)?.into_iter().map(listener).collect())
}

/// The first answer of this run. A container asks before it opens a port, so no two resources warn of the same port.
#[derive(Default)]
struct FirstExposure(Mutex<Option<Exposure>>);

pub(super) fn exposure(context: &HostContext) -> Result<Exposure, HostCallError> {
    let first = &context.node().state(FirstExposure::default).0;
    let mut first = first.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(exposure) = &*first {
        return Ok(exposure.clone());
    }

    let published = ports(context)?.into_iter().filter_map(|((outer, protocol), publisher)| {
        let Publisher { name, inner_port, .. } = publisher?;
        Some(PublishedPort { container: name, outer, inner: inner_port, protocol })
    });
    let exposure = Exposure { is_filtered: is_filtered(context), ports: published.collect() };
    Ok(first.insert(exposure).clone())
}

/// Returns true if a firewall closes ports, or if the rules cannot be read.
fn is_filtered(context: &HostContext) -> bool {
    let closes_ports = |listed: Result<String, HostCallError>| match listed {
        Ok(rules) => drops_incoming(&rules),
        Err(error) => !matches!(error, HostCallError::Unsupported(_)),
    };
    // firewalld needs neither of the two programs.
    let has_firewalld = || {
        let unit = UnitName::parse("firewalld.service").ok();
        unit.and_then(|unit| context.node().systemd().unit(&unit, context.deadline()).ok())
            .is_some_and(|unit| unit.active_state == "active")
    };

    let [(_, iptables), _] = IPTABLES;
    closes_ports(context.list_rules(NFT, &["--stateless", "--terse", "list", "ruleset"]))
        || closes_ports(context.list_rules(iptables, &["--wait", "-S", "INPUT"]))
        || has_firewalld()
}

/// Returns true if the rules, as `nft` or `iptables` lists them, refuse each incoming packet that no rule accepts.
fn drops_incoming(rules: &str) -> bool {
    let mut is_input_chain = false;
    rules.lines().map(str::trim).any(|line| {
        is_input_chain = line.contains("hook input") || (is_input_chain && line != "}");
        let verdict = line.trim_start_matches("counter ");
        let ends_chain =
            line.contains("policy drop") || verdict == "drop" || verdict.starts_with("reject");

        (is_input_chain && ends_chain)
            || ["-P INPUT DROP", "-A INPUT -j DROP", "-A INPUT -j REJECT"]
                .iter()
                .any(|start| line.starts_with(start))
    })
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_final_verdict_for_input_is_a_firewall() {
        for (rules, expected) in [
            ("chain a {\n type filter hook input priority 0; policy drop;\n}", true),
            ("chain a {\n type filter hook input priority 0;\n reject with icmpx\n}", true),
            ("chain a {\n type filter hook input priority 0;\n}\nchain b {\n drop\n}", false),
            ("chain a {\n type filter hook forward priority 0; policy drop;\n}", false),
            ("-P INPUT DROP", true),
            ("-P INPUT ACCEPT\n-A INPUT -j REJECT --reject-with icmp-host-prohibited", true),
            ("-P INPUT ACCEPT\n-A INPUT -s 10.0.0.9/32 -j DROP", false),
        ] {
            assert_eq!(super::drops_incoming(rules), expected, "{rules}");
        }
    }
}
