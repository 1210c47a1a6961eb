//! Functions that ask the node: `path_exists`, `package_version` and `user_exists`.

use insta::assert_snapshot;

use crate::cli::node;

const SITE: &str = r#"
resource "file" "migrated" {
  path    = "/etc/migrated"
  content = user_exists("web") && !user_exists("nobody-here") ? "web" : "none"
  meta {
    control { if = path_exists("/etc/old") }
  }
}
"#;

#[test]
fn queries_decide_on_node() {
    let node = node();
    node.write("site.hcl", SITE);
    node.run(&["compile", "site.hcl", "-o", "site.wasm.tar"]).success();
    assert_snapshot!(node.run(&["plan", "site.wasm.tar"]), @"
    exit 0
    --- stdout
    plan of site

      > file.migrated is skipped: `control { if }` is false on this node

    plan: no changes, 1 skipped
    ");
    node.write("root/etc/old", "");
    node.run(&["apply", "site.wasm.tar"]).success();
    assert_eq!(node.read("root/etc/migrated"), "web");
}

#[test]
fn policy_decides_about_paths() {
    let node = node();
    node.write("site.hcl", SITE);
    node.write(
        "policy.hcl",
        "module \"file\" {\n  files {\n    read = [\"/**\"]\n    write = [\"/etc/**\"]\n    code = true\n  }\n}\n",
    );
    assert_snapshot!(node.run(&["plan", "site.hcl", "--policy", "policy.hcl"]), @r#"
    exit 4
    --- stderr
    refused: the policy does not allow the manifest to ask whether `/etc/old` exists
    hint: to allow this, add to the policy file:
      manifest {
        read = ["/etc/old"]
      }
    "#);
    let suggested = node.run(&["policy", "suggest", "site.hcl"]).success().to_string();
    assert!(suggested.contains("manifest {\n  read = [\"/etc/old\"]\n}"), "{suggested}");
    node.write(
        "policy.hcl",
        "manifest { read = [\"/etc/**\"] }\ndeny { files = [\"/etc/old\"] }\nbuiltins { allow = [\"file\"] }\n",
    );
    assert_snapshot!(node.run(&["plan", "site.hcl", "--policy", "policy.hcl"]), @"
    exit 4
    --- stderr
    refused: the policy does not allow the manifest to ask whether `/etc/old` exists
    ");
}

#[test]
fn invalid_queries_are_errors() {
    let node = node();
    node.write(
        "site.hcl",
        "locals {\n  a = path_exists(\"etc/../x\")\n  b = user_exists(facts.hostname)\n  c = package_version(1)\n}\n",
    );
    assert_snapshot!(node.run(&["validate", "site.hcl"]), @r#"
    exit 65
    --- stderr
    error: `path_exists`: path `etc/../x` does not start with `/`
     --> site.hcl:2:19
      |
    2 |   a = path_exists("etc/../x")
      |                   ^^^^^^^^^^
      |

    error: the argument of `user_exists` must be known on the controller, and cannot be sensitive
     --> site.hcl:3:19
      |
    3 |   b = user_exists(facts.hostname)
      |                   ^^^^^^^^^^^^^^
      |
      = help: use a constant, or pass the node's facts with `--target`

    error: `package_version` expects a string, not a number
     --> site.hcl:4:23
      |
    4 |   c = package_version(1)
      |                       ^
      |
    "#);
}
