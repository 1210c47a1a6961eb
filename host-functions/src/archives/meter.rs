//! Limits for reading an archive. They count the bytes read, since the sizes in an archive may be
//! wrong.

use std::cell::{Cell, RefCell};
use std::io::{self, Read};
use std::time::Instant;

use host_access::text::escape;

use crate::context::check_deadline;
use crate::error::HostCallError;

/// Maximum size of the whole content, in bytes.
const MAX_CONTENT: u64 = 64 << 30;

/// Content that every archive may have, regardless of its own size.
const FREE_CONTENT: u64 = 256 << 20;

/// Maximum content for each byte of the archive beyond that. Real archives stay far below.
const MAX_RATIO: u64 = 200;

/// Maximum size of the headers of one member, in bytes.
const MAX_HEADERS: u64 = 1 << 20;

/// Counts what is read from an archive, and stops at a limit.
pub(super) struct Meter {
    deadline: Instant,
    left: Cell<u64>,
    /// Bytes left for the headers of the next member. `None` while content is read.
    headers: Cell<Option<u64>>,
    /// Reason why a read was stopped. Decoders only pass on the message of an error.
    stopped: RefCell<Option<HostCallError>>,
}

impl Meter {
    /// Creates the limits for an archive of `size` bytes.
    pub(super) fn new(size: u64, deadline: Instant) -> Self {
        let left = size.saturating_mul(MAX_RATIO).saturating_add(FREE_CONTENT).min(MAX_CONTENT);
        Self {
            deadline,
            left: Cell::new(left),
            headers: Cell::new(None),
            stopped: RefCell::default(),
        }
    }

    /// Starts to read the headers of a member. Decoders keep them in memory.
    pub(super) fn begin_headers(&self) {
        self.headers.set(Some(MAX_HEADERS));
    }

    /// Returns the number of bytes since `begin_headers`.
    pub(super) fn header_bytes(&self) -> u64 {
        MAX_HEADERS - self.headers.get().unwrap_or(MAX_HEADERS)
    }

    /// Starts to read content.
    pub(super) fn begin_content(&self) {
        self.headers.set(None);
    }

    /// Converts an error from reading the archive.
    pub(super) fn failed(&self, error: impl std::fmt::Display) -> HostCallError {
        let damaged = || {
            HostCallError::invalid(format!(
                "the archive is damaged or truncated: {}",
                escape(&error.to_string())
            ))
        };
        self.stopped.take().unwrap_or_else(damaged)
    }

    fn count(&self, bytes: usize) -> Result<(), HostCallError> {
        check_deadline(self.deadline)?;
        let bytes = bytes as u64;
        let too_large = |what: &str| HostCallError::TooLarge(format!("the archive has {what}"));
        let left = self
            .left
            .get()
            .checked_sub(bytes)
            .ok_or_else(|| too_large("too much content for its size"))?;
        self.left.set(left);
        if let Some(headers) = self.headers.get() {
            let headers = headers
                .checked_sub(bytes)
                .ok_or_else(|| too_large("headers of more than 1 MiB for one member"))?;
            self.headers.set(Some(headers));
        }
        Ok(())
    }
}

/// Reader whose bytes a [`Meter`] counts.
pub(super) struct MeteredReader<'m, R> {
    pub(super) reader: R,
    pub(super) meter: &'m Meter,
}

impl<R: Read> Read for MeteredReader<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.reader.read(buffer)?;
        self.meter.count(count).map_err(|error| {
            let text = error.to_string();
            *self.meter.stopped.borrow_mut() = Some(error);
            io::Error::other(text)
        })?;
        Ok(count)
    }
}
