//! Manifests in the documentation.

use std::path::Path;

use testkit::markdown::blocks;

#[test]
fn picture_in_readme_shows_real_plan() {
    let readme =
        std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../README.md"))
            .unwrap();
    let manifest = blocks(&readme).into_iter().find(|block| block.info == "hcl").unwrap();
    let node = crate::cli::node();
    node.write("site.hcl", manifest.lines.join("\n") + "\n");
    node.write("root/etc/systemd/journald.conf", "[Journal]\nSystemMaxUse=4G\n");
    std::fs::create_dir(node.path("root/etc/profile.d")).unwrap();
    let plan = node.run(&["plan", "site.hcl", "--color", "always"]).success();
    let mut palette = anstyle_svg::WIN10_CONSOLE;
    // Bright red replaces red, which is too dark to read on black.
    palette.0[1] = palette.0[9];
    let terminal = anstyle_svg::Term::new().palette(palette).min_width_px(320);
    crate::cli::assert_stored(
        "docs/plan.svg",
        &terminal.render_svg(&format!("$ runtime plan site.hcl\n{}", plan.stdout)),
    );
}

#[test]
fn manifest_for_agents_is_valid() {
    let page =
        std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/agents.md"))
            .unwrap();
    let manifests: Vec<_> = blocks(&page).into_iter().filter(|block| block.info == "hcl").collect();
    assert_eq!(manifests.len(), 1);
    let node = crate::cli::node();
    node.write("web.hcl", manifests[0].lines.join("\n") + "\n");
    let _ = node.run(&["validate", "web.hcl"]).success();
}

#[test]
fn manifests_are_shorter_than_playbooks() {
    let page = std::fs::read_to_string(
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/from-others.md"),
    )
    .unwrap();
    let node = crate::cli::node();
    let length = |lines: &[&str]| lines.iter().filter(|line| !line.is_empty()).count();
    let blocks = blocks(&page);
    let pairs =
        blocks.chunks(2).map(|pair| <&[_; 2]>::try_from(pair).expect("a playbook and a manifest"));
    for [playbook, manifest] in pairs {
        assert_eq!([playbook.info, manifest.info], ["yaml", "hcl"]);
        node.write("site.hcl", manifest.lines.join("\n") + "\n");
        let _ = node.run(&["validate", "site.hcl"]).success();
        assert!(length(&manifest.lines) < length(&playbook.lines), "{manifest:?}");
    }
}
