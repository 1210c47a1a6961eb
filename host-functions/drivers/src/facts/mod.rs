//! Facts about the node, each at a dotted path.
//!
//! Facts that need only one or two files are read at once. All others belong to a *group*, which
//! is gathered on first use and then cached for the run. No fact queries the network. Values that
//! change constantly, such as free memory, load or time, are not facts. A resource that used them
//! would never converge.
//!
//! `docs/reference/facts.md` lists the facts. With another root than that of the running system,
//! facts come only from its files, the running kernel and the hardware.

mod cpu;
mod custom;
mod init;
mod machine;
mod memory;
pub mod mounts;
mod name;
mod network;
mod os;
mod os_release;
mod package_managers;
mod program;
mod virtualization;

use std::sync::{Arc, OnceLock};

pub use custom::{CUSTOM_FACTS_DIRECTORY as CUSTOM_DIRECTORY, CustomError};
use host_access::text::escape;
use serde_json::{Map, Value as Json, json};

use host_base::error::HostCallError;
use host_base::native::Runner;
use host_base::tree::root::Root;

/// Maximum size of a fact file, in bytes.
const MAX_FILE_BYTES: u64 = 64 * 1024;

/// Error of gathering facts.
#[derive(Debug, thiserror::Error)]
pub enum FactsError {
    /// An existing file could not be read.
    #[error("cannot read `{path}`")]
    Read {
        /// Path on the node.
        path: &'static str,
        /// Cause of the failure.
        #[source]
        source: HostCallError,
    },
    /// A custom fact is invalid.
    #[error(transparent)]
    Custom(#[from] CustomError),
}

/// Name of a group of facts, and the function that gathers it. The function returns `None` if the
/// node has no such facts.
type FactGroup = (&'static str, fn(&Root) -> Option<Json>);

/// All groups, sorted by name.
const FACT_GROUPS: [FactGroup; 8] = [
    ("cpu", cpu::gather),
    ("fqdn", name::fqdn),
    ("init", init::gather),
    ("memory", memory::gather),
    ("mounts", mounts::gather),
    ("network", network::gather),
    ("package_managers", package_managers::gather),
    ("virtualization", virtualization::gather),
];

/// Facts of one node, for one run.
#[derive(Debug)]
pub struct Facts {
    /// Facts that were gathered or given at creation.
    known: Map<String, Json>,
    /// Root and cached groups. `None` for facts created with `from_json`.
    groups: Option<(Arc<Root>, GroupCache)>,
}

/// Cached value of each group, in the order of `FACT_GROUPS`.
type GroupCache = [OnceLock<Option<Json>>; FACT_GROUPS.len()];

impl Facts {
    /// Gathers the facts of the node with this root. `runner` runs the programs that print custom
    /// facts.
    ///
    /// # Errors
    /// Fails if an existing fact file cannot be read or run, or has an invalid value.
    pub fn of(root: &Arc<Root>, runner: &Runner) -> Result<Self, FactsError> {
        let kernel = rustix::system::uname();
        let mut known = Map::new();
        known.insert("kernel".into(), text(kernel.sysname().to_bytes()));
        known.insert("kernel_release".into(), text(kernel.release().to_bytes()));
        known.insert("architecture".into(), text(kernel.machine().to_bytes()));
        known.extend(name::hostname(root)?.map(|name| ("hostname".to_owned(), name)));
        known.insert("os".into(), os::gather(root)?);
        let custom = custom::gather(root, runner)?;
        if !custom.is_empty() {
            known.insert("custom".into(), custom.into());
        }
        let of_node = if root.is_system() { host_base::rehearsal::settings() } else { None };
        known.extend(of_node.into_iter().flat_map(|settings| settings.facts.clone()));
        Ok(Self { known, groups: Some((Arc::clone(root), Default::default())) })
    }

    /// Creates facts from a JSON object. Any other value results in no facts.
    pub fn from_json(facts: Json) -> Self {
        let Json::Object(known) = facts else { return Self { known: Map::new(), groups: None } };
        Self { known, groups: None }
    }

    /// Returns the fact at a path, or `None` if it does not exist. An empty path gathers and
    /// returns all facts.
    pub fn get<S: AsRef<str>>(&self, path: impl IntoIterator<Item = S>) -> Option<Json> {
        let mut path = path.into_iter();
        let Some(first) = path.next() else { return Some(self.all()) };
        let found = self.group(first.as_ref())?;
        path.try_fold(found, |found, step| found.as_object()?.get(step.as_ref())).cloned()
    }

    /// Gathers all facts and returns them as one JSON object.
    pub fn all(&self) -> Json {
        let mut all = self.known.clone();
        for (name, _) in FACT_GROUPS {
            all.extend(self.group(name).map(|group| (name.to_owned(), group.clone())));
        }
        all.into()
    }

    fn group(&self, name: &str) -> Option<&Json> {
        let lazy = || {
            let (root, cache) = self.groups.as_ref()?;
            let index = FACT_GROUPS.iter().position(|(group, _)| *group == name)?;
            cache[index].get_or_init(|| FACT_GROUPS[index].1(root)).as_ref()
        };
        self.known.get(name).or_else(lazy)
    }
}

fn read(root: &Root, path: &'static str) -> Result<Option<Vec<u8>>, FactsError> {
    root.read_file(path.as_bytes(), MAX_FILE_BYTES)
        .map_err(|source| FactsError::Read { path, source })
}

fn text(bytes: &[u8]) -> Json {
    json!(escape(&String::from_utf8_lossy(bytes)))
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// Creates a temporary root with these files.
    pub(crate) fn root_with(files: &[(&str, &str)]) -> (tempfile::TempDir, Arc<Root>) {
        let directory = tempfile::tempdir().unwrap();
        for (path, content) in files {
            let path = directory.path().join(path);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, content).unwrap();
        }
        let root = Arc::new(Root::open(directory.path()).unwrap());
        (directory, root)
    }

    #[test]
    fn group_is_gathered_once_on_use() {
        let root = Arc::new(Root::open(std::path::Path::new("/")).unwrap());
        let facts = Facts::of(&root, &Runner::this_program()).unwrap();
        let cached_groups = |facts: &Facts| {
            facts.groups.as_ref().unwrap().1.iter().filter(|group| group.get().is_some()).count()
        };
        assert!(facts.get(["os", "id"]).is_some());
        assert_eq!(cached_groups(&facts), 0, "a plain plan pays for nothing else");
        assert!(facts.get(["cpu", "count"]).unwrap().as_u64().unwrap() >= 1);
        assert_eq!(cached_groups(&facts), 1);
        let all = facts.all();
        assert_eq!(cached_groups(&facts), FACT_GROUPS.len());
        assert_eq!(all["cpu"]["count"], facts.get(["cpu", "count"]).unwrap());
        assert_eq!(facts.get([""; 0]), Some(all));
        assert!(FACT_GROUPS.is_sorted_by_key(|(name, _)| *name));
    }

    #[test]
    fn get_descends_into_objects_only() {
        let facts = Facts::from_json(json!({"os": {"id": "debian"}, "cpus": [1]}));
        assert_eq!(facts.get(["os", "id"]), Some(json!("debian")));
        for missing in [&["os", "name"][..], &["cpus", "0"], &["cpu"], &[""]] {
            assert_eq!(facts.get(missing), None, "{missing:?}");
        }
        assert_eq!(Facts::from_json(json!([1])).all(), json!({}));
    }

    #[test]
    fn other_root_lacks_runtime_facts() {
        let (_directory, root) = root_with(&[("etc/os-release", "ID=x\n")]);
        let facts = Facts::of(&root, &Runner::this_program()).unwrap();
        for missing in ["mounts", "network", "virtualization", "hostname", "fqdn", "custom"] {
            assert_eq!(facts.get([missing]), None, "{missing}");
        }
        assert_eq!(facts.get(["kernel"]).unwrap(), "Linux");
        assert_eq!(facts.get(["package_managers"]).unwrap(), json!([]));
        assert_eq!(facts.get(["init", "system"]).unwrap(), Json::Null);
    }
}
