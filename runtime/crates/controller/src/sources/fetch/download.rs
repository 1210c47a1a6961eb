//! Downloads a body to a file. Hashes it on the way, limits size and time, and resumes broken
//! connections.

use std::fs::File;
use std::io::{self, Read, Seek as _, SeekFrom, Write as _};
use std::time::{Duration, Instant};

use runtime_model::digest::AssetDigest;
use sha2::{Digest as _, Sha256};

use super::client::{DownloadSource, HttpResponse, RemainingRange};
use super::{AcquireError, DownloadProgress};
use crate::sources::READ_BUFFER_BYTES;

/// Maximum number of attempts to resume a download.
const MAX_RESUMES: u32 = 5;

/// Delay before the first attempt to resume. It doubles for each further one.
const INITIAL_RESUME_DELAY: Duration = Duration::from_millis(100);

/// Tolerance for connections that time out slightly before the deadline.
const TIMER_TOLERANCE: Duration = Duration::from_millis(5);

/// Limits of one download.
pub(super) struct DownloadLimits {
    pub(super) max_size: u64,
    pub(super) timeout: Duration,
    pub(super) deadline: Instant,
}

/// Reason why an attempt ended early.
enum DownloadFailure {
    /// A retry cannot help.
    Final(AcquireError),
    /// A retry may help.
    Broken(String),
}

/// Part of the body that is already in the file.
struct PartialDownload<'a> {
    file: &'a mut File,
    hasher: Sha256,
    size: u64,
    total: Option<u64>,
    validator: Option<String>,
}

/// Downloads to `file`, which must be empty. Returns the digest and size of the content.
pub(super) fn run(
    source: &DownloadSource<'_>,
    limits: &DownloadLimits,
    progress: &dyn DownloadProgress,
    file: &mut File,
) -> Result<(AssetDigest, u64), AcquireError> {
    let mut received =
        PartialDownload { file, hasher: Sha256::new(), size: 0, total: None, validator: None };
    let mut resumes = 0;
    loop {
        let reason = match attempt(source, limits, progress, &mut received, resumes > 0) {
            Ok(()) => return received.finish(),
            Err(DownloadFailure::Final(error)) => return Err(error),
            Err(DownloadFailure::Broken(reason)) => reason,
        };
        tracing::debug!(address = %source.address, received = received.size, reason, "download interrupted");
        if resumes == MAX_RESUMES {
            return Err(AcquireError::BrokenOff { received: received.size, resumes, reason });
        }
        limits.wait(INITIAL_RESUME_DELAY * 2_u32.pow(resumes))?;
        resumes += 1;
    }
}

fn attempt(
    source: &DownloadSource<'_>,
    limits: &DownloadLimits,
    progress: &dyn DownloadProgress,
    received: &mut PartialDownload<'_>,
    is_retry: bool,
) -> Result<(), DownloadFailure> {
    let rest = received.remaining_range();
    let response = source.send(rest.as_ref(), limits.deadline).map_err(|error| {
        if limits.is_past_deadline() {
            DownloadFailure::Final(limits.timeout_error())
        } else if rest.is_some() && matches!(error, AcquireError::Status { status: 206 | 416 }) {
            // The server cannot send the rest. Start from the beginning.
            received.validator = None;
            DownloadFailure::Broken(error.to_string())
        } else if is_retry && error.is_transient() {
            DownloadFailure::Broken(error.to_string())
        } else {
            DownloadFailure::Final(error)
        }
    })?;
    if response.total.is_some_and(|total| total > limits.max_size) {
        return Err(DownloadFailure::Final(AcquireError::TooLarge { limit: limits.max_size }));
    }
    received.begin(&response).map_err(store_failed)?;
    progress.begun(&source.address.without_query(), received.total);
    progress.received(received.size);
    copy(response.body, limits, progress, received)
}

fn copy(
    mut body: Box<dyn Read>,
    limits: &DownloadLimits,
    progress: &dyn DownloadProgress,
    received: &mut PartialDownload<'_>,
) -> Result<(), DownloadFailure> {
    let mut buffer = vec![0; READ_BUFFER_BYTES];
    loop {
        let count = match body.read(&mut buffer) {
            Ok(0) => break,
            Ok(count) => count,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            Err(_) if limits.is_past_deadline() => {
                return Err(DownloadFailure::Final(limits.timeout_error()));
            }
            Err(error) => return Err(DownloadFailure::Broken(error.to_string())),
        };
        if received.size + count as u64 > limits.max_size {
            return Err(DownloadFailure::Final(AcquireError::TooLarge { limit: limits.max_size }));
        }
        received.add(&buffer[..count]).map_err(store_failed)?;
        progress.received(received.size);
        if limits.is_past_deadline() {
            return Err(DownloadFailure::Final(limits.timeout_error()));
        }
    }
    match received.total {
        Some(total) if received.size < total => Err(DownloadFailure::Broken(format!(
            "the server closed the connection before it sent all {total} bytes"
        ))),
        _ => Ok(()),
    }
}

fn store_failed(source: io::Error) -> DownloadFailure {
    DownloadFailure::Final(AcquireError::Store { source })
}

impl PartialDownload<'_> {
    /// Returns the missing range. `None` to request the whole body.
    fn remaining_range(&self) -> Option<RemainingRange> {
        if self.size == 0 {
            return None;
        }
        let validator = self.validator.clone()?;
        Some(RemainingRange { offset: self.size, validator })
    }

    /// Starts the next part. Discards the content unless the response continues it.
    fn begin(&mut self, response: &HttpResponse) -> io::Result<()> {
        if response.offset == 0 {
            self.file.set_len(0)?;
            self.file.seek(SeekFrom::Start(0))?;
            self.hasher = Sha256::new();
            self.size = 0;
        }
        self.total = response.total;
        self.validator.clone_from(&response.validator);
        Ok(())
    }

    fn add(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.file.write_all(bytes)?;
        self.hasher.update(bytes);
        self.size += bytes.len() as u64;
        Ok(())
    }

    fn finish(self) -> Result<(AssetDigest, u64), AcquireError> {
        self.file.sync_all().map_err(|source| AcquireError::Store { source })?;
        Ok((AssetDigest::from_bytes(self.hasher.finalize().into()), self.size))
    }
}

impl DownloadLimits {
    /// Returns true if the deadline has passed, or is closer than the timer tolerance.
    fn is_past_deadline(&self) -> bool {
        Instant::now() + TIMER_TOLERANCE >= self.deadline
    }

    fn timeout_error(&self) -> AcquireError {
        AcquireError::TimedOut { limit: self.timeout }
    }

    fn wait(&self, time: Duration) -> Result<(), AcquireError> {
        let left = self.deadline.saturating_duration_since(Instant::now());
        std::thread::sleep(time.min(left));
        if self.is_past_deadline() { Err(self.timeout_error()) } else { Ok(()) }
    }
}
