//! Reads metadata, digests and content of objects.

use std::collections::HashSet;
use std::sync::{Mutex, PoisonError};
use std::time::{Instant, SystemTime};

use host_access::digest::Digest;
use host_access::{AccessRequest, AssetName};
use host_base::error::{HostCallError, check_deadline};
use host_base::files::CHUNK_BYTES;
use host_base::files::extended::ExtendedAttributes;
use host_base::files::object::{
    ContentName, FileHandle, FileKind, LastObservation, Observation, Obstacles,
};
use host_base::files::resolved_path::ResolvedPath;
use host_base::tree::identity::{FileIdentity, StatFingerprint};
use host_base::tree::secret_files::SecretFile;
use rustix::fd::{AsFd as _, OwnedFd};
use rustix::fs::{FileType, Mode, OFlags, Stat};
use rustix::io::Errno;
use sha2::{Digest as _, Sha256};

use super::known_content::KnownContent;
use super::locate::PathLookup;
use super::undo::open_existing_file;
use super::{Detail, MAX_READ_BYTES, MIN_CHUNK_BYTES};
use crate::shared::context::HostContext;
use crate::shared::node::Node;
use crate::shared::trace::UnconcealedFile;

/// Maximum number of attempts to read a file that keeps changing.
const MAX_READ_ATTEMPTS: u32 = 3;

impl HostContext {
    /// Implements `object.observe`. The caller has authorized the request.
    pub(super) fn observe_object(
        &mut self,
        request: &AccessRequest,
        object: &FileHandle,
        detail: Detail,
    ) -> Result<Option<Observation>, HostCallError> {
        let PathLookup::Resolved(resolved, mut found) = self.locate(request, &object.path)? else {
            object.last_observation.set(LastObservation::Absent);
            return Ok(None);
        };
        for _ in 0..MAX_READ_ATTEMPTS {
            let Some(stat) = found else {
                object.last_observation.set(LastObservation::Absent);
                return Ok(None);
            };
            if let Some(observation) = self.describe(&resolved, &stat, detail)? {
                object.last_observation.set(LastObservation::from(Some(&stat)));
                if matches!(observation.digest, Some(ContentName::Asset(AssetName::Secret(_)))) {
                    self.mark_found_secret(&object.path, &resolved)?;
                }
                self.note_exposed_secret(&object.path, &resolved, &observation)?;
                if detail.removal {
                    let _ = self.find_removable(request, object, true)?;
                }
                return Ok(Some(observation));
            }
            found = self.guarded_stat(request, &resolved)?;
        }
        Err(HostCallError::Busy(format!(
            "`{}` keeps changing while it is read",
            resolved.display_path
        )))
    }

    /// Returns the observation of the object that `stat` describes, or `None` if it has changed
    /// since.
    fn describe(
        &mut self,
        resolved: &ResolvedPath,
        stat: &Stat,
        detail: Detail,
    ) -> Result<Option<Observation>, HostCallError> {
        let kind = FileKind::of(stat)?;
        let mut found = observation(kind, stat);
        found.obstacles.mounted = resolved.is_mount_point();
        let handle =
            || resolved.handle().map(|opened| opened.filter(|(_, now)| is_same_object(now, stat)));
        if kind == FileKind::Symlink {
            let Some((link, _)) = handle()? else { return Ok(None) };
            let target = rustix::fs::readlinkat(&link, "", Vec::new());
            found.target = Some(
                target
                    .map_err(|errno| resolved.failed("reading the symbolic link", errno))?
                    .into_bytes(),
            );
        }
        if kind != FileKind::File {
            return Ok(Some(found));
        }
        let secret = self.find_secret_mark(resolved, stat);
        let is_concealed = self.permissions().conceals_content();
        let has_access_list = secret.is_some()
            && handle()?
                .is_some_and(|(file, _)| host_base::files::takeover::has_named_entries(file));
        let mut file = UnconcealedFile {
            size: found.size,
            digest: None,
            mark: secret.clone(),
            has_access_list,
        };
        if detail.digest {
            let Some(digest) = self.digest(resolved, stat)? else { return Ok(None) };
            found.digest = Some(self.content_name(digest, is_concealed, secret.as_ref()));
            file.digest = Some(digest);
        }
        if let Some(tracer) = &mut self.tracer {
            tracer.file = Some(file);
        }
        if !self.node().root().may_set_capabilities() {
            let Some((file, _)) = handle()? else { return Ok(None) };
            found.obstacles.loses_capabilities =
                ExtendedAttributes::of(resolved, file.as_fd())?.has_capabilities();
        }
        if is_concealed || secret.is_some_and(|file| !self.may_read_secret(&file.path)) {
            found.size = 0;
        }
        Ok(Some(found))
    }

    /// Returns the digest of the regular file that `stat` describes, or `None` if it has changed
    /// since. A repeated check does not read a file that has not changed.
    fn digest(
        &mut self,
        resolved: &ResolvedPath,
        stat: &Stat,
    ) -> Result<Option<Digest>, HostCallError> {
        let known = self.tracer.as_ref().and_then(|tracer| tracer.content?.digest_of(stat));
        if known.is_some() {
            return Ok(known);
        }
        self.node().record_file_read(stat);
        let begun = SystemTime::now();
        let Some(file) = open_file(resolved, stat)? else { return Ok(None) };
        let digest = digest_of(resolved, &file, stat, self.deadline())?;
        if let Some(tracer) = &mut self.tracer {
            tracer.content =
                digest.and_then(|digest| KnownContent::new(&file, stat, digest, begun));
        }
        Ok(digest)
    }

    /// Returns the name that the guest gets for content with this digest. If the content may be
    /// sensitive, the name only reveals a match with one of the resource's own assets.
    fn content_name(
        &self,
        found: Digest,
        is_concealed: bool,
        mark: Option<&SecretFile>,
    ) -> ContentName {
        let plain = AssetName::Plain(found);
        if !is_concealed && mark.is_none() {
            return ContentName::Asset(plain);
        }
        // A comparison with other secrets would let the guest try guesses without a limit.
        let permissions = self.permissions();
        let is_of_other_resource = mark.is_some_and(|mark| self.is_kept_from_module(mark));
        let may_be_written = |slot: &&str| {
            permissions.allows_form(slot, &host_access::SecretForm::Plain)
                && !(is_of_other_resource && permissions.is_derived(slot))
        };
        let is_found = |slot: &&str| {
            let bytes = self.assets().secret(slot);
            bytes.is_some_and(|bytes| Digest(Sha256::digest(bytes.as_slice()).into()) == found)
        };
        if let Some(slot) = self.permissions().secrets().filter(may_be_written).find(is_found) {
            return ContentName::Asset(AssetName::Secret(slot.to_owned()));
        }
        if !is_of_other_resource && self.permissions().assets.contains_key(&plain) {
            ContentName::Asset(plain)
        } else {
            ContentName::Hidden
        }
    }

    /// Implements `object.read`. The caller has authorized the request.
    pub(super) fn read_object(
        &mut self,
        request: &AccessRequest,
        object: &FileHandle,
        offset: u64,
        length: u32,
    ) -> Result<Vec<u8>, HostCallError> {
        let resolved =
            self.locate(request, &object.path)?.existing().ok_or(HostCallError::NotFound)?;
        let (_handle, stat) = resolved.handle()?.ok_or(HostCallError::NotFound)?;
        self.guard(request, &stat)?;
        resolved.require_kind(&stat, FileKind::File)?;
        let file = open_existing_file(&resolved, &stat)?;
        self.node().record_file_read(&stat);
        self.authorize_secret_read(request, &resolved, &stat)?;
        let bytes = read_at(&resolved, &file, offset, length.min(MAX_READ_BYTES) as usize)?;
        let is_content =
            |slot: &String| self.assets().secret(slot).is_some_and(|value| *value == bytes);
        if self.revealed_slots.iter().any(is_content) {
            self.mark_found_secret(&object.path, &resolved)?;
        }
        // Another resource may have written a secret into the file meanwhile.
        self.authorize_secret_read(request, &resolved, &stat).map(|()| bytes)
    }

    /// Returns true if the object is a file that holds a secret. The caller has authorized the
    /// request.
    pub(super) fn holds_secret(
        &mut self,
        request: &AccessRequest,
        object: &FileHandle,
    ) -> Result<bool, HostCallError> {
        let PathLookup::Resolved(resolved, Some(stat)) = self.locate(request, &object.path)? else {
            return Ok(false);
        };
        Ok(self.find_secret_mark(&resolved, &stat).is_some())
    }
}

#[allow(clippy::useless_conversion, reason = "the number of links is narrower on some machines")]
fn observation(kind: FileKind, stat: &Stat) -> Observation {
    // Both change with the entries of a directory, and each such change would invalidate its trace.
    let (size, links) =
        if kind == FileKind::Directory { (0, 1) } else { (stat.st_size, stat.st_nlink) };
    Observation {
        kind,
        owner: stat.st_uid,
        group: stat.st_gid,
        mode: stat.st_mode & 0o7777,
        size: u64::try_from(size).unwrap_or(0),
        links: links.into(),
        target: None,
        digest: None,
        obstacles: Obstacles::default(),
    }
}

/// Returns the digest of the regular file that `stat` describes, or `None` if it has changed since.
pub(super) fn digest_of(
    resolved: &ResolvedPath,
    file: &OwnedFd,
    stat: &Stat,
    deadline: Instant,
) -> Result<Option<Digest>, HostCallError> {
    let mut hash = Sha256::new();
    // The file may have grown, or not report its size.
    let mut buffer = vec![
        0;
        usize::try_from(stat.st_size)
            .unwrap_or(CHUNK_BYTES)
            .clamp(MIN_CHUNK_BYTES, CHUNK_BYTES)
    ];
    loop {
        check_deadline(deadline)?;
        match rustix::io::read(file, &mut buffer) {
            Ok(0) => break,
            Ok(count) => hash.update(&buffer[..count]),
            Err(Errno::INTR) => {}
            Err(errno) => return Err(resolved.failed("reading", errno)),
        }
    }
    let after = rustix::fs::fstat(file).map_err(|errno| resolved.failed("reading", errno))?;
    let same = StatFingerprint::of(&after) == StatFingerprint::of(stat);
    Ok(same.then(|| Digest(hash.finalize().into())))
}

/// Opens the regular file that `stat` describes for reading. Returns `None` if it was replaced.
pub(super) fn open_file(
    resolved: &ResolvedPath,
    stat: &Stat,
) -> Result<Option<OwnedFd>, HostCallError> {
    // If a pipe or device has replaced the file, opening it must neither block nor acquire a
    // terminal.
    let flags =
        OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::NOCTTY | OFlags::CLOEXEC;
    let open =
        |more| rustix::fs::openat(&resolved.parent, &resolved.name, flags | more, Mode::empty());
    // Reading keeps the access time if possible. Only the owner of the file and root may request
    // that.
    let opened = match open(OFlags::NOATIME) {
        Err(Errno::PERM) => open(OFlags::empty()),
        opened => opened,
    };
    match opened {
        Ok(file) => {
            let now =
                rustix::fs::fstat(&file).map_err(|errno| resolved.failed("reading", errno))?;
            Ok(is_same_object(&now, stat).then_some(file))
        }
        Err(Errno::NOENT | Errno::LOOP | Errno::NXIO) => Ok(None),
        Err(errno) => Err(resolved.failed("opening", errno)),
    }
}

/// Also compares the kind, because a new object can get the inode number of a deleted one.
fn is_same_object(one: &Stat, other: &Stat) -> bool {
    FileIdentity::of(one) == FileIdentity::of(other)
        && FileType::from_raw_mode(one.st_mode) == FileType::from_raw_mode(other.st_mode)
}

fn read_at(
    resolved: &ResolvedPath,
    file: &std::fs::File,
    offset: u64,
    length: usize,
) -> Result<Vec<u8>, HostCallError> {
    // No file can be this long, so there is nothing to read.
    if offset.checked_add(length as u64).is_none_or(|end| end > i64::MAX as u64) {
        return Ok(Vec::new());
    }
    let mut bytes = vec![0; length];
    let mut filled = 0;
    while filled < length {
        match rustix::io::pread(file, &mut bytes[filled..], offset + filled as u64) {
            Ok(0) => break,
            Ok(count) => filled += count,
            Err(Errno::INTR) => {}
            Err(errno) => return Err(resolved.failed("reading", errno)),
        }
    }
    bytes.truncate(filled);
    Ok(bytes)
}

#[derive(Default)]
struct FilesRead(Mutex<HashSet<FileIdentity>>);

impl Node {
    /// Returns the number of files whose content a function of `files` has read or hashed.
    pub fn files_read(&self) -> usize {
        self.state(FilesRead::default).0.lock().unwrap_or_else(PoisonError::into_inner).len()
    }

    pub(crate) fn record_file_read(&self, file: &Stat) {
        self.state(FilesRead::default)
            .0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(FileIdentity::of(file));
    }
}
