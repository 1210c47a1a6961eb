//! A file that is a mount point, such as `/etc/hosts` in a container. It can only be written in
//! place.

use runtime_model::report::{Outcome, Report};
use testkit::InProcessNode;
use testkit::in_process_node::{assert_all, of};
use testkit::mount::Mount;

/// Returns a node whose `/etc/hosts` is a mount point, and a manifest for this file with `more`
/// attributes.
fn node(more: &str) -> (InProcessNode, Mount) {
    let node = InProcessNode::new();
    node.write("hosts", "127.0.0.1 localhost\n");
    node.write("root/etc/hosts", "");
    node.compile(
        "site",
        &format!("resource \"file\" \"hosts\" {{\n  path = \"/etc/hosts\"\n  {more}\n}}\n"),
    );
    let mount = Mount::bind(&node.path("hosts"), &node.rooted("/etc/hosts"));
    (node, mount)
}

fn reason(report: &Report) -> &str {
    &of(report, "file.hosts").changes[0].reason
}

#[test]
#[ignore = "needs root"]
fn mounted_file_is_written_in_place() {
    let (node, _mount) = node("content = \"127.0.0.1 db1\\n\"");
    assert_eq!(
        reason(&node.noop("site")),
        "the content differs; the file is overwritten in place, not atomically, because it is a mount point"
    );
    assert_all(&node.apply("site"), Outcome::Changed);
    assert_eq!(std::fs::read_to_string(node.path("hosts")).unwrap(), "127.0.0.1 db1\n");
    assert_all(&node.apply("site"), Outcome::Unchanged);
}

#[test]
#[ignore = "needs root"]
fn mounted_file_cannot_be_removed() {
    let (node, _mount) = node("ensure = \"absent\"");
    for report in [node.noop("site"), node.apply("site")] {
        let failure = of(&report, "file.hosts").failure.as_ref().unwrap();
        assert!(failure.message.ends_with("it is a mount point"), "{failure:?}");
        assert_eq!(failure.effect, runtime_model::report::EffectClass::BeforeChange);
    }
    assert_eq!(node.read("/etc/hosts"), "127.0.0.1 localhost\n");
}
