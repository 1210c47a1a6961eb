//! File with the traces of one manifest, in the state directory.
//!
//! It has a header, one entry for each resource in catalog order, and a digest of both. A damaged
//! file counts as missing, and so does the file of another program, machine or root.

use std::fs::OpenOptions;
use std::io::{self, BufWriter, Write as _};
use std::ops::Range;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::PathBuf;

use runtime_model::ids::OwnerName;
use runtime_state::{StateLocation, machine};
use sha2::{Digest as _, Sha256};

use super::run::RunTrace;

/// Content of the file. Entries stay encoded until they are used, which saves most of their memory.
#[derive(Debug, Default)]
pub struct TraceFile {
    path: PathBuf,
    /// Identifies program, machine and root.
    origin: Option<String>,
    bytes: Vec<u8>,
    /// Positions of the address and of the trace of each resource.
    entries: Vec<[Range<usize>; 2]>,
    /// Trace of the last apply as a whole.
    pub run: Option<RunTrace>,
}

impl TraceFile {
    /// Reads the traces of `owner`. A missing file has none.
    pub fn read(location: &StateLocation, owner: &OwnerName) -> Self {
        let origin = executable_identity().ok().zip(machine(&location.root).ok());
        let origin = origin
            .map(|(program, machine)| format!("{program} {machine:?} {}", location.root.display()));
        let mut file = Self {
            path: location.directory.join(format!("traces-{owner}")),
            origin,
            ..Self::default()
        };
        file.load();
        file
    }

    #[expect(clippy::disallowed_methods, reason = "reads a file of the program's own directory")]
    fn load(&mut self) -> Option<()> {
        let bytes = std::fs::read(&self.path).ok()?;
        let (content, digest) = bytes.split_last_chunk::<32>()?;
        let (origin, rest) = postcard::take_from_bytes::<&str>(content).ok()?;
        if Some(origin) != self.origin.as_deref() || Sha256::digest(content).as_slice() != digest {
            return None;
        }
        let (run, mut rest) = postcard::take_from_bytes(rest).ok()?;
        let mut entries = Vec::new();
        while !rest.is_empty() {
            let mut next = || {
                let part: &[u8];
                (part, rest) = postcard::take_from_bytes(rest).ok()?;
                let end = content.len() - rest.len();
                Some(end - part.len()..end)
            };
            entries.push([next()?, next()?]);
        }
        (self.bytes, self.entries, self.run) = (bytes, entries, run);
        Some(())
    }

    /// Returns the number of resources.
    pub fn count(&self) -> usize {
        self.entries.len()
    }

    /// Returns the address of a resource and its encoded trace, which is empty if it has none.
    pub(super) fn entry(&self, index: usize) -> (&[u8], &[u8]) {
        self.entries[index].clone().map(|range| &self.bytes[range]).into()
    }

    /// Replaces the file. Logs a warning if that fails.
    pub(super) fn write<'t>(
        &self,
        run: Option<&RunTrace>,
        entries: impl Iterator<Item = (String, &'t [u8])>,
    ) {
        if let Err(error) = self.try_write(run, entries) {
            tracing::warn!(file = %self.path.display(), %error, "cannot store the traces of checks");
        }
    }

    /// Neither syncs nor renames, because a file that a crash damages counts as missing.
    #[expect(clippy::disallowed_methods, reason = "writes a file in the program's own directory")]
    fn try_write<'t>(
        &self,
        run: Option<&RunTrace>,
        entries: impl Iterator<Item = (String, &'t [u8])>,
    ) -> io::Result<()> {
        let origin = self
            .origin
            .as_ref()
            .ok_or_else(|| io::Error::other("cannot identify the program or the node"))?;
        let file = OpenOptions::new()
            .mode(0o600)
            .write(true)
            .create(true)
            .truncate(true)
            .open(&self.path)?;
        let (mut file, mut digest) = (BufWriter::with_capacity(256 << 10, file), Sha256::new());
        let header = postcard::to_allocvec(&(origin, run));
        for part in
            std::iter::once(header).chain(entries.map(|entry| postcard::to_allocvec(&entry)))
        {
            let part = part.map_err(io::Error::other)?;
            digest.update(&part);
            file.write_all(&part)?;
        }
        file.write_all(&digest.finalize())?;
        file.flush()
    }
}

/// Identifies the running executable by its version, file and modification time.
#[expect(clippy::disallowed_methods, reason = "looks at our own program")]
fn executable_identity() -> io::Result<String> {
    let file = std::fs::metadata("/proc/self/exe")?;
    let (seconds, nanoseconds) = (file.mtime(), file.mtime_nsec());
    Ok(format!(
        "{} {} {} {} {seconds}.{nanoseconds}",
        env!("CARGO_PKG_VERSION"),
        file.dev(),
        file.ino(),
        file.size()
    ))
}
