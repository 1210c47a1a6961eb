//! Values that are only known on the node, and facts that the controller assumed.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::sync::Arc;

use runtime_controller::TargetFacts;
use runtime_controller::sources::NoProgress;
use runtime_model::report::Outcome;
use testkit::InProcessNode;
use testkit::in_process_node::{assert_all, error_code, error_message, of};

const DEFERRED: &str = r#"
resource "file" "content" {
  path    = "/srv/content"
  content = "${facts.hostname} runs ${facts.os.id}\n"
}

resource "file" "owner" {
  path   = "/srv/owner"
  source = "taken"
  owner  = facts.os.id == "testos" ? "web" : "root"
}

resource "file" "chained" {
  path   = "/srv/chained"
  ensure = "symlink"
  target = "${file.content.path}-${facts.hostname}"
}
"#;

#[test]
fn missing_fact_fails_only_its_resource() {
    let node = InProcessNode::new();
    let lacking =
        "resource \"file\" \"a\" {\n  path = \"/srv/a\"\n  content = facts.os.nickname\n}\n";
    let well = "resource \"file\" \"b\" {\n  path = \"/srv/b\"\n  content = \"b\"\n}\n";
    node.compile("site", &format!("{lacking}{well}"));
    let report = node.apply("site");
    let failure = of(&report, "file.a").failure.clone().unwrap();
    assert!(
        failure.message.contains("nickname") && failure.message.contains("site.hcl"),
        "{failure:?}"
    );
    assert_eq!(of(&report, "file.b").outcome, Outcome::Changed);
    assert!(!node.rooted("/srv/a").exists());
}

mod root {
    use super::*;

    #[test]
    #[ignore = "needs root"]
    fn changed_fact_updates_dependent_resource() {
        let node = InProcessNode::new();
        node.write("site/taken", "");
        node.compile("site", DEFERRED);
        let _ = node.apply("site");
        node.write("root/etc/hostname", "db2\n");
        let report = node.apply("site");
        assert_eq!(of(&report, "file.content").outcome, Outcome::Changed);
        assert!(
            !of(&report, "file.content").drift,
            "a changed declaration must not count as drift"
        );
        assert_eq!(
            (of(&report, "file.owner").outcome, node.read("/srv/content").as_str()),
            (Outcome::Unchanged, "db2 runs testos\n")
        );
    }

    #[test]
    #[ignore = "needs root"]
    fn deferred_values_resolve_on_node() {
        let node = InProcessNode::new();
        node.write("site/taken", "from the manifest's directory\n");
        node.compile("site", DEFERRED);
        assert_all(&node.noop("site"), Outcome::WouldChange);
        assert_all(&node.apply("site"), Outcome::Changed);
        assert_eq!(node.read("/srv/content"), "db1 runs testos\n");
        assert_eq!(node.read("/srv/owner"), "from the manifest's directory\n");
        assert_eq!(fs::metadata(node.rooted("/srv/owner")).unwrap().uid(), 33);
        assert_eq!(
            fs::read_link(node.rooted("/srv/chained")).unwrap().to_str(),
            Some("/srv/content-db1")
        );
        let before = node.exact();
        assert_all(&node.apply("site"), Outcome::Unchanged);
        assert_eq!(node.exact(), before);
    }

    #[test]
    #[ignore = "needs root"]
    fn different_target_facts_refuse_run() {
        let node = InProcessNode::new();
        node.write("site/taken", "");
        node.write("site/site.hcl", DEFERRED);
        node.write(
            "facts.json",
            runtime_node::facts(&node.path("root")).unwrap().all().to_string(),
        );
        let mut request = node.compile_request("site");
        request.facts = TargetFacts::File(node.path("facts.json"));
        let summary = runtime_controller::compile(&request, Arc::new(NoProgress)).unwrap();
        assert_eq!(summary.deferred, 0, "all is known");
        node.write("root/etc/hostname", "db2\n");
        let before = node.exact();
        let error = node.try_apply("site").unwrap_err();
        let message = error_message(&error);
        assert!(
            error_code(&error) == 4
                && message.contains("`facts.hostname` is \"db2\" here, not \"db1\""),
            "{message}"
        );
        assert_eq!(node.exact(), before);
        node.write("root/etc/hostname", "db1\n");
        assert_all(&node.apply("site"), Outcome::Changed);
    }
}
