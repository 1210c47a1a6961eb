//! Programs that run on the node: commands with guards, processes that they leave behind, health
//! checks, and validation of files.

use std::time::{Duration, Instant};

use insta::assert_snapshot;
use testkit::TestNode;

use crate::cli::node;

/// Returns a node with a shell and common tools in its root, and with `site.wasm.tar` compiled
/// from `manifest`.
pub(crate) fn compiled(manifest: &str) -> TestNode {
    let node = node();
    let busybox = std::fs::read("/bin/busybox").expect(
        "these tests need a static busybox at /bin/busybox: Debian's package `busybox-static`",
    );
    for name in
        ["bin/sh", "bin/test", "bin/sleep", "bin/setsid", "bin/touch", "bin/grep", "bin/cat"]
    {
        node.write(&format!("root/{name}"), &busybox);
        let path = node.root().join(name);
        std::fs::set_permissions(&path, std::os::unix::fs::PermissionsExt::from_mode(0o755))
            .unwrap();
    }
    node.write("root/srv/keep", "");
    compile(&node, manifest);
    node
}

pub(crate) fn compile(node: &TestNode, manifest: &str) {
    node.write("site.hcl", manifest);
    node.run(&["compile", "site.hcl", "-o", "site.wasm.tar"]).success();
}

fn plan(node: &TestNode) -> testkit::CommandOutput {
    node.run(&["plan", "site.wasm.tar"])
}

pub(crate) fn apply(node: &TestNode) -> testkit::CommandOutput {
    node.run(&["apply", "site.wasm.tar"])
}

/// Checks that the output contains `text`.
#[track_caller]
pub(crate) fn assert_contains(output: &testkit::CommandOutput, text: &str) {
    let all = output.to_string();
    assert!(all.contains(text), "`{text}` is not in\n{all}");
}

/// Returns true if there is a process with the argument `mark`.
pub(crate) fn lives(mark: &str) -> bool {
    std::fs::read_dir("/proc").unwrap().filter_map(Result::ok).any(|entry| {
        let line = std::fs::read(entry.path().join("cmdline")).unwrap_or_default();
        line.split(|byte| *byte == 0).any(|argument| argument == mark.as_bytes())
    })
}

pub(crate) fn wait_until(mark: &str, living: bool) {
    let until = Instant::now() + Duration::from_secs(20);
    while lives(mark) != living {
        assert!(
            Instant::now() < until,
            "a process with the argument `{mark}` {}",
            if living { "never began" } else { "still lives" }
        );
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// Returns a number of seconds that only this test passes to `sleep`, and that thus identifies its
/// process.
pub(crate) fn mark(test: u32) -> String {
    format!("7{test}{}", std::process::id())
}

#[test]
#[ignore = "needs root"]
fn guards_decide_if_command_runs() {
    let node = compiled(
        r#"
resource "exec" "made" {
  shell   = "echo made > /srv/made; echo echoed"
  creates = "/srv/made"
}

resource "exec" "marked" {
  command = ["/bin/touch", "/srv/marked"]
  unless  = ["/bin/test", "-e", "/srv/marked"]
  only_if = ["/bin/test", "-e", "/srv/keep"]
}

resource "exec" "idle" {
  command = ["/bin/touch", "/srv/idle"]
  only_if = ["/bin/test", "-e", "/srv/absent"]
}
"#,
    );
    assert_snapshot!(plan(&node), @"
    exit 0
    --- stdout
    plan of site

      ~ exec.made will be updated
          command as root: /bin/sh -c 'echo made > /srv/made; echo echoed'
          because: `/srv/made` does not exist
          no undo: nothing records what `/bin/sh` changes

      ~ exec.marked will be updated
          command as root: /bin/touch /srv/marked
          guard as root: /bin/test -e /srv/marked
          guard as root: /bin/test -e /srv/keep
          because: `unless` is false: exited with code 1; `only_if` is true
          no undo: nothing records what `/bin/touch` changes

      = exec.idle is unchanged
          guard as root: /bin/test -e /srv/absent
          later command as root: /bin/touch /srv/idle

    to review:
      runs: exec.made as root: /bin/sh -c 'echo made > /srv/made; echo echoed'
      runs: the guard of exec.marked as root: /bin/test -e /srv/marked
      runs: the guard of exec.marked as root: /bin/test -e /srv/keep
      runs: exec.marked as root: /bin/touch /srv/marked
      runs: the guard of exec.idle as root: /bin/test -e /srv/absent
      runs: the later command of exec.idle as root: /bin/touch /srv/idle
      no undo: exec.made, exec.marked
      unknown: what the commands change
    plan: 2 to update, 1 unchanged
    ");
    assert!(!node.root().join("srv/made").exists());
    assert_snapshot!(apply(&node), @"
    exit 0
    --- stdout
    apply of site

      ~ exec.made updated
          command as root: /bin/sh -c 'echo made > /srv/made; echo echoed'
          because: `/srv/made` does not exist

      ~ exec.marked updated
          command as root: /bin/touch /srv/marked
          because: `unless` is false: exited with code 1; `only_if` is true

    apply: 2 updated, 1 unchanged
    ");
    assert_eq!(node.read("root/srv/made"), "made\n");
    assert!(node.root().join("srv/marked").exists() && !node.root().join("srv/idle").exists());
    assert_contains(&plan(&node).success(), "plan: no changes, 3 unchanged");
}

#[test]
#[ignore = "needs root"]
fn guard_writes_only_to_copy() {
    let node = compiled(
        r#"
resource "exec" "sly" {
  command = ["/bin/touch", "/srv/ran"]
  unless  = ["/bin/sh", "-c", "echo x > /srv/written"]
}
"#,
    );
    assert_contains(&plan(&node).success(), "plan: no changes, 1 unchanged");
    assert!(!node.root().join("srv/written").exists() && !node.root().join("srv/ran").exists());
}

#[test]
#[ignore = "needs root"]
fn deadline_kills_daemons_of_command() {
    let mark = mark(1);
    let node = compiled(&format!(
        r#"
resource "exec" "daemon" {{
  shell   = "setsid sh -c 'setsid sleep {mark} </dev/null >/dev/null 2>&1 &' ; sleep 600"
  always  = true
  timeout = 1
}}
"#
    ));
    assert_contains(&apply(&node).exits_with(1), "the command failed: timed out");
    assert!(!lives(&mark));
}

#[test]
#[ignore = "needs root"]
fn killed_run_ends_its_command() {
    let mark = mark(2);
    let node = compiled(&format!(
        r#"
resource "exec" "slow" {{
  shell   = "test -e /srv/second || {{ touch /srv/second; setsid sh -c 'setsid sleep {mark} &'; sleep {mark}; }}; touch /srv/done"
  creates = "/srv/done"
}}
"#
    ));
    let mut run = node
        .command(&["apply", "site.wasm.tar"])
        .stdout(std::process::Stdio::null())
        .spawn()
        .unwrap();
    wait_until(&mark, true);
    run.kill().unwrap();
    run.wait().unwrap();
    wait_until(&mark, false);
    assert!(!node.root().join("srv/done").exists());
    apply(&node).success();
    assert!(node.root().join("srv/done").exists());
    assert_contains(&plan(&node).success(), "plan: no changes, 1 unchanged");
}

#[test]
#[ignore = "needs root"]
fn missing_user_fails_only_apply() {
    let manifest = "resource \"exec\" \"migrate\" {\n  command = [\"/bin/touch\", \"/srv/done\"]\n  creates = \"/srv/done\"\n  user = \"app\"\n}\n";
    let node = compiled(manifest);
    let plan = plan(&node);
    assert_contains(&plan, "exit 0");
    assert_contains(&plan, "the user or group does not exist on the node yet");
    let failed = apply(&node);
    assert_contains(&failed, "exit 1");
    assert_contains(&failed, "the user in `user` does not exist on this node");
    assert!(!node.root().join("srv/done").exists());
}

#[test]
#[ignore = "needs root"]
fn failed_command_reports_output_and_tries() {
    let node = compiled(
        r#"
resource "exec" "failing" {
  shell  = "echo x >> /srv/tries; echo 'no luck' >&2; exit 3"
  always = true
  tries  = 3
}
"#,
    );
    assert_snapshot!(apply(&node), @r#"
    exit 1
    --- stdout
    apply of site

      ! exec.failing failed
          command as root: /bin/sh -c "echo x >> /srv/tries; echo 'no luck' >&2; exit 3"
          because: `always` is true
          error: the command failed after 3 attempts: exited with code 3, expected 0
          hint: the command printed: no luck
          state: unknown, may have changed
          log: attempt 1 of 3: exited with code 3
          log: attempt 2 of 3: exited with code 3

    apply: 1 failed
    "#);
    assert_eq!(node.read("root/srv/tries"), "x\nx\nx\n");
}

#[test]
#[ignore = "needs root"]
fn sensitive_argument_is_never_shown() {
    let node = compiled(
        r#"
variable "password" {
  default   = "hunter2"
  sensitive = true
}

resource "exec" "login" {
  command = ["/bin/sh", "-c", "echo \"$1\" > /srv/echoed; echo \"$1\"; exit 4", "sh", var.password]
  always  = true
}
"#,
    );
    let output = apply(&node).exits_with(1);
    assert_eq!(node.read("root/srv/echoed"), "hunter2\n");
    assert_contains(&output, "the output may be sensitive: `--reveal` shows it");
    assert_contains(&output, "(sensitive)");
    assert!(!format!("{output}").contains("hunter2"));
}

#[test]
#[ignore = "needs root"]
fn refresh_only_command_runs_once() {
    let node = compiled(
        r#"
resource "file" "config" {
  path    = "/srv/config"
  content = "one\n"
}

resource "exec" "reload" {
  shell        = "echo x >> /srv/reloads"
  refresh_only = true
  meta {
    subscribe = [file.config]
  }
}
"#,
    );
    apply(&node).success();
    assert_eq!(node.read("root/srv/reloads"), "x\n");
    apply(&node).success();
    assert_eq!(node.read("root/srv/reloads"), "x\n", "nothing changed");
}

#[test]
#[ignore = "needs root"]
fn command_without_change_refreshes_nobody() {
    let node = compiled(
        r#"
resource "exec" "sync" {
  shell      = "cat /srv/status"
  always     = true
  changed_if = "updated"
}

resource "exec" "index" {
  shell        = "echo indexed >> /srv/index; cat /srv/status"
  refresh_only = true
  changed_if   = "twice"
  meta { subscribe = [exec.sync] }
}

resource "exec" "publish" {
  shell        = "echo published >> /srv/published"
  refresh_only = true
  meta { subscribe = [exec.index] }
}
"#,
    );
    node.write("root/srv/status", "nothing new\n");
    assert_contains(&apply(&node).success(), "apply: no changes, 3 unchanged");
    assert!(!node.root().join("srv/index").exists());
    node.write("root/srv/status", "updated\n");
    assert_contains(&apply(&node).success(), "apply: 1 updated, 2 unchanged");
    assert_eq!(node.read("root/srv/index"), "indexed\n");
    assert!(!node.root().join("srv/published").exists());
    node.write("root/srv/status", "updated twice\n");
    apply(&node).success();
    assert_eq!(node.read("root/srv/published"), "published\n");
}

#[test]
#[ignore = "needs root"]
fn rejected_file_keeps_old_content() {
    let manifest = |content: &str| {
        format!(
            r#"
resource "file" "config" {{
  path     = "/srv/config"
  content  = "{content}\n"
  validate = ["/bin/sh", "-c", "grep -q good \"$1\" || {{ echo 'not good' >&2; exit 2; }}", "sh", "{{}}"]
}}
"#
        )
    };
    let node = compiled(&manifest("good"));
    apply(&node).success();
    compile(&node, &manifest("bad"));
    assert_snapshot!(apply(&node), @"
    exit 1
    --- stdout
    apply of site

      ! file.config failed: /srv/config
          content:
            @@ -1 +1 @@
            -good
            +bad
          error: validate: `/bin/sh` failed: the program exited with code 2
            not good

    apply: 1 failed
    ");
    assert_eq!(node.read("root/srv/config"), "good\n");
    let leftovers = std::fs::read_dir(node.root().join("srv")).unwrap().filter(|entry| {
        entry.as_ref().unwrap().file_name().to_string_lossy().starts_with(".runtime-")
    });
    assert_eq!(leftovers.count(), 0);
}

#[test]
#[ignore = "needs root"]
fn every_health_check_counts() {
    let checks = ["exit 0", "echo down; exit 1", "touch /srv/asked"]
        .map(|script| format!("health {{\ncommand = [\"/bin/sh\", \"-c\", \"{script}\"]\n}}\n"));
    let node = compiled(&format!(
        "resource \"file\" \"a\" {{\npath = \"/srv/a\"\nmeta {{\n{}}}\n}}\n",
        checks.concat()
    ));
    let output = apply(&node).to_string();
    assert!(
        output.contains(
            "health: critical: `/bin/sh -c echo down; exit 1`: exited with code 1: down\n"
        ),
        "{output}"
    );
    assert!(output.starts_with("exit 1") && node.root().join("srv/asked").exists(), "{output}");
}

#[test]
#[ignore = "needs root"]
fn failing_health_check_is_retried() {
    let manifest = |script: &str| {
        format!(
            r#"
resource "file" "page" {{
  path    = "/srv/page"
  content = "hello\n"
  meta {{
    health {{
      command = ["/bin/sh", "-c", "{script}"]
      format  = "nagios"
      tries   = 3
      sleep   = "10ms"
    }}
  }}
}}

resource "file" "after" {{
  path = "/srv/after"
  meta {{
    require = [file.page]
  }}
}}
"#
        )
    };
    let node = compiled(&manifest(
        "echo x >> /srv/asked; test $(grep -c x /srv/asked) -ge 2 && echo PAGE OK '| a=1' || exit 2",
    ));
    assert_snapshot!(plan(&node), @r"
    exit 0
    --- stdout
    plan of site

      + file.page will be created: /srv/page
          content:
            +hello
          health check as root: /bin/sh -c 'echo x >> /srv/asked; test $(grep -c x /srv/asked) -ge 2 && echo PAGE OK '\''| a=1'\'' || exit 2'

      + file.after will be created: /srv/after

    to review:
      runs: the health check of file.page as root: /bin/sh -c 'echo x >> /srv/asked; test $(grep -c x /srv/asked) -ge 2 && echo PAGE OK '\''| a=1'\'' || exit 2'
    plan: 2 to create
    ");
    assert!(!node.root().join("srv/asked").exists(), "a plan must not run the command");
    assert_snapshot!(apply(&node), @"
    exit 0
    --- stdout
    apply of site

      + file.page created: /srv/page
          health: ok after 2 tries: PAGE OK

      + file.after created: /srv/after

    apply: 2 created
    ");
    compile(&node, &manifest("echo PAGE CRITICAL; exit 2"));
    assert_snapshot!(node.run(&["apply", "site.wasm.tar", "--health-only"]), @r"
    exit 1
    --- stdout
    plan of site

      ! file.page failed: the health check is critical
          health: critical after 3 tries: PAGE CRITICAL

      ? file.after is blocked: requires `file.page` (failed)

    plan: 1 failed, 1 blocked
    ");
}
