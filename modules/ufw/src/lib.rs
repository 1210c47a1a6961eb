//! Resource type `ufw`: the rules and policies of the firewall ufw.

mod rule;

use runtime_sdk::simple::*;

const fn tool(line: &'static [&'static str]) -> Tool {
    Tool::new(line).environment(&["PATH=/usr/sbin:/usr/bin:/sbin:/bin"]).unconfined().only_runs()
}

const UFW: Tool = tool(&["/usr/sbin/ufw", "**"]);
const ENABLE_UNIT: Tool = tool(&["/bin/systemctl", "enable", "ufw.service"]);
const UNIT_LINK: Tool =
    Tool::new(&["/usr/bin/find", "/etc/systemd/system", "-name", "ufw.service"]);

/// After `iptables -F`, ufw hooks its chains in again only if the first is missing.
const DELETE_UNUSED_CHAINS: Tool = tool(&[
    "/bin/sh",
    "-c",
    "iptables -X ufw-before-logging-input; ip6tables -X ufw6-before-logging-input; true",
]);

/// The whole firewall ufw: its policies and all its rules.
#[derive(Resource, Clone)]
#[resource(name = "ufw")]
struct Firewall {
    /// A node has one such firewall, so the name is always `ufw`.
    #[attribute(identity, default = "ufw")]
    name: String,
    /// Rules for incoming connections, in order: `allow 22/tcp`, `limit 80,443/tcp from 10.0.0.0/8 on eth0`
    /// or `deny from 192.0.2.1`. All other rules are deleted.
    rules: Vec<String>,
    /// Policy for incoming connections that no rule matches: `allow`, `deny` or `reject`.
    #[attribute(default = "deny")]
    incoming: String,
    /// Policy for outgoing connections.
    #[attribute(default = "allow")]
    outgoing: String,
    /// Policy for connections through the node.
    #[attribute(default = "deny")]
    routed: String,
    /// If false, the rules are stored, but not in force.
    #[attribute(default = true)]
    enabled: bool,
}

fn read(path: &str) -> Result<String> {
    read_file(path)?.ok_or_else(|| Error::NotReady(format!("`{path}` does not exist")))
}

/// Returns the value of a variable in a file of ufw, in lower case.
fn setting(path: &str, name: &str) -> Result<String> {
    let text = read(path)?;
    let value = text.lines().rev().find_map(|it| it.trim().strip_prefix(name)?.strip_prefix('='));
    Ok(value.unwrap_or_default().trim_matches(['"', '\'']).to_lowercase())
}

fn policy(chain: &str) -> Result<String> {
    let target = setting("/etc/default/ufw", &format!("DEFAULT_{chain}_POLICY"))?;
    Ok(target.replace("accept", "allow").replace("drop", "deny"))
}

/// Returns what marks the files and chains of each family that is on.
fn families() -> Result<&'static [&'static str]> {
    Ok(if setting("/etc/default/ufw", "IPV6")? == "yes" { &["", "6"] } else { &[""] })
}

fn stored_rules(family: &str) -> Result<Vec<String>> {
    Ok(rule::parse_file(&read(&format!("/etc/ufw/user{family}.rules"))?))
}

/// Returns the ports, addresses and targets of the user's rules, which iptables prints as it got them.
fn essence<'t>(rules: &'t str, family: &str) -> Vec<[Option<&'t str>; 4]> {
    let start = format!("-A ufw{family}-user-input ");
    let value = |line: &'t str, option| line.split(option).nth(1)?.split([' ', '/']).next();
    let lines = rules.lines().filter(|line| line.starts_with(&start));
    lines
        .map(|line| [" --dport ", " --dports ", " -s ", " -j "].map(|it| value(line, it)))
        .collect()
}

/// Returns true if the kernel has the firewall as it is stored, or `None` if it has none of it.
fn is_loaded() -> Result<Option<bool>> {
    let mut is_same = true;
    for family in families()? {
        let loaded = runtime_sdk::unstable::kernel::read_firewall(&format!("ip{family}.filter"))?;
        let (loaded, stored) =
            (loaded.unwrap_or_default(), read(&format!("/etc/ufw/user{family}.rules"))?);
        let has = |line: String| loaded.lines().any(|it| it == line);
        if !has(format!("-A ufw{family}-before-input -j ufw{family}-user-input")) {
            return Ok((!family.is_empty()).then_some(false));
        }
        is_same &= has(format!("-A INPUT -j ufw{family}-before-input"));
        is_same &= essence(&loaded, family) == essence(&stored, family);
        for chain in ["INPUT", "OUTPUT", "FORWARD"] {
            is_same &= has(format!("-P {chain} ACCEPT")) == (policy(chain)? == "allow");
        }
    }
    Ok(Some(is_same))
}

fn is_started_at_boot() -> Result<bool> {
    Ok(!UNIT_LINK.call().query()?.is_empty())
}

fn run(verb: &[&str], rule: &str) -> Result<()> {
    UFW.with([verb, &rule::arguments(rule).unwrap_or_default()].concat()).run()
}

impl Firewall {
    fn wanted(&self, family: &str) -> Vec<String> {
        self.rules.iter().filter(|it| rule::is_for(it, family == "6")).cloned().collect()
    }

    fn has_rules(&self) -> Result<bool> {
        families()?.iter().try_fold(true, |all, family| {
            Ok(all && rule::sorted(stored_rules(family)?) == rule::sorted(self.wanted(family)))
        })
    }

    /// Adds the declared rules, and then deletes the others. Ufw numbers both families together.
    fn replace_rules(&self) -> Result<()> {
        self.rules.iter().try_for_each(|rule| run(&[], rule))?;
        let mut is_other = Vec::new();
        for family in families()? {
            let (stored, wanted) = (stored_rules(family)?, self.wanted(family));
            let advice = format!("has a rule that ufw spells as one of {stored:?}; write it so");
            require(wanted.iter().all(|rule| stored.contains(rule)), "rules", &advice)?;
            is_other.extend(stored.iter().map(|rule| !wanted.contains(rule)));
        }
        let mut numbers = (1..=is_other.len()).rev().filter(|number| is_other[number - 1]);
        numbers.try_for_each(|number| UFW.with(["--force", "delete", &number.to_string()]).run())
    }

    fn policies(&self) -> [(&str, &str, &String); 3] {
        let Self { incoming, outgoing, routed, .. } = self;
        [
            ("incoming", "INPUT", incoming),
            ("outgoing", "OUTPUT", outgoing),
            ("routed", "FORWARD", routed),
        ]
    }
}

impl Simple for Firewall {
    const NEEDS: &[Need] = &[
        UFW.need(),
        ENABLE_UNIT.need(),
        UNIT_LINK.only_queries().need(),
        DELETE_UNUSED_CHAINS.need(),
        Need::read("/etc/ufw/**"),
        Need::read("/etc/default/ufw"),
        Need::IPTABLES,
    ];

    fn check_attributes(&self) -> Result<(), Diagnostic> {
        require(self.name == "ufw", "name", "must be `ufw`")?;
        for (attribute, _, policy) in self.policies() {
            let is_known = ["allow", "deny", "reject"].contains(&policy.as_str());
            require(is_known, attribute, "must be `allow`, `deny` or `reject`")?;
        }
        let form = "must have the form `ACTION [PORTS[/PROTOCOL]] [from ADDRESS] [on INTERFACE]`, with rising port numbers and the shortest address";
        require(self.rules.iter().all(|it| rule::arguments(it).is_some()), "rules", form)
    }

    fn exists(&self) -> Result<bool> {
        let is_installed = read_file("/etc/ufw/ufw.conf")?.is_some();
        Ok(is_installed && setting("/etc/ufw/ufw.conf", "ENABLED")? == "yes")
    }

    fn get(&self) -> Result<Option<Self>> {
        require(is_live(), "enabled", "needs the running kernel, and no other root")?;
        let fits = families()?.len() == 2 || self.wanted("") == self.rules;
        require(fits, "rules", "has one for IPv6, which `/etc/default/ufw` turns off")?;
        let mut rules = self.rules.clone();
        if !self.has_rules()? {
            rules = stored_rules("")?;
            rules.extend(Vec::from_iter(
                stored_rules("6")?.into_iter().filter(|it| !rules.contains(it)),
            ));
            rules.extend((rules == self.rules).then(|| "(IPv4 and IPv6 differ)".to_owned()));
        }
        let enabled = match (self.enabled, self.exists()?, is_loaded()?) {
            (true, is_on, loaded) => is_on && loaded == Some(true) && is_started_at_boot()?,
            (false, is_on, loaded) => is_on || loaded.is_some(),
        };
        let (incoming, outgoing, routed) =
            (policy("INPUT")?, policy("OUTPUT")?, policy("FORWARD")?);
        Ok(Some(Self { rules, incoming, outgoing, routed, enabled, ..self.clone() }))
    }

    /// New rules come first and the policies last, so that nothing is closed which stays open.
    fn set(&self, _found: Option<&Self>) -> Result<()> {
        (!self.enabled).then(|| self.delete()).transpose()?;
        (!self.has_rules()?).then(|| self.replace_rules()).transpose()?;
        // Ufw cannot move a rule. Mostly it is enough to add again those at the top that close.
        let closing = self.rules.iter().take_while(|it| it.starts_with(['d', 'r'])).count();
        let at_top = self.rules[..closing].iter().rev().map(|rule| (&["prepend"][..], rule));
        for (verb, rule) in at_top.chain(self.rules.iter().map(|rule| (&[][..], rule))) {
            (!self.has_rules()?)
                .then(|| run(&["delete"], rule).and_then(|()| run(verb, rule)))
                .transpose()?;
        }
        for (direction, chain, wanted) in self.policies() {
            (policy(chain)? != *wanted)
                .then(|| UFW.with(["default", wanted, direction]).run())
                .transpose()?;
        }
        if self.enabled && !(self.exists()? && is_loaded()? == Some(true)) {
            self.delete().and_then(|()| DELETE_UNUSED_CHAINS.call().run())?;
            UFW.with(["--force", "enable"]).run()?;
        }
        if self.enabled && !is_started_at_boot()? { ENABLE_UNIT.call().run() } else { Ok(()) }
    }

    fn delete(&self) -> Result<()> {
        UFW.with(["disable"]).run()
    }
}
