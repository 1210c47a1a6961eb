//! Builds all guests with one cargo call.

use std::io;
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};

use serde::Deserialize;
use sha2::{Digest as _, Sha256};

use crate::encode::{EncodeError, to_component};
use crate::toolchain::Toolchain;

/// Options of cargo for the components of the workspace: all code is small, and nothing unwinds.
const WORKSPACE_OPTIONS: [&str; 4] = [
    "--locked",
    "--release",
    "--config=profile.release.panic='abort'",
    "--config=profile.release.package.serde_json.opt-level='s'",
];

/// Crates of one workspace to build as components.
#[derive(Debug, Clone, Copy)]
pub struct Guests<'a> {
    /// Directory of the workspace, which contains `Cargo.lock`.
    pub workspace: &'a Path,
    /// Names of the packages. Packages that are built together share the features of their
    /// dependencies. So only the same set of packages produces the same bytes.
    pub packages: &'a [&'a str],
    /// Target directory of the nested cargo. It must not be that of an outer cargo that waits for
    /// this build, because the two would deadlock.
    pub target_directory: &'a Path,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Component {
    /// Name of the package.
    pub name: String,
    /// The component, validated.
    pub bytes: Vec<u8>,
    /// SHA-256 digest of `bytes`.
    pub digest: [u8; 32],
    /// Size in bytes, before any compression.
    pub size: usize,
    /// True if this call compiled the component. False if cargo found it up to date.
    pub compiled: bool,
    /// Files whose change can change the component. Crates from a registry are not listed.
    pub sources: Vec<PathBuf>,
}

impl Component {
    pub(crate) fn new(name: &str, bytes: Vec<u8>, sources: Vec<PathBuf>) -> Self {
        let digest = Sha256::digest(&bytes).into();
        let size = bytes.len();
        Self { name: name.to_owned(), bytes, digest, size, compiled: false, sources }
    }
}

/// Error of building guests.
#[derive(Debug, thiserror::Error)]
pub enum BuildError {
    /// Cargo could not be started.
    #[error("cannot run cargo in `{}`", directory.display())]
    NoCargo {
        /// Working directory of cargo.
        directory: PathBuf,
        #[source]
        source: io::Error,
    },
    /// Cargo failed. It has written the reason to standard error.
    #[error("cargo failed to build `{}` for WebAssembly ({status})", packages.join("`, `"))]
    Failed {
        /// Names of the requested packages, or the directory of the crate.
        packages: Vec<String>,
        status: std::process::ExitStatus,
    },
    /// Cargo printed a message in an unknown format.
    #[error("cannot read a message from cargo")]
    Message {
        #[source]
        source: serde_json::Error,
    },
    /// A package was built but produced no WebAssembly module.
    #[error("`{package}` produces no WebAssembly module")]
    NoModule { package: String },
    /// The output of cargo cannot be read.
    #[error("cannot read `{}`", path.display())]
    Read {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    /// A module could not be converted to a component.
    #[error("cannot convert `{package}` to a component")]
    Encode {
        package: String,
        #[source]
        source: EncodeError,
    },
}

impl BuildError {
    /// Returns a suggestion for fixing the error, if there is one.
    pub fn hint(&self) -> Option<String> {
        match self {
            Self::NoModule { .. } => {
                Some("set `crate-type = [\"cdylib\"]` under `[lib]` in its `Cargo.toml`".to_owned())
            }
            Self::Encode { source, .. } => source.hint(),
            Self::Failed { .. } => Some("see the output of cargo above".to_owned()),
            Self::NoCargo { .. } | Self::Message { .. } | Self::Read { .. } => None,
        }
    }
}

/// Builds guests of a workspace and returns them in the order of `guests.packages`.
///
/// The same sources, lock file and toolchain produce the same bytes in any directory. Cargo's
/// messages go to standard error.
///
/// # Errors
/// If cargo fails (also because the lock file is outdated), or its output is not a component.
pub fn build(toolchain: &Toolchain, guests: &Guests<'_>) -> Result<Vec<Component>, BuildError> {
    let mut arguments = WORKSPACE_OPTIONS.to_vec();
    for package in guests.packages {
        arguments.extend(["-p", package]);
    }
    let packages: Vec<String> = guests.packages.iter().map(|&name| name.to_owned()).collect();
    let modules = run_cargo_build(
        toolchain,
        guests.workspace,
        guests.target_directory,
        &arguments,
        &packages,
    )?;
    guests.packages.iter().map(|package| modules.component(package)).collect()
}

/// Builds the crate in `directory`, which belongs to a module author. Uses the release profile,
/// and lets cargo write the lock file.
///
/// # Errors
/// If cargo fails, the crate has no `cdylib`, or the output is not a component.
pub fn build_crate(
    toolchain: &Toolchain,
    directory: &Path,
    target_directory: &Path,
) -> Result<Component, BuildError> {
    let display_path = directory.display().to_string();
    let modules = run_cargo_build(
        toolchain,
        directory,
        target_directory,
        &["--release", "--lib"],
        std::slice::from_ref(&display_path),
    )?;
    let manifest = canonical(&directory.join("Cargo.toml"));
    let own = modules.modules.iter().find(|module| canonical(&module.manifest) == manifest);
    modules.encode(own.ok_or(BuildError::NoModule { package: display_path })?)
}

/// WebAssembly modules that one cargo call built or found up to date.
struct Modules {
    modules: Vec<Module>,
    /// `Cargo.toml` of each package of the call that does not come from a registry.
    local_manifests: Vec<PathBuf>,
}

struct Module {
    package: String,
    manifest: PathBuf,
    path: PathBuf,
    compiled: bool,
}

impl Modules {
    fn component(&self, package: &str) -> Result<Component, BuildError> {
        let library = package.replace('-', "_");
        let module = self.modules.iter().find(|module| module.package.replace('-', "_") == library);
        let component = self
            .encode(module.ok_or_else(|| BuildError::NoModule { package: package.to_owned() })?)?;
        Ok(Component { name: package.to_owned(), ..component })
    }

    fn encode(&self, module: &Module) -> Result<Component, BuildError> {
        let read = |path: &Path| {
            std::fs::read(path).map_err(|source| BuildError::Read { path: path.to_owned(), source })
        };
        let name = module.package.clone();
        let bytes = to_component(&read(&module.path)?)
            .map_err(|source| BuildError::Encode { package: name.clone(), source })?;
        let mut sources =
            parse_dep_info(&String::from_utf8_lossy(&read(&module.path.with_extension("d"))?));
        sources.extend_from_slice(&self.local_manifests);
        Ok(Component { compiled: module.compiled, ..Component::new(&name, bytes, sources) })
    }
}

/// Returns the sources in the rule `OUTPUT: SOURCE SOURCE …`, which cargo writes beside each
/// output.
fn parse_dep_info(rule: &str) -> Vec<PathBuf> {
    // A backslash marks a space that is part of a path. No path contains a null byte.
    let rule = rule.replace("\\ ", "\0");
    rule.split_ascii_whitespace()
        .skip(1)
        .map(|path| PathBuf::from(path.replace('\0', " ")))
        .collect()
}

fn run_cargo_build(
    toolchain: &Toolchain,
    directory: &Path,
    target_directory: &Path,
    arguments: &[&str],
    packages: &[String],
) -> Result<Modules, BuildError> {
    let mut command = toolchain.cargo_build(&rustflags(toolchain, directory));
    command.args(arguments).args(["--message-format", "json-render-diagnostics"]);
    command
        .arg("--manifest-path")
        .arg(directory.join("Cargo.toml"))
        .arg("--target-dir")
        .arg(target_directory);
    command.current_dir(directory).stdin(Stdio::null()).stderr(Stdio::inherit());
    let output = command
        .output()
        .map_err(|source| BuildError::NoCargo { directory: directory.to_owned(), source })?;
    let Output { status, stdout, .. } = output;
    if !status.success() {
        return Err(BuildError::Failed { packages: packages.to_vec(), status });
    }
    read_messages(&stdout)
}

/// Returns flags that replace directory names, because panic messages contain them. A later flag
/// wins. The workspace comes last, because it may lie in one of the other directories.
fn rustflags(toolchain: &Toolchain, workspace: &Path) -> Vec<String> {
    let mut directories = toolchain.remapped_directories();
    directories.push((workspace.to_owned(), "/module".to_owned()));
    let mut flags = Vec::new();
    for (directory, stands_for) in directories {
        let real = canonical(&directory);
        if real != directory {
            flags.push(format!("--remap-path-prefix={}={stands_for}", real.display()));
        }
        flags.push(format!("--remap-path-prefix={}={stands_for}", directory.display()));
    }
    flags
}

fn canonical(path: &Path) -> PathBuf {
    path.canonicalize().unwrap_or_else(|_| path.to_owned())
}

/// The fields of cargo's JSON messages that describe build outputs.
#[derive(Deserialize)]
struct Message {
    reason: String,
    #[serde(default)]
    package_id: String,
    #[serde(default)]
    manifest_path: PathBuf,
    #[serde(default)]
    target: MessageTarget,
    #[serde(default)]
    filenames: Vec<PathBuf>,
    #[serde(default)]
    fresh: bool,
}

#[derive(Default, Deserialize)]
struct MessageTarget {
    name: String,
    kind: Vec<String>,
}

fn read_messages(stdout: &[u8]) -> Result<Modules, BuildError> {
    let mut modules = Vec::new();
    let mut local_manifests = Vec::new();
    for line in stdout.split(|&byte| byte == b'\n').filter(|line| line.starts_with(b"{")) {
        let message: Message =
            serde_json::from_slice(line).map_err(|source| BuildError::Message { source })?;
        if message.reason != "compiler-artifact" {
            continue;
        }
        if message.package_id.starts_with("path+") {
            local_manifests.push(message.manifest_path.clone());
        }
        if !message.target.kind.iter().any(|kind| kind == "cdylib") {
            continue;
        }
        let is_module =
            |path: &&PathBuf| path.extension().is_some_and(|extension| extension == "wasm");
        modules.extend(message.filenames.iter().find(is_module).map(|path| Module {
            package: message.target.name.clone(),
            manifest: message.manifest_path.clone(),
            path: path.clone(),
            compiled: !message.fresh,
        }));
    }
    Ok(Modules { modules, local_manifests })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_cdylib_modules_are_collected() {
        let messages = concat!(
            r#"{"reason":"compiler-artifact","manifest_path":"/w/serde/Cargo.toml","target":{"name":"serde","kind":["lib"]},"filenames":["/t/libserde.rlib"],"fresh":true}"#,
            "\n",
            r#"{"reason":"compiler-artifact","package_id":"path+file:///w/file#0.1.0","manifest_path":"/w/file/Cargo.toml","target":{"name":"file","kind":["cdylib","rlib"]},"filenames":["/t/libfile.rlib","/t/file.wasm"],"fresh":false}"#,
            "\n",
            r#"{"reason":"build-finished","success":true}"#,
            "\n",
        );
        let modules = read_messages(messages.as_bytes()).unwrap();
        let found: Vec<_> = modules
            .modules
            .iter()
            .map(|module| (module.package.as_str(), module.path.as_path()))
            .collect();
        assert_eq!(found, [("file", Path::new("/t/file.wasm"))]);
        assert!(modules.modules[0].compiled);
        assert_eq!(modules.local_manifests, [Path::new("/w/file/Cargo.toml")]);
        assert!(
            matches!(modules.component("other"), Err(BuildError::NoModule { package }) if package == "other")
        );
    }

    #[test]
    fn dep_info_keeps_spaces_in_paths() {
        let sources = parse_dep_info("/my\\ target/file.wasm: /my\\ clone/lib.rs /wit/world.wit\n");
        assert_eq!(sources, [Path::new("/my clone/lib.rs"), Path::new("/wit/world.wit")]);
    }

    #[test]
    fn malformed_cargo_message_is_error() {
        assert!(matches!(read_messages(b"{\"reason\":1}\n"), Err(BuildError::Message { .. })));
    }
}
