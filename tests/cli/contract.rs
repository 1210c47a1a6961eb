//! Modules that were built for other versions of the contract, or export only what is required.

use runtime_model::digest::ComponentDigest;
use testkit::guests::{self, renamed};
use testkit::{CommandOutput, TestNode};

use crate::cli::node;

/// Applies one resource of this variant of the guest `errand`, under the rule of `module inspect`.
fn apply(node: &TestNode, component: &[u8]) -> CommandOutput {
    node.write("root/srv/a/.keep", "");
    node.write("errand.wasm", component);
    let inspected = node.run(&["module", "inspect", "errand.wasm"]);
    if inspected.stdout.is_empty() {
        return inspected;
    }
    let digest = ComponentDigest::of(component).to_string();
    node.write(
        "policy.hcl",
        guests::policy_rule(&inspected.stdout).replace("sha256:[digest]", &digest),
    );
    let module = "module \"errand\" { source = \"./errand.wasm\" }";
    node.write(
        "site.hcl",
        format!("{module}\nresource \"errand\" \"a\" {{ path = \"/srv/a\" }}\n"),
    );
    node.run(&["apply", "site.hcl", "--policy=policy.hcl"])
}

#[test]
fn type_with_seven_exports_converges() {
    let optional = [
        "content",
        "orders",
        "exports",
        "test-view",
        "records",
        "refresh",
        "actions",
        "safety",
        "recovery",
    ];
    let component = optional.iter().fold(guests::ERRAND.to_vec(), |component, name| {
        renamed(&component, &format!("runtime:module/{name}@"), &format!("example:module/{name}@"))
    });
    let node = node();
    assert!(apply(&node, &component).success().stdout.contains("1 created"));
    assert!(apply(&node, &component).success().stdout.contains("no changes"));
}

/// Writes the example of the small world, its rule, and a manifest with these attributes.
fn declare_note(node: &TestNode, component: &[u8], attributes: &str) {
    node.write("root/srv/.keep", "");
    node.write("note.wasm", component);
    let module = "module \"note\" { source = \"./note.wasm\" }";
    let resource = format!("resource \"note\" \"a\" {{\npath = \"/srv/a\"\n{attributes}\n}}");
    node.write("site.hcl", format!("{module}\n{resource}\n"));
    node.write(
        "policy.hcl",
        node.command(&["policy", "suggest", "site.hcl"]).output().unwrap().stdout,
    );
}

#[test]
fn small_module_converges_and_is_undone() {
    let node = node();
    for (attributes, summary) in [
        ("text = \"a\"", "1 created"),
        ("text = \"a\"", "no changes"),
        ("text = \"b\"", "1 updated"),
        ("text = \"b\"\nensure = \"absent\"", "1 deleted"),
    ] {
        declare_note(&node, guests::SMALL_NOTE, attributes);
        let applied = node.run(&["apply", "site.hcl", "--policy=policy.hcl"]).success();
        assert!(applied.stdout.contains(summary), "{applied}");
    }
    assert!(!node.path("root/srv/a").exists());

    let _ = node.run(&["undo", "--policy=policy.hcl"]).success();
    assert_eq!(node.read("root/srv/a"), "b");
}

#[test]
fn foreign_claim_cancels_no_removal_silently() {
    let manifest = "manifest {\nname = \"site\"\nremoved = \"delete\"\n}\n";
    for (type_name, content, claimed) in [
        ("file", "content = \"a\"", "/srv/job/a"),
        ("tree", "files = { a = \"a\" }", "/srv/job"),
        ("file", "content = \"a\"", "/srv/job"),
    ] {
        let node = node();
        declare_note(&node, guests::SMALL_NOTE, "text = \"a\"");
        let note = node.read("site.hcl").replace("/srv/a", claimed);
        let rule = node.read("policy.hcl").replace("/srv/a", claimed);
        node.write("policy.hcl", rule + "builtins { allow = [\"file\", \"tree\"] }");

        let job =
            format!("resource \"{type_name}\" \"job\" {{\npath = \"/srv/job\"\n{content}\n}}\n");
        node.write("site.hcl", format!("{manifest}{job}"));
        let _ = node.run(&["apply", "site.hcl", "--policy=policy.hcl"]).success();

        node.write("site.hcl", format!("{manifest}{note}"));
        let planned = node.run(&["plan", "site.hcl", "--policy=policy.hcl"]);
        assert!(planned.stdout.contains("`note.a` still needs it"), "{planned}");
    }
}

#[test]
fn small_module_passes_module_check() {
    let node = node();
    node.write("note.wasm", guests::SMALL_NOTE);
    node.write("samples.hcl", "resource \"note\" \"a\" {\npath = \"/srv/a\"\ntext = \"a\"\n}\n");

    let _ = node.run(&["module", "check", "note.wasm", "--declaration=samples.hcl"]).success();
}

#[test]
fn small_module_with_unknown_import_is_refused() {
    let node = node();
    node.write("note.wasm", renamed(guests::SMALL_NOTE, "read-file", "read-link"));

    let refused = node.run(&["module", "inspect", "note.wasm"]).exits_with(65);

    assert!(refused.stderr.contains("read-link"), "{refused}");
}

#[test]
fn small_world_fits_one_page() {
    assert!(include_str!("../../wit/deps/simple/simple.wit").lines().count() <= 150);
}

#[test]
fn later_module_needs_only_its_imports() {
    let (node, later) = (node(), renamed(guests::ERRAND, "@1.1.0", "@1.9.0"));
    assert!(apply(&node, &later).success().stdout.contains("1 created"));
    let refused = apply(&node, &renamed(&later, "matches", "unknown")).exits_with(65);
    let sentence = "needs `secrets.unknown` of contract 1.9; this program serves 1.0 to 1.1; update the program";
    assert!(refused.stderr.contains(sentence), "{refused}");
}

#[test]
fn foreign_module_with_interface_of_builtins_is_refused() {
    for (name, interface) in
        [("archive", "archives"), ("container", "containers"), ("user_service", "user-units")]
    {
        // An empty custom section gives the component another digest.
        let foreign =
            [runtime::builtins::ALL.named(name).unwrap().bytes(), b"\0\x02\x01a"].concat();
        let node = node();
        node.write("foreign.wasm", foreign);

        let refused = node.run(&["module", "inspect", "foreign.wasm"]).exits_with(4);

        assert!(
            refused.stderr.contains(interface) && refused.stderr.contains("built-in"),
            "{refused}"
        );
    }
}

#[test]
fn module_of_other_major_version_is_refused() {
    let refused = apply(&node(), &renamed(guests::ERRAND, "@1.1.0", "@2.0.0")).exits_with(65);
    assert!(refused.stderr.contains("contract 2.0"), "{refused}");
}

#[test]
fn data_stays_after_undo_and_removal() {
    let node = node();
    let _ = apply(&node, guests::ERRAND).success();
    let undone = node.run(&["undo", "--policy=policy.hcl"]);
    assert!(undone.to_string().contains("holds data"), "{undone}");
    let manifest = "manifest {\nname = \"site\"\nremoved = \"delete\"\n}\n";
    node.write("site.hcl", manifest.to_owned() + &node.read("site.hcl"));
    let _ = node.run(&["apply", "site.hcl", "--policy=policy.hcl"]).success();
    node.write("site.hcl", manifest);
    let _ = node.run(&["apply", "site.hcl", "--policy=policy.hcl", "--allow-removals"]).success();
    assert!(node.path("root/srv/a/result").exists());
}
