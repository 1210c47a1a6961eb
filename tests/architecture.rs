//! Invariants of docs/architecture.md that only the source shows.
#![allow(clippy::disallowed_methods, reason = "reads the source of the program")]

use std::fs;
use std::path::{Path, PathBuf};

/// The code that compiles, admits, applies and rehearses resources.
const CORE: [&str; 5] =
    ["controller/src/compile", "engine/src", "model/src", "node/src", "rehearsal/src"];

/// Keys of JSON that is no desired state: the output of goss, facts, and the types of a schema.
const OF_OTHER_DOCUMENTS: [&str; 6] = ["text", "summary", "network", "interfaces", "ipv4", "ipv6"];

fn sources(directory: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    let paths = paths.filter(|path| path.file_stem().is_some_and(|name| name != "tests"));
    paths.flat_map(|path| if path.is_dir() { sources(&path) } else { vec![path] }).collect()
}

/// Returns the names in `value["name"]` and `value.get("name")`, outside of tests and comments.
fn literal_keys(source: &str) -> Vec<&str> {
    let code = source.split("#[cfg(test)]\nmod tests").next().unwrap();
    let mut keys = Vec::new();
    for line in code.lines().filter(|line| !line.trim_start().starts_with("//")) {
        let is_index =
            |at: usize| line[..at].ends_with(|c: char| c.is_alphanumeric() || ")]?".contains(c));
        let indices = line.match_indices("[\"").filter(|(at, _)| is_index(*at));
        let calls = [".get(\"", ".get_mut(\"", ".pointer(\""].map(|call| line.match_indices(call));
        for (at, opening) in indices.chain(calls.into_iter().flatten()) {
            let key = line[at + opening.len()..].split('"').next();
            keys.extend(key.filter(|key| !key.starts_with(')')));
        }
    }
    keys
}

#[test]
fn scan_finds_literal_keys() {
    let source = "a[\"b\"] + f()[\"c\"].get(\"d\") + [\"list\"]\n// e[\"f\"]\n#[cfg(test)]\nmod tests { g[\"h\"] }";
    assert_eq!(literal_keys(source), ["b", "c", "d"]);
}

/// Invariant I3. A field that the host needs gets a role, or a place in `semantics`.
#[test]
fn core_indexes_json_only_by_ensure() {
    let crates = Path::new(env!("CARGO_MANIFEST_DIR")).join("crates");
    let mut found = Vec::new();
    for path in CORE.iter().flat_map(|directory| sources(&crates.join(directory))) {
        let source = fs::read_to_string(&path).unwrap();
        let keys = literal_keys(&source)
            .into_iter()
            .filter(|key| *key != "ensure" && !OF_OTHER_DOCUMENTS.contains(key));
        found.extend(
            keys.map(|key| format!("{}: {key}", path.strip_prefix(&crates).unwrap().display())),
        );
    }
    assert_eq!(found, [""; 0]);
}

/// What accounts and units need around a change is the work of `host_functions::retire`.
#[test]
fn walk_knows_no_account_and_no_unit() {
    for path in sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join("crates/node/src/apply")) {
        let source = fs::read_to_string(&path).unwrap();
        for name in ["Domain::User", "Domain::Group", "Domain::Unit"] {
            assert!(!source.contains(name), "{}: {name}", path.display());
        }
    }
}

#[test]
fn one_file_sets_outcome_of_resource() {
    let mut files = sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join("crates/node/src"));
    files.retain(|path| fs::read_to_string(path).unwrap().contains(".outcome = "));

    let names: Vec<_> = files.iter().map(|path| path.file_name().unwrap()).collect();
    assert_eq!(names, ["ending.rs"]);
}
