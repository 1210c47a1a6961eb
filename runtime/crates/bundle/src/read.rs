//! Opens a bundle and reads its parts.
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fmt, io};

use runtime_model::builtins::ModuleContent;
use runtime_model::catalog::Catalog;
use runtime_model::digest::{
    AssetDigest, BundleDigest, CatalogDigest, ComponentDigest, TypedDigest,
};
use runtime_model::ids::SecretSlot;
use runtime_model::secret::Secrets;
use sha2::{Digest as _, Sha256};
use zeroize::Zeroizing;

use super::archive::{BlobDigest, BundleMember, ByteRange, MemberName, read_at, scan};
use super::error::{BundleError, DocumentError, ReferenceError};
use super::limits::{
    MAX_BUNDLE_BYTES, MAX_CATALOG_BYTES, MAX_COMPONENT_BYTES, MAX_MANIFEST_BYTES, MAX_SECRETS_BYTES,
};
use super::oci::{self, BlobReference, LAYOUT_CONTENT, OciManifest};
use super::parts::{OpenPart, PartSource};
use super::secrets::SecretLayer;
use super::source::{FileSource, ReadAhead, ReadAt};
use super::write::{
    AssetContent, AssetFile, BundleAsset, BundleParts, WriteError, temporary_file, write_content,
    write_temporary,
};
use super::{catalog, secrets};

/// First bytes of every WebAssembly component: magic number, version 13, layer 1.
pub(super) const COMPONENT_PREAMBLE: &[u8; 8] = b"\0asm\x0d\0\x01\0";

/// Buffer size for reading assets, in bytes.
const READ_BUFFER_BYTES: usize = 128 << 10;

/// An open bundle with valid structure and digests. Cheap to clone.
///
/// Its content is still untrusted: [`Bundle::catalog`] validates the catalog, and admission
/// decides about origin and permissions. The file may change while it is open, so every part is
/// hashed again when it is read.
#[derive(Clone)]
pub struct Bundle {
    inner: Arc<BundleContent>,
}

struct BundleContent {
    source: Box<dyn ReadAt>,
    digest: BundleDigest,
    catalog_digest: CatalogDigest,
    catalog: CatalogSource,
    components: BTreeMap<ComponentDigest, ComponentSource>,
    assets: BTreeMap<AssetDigest, ByteRange>,
    secrets: Secrets,
}

enum ComponentSource {
    Archive(ByteRange),
    Loaded(ModuleContent),
}

enum CatalogSource {
    Archive(ByteRange),
    /// With all that is needed to pack the bundle later.
    Compiled {
        catalog: Arc<Catalog>,
        layer: Option<SecretLayer>,
        directory: PathBuf,
    },
}

/// Result of a compilation, besides components and assets.
pub struct CompiledParts {
    pub catalog: Catalog,
    /// Result of [`catalog::digest_and_size`].
    pub encoded: (CatalogDigest, u64),
    pub secrets: Secrets,
    pub layer: Option<SecretLayer>,
}

impl Bundle {
    /// Opens the bundle at `path`, and checks its structure and all digests.
    ///
    /// Reads the whole file once, one part at a time. Only the secrets stay in memory.
    pub fn open(path: &Path) -> Result<Self, BundleError> {
        Self::from_source(Box::new(FileSource::open(path)?))
    }

    /// Opens a bundle from an open file, with the same checks as [`Bundle::open`].
    pub fn from_file(file: File) -> Result<Self, BundleError> {
        Self::from_source(Box::new(FileSource::of(file)?))
    }

    /// Opens a bundle from memory, with the same checks as [`Bundle::open`].
    pub fn from_bytes(bytes: Vec<u8>) -> Result<Self, BundleError> {
        Self::from_source(Box::new(bytes))
    }

    /// Returns the bundle of a catalog that this process has compiled, without packing it.
    /// Assets are copied to a temporary file in `directory`, because the run itself may change
    /// their sources.
    pub fn of_compiled(
        directory: &Path,
        compiled: CompiledParts,
        components: &BTreeMap<ComponentDigest, ModuleContent>,
        assets: &[BundleAsset],
    ) -> Result<Self, WriteError> {
        let CompiledParts { catalog, encoded: (digest, size), secrets, layer } = compiled;
        // These parts give only the digest, so they need no text of the catalog.
        let parts = BundleParts::of_loaded(
            BlobReference { digest, size },
            &[],
            components,
            assets,
            layer.as_ref(),
        )?;
        let digest = parts.digest();
        let catalog_digest = parts.catalog_digest;
        let file = temporary_file(directory, |output| {
            assets.iter().try_for_each(|asset| write_content(output, asset))
        })?;
        let source = FileSource::of(file).map_err(|error| WriteError::Io {
            action: "read a temporary file in",
            path: directory.to_owned(),
            source: io::Error::other(error),
        })?;
        let mut end = 0;
        let mut next = |size| {
            end += size;
            ByteRange { offset: end - size, size }
        };
        let content = BundleContent {
            source: Box::new(source),
            digest,
            catalog_digest,
            components: components
                .iter()
                .map(|(digest, module)| (*digest, ComponentSource::Loaded(module.clone())))
                .collect(),
            assets: assets.iter().map(|asset| (asset.digest, next(asset.size))).collect(),
            secrets,
            catalog: CatalogSource::Compiled {
                catalog: Arc::new(catalog),
                layer,
                directory: directory.to_owned(),
            },
        };
        Ok(Self { inner: Arc::new(content) })
    }

    /// Returns the catalog of a bundle from [`Bundle::of_compiled`].
    pub fn compiled_catalog(&self) -> Option<&Arc<Catalog>> {
        match &self.inner.catalog {
            CatalogSource::Compiled { catalog, .. } => Some(catalog),
            CatalogSource::Archive(_) => None,
        }
    }

    fn from_source(source: Box<dyn ReadAt>) -> Result<Self, BundleError> {
        if source.len() > MAX_BUNDLE_BYTES {
            return Err(BundleError::TooLarge { size: source.len(), cap: MAX_BUNDLE_BYTES });
        }
        let ahead = ReadAhead::new(&*source);
        let members = scan(&ahead)?;
        let (digest, manifest) = read_documents(&*source, &members)?;
        let blobs = BlobRanges::new(&members, digest, &manifest)?;
        let catalog = blobs.catalog;
        check_blob(&*source, "catalog", manifest.catalog.digest, catalog)?;
        for (digest, span) in &blobs.components {
            read_component(&*source, *digest, *span)?;
        }
        for (digest, span) in &blobs.assets {
            check_blob(&ahead, "asset", *digest, *span)?;
        }
        let secrets = match (manifest.secrets, blobs.secrets) {
            (Some(named), Some(span)) => read_secrets(&*source, named.digest, span)?,
            _ => Secrets::new(),
        };
        let BlobRanges { components, assets, .. } = blobs;
        let catalog_digest = manifest.catalog.digest;
        Ok(Self {
            inner: Arc::new(BundleContent {
                source,
                digest,
                catalog_digest,
                catalog: CatalogSource::Archive(catalog),
                components: components
                    .into_iter()
                    .map(|(digest, span)| (digest, ComponentSource::Archive(span)))
                    .collect(),
                assets,
                secrets,
            }),
        })
    }

    /// Returns the digest of the OCI manifest, which names everything else.
    pub fn digest(&self) -> BundleDigest {
        self.inner.digest
    }

    /// Returns the archive as an open file. Packs a bundle from [`Bundle::of_compiled`].
    ///
    /// # Errors
    /// If the bundle is in memory, or cannot be packed.
    pub fn archive(&self) -> io::Result<File> {
        let CatalogSource::Compiled { layer, directory, .. } = &self.inner.catalog else {
            return self.inner.source.file().ok_or(io::ErrorKind::NotFound)?.try_clone();
        };
        let components = self.components().map(|digest| Ok((digest, self.component(digest)?)));
        let components: Vec<_> =
            components.collect::<Result<_, BundleError>>().map_err(io::Error::other)?;
        let components: Vec<_> =
            components.iter().map(|(digest, bytes)| (*digest, &**bytes)).collect();
        let asset = |(&digest, &span): (&AssetDigest, &ByteRange)| {
            let file = AssetFile { path: directory.clone(), open: self.opener(digest, span) };
            BundleAsset { digest, size: span.size, content: AssetContent::File(file) }
        };
        let assets: Vec<_> = self.inner.assets.iter().map(asset).collect();
        let catalog = self.catalog_bytes().map_err(io::Error::other)?;
        write_temporary(directory, &catalog, &components, &assets, layer.as_ref())
            .map_err(io::Error::other)
    }

    pub fn catalog_digest(&self) -> CatalogDigest {
        self.inner.catalog_digest
    }

    /// Returns the bytes of the catalog, unparsed. Their digest is checked again.
    ///
    /// # Errors
    /// If they cannot be read, or the file changed since it was opened.
    pub fn catalog_bytes(&self) -> Result<Vec<u8>, BundleError> {
        match &self.inner.catalog {
            CatalogSource::Archive(range) => {
                read_blob(&*self.inner.source, "catalog", self.inner.catalog_digest, *range)
            }
            CatalogSource::Compiled { catalog, .. } => {
                catalog::encode(catalog).map_err(BundleError::Catalog)
            }
        }
    }

    /// Parses the catalog. Checks it, and that it names exactly the components and assets of the
    /// bundle.
    ///
    /// # Errors
    /// [`BundleError::Catalog`] if it breaks the format. [`BundleError::Reference`] if it does not
    /// match the OCI manifest. Otherwise the same errors as [`Bundle::catalog_bytes`].
    pub fn catalog(&self) -> Result<Catalog, BundleError> {
        let catalog = catalog::parse(&self.catalog_bytes()?).map_err(BundleError::Catalog)?;
        self.check_catalog(&catalog).map_err(BundleError::Reference)?;
        Ok(catalog)
    }

    /// Returns the digests of all components, in ascending order.
    pub fn components(&self) -> impl Iterator<Item = ComponentDigest> {
        self.inner.components.keys().copied()
    }

    /// Returns the digests and sizes of all assets, in ascending order of digests.
    pub fn assets(&self) -> impl Iterator<Item = (AssetDigest, u64)> {
        self.inner.assets.iter().map(|(digest, span)| (*digest, span.size))
    }

    /// Returns the values of the secrets layer, by slot.
    pub fn secrets(&self) -> &Secrets {
        &self.inner.secrets
    }

    /// Returns the bytes of a component. Their digest is checked again.
    ///
    /// # Errors
    /// If there is no such component, it cannot be read, or the file changed since it was opened.
    pub fn component(&self, digest: ComponentDigest) -> Result<Vec<u8>, BundleError> {
        match self.inner.components.get(&digest).ok_or(BundleError::NoSuchComponent(digest))? {
            ComponentSource::Archive(span) => read_component(&*self.inner.source, digest, *span),
            ComponentSource::Loaded(module) => Ok(module.as_ref().to_vec()),
        }
    }

    /// Returns the size of an asset, in bytes.
    pub fn asset_size(&self, digest: AssetDigest) -> Result<u64, BundleError> {
        self.asset_range(digest).map(|span| span.size)
    }

    /// Returns a reader for the bytes of an asset, which checks the digest while reading.
    ///
    /// If the file changed since it was opened, the last read fails with
    /// [`io::ErrorKind::InvalidData`]. The caller must then discard everything that it read.
    pub fn asset_reader(&self, digest: AssetDigest) -> Result<AssetReader, BundleError> {
        Ok(self.range_reader(digest, self.asset_range(digest)?))
    }

    /// Returns the parts of an archive, for sending them. Each is checked again while it is read.
    pub fn parts(&self) -> Result<PartSource, BundleError> {
        let part = |member: BundleMember| {
            let MemberName::Blob(digest) = member.name else { return None };
            let open = self.opener(AssetDigest::from_bytes(*digest.bytes()), member.span);
            Some((digest, (member.span.size, open)))
        };
        let members = scan(&ReadAhead::new(&*self.inner.source))?;
        Ok(PartSource {
            digest: self.digest(),
            parts: members.into_iter().filter_map(part).collect(),
        })
    }

    fn opener(&self, digest: AssetDigest, span: ByteRange) -> OpenPart {
        let bundle = self.clone();
        Arc::new(move || Ok(Box::new(bundle.range_reader(digest, span))))
    }

    fn range_reader(&self, digest: AssetDigest, span: ByteRange) -> AssetReader {
        let offset = span.offset;
        let left = span.size;
        AssetReader { bundle: self.clone(), digest, offset, left, hasher: Sha256::new() }
    }

    fn asset_range(&self, digest: AssetDigest) -> Result<ByteRange, BundleError> {
        self.inner.assets.get(&digest).copied().ok_or(BundleError::NoSuchAsset(digest))
    }

    fn check_catalog(&self, catalog: &Catalog) -> Result<(), ReferenceError> {
        let named =
            catalog.components().into_iter().map(|(_, module)| (module.component, ())).collect();
        let present = self.inner.components.keys().map(|digest| (*digest, ())).collect();
        check_same_digests("component", &named, &present)?;
        self.check_secrets(catalog)?;
        let named = catalog.assets.iter().map(|(digest, asset)| (*digest, asset.size)).collect();
        let present: BTreeMap<_, _> = self.assets().collect();
        check_same_digests("asset", &named, &present)?;
        for (digest, expected) in named {
            let found = present[&digest];
            if found != expected {
                return Err(ReferenceError::Size {
                    kind: "asset",
                    digest: digest.to_string(),
                    expected,
                    found,
                });
            }
        }
        Ok(())
    }

    /// Checks that the secrets layer has exactly the slots that the catalog lists.
    fn check_secrets(&self, catalog: &Catalog) -> Result<(), ReferenceError> {
        let listed: BTreeSet<&SecretSlot> = catalog.secrets.iter().collect();
        let present: BTreeSet<&SecretSlot> = self.inner.secrets.keys().collect();
        if let Some(slot) = listed.difference(&present).next() {
            return Err(ReferenceError::Secret {
                slot: slot.to_string(),
                found_in: "catalog",
                missing_in: "secrets layer",
            });
        }
        if let Some(slot) = present.difference(&listed).next() {
            return Err(ReferenceError::Secret {
                slot: slot.to_string(),
                found_in: "secrets layer",
                missing_in: "catalog",
            });
        }
        Ok(())
    }
}

impl fmt::Debug for Bundle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Bundle({})", self.inner.digest)
    }
}

/// Reader for an asset of a bundle. See [`Bundle::asset_reader`].
pub struct AssetReader {
    bundle: Bundle,
    digest: AssetDigest,
    offset: u64,
    left: u64,
    hasher: Sha256,
}

impl io::Read for AssetReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = buffer.len().min(usize::try_from(self.left).unwrap_or(usize::MAX));
        if count == 0 {
            return Ok(0);
        }
        let part = &mut buffer[..count];
        self.bundle.inner.source.read_exact_at(part, self.offset)?;
        self.hasher.update(&*part);
        let left = self.left - count as u64;
        if left == 0
            && AssetDigest::from_bytes(self.hasher.clone().finalize().into()) != self.digest
        {
            part.fill(0);
            let message =
                format!("the asset `{}` changed after the bundle was opened", self.digest);
            return Err(io::Error::new(io::ErrorKind::InvalidData, message));
        }
        self.offset += count as u64;
        self.left = left;
        Ok(count)
    }
}

/// Reads `oci-layout`, `index.json` and the OCI manifest.
fn read_documents(
    source: &dyn ReadAt,
    members: &[BundleMember],
) -> Result<(BundleDigest, OciManifest), BundleError> {
    let layout = read_document(source, members, MemberName::Layout)?;
    oci::check_same_bytes(&layout, LAYOUT_CONTENT)
        .map_err(|source| BundleError::Document { document: "oci-layout", source })?;
    let index = read_document(source, members, MemberName::Index)?;
    let named = oci::parse_index(&index)
        .map_err(|source| BundleError::Document { document: "index.json", source })?;
    let bytes = read_manifest(source, members, named)?;
    let manifest = oci::parse_manifest(&bytes)
        .map_err(|source| BundleError::Document { document: "OCI manifest", source })?;
    Ok((BundleDigest::from_bytes(*named.digest.bytes()), manifest))
}

/// Returns the bytes of a document. The archive scan has already limited its size.
fn read_document(
    source: &dyn ReadAt,
    members: &[BundleMember],
    name: MemberName,
) -> Result<Vec<u8>, BundleError> {
    let document = if name == MemberName::Layout { "oci-layout" } else { "index.json" };
    let Ok(at) = members.binary_search_by_key(&name, |member| member.name) else {
        return Err(BundleError::Document { document, source: DocumentError::Missing });
    };
    read_span(source, members[at].span)
}

fn read_manifest(
    source: &dyn ReadAt,
    members: &[BundleMember],
    named: BlobReference<BlobDigest>,
) -> Result<Vec<u8>, BundleError> {
    let span = find_blob(members, "OCI manifest", named.digest, named.size)?;
    if span.size > MAX_MANIFEST_BYTES {
        let source = DocumentError::TooLarge { size: span.size, cap: MAX_MANIFEST_BYTES };
        return Err(BundleError::Document { document: "OCI manifest", source });
    }
    read_blob(source, "OCI manifest", named.digest, span)
}

/// Blobs of a bundle. Each exists, has the size in its reference, and is within its limit.
struct BlobRanges {
    catalog: ByteRange,
    components: BTreeMap<ComponentDigest, ByteRange>,
    assets: BTreeMap<AssetDigest, ByteRange>,
    secrets: Option<ByteRange>,
}

impl BlobRanges {
    fn new(
        members: &[BundleMember],
        digest: BundleDigest,
        manifest: &OciManifest,
    ) -> Result<Self, BundleError> {
        let catalog = &manifest.catalog;
        let blobs = Self {
            catalog: find_blob(members, "catalog", catalog.digest, catalog.size)?,
            components: find_blobs(members, "component", &manifest.components)?,
            assets: find_blobs(members, "asset", &manifest.assets)?,
            secrets: manifest
                .secrets
                .map(|part| find_blob(members, "secrets layer", part.digest, part.size))
                .transpose()?,
        };
        if let Some(part) = &manifest.secrets {
            check_cap("secrets layer", part.digest, part.size, MAX_SECRETS_BYTES)?;
            blobs.check_secrets_layer_is_distinct(part.digest)?;
        }
        check_cap("catalog", catalog.digest, catalog.size, MAX_CATALOG_BYTES)?;
        for part in &manifest.components {
            check_cap("component", part.digest, part.size, MAX_COMPONENT_BYTES)?;
        }
        blobs.check_all_referenced(members, digest, manifest)?;
        Ok(blobs)
    }

    /// Checks that the secrets layer is not also a component or an asset, which a module could
    /// read.
    fn check_secrets_layer_is_distinct(&self, secrets: BlobDigest) -> Result<(), BundleError> {
        let bytes = *secrets.bytes();
        if self.components.contains_key(&TypedDigest::from_bytes(bytes))
            || self.assets.contains_key(&TypedDigest::from_bytes(bytes))
        {
            return Err(BundleError::Reference(ReferenceError::SecretsElsewhere {
                digest: secrets.to_string(),
            }));
        }
        Ok(())
    }

    fn check_all_referenced(
        &self,
        members: &[BundleMember],
        digest: BundleDigest,
        manifest: &OciManifest,
    ) -> Result<(), BundleError> {
        for member in members {
            let MemberName::Blob(blob) = member.name else { continue };
            let bytes = *blob.bytes();
            let known = *digest.bytes() == bytes
                || *manifest.catalog.digest.bytes() == bytes
                || manifest.secrets.is_some_and(|part| *part.digest.bytes() == bytes)
                || self.components.contains_key(&TypedDigest::from_bytes(bytes))
                || self.assets.contains_key(&TypedDigest::from_bytes(bytes));
            if !known {
                return Err(BundleError::Reference(ReferenceError::Extra {
                    digest: blob.to_string(),
                }));
            }
        }
        Ok(())
    }
}

fn find_blobs<K>(
    members: &[BundleMember],
    kind: &'static str,
    parts: &[BlobReference<TypedDigest<K>>],
) -> Result<BTreeMap<TypedDigest<K>, ByteRange>, BundleError> {
    parts
        .iter()
        .map(|part| Ok((part.digest, find_blob(members, kind, part.digest, part.size)?)))
        .collect()
}

fn find_blob<K>(
    members: &[BundleMember],
    kind: &'static str,
    digest: TypedDigest<K>,
    expected: u64,
) -> Result<ByteRange, BundleError> {
    let name = MemberName::Blob(TypedDigest::from_bytes(*digest.bytes()));
    let Ok(at) = members.binary_search_by_key(&name, |member| member.name) else {
        return Err(BundleError::Reference(ReferenceError::Missing {
            kind,
            digest: digest.to_string(),
        }));
    };
    let span = members[at].span;
    if span.size != expected {
        let error =
            ReferenceError::Size { kind, digest: digest.to_string(), expected, found: span.size };
        return Err(BundleError::Reference(error));
    }
    Ok(span)
}

fn check_cap<K>(
    kind: &'static str,
    digest: TypedDigest<K>,
    size: u64,
    cap: u64,
) -> Result<(), BundleError> {
    if size > cap {
        let error = ReferenceError::TooLarge { kind, digest: digest.to_string(), size, cap };
        return Err(BundleError::Reference(error));
    }
    Ok(())
}

fn check_same_digests<K, V>(
    kind: &'static str,
    catalog: &BTreeMap<TypedDigest<K>, V>,
    manifest: &BTreeMap<TypedDigest<K>, V>,
) -> Result<(), ReferenceError> {
    let disagree = |digest: &TypedDigest<K>, found_in, missing_in| {
        Err(ReferenceError::Disagree { kind, digest: digest.to_string(), found_in, missing_in })
    };
    if let Some(digest) = catalog.keys().find(|digest| !manifest.contains_key(digest)) {
        return disagree(digest, "catalog", "OCI manifest");
    }
    if let Some(digest) = manifest.keys().find(|digest| !catalog.contains_key(digest)) {
        return disagree(digest, "OCI manifest", "catalog");
    }
    Ok(())
}

/// Reads a byte range. The caller has checked its size, and that it lies within the file.
fn read_span(source: &dyn ReadAt, span: ByteRange) -> Result<Vec<u8>, BundleError> {
    let too_large = |error| BundleError::Io {
        action: "allocate memory for the bundle",
        source: io::Error::other(error),
    };
    let mut bytes = vec![0; usize::try_from(span.size).map_err(too_large)?];
    read_at(source, &mut bytes, span.offset)?;
    Ok(bytes)
}

fn read_blob<K>(
    source: &dyn ReadAt,
    kind: &'static str,
    digest: TypedDigest<K>,
    span: ByteRange,
) -> Result<Vec<u8>, BundleError> {
    let bytes = read_span(source, span)?;
    check_digest(kind, digest, TypedDigest::of(&bytes))?;
    Ok(bytes)
}

/// Returns true for a component, and for the text of a declared type.
pub(super) fn is_module(bytes: &[u8]) -> bool {
    bytes.starts_with(COMPONENT_PREAMBLE)
        || runtime_model::description::declared_text(bytes).is_some()
}

fn read_component(
    source: &dyn ReadAt,
    digest: ComponentDigest,
    span: ByteRange,
) -> Result<Vec<u8>, BundleError> {
    let bytes = read_blob(source, "component", digest, span)?;
    if !is_module(&bytes) {
        return Err(BundleError::Reference(ReferenceError::NotComponent {
            digest: digest.to_string(),
        }));
    }
    Ok(bytes)
}

fn read_secrets(
    source: &dyn ReadAt,
    digest: BlobDigest,
    span: ByteRange,
) -> Result<Secrets, BundleError> {
    let bytes = Zeroizing::new(read_blob(source, "secrets layer", digest, span)?);
    secrets::parse(&bytes)
        .map_err(|source| BundleError::Document { document: "secrets layer", source })
}

/// Checks the digest of a blob without holding it in memory.
fn check_blob<K>(
    source: &dyn ReadAt,
    kind: &'static str,
    digest: TypedDigest<K>,
    span: ByteRange,
) -> Result<(), BundleError> {
    let mut hasher = Sha256::new();
    let chunk =
        |left: u64| usize::try_from(left).unwrap_or(READ_BUFFER_BYTES).min(READ_BUFFER_BYTES);
    let mut buffer = vec![0; chunk(span.size)];
    let mut offset = span.offset;
    let mut left = span.size;
    while left > 0 {
        let count = chunk(left);
        read_at(source, &mut buffer[..count], offset)?;
        hasher.update(&buffer[..count]);
        offset += count as u64;
        left -= count as u64;
    }
    check_digest(kind, digest, TypedDigest::from_bytes(hasher.finalize().into()))
}

fn check_digest<K>(
    kind: &'static str,
    expected: TypedDigest<K>,
    found: TypedDigest<K>,
) -> Result<(), BundleError> {
    if found == expected {
        return Ok(());
    }
    Err(BundleError::Reference(ReferenceError::Digest { kind, digest: expected.to_string() }))
}
