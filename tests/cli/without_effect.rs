//! Declarations that would have no effect.

use testkit::TestNode;

use crate::cli::node;

/// Compiles a manifest, which must fail, and returns the error.
fn compile_error(node: &TestNode, manifest: &str) -> String {
    node.write("site.hcl", manifest);
    node.run(&["compile", "site.hcl", "-o", "site.wasm.tar"]).exits_with(65).stderr.clone()
}

#[test]
fn ineffective_attribute_is_rejected() {
    let node = node();
    let service = |more: &str| {
        format!(
            "resource \"service\" \"web\" {{\n  name = \"web\"\n{more}  on_refresh = \"reload\"\n}}\n"
        )
    };
    let text = compile_error(&node, &service("  ensure = \"stopped\"\n"));
    assert!(text.contains("`on_refresh` has no effect"), "{text}");
    node.write("site.hcl", service("  ensure = \"running\"\n"));
    node.run(&["compile", "site.hcl", "-o", "site.wasm.tar"]).success();
    let once = "resource \"exec\" \"x\" {\n  command = [\"/bin/true\"]\n  always = true\n  try_sleep = 5\n}\n";
    let text = compile_error(&node, once);
    assert!(text.contains("`try_sleep` has no effect without `tries`"), "{text}");
    let health = "  meta {\n    health {\n      command = [\"/bin/true\"]\n      sleep = \"5s\"\n    }\n  }\n";
    let text = compile_error(
        &node,
        &format!("resource \"file\" \"a\" {{\n  path = \"/etc/a\"\n  content = \"\"\n{health}}}\n"),
    );
    assert!(text.contains("`sleep` has no effect without `tries`"), "{text}");
}

#[test]
fn refresh_only_resource_needs_trigger() {
    let node = node();
    let reload = |meta: &str| {
        format!(
            "resource \"exec\" \"reload\" {{\n  command = [\"/bin/true\"]\n  refresh_only = true\n{meta}}}\n"
        )
    };
    let file = |meta: &str| {
        format!("resource \"file\" \"a\" {{\n  path = \"/etc/a\"\n  content = \"a\"\n{meta}}}\n")
    };
    for (own, other) in [("", ""), ("  meta {\n    require = [file.a]\n  }\n", "")] {
        let text = compile_error(&node, &(reload(own) + &file(other)));
        assert!(
            text.contains("`exec.reload` acts only on refresh, but no resource refreshes it"),
            "{text}"
        );
        assert!(
            text.contains("--> site.hcl:1:1")
                && text.contains("set `subscribe` in its `meta` block"),
            "{text}"
        );
    }
    for (own, other) in [
        ("  meta {\n    subscribe = [file.a]\n  }\n", ""),
        ("", "  meta {\n    notify = [exec.reload]\n  }\n"),
    ] {
        node.write("site.hcl", reload(own) + &file(other));
        node.run(&["compile", "site.hcl", "-o", "site.wasm.tar"]).success();
    }
}

#[test]
fn empty_manifest_compiles_with_note() {
    let node = node();
    node.write("site.hcl", "manifest {\n  name = \"site\"\n}\n");
    for arguments in
        [&["validate", "site.hcl"][..], &["compile", "site.hcl", "-o", "site.wasm.tar"]]
    {
        let output = node.run(arguments).success();
        assert!(
            output
                .stderr
                .contains("the manifest has no resources: applying it releases all claims"),
            "{output}"
        );
    }
}
