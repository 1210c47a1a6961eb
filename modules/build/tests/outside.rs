//! Builds crates from outside the workspace, like `runtime module build`.
#![allow(
    clippy::disallowed_methods,
    reason = "a test: it writes crates into temporary directories"
)]

use std::path::Path;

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
wit-bindgen = { version = "=0.61.1", default-features = false, features = ["macros", "realloc"] }
# With the macros and the profile of the built-in components, cargo reuses their build.
runtime-sdk-derive = { path = "MODULES/sdk/derive" }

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

/// A crate in a temporary directory. It has the workspace's lock file, so that cargo selects no
/// newer dependency.
struct Crate(tempfile::TempDir);

impl Crate {
    fn new(manifest: &str, source: &str) -> Self {
        let directory = tempfile::tempdir().unwrap();
        std::fs::create_dir(directory.path().join("src")).unwrap();
        std::fs::write(
            directory.path().join("Cargo.toml"),
            manifest.replace("MODULES", concat!(env!("CARGO_MANIFEST_DIR"), "/..")),
        )
        .unwrap();
        std::fs::write(directory.path().join("src/lib.rs"), source).unwrap();
        let lock = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../Cargo.lock");
        std::fs::copy(lock, directory.path().join("Cargo.lock")).unwrap();
        Self(directory)
    }

    fn build(&self, target: Target) -> Result<Component, BuildError> {
        let toolchain = Toolchain::find(&Environment::new(std::env::vars_os()), target)
            .unwrap_or_else(|error| {
                panic!("{error}; this test needs it: {}", error.hint().unwrap_or_default())
            });
        // Only the macros are shared. The WebAssembly code has other flags, and must not replace
        // that of the built-in components.
        let components = nested_target_directory(Path::new(env!("CARGO_TARGET_TMPDIR")));
        let macros = components.join(toolchain.origin().name()).join("release");
        let target_directory = self.0.path().join("target");
        for directory in [&macros, &target_directory] {
            std::fs::create_dir_all(directory).unwrap();
        }
        #[cfg(unix)]
        std::os::unix::fs::symlink(macros, target_directory.join("release")).unwrap();
        build_crate(&toolchain, self.0.path(), &target_directory)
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

    #[test]
    #[ignore = "needs the target wasm32-wasip2"]
    fn wasip2_target_builds_component() {
        let component = Crate::new(MANIFEST, SOURCE).build(Target::Wasip2).unwrap();
        let interfaces = interfaces(&component.bytes).unwrap();
        assert!(interfaces.imports.contains(&"note".to_owned()), "{:?}", interfaces.imports);
        assert!(
            interfaces.imports.iter().any(|name| name.starts_with("wasi:")),
            "{:?}",
            interfaces.imports
        );
        assert_eq!(interfaces.exports, ["greet"]);
    }
}
