//! Order and claims of resources, as `compile`, `inspect` and `plan` show them, and bundles with a
//! manipulated order.

use insta::assert_snapshot;
use serde_json::{Value as Json, json};
use testkit::{TestNode, guests, tamper};

use crate::cli::node;

fn hostile(name: &str, path: &str, other: &str, more: &str) -> String {
    format!(
        "resource \"hostile\" \"{name}\" {{\n  path  = \"{path}\"\n  other = \"{other}\"\n{more}}}\n\n"
    )
}

fn behaving(behaviour: &str) -> String {
    format!("  behaviour = \"{behaviour}\"\n")
}

/// Returns a node with the hostile module and `site.hcl`.
fn with(manifest: &str) -> TestNode {
    let node = node();
    node.write("hostile.wasm", guests::HOSTILE);
    node.write("site.hcl", manifest);
    node.write("root/srv/.keep", "");
    node
}

const COMPILE: [&str; 6] =
    ["compile", "site.hcl", "-o", "site.wasm.tar", "--module", "hostile=hostile.wasm"];

/// Returns a node that also has `site.wasm.tar`, and a policy that allows the hostile module.
fn compiled(manifest: &str) -> TestNode {
    let node = with(manifest);
    node.run(&COMPILE).success();
    let digest = runtime_model::digest::ComponentDigest::of(guests::HOSTILE);
    let files = "files {\n  read = [\"/srv/**\"]\n  write = [\"/srv/**\"]\n  }";
    node.write(
        "policy.hcl",
        format!(
            "module \"hostile\" {{\n  digest = \"{digest}\"\n  {files}\n}}\n{}",
            testkit::ALLOW_BUILTINS
        ),
    );
    node
}

#[test]
fn duplicate_claim_shows_both_positions() {
    let file = "resource \"file\" \"motd\" {\n  path    = \"/srv/motd\"\n  content = \"\"\n}\n\n";
    let node = with(&(file.to_owned() + &hostile("it", "/srv/motd", "/srv/other", "")));
    assert_snapshot!(node.run(&COMPILE), @r#"
    exit 65
    --- stderr
    error: `file.motd` and `hostile.it` both manage the path `/srv/motd`
     --> site.hcl:6:1
      |
    6 | resource "hostile" "it" {
      | ^^^^^^^^^^^^^^^^^^^^^^^ declared again
      |
     --> site.hcl:1:1
      |
    1 | resource "file" "motd" {
      | ---------------------- first declared here
      |
    "#);
    let tree = "resource \"file\" \"tree\" {\n  path   = \"/srv/old\"\n  ensure = \"absent\"\n  force  = true\n}\n\n";
    node.write("site.hcl", tree.to_owned() + &hostile("it", "/srv/old/inside", "/srv/other", ""));
    let output = node.run(&COMPILE).exits_with(65);
    assert!(
        output.stderr.contains("`file.tree` and `hostile.it` both manage the path"),
        "{output}"
    );
    assert!(!node.path("site.wasm.tar").exists());
}

#[test]
fn whole_object_conflicts_with_parts() {
    let part = |name: &str| {
        hostile(name, &format!("/srv/{name}"), "disk", &behaving("claim-part@identity"))
    };
    let node = with(&(part("a") + &part("b")));
    node.run(&COMPILE).success();
    node.write(
        "site.hcl",
        part("a")
            + &part("b")
            + &hostile("all", "/srv/all", "disk", &behaving("claim-whole@identity")),
    );
    assert_snapshot!(node.run(&COMPILE), @r#"
    exit 65
    --- stderr
    error: `hostile.a` and `hostile.all` both manage the hostile/object `disk` (*)
      --> site.hcl:13:1
       |
    13 | resource "hostile" "all" {
       | ^^^^^^^^^^^^^^^^^^^^^^^^ declared again
       |
      --> site.hcl:1:1
       |
     1 | resource "hostile" "a" {
       | ---------------------- first declared here
       |
       = help: make both declarations equal, or remove one

    error: `hostile.b` and `hostile.all` both manage the hostile/object `disk` (*)
      --> site.hcl:13:1
       |
    13 | resource "hostile" "all" {
       | ^^^^^^^^^^^^^^^^^^^^^^^^ declared again
       |
      --> site.hcl:7:1
       |
     7 | resource "hostile" "b" {
       | ---------------------- first declared here
       |
       = help: make both declarations equal, or remove one
    "#);
    // A different object of the same domain does not conflict.
    node.write(
        "site.hcl",
        part("a") + &hostile("all", "/srv/all", "tape", &behaving("claim-whole@identity")),
    );
    node.run(&COMPILE).success();
}

#[test]
fn cycle_error_shows_every_step() {
    let file = "resource \"file\" \"a\" {\n  path    = \"/srv/a\"\n  content = \"a\"\n  meta {\n    require = [hostile.it]\n  }\n}\n\n";
    let node = with(
        &(file.to_owned()
            + &hostile("it", "/srv/it", "/srv/other", &behaving("order-first@relationships"))),
    );
    assert_snapshot!(node.run(&COMPILE), @r#"
    exit 65
    --- stderr
    error: dependency cycle between resources
     --> site.hcl:1:1
      |
    1 | resource "file" "a" {
      | ^^^^^^^^^^^^^^^^^^^
      |
      = note: file.a -> hostile.it -> file.a
      = note: `file.a` is applied before `hostile.it`: because (site.hcl:9:1)
      = note: `hostile.it` is applied before `file.a`: `require` (site.hcl:5:16)
    "#);
}

#[test]
fn cycle_error_names_avoidable_order() {
    let node = with(
        "resource \"file\" \"unit\" {\n  path    = \"/etc/systemd/system/extra.service\"\n  content = \"[Service]\"\n  meta {\n    require = [service.web]\n  }\n}\n\n\
         resource \"service\" \"web\" {\n  name   = \"web\"\n  ensure = \"running\"\n}\n",
    );
    assert_snapshot!(node.run(&COMPILE), @r#"
    exit 65
    --- stderr
    error: dependency cycle between resources
     --> site.hcl:1:1
      |
    1 | resource "file" "unit" {
      | ^^^^^^^^^^^^^^^^^^^^^^
      |
      = note: file.unit -> service.web -> file.unit
      = note: `file.unit` is applied before `service.web`: the action `systemd.daemon_reload.v1` runs in between (site.hcl:9:1)
      = note: `service.web` is applied before `file.unit`: `require` (site.hcl:5:16)
      = help: set `daemon_reload = false` in `service.web` if it does not need the unit files of `file.unit`
    "#);
    node.write(
        "site.hcl",
        node.read("site.hcl").replace("\"running\"\n", "\"running\"\n  daemon_reload = false\n"),
    );
    node.run(&COMPILE).success();
}

/// Returns a manifest with an edge of every kind: `require`, `before`, a reference to an output, a
/// derived order, and one for an action.
fn every_edge() -> String {
    let first = "resource \"file\" \"a\" {\n  path    = \"/srv/a\"\n  content = \"a\\n\"\n}\n\n";
    let reader = "resource \"file\" \"reader\" {\n  path    = \"/srv/reader\"\n  content = \"${facts.hostname}: ${hostile.it.stamp}\\n\"\n}\n\n";
    let last = "resource \"file\" \"z\" {\n  path    = \"/srv/z\"\n  content = \"z\\n\"\n  meta {\n    require = [file.reader]\n  }\n}\n\n";
    let before = behaving("order-action@relationships") + "  meta {\n    before = [file.z]\n  }\n";
    let it = hostile("it", "/srv/it", "/srv/other", &behaving("order-first@relationships"));
    [first, reader, last, &it, &hostile("other", "/srv/it2", "/srv/other2", &before)].concat()
}

#[test]
fn inspect_shows_edges_with_positions() {
    let node = compiled(&every_edge());
    let stdout = node.run(&["inspect", "site.wasm.tar"]).success().stdout;
    let edges: Vec<&str> = stdout
        .lines()
        .filter(|line| {
            line.starts_with("  ") && (line.contains(" after ") || !line.starts_with("    "))
        })
        .collect();
    assert_snapshot!(edges.join("\n"), @r"
    file     sha256:[digest]  schema 1
    hostile  sha256:[digest]  schema 1
    file.a  site.hcl:1:1
    hostile.it  site.hcl:19:1
      after    file.a (because, site.hcl:19:1)
    file.reader  site.hcl:6:1
      after     hostile.it (reference, site.hcl:8:3)
    hostile.other  site.hcl:25:1
      after    file.a (action hostile.tidy, site.hcl:25:1)
    file.z  site.hcl:11:1
      after    file.reader (require, site.hcl:15:16)
      after    hostile.other (before, site.hcl:30:15)
    ");
}

#[test]
fn plan_shows_resources_awaiting_change() {
    let node = compiled(&every_edge());
    let plan = ["plan", "site.wasm.tar", "--policy", "policy.hcl"];
    assert_snapshot!(node.run(&plan), @"
    exit 0
    --- stdout
    plan of site

      + file.a will be created: /srv/a
          content:
            +a

      + hostile.it will be created: /srv/it

      + file.reader will be created: /srv/reader
          may change more: reads `hostile.it.stamp`, which is known only after the change of `hostile.it`

      + hostile.other will be created: /srv/it2

      + file.z will be created: /srv/z
          content:
            +z

    to review:
      unknown: what the third-party code of `hostile` does
    plan: 5 to create
    ");
    node.run(&["apply", "site.wasm.tar", "--policy", "policy.hcl"]).success();
    assert_eq!(node.read("root/srv/reader"), "db1: written by the hostile guest\n");
    node.run(&plan).success();
}

fn edge<'c>(catalog: &'c mut Json, kind: &str) -> &'c mut Json {
    let edges = catalog["edges"].as_array_mut().unwrap();
    edges
        .iter_mut()
        .find(|edge| edge["reason"] == kind || edge["reason"].get(kind).is_some())
        .unwrap()
}

fn remove(catalog: &mut Json, kind: &str) {
    let edges = catalog["edges"].as_array_mut().unwrap();
    edges.retain(|edge| edge["reason"] != kind && edge["reason"].get(kind).is_none());
}

fn resource<'c>(catalog: &'c mut Json, id: &str) -> &'c mut Json {
    catalog["resources"]
        .as_array_mut()
        .unwrap()
        .iter_mut()
        .find(|resource| resource["id"] == id)
        .unwrap()
}

fn semantics<'c>(catalog: &'c mut Json, id: &str) -> &'c mut Json {
    &mut resource(catalog, id)["state"]["compiled"]["semantics"]
}

#[test]
fn tampered_bundle_is_rejected() {
    type Change = fn(&mut Json);
    let node = compiled(&every_edge());
    let changes: [(&str, Change); 18] = [
        ("a module orders `file.a` before `hostile.it`", |c| remove(c, "derived")),
        ("a module orders `file.a` before `hostile.other`", |c| remove(c, "action")),
        ("`hostile.it` before `file.reader`, which reads `hostile.it.stamp`", |c| {
            remove(c, "reference")
        }),
        ("different reasons to order `file.a` before `hostile.it`", |c| {
            edge(c, "derived")["reason"] = json!({"derived": "of late"})
        }),
        ("different reasons to order `file.a` before `hostile.it`", |c| {
            edge(c, "derived")["source"]["line"] = json!(77)
        }),
        ("`file.a` before `file.z`, but no module does", |c| {
            let edge = json!({
                "prerequisite": "file.a", "dependent": "file.z", "reason": {"derived": "x"},
                "source": {"file": "site.hcl", "line": 1, "column": 1}
            });
            c["edges"].as_array_mut().unwrap().insert(0, edge);
        }),
        ("`file.z` (site.hcl:1:1): a resource cannot depend on itself", |c| {
            let edge = json!({
                "prerequisite": "file.z", "dependent": "file.z", "reason": "require",
                "source": {"file": "site.hcl", "line": 1, "column": 1}
            });
            c["edges"].as_array_mut().unwrap().insert(3, edge);
        }),
        ("`hostile.zebra` to `file.z`", |c| {
            edge(c, "before")["prerequisite"] = json!("hostile.zebra")
        }),
        ("the claims of `hostile.it`", |c| {
            resource(c, "hostile.it")["claims"][0]["key"] = json!("/srv/elsewhere")
        }),
        ("the claims of `file.reader`", |c| resource(c, "file.reader")["claims"] = json!([])),
        ("the effects of `hostile.it`", |c| {
            resource(c, "hostile.it")["effects"][0]["actions"] = json!(["write"])
        }),
        ("the affected paths of `hostile.it`", |c| {
            resource(c, "hostile.it")["affected_paths"] = json!([])
        }),
        ("the capabilities of `file.a`", |c| {
            semantics(c, "file.a")["capabilities"] = json!(["files.read"])
        }),
        ("the sensitivity of `file.a`", |c| semantics(c, "file.a")["sensitive"] = json!(true)),
        ("the refresh support of `file.a`", |c| {
            semantics(c, "file.a")["accepts_refresh"] = json!(true)
        }),
        ("the timeout of `file.a`", |c| semantics(c, "file.a")["timeout_ms"] = json!(1)),
        ("the prerequisites of `hostile.other`", |c| {
            semantics(c, "hostile.other")["prerequisites"] = json!([])
        }),
        ("the assets of `file.a`", |c| {
            let mut both = [
                semantics(c, "file.a")["assets"][0].clone(),
                semantics(c, "file.z")["assets"][0].clone(),
            ];
            both.sort_by_key(ToString::to_string);
            semantics(c, "file.a")["assets"] = json!(both);
        }),
    ];
    for (words, change) in changes {
        tamper(&node.path("site.wasm.tar"), &node.path("changed.wasm.tar"), change);
        for verb in ["plan", "apply"] {
            let output =
                node.run(&[verb, "changed.wasm.tar", "--policy", "policy.hcl"]).exits_with(65);
            assert!(output.stderr.contains(words), "{words}: {output}");
        }
        let left: Vec<_> = std::fs::read_dir(node.path("root/srv"))
            .unwrap()
            .map(|entry| entry.unwrap().file_name())
            .collect();
        assert_eq!(left, [".keep"], "{words}");
    }
}

#[test]
fn removed_edge_error_has_hint() {
    let node = compiled(&every_edge());
    tamper(&node.path("site.wasm.tar"), &node.path("changed.wasm.tar"), |catalog| {
        remove(catalog, "derived")
    });
    assert_snapshot!(node.run(&["apply", "changed.wasm.tar", "--policy", "policy.hcl"]), @r"
    exit 65
    --- stderr
    error: a module orders `file.a` before `hostile.it`, but the catalog does not: because (site.hcl:19:1)
    hint: compile the manifest again
    ");
}

/// Returns the ends of each edge in the bundle of a manifest.
fn ordered_pairs(manifest: &str) -> std::collections::BTreeSet<String> {
    let node = node();
    node.write("site.hcl", manifest);
    node.run(&["compile", "site.hcl", "-o", "site.wasm.tar"]).success();

    let output = node.run(&["--json", "inspect", "site.wasm.tar"]).to_string();
    let record: Json = output.lines().find_map(|line| serde_json::from_str(line).ok()).unwrap();
    let edges = record["data"]["catalog"]["edges"].as_array().unwrap();
    edges.iter().map(|edge| format!("{} < {}", edge["prerequisite"], edge["dependent"])).collect()
}

#[test]
fn value_of_node_loses_no_order() {
    let resource = |address: &str, attributes: &str| {
        let (type_name, name) = address.split_once('.').unwrap();
        format!("resource \"{type_name}\" \"{name}\" {{\n{}\n}}\n", attributes.replace("; ", "\n"))
    };
    let others = [
        resource("service.docker", r#"name = "docker"; ensure = "running""#),
        resource("file.settings", r#"path = "/srv/settings"; content = """#),
        resource("user.app", r#"name = "app""#),
        resource("package.mail", r#"name = "postfix""#),
        resource("postgres_role.app", r#"name = "app""#),
        resource("mysql_database.app", r#"name = "app""#),
        resource("firewall.main", ""),
    ]
    .concat();

    for (type_name, attributes) in [
        ("container", r#"name = "a"; image = VALUE"#),
        ("container", r#"name = "a"; image = "a"; volumes = ["/srv/settings:/a", "${VALUE}:/b"]"#),
        ("container", r#"name = "a"; image = "a"; environment = { A = sensitive(VALUE) }"#),
        ("compose", r#"name = "a"; path = "/srv/compose.yaml"; profiles = [VALUE]"#),
        ("registry_login", r#"registry = "a.test"; username = VALUE; password = sensitive("a")"#),
        ("postgres_role", r#"name = "a"; member_of = ["app"]; password = sensitive(VALUE)"#),
        ("postgres_database", r#"name = "a"; owner = "app"; extensions = [VALUE]"#),
        (
            "mysql_user",
            r#"name = "a"; grants = { "app.*" = ["all"] }; password = sensitive(VALUE)"#,
        ),
        ("debconf", r#"question = "postfix/mailname"; value = VALUE"#),
        ("pip", r#"path = "/opt/a"; user = "app"; packages = ["a", VALUE]"#),
        ("firewall_rule", r#"port = 80; service = VALUE"#),
        ("file", r#"path = "/opt/a"; node_source = "/srv/settings"; owner = VALUE"#),
    ] {
        let manifest = others.clone() + &resource(&format!("{type_name}.it"), attributes);
        let [known, deferred] = ["\"root\"", "facts.hostname"]
            .map(|value| ordered_pairs(&manifest.replace("VALUE", value)));

        assert!(known.iter().any(|pair| pair.contains(".it")), "{attributes}: {known:?}");
        assert_eq!(deferred, known, "{type_name}: {attributes}");
    }
}

#[test]
fn order_by_value_of_node_needs_require() {
    let node = node();
    let plan = |meta: &str| {
        let manifest = format!(
            r#"
            resource "postgres_role" "team" {{ name = "team" }}
            resource "postgres_role" "ann" {{
              name      = "ann"
              member_of = [facts.hostname == "" ? "other" : "team"]
              {meta}
            }}
            "#
        );
        node.write("site.hcl", manifest);
        node.run(&["compile", "site.hcl", "-o", "site.wasm.tar"]).success();
        node.run(&["plan", "site.wasm.tar"]).to_string()
    };

    let refused = plan("");
    let hint = "add `postgres_role.team` to `require` of `postgres_role.ann`";
    assert!(refused.contains(hint), "{refused}");

    let ordered = plan("meta { require = [postgres_role.team] }");
    assert!(ordered.contains("postgres_role.ann") && !ordered.contains("orders"), "{ordered}");
}
