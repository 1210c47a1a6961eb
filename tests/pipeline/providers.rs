//! A resource type and its provider that are not built in. The ordinary pipeline compiles, plans
//! and applies them.

use std::fs;

use runtime_model::report::{EffectClass, Outcome, Report, ReportedPhase};
use serde_json::json;
use testkit::in_process_node::{error_message, exit_code, of};
use testkit::{InProcessNode, guests};

/// Returns a policy rule for a component, with the digest that `module inspect` prints.
fn rule(name: &str, component: &[u8], setting: &str) -> String {
    let digest = runtime_model::digest::ComponentDigest::of(component);
    format!("module \"{name}\" {{\n  digest = \"{digest}\"\n{setting}}}\n")
}

const FILES: &str = "  files {\n    read  = [\"/srv/*\"]\n    write = [\"/srv/*\"]\n  }\n";

fn policy() -> String {
    rule("gadget", guests::GADGET, FILES) + &rule("gadget_shelf", guests::GADGET_SHELF, FILES)
}

/// Returns a node with both components, and policy rules for them.
fn node() -> InProcessNode {
    let mut node = bare();
    node.set_policy(&policy());
    node
}

fn bare() -> InProcessNode {
    InProcessNode::new()
        .with_module("gadget", guests::GADGET)
        .with_module("gadget_shelf", guests::GADGET_SHELF)
}

fn manifest(inner: &str) -> String {
    format!("resource \"gadget\" \"it\" {{\n  path = \"/srv/it\"\n  text = \"words\"\n{inner}}}\n")
}

fn options(options: &str) -> String {
    manifest(&format!("  shelf {{\n    {options}\n  }}\n"))
}

#[track_caller]
fn applied(text: &str) -> (InProcessNode, Report) {
    let node = node();
    node.compile("site", text);
    let report = node.apply("site");
    (node, report)
}

fn os_release(node: &InProcessNode, text: &str) {
    node.write("root/etc/os-release", text);
}

#[test]
fn selected_provider_converges_resource() {
    let node = node();
    fs::write(node.path("site/stamp"), "stamped\n").unwrap();
    node.compile(
        "site",
        &options("label = \"a label\"\n    stamp = \"./stamp\"\n    note = \"a note\""),
    );
    let plan = node.noop("site");
    let it = of(&plan, "gadget.it");
    assert_eq!(
        (it.outcome, it.provider.as_ref().map(|name| name.as_str())),
        (Outcome::WouldChange, Some("shelf"))
    );
    assert_eq!(
        it.changes.iter().map(|change| change.attribute.as_str()).collect::<Vec<_>>(),
        ["more", "text"]
    );
    let report = node.apply("site");
    assert_eq!(of(&report, "gadget.it").outcome, Outcome::Changed, "{report:?}");
    let contents =
        ["/srv/it", "/srv/it.label", "/srv/it.stamp", "/srv/it.note"].map(|path| node.read(path));
    assert_eq!(contents, ["words", "a label", "stamped\n", "a note"]);
    let again = node.apply("site");
    assert_eq!((of(&again, "gadget.it").outcome, exit_code(&again, true)), (Outcome::Unchanged, 0));
    node.ledger().assert_settled();
    // A manual change is drift. Changed options are not.
    fs::write(node.rooted("/srv/it.label"), "another").unwrap();
    assert!(of(&node.noop("site"), "gadget.it").drift);
    node.compile("site", &options("label = \"a new label\""));
    assert!(
        !of(&node.noop("site"), "gadget.it").drift,
        "a changed declaration must not count as drift"
    );
}

#[test]
fn type_and_provider_need_policy_rules() {
    let mut node = bare();
    node.compile("site", &manifest(""));
    let error = node.try_noop("site").unwrap_err();
    assert!(error.to_string().contains("no policy rule allows the module `gadget`"), "{error}");
    node.allow_suggested_rule("site");
    let report = node.noop("site");
    let it = of(&report, "gadget.it");
    assert_eq!((it.outcome, exit_code(&report, false)), (Outcome::NoProvider, 3));
    assert_eq!(it.reason.as_deref(), Some("no Gadget provider supports ID=testos, ID_LIKE=debian"));
    let note = report
        .notes
        .iter()
        .find(|note| {
            note.message.starts_with("the provider `shelf` of `gadget` is not used on this node")
        })
        .unwrap();
    let (_, rule) = note.hint.as_deref().unwrap().split_once('\n').unwrap();
    node.set_policy(&format!("{}{rule}\n", node.policy().unwrap_or_default()));
    assert_eq!(
        of(&node.apply("site"), "gadget.it").outcome,
        Outcome::Changed,
        "the suggested rule must be sufficient"
    );
}

#[test]
fn missing_provider_skips_resource() {
    let node = node();
    node.compile("site", &manifest(""));
    os_release(&node, "ID=nixos\n");
    for _ in 0..2 {
        for report in [node.noop("site"), node.apply("site")] {
            let it = of(&report, "gadget.it");
            assert_eq!((it.outcome, &it.provider), (Outcome::NoProvider, &None));
            assert_eq!(
                it.reason.as_deref(),
                Some("no Gadget provider supports ID=nixos, ID_LIKE unset")
            );
            assert_eq!(exit_code(&report, false), 3);
        }
    }
    os_release(&node, "ID=debian\nVERSION_ID=99\n");
    let reason = of(&node.noop("site"), "gadget.it").reason.clone();
    assert_eq!(
        reason.as_deref(),
        Some("no Gadget provider on this node: shelf supports VERSION_ID 12, 13, not 99")
    );
    os_release(&node, "ID=debian\n");
    assert_eq!(
        of(&node.noop("site"), "gadget.it").outcome,
        Outcome::WouldChange,
        "a system without a version must get a provider"
    );
}

#[test]
fn closed_gate_selects_no_provider() {
    let node = node();
    node.compile(
        "site",
        &manifest("  meta {\n    control { if = facts.os.id == \"debian\" }\n  }\n"),
    );
    os_release(&node, "ID=nixos\n");
    let report = node.noop("site");
    assert_eq!(
        (of(&report, "gadget.it").outcome, exit_code(&report, false)),
        (Outcome::Skipped, 0)
    );
}

#[test]
fn policy_can_forbid_named_provider() {
    let mut node = node();
    node.compile("site", &manifest("  meta { provider = \"shelf\" }\n"));
    os_release(&node, "ID=nixos\n");
    assert_eq!(
        of(&node.noop("site"), "gadget.it").outcome,
        Outcome::WouldChange,
        "a provider that the manifest names must be used"
    );
    node.set_policy(&format!("{}provider \"gadget\" {{\n  forbid = [\"shelf\"]\n}}\n", policy()));
    let report = node.noop("site");
    let it = of(&report, "gadget.it");
    assert_eq!((it.outcome, exit_code(&report, false)), (Outcome::Refused, 1));
    let message = &it.failure.as_ref().unwrap().message;
    assert_eq!(
        message,
        "the manifest requires the provider `shelf`, which the policy of this node forbids"
    );
    node.compile("site", &manifest(""));
    node.set_policy(&format!("{}provider \"gadget\" {{\n  use = \"shelf\"\n}}\n", policy()));
    assert_eq!(
        of(&node.noop("site"), "gadget.it").outcome,
        Outcome::WouldChange,
        "a provider that the policy names must be used"
    );
}

#[track_caller]
fn compile_error(text: &str) -> String {
    let node = node();
    error_message(&node.try_compile("site", text).unwrap_err())
}

#[test]
fn invalid_provider_options_are_rejected() {
    let message = compile_error(&options("label = \"a\\nb\""));
    assert!(
        message.contains("a label is one line") && message.contains("site.hcl:5:13"),
        "{message}"
    );
    let message = compile_error(&options("labell = \"a\""));
    assert!(
        message.contains("the block `shelf` has no attribute `labell`")
            && message.contains("did you mean `label`?"),
        "{message}"
    );
    let message = compile_error(&options("label = [5]"));
    assert!(message.contains("`label` must be string"), "{message}");
    let message = compile_error(&options("label = \"a\"\n    tag = \"b\""));
    assert!(message.contains("names of the same attribute"), "{message}");
    let message = compile_error(&options("stamp = facts.hostname"));
    assert!(message.contains("`stamp` must be known on the controller"), "{message}");
    let message = compile_error(&options("stamp = \"./missing\""));
    assert!(message.contains("cannot read the file `./missing`"), "{message}");
    let message = compile_error(&manifest("  shelv {}\n"));
    assert!(
        message.contains("the resource type `gadget` has no block `shelv`")
            && message.contains("did you mean `shelf`?"),
        "{message}"
    );
    let message = compile_error(&manifest("  shelf {}\n  shelf {}\n"));
    assert!(message.contains("duplicate block `shelf`"), "{message}");
    let message = compile_error(&manifest("  meta { provider = \"drawer\" }\n"));
    assert!(message.contains("the resource type `gadget` has no provider `drawer`"), "{message}");
    let message = compile_error(
        "resource \"file\" \"f\" {\n  path = \"/srv/f\"\n  meta { provider = \"shelf\" }\n}\n",
    );
    assert!(message.contains("the resource type `file` has no providers"), "{message}");
}

#[test]
fn unsupported_state_fails_selected_provider() {
    let text = |inner: &str| manifest(inner).replace("\"words\"", "\"unserved\"");
    let message = compile_error(&text("  shelf {}\n"));
    assert!(
        message.contains("the provider `shelf` does not keep such a text")
            && message.contains("site.hcl:3:10"),
        "{message}"
    );
    assert!(
        compile_error(&text("  meta { provider = \"shelf\" }\n"))
            .contains("does not keep such a text")
    );
    let (node, report) = applied(&text(""));
    let it = of(&report, "gadget.it");
    assert_eq!((it.outcome, it.provider.as_ref().unwrap().as_str()), (Outcome::Failed, "shelf"));
    assert_eq!(
        it.failure.as_ref().unwrap().message,
        "the provider `shelf` does not keep such a text"
    );
    os_release(&node, "ID=nixos\n");
    assert_eq!(
        of(&node.noop("site"), "gadget.it").outcome,
        Outcome::NoProvider,
        "elsewhere it does not matter"
    );
}

#[test]
fn provider_options_can_be_deferred() {
    let node = node();
    fs::write(node.path("site/stamp"), "stamped\n").unwrap();
    node.compile("site", &options("label = \"on ${facts.hostname}\"\n    stamp = \"./stamp\""));
    let report = node.apply("site");
    assert_eq!(of(&report, "gadget.it").outcome, Outcome::Changed, "{report:?}");
    assert_eq!(
        (node.read("/srv/it.label"), node.read("/srv/it.stamp")),
        ("on db1".to_owned(), "stamped\n".to_owned())
    );
    // A deferred desired state also works with known options.
    node.compile("site", &options("label = \"known\"").replace("\"words\"", "facts.hostname"));
    assert_eq!(of(&node.apply("site"), "gadget.it").outcome, Outcome::Changed);
    assert_eq!(
        (node.read("/srv/it"), node.read("/srv/it.label")),
        ("db1".to_owned(), "known".to_owned())
    );
    node.compile("site", &options("label = \"a\\n${facts.hostname}\""));
    let report = node.noop("site");
    assert_eq!(of(&report, "gadget.it").failure.as_ref().unwrap().message, "a label is one line");
}

#[test]
fn sensitive_option_is_never_reported() {
    let text = format!(
        "variable \"note\" {{\n  sensitive = true\n  default = \"needle-7\"\n}}\n{}",
        options("note = var.note")
    );
    let (mut node, report) = applied(&text);
    let failure = of(&report, "gadget.it").failure.as_ref().unwrap();
    assert!(
        failure.message.contains("the module `gadget` may write `/srv/it.note`"),
        "{failure:?}"
    );
    node.set_policy(&policy().replacen(
        "    read ",
        "    secrets = [\"/srv/it.note\"]\n    read ",
        1,
    ));
    let report = node.apply("site");
    assert_eq!(of(&report, "gadget.it").outcome, Outcome::Changed, "{report:?}");
    assert_eq!(node.read("/srv/it.note"), "needle-7");
    assert!(!serde_json::to_string(&report).unwrap().contains("needle-7"));
    assert_eq!(of(&node.apply("site"), "gadget.it").outcome, Outcome::Unchanged);
}

#[test]
fn secret_rule_limits_paths_of_provider() {
    let mut node = node();
    node.compile("site", &options("note = secret(\"token\")"));
    let rule = "secret \"token\" {\n  owners = [\"site\"]\n  modules = [\"gadget\"]\n  as = [\"plain\"]\n  paths = [\"/srv/it\"]\n}\n";
    node.set_policy(&(policy() + rule));

    let refusal = format!("{:?}", node.try_noop("site").unwrap_err());

    assert!(refusal.contains("/srv/it.note"), "{refusal}");
}

#[test]
fn plan_warns_when_applied_option_becomes_sensitive() {
    let (node, _) = applied(&options("note = \"needle-7\""));
    let has_warning = |report: &Report| {
        of(report, "gadget.it")
            .warnings()
            .any(|line| line.contains("`note` was not sensitive in the last run"))
    };
    assert!(!has_warning(&node.noop("site")));
    node.compile("site", &options("note = sensitive(\"needle-7\")"));
    let plan = node.noop("site");
    assert!(has_warning(&plan), "{plan:?}");
    assert!(!serde_json::to_string(&plan).unwrap().contains("needle-7"));

    assert!(has_warning(&node.apply("site")));
    assert!(!has_warning(&node.noop("site")), "the last run had the option as sensitive");
}

/// Applies a manifest whose provider performs `act`. Returns the node and the report of the
/// resource.
#[track_caller]
fn ended(act: &str) -> (InProcessNode, runtime_model::report::ResourceReport) {
    let text = manifest(&format!("  shelf {{ act = \"{act}\" }}\n  meta {{ timeout = \"2s\" }}\n"));
    let (node, report) = applied(&text);
    (node, of(&report, "gadget.it").clone())
}

#[test]
fn provider_cannot_exceed_its_permissions() {
    let (node, it) = ended("write-in-read");
    let failure = it.failure.unwrap();
    assert_eq!(
        (it.outcome, failure.phase, failure.effect),
        (Outcome::Refused, ReportedPhase::Check, EffectClass::BeforeChange)
    );
    assert!(
        failure.message.contains("tried to change the node during a check"),
        "{}",
        failure.message
    );
    assert!(!node.rooted("/srv/it").exists());
    let (_, it) = ended("stray");
    let failure = it.failure.unwrap();
    assert_eq!((it.outcome, failure.phase), (Outcome::Refused, ReportedPhase::Apply));
    assert!(
        failure.message.contains("`files.object.remove` on `/srv/it` is denied"),
        "{}",
        failure.message
    );
}

#[test]
fn failed_provider_is_named() {
    let (node, it) = ended("trap");
    let failure = it.failure.unwrap();
    assert_eq!((it.outcome, failure.effect), (Outcome::Failed, EffectClass::UnknownOutcome));
    assert!(
        failure.message.contains("module `gadget_shelf` failed in `apply`"),
        "{}",
        failure.message
    );
    assert_eq!(node.ledger().open().len(), 1, "the intent must stay open");
    let (_, it) = ended("grow");
    let failure = it.failure.unwrap();
    assert_eq!(failure.limit.as_deref(), Some("memory 67108864B"), "{}", failure.message);
    assert!(failure.message.contains("`gadget_shelf` failed in `read`"), "{}", failure.message);
    let (_, it) = ended("spin");
    let failure = it.failure.unwrap();
    assert_eq!(failure.limit.as_deref(), Some("deadline 2000ms"), "{}", failure.message);
    assert!(failure.message.contains("`gadget_shelf` failed in `read`"), "{}", failure.message);
}

#[test]
fn false_success_fails_verification() {
    let (_, it) = ended("forget");
    let failure = it.failure.unwrap();
    assert_eq!((it.outcome, failure.phase), (Outcome::Failed, ReportedPhase::Verify));
    assert!(
        failure.message.contains("still differs from the desired state after the change (text)"),
        "{}",
        failure.message
    );
}

#[test]
fn paths_of_provider_are_claimed() {
    let message = compile_error(&format!(
        "{}resource \"file\" \"f\" {{\n  path    = \"/srv/it.label\"\n  content = \"x\"\n}}\n",
        manifest("")
    ));
    assert!(message.contains("both manage the path `/srv/it.label`"), "{message}");
}

#[test]
fn tampered_provider_data_is_refused() {
    let node = node();
    node.compile("site", &options("label = \"a label\""));
    let changes = [
        ("/providers/gadget/shelf/schema_version", json!(7), "schema version 7"),
        (
            "/resources/0/providers/candidates/shelf/compiled/options",
            json!({"nonsense": true}),
            "`gadget.it`",
        ),
        (
            "/resources/0/providers/candidates/shelf/compiled/semantics/capabilities",
            json!(["files.fold"]),
            "the provider options of `gadget.it`",
        ),
        (
            "/resources/0/providers/candidates/shelf/compiled/added/affected_paths",
            json!(["/srv/other"]),
            "the provider claims, effects or affected paths of `gadget.it`",
        ),
    ];
    for (pointer, value, words) in changes {
        testkit::tamper(&node.bundle("site"), &node.bundle("changed"), |catalog| {
            *catalog.pointer_mut(pointer).unwrap_or_else(|| panic!("{pointer} is not there")) =
                value;
        });
        let message = error_message(&node.try_noop("changed").unwrap_err());
        assert!(message.contains(words), "{pointer}: {message}");
    }
}

#[test]
fn missing_or_misnamed_provider_is_rejected() {
    let without_type = InProcessNode::new().with_module("gadget_shelf", guests::GADGET_SHELF);
    let message = error_message(&without_type.try_compile("site", &manifest("")).unwrap_err());
    assert!(message.contains("its resource type `gadget` has no module"), "{message}");
    let alone = InProcessNode::new().with_module("gadget", guests::GADGET);
    let message = error_message(&alone.try_compile("site", &manifest("")).unwrap_err());
    assert!(message.contains("no provider for the resource type `gadget`"), "{message}");
    let misnamed = InProcessNode::new()
        .with_module("gadget", guests::GADGET)
        .with_module("shelf", guests::GADGET_SHELF);
    let message = error_message(&misnamed.try_compile("site", &manifest("")).unwrap_err());
    assert!(message.contains("write `--module gadget_shelf=…`"), "{message}");
}
