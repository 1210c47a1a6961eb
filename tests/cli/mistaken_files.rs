//! Mistaken files: an output path that is an input, or a manifest in place of a bundle.

use insta::assert_snapshot;

use crate::cli::node;

const SITE: &str =
    "resource \"file\" \"motd\" {\n  path    = \"/etc/motd\"\n  content = \"hello\\n\"\n}\n";

#[test]
fn bundle_cannot_overwrite_its_inputs() {
    let node = node();
    node.write("site.hcl", SITE);
    node.write("team.json", "{\"team\": \"storage\"}");
    std::os::unix::fs::symlink("site.hcl", node.path("link.hcl")).unwrap();
    for output in ["site.hcl", "./site.hcl", "link.hcl", "team.json"] {
        let failed_run =
            node.run(&["compile", "site.hcl", "--var-file", "team.json", "-o", output]);
        assert!(failed_run.to_string().starts_with("exit 64"), "{failed_run}");
        assert!(failed_run.to_string().contains("which is an input"), "{failed_run}");
    }
    assert_eq!(std::fs::read_to_string(node.path("site.hcl")).unwrap(), SITE);
    assert_eq!(std::fs::read_to_string(node.path("team.json")).unwrap(), "{\"team\": \"storage\"}");
}

#[test]
fn bundle_cannot_overwrite_referenced_files() {
    let node = node();
    std::fs::create_dir(node.path("files")).unwrap();
    for name in ["files/whole", "files/text", "files/template"] {
        node.write(name, "kept\n");
    }
    std::os::unix::fs::symlink("files/whole", node.path("link")).unwrap();
    node.write(
        "site.hcl",
        "resource \"file\" \"a\" {\n  path = \"/etc/a\"\n  source = \"files/whole\"\n}\n\
         resource \"file\" \"b\" {\n  path = \"/etc/b\"\n  content = \"${file(\"files/text\")}${templatefile(\"files/template\", {})}\"\n}\n",
    );
    for output in ["files/whole", "link", "./files/text", "files/template"] {
        let failed_run = node.run(&["compile", "site.hcl", "-o", output]).exits_with(64);
        assert!(
            failed_run.stderr.contains("the output would overwrite")
                && failed_run.stderr.contains("--output"),
            "{failed_run}"
        );
        assert_eq!(std::fs::read_to_string(node.path(output)).unwrap(), "kept\n");
    }
    node.run(&["compile", "site.hcl", "-o", "files/site.wasm.tar"]).success();
}

#[test]
fn missing_output_directory_is_named() {
    let node = node();
    node.write("site.hcl", SITE);
    let output = node.run(&["compile", "site.hcl", "-o", "out/site.wasm.tar"]).exits_with(74);
    assert!(output.stderr.contains("hint: create the directory `out` first"), "{output}");
}

#[test]
fn manifest_and_bundle_are_distinguished() {
    let node = node();
    node.write("site.hcl", SITE);
    node.run(&["compile", "site.hcl", "-o", "site.wasm.tar"]).success();
    assert!(node.run(&["inspect", "site.hcl"]).success().stdout.contains("file."));
    node.write("site.txt", SITE);
    let output = node.run(&["inspect", "site.txt"]).exits_with(65);
    assert!(output.stderr.contains("the file is text, not a tar archive"), "{output}");
    let output = node.run(&["compile", "site.wasm.tar", "-o", "again.wasm.tar"]).exits_with(65);
    assert_snapshot!(output, @r#"
    exit 65
    --- stderr
    error: `site.wasm.tar` is a bundle, not a text file
    hint: use a bundle with `runtime inspect`, `runtime plan` or `runtime apply`
    "#);
}
