//! The code cache that all tests share, so that each component is compiled once.

use std::fs::{self, DirBuilder, File};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use runtime::builtins;
use runtime_engine::{Engine, EngineOptions};
use test_machine::Setup;

const MAX_AGE: Duration = Duration::from_secs(7 * 24 * 3600);

/// Returns the cache directory. Tests can share it, because each file is named by the digest of its
/// component.
pub fn directory() -> PathBuf {
    create_directory(base_directory().join("cache"))
}

/// Returns [`directory`], once it has all built-in components.
pub fn filled_directory() -> PathBuf {
    ensure_builtins_layer();
    directory()
}

/// Returns an engine that finds the built-in components compiled.
pub fn engine() -> Engine {
    let options = EngineOptions {
        builtins: builtins::ALL,
        cache: Some(filled_directory()),
        ..EngineOptions::default()
    };
    Engine::new(options).expect("the engine starts")
}

/// Lets a machine find all built-in components compiled. The machine cannot change this computer's
/// cache.
pub fn share_with(setup: Setup) -> Setup {
    setup.with_layer(ensure_builtins_layer())
}

/// Returns the paths of the compiled code of one built-in component. There is one for each version
/// of the engine.
pub fn files_of(builtin: &runtime_model::builtins::Builtin) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory())
        .expect("the cache can be read")
        .flatten()
        .map(|entry| entry.path());
    let is_code = |name: &str| name.starts_with(&builtin.digest.hex()) && name.ends_with(".cwasm");
    paths
        .filter(|path| path.file_name().is_some_and(|name| is_code(&name.to_string_lossy())))
        .collect()
}

/// Returns a directory with the code of all built-in components, at the path of a node's code
/// cache.
///
/// The first caller compiles them, while all others wait. The directory never changes afterwards:
/// tests compare all files of a machine.
fn ensure_builtins_layer() -> PathBuf {
    // Each build may have other components, or an engine that needs other code.
    let test_program =
        std::env::current_exe().and_then(fs::metadata).expect("a test knows its own file");
    let layer = base_directory().join(format!(
        "layer-{}.{}",
        test_program.mtime(),
        test_program.mtime_nsec()
    ));
    let lock = File::create(base_directory().join("lock")).expect("a file can be created");
    lock.lock().expect("a file can be locked");
    if !layer.exists() {
        remove_old_entries(&base_directory());
        remove_old_entries(&directory());
        let partial =
            tempfile::tempdir_in(base_directory()).expect("a temporary directory can be made");
        let node_cache = create_directory(partial.path().join("root/var/cache/runtime"));
        let engine =
            Engine::new(EngineOptions { cache: Some(directory()), ..EngineOptions::default() })
                .expect("it starts");
        for builtin in builtins::ALL.0 {
            // The interpreter of declared types is compiled, but does not load without a text.
            let loaded = engine.load_any(builtin.bytes());
            assert!(loaded.is_ok() || Some(builtin) == builtins::ALL.interpreter(), "{loaded:?}");
            link_into(&node_cache, &files_of(builtin));
        }
        fs::rename(partial.path().join("root"), &layer).expect("a directory can be renamed");
    }
    layer
}

/// Removes the layers and the code of earlier builds. A test compiles again what it still needs.
fn remove_old_entries(directory: &Path) {
    for entry in fs::read_dir(directory).expect("a directory can be read").flatten() {
        let age = entry
            .metadata()
            .and_then(|metadata| metadata.modified())
            .ok()
            .and_then(|time| time.elapsed().ok());
        if age.is_some_and(|age| age > MAX_AGE) {
            // A leftover only takes space.
            let _ = fs::remove_file(entry.path()).or_else(|_| fs::remove_dir_all(entry.path()));
        }
    }
}

fn link_into(directory: &Path, files: &[PathBuf]) {
    for file in files {
        fs::hard_link(file, directory.join(file.file_name().expect("a file has a name")))
            .expect("a link can be made");
    }
}

/// Returns the directory of the cache and the layers.
///
/// It is not in `target`: the program ignores a cache below a directory of another user, such as a
/// clone under `sudo`.
fn base_directory() -> PathBuf {
    let user = rustix::process::geteuid().as_raw();
    let base = create_directory(format!("/var/tmp/runtime-test-code-{user}").into());
    assert_eq!(
        base.symlink_metadata().map(|metadata| metadata.uid()).ok(),
        Some(user),
        "{base:?} belongs to another user"
    );
    base
}

fn create_directory(path: PathBuf) -> PathBuf {
    DirBuilder::new().recursive(true).mode(0o755).create(&path).expect("a directory can be made");
    path
}
