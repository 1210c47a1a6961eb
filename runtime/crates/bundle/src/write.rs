//! Writes a bundle.

use std::collections::BTreeMap;
use std::fmt;
use std::fs::File;
use std::io::{self, BufWriter, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use runtime_model::builtins::ModuleContent;
use runtime_model::digest::{AssetDigest, BundleDigest, CatalogDigest, ComponentDigest};
use sha2::{Digest as _, Sha256};

use super::archive::{BLOCK_BYTES, BlobDigest, MemberName, header, padding};
use super::limits::{
    MAX_ASSET_BYTES, MAX_ASSETS, MAX_BUNDLE_BYTES, MAX_CATALOG_BYTES, MAX_COMPONENT_BYTES,
    MAX_COMPONENTS, MAX_SECRETS_BYTES,
};
use super::oci::{self, BlobReference, LAYOUT_CONTENT, OciManifest};
use super::read::is_module;
use super::secrets::SecretLayer;

/// Buffer size for copying assets, in bytes.
const COPY_BUFFER_BYTES: usize = 128 << 10;

/// Asset to add to a bundle.
#[derive(Debug, Clone)]
pub struct BundleAsset {
    /// Expected digest.
    pub digest: AssetDigest,
    /// Expected size, in bytes.
    pub size: u64,
    pub content: AssetContent,
}

/// Source of an asset's bytes.
#[derive(Debug, Clone)]
pub enum AssetContent {
    /// Bytes in memory.
    Bytes(Vec<u8>),
    /// File, opened when the bundle is written.
    File(AssetFile),
}

#[derive(Clone)]
pub struct AssetFile {
    /// Path, for messages.
    pub path: PathBuf,
    /// Opens the file. The caller resolves the path, so that symbolic links cannot redirect it.
    pub open: Arc<dyn Fn() -> io::Result<Box<dyn Read + Send>> + Send + Sync>,
}

impl fmt::Debug for AssetFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.path, f)
    }
}

/// Error while writing a bundle. An existing file at the target is not changed.
#[derive(Debug, thiserror::Error)]
pub enum WriteError {
    #[error("cannot {action} `{}`", path.display())]
    Io {
        /// Attempted action, for example "write".
        action: &'static str,
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    /// A part exceeds its size limit.
    #[error("{what} has {size} bytes, which exceeds the limit of {cap}")]
    TooLarge {
        /// The part, for messages.
        what: String,
        /// Size in bytes.
        size: u64,
        /// Limit in bytes.
        cap: u64,
    },
    /// Too many components or assets.
    #[error("{count} {kind} exceed the limit of {cap}")]
    TooMany {
        /// `components` or `assets`.
        kind: &'static str,
        count: usize,
        cap: usize,
    },
    /// Not a WebAssembly component, or the digest does not match.
    #[error("`{digest}` is not the digest of a WebAssembly component")]
    NotComponent { digest: ComponentDigest },
    /// The bytes of an asset no longer match its digest.
    #[error("the asset `{digest}`{} changed while the bundle was written", from.as_deref().map(|path| format!(" from `{}`", path.display())).unwrap_or_default())]
    AssetChanged {
        /// Expected digest.
        digest: AssetDigest,
        /// File of the asset. `None` for bytes in memory.
        from: Option<PathBuf>,
    },
}

impl WriteError {
    /// Returns true for an I/O error, which does not concern the input.
    pub fn is_io(&self) -> bool {
        matches!(self, Self::Io { .. })
    }

    /// Returns a suggested fix, if there is one.
    pub fn hint(&self) -> Option<String> {
        match self {
            Self::Io { path, source, .. } if source.kind() == io::ErrorKind::NotFound => {
                let directory =
                    path.parent().filter(|directory| !directory.as_os_str().is_empty())?;
                Some(format!("create the directory `{}` first", directory.display()))
            }
            _ => None,
        }
    }
}

/// Writes a bundle to `path` and returns its digest and its size in bytes. The same input gives the
/// same bytes.
///
/// The bundle is written to a temporary file in the same directory, synced, and renamed over
/// `path`. Assets are streamed. Only the owner can read a bundle with secrets, from its first byte
/// on. `catalog` is canonical JSON from [`super::catalog::encode`].
///
/// # Errors
/// See [`WriteError`]. An existing file at `path` is then unchanged.
pub fn write(
    path: &Path,
    catalog: &[u8],
    components: &[(ComponentDigest, &[u8])],
    assets: &[BundleAsset],
    secrets: Option<&SecretLayer>,
) -> Result<(BundleDigest, u64), WriteError> {
    let parts = BundleParts::new(catalog, components, assets, secrets)?;
    let failed = |action| move |source| WriteError::Io { action, path: path.to_owned(), source };
    let directory = match path.parent() {
        Some(directory) if !directory.as_os_str().is_empty() => directory,
        _ => Path::new("."),
    };
    let mut staged = create_temporary_file(directory, secrets.is_some())
        .map_err(failed("create a temporary file next to"))?;
    let mut output = BufWriter::with_capacity(COPY_BUFFER_BYTES, staged.as_file_mut());
    parts.write_to(&mut BundleOutput { writer: &mut output, path })?;
    output.flush().map_err(failed("write"))?;
    drop(output);
    staged.as_file().sync_all().map_err(failed("write"))?;
    staged.persist(path).map_err(|error| failed("replace")(error.error))?;
    sync_directory(directory).map_err(failed("sync the directory of"))?;
    Ok((parts.digest(), parts.size()))
}

/// Writes a bundle to a temporary file without a name in `directory`.
pub fn write_temporary(
    directory: &Path,
    catalog: &[u8],
    components: &[(ComponentDigest, &[u8])],
    assets: &[BundleAsset],
    secrets: Option<&SecretLayer>,
) -> Result<File, WriteError> {
    let parts = BundleParts::new(catalog, components, assets, secrets)?;
    temporary_file(directory, |output| parts.write_to(output))
}

/// Returns a file without a name in `directory`, which nobody else can open.
pub(super) fn temporary_file(
    directory: &Path,
    write: impl FnOnce(&mut BundleOutput<'_>) -> Result<(), WriteError>,
) -> Result<File, WriteError> {
    let failed =
        |action| move |source| WriteError::Io { action, path: directory.to_owned(), source };
    let file = tempfile::tempfile_in(directory).map_err(failed("create a temporary file in"))?;
    let mut output = BufWriter::with_capacity(COPY_BUFFER_BYTES, &file);
    write(&mut BundleOutput { writer: &mut output, path: directory })?;
    output.flush().map_err(failed("write a temporary file in"))?;
    drop(output);
    Ok(file)
}

/// Returns the digest and the size in bytes that the bundle would have. Reads no assets and writes
/// nothing.
pub fn measure(
    catalog: &[u8],
    components: &[(ComponentDigest, &[u8])],
    assets: &[BundleAsset],
    secrets: Option<&SecretLayer>,
) -> Result<(BundleDigest, u64), WriteError> {
    let parts = BundleParts::new(catalog, components, assets, secrets)?;
    Ok((parts.digest(), parts.size()))
}

/// Creates a temporary file in `directory`. A `private` file has mode 0600, any other the default
/// permissions.
fn create_temporary_file(directory: &Path, private: bool) -> io::Result<tempfile::NamedTempFile> {
    let mut builder = tempfile::Builder::new();
    builder.prefix(".bundle-").suffix(".tmp");
    #[cfg(unix)]
    builder.permissions(std::os::unix::fs::PermissionsExt::from_mode(if private {
        0o600
    } else {
        0o666
    }));
    #[cfg(not(unix))]
    let _ = private;
    builder.tempfile_in(directory)
}

/// Makes a rename in `directory` durable, on systems that support it.
#[expect(
    clippy::disallowed_methods,
    reason = "a directory is opened to make a rename in it durable"
)]
fn sync_directory(directory: &Path) -> io::Result<()> {
    if cfg!(unix) { File::open(directory)?.sync_all() } else { Ok(()) }
}

/// Checked parts of a bundle, in the order of the archive.
pub(super) struct BundleParts<'a> {
    pub(super) blobs: BTreeMap<BlobDigest, BlobSource<'a>>,
    index: Vec<u8>,
    digest: BundleDigest,
    pub(super) catalog_digest: CatalogDigest,
}

pub(super) enum BlobSource<'a> {
    Bytes(&'a [u8]),
    Module(&'a ModuleContent),
    Manifest(Vec<u8>),
    Asset(&'a BundleAsset),
}

/// Destination of a bundle, with its path for messages.
pub(super) struct BundleOutput<'a> {
    pub(super) writer: &'a mut dyn Write,
    pub(super) path: &'a Path,
}

impl BundleOutput<'_> {
    pub(super) fn write_bytes(&mut self, bytes: &[u8]) -> Result<(), WriteError> {
        let failed =
            |source| WriteError::Io { action: "write", path: self.path.to_owned(), source };
        self.writer.write_all(bytes).map_err(failed)
    }

    fn write_member(&mut self, name: MemberName, bytes: &[u8]) -> Result<(), WriteError> {
        self.write_bytes(&header(name, bytes.len() as u64))?;
        self.write_bytes(bytes)?;
        self.pad(bytes.len() as u64)
    }

    fn pad(&mut self, size: u64) -> Result<(), WriteError> {
        self.write_bytes(&[0; BLOCK_BYTES as usize][..padding(size) as usize])
    }
}

impl<'a> BundleParts<'a> {
    pub(super) fn new(
        catalog: &'a [u8],
        components: &[(ComponentDigest, &'a [u8])],
        assets: &'a [BundleAsset],
        secrets: Option<&'a SecretLayer>,
    ) -> Result<Self, WriteError> {
        let sources = components.iter().map(|(digest, bytes)| (*digest, BlobSource::Bytes(bytes)));
        let parts = Self::of_sources(
            catalog_reference(catalog),
            catalog,
            sources.collect(),
            assets,
            secrets,
        )?;
        for (digest, bytes) in components {
            if !is_module(bytes) || ComponentDigest::of(bytes) != *digest {
                return Err(WriteError::NotComponent { digest: *digest });
            }
        }
        Ok(parts)
    }

    /// Like `new`, but reads no module: the engine has loaded each under its digest.
    pub(super) fn of_loaded(
        catalog: BlobReference<CatalogDigest>,
        text: &'a [u8],
        modules: &'a BTreeMap<ComponentDigest, ModuleContent>,
        assets: &'a [BundleAsset],
        secrets: Option<&'a SecretLayer>,
    ) -> Result<Self, WriteError> {
        let sources = modules.iter().map(|(digest, module)| (*digest, BlobSource::Module(module)));
        Self::of_sources(catalog, text, sources.collect(), assets, secrets)
    }

    fn of_sources(
        catalog: BlobReference<CatalogDigest>,
        text: &'a [u8],
        components: BTreeMap<ComponentDigest, BlobSource<'a>>,
        assets: &'a [BundleAsset],
        secrets: Option<&'a SecretLayer>,
    ) -> Result<Self, WriteError> {
        check_size("the catalog", catalog.size, MAX_CATALOG_BYTES)?;
        let catalog_digest = catalog.digest;
        let mut blobs = BTreeMap::from([(
            BlobDigest::from_bytes(*catalog_digest.bytes()),
            BlobSource::Bytes(text),
        )]);
        let components = add_components(&mut blobs, components)?;
        let assets = add_assets(&mut blobs, assets)?;
        let secrets = secrets.map(|layer| add_secrets(&mut blobs, layer)).transpose()?;
        let manifest = oci::render_manifest(&OciManifest { catalog, components, assets, secrets });
        let digest = BlobDigest::of(&manifest);
        let index = oci::render_index(BlobReference { digest, size: manifest.len() as u64 });
        blobs.insert(digest, BlobSource::Manifest(manifest));
        let parts = Self {
            blobs,
            index,
            digest: BundleDigest::from_bytes(*digest.bytes()),
            catalog_digest,
        };
        check_size("the bundle", parts.size(), MAX_BUNDLE_BYTES)?;
        Ok(parts)
    }

    pub(super) fn digest(&self) -> BundleDigest {
        self.digest
    }

    /// Returns the size of the whole archive, in bytes.
    fn size(&self) -> u64 {
        let member = |size: u64| BLOCK_BYTES + size.next_multiple_of(BLOCK_BYTES);
        let blobs: u64 = self.blobs.values().map(|blob| member(blob.size())).sum();
        blobs
            + member(self.index.len() as u64)
            + member(LAYOUT_CONTENT.len() as u64)
            + 2 * BLOCK_BYTES
    }

    pub(super) fn write_to(&self, output: &mut BundleOutput<'_>) -> Result<(), WriteError> {
        for (digest, blob) in &self.blobs {
            let name = MemberName::Blob(*digest);
            match blob {
                BlobSource::Bytes(bytes) => output.write_member(name, bytes)?,
                BlobSource::Module(module) => output.write_member(name, module.as_ref())?,
                BlobSource::Manifest(bytes) => output.write_member(name, bytes)?,
                BlobSource::Asset(asset) => write_asset(output, name, asset)?,
            }
        }
        output.write_member(MemberName::Index, &self.index)?;
        output.write_member(MemberName::Layout, LAYOUT_CONTENT)?;
        output.write_bytes(&[0; 2 * BLOCK_BYTES as usize])
    }
}

impl BlobSource<'_> {
    pub(super) fn size(&self) -> u64 {
        match self {
            Self::Bytes(bytes) => bytes.len() as u64,
            Self::Module(module) => module.size(),
            Self::Manifest(bytes) => bytes.len() as u64,
            Self::Asset(asset) => asset.size,
        }
    }
}

fn add_components<'a>(
    blobs: &mut BTreeMap<BlobDigest, BlobSource<'a>>,
    components: BTreeMap<ComponentDigest, BlobSource<'a>>,
) -> Result<Vec<BlobReference<ComponentDigest>>, WriteError> {
    check_count("components", components.len(), MAX_COMPONENTS)?;
    let mut references = Vec::new();
    for (digest, source) in components {
        check_size(format!("the component `{digest}`"), source.size(), MAX_COMPONENT_BYTES)?;
        references.push(BlobReference { digest, size: source.size() });
        blobs.insert(BlobDigest::from_bytes(*digest.bytes()), source);
    }
    Ok(references)
}

fn add_assets<'a>(
    blobs: &mut BTreeMap<BlobDigest, BlobSource<'a>>,
    assets: &'a [BundleAsset],
) -> Result<Vec<BlobReference<AssetDigest>>, WriteError> {
    let mut references = BTreeMap::new();
    for asset in assets {
        check_size(format_args!("the asset `{}`", asset.digest), asset.size, MAX_ASSET_BYTES)?;
        // The same asset may occur twice, or have the bytes of a component.
        let blob = blobs
            .entry(BlobDigest::from_bytes(*asset.digest.bytes()))
            .or_insert(BlobSource::Asset(asset));
        if blob.size() != asset.size {
            return Err(WriteError::AssetChanged { digest: asset.digest, from: None });
        }
        references.insert(asset.digest, asset.size);
    }
    check_count("assets", references.len(), MAX_ASSETS)?;
    Ok(references.into_iter().map(|(digest, size)| BlobReference { digest, size }).collect())
}

fn add_secrets<'a>(
    blobs: &mut BTreeMap<BlobDigest, BlobSource<'a>>,
    layer: &'a SecretLayer,
) -> Result<BlobReference<BlobDigest>, WriteError> {
    let bytes = layer.bytes();
    check_size("the secrets layer", bytes.len() as u64, MAX_SECRETS_BYTES)?;
    let digest = BlobDigest::of(bytes);
    blobs.insert(digest, BlobSource::Bytes(bytes));
    Ok(BlobReference { digest, size: bytes.len() as u64 })
}

fn write_asset(
    output: &mut BundleOutput<'_>,
    name: MemberName,
    asset: &BundleAsset,
) -> Result<(), WriteError> {
    output.write_bytes(&header(name, asset.size))?;
    write_content(output, asset)?;
    output.pad(asset.size)
}

pub(super) fn write_content(
    output: &mut BundleOutput<'_>,
    asset: &BundleAsset,
) -> Result<(), WriteError> {
    match &asset.content {
        AssetContent::Bytes(bytes) => copy_asset(output, asset, bytes.as_slice(), None),
        AssetContent::File(file) => {
            let failed =
                |source| WriteError::Io { action: "open", path: file.path.clone(), source };
            copy_asset(output, asset, (file.open)().map_err(failed)?, Some(&file.path))
        }
    }
}

/// Copies an asset, and checks that its size and digest are unchanged.
fn copy_asset(
    output: &mut BundleOutput<'_>,
    asset: &BundleAsset,
    mut content: impl Read,
    from: Option<&Path>,
) -> Result<(), WriteError> {
    let changed =
        || WriteError::AssetChanged { digest: asset.digest, from: from.map(Path::to_owned) };
    let mut hasher = Sha256::new();
    let mut buffer =
        vec![
            0;
            usize::try_from(asset.size).unwrap_or(COPY_BUFFER_BYTES).clamp(1, COPY_BUFFER_BYTES)
        ];
    let mut written = 0;
    loop {
        let count = match content.read(&mut buffer) {
            Ok(0) => break,
            Ok(count) => count,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            Err(source) => {
                let path = from.unwrap_or(output.path).to_owned();
                return Err(WriteError::Io { action: "read", path, source });
            }
        };
        written += count as u64;
        if written > asset.size {
            return Err(changed());
        }
        hasher.update(&buffer[..count]);
        output.write_bytes(&buffer[..count])?;
    }
    let same =
        written == asset.size && AssetDigest::from_bytes(hasher.finalize().into()) == asset.digest;
    if same { Ok(()) } else { Err(changed()) }
}

fn check_size(what: impl fmt::Display, size: u64, cap: u64) -> Result<(), WriteError> {
    if size > cap {
        Err(WriteError::TooLarge { what: what.to_string(), size, cap })
    } else {
        Ok(())
    }
}

fn check_count(kind: &'static str, count: usize, cap: usize) -> Result<(), WriteError> {
    if count > cap { Err(WriteError::TooMany { kind, count, cap }) } else { Ok(()) }
}

pub(super) fn catalog_reference(text: &[u8]) -> BlobReference<CatalogDigest> {
    BlobReference { digest: CatalogDigest::of(text), size: text.len() as u64 }
}
