//! Ports, services and rich rules in a zone of firewalld.

use runtime_sdk::log;
use runtime_sdk::simple::*;

use crate::entry::{ANY, ANY_V4, ANY_V6, Entry, network};
use crate::{Action, Rule, Store};

pub const FIREWALL_CMD: Tool =
    Tool::new(&["/usr/bin/firewall-cmd", "**"]).connect("/run/dbus/system_bus_socket").unconfined();

/// Priority of our rules that deny. It puts them before all that allow, and marks them.
const PRIORITY: &str = "-100";

/// Zones into which an engine for containers puts its own networks. podman uses `trusted`, but not permanently.
const CONTAINER_ZONES: [&str; 3] = ["docker", "libvirt", "trusted"];

/// A zone in the running or in the permanent configuration.
pub struct Zone {
    name: String,
    is_permanent: bool,
    interface: Option<String>,
    entries: Vec<Entry>,
}

/// Returns the names of the zones in the output of `--list-all-zones`, each with its lines.
fn zones(listed: &str) -> impl Iterator<Item = (&str, &str)> {
    listed.split("\n\n").filter_map(|zone| Some((zone.split_whitespace().next()?, zone)))
}

fn field<'z>(zone: &'z str, name: &str) -> Vec<&'z str> {
    let values = zone.lines().find_map(|line| line.trim().strip_prefix(name)?.strip_prefix(':'));
    values.unwrap_or_default().split_whitespace().collect()
}

fn service_ports(name: &str) -> Result<Vec<(String, String)>> {
    let own = read_file(&format!("/etc/firewalld/services/{name}.xml"))?;
    let text =
        own.or(read_file(&format!("/usr/lib/firewalld/services/{name}.xml"))?).unwrap_or_default();
    let value = |tag: &str, key: &str| {
        Some(
            tag.split('>')
                .next()?
                .split_once(&format!("{key}=\""))?
                .1
                .split('"')
                .next()?
                .to_owned(),
        )
    };
    Ok(text
        .split("<port ")
        .skip(1)
        .filter_map(|tag| value(tag, "port").zip(value(tag, "protocol")))
        .collect())
}

/// Parses a rich rule. Returns `None` for other lines, and for rules that are not about ports.
fn parse_rich_rule(text: &str, interface: Option<String>) -> Option<Entry> {
    let words: Vec<_> = text.strip_prefix("rule ")?.split(' ').collect();
    let action = [Action::Allow, Action::Deny, Action::Reject]
        .into_iter()
        .find(|action| words.contains(&action.verdict()))?;
    let mut entry = Entry {
        action,
        ports: Vec::new(),
        interface,
        source: ANY.to_owned(),
        is_marked: false,
        is_special: false,
        words: vec![format!("rich-rule={text}")],
    };
    for (before, word) in [""].iter().chain(&words).zip(&words) {
        match word.split_once('=').map(|(key, value)| (key, value.trim_matches('"'))) {
            Some(("priority", priority)) => entry.is_marked = priority == PRIORITY,
            Some(("family", family)) => {
                entry.source = if family == "ipv4" { ANY_V4 } else { ANY_V6 }.to_owned()
            }
            Some(("address", address)) if *before == "source" => entry.source = network(address)?,
            Some(("port", ports)) if *before == "port" => {
                entry.ports.push((ports.to_owned(), String::new()))
            }
            Some(("protocol", protocol)) => entry.ports.last_mut()?.1 = protocol.to_owned(),
            Some(("name", service)) if *before == "service" => {
                entry.ports = service_ports(service).ok()?;
                entry.is_special = true;
            }
            None if ["source", "port", action.verdict()].contains(word) => {}
            _ => entry.is_special = true,
        }
    }
    (!entry.is_special || !entry.ports.is_empty()).then_some(entry)
}

impl Zone {
    /// Returns the permanent and the running form of the zone for `rule`.
    pub fn read(rule: &Rule) -> Result<[Self; 2]> {
        let running = FIREWALL_CMD.with(["--list-all-zones"]).query()?;
        let permanent = FIREWALL_CMD.with(["--permanent", "--list-all-zones"]).query()?;
        let name = Self::name_for(rule, &running, &permanent)?;
        let read = |listed: &str, is_permanent| {
            let zone = zones(listed).find(|(other, _)| *other == name).unwrap_or_default().1;
            let open = |ports, word| Entry {
                action: Action::Allow,
                ports,
                interface: rule.interface.clone(),
                source: ANY.to_owned(),
                is_marked: false,
                is_special: false,
                words: vec![word],
            };
            let mut entries: Vec<_> = zone
                .lines()
                .filter_map(|line| parse_rich_rule(line.trim(), rule.interface.clone()))
                .collect();
            for (ports, protocol) in
                field(zone, "ports").into_iter().filter_map(|port| port.split_once('/'))
            {
                entries.push(open(
                    vec![(ports.to_owned(), protocol.to_owned())],
                    format!("port={ports}/{protocol}"),
                ));
            }
            for service in field(zone, "services") {
                entries.extend(
                    Some(service_ports(service)?)
                        .filter(|ports| !ports.is_empty())
                        .map(|ports| open(ports, format!("service={service}"))),
                );
            }
            Ok::<_, Error>(Self {
                name: name.clone(),
                is_permanent,
                interface: rule.interface.clone(),
                entries,
            })
        };
        Ok([read(&permanent, true)?, read(&running, false)?])
    }

    fn name_for(rule: &Rule, running: &str, permanent: &str) -> Result<String> {
        let default = firewalls::default_zone()?;
        let Some(interface) = &rule.interface else {
            for (name, zone) in zones(running)
                .filter(|(name, _)| !CONTAINER_ZONES.contains(name))
                .chain(zones(permanent).filter(|(name, _)| *name == "trusted"))
                .filter(|(name, _)| *name != default)
            {
                if let [first, ..] =
                    [field(zone, "interfaces"), field(zone, "sources")].concat()[..]
                {
                    log::warning(&format!(
                        "the rule is in the default zone `{default}`, so it does not apply to `{first}` in the zone `{name}`"
                    ));
                }
            }
            return Ok(default);
        };
        let own = zones(running)
            .find(|(name, zone)| *name != default && field(zone, "interfaces") == [interface]);
        let missing = || {
            Diagnostic::at("interface", format!("firewalld has rules for zones, and `{interface}` has no zone of its own"))
                .hint(format!("run `firewall-cmd --permanent --zone=internal --change-interface={interface}` and `firewall-cmd --reload`, or use `from`"))
        };
        Ok(own.ok_or_else(missing)?.0.to_owned())
    }
}

impl Store for Zone {
    fn entries(&self) -> &[Entry] {
        &self.entries
    }

    fn entry(&self, rule: &Rule, source: &str) -> Entry {
        let ports = rule.ports();
        let protocol = rule.protocol_name();
        // firewalld does not list a port that lies in one of its ranges.
        let target = Entry::new(rule, source, Vec::new());
        let is_in_range = self
            .entries
            .iter()
            .any(|entry| entry.words[0].starts_with("port=") && entry.covers(&target));
        if let (Some(ports), ANY, Action::Allow, false) = (&ports, source, rule.action, is_in_range)
        {
            return Entry::new(rule, source, vec![format!("port={ports}/{protocol}")]);
        }
        let family = if source.contains(':') { "ipv6" } else { "ipv4" };
        // Only a rule with a priority may match all packets.
        let priority = match rule.action {
            Action::Allow => (source == ANY).then_some("100"),
            _ => Some(PRIORITY),
        };
        let parts = [
            priority.map(|priority| format!("priority=\"{priority}\"")),
            (source != ANY).then(|| format!("family=\"{family}\" source address=\"{source}\"")),
            ports.map(|ports| format!("port port=\"{ports}\" protocol=\"{protocol}\"")),
        ];
        let text = format!(
            "rich-rule=rule {} {}",
            parts.into_iter().flatten().collect::<Vec<_>>().join(" "),
            rule.action.verdict()
        );
        Entry { interface: self.interface.clone(), ..Entry::new(rule, source, vec![text]) }
    }

    fn call(&self, entry: &Entry, adds: bool) -> Result<Call> {
        let change = format!("--{}-{}", if adds { "add" } else { "remove" }, entry.words[0]);
        Ok(FIREWALL_CMD.with(
            self.is_permanent
                .then(|| "--permanent".to_owned())
                .into_iter()
                .chain([format!("--zone={}", self.name), change]),
        ))
    }
}
