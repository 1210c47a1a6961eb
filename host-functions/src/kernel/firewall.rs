//! Tables of the firewall, read and replaced with the system's `nft`.

use host_base::error::HostCallError;
use host_drivers::packages::tools::{ToolInvocation, ToolMode, ToolOutput, Tools as _};

use crate::packages::host::tools;
use crate::shared::context::HostContext;
use crate::shared::node::Node;

/// Maximum size of the rules, in bytes.
const MAX_RULES_BYTES: usize = 100 << 10;

/// Maximum length of a table's name, in bytes.
const MAX_TABLE_NAME_BYTES: usize = 100;

/// Loads a script in a network of its own, and lists the table. `$1` is its name.
const DRY_RUN_SCRIPT: &str =
    "printf %s \"$2\" | nft --file - && nft --stateless list table inet \"$1\"";

const SHELL: &[&str] = &["/bin/sh"];
const UNSHARE: &[&str] = &["/usr/bin/unshare"];
/// Names of the filter tables of iptables, with the paths of their program.
pub(super) const IPTABLES: [(&str, &[&str]); 2] = [
    ("ip.filter", &["/usr/sbin/iptables", "/sbin/iptables"]),
    ("ip6.filter", &["/usr/sbin/ip6tables", "/sbin/ip6tables"]),
];

/// Name that stands for all tables of nftables.
pub(super) const ALL_TABLES: &str = "all.tables";

pub(super) const NFT: &[&str] = &["/usr/sbin/nft", "/sbin/nft"];

/// Name of a table in the family `inet`: letters, digits, `_` and `-`, starting with a letter.
pub(super) fn check_name(name: &str) -> Result<(), HostCallError> {
    let is_known = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-');
    if name.len() <= MAX_TABLE_NAME_BYTES
        && name.starts_with(|first: char| first.is_ascii_alphabetic())
        && name.chars().all(is_known)
    {
        return Ok(());
    }
    Err(HostCallError::invalid(
        "the name of a firewall table needs letters, digits, `_` or `-`, starting with a letter",
    ))
}

/// Checks that the rules cannot reach beyond the braces of their table.
pub(super) fn check_rules(rules: &str) -> Result<(), HostCallError> {
    if rules.len() > MAX_RULES_BYTES {
        return Err(HostCallError::TooLarge(format!(
            "the rules exceed the limit of {MAX_RULES_BYTES} bytes"
        )));
    }
    let mut depth = 0_i32;
    let mut plain = String::new();
    let mut is_quoted = false;
    let mut is_comment = false;
    for c in rules.chars() {
        match c {
            '\n' => is_comment = false,
            _ if is_comment => continue,
            '"' => is_quoted = !is_quoted,
            _ if is_quoted => continue,
            '#' => is_comment = true,
            '{' => depth += 1,
            '}' => depth -= 1,
            _ => {}
        }
        if depth < 0 {
            return Err(HostCallError::invalid("the rules have a `}` without its `{`"));
        }
        plain.push(c);
    }
    if depth != 0 || is_quoted {
        return Err(HostCallError::invalid(
            "the rules have a `{` without its `}`, or an open quotation mark",
        ));
    }
    let is_word = |c: char| c.is_ascii_alphanumeric() || c == '_';
    if plain.split(|c| !is_word(c)).any(|word| word == "include") || rules.contains('\0') {
        return Err(HostCallError::invalid("the rules cannot include other files"));
    }
    Ok(())
}

/// Returns a script that replaces the whole table in one step. Deleting needs an existing table.
fn replace_table_script(name: &str, rules: Option<&str>) -> String {
    let table =
        rules.map(|rules| format!("table inet {name} {{\n{rules}\n}}\n")).unwrap_or_default();
    format!("table inet {name}\ndelete table inet {name}\n{table}")
}

impl HostContext {
    /// Returns the rules of a table, or `None` if it does not exist.
    pub(crate) fn firewall_table(&self, name: &str) -> Result<Option<String>, HostCallError> {
        let invocation = ToolInvocation::new(
            ToolMode::Fetch,
            NFT,
            &["--stateless", "list", "table", "inet", name],
        );
        let finished = self.nft(&invocation)?;
        match finished.code {
            Some(0) => Ok(Some(rules_of(&finished))),
            _ if finished.combined_output().contains("No such file or directory") => Ok(None),
            _ => Err(finished.failure("nft")),
        }
    }

    pub(super) fn list_rules(
        &self,
        program: &'static [&'static str],
        arguments: &[&str],
    ) -> Result<String, HostCallError> {
        let finished = self.nft(&ToolInvocation::new(ToolMode::Fetch, program, arguments))?;
        finished.require_success(program[0])?;
        Ok(finished.text().into_owned())
    }

    /// Returns the rules as the kernel lists them. Tries them in a network of its own. The caller
    /// has checked them.
    pub(super) fn dry_run_firewall_table(
        &self,
        name: &str,
        rules: &str,
    ) -> Result<String, HostCallError> {
        let script = replace_table_script(name, Some(rules));
        let invocation = ToolInvocation::new(
            ToolMode::Fetch,
            UNSHARE,
            &["--net", "--", SHELL[0], "-c", DRY_RUN_SCRIPT, "sh", name, &script],
        );
        let finished = self.nft(&invocation)?;
        match finished.code {
            Some(0) => Ok(rules_of(&finished)),
            Some(127) => Err(HostCallError::Unsupported("`nft` is not installed".to_owned())),
            // The output quotes only the rules themselves.
            _ => Err(HostCallError::invalid(host_access::text::with_output(
                "nft rejects the rules",
                &finished.stderr,
            ))),
        }
    }

    /// Replaces the table, or removes it.
    pub(crate) fn replace_firewall_table(
        &self,
        name: &str,
        rules: Option<&str>,
    ) -> Result<(), HostCallError> {
        rules.map_or(Ok(()), check_rules)?;
        let finished = self.nft(&ToolInvocation::new(
            ToolMode::Fetch,
            NFT,
            &[&replace_table_script(name, rules)],
        ))?;
        finished.require_success("nft")
    }

    fn nft(&self, invocation: &ToolInvocation) -> Result<ToolOutput, HostCallError> {
        tools(self.node(), self.deadline()).run(invocation)
    }
}

/// Returns what stands between the braces of the listed table, without its indentation.
fn rules_of(finished: &ToolOutput) -> String {
    let text = finished.text();
    let lines: Vec<&str> = text.trim_end().lines().collect();
    let inner = lines.get(1..lines.len().saturating_sub(1)).unwrap_or_default();
    without_live_elements(inner)
        .iter()
        .flat_map(|line| [line.strip_prefix('\t').unwrap_or(line), "\n"])
        .collect()
}

/// Leaves out the elements of sets that packets and other programs fill while the firewall works.
/// `nft` lists the flags of a set before its elements.
fn without_live_elements<'t>(lines: &[&'t str]) -> Vec<&'t str> {
    let mut static_lines = Vec::new();
    let mut is_live = false;
    let mut open = 0_usize;
    for line in lines {
        let text = line.trim();
        is_live = match text {
            "}" => false,
            _ => {
                is_live
                    || text
                        .strip_prefix("flags ")
                        .is_some_and(|flags| flags.contains("dynamic") || flags.contains("timeout"))
            }
        };
        let is_element = open > 0 || (is_live && text.starts_with("elements = {"));
        if is_element {
            open = (open + text.matches('{').count()).saturating_sub(text.matches('}').count());
        } else {
            static_lines.push(*line);
        }
    }
    static_lines
}

#[derive(Default)]
struct FirewallDeclarations(std::sync::OnceLock<Vec<String>>);

impl Node {
    /// Sets the answer of `kernel.firewall-declarations`. Only the first call has an effect.
    pub fn set_firewall_declarations(&self, desired_states: Vec<String>) {
        let _ = self.state(FirewallDeclarations::default).0.set(desired_states);
    }

    pub(crate) fn firewall_declarations(&self) -> Vec<String> {
        self.state(FirewallDeclarations::default).0.get().cloned().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_stay_in_their_table() {
        for rules in [
            "",
            "chain a {\n  tcp dport { 22, 80 } accept # }\n}",
            "chain a { log prefix \"} include\" }",
        ] {
            assert!(check_rules(rules).is_ok(), "{rules}");
        }
        for rules in [
            "}",
            "} flush ruleset; table inet b {",
            "chain a {",
            "include \"/etc/shadow\"",
            "# \n }",
            "\"",
            "a\0",
        ] {
            assert!(check_rules(rules).is_err(), "{rules:?}");
        }
    }

    #[test]
    fn live_elements_are_left_out() {
        let set = |flags, elements| {
            ["set a {", "\ttype ipv4_addr", flags, elements, "\t\t10.0.0.2 }", "}", "chain b {"]
        };
        let elements = "\telements = { 10.0.0.1 timeout 1h expires 9m,";
        let line_count = |flags| without_live_elements(&set(flags, elements)).len();
        assert_eq!(
            (
                line_count("\tflags dynamic,timeout"),
                line_count("\tflags timeout"),
                line_count("\tflags interval")
            ),
            (5, 5, 7)
        );
    }

    #[test]
    fn table_name_is_one_word() {
        assert!(check_name("my_filter-1").is_ok());
        for name in ["", "a b", "-f", "a;b", "1a", "a{", &"a".repeat(101)] {
            assert!(check_name(name).is_err(), "{name:?}");
        }
    }
}
