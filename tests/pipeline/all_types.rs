//! A node for tests of attribute types, with the guest `all_types`.

use runtime_model::digest::ComponentDigest;
use testkit::{InProcessNode, guests};

pub fn node() -> InProcessNode {
    let mut node = InProcessNode::new().with_module("all_types", guests::ALL_TYPES);
    let digest = ComponentDigest::of(guests::ALL_TYPES);
    let files = "files {\n    read  = [\"/srv/**\"]\n    write = [\"/srv/**\"]\n  }";
    node.set_policy(&format!("module \"all_types\" {{\n  digest = \"{digest}\"\n  {files}\n}}\n"));
    node
}
