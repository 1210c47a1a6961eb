//! OCI documents of a bundle: `oci-layout`, `index.json` and the OCI manifest.
//!
//! Each content has exactly one valid form. A parsed document is written again and must give the
//! same bytes. Our own types have only the fields that a bundle uses, so that unknown fields are
//! rejected (docs/design/bundles.md).

use runtime_model::digest::{AssetDigest, CatalogDigest, ComponentDigest, TypedDigest};
use serde::{Deserialize, Serialize};

use super::archive::BlobDigest;
use super::error::{DocumentError, excerpt};
use super::limits::{MAX_ASSETS, MAX_COMPONENTS};

/// Complete content of `oci-layout`.
pub(super) const LAYOUT_CONTENT: &[u8] = br#"{"imageLayoutVersion":"1.0.0"}"#;

/// Artifact type in the OCI manifest.
pub const ARTIFACT_TYPE: &str = "application/vnd.runtime.bundle.v1";

/// Media type of the catalog.
pub const CATALOG_TYPE: &str = "application/vnd.runtime.catalog.v1+json";

const INDEX_TYPE: &str = "application/vnd.oci.image.index.v1+json";
const MANIFEST_TYPE: &str = "application/vnd.oci.image.manifest.v1+json";
const SCHEMA_VERSION: u32 = 2;

/// Digest and size of a blob, as a document lists them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct BlobReference<D> {
    pub(super) digest: D,
    /// Size in bytes.
    pub(super) size: u64,
}

/// Parsed OCI manifest.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct OciManifest {
    /// Catalog, stored as the config blob.
    pub(super) catalog: BlobReference<CatalogDigest>,
    /// Ascending by digest.
    pub(super) components: Vec<BlobReference<ComponentDigest>>,
    /// Ascending by digest.
    pub(super) assets: Vec<BlobReference<AssetDigest>>,
    /// Secrets layer, if the bundle has secrets.
    pub(super) secrets: Option<BlobReference<BlobDigest>>,
}

/// Media types of layers, in the order of the manifest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum LayerType {
    #[serde(rename = "application/wasm")]
    Component,
    #[serde(rename = "application/vnd.runtime.asset.v1")]
    Asset,
    #[serde(rename = "application/vnd.runtime.secrets.v1+json")]
    Secrets,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct IndexDocument {
    manifests: [ManifestDescriptor; 1],
    media_type: String,
    schema_version: u32,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct ManifestDescriptor {
    artifact_type: String,
    digest: BlobDigest,
    media_type: String,
    size: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct ManifestDocument {
    artifact_type: String,
    config: ConfigDescriptor,
    layers: Vec<LayerDescriptor>,
    media_type: String,
    schema_version: u32,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct ConfigDescriptor {
    digest: CatalogDigest,
    media_type: String,
    size: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct LayerDescriptor {
    digest: BlobDigest,
    media_type: LayerType,
    size: u64,
}

/// Returns `index.json` for an OCI manifest.
pub(super) fn render_index(manifest: BlobReference<BlobDigest>) -> Vec<u8> {
    canonical(&IndexDocument {
        schema_version: SCHEMA_VERSION,
        media_type: INDEX_TYPE.to_owned(),
        manifests: [ManifestDescriptor {
            media_type: MANIFEST_TYPE.to_owned(),
            artifact_type: ARTIFACT_TYPE.to_owned(),
            digest: manifest.digest,
            size: manifest.size,
        }],
    })
}

/// Parses `index.json`. Returns the reference to the OCI manifest.
pub(super) fn parse_index(bytes: &[u8]) -> Result<BlobReference<BlobDigest>, DocumentError> {
    let document: IndexDocument = parse(bytes)?;
    let [manifest] = document.manifests;
    let reference = BlobReference { digest: manifest.digest, size: manifest.size };
    check_field("artifactType", &manifest.artifact_type, ARTIFACT_TYPE)?;
    check_field("mediaType", &manifest.media_type, MANIFEST_TYPE)?;
    check_same_bytes(bytes, &render_index(reference))?;
    Ok(reference)
}

pub(super) fn render_manifest(manifest: &OciManifest) -> Vec<u8> {
    let components = manifest.components.iter().map(|part| layer(LayerType::Component, part));
    let assets = manifest.assets.iter().map(|part| layer(LayerType::Asset, part));
    let secrets = manifest.secrets.iter().map(|part| layer(LayerType::Secrets, part));
    canonical(&ManifestDocument {
        schema_version: SCHEMA_VERSION,
        media_type: MANIFEST_TYPE.to_owned(),
        artifact_type: ARTIFACT_TYPE.to_owned(),
        config: ConfigDescriptor {
            media_type: CATALOG_TYPE.to_owned(),
            digest: manifest.catalog.digest,
            size: manifest.catalog.size,
        },
        layers: components.chain(assets).chain(secrets).collect(),
    })
}

pub(super) fn parse_manifest(bytes: &[u8]) -> Result<OciManifest, DocumentError> {
    let document: ManifestDocument = parse(bytes)?;
    check_field("artifactType", &document.artifact_type, ARTIFACT_TYPE)?;
    check_field("config.mediaType", &document.config.media_type, CATALOG_TYPE)?;
    check_layers(&document.layers)?;
    let manifest = OciManifest {
        catalog: BlobReference { digest: document.config.digest, size: document.config.size },
        components: references_of_type(&document.layers, LayerType::Component),
        assets: references_of_type(&document.layers, LayerType::Asset),
        secrets: references_of_type(&document.layers, LayerType::Secrets).first().copied(),
    };
    let secret_layers =
        document.layers.iter().filter(|layer| layer.media_type == LayerType::Secrets).count();
    check_count("secrets layers", secret_layers, 1)?;
    check_count("components", manifest.components.len(), MAX_COMPONENTS)?;
    check_count("assets", manifest.assets.len(), MAX_ASSETS)?;
    check_same_bytes(bytes, &render_manifest(&manifest))?;
    Ok(manifest)
}

fn layer<K>(media_type: LayerType, part: &BlobReference<TypedDigest<K>>) -> LayerDescriptor {
    LayerDescriptor {
        media_type,
        digest: BlobDigest::from_bytes(*part.digest.bytes()),
        size: part.size,
    }
}

fn references_of_type<K>(
    layers: &[LayerDescriptor],
    kind: LayerType,
) -> Vec<BlobReference<TypedDigest<K>>> {
    let of_kind = layers.iter().filter(|layer| layer.media_type == kind);
    of_kind
        .map(|layer| BlobReference {
            digest: TypedDigest::from_bytes(*layer.digest.bytes()),
            size: layer.size,
        })
        .collect()
}

fn check_layers(layers: &[LayerDescriptor]) -> Result<(), DocumentError> {
    let place = |layer: &LayerDescriptor| (layer.media_type, layer.digest);
    match layers.windows(2).position(|pair| place(&pair[0]) >= place(&pair[1])) {
        Some(position) => Err(DocumentError::LayerOrder { position: position + 2 }),
        None => Ok(()),
    }
}

fn check_count(kind: &'static str, count: usize, cap: usize) -> Result<(), DocumentError> {
    if count > cap { Err(DocumentError::TooMany { kind, count, cap }) } else { Ok(()) }
}

fn check_field(
    field: &'static str,
    found: &str,
    expected: &'static str,
) -> Result<(), DocumentError> {
    if found == expected { Ok(()) } else { Err(DocumentError::Field { field, expected }) }
}

/// Checks that both are the same bytes.
pub(super) fn check_same_bytes(found: &[u8], expected: &[u8]) -> Result<(), DocumentError> {
    if found == expected {
        return Ok(());
    }
    let offset = found.iter().zip(expected).take_while(|(left, right)| left == right).count();
    Err(DocumentError::NotCanonical { offset })
}

fn parse<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T, DocumentError> {
    serde_json::from_slice(bytes)
        .map_err(|error| DocumentError::Syntax { reason: excerpt(error.to_string().as_bytes()) })
}

/// Writes a document as canonical JSON. Plain JSON is enough, because the fields of each type are
/// in alphabetical order, and hold only ASCII text and small integers.
fn canonical(document: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(document).expect("an OCI document is always JSON")
}
