//! `runtime fetch`: roles in git repositories.

use std::process::Command;

use insta::assert_snapshot;
use testkit::TestNode;

use crate::cli::node;

const ROLE: &str = "variable \"name\" { type = string }\n\nresource \"file\" \"it\" {\n  path    = \"/etc/${var.name}\"\n  content = file(\"text\")\n}\n";

pub(crate) fn git(node: &TestNode, arguments: &[&str]) -> String {
    let mut command = Command::new("git");
    command
        .arg("-C")
        .arg(node.path("repository"))
        .args(["-c", "user.name=a", "-c", "user.email=a@example.org"])
        .args(arguments);
    let output = command.env("HOME", node.path("home")).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

/// Returns a node with a repository, and a manifest that uses the role in it.
pub(crate) fn with_repository() -> TestNode {
    let node = node();
    node.write("repository/site/main.hcl", ROLE);
    node.write("repository/site/text", "one");
    git(&node, &["init", "--quiet", "--initial-branch", "main"]);
    commit(&node);
    let url = node.path("repository");
    node.write(
        "site.hcl",
        format!(
            "role \"a\" {{\n  source = \"git::file://{}//site?ref=main\"\n  name   = \"a\"\n}}\n",
            url.display()
        ),
    );
    node
}

pub(crate) fn commit(node: &TestNode) {
    git(node, &["add", "."]);
    git(node, &["commit", "--quiet", "--message", "Change the role"]);
}

pub(crate) fn run(node: &TestNode, arguments: &[&str]) -> String {
    let output =
        node.command(arguments).env("PATH", std::env::var_os("PATH").unwrap()).output().unwrap();
    let commit = git(node, &["rev-parse", "--short=12", "HEAD"]);
    let text = format!(
        "exit {}\n{}{}",
        output.status.code().unwrap(),
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    );
    let mut text = text
        .replace(&node.path("").display().to_string(), "[directory]/")
        .replace(&commit, "[commit]");
    // An underline is as long as the path of the temporary directory.
    while text.contains("^^^^") {
        text = text.replace("^^^^", "^^^");
    }
    // The name of a copy contains the digest of its address.
    let mut parts = text.split(".runtime/roles/repository-");
    let first = parts.next().unwrap().to_owned();
    parts.fold(first, |text, part| text + ".runtime/roles/repository-[digest]" + &part[12..])
}

#[test]
#[ignore = "needs git"]
fn fetch_pins_role_from_git() {
    let node = with_repository();
    assert_snapshot!(run(&node, &["validate", "site.hcl"]), @r#"
    exit 65
    error: the role `role.a` is not fetched
     --> site.hcl:2:12
      |
    2 |   source = "git::file://[directory]/repository//site?ref=main"
      |            ^^^ `runtime.lock` has no entry for it
      |
      = help: run `runtime fetch` with the same manifest
    "#);
    assert_snapshot!(run(&node, &["fetch", "site.hcl"]), @"
    exit 0
    fetched    git::file://[directory]/repository?ref=main  [commit]
    ");
    node.run(&["apply", "site.hcl"]).success();
    assert_eq!(node.read("root/etc/a"), "one");

    // A new commit is used only with `--update`.
    node.write("repository/site/text", "two");
    commit(&node);
    std::fs::remove_dir_all(node.path(".runtime")).unwrap();
    assert!(run(&node, &["fetch", "site.hcl"]).contains("fetched"));
    node.run(&["apply", "site.hcl"]).success();
    assert_eq!(node.read("root/etc/a"), "one");
    assert_snapshot!(run(&node, &["fetch", "site.hcl", "--update"]), @"
    exit 0
    fetched    git::file://[directory]/repository?ref=main  [commit]
    ");
    assert_snapshot!(run(&node, &["fetch", "site.hcl"]), @"
    exit 0
    unchanged  git::file://[directory]/repository?ref=main  [commit]
    ");
    node.run(&["apply", "site.hcl"]).success();
    assert_eq!(node.read("root/etc/a"), "two");
}

#[test]
#[ignore = "needs git"]
fn changed_copy_is_rejected() {
    let node = with_repository();
    assert!(run(&node, &["fetch", "site.hcl"]).starts_with("exit 0"));
    let copy =
        std::fs::read_dir(node.path(".runtime/roles")).unwrap().next().unwrap().unwrap().path();
    std::fs::write(copy.join("site/text"), "other").unwrap();
    assert_snapshot!(run(&node, &["validate", "site.hcl"]), @r#"
    exit 65
    error: the role `role.a` is not fetched
     --> site.hcl:2:12
      |
    2 |   source = "git::file://[directory]/repository//site?ref=main"
      |            ^^^ the files in `.runtime/roles/repository-[digest]` do not match `runtime.lock`
      |
      = help: run `runtime fetch` with the same manifest
    "#);
    assert!(run(&node, &["fetch", "site.hcl"]).starts_with("exit 0"));
    assert!(run(&node, &["validate", "site.hcl"]).starts_with("exit 0"));
}

#[test]
#[ignore = "needs git"]
fn pins_of_other_manifests_stay() {
    let node = with_repository();
    assert!(run(&node, &["fetch", "site.hcl"]).starts_with("exit 0"));
    git(&node, &["tag", "v1"]);
    node.write("other.hcl", node.read("site.hcl").replace("ref=main", "ref=v1"));
    assert!(run(&node, &["fetch", "other.hcl"]).starts_with("exit 0"));
    assert!(run(&node, &["validate", "site.hcl"]).starts_with("exit 0"));
}

#[test]
#[ignore = "needs git"]
fn locked_commit_outlives_its_branch() {
    let node = with_repository();
    git(&node, &["checkout", "--quiet", "-b", "work"]);
    node.write("repository/site/text", "of the branch");
    commit(&node);
    node.write("site.hcl", node.read("site.hcl").replace("ref=main", "ref=work"));
    assert!(run(&node, &["fetch", "site.hcl"]).starts_with("exit 0"));
    git(&node, &["checkout", "--quiet", "main"]);
    git(&node, &["branch", "--quiet", "-D", "work"]);
    std::fs::remove_dir_all(node.path(".runtime")).unwrap();
    assert!(run(&node, &["fetch", "site.hcl"]).starts_with("exit 0"));
    node.run(&["apply", "site.hcl"]).success();
    assert_eq!(node.read("root/etc/a"), "of the branch");
    assert_snapshot!(run(&node, &["fetch", "site.hcl", "--update"]), @"
    exit 74
    error: cannot fetch `git::file://[directory]/repository?ref=work`: the repository has no branch, tag or commit `work`
    ");
}

#[test]
#[ignore = "needs git"]
fn role_from_git_reads_no_other_files() {
    let node = with_repository();
    node.write("secrets/token", "hunter2");
    node.write(
        "repository/site/main.hcl",
        ROLE.replace("file(\"text\")", "file(\"../../../../secrets/token\")"),
    );
    std::os::unix::fs::symlink("../../../secrets", node.path("repository/linked")).unwrap();
    commit(&node);
    assert_snapshot!(run(&node, &["fetch", "site.hcl"]), @"
    exit 0
    fetched    git::file://[directory]/repository?ref=main  [commit]
               left out: linked, a link or a submodule
    ");
    let output = run(&node, &["validate", "site.hcl"]);
    assert!(output.contains("the path leads outside") && !output.contains("hunter2"), "{output}");

    let source = format!("source  = \"{}\"", node.path("secrets/token").display());
    node.write("repository/site/main.hcl", ROLE.replace("content = file(\"text\")", &source));
    commit(&node);
    assert!(run(&node, &["fetch", "site.hcl", "--update"]).starts_with("exit 0"));
    let allowed = node.path("secrets").display().to_string();
    let output = run(&node, &["validate", "site.hcl", &format!("--set=allow_sources={}", allowed)]);
    assert!(
        output.contains("main.hcl:5:13") && output.contains("the path leads outside"),
        "{output}"
    );
}

#[test]
#[ignore = "needs git"]
fn fetch_runs_no_other_programs() {
    let node = with_repository();
    node.write("site.hcl", "role \"a\" {\n  source = \"git::ext::sh -c touch% here\"\n}\n");
    assert!(run(&node, &["fetch", "site.hcl"]).contains("invalid `source`"));
    node.write("site.hcl", "role \"a\" {\n  source = \"git::ext::touch\"\n}\n");
    assert_snapshot!(run(&node, &["fetch", "site.hcl"]), @"
    exit 74
    error: cannot fetch `git::ext::touch`: fatal: transport 'ext' not allowed
    ");
}
