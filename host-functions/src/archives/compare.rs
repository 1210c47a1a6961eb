//! Compares an archive with a directory.

use std::collections::{BTreeMap, BTreeSet};

use host_access::{AccessRequest, NodePath};
use host_base::error::HostCallError;
use host_base::files::CHUNK_BYTES;
use host_base::files::object::FileKind;
use host_drivers::archives::entry::MemberContent;
use host_drivers::archives::listing::{ListedMember, Listing, parse, wit_name};
use rustix::fs::Stat;
use rustix::io::Errno;

use super::Archive;
use super::directory::{MembersFingerprint, OpenDirectory};
use crate::files::is_reliable;
use crate::shared::bindings::runtime::unstable::archives::{Comparison, Observation};
use crate::shared::context::HostContext;

/// Files whose content is that of the archive, with their metadata from before they were read.
type SameFiles = BTreeMap<String, Stat>;

/// Attributes of a member that no other resource decides on.
#[derive(Clone, Copy)]
struct ComparedAttributes {
    owner: Option<u32>,
    group: Option<u32>,
    mode: bool,
}

impl HostContext {
    /// Implements `compare`. The caller has authorized the request.
    pub(super) fn compare_archive(
        &mut self,
        request: &AccessRequest,
        path: &NodePath,
        archive: &Archive,
        recorded: &[String],
    ) -> Result<Comparison, HostCallError> {
        let recorded =
            recorded.iter().map(|name| parse(name)).collect::<Result<BTreeSet<_>, _>>()?;
        let (_, directory) = self.open_archive_directory(request, path)?;
        let mut listing = Listing::new(archive.strip, &archive.include);
        if let Some(directory) = &directory {
            listing.follow(directory.links_to_subdirectories(self.node().root(), |name| {
                recorded.contains(&(name, false))
            })?);
        }
        // A directory of the archive that was there before, with another owner.
        let mut foreign = None;
        let mut same = SameFiles::new();
        let mut buffers = [vec![0; CHUNK_BYTES], vec![0; CHUNK_BYTES]];
        self.read_archive(archive, &mut |entry| {
            let added = listing.add(&entry.name, &entry.kind, entry.mode)?;
            if let (Some((name, ListedMember::File { .. })), Some(directory)) = (added, &directory)
                && let Some(stat) =
                    stat_if_same_content(directory, &name, &mut entry.content, &mut buffers)?
            {
                same.insert(name, stat);
            }
            Ok(())
        })?;
        let members = listing.finish()?;
        let mut comparison = Comparison {
            members: Vec::new(),
            missing: Vec::new(),
            changed: Vec::new(),
            obsolete: Vec::new(),
            fingerprint: String::new(),
        };
        let mut fingerprint = MembersFingerprint::default();
        for (name, member) in &members {
            self.check_deadline()?;
            let full = wit_name(name, member.is_directory());
            let stat =
                directory.as_ref().map(|directory| directory.stat(name)).transpose()?.flatten();
            let is_managed_elsewhere = self.is_managed_by_other_resource(path, name);
            fingerprint.add(&full, same.get(name).or(stat.as_ref()), is_managed_elsewhere);
            match (stat, &directory) {
                (Some(_), _) if is_managed_elsewhere => {}
                (Some(stat), Some(directory)) => {
                    reject_kind_mismatch(directory, name, member, &stat, &recorded)?;
                    let is_own = recorded.contains(&(name.as_str(), member.is_directory()));
                    let [owner, group, mode] =
                        self.declared_by_others(path, name).unwrap_or_default();
                    let compared = ComparedAttributes {
                        owner: if owner { None } else { archive.owner },
                        group: if group { None } else { archive.group },
                        mode: !mode,
                    };
                    if member.is_directory()
                        && !is_own
                        && !name.is_empty()
                        && self.phase() == host_access::Phase::Check
                        && compared.owner.is_some_and(|owner| owner != stat.st_uid)
                    {
                        foreign.get_or_insert_with(|| host_access::text::escape(name));
                    }
                    if member_differs(directory, name, member, &stat, compared, &same, is_own)? {
                        comparison.changed.push(full.clone());
                    }
                }
                _ => comparison.missing.push(full.clone()),
            }
            comparison.members.push(full);
        }
        if let Some(name) = foreign {
            tracing::warn!(
                "`{name}` in `{path}` was there before the archive, and keeps its owner; declare that with `permissions` or `file`"
            );
        }
        let is_obsolete = |name: &str, is_directory: bool| {
            members.get(name).is_none_or(|member| member.is_directory() != is_directory)
        };
        for (name, is_directory) in recorded {
            if let Some(directory) = &directory
                && is_obsolete(name, is_directory)
                && !self.is_managed_by_other_resource(path, name)
                && has_member(directory, name, is_directory)?
            {
                comparison.obsolete.push(wit_name(name, is_directory));
            }
        }
        comparison.fingerprint = fingerprint.finish();
        Ok(comparison)
    }

    /// Implements `observe`. The caller has authorized the request.
    pub(super) fn observe_members(
        &mut self,
        request: &AccessRequest,
        path: &NodePath,
        members: &[String],
    ) -> Result<Observation, HostCallError> {
        let mut members = members.iter().map(|name| parse(name)).collect::<Result<Vec<_>, _>>()?;
        members.sort_unstable();
        let (_, directory) = self.open_archive_directory(request, path)?;
        let mut missing = Vec::new();
        let mut fingerprint = MembersFingerprint::default();
        for (name, is_directory) in members {
            self.check_deadline()?;
            let stat =
                directory.as_ref().map(|directory| directory.stat(name)).transpose()?.flatten();
            let full = wit_name(name, is_directory);
            let is_managed_elsewhere = self.is_managed_by_other_resource(path, name);
            fingerprint.add(&full, stat.as_ref(), is_managed_elsewhere);
            if is_managed_elsewhere
                || self.is_in_other_tree(path, name)
                || stat.is_none_or(|stat| is_directory != is_kind(&stat, FileKind::Directory))
            {
                missing.push(full);
            }
        }
        // No record has an empty fingerprint, so the module compares the content. That needs the
        // archive.
        let is_doubted = self.node().reads_all_files()
            || directory.is_some_and(|directory| !is_reliable(directory.fd()));
        let has_archive = !self.permissions().assets.is_empty();
        Ok(Observation {
            missing,
            fingerprint: if is_doubted && has_archive {
                String::new()
            } else {
                fingerprint.finish()
            },
        })
    }
}

/// Returns true if an object of the recorded type is at `name`.
fn has_member(
    directory: &OpenDirectory,
    name: &str,
    is_directory: bool,
) -> Result<bool, HostCallError> {
    Ok(directory
        .stat(name)?
        .is_some_and(|stat| is_kind(&stat, FileKind::Directory) == is_directory))
}

fn is_kind(stat: &Stat, kind: FileKind) -> bool {
    FileKind::of(stat).is_ok_and(|found| found == kind)
}

/// Compares a file with its content in the archive. Returns its metadata if they are the same.
fn stat_if_same_content(
    directory: &OpenDirectory,
    name: &str,
    content: &mut MemberContent<'_>,
    [expected, found]: &mut [Vec<u8>; 2],
) -> Result<Option<Stat>, HostCallError> {
    let Some((file, stat)) = directory.open_file(name)? else { return Ok(None) };
    loop {
        let count = content.fill(expected)?;
        // One more byte shows whether the file ends here too.
        let limit = if count < expected.len() { count + 1 } else { count };
        if fill_buffer(&file, &mut found[..limit])
            .map_err(|errno| directory.failed("reading", name, errno))?
            != count
            || found[..count] != expected[..count]
        {
            return Ok(None);
        }
        if count < expected.len() {
            return Ok(Some(stat));
        }
    }
}

/// Reads until the buffer is full or the file ends.
fn fill_buffer(file: &rustix::fd::OwnedFd, buffer: &mut [u8]) -> Result<usize, Errno> {
    let mut filled = 0;
    while filled < buffer.len() {
        match rustix::io::read(file, &mut buffer[filled..]) {
            Ok(0) => break,
            Ok(count) => filled += count,
            Err(Errno::INTR) => {}
            Err(errno) => return Err(errno),
        }
    }
    Ok(filled)
}

/// Fails if a directory is where the archive has something else, or the other way round. Only
/// members that earlier runs have created may be replaced like that.
fn reject_kind_mismatch(
    directory: &OpenDirectory,
    name: &str,
    member: &ListedMember,
    stat: &Stat,
    recorded: &BTreeSet<(&str, bool)>,
) -> Result<(), HostCallError> {
    let found = FileKind::of(stat)?;
    let is_directory = found == FileKind::Directory;
    let wants_directory = member.is_directory();
    if is_directory == wants_directory || recorded.contains(&(name, is_directory)) {
        return Ok(());
    }
    let expected_kind = if wants_directory { "a directory" } else { "a file" };
    Err(HostCallError::WrongKind(format!(
        "`{}` is {}, but the source has {expected_kind} there",
        directory.path(name),
        found.with_article()
    )))
}

fn member_differs(
    directory: &OpenDirectory,
    name: &str,
    member: &ListedMember,
    stat: &Stat,
    compared: ComparedAttributes,
    same: &SameFiles,
    is_own: bool,
) -> Result<bool, HostCallError> {
    let mode = stat.st_mode & 0o7777;
    let owners = [(compared.owner, stat.st_uid), (compared.group, stat.st_gid)];
    let has_owners =
        owners.iter().all(|(desired, found)| desired.is_none_or(|desired| desired == *found));
    Ok(match member {
        ListedMember::Directory { .. } if !is_kind(stat, FileKind::Directory) => true,
        // A directory that somebody else has made keeps its attributes. That includes the top.
        ListedMember::Directory { mode: desired } => {
            is_own && !name.is_empty() && !(has_owners && (mode == *desired || !compared.mode))
        }
        ListedMember::File { mode: desired } => {
            !(has_owners && (mode == *desired || !compared.mode) && same.contains_key(name))
        }
        ListedMember::Symlink { target } => {
            !(has_owners && directory.read_link(name)?.as_deref() == Some(target.as_bytes()))
        }
        ListedMember::HardLink { file } => directory
            .stat(file)?
            .is_none_or(|file| (file.st_dev, file.st_ino) != (stat.st_dev, stat.st_ino)),
    })
}
