//! The law that a plan is complete, judged by the audit trail of its apply: the plan has named each object that the apply
//! changes, and each command of the manifest that the apply runs.

use std::collections::BTreeSet;

use runtime_model::report::{Outcome, Report, ResourceReport};
use runtime_model::review::ReportedObject;
use serde_json::Value as Json;

/// Makes the program write its audit trail to stderr.
pub(super) const WITH_TRAIL: &str = "RUNTIME_LOG=json";

/// Describes each change in the `trail` of an apply that its plan has not announced.
pub(super) fn omissions(plan: &Report, trail: &str) -> BTreeSet<String> {
    let mut omissions = BTreeSet::new();

    for event in trail.lines().filter_map(|line| serde_json::from_str::<Json>(line).ok()) {
        let (Some(kind), Some(name)) = (event["kind"].as_str(), event["name"].as_str()) else {
            continue;
        };
        // An undo or a recovery may be part of the apply, and has no phase of a resource.
        let span = |field| event["spans"].as_array()?.iter().find_map(|span| span[field].as_str());
        let (Some(address), Some("check" | "apply" | "verify")) = (span("address"), span("phase"))
        else {
            continue;
        };

        let mut entries = plan.resources.iter().filter(|entry| entry.id.to_string() == address);
        if !entries.any(|entry| announces(entry, kind, name) || says_why_not(entry)) {
            omissions
                .insert(format!("`{address}` changes the {kind} `{name}`, by {}", event["call"]));
        }
    }
    omissions
}

fn announces(entry: &ResourceReport, kind: &str, name: &str) -> bool {
    // Any other type runs its own programs, which the plan need not show.
    if kind == "process" && entry.id.type_name.as_str() == "exec" {
        return entry.commands.iter().any(|command| command.line[0].as_deref() == Some(name));
    }

    let covers = |object: &ReportedObject| {
        let is_in_tree =
            object.name.strip_suffix("**").is_some_and(|tree| format!("{name}/").starts_with(tree));
        object.kind == kind && (object.name == name || object.name == "*" || is_in_tree)
    };
    entry.objects.iter().any(covers)
}

/// Returns true for an entry that waits for the output of another resource, or of which the plan has said that it fails.
fn says_why_not(entry: &ResourceReport) -> bool {
    !entry.outcome.meets_requirement()
        || (entry.outcome == Outcome::WouldChange && !entry.pending.is_empty())
}

#[test]
fn change_without_entry_is_an_omission() {
    let event = |name: &str| {
        let spans = serde_json::json!([{ "address": "file.hosts" }, { "phase": "apply" }]);
        serde_json::json!({ "call": "files", "kind": "path", "name": name, "spans": spans })
            .to_string()
    };
    let mut entry = runtime_report::samples::mode_update();
    entry.objects.push(ReportedObject {
        kind: "path".into(),
        name: "/a/**".into(),
        is_auxiliary: false,
    });
    let plan = runtime_report::samples::report(vec![entry]);

    assert_eq!(omissions(&plan, &event("/a/b")).len(), 0);
    assert_eq!(omissions(&plan, &event("/ab")).len(), 1);
}
