//! Secrets that a killed run wrote stay hidden in later runs.

use testkit::InProcessNode;

use crate::recovery::lost_run::killed_at;

const SECRET: &str = "correct-horse";

/// Number of journal moments of a run that changes one resource.
const MOMENTS: usize = 12;

fn site(content: &str) -> String {
    format!("resource \"file\" \"key\" {{\n  path    = \"/srv/key\"\n  content = {content}\n}}\n")
}

#[test]
fn secret_of_killed_run_is_not_shown() {
    for moment in 1..=MOMENTS {
        let node = InProcessNode::new();
        node.write("root/srv/.keep", "");
        node.compile("site", &site(&format!("sensitive(\"{SECRET}\\n\")")));
        killed_at(&node, "site", moment);
        node.compile("site", &site("\"plain\\n\""));
        for report in [node.noop("site"), node.apply("site"), node.noop("site")] {
            assert!(!format!("{report:?}").contains(SECRET), "moment {moment}: {report:?}");
        }
        assert_eq!(node.read("/srv/key"), "plain\n");
        node.compile("site", &site("\"public\\n\""));
        let report = format!("{:?}", node.apply("site"));
        assert!(
            report.contains("-plain") && report.contains("+public"),
            "plain content is shown again: {report}"
        );
    }
}
