//! Tests: well-formed archives with invalid content.

use runtime_model::digest::{CatalogDigest, ComponentDigest};

use super::archive::{self, BlobDigest, MemberName};
use super::attacks::attacked;
use super::error::{BundleError, DocumentError, ReferenceError};
use super::oci::{self, BlobReference, OciManifest};
use super::samples::{
    SampleMember, assets, bundle, bundle_of, catalog_of, component, open, put_together, take_apart,
};
use super::{Bundle, catalog};

/// Returns an archive member for a blob.
fn blob(content: &[u8]) -> SampleMember {
    let name = MemberName::Blob(BlobDigest::of(content));
    let header = archive::header(name, content.len() as u64);
    SampleMember {
        header: tar::Header::from_byte_slice(&header).clone(),
        content: content.to_vec(),
    }
}

fn sort(entries: &mut [SampleMember]) {
    entries.sort_by_key(SampleMember::name);
}

#[test]
fn extra_or_missing_blob_is_rejected() {
    let error = attacked(|entries| {
        entries.push(blob(b"extra"));
        sort(entries);
    });
    assert!(matches!(error, BundleError::Reference(ReferenceError::Extra { .. })), "{error:?}");
    for (index, _) in take_apart(&bundle(&[b"hello"])).iter().enumerate() {
        let error = attacked(|entries| drop(entries.remove(index)));
        let missing = matches!(error, BundleError::Reference(ReferenceError::Missing { .. }));
        let document =
            matches!(error, BundleError::Document { source: DocumentError::Missing, .. });
        assert!(missing || document, "{index}: {error:?}");
    }
}

#[test]
fn wrong_digest_is_rejected() {
    for index in 0..4 {
        let error = attacked(|entries| {
            let last = entries[index].content.last_mut().unwrap();
            *last ^= 1;
        });
        assert!(
            matches!(error, BundleError::Reference(ReferenceError::Digest { .. })),
            "{index}: {error:?}"
        );
    }
}

/// Returns an archive of `blobs` and `manifest`.
fn with_manifest(manifest: &[u8], blobs: &[&[u8]]) -> Vec<u8> {
    let named = BlobReference { digest: BlobDigest::of(manifest), size: manifest.len() as u64 };
    let document = |name, content: &[u8]| SampleMember {
        header: tar::Header::from_byte_slice(&archive::header(name, content.len() as u64)).clone(),
        content: content.to_vec(),
    };
    let mut entries: Vec<_> = blobs.iter().map(|content| blob(content)).collect();
    entries.push(blob(manifest));
    entries.push(document(MemberName::Index, &oci::render_index(named)));
    entries.push(document(MemberName::Layout, oci::LAYOUT_CONTENT));
    sort(&mut entries);
    put_together(&entries)
}

struct SampleBundle {
    component: Vec<u8>,
    catalog: Vec<u8>,
    manifest: OciManifest,
}

fn sample() -> SampleBundle {
    let component = component(b"");
    let assets = assets(&[b"hello"]);
    let catalog = catalog::encode(&catalog_of(&component, &assets)).unwrap();
    let manifest = OciManifest {
        catalog: BlobReference { digest: CatalogDigest::of(&catalog), size: catalog.len() as u64 },
        components: vec![BlobReference { digest: ComponentDigest::of(&component), size: 8 }],
        assets: vec![BlobReference { digest: assets[0].digest, size: 5 }],
        secrets: None,
    };
    SampleBundle { component, catalog, manifest }
}

impl SampleBundle {
    fn open(&self, manifest: &[u8]) -> Result<Bundle, BundleError> {
        open(&with_manifest(manifest, &[&self.component, &self.catalog, b"hello"]))
    }

    fn manifest_error(&self, manifest: &str) -> DocumentError {
        match self.open(manifest.as_bytes()) {
            Err(BundleError::Document { document: "OCI manifest", source }) => source,
            other => panic!("another answer: {other:?}"),
        }
    }
}

#[test]
fn wrong_reference_size_is_rejected() {
    let mut sample = sample();
    sample.open(&oci::render_manifest(&sample.manifest)).unwrap();
    sample.manifest.assets[0].size = 6;
    let error = sample.open(&oci::render_manifest(&sample.manifest)).unwrap_err();
    assert!(
        matches!(error, BundleError::Reference(ReferenceError::Size { expected: 6, found: 5, .. })),
        "{error:?}"
    );
}

#[test]
fn manifest_has_one_canonical_form() {
    let sample = sample();
    let good = String::from_utf8(oci::render_manifest(&sample.manifest)).unwrap();
    let spaced = good.replace(',', ", ");
    assert!(matches!(sample.manifest_error(&spaced), DocumentError::NotCanonical { .. }));
    let annotated = good.replacen('{', r#"{"annotations":{},"#, 1);
    assert!(matches!(sample.manifest_error(&annotated), DocumentError::Syntax { .. }));
    let other = good.replace("bundle.v1", "bundle.v2");
    assert!(matches!(
        sample.manifest_error(&other),
        DocumentError::Field { field: "artifactType", .. }
    ));
    let other = good.replace("asset.v1", "secret.v1\\u001b");
    let error = sample.manifest_error(&other);
    assert!(matches!(error, DocumentError::Syntax { .. }));
    assert!(!error.to_string().contains('\u{1b}'), "{error}");
    let mut twice = sample.manifest.clone();
    twice.assets.push(twice.assets[0]);
    let twice = String::from_utf8(oci::render_manifest(&twice)).unwrap();
    assert_eq!(sample.manifest_error(&twice), DocumentError::LayerOrder { position: 3 });
}

#[test]
fn index_has_one_canonical_form() {
    let good = bundle(&[]);
    let replaced = |from: &str, to: &str| {
        let mut entries = take_apart(&good);
        let index = entries.iter().position(|entry| entry.name() == "index.json").unwrap();
        let text = String::from_utf8(entries[index].content.clone()).unwrap().replacen(from, to, 1);
        entries[index].content = text.into_bytes();
        let size = entries[index].content.len() as u64;
        entries[index] = entries[index].clone().with_header(|header| header.set_size(size));
        match open(&put_together(&entries)) {
            Err(BundleError::Document { document: "index.json", source }) => source,
            other => panic!("another answer: {other:?}"),
        }
    };
    assert!(matches!(replaced("}]", "},{}]"), DocumentError::Syntax { .. }));
    assert!(matches!(replaced("}]", r#","annotations":{}}]"#), DocumentError::Syntax { .. }));
    assert!(matches!(replaced(":2}", ":3}"), DocumentError::NotCanonical { .. }));
    assert!(matches!(replaced("manifest.v1", "manifest.v9"), DocumentError::Field { .. }));
}

#[test]
fn core_module_or_elf_is_rejected() {
    for content in [b"\0asm\x01\0\0\0".as_slice(), b"\x7fELF\x02\x01\x01\0", b"\0asm"] {
        let catalog = catalog::encode(&catalog_of(content, &[])).unwrap();
        let manifest = OciManifest {
            catalog: BlobReference {
                digest: CatalogDigest::of(&catalog),
                size: catalog.len() as u64,
            },
            components: vec![BlobReference {
                digest: ComponentDigest::of(content),
                size: content.len() as u64,
            }],
            assets: Vec::new(),
            secrets: None,
        };
        let error = open(&with_manifest(&oci::render_manifest(&manifest), &[content, &catalog]))
            .unwrap_err();
        assert!(
            matches!(error, BundleError::Reference(ReferenceError::NotComponent { .. })),
            "{error:?}"
        );
    }
}

#[test]
fn catalog_must_match_manifest() {
    let (component, other) = (component(b""), component(b"other"));
    let named = assets(&[b"hello"]);
    let catalog = catalog::encode(&catalog_of(&component, &named)).unwrap();
    for (components, assets) in [
        (vec![component.as_slice()], vec![]),
        (vec![component.as_slice()], assets(&[b"hello", b"more"])),
        (vec![component.as_slice(), &other], named.clone()),
        (vec![], named.clone()),
    ] {
        let (bytes, _) = bundle_of(&catalog, &components, &assets).unwrap();
        let error = open(&bytes).unwrap_err();
        assert!(
            matches!(error, BundleError::Reference(ReferenceError::Disagree { .. })),
            "{error:?}"
        );
    }
    let mut lying = catalog_of(&component, &named);
    lying.assets.get_mut(&named[0].digest).unwrap().size = 6;
    let (bytes, _) = bundle_of(&catalog::encode(&lying).unwrap(), &[&component], &named).unwrap();
    let error = open(&bytes).unwrap_err();
    assert!(matches!(error, BundleError::Reference(ReferenceError::Size { .. })), "{error:?}");
}

#[test]
fn secrets_layer_must_match_catalog() {
    let mut sample = sample();
    let layer =
        format!(r#"{{"salt":"{}","values":{{"file.motd/content":"Zq7#"}}}}"#, "07".repeat(32));
    let reference = |content: &str| BlobReference {
        digest: BlobDigest::of(content.as_bytes()),
        size: content.len() as u64,
    };
    sample.manifest.secrets = Some(reference(&layer));
    let blobs: [&[u8]; 4] = [&sample.component, &sample.catalog, b"hello", layer.as_bytes()];
    let open_error =
        |manifest: &[u8], blobs: &[&[u8]]| open(&with_manifest(manifest, blobs)).unwrap_err();
    let error = open_error(&oci::render_manifest(&sample.manifest), &blobs);
    assert!(
        matches!(
            &error,
            BundleError::Reference(ReferenceError::Secret { missing_in: "catalog", .. })
        ),
        "{error:?}"
    );
    assert!(!format!("{error:?}").contains("Zq7#"), "{error:?}");
    sample.manifest.secrets = Some(reference("hello"));
    let error = open_error(&oci::render_manifest(&sample.manifest), &blobs[..3]);
    assert!(
        matches!(error, BundleError::Reference(ReferenceError::SecretsElsewhere { .. })),
        "{error:?}"
    );
}
