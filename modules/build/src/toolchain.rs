//! Finds a toolchain that compiles for WebAssembly.
//!
//! There are two ways. The current toolchain may have the target installed (`rustup target add`).
//! Otherwise Debian's packages compile the standard library from source, without a download from
//! Rust's servers. The search never installs anything.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{fmt, io};

use crate::Environment;

/// Environment variable that forces one way: `rustup` or `debian`.
pub const FORCE_VARIABLE: &str = "RUNTIME_WASM_TOOLCHAIN";

/// Debian's compiler and cargo, from the packages `rustc-web` and `cargo-web`.
const DEBIAN_RUSTC: &str = "/usr/bin/rustc";
const DEBIAN_CARGO: &str = "/usr/bin/cargo";

/// Oldest release of Debian's compiler that builds the guests. Debian follows Rust with a delay, so
/// this is older than the `rust-version` of the crates.
const OLDEST_DEBIAN_RUST: &str = "1.96";

/// Linkers to use if there is no `rust-lld`, best first. From the packages `lld-19` and `lld`.
const DEBIAN_LINKERS: &[&str] = &["/usr/bin/wasm-ld-19", "/usr/bin/wasm-ld"];

/// Compilation target of a guest.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Target {
    /// `wasm32-unknown-unknown`: the guest imports only the interfaces of the contract.
    Bare,
    /// `wasm32-wasip2`: the standard library imports WASI. The host links these imports but does
    /// not implement them.
    Wasip2,
}

impl Target {
    /// Returns the target triple.
    pub fn triple(self) -> &'static str {
        match self {
            Self::Bare => "wasm32-unknown-unknown",
            Self::Wasip2 => "wasm32-wasip2",
        }
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.triple())
    }
}

/// Source of the target's standard library.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ToolchainOrigin {
    /// The current toolchain has it installed.
    Rustup,
    /// Debian's toolchain compiles it from source.
    Debian,
}

impl ToolchainOrigin {
    /// Returns the name that is used in [`FORCE_VARIABLE`] and for the target directory.
    pub fn name(self) -> &'static str {
        match self {
            Self::Rustup => "rustup",
            Self::Debian => "debian",
        }
    }

    /// Returns the way that the environment forces, if any.
    pub(crate) fn forced_by_environment(
        environment: &Environment,
    ) -> Result<Option<Self>, ToolchainError> {
        let Some(word) = environment.get(FORCE_VARIABLE) else {
            return Ok(None);
        };
        match word.to_str() {
            Some("rustup") => Ok(Some(Self::Rustup)),
            Some("debian") => Ok(Some(Self::Debian)),
            _ => Err(ToolchainError::UnknownOrigin { found: word.to_string_lossy().into_owned() }),
        }
    }
}

/// Error of finding a toolchain.
#[derive(Debug, thiserror::Error)]
pub enum ToolchainError {
    /// The variable that forces a way has an unknown value.
    #[error("`{FORCE_VARIABLE}` is `{}`: it must be `rustup` or `debian`", found.escape_debug())]
    UnknownOrigin { found: String },
    /// The compiler could not be started.
    #[error("cannot run the Rust compiler `{}`", program.display())]
    NoCompiler {
        program: PathBuf,
        #[source]
        source: io::Error,
    },
    /// The compiler failed to report a property of itself.
    #[error("the Rust compiler `{}` does not report its {question}: {answer}", program.display())]
    Compiler {
        program: PathBuf,
        /// Name of the requested property.
        question: &'static str,
        /// Output of the compiler.
        answer: String,
    },
    /// The machine has no complete toolchain for the target.
    #[error("no toolchain found for `{target}`: {}", missing.join("; "))]
    NotInstalled {
        target: Target,
        /// The missing parts, with one entry for each way that was tried.
        missing: Vec<String>,
    },
}

impl ToolchainError {
    /// Returns a suggestion for fixing the error, if there is one.
    pub fn hint(&self) -> Option<String> {
        match self {
            Self::UnknownOrigin { .. } => {
                Some(format!("unset `{FORCE_VARIABLE}` to select a toolchain automatically"))
            }
            Self::NoCompiler { .. } => Some("install Rust: https://rustup.rs".to_owned()),
            Self::Compiler { .. } => None,
            Self::NotInstalled { target: Target::Wasip2, .. } => {
                Some("run `rustup target add wasm32-wasip2`".to_owned())
            }
            Self::NotInstalled { target: Target::Bare, .. } => Some(
                "run `rustup target add wasm32-unknown-unknown`, or on Debian \
                 `apt-get install --no-install-recommends rustc-web rust-web-src cargo-web`"
                    .to_owned(),
            ),
        }
    }
}

/// A compiler and a cargo that can build for one WebAssembly target.
#[derive(Debug, Clone)]
pub struct Toolchain {
    environment: Environment,
    target: Target,
    origin: ToolchainOrigin,
    cargo: PathBuf,
    rustc: PathBuf,
    identity: Identity,
    linker: Option<Linker>,
}

/// Properties that a compiler reports about itself.
#[derive(Debug, Clone)]
struct Identity {
    sysroot: PathBuf,
    commit: String,
    host: String,
    release: String,
}

/// A linker that Debian's compiler does not find by itself.
#[derive(Debug, Clone)]
enum Linker {
    /// A directory with `rust-lld`, to add to `PATH`.
    Directory(PathBuf),
    /// Path of the linker.
    Program(PathBuf),
}

impl Toolchain {
    /// Finds a toolchain for `target`. Prefers the current one if it has the target installed, and
    /// uses Debian's otherwise.
    ///
    /// # Errors
    /// If neither is complete, or the one that [`FORCE_VARIABLE`] forces is incomplete.
    pub fn find(environment: &Environment, target: Target) -> Result<Self, ToolchainError> {
        let mut missing = Vec::new();
        let origins = match ToolchainOrigin::forced_by_environment(environment)? {
            Some(origin) => vec![origin],
            None => vec![ToolchainOrigin::Rustup, ToolchainOrigin::Debian],
        };
        for origin in origins {
            let found = match origin {
                ToolchainOrigin::Rustup => Self::find_current(environment, target)?,
                ToolchainOrigin::Debian => Self::find_debian(environment, target)?,
            };
            match found {
                Ok(toolchain) => return Ok(toolchain),
                Err(lack) => missing.push(lack),
            }
        }
        Err(ToolchainError::NotInstalled { target, missing })
    }

    pub fn origin(&self) -> ToolchainOrigin {
        self.origin
    }

    pub fn target(&self) -> Target {
        self.target
    }

    /// Returns the path of the compiler.
    pub fn rustc(&self) -> &Path {
        &self.rustc
    }

    /// Returns the current toolchain, or a description of its missing part.
    fn find_current(
        environment: &Environment,
        target: Target,
    ) -> Result<Result<Self, String>, ToolchainError> {
        let rustc = environment.path("RUSTC").unwrap_or_else(|| PathBuf::from("rustc"));
        let directory = query_compiler(
            environment,
            &rustc,
            "library directory",
            &["--print", "target-libdir", "--target", target.triple()],
        )?;
        if !holds_standard_library(Path::new(&directory)) {
            return Ok(Err(format!(
                "`{}` has no standard library for this target",
                rustc.display()
            )));
        }
        let identity = Identity::query(environment, &rustc)?;
        let cargo = environment.path("CARGO").unwrap_or_else(|| PathBuf::from("cargo"));
        let environment = environment.clone();
        Ok(Ok(Self {
            environment,
            target,
            origin: ToolchainOrigin::Rustup,
            cargo,
            rustc,
            identity,
            linker: None,
        }))
    }

    /// Returns Debian's toolchain, or a description of its missing part.
    fn find_debian(
        environment: &Environment,
        target: Target,
    ) -> Result<Result<Self, String>, ToolchainError> {
        if target != Target::Bare {
            return Ok(Err("Debian's toolchain has no WASI library".to_owned()));
        }
        for (program, package) in [(DEBIAN_RUSTC, "rustc-web"), (DEBIAN_CARGO, "cargo-web")] {
            if !Path::new(program).is_file() {
                return Ok(Err(format!("`{program}` not found (Debian package `{package}`)")));
            }
        }
        let rustc = PathBuf::from(DEBIAN_RUSTC);
        let identity = Identity::query(environment, &rustc)?;
        if !is_new_enough(&identity.release, OLDEST_DEBIAN_RUST) {
            return Ok(Err(format!(
                "`{DEBIAN_RUSTC}` {} is too old (Debian package `rustc-web`)",
                identity.release
            )));
        }
        let source = identity.library_source();
        if !source.join("library/std/Cargo.toml").is_file() {
            return Ok(Err(format!(
                "Rust source not found in `{}` (Debian package `rust-web-src`)",
                source.display()
            )));
        }
        let Some(linker) = find_linker(environment, &identity) else {
            return Ok(Err("WebAssembly linker not found (Debian package `lld`)".to_owned()));
        };
        let environment = environment.clone();
        let cargo = PathBuf::from(DEBIAN_CARGO);
        Ok(Ok(Self {
            environment,
            target,
            origin: ToolchainOrigin::Debian,
            cargo,
            rustc,
            identity,
            linker: Some(linker),
        }))
    }

    /// Returns a command that runs `program` with this toolchain and without the variables of the
    /// caller's own build. `program` is cargo, or a program that calls it.
    pub fn command(&self, program: &Path) -> Command {
        let mut command = self.environment.command(program);
        command.env("RUSTC", &self.rustc).env("CARGO", &self.cargo);
        if self.origin == ToolchainOrigin::Debian {
            // Allows `-Z` on a stable compiler. `LD_LIBRARY_PATH` may point to the libraries of
            // another compiler.
            command.env("RUSTC_BOOTSTRAP", "1").env_remove("LD_LIBRARY_PATH");
        }
        match &self.linker {
            None => {}
            Some(Linker::Program(program)) => {
                command.env("CARGO_TARGET_WASM32_UNKNOWN_UNKNOWN_LINKER", program);
            }
            Some(Linker::Directory(directory)) => {
                let path = self.environment.get("PATH").unwrap_or_default();
                let directories = std::env::split_paths(path).chain([directory.clone()]);
                // A directory whose name contains `:` cannot be joined. `PATH` then stays as it is,
                // and the linker error shows the problem.
                if let Ok(joined) = std::env::join_paths(directories) {
                    command.env("PATH", joined);
                }
            }
        }
        command
    }

    /// Returns the arguments that make cargo compile for the target.
    pub fn build_arguments(&self) -> Vec<&'static str> {
        let mut arguments = vec!["build", "--target", self.target.triple()];
        if self.origin == ToolchainOrigin::Debian {
            arguments.extend(["-Z", "build-std=std,panic_abort", "--ignore-rust-version"]);
        }
        arguments
    }

    /// Returns a `cargo build` command for the target.
    pub(crate) fn cargo_build(&self, rustflags: &[String]) -> Command {
        let mut command = self.command(&self.cargo);
        command
            .args(self.build_arguments())
            .env("CARGO_ENCODED_RUSTFLAGS", rustflags.join("\u{1f}"));
        command
    }

    /// Returns directories whose names must not appear in a component, each with its replacement. A
    /// later entry wins.
    pub(crate) fn remapped_directories(&self) -> Vec<(PathBuf, String)> {
        let cargo_home =
            self.environment.cargo_home().map(|directory| (directory, "/cargo".to_owned()));
        let library = (self.identity.library_source(), format!("/rustc/{}", self.identity.commit));
        cargo_home.into_iter().chain([library]).collect()
    }
}

impl Identity {
    fn query(environment: &Environment, rustc: &Path) -> Result<Self, ToolchainError> {
        let version = query_compiler(environment, rustc, "version", &["-vV"])?;
        let field = |name: &'static str| {
            let value =
                version.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "));
            value.map(str::to_owned).ok_or_else(|| ToolchainError::Compiler {
                program: rustc.to_owned(),
                question: name,
                answer: version.clone(),
            })
        };
        let sysroot =
            PathBuf::from(query_compiler(environment, rustc, "sysroot", &["--print", "sysroot"])?);
        Ok(Self {
            sysroot,
            commit: field("commit-hash")?,
            host: field("host")?,
            release: field("release")?,
        })
    }

    /// Returns the directory of the standard library's source, which may not be installed.
    fn library_source(&self) -> PathBuf {
        self.sysroot.join("lib/rustlib/src/rust")
    }
}

/// Returns true if a release (`1.96.0`) is at least a version (`1.95`). Compares the major and
/// minor numbers.
fn is_new_enough(release: &str, version: &str) -> bool {
    let numbers = |text: &str| {
        let mut parts = text.split('.').map(|part| part.parse::<u32>().ok());
        Some((parts.next()??, parts.next()??))
    };
    numbers(release).is_some_and(|release| Some(release) >= numbers(version))
}

fn holds_standard_library(directory: &Path) -> bool {
    let Ok(entries) = std::fs::read_dir(directory) else {
        return false;
    };
    entries.flatten().any(|entry| entry.file_name().to_string_lossy().starts_with("libstd-"))
}

/// Finds a linker for Debian's compiler, whose package does not include one. Prefers the linker of
/// the current toolchain to Debian's.
fn find_linker(environment: &Environment, debian: &Identity) -> Option<Linker> {
    // Debian's toolchain is usable without a working compiler in `PATH`.
    let in_use = environment
        .find_program("rustc")
        .and_then(|rustc| Identity::query(environment, &rustc).ok());
    for identity in in_use.iter().chain([debian]) {
        let directory = identity.sysroot.join("lib/rustlib").join(&identity.host).join("bin");
        if directory.join("rust-lld").is_file() {
            return Some(Linker::Directory(directory));
        }
    }
    let program = DEBIAN_LINKERS.iter().map(PathBuf::from).find(|program| program.is_file());
    program.map(Linker::Program)
}

/// Returns the output of the compiler without the final line break.
fn query_compiler(
    environment: &Environment,
    rustc: &Path,
    question: &'static str,
    arguments: &[&str],
) -> Result<String, ToolchainError> {
    let output = environment
        .command(rustc)
        .args(arguments)
        .output()
        .map_err(|source| ToolchainError::NoCompiler { program: rustc.to_owned(), source })?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim_end().to_owned();
    if output.status.success() {
        return Ok(text(&output.stdout));
    }
    Err(ToolchainError::Compiler {
        program: rustc.to_owned(),
        question,
        answer: text(&output.stderr),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn process() -> Environment {
        Environment::new(std::env::vars_os())
    }

    #[test]
    fn unknown_forced_way_is_rejected() {
        let error = Toolchain::find(&process().with(FORCE_VARIABLE, "nix\u{1b}"), Target::Bare)
            .unwrap_err();
        assert_eq!(
            error.to_string(),
            "`RUNTIME_WASM_TOOLCHAIN` is `nix\\u{1b}`: it must be `rustup` or `debian`"
        );
        assert!(error.hint().is_some());
    }

    #[test]
    fn missing_compiler_is_named() {
        let error =
            Toolchain::find(&process().with("RUSTC", "/nowhere/rustc"), Target::Bare).unwrap_err();
        assert_eq!(error.to_string(), "cannot run the Rust compiler `/nowhere/rustc`");
    }

    #[test]
    fn incomplete_forced_way_names_missing_part() {
        let environment = process().with(FORCE_VARIABLE, "debian");
        let error = Toolchain::find(&environment, Target::Wasip2).unwrap_err();
        assert_eq!(
            error.to_string(),
            "no toolchain found for `wasm32-wasip2`: Debian's toolchain has no WASI library"
        );
        assert_eq!(error.hint().as_deref(), Some("run `rustup target add wasm32-wasip2`"));
    }

    #[test]
    fn releases_compare_numerically() {
        assert!(is_new_enough("1.95.0", "1.95"));
        assert!(is_new_enough("1.100.0-nightly", "1.95"));
        assert!(!is_new_enough("1.63.0", "1.95"));
        assert!(!is_new_enough("", "1.95"));
    }
}
