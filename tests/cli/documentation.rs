//! Manifests in the documentation.

use std::path::Path;

use testkit::markdown::blocks;

#[test]
fn readme_is_short_and_shows_the_tested_server() {
    let readme = include_str!("../../README.md");
    assert!(readme.split_whitespace().count() < 900);
    assert!(readme.contains(include_str!("../../docs/examples/server/site.hcl")));
}

#[test]
fn manifest_for_agents_is_valid() {
    let page = std::fs::read_to_string(
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/jobs/coding-agents.md"),
    )
    .unwrap();
    let manifests: Vec<_> = blocks(&page).into_iter().filter(|block| block.info == "hcl").collect();
    assert_eq!(manifests.len(), 1);
    let node = crate::cli::node();
    node.write("web.hcl", manifests[0].lines.join("\n") + "\n");
    let _ = node.run(&["validate", "web.hcl"]).success();
}
