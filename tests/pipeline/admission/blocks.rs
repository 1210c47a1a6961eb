//! Child blocks of resources that are compiled on the node.

use runtime_model::catalog::DeferredBlock;
use runtime_model::expression::Expression;
use testkit::guests;

use super::*;

/// Returns a catalog with an `all_types` resource at `/srv/it`. Its content is a fact, and its one
/// `vhost` block has known values.
fn waiting() -> Catalog {
    let module = ENGINE.load(guests::ALL_TYPES).unwrap();
    let literal = |text: &str| expression(json!(["literal", "site.hcl:1:1+1", text]));
    let vhost = DeferredBlock {
        name: "vhost".into(),
        label: Some("www".into()),
        attributes: BTreeMap::from([("root".to_owned(), literal("/srv/www"))]),
    };
    let attributes = BTreeMap::from([
        ("path".to_owned(), literal("/srv/it")),
        ("content".to_owned(), expression(json!(["fact", "site.hcl:1:1+1", "hostname"]))),
    ]);
    let state =
        CatalogState::Deferred { attributes, sources: BTreeMap::new(), blocks: vec![vhost] };
    let id = "all_types.it".parse().unwrap();
    let footprint = on_large_stack(|| module.footprint(&id, Rc::new(FootprintAttributes)).unwrap());
    let component = ComponentDigest::of(guests::ALL_TYPES);
    Catalog {
        modules: BTreeMap::from([(
            "all_types".parse().unwrap(),
            Named { component, schema_version: 1 },
        )]),
        resources: vec![Resource {
            id,
            source: SourcePosition { file: "site.hcl".into(), line: 1, column: 1 },
            claims: footprint.claims,
            effects: footprint.effects,
            affected_paths: footprint.affected_paths,
            timeout_ms: None,
            control: None,
            health: Vec::new(),
            forbids_replacement: false,
            adopts: false,
            has_own_configuration: false,
            needs: Default::default(),
            state,
            providers: None,
            removed: Default::default(),
            needs_reboot: false,
            tags: Default::default(),
            duplicates: Default::default(),
            is_removal: false,
        }],
        ..sample()
    }
}

/// Attributes that the module reads to compute the footprint.
struct FootprintAttributes;

impl Parameters for FootprintAttributes {
    fn read(&self, name: &str) -> Result<Option<Json>, ParameterError> {
        Ok(Some(json!(if name == "root" { "/srv/www" } else { "/srv/it" })))
    }

    fn children(&self, block: &str) -> Result<Vec<ChildBlock>, ParameterError> {
        let child =
            || ChildBlock { label: Some("www".into()), parameters: Rc::new(FootprintAttributes) };
        Ok((block == "vhost").then(child).into_iter().collect())
    }
}

fn expression(json: Json) -> Expression {
    serde_json::from_value(json).unwrap()
}

fn policy() -> Policy {
    let digest = ComponentDigest::of(guests::ALL_TYPES);
    let files = "files {\n read = [\"/srv/**\"]\n write = [\"/srv/**\"]\n }";
    runtime_policy::parse(
        &format!("module \"all_types\" {{\n digest = \"{digest}\"\n {files}\n}}"),
        builtins::ALL,
    )
    .unwrap()
}

#[track_caller]
fn admission_error(change: impl FnOnce(&mut Vec<DeferredBlock>)) -> String {
    let mut catalog = waiting();
    let CatalogState::Deferred { blocks, .. } = &mut catalog.resources[0].state else {
        panic!("it waits")
    };
    change(blocks);
    let error = admit_with(&catalog, guests::ALL_TYPES, &policy())
        .err()
        .expect("admission must detect the tampering");
    assert!(!error.is_refusal());
    error.to_string()
}

#[test]
fn admit_accepts_known_blocks() {
    admit_with(&waiting(), guests::ALL_TYPES, &policy()).unwrap();
}

#[test]
fn admit_rejects_unknown_block_attributes() {
    let unknown = admission_error(|blocks| blocks[0].name = "host".into());
    assert_eq!(unknown, "invalid `host` of `all_types.it` in the catalog: unknown block");
    let attribute = admission_error(|blocks| {
        let value = blocks[0].attributes["root"].clone();
        blocks[0].attributes.insert("content".into(), value);
    });
    assert_eq!(
        attribute,
        "invalid `vhost.content` of `all_types.it` in the catalog: unknown attribute"
    );
    let meaningless = admission_error(|blocks| {
        let unbound = expression(json!(["iterator", "site.hcl:1:1+1", "x"]));
        blocks[0].attributes.insert("page".into(), unbound);
    });
    assert!(
        meaningless.contains("`vhost.page`") && meaningless.contains("`x` is not defined"),
        "{meaningless}"
    );
}

#[test]
fn admit_checks_block_count_and_labels() {
    let nameless = admission_error(|blocks| blocks[0].label = None);
    assert!(nameless.ends_with("missing or unexpected label"), "{nameless}");
    let block = |name: &str, label: Option<&str>| DeferredBlock {
        name: name.into(),
        label: label.map(str::to_owned),
        attributes: BTreeMap::new(),
    };
    let labelled = admission_error(|blocks| blocks.push(block("rule", Some("a"))));
    assert!(labelled.ends_with("missing or unexpected label"), "{labelled}");
    let doubled = admission_error(|blocks| blocks.push(block("vhost", Some("www"))));
    assert_eq!(doubled, "invalid `vhost` of `all_types.it` in the catalog: duplicate block");
    let second =
        admission_error(|blocks| blocks.extend([block("retry", None), block("retry", None)]));
    assert_eq!(second, "invalid `retry` of `all_types.it` in the catalog: duplicate block");
    let mut repeated = waiting();
    let CatalogState::Deferred { blocks, .. } = &mut repeated.resources[0].state else {
        panic!("it waits")
    };
    blocks.extend([block("rule", None), block("rule", None)]);
    admit_with(&repeated, guests::ALL_TYPES, &policy()).unwrap();
}

#[test]
fn admit_rejects_blocks_with_other_claims() {
    let label = admission_error(|blocks| blocks[0].label = Some("api".into()));
    assert_eq!(label, "the catalog and the module disagree on the claims of `all_types.it`");
    let root = admission_error(|blocks| drop(blocks[0].attributes.remove("root")));
    assert_eq!(root, "the catalog and the module disagree on the claims of `all_types.it`");
    let more = admission_error(|blocks| {
        let second = DeferredBlock { label: Some("api".into()), ..blocks[0].clone() };
        blocks.push(second);
    });
    assert_eq!(more, "the catalog and the module disagree on the claims of `all_types.it`");
}
