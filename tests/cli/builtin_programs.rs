//! No built-in type runs a shell or an unconfined program, unless this table lists it with its reason.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::cli::node;

/// Types, what they request, and why.
const EXCEPTIONS: [(&str, &str, &str); 19] = [
    ("exec", "unconfined *", "its job is the command of the manifest"),
    (
        "block exec file line query setting tree",
        "sandboxed *",
        "the guard, query or validator of the manifest",
    ),
    ("acme_certificate", "unconfined certbot", "its plugins edit and reload the web server"),
    ("alternative", "unconfined update-alternatives", "its links can be in any directory"),
    (
        "compose",
        "unconfined docker",
        "only Compose can read a project, and the engine is as good as root",
    ),
    ("firewall firewall_rule", "unconfined ufw", "it loads rules into the kernel"),
    (
        "firewall firewall_rule",
        "unconfined fixed script",
        "ufw must be enabled again, also if the run is killed halfway",
    ),
    ("firewall", "unconfined systemctl", "an undo starts firewalld before it restores rules"),
    ("firewall_rule", "unconfined firewall-cmd", "firewalld asks the system bus who calls it"),
    ("kernel_module", "unconfined modprobe", "it loads code into the kernel"),
    ("mount", "unconfined *mount", "a mount in the sandbox would not reach the node"),
    ("repository", "unconfined apt-get", "it tests a new source with `update`"),
    ("repository", "unconfined pacman-key", "pacman has its keys in a keyring of GnuPG"),
    ("selinux_boolean", "unconfined setsebool", "it loads the policy into the kernel"),
    ("selinux_fcontext selinux_port", "unconfined semanage", "it loads the policy into the kernel"),
    ("selinux_fcontext", "unconfined restorecon", "SELinux seems to be off in the sandbox"),
    ("swap", "unconfined *swap*", "it changes the kernel"),
    ("swap", "unconfined fallocate", "a swap file must have no holes"),
    (
        "debconf kernel_module key_pair",
        "sandboxed fixed script",
        "two programs must share a pipe or a temporary file",
    ),
];

/// Returns `None` for a request that needs no exception.
fn exception(request: &Value) -> Option<String> {
    let program = &request["program"];
    let is_unconfined = match request["action"].as_str()? {
        "query" => false,
        "run" => program.is_null() || program["unconfined"] == true,
        "check" => true,
        _ => return None,
    };
    let words = [&request["scope"]]
        .into_iter()
        .chain(program["arguments"].as_array().into_iter().flatten());
    let line =
        Vec::from_iter(words.filter_map(Value::as_str).skip_while(|word| *word == "/usr/bin/env"));
    let name = match (line.first().map_or("*", |path| path.rsplit('/').next().unwrap()), &line[..])
    {
        ("sh", [_, "-c", script, ..]) if !script.contains('*') && script.len() < 200 => {
            "fixed script"
        }
        ("sh" | "bash" | "dash" | "busybox", _) => "shell",
        (name, _) if is_unconfined || program.is_null() && name == "*" => name,
        _ => return None,
    };
    Some(format!("{} {name}", if is_unconfined { "unconfined" } else { "sandboxed" }))
}

fn exceptions_in(value: &Value) -> Vec<String> {
    match value {
        Value::Object(_) if value["interface"] == "processes" => Vec::from_iter(exception(value)),
        Value::Object(members) => members.values().flat_map(exceptions_in).collect(),
        Value::Array(items) => items.iter().flat_map(exceptions_in).collect(),
        _ => Vec::new(),
    }
}

#[test]
fn table_lists_each_shell_and_unconfined_program() {
    let (node, mut requested) = (node(), BTreeSet::new());
    // `declared` requests what the text of a type names, under the rule for that text.
    for name in include_str!("../../modules/builtin.list")
        .lines()
        .filter(|line| !line.starts_with('#') && !["declared", "small_world"].contains(line))
    {
        let records = node.run(&["module", "inspect", name, "--json"]).success().stdout;
        requested.extend(
            exceptions_in(&serde_json::from_str(records.lines().last().unwrap()).unwrap())
                .iter()
                .map(|request| format!("{name}: {request}")),
        );
    }
    let listed = EXCEPTIONS.iter().flat_map(|(types, request, _)| {
        types.split(' ').map(move |name| format!("{name}: {request}"))
    });
    assert_eq!(&requested ^ &listed.collect(), BTreeSet::new());
}
