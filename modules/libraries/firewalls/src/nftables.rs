//! Tables of nftables, as `nft` lists them.
//!
//! Each `firewall_rule` is a file `*.rule` in [`RULES`]. The chain [`CHAIN`] of the table [`TABLE`] has the rules
//! of all these files.

use std::collections::BTreeMap;

use runtime_sdk::HostError;
use runtime_sdk::simple::*;
use runtime_sdk::unstable::kernel;

use crate::declared::DeclaredRule;

/// The table of the family `inet` that takes rules.
pub const TABLE: &str = "filter";
/// Its chain for them.
pub const CHAIN: &str = "firewall_rules";
/// Directory of rules.
pub const RULES: &str = "/etc/nftables.rules";
/// Directory of tables. Alpine loads all files `*.nft` in it at boot.
pub const DIRECTORY: &str = "/etc/nftables.d";
/// Body of the chain in a file that `nft` loads.
pub const INCLUDE: &str = "include \"/etc/nftables.rules/*.rule\"";

/// Returns the rules of a table, or `None` if the node lacks the table or `nft`.
pub fn read(table: &str) -> Result<Option<String>> {
    match kernel::read_firewall(table) {
        Err(HostError::Unsupported(_)) => Ok(None),
        rules => Ok(rules?),
    }
}

/// Returns true if a table jumps to [`CHAIN`].
pub fn takes_rules(rules: &str) -> bool {
    rules.contains(&format!("jump {CHAIN}"))
}

/// Returns true if a table drops or rejects the incoming packets that no rule accepts.
pub fn drops_incoming(rules: &str) -> bool {
    let ends_all = |line: &str| {
        let verdict = line.trim().trim_start_matches("counter ");
        line.contains("policy drop") || verdict == "drop" || verdict.starts_with("reject")
    };
    rules.split("chain ").any(|chain| chain.contains("hook input") && chain.lines().any(ends_all))
}

/// Returns the content of [`CHAIN`]: all files of rules, in the order in which `nft` includes them. A declared rule that has
/// no file yet is included too, if the table `in_force` has that rule already, or is about to take its first rules.
pub fn chain(in_force: &str) -> Result<String> {
    let early = DeclaredRule::all()?
        .into_iter()
        .filter(|rule| !takes_rules(in_force) || in_force.contains(&rule.comment()));
    let mut files: BTreeMap<_, _> = early.map(|rule| (rule.file_name(), rule.text())).collect();
    for name in list_directory(RULES)?.unwrap_or_default() {
        if name.ends_with(".rule") && !name.starts_with('.') {
            let text = read_file(&format!("{RULES}/{name}"))?.unwrap_or_default();
            files.insert(name, text);
        }
    }
    Ok(files.into_values().collect())
}

/// Splits a listed table into the text before the rules of [`CHAIN`], these rules, and the rest.
pub fn split_at_chain(table: &str) -> Option<(&str, &str, &str)> {
    let header = format!("chain {CHAIN} {{");
    let (before, rest) = table.split_at(table.find(&header)? + header.len());
    let (rules, after) = rest.split_at(rest.find("\n}")?);
    Some((before, rules, after))
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_input_chains_with_a_final_verdict_drop() {
        for (chain, expected) in [
            ("hook input priority 0; policy drop;", true),
            (
                "hook input priority 0; policy accept;\n\tcounter reject with icmpx admin-prohibited",
                true,
            ),
            ("hook input priority 0; policy accept;\n\ttcp dport 25 drop", false),
            ("hook forward priority 0; policy drop;", false),
        ] {
            assert_eq!(
                super::drops_incoming(&format!("chain a {{\n\ttype filter {chain}\n}}\n")),
                expected,
                "{chain}"
            );
        }
    }
}
