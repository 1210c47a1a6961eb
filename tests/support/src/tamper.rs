//! Bundles with a manipulated catalog and correct digests, as an attacker could create them.

use std::io::Read as _;
use std::path::Path;

use runtime_bundle::{AssetContent, Bundle, BundleAsset};
use runtime_model::digest::ComponentDigest;
use serde_json::Value as Json;

/// Copies the bundle `from` to `to` with a changed catalog. The new catalog is not validated,
/// because that is up to the reader of the bundle.
///
/// # Panics
/// If a bundle cannot be read or written, or if `change` has no effect.
#[track_caller]
pub fn tamper(from: &Path, to: &Path, change: impl FnOnce(&mut Json)) {
    let bundle = Bundle::open(from).unwrap_or_else(|error| panic!("{error:?}"));
    let before: Json =
        serde_json::from_slice(&bundle.catalog_bytes().expect("the bundle can be read"))
            .expect("a catalog is JSON");
    let mut catalog = before.clone();
    change(&mut catalog);
    assert_ne!(before, catalog, "the change must change something");
    rewrite(&bundle, to, &catalog, |digest| {
        (digest, bundle.component(digest).expect("it is in the bundle"))
    });
}

/// Copies the bundle `from` to `to`, with `new` in place of the component that starts with `old`.
///
/// # Panics
/// If a bundle cannot be read or written.
#[track_caller]
pub fn replace_component(from: &Path, to: &Path, old: &[u8], new: &[u8]) {
    let bundle = Bundle::open(from).unwrap_or_else(|error| panic!("{error:?}"));
    let bytes = |digest| bundle.component(digest).expect("it is in the bundle");
    let replaced = bundle
        .components()
        .find(|component| bytes(*component).starts_with(old))
        .expect("it has the component");
    let catalog = String::from_utf8(bundle.catalog_bytes().expect("the bundle can be read"))
        .expect("it is text");
    let catalog = catalog.replace(&replaced.hex(), &ComponentDigest::of(new).hex());
    rewrite(&bundle, to, &serde_json::from_str(&catalog).expect("a catalog is JSON"), |digest| {
        if digest == replaced {
            (ComponentDigest::of(new), new.to_vec())
        } else {
            (digest, bytes(digest))
        }
    });
}

#[track_caller]
fn rewrite(
    bundle: &Bundle,
    to: &Path,
    catalog: &Json,
    component: impl Fn(ComponentDigest) -> (ComponentDigest, Vec<u8>),
) {
    let components = Vec::from_iter(bundle.components().map(component));
    let components: Vec<_> =
        components.iter().map(|(digest, bytes)| (*digest, bytes.as_slice())).collect();
    let asset = |(digest, size)| {
        let mut bytes = Vec::new();
        let mut reader = bundle.asset_reader(digest).expect("it is in the bundle");
        reader.read_to_end(&mut bytes).expect("an asset can be read");
        BundleAsset { digest, size, content: AssetContent::Bytes(bytes) }
    };
    let assets: Vec<BundleAsset> = bundle.assets().map(asset).collect();
    // The keys are sorted and need no escapes, so this is canonical JSON.
    let text = serde_json::to_vec(catalog).expect("it is JSON");
    runtime_bundle::write(to, &text, &components, &assets, None)
        .unwrap_or_else(|error| panic!("{error:?}"));
}
