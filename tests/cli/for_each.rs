//! `for_each` creates a resource for each key of a map, or for each element of a list.

use insta::assert_snapshot;
use serde_json::Value as Json;
use testkit::TestNode;

use crate::cli::node;

/// Returns a manifest with a directory for each name, and a page in each directory.
fn sites(names: &str) -> String {
    format!(
        r#"
        resource "file" "site" {{
          for_each = [{names}]
          path     = "/srv/${{each.key}}"
          ensure   = "directory"
          parents  = true
        }}

        resource "file" "page" {{
          for_each = file.site
          path     = "${{each.value.path}}/index"
          content  = "${{each.key}} on ${{facts.os.id}}"
        }}
        "#
    )
}

fn compile(node: &TestNode, manifest: impl AsRef<[u8]>) {
    node.write("site.hcl", manifest);
    node.run(&["compile", "site.hcl", "-o", "site.wasm.tar"]).success();
}

/// Returns the errors of a manifest.
fn refusal(manifest: &str) -> String {
    let node = node();
    node.write("site.hcl", manifest);
    node.run(&["validate", "site.hcl"]).stderr
}

/// Applies the bundle, and returns the addresses of the changed resources.
fn changed(node: &TestNode) -> Vec<String> {
    let output = node.run(&["apply", "site.wasm.tar", "--json"]).success().stdout;
    let records = output.lines().map(|line| serde_json::from_str::<Json>(line).unwrap());
    let changed = records.filter(|record| record["resource"]["outcome"] == "changed");
    changed.map(|record| record["resource"]["id"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn new_key_changes_only_its_resources() {
    let node = node();
    compile(&node, sites(r#""api", "www""#));
    assert_snapshot!(node.run(&["plan", "site.wasm.tar"]), @r#"
    exit 0
    --- stdout
    plan of site

      + file.site["api"] will be created: /srv/api
          ensure  = "directory"
          parents = "/srv"

      + file.site["www"] will be created: /srv/www
          ensure  = "directory"
          parents = "/srv"

      + file.page["api"] will be created: /srv/api/index
          content:
            +api on testos
            \ No newline at end of file

      + file.page["www"] will be created: /srv/www/index
          content:
            +www on testos
            \ No newline at end of file

    plan: 4 to create
    "#);
    assert_eq!(changed(&node).len(), 4);
    assert_eq!(node.read("root/srv/www/index"), "www on testos");
    compile(&node, sites(r#""api", "ftp", "www""#));
    assert_eq!(changed(&node), [r#"file.site["ftp"]"#, r#"file.page["ftp"]"#]);
    compile(&node, sites(""));
    assert_eq!(changed(&node), [""; 0]);
    assert_eq!(node.read("root/srv/www/index"), "www on testos");
}

#[test]
fn resource_moves_into_for_each() {
    let node = node();
    compile(&node, "resource \"file\" \"a\" {\n  path = \"/srv\"\n  ensure = \"directory\"\n}\n");
    assert_eq!(changed(&node), ["file.a"]);
    compile(
        &node,
        "resource \"file\" \"a\" {\n  for_each = [\"x\"]\n  path = \"/srv\"\n  ensure = \"directory\"\n}\n",
    );
    assert_eq!(changed(&node), [""; 0]);
}

#[test]
fn instance_is_named_everywhere() {
    let node = node();
    let manifest = r#"
        resource "file" "a" {
          for_each = { "b \"c\"/$${d}" = sensitive("hush") }
          path     = "/etc/a"
          content  = each.value
        }
        resource "file" "b" {
          path = "/etc/b"
          meta { require = [file.a] }
        }
    "#;
    compile(&node, manifest);
    node.run(&["apply", "site.wasm.tar"]).success();
    assert_eq!(node.read("root/etc/a"), "hush");
    let address = r#"file.a["b \"c\"/\u0024{d}"]"#;
    assert_snapshot!(node.run(&["inspect", "site.wasm.tar", "--graph=dot", "--around", address]), @r##"
    exit 0
    --- stdout
    digraph "site" {
      rankdir=LR;
      node [shape=box, style="rounded,filled", fillcolor="#f6f8fa", fontname="sans-serif"];
      edge [fontname="sans-serif", fontsize=10];
      "file.a[\"b \\\"c\\\"/\\u0024{d}\"]";
      "file.b";
      "file.a[\"b \\\"c\\\"/\\u0024{d}\"]" -> "file.b" [label="require"];
    }
    "##);
    assert_snapshot!(node.run(&["inspect", "site.wasm.tar", "--graph=dot", "--around", "file.a"]), @r#"
    exit 64
    --- stderr
    usage error: the bundle has no resource `file.a`
    hint: known here: `file.a["b \"c\"/\u0024{d}"]`, `file.b`
    "#);
    node.write("root/etc/a", "changed");
    assert_snapshot!(node.run(&["plan", "site.wasm.tar"]), @r#"
    exit 0
    --- stdout
    plan of site

      ~ file.a["b \"c\"/\u0024{d}"] will be updated: /etc/a (drift: changed since the last run)
          content:
            sensitive, not shown

    to review:
      not shown: the content of /etc/a
    plan: 1 to update, 1 unchanged
    "#);
    assert_snapshot!(node.run(&["disown", "site", "path:/etc/a"]), @r#"
    exit 0
    --- stdout
    file.a["b \"c\"/\u0024{d}"]: path /etc/a
    disown: 1 claim of `site` given up
    "#);
    let stdout = node.run(&["show", "--json"]).success().stdout;
    assert!(!stdout.contains("hush"), "{stdout}");
}

#[test]
fn repeated_instance_errors_are_summarized() {
    assert_snapshot!(refusal(r#"
        resource "file" "a" {
          for_each = ["a", "b", "c", "d", "e"]
          path     = "srv/${each.key}"
          contents = "x"
        }
        resource "file" "b" {
          for_each = ["a", "b", "c", "d", "e"]
          path     = "srv/${each.key}"
        }
        resource "file" "c" {
          for_each = ["a", "b", "c", "d", "e"]
          path     = "/srv"
        }
    "#), @r#"
    error: the resource type `file` has no attribute `contents`
     --> site.hcl:5:11
      |
    5 |           contents = "x"
      |           ^^^^^^^^
      |
      = help: did you mean `content`?

    error: the path is not absolute
     --> site.hcl:9:22
      |
    9 |           path     = "srv/${each.key}"
      |                      ^^^^^^^^^^^^^^^^^
      |
      = note: in `file.b["a"]`
      = help: start the path with `/`

    error: the path is not absolute
     --> site.hcl:9:22
      |
    9 |           path     = "srv/${each.key}"
      |                      ^^^^^^^^^^^^^^^^^
      |
      = note: in `file.b["b"]`
      = help: start the path with `/`

    error: the path is not absolute
     --> site.hcl:9:22
      |
    9 |           path     = "srv/${each.key}"
      |                      ^^^^^^^^^^^^^^^^^
      |
      = note: in `file.b["c"]`
      = help: start the path with `/`

    and 2 more at the same place
    "#);
}

#[test]
fn resource_is_not_a_value() {
    assert_snapshot!(refusal(r#"
        resource "file" "a" {
          for_each = ["x", "y"]
          path     = "/srv/${each.key}"
        }
        resource "file" "b" {
          path    = file.a["x"]
          content = facts.os.id == "debian" ? file.a["x"] : "none"
          meta {
            control { if = file.a["y"] }
          }
        }
    "#), @r#"
    error: the resource `file.a["x"]` is not a value
     --> site.hcl:7:21
      |
    7 |           path    = file.a["x"]
      |                     ^^^^^^
      |
      = help: write `file.a["x"].ATTRIBUTE` to read an attribute, or `meta { require = [file.a["x"]] }` to order resources

    error: the resource `file.a["x"]` is not a value
     --> site.hcl:8:21
      |
    8 |           content = facts.os.id == "debian" ? file.a["x"] : "none"
      |                     ^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^
      |
      = help: write `file.a["x"].ATTRIBUTE` to read an attribute, or `meta { require = [file.a["x"]] }` to order resources

    error: the resource `file.a["y"]` is not a value
      --> site.hcl:10:28
       |
    10 |             control { if = file.a["y"] }
       |                            ^^^^^^
       |
       = help: write `file.a["y"].ATTRIBUTE` to read an attribute, or `meta { require = [file.a["y"]] }` to order resources
    "#);
}

#[test]
fn hint_never_suggests_destructive_attributes() {
    assert_snapshot!(refusal(r#"
        resource "file" "a" {
          path       = "/srv"
          forced     = true
          count      = 3
          depends_on = [file.b]
          require    = [file.b]
          pth        = "x"
          zzz        = 1
        }
        resource "file" "b" { path = "/b" }
    "#), @r#"
    error: the resource type `file` has no attribute `forced`
     --> site.hcl:4:11
      |
    4 |           forced     = true
      |           ^^^^^^
      |
      = help: known here: `backup`, `checksum`, `content`, `ensure`, `group`, `if_exists`, `if_missing`, `leads_to`, `links`, `mode`, `node_source`, `owner`, `parents`, `path`, `source`, `target`, `validate`, `write`

    error: the resource type `file` has no attribute `count`
     --> site.hcl:5:11
      |
    5 |           count      = 3
      |           ^^^^^
      |
      = help: write `for_each` with a list of strings or a map, and read `each.key` and `each.value`

    error: the resource type `file` has no attribute `depends_on`
     --> site.hcl:6:11
      |
    6 |           depends_on = [file.b]
      |           ^^^^^^^^^^
      |
      = help: write `meta { require = [TYPE.NAME] }`

    error: the resource type `file` has no attribute `require`
     --> site.hcl:7:11
      |
    7 |           require    = [file.b]
      |           ^^^^^^^
      |
      = help: write `meta { require = … }`

    error: the resource type `file` has no attribute `pth`
     --> site.hcl:8:11
      |
    8 |           pth        = "x"
      |           ^^^
      |
      = help: did you mean `path`?

    error: the resource type `file` has no attribute `zzz`
     --> site.hcl:9:11
      |
    9 |           zzz        = 1
      |           ^^^
      |
      = help: known here: `backup`, `checksum`, `content`, `ensure`, `group`, `if_exists`, `if_missing`, `leads_to`, `links`, `mode`, `node_source`, `owner`, `parents`, `path`, `source`, `target`, `validate`, `write`
    "#);
}
