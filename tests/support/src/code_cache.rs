//! The code cache that all tests share, so that each component is compiled once.

use std::fs::{self, DirBuilder, File};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use runtime::builtins;
use runtime_engine::{Engine, EngineOptions};
use sha2::{Digest as _, Sha256};
use test_machine::Setup;

use crate::guests;

/// Guests that many tests on machines load. Each machine would compile them again.
const GUESTS_ON_MACHINES: [&[u8]; 5] =
    [guests::BUCKET, guests::ERRAND, guests::FLAWED, guests::PACKAGE_ROGUE, guests::SCRIPTED];

/// Each build leaves a program of over 100 MB.
const MAX_AGE: Duration = Duration::from_secs(2 * 24 * 3600);

/// Returns the cache directory. Tests can share it, because each file is named by the digest of its
/// component.
///
/// Also lets the engines of this test start workers, which all users of the cache need.
pub fn directory() -> PathBuf {
    use_workers();
    create_directory(base_directory().join("cache"))
}

/// Makes engines start their workers from the program that cargo has built for this test.
pub fn use_workers() {
    let test_program = std::env::current_exe().expect("a test knows its own file");
    // In a machine, the two programs are in one directory.
    let mut candidates = test_program.ancestors().map(|directory| directory.join("runtime"));
    if let Some(program) = candidates.find(|candidate| candidate.is_file()) {
        runtime_engine::use_workers_of(program);
    }
}

/// Returns [`directory`], once it has all built-in components.
pub fn filled_directory() -> PathBuf {
    ensure_builtins_layer();
    directory()
}

/// Returns an engine that finds the built-in components compiled.
pub fn engine() -> Engine {
    builtin_engine(filled_directory())
}

fn builtin_engine(cache: PathBuf) -> Engine {
    let options =
        EngineOptions { builtins: builtins::ALL, cache: Some(cache), ..EngineOptions::default() };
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
    files_with_digest(&builtin.digest.hex())
}

/// Returns `component` after an `edit` of its constant data. Compiled code has the same data, so the
/// cache gets the code with the same edit. That saves seconds for each variant of a guest.
pub(crate) fn with_edited_data(component: &[u8], edit: impl Fn(&mut [u8])) -> Vec<u8> {
    let mut variant = component.to_vec();
    edit(&mut variant);
    plain_engine().load_any(component).expect("the guest loads");
    let [old, new] = [component, &variant].map(|bytes| hex::encode(Sha256::digest(bytes)));
    for path in files_with_digest(&old) {
        let mut content = fs::read(&path).expect("the cache can be read");
        let (checksum, code) = content.split_at_mut(blake3::OUT_LEN);
        edit(code);
        checksum.copy_from_slice(blake3::hash(code).as_bytes());
        let file = tempfile::NamedTempFile::new_in(directory()).expect("a file can be created");
        fs::write(&file, content).expect("a file can be written");
        file.persist(path.to_string_lossy().replace(&old, &new)).expect("a file can be renamed");
    }
    variant
}

/// Returns an engine that uses the cache, and knows no built-in component.
fn plain_engine() -> Engine {
    let options = EngineOptions { cache: Some(directory()), ..EngineOptions::default() };
    Engine::new(options).expect("the engine starts")
}

fn files_with_digest(digest: &str) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory())
        .expect("the cache can be read")
        .flatten()
        .map(|entry| entry.path());
    let is_code = |name: &str| name.starts_with(digest) && name.ends_with(".cwasm");
    paths
        .filter(|path| path.file_name().is_some_and(|name| is_code(&name.to_string_lossy())))
        .collect()
}

/// Returns a directory with the code of all built-in components and of [`GUESTS_ON_MACHINES`], at
/// the path of a node's code cache.
fn ensure_builtins_layer() -> PathBuf {
    // Each build may have other components, or an engine that needs other code.
    let test_program = std::env::current_exe().expect("a test knows its own file");
    once_for_build("layer", &test_program, |layer| {
        let node_cache = create_directory(layer.join("var/cache/runtime"));
        let engine = builtin_engine(directory());
        for builtin in builtins::ALL.0 {
            // The interpreter and the adapter are compiled, but do not load without a module.
            let loaded = engine.load_builtin(builtin);
            assert!(loaded.is_ok() || builtins::ALL.named(builtin.name).is_none(), "{loaded:?}");
            link_into(&node_cache, &files_of(builtin));
        }
        for guest in GUESTS_ON_MACHINES {
            engine.load_any(guest).expect("the guest loads");
            link_into(&node_cache, &files_with_digest(&hex::encode(Sha256::digest(guest))));
        }
    })
}

/// Returns the path of `program` without its symbols, and a layer in which a host has already
/// received that file. The program of the tests is too large to send it in each test.
pub fn stripped_program(program: &Path) -> (PathBuf, PathBuf) {
    let directory = once_for_build("program", program, |directory| {
        let received = create_directory(directory.join("layer/var/cache/runtime/programs"));
        let stripped = directory.join("runtime");
        let status = Command::new("strip").arg("-o").arg(&stripped).arg(program).status();
        assert!(status.expect("`strip` can be run").success());
        let digest = hex::encode(Sha256::digest(fs::read(&stripped).expect("it can be read")));
        fs::hard_link(stripped, received.join(format!("program-{digest}")))
            .expect("a link can be made");
    });
    (directory.join("runtime"), directory.join("layer"))
}

/// Returns a directory that `fill` has made for the current build of `program`.
///
/// The first caller fills it, while all others wait. The directory never changes afterwards: tests
/// compare all files of a machine.
fn once_for_build(name: &str, program: &Path, fill: impl FnOnce(&Path)) -> PathBuf {
    let built = fs::metadata(program).expect("the program exists");
    let finished =
        base_directory().join(format!("{name}-{}.{}", built.mtime(), built.mtime_nsec()));
    let lock = File::create(base_directory().join("lock")).expect("a file can be created");
    lock.lock().expect("a file can be locked");
    if !finished.exists() {
        remove_old_entries(&base_directory());
        remove_old_entries(&directory());
        let scratch =
            tempfile::tempdir_in(base_directory()).expect("a temporary directory can be made");
        let partial = create_directory(scratch.path().join("partial"));
        fill(&partial);
        fs::rename(partial, &finished).expect("a directory can be renamed");
    }
    finished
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
