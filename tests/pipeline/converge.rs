//! An apply creates the declared state. A second one finds nothing to do.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown, symlink};
use std::os::unix::process::CommandExt as _;
use std::process::Command;

use runtime_model::report::{Action, Outcome, RunMode};
use testkit::InProcessNode;
use testkit::in_process_node::{Recorder, assert_all, exit_code, of, outcomes};

/// One resource of each kind: a file to create, to change, to replace and to remove, a directory,
/// a link, and a file that is already correct.
const EVERYTHING: &str = r#"
resource "file" "directory" {
  path   = "/srv/site"
  ensure = "directory"
  mode   = "0750"
  owner  = 12
  group  = "web"
}

resource "file" "made" {
  path    = "${file.directory.path}/made"
  content = "made\n"
  owner   = "web"
  group   = 34
  mode    = "u=rw,g=r,o="
}

resource "file" "changed" {
  path    = "/srv/changed"
  content = "new\n"
}

resource "file" "mode_alone" {
  path = "/srv/mode_alone"
  mode = "0600"
}

resource "file" "link" {
  path   = "${file.directory.path}/link"
  ensure = "symlink"
  target = "made"
}

resource "file" "gone" {
  path   = "/srv/gone"
  ensure = "absent"
}

resource "file" "forced" {
  path    = "/srv/forced"
  content = "a file now\n"
  force   = true
}

resource "file" "right" {
  path    = "/srv/right"
  content = "right\n"
}
"#;

/// Returns a node that differs from the manifest above.
fn node() -> InProcessNode {
    let node = InProcessNode::new();
    node.write("root/srv/changed", "old\n");
    node.write("root/srv/mode_alone", "left as it is\n");
    node.write("root/srv/gone", "");
    node.write("root/srv/right", "right\n");
    fs::create_dir_all(node.rooted("/srv/forced/with/things")).unwrap();
    node.compile("site", EVERYTHING);
    node
}

fn facts_of(node: &InProcessNode, path: &str) -> (u32, u32, u32) {
    let metadata = fs::symlink_metadata(node.rooted(path)).unwrap();
    (metadata.mode() & 0o7777, metadata.uid(), metadata.gid())
}

#[test]
fn parallelism_does_not_change_result() {
    let ends: Vec<_> = [1, 16]
        .into_iter()
        .map(|parallelism| {
            let node = node();
            let mut request = node.request("site", RunMode::Apply);
            request.walk.parallelism = parallelism;
            let report = testkit::in_process_node::apply(&request, &Recorder::default()).unwrap();
            (node.state(), outcomes(&report), node.ledger().claims)
        })
        .collect();
    assert!(
        ends[0].0.differences(&ends[1].0).is_empty(),
        "{:?}",
        ends[0].0.differences(&ends[1].0)
    );
    assert_eq!((&ends[0].1, &ends[0].2), (&ends[1].1, &ends[1].2));
}

#[test]
fn hard_link_keeps_old_content() {
    let node = node();
    fs::hard_link(node.rooted("/srv/changed"), node.rooted("/srv/other_name")).unwrap();
    let _ = node.apply("site");
    assert_eq!(
        (node.read("/srv/changed"), node.read("/srv/other_name")),
        ("new\n".into(), "old\n".into())
    );
}

#[test]
fn removing_full_directory_needs_force() {
    let node = InProcessNode::new();
    fs::create_dir(node.rooted("/srv/full")).unwrap();
    node.write("root/srv/full/kept", "");
    node.compile(
        "site",
        "resource \"file\" \"full\" {\n  path = \"/srv/full\"\n  ensure = \"absent\"\n}\n",
    );
    let before = node.state();
    let report = node.apply("site");
    let failure = of(&report, "file.full").failure.clone().unwrap();
    assert_eq!(
        (failure.message.as_str(), failure.attribute.as_deref()),
        ("the directory is not empty", Some("force"))
    );
    assert_eq!((exit_code(&report, false), node.state()), (1, before));
    node.ledger().assert_settled();
}

#[test]
fn unknown_owner_fails_without_changes() {
    let node = InProcessNode::new();
    node.compile(
        "site",
        "resource \"file\" \"a\" {\n  path = \"/srv/a\"\n  owner = \"nobody_here\"\n}\n",
    );
    let report = node.apply("site");
    let failure = of(&report, "file.a").failure.clone().unwrap();
    assert_eq!(failure.message, "the user in `owner` does not exist on this node");
    assert!(!node.rooted("/srv/a").exists());
}

/// Not even root can resolve this path, because it contains a loop of symbolic links.
#[test]
fn unresolvable_path_is_not_absent() {
    let node = InProcessNode::new();
    symlink("loop", node.rooted("/srv/loop")).unwrap();
    let absent = "resource \"file\" \"a\" {\n  path = \"/srv/loop/a\"\n  ensure = \"absent\"\n}\n";
    node.compile("site", absent);
    let report = node.apply("site");
    assert_eq!(of(&report, "file.a").outcome, Outcome::Failed, "{report:?}");
}

mod root {
    use super::*;

    #[test]
    #[ignore = "needs root"]
    fn apply_creates_declared_state() {
        let node = node();
        fs::set_permissions(node.rooted("/srv/changed"), fs::Permissions::from_mode(0o640))
            .unwrap();
        let report = node.apply("site");
        let actions: Vec<Action> =
            ["directory", "made", "changed", "mode_alone", "link", "gone", "forced", "right"]
                .iter()
                .map(|name| of(&report, &format!("file.{name}")).action)
                .collect();
        use Action::{Create, Delete, Replace, Unchanged, Update};
        assert_eq!(
            actions,
            [Create, Create, Update, Update, Create, Delete, Replace, Unchanged],
            "{report:?}"
        );
        assert_eq!(facts_of(&node, "/srv/site"), (0o750, 12, 33));
        assert_eq!(
            (node.read("/srv/site/made"), facts_of(&node, "/srv/site/made")),
            ("made\n".into(), (0o640, 33, 34))
        );
        assert_eq!(
            (node.read("/srv/changed"), facts_of(&node, "/srv/changed")),
            ("new\n".into(), (0o640, 0, 0))
        );
        assert_eq!(
            (node.read("/srv/mode_alone"), facts_of(&node, "/srv/mode_alone").0),
            ("left as it is\n".into(), 0o600)
        );
        assert_eq!(fs::read_link(node.rooted("/srv/site/link")).unwrap().to_str(), Some("made"));
        assert!(fs::symlink_metadata(node.rooted("/srv/gone")).is_err());
        assert_eq!(node.read("/srv/forced"), "a file now\n");
        assert_eq!((exit_code(&report, false), exit_code(&report, true)), (0, 2));
        let ledger = node.ledger();
        ledger.assert_settled();
        assert_eq!(
            ledger.intents.len(),
            7,
            "only changes may have an intent, one each: {ledger:?}"
        );
        assert_eq!(ledger.endings, [Some("converged".to_owned())]);
        assert_eq!(node.state().staged(), [] as [&std::path::Path; 0]);
    }

    /// Root can read everything, so another user runs the program. That user may be unable to access
    /// the build directory, so the program is copied.
    #[test]
    #[ignore = "needs root"]
    fn permission_denied_is_not_absence() {
        let node = InProcessNode::new();
        let program = node.path("runtime");
        fs::copy(env!("CARGO_BIN_EXE_runtime"), &program)
            .expect("there is room for a copy of the program");
        let user = 65_534;
        fs::create_dir(node.rooted("/srv/closed")).unwrap();
        node.write("root/srv/closed/kept", "kept\n");
        let absent =
            "resource \"file\" \"a\" {\n  path = \"/srv/closed/kept\"\n  ensure = \"absent\"\n}\n";
        node.compile("site", absent);
        fs::set_permissions(node.rooted("/srv/closed"), fs::Permissions::from_mode(0o700)).unwrap();
        fs::set_permissions(node.directory(), fs::Permissions::from_mode(0o755)).unwrap();
        fs::create_dir(node.path("state")).unwrap();
        chown(node.path("state"), Some(user), Some(user)).unwrap();
        for verb in ["plan", "apply"] {
            let mut command = Command::new(&program);
            command
                .env_clear()
                .env("TMPDIR", "/tmp")
                .uid(user)
                .gid(user)
                .arg(verb)
                .arg(node.bundle("site"));
            command.arg("--root").arg(node.path("root")).arg("--state-dir").arg(node.path("state"));
            let output = command
                .output()
                .expect("a directory for temporary files can be reached by every user");
            let output_text = String::from_utf8_lossy(&output.stdout).into_owned()
                + &String::from_utf8_lossy(&output.stderr);
            assert_eq!(output.status.code(), Some(1), "{verb}: {output_text}");
            assert!(
                output_text.to_lowercase().contains("permission denied"),
                "{verb}: {output_text}"
            );
        }
        assert_eq!(node.read("/srv/closed/kept"), "kept\n");
    }

    #[test]
    #[ignore = "needs root"]
    fn second_apply_writes_nothing() {
        let node = node();
        let _ = node.apply("site");
        let before = node.exact();
        let report = node.apply("site");
        assert_all(&report, Outcome::Unchanged);
        assert!(
            report.resources.iter().all(|resource| resource.changes.is_empty() && !resource.drift),
            "{report:?}"
        );
        assert_eq!(exit_code(&report, true), 0);
        assert_eq!(node.exact(), before, "times and inodes must not change");
        assert_eq!(node.ledger().intents.len(), 7, "no intent without a change");
    }
}
