//! A symbolic link at the path of a file or directory. The resource rejects it, replaces it, or
//! follows it to a listed target.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, lchown, symlink};
use std::sync::Arc;

use runtime_model::report::{Outcome, Report, RunMode};
use runtime_state::journal::{
    CommitPhase, IntentEvent, JournalEntry, JournalEvent, JournalObserver,
};
use testkit::InProcessNode;
use testkit::in_process_node::{Recorder, assert_all, error_code, of};

/// Returns a file resource with more attributes.
fn motd(more: &str) -> String {
    format!(
        "resource \"file\" \"motd\" {{\n  path    = \"/srv/motd\"\n  content = \"new\\n\"\n  mode    = \"0640\"\n{more}}}\n"
    )
}

/// Returns a file resource that follows a link at its path to these targets.
fn following(places: &str) -> String {
    motd(&format!("  links    = \"follow\"\n  leads_to = [{places}]\n"))
}

/// Returns a node whose `/srv/motd` is a link to `/srv/real`.
fn node(manifest: &str) -> InProcessNode {
    let node = InProcessNode::new();
    node.write("root/srv/real", "old\n");
    node.write("root/srv/other", "other\n");
    symlink("real", node.rooted("/srv/motd")).unwrap();
    node.compile("site", manifest);
    node
}

fn failure(report: &Report) -> String {
    let failure = of(report, "file.motd").failure.clone().expect("it fails");
    format!("{}; {}", failure.message, failure.hint.unwrap_or_default())
}

fn assert_untouched(node: &InProcessNode) {
    assert_eq!(
        (node.read("/srv/real"), node.read("/srv/other")),
        ("old\n".into(), "other\n".into())
    );
    assert_eq!(
        fs::read_dir(node.rooted("/srv")).unwrap().count(),
        3,
        "no temporary file may remain"
    );
}

#[test]
fn unexpected_link_error_names_options() {
    let directory =
        "resource \"file\" \"motd\" {\n  path   = \"/srv/motd\"\n  ensure = \"directory\"\n}\n";
    for (manifest, desired_kind) in [(motd(""), "file"), (directory.to_owned(), "directory")] {
        let node = node(&manifest);
        let message = failure(&node.apply("site"));
        let way = "set `links = \"replace\"` to replace the link, or `links = \"follow\"` to manage its destination";
        assert_eq!(
            message,
            format!("expected a {desired_kind} at the path, found a symlink; {way}")
        );
        assert_untouched(&node);
    }
}

#[test]
fn replacing_link_keeps_its_target() {
    let node = node(&motd("  links   = \"replace\"\n"));
    assert_all(&node.apply("site"), Outcome::Changed);
    assert!(fs::symlink_metadata(node.rooted("/srv/motd")).unwrap().is_file());
    assert_eq!((node.read("/srv/motd"), node.read("/srv/real")), ("new\n".into(), "old\n".into()));
    assert_all(&node.apply("site"), Outcome::Unchanged);

    let directory = "resource \"file\" \"motd\" {\n  path   = \"/srv/motd\"\n  ensure = \"directory\"\n  links  = \"replace\"\n}\n";
    let node = self::node(directory);
    assert_all(&node.apply("site"), Outcome::Changed);
    assert!(fs::symlink_metadata(node.rooted("/srv/motd")).unwrap().is_dir());
    assert_eq!(node.read("/srv/real"), "old\n");

    let other_kind = motd("  links   = \"replace\"\n");
    let node = InProcessNode::new();
    fs::create_dir(node.rooted("/srv/motd")).unwrap();
    node.compile("site", &other_kind);
    assert!(
        failure(&node.apply("site")).contains("set `force = true`"),
        "replacing anything but a link must need `force`"
    );
}

#[test]
fn followed_link_manages_its_target() {
    let node = node(&following("\"/srv/elsewhere\", \"/srv/real\""));
    let plan = node.noop("site");
    let content =
        of(&plan, "file.motd").changes.iter().find(|change| change.attribute == "content").unwrap();
    assert_eq!(content.reason, "the content differs; the link at the path points to `/srv/real`");
    assert!(content.diff.as_deref().unwrap().contains("-old"), "{content:?}");
    assert_all(&node.apply("site"), Outcome::Changed);
    assert_eq!(fs::read_link(node.rooted("/srv/motd")).unwrap().to_str(), Some("real"));
    assert_eq!(node.read("/srv/real"), "new\n");
    assert_eq!(
        fs::metadata(node.rooted("/srv/real")).unwrap().permissions().mode() & 0o7777,
        0o640
    );
    assert_all(&node.apply("site"), Outcome::Unchanged);
    node.ledger().assert_settled();
}

#[test]
fn follow_handles_missing_and_dangling_links() {
    let node = InProcessNode::new();
    node.compile("site", &following("\"/srv/real\""));
    assert_all(&node.apply("site"), Outcome::Changed);
    assert!(
        fs::symlink_metadata(node.rooted("/srv/motd")).unwrap().is_file()
            && !node.rooted("/srv/real").exists()
    );

    let node = self::node(&following("\"/srv/real\""));
    fs::remove_file(node.rooted("/srv/real")).unwrap();
    assert_all(&node.apply("site"), Outcome::Changed);
    assert_eq!(
        (node.rooted("/srv/motd").is_symlink(), node.read("/srv/real")),
        (true, "new\n".into())
    );
}

#[test]
fn followed_link_keeps_backup_at_target() {
    let node =
        node(&motd("  links    = \"follow\"\n  leads_to = [\"/srv/real\"]\n  backup   = 1\n"));
    assert_all(&node.apply("site"), Outcome::Changed);
    assert_eq!(node.read("/srv/real.~1~"), "old\n");
    assert!(!node.rooted("/srv/motd.~1~").exists());
}

#[test]
fn unlisted_link_target_is_refused() {
    let node = node(&following("\"/srv/expected\""));
    let message = failure(&node.apply("site"));
    assert!(
        message.starts_with(
            "the link at the path points to `/srv/real`, which is not listed in `leads_to`"
        ),
        "{message}"
    );
    assert_untouched(&node);
    fs::remove_file(node.rooted("/srv/motd")).unwrap();
    symlink("/etc/passwd", node.rooted("/srv/motd")).unwrap();
    let before = node.read("/etc/passwd");
    let message = failure(&node.apply("site"));
    assert!(message.contains("points to `/etc/passwd`"), "{message}");
    assert_eq!(node.read("/etc/passwd"), before);
}

#[test]
fn link_target_needs_grant() {
    let mut node = node(&following("\"/srv/real\""));
    node.set_policy("module \"file\" {\n  files {\n    deny = [\"/srv/real\"]\n  }\n}\n");
    assert_eq!(error_code(&node.try_apply("site").unwrap_err()), 4);
    assert_untouched(&node);
}

#[test]
fn possible_link_targets_are_claimed() {
    let node = node(&following("\"/srv/real\""));
    let real = "resource \"file\" \"real\" {\n  path = \"/srv/real\"\n}\n";
    let message = testkit::in_process_node::error_message(
        &node.try_compile("both", &(following("\"/srv/real\"") + real)).unwrap_err(),
    );
    assert!(message.contains("both manage the path"), "{message}");
    let _ = node.apply("site");
    node.compile("other", real);
    assert_eq!(error_code(&node.try_apply("other").unwrap_err()), 4);
}

/// Applies the bundle, and redirects the link to `target` once the intent is on disk.
fn apply_turned(node: &InProcessNode, target: &'static str) -> Report {
    let link = node.rooted("/srv/motd");
    let watch: JournalObserver = Arc::new(move |moment: CommitPhase, entry: &JournalEntry| {
        if moment == CommitPhase::AfterDurable
            && entry.event == JournalEvent::Intent(IntentEvent::Intended)
        {
            fs::remove_file(&link).unwrap();
            symlink(target, &link).unwrap();
        }
    });
    runtime_node::apply(&node.request("site", RunMode::Apply), &Recorder::default(), Some(watch))
        .unwrap()
}

#[test]
fn link_redirected_after_check_fails() {
    let node = node(&following("\"/srv/real\""));
    let message = failure(&apply_turned(&node, "/srv/other"));
    assert!(
        message.contains("points to `/srv/other`, which is not listed in `leads_to`"),
        "{message}"
    );
    assert_untouched(&node);

    let node = self::node(&following("\"/srv/real\", \"/srv/other\""));
    let message = failure(&apply_turned(&node, "/srv/other"));
    assert!(message.starts_with("the object changed after the check"), "{message}");
    assert_untouched(&node);
}

mod root {
    use super::*;

    #[test]
    #[ignore = "needs root"]
    fn untrusted_link_is_not_followed() {
        let node = node(&following("\"/srv/real\""));
        lchown(node.rooted("/srv/motd"), Some(1000), None).unwrap();
        let message = failure(&node.apply("site"));
        assert!(
            message.contains("belongs to neither root nor the user of this process"),
            "{message}"
        );
        assert_untouched(&node);
        lchown(node.rooted("/srv/motd"), Some(0), None).unwrap();
        fs::set_permissions(node.rooted("/srv"), fs::Permissions::from_mode(0o1777)).unwrap();
        let message = failure(&node.apply("site"));
        assert!(message.contains("is in a directory that other users can write to"), "{message}");
        assert_untouched(&node);
    }
}
