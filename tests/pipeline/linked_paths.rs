//! Two paths that are one object because of a symbolic link on the node. Only one resource can
//! manage it.

use std::os::unix::fs::symlink;

use runtime_model::report::Outcome;
use testkit::InProcessNode;
use testkit::in_process_node::{assert_all, error_code, error_message, of};

fn file(name: &str, path: &str, content: &str) -> String {
    format!("resource \"file\" \"{name}\" {{\n  path = \"{path}\"\n  content = \"{content}\"\n}}\n")
}

/// Returns a node whose `/etc/nginx` is a link to `/srv/nginx`.
fn node() -> InProcessNode {
    let node = InProcessNode::new();
    std::fs::create_dir(node.rooted("/srv/nginx")).unwrap();
    symlink("/srv/nginx", node.rooted("/etc/nginx")).unwrap();
    node
}

#[test]
fn linked_duplicate_refuses_every_run() {
    let node = node();
    node.compile(
        "site",
        &(file("linked", "/etc/nginx/a", "a") + &file("real", "/srv/nginx/a", "b")),
    );
    for error in [node.try_noop("site"), node.try_apply("site"), node.try_apply("site")]
        .map(Result::unwrap_err)
    {
        assert_eq!(error_code(&error), 4);
        assert_eq!(
            error_message(&error),
            "`file.real` of `site` cannot claim path `/srv/nginx/a`: already claimed by `file.linked` of `site`\n\
             hint: both are the same object on this node, for example through a symbolic link: declare it once"
        );
    }
    assert!(!node.rooted("/srv/nginx/a").exists());
}

#[test]
fn tree_behind_link_is_claimed() {
    let node = node();
    let tree = "resource \"file\" \"tree\" {\n  path = \"/etc/nginx/old\"\n  ensure = \"absent\"\n  force = true\n}\n";
    node.compile("site", &(tree.to_owned() + &file("inside", "/srv/nginx/old/a", "a")));
    assert_eq!(error_code(&node.try_apply("site").unwrap_err()), 4);
}

#[test]
fn manifests_cannot_contradict_through_link() {
    let node = node();
    node.compile("first", &file("linked", "/etc/nginx/a", "a"));
    node.compile("second", &file("real", "/srv/nginx/a", "b"));
    assert_all(&node.apply("first"), Outcome::Changed);
    let message = error_message(&node.try_apply("second").unwrap_err());
    for word in ["`/srv/nginx/a`", "`file.real` of `second`", "`file.linked` of `first`"] {
        assert!(message.contains(word), "{message}");
    }
    assert_eq!(node.read("/srv/nginx/a"), "a");
    assert_all(&node.apply("first"), Outcome::Unchanged);
}

/// The run itself creates the link, so the plan cannot know about it.
#[test]
fn link_created_during_run_is_detected() {
    let node = InProcessNode::new();
    std::fs::create_dir(node.rooted("/srv/nginx")).unwrap();
    // This is the content that `file.real` declares, so that it changes nothing before the other
    // resource runs.
    node.write("root/srv/nginx/a", "b");
    let link = "resource \"file\" \"link\" {\n  path = \"/etc/nginx\"\n  ensure = \"symlink\"\n  target = \"/srv/nginx\"\n}\n";
    node.compile(
        "site",
        &(link.to_owned()
            + &file("linked", "/etc/nginx/a", "a")
            + &file("real", "/srv/nginx/a", "b")),
    );
    let report = node.apply("site");
    let resource = of(&report, "file.linked");
    let failure = resource.failure.as_ref().unwrap();
    assert_eq!(resource.outcome, Outcome::Refused, "{failure:?}");
    assert!(
        failure
            .message
            .ends_with("`file.real` already claims the same object under the path `/srv/nginx/a`"),
        "{failure:?}"
    );
    assert_eq!(
        (of(&report, "file.real").outcome, node.read("/srv/nginx/a").as_str()),
        (Outcome::Unchanged, "b")
    );
    assert_eq!(
        error_code(&node.try_apply("site").unwrap_err()),
        4,
        "the next run must be refused before any change"
    );
}
