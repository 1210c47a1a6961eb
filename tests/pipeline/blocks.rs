//! Child blocks, from the manifest to the node.

use runtime_model::catalog::{Catalog, CatalogState};
use runtime_model::report::Outcome;
use serde_json::{Value as Json, json};
use testkit::in_process_node::{assert_all, error_message, of};

use crate::pipeline::all_types;

const BLOCKS: &str = r#"
resource "all_types" "it" {
  path = "/srv/it"

  retry {
    tries = 1 + 2
  }
  rule {
    action = "deny"
    match  = { from = "a" }
  }
  vhost "www" {
    root = "/srv/www"
    page = "www\n"
    port = 80
  }
  rule { action = "allow" }
  vhost "api.example.org" {
    root   = "/srv/api"
    source = "page"
  }
}
"#;

fn catalog(manifest: &str) -> Catalog {
    let node = all_types::node();
    node.write("site/page", "from a file\n");
    runtime_controller::inspect_bundle(&node.compile("site", manifest)).unwrap().1
}

#[track_caller]
fn compile_error(manifest: &str) -> String {
    let node = all_types::node();
    node.write("site/page", "from a file\n");
    error_message(&node.try_compile("site", manifest).expect_err("the manifest must be rejected"))
}

fn it(blocks: &str) -> String {
    format!("resource \"all_types\" \"it\" {{\n  path = \"/srv/it\"\n{blocks}\n}}\n")
}

#[test]
fn blocks_reach_module_in_order() {
    let catalog = catalog(BLOCKS);
    let CatalogState::Compiled { desired, semantics } = &catalog.resources[0].state else {
        panic!("it is known")
    };
    let desired = desired.json();
    assert_eq!(desired["retry"], json!({ "tries": 3 }));
    assert_eq!(
        desired["rules"],
        json!([{ "action": "deny", "match": { "from": "a" } }, { "action": "allow" }])
    );
    let names: Vec<&Json> =
        desired["vhosts"].as_array().unwrap().iter().map(|vhost| &vhost["label"]).collect();
    assert_eq!(names, ["www", "api.example.org"]);
    assert_eq!(
        semantics.assets.len(),
        2,
        "expected one asset from an attribute and one from a file"
    );
    assert_eq!(catalog.assets.len(), 2);
}

#[test]
fn block_labels_and_identities_create_claims() {
    let catalog = catalog(BLOCKS);
    let claims: Vec<String> = catalog.resources[0]
        .claims
        .iter()
        .map(|claim| format!("{} {}", claim.domain, claim.key))
        .collect();
    assert_eq!(
        claims,
        [
            "all_types/host api.example.org",
            "all_types/host www",
            "path /srv/api",
            "path /srv/it",
            "path /srv/www"
        ]
    );
    let other =
        "resource \"all_types\" \"other\" {\n  path = \"/srv/other\"\n  vhost \"www\" {}\n}\n";
    assert!(
        compile_error(&(BLOCKS.to_owned() + other))
            .contains("both manage the all_types/host `www`")
    );
    let message = compile_error(&it("vhost \"www\" {\n  root = \"/srv/${facts.hostname}\"\n}"));
    assert!(
        message.contains("`root` must be known on the controller")
            && message.contains("site.hcl:4:10"),
        "{message}"
    );
}

#[test]
fn blocks_converge_on_node() {
    let node = all_types::node();
    node.write("site/page", "from a file\n");
    node.compile("site", BLOCKS);
    assert_all(&node.noop("site"), Outcome::WouldChange);
    assert_all(&node.apply("site"), Outcome::Changed);
    assert_eq!(
        (node.read("/srv/www"), node.read("/srv/api")),
        ("www\n".into(), "from a file\n".into())
    );
    assert_all(&node.apply("site"), Outcome::Unchanged);
}

#[test]
fn blocks_can_be_deferred() {
    let node = all_types::node();
    node.write("site/page", "from a file\n");
    let waiting = BLOCKS
        .replace("\"www\\n\"", "\"${facts.hostname}\\n\"")
        .replace("1 + 2", "length(facts.hostname)");
    let bundle = node.compile("site", &waiting);
    let (_, catalog) = runtime_controller::inspect_bundle(&bundle).unwrap();
    let CatalogState::Deferred { blocks, sources, attributes } = &catalog.resources[0].state else {
        panic!("it waits")
    };
    let headers: Vec<String> = blocks
        .iter()
        .map(|block| format!("{} {}", block.name, block.label.as_deref().unwrap_or("-")))
        .collect();
    assert_eq!(headers, ["retry -", "rule -", "vhost www", "rule -", "vhost api.example.org"]);
    assert_eq!(attributes.keys().collect::<Vec<_>>(), ["path"]);
    assert_eq!(sources.keys().collect::<Vec<_>>(), ["vhost[1].source"]);
    let claims = catalog.resources[0].claims.len();
    assert_eq!(claims, 5, "the claims must be known");
    assert_all(&node.noop("site"), Outcome::WouldChange);
    assert_all(&node.apply("site"), Outcome::Changed);
    assert_eq!(
        (node.read("/srv/www"), node.read("/srv/api")),
        ("db1\n".into(), "from a file\n".into())
    );
    assert_all(&node.apply("site"), Outcome::Unchanged);
}

#[test]
fn invalid_deferred_block_value_fails() {
    let node = all_types::node();
    node.compile("site", &it("vhost \"www\" {\n  port = facts.hostname\n}"));
    let failure = of(&node.apply("site"), "all_types.it").failure.clone().unwrap();
    assert_eq!(failure.message, "`port` must be integer, not a string");
    let node = all_types::node();
    node.compile("site", &it("rule {\n  action = facts.none.such\n}"));
    let failure = of(&node.apply("site"), "all_types.it").failure.clone().unwrap();
    assert!(
        failure.message.contains("none.such") && failure.message.contains("site.hcl:4:12"),
        "{failure:?}"
    );
}

#[test]
fn block_source_cannot_be_deferred() {
    let message = compile_error(&it("vhost \"www\" {\n  source = facts.hostname\n}"));
    assert!(
        message.contains(
            "`source` must be known on the controller: it identifies a file for the bundle"
        ),
        "{message}"
    );
    let message = compile_error(&it("vhost \"www\" {\n  source = \"none\"\n}"));
    assert!(
        message.contains("cannot read the file `none`") && message.contains("site.hcl:4:12"),
        "{message}"
    );
}

#[test]
fn module_errors_point_into_block() {
    let message = compile_error(&it("vhost \"a\" {}\nvhost \"b\" {\n  port = 70000\n}"));
    assert!(
        message.contains("a port is from 1 to 65535") && message.contains("site.hcl:5:10"),
        "{message}"
    );
    let message = compile_error(&it("vhost \"a\" {\n  page = \"x\"\n  source = \"page\"\n}"));
    assert!(
        message.contains("are two ways to say one thing") && message.contains("site.hcl:4:10"),
        "{message}"
    );
}

#[test]
fn number_of_blocks_is_limited() {
    let message = compile_error(&it(&"rule { action = \"allow\" }\n".repeat(1_001)));
    assert!(
        message.contains("has more than 1000 blocks") && message.contains("site.hcl:1003"),
        "{message}"
    );
    let most = it(&"rule { action = \"allow\" }\n".repeat(1_000));
    assert_eq!(catalog(&most).resources.len(), 1);
}

#[test]
fn for_each_repeats_blocks() {
    let blocks = r#"
  for_each = { a = ["www", "api"], b = [] }
  path     = "/srv/${each.key}"
  rule { action = "allow" }
  vhost {
    for_each = { for name in each.value : "${name}.org" => "/srv/${name}" }
    root     = each.value
    page     = "${each.key} ${facts.hostname}"
  }
  rule {
    for_each = each.value
    action   = each.key == "www" ? "allow" : "deny"
  }"#;
    let node = all_types::node();
    node.compile("site", &it(blocks).replace("path = \"/srv/it\"\n", ""));
    assert_all(&node.apply("site"), Outcome::Changed);
    assert_eq!(
        (node.read("/srv/www"), node.read("/srv/api")),
        ("www.org db1".into(), "api.org db1".into())
    );

    let message = compile_error(&it("  vhost \"www\" {\n    for_each = [\"a\"]\n  }"));
    assert!(message.contains("a block with `for_each` cannot have a label"), "{message}");
    let message = compile_error(&it("  vhost {\n    for_each = [facts.hostname]\n  }"));
    assert!(
        message.contains("the keys of `for_each` must be known when the manifest is compiled"),
        "{message}"
    );
    let message =
        compile_error(&it("  retry {\n    for_each = [\"a\", \"b\"]\n    tries = 1\n  }"));
    assert!(message.contains("duplicate block `retry`"), "{message}");
}
