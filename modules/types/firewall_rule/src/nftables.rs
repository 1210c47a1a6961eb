//! A rule as a file that the table `inet filter` includes.

use std::collections::BTreeSet;

use firewalls::Provider;
use firewalls::declared::{DeclaredRule, SOURCE_PREFIX};
use firewalls::nftables::{self, CHAIN, INCLUDE, RULES, TABLE};
use runtime_sdk::simple::*;
use runtime_sdk::unstable::kernel;
use runtime_sdk::{Progress, log};
use text_files::owned_files;
use text_files::text_file::UNCHANGED;

use crate::entry::{ANY, range};
use crate::{Action, Rule};

pub fn declared(rule: &Rule, sources: &BTreeSet<String>) -> DeclaredRule {
    DeclaredRule {
        action: rule.action.word().to_owned(),
        ports: rule.ports(),
        protocol: rule.protocol_name().to_owned(),
        interface: rule.interface.clone(),
        sources: sources.clone(),
    }
}

pub fn path(rule: &Rule) -> String {
    format!("{RULES}/{}", declared(rule, &rule.from).file_name())
}

pub fn is_stored(rule: &Rule) -> Result<bool> {
    Ok(is_live() && read_file(&path(rule))?.is_some())
}

/// Returns the table in force. Fails for one that somebody has written without a place for rules.
fn table() -> Result<String> {
    let table = nftables::read(TABLE)?.unwrap_or_default();
    if nftables::takes_rules(&table) {
        return Ok(table);
    }
    let hint = format!(
        "declare a `firewall`, which replaces the table. Or add `jump {CHAIN}` to its input chain, add `chain {CHAIN} {{ {INCLUDE}; }}`, and load the table again"
    );
    Err(Error::NotReady(format!(
        "the table `inet {TABLE}` of nftables has no place for rules: {hint}"
    )))
}

/// Returns the stored sources. A second, empty set follows if the file or the kernel has other rules.
pub fn sources(rule: &Rule) -> Result<Vec<BTreeSet<String>>> {
    let table = table()?;
    let stored = read_file(&path(rule))?.unwrap_or_default();
    let sources: BTreeSet<_> = stored
        .lines()
        .filter_map(|line| Some(line.strip_prefix(SOURCE_PREFIX)?.to_owned()))
        .collect();
    warn_of_own_chains(rule, &table);
    // A new firewall has put the rule in force, but the rule exists only with its file.
    if stored.is_empty() && !rule.from.is_empty() {
        return Ok(vec![sources]);
    }
    let comment = declared(rule, &sources).comment();
    let own_lines = |rules: &str| {
        rules.lines().filter(|line| line.ends_with(&comment)).map(str::to_owned).collect::<Vec<_>>()
    };
    let is_in_force = stored == declared(rule, &sources).text()
        && own_lines(&table)
            == own_lines(&kernel::try_firewall(TABLE, &format!("chain {CHAIN} {{\n{stored}}}"))?);
    let other = if is_in_force { sources.clone() } else { BTreeSet::from([String::new()]) };
    Ok(vec![sources, other])
}

pub fn set(rule: &Rule, sources: &BTreeSet<String>) -> Result<()> {
    let table = table()?;
    if sources.is_empty() {
        remove_file(&path(rule))?;
    } else {
        owned_files::make_directory(RULES, UNCHANGED, &mut Progress::new())
            .map_err(|_| Error::new(format!("cannot create `{RULES}`")))?;
        write_file(&path(rule), declared(rule, sources).text())?;
    }
    let (before, _, after) = nftables::split_at_chain(&table)
        .ok_or_else(|| Error::new("the table has lost its chain for rules"))?;
    Ok(kernel::set_firewall(
        TABLE,
        Some(&format!("{before}\n{}{after}", nftables::chain(&table)?)),
    )?)
}

/// Returns true if a table has a rule that names `port`, by itself or in a range.
fn names_port(table: &str, port: u16) -> bool {
    let words = table
        .lines()
        .filter_map(|line| line.split_once("dport "))
        .flat_map(|(_, rest)| rest.split([' ', ',']));
    words.filter_map(range).any(|(first, last)| (first..=last).contains(&port))
}

/// Warns of a hand-written rule in the table that lets in more than `rule` does.
fn warn_of_own_chains(rule: &Rule, table: &str) {
    let Some((before, _, after)) = nftables::split_at_chain(table) else { return };
    let others = format!("{before}{after}");
    let jump = format!("jump {CHAIN}");
    let (relevant, advice) = match rule.action {
        Action::Allow if rule.from.contains(ANY) => return,
        Action::Allow => (others.as_str(), "delete it".to_owned()),
        _ => (others.split(&jump).next().unwrap_or_default(), format!("move `{jump}` above it")),
    };
    let port = rule.ports().and_then(|ports| range(&ports));
    let opens = |line: &&str| match port {
        _ if !line.contains(" accept") => false,
        Some((port, _)) => line.contains(rule.protocol_name()) && names_port(line, port),
        None => rule.action != Action::Allow && line.contains("dport "),
    };
    if let Some(line) = relevant.lines().find(opens) {
        log::warning(&format!(
            "another rule lets in more than this one: `{}`; {advice}",
            line.trim()
        ));
    }
}

/// A packet must pass all tables, so a port that one firewall opens stays closed if another table drops it.
pub fn warn_of_other_tables(rule: &Rule, provider: Provider) -> Result<()> {
    let Some((port, _)) = rule.ports().and_then(|ports| range(&ports)) else {
        return Ok(());
    };
    if rule.action != Action::Allow {
        return Ok(());
    }
    let own: &[&str] = match provider {
        Provider::Nftables => &["inet filter"],
        Provider::Ufw => &["ip filter", "ip6 filter"],
        Provider::Firewalld => &["inet firewalld"],
    };
    let all = format!("\n{}", nftables::read("all.tables")?.unwrap_or_default());
    for (name, table) in all.split("\ntable ").filter_map(|table| table.split_once(" {")) {
        let drops_port = table.lines().any(|line| {
            line.trim().starts_with(rule.protocol_name())
                && names_port(line, port)
                && (line.ends_with("drop") || line.contains("reject"))
                && !line.contains("saddr")
        });
        if !own.contains(&name)
            && table.contains("hook input")
            && (drops_port || (nftables::drops_incoming(table) && !names_port(table, port)))
        {
            log::warning(&format!(
                "the table `{name}` drops port {port} in spite of this rule; open the port there too, or delete that table"
            ));
        }
    }
    Ok(())
}
