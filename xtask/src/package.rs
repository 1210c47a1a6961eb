//! Builds what people install: a static program, a Debian package of it, and their checksums.

use std::fs;
use std::path::{Path, PathBuf};

use crate::command::{self, built_directory, output, run_with, workspace};
use crate::files::{copy, failed, make_directory, recreate, text, write};
use crate::tools::{FOR_PACKAGES, install};
use crate::{Failure, setup};

/// Platforms of the program, with their names in Rust and in Debian.
const TARGETS: [(&str, &str); 2] =
    [("x86_64-unknown-linux-musl", "amd64"), ("aarch64-unknown-linux-musl", "arm64")];

/// First argument that makes the program write a copy of itself with compiled components.
const ATTACH: &str = "\u{1}attach-code";

/// Files of the package, from `xtask/package`.
const UNITS: [&str; 2] = ["runtime-apply.service", "runtime-apply.timer"];

/// Completion scripts by shell.
const COMPLETIONS: [(&str, &str); 3] = [
    ("bash", "usr/share/bash-completion/completions/runtime"),
    ("zsh", "usr/share/zsh/vendor-completions/_runtime"),
    ("fish", "usr/share/fish/vendor_completions.d/runtime.fish"),
];

/// Packs the program that the tests were built with, without compression. Returns the path of the
/// package.
pub(crate) fn build_for_tests() -> Result<PathBuf, Failure> {
    let directory = built_directory()?.join("package");
    recreate(&directory)?;
    let program = directory.join("runtime");
    command::run(&["strip", "-o", &text(&program), &text(&built_directory()?.join("runtime"))])?;
    debian_package(&directory, &program, own_target()?.1, &["-Znone"])
}

/// Writes the program and the package for this computer's processor to `target/package`. Returns
/// the path of the package.
pub(crate) fn build() -> Result<PathBuf, Failure> {
    let (program, architecture) = program()?;
    let directory = built_directory()?.with_file_name("package");
    let package = debian_package(&directory, &program, architecture, &["-Zxz", "-z1"])?;
    checksums(&directory, &[&program, &package])?;
    eprintln!("\nxtask: wrote the packages to {}", directory.display());
    Ok(package)
}

/// Writes the program that people install to `target/package`. Returns its path, and Debian's name
/// of the processor.
pub(crate) fn program() -> Result<(PathBuf, &'static str), Failure> {
    install(&[FOR_PACKAGES])?;
    setup::wasm()?;
    let (target, architecture) = own_target()?;
    command::run(&["rustup", "target", "add", target])?;
    let compiler = format!("CC_{}", target.replace('-', "_"));
    let build = [
        "cargo",
        "rustc",
        "--locked",
        "--profile=dist",
        "--package=runtime",
        "--bin=runtime",
        "--target",
        target,
    ];
    // Packed relocations save a megabyte, which each start would read.
    run_with(
        &[&build[..], &["--", "-Clink-arg=-Wl,-z,pack-relative-relocs"]].concat(),
        &[(&compiler, "musl-gcc")],
    )?;
    let directory = built_directory()?.with_file_name("package");
    let built = built_directory()?.with_file_name(target).join("dist/runtime");
    recreate(&directory)?;
    let program = directory.join(format!("runtime-{architecture}"));
    command::run(&[&text(&built), ATTACH, &text(&program)])?;
    command::run(&["chmod", "755", &text(&program)])?;
    Ok((program, architecture))
}

/// Returns the row of [`TARGETS`] for this computer's processor.
fn own_target() -> Result<(&'static str, &'static str), Failure> {
    let own = TARGETS.into_iter().find(|(target, _)| target.starts_with(std::env::consts::ARCH));
    own.ok_or_else(|| "packages are built on x86_64 and aarch64 only".to_owned())
}

/// Builds `runtime_VERSION_ARCHITECTURE.deb` and returns its path. `compression` has options of
/// `dpkg-deb`.
fn debian_package(
    directory: &Path,
    program: &Path,
    architecture: &str,
    compression: &[&str],
) -> Result<PathBuf, Failure> {
    let version = env!("CARGO_PKG_VERSION");
    let tree = directory.join("tree");
    let at = |path: &str| tree.join(path);
    copy(program, &at("usr/bin/runtime"))?;
    for unit in UNITS {
        copy(
            &workspace().join("xtask/package").join(unit),
            &at("usr/lib/systemd/system").join(unit),
        )?;
    }
    for (shell, path) in COMPLETIONS {
        let script = output(&[&text(program), "completions", shell])
            .ok_or(format!("no completions for {shell}"))?;
        write(&at(path), &script)?;
    }
    command::run(&[&text(program), "man", &text(&at("usr/share/man/man1"))])?;
    copy(&workspace().join("LICENSE"), &at("usr/share/doc/runtime/copyright"))?;
    for guide in ["guide.md", "declared-types.md", "module-authoring.md"] {
        copy(
            &workspace().join("docs").join(guide),
            &at(&format!("usr/share/doc/runtime/{guide}")),
        )?;
    }
    copy(&workspace().join("CHANGELOG.md"), &at("usr/share/doc/runtime/changelog"))?;
    compress(&at("usr/share/man/man1"))?;
    compress(&at("usr/share/doc/runtime/changelog"))?;
    // The policy and secrets of the node.
    make_directory(&at("etc/runtime"))?;
    let size = fs::metadata(program).map_err(failed(program))?.len().div_ceil(1024);
    let control = format!(
        "Package: runtime\nVersion: {version}\nArchitecture: {architecture}\nSection: admin\nPriority: optional\n\
         Maintainer: The runtime authors <runtime@localhost>\nInstalled-Size: {size}\n\
         Description: manages machines declaratively, with sandboxed resource types\n \
         Brings a machine to the state that a manifest declares: files, packages,\n services, users and commands. A plan shows the changes first.\n"
    );
    write(&at("DEBIAN/control"), &control)?;
    let package = directory.join(format!("runtime_{version}_{architecture}.deb"));
    command::run(
        &[
            &["dpkg-deb", "--root-owner-group"],
            compression,
            &["--build", &text(&tree), &text(&package)],
        ]
        .concat(),
    )?;
    fs::remove_dir_all(&tree).map_err(failed(&tree))?;
    Ok(package)
}

/// Compresses a file, or all files in a directory, without times and names.
fn compress(path: &Path) -> Result<(), Failure> {
    command::run(&["gzip", "-9", "--no-name", "--recursive", &text(path)])
}

/// Writes `SHA256SUMS` next to `files`.
fn checksums(directory: &Path, files: &[&PathBuf]) -> Result<(), Failure> {
    let mut sums = String::new();
    for file in files {
        let line = output(&["sha256sum", &text(file)]).ok_or("cannot run `sha256sum`")?;
        let digest = line.split_whitespace().next().unwrap_or_default();
        sums += &format!("{digest}  {}\n", file.file_name().unwrap_or_default().to_string_lossy());
    }
    write(&directory.join("SHA256SUMS"), &sums)
}
