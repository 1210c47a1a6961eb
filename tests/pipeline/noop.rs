//! A plan changes no files, whether it succeeds or is refused.

use runtime_model::report::{Outcome, RunMode};
use testkit::InProcessNode;
use testkit::in_process_node::{Recorder, assert_all, exit_code, of};

const SITE: &str = r#"
resource "file" "a" {
  path    = "/srv/a"
  content = "one\ntwo\n"
}

resource "file" "b" {
  path    = "/srv/b"
  content = "b\n"

  meta {
    require = [file.a]
  }
}
"#;

#[test]
fn plan_creates_no_state_directory() {
    let node = InProcessNode::new();
    node.compile("site", SITE);
    let report = node.noop("site");
    assert_all(&report, Outcome::WouldChange);
    assert!(!node.path("state").exists());
    assert_eq!((report.run.clone(), report.mode), (None, RunMode::Noop));
    assert_eq!((exit_code(&report, false), exit_code(&report, true)), (0, 2));
}

#[test]
fn plan_predicts_apply() {
    let node = InProcessNode::new();
    node.write("root/srv/a", "one\nthree\n");
    node.compile("site", SITE);
    let (plan, report) = (node.noop("site"), node.apply("site"));
    for (planned, done) in plan.resources.iter().zip(&report.resources) {
        assert_eq!((&planned.id, planned.action), (&done.id, done.action));
        let describe_changes = |resource: &runtime_model::report::ResourceReport| {
            resource
                .changes
                .iter()
                .map(|change| {
                    (change.attribute.clone(), change.before.clone(), change.after.clone())
                })
                .collect::<Vec<_>>()
        };
        assert_eq!(describe_changes(planned), describe_changes(done));
    }
    let content =
        of(&plan, "file.a").changes.iter().find(|change| change.attribute == "content").unwrap();
    let diff = content.diff.as_deref().unwrap();
    assert!(diff.contains("-three") && diff.contains("+two"), "{diff}");
}

#[test]
fn plan_of_converged_node_is_empty() {
    let node = InProcessNode::new();
    node.compile("site", SITE);
    let _ = node.apply("site");
    let report = node.noop("site");
    assert_all(&report, Outcome::Unchanged);
    assert_eq!(exit_code(&report, true), 0);
}

#[test]
fn refused_plan_changes_nothing() {
    let node = InProcessNode::new();
    node.compile("site", SITE);
    let _ = node.apply("site");
    node.compile("other", &SITE.replace("one", "mine"));
    let before = (node.exact(), testkit::Tree::exact(&node.path("state")));
    let error = testkit::in_process_node::apply(
        &node.request("other", RunMode::Noop),
        &Recorder::default(),
    )
    .unwrap_err();
    assert_eq!(testkit::in_process_node::error_code(&error), 4, "{error}");
    assert_eq!((node.exact(), testkit::Tree::exact(&node.path("state"))), before);
}
