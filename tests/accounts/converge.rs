//! Convergence of users and groups: creation, drift repair and removal.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};

use runtime_model::report::{Action, Outcome, Report, RunMode};
use testkit::InProcessNode;
use testkit::in_process_node::{
    Recorder, apply, assert_all, error_message, exit_code, of, outcomes,
};

use crate::accounts::node::{
    HASH, OTHER_HASH, account_files, by_hand, hash, line, members, node, passwd,
    sorted_account_files,
};

const SITE: &str = r#"
variable "hash" {
  type      = string
  sensitive = true
  default   = "HASH"
}

resource "user" "web" {
  name          = "web"
  uid           = 812
  group         = "www"
  groups        = ["ssl", "staff"]
  membership    = "exact"
  comment       = "Web server"
  home          = "/srv/web"
  manage_home   = true
  shell         = "/bin/false"
  expires       = "2030-06-30"
  locked        = false
  password_hash = var.hash

  password_min_age       = 1
  password_max_age       = 90
  password_warn_days     = 7
  password_inactive_days = 30
}

resource "group" "www" {
  name = "www"
  gid  = 813
}

resource "group" "staff" {
  name   = "staff"
  system = true
}

resource "group" "admins" {
  name    = "adm"
  members = ["bob"]
}
"#;

fn site() -> String {
    SITE.replace("HASH", HASH)
}

/// Returns the changed attributes of each resource, such as `user.web: shell, uid`, sorted by
/// address.
fn changes(report: &Report) -> Vec<String> {
    let attributes = |resource: &runtime_model::report::ResourceReport| {
        resource
            .changes
            .iter()
            .map(|change| change.attribute.clone())
            .collect::<Vec<_>>()
            .join(", ")
    };
    let mut changes: Vec<String> = report
        .resources
        .iter()
        .map(|resource| format!("{}: {}", resource.id, attributes(resource)))
        .collect();
    changes.sort_unstable();
    changes
}

fn converged() -> InProcessNode {
    let node = node();
    node.compile("site", &site());
    assert_all(&node.apply("site"), Outcome::Changed);
    node
}

#[test]
fn plan_predicts_apply_exactly() {
    let node = node();
    node.compile("site", &site());
    let plan = node.noop("site");
    let expected = [
        "group.admins: members",
        "group.staff: ensure",
        "group.www: ensure, gid",
        "user.web: comment, ensure, expires, group, groups, home, locked, manage_home, password_hash, password_inactive_days, password_max_age, password_min_age, password_warn_days, shell, uid",
    ];
    assert_eq!(changes(&plan), expected);
    assert_eq!(
        (of(&plan, "user.web").action, of(&plan, "group.admins").action),
        (Action::Create, Action::Update)
    );
    let report = node.apply("site");
    assert_eq!(changes(&report), expected, "the apply must make the planned changes");
    assert_all(&report, Outcome::Changed);
    assert_eq!(passwd(&node, "web"), ["812", "813", "Web server", "/srv/web", "/bin/false"]);
    assert_eq!(hash(&node, "web"), HASH);
    let shadow = line(&node, "shadow", "web").unwrap();
    assert_eq!(
        shadow.split(':').skip(3).take(5).collect::<Vec<_>>(),
        ["1", "90", "7", "30", "22095"]
    );
    assert_eq!(members(&node, "ssl"), ["bob", "web"]);
    assert_eq!(
        (members(&node, "staff"), members(&node, "adm")),
        (vec!["web".to_owned()], vec!["bob".to_owned()])
    );
    assert_eq!(line(&node, "group", "web"), None, "the user must not get a group of the same name");
    let home = fs::metadata(node.rooted("/srv/web")).unwrap();
    assert_eq!((home.uid(), home.gid(), home.mode() & 0o7777), (812, 813, 0o700));
    assert!(node.read("/srv/web/.profile").contains("skeleton"));
    let before = node.exact();
    assert_all(&node.apply("site"), Outcome::Unchanged);
    assert_eq!(node.exact(), before, "the second run touches nothing");
    assert_eq!(exit_code(&node.noop("site"), true), 0);
}

#[test]
fn manual_changes_are_reported_and_repaired() {
    let node = converged();
    let right = sorted_account_files(&node);
    by_hand(
        &node,
        "/usr/sbin/usermod",
        &["--shell", "/bin/sh", "--comment", "", "--expiredate", "", "--groups", "adm", "web"],
    );
    by_hand(&node, "/usr/sbin/usermod", &["--lock", "web"]);
    by_hand(&node, "/usr/bin/chage", &["--maxdays", "99999", "--inactive", "-1", "web"]);
    by_hand(&node, "/usr/sbin/groupmod", &["--gid", "900", "www"]);
    fs::remove_dir_all(node.rooted("/srv/web")).unwrap();
    let plan = node.noop("site");
    let expected = [
        "group.admins: members",
        "group.staff: ",
        "group.www: gid",
        "user.web: comment, expires, groups, locked, manage_home, password_inactive_days, password_max_age, shell",
    ];
    assert_eq!(changes(&plan), expected);
    assert!(
        of(&plan, "user.web").drift
            && of(&plan, "group.www").drift
            && !of(&plan, "group.staff").drift
    );
    let report = node.apply("site");
    assert_eq!(changes(&report), expected);
    assert_eq!(of(&report, "user.web").outcome, Outcome::Changed, "{report:?}");
    assert_eq!(sorted_account_files(&node), right);
    let home = fs::metadata(node.rooted("/srv/web")).unwrap();
    assert_eq!((home.uid(), home.gid(), home.mode() & 0o7777), (812, 813, 0o700));
    assert_all(&node.apply("site"), Outcome::Unchanged);
}

#[test]
fn password_hash_is_never_reported() {
    let node = converged();
    by_hand(&node, "/usr/sbin/usermod", &["--password", OTHER_HASH, "web"]);
    let plan = node.noop("site");
    let change = &of(&plan, "user.web").changes[0];
    assert_eq!(
        (change.attribute.as_str(), &change.before, &change.after),
        ("password_hash", &None, &None)
    );
    assert_eq!(change.reason, "the password hash differs");
    assert_eq!(changes(&node.apply("site"))[3], "user.web: password_hash");
    assert_eq!(hash(&node, "web"), HASH);
    node.compile("site", &site().replace("locked        = false", "locked        = true"));
    assert_eq!(changes(&node.apply("site"))[3], "user.web: locked");
    assert_eq!(hash(&node, "web"), format!("!{HASH}"));
    assert_all(&node.apply("site"), Outcome::Unchanged);
    node.compile("site", &site());
    let mut unlocking = node.request("site", RunMode::Apply);
    unlocking.waivers.allow_older = true;
    let _ = apply(&unlocking, &Recorder::default()).unwrap();
    assert_eq!(hash(&node, "web"), HASH);
}

#[test]
fn plan_reports_forbidden_removals() {
    let node = node();
    let absent = |kind: &str, name: &str, more: &str| {
        format!(
            "resource \"{kind}\" \"gone\" {{\n  name = \"{name}\"\n  ensure = \"absent\"\n{more}}}\n"
        )
    };
    node.write(
        "root/etc/passwd",
        "root:x:0:0:root:/root:/bin/sh\nbob:x:1500:1500:Bob:/var:/bin/sh\n",
    );
    fs::create_dir_all(node.rooted("/var")).unwrap();
    let home = "  home = \"/var\"\n  manage_home = true\n";
    for (manifest, why) in [
        (absent("user", "root", ""), "cannot be removed"),
        (absent("group", "root", ""), "cannot be removed"),
        (
            absent("user", "bob", home),
            "`/var` cannot be removed: it belongs to `root` or contains their home",
        ),
    ] {
        node.compile("site", &manifest);
        for report in [node.noop("site"), node.apply("site")] {
            let resource = &report.resources[0];
            assert_eq!((resource.outcome, exit_code(&report, false)), (Outcome::Failed, 1));
            assert!(resource.failure.as_ref().unwrap().message.contains(why), "{resource:?}");
        }
    }
    assert!(line(&node, "passwd", "root").is_some() && line(&node, "passwd", "bob").is_some());
}

#[test]
fn invalid_password_hash_is_rejected_unquoted() {
    let mut node = node();
    let user = |hash: &str| {
        format!("resource \"user\" \"web\" {{\n  name = \"web\"\n  password_hash = {hash}\n}}\n")
    };
    let expected = "`password_hash` must be a password hash in the format of crypt(5) (`$6$…`, `$y$…`), not another string";
    for known in [
        "\"hunter2\"",
        "sensitive(\"hunter2\")",
        "\"!$6$hunter2$abcdefghij\"",
        "\"$6$hunter2$abcdefghij\\n\"",
    ] {
        let error = error_message(&node.try_compile("site", &user(known)).unwrap_err());
        assert!(error.contains(expected), "{error}");
    }
    node.set_policy("secret \"hash\" {\n  owners  = [\"site\"]\n  modules = [\"user\"]\n}\n");
    put_secret(&node, "hash", "hunter2");
    node.compile("site", &user("secret(\"hash\")"));
    for report in [node.noop("site"), node.apply("site")] {
        let report_text = format!("{report:?}");
        assert!(report_text.contains(expected), "{report_text}");
        assert!(!report_text.contains("hunter2"));
    }
    assert_eq!(line(&node, "passwd", "web"), None, "nothing was made");
    put_secret(&node, "hash", HASH);
    assert_all(&node.apply("site"), Outcome::Changed);
    assert_eq!(hash(&node, "web"), HASH);
}

/// Writes a secret into the secrets directory of the node, with the permissions it needs.
fn put_secret(node: &InProcessNode, name: &str, value: &str) {
    fs::create_dir_all(node.path("secrets")).unwrap();
    fs::set_permissions(node.path("secrets"), fs::Permissions::from_mode(0o700)).unwrap();
    node.write(&format!("secrets/{name}"), value);
    fs::set_permissions(node.path(&format!("secrets/{name}")), fs::Permissions::from_mode(0o600))
        .unwrap();
}

#[test]
fn absent_removes_only_created_accounts() {
    let node = node();
    let before = account_files(&node);
    node.compile("site", &site());
    let _ = node.apply("site");
    node.write("root/srv/web/file", "the user's own\n");
    let gone = r#"
resource "user" "web" {
  name        = "web"
  ensure      = "absent"
  home        = "/srv/web"
  manage_home = true
}
resource "group" "www" {
  name   = "www"
  ensure = "absent"
}
resource "group" "staff" {
  name   = "staff"
  ensure = "absent"
}
resource "group" "admins" {
  name    = "adm"
  members = []
}
"#;
    node.compile("site", gone);
    let expected = [
        "group.admins: members",
        "group.staff: ensure",
        "group.www: ensure",
        "user.web: ensure, home",
    ];
    assert_eq!(changes(&node.noop("site")), expected);
    let report = node.apply("site");
    assert_eq!(changes(&report), expected);
    assert_all(&report, Outcome::Changed);
    assert_eq!(account_files(&node), before);
    assert!(!node.rooted("/srv/web").exists() && node.rooted("/srv").exists());
    assert_all(&node.apply("site"), Outcome::Unchanged);
}

#[test]
fn user_gets_and_loses_own_group() {
    let node = node();
    let before = account_files(&node);
    node.compile("site", "resource \"user\" \"eve\" {\n  name = \"eve\"\n}\n");
    assert_all(&node.apply("site"), Outcome::Changed);
    assert_eq!(line(&node, "group", "eve").as_deref(), Some("eve:x:1501:"));
    assert!(node.rooted("/home/eve").exists());
    node.compile(
        "site",
        "resource \"user\" \"eve\" {\n  name = \"eve\"\n  ensure = \"absent\"\n}\n",
    );
    assert_all(&node.apply("site"), Outcome::Changed);
    assert_eq!(account_files(&node), before);
}

#[test]
fn existing_namesake_group_becomes_primary() {
    let node = node();
    node.write("root/etc/group", &(node.read("/etc/group") + "eve:x:700:\n"));
    node.compile("site", "resource \"user\" \"eve\" {\n  name = \"eve\"\n}\n");
    let plan = node.noop("site");
    assert_eq!(changes(&plan), ["user.eve: ensure, group"]);
    assert_eq!(
        of(&plan, "user.eve").changes[1].reason,
        "the group already exists and becomes the primary group"
    );
    assert_all(&node.apply("site"), Outcome::Changed);
    assert_eq!(passwd(&node, "eve")[1], "700");
    assert_all(&node.apply("site"), Outcome::Unchanged);
}

#[test]
fn declared_namesake_group_becomes_primary() {
    let node = node();
    let group = "resource \"group\" \"eve\" {\n  name = \"eve\"\n  gid = 700\n}\n";
    node.compile("site", &format!("{group}resource \"user\" \"eve\" {{\n  name = \"eve\"\n}}\n"));
    assert_all(&node.apply("site"), Outcome::Changed);
    assert_eq!(passwd(&node, "eve")[1], "700");
    assert_all(&node.apply("site"), Outcome::Unchanged);
}

#[test]
fn only_exact_membership_removes_groups() {
    let node = node();
    let bob = |extra: &str| {
        format!("resource \"user\" \"bob\" {{\n  name = \"bob\"\n  groups = [\"adm\"]\n{extra}}}\n")
    };
    node.compile("site", &bob(""));
    assert_eq!(outcomes(&node.apply("site")), ["user.bob changed"]);
    assert_eq!(
        (members(&node, "adm"), members(&node, "ssl")),
        (vec!["bob".to_owned()], vec!["bob".to_owned()])
    );
    node.compile("site", &bob("  membership = \"exact\"\n"));
    assert_eq!(outcomes(&node.apply("site")), ["user.bob changed"]);
    assert_eq!(
        (members(&node, "adm"), members(&node, "ssl")),
        (vec!["bob".to_owned()], Vec::new())
    );
}

#[test]
fn changed_uid_updates_home_ownership() {
    let node = node();
    fs::create_dir_all(node.rooted("/home/bob")).unwrap();
    std::os::unix::fs::chown(node.rooted("/home/bob"), Some(1500), Some(1500)).unwrap();
    node.compile(
        "site",
        "resource \"user\" \"bob\" {\n  name = \"bob\"\n  uid = 1600\n  group = \"adm\"\n}\n",
    );
    assert_eq!(changes(&node.apply("site")), ["user.bob: group, uid"]);
    let home = fs::metadata(node.rooted("/home/bob")).unwrap();
    assert_eq!((home.uid(), home.gid()), (1600, 4));
    assert_all(&node.apply("site"), Outcome::Unchanged);
}
