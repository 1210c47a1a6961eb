//! The attribute `parents`: a resource creates missing parent directories and claims none of them.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};

use runtime_model::report::{Outcome, ResourceReport};
use testkit::InProcessNode;
use testkit::in_process_node::{assert_all, exit_code, of};

fn file(name: &str, path: &str) -> String {
    format!(
        "resource \"file\" \"{name}\" {{\n  path    = \"{path}\"\n  content = \"{name}\\n\"\n  parents = true\n}}\n"
    )
}

fn directory(name: &str, path: &str, mode: &str) -> String {
    format!(
        "resource \"file\" \"{name}\" {{\n  path   = \"{path}\"\n  ensure = \"directory\"\n  mode   = \"{mode}\"\n}}\n"
    )
}

fn created_parents(resource: &ResourceReport) -> Vec<String> {
    let changes = resource.changes.iter().filter(|change| change.attribute == "parents");
    changes.map(|change| change.after.as_ref().unwrap().to_string()).collect()
}

fn mode(node: &InProcessNode, path: &str) -> (u32, u32, u32) {
    let metadata = fs::metadata(node.rooted(path)).unwrap();
    (metadata.permissions().mode() & 0o7777, metadata.uid(), metadata.gid())
}

#[test]
fn partially_created_parents_are_completed() {
    let node = InProcessNode::new();
    fs::create_dir(node.rooted("/srv/site")).unwrap();
    node.compile("site", &file("page", "/srv/site/pages/index"));
    let report = node.apply("site");
    assert_eq!(created_parents(of(&report, "file.page")), [r#""/srv/site/pages""#]);
    assert_eq!(node.read("/srv/site/pages/index"), "page\n");
}

#[test]
fn created_parents_are_shared() {
    let node = InProcessNode::new();
    let names: Vec<String> = (0..12).map(|number| format!("page{number}")).collect();
    let site: String =
        names.iter().map(|name| file(name, &format!("/srv/site/pages/{name}/index"))).collect();
    node.compile("site", &site);
    let report = node.apply("site");
    assert_all(&report, Outcome::Changed);
    for name in &names {
        assert_eq!(node.read(&format!("/srv/site/pages/{name}/index")), format!("{name}\n"));
    }
    node.compile("other", &directory("site", "/srv/site", "0750"));
    assert_all(&node.apply("other"), Outcome::Changed);
    assert_eq!(mode(&node, "/srv/site").0, 0o750);
    assert_all(&node.apply("site"), Outcome::Unchanged);
}

#[test]
fn declared_parent_is_created_first() {
    let node = InProcessNode::new();
    let site = file("a_page", "/srv/site/pages/index") + &directory("z_site", "/srv/site", "0700");
    node.compile("site", &site);
    let report = node.apply("site");
    assert_all(&report, Outcome::Changed);
    assert_eq!(
        created_parents(of(&report, "file.a_page")),
        [r#""/srv/site/pages""#],
        "an existing parent must not be created again"
    );
    assert_eq!(mode(&node, "/srv/site").0, 0o700);
    assert_all(&node.apply("site"), Outcome::Unchanged);
}

#[test]
fn directories_and_links_support_parents() {
    let node = InProcessNode::new();
    let directory = "resource \"file\" \"d\" {\n  path = \"/srv/a/b\"\n  ensure = \"directory\"\n  parents = true\n}\n";
    let link = "resource \"file\" \"l\" {\n  path = \"/srv/c/l\"\n  ensure = \"symlink\"\n  target = \"x\"\n  parents = true\n}\n";
    node.compile("site", &(directory.to_owned() + link));
    assert_all(&node.apply("site"), Outcome::Changed);
    assert!(node.rooted("/srv/a/b").is_dir() && node.rooted("/srv/c/l").is_symlink());
    assert_all(&node.apply("site"), Outcome::Unchanged);
}

#[test]
fn file_in_parent_path_fails() {
    let node = InProcessNode::new();
    node.write("root/srv/site", "a file\n");
    node.compile("site", &file("page", "/srv/site/pages/index"));
    let report = node.apply("site");
    let failure = of(&report, "file.page").failure.clone().unwrap();
    assert_eq!(failure.message, "expected a directory at `/srv/site`, found a file");
    assert_eq!((exit_code(&report, false), node.read("/srv/site")), (1, "a file\n".into()));
}

#[test]
fn denied_parent_refuses_bundle() {
    let mut node = InProcessNode::new();
    node.compile("site", &file("page", "/srv/site/pages/index"));
    node.set_policy("module \"file\" {\n  files {\n    deny = [\"/srv/site\"]\n  }\n}\n");
    let error = node.try_noop("site").expect_err("the parent directory must not be created");
    assert_eq!(testkit::in_process_node::error_code(&error), 4, "{error}");
    assert!(!node.rooted("/srv/site").exists());
}

#[test]
fn absent_directory_cannot_be_parent() {
    let node = InProcessNode::new();
    let gone = "resource \"file\" \"gone\" {\n  path   = \"/srv/site\"\n  ensure = \"absent\"\n}\n";
    let error = node
        .try_compile("site", &(file("page", "/srv/site/pages/index") + gone))
        .expect_err("contradicting resources must be rejected");
    let message = testkit::in_process_node::error_message(&error);
    assert!(
        message.contains("`file.gone` removes a directory that this resource creates"),
        "{message}"
    );
}

mod root {
    use super::*;

    #[test]
    #[ignore = "needs root"]
    fn missing_parents_are_created_once() {
        let node = InProcessNode::new();
        node.compile("site", &file("page", "/srv/site/pages/index"));
        let before = node.exact();
        let plan = node.noop("site");
        assert_eq!(
            created_parents(of(&plan, "file.page")),
            [r#""/srv/site""#, r#""/srv/site/pages""#]
        );
        assert_eq!(node.exact(), before);
        let report = node.apply("site");
        assert_all(&report, Outcome::Changed);
        assert_eq!(
            created_parents(of(&report, "file.page")),
            created_parents(of(&plan, "file.page"))
        );
        assert_eq!(node.read("/srv/site/pages/index"), "page\n");
        assert_eq!(
            (mode(&node, "/srv/site"), mode(&node, "/srv/site/pages")),
            ((0o755, 0, 0), (0o755, 0, 0))
        );
        fs::set_permissions(node.rooted("/srv/site"), fs::Permissions::from_mode(0o711)).unwrap();
        assert_all(&node.apply("site"), Outcome::Unchanged);
        assert_eq!(mode(&node, "/srv/site").0, 0o711);
        node.ledger().assert_settled();
    }
}
