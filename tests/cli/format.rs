//! `runtime fmt`.

use std::io::Write as _;
use std::path::Path;
use std::process::Stdio;

use insta::assert_snapshot;
use runtime_language::format::format;
use runtime_language::parse::body;
use runtime_language::source::SourceText;

use crate::cli::node;

const UNFORMATTED: &str = "locals {\n a=1\n   long =2\n}\n";

#[test]
fn fmt_changes_files_beneath_directory() {
    let node = node();
    node.write("site.hcl", UNFORMATTED);
    node.write("roles/web/main.hcl", UNFORMATTED);
    node.write("roles/web/other.txt", UNFORMATTED);
    node.write(".runtime/roles/a/main.hcl", UNFORMATTED);
    assert_snapshot!(node.run(&["fmt", "--check", "site.hcl"]), @"
    exit 1
    --- stdout
    --- site.hcl
    +++ site.hcl
    @@ -1,4 +1,4 @@
     locals {
    - a=1
    -   long =2
    +  a    = 1
    +  long = 2
     }
    ");
    assert_snapshot!(node.run(&["fmt"]), @"
    exit 0
    --- stdout
    roles/web/main.hcl
    site.hcl
    ");
    assert_eq!(node.read("site.hcl"), "locals {\n  a    = 1\n  long = 2\n}\n");
    assert_eq!(node.read(".runtime/roles/a/main.hcl"), UNFORMATTED);
    assert_snapshot!(node.run(&["fmt", "--check"]), @"exit 0");
}

#[test]
fn fmt_follows_no_link_in_directory() {
    let node = node();
    node.write("elsewhere.hcl", UNFORMATTED);
    node.write("project/site.hcl", UNFORMATTED);
    std::os::unix::fs::symlink("../elsewhere.hcl", node.path("project/link.hcl")).unwrap();
    node.run(&["fmt", "project"]).success();
    assert_eq!(node.read("elsewhere.hcl"), UNFORMATTED);
}

#[test]
fn fmt_changes_nothing_after_syntax_error() {
    let node = node();
    node.write("a.hcl", UNFORMATTED);
    node.write("b.hcl", "locals {\n");
    node.run(&["fmt"]).exits_with(65);
    assert_eq!(node.read("a.hcl"), UNFORMATTED);
}

#[test]
fn fmt_reads_standard_input() {
    let mut child =
        node().command(&["fmt", "-"]).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    child.stdin.take().unwrap().write_all(b"a=1").unwrap();
    assert_eq!(child.wait_with_output().unwrap().stdout, b"a = 1\n");
}

/// Every manifest of the project stays the same, and formatting a second time changes nothing.
#[test]
fn manifests_of_project_are_formatted() {
    let mut wrong = Vec::new();
    for path in manifests(&Path::new(env!("CARGO_MANIFEST_DIR")).join("..")) {
        let text = std::fs::read_to_string(&path).unwrap();
        if body(&SourceText::new("a", text.clone())).is_err() {
            continue;
        }
        let formatted = format(&text);
        assert_eq!(format(&formatted), formatted, "{}", path.display());
        if formatted != text && std::env::var_os("BLESS").is_some() {
            std::fs::write(&path, formatted).unwrap();
        } else if formatted != text {
            wrong.push(path);
        }
    }
    assert!(wrong.is_empty(), "run `runtime fmt` for {wrong:?}");
}

fn manifests(directory: &Path) -> Vec<std::path::PathBuf> {
    let mut found = Vec::new();
    for name in ["docs/examples", "modules", "tests/cli"] {
        let mut directories = vec![directory.join(name)];
        while let Some(directory) = directories.pop() {
            for entry in std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()) {
                if entry.is_dir() {
                    directories.push(entry);
                } else if entry.extension().is_some_and(|extension| extension == "hcl") {
                    found.push(entry);
                }
            }
        }
    }
    assert!(found.len() > 20);
    found
}
