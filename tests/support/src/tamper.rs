//! Bundles with a manipulated catalog and correct digests, as an attacker could create them.

use std::io::Read as _;
use std::path::Path;

use runtime_bundle::{AssetContent, Bundle, BundleAsset};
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
    let components: Vec<_> = bundle.components().collect();
    let components: Vec<_> = components
        .into_iter()
        .map(|digest| (digest, bundle.component(digest).expect("it is in the bundle")))
        .collect();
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
    let text = serde_json::to_vec(&catalog).expect("it is JSON");
    runtime_bundle::write(to, &text, &components, &assets, None)
        .unwrap_or_else(|error| panic!("{error:?}"));
}
