//! Objects with ids: a run recognises, updates and replaces them. The guest `volume` manages files
//! with JSON, which act as volumes on a storage server.

use runtime_model::report::{Action, Outcome, Report, ResourceReport, RunMode};
use runtime_model::saved_plan::SavedPlan;
use serde_json::{Value as Json, json};
use testkit::in_process_node::{Recorder, of};
use testkit::{InProcessNode, Ledger, guests};

const HEADER: &str = "manifest {\n  name = \"site\"\n}\n";

fn node() -> InProcessNode {
    let node = InProcessNode::new().with_module("volume", guests::VOLUME).allowing("volume");
    for server in ["one", "two"] {
        std::fs::create_dir_all(node.rooted(&format!("/srv/{server}"))).unwrap();
    }
    node
}

fn volume(name: &str, more: &str) -> String {
    format!("resource \"volume\" \"{name}\" {{\n  name = \"{name}\"\n  {more}\n}}\n")
}

fn site(resources: &[String], configuration: &str) -> String {
    format!("{HEADER}configuration \"volume\" {{\n  {configuration}\n}}\n{}", resources.concat())
}

/// Applies one volume with these attributes, on the server `one`.
fn apply(node: &InProcessNode, more: &str) -> ResourceReport {
    apply_all(node, &[volume("a", more)])[0].clone()
}

fn apply_all(node: &InProcessNode, resources: &[String]) -> Vec<ResourceReport> {
    node.compile("site", &site(resources, "server = \"/srv/one\""));
    node.apply("site").resources
}

fn stored(node: &InProcessNode, path: &str) -> Json {
    serde_json::from_str(&node.read(path)).unwrap()
}

fn id(node: &InProcessNode) -> Json {
    stored(node, "/srv/one/a")["id"].clone()
}

fn replaced_for(report: &ResourceReport) -> Vec<&str> {
    assert_eq!(report.action, Action::Replace, "{report:?}");
    report.changes.iter().map(|change| change.attribute.as_str()).collect()
}

#[test]
fn object_is_created_updated_and_deleted() {
    let node = node();
    let created = apply(&node, "size = 1");
    assert_eq!(
        (created.outcome, created.action),
        (Outcome::Changed, Action::Create),
        "{created:?}"
    );
    let first = id(&node);
    assert_eq!(apply(&node, "size = 2").action, Action::Update);
    assert_eq!((id(&node), &stored(&node, "/srv/one/a")["size"]), (first, &json!(2)));
    assert_eq!(apply(&node, "size = 2").outcome, Outcome::Unchanged);
    assert_eq!(apply(&node, "ensure = \"absent\"").action, Action::Delete);
    assert!(!node.rooted("/srv/one/a").exists());
}

#[test]
fn replaced_attribute_names_its_reason() {
    let node = node();
    let _ = apply(&node, "filesystem = \"ext4\"\n  size = 5");
    let first = id(&node);
    node.compile(
        "site",
        &site(&[volume("a", "filesystem = \"xfs\"\n  size = 5")], "server = \"/srv/one\""),
    );
    let plan = node.noop("site");
    assert_eq!(replaced_for(of(&plan, "volume.a")), ["filesystem"]);
    assert_eq!(id(&node), first);
    let report = node.apply("site");
    let replaced = of(&report, "volume.a");
    assert_eq!((replaced_for(replaced), replaced.outcome), (vec!["filesystem"], Outcome::Changed));
    assert_ne!(id(&node), first);
    assert_eq!(node.apply("site").summary().unchanged, 1);
}

#[test]
fn growing_updates_and_shrinking_replaces() {
    let node = node();
    let _ = apply(&node, "size = 5");
    let first = id(&node);
    assert_eq!(apply(&node, "size = 6").action, Action::Update);
    assert_eq!(id(&node), first);
    assert_eq!(replaced_for(&apply(&node, "size = 4")), ["size"]);
    assert_ne!(id(&node), first);
}

#[test]
fn equivalent_value_changes_nothing() {
    let node = node();
    let _ = apply(&node, "filesystem = \"ext4\"");
    let before = node.exact();
    assert_eq!(apply(&node, "filesystem = \"EXT4\"").outcome, Outcome::Unchanged);
    assert_eq!(node.exact(), before);
    let recorded = std::fs::read(node.path("state/state.db")).unwrap();
    let wal = std::fs::read(node.path("state/state.db-wal")).unwrap_or_default();
    let has = |text: &[u8]| {
        [&recorded, &wal].iter().any(|bytes| bytes.windows(text.len()).any(|part| part == text))
    };
    assert!(has(b"\"filesystem\":\"EXT4\""), "the accepted value must be recorded");
}

#[test]
fn other_server_replaces_object() {
    let node = node();
    let configured = |configuration: &str| {
        node.compile("site", &site(&[volume("a", "size = 1")], configuration));
        node.apply("site").resources[0].clone()
    };
    let _ = configured("server = \"/srv/one\"");
    let before = node.exact();
    assert_eq!(
        configured("server = \"/srv/one\"\n  user = \"admin\"").outcome,
        Outcome::Unchanged,
        "a new login is no change"
    );
    assert_eq!(node.exact(), before);
    assert_eq!(
        replaced_for(&configured("server = \"/srv/two\"\n  user = \"admin\"")),
        ["configuration.server"]
    );
    assert!(!node.rooted("/srv/one/a").exists() && node.rooted("/srv/two/a").exists());
}

#[test]
fn missing_object_is_created_again() {
    let node = node();
    let _ = apply(&node, "size = 1");
    std::fs::remove_file(node.rooted("/srv/one/a")).unwrap();
    assert_eq!(apply(&node, "size = 1").action, Action::Create);
}

#[test]
fn unreadable_object_is_not_missing() {
    let node = node();
    let _ = apply(&node, "size = 1");
    let before = id(&node);
    node.write("root/srv/one/a.broken", "");
    let failed = apply(&node, "size = 2");
    assert_eq!(
        (failed.outcome, failed.failure.unwrap().message.as_str()),
        (Outcome::Failed, "the server does not answer")
    );
    assert_eq!(id(&node), before);
}

#[test]
fn failed_check_waits_for_required_change() {
    let node = node();
    node.write("root/srv/one/a.broken", "");
    let resources = [
        "resource \"file\" \"f\" {\n  path = \"/srv/f\"\n}\n".to_owned(),
        volume("a", "meta { require = [file.f] }"),
    ];
    node.compile("site", &site(&resources, "server = \"/srv/one\""));
    let plan = node.noop("site");
    let waits = of(&plan, "volume.a");
    assert_eq!(
        (waits.outcome, waits.incomplete_preview.as_deref()),
        (Outcome::WouldChange, Some("known after `file.f`; now: the server does not answer"))
    );
    assert_eq!(of(&node.apply("site"), "volume.a").outcome, Outcome::Failed);
    assert_eq!(of(&node.noop("site"), "volume.a").outcome, Outcome::Failed);
}

#[test]
fn refused_value_keeps_old_object() {
    let node = node();
    let _ = apply(&node, "filesystem = \"ext4\"");
    let before = node.exact();
    let failed = apply(&node, "filesystem = \"xfs\"\n  label = \"refused\"");
    assert_eq!(failed.failure.unwrap().message, "the server refuses this label");
    assert_eq!(node.exact(), before);
}

#[test]
fn object_that_is_as_declared_is_not_replaced() {
    let node = node();
    let _ = apply(&node, "filesystem = \"ext4\"");
    let first = id(&node);
    let mut changed = stored(&node, "/srv/one/a");
    changed["filesystem"] = json!("xfs");
    node.write("root/srv/one/a", changed.to_string());
    assert_eq!(apply(&node, "filesystem = \"ext4\"").outcome, Outcome::Refused);
    assert_eq!(apply(&node, "filesystem = \"xfs\"").outcome, Outcome::Unchanged);
    assert_eq!(id(&node), first);
}

#[test]
fn drift_replaces_by_rule() {
    let node = node();
    let _ = apply(&node, "size = 1");
    let mut restored = stored(&node, "/srv/one/a");
    restored["restored"] = json!(1);
    node.write("root/srv/one/a", restored.to_string());
    assert_eq!(replaced_for(&apply(&node, "size = 1")), ["restored"]);
    assert_eq!(stored(&node, "/srv/one/a")["restored"], json!(0));
}

#[test]
fn update_must_keep_id() {
    let node = node();
    let _ = apply(&node, "size = 1");
    node.write("root/srv/one/a.other-id", "");
    let failed = apply(&node, "size = 2");
    assert_eq!(failed.outcome, Outcome::Failed);
    assert!(
        failed.failure.unwrap().message.contains("an update must not change the stable id `id`")
    );
}

#[test]
fn other_object_of_same_name_stays() {
    let node = node();
    let others = [volume("b", ""), volume("c", "")].concat();
    let delete = |resources: &[String]| {
        site(resources, "server = \"/srv/one\"")
            .replace("\"site\"", "\"site\"\n  removed = \"delete\"")
    };
    node.compile("site", &delete(&[volume("a", "size = 1"), others.clone()]));
    let _ = node.apply("site");
    node.write(
        "root/srv/one/a",
        r#"{"id":"theirs","size":9,"filesystem":"","label":"","restored":0}"#,
    );
    let before = node.exact();

    node.compile("site", &delete(&[volume("a", "size = 2"), others.clone()]));
    let plan = node.noop("site");
    let resource = of(&plan, "volume.a");
    let message = "another object has the same name: its `id` is not the recorded one";
    assert_eq!(
        (resource.outcome, resource.failure.as_ref().unwrap().message.as_str()),
        (Outcome::Refused, message)
    );
    assert_eq!(of(&node.apply("site"), "volume.a").outcome, Outcome::Refused);

    node.compile("site", &delete(&[others]));
    let report = node.apply("site");
    let volume = of(&report, "volume.a");
    assert_eq!(volume.outcome, Outcome::Stuck, "{volume:?}");
    assert!(
        volume
            .reason
            .as_ref()
            .unwrap()
            .starts_with(&format!("it is no longer declared, but {message}; remove it")),
        "{volume:?}"
    );
    assert_eq!(node.exact(), before);
}

#[test]
fn other_object_may_match_declaration() {
    let node = node();
    let _ = apply(&node, "size = 1");
    node.write(
        "root/srv/one/a",
        r#"{"id":"theirs","size":1,"filesystem":"","label":"","restored":0}"#,
    );
    assert_eq!(apply(&node, "size = 1").outcome, Outcome::Unchanged);
    for change in ["size = 2", "size = 2\nensure = \"absent\""] {
        assert_eq!(apply(&node, change).outcome, Outcome::Refused, "{change}");
    }
    assert_eq!(apply(&node, "size = 2\nmeta { adopt = true }").action, Action::Update);
}

#[test]
fn adopted_object_is_not_replaced() {
    let node = node();
    node.write(
        "root/srv/one/a",
        r#"{"id":"theirs","size":9,"filesystem":"ext4","label":"","restored":0}"#,
    );
    assert_eq!(apply(&node, "filesystem = \"ext4\"").outcome, Outcome::Unchanged);
    let resource = apply(&node, "filesystem = \"xfs\"");
    assert_eq!(
        (resource.outcome, resource.failure.unwrap().message.as_str()),
        (
            Outcome::Refused,
            "the object must be replaced because of `filesystem`, but no run of this node created it"
        )
    );
    assert_eq!(id(&node), json!("theirs"));
}

#[test]
fn older_record_is_migrated() {
    let node = node();
    let _ = apply(&node, "filesystem = \"ext4\"\n  size = 1");
    let older =
        "UPDATE recorded SET schema_version = 1, inputs = replace(inputs, 'filesystem', 'format')";
    Ledger::edit(&node.path("state"), older);
    assert_eq!(apply(&node, "filesystem = \"ext4\"\n  size = 1").outcome, Outcome::Unchanged);
    Ledger::edit(&node.path("state"), older);
    assert_eq!(replaced_for(&apply(&node, "filesystem = \"xfs\"\n  size = 1")), ["filesystem"]);
}

#[test]
fn newer_record_is_refused() {
    let node = node();
    let both =
        [volume("a", "size = 1"), "resource \"file\" \"f\" {\n  path = \"/srv/f\"\n}\n".to_owned()];
    let _ = apply_all(&node, &both);
    Ledger::edit(&node.path("state"), "UPDATE recorded SET schema_version = 3");
    let before = node.exact();
    let report = apply_all(&node, &both);
    let message = "schema version 3 of `volume` is on record, and this module has version 2: use a bundle with the newer module";
    let resource_report =
        report.iter().find(|resource| resource.id.type_name.as_str() == "volume").unwrap();
    assert_eq!(
        (resource_report.outcome, resource_report.failure.as_ref().unwrap().message.as_str()),
        (Outcome::Refused, message)
    );
    assert!(
        report.iter().any(|resource| resource.outcome == Outcome::Unchanged),
        "the other resources must still be applied"
    );
    assert_eq!(node.exact(), before);
}

/// Returns `a`, and `b` that is a copy of it.
fn copies(filesystem: &str, label: &str) -> [String; 2] {
    let a = volume("a", &format!("filesystem = \"{filesystem}\"\n  label = \"{label}\""));
    [a, volume("b", "copy_of = volume.a.id\n  label = null")]
}

#[test]
fn dependent_waits_for_replaced_object() {
    let node = node();
    let _ = apply_all(&node, &copies("ext4", "x"));
    let first = stored(&node, "/srv/one/b")["id"].clone();

    node.compile("site", &site(&copies("ext4", "y"), "server = \"/srv/one\""));
    let plan = node.noop("site");
    assert_eq!(
        (of(&plan, "volume.a").action, of(&plan, "volume.b").outcome),
        (Action::Update, Outcome::Unchanged)
    );
    let _ = node.apply("site");
    assert_eq!(
        stored(&node, "/srv/one/b")["id"],
        first,
        "an update keeps the id that the copy depends on"
    );

    node.compile("site", &site(&copies("xfs", "y"), "server = \"/srv/one\""));
    let plan = node.noop("site");
    let waits = of(&plan, "volume.b");
    assert_eq!(
        (waits.outcome, waits.incomplete_preview.as_deref()),
        (
            Outcome::WouldChange,
            Some(
                "reads `volume.a.id`, which is known only after the change of `volume.a`; another value of `copy_of` \
                 replaces the object"
            )
        )
    );
    let report = node.apply("site");
    assert_eq!(replaced_for(of(&report, "volume.b")), ["copy_of"]);
    assert_ne!(stored(&node, "/srv/one/b")["id"], first);
}

/// Plans the bundle `site` and returns the plan as a file has it.
fn planned(node: &InProcessNode) -> SavedPlan {
    let mut request = node.request("site", RunMode::Noop);
    request.save_plan = Some(node.path("plan"));
    let _ = testkit::in_process_node::apply(&request, &Recorder::default()).unwrap();
    serde_json::from_slice(&std::fs::read(node.path("plan")).unwrap()).unwrap()
}

fn apply_plan(node: &InProcessNode, plan: SavedPlan) -> Report {
    let mut request = node.request("site", RunMode::Apply);
    request.approved = Some(plan.into());
    testkit::in_process_node::apply(&request, &Recorder::default()).unwrap()
}

#[test]
fn saved_plan_permits_announced_replacements() {
    let node = node();
    let _ = apply_all(&node, &copies("ext4", "x"));
    node.compile("site", &site(&copies("xfs", "x"), "server = \"/srv/one\""));
    let plan = planned(&node);
    let report = apply_plan(&node, plan);
    assert_eq!(
        (replaced_for(of(&report, "volume.a")), replaced_for(of(&report, "volume.b"))),
        (vec!["filesystem"], vec!["copy_of"])
    );
}

#[test]
fn saved_plan_refuses_other_replacements() {
    let node = node();
    let _ = apply_all(&node, &copies("ext4", "x"));
    node.compile("site", &site(&copies("xfs", "x"), "server = \"/srv/one\""));
    let plan = planned(&node);
    // Somebody restores a backup of `b`, which replaces it for a reason that the plan does not
    // have.
    let mut restored = stored(&node, "/srv/one/b");
    restored["restored"] = json!(1);
    node.write("root/srv/one/b", restored.to_string());
    let report = apply_plan(&node, plan);
    assert_eq!(of(&report, "volume.a").outcome, Outcome::Changed);
    let resource = of(&report, "volume.b");
    let message = "the saved plan does not say that `restored` can replace the object";
    assert_eq!(
        (resource.outcome, resource.failure.as_ref().unwrap().message.as_str()),
        (Outcome::Refused, message)
    );
    assert_eq!(stored(&node, "/srv/one/b"), restored);
}
