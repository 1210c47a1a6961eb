//! The `firewall_rule` resources of this run. They come after their `firewall`, which would lock the operator out until then.
//! So a new firewall puts their rules in force by itself, and each resource then stores its own rule.

use std::collections::BTreeSet;

use runtime_sdk::simple::Result;
use runtime_sdk::unstable::kernel;
use runtime_sdk::{Value, json};

use crate::nftables::TABLE;

/// Starts the comment before each line in the file of a rule.
pub const SOURCE_PREFIX: &str = "# from ";

/// A rule, with the values of its attributes.
pub struct DeclaredRule {
    /// `allow`, `deny` or `reject`.
    pub action: String,
    /// A port, or a range such as `80-90`. `None` for all packets.
    pub ports: Option<String>,
    /// `tcp` or `udp`.
    pub protocol: String,
    /// `None` for all interfaces.
    pub interface: Option<String>,
    /// Addresses, networks, or `any`.
    pub sources: BTreeSet<String>,
}

impl DeclaredRule {
    /// Returns the rules that must exist after this run.
    pub fn all() -> Result<Vec<Self>> {
        Ok(kernel::firewall_declarations(TABLE)?
            .iter()
            .filter_map(|desired| Self::parse(desired))
            .collect())
    }

    /// Returns true if the rule names this port.
    pub fn has_port(&self, port: u16, protocol: &str) -> bool {
        let Some(ports) = &self.ports else { return false };
        let (first, last) = ports.split_once('-').unwrap_or((ports, ports));
        self.protocol == protocol
            && first.parse().is_ok_and(|first| port >= first)
            && last.parse().is_ok_and(|last| port <= last)
    }

    /// Returns true if the rule is meant to keep somebody from this port.
    pub fn restricts(&self, port: u16, protocol: &str) -> bool {
        self.has_port(port, protocol)
            && (self.action != "allow" || !self.sources.contains("any") || self.interface.is_some())
    }

    /// Fails if the rule cannot work, because a container publishes its port. The type `container` checks its own declarations.
    pub fn refuse_published_port(&self) -> Result<()> {
        if self.ports.is_none()
            || (self.action == "allow" && self.sources.contains("any") && self.interface.is_none())
        {
            return Ok(());
        }
        for kernel::Listener { port, protocol, container, is_declared } in kernel::listeners(TABLE)?
        {
            if let Some(name) = container
                && !is_declared
                && self.restricts(port, &protocol)
            {
                let owner = match name.as_str() {
                    "" => "a container".to_owned(),
                    name => format!("the container `{name}`"),
                };
                return Err(bypass_error(&format!("the port {port} of {owner}")));
            }
        }
        Ok(())
    }

    fn parse(desired: &str) -> Option<Self> {
        let desired: Value = json::parse(desired).ok()?;
        let text = |value: &Value| value.as_str().map(str::to_owned);
        let rule = Self {
            action: text(&desired["action"])?,
            ports: text(&desired["port"]).or(desired["port"].as_u64().map(|port| port.to_string())),
            protocol: text(&desired["protocol"])?,
            interface: text(&desired["interface"]),
            sources: desired["from"].as_array()?.iter().filter_map(text).collect(),
        };
        // The resource refuses a rule for all packets.
        let has_condition =
            rule.ports.is_some() || rule.interface.is_some() || !rule.sources.contains("any");
        (has_condition && desired["ensure"] == "present").then_some(rule)
    }

    fn name(&self) -> String {
        let ports = self
            .ports
            .as_ref()
            .map_or("all".to_owned(), |ports| format!("{ports}-{}", self.protocol));
        let interface =
            self.interface.as_ref().map(|name| format!("-on-{name}")).unwrap_or_default();
        format!("{}-{ports}{interface}", self.action)
    }

    /// Returns the end of its lines in nftables.
    pub fn comment(&self) -> String {
        format!("comment \"{}\"", self.name())
    }

    /// Returns the name of its file. The files that deny sort before those that allow.
    pub fn file_name(&self) -> String {
        format!("{}-{}.rule", if self.action == "allow" { 2 } else { 1 }, self.name())
    }

    /// Returns the content of that file.
    pub fn text(&self) -> String {
        let verdict = self.action.replace("allow", "accept").replace("deny", "drop");
        let line = |source: &String| {
            let parts = [
                self.interface.as_ref().map(|name| format!("iifname \"{name}\" ")),
                (source != "any").then(|| {
                    format!("{} saddr {source} ", if source.contains(':') { "ip6" } else { "ip" })
                }),
                self.ports.as_ref().map(|ports| format!("{} dport {ports} ", self.protocol)),
            ];
            let matches: String = parts.into_iter().flatten().collect();
            format!("{SOURCE_PREFIX}{source}\n{matches}{verdict} {}\n", self.comment())
        };
        self.sources.iter().map(line).collect()
    }
}

/// Returns the error for a published port that a rule should restrict.
pub fn bypass_error(port: &str) -> runtime_sdk::simple::Error {
    let message = format!(
        "no `firewall_rule` can restrict {port}: a published port bypasses the firewall, and is open to everybody"
    );
    let hint = "publish it on 127.0.0.1 or on a private address, or use `networks = [\"host\"]`, where the rule works";
    runtime_sdk::Diagnostic::new(message).hint(hint).into()
}
