//! Tests with the real engine and a real component. A bundle is admitted only if its modules agree
//! with the catalog.

mod blocks;

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::LazyLock;

use host_access::Grant;
use host_drivers::facts::Facts;
use runtime::builtins;
use runtime_bundle::{Bundle, catalog, write};
use runtime_engine::declaration::providers::{
    NodeIdentity, ProviderPreference, candidates_of, select,
};
use runtime_engine::{ChildBlock, Engine, ParameterError, Parameters, on_large_stack};
use runtime_model::asset::AssetRef;
use runtime_model::canonical::CanonicalJson;
use runtime_model::catalog::{
    CATALOG_VERSION, Catalog, CatalogModule as Named, CatalogState, Edge, EdgeReason,
    LANGUAGE_VERSION, Resource, SourcePosition,
};
use runtime_model::digest::{AssetDigest, ComponentDigest};
use runtime_model::ids::{ResourceId, TypeName};
use runtime_node::admission::*;
use runtime_policy::Policy;
use serde_json::{Value as Json, json};

static ENGINE: LazyLock<Engine> = LazyLock::new(testkit::code_cache::engine);

/// Invalid component with a valid header.
const JUNK: &[u8] = b"\0asm\x0d\0\x01\0junk";

fn file_component() -> &'static [u8] {
    builtins::ALL.iter().find(|builtin| builtin.name == "file").unwrap().bytes()
}

struct FakeAttributes(BTreeMap<&'static str, Json>);

impl Parameters for FakeAttributes {
    fn children(&self, _: &str) -> Result<Vec<ChildBlock>, ParameterError> {
        Ok(Vec::new())
    }

    fn has(&self, name: &str) -> Result<bool, ParameterError> {
        Ok(self.0.contains_key(name))
    }

    fn read(&self, name: &str) -> Result<Option<Json>, ParameterError> {
        Ok(self.0.get(name).cloned())
    }
}

/// Returns a directory, as the module `file` compiles it.
fn directory(name: &str, path: &str) -> Resource {
    let module = ENGINE.load(file_component()).unwrap();
    let id = format!("file.{name}").parse().unwrap();
    let (desired, validated) = on_large_stack(|| {
        let attributes =
            FakeAttributes(BTreeMap::from([("path", json!(path)), ("ensure", json!("directory"))]));
        let compiled = module.compile(&id, Rc::new(attributes)).unwrap();
        let validated = module.validate(&compiled.desired).unwrap();
        (compiled.desired, validated)
    });
    Resource {
        id,
        source: SourcePosition { file: "site.hcl".into(), line: 1, column: 1 },
        claims: validated.footprint.claims,
        effects: validated.footprint.effects,
        affected_paths: validated.footprint.affected_paths,
        timeout_ms: None,
        control: None,
        health: Vec::new(),
        forbids_replacement: false,
        adopts: false,
        has_own_configuration: false,
        needs: Default::default(),
        state: CatalogState::Compiled {
            desired: CanonicalJson::new(&desired).unwrap(),
            semantics: validated.semantics,
        },
        providers: None,
        removed: Default::default(),
        needs_reboot: false,
        tags: Default::default(),
        duplicates: Default::default(),
        is_removal: false,
    }
}

fn sample() -> Catalog {
    let module = Named { component: ComponentDigest::of(file_component()), schema_version: 1 };
    Catalog {
        catalog_version: CATALOG_VERSION,
        has_rollout: false,
        is_nameless: false,
        orders_keep: false,
        role_arguments: Default::default(),
        configurations: Default::default(),
        skipped_roles: Vec::new(),
        systems: Default::default(),
        language_version: LANGUAGE_VERSION,
        owner: "site".parse().unwrap(),
        serial: 1,
        audience: Vec::new(),
        host: None,
        target_facts: BTreeMap::new(),
        providers: BTreeMap::new(),
        modules: BTreeMap::from([("file".parse().unwrap(), module)]),
        assets: BTreeMap::new(),
        secrets: Vec::new(),
        node_secrets: Vec::new(),
        resources: vec![directory("one", "/srv/one"), directory("two", "/srv/two")],
        edges: Vec::new(),
    }
}

fn admit_with(
    catalog: &Catalog,
    component: &[u8],
    policy: &Policy,
) -> Result<AdmittedBundle, AdmissionError> {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("a.wasm.tar");
    let components = [(ComponentDigest::of(component), component)];
    write(&path, &catalog::encode(catalog).unwrap(), &components, &[], None).unwrap();
    admit(
        Bundle::open(&path).unwrap(),
        policy,
        &ENGINE,
        &Facts::from_json(json!({ "os": { "id": "debian" } })),
        &|_| None,
    )
}

fn admission_error(change: impl FnOnce(&mut Catalog)) -> AdmissionError {
    let mut catalog = sample();
    change(&mut catalog);
    match admit_with(&catalog, file_component(), &Policy::without_file(builtins::ALL)) {
        Ok(_) => panic!("admission must detect the tampering"),
        Err(error) => error,
    }
}

#[test]
fn admit_accepts_matching_catalog() {
    let admitted =
        admit_with(&sample(), file_component(), &Policy::without_file(builtins::ALL)).unwrap();
    let module = &admitted.modules[&"file".parse().unwrap()];
    assert_eq!(*module.grant, Grant::requested(true));
    assert!(!module.requested.is_empty());
    assert!(admitted.notes.is_empty());
    let record: Json = serde_json::from_str(&admitted.policy).unwrap();
    assert_eq!(record["file"]["by"], "built in");
    assert_eq!(record["file"]["component"], json!(ComponentDigest::of(file_component())));
}

#[test]
fn admit_rejects_changed_catalog() {
    fn semantics(catalog: &mut Catalog) -> &mut runtime_model::catalog::Semantics {
        match &mut catalog.resources[1].state {
            CatalogState::Compiled { semantics, .. } => semantics,
            CatalogState::Deferred { .. } | CatalogState::Skipped => panic!("it is compiled"),
        }
    }
    type Change = fn(&mut Catalog);
    let changes: [(&str, Change); 8] = [
        ("claims", |catalog| catalog.resources[1].claims.clear()),
        ("effects", |catalog| catalog.resources[1].effects[0].key = "/srv/three".into()),
        ("affected paths", |catalog| catalog.resources[1].affected_paths = vec!["/".into()]),
        ("capabilities", |catalog| semantics(catalog).capabilities.insert(0, "a.b".into())),
        ("sensitivity", |catalog| semantics(catalog).sensitive ^= true),
        ("refresh support", |catalog| semantics(catalog).accepts_refresh ^= true),
        ("timeout", |catalog| semantics(catalog).timeout_ms += 1),
        ("prerequisites", |catalog| semantics(catalog).prerequisites.insert(0, "a".into())),
    ];
    for (what, change) in changes {
        let error = admission_error(change);
        assert_eq!(
            error.to_string(),
            format!("the catalog and the module disagree on the {what} of `file.two`")
        );
        assert!(!error.is_refusal());
    }
}

#[test]
fn admit_rejects_unnamed_assets() {
    let mut catalog = sample();
    let content = b"hello";
    let digest = AssetDigest::of(content);
    catalog.assets.insert(digest, runtime_model::catalog::CatalogAsset { size: 5 });
    let CatalogState::Compiled { semantics, .. } = &mut catalog.resources[0].state else {
        panic!("it is compiled")
    };
    semantics.assets = vec![AssetRef::Plain(digest)];
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("a.wasm.tar");
    let component = file_component();
    let asset = runtime_bundle::BundleAsset {
        digest,
        size: 5,
        content: runtime_bundle::AssetContent::Bytes(content.to_vec()),
    };
    write(
        &path,
        &catalog::encode(&catalog).unwrap(),
        &[(ComponentDigest::of(component), component)],
        &[asset],
        None,
    )
    .unwrap();
    let error = admit(
        Bundle::open(&path).unwrap(),
        &Policy::without_file(builtins::ALL),
        &ENGINE,
        &Facts::from_json(json!({})),
        &|_| None,
    )
    .err()
    .unwrap();
    assert_eq!(
        error.to_string(),
        "the catalog and the module disagree on the assets of `file.one`"
    );
}

#[test]
fn admit_rejects_invalid_desired_state() {
    let error = admission_error(|catalog| {
        let CatalogState::Compiled { desired, .. } = &mut catalog.resources[0].state else {
            panic!("it is compiled")
        };
        *desired = CanonicalJson::new(&json!({ "nonsense": true })).unwrap();
    });
    assert!(
        matches!(&error, AdmissionError::Definition { resource, .. } if resource.to_string() == "file.one"),
        "{error:?}"
    );
}

#[test]
fn admit_rejects_invented_edge() {
    let source = SourcePosition { file: "site.hcl".into(), line: 7, column: 3 };
    let (prerequisite, dependent): (ResourceId, ResourceId) =
        ("file.one".parse().unwrap(), "file.two".parse().unwrap());
    let edge = |reason| Edge {
        prerequisite: prerequisite.clone(),
        dependent: dependent.clone(),
        reason,
        source: source.clone(),
    };
    let error =
        admission_error(|catalog| catalog.edges.push(edge(EdgeReason::Derived("because".into()))));
    insta::assert_snapshot!(error, @"the catalog orders `file.one` before `file.two`, but no module does: because (site.hcl:7:3)");
    let mut declared = sample();
    declared.edges.push(edge(EdgeReason::Require));
    admit_with(&declared, file_component(), &Policy::without_file(builtins::ALL)).unwrap();
}

#[test]
fn admit_rejects_subscriber_without_refresh() {
    for reason in [EdgeReason::Subscribe, EdgeReason::Notify] {
        let (prerequisite, dependent) = ("file.one".parse().unwrap(), "file.two".parse().unwrap());
        let source = SourcePosition { file: "site.hcl".into(), line: 7, column: 3 };
        let error = admission_error(|catalog| {
            catalog.edges.push(Edge { prerequisite, dependent, reason, source })
        });
        insta::allow_duplicates! {
            insta::assert_snapshot!(error, @"the catalog refreshes `file.two` after `file.one`, but `file.two` does not support refreshes");
        }
        assert!(matches!(&error, AdmissionError::Order(OrderError::NoRefresh { .. })), "{error:?}");
        assert_eq!(error.hint().as_deref(), Some("compile the manifest again"));
    }
}

/// Returns the sample with a second resource that is compiled on the node. `expression` gives its
/// mode.
fn deferring(expression: &str) -> Catalog {
    let mut catalog = sample();
    let literal = |text: &str| format!(r#"["literal","site.hcl:9:3+1","{text}"]"#);
    let attributes = [
        ("ensure", literal("directory")),
        ("path", literal("/srv/two")),
        ("mode", expression.to_owned()),
    ];
    let attributes = attributes
        .into_iter()
        .map(|(name, json)| (name.to_owned(), serde_json::from_str(&json).unwrap()));
    catalog.resources[1].state = CatalogState::Deferred {
        attributes: attributes.collect(),
        sources: BTreeMap::new(),
        blocks: Vec::new(),
    };
    let source = SourcePosition { file: "site.hcl".into(), line: 9, column: 3 };
    let (prerequisite, dependent) = ("file.one".parse().unwrap(), "file.two".parse().unwrap());
    catalog.edges.push(Edge { prerequisite, dependent, reason: EdgeReason::Reference, source });
    catalog
}

#[test]
fn admit_requires_edge_for_reads() {
    let admitted = |catalog: &Catalog| {
        admit_with(catalog, file_component(), &Policy::without_file(builtins::ALL))
    };
    let read = |name: &str| format!(r#"["export","site.hcl:9:9+1","file.one","{name}"]"#);
    admitted(&deferring(&read("mode"))).unwrap();
    let mut unordered = deferring(&read("mode"));
    unordered.edges[0].reason = EdgeReason::Require;
    let error = admitted(&unordered).err().unwrap();
    insta::assert_snapshot!(error, @"the catalog does not order `file.one` before `file.two`, which reads `file.one.mode` on the node");
    assert_eq!(error.hint().as_deref(), Some("compile the manifest again"));
    for name in ["content", "nothing"] {
        let error = admitted(&deferring(&read(name))).err().unwrap().to_string();
        assert!(
            error.contains("`mode` of `file.two`")
                && error.contains("neither an export nor an output"),
            "{error}"
        );
    }
}

#[test]
fn admit_rejects_other_schema_version() {
    let error = admission_error(|catalog| {
        catalog.modules.values_mut().for_each(|module| module.schema_version = 7)
    });
    assert!(matches!(error, AdmissionError::ModuleMismatch { .. }), "{error:?}");
    assert!(!error.is_refusal());
}

/// Returns the sample with the resource type `file` renamed to `name`.
fn renamed(name: &str, component: &[u8]) -> Catalog {
    let mut catalog = sample();
    let named = Named { component: ComponentDigest::of(component), schema_version: 1 };
    catalog.modules = BTreeMap::from([(name.parse().unwrap(), named)]);
    for resource in &mut catalog.resources {
        resource.id.type_name = name.parse().unwrap();
    }
    catalog
}

#[test]
fn policy_is_checked_before_loading() {
    let catalog = renamed("thing", JUNK);
    let error = admit_with(&catalog, JUNK, &Policy::without_file(builtins::ALL)).err().unwrap();
    assert!(matches!(&error, AdmissionError::Policy(refusals) if refusals.len() == 1), "{error:?}");
    assert!(error.is_refusal());
    let hint = error.hint().unwrap();
    let (_, rule) = hint.split_once('\n').unwrap();
    let allowing = runtime_policy::parse(rule, builtins::ALL).unwrap();
    let error = admit_with(&catalog, JUNK, &allowing).err().unwrap();
    assert!(matches!(error, AdmissionError::Component { .. }), "{error:?}");
    assert!(!error.is_refusal());
}

#[test]
fn admit_rejects_renamed_component() {
    let catalog = renamed("thing", file_component());
    let error =
        admit_with(&catalog, file_component(), &Policy::without_file(builtins::ALL)).err().unwrap();
    let hint = error.hint().unwrap();
    let allowing = runtime_policy::parse(hint.split_once('\n').unwrap().1, builtins::ALL).unwrap();
    let error = admit_with(&catalog, file_component(), &allowing).err().unwrap();
    assert!(matches!(error, AdmissionError::ModuleMismatch { .. }), "{error:?}");
}

#[test]
fn admit_rejects_other_module_with_builtin_name() {
    let error = admit_with(&renamed("file", JUNK), JUNK, &Policy::without_file(builtins::ALL))
        .err()
        .unwrap();
    assert!(error.is_refusal());
    assert!(error.hint().unwrap().contains("builtins {"), "{error}");
}

#[test]
fn admit_rejects_path_outside_grant() {
    let narrow = runtime_policy::parse(
        "module \"file\" {\n files {\n read = [\"/srv/**\"]\n write = [\"/srv/one\"]\n }\n}",
        builtins::ALL,
    )
    .unwrap();
    let error = admit_with(&sample(), file_component(), &narrow).err().unwrap();
    assert_eq!(
        error.to_string(),
        "`file` requires permission to write `/srv/two`, which the policy does not grant"
    );
    assert!(error.is_refusal());
}

#[test]
fn admit_rejects_different_facts() {
    let error = admission_error(|catalog| {
        drop(catalog.target_facts.insert("os.id".into(), json!("fedora")))
    });
    assert!(
        matches!(&error, AdmissionError::TargetFacts(differences) if differences.len() == 1),
        "{error:?}"
    );
    assert!(error.is_refusal());
    let mut catalog = sample();
    catalog.target_facts.insert("os.id".into(), json!("debian"));
    admit_with(&catalog, file_component(), &Policy::without_file(builtins::ALL)).unwrap();
}

#[test]
fn unused_rules_are_noted() {
    let policy = runtime_policy::parse(
        "builtins { digests = [\"sha256:2cf24dba5fb0a30e26e83b2ac5b9e29e1b161e5c1fa7425e73043362938b9824\"] }\n\
         builtins { allow = [\"*\"] }",
        builtins::ALL,
    )
    .unwrap();
    let admitted = admit_with(&sample(), file_component(), &policy).unwrap();
    assert_eq!(admitted.notes.len(), 1);
    assert!(admitted.notes[0].message.contains("line 1"), "{:?}", admitted.notes);
}

#[test]
fn builtin_modules_respect_policy() {
    let count = |builtins: &BuiltinModules| {
        builtins.modules.len() + builtins.providers.values().map(BTreeMap::len).sum::<usize>()
    };
    let all = Vec::from_iter(builtins::ALL.iter().map(|builtin| builtin.name));
    let modules = builtin_modules(&all, &Policy::without_file(builtins::ALL), &ENGINE).unwrap();
    assert_eq!(count(&modules), builtins::ALL.iter().count());
    let denied = runtime_policy::parse("deny { modules = [\"file\"] }", builtins::ALL).unwrap();
    assert_eq!(
        count(&builtin_modules(&all, &denied, &ENGINE).unwrap()),
        builtins::ALL.iter().count() - 1
    );
}

/// Selects a built-in provider for each real distribution, from the facts of its os-release file.
#[test]
fn distributions_select_native_package_provider() {
    let builtins =
        builtin_modules(&["package"], &Policy::without_file(builtins::ALL), &ENGINE).unwrap();
    let type_name: TypeName = "package".parse().unwrap();
    let described =
        builtins.providers[&type_name].values().map(|admitted| admitted.provider.description());
    let candidates = candidates_of(described);
    let directory =
        std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/support/os-release");
    let names = std::fs::read_dir(&directory)
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let mut names: Vec<_> =
        names.filter(|name| !name.ends_with(".json") && !name.ends_with(".md")).collect();
    names.sort();
    let mut selections = Vec::new();
    for name in names {
        let root = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(root.path().join("etc")).unwrap();
        std::fs::copy(directory.join(&name), root.path().join("etc/os-release")).unwrap();
        let node = host_functions::Node::open(root.path(), &[]).unwrap();
        let selected = select(
            &type_name,
            &candidates,
            &NodeIdentity::new(|path| node.facts().get(path)),
            &ProviderPreference::default(),
        );
        selections.push(format!(
            "{name}: {}",
            selected.map_or_else(|error| error.to_string(), |name| name.to_string())
        ));
    }
    insta::assert_snapshot!(selections.join("\n"), @r"
    almalinux-9: dnf
    alpine-3.21: apk
    amazon-2023: dnf
    arch: pacman
    centos-7: dnf
    debian-12: apt
    debian-13: apt
    debian-sid: apt
    fedora-42: dnf
    linuxmint-22: apt
    manjaro: pacman
    nixos-24.11: no Package provider supports ID=nixos, ID_LIKE unset
    opensuse-leap-15.6: zypper
    opensuse-tumbleweed: zypper
    rhel-9: dnf
    rocky-9: dnf
    sles-15: zypper
    ubuntu-24.04: apt
    unknown: no Package provider supports ID=novel, ID_LIKE unset
    without-id: no Package provider supports ID=linux, ID_LIKE unset
    ");
}
