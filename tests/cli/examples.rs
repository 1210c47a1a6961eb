//! Runs the examples in the help text of each command.
//!
//! They run in a directory with all files that they name, and on a separate node. Commands for a
//! node get its root directory, and absolute paths are moved below the directory. Anything after a
//! `|` is not run.

use std::process::{Command, Output};

use runtime::builtins;
use runtime::cli::args::CommandLine;
use testkit::{TestNode, guests};

use crate::cli::node;

const SITE: &str = r#"
variable "role" {
  type    = string
  default = "web"
}

resource "file" "motd" {
  path    = "/etc/motd"
  content = "${var.role} on ${facts.os.id}\n"
}
"#;

/// Adds root and state directory to commands for a node, unless the command names them.
const WRAPPER: &str = r#"#!/bin/sh
case "$1 $*" in
*--root*) ;;
plan\ *|apply\ *|accept\ *|recover\ *|history\ *|show\ *|why\ *|disown\ *) set -- "$@" --root root --state-dir state ;;
facts\ *) set -- "$@" --root root ;;
esac
exec PROGRAM "$@"
"#;

/// Examples that other tests run: the language server, those that compile a crate (module.rs), the
/// apply of a plan that no other run may follow (saved_plans.rs), those for other machines
/// (tests/services/hosts.rs), and exports (tests/services/export.rs).
const TESTED_ELSEWHERE: [&str; 28] = [
    "runtime run --on web -- uptime",
    "runtime run --on all -- sh -c 'df -h / | tail -n 1'",
    "runtime validate site.hcl --on all --since HEAD",
    "runtime undo --dry-run",
    "runtime undo",
    "runtime undo 3fa9 --packages",
    "runtime undo --on web1 --yes",
    "runtime confirm 3fa9",
    "runtime confirm 3fa9 --on web1",
    "runtime lsp --module nginx_vhost=/srv/modules/nginx_vhost.wasm",
    "runtime export --on web1 --out web1",
    "runtime export --on web1 --out proxy file:/etc/nginx package:nginx",
    "runtime export user:www-data package:nginx",
    "runtime unmanaged --on web1",
    "runtime unmanaged --on all --accept",
    "runtime unmanaged --on all --detailed-exitcode",
    "runtime module update-sdk",
    "runtime module update-sdk crates/nginx-vhost",
    "runtime module build",
    "runtime module build nginx_vhost -o nginx_vhost.wasm",
    "runtime apply site.hcl --plan site.plan",
    "runtime plan site.hcl --on web1 --on admin@web2",
    "runtime apply site.hcl --on web1 --on web2",
    "runtime history --on web1 --on web2",
    "runtime why nginx --on web1",
    "runtime facts --on db1 > db1-facts.json",
    "runtime disown site --on web1",
    "runtime recover --on web1",
];

/// Commands whose examples need a registry, a password or systemd, so only their arguments are checked here.
/// tests/services/publishing.rs, tests/services/rehearsals.rs and tests/fleets run them.
const DEMANDING_COMMANDS: [&str; 7] = [
    "runtime agent ",
    "runtime bundle ",
    "runtime fleet ",
    "runtime key ",
    "runtime module sign ",
    "runtime module try",
    "runtime rehearse ",
];

/// Returns every example with its exit code: the number at the start of its comment, or 0.
fn examples(command: &clap::Command) -> Vec<(String, i32)> {
    let help = command.get_after_long_help().map(ToString::to_string).unwrap_or_default();
    let lines = help
        .lines()
        .filter_map(|line| line.strip_prefix("  "))
        .filter(|line| line.starts_with("runtime "));
    let own = lines.map(|line| {
        let (line, comment) = line.split_once(" # ").unwrap_or((line, ""));
        let code =
            comment.split_whitespace().next().and_then(|word| word.parse().ok()).unwrap_or(0);
        (line.trim().to_owned(), code)
    });
    own.chain(command.get_subcommands().flat_map(examples)).collect()
}

/// Returns a node with everything that the examples name.
fn prepared() -> TestNode {
    let node = node();
    node.write("site.hcl", SITE);
    node.write("hosts.hcl", "host \"web1\" { labels = [\"web\"] }\n");
    node.write("db1-facts.json", node.run(&["facts"]).success().stdout);
    node.write("image/etc/os-release", "ID=image\n");
    node.write("image-policy.hcl", testkit::ALLOW_BUILTINS);
    for directory in ["etc/bash_completion.d", "usr/local/share/man"] {
        std::fs::create_dir_all(node.path(directory)).unwrap();
    }
    // Any module with samples can take the place of the custom module `nginx_vhost`.
    let module = builtins::ALL.iter().find(|builtin| !builtin.samples.is_empty()).unwrap();
    node.write("nginx_vhost.wasm", module.bytes());
    node.write("samples.hcl", module.samples);
    node.write("site.test.hcl", "run \"debian\" {\n  system = \"debian-12\"\n}\n");
    node.write("all_types.wasm", guests::ALL_TYPES);
    let wrapper = WRAPPER.replace("PROGRAM", env!("CARGO_BIN_EXE_runtime"));
    node.write("bin/runtime", wrapper);
    std::fs::set_permissions(
        node.path("bin/runtime"),
        std::os::unix::fs::PermissionsExt::from_mode(0o755),
    )
    .unwrap();
    node
}

fn run(node: &TestNode, line: &str) -> Output {
    let directory = node.path("");
    let line = line
        .split(" | ")
        .next()
        .unwrap_or(line)
        .replace("nginx_vhost=nginx_vhost.wasm", "all_types=all_types.wasm");
    let line =
        line.replace("/mnt/image", "image").replace(" /", &format!(" {}", directory.display()));
    let path = format!("{}:/usr/bin:/bin", node.path("bin").display());
    let mut shell = Command::new("sh");
    shell
        .args(["-c", &line])
        .current_dir(&directory)
        .env_clear()
        .env("PATH", path)
        .env("HOME", node.path("home"));
    shell.env("RUNTIME_CACHE_DIR", testkit::code_cache::directory());
    shell.output().unwrap()
}

/// Returns the ID of the newest run.
fn newest(node: &TestNode) -> String {
    let output = node.command(&["show", "--json"]).output().unwrap();
    let last =
        String::from_utf8(output.stdout).unwrap().lines().last().unwrap_or_default().to_owned();
    let record: serde_json::Value = serde_json::from_str(&last).unwrap();
    record["data"]["run"]["id"].as_str().unwrap().to_owned()
}

#[test]
fn help_examples_exit_as_documented() {
    let node = prepared();
    let examples = examples(&CommandLine::described());
    assert!(examples.len() > 40, "{examples:?}");
    let _ = run(&node, "runtime key new example");
    let key = String::from_utf8(run(&node, "tail -n 1 example.pub").stdout).unwrap();
    for (line, code) in &examples {
        if TESTED_ELSEWHERE.contains(&line.as_str()) {
            continue;
        }
        if line.contains("oci://")
            || DEMANDING_COMMANDS.iter().any(|command| line.starts_with(command))
        {
            let help = run(&node, &format!("{} --help", line.replace("RWQ…", key.trim())));
            assert!(help.status.success(), "`{line}`");
            continue;
        }
        let line = if line.contains(" RUN") {
            line.replace(" RUN", &format!(" {}", newest(&node)))
        } else {
            line.clone()
        };
        let output = run(&node, &line);
        let output_text = String::from_utf8_lossy(&output.stdout).into_owned()
            + &String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(*code), "`{line}`:\n{output_text}");
    }
    for line in TESTED_ELSEWHERE {
        assert!(
            examples.iter().any(|(example, _)| example == line),
            "`{line}` is no longer an example"
        );
    }
}

#[test]
fn every_command_has_an_example() {
    fn without(command: &clap::Command, found: &mut Vec<String>) {
        let has_children = command.get_subcommands().next().is_some();
        // Only a controller starts these.
        if !has_children
            && !["serve", "discover", "keys", "join"].contains(&command.get_name())
            && examples(command).is_empty()
        {
            found.push(command.get_name().to_owned());
        }
        command.get_subcommands().for_each(|child| without(child, found));
    }
    let mut found = Vec::new();
    without(&CommandLine::described(), &mut found);
    assert_eq!(found, Vec::<String>::new());
}
