//! Builds what people install: a static program, its packages, and the signed files of a download server.

use std::fs;
use std::path::{Path, PathBuf};

use crate::command::{self, built_directory, output, run_with, workspace};
use crate::files::{copy, failed, make_directory, recreate, text, write};
use crate::tools::{FOR_OTHER_PROCESSOR, FOR_PACKAGES, FOR_RELEASES, install};
use crate::{Failure, cross, setup};

/// A processor, with its names in Rust and RPM, and in Debian.
#[derive(Clone, Copy, PartialEq)]
pub(crate) struct Target {
    processor: &'static str,
    debian_name: &'static str,
}

pub(crate) const ARM64: Target = Target { processor: "aarch64", debian_name: "arm64" };

const TARGETS: [Target; 2] = [Target { processor: "x86_64", debian_name: "amd64" }, ARM64];

/// First argument that makes the program write a copy of itself with compiled components.
const ATTACH: &str = "\u{1}attach-code";

/// Options of `dpkg-deb` for a small package.
const XZ: &[&str] = &["-Zxz", "-z1"];

/// Files of the package, from `xtask/package`.
const UNITS: [&str; 2] = ["runtime-apply.service", "runtime-apply.timer"];

/// Runs after each installation and upgrade. The machine may have no systemd. The directory for the
/// policy and the secrets is not in the package, because rpm would reset its mode.
const AFTER_INSTALL: &str = "mkdir -p /etc/runtime; systemctl try-restart --no-block runtime-listen.service > /dev/null 2>&1 || true";

/// Runs before the package is removed, but not before an upgrade. An agent with another program stays.
const BEFORE_REMOVAL: &str = "systemctl disable --now runtime-apply.timer > /dev/null 2>&1; \
    agent=$(grep -som1 \"/[^ ]*/runtime\" /etc/systemd/system/runtime-agent.service); \
    if [ \"$agent\" -ef /usr/bin/runtime ]; then /usr/bin/runtime agent disable || true; fi";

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
    let tree = installed_tree(&directory, &program, own_target()?)?;
    debian_package(&tree, own_target()?, &["-Znone"])
}

fn package_directory() -> Result<PathBuf, Failure> {
    Ok(built_directory()?.with_file_name("package"))
}

/// Returns the processors with these names, or that of this computer.
fn targets(names: &[&str]) -> Result<Vec<Target>, Failure> {
    let named = |name: &&str| {
        let target = TARGETS.into_iter().find(|target| target.debian_name == *name);
        target.ok_or(format!("packages exist for amd64 and arm64, not for `{name}`"))
    };
    if names.is_empty() { Ok(vec![own_target()?]) } else { names.iter().map(named).collect() }
}

/// Writes the program and its Debian package for each of these processors to `target/package`.
pub(crate) fn build(names: &[&str]) -> Result<(), Failure> {
    let targets = targets(names)?;
    let directory = package_directory()?;
    recreate(&directory)?;
    for target in targets {
        let tree = installed_tree(&directory, &program(target)?, target)?;
        eprintln!("\nxtask: wrote {}", debian_package(&tree, target, XZ)?.display());
    }
    Ok(())
}

/// Like [`build`], with all other files of a download server. Returns the path of the last Debian
/// package.
pub(crate) fn release(names: &[&str]) -> Result<PathBuf, Failure> {
    let targets = targets(names)?;
    let directory = package_directory()?;
    let mut package = PathBuf::new();
    recreate(&directory)?;
    install(&[FOR_PACKAGES, FOR_RELEASES])?;
    let licenses = list_dependencies(&directory)?;
    for target in targets {
        let tree = installed_tree(&directory, &program(target)?, target)?;
        copy(&licenses, &tree.join("usr/share/doc/runtime/licenses.yaml"))?;
        rpm_package(&tree, target)?;
        package = debian_package(&tree, target, XZ)?;
    }
    run_dated(&["sh", "xtask/package/sign.sh", &text(&directory), env!("CARGO_PKG_VERSION")])?;
    eprintln!("\nxtask: wrote the packages to {}", directory.display());
    Ok(package)
}

/// Runs a command that uses the time of the commit instead of the clock, so that the same commit
/// gives the same bytes.
fn run_dated(command: &[&str]) -> Result<(), Failure> {
    let time = output(&["git", "log", "-1", "--format=%ct"]).unwrap_or("0".to_owned());
    run_with(command, &[("SOURCE_DATE_EPOCH", time.trim())])
}

/// Writes the SBOM and the licences of all dependencies. Returns the path of the licences.
fn list_dependencies(directory: &Path) -> Result<PathBuf, Failure> {
    let sbom = output(&["cargo", "sbom", "--output-format=cyclone_dx_json_1_6"]);
    write(&directory.join("sbom.json"), &sbom.ok_or("`cargo sbom` has failed")?)?;
    let mut licenses = output(&["cargo", "bundle-licenses", "--format=yaml"])
        .ok_or("`cargo bundle-licenses` has failed")?;
    licenses = licenses.replace(
        "text: NOT FOUND",
        "text: The crate has no file for this licence. Other entries have its standard text.",
    );
    // The static program also contains this C library.
    let musl = Path::new("/usr/share/doc/musl/copyright");
    licenses += "musl: |\n";
    licenses.extend(
        fs::read_to_string(musl).map_err(failed(musl))?.lines().map(|line| format!("  {line}\n")),
    );
    let path = directory.join("licenses.yaml");
    write(&path, &licenses).map(|()| path)
}

/// Writes the program that people install to `target/package`, and returns its path.
pub(crate) fn program(target: Target) -> Result<PathBuf, Failure> {
    let is_own = target == own_target()?;
    install(&[FOR_PACKAGES, if is_own { &[] } else { FOR_OTHER_PROCESSOR }])?;
    setup::wasm()?;
    let triple = format!("{}-unknown-linux-musl", target.processor);
    command::run(&["rustup", "target", "add", &triple])?;
    let suffix = triple.replace('-', "_");
    let names = [
        format!("CC_{suffix}"),
        format!("AR_{suffix}"),
        format!("CARGO_TARGET_{}_LINKER", suffix.to_uppercase()),
    ];
    let build = [
        "cargo",
        "rustc",
        "--locked",
        "--release",
        "--package=runtime",
        "--bin=runtime",
        "--target",
        &triple,
    ];
    // Messages of panics and assertions name their files, which must not depend on who builds where.
    let home = std::env::var("CARGO_HOME")
        .or(std::env::var("HOME").map(|home| home + "/.cargo"))
        .unwrap_or_default();
    let paths = [
        (home, "/cargo"),
        (text(workspace()), "/source"),
        (text(&built_directory()?.with_file_name(&triple)), "/target"),
    ];
    let rust_flags =
        paths.each_ref().map(|(from, to)| format!("--remap-path-prefix={from}={to}")).join("\x1f");
    let c_flags = paths.map(|(from, to)| format!("'-ffile-prefix-map={from}={to}'")).join(" ");
    let flags = [
        ("CARGO_ENCODED_RUSTFLAGS", &*rust_flags),
        ("TARGET_CFLAGS", &c_flags),
        ("CC_SHELL_ESCAPED_FLAGS", "1"),
        // The allocator contains the time of its compilation.
        ("SOURCE_DATE_EPOCH", "0"),
    ];
    if is_own {
        // Packed relocations save a megabyte, which each start would read.
        let options = ["--", "-Clink-arg=-Wl,-z,pack-relative-relocs"];
        run_with(
            &[&build[..], &options].concat(),
            &[&flags[..], &[(&names[0], "musl-gcc")]].concat(),
        )?;
    } else {
        let compiler = text(&cross::c_compiler(&format!("{}-linux-musl", target.processor))?);
        let tools = [(&*names[0], &*compiler), (&names[1], "ar"), (&names[2], "rust-lld")];
        run_with(&build, &[&flags[..], &tools].concat())?;
    }
    let built = built_directory()?.with_file_name(triple).join("release/runtime");
    let program = package_directory()?.join(format!("runtime-{}", target.debian_name));
    make_directory(&package_directory()?)?;
    command::run(&invocation(&built, target, &[ATTACH, &text(&program)])?)?;
    command::run(&["chmod", "755", &text(&program)])?;
    Ok(program)
}

/// Returns the command that runs a program on this computer, emulated if necessary.
fn invocation(program: &Path, target: Target, arguments: &[&str]) -> Result<Vec<String>, Failure> {
    let emulator = (target != own_target()?).then(|| format!("qemu-{}-static", target.processor));
    let arguments = arguments.iter().map(|&argument| argument.to_owned());
    Ok(emulator.into_iter().chain([text(program)]).chain(arguments).collect())
}

pub(crate) fn own_target() -> Result<Target, Failure> {
    let own = TARGETS.into_iter().find(|target| target.processor == std::env::consts::ARCH);
    own.ok_or_else(|| "packages are built on x86_64 and aarch64 only".to_owned())
}

/// Writes the files that a package installs to a new directory in `directory`, and returns that.
fn installed_tree(directory: &Path, program: &Path, target: Target) -> Result<PathBuf, Failure> {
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
        let script = output(&invocation(program, target, &["completions", shell])?)
            .ok_or(format!("no completions for {shell}"))?;
        write(&at(path), &script)?;
    }
    command::run(&invocation(program, target, &["man", &text(&at("usr/share/man/man1"))])?)?;
    copy(&workspace().join("LICENSE"), &at("usr/share/doc/runtime/copyright"))?;
    for page in crate::docs::linked_files()? {
        copy(&workspace().join(&page), &at("usr/share/doc/runtime").join(&page))?;
    }
    copy(&workspace().join("CHANGELOG.md"), &at("usr/share/doc/runtime/changelog"))?;
    compress(&at("usr/share/man/man1"))?;
    compress(&at("usr/share/doc/runtime/changelog"))?;
    Ok(tree)
}

const SUMMARY: &str = "manages machines declaratively, with sandboxed resource types";

/// Builds `runtime-VERSION-1.PROCESSOR.rpm` beside the tree.
fn rpm_package(tree: &Path, Target { processor, .. }: Target) -> Result<(), Failure> {
    let version = env!("CARGO_PKG_VERSION");
    let work = tree.with_file_name("rpm");
    let completions = COMPLETIONS.map(|(_, path)| format!("/{path}\n")).concat();
    // The usual scripts would strip the attached code off the program.
    let specification = format!(
        "%define __os_install_post %{{nil}}\n%define _build_id_links none\n%define _binary_payload w6.gzdio\n\
         %define _buildhost localhost\n%define use_source_date_epoch_as_buildtime 1\n%define clamp_mtime_to_source_date_epoch 1\n\
         Name: runtime\nVersion: {version}\nRelease: 1\nSummary: {SUMMARY}\nLicense: Apache-2.0\nAutoReqProv: no\n\
         %description\n{SUMMARY}\n%install\ncp -a '{}/.' %{{buildroot}}\n\
         %post -p <lua>\nos.execute('{AFTER_INSTALL}')\n\
         %preun -p <lua>\nif tonumber(arg[2]) == 0 then os.execute('{BEFORE_REMOVAL}') end\n%files\n/usr/bin/runtime\n\
         /usr/lib/systemd/system/*\n/usr/share/man/man1/*\n/usr/share/doc/runtime\n{completions}",
        tree.display()
    );
    write(&work.join("runtime.spec"), &specification)?;
    let top = format!("--define=_topdir {}", work.display());
    run_dated(&[
        "rpmbuild",
        "--quiet",
        "-bb",
        &top,
        "--target",
        processor,
        &text(&work.join("runtime.spec")),
    ])?;
    let name = format!("runtime-{version}-1.{processor}.rpm");
    copy(&work.join("RPMS").join(processor).join(&name), &tree.with_file_name(&name))?;
    fs::remove_dir_all(&work).map_err(failed(&work))
}

/// Turns the tree into `runtime_VERSION_ARCHITECTURE.deb`, and returns its path. `compression` has
/// options of `dpkg-deb`.
fn debian_package(tree: &Path, target: Target, compression: &[&str]) -> Result<PathBuf, Failure> {
    let version = env!("CARGO_PKG_VERSION");
    let architecture = target.debian_name;
    let program = tree.join("usr/bin/runtime");
    let size = fs::metadata(&program).map_err(failed(&program))?.len().div_ceil(1024);
    let control = format!(
        "Package: runtime\nVersion: {version}\nArchitecture: {architecture}\nSection: admin\nPriority: optional\n\
         Maintainer: The runtime authors <runtime@localhost>\nInstalled-Size: {size}\n\
         Description: {SUMMARY}\n \
         Brings a machine to the state that a manifest declares: files, packages,\n services, users and commands. A plan shows the changes first.\n"
    );
    write(&tree.join("DEBIAN/control"), &control)?;
    for (name, action, commands) in
        [("postinst", "configure", AFTER_INSTALL), ("prerm", "remove", BEFORE_REMOVAL)]
    {
        let script = tree.join("DEBIAN").join(name);
        write(&script, &format!("#!/bin/sh\nif [ \"$1\" = {action} ]; then {commands}; fi\n"))?;
        command::run(&["chmod", "755", &text(&script)])?;
    }
    let package = tree.with_file_name(format!("runtime_{version}_{architecture}.deb"));
    run_dated(
        &[
            &["dpkg-deb", "--root-owner-group"],
            compression,
            &["--build", &text(tree), &text(&package)],
        ]
        .concat(),
    )?;
    fs::remove_dir_all(tree).map_err(failed(tree))?;
    Ok(package)
}

/// Compresses a file, or all files in a directory, without times and names.
fn compress(path: &Path) -> Result<(), Failure> {
    command::run(&["gzip", "-9", "--no-name", "--recursive", &text(path)])
}
