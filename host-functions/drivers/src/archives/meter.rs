//! Limits for reading an archive. They count the bytes read, since the sizes in an archive may be
//! wrong.

use std::cell::{Cell, RefCell};
use std::io::{self, Read};
use std::time::Instant;

use host_access::text::escape;
use host_base::error::{HostCallError, check_deadline};

/// Maximum size of the whole content, in bytes.
const MAX_CONTENT_BYTES: u64 = 64 << 30;

/// Content that every archive may have, regardless of its own size.
const BASE_CONTENT_BYTES: u64 = 256 << 20;

/// Maximum content for each byte of the archive beyond that. Real archives stay far below.
const MAX_COMPRESSION_RATIO: u64 = 200;

/// Maximum size of the headers of one member, in bytes.
const MAX_HEADER_BYTES: u64 = 1 << 20;

/// Counts what is read from an archive, and stops at a limit.
pub struct Meter {
    deadline: Instant,
    remaining_bytes: Cell<u64>,
    /// Bytes left for the headers of the next member. `None` while content is read.
    remaining_header_bytes: Cell<Option<u64>>,
    /// Reason why a read was stopped. Decoders only pass on the message of an error.
    stop_reason: RefCell<Option<HostCallError>>,
}

impl Meter {
    /// Creates the limits for an archive of `size` bytes.
    pub fn new(size: u64, deadline: Instant) -> Self {
        let remaining_bytes = size
            .saturating_mul(MAX_COMPRESSION_RATIO)
            .saturating_add(BASE_CONTENT_BYTES)
            .min(MAX_CONTENT_BYTES);
        Self {
            deadline,
            remaining_bytes: Cell::new(remaining_bytes),
            remaining_header_bytes: Cell::new(None),
            stop_reason: RefCell::default(),
        }
    }

    /// Starts to read the headers of a member. Decoders keep them in memory.
    pub fn begin_headers(&self) {
        self.remaining_header_bytes.set(Some(MAX_HEADER_BYTES));
    }

    /// Returns the number of bytes since `begin_headers`.
    pub fn header_bytes(&self) -> u64 {
        MAX_HEADER_BYTES - self.remaining_header_bytes.get().unwrap_or(MAX_HEADER_BYTES)
    }

    /// Starts to read content.
    pub fn begin_content(&self) {
        self.remaining_header_bytes.set(None);
    }

    /// Converts an error from reading the archive.
    pub fn read_error(&self, error: impl std::fmt::Display) -> HostCallError {
        let damaged = || {
            HostCallError::invalid(format!(
                "the archive is damaged or truncated: {}",
                escape(&error.to_string())
            ))
        };
        self.stop_reason.take().unwrap_or_else(damaged)
    }

    fn count(&self, bytes: usize) -> Result<(), HostCallError> {
        check_deadline(self.deadline)?;
        let bytes = bytes as u64;
        let too_large = |what: &str| HostCallError::TooLarge(format!("the archive has {what}"));
        let remaining_bytes = self
            .remaining_bytes
            .get()
            .checked_sub(bytes)
            .ok_or_else(|| too_large("too much content for its size"))?;
        self.remaining_bytes.set(remaining_bytes);
        if let Some(headers) = self.remaining_header_bytes.get() {
            let headers = headers
                .checked_sub(bytes)
                .ok_or_else(|| too_large("headers of more than 1 MiB for one member"))?;
            self.remaining_header_bytes.set(Some(headers));
        }
        Ok(())
    }
}

/// Reader whose bytes a [`Meter`] counts.
pub struct MeteredReader<'m, R> {
    pub reader: R,
    pub meter: &'m Meter,
}

impl<R: Read> Read for MeteredReader<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.reader.read(buffer)?;
        self.meter.count(count).map_err(|error| {
            let text = error.to_string();
            *self.meter.stop_reason.borrow_mut() = Some(error);
            io::Error::other(text)
        })?;
        Ok(count)
    }
}
