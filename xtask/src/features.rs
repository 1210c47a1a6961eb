//! Checks the dependency graph: `xtask/features` makes all commands compile the same dependencies,
//! and the lower crates build without wasmtime.

use std::collections::BTreeSet;

use component_build::{Names, Target};

use crate::command::{output, workspace};
use crate::files::text;

/// Packages that depend on wasmtime.
const WASMTIME_DEPENDENTS: [&str; 13] = [
    "fuzz",
    "host-functions",
    "runtime",
    "runtime-agent",
    "runtime-command",
    "runtime-rehearsal",
    "runtime-rollout",
    "runtime-controller",
    "runtime-engine",
    "runtime-module-check",
    "runtime-node",
    "runtime-state",
    "testkit",
];

/// Returns a line `NAME VERSION FEATURES` for each dependency.
fn dependencies(selection: &str, edges: &str) -> BTreeSet<String> {
    let command =
        ["cargo", "tree", "--locked", "--prefix=none", "--format={p} {f}", "--edges", edges];
    let command: Vec<_> = command.into_iter().chain(selection.split_whitespace()).collect();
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
fn guests_have_features_of_builtin_modules() {
    let of_components = |names: Names| {
        let packages: String = names.iter().map(|name| format!(" --package={name}")).collect();
        let selection = format!("--target={}{packages}", Target::Bare.triple());
        let mut tree = dependencies(&selection, "normal,build");
        tree.retain(|line| !line.contains("/tests/guests/"));
        tree
    };
    let builtins = of_components(Names::read(&workspace().join("modules/builtin.list")).unwrap());
    let guests = Names::of_directories(&workspace().join("tests/guests")).unwrap();
    let of_demo = crate::demo::MODULES.map(|name| Names::parse(name).unwrap());
    for names in of_demo.into_iter().chain([guests]) {
        let compiled_twice = &of_components(names) - &builtins;
        assert!(
            compiled_twice.is_empty(),
            "add the missing features to Cargo.toml in modules/types/file and tests/guests/welcome: {compiled_twice:#?}"
        );
    }
}

/// `test = false` saves a test program, but would also hide a test that somebody adds later.
#[test]
fn modules_without_test_program_have_no_tests() {
    let kinds = ["modules", "modules/libraries", "modules/providers", "modules/types"];
    for module in kinds.iter().flat_map(|kind| std::fs::read_dir(workspace().join(kind)).unwrap()) {
        let directory = module.unwrap().path();
        let manifest = std::fs::read_to_string(directory.join("Cargo.toml")).unwrap_or_default();
        let library =
            manifest.split("\n[").find(|table| table.starts_with("lib]")).unwrap_or_default();
        if library.lines().any(|line| line == "test = false") {
            let found = output(&["grep", "-rlF", "#[test]", &text(&directory)]);
            assert_eq!(found, None, "remove `test = false` from Cargo.toml in {directory:?}");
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
