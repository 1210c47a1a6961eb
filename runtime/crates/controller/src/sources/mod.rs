//! Reads the files that a manifest names, from directories and `https` addresses. Only on the
//! controller.
//!
//! The command line limits the allowed sources, their size and their time. Sources are hashed
//! while they are copied and are never completely in memory. No partial file is left behind.
//!
//! Nothing here depends on manifests or resource types. Callers convert an [`AcquireError`] to a
//! message.

mod error;
mod fetch;
mod local;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

pub use error::{AcquireError, RedirectError};
pub use fetch::{Address, Logins, PrefixError, ProxySettings, S3Settings, UrlPrefix};
pub(crate) use local::LocalSources;
use runtime_model::digest::{AssetDigest, Checksum};
use sha2::{Digest as _, Sha256};

/// Default maximum size of a source, in bytes (1 GiB).
pub const DEFAULT_MAX_SIZE: u64 = 1 << 30;

/// Default timeout for one address.
pub const DEFAULT_TIMEOUT: Duration = Duration::from_secs(15 * 60);

/// Buffer size for reading sources, in bytes.
const READ_BUFFER_BYTES: usize = 32 << 10;

/// Allowed sources and limits.
#[derive(Debug, Clone)]
pub struct SourceSettings {
    /// Absolute paths of allowed directories, besides the manifest's own.
    pub directories: Vec<PathBuf>,
    /// Prefixes of allowed addresses.
    pub addresses: Vec<UrlPrefix>,
    /// Maximum size of one source, in bytes.
    pub max_size: u64,
    /// Timeout for one address, including all retries.
    pub timeout: Duration,
    /// PEM file with trusted certificates, in addition to the system's.
    pub ca_file: Option<PathBuf>,
    pub proxy: ProxySettings,
    pub logins: Logins,
    pub s3: S3Settings,
    /// Checksums from the lock file, by address.
    pub pins: BTreeMap<String, AssetDigest>,
}

impl Default for SourceSettings {
    fn default() -> Self {
        Self {
            directories: Vec::new(),
            addresses: Vec::new(),
            max_size: DEFAULT_MAX_SIZE,
            timeout: DEFAULT_TIMEOUT,
            ca_file: None,
            proxy: ProxySettings::default(),
            logins: Logins::default(),
            s3: S3Settings::default(),
            pins: BTreeMap::new(),
        }
    }
}

/// Directories for fetched files.
#[derive(Debug, Clone, Default)]
pub struct DownloadDirectories {
    /// Cache directory, where files stay for later runs.
    pub cache: Option<PathBuf>,
    /// Parent of a temporary directory for this process, if the cache is not usable.
    pub scratch: PathBuf,
}

/// A source that was read and hashed.
#[derive(Debug, Clone)]
pub struct AcquiredSource {
    pub digest: AssetDigest,
    /// Size in bytes.
    pub size: u64,
    /// Access to the content.
    pub stored: StoredSource,
}

/// Opens the content for reading from the start.
type OpenContent = dyn Fn() -> io::Result<Box<dyn Read + Send>> + Send + Sync;

/// Location of the content. Readers must hash it again, because a file can change.
#[derive(Clone)]
pub struct StoredSource {
    /// Path, for messages.
    pub path: PathBuf,
    /// Opens the content for reading from the start.
    pub open: Arc<OpenContent>,
}

impl fmt::Debug for StoredSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.path, f)
    }
}

/// Access to the sources that a manifest names.
pub trait Acquire: Send + Sync {
    /// Checks that `address` may be fetched, by its text alone.
    fn permits(&self, address: &str) -> Result<(), AcquireError>;

    /// Reads and hashes the file at `path`, relative to the manifest's directory.
    fn local(&self, path: &str) -> Result<AcquiredSource, AcquireError>;

    /// Packs the directory at `path` as a tar archive. Reads a file like [`local`](Self::local).
    fn directory(&self, path: &str) -> Result<AcquiredSource, AcquireError>;

    /// Returns the checksum of an address for which the manifest has none, if the lock file has it.
    fn pinned(&self, address: &str) -> Option<AssetDigest>;

    /// Fetches the content at `address`, which must have this checksum.
    ///
    /// # Errors
    /// If it is not allowed, cannot be fetched, or has another checksum.
    fn fetch(&self, address: &str, checksum: Checksum) -> Result<AcquiredSource, AcquireError>;
}

/// Receives the progress of downloads, to display it.
pub trait DownloadProgress: Send + Sync {
    /// A download starts or restarts. `size` is the total size in bytes, if the server reports it.
    fn begun(&self, address: &str, size: Option<u64>);

    /// Total number of bytes received so far.
    fn received(&self, bytes: u64);

    /// The download ended, with or without success.
    fn ended(&self);
}

/// Ignores all progress.
#[derive(Debug, Clone, Copy, Default)]
pub struct NoProgress;

impl DownloadProgress for NoProgress {
    fn begun(&self, _address: &str, _size: Option<u64>) {}

    fn received(&self, _bytes: u64) {}

    fn ended(&self) {}
}

/// Reads sources within the limits of its settings.
pub struct Acquirer {
    local: LocalSources,
    fetcher: fetch::Fetcher,
    pins: BTreeMap<String, AssetDigest>,
    /// Addresses for which the manifest has no checksum.
    unchecked: Mutex<BTreeSet<String>>,
}

impl Acquirer {
    /// Creates an acquirer for a manifest in `directory`, an absolute path. Does not fetch
    /// anything yet.
    ///
    /// # Errors
    /// If an allowed directory cannot be opened.
    pub fn new(
        directory: &Path,
        settings: SourceSettings,
        directories: DownloadDirectories,
        progress: Arc<dyn DownloadProgress>,
    ) -> Result<Self, AcquireError> {
        let local = LocalSources::new(directory, &settings)?;
        let pins = settings.pins.clone();
        Ok(Self {
            local,
            fetcher: fetch::Fetcher::new(settings, directories, progress),
            pins,
            unchecked: Mutex::default(),
        })
    }

    /// Returns the addresses for which a compilation has asked the lock file.
    pub fn unchecked(&self) -> BTreeSet<String> {
        self.unchecked.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Downloads an address to the cache, and returns the checksum of what it has now.
    pub fn checksum_of(&self, address: &str) -> Result<AssetDigest, AcquireError> {
        self.fetcher.fetch_without_checksum(address)
    }
}

impl Acquire for Acquirer {
    fn permits(&self, address: &str) -> Result<(), AcquireError> {
        self.fetcher.parse_allowed_address(address).map(|_| ())
    }

    fn local(&self, path: &str) -> Result<AcquiredSource, AcquireError> {
        self.local.acquire(path)
    }

    fn directory(&self, path: &str) -> Result<AcquiredSource, AcquireError> {
        self.local.pack(path)
    }

    fn pinned(&self, address: &str) -> Option<AssetDigest> {
        self.unchecked.lock().unwrap_or_else(PoisonError::into_inner).insert(address.to_owned());
        self.pins.get(address).copied()
    }

    fn fetch(&self, address: &str, checksum: Checksum) -> Result<AcquiredSource, AcquireError> {
        self.fetcher.fetch(address, checksum)
    }
}

/// Returns true if `source` is an address, not a path: it starts with any scheme and `://`.
pub fn is_address(source: &str) -> bool {
    let is_scheme = |scheme: &str| {
        scheme.starts_with(|c: char| c.is_ascii_alphabetic())
            && scheme.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+-.".contains(&byte))
    };
    source.split_once("://").is_some_and(|(scheme, _)| is_scheme(scheme))
}

/// Returns the digest and size of the content.
///
/// # Errors
/// If it cannot be read, or has more than `max_size` bytes.
fn hash(mut content: impl Read, max_size: u64) -> Result<(AssetDigest, u64), AcquireError> {
    let mut hasher = Sha256::new();
    let mut buffer = vec![0; READ_BUFFER_BYTES];
    let mut size = 0;
    loop {
        let count = match content.read(&mut buffer) {
            Ok(0) => return Ok((AssetDigest::from_bytes(hasher.finalize().into()), size)),
            Ok(count) => count,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            Err(error) => return Err(AcquireError::Unreadable(error)),
        };
        size += count as u64;
        if size > max_size {
            return Err(AcquireError::TooLarge { limit: max_size });
        }
        hasher.update(&buffer[..count]);
    }
}
