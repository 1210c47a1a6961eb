//! Removal of a user's home directory, and the cases in which it must stay.

use std::fs;
use std::os::unix::fs::chown;

use runtime_model::report::{EffectClass, Outcome, Report};
use testkit::InProcessNode;
use testkit::in_process_node::{assert_all, of};
use testkit::mount::Mount;

use crate::accounts::node::{account_files, line, node};

const GONE: &str = "resource \"user\" \"first\" {
  name        = \"first\"
  ensure      = \"absent\"
  home        = \"/srv/app\"
  manage_home = true
}
";

/// Returns a node with the user `first`, whose home directory contains a file.
fn with_first() -> InProcessNode {
    let node = node();
    add_user(&node, "first", 1601, "/srv/app");
    node.write("root/srv/app/file", "data\n");
    node.compile("site", GONE);
    node
}

fn add_user(node: &InProcessNode, name: &str, id: u32, home: &str) {
    let passwd = node.read("/etc/passwd");
    node.write("root/etc/passwd", format!("{passwd}{name}:x:{id}:{id}::{home}:/bin/sh\n"));
    fs::create_dir_all(node.rooted(home)).unwrap();
    chown(node.rooted(home), Some(id), None).unwrap();
}

#[track_caller]
fn assert_refused(report: &Report, message: &str) {
    let failure = of(report, "user.first").failure.as_ref().unwrap_or_else(|| panic!("{report:?}"));
    assert!(failure.message.contains(message), "{failure:?}");
    assert_eq!(failure.effect, EffectClass::BeforeChange);
}

#[test]
fn home_containing_another_is_kept() {
    let node = with_first();
    add_user(&node, "third", 1603, "/srv/app/third");
    let before = account_files(&node);
    for report in [node.noop("site"), node.apply("site")] {
        assert_refused(
            &report,
            "`/srv/app` cannot be removed: it belongs to `third` or contains their home",
        );
    }
    assert_eq!(account_files(&node), before);
    assert!(node.rooted("/srv/app/third").exists());
}

#[test]
fn mount_in_home_blocks_removal() {
    let node = with_first();
    fs::create_dir(node.path("disk")).unwrap();
    fs::create_dir(node.rooted("/srv/app/disk")).unwrap();
    let mount = Mount::bind(&node.path("disk"), &node.rooted("/srv/app/disk"));
    for report in [node.noop("site"), node.apply("site")] {
        assert_refused(&report, "contains a mount point");
    }
    assert!(line(&node, "passwd", "first").is_some());
    drop(mount);
    assert_all(&node.apply("site"), Outcome::Changed);
    assert!(line(&node, "passwd", "first").is_none() && !node.rooted("/srv/app").exists());
}

#[test]
fn next_run_removes_leftover_home() {
    let node = with_first();
    let passwd = node.read("/etc/passwd");
    node.write(
        "root/etc/passwd",
        passwd
            .split_inclusive('\n')
            .filter(|line| !line.starts_with("first:"))
            .collect::<String>()
            .as_str(),
    );
    assert_all(&node.apply("site"), Outcome::Changed);
    assert!(!node.rooted("/srv/app").exists());
    assert_all(&node.apply("site"), Outcome::Unchanged);
}
