//! Contradictory declarations of users and groups. They are rejected before any change, and the
//! error names both resources.

use runtime_model::report::EffectClass;
use testkit::InProcessNode;
use testkit::in_process_node::{error_code, error_message, of};

use crate::accounts::node::{account_files, node};

/// Returns the error with which `manifest` fails to compile.
#[track_caller]
fn compile_error(manifest: &str) -> String {
    error_message(
        &InProcessNode::new()
            .try_compile("site", manifest)
            .expect_err("the input must be rejected"),
    )
}

fn resource(kind: &str, label: &str, attributes: &str) -> String {
    format!("resource \"{kind}\" \"{label}\" {{\n{attributes}\n}}\n")
}

#[test]
fn user_in_absent_group_is_rejected() {
    let group = resource("group", "www", "  name = \"www\"\n  ensure = \"absent\"");
    for how in ["group = \"www\"", "groups = [\"www\"]"] {
        let text = compile_error(
            &(group.clone() + &resource("user", "web", &format!("  name = \"web\"\n  {how}"))),
        );
        assert!(text.contains("the user joins `group.www`, which is declared absent"), "{text}");
    }
}

#[test]
fn membership_declared_twice_is_rejected() {
    let group = resource("group", "www", "  name = \"www\"\n  members = [\"web\"]");
    let user = |how: &str| resource("user", "web", &format!("  name = \"web\"\n  {how}"));
    let primary = compile_error(&(group.clone() + &user("group = \"www\"")));
    assert!(
        primary.contains("`user.web` is listed in `members` and also joins this group itself"),
        "{primary}"
    );
    let other = compile_error(&(group + &user("groups = [\"www\"]")));
    assert!(other.contains("group.www") && other.contains("user.web"), "{other}");
}

#[test]
fn absent_group_member_is_rejected() {
    let member = resource("group", "www", "  name = \"www\"\n  members = [\"web\"]")
        + &resource("user", "web", "  name = \"web\"\n  ensure = \"absent\"");
    let text = compile_error(&member);
    assert!(text.contains("`user.web` is listed in `members` but declared absent"), "{text}");
}

#[test]
fn duplicate_id_is_rejected() {
    let node = node();
    let before = account_files(&node);
    for (kind, id, message) in [
        ("user", "uid", "more than one user has the id 812"),
        ("group", "gid", "more than one group has the id 812"),
    ] {
        let manifest = resource(kind, "a", &format!("  name = \"a\"\n  {id} = 812"))
            + &resource(kind, "b", &format!("  name = \"b\"\n  {id} = 812"));
        node.compile("site", &manifest);
        let error = node.try_apply("site").expect_err("the run is refused");
        assert_eq!(error_code(&error), 4);
        assert!(error_message(&error).contains(message), "{}", error_message(&error));
    }
    assert_eq!(account_files(&node), before);
}

#[test]
fn existing_user_id_counts_as_duplicate() {
    let node = node();
    let manifest = resource("user", "a", "  name = \"a\"\n  uid = 1500")
        + &resource("user", "bob", "  name = \"bob\"");
    node.compile("site", &manifest);
    let error = node.try_apply("site").expect_err("the run is refused");
    assert!(
        error_message(&error).contains("more than one user has the id 1500"),
        "{}",
        error_message(&error)
    );
}

#[test]
fn taken_uid_fails_without_changes() {
    let node = node();
    let before = account_files(&node);
    node.compile("site", &resource("user", "a", "  name = \"a\"\n  uid = 1500"));
    let report = node.apply("site");
    let failure = of(&report, "user.a").failure.as_ref().unwrap();
    assert!(failure.message.contains("UID 1500 is not unique"), "{}", failure.message);
    assert_eq!(failure.effect, EffectClass::BeforeChange);
    assert_eq!(account_files(&node), before);
}

#[test]
fn unknown_groups_and_members_fail() {
    let node = node();
    let before = account_files(&node);
    node.compile(
        "site",
        &(resource("user", "a", "  name = \"a\"\n  groups = [\"nobody\"]")
            + &resource("group", "g", "  name = \"g\"\n  members = [\"nobody\"]")),
    );
    let report = node.apply("site");
    let message = |id: &str| of(&report, id).failure.as_ref().unwrap().message.clone();
    assert!(
        message("user.a").ends_with("the group `nobody` does not exist on this node"),
        "{}",
        message("user.a")
    );
    assert!(
        message("group.g").ends_with("the user `nobody` does not exist on this node"),
        "{}",
        message("group.g")
    );
    assert_eq!(account_files(&node), before);
}
