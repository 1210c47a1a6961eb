//! Requests and results of the pipeline, as data. The command line sets all defaults.

use std::collections::BTreeMap;
use std::fmt;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::error::RunError;
use crate::bundle::{Bundle, BundleError};
use crate::controller::sources;
use crate::model::digest::{BundleDigest, ComponentDigest};
use crate::model::ids::{OwnerName, TypeName};

/// Texts of files that are open in an editor, by path.
pub type Unsaved = Arc<BTreeMap<PathBuf, String>>;

/// Request to compile a manifest. Debug output omits the values of variables.
#[derive(Clone)]
pub struct CompileRequest {
    pub manifest: PathBuf,
    /// Path of the bundle.
    pub output: PathBuf,
    /// Variables as text, in the given order.
    pub variables: Vec<(String, String)>,
    /// Files of variables, in the given order. `sops` or `age` may have encrypted them.
    pub variable_files: Vec<PathBuf>,
    /// Keys of the user, for variable files that `age` has encrypted.
    pub age_identity: Option<PathBuf>,
    /// File of hosts. Default: `hosts.hcl` beside the manifest, if it exists.
    pub hosts: Option<PathBuf>,
    /// Entry of the file of hosts that the manifest reads as `host`.
    pub host: Option<String>,
    pub facts: TargetFacts,
    /// Modules that are not built in, by name.
    pub modules: Vec<(String, PathBuf)>,
    /// Limits for local files and downloads that become assets.
    pub sources: sources::Settings,
    /// Directory for compiled code and fetched sources.
    pub cache: Option<PathBuf>,
    /// Parent of the temporary directory for fetched sources, if there is no cache.
    pub scratch: PathBuf,
    /// Texts that replace those of files.
    pub unsaved: Unsaved,
}

impl fmt::Debug for CompileRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let variables: Vec<&String> = self.variables.iter().map(|(name, _)| name).collect();
        f.debug_struct("CompileRequest").field("manifest", &self.manifest).field("variables", &variables).finish_non_exhaustive()
    }
}

/// Facts of the node for which a manifest is compiled.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TargetFacts {
    /// Expressions that read facts are evaluated on the node.
    Unknown,
    /// Output of `runtime facts` in a file. The node refuses the bundle if it differs.
    File(PathBuf),
    /// The bundle is for this machine. The path is the directory that is the node's `/`.
    Own(PathBuf),
}

/// Result of compiling a manifest.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CompileSummary {
    /// Digest of the bundle.
    pub bundle: BundleDigest,
    /// Size of the bundle, in bytes.
    pub size: u64,
    /// Name of the manifest.
    pub owner: OwnerName,
    /// Number of resources.
    pub resources: usize,
    /// Number of resources with values that only the node knows.
    pub deferred: usize,
    /// Number of assets.
    pub assets: usize,
    /// Number of sensitive values.
    pub secrets: usize,
    /// Component of each module, by the module's name.
    pub modules: BTreeMap<TypeName, ComponentDigest>,
}

/// Bundle of a run.
#[derive(Debug, Clone)]
pub enum BundleFile {
    Path(PathBuf),
    /// Temporary file without a name, from [`compile_here`](super::compile_here).
    Temporary(Arc<File>),
}

impl BundleFile {
    pub(super) fn open(&self) -> Result<Bundle, RunError> {
        match self {
            Self::Path(path) => Ok(Bundle::open(path)?),
            Self::Temporary(file) => {
                let file = file.try_clone().map_err(|source| BundleError::Io { action: "open the bundle", source })?;
                Ok(Bundle::from_file(file)?)
            }
        }
    }

    /// Returns the digest that the file states, without verifying it.
    #[cfg(target_os = "linux")]
    pub(super) fn stated_digest(&self) -> Option<BundleDigest> {
        let source = match self {
            Self::Path(path) => crate::bundle::FileSource::open(path),
            Self::Temporary(file) => crate::bundle::FileSource::of(file.try_clone().ok()?),
        };
        Bundle::stated_digest(&source.ok()?)
    }

    /// Returns the path of a file that has one.
    pub(super) fn path(&self) -> Option<&Path> {
        match self {
            Self::Path(path) => Some(path),
            Self::Temporary(_) => None,
        }
    }
}

impl From<PathBuf> for BundleFile {
    fn from(path: PathBuf) -> Self {
        Self::Path(path)
    }
}
