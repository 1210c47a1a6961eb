//! Manifests in the documentation.

use std::path::Path;

use testkit::markdown::blocks;

#[test]
fn manifest_for_agents_is_valid() {
    let page = std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/agents.md")).unwrap();
    let manifests: Vec<_> = blocks(&page).into_iter().filter(|block| block.info == "hcl").collect();
    assert_eq!(manifests.len(), 1);
    let node = crate::cli::node();
    node.write("web.hcl", manifests[0].lines.join("\n") + "\n");
    let _ = node.run(&["validate", "web.hcl"]).success();
}

#[test]
fn manifests_are_shorter_than_playbooks() {
    let page = std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/from-others.md")).unwrap();
    let node = crate::cli::node();
    let length = |lines: &[&str]| lines.iter().filter(|line| !line.is_empty()).count();
    let blocks = blocks(&page);
    let pairs = blocks.chunks(2).map(|pair| <&[_; 2]>::try_from(pair).expect("a playbook and a manifest"));
    for [playbook, manifest] in pairs {
        assert_eq!([playbook.info, manifest.info], ["yaml", "hcl"]);
        node.write("site.hcl", manifest.lines.join("\n") + "\n");
        let _ = node.run(&["validate", "site.hcl"]).success();
        assert!(length(&manifest.lines) < length(&playbook.lines), "{manifest:?}");
    }
}
