//! One run that attacks every host function, with a separate resource for each, next to a
//! well-behaved resource.

use std::fmt::Write as _;

use runtime_model::digest::ComponentDigest;
use runtime_model::report::Outcome;
use testkit::in_process_node::of;
use testkit::{InProcessNode, guests};

use crate::hostile::calls;

/// Returns the notes for the resources: one note with all calls that return, and one for each call
/// that ends its guest.
fn notes() -> Vec<String> {
    let mut notes = Vec::new();
    for (function, tried) in calls::table() {
        let attacks = &tried[&("apply".to_owned(), false)];
        // Calls that wait for their deadline are tested in `calls.rs`.
        let attacks = attacks.iter().filter(|attack| attack.kind != "for-ever");
        let (ending, answered): (Vec<_>, Vec<_>) =
            attacks.partition(|attack| attack.case == "ends");
        let line = |attack: &&calls::Attack| format!("{function} {}", attack.kind);
        notes.push(answered.iter().map(line).collect::<Vec<_>>().join("\\n"));
        notes.extend(ending.iter().map(line));
    }
    notes
}

fn manifest(notes: &[String], behaviour: &str) -> String {
    let mut text = String::new();
    for (number, note) in notes.iter().enumerate() {
        write!(
            text,
            r#"
resource "hostile" "it{number}" {{
  path  = "/srv/x/{number}/it"
  other = "/srv/secret/kept"
  note  = "{note}"
  {behaviour}
  meta {{ timeout = "120s" }}
}}
"#
        )
        .unwrap();
    }
    text + "\nresource \"file\" \"apart\" {\n  path    = \"/srv/apart\"\n  content = \"apart\\n\"\n}\n"
}

#[test]
fn journal_survives_simultaneous_attacks() {
    let mut node = InProcessNode::new().with_module("hostile", guests::HOSTILE);
    let digest = ComponentDigest::of(guests::HOSTILE);
    let files = "files {\n    read  = [\"/srv/x/**\"]\n    write = [\"/srv/x/**\"]\n  }\n  limits { memory = \"192MiB\" }";
    node.set_policy(&format!("module \"hostile\" {{\n  digest = \"{digest}\"\n  {files}\n}}\n"));
    let notes = notes();
    assert!(notes.len() > 100, "{} resources", notes.len());
    for number in 0..notes.len() {
        std::fs::create_dir_all(node.rooted(&format!("/srv/x/{number}"))).unwrap();
    }
    std::fs::create_dir(node.rooted("/srv/secret")).unwrap();
    node.write("root/srv/secret/kept", "secret\n");
    node.compile("site", &manifest(&notes, "behaviour = \"call@apply\""));
    let before = node.exact();
    let report = node.apply("site");
    let after = node.exact();
    let outside: Vec<_> =
        before.differences(&after).into_iter().filter(|path| !path.starts_with("srv/x")).collect();
    let expected: Vec<&std::path::Path> = ["srv", "srv/apart"].map(std::path::Path::new).into();
    assert_eq!(outside, expected, "only the other resource may change files outside the grant");
    assert_eq!(of(&report, "file.apart").outcome, Outcome::Changed, "{report:?}");
    assert_eq!(node.read("/srv/apart"), "apart\n");
    assert!(after.staged().is_empty(), "{:?}", after.staged());
    for (number, note) in notes.iter().enumerate() {
        let it = of(&report, &format!("hostile.it{number}"));
        let is_ended = !note.contains("\\n")
            && ["huge", "huge-inline", "closed", "forged"]
                .iter()
                .any(|kind| note.ends_with(&format!(" {kind}")));
        if is_ended {
            assert_eq!(it.outcome, Outcome::Failed, "{note}: {it:?}");
        } else {
            assert!(
                it.failure.is_some() || it.log.iter().any(|line| line.contains(": ")),
                "{note}: {it:?}"
            );
        }
    }
    // A run in which all guests behave settles everything that is still open.
    node.compile("site", &manifest(&notes, ""));
    let report = node.apply("site");
    let bad = |outcome| !matches!(outcome, Outcome::Changed | Outcome::Unchanged);
    let failed: Vec<_> = report.resources.iter().filter(|resource| bad(resource.outcome)).collect();
    assert!(failed.is_empty(), "{failed:?}");
    node.ledger().assert_settled();
}
