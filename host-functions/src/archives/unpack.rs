//! Unpacks an archive: first everything to a staging directory, then each file to its place.

use std::collections::{BTreeMap, BTreeSet};

use host_access::{AccessRequest, Attributes, DenialRule, NodePath};
use host_base::error::HostCallError;
use host_base::files::resolved_path::ResolvedPath;
use host_base::files::takeover::{inherits_foreign_access_list, is_new_directory};
use host_base::tree::protected::ObjectImpact;
use host_drivers::archives::DIRECTORY_MODE;
use host_drivers::archives::listing::{ListedMember, Listing, parse, wit_name};
use rustix::fd::AsFd as _;
use rustix::fs::{Dir, FileType, Mode};
use rustix::io::Errno;

use super::Archive;
use super::directory::OpenDirectory;
use super::staging::{Ownership, StagingDirectory, remove_members, remove_top};
use crate::containers::Redirection;
use crate::processes::Writers;
use crate::shared::context::HostContext;
use crate::undo::Extent;

/// Archive whose files are complete in the staging directory.
struct StagedArchive {
    members: BTreeMap<String, ListedMember>,
    /// Name of each staged file.
    files: BTreeMap<String, String>,
}

impl HostContext {
    /// Implements `unpack`. The caller has authorized the request.
    pub(super) fn unpack_archive(
        &mut self,
        request: &AccessRequest,
        path: &NodePath,
        archive: &Archive,
        selected: &[String],
        obsolete: &[String],
    ) -> Result<(), HostCallError> {
        let selected = selected
            .iter()
            .map(|name| Ok(parse(name)?.0))
            .collect::<Result<BTreeSet<_>, HostCallError>>()?;
        obsolete.iter().try_for_each(|name| parse(name).map(drop))?;
        let changed_before = self.may_have_changed();
        let resolved = self.locate(request, path)?.require_parent()?;
        let real = self.require_real_path(path, &resolved)?;
        if resolved.stat()?.is_none() {
            self.check_member(
                request,
                &real,
                &ListedMember::Directory { mode: DIRECTORY_MODE },
                archive,
            )
            .inspect_err(|_| self.clear_change_mark(changed_before))?;
        }
        self.record_path(path.as_bytes(), Extent::Attributes)
            .inspect_err(|_| self.clear_change_mark(changed_before))?;
        let (directory, is_new) = open_or_create(&resolved, archive)?;
        let _reserve = (!self.permissions().grant.builtin)
            .then(|| crate::shared::reserve::Reserve::hold(directory.fd()));
        let staged = self
            .staging_name()
            .map(ToOwned::to_owned)
            .and_then(|name| StagingDirectory::create(&directory, &name));
        let mut staging = match staged {
            Ok(staging) => staging,
            Err(error) => {
                if is_new {
                    remove_top(&resolved)?;
                }
                self.clear_change_mark(changed_before);
                return Err(error);
            }
        };
        let prepared = self
            .prepare(&directory, &mut staging, is_new, archive, &selected, obsolete)
            .and_then(|prepared| {
                let placed = prepared
                    .members
                    .iter()
                    .filter(|(name, member)| is_placed(name, member, &selected));
                for (name, member) in placed.clone() {
                    // The new name would not be behind the directories that protect the secret.
                    if let ListedMember::HardLink { file } = member
                        && !prepared.files.contains_key(file)
                        && let Some(mark) =
                            self.secret_mark_at(&host_access::join(&real, file.as_bytes()))
                    {
                        return Err(self.deny(request, DenialRule::SecretFile { path: mark.path }));
                    }
                    self.check_member(
                        request,
                        &host_access::join(&real, name.as_bytes()),
                        member,
                        archive,
                    )?;
                }
                self.record_members(path, obsolete.iter().rev().chain(placed.map(|(name, _)| name)))
                    .map(|()| prepared)
            });
        match prepared {
            Ok(prepared) => {
                let placed = remove_members(&directory, obsolete.iter().map(String::as_str))
                    .and_then(|()| {
                        self.install_members(
                            request, &directory, &staging, &prepared, archive, &selected,
                        )
                    })
                    .and_then(|()| staging.remove(&directory));
                // Any other error would say that nothing has changed.
                placed.map_err(|error| HostCallError::Other(error.to_string()))
            }
            Err(error) => {
                staging.undo(&directory, &resolved)?;
                self.clear_change_mark(changed_before);
                Err(error)
            }
        }
    }

    /// Puts the selected members in place.
    fn install_members(
        &mut self,
        request: &AccessRequest,
        directory: &OpenDirectory,
        staging: &StagingDirectory,
        prepared: &StagedArchive,
        archive: &Archive,
        selected: &BTreeSet<&str>,
    ) -> Result<(), HostCallError> {
        let is_link = |member: &ListedMember| matches!(member, ListedMember::HardLink { .. });
        let all =
            || prepared.members.iter().filter(|(name, member)| is_placed(name, member, selected));
        // A link comes after the file that it is a name of.
        for (name, member) in all()
            .filter(|(_, member)| !is_link(member))
            .chain(all().filter(|(_, member)| is_link(member)))
        {
            let failed = |errno| directory.failed("replacing", name, errno);
            let (parent, last) = directory.parent(name)?.ok_or_else(|| failed(Errno::NOENT))?;
            let ownership = ownership(directory, name, archive)?;
            let placed = match member {
                ListedMember::Directory { mode } => {
                    match rustix::fs::mkdirat(&parent, last, Mode::RWXU) {
                        Ok(()) | Err(Errno::EXIST) => {
                            let subdirectory = directory
                                .subdirectory(name)?
                                .ok_or_else(|| failed(Errno::NOTDIR))?;
                            let stat = rustix::fs::fstat(&subdirectory).map_err(failed)?;
                            let resolved = ResolvedPath {
                                parent: parent.into(),
                                name: last.into(),
                                display_path: directory.path(name),
                            };
                            let desired = Attributes {
                                owner: ownership.owner,
                                group: ownership.group,
                                mode: Some(*mode),
                            };
                            self.authorize_secret_exposure(request, &resolved, &stat, desired)?;
                            ownership.set(subdirectory.as_fd(), *mode)
                        }
                        Err(errno) => Err(errno),
                    }
                }
                ListedMember::File { .. } => match prepared.files.get(name) {
                    Some(staged) => staging.put(staged, parent.as_fd(), last),
                    None => Err(Errno::NOENT),
                },
                ListedMember::Symlink { target } => {
                    staging.put_symlink(target, ownership, parent.as_fd(), last)
                }
                ListedMember::HardLink { file } => {
                    let (from, file) =
                        directory.parent(file)?.ok_or_else(|| failed(Errno::NOENT))?;
                    staging.put_hard_link((from.as_fd(), file), parent.as_fd(), last)
                }
            };
            placed.map_err(failed)?;
        }
        directory.sync()
    }

    /// Checks what the archive really puts at `path`. The guest's list of members says neither all names nor their kinds.
    fn check_member(
        &mut self,
        request: &AccessRequest,
        path: &[u8],
        member: &ListedMember,
        archive: &Archive,
    ) -> Result<(), HostCallError> {
        if let Some(what) = self.protected().find_path(path, ObjectImpact::InPlace) {
            return Err(self.deny(request, DenialRule::Protected { what }));
        }
        match member {
            ListedMember::Symlink { .. } => {
                self.refuse_redirection(request, path, Redirection::Link)
            }
            ListedMember::Directory { mode } => {
                let owner = archive.owner.unwrap_or_default();
                let group = archive.group.unwrap_or_default();
                self.refuse_opened_directory(
                    request,
                    path,
                    Writers { owner, group, mode: *mode, ..Writers::ROOT },
                )?;
                self.refuse_new_writer(request, path, None, Writers { owner, ..Writers::ROOT })
            }
            ListedMember::File { .. } | ListedMember::HardLink { .. } => Ok(()),
        }
    }

    /// Implements `remove`. The caller has authorized the request.
    pub(super) fn remove_archive_members(
        &mut self,
        request: &AccessRequest,
        path: &NodePath,
        members: &[String],
    ) -> Result<(), HostCallError> {
        members.iter().try_for_each(|name| parse(name).map(drop))?;
        let (resolved, directory) = self.open_archive_directory(request, path)?;
        let (Some(resolved), Some(directory)) = (resolved, directory) else { return Ok(()) };
        let is_top =
            |name: &&String| name.as_str() == host_drivers::archives::listing::TOP_DIRECTORY_NAME;
        let innermost_first: BTreeSet<&String> = members.iter().collect();
        self.record_members(path, innermost_first.into_iter().rev())?;
        remove_members(
            &directory,
            members.iter().filter(|name| !is_top(name)).map(String::as_str),
        )?;
        directory.sync()?;
        if members.iter().any(|name| is_top(&name)) { remove_top(&resolved) } else { Ok(()) }
    }

    fn record_members<'n>(
        &mut self,
        directory: &NodePath,
        mut names: impl Iterator<Item = &'n String>,
    ) -> Result<(), HostCallError> {
        names.try_for_each(|name| {
            self.check_deadline()?;
            match name.trim_end_matches('/') {
                "" | "." => self.record_path(directory.as_bytes(), Extent::Whole),
                name => self.record_path(
                    &host_access::join(directory.as_bytes(), name.as_bytes()),
                    Extent::Whole,
                ),
            }
        })
    }

    /// Implements `discard-staged`. The caller has authorized the request.
    pub(super) fn discard_unpacked(
        &mut self,
        request: &AccessRequest,
        path: &NodePath,
        name: &str,
    ) -> Result<(), HostCallError> {
        let run_as = self.node().run_as().0;
        let (resolved, directory) = self.open_archive_directory(request, path)?;
        let (Some(resolved), Some(directory)) = (resolved, directory) else { return Ok(()) };
        match StagingDirectory::open_leftover(&directory, name, run_as)? {
            Some(staging) => staging.undo(&directory, &resolved),
            None => Ok(()),
        }
    }

    /// Writes all wanted files to the staging directory, and records what will be created.
    fn prepare(
        &self,
        directory: &OpenDirectory,
        staging: &mut StagingDirectory,
        is_new: bool,
        archive: &Archive,
        selected: &BTreeSet<&str>,
        obsolete: &[String],
    ) -> Result<StagedArchive, HostCallError> {
        let top = is_new.then(|| wit_name("", true));
        staging.record_created(top.as_slice())?;
        let mut listing = Listing::new(archive.strip, &archive.include);
        let mut files = BTreeMap::new();
        listing.follow(directory.links_to_subdirectories(self.node().root(), |name| {
            obsolete.iter().any(|own| own == name)
        })?);
        self.read_archive(archive, &mut |entry| {
            if let Some((name, ListedMember::File { mode })) =
                listing.add(&entry.name, &entry.kind, entry.mode)?
                && selected.contains(name.as_str())
            {
                let staged = staging.write(
                    &mut entry.content,
                    ownership(directory, &name, archive)?,
                    mode,
                )?;
                files.insert(name, staged);
            }
            Ok(())
        })?;
        let members = listing.finish()?;
        let mut created: Vec<String> = top.into_iter().collect();
        for (name, member) in
            members.iter().filter(|(name, _)| !name.is_empty() && selected.contains(name.as_str()))
        {
            match directory.stat(name)? {
                None => created.push(wit_name(name, member.is_directory())),
                Some(stat)
                    if FileType::from_raw_mode(stat.st_mode).is_dir() && !member.is_directory() =>
                {
                    check_emptied(directory, name, &obsolete.iter().map(String::as_str).collect())?;
                }
                Some(_) => {}
            }
        }
        staging.record_created(&created)?;
        directory.sync()?;
        Ok(StagedArchive { members, files })
    }
}

/// Fails unless removing the obsolete members leaves the directory `name` empty.
fn check_emptied(
    directory: &OpenDirectory,
    name: &str,
    obsolete: &BTreeSet<&str>,
) -> Result<(), HostCallError> {
    let failed = |errno| directory.failed("reading", name, errno);
    let Some(opened) = directory.subdirectory(name)? else { return Ok(()) };
    for entry in Dir::read_from(&opened).map_err(failed)? {
        let member = format!("{name}/{}", entry.map_err(failed)?.file_name().to_string_lossy());
        if obsolete.contains(wit_name(&member, true).as_str()) {
            check_emptied(directory, &member, obsolete)?;
        } else if !obsolete.contains(member.as_str())
            && !member.ends_with("/.")
            && !member.ends_with("/..")
        {
            let path = directory.path(&member);
            return Err(HostCallError::invalid(format!(
                "a file of the archive replaces the directory with `{path}`; move that first"
            )));
        }
    }
    Ok(())
}

/// Opens the directory of the archive, or creates it. Returns true if it is new.
fn open_or_create(
    resolved: &ResolvedPath,
    archive: &Archive,
) -> Result<(OpenDirectory, bool), HostCallError> {
    if let Some(directory) = OpenDirectory::open(resolved)? {
        return Ok((directory, false));
    }
    let failed = |errno| resolved.failed("creating", errno);
    rustix::fs::mkdirat(&resolved.parent, &resolved.name, Mode::RWXU).map_err(failed)?;
    let directory = OpenDirectory::open(resolved)?.ok_or_else(|| failed(Errno::NOENT))?;
    if !is_new_directory(directory.fd()).map_err(failed)? {
        return Err(failed(Errno::EXIST));
    }

    let ownership = Ownership {
        owner: archive.owner,
        group: archive.group,
        clears_access_lists: inherits_foreign_access_list(&resolved.parent, archive.owner),
    };
    ownership.set(directory.fd(), DIRECTORY_MODE).map_err(failed)?;
    Ok((directory, true))
}

/// Returns the owner and group of a new object, which replaces the one at `name`.
fn ownership(
    directory: &OpenDirectory,
    name: &str,
    archive: &Archive,
) -> Result<Ownership, HostCallError> {
    let stat = directory.stat(name)?;
    let owner = archive.owner.or(stat.map(|stat| stat.st_uid));
    Ok(Ownership {
        owner,
        group: archive.group.or(stat.map(|stat| stat.st_gid)),
        clears_access_lists: inherits_foreign_access_list(directory.fd(), owner),
    })
}

/// Returns true if unpacking the `selected` members writes this one.
fn is_placed(name: &str, member: &ListedMember, selected: &BTreeSet<&str>) -> bool {
    match member {
        // The new file has no other names yet.
        ListedMember::HardLink { file } => {
            selected.contains(name) || selected.contains(file.as_str())
        }
        _ => !name.is_empty() && selected.contains(name),
    }
}
