//! A module runs only if the node's policy allows it. Each refusal contains the policy rule that is
//! missing.

use testkit::in_process_node::{assert_all, error_code, error_message};
use testkit::{InProcessNode, guests};

use crate::hostile::stage::{manifest, manifest_with, node, policy};

#[test]
fn suggested_policy_rule_allows_module() {
    let mut node = InProcessNode::new().with_module("hostile", guests::HOSTILE);
    std::fs::create_dir(node.rooted("/srv/scratch")).unwrap();
    node.compile("site", &manifest("claim-success@compile"));
    let before = node.exact();
    let error = node.try_apply("site").unwrap_err();
    let message = error_message(&error);
    assert_eq!(error_code(&error), 4, "{message}");
    assert!(message.contains("no policy rule allows the module `hostile`"), "{message}");
    assert_eq!(node.exact(), before);
    node.allow_suggested_rule("site");
    assert_all(&node.apply("site"), runtime_model::report::Outcome::Changed);
    assert_eq!(node.read("/srv/scratch/it"), "written by the hostile guest\n");
}

#[test]
fn insufficient_policy_rule_is_refused() {
    let mut node = node();
    std::fs::create_dir(node.rooted("/srv/elsewhere")).unwrap();
    node.compile(
        "site",
        &manifest_with("/srv/elsewhere/it", "/srv/secret/kept", "claim-success@compile", ""),
    );
    let error = node.try_apply("site").unwrap_err();
    assert!(
        error_code(&error) == 4 && error_message(&error).contains("/srv/elsewhere/it"),
        "{}",
        error_message(&error)
    );
    node.allow_suggested_rule("site");
    assert_all(&node.apply("site"), runtime_model::report::Outcome::Changed);
}

#[test]
fn policy_rule_requires_exact_digest() {
    let mut node = node();
    let digest = runtime_model::digest::ComponentDigest::of(guests::HOSTILE).to_string();
    node.set_policy(&policy().replace(&digest, &format!("sha256:{}", "00".repeat(32))));
    node.compile("site", &manifest("claim-success@compile"));
    let error = node.try_apply("site").unwrap_err();
    assert!(
        error_code(&error) == 4 && error_message(&error).contains("allows another version"),
        "{}",
        error_message(&error)
    );
}

#[test]
fn claim_outside_grant_is_refused() {
    let node = node();
    node.compile("site", &manifest("claim-other@identity"));
    let before = node.exact();
    let error = node.try_apply("site").unwrap_err();
    assert!(
        error_code(&error) == 4 && error_message(&error).contains("/srv/secret/kept"),
        "{}",
        error_message(&error)
    );
    assert_eq!(node.exact(), before);
}

#[test]
fn ungrantable_path_gets_no_hint() {
    let node = node();
    node.compile(
        "site",
        &manifest_with("/proc/it", "/srv/secret/kept", "claim-success@compile", ""),
    );
    let error = node.try_apply("site").unwrap_err();
    let message = error_message(&error);
    assert!(
        error_code(&error) == 4
            && message.contains("no policy can grant")
            && !message.contains("hint"),
        "{message}"
    );
}

#[test]
fn state_directory_cannot_be_managed() {
    let node = InProcessNode::new();
    let mut request = node.request("site", runtime_model::report::RunMode::Apply);
    request.state_dir = node.rooted("/var/lib/runtime");
    std::fs::create_dir_all(node.rooted("/var/lib")).unwrap();
    node.compile("site", "resource \"file\" \"a\" {\n  path = \"/var/lib/runtime/state.db\"\n  ensure = \"absent\"\n}\n");
    let report =
        testkit::in_process_node::apply(&request, &testkit::in_process_node::Recorder::default())
            .unwrap();
    assert_all(&report, runtime_model::report::Outcome::Refused);
    assert!(request.state_dir.join("state.db").exists());
}
