//! Tests what all such providers share, with a provider that supports every option.

use runtime_sdk::testing::Declaration;

use super::*;
use crate::Ensure;

struct FullManager;

impl NativeManager for FullManager {
    const NAME: &'static str = "whole";
    const SUMMARY: &'static str = "Packages by whatever is there.";
    const SYSTEMS: &'static [&'static str] = &["one", "other"];
    const ARCHITECTURES: &'static [(&'static str, &'static str)] =
        &[("x86_64", "amd64"), ("noarch", "all")];
    const OFFERS: OfferedOptions =
        OfferedOptions { recommends: true, is_apt: false, file_extension: Some(".deb") };

    fn refuse(desired: &Desired) -> Result<(), Diagnostic> {
        if desired.name == "refused" {
            Err(Diagnostic::at("name", "it is refused"))
        } else {
            Ok(())
        }
    }
}

type FullProvider = Provider<FullManager>;

fn desired(name: &str) -> Desired {
    Desired { architecture: Some("x86_64".into()), ..Desired::plain(name, Ensure::Present) }
}

fn validated(options: &Options, desired: &Desired) -> bool {
    FullProvider::validate(options, &desired.footprint(), Some(desired)).is_ok()
}

#[test]
fn options_are_optional() {
    let compiled = FullProvider::compile(&Declaration::new().parameters()).unwrap();
    assert!(compiled.assets.is_empty());
    assert_eq!(
        compiled.desired,
        Options {
            index_max_age: None,
            recommends: None,
            start_services: None,
            release: None,
            source: None
        }
    );
    assert!(validated(&compiled.desired, &desired("demo")));
    assert!(
        !validated(&compiled.desired, &desired("refused")),
        "what the manager cannot do is refused before anything is done"
    );
    assert!(
        FullProvider::validate(&compiled.desired, &Footprint::empty(), None).is_ok(),
        "the desired state may wait for the node"
    );
}

#[test]
fn index_max_age_has_minimum() {
    let compile = |age: u64| {
        FullProvider::compile(&Declaration::new().set("index_max_age", age).parameters())
    };
    assert_eq!(compile(60).unwrap().desired.index_max_age, Some(60));
    assert!(compile(59).is_err());
    let forged = Options { index_max_age: Some(1), ..compile(60).unwrap().desired };
    assert!(!validated(&forged, &desired("demo")), "a bundle is held to it too");
}

#[test]
fn package_file_has_its_checksum() {
    let compile = |declaration: Declaration| FullProvider::compile(&declaration.parameters());
    let digest = format!("sha256:{}", "ab".repeat(32));
    let address = || Declaration::new().set("source", "https://example.com/demo");
    assert!(compile(Declaration::new().set("checksum", digest.clone())).is_err(), "of nothing");
    assert!(
        compile(Declaration::new().set("source", "demo.deb")).unwrap().assets[0].checksum.is_none()
    );
    let mut compiled = compile(address().set("checksum", digest.clone())).unwrap();
    assert_eq!(compiled.assets[0].checksum.as_ref(), Some(&digest));
    let slot = compiled.assets[0].slot.clone();
    assert!(!validated(&compiled.desired, &desired("demo")), "it has no name yet");
    FullProvider::assign_asset(&mut compiled.desired, &slot, digest.clone()).unwrap();
    let semantics = FullProvider::validate(&compiled.desired, &Footprint::empty(), None).unwrap();
    assert_eq!(semantics.assets, std::slice::from_ref(&digest));
    assert!(FullProvider::assign_asset(&mut compiled.desired, "other", digest).is_err());
}

#[test]
fn architecture_names_are_translated() {
    assert_eq!(FullProvider::native(&desired("demo")).architecture.as_deref(), Some("amd64"));
    assert_eq!(FullProvider::architecture("noarch"), "all");
    assert_eq!(FullProvider::architecture("riscv64"), "riscv64", "what has no other name stays");
    assert_eq!(FullProvider::native(&Desired::plain("demo", Ensure::Present)).architecture, None);
}

#[test]
fn options_reach_package_manager() {
    let options = FullProvider::compile(
        &Declaration::new().set("index_max_age", 90).set("recommends", false).parameters(),
    )
    .unwrap()
    .desired;
    let PackageOperations { manager, index_max_age, recommends, source, .. } =
        FullProvider::operations(&options);
    assert_eq!(
        (manager, index_max_age, recommends, source),
        ("whole", Some(90), Some(false), None)
    );
    let systems: Vec<String> =
        FullProvider::systems().into_iter().map(|system| system.id).collect();
    assert_eq!(systems, ["one", "other"]);
}
