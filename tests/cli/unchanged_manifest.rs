//! A run with an unchanged manifest does not compile it. Any changed input ends that.

use std::fs;
use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Stdio;

use sha2::{Digest as _, Sha256};
use testkit::TestNode;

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

/// Returns the exit code, and true if the run has not loaded a catalog.
fn run(node: &TestNode, command: &str, variables: &[&str]) -> (i32, bool) {
    let options = [
        "site/site.hcl",
        "-vv",
        "--detailed-exitcode",
        "--var-file=site/variables.hcl",
        "--policy=policy.hcl",
        "--secrets-dir=secrets",
    ];
    let output = node.command(&[&[command], &options[..], variables].concat()).output().unwrap();
    let (code, stderr) = (output.status.code().unwrap(), String::from_utf8_lossy(&output.stderr));
    assert!([0, 2].contains(&code), "{}{stderr}", String::from_utf8_lossy(&output.stdout));
    (code, stderr.contains("the catalog is not loaded"))
}

/// Checks that plan and apply see a change, and that later runs are short again.
#[track_caller]
fn assert_converges(node: &TestNode, variables: &[&str], changed: &str) {
    assert_eq!(run(node, "plan", variables), (2, false), "{changed}");
    assert_eq!(run(node, "apply", variables), (2, false), "{changed}");
    assert_eq!(run(node, "apply", variables).0, 0, "{changed}");
    assert_eq!(run(node, "apply", variables), (0, true), "{changed}");
}

#[test]
fn every_changed_input_is_found() {
    let (node, variables) = (site(), ["--var=password=hunter2"]);
    assert_converges(&node, &variables, "everything");
    assert_eq!(run(&node, "plan", &variables), (0, true));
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
fn traces_hold_no_secret_and_no_digest_of_one() {
    let (node, variables) = (site(), ["--var=password=hunter2"]);
    // No run writes this file, so it gets no mark.
    node.write("root/srv/password", "hunter2");
    assert_converges(&node, &variables, "everything");
    // The digest of a file is kept once it is two seconds old.
    std::thread::sleep(std::time::Duration::from_millis(2_100));
    assert_eq!(run(&node, "apply", &variables), (0, true));
    let traces = fs::read(node.path("state/traces-site")).unwrap();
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
