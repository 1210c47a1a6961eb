//! Checks the dependency graph: `xtask/features` makes all commands compile the same dependencies,
//! and the lower crates build without wasmtime.

use std::collections::BTreeSet;

use crate::command::output;

/// Packages that depend on wasmtime.
const WASMTIME_DEPENDENTS: [&str; 9] = [
    "fuzz",
    "host-functions",
    "runtime",
    "runtime-controller",
    "runtime-engine",
    "runtime-module-check",
    "runtime-node",
    "runtime-state",
    "testkit",
];

/// Returns a line `NAME VERSION FEATURES` for each dependency.
fn dependencies(selection: &str, edges: &str) -> BTreeSet<String> {
    let command = [
        "cargo",
        "tree",
        "--locked",
        "--prefix=none",
        "--format={p} {f}",
        selection,
        "--edges",
        edges,
    ];
    let tree = output(&command).expect("`cargo tree` succeeds");
    let lines = tree.lines().filter(|line| !line.is_empty());
    lines.map(|line| line.trim_end_matches("(*)").trim_end().to_owned()).collect()
}

#[test]
fn dependencies_have_one_set_of_features() {
    // Macros and build scripts have their own features, so the first round leaves them out.
    for edges in ["normal,no-proc-macro", "normal,build"] {
        let of_workspace = dependencies("--workspace", &format!("{edges},dev"));
        for package in WASMTIME_DEPENDENTS {
            for edges in [edges.to_owned(), format!("{edges},dev")] {
                let of_package = dependencies(&format!("--package={package}"), &edges);
                let names: Vec<_> = of_package
                    .difference(&of_workspace)
                    .filter_map(|line| line.split(' ').next())
                    .collect();
                let workspace_features: Vec<_> = of_workspace
                    .iter()
                    .filter(|line| names.iter().any(|name| line.starts_with(&format!("{name} "))))
                    .collect();
                assert!(
                    names.is_empty(),
                    "`{package}` has fewer features; add to xtask/features/Cargo.toml: {workspace_features:#?}"
                );
            }
        }
    }
}

#[test]
fn language_and_bundle_build_without_wasmtime() {
    for package in ["runtime-language", "runtime-bundle"] {
        let tree = dependencies(&format!("--package={package}"), "normal,build,dev");
        assert!(
            !tree.iter().any(|line| line.starts_with("wasmtime")),
            "`{package}` must not depend on wasmtime"
        );
    }
}
