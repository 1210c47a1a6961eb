//! Combines the command line with the [`Environment`] into requests.
#![allow(clippy::disallowed_methods, reason = "looks at the files that the command line names")]

use std::path::{Path, PathBuf};
use std::sync::Arc;

use host_access::terminal::line;
use runtime_bundle::BundleFile;
use runtime_command::environment::Environment;
use runtime_command::error::{CommandError, usage};
use runtime_command::output::OutputOptions;
use runtime_controller::Decryption;
use runtime_controller::git::Checkout;
use runtime_controller::{
    CompileRequest, ComponentDescription, TargetFacts, UnsavedFiles, manifest_directory,
};
use runtime_distribution::{Address, Registry};
use runtime_model::author::RunAuthor;
use runtime_model::digest::ComponentDigest;
use runtime_model::project::{OriginDigest, WorkingDirectory};

use super::args::{
    Color, CompileArgs, CompileOptions, GlobalOptions, InputOptions, RegistryOptions, RunArgs,
    UndoArgs,
};
use super::stdin::{self, PipedSubject};

mod sources;

impl GlobalOptions {
    /// Combines the options with the defaults of the terminal.
    pub fn output(&self, environment: &Environment) -> OutputOptions {
        let colour = |auto: bool| match self.color {
            Color::Auto => auto,
            Color::Always => true,
            Color::Never => false,
        };
        OutputOptions {
            json: self.json,
            stdout_colour: colour(environment.stdout_colour),
            stderr_colour: colour(environment.stderr_colour),
            progress: environment.stderr_is_terminal && self.verbose == 0,
            verbosity: self.verbose,
            stdout_width: environment.stdout_width,
            stderr_width: environment.stderr_width,
        }
    }
}

impl RegistryOptions {
    pub(super) fn open(&self, address: Address, environment: &Environment) -> Registry {
        Registry::new(address, &environment.client(self.ca_file.as_deref()))
    }
}

pub fn describe(
    component: &[u8],
    environment: &Environment,
) -> Result<(ComponentDigest, ComponentDescription), CommandError> {
    Ok(runtime_controller::describe_component(
        component,
        crate::builtins::ALL,
        environment.cache(),
    )?)
}

/// Returns the request to compile `args.manifest`.
///
/// # Errors
/// If the output is one of the inputs, or the current directory no longer exists.
pub fn compile_request(
    args: &CompileArgs,
    environment: &Environment,
) -> Result<CompileRequest, CommandError> {
    refuse_overwriting_input(args)?;
    let request = inputs_request(&args.manifest, &args.options.inputs, environment)?;
    Ok(CompileRequest { output: args.output.clone(), ..for_target(request, &args.options) })
}

/// Refuses an output path that is also an input.
fn refuse_overwriting_input(args: &CompileArgs) -> Result<(), CommandError> {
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
            return Err(usage(
                format!("the output would overwrite `{display_path}`, which is an input"),
                "choose another file with `--output`",
            ));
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
) -> Result<CompileRequest, CommandError> {
    Ok(for_target(inputs_request(manifest, &options.inputs, environment)?, options))
}

/// Lets a request that only checks a manifest do without keys.
pub fn with_optional_keys(mut request: CompileRequest) -> CompileRequest {
    if !request.is_untrusted {
        request.keys.decryption = Decryption::Optional;
    }
    request
}

fn for_target(request: CompileRequest, options: &CompileOptions) -> CompileRequest {
    let facts = options.target.clone().map_or(TargetFacts::Unknown, TargetFacts::File);
    CompileRequest { facts, ..request }
}

/// Returns the request to compile the manifest of a run, without facts.
///
/// # Errors
/// If the current directory no longer exists.
pub fn run_inputs_request(
    run: &RunArgs,
    environment: &Environment,
) -> Result<CompileRequest, CommandError> {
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

/// Fails with advice if `path` is a playbook, or does not exist.
pub fn check_subject(path: &Path) -> Result<(), CommandError> {
    let name = line(&path.display().to_string());
    let (message, hint) = match path.extension().and_then(|extension| extension.to_str()) {
        Some("yml" | "yaml") => (
            format!("`{name}` is YAML, and `runtime` cannot run playbooks"),
            "`runtime help from-ansible` shows how to turn a playbook into a manifest".to_owned(),
        ),
        _ if name == "-" || path.try_exists().unwrap_or(true) => return Ok(()),
        _ if name == "site.hcl" => (
            "this directory has no `site.hcl`".to_owned(),
            "change to your project, name a manifest, or start a project with `runtime init`"
                .to_owned(),
        ),
        None if !name.contains('/') => (
            format!("there is no manifest `{name}`"),
            format!("if `{name}` is a host, write `--on {name}`"),
        ),
        _ => return Ok(()),
    };
    Err(usage(message, hint))
}

/// Returns the bundle that `path` names.
pub fn bundle_file(path: &Path) -> Result<BundleFile, CommandError> {
    Ok(match stdin::subject(path)? {
        Some(PipedSubject::Bundle(file)) => BundleFile::Temporary(file),
        _ => path.to_owned().into(),
    })
}

/// Returns the user of this process, and the commit of the repository around `subject`.
pub fn author(subject: &Path, environment: &Environment) -> RunAuthor {
    let commit = checkout(subject).and_then(|checkout| checkout.head());
    RunAuthor { user: user_name(environment), commit }
}

/// Returns the login and the computer of the person who runs this program: `ann@laptop`.
pub fn user_name(environment: &Environment) -> String {
    let user = environment.variable(&["sudo_user", "user", "logname", "username"]);
    let user =
        user.unwrap_or_else(|| if environment.is_root { "root" } else { "unknown" }.to_owned());
    #[cfg(unix)]
    let computer = rustix::system::uname().nodename().to_string_lossy().into_owned();
    #[cfg(not(unix))]
    let computer = environment.variable(&["computername"]).unwrap_or_default();
    format!("{user}@{computer}")
}

/// Returns the repository around a manifest. A bundle may be older than the repository around it.
pub fn checkout(subject: &Path) -> Option<Checkout> {
    let has_files = is_manifest(subject) && subject != Path::new("-");
    has_files.then(|| Checkout::around(&manifest_directory(subject))).flatten()
}

/// Returns the origin of a manifest. That of a bundle is known only where `compile` has left it, beside its manifest: a directory
/// such as `/tmp` gets the bundles of all projects.
pub fn origin(subject: &Path) -> Option<OriginDigest> {
    if subject == Path::new("-") {
        return None;
    }
    if !is_manifest(subject) {
        let stem = subject.file_name()?.to_str()?.strip_suffix(".wasm.tar")?;
        if !subject.with_file_name(format!("{stem}.hcl")).is_file() {
            return None;
        }
    }
    runtime_controller::origin_of_directory(&manifest_directory(subject))
}

/// Returns the directory whose newest run an undo takes.
pub fn working_directory(undo: &UndoArgs) -> WorkingDirectory {
    let manifest = undo.manifest.as_deref().unwrap_or(Path::new(super::args::DEFAULT_MANIFEST));
    undo.directory.clone().unwrap_or_else(|| runtime_controller::working_directory(manifest))
}

/// Returns the error for a bundle with options that apply only to manifests.
pub fn unused_inputs(bundle: &Path) -> CommandError {
    usage(
        format!(
            "options for manifests cannot be used with the bundle `{}`",
            line(&bundle.display().to_string())
        ),
        "remove options such as `--var` and `--module`, or name a manifest that ends in `.hcl`",
    )
}

/// Returns the request for `manifest`, with a bundle beside it.
pub(in crate::cli) fn inputs_request(
    manifest: &Path,
    inputs: &InputOptions,
    environment: &Environment,
) -> Result<CompileRequest, CommandError> {
    let (manifest, unsaved) = match stdin::subject(manifest)? {
        Some(PipedSubject::Manifest(text)) => (
            Path::new(stdin::MANIFEST_NAME),
            Arc::new([(stdin::MANIFEST_NAME.into(), text)].into()),
        ),
        _ => (manifest, UnsavedFiles::default()),
    };
    Ok(CompileRequest {
        builtins: crate::builtins::ALL,
        engine: Default::default(),
        manifest: manifest.to_owned(),
        module_filter: None,
        output: manifest.with_extension("wasm.tar"),
        variables: inputs.variables.clone(),
        variable_files: inputs.variable_files.clone(),
        keys: environment.decryption_keys(),
        is_untrusted: environment.settings.is_untrusted,
        hosts: inputs.hosts.clone(),
        host: inputs.host.clone(),
        facts: TargetFacts::Unknown,
        modules: inputs.modules.clone(),
        sources: sources::settings(environment)?,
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
pub fn absolute(path: &Path) -> Result<PathBuf, CommandError> {
    std::path::absolute(path).map_err(|source| CommandError::Read { path: path.to_owned(), source })
}

/// Returns the user without a commit, since an undo applies no checkout.
pub fn author_of_undo(environment: &Environment) -> RunAuthor {
    RunAuthor { user: user_name(environment), commit: None }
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
        let options = |color| GlobalOptions { color, ..GlobalOptions::default() }.output(&terminal);
        assert!(options(Color::Auto).stdout_colour && !options(Color::Auto).stderr_colour);
        assert!(options(Color::Always).stderr_colour);
        assert!(!options(Color::Never).stdout_colour);
        assert!(options(Color::Auto).progress);
    }
}
