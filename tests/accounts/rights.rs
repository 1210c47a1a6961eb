//! Account changes that no policy can allow, and built-in types that a policy restricts.

use testkit::in_process_node::{error_message, of};

use crate::accounts::node::{account_files, node};

#[test]
fn root_account_cannot_be_changed() {
    let node = node();
    let before = account_files(&node);
    for (kind, manifest) in [
        ("user", "resource \"user\" \"root\" {\n  name = \"root\"\n  ensure = \"absent\"\n}\n"),
        ("user", "resource \"user\" \"root\" {\n  name = \"root\"\n  uid = 7\n}\n"),
        ("group", "resource \"group\" \"root\" {\n  name = \"root\"\n  ensure = \"absent\"\n}\n"),
    ] {
        node.compile("site", manifest);
        let report = node.apply("site");
        let failure = of(&report, &format!("{kind}.root")).failure.as_ref().unwrap();
        assert!(failure.message.contains("has the id 0"), "{}", failure.message);
    }
    assert_eq!(account_files(&node), before);
}

#[test]
fn home_needs_root_owned_parents() {
    let node = node();
    std::fs::create_dir(node.rooted("/srv/open")).unwrap();
    std::os::unix::fs::chown(node.rooted("/srv/open"), Some(1500), None).unwrap();
    node.compile("site", "resource \"user\" \"web\" {\n  name = \"web\"\n  home = \"/srv/open/web\"\n  manage_home = true\n}\n");
    let report = node.apply("site");
    let failure = of(&report, "user.web").failure.as_ref().unwrap();
    assert!(
        failure.message.contains("`/srv/open` can be changed by users other than root"),
        "{}",
        failure.message
    );
    assert!(!account_files(&node)[0].contains("web"));
}

#[test]
fn only_own_home_is_removed() {
    let node = node();
    std::fs::create_dir_all(node.rooted("/home/bob")).unwrap();
    node.write("root/home/bob/file", "bob's\n");
    std::os::unix::fs::chown(node.rooted("/home/bob"), Some(1500), None).unwrap();
    let before = account_files(&node);
    for (name, home) in
        [("nobodyelse", "/etc"), ("nobodyelse", "/home/bob"), ("bob", "/etc"), ("bob", "/home")]
    {
        node.compile(
            "site",
            &format!(
                "resource \"user\" \"a\" {{\n  name = \"{name}\"\n  ensure = \"absent\"\n  home = \"{home}\"\n  manage_home = true\n}}\n"
            ),
        );
        for report in [node.noop("site"), node.apply("site")] {
            let failure = of(&report, "user.a")
                .failure
                .as_ref()
                .unwrap_or_else(|| panic!("{name} {home}: {report:?}"));
            assert!(failure.message.contains("cannot be removed"), "{}", failure.message);
        }
    }
    assert_eq!(account_files(&node), before);
    assert_eq!(node.read("/home/bob/file"), "bob's\n");
    node.compile(
        "site",
        "resource \"user\" \"a\" {\n  name = \"bob\"\n  ensure = \"absent\"\n  home = \"/home/bob\"\n  manage_home = true\n}\n",
    );
    assert!(of(&node.apply("site"), "user.a").failure.is_none());
    assert!(!node.rooted("/home/bob").exists() && node.rooted("/home").exists());
}

#[test]
fn policy_restricts_built_in_user_type() {
    let mut node = node();
    node.set_policy("module \"user\" {\n  accounts {\n    users = [\"web*\"]\n    groups = [\"www\"]\n    verbs = [\"create\", \"modify\", \"join\"]\n  }\n}\n");
    node.compile("site", "resource \"user\" \"bob\" {\n  name = \"bob\"\n  comment = \"B\"\n}\n");
    let error = error_message(&node.try_apply("site").expect_err("the input must be rejected"));
    assert!(error.contains("bob"), "{error}");
    node.compile(
        "site",
        "resource \"user\" \"web\" {\n  name = \"web\"\n  groups = [\"adm\"]\n}\n",
    );
    let error = error_message(&node.try_apply("site").expect_err("the input must be rejected"));
    assert!(error.contains("adm"), "{error}");
    node.compile(
        "site",
        "resource \"user\" \"web\" {\n  name = \"web\"\n  manage_home = false\n}\n",
    );
    assert!(of(&node.apply("site"), "user.web").failure.is_none());
}
