//! Recovery and the following change of a resource share one deadline.

use runtime_model::report::{Outcome, ReportedPhase};
use testkit::in_process_node::{exit_code, of};
use testkit::{InProcessNode, guests};

use crate::recovery::lost_run::killed_at;

/// A resource whose recovery takes three seconds. The type allows that, but the resource has a
/// timeout of two seconds.
const SITE: &str = r#"
resource "hostile" "it" {
  path      = "/srv/it"
  other     = "/srv/other"
  behaviour = "dawdle@recover"
  meta { timeout = "2s" }
}
"#;

#[test]
fn recovery_time_counts_against_deadline() {
    let mut node = InProcessNode::new().with_module("hostile", guests::HOSTILE);
    node.compile("site", SITE);
    node.allow_suggested_rule("site");
    let mut moment = 5;
    while moment == 5 || node.ledger().open().is_empty() {
        killed_at(&node, "site", moment);
        moment += 1;
        assert!(moment < 40, "the resource never recorded an intent: {:?}", node.ledger());
    }
    let report = node.apply("site");
    let it = of(&report, "hostile.it");
    let failure = it
        .failure
        .as_ref()
        .unwrap_or_else(|| panic!("the resource must exceed its deadline: {it:?}"));
    assert_eq!((it.outcome, failure.phase), (Outcome::Failed, ReportedPhase::Check));
    assert!(failure.limit.is_some() || failure.message.contains("deadline"), "{failure:?}");
    node.ledger().assert_settled();
    assert!(!node.rooted("/srv/it").exists());
    assert_eq!(exit_code(&node.apply("site"), true), 2, "the next run must get the full deadline");
}
