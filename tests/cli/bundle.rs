//! The bundle as a file: reproducible, readable by other tools, and rejected if it is damaged.

use std::path::Path;
use std::process::Command;

use super::node;

/// Copies the example of the README into a directory of the node.
fn example(node: &testkit::TestNode, directory: &str) {
    let from = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/examples/motd");
    for name in ["site.hcl", "files/banner.txt"] {
        node.write(
            &format!("{directory}/{name}"),
            std::fs::read_to_string(from.join(name)).unwrap(),
        );
    }
}

#[test]
fn flipped_bit_is_rejected() {
    let node = node();
    example(&node, "site");
    node.write("root/srv/.keep", "");
    node.run(&["compile", "site/site.hcl", "-o", "a.wasm.tar"]).success();
    let bundle = std::fs::read(node.path("a.wasm.tar")).unwrap();
    // Positions across the whole file, and at the boundaries of tar header fields. A unit test
    // flips every bit of a small bundle.
    let spread = (0..40).map(|n| n * (bundle.len() - 1) / 39);
    for (place, bit) in spread.chain([1, 100, 148, 156, 257, 511, 512]).zip((0..8).cycle()) {
        let mut flipped = bundle.clone();
        flipped[place] ^= 1 << bit;
        std::fs::write(node.path("flipped.wasm.tar"), flipped).unwrap();
        let output = node.run(&["apply", "flipped.wasm.tar"]);
        assert!(matches!(output.code, Some(65 | 4)), "byte {place}, bit {bit}: {output}");
        let left: Vec<_> = std::fs::read_dir(node.path("root/srv"))
            .unwrap()
            .map(|entry| entry.unwrap().file_name())
            .collect();
        assert_eq!(left, [".keep"], "byte {place}, bit {bit}");
    }
}

mod root {
    use super::*;

    #[test]
    #[ignore = "needs skopeo"]
    fn bundle_is_reproducible_oci_archive() {
        let node = node();
        example(&node, "one");
        example(&node, "two/deeper");
        node.run(&["compile", "one/site.hcl", "-o", "one/a.wasm.tar"]).success();
        node.run(&["compile", "two/deeper/site.hcl", "-o", "b.wasm.tar"]).success();
        let bundle = std::fs::read(node.path("one/a.wasm.tar")).unwrap();
        assert_eq!(bundle, std::fs::read(node.path("b.wasm.tar")).unwrap());

        let archive = format!("oci-archive:{}", node.path("b.wasm.tar").display());
        let skopeo = Command::new("skopeo").args(["inspect", "--raw", &archive]).output();
        let skopeo = skopeo.expect("this test needs skopeo: apt-get install skopeo");
        assert!(skopeo.status.success(), "{}", String::from_utf8_lossy(&skopeo.stderr));
        let manifest: serde_json::Value = serde_json::from_slice(&skopeo.stdout).unwrap();
        assert_eq!(manifest["artifactType"], "application/vnd.runtime.bundle.v1");
        assert_eq!(manifest["config"]["mediaType"], "application/vnd.runtime.catalog.v1+json");
    }
}
