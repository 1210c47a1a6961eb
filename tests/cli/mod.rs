//! Tests of the program as a command: arguments, output and exit codes. Each file covers one
//! subject.
#![allow(clippy::disallowed_methods, reason = "a test reads and writes its own scratch directory")]

mod agent;
mod beginners;
mod blocks;
mod builtin_programs;
mod builtin_roles;
mod bundle;
mod cache;
mod catalogs;
mod compile;
mod contract;
mod converge;
mod documentation;
mod examples;
mod for_each;
mod format;
mod graph;
mod help;
mod history;
mod hosts;
mod language_server;
mod low_memory;
mod lying_hosts;
mod manifest;
mod mistaken_files;
mod module;
mod module_blocks;
mod node_queries;
mod orders;
mod partial_runs;
mod private_files;
mod pull_requests;
mod records;
mod releases;
mod role_variables;
mod roles;
pub(crate) mod root;
mod saved_plans;
mod sources;
mod tests_of_manifests;
mod without_effect;

/// Returns a new node for one test.
pub(crate) fn node() -> testkit::TestNode {
    testkit::TestNode::new(env!("CARGO_BIN_EXE_runtime"))
}

/// Compares `rendered` with a file of the repository. With `BLESS=1` in the environment, it writes
/// the file first.
#[track_caller]
fn assert_stored(path: &str, rendered: &str) {
    let stored = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path);
    if std::env::var_os("BLESS").is_some() {
        std::fs::create_dir_all(stored.parent().unwrap()).unwrap();
        std::fs::write(&stored, rendered).unwrap();
    }
    let expected = std::fs::read_to_string(&stored).unwrap_or_default();
    assert!(
        expected == rendered,
        "{path} is outdated: run the test again with BLESS=1, and review the diff"
    );
}
