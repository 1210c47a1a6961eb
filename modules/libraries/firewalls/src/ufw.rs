//! The files and the command of ufw.

use runtime_sdk::simple::*;
use runtime_sdk::unstable::kernel;
use runtime_sdk::unstable::tools::{PathUse, declare_path};

const PATH: &[&str] = &["PATH=/usr/sbin:/usr/bin:/sbin:/bin"];

/// Comment of a rule that a new firewall has added before its `firewall_rule`.
pub const EARLY_MARK: &str = "runtime-early";

/// The command.
pub const UFW: Tool =
    Tool::new(&["/usr/sbin/ufw", "**"]).environment(PATH).unconfined().only_runs();

/// After `iptables -F`, ufw hooks its chains in again only if the first is missing.
pub const LOAD: Tool = Tool::new(&[
    "/bin/sh",
    "-c",
    "ufw disable; iptables -X ufw-before-logging-input; ip6tables -X ufw6-before-logging-input; ufw --force enable",
])
.environment(PATH)
.unconfined()
.only_runs();

/// Returns the value of a variable in a file of ufw, in lower case. It is empty if ufw is not installed.
fn setting(path: &str, name: &str) -> Result<String> {
    let text = read_file(path)?.unwrap_or_default();
    let value =
        text.lines().rev().find_map(|line| line.trim().strip_prefix(name)?.strip_prefix('='));
    Ok(value.unwrap_or_default().trim_matches(['"', '\'']).to_lowercase())
}

/// Tells the host which files ufw obeys, as root.
///
/// They get no copies: an undo adds or deletes single rules, so that it keeps those of others, such as the bans of fail2ban.
pub fn declare_files() -> Result<()> {
    let names = ["ufw.conf", "user.rules", "user6.rules", "before.init", "after.init"]
        .map(|name| format!("/etc/ufw/{name}"));
    names.iter().map(String::as_str).chain(["/etc/default/ufw"]).try_for_each(|path| {
        declare_path(path, &PathUse::Configuration(None))
            .map_err(|error| Error::of_host("run ufw", &error))
    })
}

/// Returns true if ufw is installed.
pub fn is_installed() -> Result<bool> {
    Ok(read_file("/etc/ufw/before.rules")?.is_some())
}

/// Returns true after `ufw enable`.
pub fn is_enabled() -> Result<bool> {
    Ok(setting("/etc/ufw/ufw.conf", "ENABLED")? == "yes")
}

/// Returns the policy for incoming connections: `allow`, `deny` or `reject`.
pub fn incoming_policy() -> Result<String> {
    Ok(setting("/etc/default/ufw", "DEFAULT_INPUT_POLICY")?
        .replace("accept", "allow")
        .replace("drop", "deny"))
}

/// Returns what marks the files and chains of each family that is on.
pub fn families() -> Result<&'static [&'static str]> {
    Ok(if setting("/etc/default/ufw", "IPV6")? == "yes" { &["", "6"] } else { &[""] })
}

/// Returns the file with the user's rules for a family.
pub fn stored_rules(family: &str) -> Result<String> {
    Ok(read_file(&format!("/etc/ufw/user{family}.rules"))?.unwrap_or_default())
}

/// Returns the ports, addresses and targets of the user's rules, which iptables prints as it got them.
fn essence<'t>(rules: &'t str, family: &str) -> Vec<[Option<&'t str>; 4]> {
    let start = format!("-A ufw{family}-user-input ");
    let value = |line: &'t str, option| line.split(option).nth(1)?.split([' ', '/']).next();
    let lines = rules.lines().filter(|line| line.starts_with(&start));
    lines
        .map(|line| [" --dport ", " --dports ", " -s ", " -j "].map(|option| value(line, option)))
        .collect()
}

/// Returns true if the kernel has the firewall as it is stored.
pub fn is_loaded() -> Result<bool> {
    let mut is_same = true;
    for family in families()? {
        let loaded = kernel::read_firewall(&format!("ip{family}.filter"))?.unwrap_or_default();
        let has = |line: &str| loaded.lines().any(|rule| rule == line);
        let earlier = loaded
            .lines()
            .filter(|line| line.starts_with("-A INPUT "))
            .take_while(|line| !line.contains(" -j ufw"));
        for rule in earlier.filter(|line| {
            line.ends_with(" -j ACCEPT") && !line.contains(" -i ") && !line.contains("ESTABLISHED")
        }) {
            runtime_sdk::log::warning(&format!(
                "a rule before ufw lets connections pass; delete it with `ip{family}tables -D{}`",
                &rule[2..]
            ));
        }
        is_same &= has(&format!("-A ufw{family}-before-input -j ufw{family}-user-input"))
            && has(&format!("-A INPUT -j ufw{family}-before-input"))
            && has("-P INPUT ACCEPT") == (incoming_policy()? == "allow")
            && essence(&loaded, family) == essence(&stored_rules(family)?, family);
    }
    Ok(is_same)
}

/// Adds the declared rules that allow something, if ufw has no rules yet. Among other rules, only `firewall_rule` finds the
/// right place.
pub fn add_first_rules() -> Result<()> {
    if stored_rules("")?.contains("### tuple ###") || stored_rules("6")?.contains("### tuple ###") {
        return Ok(());
    }
    for rule in crate::declared::DeclaredRule::all()?.iter().filter(|rule| rule.action == "allow") {
        let ports = rule.ports.as_ref().map(|ports| ports.replace('-', ":"));
        for source in &rule.sources {
            let mut words = vec!["allow", "in"];
            words.extend(rule.interface.iter().flat_map(|name| ["on", name]));
            words.extend(["from", source, "to", "any"]);
            words.extend(ports.iter().flat_map(|ports| ["port", ports, "proto", &rule.protocol]));
            UFW.with([&["delete"], &words[..]].concat()).on_undo()?;
            UFW.with([&words[..], &["comment", EARLY_MARK]].concat()).run()?;
        }
    }
    Ok(())
}
