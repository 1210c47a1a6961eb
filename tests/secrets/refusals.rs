//! Secrets that a node refuses to release, and attributes that cannot be secret.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use runtime_model::report::Outcome;
use testkit::InProcessNode;
use testkit::in_process_node::{error_code, error_message, of};

const ROW: &str = "secret \"token\" {\n  owners  = [\"site\"]\n  modules = [\"file\"]\n}\n";

/// Writes a secret into the secrets directory of the node, with the permissions it needs.
pub fn put_secret(node: &InProcessNode, name: &str, value: &str) {
    fs::create_dir_all(node.path("secrets")).unwrap();
    fs::set_permissions(node.path("secrets"), fs::Permissions::from_mode(0o700)).unwrap();
    node.write(&format!("secrets/{name}"), value);
    fs::set_permissions(node.path(&format!("secrets/{name}")), fs::Permissions::from_mode(0o600))
        .unwrap();
}

fn reads(attribute: &str) -> String {
    format!("resource \"file\" \"a\" {{\n  path = \"/srv/a\"\n  {attribute}\n}}\n")
}

#[test]
fn secret_needs_policy_rule() {
    let mut node = InProcessNode::new();
    put_secret(&node, "token", "Zq7#x");
    node.compile("site", &reads("content = secret(\"token\")"));
    let error = node.try_apply("site").unwrap_err();
    insta::assert_snapshot!(error_message(&error), @r#"
    no policy rule allows the manifest `site` to use the secret `token` in `file.a`
    hint: to allow this, add to the policy file:
    secret "token" {
      owners  = ["site"]
      modules = ["file"]
      paths   = ["/srv/a"]
      mode    = "0600"
    }
    "#);
    assert_eq!(error_code(&error), 4);
    assert!(!node.rooted("/srv/a").exists());
    node.allow_suggested_rule("site");
    assert_eq!(of(&node.apply("site"), "file.a").outcome, Outcome::Changed);
    assert_eq!(node.read("/srv/a"), "Zq7#x");
}

#[test]
fn signer_of_other_manifests_refuses_secrets() {
    let mut node = InProcessNode::new();
    node.set_policy("");
    let policy = |owners: &str| {
        let key = format!("RWQ{}", "3".repeat(53));
        format!(
            "module \"file\" {{\n files {{\n read = [\"/srv/**\"]\n write = [\"/srv/**\"]\n}}\n}}\n\
             signer \"team\" {{\n key = \"{key}\"\n may = [\"assign\"]\n owners = [{owners}]\n}}\n"
        )
    };

    node.write("policy.hcl", policy("\"blog\""));
    node.compile("site", &reads("content = \"public\""));
    let _ = node.try_noop("site").expect("a manifest without secrets can share the node");
    node.compile("site", &reads("content = sensitive(\"Zq7#x\")"));
    let error = node.try_apply("site").unwrap_err();
    assert_eq!(error_code(&error), 4);
    assert!(error_message(&error).contains("cannot keep them from the signer `team`"), "{error}");

    node.write("policy.hcl", policy("\"blog\", \"site\""));
    assert_eq!(of(&node.apply("site"), "file.a").outcome, Outcome::Changed);
}

#[test]
fn missing_or_readable_secret_refuses_run() {
    let mut node = InProcessNode::new();
    node.set_policy(ROW);
    let other = "resource \"file\" \"b\" {\n  path = \"/srv/b\"\n}\n";
    node.compile("site", &(reads("content = secret(\"token\")") + other));
    let assert_refused = |node: &InProcessNode, word: &str| {
        for error in [node.try_noop("site").unwrap_err(), node.try_apply("site").unwrap_err()] {
            assert!(
                error_code(&error) == 4 && error_message(&error).contains(word),
                "{}",
                error_message(&error)
            );
            assert!(!node.rooted("/srv/b").exists());
        }
    };
    assert_refused(&node, "this node has no secret `token`");
    put_secret(&node, "token", "Zq7#x");
    fs::set_permissions(node.path("secrets/token"), fs::Permissions::from_mode(0o644)).unwrap();
    assert_refused(&node, "hint: run `chmod go= ");
    put_secret(&node, "token", "Zq7#x");
    assert_eq!(of(&node.apply("site"), "file.b").outcome, Outcome::Changed);
}

#[test]
fn paths_and_gates_cannot_be_secret() {
    let node = InProcessNode::new();
    for (manifest, words) in [
        (
            "resource \"file\" \"a\" {\n  path = secret(\"token\")\n}\n",
            "`path` cannot be sensitive",
        ),
        (
            "resource \"file\" \"a\" {\n  path = sensitive(\"/srv/a\")\n}\n",
            "`path` cannot be sensitive",
        ),
        (&reads("source = sensitive(\"x\")"), "`source` cannot be sensitive"),
        (&reads("source = secret(\"token\")"), "`source` must be known on the controller"),
        (
            &reads("meta {\n    control { if = secret(\"token\") == \"x\" }\n  }"),
            "a condition in `control` cannot be sensitive",
        ),
        (
            &reads("meta {\n    control { if = nonsensitive(secret(\"token\") == \"x\") }\n  }"),
            "a condition in `control` cannot depend on a secret",
        ),
        (&reads("content = secret(\"../token\")"), "is not a valid secret name"),
        (
            &reads("content = secret(facts.hostname)"),
            "the name of a secret must be known on the controller",
        ),
    ] {
        let message = error_message(&node.try_compile("site", manifest).unwrap_err());
        assert!(message.contains(words), "{manifest}: {message}");
    }
    let message = error_message(
        &node
            .try_compile("site", "resource \"file\" \"a\" {\n  path = secret(\"t\")\n}\n")
            .unwrap_err(),
    );
    assert!(
        message.contains("use a value that is not sensitive") && !message.contains("--target"),
        "{message}"
    );
}

#[test]
fn file_resource_cannot_write_secrets_directory() {
    let mut node = InProcessNode::new();
    node.set_policy(ROW);
    fs::create_dir_all(node.rooted("/etc/runtime")).unwrap();
    put_secret(&node, "token", "Zq7#x");
    fs::rename(node.path("secrets"), node.rooted("/etc/runtime/secrets")).unwrap();
    let manifest = "resource \"file\" \"a\" {\n  path    = \"/etc/runtime/secrets/token\"\n  content = \"mine\"\n}\n";
    node.compile("site", manifest);
    let mut request = node.request("site", runtime_model::report::RunMode::Apply);
    request.secrets_dir = node.rooted("/etc/runtime/secrets");
    let report =
        testkit::in_process_node::apply(&request, &testkit::in_process_node::Recorder::default())
            .unwrap();
    assert_eq!(of(&report, "file.a").outcome, Outcome::Refused, "{report:?}");
    assert_eq!(node.read("/etc/runtime/secrets/token"), "Zq7#x");
}

#[test]
fn nonsensitive_works_on_node_secrets() {
    let mut node = InProcessNode::new();
    node.set_policy(ROW);
    put_secret(&node, "token", "for all\n");
    node.compile("site", &reads("content = nonsensitive(secret(\"token\"))"));
    let report = node.apply("site");
    let change =
        of(&report, "file.a").changes.iter().find(|change| change.attribute == "content").unwrap();
    assert!(change.after.as_ref().unwrap().as_str().unwrap().starts_with("sha256:"), "{change:?}");
    assert_eq!(node.read("/srv/a"), "for all");
}
