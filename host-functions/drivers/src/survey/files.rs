//! Compares directories with the records of the packages. No link is followed.

use std::sync::LazyLock;

use findings::Listing;
use findings::survey::{File, FileKind, RegularFile};
use host_access::{NodePath, PathPattern};
use host_base::error::{HostCallError, check_deadline};
use host_base::files::takeover::has_named_entries;
use host_base::tree::resolve::{self, PathTarget};
use rustix::fs::{AtFlags, FileType, OFlags, Stat};
use rustix::io::Errno;

use super::{Survey, names_in, read_text};
use crate::accounts::{AccountKind, files::all_users};

/// A larger file counts as edited.
const MAX_COMPARED_BYTES: u64 = 256 << 20;

/// Outside the configuration, a directory with more files is one finding.
const MAX_LISTED_FILES: usize = 50;

/// Each user can nest directories in a home.
const MAX_DEPTH: usize = 48;

/// Each pattern of `generated.txt`, with its line.
static GENERATED: LazyLock<Vec<(PathPattern, &str)>> = LazyLock::new(|| {
    let lines = include_str!("generated.txt").lines().filter(|line| !line.starts_with('#'));
    let patterns = lines.flat_map(|line| {
        let words = line.split(' ').filter(|word| word.starts_with('/'));
        words.map(move |word| (PathPattern::parse(word).expect("the list is valid"), line))
    });
    patterns.collect()
});

/// A path, with its metadata and the target of a link.
type Entry = (String, Stat, Option<String>);

fn is_software(directory: &str) -> bool {
    match directory.strip_prefix("/usr/local/") {
        Some(rest) => !["bin", "sbin", "lib", "share"].contains(&rest) && !rest.starts_with("etc"),
        None => directory.contains("/.config/"),
    }
}

impl Survey<'_> {
    fn entry(&self, path: &str) -> Result<Option<Entry>, HostCallError> {
        let (parent, name) = host_access::split(path.as_bytes()).unwrap_or((b"/", b"."));
        let PathTarget::Opened { fd, .. } = resolve::open_directory(self.root(), parent)? else {
            return Ok(None);
        };
        let stat = match rustix::fs::statat(&fd, name, AtFlags::SYMLINK_NOFOLLOW) {
            Err(Errno::NOENT) => return Ok(None),
            stat => stat.map_err(|errno| HostCallError::system(errno, "reading it"))?,
        };
        let target = rustix::fs::readlinkat(&fd, name, Vec::new()).ok();
        Ok(Some((
            path.to_owned(),
            stat,
            target.map(|target| target.to_string_lossy().into_owned()),
        )))
    }

    pub(super) fn file(&self, path: &str) -> Result<Option<File>, HostCallError> {
        NodePath::parse(path.into()).map_err(|error| HostCallError::invalid(error.to_string()))?;
        self.entry(path)?.map(|entry| self.describe(entry)).transpose()
    }

    /// An access control list can close a file to a user, even if its mode is open.
    fn has_access_list(&self, path: &str) -> bool {
        match resolve::open(self.root(), path.as_bytes(), OFlags::PATH) {
            Ok(PathTarget::Opened { fd, .. }) => has_named_entries(fd),
            _ => true,
        }
    }

    fn describe(&self, (path, stat, target): Entry) -> Result<File, HostCallError> {
        let parent = host_access::split(path.as_bytes()).map_or(&b"/"[..], |(parent, _)| parent);
        let real = resolve::open_directory(self.root(), parent)?;
        let real = String::from_utf8_lossy(real.path());
        let real_path = format!(
            "{}/{}",
            real.trim_end_matches('/'),
            path.rsplit('/').next().unwrap_or_default()
        );
        for path in [&path, &real_path] {
            (self.check_path)(path, FileType::from_raw_mode(stat.st_mode).is_dir())?;
        }
        let mut is_public = stat.st_mode & 0o044 == 0o044 && !self.has_access_list(&path);
        let mut special_parents = Vec::new();
        for (end, _) in format!("{real}/").match_indices('/').filter(|(end, _)| *end > 1) {
            let (directory, stat, _) = self.entry(&real[..end])?.ok_or(HostCallError::NotFound)?;
            let is_open = stat.st_mode & 0o011 == 0o011;
            is_public &= is_open && !self.has_access_list(&directory);
            // The type `user` makes the homes.
            let is_home = directory == "/root"
                || directory.rsplit_once('/').is_some_and(|(above, _)| above == "/home");
            special_parents
                .extend((!is_home && (!is_open || stat.st_uid != 0)).then_some(directory));
        }
        let changed = (stat.st_ctime, stat.st_ctime_nsec as _);
        let kind = match (FileType::from_raw_mode(stat.st_mode), target) {
            (FileType::Symlink, Some(target)) => FileKind::Link(target),
            (FileType::RegularFile, _) => {
                FileKind::Regular(RegularFile { path: path.clone(), is_public, changed })
            }
            (FileType::Directory, _) => FileKind::Directory,
            _ => FileKind::Special,
        };
        let is_packaged =
            |path: &str| self.records().is_ok_and(|records| records.paths.contains_key(path));
        special_parents.retain(|directory| !is_packaged(directory));
        Ok(File {
            is_packaged: is_packaged(&path),
            has_packaged_parent: is_packaged(&real)
                || ["/usr/local/bin", "/usr/local/sbin"].contains(&&*real),
            owner: self.name_or_id(AccountKind::User, stat.st_uid)?,
            group: self.name_or_id(AccountKind::Group, stat.st_gid)?,
            mode: stat.st_mode & 0o7777,
            special_parents,
            path,
            kind,
        })
    }

    pub(super) fn changed_files(
        &self,
        directories: &[String],
        found: &mut Listing<File>,
    ) -> Result<(), HostCallError> {
        let records = self.records()?;
        let users = all_users(self.root())?;
        if !records.knows_content {
            found
                .gaps
                .push("edited and deleted files of packages: only dpkg is asked for them".into());
        }
        let in_homes = |directory: &String| {
            users
                .iter()
                .map(|(.., home)| directory.replace('~', home.trim_end_matches('/')))
                .collect::<Vec<_>>()
        };
        for directory in
            directories.iter().flat_map(in_homes).collect::<std::collections::BTreeSet<_>>()
        {
            let mut entries = Vec::new();
            match directory.strip_suffix("/*") {
                Some(parent) => {
                    let names = found
                        .or_gap(parent, self.visit(parent, &mut Vec::new()))
                        .unwrap_or_default();
                    for path in names.iter().map(|name| format!("{parent}/{name}")) {
                        let is_filled = found
                            .or_gap(&path, self.visit(&path, &mut entries))
                            .is_some_and(|names| !names.is_empty());
                        if is_filled
                            && !records.paths.contains_key(&path)
                            && !directories.contains(&format!("{path}/*"))
                        {
                            entries.extend(self.entry(&path)?);
                        }
                    }
                }
                None => self.walk(&directory, &mut entries, found),
            }
            for entry in entries {
                let file = found.or_gap(&entry.0.clone(), self.describe(entry));
                found.items.extend(file);
            }
            for path in records.expected.iter().filter(|path| path.starts_with(&directory)) {
                if matches!(self.file(path), Ok(None)) {
                    found.items.push(File { path: path.clone(), ..File::default() });
                }
            }
        }
        Ok(())
    }

    /// Adds the changed objects at and beneath `path` to `entries`, and the large directories to `found`.
    fn walk(&self, path: &str, entries: &mut Vec<Entry>, found: &mut Listing<File>) {
        let first_entry = entries.len();
        let first_tree = found.items.len();
        for name in found.or_gap(path, self.visit(path, entries)).unwrap_or_default() {
            self.walk(&format!("{path}/{name}"), entries, found);
        }
        if is_software(path)
            && (entries.len() - first_entry > MAX_LISTED_FILES || found.items.len() > first_tree)
        {
            let trees = found.items.drain(first_tree..).filter_map(|tree| match tree.kind {
                FileKind::Tree { files, changed } => Some((files, changed)),
                _ => None,
            });
            let parts =
                entries.drain(first_entry..).map(|(_, stat, _)| (1, stat.st_ctime)).chain(trees);
            let (files, changed) =
                parts.fold((0, 0), |all, part| (all.0 + part.0, part.1.max(all.1)));
            found.items.push(File {
                path: path.into(),
                kind: FileKind::Tree { files, changed },
                ..File::default()
            });
        }
    }

    /// Returns the names in a directory. Adds any other object to `entries`, unless a package explains it.
    fn visit(&self, path: &str, entries: &mut Vec<Entry>) -> Result<Vec<String>, HostCallError> {
        check_deadline(self.tools.deadline)?;
        if path.contains(char::REPLACEMENT_CHARACTER) || path.matches('/').count() > MAX_DEPTH {
            return Err(HostCallError::invalid("the path is no UTF-8, or too deep"));
        }
        let Some((_, stat, target)) = self.entry(path)? else { return Ok(Vec::new()) };
        let is_generated = |(pattern, line): &(PathPattern, &str)| {
            (target.is_some() || !line.starts_with("link"))
                && (stat.st_mode & 0o006 == 0 || !line.starts_with("private"))
                && pattern.matches(path.as_bytes())
        };
        if GENERATED.iter().any(is_generated) || (self.is_own_file)(path) {
            return Ok(Vec::new());
        }
        (self.check_path)(path, FileType::from_raw_mode(stat.st_mode).is_dir())?;
        let records = self.records()?;
        let packaged = records.paths.get(path);
        let is_explained = match FileType::from_raw_mode(stat.st_mode) {
            FileType::Directory => return names_in(self.root(), path),
            // dpkg records no modes, but no package lets everybody write its configuration.
            FileType::RegularFile if stat.st_mode & 0o002 != 0 => false,
            FileType::RegularFile if !records.knows_content => packaged.is_some(),
            FileType::RegularFile
                if packaged.is_some()
                    || path.starts_with("/etc/")
                    || path.starts_with("/root/") =>
            {
                match self.root().read_file(path.as_bytes(), MAX_COMPARED_BYTES) {
                    Err(HostCallError::TooLarge(_)) => false,
                    content => records.explains(self.root(), path, &content?.unwrap_or_default()),
                }
            }
            _ if let Some(name) = path.strip_prefix("/etc/alternatives/") => !read_text(
                self.root(),
                &format!("/var/lib/dpkg/alternatives/{name}"),
                MAX_COMPARED_BYTES,
            )?
            .starts_with("manual"),
            _ => {
                packaged == Some(&None) || target.as_deref() == Some("/usr/share/zoneinfo/Etc/UTC")
            }
        };
        entries.extend((!is_explained).then(|| (path.to_owned(), stat, target)));
        Ok(Vec::new())
    }
}
