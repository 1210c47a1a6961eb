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
            let matches = String::from_iter(parts.into_iter().flatten());
            format!("{SOURCE_PREFIX}{source}\n{matches}{verdict} {}\n", self.comment())
        };
        self.sources.iter().map(line).collect()
    }
}
