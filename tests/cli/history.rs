//! Recorded runs and claims: the commands `history`, `show` and `disown`.

use insta::assert_snapshot;
use regex::Regex;
use serde_json::Value as Json;
use testkit::{CommandOutput, TestNode};

use crate::cli::node;

const SITE: &str = r#"
resource "file" "directory" {
  path   = "/srv"
  ensure = "directory"
}

resource "file" "note" {
  path    = "${file.directory.path}/note"
  content = "one\n"
  mode    = "0640"
}
"#;

const BROKEN: &str = r#"
resource "file" "lost" {
  path    = "/no/such/directory/lost"
  content = "x"
}

resource "file" "later" {
  path    = "/etc/later"
  content = "x"
  meta {
    require = [file.lost]
  }
}
"#;

const OTHER: &str =
    "resource \"file\" \"note\" {\n  path    = \"/srv/note\"\n  content = \"mine\\n\"\n}\n";

fn compile(node: &TestNode, name: &str, manifest: &str) {
    node.write(&format!("{name}.hcl"), manifest);
    node.run(&["compile", &format!("{name}.hcl"), "-o", &format!("{name}.wasm.tar")]).success();
}

/// Returns a node with a successful run, a failed run and a refused run.
fn with_runs() -> TestNode {
    let node = node();
    compile(&node, "site", SITE);
    compile(&node, "broken", BROKEN);
    compile(&node, "other", OTHER);
    node.run(&["apply", "site.wasm.tar"]).success();
    node.run(&["apply", "broken.wasm.tar"]).exits_with(1);
    node.run(&["apply", "other.wasm.tar"]).exits_with(4);
    node
}

/// Returns the JSON records of a command.
fn records(node: &TestNode, arguments: &[&str]) -> Vec<Json> {
    let output = node.command(arguments).arg("--json").output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

/// Returns the IDs of all runs, oldest first.
fn ids(node: &TestNode) -> Vec<String> {
    let runs = records(node, &["history"]);
    runs.iter().filter_map(|record| record["run"]["id"].as_str()).map(str::to_owned).collect()
}

/// Returns a table without its column widths and durations.
fn cells(output: &CommandOutput) -> String {
    let (gap, time) = (Regex::new(" {2,}").unwrap(), Regex::new(r"\| [\d.]+ (ms|s) \|").unwrap());
    let lines = output
        .stdout
        .lines()
        .map(|line| time.replace(&gap.replace_all(line, " | "), "| [duration] |").into_owned());
    lines.collect::<Vec<_>>().join("\n")
}

#[test]
fn empty_history_creates_no_state() {
    let node = node();
    assert_snapshot!(node.run(&["history"]), @r#"
    exit 0
    --- stderr
    no runs are recorded on this node
    "#);
    assert_snapshot!(node.run(&["history", "--owner", "site", "--json"]), @r#"
    exit 0
    --- stdout
    {"record":"result","version":1,"seq":0,"command":"history","exit":0,"outcome":"done","data":{"has_older":false,"runs":0}}
    --- stderr
    no runs of `site` are recorded on this node
    "#);
    assert_snapshot!(node.run(&["show"]), @r#"
    exit 0
    --- stderr
    no runs are recorded on this node
    "#);
    assert_snapshot!(node.run(&["show", "--json"]), @r#"
    exit 0
    --- stdout
    {"record":"result","version":1,"seq":0,"command":"show","exit":0,"outcome":"done","data":{"run":null}}
    --- stderr
    no runs are recorded on this node
    "#);
    node.run(&["show", "0"]).exits_with(64);
    assert_snapshot!(node.run(&["disown", "site"]), @r#"
    exit 64
    --- stderr
    usage error: unknown owner `site`
    hint: this machine has no such manifest. For another machine, add `--on HOST`
    "#);
    assert!(!node.state_dir().exists(), "a query must not create the state directory");
}

#[test]
fn history_lists_newest_run_last() {
    let node = with_runs();
    node.run(&["plan", "site.wasm.tar"]).success();
    assert_snapshot!(cells(&node.run(&["history"]).success()), @r"
    run | began | took | mode | owner | outcome | by | commit | resources
    [short] | [time] | [duration] | apply | site | converged | [user] | - | 2 changed
    [short] | [time] | [duration] | apply | broken | failed | [user] | - | 1 failed, 1 blocked
    [short] | [time] | [duration] | apply | other | refused | [user] | - | -
    ");
    assert_snapshot!(cells(&node.run(&["history", "--owner", "site"]).success()), @r"
    run | began | took | mode | owner | outcome | by | commit | resources
    [short] | [time] | [duration] | apply | site | converged | [user] | - | 2 changed
    ");
    let newest = node.run(&["history", "--limit", "1"]).success();
    assert_snapshot!(cells(&newest), @r"
    run | began | took | mode | owner | outcome | by | commit | resources
    [short] | [time] | [duration] | apply | other | refused | [user] | - | -
    ");
    assert_snapshot!(newest.stderr, @"older runs are not shown; list more with `--limit`");
    let all = records(&node, &["history"]);
    assert_eq!(
        all.iter().map(|record| record["seq"].as_u64().unwrap()).collect::<Vec<_>>(),
        [0, 1, 2, 3]
    );
    assert_eq!(all[1]["run"]["counts"]["failed"], 1);
    assert_eq!(all[3]["data"], serde_json::json!({ "runs": 3, "has_older": false }));
}

#[test]
fn show_starts_with_failure_cause() {
    let node = with_runs();
    let output = node.run(&["show", &ids(&node)[1][..8]]).success();
    let first: Vec<&str> = output.stdout.lines().take(3).collect();
    assert!(
        first.join("\n").contains("`file.lost` failed: the parent directory does not exist"),
        "{output}"
    );
    assert_snapshot!(output, @"
    exit 0
    --- stdout
    run [run]: apply of `broken`, failed
    cause: `file.lost` failed: the parent directory does not exist
    hint: declare the parent directory as well, or set `parents = true`
    serial 0, bundle [short], began [time], took [duration], by [user]

      ! file.lost failed: /no/such/directory/lost
          error: path: the parent directory does not exist
          hint: declare the parent directory as well, or set `parents = true`

      ? file.later is blocked: requires `file.lost` (failed)

    apply: 1 failed, 1 blocked
    ");
}

#[test]
fn show_lists_every_resource() {
    let node = with_runs();
    let ids = ids(&node);
    assert_snapshot!(node.run(&["show", &ids[0]]).success(), @r#"
    exit 0
    --- stdout
    run [run]: apply of `site`, converged
    serial 0, bundle [short], began [time], took [duration], by [user]

      + file.directory created: /srv
          ensure = "directory"

      + file.note created: /srv/note
          mode = "0640"

    apply: 2 created
    "#);
    node.run(&["apply", "site.wasm.tar"]).success();
    let newest = node.run(&["show", "-v"]).success();
    assert!(
        newest.stdout.contains("= file.note is unchanged")
            && newest.stdout.contains("used: [duration] of"),
        "{newest}"
    );
    let show_records = records(&node, &["show", &ids[0]]);
    assert_eq!(
        (show_records[0]["resource"]["id"].as_str(), show_records.len()),
        (Some("file.directory"), 3)
    );
    let limits = &show_records[1]["resource"]["limits"];
    assert!(
        limits["deadline_ms"].as_u64() > Some(0) && limits["memory_used_bytes"].as_u64() > Some(0),
        "{limits}"
    );
    assert!(limits["memory_used_bytes"].as_u64() <= limits["memory_bytes"].as_u64(), "{limits}");
    assert_eq!(
        (&show_records[2]["data"]["cause"], &show_records[2]["data"]["report"]["report_version"]),
        (&Json::Null, &Json::from(2))
    );
}

#[test]
fn show_explains_refused_run() {
    let node = with_runs();
    assert_snapshot!(node.run(&["show"]).success(), @r"
    exit 0
    --- stdout
    run [run]: apply of `other`, refused
    cause: `file.note` of `other` cannot claim path `/srv/note`: already claimed by `file.note` of `site` with another `content`
    began [time], took [duration], by [user]
    ");
}

#[test]
fn unknown_run_is_usage_error() {
    let node = with_runs();
    let unknown = if ids(&node).iter().any(|id| id.starts_with("0000")) { "ffff" } else { "0000" };
    let output = node.run(&["show", unknown]).exits_with(64);
    assert!(
        output.stderr.contains("no run id starts with")
            && output.stderr.contains("runtime history"),
        "{output}"
    );
    assert_snapshot!(node.run(&["show", "newest"]), @r#"
    exit 64
    --- stderr
    usage error: `newest` is neither the id of a run nor a file
    hint: `runtime history` lists the ids
    "#);
    // There are sixteen possible first digits, so two of seventeen runs share one.
    for _ in 0..14 {
        node.run(&["apply", "site.wasm.tar"]).success();
    }
    let ids = ids(&node);
    let doubled =
        ids.iter().find(|id| ids.iter().filter(|other| other[..1] == id[..1]).count() > 1).unwrap();
    let output = node.run(&["show", &doubled[..1]]).exits_with(64);
    assert!(
        output.stderr.contains("several run ids start with")
            && output.stderr.contains("pass more characters of the id"),
        "{output}"
    );
}

#[test]
fn disown_frees_one_or_all_claims() {
    let node = with_runs();
    assert_snapshot!(node.run(&["disown", "site", "--dry-run"]), @"
    exit 0
    --- stdout
    file.directory: path /srv
    file.note: path /srv/note
    disown: 2 claims of `site` would be given up
    ");
    assert_snapshot!(node.run(&["disown", "site", "path:/srv/note", "--json"]), @r#"
    exit 0
    --- stdout
    {"record":"result","version":1,"seq":0,"command":"disown","exit":0,"outcome":"done","data":{"disowned":[{"claim":{"domain":"path","key":"/srv/note","qualifier":""},"resource":"file.note"}],"forgotten":["file.note"],"lapsed":[],"noop":false,"owner":"site","run":"[run]"}}
    "#);
    node.run(&["apply", "other.wasm.tar"]).success();
    assert_eq!(node.read("root/srv/note"), "mine\n", "the object is free for another owner");
    node.run(&["apply", "site.wasm.tar"]).exits_with(4);
    assert_snapshot!(node.run(&["disown", "site"]), @"
    exit 0
    --- stdout
    file.directory: path /srv
    disown: 1 claim of `site` given up
    ");
    assert!(node.root().join("srv").is_dir(), "existing objects must remain");
    assert_snapshot!(node.run(&["show"]).success(), @"
    exit 0
    --- stdout
    run [run]: disown of `site`, disowned
    began [time], took [duration]

      file.directory: path /srv

    disown: 1 claim given up
    ");
    assert_snapshot!(node.run(&["disown", "site"]), @r#"
    exit 0
    --- stderr
    `site` has no claims on this node
    "#);
    assert_snapshot!(node.run(&["disown", "site", "path:/srv/note"]), @r#"
    exit 0
    --- stderr
    `site` has no claim on the path `/srv/note`
      claimed by `file.note` of `other`
    "#);
    let history = node.run(&["history", "--limit", "1"]).success();
    assert!(history.stdout.contains("disown  site   disowned"), "{history}");
}

#[test]
fn disown_suggests_known_owner() {
    let node = with_runs();
    assert_snapshot!(node.run(&["disown", "sitee"]), @r#"
    exit 64
    --- stderr
    usage error: unknown owner `sitee`
    hint: did you mean `site`?
    "#);
    assert_snapshot!(node.run(&["disown", "site", "/srv/note"]), @r#"
    exit 64
    --- stderr
    error: invalid value '/srv/note' for '[DOMAIN:KEY]': expected DOMAIN:KEY, such as `path:/etc/motd`

    For more information, try '--help'.
    "#);
}

#[test]
fn disown_suggests_held_objects() {
    let node = with_runs();
    assert_snapshot!(node.run(&["disown", "site", "path:/srv/notes"]), @r#"
    exit 64
    --- stderr
    usage error: `site` has no claim on the path `/srv/notes`
    hint: did you mean `path:/srv/note`?
    "#);
    assert_snapshot!(node.run(&["disown", "site", "unit:nginx.service", "--dry-run"]), @r#"
    exit 64
    --- stderr
    usage error: `site` has no claim on the unit `nginx.service`
    hint: known here: `path:/srv`, `path:/srv/note`
    "#);
    assert_snapshot!(node.run(&["disown", "broken", "path:/srv/note"]), @"
    exit 64
    --- stderr
    usage error: `broken` has no claim on the path `/srv/note`, which is claimed by `file.note` of `site`
    hint: known here: `path:/etc/later`, `path:/no/such/directory/lost`
    ");
}

#[test]
fn locked_state_prevents_disown() {
    let node = with_runs();
    let lock = std::fs::File::open(node.state_dir().join("lock")).unwrap();
    rustix::fs::flock(&lock, rustix::fs::FlockOperation::LockExclusive).unwrap();
    for arguments in
        [&["disown", "site"][..], &["disown", "site", "--dry-run"], &["history"], &["show"]]
    {
        let output = node.run(arguments).exits_with(75);
        assert!(output.stderr.contains("holds the lock of the state directory"), "{output}");
    }
    drop(lock);
    assert!(
        node.run(&["disown", "site", "--dry-run"])
            .success()
            .stdout
            .contains("disown: 2 claims of `site` would be given up")
    );
}
