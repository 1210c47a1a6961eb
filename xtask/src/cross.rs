//! Checks the controller for Windows and macOS.
//!
//! The program for Windows runs under Wine, and must compile all examples to the same bytes as the
//! program for Linux. The code for macOS is only checked, because nothing here can run it.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use crate::command::{built_directory, output, run, run_with, workspace};
use crate::files::{make_directory, text, write};
use crate::tools::{FOR_CROSS, install};
use crate::{Failure, setup};

const WINDOWS: &str = "x86_64-pc-windows-gnu";
const MACOS: &str = "aarch64-apple-darwin";

/// Provides a function of Windows that Wine 8 lacks.
const PRNG: &str = r"
#include <windows.h>
BOOLEAN WINAPI SystemFunction036(PVOID, ULONG);
__declspec(dllexport) BOOL WINAPI ProcessPrng(PBYTE data, SIZE_T size) { return SystemFunction036(data, (ULONG)size); }
";

/// Compiler for the C code of dependencies. `zig` has other names of targets, and does not know some
/// options for Apple's compiler.
const ZIG_COMPILER: &str = r#"#!/bin/sh
for option; do
    shift
    case "$option" in --target=* | -mmacosx-version-min=* | -isysroot | /no-sdk) ;; *) set -- "$@" "$option" ;; esac
done
exec "${0%/*}/bin/python" -m ziglang cc -target TARGET "$@"
"#;

/// Checks that the controller compiles without the code for nodes.
fn lint_windows() -> Result<(), Failure> {
    run(&[
        "cargo",
        "clippy",
        "--locked",
        "--package",
        "runtime",
        "--target",
        WINDOWS,
        "--",
        "-D",
        "warnings",
    ])
}

pub(crate) fn all() -> Result<(), Failure> {
    setup::wasm()?;
    install(&[FOR_CROSS])?;
    run(&["rustup", "target", "add", WINDOWS])?;
    lint_windows()?;
    let directory = built_directory()?.with_file_name("cross");
    make_directory(&directory)?;
    compare_bundles(&directory)?;
    check_macos()
}

fn compare_bundles(directory: &Path) -> Result<(), Failure> {
    run(&["cargo", "build", "--locked", "--package", "runtime"])?;
    let linker = [("CARGO_TARGET_X86_64_PC_WINDOWS_GNU_LINKER", "x86_64-w64-mingw32-gcc")];
    run_with(
        &["cargo", "build", "--locked", "--package", "runtime", "--target", WINDOWS],
        &linker,
    )?;
    let linux = built_directory()?.with_file_name("debug/runtime");
    let windows = built_directory()?.with_file_name(WINDOWS).join("debug/runtime.exe");
    let source = directory.join("prng.c");
    let library = windows.with_file_name("bcryptprimitives.dll");
    write(&source, PRNG)?;
    run(&[
        "x86_64-w64-mingw32-gcc",
        "-shared",
        "-o",
        &text(&library),
        &text(&source),
        "-ladvapi32",
    ])?;
    let prefix = text(&directory.join("wine"));
    let wine = [("WINEPREFIX", prefix.as_str()), ("WINEDEBUG", "-all")];
    for manifest in manifests()? {
        let variables = manifest.with_file_name("variables.hcl");
        let compile = |program: &[String], bundle: &Path| {
            let option = format!("--output={}", text(bundle));
            let mut command = [program, &["compile".to_owned(), text(&manifest), option]].concat();
            if variables.exists() {
                command.push(format!("--var-file={}", text(&variables)));
            }
            run_with(&command, &wine)
        };
        let bundles = [directory.join("linux.wasm.tar"), directory.join("windows.wasm.tar")];
        compile(&[text(&linux)], &bundles[0])?;
        compile(&["wine".to_owned(), text(&windows)], &bundles[1])?;
        compare(&bundles, variables.exists())?;
    }
    Ok(())
}

/// Compares two bundles. Sensitive values are in a layer with a random salt. That layer, and the
/// list of layers, may differ if the bundle `has_secrets`.
fn compare(bundles: &[PathBuf; 2], has_secrets: bool) -> Result<(), Failure> {
    let [linux, windows] = bundles.each_ref().map(|bundle| text(bundle));
    if !has_secrets {
        return run(&["cmp", &linux, &windows]);
    }
    // The name of each file is the digest of its content.
    let names = |bundle: &str| {
        let list = output(&["tar", "--list", "--file", bundle])
            .ok_or(format!("cannot read `{bundle}`"))?;
        Ok::<BTreeSet<String>, Failure>(list.lines().map(str::to_owned).collect())
    };
    match names(&linux)?.difference(&names(&windows)?).count() {
        2 => Ok(()),
        count => Err(format!("{count} files of `{linux}` and `{windows}` differ, expected 2")),
    }
}

/// Returns the manifests of all examples that need no download.
fn manifests() -> Result<Vec<PathBuf>, Failure> {
    let examples = workspace().join("docs/examples");
    let entries = fs::read_dir(&examples)
        .map_err(|error| format!("cannot read `{}`: {error}", examples.display()))?;
    let mut manifests: Vec<PathBuf> =
        entries.flatten().map(|entry| entry.path().join("site.hcl")).collect();
    // Some directories have no manifest, and some manifests download their sources.
    manifests.retain(|manifest| {
        fs::read_to_string(manifest).is_ok_and(|text| !text.contains("allow_urls"))
    });
    manifests.sort();
    Ok(manifests)
}

/// Installs a C compiler for a target of `zig`, and returns its path.
pub(crate) fn c_compiler(target: &str) -> Result<PathBuf, Failure> {
    let environment = built_directory()?.with_file_name("zig");
    run(&["python3", "-m", "venv", &text(&environment)])?;
    run(&[&text(&environment.join("bin/pip")), "install", "--quiet", "ziglang==0.13.0.post1"])?;
    let compiler = environment.join(format!("cc-{target}"));
    write(&compiler, &ZIG_COMPILER.replace("TARGET", target))?;
    run(&["chmod", "755", &text(&compiler)]).map(|()| compiler)
}

fn check_macos() -> Result<(), Failure> {
    run(&["rustup", "target", "add", MACOS])?;
    let compiler = c_compiler("aarch64-macos")?;
    // `ar` of Linux cannot write these archives, and a check does not need them.
    let variables = [
        ("SDKROOT", "/no-sdk"),
        ("CC_aarch64_apple_darwin", &text(&compiler)),
        ("AR_aarch64_apple_darwin", "true"),
    ];
    run_with(&["cargo", "check", "--locked", "--package", "runtime", "--target", MACOS], &variables)
}
