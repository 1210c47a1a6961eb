//! Repetition of health checks that could not start, and of commands that were interrupted.

use crate::cli::root::programs::{
    apply, assert_contains, compile, compiled, lives, mark, wait_until,
};

#[test]
#[ignore = "needs root"]
fn unstartable_health_check_is_retried() {
    let node = compiled(
        r#"
resource "file" "page" {
  path    = "/srv/page"
  content = "hello\n"
  meta {
    health {
      command = ["/bin/absent"]
      tries   = 3
      sleep   = "10ms"
    }
  }
}
"#,
    );
    let output = apply(&node).exits_with(1);
    assert_contains(&output, "health: unknown after 3 tries: starting `/bin/absent`");
}

/// Returns a script that adds a line to `file` in each execution. The first execution then sleeps
/// until it is killed.
fn script(file: &str, mark: &str) -> String {
    format!("echo x >> {file}; test -e /srv/second || {{ touch /srv/second; sleep {mark}; }}")
}

/// Applies the bundle, and kills the run while the command with this mark is active.
fn killed(node: &testkit::TestNode, mark: &str) {
    let mut run = node
        .command(&["apply", "site.wasm.tar"])
        .stdout(std::process::Stdio::null())
        .spawn()
        .unwrap();
    wait_until(mark, true);
    run.kill().unwrap();
    run.wait().unwrap();
    wait_until(mark, false);
    assert!(!lives(mark));
}

#[test]
#[ignore = "needs root"]
fn interrupted_command_runs_again() {
    let mark = mark(3);
    let command = script("/srv/runs", &mark);
    let node = compiled(&format!(
        "resource \"exec\" \"it\" {{\n  shell  = \"{command}\"\n  always = true\n}}\n"
    ));
    killed(&node, &mark);
    apply(&node).success();
    assert_eq!(node.read("root/srv/runs"), "x\nx\n");
}

#[test]
#[ignore = "needs root"]
fn interrupted_refresh_is_repeated_once() {
    let mark = mark(4);
    let command = script("/srv/reloads", &mark);
    let node = compiled(&format!(
        r#"
resource "file" "config" {{
  path    = "/srv/config"
  content = "one\n"
}}

resource "exec" "reload" {{
  shell        = "{command}"
  refresh_only = true
  meta {{
    subscribe = [file.config]
  }}
}}
"#
    ));
    killed(&node, &mark);
    apply(&node).success();
    assert_eq!(
        node.read("root/srv/reloads"),
        "x\nx\n",
        "a pending refresh must run although the file is unchanged"
    );
    apply(&node).success();
    assert_eq!(node.read("root/srv/reloads"), "x\nx\n", "and no more");
}

#[test]
#[ignore = "needs root"]
fn undeclared_interrupted_command_is_recovered() {
    let mark = mark(5);
    let command = script("/srv/runs", &mark);
    let node = compiled(&format!(
        "resource \"exec\" \"it\" {{\n  shell  = \"{command}\"\n  always = true\n}}\n"
    ));
    killed(&node, &mark);
    compile(
        &node,
        "resource \"file\" \"page\" {\n  path    = \"/srv/page\"\n  content = \"\"\n}\n",
    );
    node.run(&["plan", "site.wasm.tar"]).exits_with(5);
    apply(&node).success();
    node.run(&["plan", "site.wasm.tar", "--detailed-exitcode"]).success();
}

#[test]
#[ignore = "needs root"]
fn repeated_command_never_drifts() {
    let node = compiled(
        r#"
resource "exec" "always" {
  command = ["/bin/touch", "/srv/always"]
  always  = true
}

resource "exec" "conditional" {
  command = ["/bin/touch", "/srv/conditional"]
  only_if = ["/bin/test", "-e", "/srv/keep"]
}

resource "exec" "once" {
  command = ["/bin/touch", "/srv/once"]
  creates = "/srv/once"
}
"#,
    );
    apply(&node).success();
    assert_contains(&apply(&node).success(), "apply: 2 updated, 1 unchanged\n");
    std::fs::remove_file(node.root().join("srv/once")).unwrap();
    assert_contains(&apply(&node).success(), "apply: 3 updated\n");
}

#[test]
#[ignore = "needs root"]
fn output_of_refreshed_command_is_read() {
    let site = |version: &str| {
        format!(
            r#"
resource "file" "config" {{
  path    = "/srv/config"
  content = "{version}"
}}

resource "exec" "reload" {{
  command      = ["/bin/cat", "/srv/config"]
  refresh_only = true
  meta {{
    subscribe = [file.config]
  }}
}}

resource "file" "reader" {{
  path    = "/srv/reader"
  content = exec.reload.stdout
}}
"#
        )
    };
    let node = compiled(&site("one"));
    for version in ["one", "two"] {
        compile(&node, &site(version));
        apply(&node).success();
        assert_eq!(node.read("root/srv/reader"), version);
        node.run(&["plan", "site.wasm.tar", "--detailed-exitcode"]).success();
    }
}
