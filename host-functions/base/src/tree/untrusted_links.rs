//! Places in which a link of root proves nothing: a container or a foreign module may have made it.
//!
//! Such a link is followed only if it stays in its place. A place outlasts its container, as the links do.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{OnceLock, PoisonError, RwLock};
use std::{fmt, io};

use host_access::split;
use host_access::text::escape_bytes;

use super::identity::StatFingerprint;
use crate::error::HostCallError;

/// Whoever can write one of these directories is root anyway, and the system needs their links.
const SYSTEM_DIRECTORIES: [&str; 7] = ["/", "/etc", "/run", "/usr", "/usr/lib", "/var", "/var/lib"];

/// The same, with everything beneath them.
const SYSTEM_TREES: [&str; 9] = [
    "/boot",
    "/dev",
    "/etc/alternatives",
    "/etc/systemd",
    "/proc",
    "/sys",
    "/usr/bin",
    "/usr/lib/systemd",
    "/usr/sbin",
];

/// Function that stores all places durably.
pub type SavePlaces = Box<dyn Fn(&BTreeSet<String>) -> io::Result<()> + Send + Sync>;

/// Function that returns the directories which the existing containers may write.
pub type FindDirectories = Box<dyn Fn() -> Result<Vec<Vec<u8>>, HostCallError> + Send + Sync>;

/// All places of a node. A place is `DIRECTORY/**`, or the path of one link. Its path is escaped, and has no links.
#[derive(Default)]
pub struct UntrustedLinks {
    places: RwLock<BTreeSet<String>>,
    save: OnceLock<SavePlaces>,
    find: OnceLock<FindDirectories>,
    /// The links that existed before a search. A container may start at any time, so an earlier search says nothing.
    searched_links: RwLock<BTreeMap<Vec<u8>, StatFingerprint>>,
}

/// A link that may lead only to certain paths.
#[derive(Debug)]
pub(super) struct UntrustedLink {
    pub(super) path: Vec<u8>,
    /// Directory in which the link must stay. `None` if the link is never followed.
    pub(super) directory: Option<Vec<u8>>,
}

impl UntrustedLinks {
    /// Adds the places that earlier runs have stored.
    pub fn load(&self, places: BTreeSet<String>) {
        self.places.write().unwrap_or_else(PoisonError::into_inner).extend(places);
    }

    /// Stores each later change through `save`. `saved` are the places that it has stored last.
    pub fn save_with(&self, saved: &BTreeSet<String>, save: SavePlaces) -> io::Result<()> {
        let save = self.save.get_or_init(|| save);
        let places = self.places.read().unwrap_or_else(PoisonError::into_inner);
        if *places == *saved { Ok(()) } else { save(&places) }
    }

    /// Sets the search for containers that no run has recorded. Most runs meet no link, and so never search.
    pub fn search_with(&self, find: FindDirectories) {
        let _ = self.find.set(find);
    }

    /// Adds the directories that the existing containers may write.
    pub fn search(&self) -> Result<(), HostCallError> {
        self.add_directories(self.find.get().map_or(Ok(Vec::new()), |find| find())?)
    }

    /// Records directories durably. Call it before the container or program starts.
    pub fn add_directories(
        &self,
        directories: impl IntoIterator<Item = Vec<u8>>,
    ) -> Result<(), HostCallError> {
        let directories = directories.into_iter().filter(|path| !is_of_system(path));
        self.add(directories.map(|path| tree(&path)))
    }

    /// Records the path of one link durably. Call it before the link is made.
    pub fn add_link(&self, path: &[u8]) -> Result<(), HostCallError> {
        self.add([escape_bytes(path)])
    }

    fn add(&self, new: impl IntoIterator<Item = String>) -> Result<(), HostCallError> {
        let mut places = self.places.write().unwrap_or_else(PoisonError::into_inner);
        let all: BTreeSet<String> = places.iter().cloned().chain(new).collect();
        if all.len() > places.len()
            && let Some(save) = self.save.get()
        {
            save(&all).map_err(|error| {
                HostCallError::Other(format!("recording who may make links: {error}"))
            })?;
        }
        *places = all;
        Ok(())
    }

    /// Asks the engines, and returns the innermost recorded directory above `path`.
    pub fn directory_above(&self, path: &[u8]) -> Result<Option<Vec<u8>>, HostCallError> {
        if directories_above(path).next().is_some() {
            self.search()?;
        }
        Ok(self.recorded_directory_above(path))
    }

    fn recorded_directory_above(&self, path: &[u8]) -> Option<Vec<u8>> {
        let places = self.places.read().unwrap_or_else(PoisonError::into_inner);
        let is_untrusted = |path: &&[u8]| is_named_volume(path) || places.contains(&tree(path));
        directories_above(path).find(is_untrusted).map(<[u8]>::to_vec)
    }

    /// Returns the limit of the `link` at `path`, or `None` if the link may lead anywhere. Asks the engines once for each link.
    pub(super) fn find(
        &self,
        path: &[u8],
        link: StatFingerprint,
    ) -> Result<Option<UntrustedLink>, HostCallError> {
        let searched = &self.searched_links;
        if searched.read().unwrap_or_else(PoisonError::into_inner).get(path) != Some(&link) {
            self.directory_above(path)?;
            searched.write().unwrap_or_else(PoisonError::into_inner).insert(path.to_vec(), link);
        }

        let directory = self.recorded_directory_above(path);
        let places = self.places.read().unwrap_or_else(PoisonError::into_inner);
        if places.contains(&escape_bytes(path)) {
            return Ok(Some(UntrustedLink { path: path.to_vec(), directory: None }));
        }
        Ok(directory
            .map(|directory| UntrustedLink { path: path.to_vec(), directory: Some(directory) }))
    }
}

impl UntrustedLink {
    /// Fails unless a path through this link may end at `end`.
    pub(super) fn check(&self, end: &[u8]) -> Result<(), HostCallError> {
        let why = match &self.directory {
            Some(directory) if end == directory || host_access::is_beneath(end, directory) => {
                return Ok(());
            }
            Some(directory) => format!(
                "leads out of `{}`, where a container or a third-party module may have made it",
                escape_bytes(directory)
            ),
            None => "may come from a third-party module".to_owned(),
        };
        Err(HostCallError::UnsafePath(format!(
            "symbolic link `{}` {why}; remove the link, or declare the path behind it",
            escape_bytes(&self.path)
        )))
    }
}

impl fmt::Debug for UntrustedLinks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("UntrustedLinks").finish_non_exhaustive()
    }
}

/// Returns the directories above `path` that a container may write without being root, the innermost first.
fn directories_above(path: &[u8]) -> impl Iterator<Item = &[u8]> {
    let upwards = std::iter::successors(split(path), |(directory, _)| split(directory));
    upwards.map(|(directory, _)| directory).filter(|directory| !is_of_system(directory))
}

fn tree(directory: &[u8]) -> String {
    escape_bytes(directory) + "/**"
}

fn is_of_system(directory: &[u8]) -> bool {
    let is_within = |top: &&str| {
        directory == top.as_bytes() || host_access::is_beneath(directory, top.as_bytes())
    };
    SYSTEM_DIRECTORIES.iter().any(|own| own.as_bytes() == directory)
        || (SYSTEM_TREES.iter().any(is_within) && !is_within(&"/dev/shm"))
}

/// Both engines keep a volume in `…/volumes/NAME/_data`, wherever their storage is.
fn is_named_volume(directory: &[u8]) -> bool {
    let names: Vec<&[u8]> = directory.rsplitn(4, |byte| *byte == b'/').collect();
    matches!(names[..], [b"_data", _, b"volumes", _])
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Stands for the state of a link.
    fn state_of(path: &str) -> StatFingerprint {
        StatFingerprint::of(&rustix::fs::stat(path).unwrap())
    }

    #[test]
    fn each_new_link_gets_a_new_search() {
        let links = UntrustedLinks::default();
        let mounts = std::sync::Arc::new(RwLock::new(Vec::new()));
        let listed = std::sync::Arc::clone(&mounts);
        links.search_with(Box::new(move || Ok(listed.read().unwrap().clone())));
        let [old, new] = ["/usr", "/dev/null"].map(state_of);
        assert!(links.find(b"/srv/a/link", old).unwrap().is_none());

        mounts.write().unwrap().push(b"/srv/a".to_vec());
        assert!(links.find(b"/srv/a/link", old).unwrap().is_none());
        assert!(links.find(b"/srv/a/link", new).unwrap().is_some());

        mounts.write().unwrap().push(b"/srv/b".to_vec());
        assert!(links.find(b"/srv/b/link", new).unwrap().is_some());
    }

    #[test]
    fn link_stays_in_its_innermost_place() {
        let links = UntrustedLinks::default();
        links.search_with(Box::new(|| Ok(vec![b"/srv/app/out".to_vec(), b"/etc".to_vec()])));
        links.add_directories([b"/srv/app".to_vec(), b"/dev/shm/app".to_vec()]).unwrap();
        links.add_link(b"/srv/own").unwrap();

        for (link, end, is_followed) in [
            ("/srv/app/current", "/srv/app/releases/1", true),
            ("/srv/app/current", "/srv/app", true),
            ("/srv/app/conf", "/etc/environment", false),
            ("/srv/app/conf", "/srv/apple", false),
            ("/srv/app/out/report", "/srv/app/settings", false),
            ("/srv/app", "/mnt/app", true),
            ("/dev/shm/app/link", "/etc", false),
            ("/srv/own", "/srv/other", false),
            ("/etc/os-release", "/usr/lib/os-release", true),
            ("/data/docker/volumes/shop/_data/a/link", "/etc", false),
        ] {
            let limit = links.find(link.as_bytes(), state_of("/")).unwrap();
            let is_allowed = limit.is_none_or(|limit| limit.check(end.as_bytes()).is_ok());
            assert_eq!(is_allowed, is_followed, "{link} to {end}");
        }
    }

    #[test]
    fn failed_search_is_no_answer() {
        let links = UntrustedLinks::default();
        links.search_with(Box::new(|| Err(HostCallError::Deadline)));
        assert!(links.find(b"/srv/app/link", state_of("/")).is_err());
        assert!(links.find(b"/etc/localtime", state_of("/")).unwrap().is_none());
    }
}
