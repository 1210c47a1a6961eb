//! Warns of the ports that containers publish to everybody. No firewall closes such a port.
//!
//! Whichever comes second warns: a new `firewall` of the ports that were open before the run, and a container of those that it opens.

use std::collections::BTreeSet;
use std::net::IpAddr;

use runtime_sdk::simple::Result;
use runtime_sdk::unstable::kernel::{self, Exposure};
use runtime_sdk::{Value, json, log};

use crate::declared::DeclaredRule;
use crate::nftables::{self, TABLE};

/// A port that a container is to publish.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WantedPort {
    /// Name of the container.
    pub container: String,
    /// Empty for all addresses.
    pub address: String,
    /// Port or range on the node. Empty if the engine picks a port.
    pub outer: String,
    /// Port in the container.
    pub inner: String,
    /// Such as `tcp`.
    pub protocol: String,
}

impl WantedPort {
    fn is_for_everybody(&self) -> bool {
        self.address.parse::<IpAddr>().ok().is_none_or(|address| address.is_unspecified())
    }

    fn is_open_already(&self, exposure: &Exposure) -> bool {
        let mut open = exposure.ports.iter().filter(|open| open.protocol == self.protocol);
        match self.outer.parse::<u16>() {
            Ok(outer) => open.any(|open| open.outer == outer),
            Err(_) => open.any(|open| {
                open.container == self.container && open.inner == self.inner.parse().ok()
            }),
        }
    }

    /// Returns `None` if a rule says that everybody may use the port.
    fn warning(&self, rules: &[DeclaredRule]) -> Option<String> {
        let Self { container, outer, inner, protocol, .. } = self;
        let is_intended = outer.parse().is_ok_and(|port| {
            rules
                .iter()
                .any(|rule| rule.has_port(port, protocol) && !rule.restricts(port, protocol))
        });
        if is_intended {
            return None;
        }

        let subject = match container.as_str() {
            "" => "a container".to_owned(),
            name => format!("the container `{name}`"),
        };
        let (port, way_out) = match outer.as_str() {
            "" => ("a random port".to_owned(), ""),
            outer => (
                format!("{outer}/{protocol}"),
                ", or declare a `firewall_rule` if the port is meant to be open",
            ),
        };
        let suffix = if protocol == "tcp" { String::new() } else { format!("/{protocol}") };
        Some(format!(
            "{subject} publishes {port} to everybody, past the firewall; write `127.0.0.1:{outer}:{inner}{suffix}`{way_out}"
        ))
    }
}

/// Logs only the first warnings, since a range can have thousands of ports.
fn warn(ports: impl Iterator<Item = WantedPort>) -> Result<()> {
    const MAX_WARNINGS: usize = 10;

    let rules = DeclaredRule::all()?;
    let warnings: BTreeSet<String> = ports.filter_map(|port| port.warning(&rules)).collect();
    warnings.iter().take(MAX_WARNINGS).for_each(|warning| log::warning(warning));
    if warnings.len() > MAX_WARNINGS {
        let rest = warnings.len() - MAX_WARNINGS;
        log::warning(&format!("{rest} more published ports are open to everybody"));
    }
    Ok(())
}

/// Warns of the ports that were open before this run. For a `firewall` that begins to filter.
pub fn warn_of_open_ports(exposure: Exposure) -> Result<()> {
    let ports = exposure.ports.into_iter().map(|open| WantedPort {
        container: open.container,
        address: String::new(),
        outer: open.outer.to_string(),
        inner: open.inner.map_or("PORT".to_owned(), |port| port.to_string()),
        protocol: open.protocol,
    });
    warn(ports)
}

/// Warns of the ports that a change opens past a firewall which is active, or which this run declares.
pub fn warn_of_new_ports(mut ports: Vec<WantedPort>) -> Result<()> {
    ports.retain(WantedPort::is_for_everybody);
    if ports.is_empty() {
        return Ok(());
    }

    // Without an answer, the port may well be new and the firewall active.
    let exposure =
        kernel::read_exposure(TABLE).unwrap_or(Exposure { is_filtered: true, ports: Vec::new() });
    let declarations = kernel::firewall_declarations(TABLE)?;
    if !exposure.is_filtered && !declarations.iter().any(|desired| declares_filter(desired)) {
        return Ok(());
    }
    warn(ports.into_iter().filter(|port| !port.is_open_already(&exposure)))
}

/// Returns true for the desired state of a `firewall` that closes ports.
fn declares_filter(desired: &str) -> bool {
    let Ok(desired) = json::parse::<Value>(desired) else { return false };
    let closes_ports = match (desired["incoming"].as_str(), desired["rules"].as_str()) {
        (Some(policy), _) => policy != "allow",
        (None, Some(rules)) => nftables::drops_incoming(rules),
        (None, None) => true,
    };
    desired["provider"].is_string() && desired["ensure"] == "present" && closes_ports
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warning_has_the_form_for_loopback() {
        let rule = |port: &str, source: &str| DeclaredRule {
            action: "allow".into(),
            ports: Some(port.into()),
            protocol: "tcp".into(),
            interface: None,
            sources: [source.into()].into(),
        };
        let rules = [rule("443", "any"), rule("81", "10.0.0.9")];

        for (outer, protocol, expected) in [
            ("8080", "tcp", Some("127.0.0.1:8080:80")),
            ("", "tcp", Some("127.0.0.1::80")),
            ("443", "udp", Some("127.0.0.1:443:80/udp")),
            ("81", "tcp", Some("127.0.0.1:81:80")),
            ("443", "tcp", None),
        ] {
            let port = WantedPort {
                container: "app".into(),
                address: String::new(),
                outer: outer.into(),
                inner: "80".into(),
                protocol: protocol.into(),
            };
            let warning = port.warning(&rules);
            assert_eq!(warning.as_deref().and_then(|text| text.split('`').nth(3)), expected);
        }
    }

    #[test]
    fn only_firewall_that_closes_ports_counts() {
        for (desired, expected) in [
            (r#"{"provider":"ufw","ensure":"present"}"#, true),
            (r#"{"provider":"ufw","ensure":"absent"}"#, false),
            (r#"{"provider":"ufw","ensure":"present","incoming":"allow"}"#, false),
            (r#"{"provider":"nftables","ensure":"present","rules":"chain nat {}"}"#, false),
            (r#"{"action":"allow","ensure":"present"}"#, false),
        ] {
            assert_eq!(declares_filter(desired), expected, "{desired}");
        }
    }
}
