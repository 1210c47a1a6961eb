//! Checks that found nothing to do are not repeated if their host calls give the same answers.

use std::fs::{self, File, FileTimes};
use std::io::Read as _;
use std::os::unix::fs::symlink;
use std::process::{Command, Stdio};
use std::time::Duration;

use runtime_model::report::{Outcome, Report, RunMode};
use runtime_node::NodeRequest;
use testkit::InProcessNode;
use testkit::in_process_node::{
    Recorder, apply, assert_all, error_code, error_message, of, outcomes,
};
use testkit::mount::Mount;

const SITE: &str = r#"
resource "file" "a" {
  path    = "/srv/a"
  content = "one\n"
  owner   = "web"
  mode    = "0644"
}

resource "file" "b" {
  path   = "/srv/b"
  ensure = "symlink"
  target = "a"
}
"#;

/// Returns a node after its first apply.
fn converged() -> InProcessNode {
    let node = InProcessNode::new();
    node.compile("site", SITE);
    assert_all(&node.apply("site"), Outcome::Changed);
    node
}

/// Returns the resources whose module ran.
fn checked(report: &Report) -> Vec<String> {
    let ran = report.resources.iter().filter(|resource| {
        resource.limits.as_ref().is_some_and(|limits| limits.memory_used_bytes > 0)
    });
    ran.map(|resource| resource.id.to_string()).collect()
}

#[test]
#[ignore = "needs root"]
fn module_runs_only_after_change() {
    let node = converged();
    assert_eq!(checked(&node.noop("site")), [""; 0]);
    assert_eq!(checked(&node.apply("site")), [""; 0]);
    fs::remove_file(node.rooted("/srv/b")).unwrap();
    let plan = node.noop("site");
    assert_eq!(
        (checked(&plan), outcomes(&plan)),
        (vec!["file.b".to_owned()], vec!["file.a unchanged".into(), "file.b would-change".into()])
    );
    let _ = node.apply("site");
    assert_eq!(checked(&node.noop("site")), [""; 0], "the object is as it was");

    // Another state is checked again, and so is a node with other accounts.
    node.compile("site", &SITE.replace("0644", "0600"));
    assert_eq!(checked(&node.noop("site")), ["file.a"]);
    node.compile("site", SITE);
    node.write("root/etc/passwd", "root:x:0:0::/root:/bin/sh\nweb:x:34:34::/srv:/bin/false\n");
    assert_eq!(of(&node.noop("site"), "file.a").outcome, Outcome::WouldChange);
}

#[test]
#[ignore = "needs root"]
fn damaged_traces_are_ignored() {
    let node = converged();
    let file = node.path("state/traces-site");
    let mut bytes = fs::read(&file).unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    for damaged in [bytes, Vec::new(), vec![0; 100]] {
        fs::write(&file, damaged).unwrap();
        assert_eq!(checked(&node.noop("site")), ["file.a", "file.b"]);
    }
}

#[test]
#[ignore = "needs root"]
fn restored_size_and_time_hide_no_change() {
    let node = converged();
    settle(&node);
    assert_eq!(node.noop("site").files_read, 0);
    let path = node.rooted("/srv/a");
    let modified = fs::metadata(&path).unwrap().modified().unwrap();
    fs::write(&path, "two\n").unwrap();
    File::options()
        .write(true)
        .open(&path)
        .unwrap()
        .set_times(FileTimes::new().set_modified(modified))
        .unwrap();
    assert_eq!(of(&node.noop("site"), "file.a").outcome, Outcome::WouldChange);
}

fn full_plan(node: &InProcessNode) -> Report {
    apply(&full_request(node), &Recorder::default()).unwrap()
}

fn full_request(node: &InProcessNode) -> NodeRequest {
    let mut request = node.request("site", RunMode::Noop);
    request.walk.full = true;
    request
}

#[test]
#[ignore = "needs root"]
fn full_finds_write_through_memory_map() {
    // Only the first write to a mapped page sets the times.
    const WRITER: &str = "import mmap, sys
with open(sys.argv[1], 'r+b') as file, mmap.mmap(file.fileno(), 0) as page:
    page[:3] = b'one'
    print(flush=True)
    sys.stdin.read()
    page[:3] = b'two'";
    let node = converged();
    let mut command = Command::new("python3");
    command
        .args(["-c", WRITER])
        .arg(node.rooted("/srv/a"))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped());
    let mut writer = command.spawn().unwrap();
    writer.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
    settle(&node);
    assert_eq!(node.noop("site").files_read, 0);
    assert!(writer.wait().unwrap().success());
    assert_eq!(of(&full_plan(&node), "file.a").outcome, Outcome::WouldChange);

    let save_plan = Some(node.path("plan"));
    let _ = apply(&NodeRequest { save_plan, ..full_request(&node) }, &Recorder::default()).unwrap();
    let approved = Some(runtime_node::read_plan(&node.path("plan")).unwrap());
    let _ = apply(
        &NodeRequest { approved, ..node.request("site", RunMode::Apply) },
        &Recorder::default(),
    )
    .unwrap();
    assert_eq!(node.read("/srv/a"), "one\n");
}

#[test]
#[ignore = "needs root"]
fn files_on_fuse_are_always_read() {
    let node = converged();
    let _mount = Mount::fuse(&node.rooted("/srv"));
    settle(&node);
    assert_eq!(node.noop("site").files_read, 1);
}

#[test]
#[ignore = "needs root"]
fn failed_resource_loses_trace() {
    let node = converged();
    let accounts = node.read("/etc/passwd");
    node.write("root/etc/passwd", "");
    assert_ne!(of(&node.apply("site"), "file.a").outcome, Outcome::Unchanged);
    node.write("root/etc/passwd", accounts);
    assert!(checked(&node.noop("site")).contains(&"file.a".to_owned()));
}

#[test]
#[ignore = "needs root"]
fn change_within_same_second_is_found() {
    let node = converged();
    let path = node.rooted("/srv/a");
    let modified = fs::metadata(&path).unwrap().modified().unwrap();
    fs::write(&path, "two\n").unwrap();
    File::options().write(true).open(&path).unwrap().set_modified(modified).unwrap();
    assert_eq!(of(&node.noop("site"), "file.a").outcome, Outcome::WouldChange);
}

#[test]
#[ignore = "needs root"]
fn option_and_policy_read_known_files() {
    let mut node = converged();
    settle(&node);
    assert_eq!((node.noop("site").files_read, full_plan(&node).files_read), (0, 1));
    node.set_policy("checks {\n  full = true\n}\n");
    assert_eq!(node.apply("site").files_read, 1);
    assert_eq!(node.noop("site").files_read, 1);
}

/// Applies the manifest once the content of all files can be known.
fn settle(node: &InProcessNode) {
    std::thread::sleep(Duration::from_millis(2_100));
    let _ = node.apply("site");
}

#[test]
#[ignore = "needs root"]
fn repeated_check_sees_directory_that_the_run_has_replaced() {
    const SITE: &str = r#"
        resource "file" "first" {
          path    = "/srv/current/first"
          content = "one"
        }

        resource "file" "link" {
          path   = "/srv/current"
          ensure = "symlink"
          target = "1"
        }

        resource "file" "second" {
          path    = "/srv/current/second"
          content = "two"
        }
    "#;
    let node = InProcessNode::new();
    ["/srv/1", "/srv/2"].iter().for_each(|path| fs::create_dir(node.rooted(path)).unwrap());
    for target in ["\"1\"", "\"1\"", "\"2\""] {
        node.compile("site", &SITE.replace("\"1\"", target));
        let _ = node.apply("site");
    }
    assert_eq!(
        (node.read("/srv/2/first"), node.read("/srv/2/second")),
        ("one".into(), "two".into())
    );
}

#[test]
#[ignore = "needs root"]
fn gates_follow_node() {
    let gated = |condition: &str| {
        SITE.replace(
            "target = \"a\"",
            &format!("target = \"a\"\n  meta {{\n    control {{ if = {condition} }}\n  }}"),
        )
    };
    for (condition, file) in [
        ("facts.hostname == \"open\"", "root/etc/hostname"),
        ("path_exists(\"/open\")", "root/open"),
    ] {
        let node = InProcessNode::new();
        node.write("root/etc/hostname", "closed\n");
        node.compile("site", &gated(condition));
        let _ = node.apply("site");
        assert_eq!(of(&node.noop("site"), "file.b").outcome, Outcome::Skipped);
        node.write(file, "open\n");
        assert_eq!(of(&node.noop("site"), "file.b").outcome, Outcome::WouldChange);
    }
}

#[test]
#[ignore = "needs root"]
fn damage_of_known_bundle_is_found() {
    let node = converged();
    settle(&node);
    let mut bytes = fs::read(node.bundle("site")).unwrap();
    bytes[512] ^= 1;
    fs::write(node.bundle("site"), bytes).unwrap();
    let error = error_message(&node.try_noop("site").unwrap_err());
    assert!(error.contains("digest"), "{error}");
}

#[test]
#[ignore = "needs root"]
fn repeated_run_checks_denied_directories() {
    let mut node = converged();
    node.set_policy("deny {\n  files = [\"/private/**\"]\n}\n");
    let _ = node.apply("site");
    symlink("srv", node.rooted("/private")).unwrap();
    assert_eq!(of(&node.noop("site"), "file.a").outcome, Outcome::Refused);
}

#[test]
#[ignore = "needs root"]
fn waiting_run_sees_changes_of_earlier_run() {
    const RENAME: &str = r#"
        resource "file" "name" {
          path    = "/etc/hostname"
          content = "new\n"
        }

        resource "file" "copy" {
          path    = "/srv/name"
          content = facts.hostname
        }
    "#;
    let node = InProcessNode::new();
    node.write("root/etc/hostname", "new\n");
    node.compile("site", RENAME);
    let _ = node.apply("site");
    node.write("root/etc/hostname", "old\n");
    // With this lock, both runs can read the old name, but neither can apply.
    let reader = File::open(node.path("state/lock")).unwrap();
    reader.lock_shared().unwrap();
    std::thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| {
                while node.try_apply("site").is_err_and(|error| error_code(&error) == 75) {}
            });
        }
        std::thread::sleep(Duration::from_millis(500));
        drop(reader);
    });
    assert_eq!(
        (node.read("/etc/hostname"), node.read("/srv/name")),
        ("new\n".into(), "new".into())
    );
}
