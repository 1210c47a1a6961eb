//! The results that a run keeps for the next one change nothing but its duration.

use std::fs;
use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;
use std::process::{Command, Stdio};

use proptest::bool::weighted;
use proptest::collection::vec;
use proptest::prelude::*;
use sha2::{Digest as _, Sha256};
use testkit::{CommandOutput, TestNode};

use crate::cli::node;

const SITE: &str = r#"
variable "greeting" { default = "hello" }
variable "from_file" {}
variable "password" { sensitive = true }

role "motd" { source = "../roles/motd" }

resource "file" "inputs" {
  path = "/srv/inputs"
  content = jsonencode([
    var.greeting, var.from_file, file("text"), templatefile("template", {}), fileexists("optional"),
    try(file("missing"), ""), fileset("listed", "*"), facts.hostname, keys(hosts),
  ])
}

resource "file" "source" {
  path   = "/srv/source"
  source = "source"
}

resource "file" "password" {
  path    = "/srv/password"
  content = var.password
  mode    = "0600"
}

resource "file" "token" {
  path    = "/srv/token"
  content = secret("token")
  mode    = "0600"
}

resource "setting" "password" {
  path   = "/srv/app.ini"
  values = { password = var.password }
}

resource "cron" "job" {
  name     = "job"
  schedule = "@daily"
  command  = "true"
}
"#;

const ROLE: &str = "resource \"file\" \"it\" {\n  path = \"/srv/motd\"\n  content = \"one ${file(\"text\")}\"\n}\n";
const POLICY: &str = "builtins { allow = [\"*\"] }\nsecret \"token\" {\n  owners = [\"site\"]\n  modules = [\"file\"]\n}\n";

const CACHE_FILES: [&str; 2] = ["state/compiled-site", "state/traces-site"];

fn site() -> TestNode {
    let node = node();
    let files = [
        ("site/site.hcl", SITE),
        ("site/variables.hcl", "from_file = \"one\""),
        ("site/text", "one"),
        ("site/template", "one"),
        ("site/listed/one", ""),
        ("site/source", "one"),
        ("roles/motd/main.hcl", ROLE),
        ("roles/motd/text", "one"),
        ("policy.hcl", POLICY),
        ("secrets/token", "token-one"),
        ("root/etc/cron.d/.keep", ""),
        ("root/srv/app.ini", ""),
    ];
    files.iter().for_each(|(path, content)| node.write(path, content));
    for (path, mode) in [("secrets", 0o700), ("secrets/token", 0o600), ("root/srv/app.ini", 0o600)]
    {
        fs::set_permissions(node.path(path), fs::Permissions::from_mode(mode)).unwrap();
    }
    node
}

const OPTIONS: [&str; 4] = [
    "--detailed-exitcode",
    "--var-file=site/variables.hcl",
    "--policy=policy.hcl",
    "--secrets-dir=secrets",
];

fn run(node: &TestNode, command: &str, variables: &[&str]) -> CommandOutput {
    node.run(&[&[command, "site/site.hcl"], &OPTIONS[..], variables].concat())
}

/// Checks that plan and apply see a change, and that nothing is left to do.
#[track_caller]
fn assert_converges(node: &TestNode, variables: &[&str], changed: &str) {
    println!("after a change of {changed}");
    for (command, code) in [("plan", 2), ("apply", 2), ("apply", 0)] {
        let _ = run(node, command, variables).exits_with(code);
    }
}

/// Returns the content of all files with kept results.
fn kept_results(node: &TestNode) -> Vec<u8> {
    CACHE_FILES.map(|name| fs::read(node.path(name)).unwrap()).concat()
}

#[test]
fn every_changed_input_is_found() {
    let (node, variables) = (site(), ["--var=password=hunter2"]);
    assert_converges(&node, &variables, "everything");
    let changes = [
        ("site/site.hcl", &*SITE.replace("hello", "howdy")),
        ("site/variables.hcl", "from_file = \"two\""),
        ("site/text", "two"),
        ("site/template", "two"),
        ("site/optional", ""),
        ("site/missing", "two"),
        ("site/listed/two", ""),
        ("site/source", "two"),
        ("site/hosts.hcl", "host \"two\" {}"),
        ("roles/motd/main.hcl", &*ROLE.replace("one", "two")),
        ("roles/motd/more.hcl", &*ROLE.replace("\"it\"", "\"more\"").replace("motd", "more")),
        ("roles/motd/text", "two"),
        ("root/etc/hostname", "db2\n"),
        ("secrets/token", "token-two"),
        ("root/srv/password", "hunter3"),
        ("root/srv/token", "token-six"),
        ("root/srv/app.ini", "password = hunter3\n"),
        ("root/etc/cron.d/job", ""),
    ];
    for (path, content) in changes {
        node.write(path, content);
        assert_converges(&node, &variables, path);
    }
    assert_converges(&node, &["--var=password=hunter3"], "the password");
    assert_converges(&node, &["--var=password=hunter3", "--var=greeting=hi"], "the greeting");
}

#[test]
fn kept_results_hold_no_secret_and_no_digest_of_one() {
    let (node, variables) = (site(), ["--var=password=hunter2"]);
    // No run writes this file, so it gets no mark.
    node.write("root/srv/password", "hunter2");
    assert_converges(&node, &variables, "everything");
    // The digest of a file is kept once it is two seconds old.
    std::thread::sleep(std::time::Duration::from_millis(2_100));
    let _ = run(&node, "apply", &variables).success();
    let traces = kept_results(&node);
    let contains = |part: &[u8]| traces.windows(part.len()).any(|window| window == part);
    assert!(contains(&Sha256::digest("one")), "the search finds the digest of a plain file");
    for secret in ["hunter2", "token-one", &node.read("root/srv/app.ini")] {
        let digest = Sha256::digest(secret);
        assert!(
            ![secret.as_bytes(), &digest, hex::encode(digest).as_bytes()].into_iter().any(contains),
            "{secret}"
        );
    }
}

#[test]
fn value_that_becomes_sensitive_leaves_kept_results() {
    let site = |is_sensitive: bool| {
        format!(
            "variable \"word\" {{\n  default = \"hunter2\"\n  sensitive = {is_sensitive}\n}}\n\
             resource \"setting\" \"a\" {{\n  path = \"/a.ini\"\n  values = {{ word = var.word }}\n}}\n\
             resource \"file\" \"b\" {{\n  path = \"/b\"\n  content = var.word\n}}\n"
        )
    };
    let node = node();
    node.write("root/a.ini", "");
    fs::set_permissions(node.path("root/a.ini"), fs::Permissions::from_mode(0o600)).unwrap();
    for is_sensitive in [false, true] {
        node.write("site.hcl", site(is_sensitive));
        let _ = node.run(&["apply", "site.hcl"]).success();
        let kept = String::from_utf8_lossy(&kept_results(&node)).into_owned();
        for value in ["hunter2", &hex::encode(Sha256::digest("hunter2"))] {
            assert_eq!(kept.contains(value), !is_sensitive, "{value}");
        }
    }
}

/// Inputs of the property test: each is a file, with the contents that an edit can give it.
const EDITS: [(&str, &[&str]); 13] = [
    (
        "site/a.hcl",
        &[
            r#"resource "file" "a" {
             path    = "/srv/d/a"
             content = var.text
           }"#,
            r#"resource "file" "a" {
             path    = "/srv/d/a"
             content = "${facts.hostname}${file("text")}"
             mode    = "0640"
           }"#,
            r#"resource "file" "a" {
             path    = "/srv/d/a"
             content = query.root.home
           }
           query "root" { account = "root" }"#,
            r#"resource "file" "a" {
             path    = "/srv/d/a"
             content = sensitive(var.text)
           }"#,
            r#"resource "file" "renamed" {
             path    = "/srv/d/a"
             content = var.text
           }"#,
            r#"resource "file" "a" {
             path    = "/srv/d/b"
             content = file("missing")
           }"#,
        ],
    ),
    (
        "site/b.hcl",
        &[
            r#"resource "file" "b" {
             path   = "/srv/d/b"
             source = "text"
           }"#,
            r#"resource "file" "b" {
             path   = "/srv/d/b"
             ensure = "absent"
           }"#,
            r#"resource "file" "b" {
             path   = "/srv/${var.text}"
             source = "text"
           }"#,
            "",
        ],
    ),
    (
        "site/d.hcl",
        &[
            r#"resource "file" "d" {
             path   = "/srv/d"
             ensure = "directory"
           }"#,
            r#"resource "file" "e" {
             path   = "/srv/d"
             ensure = "directory"
             mode   = "0750"
           }"#,
        ],
    ),
    (
        "site/lines.hcl",
        &[
            r#"resource "line" "l" {
             for_each = ["x", var.text]
             path     = "/srv/lines"
             line     = each.key
           }"#,
            r#"resource "line" "l" {
             for_each = ["x", "y"]
             path     = "/srv/lines"
             line     = each.key
           }"#,
        ],
    ),
    (
        "site/site.hcl",
        &[
            "manifest { name = \"site\" }\nvariable \"text\" {}",
            "manifest {\n name = \"site\"\n removed = \"delete\"\n}\nvariable \"text\" {}",
        ],
    ),
    ("site/text", &["one", "two"]),
    ("variables.hcl", &["text = \"one\"", "text = \"two\"", "text = \"y\""]),
    (
        "policy.hcl",
        &[
            "builtins { allow = [\"*\"] }",
            "builtins { allow = [\"file\", \"line\", \"query\"] }\nchecks { full = true }",
            "builtins { allow = [\"*\"] }\ndeny { files = [\"/srv/d/b\"] }",
        ],
    ),
    ("root/etc/hostname", &["one\n", "two\n"]),
    ("root/srv/lines", &["", "x\n", "y\nx\n"]),
    ("root/srv/d/a", &["one", "two", DELETED]),
    ("root/srv/d/b", &["one", "two", DELETED]),
    ("root/srv/one", &["one", DELETED]),
];

const DELETED: &str = "(deleted)";

fn edit(node: &TestNode, (file, content): (usize, usize)) {
    let (name, contents) = EDITS[file];
    match contents[content % contents.len()] {
        DELETED => drop(fs::remove_file(node.path(name))),
        text => node.write(name, format!("{text}\n")),
    }
}

/// Returns all that a person sees of a run, and the files that it leaves.
fn observe(node: &TestNode, command: &str, as_bundle: bool) -> String {
    let (variables, options) =
        ("--var-file=variables.hcl", ["--policy=policy.hcl", "--detailed-exitcode"]);
    let output = if as_bundle {
        let _ = node.run(&["compile", "site", variables, "-o", "site.tar"]);
        node.run(&[&[command, "site.tar"], &options[..]].concat())
    } else {
        node.run(&[&[command, "site", variables], &options[..]].concat())
    };
    let list = "find . -printf '%p %y %m\\n' | sort; grep --recursive '' . | sort";
    let files = Command::new("sh").args(["-c", list]).current_dir(node.path("root/srv")).output();
    format!("{output}\n{}", String::from_utf8_lossy(&files.unwrap().stdout))
}

proptest! {
    #![proptest_config(ProptestConfig { cases: ProptestConfig::default().cases / 64, max_shrink_iters: 20, ..ProptestConfig::default() })]

    #[test]
    fn kept_results_change_neither_report_nor_node(
        steps in vec((vec((0..EDITS.len(), 0..12_usize), 0..3), any::<bool>(), weighted(0.2)), 10),
    ) {
        let (with, without) = (node(), node());
        for node in [&with, &without] {
            (0..EDITS.len() - 3).for_each(|file| edit(node, (file, 0)));
            let _ = observe(node, "apply", false);
        }
        prop_assert!(CACHE_FILES.iter().all(|name| with.path(name).exists()));
        for (edits, is_plan, as_bundle) in steps {
            for node in [&with, &without] {
                edits.iter().for_each(|change| edit(node, *change));
            }
            for command in is_plan.then_some("plan").into_iter().chain(["apply"]) {
                CACHE_FILES.iter().for_each(|name| drop(fs::remove_file(without.path(name))));
                prop_assert_eq!(observe(&with, command, as_bundle), observe(&without, command, as_bundle));
            }
        }
    }
}

#[test]
fn undo_restores_claims_that_the_run_has_not_written() {
    let file = |content| {
        format!("resource \"file\" \"a\" {{\n  path = \"/a\"\n  content = \"{content}\"\n}}\n")
    };
    let node = node();
    let apply = |name: &str, text: &str| {
        node.write(name, text);
        node.run(&["apply", name])
    };
    let _ = apply("site.hcl", &file("one")).success();
    node.write("root/a", "drift");
    let _ = apply("site.hcl", &file("one")).success();
    let _ = apply("site.hcl", "").success();
    let _ = node.run(&["undo"]).success();
    let refused = apply("other.hcl", &file("two")).to_string();
    assert!(refused.contains("already claimed by `file.a` of `site`"), "{refused}");
}

#[test]
fn variables_from_pipe_are_read_once() {
    let node = node();
    node.write("site.hcl", "variable \"text\" {}\nresource \"file\" \"a\" {\n  path = \"/a\"\n  content = var.text\n}\n");
    for text in ["one", "one", "one", "two"] {
        let mut command = node.command(&["apply", "site.hcl", "--var-file=/dev/stdin"]);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::null()).spawn().unwrap();
        writeln!(child.stdin.take().unwrap(), "text = \"{text}\"").unwrap();
        assert!(child.wait().unwrap().success());
        assert_eq!(node.read("root/a"), text);
    }
}

#[test]
fn options_for_undo_are_checked_without_changes() {
    let node = node();
    node.write("site.hcl", "resource \"file\" \"a\" {\n  path = \"/a\"\n}\n");
    node.write("policy.hcl", "builtins { allow = [\"*\"] }\nundo { runs = 0 }\n");
    let apply = ["apply", "site.hcl", "--policy=policy.hcl"];
    for option in ["--undo-on-failure", "--confirm=60s"] {
        let _ = (node.run(&apply).success(), node.run(&apply).success());
        let _ = node.run(&[&apply[..], &[option]].concat()).exits_with(4);
    }
}
