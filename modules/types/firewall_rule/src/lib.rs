//! Resource type `firewall_rule`: one rule for incoming connections, in the firewall that is active on the node.

mod entry;
mod firewalld;
mod nftables;
mod ufw;

use std::collections::BTreeSet;

use entry::{ANY, Entry};
use firewalls::declared::DeclaredRule;
use firewalls::{FIREWALLD, Provider};
use runtime_sdk::simple::*;
use runtime_sdk::{Impact, ImpactKind, log};

/// One rule for incoming connections, for ufw, firewalld or nftables.
#[derive(Resource, Clone)]
#[resource(name = "firewall_rule")]
struct Rule {
    /// Port, or a range such as `"8000-8100"`. Without it, the rule is for all ports and protocols.
    #[attribute(identity)]
    port: Option<Port>,
    /// `tcp` or `udp`.
    #[attribute(identity, default = "tcp")]
    protocol: Protocol,
    /// `allow`, `deny` (no answer) or `reject`. Rules that deny or reject come before all rules that allow.
    #[attribute(identity, default = "allow")]
    action: Action,
    /// Network interface on which the connections arrive, such as `wg0`.
    #[attribute(identity)]
    interface: Option<String>,
    /// Addresses and networks from which the connections come. An empty list matches nobody.
    #[attribute(default = vec!["any".to_owned()])]
    from: BTreeSet<String>,
    /// Name of the program that listens on the port. It is an error if two rules claim one port for different programs.
    service: Option<String>,
}

#[derive(AttributeType, Clone, serde::Serialize)]
#[attribute(untagged)]
#[serde(untagged)]
enum Port {
    Number(u16),
    Range(String),
}

#[derive(AttributeType, Clone, Copy)]
enum Protocol {
    Tcp,
    Udp,
}

#[derive(AttributeType, Debug, Clone, Copy, PartialEq, Eq)]
enum Action {
    Allow,
    Deny,
    Reject,
}

impl Action {
    fn word(self) -> &'static str {
        ["allow", "deny", "reject"][self as usize]
    }

    /// Returns its name for firewalld.
    fn verdict(self) -> &'static str {
        ["accept", "drop", "reject"][self as usize]
    }
}

/// The rules of ufw or firewalld in one place, such as the running or the permanent configuration.
trait Store {
    fn entries(&self) -> &[Entry];

    /// Returns the entry that `rule` needs for one source.
    fn entry(&self, rule: &Rule, source: &str) -> Entry;

    /// Returns the call that adds or removes an entry.
    fn call(&self, entry: &Entry, adds: bool) -> Result<Call>;
}

impl Rule {
    fn ports(&self) -> Option<String> {
        self.port.as_ref().map(|port| match port {
            Port::Number(number) => number.to_string(),
            Port::Range(range) => range.clone(),
        })
    }

    fn protocol_name(&self) -> &'static str {
        ["tcp", "udp"][self.protocol as usize]
    }

    fn provider(&self) -> Result<Provider> {
        let active = if is_live() { Provider::active()? } else { Vec::new() };
        match active[..] {
            [] => Err(Error::Skipped(
                "no firewall is active that takes this rule, so the rule neither opens nor closes a port; declare a `firewall`".to_owned(),
            )),
            [provider] => Ok(provider),
            [first, second, ..] => Err(second.conflict(first).into()),
        }
    }

    fn stores(&self, provider: Provider) -> Result<Vec<Box<dyn Store>>> {
        match provider {
            Provider::Ufw => Ok(vec![Box::new(ufw::Rules::read(self)?)]),
            _ => Ok(firewalld::Zone::read(self)?.map(|zone| Box::new(zone) as _).into()),
        }
    }

    /// Returns the sources of the entries that belong to this rule, in each store.
    fn sources(&self, stores: &[Box<dyn Store>]) -> Vec<BTreeSet<String>> {
        let of_store = |entries: &[Entry]| {
            entries
                .iter()
                .filter(|entry| entry.belongs_to(self))
                .map(|entry| entry.source.clone())
                .collect()
        };
        stores.iter().map(|store| of_store(store.entries())).collect()
    }

    /// Returns a warning for each rule of somebody else that contradicts this one, which lets in `allowed`.
    fn warnings(
        &self,
        provider: Provider,
        entries: &[Entry],
        allowed: &BTreeSet<String>,
    ) -> Vec<String> {
        let own = Entry::new(self, ANY, Vec::new());
        let last_own = entries.iter().rposition(|entry| entry.belongs_to(self));
        let warning = |(index, entry): (usize, &Entry)| {
            let is_replaced = allowed
                .iter()
                .any(|source| entry.is_opposite_of(&Entry::new(self, source, Vec::new())));
            // In ufw, the first matching rule decides.
            let comes_first =
                provider != Provider::Ufw || entry.is_marked || Some(index) < last_own;
            let words = entry.words.join(" ");
            let effect = match self.action {
                _ if is_replaced && provider == Provider::Ufw => {
                    return Some(format!("this rule replaces `{words}`"));
                }
                Action::Allow if entry.widens(self, allowed) => "opens this port to others",
                Action::Allow if !allowed.is_empty() && comes_first && entry.closes(&own) => {
                    "closes this port for everybody"
                }
                _ => return None,
            };
            Some(format!("another rule {effect}: `{words}`; delete that rule"))
        };
        entries.iter().enumerate().filter_map(warning).collect()
    }

    /// Warns if another `firewall_rule` closes this port for everybody, since rules that deny come first.
    fn warn_of_declared_denial(&self) -> Result<()> {
        let Some((port, _)) = self.ports().and_then(|ports| entry::range(&ports)) else {
            return Ok(());
        };
        if self.action != Action::Allow || self.from.is_empty() {
            return Ok(());
        }

        let closes = |rule: &DeclaredRule| {
            rule.action != "allow"
                && rule.has_port(port, self.protocol_name())
                && rule.sources.contains(ANY)
                && (rule.interface.is_none() || rule.interface == self.interface)
        };
        if DeclaredRule::all()?.iter().any(closes) {
            log::warning(&format!(
                "another `firewall_rule` closes port {port} for everybody, and comes before this rule; remove that rule, since the firewall closes the port for all others anyway"
            ));
        }
        Ok(())
    }

    /// Returns the sources in each store, and warns of other rules.
    fn read_stores(
        &self,
        provider: Provider,
        allowed: &BTreeSet<String>,
    ) -> Result<Vec<BTreeSet<String>>> {
        let stores = self.stores(provider)?;
        self.warnings(provider, stores[0].entries(), allowed)
            .iter()
            .for_each(|reason| log::warning(reason));
        Ok(self.sources(&stores))
    }

    /// Adds the missing entries before it removes the others, so that no allowed source is locked out in between.
    fn converge(&self, wanted: &BTreeSet<String>) -> Result<()> {
        let provider = self.provider()?;
        if provider == Provider::Nftables {
            return nftables::set(self, wanted);
        }
        for store in self.stores(provider)? {
            let entries = store.entries();
            let is_missing = |source: &&String| {
                !entries.iter().any(|entry| entry.belongs_to(self) && entry.source == **source)
            };
            let missing: Vec<_> =
                wanted.iter().filter(is_missing).map(|source| store.entry(self, source)).collect();
            // ufw keeps only one action for the same packets.
            let opposite =
                entries.iter().filter(|entry| missing.iter().any(|new| entry.is_opposite_of(new)));
            let extra = entries
                .iter()
                .filter(|entry| entry.belongs_to(self) && !wanted.contains(&entry.source));
            for (entry, adds) in opposite
                .map(|entry| (entry, false))
                .chain(missing.iter().map(|entry| (entry, true)))
                .chain(extra.map(|entry| (entry, false)))
            {
                store.call(entry, !adds)?.on_undo()?;
                store.call(entry, adds)?.run()?;
            }
        }
        if provider == Provider::Ufw { ufw::load() } else { Ok(()) }
    }
}

impl Simple for Rule {
    const NEEDS: &[Need] = &[
        firewalls::ufw::UFW.need(),
        firewalls::ufw::LOAD.need(),
        firewalld::FIREWALL_CMD.need(),
        Need::UNDO,
        Need::read("/etc/ufw/**"),
        Need::read("/etc/default/ufw"),
        Need::read("/etc/firewalld/**"),
        Need::read("/usr/lib/firewalld/**"),
        // Each `firewall` named `filter` owns this file. So a plan knows that its change concerns the rules.
        Need::read("/etc/nftables.d/filter.nft"),
        Need::files_in(firewalls::nftables::RULES),
        Need::unit(FIREWALLD),
        Need::firewall(firewalls::nftables::TABLE, &["read", "write"]),
        Need::firewall("all.tables", &["read"]),
        Need::firewall("ip.filter", &["read"]),
        Need::firewall("ip6.filter", &["read"]),
    ];
    const MAY_END_LOGIN: bool = true;

    fn normalize(attribute: &str, value: Value) -> Value {
        match (attribute, value) {
            ("port", Value::String(text)) => {
                text.parse::<u16>().map_or_else(|_| text.replace(':', "-").into(), Value::from)
            }
            ("from", Value::Array(sources)) => {
                Value::from_iter(entry::normal_sources(sources.iter().filter_map(Value::as_str)))
            }
            (_, value) => value,
        }
    }

    fn check_attributes(&self) -> Result<(), Diagnostic> {
        let is_range = |ports: &String| {
            entry::range(ports)
                .is_some_and(|(first, last)| first > 0 && (first < last || !ports.contains('-')))
        };
        require(
            self.ports().iter().all(is_range),
            "port",
            "must be a number from 1 to 65535, or a range such as \"8000-8100\"; for several ports, use `for_each`",
        )?;
        let is_source = |source: &String| source == ANY || entry::network(source).is_some();
        require(
            self.from.iter().all(is_source),
            "from",
            "must have addresses such as `192.0.2.1`, networks such as `10.0.0.0/8`, or `any`",
        )?;
        let is_interface = |name: &String| {
            (1..=15).contains(&name.len())
                && name.starts_with(char::is_alphanumeric)
                && name.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c))
        };
        require(
            self.interface.iter().all(is_interface),
            "interface",
            "must be the name of a network interface",
        )
    }

    fn impacts(&self) -> Vec<Impact> {
        let kind = if self.action == Action::Allow {
            ImpactKind::OpensPort
        } else {
            ImpactKind::ClosesPort
        };
        let mut ports = match self.ports() {
            Some(ports) => format!("{ports}/{}", self.protocol_name()),
            None => "all".to_owned(),
        };
        ports.extend(self.interface.iter().map(|interface| format!(" on {interface}")));

        let subject = |source: &String| {
            if source == ANY { ports.clone() } else { format!("{ports} from {source}") }
        };
        self.from.iter().map(|source| kind.on(subject(source), "from")).collect()
    }

    fn orders(&self) -> Vec<Order> {
        vec![Order::after_all("firewall")]
    }

    fn exists(&self) -> Result<bool> {
        match self.provider() {
            Ok(Provider::Nftables) | Err(Error::Skipped(_)) => nftables::is_stored(self),
            provider => Ok(self
                .read_stores(provider?, &BTreeSet::new())?
                .iter()
                .any(|sources| !sources.is_empty())),
        }
    }

    fn get(&self) -> Result<Option<Self>> {
        require(
            self.port.is_some() || self.interface.is_some() || !self.from.contains(ANY),
            "port",
            "is needed, or `from`, or `interface`",
        )?;
        let provider = self.provider()?;
        nftables::declared(self, &self.from).refuse_published_port()?;
        nftables::warn_of_other_tables(self, provider)?;
        self.warn_of_declared_denial()?;
        let sources = match provider {
            Provider::Nftables => nftables::sources(self)?,
            _ => {
                let mut sources = self.read_stores(provider, &self.from)?;
                if provider == Provider::Ufw && !firewalls::ufw::is_loaded()? {
                    sources.push(BTreeSet::new());
                }
                sources
            }
        };
        // The first set is stored, and the others must agree.
        let mut from = sources[0].clone();
        if sources.iter().any(|other| *other != from) {
            from.insert("(the rules in force and the stored rules differ)".to_owned());
        }
        Ok((!from.is_empty() || self.from.is_empty()).then(|| Self { from, ..self.clone() }))
    }

    fn set(&self, _found: Option<&Self>) -> Result<()> {
        self.converge(&self.from)
    }

    fn delete(&self) -> Result<()> {
        match self.provider() {
            Err(Error::Skipped(_)) => remove_file(&nftables::path(self)),
            _ => self.converge(&BTreeSet::new()),
        }
    }
}
