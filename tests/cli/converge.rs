//! Commands on a node: plans, applies, drift, refusals and facts.

use insta::assert_snapshot;
use testkit::TestNode;

use crate::cli::node;

const SITE: &str = r#"
resource "file" "directory" {
  path   = "/srv"
  ensure = "directory"
  mode   = "0755"
}

resource "file" "note" {
  path    = "${file.directory.path}/note"
  content = "one\ntwo\n"
  mode    = "0640"
}

resource "file" "gated" {
  path = "/srv/gated"
  meta {
    control { if = facts.os.id == "another" }
  }
}
"#;

/// Returns a node with `site.wasm.tar`, compiled from `manifest`.
fn compiled(manifest: &str) -> TestNode {
    let node = node();
    compile(&node, "site", manifest);
    node
}

fn compile(node: &TestNode, name: &str, manifest: &str) {
    node.write(&format!("{name}.hcl"), manifest);
    node.run(&["compile", &format!("{name}.hcl"), "-o", &format!("{name}.wasm.tar")]).success();
}

/// Returns every path in the root and the state directory, with its mode and content.
fn snapshot(node: &TestNode) -> Vec<String> {
    use std::os::unix::fs::PermissionsExt as _;
    let mut found = Vec::new();
    let mut open = vec![node.root(), node.state_dir()];
    while let Some(path) = open.pop() {
        let Ok(meta) = std::fs::symlink_metadata(&path) else { continue };
        let content = if meta.is_file() { std::fs::read(&path).unwrap() } else { Vec::new() };
        found.push(format!("{} {:o} {content:?}", path.display(), meta.permissions().mode()));
        if meta.is_dir() {
            open.extend(std::fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().path()));
        }
    }
    found.sort();
    found
}

#[test]
fn plan_shows_changes_without_applying() {
    let node = compiled(SITE);
    let before = snapshot(&node);
    assert_snapshot!(node.run(&["plan", "site.wasm.tar"]), @r#"
    exit 0
    --- stdout
    plan of site

      + file.directory will be created: /srv
          ensure = "directory"
          mode   = "0755"

      + file.note will be created: /srv/note
          mode = "0640"
          content:
            +one
            +two

      > file.gated is skipped: `control { if }` is false on this node

    plan: 2 to create, 1 skipped
    "#);
    assert_eq!(node.run(&["plan", "site.wasm.tar", "--detailed-exitcode"]).code, Some(2));
    assert_eq!(node.run(&["plan", "site.wasm.tar", "--detailed-exitcode"]).code, Some(2));
    assert_eq!(snapshot(&node), before);
}

#[test]
fn second_apply_finds_nothing_to_do() {
    let node = compiled(SITE);
    assert_snapshot!(node.run(&["apply", "site.wasm.tar"]), @r#"
    exit 0
    --- stdout
    apply of site

      + file.directory created: /srv
          ensure = "directory"
          mode   = "0755"

      + file.note created: /srv/note
          mode = "0640"

      > file.gated is skipped: `control { if }` is false on this node

    apply: 2 created, 1 skipped
    "#);
    assert_eq!(node.read("root/srv/note"), "one\ntwo\n");
    assert!(!node.path("root/srv/gated").exists());
    assert_snapshot!(node.run(&["apply", "site.wasm.tar", "--detailed-exitcode"]), @"
    exit 0
    --- stdout
    apply of site

      > file.gated is skipped: `control { if }` is false on this node

    apply: no changes, 1 skipped, 2 unchanged
    ");
    assert_snapshot!(node.run(&["plan", "site.wasm.tar", "-v"]).stdout, @"
    plan of site (serial 0, bundle [short], files read: [count])

      = file.directory is unchanged
          module: file [short]
          used: [duration] of 5 min, [size] of [size]

      = file.note is unchanged
          module: file [short]
          used: [duration] of 5 min, [size] of [size]

      > file.gated is skipped: `control { if }` is false on this node
          module: file [short]

    plan: no changes, 1 skipped, 2 unchanged
    ");
}

#[test]
fn drift_is_reported_and_repaired() {
    // With 0640, the file is private only if root runs the test.
    let node = compiled(&SITE.replace("0640", "0600"));
    node.run(&["apply", "site.wasm.tar"]).success();
    node.write("root/srv/note", "one\nthree\n");
    let before = snapshot(&node);
    assert_snapshot!(node.run(&["plan", "site.wasm.tar", "--detailed-exitcode"]), @"
    exit 2
    --- stdout
    plan of site

      ~ file.note will be updated: /srv/note (drift: changed since the last run)
          content:
            only its owner may read the old content; `--reveal` shows the difference

      > file.gated is skipped: `control { if }` is false on this node

    to review:
      not shown: the content of /srv/note
    plan: 1 to update, 1 skipped, 1 unchanged
    ");
    assert_eq!(snapshot(&node), before);
    assert_snapshot!(node.run(&["apply", "site.wasm.tar"]), @"
    exit 0
    --- stdout
    apply of site

      ~ file.note updated: /srv/note (drift: changed since the last run)
          content:
            only its owner may read the old content; `--reveal` shows the difference

      > file.gated is skipped: `control { if }` is false on this node

    apply: 1 updated, 1 skipped, 1 unchanged
    ");
    assert_eq!(node.read("root/srv/note"), "one\ntwo\n");
}

#[test]
fn json_records_end_with_result() {
    let node = compiled(SITE);
    assert_snapshot!(node.run(&["plan", "site.wasm.tar", "--json", "--set=parallelism=1"]), @r#"
    exit 0
    --- stdout
    {"record":"begun","version":1,"seq":0,"command":"plan","total":3}
    {"record":"resource","version":1,"seq":1,"resource":{"action":"create","changes":[{"after":"directory","attribute":"ensure","before":"absent","diff":null,"reason":"does not exist"},{"after":"0755","attribute":"mode","before":null,"diff":null,"reason":"set on creation"}],"drift":false,"duration_us":"[duration]","failure":null,"id":"file.directory","incomplete_preview":null,"limits":{"deadline_ms":300000,"memory_bytes":67108864,"memory_used_bytes":"[size]"},"log":[],"objects":[{"kind":"path","name":"/srv"}],"outcome":"would-change","prerequisites":[],"reason":null,"refresh":null,"source":"site.hcl:2"}}
    {"record":"resource","version":1,"seq":2,"resource":{"action":"create","changes":[{"after":"sha256:[digest]","attribute":"content","before":null,"diff":"@@ -0,0 +1,2 @@\n+one\n+two\n","path":"/srv/note","reason":"set on creation"},{"after":"file","attribute":"ensure","before":"absent","diff":null,"reason":"does not exist"},{"after":"0640","attribute":"mode","before":null,"diff":null,"reason":"set on creation"}],"drift":false,"duration_us":"[duration]","failure":null,"id":"file.note","incomplete_preview":null,"limits":{"deadline_ms":300000,"memory_bytes":67108864,"memory_used_bytes":"[size]"},"log":[],"objects":[{"kind":"path","name":"/srv/note"}],"outcome":"would-change","prerequisites":[],"reason":null,"refresh":null,"source":"site.hcl:8"}}
    {"record":"resource","version":1,"seq":3,"resource":{"action":"skip","changes":[],"drift":false,"duration_us":"[duration]","failure":null,"id":"file.gated","incomplete_preview":null,"is_unselected":true,"limits":null,"log":[],"outcome":"skipped","prerequisites":[],"reason":"`control { if }` is false on this node","refresh":null}}
    {"record":"result","version":1,"seq":4,"command":"plan","exit":0,"outcome":"done","data":{"bundle":"sha256:[digest]","ended":"[time]","files_read":0,"mode":"noop","modules":{"file":"sha256:[digest]"},"notes":[],"owner":"site","report_version":2,"run":null,"serial":0,"started":"[time]","summary":{"blocked":0,"changed":0,"drifted":0,"failed":0,"skipped":1,"stuck":0,"total":3,"unchanged":0,"unknown":0,"would_change":2}}}
    "#);
}

#[test]
fn contradicting_claim_is_refused() {
    let node = compiled(SITE);
    node.run(&["apply", "site.wasm.tar"]).success();
    compile(
        &node,
        "other",
        "resource \"file\" \"note\" {\n  path    = \"/srv/note\"\n  content = \"mine\\n\"\n}\n",
    );
    assert_snapshot!(node.run(&["apply", "other.wasm.tar"]), @"
    exit 4
    --- stderr
    refused: `file.note` of `other` cannot claim path `/srv/note`: already claimed by `file.note` of `site` with another `content`
    hint: declare the object in only one manifest or identically in both, or give it up with `runtime disown`
    ");
    assert_snapshot!(node.run(&["apply", "other.wasm.tar", "--json"]), @r#"
    exit 4
    --- stdout
    {"record":"error","version":1,"seq":0,"command":"apply","exit":4,"outcome":"refused","error":{"causes":[],"hint":"declare the object in only one manifest or identically in both, or give it up with `runtime disown`","message":"`file.note` of `other` cannot claim path `/srv/note`: already claimed by `file.note` of `site` with another `content`"}}
    --- stderr
    refused: `file.note` of `other` cannot claim path `/srv/note`: already claimed by `file.note` of `site` with another `content`
    hint: declare the object in only one manifest or identically in both, or give it up with `runtime disown`
    "#);
    assert_eq!(node.read("root/srv/note"), "one\ntwo\n");
}

#[test]
fn failure_skips_only_dependent_resources() {
    let node = compiled(
        r#"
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

resource "file" "free" {
  path    = "/etc/free"
  content = "free\n"
}
"#,
    );
    assert_snapshot!(node.run(&["apply", "site.wasm.tar"]), @"
    exit 1
    --- stdout
    apply of site

      ! file.lost failed: /no/such/directory/lost
          error: path: the parent directory does not exist
          hint: declare the parent directory as well, or set `parents = true`

      ? file.later is blocked: requires `file.lost` (failed)
      + file.free created: /etc/free

    apply: 1 created, 1 failed, 1 blocked
    ");
    assert_eq!(node.read("root/etc/free"), "free\n");
    assert!(!node.path("root/etc/later").exists());
}

#[test]
fn recover_without_open_changes() {
    let node = compiled(SITE);
    node.run(&["apply", "site.wasm.tar"]).success();
    assert_snapshot!(node.run(&["recover"]), @r"
    exit 0
    --- stdout
    recover: 0 recovered, 0 unresolved
    ");
    assert_snapshot!(node.run(&["recover", "site.wasm.tar", "--json"]), @r#"
    exit 0
    --- stdout
    {"record":"result","version":1,"seq":0,"command":"recover","exit":0,"outcome":"done","data":{"recovered":[],"unresolved":[]}}
    "#);
}

#[test]
fn unusable_policy_is_reported() {
    let node = compiled(SITE);
    assert_snapshot!(node.run(&["plan", "site.wasm.tar", "--policy", "none.hcl"]), @r"
    exit 74
    --- stderr
    error: cannot read the policy `none.hcl`
      caused by: No such file or directory (os error 2)
    ");
    node.write("policy.hcl", "modul \"x\" {}\n");
    assert_snapshot!(node.run(&["plan", "site.wasm.tar", "--policy", "policy.hcl"]), @"
    exit 65
    --- stderr
    error: the policy `policy.hcl` has 1 error
      1:1: unknown block `modul` in the policy
        hint: did you mean `module`?
    ");
}

#[test]
fn facts_prints_all_or_selected() {
    let node = node();
    assert_snapshot!(node.run(&["facts", "os"]), @r#"
    exit 0
    --- stdout
    {
      "family": "debian",
      "id": "testos",
      "id_like": [
        "debian"
      ],
      "pretty_name": "Test OS 12",
      "version_id": "12"
    }
    "#);
    assert_snapshot!(node.run(&["facts", "os.id"]), @r"
    exit 0
    --- stdout
    testos
    ");
    assert_snapshot!(node.run(&["facts", "os.famly", "--json"]), @r#"
    exit 64
    --- stdout
    {"record":"error","version":1,"seq":0,"command":"facts","exit":64,"outcome":"usage","error":{"causes":[],"hint":"did you mean `family`?","message":"unknown fact `os.famly`"}}
    --- stderr
    usage error: unknown fact `os.famly`
    hint: did you mean `family`?
    "#);
    let whole: serde_json::Value =
        serde_json::from_str(&node.run(&["facts"]).success().stdout).unwrap();
    assert_eq!(whole["os"]["id"], "testos");
}

#[test]
fn target_takes_facts_records() {
    let node = node();
    node.write("site.hcl", "\u{feff}resource \"file\" \"a\" {\n  path    = \"/etc/${facts.os.id}\"\n  content = \"x\"\n}\n");
    let compiled = |arguments: &[&str]| {
        node.write("facts.json", format!("\u{feff}{}", node.run(arguments).success().stdout));
        node.run(&["compile", "site.hcl", "-o", "site.wasm.tar", "--target", "facts.json"])
    };
    let (records, text) = (compiled(&["facts", "--json"]), compiled(&["facts"]));
    assert_eq!(records.success().stdout, text.success().stdout);
    assert_snapshot!(compiled(&["facts", "os", "--json"]), @r"
    exit 65
    --- stderr
    error: `facts.json` does not contain the facts of a node
    hint: create the file on the node: `runtime facts > FACTS.json`
    ");
}

#[test]
fn targeted_bundle_needs_matching_facts() {
    let node = node();
    let facts = node.run(&["facts"]).success();
    node.write("facts.json", facts.stdout);
    node.write(
        "site.hcl",
        "resource \"file\" \"a\" {\n  path    = \"/etc/${facts.os.id}\"\n  content = \"x\"\n}\n",
    );
    node.run(&["compile", "site.hcl", "-o", "site.wasm.tar", "--target", "facts.json"]).success();
    node.run(&["apply", "site.wasm.tar"]).success();
    assert_eq!(node.read("root/etc/testos"), "x");
    node.write("root/etc/os-release", "ID=another\n");
    assert_snapshot!(node.run(&["apply", "site.wasm.tar"]), @r#"
    exit 4
    --- stderr
    refused: the bundle was compiled for another node: `facts.os.id` is "another" here, not "testos"
    hint: compile the manifest with `--target` and the facts of this node
    "#);
}

#[test]
fn apply_starts_one_engine_and_loads_each_module_once() {
    let node = node();
    let file = "manifest {\nname = \"site\"\nremoved = \"delete\"\n}\nresource \"file\" \"a\" {\npath = \"/etc/a\"\ncontent = \"a\"\n}\n";
    let line = "resource \"line\" \"b\" {\npath = \"/etc/hostname\"\nline = \"# b\"\n}\n";
    // The second run needs `line` only for its removal.
    for manifest in [format!("{file}{line}"), file.to_owned()] {
        node.write("site.hcl", manifest);
        let mut apply = node.command(&["apply", "site.hcl", "--detailed-exitcode"]);
        let output = apply.env("RUNTIME_LOG", "text").output().unwrap();
        let log = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.code(), Some(2), "{log}");
        let events = [
            "started an engine",
            "loaded a module",
            "a module module=file",
            "a module module=line",
        ];
        assert_eq!(events.map(|event| log.matches(event).count()), [1, 2, 1, 1], "{log}");
    }
}

mod root {
    use super::*;

    #[test]
    #[ignore = "needs root"]
    fn executable_provides_custom_fact() {
        let node = node();
        let busybox = std::fs::read("/bin/busybox")
            .expect("this test needs Debian's package `busybox-static`");
        let script = "root/etc/runtime/facts.d/rack.sh";
        node.write("root/bin/sh", busybox);
        node.write(script, "#!/bin/sh\necho '{\"row\": 4}'\n");
        for name in ["root/bin/sh", script] {
            std::fs::set_permissions(
                node.path(name),
                std::os::unix::fs::PermissionsExt::from_mode(0o755),
            )
            .unwrap();
        }
        node.write(
        "site.hcl",
        "resource \"file\" \"a\" {\n  path    = \"/etc/rule\"\n  content = \"rule ${facts.custom.rack.row}\"\n}\n",
    );
        node.run(&["compile", "site.hcl", "-o", "site.wasm.tar"]).success();
        node.run(&["apply", "site.wasm.tar"]).success();
        assert_eq!(node.read("root/etc/rule"), "rule 4");
        assert_eq!(node.run(&["facts", "custom.rack.row"]).success().stdout, "4\n");
        node.write(script, "#!/bin/sh\nexit 3\n");
        let output = node.run(&["apply", "site.wasm.tar"]).to_string();
        assert!(
            output.contains("`/etc/runtime/facts.d/rack.sh`: the program exited with code 3"),
            "{output}"
        );
    }
}
