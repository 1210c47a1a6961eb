//! Setup that these tests share: a node on which the hostile guest may use one directory, and
//! manifests that also declare a well-behaved resource.

use runtime_model::digest::ComponentDigest;
use runtime_model::report::{Failure, Outcome, Report, ResourceReport};
use testkit::in_process_node::of;
use testkit::{InProcessNode, Tree, guests};

/// Returns a node whose policy grants the hostile guest `/srv/scratch` and 32 MiB of memory.
pub fn node() -> InProcessNode {
    let mut node = InProcessNode::new().with_module("hostile", guests::HOSTILE);
    for name in ["scratch", "secret"] {
        std::fs::create_dir(node.rooted(&format!("/srv/{name}"))).unwrap();
    }
    node.write("root/srv/secret/kept", "secret\n");
    node.write("root/srv/scratch/neighbour", "neighbour\n");
    node.set_policy(&policy());
    node
}

pub fn policy() -> String {
    let digest = ComponentDigest::of(guests::HOSTILE);
    format!(
        r#"module "hostile" {{
  digest = "{digest}"
  files {{
    read  = ["/srv/scratch/**"]
    write = ["/srv/scratch/**"]
  }}
  limits {{ memory = "32MiB" }}
}}
"#
    )
}

/// Returns a manifest whose hostile resource has this behaviour. Its second path, `other`, is
/// neither declared as an effect nor granted.
pub fn manifest(behaviour: &str) -> String {
    manifest_with("/srv/scratch/it", "/srv/secret/kept", behaviour, "")
}

/// Returns a manifest with a hostile resource and an independent, well-behaved one.
pub fn manifest_with(path: &str, other: &str, behaviour: &str, meta: &str) -> String {
    format!(
        r#"
resource "hostile" "it" {{
  path      = "{path}"
  other     = "{other}"
  behaviour = "{behaviour}"
  meta {{
    timeout = "60s"
    {meta}
  }}
}}

resource "file" "apart" {{
  path    = "/srv/apart"
  content = "apart\n"
}}
"#
    )
}

/// Result of applying a manifest with the hostile resource.
pub struct ApplyResult {
    pub node: InProcessNode,
    pub report: Report,
    /// Contents of `/srv/scratch`, which the hostile resource may use, before and after the run.
    pub before: Tree,
    pub after: Tree,
}

impl ApplyResult {
    pub fn it(&self) -> &ResourceReport {
        of(&self.report, "hostile.it")
    }

    /// Returns the failure of the hostile resource.
    #[track_caller]
    pub fn failure(&self) -> &Failure {
        self.it()
            .failure
            .as_ref()
            .unwrap_or_else(|| panic!("the resource must fail: {:?}", self.it()))
    }

    /// Checks that the other resource of the bundle converged.
    #[track_caller]
    pub fn assert_others_converge(&self) {
        assert_eq!(of(&self.report, "file.apart").outcome, Outcome::Changed, "{:?}", self.report);
        assert_eq!(self.node.read("/srv/apart"), "apart\n");
    }

    /// Checks that the hostile resource changed nothing.
    #[track_caller]
    pub fn assert_nothing_changed(&self) {
        assert_eq!(self.before, self.after);
    }
}

/// Applies a manifest with the hostile resource. Checks that the directory outside of its grant is
/// unchanged.
#[track_caller]
pub fn apply(manifest: &str) -> ApplyResult {
    let node = node();
    node.compile("site", manifest);
    let directories = |node: &InProcessNode| Tree::exact(&node.rooted("/srv/scratch"));
    let before = directories(&node);
    let report = node.apply("site");
    assert_eq!(
        std::fs::read_to_string(node.rooted("/srv/secret/kept")).unwrap(),
        "secret\n",
        "files outside the grant must not change"
    );
    assert_eq!(std::fs::read_dir(node.rooted("/srv/secret")).unwrap().count(), 1);
    let after = directories(&node);
    ApplyResult { report, before, after, node }
}
