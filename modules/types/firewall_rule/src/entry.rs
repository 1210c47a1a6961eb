//! Rules of ufw and firewalld in a common form, and addresses in their one spelling.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use crate::{Action, Rule};

/// Source that stands for all addresses of both families.
pub const ANY: &str = "any";
pub const ANY_V4: &str = "0.0.0.0/0";
pub const ANY_V6: &str = "::/0";

/// Returns the shortest form of an address or a network.
pub fn network(text: &str) -> Option<String> {
    let (address, prefix) =
        text.split_once('/').map_or((text, None), |(address, prefix)| (address, Some(prefix)));
    let address: IpAddr = address.parse().ok()?;
    let width = if address.is_ipv4() { 32 } else { 128 };
    let prefix = prefix
        .map_or(Some(width), |prefix| prefix.parse().ok().filter(|prefix| *prefix <= width))?;
    let address: IpAddr = match address {
        IpAddr::V4(address) => Ipv4Addr::from_bits(
            address.to_bits() & u32::MAX.checked_shl(width - prefix).unwrap_or(0),
        )
        .into(),
        IpAddr::V6(address) => Ipv6Addr::from_bits(
            address.to_bits() & u128::MAX.checked_shl(width - prefix).unwrap_or(0),
        )
        .into(),
    };
    Some(if prefix == width { address.to_string() } else { format!("{address}/{prefix}") })
}

/// Returns sources in their one spelling. Other texts stay as they are.
pub fn normal_sources<'s>(sources: impl Iterator<Item = &'s str>) -> BTreeSet<String> {
    let mut normal: BTreeSet<_> =
        sources.map(|source| network(source).unwrap_or_else(|| source.to_owned())).collect();
    if normal.contains(ANY_V4) && normal.contains(ANY_V6) {
        normal.retain(|source| source != ANY_V4 && source != ANY_V6);
        normal.insert(ANY.to_owned());
    }
    normal
}

/// Returns the first and the last port of `80` or `80-90`.
pub fn range(ports: &str) -> Option<(u16, u16)> {
    let (first, last) = ports.split_once('-').unwrap_or((ports, ports));
    first.parse().ok().zip(last.parse().ok())
}

/// A rule of ufw or firewalld for one source.
#[derive(Debug, Clone, PartialEq)]
pub struct Entry {
    pub action: Action,
    /// Each port or range with its protocol, which may be `any`. Empty for all packets.
    pub ports: Vec<(String, String)>,
    pub interface: Option<String>,
    pub source: String,
    /// True if a `firewall_rule` has made it.
    pub is_marked: bool,
    /// True if it has conditions or effects that no `firewall_rule` can declare. No run deletes it.
    pub is_special: bool,
    /// Arguments that name it for its program.
    pub words: Vec<String>,
}

impl Entry {
    pub fn new(rule: &Rule, source: &str, words: Vec<String>) -> Self {
        let ports: Vec<_> = rule
            .ports()
            .map(|ports| (ports, rule.protocol_name().to_owned()))
            .into_iter()
            .collect();
        Self {
            action: rule.action,
            ports,
            interface: rule.interface.clone(),
            source: source.to_owned(),
            is_marked: true,
            is_special: false,
            words,
        }
    }

    fn has_target_of(&self, other: &Self) -> bool {
        !self.is_special && self.ports == other.ports && self.interface == other.interface
    }

    /// A rule owns all entries that allow its port, so that no earlier source keeps its access. It leaves the bans of
    /// others alone, such as those of fail2ban.
    pub fn belongs_to(&self, rule: &Rule) -> bool {
        let is_own =
            self.action == Action::Allow || self.is_marked || rule.from.contains(&self.source);
        self.action == rule.action
            && self.has_target_of(&Self::new(rule, ANY, Vec::new()))
            && is_own
    }

    pub fn is_opposite_of(&self, other: &Self) -> bool {
        self.action != other.action && self.has_target_of(other) && self.source == other.source
    }

    /// Returns true if it matches all ports of `other`.
    pub fn covers(&self, other: &Self) -> bool {
        let contains = |(ports, protocol): &(String, String),
                        (inner, inner_protocol): &(String, String)| {
            [ANY, inner_protocol].contains(&protocol.as_str())
                && range(ports)
                    .zip(range(inner))
                    .is_some_and(|(outer, inner)| outer.0 <= inner.0 && inner.1 <= outer.1)
        };
        self.ports.is_empty()
            || other.ports.iter().any(|inner| self.ports.iter().any(|outer| contains(outer, inner)))
    }

    /// Returns true if it closes the ports of `other` for everybody.
    pub fn closes(&self, other: &Self) -> bool {
        self.action != Action::Allow
            && !self.is_special
            && [ANY, ANY_V4, ANY_V6].contains(&self.source.as_str())
            && (self.interface.is_none() || self.interface == other.interface)
            && self.covers(other)
    }

    /// Returns true if it opens the port of `rule` to others than `allowed`, and a run leaves it alone. An entry for all
    /// ports of one source or interface is meant as an exception, and so is another `firewall_rule`.
    pub fn widens(&self, rule: &Rule, allowed: &BTreeSet<String>) -> bool {
        let is_for_everybody = self.source == ANY && self.interface.is_none();
        let is_exception = !is_for_everybody && (self.ports.is_empty() || self.is_marked);
        let is_allowed = (allowed.contains(ANY) || allowed.contains(&self.source))
            && (rule.interface.is_none() || rule.interface == self.interface);
        self.action == Action::Allow
            && !(is_exception || is_allowed || self.belongs_to(rule))
            && self.covers(&Self::new(rule, ANY, Vec::new()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sources_have_one_spelling() {
        for (sources, expected) in [
            ("10.1.2.3/8", "10.0.0.0/8"),
            ("192.0.2.1/32 192.0.2.1", "192.0.2.1"),
            ("2001:DB8:0::1/64", "2001:db8::/64"),
            ("0.0.0.0/0 ::/0", "any"),
            ("1.2.3.4/0", "0.0.0.0/0"),
            ("10.0.0.0/33", "10.0.0.0/33"),
        ] {
            assert_eq!(
                normal_sources(sources.split(' ')).into_iter().collect::<Vec<_>>().join(" "),
                expected
            );
        }
    }
}
