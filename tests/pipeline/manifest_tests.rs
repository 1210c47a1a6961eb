use std::cell::Cell;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use runtime::builtins;
use runtime_controller::compile::CompileInputs;
use runtime_controller::manifest::{NoFiles, VariableInputs};
use runtime_controller::manifest_tests::*;
use runtime_controller::sources::{Acquirer, DownloadDirectories, NoProgress, SourceSettings};
use runtime_controller::{compile, manifest};
use runtime_engine::{LoadedComponent, Module};
use runtime_model::asset::AssetRef;
use runtime_model::catalog::{Catalog, CatalogState};
use runtime_model::digest::AssetDigest;
use runtime_model::ids::TypeName;
use serde_json::{Value as Json, json};

/// A manifest compiled with the built-in modules. It counts how often content is read.
struct CompiledManifest {
    catalog: Catalog,
    modules: BTreeMap<TypeName, Module>,
    contents: CountingAssets,
}

struct CountingAssets {
    bytes: BTreeMap<AssetDigest, Vec<u8>>,
    reads: Cell<usize>,
}

impl AssetContents for CountingAssets {
    fn read(&self, asset: &AssetRef, _cap: u64) -> io::Result<Vec<u8>> {
        self.reads.set(self.reads.get() + 1);
        let found = asset.digest().and_then(|digest| self.bytes.get(&digest).cloned());
        found.ok_or_else(|| io::Error::from(io::ErrorKind::NotFound))
    }
}

const MANIFEST: &str = r#"
resource "file" "motd" {
  path    = "/etc/motd"
  content = "Welcome\nto db1\n"
  mode    = "u=rw,go=r"
}

resource "file" "directory" {
  path   = "/srv/x"
  ensure = "directory"
}

resource "file" "later" {
  path    = "/etc/later"
  content = facts.hostname
}
"#;

fn site() -> CompiledManifest {
    let engine = testkit::code_cache::engine();
    let modules: BTreeMap<TypeName, Module> = builtins::ALL
        .iter()
        .filter_map(|builtin| match engine.load_released(builtin.bytes()).unwrap() {
            LoadedComponent::Type(module) => Some(module),
            LoadedComponent::Provider(_) => None,
        })
        .map(|module| (module.type_name().clone(), module))
        .collect();
    let manifest = Arc::new(manifest::read("site.hcl", MANIFEST.to_owned()).unwrap());
    let inputs = VariableInputs::default();
    let directory = tempfile::tempdir().unwrap();
    let places = DownloadDirectories { cache: None, scratch: directory.path().to_owned() };
    let acquirer =
        Acquirer::new(directory.path(), SourceSettings::default(), places, Arc::new(NoProgress))
            .unwrap();
    let sources = CompileInputs {
        rollouts: &[],
        cache: None,
        inputs: &inputs,
        facts: None,
        files: Arc::new(NoFiles),
        acquire: Arc::new(acquirer),
        modules: &modules,
        providers: &compile::ProvidersByType::new(),
    };
    let compiled = compile::compile(manifest, &sources).unwrap_or_else(|errors| panic!("{errors}"));
    let bytes = |asset: &compile::CompiledAsset| match &asset.content {
        compile::AssetLocation::Bytes(bytes) => bytes.to_vec(),
        compile::AssetLocation::Stored(stored) => panic!("{stored:?}"),
    };
    let bytes = compiled.assets.iter().map(|(digest, asset)| (*digest, bytes(asset))).collect();
    CompiledManifest {
        catalog: compiled.catalog,
        modules,
        contents: CountingAssets { bytes, reads: Cell::new(0) },
    }
}

impl CompiledManifest {
    fn evaluate(
        &self,
        id: &str,
        expectation: &Expectation,
    ) -> Result<Vec<String>, ExpectationError> {
        let compiled = TestedManifest {
            catalog: &self.catalog,
            modules: &self.modules,
            contents: &self.contents,
        };
        let mismatches = evaluate(&compiled, &id.parse().unwrap(), expectation)?;
        Ok(mismatches.iter().map(ToString::to_string).collect())
    }

    fn refusal(&self, id: &str, expectation: &Expectation) -> String {
        self.evaluate(id, expectation).expect_err("the expectation must be invalid").to_string()
    }
}

fn attributes(json: Json) -> Expectation {
    let Json::Object(attributes) = json else { panic!("an object") };
    Expectation { attributes: attributes.into_iter().collect(), content: Vec::new() }
}

fn content(matchers: &[ContentMatcher]) -> Expectation {
    Expectation { attributes: BTreeMap::new(), content: matchers.to_vec() }
}

#[test]
fn attributes_compare_by_canonical_value() {
    let site = site();
    let right = json!({"path": "/etc/motd", "ensure": "file", "mode": "0644", "owner": null, "force": false});
    assert_eq!(site.evaluate("file.motd", &attributes(right)).unwrap(), [""; 0]);
    let wrong = json!({"mode": "0600", "owner": "root"});
    assert_eq!(
        site.evaluate("file.motd", &attributes(wrong)).unwrap(),
        ["`mode` is \"0644\", expected \"0600\"", "`owner` is null, expected \"root\""]
    );
}

#[test]
fn content_is_read_once() {
    use ContentMatcher::{Contains, Equals, Lacks, Matches};
    let site = site();
    let right = [
        Equals("Welcome\nto db1\n".into()),
        Contains("db1".into()),
        Lacks("db2".into()),
        Matches(r"^to \w+$".into()),
    ];
    assert_eq!(site.evaluate("file.motd", &content(&right)).unwrap(), [""; 0]);
    assert_eq!(site.contents.reads.get(), 1);
    let wrong = [Contains("db2".into())];
    assert_eq!(
        site.evaluate("file.motd", &content(&wrong)).unwrap(),
        ["the content is \"Welcome\\nto db1\\n\", expected text with \"db2\""]
    );
    let none = site.evaluate("file.directory", &content(&[Contains("x".into())])).unwrap();
    assert_eq!(none, ["the content is not managed, expected text with \"x\""]);
    assert!(
        site.refusal("file.motd", &content(&[Matches("(".into())]))
            .contains("not a valid regular expression")
    );
}

#[test]
fn invalid_expectations_are_errors() {
    let site = site();
    assert_eq!(
        site.refusal("file.motd", &attributes(json!({"colour": null}))),
        "`file.motd` has no attribute `colour`; it has `path`, `ensure`, `force`, `links`, `leads_to`, `parents`, `if_exists`, `if_missing`, `content`, `source`, `checksum`, `node_source`, `owner`, `group`, `mode`, `write`, `backup`, `validate`, `target`"
    );
    assert!(
        site.refusal("file.motd", &attributes(json!({"content": "x"})))
            .contains("test the managed content instead")
    );
    assert!(
        site.refusal("file.mot", &Expectation::default()).contains("did you mean `file.motd`?")
    );
    assert!(
        site.refusal("file.later", &Expectation::default()).contains("is known only on the node")
    );
}

#[test]
fn sensitive_values_are_hidden() {
    let mut site = site();
    let resource = site
        .catalog
        .resources
        .iter_mut()
        .find(|resource| resource.id.to_string() == "file.motd")
        .unwrap();
    let CatalogState::Compiled { semantics, .. } = &mut resource.state else {
        panic!("it is compiled")
    };
    semantics.sensitive = true;
    let expectation = Expectation {
        content: vec![ContentMatcher::Equals("hunter2".into())],
        ..attributes(json!({"mode": "7"}))
    };
    let failures = site.evaluate("file.motd", &expectation).unwrap();
    assert_eq!(
        failures,
        [
            "`mode` is (sensitive), expected (sensitive)",
            "the content is (sensitive), expected (sensitive)"
        ]
    );
}
