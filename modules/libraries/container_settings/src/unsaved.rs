//! Finds the data that a container keeps outside its volumes, and that a replacement would lose.

use std::collections::BTreeSet;

const MAX_PATHS: usize = 3;

/// Returns true if programs and engines usually write this path again at each start.
fn is_disposable(path: &str) -> bool {
    const TOP_DIRECTORIES: [&str; 4] = ["dev", "etc", "proc", "sys"];
    const NAMES: [&str; 9] =
        [".cache", "__pycache__", "cache", "docker-init", "lock", "log", "logs", "run", "tmp"];
    path.split('/').nth(1).is_some_and(|top| TOP_DIRECTORIES.contains(&top))
        || path.split('/').any(|name| NAMES.contains(&name))
}

/// Returns the first paths with data. Each of the engine's `changes` is a path, and true if the container has deleted it.
pub fn paths<'a>(
    changes: impl Iterator<Item = (&'a str, bool)> + Clone,
    mount_points: &BTreeSet<&str>,
) -> Vec<String> {
    // The engine also lists each directory above a change, and each mount point.
    let parents: BTreeSet<_> =
        changes.clone().filter_map(|(path, _)| Some(path.rsplit_once('/')?.0)).collect();
    let mut paths: BTreeSet<_> =
        changes.filter(|(_, is_deleted)| !is_deleted).map(|(path, _)| path).collect();
    paths.retain(|path| {
        !parents.contains(path) && !mount_points.contains(path) && !is_disposable(path)
    });
    paths.into_iter().take(MAX_PATHS).map(str::to_owned).collect()
}

/// Describes the loss for the plan, if there can be one. `paths` is `None` if the engine has not listed the changes.
pub fn loss(container: &str, paths: Option<&[String]>) -> Option<String> {
    let examples = match paths {
        Some([]) => return None,
        Some(paths) => format!(", such as `{}`", paths.join("`, `")),
        None => String::new(),
    };
    Some(format!(
        "a replacement loses the files that `{container}` has written outside its volumes{examples}; keep data in a volume, and temporary files in a tmpfs"
    ))
}
