//! Determines the age of a manager's package index, and when its list of repositories last
//! changed.
//!
//! Managers also write other files next to the fetched ones, and failed fetches leave files behind.
//! Each manager therefore defines which files show the time of a fetch ([`PackageIndex`]). Other
//! files do not affect the age.

use std::time::{Duration, SystemTime};

use host_base::error::HostCallError;
use host_base::tree::resolve::{OPEN_DIRECTORY_FLAGS, PathTarget, open};
use host_base::tree::root::Root;
use rustix::fd::OwnedFd;
use rustix::fs::{AtFlags, FileType, Mode, OFlags, Stat, Timespec, Timestamps};
use rustix::io::Errno;

/// Maximum number of entries read from an index. Further entries would hardly change its age.
const MAX_ENTRIES: usize = 20_000;

/// Maximum directory depth of an index.
const MAX_DEPTH: usize = 4;

/// Location of a manager's index, and the files that show when it was last fetched.
#[derive(Debug, Clone, Copy)]
pub struct PackageIndex {
    pub directories: &'static [&'static str],
    pub(super) time_source: FetchTimeSource,
    /// File whose time the host sets after each fetch, if `time_source` also counts the failed fetches of others.
    pub stamp: Option<&'static str>,
    /// Files and directories that list the repositories.
    pub sources: &'static [&'static str],
}

/// Files whose modification time shows the last fetch.
#[derive(Debug, Clone, Copy)]
pub(super) enum FetchTimeSource {
    /// The directory and the files directly in it. For managers that give each file the time from
    /// its server. The host then sets the time of the directory after each fetch.
    Directory,
    /// Files with one of these words in their names, at any depth. For managers that update such a
    /// file even if a fetch brings nothing new.
    Files(&'static [&'static str]),
}

impl FetchTimeSource {
    fn shows_fetch_time(self, name: &[u8]) -> bool {
        match self {
            FetchTimeSource::Directory => name != b"lock",
            FetchTimeSource::Files(words) => words
                .iter()
                .any(|word| name.windows(word.len()).any(|part| part == word.as_bytes())),
        }
    }
}

impl PackageIndex {
    /// Returns the time of the last fetch, or `None` if there is no index.
    pub fn fetched_at(&self, root: &Root) -> Result<Option<SystemTime>, HostCallError> {
        let newest = self.newest_file_time(root, self.directories, self.time_source)?;
        Ok(newest.has_files.then_some(newest.time))
    }

    /// Returns the time of the last fetch that is known to have succeeded.
    pub fn renewed_at(&self, root: &Root) -> Result<Option<SystemTime>, HostCallError> {
        let (Some(fetched), Some(stamp)) = (self.fetched_at(root)?, self.stamp) else {
            return self.fetched_at(root);
        };
        Ok(Some(fetched.min(self.newest_file_time(root, &[stamp], self.time_source)?.time)))
    }

    /// Returns the time when the list of repositories last changed.
    pub fn sources_changed_at(&self, root: &Root) -> Result<SystemTime, HostCallError> {
        Ok(self.newest_file_time(root, self.sources, FetchTimeSource::Directory)?.time)
    }

    fn newest_file_time(
        &self,
        root: &Root,
        paths: &[&str],
        time_source: FetchTimeSource,
    ) -> Result<NewestFileSearch, HostCallError> {
        let mut newest = NewestFileSearch {
            time_source,
            time: SystemTime::UNIX_EPOCH,
            has_files: false,
            entries: 0,
        };
        let doing = |errno| HostCallError::system(errno, "reading the package index");
        for path in paths {
            let PathTarget::Opened { fd, .. } =
                open(root, path.as_bytes(), OFlags::RDONLY | OFlags::NONBLOCK)?
            else {
                continue;
            };
            let stat = rustix::fs::fstat(&fd).map_err(doing)?;
            if FileType::from_raw_mode(stat.st_mode) == FileType::Directory {
                newest.scan(fd, 0).map_err(doing)?;
            } else {
                newest.record(&stat);
            }
        }
        Ok(newest)
    }

    /// Records the current times of the index, to restore them if a fetch fails.
    pub(super) fn save_times(&self, root: &Root) -> Result<IndexTimes, HostCallError> {
        let time = |directory: OwnedFd| {
            let stat = rustix::fs::fstat(&directory)?;
            Ok((
                directory,
                Timespec {
                    tv_sec: stat.st_mtime,
                    tv_nsec: stat.st_mtime_nsec.try_into().unwrap_or(0),
                },
            ))
        };
        let times: Result<_, Errno> = self.dated_directories(root)?.into_iter().map(time).collect();
        times
            .map(IndexTimes)
            .map_err(|errno| HostCallError::system(errno, "reading the time of the package index"))
    }

    /// Sets the time of the index to `fetch_start`. Without this, an index with no
    /// new data would keep its old time. A repository that was added after `fetch_start` may be
    /// missing from the index.
    pub(super) fn mark_fetched(
        &self,
        root: &Root,
        fetch_start: SystemTime,
    ) -> Result<(), HostCallError> {
        let fetch_start = fetch_start.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        let time = Timespec {
            tv_sec: fetch_start.as_secs().cast_signed(),
            tv_nsec: fetch_start.subsec_nanos().into(),
        };
        let mut dated = self.dated_directories(root)?;
        if let Some(stamp) = self.stamp
            && let PathTarget::Opened { fd, .. } =
                open(root, stamp.as_bytes(), OFlags::RDONLY | OFlags::NONBLOCK)?
        {
            dated.push(fd);
        }
        dated
            .iter()
            .try_for_each(|file| set_time(file, time))
            .map_err(|errno| HostCallError::system(errno, "setting the time of the package index"))
    }

    /// Returns the directories of the index, if their times count.
    fn dated_directories(&self, root: &Root) -> Result<Vec<OwnedFd>, HostCallError> {
        match self.time_source {
            FetchTimeSource::Directory => self.open(root),
            FetchTimeSource::Files(_) => Ok(Vec::new()),
        }
    }

    fn open(&self, root: &Root) -> Result<Vec<OwnedFd>, HostCallError> {
        let mut directories = Vec::new();
        for directory in self.directories {
            if let PathTarget::Opened { fd, .. } =
                open(root, directory.as_bytes(), OFlags::RDONLY | OFlags::DIRECTORY)?
            {
                directories.push(fd);
            }
        }
        Ok(directories)
    }
}

/// Directories of an index, with their times before a fetch.
pub(super) struct IndexTimes(Vec<(OwnedFd, Timespec)>);

impl IndexTimes {
    /// Restores the old times after a failed fetch.
    pub fn restore(&self) {
        for (directory, time) in &self.0 {
            if let Err(errno) = set_time(directory, *time) {
                tracing::warn!(%errno, "cannot restore the time of the package index after a failed fetch");
            }
        }
    }
}

fn set_time(directory: &OwnedFd, time: Timespec) -> Result<(), Errno> {
    rustix::fs::futimens(directory, &Timestamps { last_access: time, last_modification: time })
}

struct NewestFileSearch {
    time_source: FetchTimeSource,
    time: SystemTime,
    has_files: bool,
    entries: usize,
}

impl NewestFileSearch {
    fn scan(&mut self, directory: OwnedFd, depth: usize) -> Result<(), Errno> {
        let is_deep = matches!(self.time_source, FetchTimeSource::Files(_));
        if !is_deep {
            self.record(&rustix::fs::fstat(&directory)?);
        }
        for entry in rustix::fs::Dir::read_from(&directory)? {
            let entry = entry?;
            let name = entry.file_name();
            if matches!(name.to_bytes(), b"." | b"..") {
                continue;
            }
            self.entries += 1;
            if self.entries > MAX_ENTRIES {
                return Ok(());
            }
            let Ok(stat) = rustix::fs::statat(&directory, name, AtFlags::SYMLINK_NOFOLLOW) else {
                continue;
            };
            match FileType::from_raw_mode(stat.st_mode) {
                // apt links to the index of a `file:` repository.
                FileType::RegularFile | FileType::Symlink
                    if self.time_source.shows_fetch_time(name.to_bytes()) =>
                {
                    self.has_files = true;
                    self.record(&stat);
                }
                FileType::Directory if is_deep && depth < MAX_DEPTH => {
                    let inner =
                        rustix::fs::openat(&directory, name, OPEN_DIRECTORY_FLAGS, Mode::empty())?;
                    self.scan(inner, depth + 1)?;
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn record(&mut self, stat: &Stat) {
        let since = Duration::new(
            stat.st_mtime.try_into().unwrap_or(0),
            stat.st_mtime_nsec.try_into().unwrap_or(0),
        );
        self.time = self.time.max(SystemTime::UNIX_EPOCH + since);
    }
}

#[cfg(test)]
mod tests {
    use std::fs::{create_dir_all, write};
    use std::path::Path;

    use super::*;

    const DIRECTORY: PackageIndex = PackageIndex {
        stamp: None,
        directories: &["/lists"],
        time_source: FetchTimeSource::Directory,
        sources: &["/sources.list", "/sources.d"],
    };
    const FILES: PackageIndex = PackageIndex {
        stamp: None,
        directories: &["/raw"],
        time_source: FetchTimeSource::Files(&["repomd.xml"]),
        sources: &[],
    };

    /// Minimum age of a file after `make_old`, more than eleven days.
    const MIN_OLD_FILE_AGE: Duration = Duration::from_secs(1_000_000);

    fn make_old(path: &Path) {
        let old = Timespec { tv_sec: 1_000_000, tv_nsec: 0 };
        let times = Timestamps { last_access: old, last_modification: old };
        rustix::fs::utimensat(rustix::fs::CWD, path, &times, AtFlags::empty()).unwrap();
    }

    fn age(index: &PackageIndex, root: &Root) -> Option<Duration> {
        index.fetched_at(root).unwrap().map(|fetched| fetched.elapsed().unwrap_or_default())
    }

    fn node() -> (tempfile::TempDir, Root) {
        let directory = tempfile::tempdir().unwrap();
        let root = Root::open(directory.path()).unwrap();
        (directory, root)
    }

    #[test]
    fn index_without_files_is_unfetched() {
        let (directory, root) = node();
        let lists = directory.path().join("lists");
        assert_eq!(age(&DIRECTORY, &root), None);
        create_dir_all(lists.join("partial")).unwrap();
        write(lists.join("lock"), "").unwrap();
        write(lists.join("partial/x_Packages"), "").unwrap();
        assert_eq!(age(&DIRECTORY, &root), None, "what broke off is no index");
        write(lists.join("x_Packages"), "").unwrap();
        assert!(age(&DIRECTORY, &root).unwrap() < Duration::from_secs(60));
    }

    #[test]
    fn failed_fetch_restores_index_age() {
        let (directory, root) = node();
        let lists = directory.path().join("lists");
        create_dir_all(&lists).unwrap();
        write(lists.join("x_Packages"), "").unwrap();
        make_old(&lists.join("x_Packages"));
        make_old(&lists);
        let age = || age(&DIRECTORY, &root).unwrap();
        let before = DIRECTORY.save_times(&root).unwrap();
        create_dir_all(lists.join("partial")).unwrap();
        assert!(age() < Duration::from_secs(60), "it may have been a fetch by others");
        before.restore();
        assert!(age() > MIN_OLD_FILE_AGE);
        DIRECTORY.mark_fetched(&root, SystemTime::now()).unwrap();
        assert!(age() < Duration::from_secs(60));
    }

    #[test]
    fn only_dated_files_count_as_fetch() {
        let (directory, root) = node();
        let repository = directory.path().join("raw/local");
        let index = repository.join("repodata/repomd.xml");
        create_dir_all(repository.join("repodata")).unwrap();
        write(repository.join("note"), "").unwrap();
        assert_eq!(age(&FILES, &root), None);
        write(&index, "").unwrap();
        assert!(age(&FILES, &root).unwrap() < Duration::from_secs(60));
        make_old(&index);
        assert!(age(&FILES, &root).unwrap() > MIN_OLD_FILE_AGE, "directories and notes are new");
        FILES.mark_fetched(&root, SystemTime::now()).unwrap();
        assert!(age(&FILES, &root).unwrap() > MIN_OLD_FILE_AGE, "that is the manager's to say");
    }

    #[test]
    fn new_source_outdates_index() {
        let (directory, root) = node();
        create_dir_all(directory.path().join("lists")).unwrap();
        create_dir_all(directory.path().join("sources.d")).unwrap();
        write(directory.path().join("sources.d/docker.list"), "").unwrap();
        write(directory.path().join("lists/x_Packages"), "").unwrap();
        make_old(&directory.path().join("lists/x_Packages"));
        make_old(&directory.path().join("lists"));
        let is_outdated = || {
            DIRECTORY.sources_changed_at(&root).unwrap()
                > DIRECTORY.fetched_at(&root).unwrap().unwrap()
        };
        assert!(is_outdated());
        DIRECTORY.mark_fetched(&root, SystemTime::now() + Duration::from_secs(1)).unwrap();
        assert!(!is_outdated());
    }
}
