//! Directories that are created once, kept in the user's cache, and not changed afterwards.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

/// Returns the directory `name`. The first caller creates it with `make`, while all others wait.
/// `make` gets a path that does not exist yet.
pub(crate) fn get_or_create(name: &str, make: impl FnOnce(&Path)) -> PathBuf {
    let cache = directory();
    let finished = cache.join(name);
    if finished.is_dir() {
        return finished;
    }
    fs::create_dir_all(&cache)
        .unwrap_or_else(|error| panic!("cannot make {}: {error}", cache.display()));
    let lock = File::create(cache.join(format!("{name}.lock"))).expect("a lock file can be made");
    lock.lock().expect("a file can be locked");
    if !finished.is_dir() {
        let partial = cache.join(format!("{name}.partial"));
        if partial.exists() {
            fs::remove_dir_all(&partial).expect("a stale directory can be removed");
        }
        make(&partial);
        fs::rename(&partial, &finished).expect("a directory can be renamed");
    }
    finished
}

fn directory() -> PathBuf {
    let path_from_env =
        |name| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let cache = path_from_env("XDG_CACHE_HOME")
        .or_else(|| path_from_env("HOME").map(|home| home.join(".cache")));
    cache.expect("`HOME` or `XDG_CACHE_HOME` names a directory").join("runtime-tests")
}
