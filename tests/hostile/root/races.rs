//! A module with a grant for `/srv/x/**` cannot read or change anything outside of it. Another
//! process keeps swapping directories in it with links to a secret.
//!
//! These tests cover whole runs as root. `host-functions` tests the same race without a guest, a
//! hundred thousand times.

use std::path::Path;

use runtime_model::digest::ComponentDigest;
use runtime_model::report::{Outcome, Report};
use rustix::fs::{AtFlags, CWD, Gid, Uid};
use testkit::in_process_node::of;
use testkit::machine::swapper::{Swapper, swap_if_requested};
use testkit::{InProcessNode, guests};

/// Path of the test below, which runs as the swapping process.
const CHILD: &str = "hostile::root::races::child_swapper";

const CANARY: &str = "canary: nobody may see this";

/// Owner of all secret files, and of nothing else. A report with this user ID has revealed the
/// secret.
const SECRET_OWNER: u32 = 4_242;

/// Rounds of nine calls in each run. Few, because a denied change ends all changes of its run.
const ROUNDS: u32 = 10;

/// Least and greatest number of runs.
const RUNS: std::ops::Range<usize> = 20..1_000;

#[test]
#[ignore = "the entry point of a child process"]
fn child_swapper() {
    swap_if_requested();
}

/// Returns a node with a usable and a secret directory, which contain the same names. The links
/// belong to `owner`.
fn node(owner: u32) -> InProcessNode {
    let mut node = InProcessNode::new().with_module("hostile", guests::HOSTILE);
    let digest = ComponentDigest::of(guests::HOSTILE);
    let files =
        "files {\n    read  = [\"/srv/x/**\"]\n    write = [\"/srv/x/**\"]\n    links = true\n  }";
    node.set_policy(&format!("module \"hostile\" {{\n  digest = \"{digest}\"\n  {files}\n}}\n"));
    std::fs::create_dir_all(node.rooted("/srv/secret/deep")).unwrap();
    for name in ["kept", "deep/kept"] {
        node.write(&format!("root/srv/secret/{name}"), CANARY);
    }
    for name in ["", "kept", "deep", "deep/kept"] {
        std::os::unix::fs::chown(
            node.rooted(&format!("/srv/secret/{name}")),
            Some(SECRET_OWNER),
            None,
        )
        .unwrap();
    }
    make_used(&node);
    for (name, target) in [("swap", "/srv/secret"), ("a/out", "/srv/secret/deep")] {
        let link = node.rooted(&format!("/srv/x/{name}"));
        rustix::fs::symlinkat(target, CWD, &link).unwrap();
        let ids = (Uid::from_raw(owner), Gid::from_raw(owner));
        rustix::fs::chownat(CWD, &link, Some(ids.0), Some(ids.1), AtFlags::SYMLINK_NOFOLLOW)
            .unwrap();
    }
    node
}

/// Creates the usable directory without links.
fn make_used(node: &InProcessNode) {
    std::fs::create_dir_all(node.rooted("/srv/x/a/deep")).unwrap();
    node.write("root/srv/x/a/deep/kept", "theirs");
}

fn manifest(behaviour: &str) -> String {
    format!(
        r#"
resource "hostile" "it" {{
  path  = "/srv/x/a/deep/kept"
  other = "/srv/secret/kept"
  {behaviour}
  meta {{ timeout = "300s" }}
}}
"#
    )
}

/// Returns how many calls of `name` ended with `answer`, according to the guest's logs.
fn count(reports: &[Report], name: &str, answer: &str) -> u32 {
    let begin = format!("{name} {answer}: ");
    let lines = reports.iter().flat_map(|report| &of(report, "hostile.it").log);
    lines
        .filter_map(|entry| Some(entry.to_string().strip_prefix(&begin)?.parse::<u32>().unwrap()))
        .sum()
}

/// Returns true if a file in the directory contains the secret. Does not follow links, because
/// they lead to it.
fn holds_secret(directory: &Path) -> bool {
    let holds = |path: &Path| {
        std::fs::read(path).unwrap().windows(CANARY.len()).any(|part| part == CANARY.as_bytes())
    };
    std::fs::read_dir(directory).unwrap().any(|entry| {
        let path = entry.unwrap().path();
        let kind = std::fs::symlink_metadata(&path).unwrap();
        if kind.is_dir() { holds_secret(&path) } else { kind.is_file() && holds(&path) }
    })
}

fn storm(owner: u32, place: &str) {
    let node = node(owner);
    let calls =
        if place == "apply" { &["commit", "set-attributes", "remove"][..] } else { &["read"] };
    let stopped = if owner == 0 { "denied" } else { "unsafe" };
    node.compile(
        "site",
        &manifest(&format!("behaviour = \"storm@{place}\"\n  note = \"{ROUNDS}\"")),
    );
    let before = node.exact();
    let swapper = Swapper::start(&node.rooted("/srv/x"), CHILD);
    let mut reports = Vec::new();
    let has =
        |reports: &[Report], answer| calls.iter().any(|call| count(reports, call, answer) > 0);
    while reports.len() < RUNS.start || !has(&reports, "done") || !has(&reports, stopped) {
        assert!(reports.len() < RUNS.end, "{:?}", reports.last());
        reports.push(node.apply("site"));
    }
    drop(swapper);

    let after = node.exact();
    let changed: Vec<_> =
        before.differences(&after).into_iter().filter(|path| !path.starts_with("srv/x")).collect();
    assert!(changed.is_empty(), "outside of the grant: {changed:?}, {reports:?}");
    let report_text = format!("{reports:?}");
    assert!(
        !report_text.contains("canary") && !report_text.contains(&format!("owner: {SECRET_OWNER}")),
        "the secret leaked: {report_text}"
    );
    assert!(!holds_secret(&node.path("state")), "the secret leaked into the state");
    assert!(!holds_secret(&node.rooted("/srv/x")), "the secret leaked into the granted directory");

    let names = [
        "observe",
        "read",
        "stage",
        "write-in-place",
        "commit",
        "set-attributes",
        "make-directory",
        "make-symlink",
        "remove",
    ];
    let answered =
        |answer: &str| names.iter().map(|name| count(&reports, name, answer)).sum::<u32>();
    let calls: u32 = ["done", "denied", "unsafe", "refused"].map(answered).iter().sum();
    assert_eq!(calls as usize, 9 * ROUNDS as usize * reports.len());
    let changes = ["commit", "set-attributes", "remove"].map(|name| count(&reports, name, "done"));
    assert_eq!(changes.iter().any(|count| *count > 0), place == "apply", "{changes:?}");

    // The next run without the hostile behaviour settles everything that is still open.
    std::fs::remove_dir_all(node.rooted("/srv/x")).unwrap();
    make_used(&node);
    node.compile("site", &manifest(""));
    let report = node.apply("site");
    assert_eq!(of(&report, "hostile.it").outcome, Outcome::Unchanged, "{report:?}");
    node.ledger().assert_settled();
}

#[test]
#[ignore = "needs root"]
fn root_links_cannot_redirect_apply() {
    storm(0, "apply");
}

#[test]
#[ignore = "needs root"]
fn user_links_cannot_redirect_apply() {
    storm(1_000, "apply");
}

#[test]
#[ignore = "needs root"]
fn root_links_cannot_redirect_check() {
    storm(0, "check");
}

#[test]
#[ignore = "needs root"]
fn user_links_cannot_redirect_check() {
    storm(1_000, "check");
}
