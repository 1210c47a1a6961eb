//! Situations that users of other tools have reported, judged by the programs that read the result.
//!
//! Each file beside this one has the situations of one type. A line `## TITLE` starts a situation. It gets a new project
//! and a new state, but shares its machine with the others, so it uses names of its own.

use super::fixture::{APPLICATION_PACKAGES, ServiceTestMachine};
use super::read_script;

/// Tries all situations of these types, and then reports each one that has failed.
fn try_situations(node: &ServiceTestMachine, types: &[&str]) {
    let functions = ["laws", "situations"]
        .map(|directory| read_script(&format!("{directory}/functions.sh")))
        .concat();

    let mut failures = Vec::new();
    for type_name in types {
        let script = format!("\n{}", read_script(&format!("situations/{type_name}.sh")));
        let mut parts = script.split("\n## ");
        let own_functions = parts.next().unwrap_or_default();
        for (title, body) in parts.filter_map(|part| part.split_once('\n')) {
            let situation = format!("{functions}\n{own_functions}\n{body}");
            let output = node.machine.run(&["sh", "-ec", &situation]);
            if output.code != Some(0) {
                let text = output.to_string();
                let result = text.split_once("` ended with ").map_or(&*text, |(_, rest)| rest);
                failures.push(format!("## {type_name}: {title}\n{result}"));
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

#[test]
fn files_and_accounts() {
    let types = [
        "alternative",
        "archive",
        "cron",
        "file",
        "line",
        "mount",
        "package",
        "permissions",
        "repository",
        "service",
        "sysctl",
        "user",
        "upgrade",
    ];
    try_situations(&ServiceTestMachine::systemd(), &types);
}

#[test]
fn applications() {
    let node = ServiceTestMachine::systemd_with(APPLICATION_PACKAGES);
    try_situations(&node, &["git", "pip", "postgres"]);
}
