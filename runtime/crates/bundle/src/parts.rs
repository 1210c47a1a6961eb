//! Moves a bundle in parts, so that the receiver can leave out those that it has.
//!
//! The sender has a [`PartSource`]. The receiver first gets the OCI manifest, reads it as a
//! [`PartList`], and writes the same archive again.

use std::collections::BTreeMap;
use std::io::{self, Cursor, Read, Write};
use std::sync::Arc;

use runtime_model::builtins::ModuleContent;
use runtime_model::digest::{BundleDigest, ComponentDigest};

use super::archive::{BLOCK_BYTES, BlobDigest, MemberName, header, padding};
use super::error::BundleError;
use super::oci::{self, BlobReference, LAYOUT_CONTENT};
use super::secrets::SecretLayer;
use super::write::{AssetContent, BlobSource, BundleAsset, BundleParts, WriteError};

/// Digest of a catalog, a component, an asset, the secrets layer or the OCI manifest.
pub type PartDigest = BlobDigest;

pub(super) type OpenPart = Arc<dyn Fn() -> io::Result<Box<dyn Read + Send>> + Send + Sync>;

/// The parts of one bundle, each of which can be read at any time.
pub struct PartSource {
    pub(super) digest: BundleDigest,
    /// Size in bytes, and content.
    pub(super) parts: BTreeMap<PartDigest, (u64, OpenPart)>,
}

fn in_memory(bytes: impl AsRef<[u8]> + Clone + Send + Sync + 'static) -> OpenPart {
    Arc::new(move || Ok(Box::new(Cursor::new(bytes.clone()))))
}

impl PartSource {
    /// Returns the parts of the bundle that [`write()`](crate::write()) would write. Reads no asset.
    pub fn new(
        catalog: &[u8],
        components: &BTreeMap<ComponentDigest, ModuleContent>,
        assets: &[BundleAsset],
        secrets: Option<&SecretLayer>,
    ) -> Result<Self, WriteError> {
        let checked = BundleParts::of_loaded(
            crate::write::catalog_reference(catalog),
            catalog,
            components,
            assets,
            secrets,
        )?;
        let open = |blob: &BlobSource<'_>| match blob {
            BlobSource::Bytes(bytes) => in_memory(Arc::<[u8]>::from(*bytes)),
            BlobSource::Module(module) => in_memory(ModuleContent::clone(module)),
            BlobSource::Manifest(bytes)
            | BlobSource::Asset(BundleAsset { content: AssetContent::Bytes(bytes), .. }) => {
                in_memory(Arc::<[u8]>::from(bytes.as_slice()))
            }
            BlobSource::Asset(BundleAsset { content: AssetContent::File(file), .. }) => {
                Arc::clone(&file.open)
            }
        };
        let parts = checked.blobs.iter().map(|(digest, blob)| (*digest, (blob.size(), open(blob))));
        Ok(Self { digest: checked.digest(), parts: parts.collect() })
    }

    /// Returns the digest of the bundle, and that of its OCI manifest.
    pub fn digest(&self) -> PartDigest {
        PartDigest::from_bytes(*self.digest.bytes())
    }

    /// Returns the size of a part in bytes. `None` if the bundle has no such part.
    pub fn size(&self, part: &PartDigest) -> Option<u64> {
        self.parts.get(part).map(|(size, _)| *size)
    }

    /// Writes a part to `output`. Fails if its file has become shorter.
    pub fn copy(&self, part: &PartDigest, output: &mut impl Write) -> io::Result<()> {
        let (size, open) = self.parts.get(part).ok_or(io::ErrorKind::NotFound)?;
        copy_exactly(open()?, *size, output)
    }
}

fn copy_exactly(content: impl Read, size: u64, output: &mut impl Write) -> io::Result<()> {
    let count = io::copy(&mut content.take(size), output)?;
    if count == size { Ok(()) } else { Err(io::ErrorKind::UnexpectedEof.into()) }
}

/// The parts that an OCI manifest names, and the manifest itself.
pub struct PartList {
    /// Size of each part in bytes.
    pub sizes: BTreeMap<PartDigest, u64>,
    pub secrets: Option<PartDigest>,
    manifest: BlobReference<PartDigest>,
}

impl PartList {
    pub fn parse(manifest: &[u8]) -> Result<Self, BundleError> {
        let parsed = oci::parse_manifest(manifest)
            .map_err(|source| BundleError::Document { document: "OCI manifest", source })?;
        let own = BlobReference { digest: PartDigest::of(manifest), size: manifest.len() as u64 };
        let part = |digest: &[u8; 32], size: u64| (PartDigest::from_bytes(*digest), size);
        let mut sizes = BTreeMap::from([part(parsed.catalog.digest.bytes(), parsed.catalog.size)]);
        sizes.extend(
            parsed
                .components
                .iter()
                .map(|component| part(component.digest.bytes(), component.size)),
        );
        sizes.extend(parsed.assets.iter().map(|asset| part(asset.digest.bytes(), asset.size)));
        sizes.extend(parsed.secrets.iter().chain([&own]).map(|part| (part.digest, part.size)));
        Ok(Self { sizes, secrets: parsed.secrets.map(|part| part.digest), manifest: own })
    }

    /// Writes the archive. `copy` writes the content of a part, in the order of [`Self::sizes`].
    /// Nothing is verified before somebody opens the archive.
    pub fn write_archive<W: Write>(
        &self,
        output: &mut W,
        mut copy: impl FnMut(&PartDigest, u64, &mut W) -> io::Result<()>,
    ) -> io::Result<()> {
        let zeros = [0; 2 * BLOCK_BYTES as usize];
        for (digest, size) in &self.sizes {
            output.write_all(&header(MemberName::Blob(*digest), *size))?;
            copy(digest, *size, output)?;
            output.write_all(&zeros[..padding(*size) as usize])?;
        }
        let index = oci::render_index(self.manifest);
        for (name, bytes) in [(MemberName::Index, &*index), (MemberName::Layout, LAYOUT_CONTENT)] {
            output.write_all(&header(name, bytes.len() as u64))?;
            output.write_all(bytes)?;
            output.write_all(&zeros[..padding(bytes.len() as u64) as usize])?;
        }
        output.write_all(&zeros)
    }
}
