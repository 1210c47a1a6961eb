//! Fetches `https` and `s3` addresses. Each address and redirect must have an allowed prefix. Content is
//! verified by checksum, and cached by digest.

mod address;
mod cache;
mod client;
mod download;
mod login;
mod s3;

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

pub use address::{Address, PrefixError, UrlPrefix};
use cache::DownloadCache;
use client::Client;
pub use login::Logins;
pub use runtime_distribution::http::ProxySettings;
use runtime_distribution::http::{CertificatesError, trusted_roots};
use runtime_model::digest::{AssetDigest, Checksum};
pub use s3::S3Settings;

use super::{
    AcquireError, AcquiredSource, DownloadDirectories, DownloadProgress, SourceSettings,
    StoredSource,
};

/// Fetches addresses. Opens the cache and loads certificates only for the first fetch.
pub(super) struct Fetcher {
    settings: SourceSettings,
    directories: DownloadDirectories,
    progress: Arc<dyn DownloadProgress>,
    session: Mutex<Option<Arc<FetchSession>>>,
}

/// State that all fetches of a process share.
struct FetchSession {
    client: Client,
    cache: Arc<DownloadCache>,
}

impl Fetcher {
    pub(super) fn new(
        settings: SourceSettings,
        directories: DownloadDirectories,
        progress: Arc<dyn DownloadProgress>,
    ) -> Self {
        Self { settings, directories, progress, session: Mutex::default() }
    }

    /// Parses the address and checks that it is allowed.
    pub(super) fn parse_allowed_address(&self, text: &str) -> Result<Address, AcquireError> {
        let address =
            Address::parse(text).map_err(|reason| AcquireError::NotAnAddress { reason })?;
        if address.is_s3() && crate::Project::is_untrusted() {
            return Err(AcquireError::S3Refused { user: "a project under `--untrusted`" });
        }
        if self.settings.addresses.iter().any(|prefix| prefix.covers(&address)) {
            Ok(address)
        } else {
            Err(AcquireError::NotAllowed { prefix: address.suggested_prefix() })
        }
    }

    pub(super) fn fetch(
        &self,
        text: &str,
        expected: Checksum,
    ) -> Result<AcquiredSource, AcquireError> {
        // Check this before the cache. Otherwise the result would depend on earlier runs.
        let address = self.parse_allowed_address(text)?;
        let session = self.session()?;
        let known = session.cache.digest_of(expected);
        let cached =
            known.map(|digest| session.cache.size(digest, self.settings.max_size)).transpose()?;
        let (checksum, size) = match known.zip(cached.flatten()) {
            Some(cached) => cached,
            None => self.download(&session, &address, Some(expected))?,
        };
        if known != Some(checksum) {
            session
                .cache
                .note_digest(expected, checksum)
                .map_err(|source| AcquireError::Store { source })?;
        }
        let cache = Arc::clone(&session.cache);
        let open = move || cache.open_file(checksum);
        let stored = StoredSource { path: session.cache.path(checksum), open: Arc::new(open) };
        Ok(AcquiredSource { digest: checksum, size, stored })
    }

    /// Downloads an address whose checksum is not known, and returns that.
    pub(super) fn fetch_without_checksum(&self, text: &str) -> Result<AssetDigest, AcquireError> {
        let address = self.parse_allowed_address(text)?;
        self.download(&*self.session()?, &address, None).map(|(checksum, _)| checksum)
    }

    fn download(
        &self,
        session: &FetchSession,
        address: &Address,
        checksum: Option<Checksum>,
    ) -> Result<(AssetDigest, u64), AcquireError> {
        let limits = download::DownloadLimits {
            max_size: self.settings.max_size,
            timeout: self.settings.timeout,
            deadline: Instant::now() + self.settings.timeout,
        };
        let mut part =
            session.cache.create_partial_file().map_err(|source| AcquireError::Store { source })?;
        let allowed =
            |next: &Address| self.settings.addresses.iter().any(|prefix| prefix.covers(next));
        let source =
            client::DownloadSource { client: &session.client, address, allows_redirect: &allowed };
        let downloaded =
            download::run(&source, &limits, self.progress.as_ref(), part.as_file_mut());
        self.progress.ended();
        let (found, size) = downloaded?;
        if let Some(expected) = checksum {
            let found =
                expected.of_asset(found, || part.reopen()).map_err(AcquireError::Unreadable)?;
            if found != expected {
                return Err(AcquireError::Mismatch { found });
            }
        }
        session.cache.put(part, found).map_err(|source| AcquireError::Store { source })?;
        Ok((found, size))
    }

    fn session(&self) -> Result<Arc<FetchSession>, AcquireError> {
        let mut session = self.session.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(session) = &*session {
            return Ok(Arc::clone(session));
        }
        let roots = trusted_roots(self.settings.ca_file.as_deref()).map_err(
            |CertificatesError { path, reason }| AcquireError::Certificates { path, reason },
        )?;
        let new_session = Arc::new(FetchSession {
            client: Client::new(
                roots,
                self.settings.proxy.clone(),
                self.settings.logins.clone(),
                self.settings.s3.clone(),
            ),
            cache: Arc::new(
                DownloadCache::open(&self.directories)
                    .map_err(|source| AcquireError::Store { source })?,
            ),
        });
        Ok(Arc::clone(session.insert(new_session)))
    }
}
