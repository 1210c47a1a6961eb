//! The whole pipeline: compile, plan, apply and recover, one function each. Read this after the
//! table of contents in `lib.rs`.
//!
//! [`compile`] creates a bundle on any machine. [`apply`] runs a bundle on a node and returns a
//! [`Report`](crate::model::report::Report). In noop mode, that report is the plan. A refused run
//! ends before anything changes. Once resources are processed, all their outcomes are in the report.

mod authoring;
mod controller;
mod draft;
mod encrypted;
mod error;
mod fetch;
mod modules;
#[cfg(target_os = "linux")]
mod node;
mod request;
mod testing;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::bundle::Bundle;
use crate::controller::sources::Progress;
use crate::engine::{Engine, EngineOptions, Loaded};
use crate::model::catalog::Catalog;
use crate::model::description::Description;
use crate::model::digest::{BundleDigest, ComponentDigest};
use crate::model::provider::ProviderDescription;

pub use authoring::{CheckRequest, check_module, read_samples, transcribe_module};
pub use controller::{Preparation, hosts};
pub use draft::Drafts;
pub use error::{ErrorKind, RunError};
pub use fetch::{Fetched, Pinned, fetch, pin};
#[cfg(target_os = "linux")]
pub use node::*;
pub use request::{BundleFile, CompileRequest, CompileSummary, TargetFacts, Unsaved};
pub use testing::{TestResult, test};

/// Compiles a manifest and writes its bundle, which replaces an older file. Reports downloads to
/// `progress`.
///
/// # Errors
/// See [`RunError`]. An older file is then unchanged.
pub fn compile(request: &CompileRequest, progress: Arc<dyn Progress>) -> Result<CompileSummary, RunError> {
    let compiled = controller::compile(request, progress)?;
    compiled.check_output(&request.output)?;
    let written = compiled.write(&request.output)?;
    Ok(compiled.summary(&written))
}

/// Compiles a manifest for a run on this machine. The bundle is a temporary file without a name.
///
/// # Errors
/// See [`RunError`].
pub fn compile_here(request: &CompileRequest, progress: Arc<dyn Progress>) -> Result<BundleFile, RunError> {
    Ok(BundleFile::Temporary(Arc::new(controller::compile(request, progress)?.write_temporary(&request.scratch)?)))
}

/// Compiles a manifest without writing a bundle.
///
/// # Errors
/// Same as [`compile`].
pub fn validate(request: &CompileRequest, progress: Arc<dyn Progress>) -> Result<CompileSummary, RunError> {
    let compiled = controller::compile(request, progress)?;
    let measured = compiled.measure()?;
    Ok(compiled.summary(&measured))
}

/// Opens a bundle, and checks its structure and catalog. None of its components run.
///
/// # Errors
/// If it is not a valid bundle.
pub fn inspect_bundle(path: &Path) -> Result<(BundleDigest, Catalog), RunError> {
    let bundle = Bundle::open(path)?;
    let catalog = bundle.catalog()?;
    Ok((bundle.digest(), catalog))
}

/// Description of a component.
#[derive(Debug, Clone, PartialEq)]
pub enum Described {
    Type(Description),
    Provider(ProviderDescription),
}

/// Returns the description of a component of either kind. Runs its `describe`, which has no access
/// to the machine. `cache` is the directory of the code cache.
///
/// # Errors
/// If it does not fit the contract.
pub fn describe_component(bytes: &[u8], cache: Option<PathBuf>) -> Result<(ComponentDigest, Described), RunError> {
    let described = match Engine::new(EngineOptions { cache, ..EngineOptions::default() })?.load_any(bytes)? {
        Loaded::Type(module) => (module.digest(), Described::Type(module.description().clone())),
        Loaded::Provider(provider) => (provider.digest(), Described::Provider(provider.description().clone())),
    };
    Ok(described)
}
