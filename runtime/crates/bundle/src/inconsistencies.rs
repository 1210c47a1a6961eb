//! Tests: inconsistent catalogs, by rule.

use std::collections::BTreeMap;

use runtime_model::asset::AssetRef;
use runtime_model::catalog::{
    Catalog, CatalogAsset, CatalogModule, CatalogState, Control, DeferredBlock, Edge, EdgeReason,
    MAX_TIMEOUT_MS, Semantics, SourcePosition,
};
use runtime_model::digest::{AssetDigest, ComponentDigest};
use runtime_model::expression::Expression;

use super::invariants::check;
use super::limits::MAX_ASSET_BYTES;
use super::samples::{assets, catalog_of, component, resource};

/// Returns a catalog with two resources, `motd` before `issue`.
fn sample() -> Catalog {
    let assets = assets(&[b"hello"]);
    let mut catalog = catalog_of(&component(b""), &assets);
    catalog.resources.push(resource("issue", &assets));
    catalog.edges.push(edge("file.motd", "file.issue"));
    catalog
}

fn edge(prerequisite: &str, dependent: &str) -> Edge {
    let prerequisite = prerequisite.parse().unwrap();
    let dependent = dependent.parse().unwrap();
    Edge {
        prerequisite,
        dependent,
        reason: EdgeReason::Require,
        source: SourcePosition { file: "site.hcl".into(), line: 9, column: 5 },
    }
}

fn semantics(catalog: &mut Catalog) -> &mut Semantics {
    match &mut catalog.resources[0].state {
        CatalogState::Compiled { semantics, .. } => semantics,
        CatalogState::Deferred { .. } | CatalogState::Skipped => panic!("it is compiled"),
    }
}

fn expression(json: &str) -> Expression {
    serde_json::from_str(json).unwrap()
}

fn double<T: Clone>(items: &mut Vec<T>) {
    items.push(items[0].clone());
}

fn error_after(change: impl FnOnce(&mut Catalog)) -> String {
    let mut catalog = sample();
    change(&mut catalog);
    check(&catalog).expect_err("the change must be found").to_string()
}

#[test]
fn sample_catalog_is_consistent() {
    check(&sample()).unwrap();
}

#[test]
fn resources_and_edges_are_checked() {
    let twice = error_after(|catalog| catalog.resources.push(resource("motd", &[])));
    insta::assert_snapshot!(twice, @"resource `file.motd`: it is declared twice");
    let unknown = error_after(|catalog| catalog.edges[0] = edge("file.motd", "file.other"));
    insta::assert_snapshot!(unknown, @"edge from `file.motd` to `file.other` (site.hcl:9:5): one of the two resources is not in the catalog");
    let backwards = error_after(|catalog| catalog.resources.reverse());
    insta::assert_snapshot!(backwards, @"edge from `file.motd` to `file.issue` (site.hcl:9:5): the catalog lists the resources in the opposite order");
    let itself = error_after(|catalog| catalog.edges[0] = edge("file.motd", "file.motd"));
    insta::assert_snapshot!(itself, @"edge from `file.motd` to `file.motd` (site.hcl:9:5): a resource cannot depend on itself");
    let doubled = error_after(|catalog| catalog.edges.push(catalog.edges[0].clone()));
    insta::assert_snapshot!(doubled, @"`edges`: the entries are out of order or contain a duplicate");
    let elsewhere = error_after(|catalog| {
        let mut again = catalog.edges[0].clone();
        again.source.line += 1;
        catalog.edges.push(again);
    });
    insta::assert_snapshot!(elsewhere, @"`edges`: the entries are out of order or contain a duplicate");
}

#[test]
fn modules_must_match_resource_types() {
    let missing = error_after(|catalog| catalog.modules.clear());
    insta::assert_snapshot!(missing, @"type `file`: no module implements it");
    let module = |content: &[u8], schema_version| CatalogModule {
        component: ComponentDigest::of(content),
        schema_version,
    };
    let idle = error_after(|catalog| {
        catalog.modules.insert("user".parse().unwrap(), module(b"u", 1));
    });
    insta::assert_snapshot!(idle, @"module `user`: no resource has this type");
    let zero = error_after(|catalog| {
        catalog.modules.insert("file".parse().unwrap(), module(b"f", 0));
    });
    insta::assert_snapshot!(zero, @"module `file`: the schema version must be at least 1");
    let shared = error_after(|catalog| {
        catalog.resources[1].id.type_name = "user".parse().unwrap();
        catalog.edges.clear();
        let module = catalog.modules.values().next().unwrap().clone();
        catalog.modules.insert("user".parse().unwrap(), module);
    });
    insta::assert_snapshot!(shared, @"module `user`: it has the same component as `file`");
}

#[test]
fn assets_must_match_references() {
    let unknown = error_after(|catalog| {
        semantics(catalog).assets = vec![AssetRef::Plain(AssetDigest::from_bytes([0; 32]))]
    });
    assert!(unknown.ends_with("is not in `assets`"), "{unknown}");
    let secret = error_after(|catalog| {
        semantics(catalog).assets = vec!["secret:file.motd/content".parse().unwrap()]
    });
    assert!(secret.ends_with("its secret `file.motd/content` is not in `secrets`"), "{secret}");
    let idle = |catalog: &mut Catalog| {
        catalog.assets.insert(AssetDigest::of(b"idle"), CatalogAsset { size: 4 });
    };
    assert!(error_after(idle).ends_with("no resource refers to it"));
    let deferred = |catalog: &mut Catalog, source: &str| {
        idle(catalog);
        let sources = BTreeMap::from([(source.to_owned(), AssetDigest::of(b"idle"))]);
        let attributes = BTreeMap::from([(
            "source".to_owned(),
            expression(r#"["literal","site.hcl:1:1+1","a"]"#),
        )]);
        catalog.resources[1].state =
            CatalogState::Deferred { attributes, sources, blocks: Vec::new() };
    };
    let mut named = sample();
    deferred(&mut named, "source");
    check(&named).unwrap();
    let unnamed = error_after(|catalog| deferred(catalog, "other"));
    assert!(unnamed.ends_with("the source `other` is not one of its attributes"), "{unnamed}");
    let large = error_after(|catalog| {
        catalog.assets.values_mut().for_each(|asset| asset.size = MAX_ASSET_BYTES + 1)
    });
    assert!(large.ends_with("it exceeds the limit of 8589934591 bytes"), "{large}");
}

#[test]
fn expressions_read_only_known_resources() {
    let reads = |id: &str| {
        expression(&format!(r#"["not","site.hcl:1:1+1",["export","1:2+1","{id}","path"]]"#))
    };
    let gated = |catalog: &mut Catalog, id: &str| {
        catalog.resources[1].control =
            Some(Box::new(Control { if_: None, unless: Some(reads(id)) }));
    };
    let mut known = sample();
    gated(&mut known, "file.motd");
    check(&known).unwrap();
    let error = error_after(|catalog| gated(catalog, "file.other"));
    insta::assert_snapshot!(error, @"resource `file.issue`: it reads `file.other`, which is not in the catalog");
    error_after(|catalog| {
        let attributes = BTreeMap::from([("path".to_owned(), reads("file.other"))]);
        catalog.resources[1].state =
            CatalogState::Deferred { attributes, sources: BTreeMap::new(), blocks: Vec::new() };
    });
}

#[test]
fn unsorted_or_duplicate_items_are_rejected() {
    let changes: [fn(&mut Catalog); 6] = [
        |catalog| double(&mut catalog.resources[0].claims),
        |catalog| double(&mut catalog.resources[0].effects),
        |catalog| catalog.resources[0].affected_paths.insert(0, "/z".into()),
        |catalog| catalog.resources[0].effects[0].actions.reverse(),
        |catalog| semantics(catalog).capabilities.reverse(),
        |catalog| semantics(catalog).prerequisites = vec!["b".into(), "a".into()],
    ];
    for change in changes {
        let error = error_after(change);
        assert!(error.contains("are out of order or contain a duplicate"), "{error}");
    }
}

#[test]
fn out_of_range_values_are_rejected() {
    for timeout in [0, MAX_TIMEOUT_MS + 1, u64::MAX] {
        error_after(|catalog| semantics(catalog).timeout_ms = timeout);
        error_after(|catalog| catalog.resources[0].timeout_ms = Some(timeout));
    }
    error_after(|catalog| catalog.resources[0].source.line = 0);
    error_after(|catalog| catalog.resources[0].source.column = 0);
    error_after(|catalog| {
        catalog.resources[0].control = Some(Box::new(Control { if_: None, unless: None }))
    });
}

#[test]
fn paths_must_be_absolute_and_normalized() {
    let paths = [
        "",
        "etc",
        "/etc/",
        "//etc",
        "/etc//motd",
        "/etc/./motd",
        "/etc/../motd",
        "/a\0b",
        "//**",
        "/../**",
    ];
    for path in paths {
        error_after(|catalog| catalog.resources[0].claims[0].key = path.into());
        error_after(|catalog| catalog.resources[0].effects[0].key = path.into());
        error_after(|catalog| catalog.resources[0].affected_paths = vec![path.into()]);
    }
    for path in ["/", "/**", "/etc", "/etc/**", "/a b/…"] {
        let mut catalog = sample();
        catalog.resources[0].claims[0].key = path.into();
        check(&catalog).expect(path);
    }
}

#[test]
fn domains_belong_to_host_or_type() {
    for domain in ["paths", "other/thing", "file", "file/", "file/A", "/x", "file/a\u{1b}"] {
        let error = error_after(|catalog| catalog.resources[0].claims[0].domain = domain.into());
        assert!(!error.contains('\u{1b}'), "{error}");
    }
    let mut catalog = sample();
    catalog.resources[0].claims[0].domain = "file/thing".into();
    check(&catalog).unwrap();
    error_after(|catalog| catalog.resources[0].effects[0].actions.clear());
    error_after(|catalog| semantics(catalog).capabilities = vec!["files".into()]);
    error_after(|catalog| semantics(catalog).capabilities = vec!["files.Write".into()]);
}

/// Returns a catalog whose second resource is deferred and has two blocks of the same name.
fn with_blocks() -> Catalog {
    let mut catalog = sample();
    let literal =
        || BTreeMap::from([("page".to_owned(), expression(r#"["literal","site.hcl:1:1+1","a"]"#))]);
    let block = |label: &str, attributes| DeferredBlock {
        name: "vhost".into(),
        label: Some(label.into()),
        attributes,
    };
    let blocks = vec![block("a", BTreeMap::new()), block("b", literal())];
    catalog.assets.insert(AssetDigest::of(b"page"), CatalogAsset { size: 4 });
    let sources = BTreeMap::from([("vhost[1].page".to_owned(), AssetDigest::of(b"page"))]);
    catalog.resources[1].state =
        CatalogState::Deferred { attributes: BTreeMap::new(), sources, blocks };
    catalog
}

fn error_after_block_change(
    change: impl FnOnce(&mut Vec<DeferredBlock>, &mut BTreeMap<String, AssetDigest>),
) -> String {
    let mut catalog = with_blocks();
    let CatalogState::Deferred { blocks, sources, .. } = &mut catalog.resources[1].state else {
        panic!("it waits")
    };
    change(blocks, sources);
    check(&catalog).expect_err("the change must be found").to_string()
}

#[test]
fn blocks_follow_the_catalog_rules() {
    check(&with_blocks()).unwrap();
    let name = error_after_block_change(|blocks, _| blocks[0].name = "a b".into());
    insta::assert_snapshot!(name, @"resource `file.issue`: `a b` is not a valid block");
    let label = error_after_block_change(|blocks, _| blocks[0].label = Some("\u{1b}".into()));
    assert!(
        label.contains("a block `vhost` has an invalid label") && !label.contains('\u{1b}'),
        "{label}"
    );
    let attribute = error_after_block_change(|blocks, _| {
        let value = blocks[1].attributes["page"].clone();
        blocks[0].attributes.insert("A".into(), value);
    });
    insta::assert_snapshot!(attribute, @"resource `file.issue`: `A` is not a valid attribute");
    let reads = error_after_block_change(|blocks, _| {
        let reads = expression(r#"["export","site.hcl:1:1+1","file.other","path"]"#);
        blocks[0].attributes.insert("root".into(), reads);
    });
    insta::assert_snapshot!(reads, @"resource `file.issue`: it reads `file.other`, which is not in the catalog");
    let many = error_after_block_change(|blocks, _| {
        blocks.resize_with(1_001, || DeferredBlock {
            name: "rule".into(),
            label: None,
            attributes: BTreeMap::new(),
        })
    });
    insta::assert_snapshot!(many, @"resource `file.issue`: it has more than 1000 blocks");
}

#[test]
fn sources_must_name_set_attributes() {
    for path in
        ["page", "vhost[0].page", "vhost[2].page", "vhost[1]", "vhost[01].page", "other[1].page"]
    {
        let error = error_after_block_change(|_, sources| {
            let digest = sources.remove("vhost[1].page").unwrap();
            sources.insert(path.into(), digest);
        });
        assert!(
            error.ends_with(&format!("the source `{path}` is not one of its attributes")),
            "{error}"
        );
    }
}
