//! Builds crates from outside the workspace, like `runtime module build`.
#![allow(clippy::disallowed_methods, reason = "a test: it writes crates into the build directory")]

use std::fs::File;
use std::path::{Path, PathBuf};

use component_build::{
    BuildError, Component, Environment, Target, Toolchain, build_crate, interfaces,
    nested_target_directory,
};

const MANIFEST: &str = r#"
[package]
name = "outside-guest"
version = "0.1.0"
edition = "2024"

[workspace]

[lib]
crate-type = ["cdylib"]

[dependencies]
wit-bindgen = { version = "=0.64.1", default-features = false, features = ["macros", "realloc"] }
# With the macros and the profile of the built-in components, cargo reuses their build.
runtime-sdk-derive = { path = "MODULES/sdk/derive" }
thiserror = "2"

[profile.release]
opt-level = "s"
codegen-units = 1
panic = "abort"
strip = true
package.serde_json.opt-level = "s"
"#;

const SOURCE: &str = r#"
wit_bindgen::generate!({ inline: "package an:outsider@1.0.0; world guest { import note: func(text: string); export greet: func() -> string; }" });

struct Outsider;

export!(Outsider);

impl Guest for Outsider {
    fn greet() -> String {
        note("greeting");
        "hello".to_owned()
    }
}
"#;

/// The crate of a test. It has the workspace's lock file, so that cargo selects no newer dependency.
///
/// These tests and `tests/cli/module.rs` take turns in one directory. Its path is in the compiler's
/// flags, so with a new path Debian's toolchain would compile the standard library again.
struct Crate {
    directory: PathBuf,
    _lock: File,
}

impl Crate {
    fn new(manifest: &str, source: &str) -> Self {
        let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join("outside");
        let lock = File::create(directory.with_extension("lock")).unwrap();
        lock.lock().unwrap();
        let _ = std::fs::remove_dir_all(&directory);
        std::fs::create_dir_all(directory.join("src")).unwrap();
        std::fs::write(
            directory.join("Cargo.toml"),
            manifest.replace("MODULES", concat!(env!("CARGO_MANIFEST_DIR"), "/..")),
        )
        .unwrap();
        std::fs::write(directory.join("src/lib.rs"), source).unwrap();
        let versions = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../Cargo.lock");
        std::fs::copy(versions, directory.join("Cargo.lock")).unwrap();
        Self { directory, _lock: lock }
    }

    fn build(&self, target: Target) -> Result<Component, BuildError> {
        let toolchain = Toolchain::find(&Environment::new(std::env::vars_os()), target)
            .unwrap_or_else(|error| {
                panic!("{error}; this test needs it: {}", error.hint().unwrap_or_default())
            });
        // Only the macros are shared. The WebAssembly code has other flags, and must not replace
        // that of the built-in components.
        let (components, origin) =
            (nested_target_directory(&self.directory), toolchain.origin().name());
        let macros = components.join(origin).join("release");
        let target_directory = components.join(format!("outside-{origin}/runtime"));
        for directory in [&macros, &target_directory] {
            std::fs::create_dir_all(directory).unwrap();
        }
        let _ = std::fs::remove_file(target_directory.join("release"));
        #[cfg(unix)]
        std::os::unix::fs::symlink(macros, target_directory.join("release")).unwrap();
        build_crate(&toolchain, &self.directory, &target_directory)
    }
}

#[test]
fn crate_builds_to_component() {
    let component = Crate::new(MANIFEST, SOURCE).build(Target::Bare).unwrap();
    let interfaces = interfaces(&component.bytes).unwrap();
    assert_eq!(interfaces.imports, ["note"]);
    assert_eq!(interfaces.exports, ["greet"]);
}

#[test]
fn compile_error_reports_cargo_failure() {
    let error = Crate::new(MANIFEST, "fn broken( {").build(Target::Bare).unwrap_err();
    assert!(
        matches!(&error, BuildError::Failed { status, .. } if status.code() == Some(101)),
        "{error}"
    );
}

#[test]
fn crate_without_cdylib_gets_hint() {
    let manifest = MANIFEST.replace(r#"crate-type = ["cdylib"]"#, "");
    let error = Crate::new(&manifest, "").build(Target::Bare).unwrap_err();
    assert!(matches!(error, BuildError::NoModule { .. }), "{error}");
    assert!(error.hint().is_some_and(|hint| hint.contains("cdylib")));
}

mod root {
    use super::*;

    /// The crate has no macros, which a second toolchain would compile again. The slow test
    /// `inspect_accepts_module_with_wasi` has them.
    #[test]
    #[ignore = "needs the target wasm32-wasip2"]
    fn wasip2_target_builds_component() {
        let (manifest, _) = MANIFEST.split_once("[dependencies]").unwrap();
        let source = r#"#[unsafe(no_mangle)] extern "C" fn greet() { println!("hello") }"#;
        let component = Crate::new(manifest, source).build(Target::Wasip2).unwrap();
        let imports = interfaces(&component.bytes).unwrap().imports;
        assert!(imports.iter().any(|name| name.starts_with("wasi:cli/stdout")), "{imports:?}");
    }
}
