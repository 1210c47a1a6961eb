//! Dependencies of a declaration come from exactly the values that it reads.

use runtime_model::catalog::{Catalog, CatalogState, EdgeReason, Resource};
use runtime_model::report::Outcome;
use serde_json::{Value as Json, json};
use testkit::InProcessNode;
use testkit::in_process_node::{assert_all, error_code, error_message};

use crate::pipeline::all_types;

fn compiled(manifest: &str) -> Catalog {
    let node = all_types::node();
    node.write("site/page", "from a file\n");
    runtime_controller::inspect_bundle(&node.compile("site", manifest)).unwrap().1
}

#[track_caller]
fn compile_error(manifest: &str) -> String {
    let error =
        all_types::node().try_compile("site", manifest).expect_err("the manifest must be rejected");
    assert_eq!(error_code(&error), 65);
    error_message(&error)
}

fn resource<'c>(catalog: &'c Catalog, id: &str) -> &'c Resource {
    catalog.resources.iter().find(|resource| resource.id.to_string() == id).unwrap()
}

fn desired(catalog: &Catalog, id: &str) -> Json {
    match &resource(catalog, id).state {
        CatalogState::Compiled { desired, .. } => desired.json(),
        CatalogState::Deferred { .. } | CatalogState::Skipped => {
            panic!("`{id}` must not be deferred")
        }
    }
}

/// Returns the resources that must precede `id`, because it reads or names them.
fn references(catalog: &Catalog, id: &str) -> Vec<String> {
    let edges = catalog
        .edges
        .iter()
        .filter(|edge| edge.dependent.to_string() == id && edge.reason == EdgeReason::Reference);
    edges.map(|edge| edge.prerequisite.to_string()).collect()
}

/// Returns an `all_types` resource at `/srv/NAME` with more attributes.
fn it(name: &str, more: &str) -> String {
    format!("resource \"all_types\" \"{name}\" {{\n  path = \"/srv/{name}\"\n{more}\n}}\n")
}

fn file(name: &str) -> String {
    format!("resource \"file\" \"{name}\" {{\n  path = \"/srv/file-{name}\"\n}}\n")
}

#[test]
fn null_equals_omitted_attribute() {
    let nulls = "content = null\nsource = null\nensure = null\nlevel = null\nport = null\noptions = null\nlimits = null\npeer = null\n\
                 peers = null\ntoken = null\nignored = null\nvhost \"www\" {\n  root = null\n  page = null\n  port = null\n}";
    let (omitted, null) = (compiled(&it("it", "vhost \"www\" {}")), compiled(&it("it", nulls)));
    assert_eq!(desired(&omitted, "all_types.it"), desired(&null, "all_types.it"));
    assert_eq!(
        (&omitted.resources[0].claims, &omitted.edges),
        (&null.resources[0].claims, &null.edges)
    );
    // The attribute `extra` accepts null as a value.
    let extra = compiled(&it("it", "extra = null"));
    assert_eq!(desired(&extra, "all_types.it")["settings"], json!({ "extra": null }));
    assert!(
        compile_error(&it("it", "retry {\n  tries = null\n}")).contains("`tries` may not be null")
    );
}

#[test]
fn aliases_become_canonical_names() {
    let manifest = "resource \"all_types\" \"it\" {\n  file  = \"/srv/it\"\n  state = \"there\"\n  retry {\n    tries = 1\n    pause = \"1s\"\n  }\n}\n";
    let catalog = compiled(manifest);
    assert_eq!(
        desired(&catalog, "all_types.it"),
        json!({
            "path": "/srv/it", "ensure": "present", "settings": {}, "retry": { "tries": 1, "wait": "1s" }, "rules": [], "vhosts": [],
        })
    );
}

#[test]
fn exports_can_be_read_by_alias() {
    let catalog = compiled(
        &(it("a", "ensure = \"absent\"")
            + &it("b", "options = [all_types.a.file, all_types.a.state, all_types.a.path]")),
    );
    assert_eq!(
        desired(&catalog, "all_types.b")["settings"]["options"],
        json!(["/srv/a", "absent", "/srv/a"])
    );
    assert_eq!(references(&catalog, "all_types.b"), ["all_types.a"]);
}

#[test]
fn deferred_alias_uses_canonical_name() {
    let node = all_types::node();
    node.compile(
        "site",
        &(it("a", "state = facts.os.id == \"testos\" ? \"there\" : \"absent\"\ncontent = \"a\"")
            + &it("b", "content = all_types.a.state")),
    );
    assert_all(&node.apply("site"), Outcome::Changed);
    assert_eq!(node.read("/srv/b"), "there", "a foreign module cannot change a declared value");
}

#[test]
fn attribute_with_its_alias_is_rejected() {
    let manifest = "resource \"all_types\" \"it\" {\n  path = file(\"none\")\n  file = file(\"none\")\n\
                    retry {\n    tries = 1\n    wait  = 1 / 0\n    pause = 1 / 0\n  }\n}\n";
    let message = compile_error(manifest);
    assert!(message.contains("`path` and `file` are names of the same attribute"), "{message}");
    assert!(message.contains("`wait` and `pause` are names of the same attribute"), "{message}");
    assert_eq!(
        message.matches("error:").count(),
        2,
        "their values must cause no further errors: {message}"
    );
}

#[test]
fn reading_path_ignores_content_dependencies() {
    let manifest =
        file("x") + &it("a", "content = file.x.path") + &it("b", "content = all_types.a.path");
    let catalog = compiled(&manifest);
    assert_eq!(references(&catalog, "all_types.a"), ["file.x"]);
    assert_eq!(references(&catalog, "all_types.b"), ["all_types.a"], "not `file.x`");
    // Deferred content does not defer a resource that reads only the path.
    let catalog =
        compiled(&(it("a", "content = facts.hostname") + &it("b", "content = all_types.a.path")));
    assert!(matches!(resource(&catalog, "all_types.a").state, CatalogState::Deferred { .. }));
    assert!(matches!(resource(&catalog, "all_types.b").state, CatalogState::Compiled { .. }));
    // An error in the content is reported once, at its own position.
    let message =
        compile_error(&(it("a", "content = [][1]") + &it("b", "content = all_types.a.path")));
    assert_eq!(message.matches("error:").count(), 1, "{message}");
}

#[test]
fn reading_path_ignores_content_sensitivity() {
    let secret = "variable \"token\" {\n  sensitive = true\n  default = \"hush\"\n}\n";
    let of_path = it("b", "content = all_types.a.path");
    let catalog = compiled(&(secret.to_owned() + &it("a", "content = var.token") + &of_path));
    assert!(
        !catalog.secrets.is_empty()
            && catalog.secrets.iter().all(|slot| slot.as_str().starts_with("all_types.a/"))
    );
    let CatalogState::Compiled { semantics, .. } = &resource(&catalog, "all_types.b").state else {
        panic!("the resource must be deferred")
    };
    assert!(
        !semantics.assets.is_empty()
            && semantics.assets.iter().all(|asset| asset.digest().is_some())
    );
}

#[test]
fn ignored_values_still_create_dependencies() {
    let catalog = compiled(
        &(file("x")
            + &it("a", "ignored = file.x.path")
            + &it("b", "options = [all_types.a.level]")),
    );
    assert_eq!(references(&catalog, "all_types.a"), ["file.x"], "dependencies of a compiled state");
    assert_eq!(
        references(&catalog, "all_types.b"),
        ["all_types.a", "file.x"],
        "dependencies of an export"
    );
    assert_eq!(desired(&catalog, "all_types.b")["settings"]["options"], json!(["low"]));

    let catalog = compiled(
        &(it("a", "ignored = facts.hostname") + &it("b", "options = [all_types.a.level]")),
    );
    for id in ["all_types.a", "all_types.b"] {
        assert!(
            matches!(resource(&catalog, id).state, CatalogState::Deferred { .. }),
            "{id} must be deferred"
        );
    }
    // An expression that cannot be evaluated is an error, even if the module ignores its value.
    let message = compile_error(&it("a", "ignored = [][1]"));
    assert!(message.contains("the list has no element at this index"), "{message}");
    let message =
        compile_error(&(it("a", "ignored = [][1]") + &it("b", "options = [all_types.a.level]")));
    assert_eq!(message.matches("error:").count(), 1, "{message}");
}

#[test]
fn block_attributes_create_dependencies() {
    let catalog = compiled(&(file("x") + &it("a", "vhost \"www\" {\n  page = file.x.path\n}")));
    assert_eq!(references(&catalog, "all_types.a"), ["file.x"]);
    let catalog = compiled(&it("a", "rule {\n  action = \"allow\"\n  match = [facts.hostname]\n}"));
    assert!(matches!(resource(&catalog, "all_types.a").state, CatalogState::Deferred { .. }));
}

#[test]
fn reference_is_address_and_dependency() {
    let more = "peer  = file.x\npeers = [file.y, file[\"z\"]]\nvhost \"www\" {\n  peer = (true ? file.w : file.x)\n}";
    let catalog = compiled(&(["w", "x", "y", "z"].map(file).concat() + &it("it", more)));
    let desired = desired(&catalog, "all_types.it");
    assert_eq!(desired["settings"], json!({ "peer": "file.x", "peers": ["file.y", "file.z"] }));
    assert_eq!(desired["vhosts"][0]["peer"], "file.w");
    assert_eq!(references(&catalog, "all_types.it"), ["file.w", "file.x", "file.y", "file.z"]);
}

#[test]
fn address_must_name_declared_resource() {
    assert!(compile_error(&it("it", "peer = file.none")).contains("unknown"));
    let message = compile_error(&it("it", "peer = \"file.none\""));
    assert!(
        message.contains("`peer` refers to a resource that is not declared")
            && !message.contains("`file.none`"),
        "{message}"
    );
    assert!(
        compile_error(&it("it", "peer = all_types.it"))
            .contains("`all_types.it` refers to itself in `peer`")
    );
    assert!(
        compile_error(&it("it", "peer = \"no address\""))
            .contains("`peer` must be resource, not a string")
    );
    assert_eq!(
        references(&compiled(&(file("x") + &it("it", "peer = \"file.x\""))), "all_types.it"),
        ["file.x"]
    );
}

#[test]
fn resource_is_not_a_value() {
    for more in [
        "content = file.x",
        "extra = { a = [file.x] }",
        "vhost \"www\" {\n  page = file.x\n}",
        "content = \"${file.x}\"",
    ] {
        let message = compile_error(&(file("x") + &it("it", more)));
        assert!(message.contains("the resource `file.x` is not a value"), "{more}: {message}");
        assert!(
            message.contains("write `file.x.ATTRIBUTE` to read an attribute"),
            "{more}: {message}"
        );
    }
    assert!(
        compile_error(&(file("x") + "locals {\n  x = file.x\n}\n" + &it("it", "peer = local.x")))
            .contains("is not a value")
    );
}

#[test]
fn deferred_address_has_all_dependencies() {
    let choice = "peer = facts.os.id == \"testos\" ? file.x : file.y\ncontent = facts.hostname";
    let node = all_types::node();
    let bundle = node.compile("site", &(file("x") + &file("y") + &it("it", choice)));
    assert_eq!(
        references(&runtime_controller::inspect_bundle(&bundle).unwrap().1, "all_types.it"),
        ["file.x", "file.y"]
    );
    assert_all(&node.apply("site"), Outcome::Changed);
    // A resource cannot be ordered after an address that is computed from facts.
    let node = all_types::node();
    node.compile(
        "site",
        &(file("x") + &it("it", "peer = \"file.${facts.os.id == \"testos\" ? \"x\" : \"y\"}\"")),
    );
    let report = node.apply("site");
    let failure = testkit::in_process_node::of(&report, "all_types.it").failure.clone().unwrap();
    assert!(
        failure
            .message
            .contains("`peer` names a resource that the bundle does not order before this one"),
        "{failure:?}"
    );
}

#[test]
fn errors_never_quote_values() {
    let wrong = "port = [\"hush\"]\nlevel = \"hush\"\noptions = { hush = 1 }\nlimits = { hush = \"hush\" }\npeer = \"hush\"\nextra = { \"$secret\" = \"hush\" }\n\
                 vhost \"www\" {\n  port = \"hush\"\n}\nretry {\n  tries = 1.5\n}\nensure = \"hush\"";
    let node = all_types::node();
    let error = node.try_compile("site", &it("it", wrong)).unwrap_err();
    let runtime_controller::ControllerError::Manifest(diagnostics) = &error else {
        panic!("{error:?}")
    };
    assert_eq!(diagnostics.list.len(), 9, "each error must be reported: {diagnostics}");
    for message in &diagnostics.list {
        let words =
            format!("{} {} {:?} {:?}", message.summary, message.label, message.notes, message.hint);
        assert!(!words.contains("hush"), "{words}");
    }
}

#[test]
fn all_types_converges() {
    let node: InProcessNode = all_types::node();
    node.compile("site", &it("it", "content = \"text\\n\""));
    assert_all(&node.noop("site"), Outcome::WouldChange);
    assert_all(&node.apply("site"), Outcome::Changed);
    assert_eq!(node.read("/srv/it"), "text\n");
    assert_all(&node.apply("site"), Outcome::Unchanged);
}
