//! Builds the workspace's own guests in different directories and with both toolchains.
#![allow(
    clippy::disallowed_methods,
    reason = "a test: it copies the source tree into a temporary directory"
)]

use std::path::{Path, PathBuf};

use component_build::{
    Component, Environment, FORCE_VARIABLE, Guests, Names, Target, Toolchain, ToolchainOrigin,
    build, interfaces, nested_target_directory,
};

fn workspace() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").canonicalize().unwrap()
}

fn process() -> Environment {
    Environment::new(std::env::vars_os())
}

/// Builds the built-in components of a clone.
fn build_builtins(clone: &Path, toolchain: &Toolchain, target_directory: &str) -> Vec<Component> {
    let names = Names::read(&clone.join("modules/builtin.list")).unwrap();
    let target_directory =
        nested_target_directory(Path::new(env!("CARGO_TARGET_TMPDIR"))).join(target_directory);
    let guests =
        Guests { workspace: clone, packages: &names.to_vec(), target_directory: &target_directory };
    build(toolchain, &guests).unwrap()
}

fn copy_sources(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let (name, kind) = (entry.file_name(), entry.file_type().unwrap());
        let is_generated =
            name == "target" || name == ".git" || entry.path().join("CACHEDIR.TAG").is_file();
        if kind.is_dir() && !is_generated {
            copy_sources(&entry.path(), &to.join(name));
        } else if kind.is_symlink() {
            let target = std::fs::read_link(entry.path()).unwrap();
            std::os::unix::fs::symlink(target, to.join(name)).unwrap();
        } else if kind.is_file() {
            std::fs::copy(entry.path(), to.join(name)).unwrap();
        }
    }
}

#[test]
#[ignore = "slow"]
fn builds_are_identical_across_directories() {
    let toolchain = Toolchain::find(&process(), Target::Bare).unwrap();
    let here = build_builtins(&workspace(), &toolchain, toolchain.origin().name());

    // The directory is always the same, so that cargo compiles unchanged dependencies only once.
    let clone = Path::new(env!("CARGO_TARGET_TMPDIR")).join("another directory/with a longer name");
    if clone.exists() {
        std::fs::remove_dir_all(&clone).unwrap();
    }
    copy_sources(&workspace(), &clone);
    let there = build_builtins(&clone, &toolchain, "clone");

    assert!(!here.is_empty());
    assert_eq!(here.len(), there.len());
    for (here, there) in here.iter().zip(&there) {
        assert!(
            there.compiled,
            "`{}` was not compiled in the clone, so nothing was compared",
            there.name
        );
        assert_eq!(hex::encode(here.digest), hex::encode(there.digest), "`{}` differs", here.name);
        assert!(here.bytes == there.bytes, "`{}` differs", here.name);
        let text = String::from_utf8_lossy(&there.bytes);
        assert!(
            !text.contains("another directory"),
            "`{}` names the directory that it was built in",
            there.name
        );
    }
}

/// Needs Debian's packages `rustc-web`, `rust-web-src` and `cargo-web`, and fails if they are
/// missing.
#[test]
#[ignore = "slow"]
fn debian_toolchain_builds_same_interfaces() {
    let forced = process().with(FORCE_VARIABLE, "debian");
    let toolchain = Toolchain::find(&forced, Target::Bare).unwrap_or_else(|error| {
        panic!("{error}; this test needs it: {}", error.hint().unwrap_or_default());
    });
    assert_eq!(toolchain.origin(), ToolchainOrigin::Debian);
    assert_eq!(toolchain.rustc(), Path::new("/usr/bin/rustc"));

    let second = build_builtins(&workspace(), &toolchain, ToolchainOrigin::Debian.name());
    let in_use = Toolchain::find(&process(), Target::Bare).unwrap();
    let first = build_builtins(&workspace(), &in_use, in_use.origin().name());
    assert!(!second.is_empty());
    for (first, second) in first.iter().zip(&second) {
        assert_eq!(
            interfaces(&first.bytes).unwrap(),
            interfaces(&second.bytes).unwrap(),
            "`{}`",
            first.name
        );
    }
}

#[test]
#[ignore = "slow"]
fn missing_target_falls_back_to_debian() {
    let directory = tempfile::tempdir().unwrap();
    let rustc = directory.path().join("rustc");
    std::fs::write(&rustc, "#!/bin/sh\necho /nowhere\n").unwrap();
    std::process::Command::new("chmod").arg("+x").arg(&rustc).status().unwrap();
    let environment = process().with("RUSTC", &rustc).with(FORCE_VARIABLE, "");
    let toolchain = Toolchain::find(&environment, Target::Bare).unwrap_or_else(|error| {
        panic!("{error}; this test needs Debian's: {}", error.hint().unwrap_or_default());
    });
    assert_eq!(toolchain.origin(), ToolchainOrigin::Debian);
}
