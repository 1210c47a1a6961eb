//! Owner, group and permissions of everything in a directory.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use host_access::{AccessRequest, Attributes, NodePath, STAGING_PREFIX};
use host_base::error::HostCallError;
use host_base::files::object::{FileKind, SET_ID_BITS};
use host_base::files::resolved_path::ResolvedPath;
use rustix::fd::AsFd as _;
use rustix::fs::{Dir, Stat};

use super::attributes::{recorded_extent, set_attributes_on_fd, with_defaults_from_stat};
use crate::archives::directory::OpenDirectory;
use crate::log::Level;
use crate::processes::Writers;
use crate::shared::context::HostContext;

/// Maximum number of names that a comparison returns.
const MAX_REPORTED_NAMES: usize = 100;

/// Change of permissions. `None` keeps the owner or group.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PermissionChange {
    pub(crate) owner: Option<u32>,
    pub(crate) group: Option<u32>,
    /// Bits that each object loses, before it gets others.
    pub(crate) remove: u32,
    pub(crate) add: u32,
    /// Bits that directories get, and files that somebody can execute.
    pub(crate) add_execute: u32,
}

impl PermissionChange {
    /// Returns the mode that an object must have.
    fn mode(&self, found: u32, is_directory: bool) -> u32 {
        let is_program = found & 0o111 != 0 && self.remove & 0o111 != 0o111;
        let execute = if is_directory || is_program { self.add_execute } else { 0 };
        // Only directories get the set-group-ID bit. A file would run with the rights of the group.
        let add = if is_directory { self.add } else { self.add & !SET_ID_BITS };
        found & !self.remove | add | execute
    }

    /// Returns the change without those of owner, group and mode that are true.
    fn without_attributes(self, [owner, group, mode]: [bool; 3]) -> Self {
        let change = Self {
            owner: if owner { None } else { self.owner },
            group: if group { None } else { self.group },
            ..self
        };
        if mode { Self { remove: 0, add: 0, add_execute: 0, ..change } } else { change }
    }

    fn opens_private_file(&self, stat: &Stat) -> bool {
        let mode = self.mode(stat.st_mode, false);
        let is_new_reader = |id: Option<u32>, old| id.is_some_and(|id| id != old && id != 0);
        stat.st_mode & 0o004 == 0
            && (mode & !stat.st_mode & 0o044 != 0
                || is_new_reader(self.owner, stat.st_uid)
                || (is_new_reader(self.group, stat.st_gid) && mode & 0o040 != 0))
    }

    fn differs(&self, stat: &Stat, is_directory: bool) -> bool {
        let found = stat.st_mode & 0o7777;
        self.owner.is_some_and(|owner| owner != stat.st_uid)
            || self.group.is_some_and(|group| group != stat.st_gid)
            || self.mode(found, is_directory) != found
    }
}

/// Objects that differ.
#[derive(Debug, Default)]
pub(crate) struct PermissionDifferences {
    pub(crate) count: u64,
    pub(crate) first: Vec<String>,
}

impl HostContext {
    /// Compares a directory and all files and directories in it.
    /// With `corrects`, also changes what differs.
    pub(crate) fn walk_permissions(
        &mut self,
        request: &AccessRequest,
        path: &NodePath,
        change: PermissionChange,
        corrects: bool,
    ) -> Result<PermissionDifferences, HostCallError> {
        let (resolved, directory) = self.open_archive_directory(request, path)?;
        let (resolved, directory) = resolved.zip(directory).ok_or(HostCallError::NotFound)?;
        let top = PathBuf::from(OsStr::from_bytes(&self.require_real_path(path, &resolved)?));
        let mut pending = vec![String::new()];
        let mut differing = PermissionDifferences::default();
        let secret_files = self.node().secret_files().existing(self.node().root());
        let mut first_opened = None;
        let mut first_skipped = None;
        while let Some(name) = pending.pop() {
            self.check_deadline()?;
            let Some(stat) = directory.stat(&name)? else { continue };
            let is_directory = match FileKind::of(&stat)? {
                FileKind::Directory => true,
                FileKind::File => false,
                _ => continue,
            };
            self.guard(request, &stat)?;
            let change = match change
                .differs(&stat, is_directory)
                .then(|| self.declared_by_others(path, &name))
                .flatten()
            {
                None => change,
                // Only its own resource decides who reads a secret.
                Some(_) if secret_files.iter().any(|file| *file == member_path(path, &name)) => {
                    change.without_attributes([true; 3])
                }
                Some(declared) => change.without_attributes(declared),
            };
            // Another of its names may lie outside of the directory.
            let is_shared = !is_directory && stat.st_nlink > 1;
            if change.differs(&stat, is_directory) && is_shared {
                first_skipped = first_skipped.into_iter().chain([name.clone()]).min();
            } else if change.differs(&stat, is_directory) {
                differing.count += 1;
                if !is_directory && change.opens_private_file(&stat) {
                    first_opened = first_opened.into_iter().chain([name.clone()]).min();
                }
                differing.first.push(if name.is_empty() { ".".to_owned() } else { name.clone() });
                // The order of a directory is arbitrary.
                if differing.first.len() > 2 * MAX_REPORTED_NAMES {
                    keep_first_names(&mut differing.first);
                }
                if corrects {
                    let mode = Some(change.mode(stat.st_mode, is_directory));
                    self.record_path(
                        member_path(path, &name).as_os_str().as_encoded_bytes(),
                        recorded_extent(
                            &stat,
                            Attributes { owner: change.owner, group: change.group, mode },
                        ),
                    )?;
                    let real = top.join(&name).components().collect::<PathBuf>();
                    self.correct(
                        request,
                        (&directory, &name),
                        real.as_os_str().as_bytes(),
                        is_directory,
                        change,
                    )?;
                }
            }
            if is_directory {
                let (names, unreadable) = names_in(&directory, &name)?;
                pending.extend(names);
                first_skipped = first_skipped.into_iter().chain(unreadable).min();
            }
        }
        if let Some(name) = first_skipped {
            self.log.add(Level::Warning, &format!("files with several hard links, or with a name that is not UTF-8, keep their permissions, such as `{name}`; change them by hand"));
        }
        if let Some(name) = first_opened {
            self.log.add(Level::Warning, &format!("private files get new readers, such as `{name}`; to keep a file private, declare its `owner`, `group` and `mode` in a resource of its own"));
        }
        keep_first_names(&mut differing.first);
        Ok(differing)
    }

    fn correct(
        &mut self,
        request: &AccessRequest,
        (directory, name): (&OpenDirectory, &str),
        real_path: &[u8],
        is_directory: bool,
        change: PermissionChange,
    ) -> Result<(), HostCallError> {
        let fd = if is_directory {
            directory.subdirectory(name)?
        } else {
            directory.open_file(name)?.map(|(fd, _)| fd)
        };
        let (Some(fd), Some((parent, last))) = (fd, directory.parent(name)?) else { return Ok(()) };
        let last = if last.is_empty() { "." } else { last };
        let resolved = ResolvedPath {
            parent: parent.into(),
            name: last.into(),
            display_path: directory.path(name),
        };
        let stat = rustix::fs::fstat(&fd).map_err(|errno| resolved.failed("changing", errno))?;
        let ownership = Attributes { owner: change.owner, group: change.group, mode: None };
        let mode = with_defaults_from_stat(ownership, &stat)
            .mode
            .map(|current| change.mode(current, is_directory));
        if is_directory {
            let present = Writers::of(&fd)?;
            let future = present.with(Attributes { mode, ..ownership });
            self.refuse_new_writer(request, real_path, Some(present), future)?;
            self.refuse_opened_directory(request, real_path, future)?;
        } else {
            if stat.st_nlink > 1 {
                let message = format!(
                    "`{}` has several hard links, and another may lie outside of the directory",
                    resolved.display_path
                );
                return Err(HostCallError::UnsafePath(message));
            }
            self.authorize_mode(request, Some(stat.st_mode & SET_ID_BITS))?;
            self.authorize_capabilities(request, &resolved, fd.as_fd())?;
        }
        self.authorize_secret_exposure(
            request,
            &resolved,
            &stat,
            Attributes { mode, ..ownership },
        )?;
        set_attributes_on_fd(&resolved, fd.as_fd(), Attributes { mode, ..ownership })
    }
}

fn member_path(directory: &NodePath, name: &str) -> PathBuf {
    Path::new(OsStr::from_bytes(directory.as_bytes())).join(name)
}

fn keep_first_names(names: &mut Vec<String>) {
    names.sort_unstable();
    names.truncate(MAX_REPORTED_NAMES);
}

/// Returns the names in the directory `above` that are UTF-8, and a readable form of the others.
fn names_in(
    directory: &OpenDirectory,
    above: &str,
) -> Result<(Vec<String>, Vec<String>), HostCallError> {
    let mut names = Vec::new();
    let mut unreadable = Vec::new();
    let Some(fd) = directory.subdirectory(above)? else { return Ok((names, unreadable)) };

    let failed = |errno| directory.failed("listing", above, errno);
    for entry in Dir::read_from(&fd).map_err(failed)? {
        let entry = entry.map_err(failed)?;
        let name = entry.file_name().to_bytes();
        // A staged file belongs to a resource that is running, and gets its declared mode.
        if matches!(name, b"." | b"..") || name.starts_with(STAGING_PREFIX.as_bytes()) {
            continue;
        }
        let list = if str::from_utf8(name).is_ok() { &mut names } else { &mut unreadable };
        let name = String::from_utf8_lossy(name);
        list.push(if above.is_empty() { name.into_owned() } else { format!("{above}/{name}") });
    }
    Ok((names, unreadable))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn execute_bits_need_directory_or_program() {
        // u+rwX,go-w
        let change = PermissionChange {
            owner: None,
            group: None,
            remove: 0o022,
            add: 0o600,
            add_execute: 0o100,
        };
        assert_eq!(change.mode(0o666, false), 0o644);
        assert_eq!(change.mode(0o050, true), 0o750);
        assert_eq!(change.mode(0o4011, false), 0o4711);
    }
}
