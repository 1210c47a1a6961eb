//! The state of a machine, as other programs than ours report it.

use std::collections::{BTreeMap, BTreeSet};

use runtime_controller::manifest_tests::TryFile;
use runtime_model::catalog::Effect;

use super::{LawError, Testbed, run_script};

/// The tools for accounts rewrite the files that start like this.
const ACCOUNT_FILES: [&str; 6] =
    ["/etc/passwd", "/etc/group", "/etc/shadow", "/etc/gshadow", "/etc/sub", "/etc/.pwd"];

/// Makes `find` print the path and the two fields of a [`FileState`].
const LISTING: &str =
    r"-xdev -type d -printf '%p\t%y %m %U %G\t\n' -o -printf '%p\t%y %m %U %G %s %l\t%i %C@\n'";

/// Lines that a reader has printed. A repeated line has its count at the end.
pub(super) type Facts = BTreeSet<String>;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct FileState {
    /// Type, mode, owner, group, size and target: all that an undo restores.
    pub(super) attributes: String,
    /// Inode and time of the last change. Empty for a directory.
    version: String,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Observation {
    pub(super) facts: Facts,
    pub(super) bystanders: Facts,
    pub(super) files: BTreeMap<String, FileState>,
}

impl Observation {
    pub(super) fn take(testbed: &mut dyn Testbed, file: &TryFile) -> Result<Self, LawError> {
        let roots = testbed
            .watched_paths()
            .iter()
            .map(|path| format!("'{}'", path.replace('\'', r"'\''")))
            .collect::<Vec<_>>()
            .join(" ");
        // A reader may fail, since its object may be missing.
        let read = file.read.join("\n");
        let bystanders = file.bystanders.as_deref().unwrap_or_default().join("\n");
        let listing = format!("find {roots} {LISTING}");
        let script = format!(
            "set +e; (:\n{read}\n); printf '\\0'; (:\n{bystanders}\n); printf '\\0'; {listing}; true"
        );
        let output = run_script(testbed, "read", &script)?;
        let mut parts = output.splitn(3, '\0');
        let [facts, bystanders, files] = std::array::from_fn(|_| parts.next().unwrap_or_default());
        let files = files.lines().filter_map(|line| {
            let (path, state) = line.split_once('\t')?;
            let (attributes, version) = state.rsplit_once('\t')?;
            let is_scratch_copy =
                is_account_file(path) && (path.ends_with('-') || path.ends_with(".lock"));
            (!is_scratch_copy).then(|| {
                (
                    path.to_owned(),
                    FileState { attributes: attributes.to_owned(), version: version.to_owned() },
                )
            })
        });
        Ok(Self {
            facts: parse_facts(facts),
            bystanders: parse_facts(bystanders),
            files: files.collect(),
        })
    }

    pub(super) fn changed_paths<'o>(&'o self, other: &'o Self) -> BTreeSet<&'o String> {
        self.files
            .keys()
            .chain(other.files.keys())
            .filter(|path| self.files.get(*path) != other.files.get(*path))
            .collect()
    }

    /// Returns the facts, and one more for each file.
    pub(super) fn facts_with_files(&self) -> Facts {
        self.files
            .iter()
            .map(|(path, state)| format!("{path} {}", state.attributes))
            .chain(self.facts.iter().cloned())
            .collect()
    }
}

fn parse_facts(output: &str) -> Facts {
    let mut counts = BTreeMap::<&str, usize>::new();
    let lines = output.lines().filter(|line| !line.trim().is_empty());
    lines
        .map(|line| match *counts.entry(line).and_modify(|count| *count += 1).or_insert(1) {
            1 => line.to_owned(),
            count => format!("{line} ({count} times)"),
        })
        .collect()
}

fn is_account_file(path: &str) -> bool {
    ACCOUNT_FILES.iter().any(|start| path.starts_with(start))
}

/// Returns true if a resource with this effect may change the file at `path`.
pub(super) fn permits(effect: &Effect, path: &str) -> bool {
    let key = effect.key.to_string();
    effect.actions.iter().any(|action| !matches!(action.as_str(), "read" | "query" | "connect"))
        && match effect.domain.as_str() {
            "path" => {
                path == key
                    || key
                        .strip_suffix("**")
                        .is_some_and(|tree| format!("{path}/").starts_with(tree))
            }
            // With the ids of a user, `usermod` changes those of the files in its home.
            "user" if format!("{path}/").starts_with(&format!("/home/{key}/")) => true,
            "user" | "group" => is_account_file(path),
            "unit" => path.starts_with("/etc/systemd/") || path.starts_with("/etc/rc"),
            "package" => true,
            "process" => key == "*",
            _ => false,
        }
}
