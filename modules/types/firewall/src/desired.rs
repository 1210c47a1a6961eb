//! Desired state, as stored in the catalog.

use std::time::Duration;

use firewalls::nftables::{self, CHAIN, DIRECTORY, INCLUDE, TABLE};
use firewalls::{FIREWALLD, Provider};
use runtime_sdk::simple::require;
use runtime_sdk::{
    AttributeType, DefinitionResult, Diagnostic, Effect, FileName, Footprint, ImpactKind, Presence,
    Semantics,
};
use serde::{Deserialize, Serialize};
use text_files::OwnedFile;

use crate::frontend;

/// Time limit of a change.
const TIMEOUT: Duration = Duration::from_secs(120);

/// Rules without which a node cannot use its network: answers, neighbour discovery, errors, and DHCPv6.
const BASE_RULES: &str = "  ct state established,related accept
  iifname \"lo\" accept
  meta l4proto ipv6-icmp accept
  ct state invalid drop
  jump firewall_rules
  meta l4proto icmp accept
  ip6 daddr fe80::/64 udp dport 546 accept
";

/// Desired state of a firewall.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, runtime_sdk::Attributes)]
#[serde(deny_unknown_fields)]
pub struct Desired {
    /// `nftables`, `ufw` or `firewalld`. Its package must be installed.
    #[attribute(identity, default = "nftables")]
    pub provider: Provider,
    /// What happens to an incoming connection that no `firewall_rule` allows: `deny`, `reject` or `allow`. Default: `deny`,
    /// unless you set `rules`. firewalld always rejects.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub incoming: Option<Policy>,
    /// Only for nftables: your own chains and sets, in the language of `nft`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rules: Option<String>,
    /// Only for nftables: name of the table in the family `inet`. Only `filter` gets the rules of `firewall_rule`.
    #[attribute(identity, exported, default = "filter")]
    pub name: FileName,
    /// `absent` turns the firewall off.
    #[attribute(ensure, identity, exported)]
    pub ensure: Presence,
}

#[derive(AttributeType, Debug, Clone, Copy, PartialEq, Eq)]
pub enum Policy {
    Deny,
    Reject,
    Allow,
}

impl Policy {
    pub fn word(self) -> &'static str {
        ["deny", "reject", "allow"][self as usize]
    }
}

/// Returns the paths of the table and of its unit.
pub fn paths(FileName(name): &FileName) -> [String; 2] {
    [format!("{DIRECTORY}/{name}.nft"), format!("/etc/systemd/system/firewall-{name}.service")]
}

pub fn unit(FileName(name): &FileName) -> String {
    format!("firewall-{name}.service")
}

pub fn footprint(name: &FileName, provider: Provider) -> Footprint {
    const UNIT_ACTIONS: &[&str] = &["read", "enable", "disable", "start", "stop"];
    let mut footprint = OwnedFile::footprint(&paths(name))
        .effect(Effect::make_directory(DIRECTORY))
        .effect(Effect::firewall(&name.0))
        .effect(Effect::unit(&unit(name), UNIT_ACTIONS));
    if name.0 == TABLE {
        footprint.effects.extend(
            ["/etc/ufw/**", "/etc/default/ufw", "/etc/nftables.rules", "/etc/nftables.rules/**"]
                .map(Effect::read_path),
        );
        footprint.effects.push(Effect::unit(FIREWALLD, &["read"]));
    }
    if provider != Provider::Nftables {
        footprint.effects.push(Effect::unit(frontend::unit(provider), UNIT_ACTIONS));
    }
    if provider == Provider::Firewalld {
        footprint.effects.extend(frontend::FIREWALLD_FILES.map(Effect::read_path));
        footprint.effects.extend(frontend::START_FIREWALLD.effects());
    }
    if provider == Provider::Ufw {
        let read = |table| Effect { actions: vec!["read".to_owned()], ..Effect::firewall(table) };
        footprint.effects.extend(["ip.filter", "ip6.filter"].map(read));
        footprint.effects.extend(frontend::UFW_TOOLS.iter().flat_map(|tool| tool.effects()));
    }
    footprint
}

impl Desired {
    pub fn is_present(&self) -> bool {
        self.ensure == Presence::Present
    }

    /// Returns the content of the table, with `chain` as the rules of its chain for `firewall_rule`. `None` if the table
    /// must not exist.
    pub fn table(&self, chain: &str) -> Option<String> {
        if !self.is_present() || self.provider != Provider::Nftables {
            return None;
        }
        let policy = self.incoming.or(self.rules.is_none().then_some(Policy::Deny));
        let incoming = policy.map(|policy| {
            let default = if policy == Policy::Allow { "accept" } else { "drop" };
            let last = if policy == Policy::Reject { "  reject\n" } else { "" };
            format!("chain incoming {{\n  type filter hook input priority filter; policy {default};\n{BASE_RULES}{last}}}\n")
        });
        let table =
            incoming.unwrap_or_default() + self.rules.as_deref().unwrap_or_default().trim_end();
        let rules =
            nftables::takes_rules(&table).then(|| format!("chain {CHAIN} {{\n{chain}\n}}\n"));
        Some(rules.unwrap_or_default() + table.trim_end())
    }

    pub fn check(&self) -> Result<(), Diagnostic> {
        self.name.check("name")?;
        require(
            self.name.0.starts_with(|first: char| first.is_ascii_alphabetic()),
            "name",
            "must start with a letter",
        )?;
        let is_text =
            self.rules.iter().all(|rules| rules.len() <= 100_000 && !rules.contains('\0'));
        require(is_text, "rules", "exceeds 100,000 bytes, or contains a NUL character")?;
        require(
            self.provider == Provider::Nftables || self.rules.is_none(),
            "rules",
            "is only for nftables; declare each rule as a `firewall_rule`",
        )?;
        let takes_rules = self.provider != Provider::Nftables
            || self.table("").is_some_and(|table| nftables::takes_rules(&table));
        require(
            self.name.0 == TABLE || !takes_rules,
            "name",
            "must be `filter`, except for a further table of nftables that has only its own `rules`",
        )?;
        require(
            self.provider != Provider::Firewalld || self.incoming != Some(Policy::Allow),
            "incoming",
            "cannot be `allow` for firewalld",
        )
    }

    /// Returns a warning for rules that cut the node off from its IPv6 neighbours.
    pub fn warning(&self) -> Option<Diagnostic> {
        let rules = self.rules.as_deref().filter(|rules| nftables::drops_incoming(rules))?;
        let message = "the input chain drops ICMPv6, so IPv6 stops working";
        let has_icmp = ["icmpv6", "ipv6-icmp"].iter().any(|name| rules.contains(name));
        (!has_icmp).then(|| {
            Diagnostic::at("rules", message).hint("add the rule `meta l4proto ipv6-icmp accept`")
        })
    }

    /// Returns a script for `nft` that replaces the whole table in one step. Deleting needs an
    /// existing table.
    fn script(&self) -> Option<String> {
        let name = &self.name.0;
        let table = self.table(&format!("  {INCLUDE}"))?;
        Some(format!(
            "table inet {name}\ndelete table inet {name}\ntable inet {name} {{\n{table}\n}}\n"
        ))
    }

    /// Returns the table and the unit that loads it at boot, and again after `nftables.service` has
    /// flushed all rules.
    pub fn files(&self) -> [OwnedFile; 2] {
        let [table, unit] = paths(&self.name);
        let service = self.script().map(|_| {
            format!(
                "[Unit]\nDescription=Firewall table {}\nDefaultDependencies=no\nWants=network-pre.target\n\
                 After=local-fs.target nftables.service\nPartOf=nftables.service\nReloadPropagatedFrom=nftables.service\n\
                 Before=network-pre.target shutdown.target\nConflicts=shutdown.target\n\n\
                 [Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/usr/sbin/nft --file {table}\nExecReload=/usr/sbin/nft --file {table}\n\n\
                 [Install]\nWantedBy=sysinit.target nftables.service\n",
                self.name.0
            )
        });
        [OwnedFile::text(unit, "ensure", service), OwnedFile::text(table, "rules", self.script())]
    }

    pub fn semantics(&self) -> DefinitionResult<Semantics> {
        self.check()?;
        let switch = if self.is_present() { "systemd.enable" } else { "systemd.disable" };
        let capabilities = [
            "files.read",
            "files.write",
            "kernel.read",
            "kernel.write",
            "systemd.read",
            "processes.undo",
            switch,
        ];
        let semantics = Semantics {
            may_end_login: true,
            ..Semantics::new(footprint(&self.name, self.provider), TIMEOUT)
        };

        let filters = self.incoming.map_or(self.rules.is_none(), |policy| policy != Policy::Allow);
        let closed = filters.then(|| ImpactKind::ClosesPort.on("all without a rule", "incoming"));
        Ok(capabilities.into_iter().fold(semantics, Semantics::capability).impacts(closed))
    }
}
