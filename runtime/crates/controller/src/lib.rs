//! Compiles manifests to bundles, on any computer. Nothing here depends on a node.
//!
//! [`manifest`] parses the text, [`sources`] reads the files that it names, and [`mod@compile`]
//! calls the modules. [`compile()`] runs all three and writes the bundle.

#![cfg_attr(
    test,
    allow(clippy::disallowed_methods, reason = "unit tests make their own files and processes")
)]

pub mod compile;
mod drafts;
mod encrypted;
mod error;
mod fetch;
pub mod git;
mod host_bundle;
mod input_files;
mod inventory;
pub mod jinja;
mod known_facts;
mod locked_modules;
pub mod manifest;
pub mod manifest_tests;
mod modules;
mod origin;
mod other_tools;
mod preparation;
mod project;
mod recorded_files;
pub mod remote;
mod reported_facts;
mod request;
pub mod sources;
mod test_runs;
mod vault;

use std::path::{Path, PathBuf};
use std::sync::Arc;

pub use drafts::DraftChecker;
pub use encrypted::{Decryption, DecryptionKeys};
pub use error::ControllerError;
pub use fetch::{FetchedRepository, PinnedDownload, Pins, export_commit, fetch, git_command, pin};
pub use host_bundle::HostBundle;
pub use input_files::{manifest_directory, read_text};
pub use inventory::HostsFile;
pub use known_facts::KnownFacts;
pub use locked_modules::{FetchedModule, ModuleFetchOptions, fetch_modules};
pub use manifest::{LockedModule, MODULES_DIRECTORY};
pub use origin::{origin_in_repository, origin_of_directory, working_directory};
pub use other_tools::{advice_for_argument, advice_for_type};
pub use preparation::Preparation;
pub use project::Project;
pub use request::{CompileRequest, CompileSummary, TargetFacts, UnsavedFiles};
use runtime_bundle::Bundle;
use runtime_engine::{Engine, EngineOptions, LoadedComponent};
use runtime_model::builtins::Builtins;
use runtime_model::cache::CacheSource;
use runtime_model::catalog::Catalog;
use runtime_model::description::Description;
use runtime_model::digest::{BundleDigest, ComponentDigest};
use runtime_model::provider::ProviderDescription;
use sources::DownloadProgress;
pub use test_runs::{TestFile, TestResult};

/// Compiles a manifest and writes its bundle, which replaces an older file. Reports downloads to
/// `progress`.
///
/// # Errors
/// See [`ControllerError`]. An older file is then unchanged.
pub fn compile(
    request: &CompileRequest,
    progress: Arc<dyn DownloadProgress>,
) -> Result<CompileSummary, ControllerError> {
    let compiled = preparation::compile_request(request, &|_| None, progress)?.contents;
    compiled.check_output(&request.output)?;
    let written = compiled.write(&request.output)?;
    Ok(compiled.summary(&written))
}

/// Result of [`compile_here`].
pub struct LocalCompilation {
    pub bundle: Bundle,
    /// The new file of the cache, if it differs.
    pub cache_file: Option<Vec<u8>>,
    /// The manifests, and the files that their expressions have read. Any of them may contain a secret.
    pub texts: Vec<PathBuf>,
}

/// Compiles a manifest for a run on this machine.
pub fn compile_here(
    request: &CompileRequest,
    cache: CacheSource<'_>,
    progress: Arc<dyn DownloadProgress>,
) -> Result<LocalCompilation, ControllerError> {
    let preparation::Compilation { contents, cache, texts } =
        preparation::compile_request(request, cache, progress)?;
    let bundle = contents.into_bundle(&request.scratch, cache.as_deref())?;
    Ok(LocalCompilation { bundle, cache_file: cache.and_then(|cache| cache.updated_file()), texts })
}

/// Compiles a manifest without writing a bundle.
///
/// # Errors
/// Same as [`compile()`].
pub fn validate(
    request: &CompileRequest,
    progress: Arc<dyn DownloadProgress>,
) -> Result<CompileSummary, ControllerError> {
    let compiled = preparation::compile_request(request, &|_| None, progress)?.contents;
    let measured = compiled.measure()?;
    Ok(compiled.summary(&measured))
}

/// Opens a bundle, and checks its structure and catalog. None of its components run.
///
/// # Errors
/// If it is not a valid bundle.
pub fn inspect_bundle(path: &Path) -> Result<(BundleDigest, Catalog), ControllerError> {
    let bundle = Bundle::open(path)?;
    let catalog = bundle.catalog()?;
    Ok((bundle.digest(), catalog))
}

/// Description of a component.
#[derive(Debug, Clone, PartialEq)]
#[allow(clippy::large_enum_variant, reason = "a command has one for each module")]
pub enum ComponentDescription {
    Type(Description),
    Provider(ProviderDescription),
}

impl ComponentDescription {
    /// Returns that of a provider with its options as attributes.
    pub fn into_type(self) -> Description {
        match self {
            Self::Type(description) => description,
            Self::Provider(description) => description.options_as_type(),
        }
    }
}

/// Returns the description of a component of either kind. Runs its `describe`, which has no access
/// to the machine. `cache` is the directory of the code cache.
///
/// # Errors
/// If it does not fit the contract.
pub fn describe_component(
    bytes: &[u8],
    builtins: Builtins,
    cache: Option<PathBuf>,
) -> Result<(ComponentDigest, ComponentDescription), ControllerError> {
    let engine = Engine::new(EngineOptions { builtins, cache, ..EngineOptions::default() })?;
    Ok(description_of(&engine.load_any(bytes)?))
}

/// Like [`describe_component`], for each of [`Builtins::iter`].
pub fn describe_builtins(
    builtins: Builtins,
    cache: Option<PathBuf>,
) -> Result<Vec<(ComponentDigest, ComponentDescription)>, ControllerError> {
    let engine = Engine::new(EngineOptions { builtins, cache, ..EngineOptions::default() })?;
    builtins.iter().map(|builtin| Ok(description_of(&engine.load_builtin(builtin)?))).collect()
}

fn description_of(loaded: &LoadedComponent) -> (ComponentDigest, ComponentDescription) {
    match loaded {
        LoadedComponent::Type(module) => {
            (module.digest(), ComponentDescription::Type(module.description().clone()))
        }
        LoadedComponent::Provider(provider) => {
            (provider.digest(), ComponentDescription::Provider(provider.description().clone()))
        }
    }
}
