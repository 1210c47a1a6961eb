//! Combines the command line with the environment into requests. Only this module reads
//! environment variables, the home directory and the terminal.
//!
//! [`Environment`] is read once. Everything else depends only on it and on the arguments, so tests
//! of the defaults do not touch the process.
#![allow(
    clippy::disallowed_methods,
    reason = "the environment is read here, so that nothing else reads it"
)]

use std::ffi::OsString;
use std::io::{ErrorKind, IsTerminal as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anstream::{AutoStream, ColorChoice};
use host_access::terminal::line;
use runtime_bundle::BundleFile;
use runtime_controller::git::Checkout;
use runtime_controller::{CompileRequest, TargetFacts, UnsavedFiles, manifest_directory};
use runtime_model::author::RunAuthor;

use super::args::{Color, CompileArgs, CompileOptions, GlobalOptions, InputOptions, RunArgs};
use super::error::CliError;
use super::stdin::{self, PipedSubject};

mod sources;

/// Path of this machine's policy.
pub const POLICY_PATH: &str = "/etc/runtime/policy.hcl";

/// Environment in which the process was started.
#[derive(Debug, Clone, Default)]
pub struct Environment {
    /// True if the effective user is root.
    pub is_root: bool,
    /// `$HOME`, or `%USERPROFILE%` on Windows.
    pub home: Option<PathBuf>,
    /// `$XDG_STATE_HOME`.
    pub state_home: Option<PathBuf>,
    /// `$XDG_CACHE_HOME`, or `%LOCALAPPDATA%` on Windows.
    pub cache_home: Option<PathBuf>,
    /// `$RUNTIME_CACHE_DIR`, which takes precedence over the other directories for compiled code.
    pub cache_dir: Option<PathBuf>,
    /// The policy at [`POLICY_PATH`]. `None` if nothing exists there.
    pub policy: Option<PathBuf>,
    /// True if stderr is a terminal.
    pub stderr_is_terminal: bool,
    /// True if `auto` enables colour on stdout.
    pub stdout_colour: bool,
    /// True if `auto` enables colour on stderr.
    pub stderr_colour: bool,
    /// Directory for temporary files.
    pub scratch: PathBuf,
    /// Path of this program's executable.
    pub program: Option<PathBuf>,
    /// All environment variables, for tools that are started.
    pub variables: Vec<(OsString, OsString)>,
}

impl Environment {
    /// Reads the environment of this process.
    pub fn read() -> Self {
        // The XDG specification requires that relative paths in these variables are ignored.
        let directory = |name: &str| {
            std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute())
        };
        Self {
            is_root: is_root(),
            home: directory(if cfg!(windows) { "USERPROFILE" } else { "HOME" }),
            state_home: directory("XDG_STATE_HOME"),
            cache_home: directory(if cfg!(windows) { "LOCALAPPDATA" } else { "XDG_CACHE_HOME" }),
            cache_dir: directory("RUNTIME_CACHE_DIR"),
            policy: unless_missing(Path::new(POLICY_PATH)),
            stderr_is_terminal: std::io::stderr().is_terminal(),
            stdout_colour: AutoStream::choice(&std::io::stdout()) != ColorChoice::Never,
            stderr_colour: AutoStream::choice(&std::io::stderr()) != ColorChoice::Never,
            scratch: std::env::temp_dir(),
            program: std::env::current_exe().ok(),
            variables: std::env::vars_os().collect(),
        }
    }

    pub(super) fn cache(&self) -> Option<PathBuf> {
        if self.cache_dir.is_some() {
            return self.cache_dir.clone();
        }
        if self.is_root {
            return Some(PathBuf::from("/var/cache/runtime"));
        }
        let base = self.cache_home.clone().or_else(|| Some(self.home.as_ref()?.join(".cache")));
        base.map(|base| base.join("runtime"))
    }
}

#[cfg(unix)]
fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}

#[cfg(not(unix))]
fn is_root() -> bool {
    false
}

/// Returns `path`, unless it certainly does not exist. A policy that cannot be read must not count
/// as missing.
fn unless_missing(path: &Path) -> Option<PathBuf> {
    match std::fs::symlink_metadata(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => None,
        _ => Some(path.to_owned()),
    }
}

/// Output settings of this process.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct OutputOptions {
    /// Writes JSON records to stdout instead of text.
    pub json: bool,
    /// Uses colour on stdout.
    pub stdout_colour: bool,
    /// Uses colour on stderr.
    pub stderr_colour: bool,
    /// Shows a progress bar on stderr.
    pub progress: bool,
    /// Level of the log on stderr: 0 is silent, 1 shows actions, 2 and more add details.
    pub verbosity: u8,
}

impl OutputOptions {
    /// Combines the options with the defaults of the terminal.
    pub fn new(global: &GlobalOptions, environment: &Environment) -> Self {
        let colour = |auto: bool| match global.color {
            Color::Auto => auto,
            Color::Always => true,
            Color::Never => false,
        };
        Self {
            json: global.json,
            stdout_colour: colour(environment.stdout_colour),
            stderr_colour: colour(environment.stderr_colour),
            progress: environment.stderr_is_terminal && global.verbose == 0,
            verbosity: global.verbose,
        }
    }
}

/// Returns the request to compile `args.manifest`.
///
/// # Errors
/// If the output is one of the inputs, or the current directory no longer exists.
pub fn compile_request(
    args: &CompileArgs,
    environment: &Environment,
) -> Result<CompileRequest, CliError> {
    refuse_overwriting_input(args)?;
    let request = inputs_request(&args.manifest, &args.options.inputs, environment)?;
    Ok(CompileRequest { output: args.output.clone(), ..for_target(request, &args.options) })
}

/// Refuses an output path that is also an input.
fn refuse_overwriting_input(args: &CompileArgs) -> Result<(), CliError> {
    let Ok(output) = args.output.canonicalize() else { return Ok(()) };
    let CompileOptions {
        inputs: InputOptions { variable_files, hosts, modules, .. }, target, ..
    } = &args.options;
    let read = [&args.manifest]
        .into_iter()
        .chain(variable_files)
        .chain(hosts)
        .chain(target)
        .chain(modules.iter().map(|(_, path)| path));
    for path in read {
        if path.canonicalize().is_ok_and(|path| path == output) {
            let display_path = line(&path.display().to_string());
            return Err(CliError::Usage {
                message: format!("the output would overwrite `{display_path}`, which is an input"),
                hint: "choose another file with `--output`".into(),
            });
        }
    }
    Ok(())
}

/// Returns the request to validate `manifest`.
///
/// # Errors
/// If the current directory no longer exists.
pub fn validate_request(
    manifest: &Path,
    options: &CompileOptions,
    environment: &Environment,
) -> Result<CompileRequest, CliError> {
    Ok(for_target(inputs_request(manifest, &options.inputs, environment)?, options))
}

fn for_target(request: CompileRequest, options: &CompileOptions) -> CompileRequest {
    let facts = options.target.clone().map_or(TargetFacts::Unknown, TargetFacts::File);
    CompileRequest { facts, cache: options.cache_dir.clone().or(request.cache), ..request }
}

/// Returns the request to compile the manifest of a run, without facts.
///
/// # Errors
/// If the current directory no longer exists.
pub fn run_inputs_request(
    run: &RunArgs,
    environment: &Environment,
) -> Result<CompileRequest, CliError> {
    let request = inputs_request(&run.subject, &run.inputs, environment)?;
    Ok(CompileRequest { cache: run.node.cache_dir.clone().or(request.cache), ..request })
}

/// Returns true if `path` names a manifest: an `.hcl` file, or a directory of them. Anything else
/// is a bundle.
pub fn is_manifest(path: &Path) -> bool {
    match stdin::subject(path) {
        Ok(None) => path.extension().is_some_and(|extension| extension == "hcl") || path.is_dir(),
        // The request for the manifest reports an error.
        piped => !matches!(piped, Ok(Some(PipedSubject::Bundle(_)))),
    }
}

/// Returns the bundle that `path` names.
pub fn bundle_file(path: &Path) -> Result<BundleFile, CliError> {
    Ok(match stdin::subject(path)? {
        Some(PipedSubject::Bundle(file)) => BundleFile::Temporary(file),
        _ => path.to_owned().into(),
    })
}

/// Returns the user of this process, and the commit of the repository around `subject`.
pub fn author(subject: &Path, environment: &Environment) -> RunAuthor {
    let user = environment.variable(&["sudo_user", "user", "logname", "username"]);
    let user =
        user.unwrap_or_else(|| if environment.is_root { "root" } else { "unknown" }.to_owned());
    #[cfg(unix)]
    let computer = rustix::system::uname().nodename().to_string_lossy().into_owned();
    #[cfg(not(unix))]
    let computer = environment.variable(&["computername"]).unwrap_or_default();
    let commit = checkout(subject).and_then(|checkout| checkout.head());
    RunAuthor { user: format!("{user}@{computer}"), commit }
}

/// Returns the repository around a manifest. A bundle may be older than the repository around it.
pub fn checkout(subject: &Path) -> Option<Checkout> {
    let has_files = is_manifest(subject) && subject != Path::new("-");
    has_files.then(|| Checkout::around(&manifest_directory(subject))).flatten()
}

/// Returns the error for a bundle with options that apply only to manifests.
pub fn unused_inputs(bundle: &Path) -> CliError {
    CliError::Usage {
        message: format!(
            "options for manifests cannot be used with the bundle `{}`",
            line(&bundle.display().to_string())
        ),
        hint:
            "remove options such as `--var` and `--module`, or name a manifest that ends in `.hcl`"
                .to_owned(),
    }
}

/// Returns the request for `manifest`, with a bundle beside it.
fn inputs_request(
    manifest: &Path,
    inputs: &InputOptions,
    environment: &Environment,
) -> Result<CompileRequest, CliError> {
    let (manifest, unsaved) = match stdin::subject(manifest)? {
        Some(PipedSubject::Manifest(text)) => (
            Path::new(stdin::MANIFEST_NAME),
            Arc::new([(stdin::MANIFEST_NAME.into(), text)].into()),
        ),
        _ => (manifest, UnsavedFiles::default()),
    };
    Ok(CompileRequest {
        builtins: crate::builtins::ALL,
        manifest: manifest.to_owned(),
        output: manifest.with_extension("wasm.tar"),
        variables: inputs.variables.clone(),
        variable_files: inputs.variable_files.clone(),
        age_identity: environment.age_identity(),
        hosts: inputs.hosts.clone(),
        host: inputs.host.clone(),
        facts: TargetFacts::Unknown,
        modules: inputs.modules.clone(),
        sources: sources::settings(&inputs.sources, environment)?,
        cache: environment.cache(),
        scratch: environment.scratch.clone(),
        unsaved,
    })
}

/// Returns the directory for compiled code: `explicit`, or the default of this machine.
pub fn cache(explicit: Option<&Path>, environment: &Environment) -> Option<PathBuf> {
    explicit.map(Path::to_owned).or_else(|| environment.cache())
}

/// Returns the absolute form of `path`, for a tool that runs in another directory.
///
/// # Errors
/// If the path is empty, or the current directory no longer exists.
pub fn absolute(path: &Path) -> Result<PathBuf, CliError> {
    std::path::absolute(path).map_err(|source| CliError::Read { path: path.to_owned(), source })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn user() -> Environment {
        Environment { home: Some("/home/ann".into()), ..Environment::default() }
    }

    #[test]
    fn colour_option_overrides_terminal() {
        let terminal = Environment { stdout_colour: true, stderr_is_terminal: true, ..user() };
        let options = |color| {
            OutputOptions::new(&GlobalOptions { color, ..GlobalOptions::default() }, &terminal)
        };
        assert!(options(Color::Auto).stdout_colour && !options(Color::Auto).stderr_colour);
        assert!(options(Color::Always).stderr_colour);
        assert!(!options(Color::Never).stdout_colour);
        assert!(options(Color::Auto).progress);
    }

    #[test]
    fn dangling_policy_link_counts_as_present() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("policy.hcl");
        assert_eq!(unless_missing(&path), None);
        std::os::unix::fs::symlink("nowhere", &path).unwrap();
        assert_eq!(unless_missing(&path), Some(path));
    }
}
