//! Requests and results of the controller, as data. The command line sets all defaults.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use runtime_engine::{Engine, EngineError, EngineOptions, ModuleFilter, SharedEngine};
use runtime_language::diagnostic::Diagnostic;
use runtime_model::builtins::Builtins;
use runtime_model::digest::{BundleDigest, ComponentDigest};
use runtime_model::ids::{OwnerName, TypeName};

use crate::inventory::HostsFile;
use crate::sources;

/// Texts of files that are open in an editor, by path.
pub type UnsavedFiles = Arc<BTreeMap<PathBuf, String>>;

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
    pub keys: crate::DecryptionKeys,
    /// True for a checkout that nobody has reviewed. Its roles must lie in the project.
    pub is_untrusted: bool,
    /// Inventory. Default: `hosts.hcl` beside the manifest, if it exists.
    pub hosts: Option<PathBuf>,
    /// Entry of the inventory that the manifest reads as `host`.
    pub host: Option<String>,
    pub facts: TargetFacts,
    pub builtins: Builtins,
    pub engine: SharedEngine,
    /// Modules that are not built in, by name.
    pub modules: Vec<(String, PathBuf)>,
    /// Set by a run on a node, whose policy may deny a module.
    pub module_filter: Option<ModuleFilter>,
    /// Limits for local files and downloads that become assets.
    pub sources: sources::SourceSettings,
    /// Directory for compiled code and fetched sources.
    pub cache: Option<PathBuf>,
    /// Parent of the temporary directory for fetched sources, if there is no cache.
    pub scratch: PathBuf,
    /// Texts that replace those of files.
    pub unsaved: UnsavedFiles,
}

impl CompileRequest {
    /// Returns the inputs that may have sensitive values, or the values of other hosts.
    pub fn private_files(&self) -> Vec<PathBuf> {
        let of_hosts = self.hosts_file().inputs().unwrap_or_default();
        self.variable_files
            .iter()
            .chain(&self.hosts)
            .chain(&of_hosts)
            .chain(&self.keys.age)
            .chain(&self.keys.vault)
            .cloned()
            .collect()
    }

    pub(crate) fn engine(&self) -> Result<Engine, EngineError> {
        let builtins = self.builtins;
        let cache = self.cache.clone();
        self.engine.get_or_start(EngineOptions { builtins, cache, ..EngineOptions::default() })
    }

    pub fn project(&self) -> crate::Project {
        crate::Project::around(&crate::manifest_directory(&self.manifest))
    }

    /// Checks each path that the command line names.
    pub(crate) fn check_paths(&self) -> Result<(), crate::ControllerError> {
        let facts = if let TargetFacts::File(path) = &self.facts { Some(path) } else { None };
        let project = self.project();
        let modules = self.modules.iter().map(|(_, path)| path);
        [&self.manifest]
            .into_iter()
            .chain(&self.variable_files)
            .chain(modules)
            .chain(facts)
            .try_for_each(|path| project.check_named(path))
    }

    pub fn hosts_file(&self) -> HostsFile {
        HostsFile::find(self.hosts.as_deref(), Some(&self.manifest))
    }
}

impl fmt::Debug for CompileRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let variables: Vec<&String> = self.variables.iter().map(|(name, _)| name).collect();
        f.debug_struct("CompileRequest")
            .field("manifest", &self.manifest)
            .field("variables", &variables)
            .finish_non_exhaustive()
    }
}

/// Facts of the node for which a manifest is compiled.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TargetFacts {
    /// Expressions that read facts are evaluated on the node.
    Unknown,
    /// Output of `runtime facts` in a file. The node refuses the bundle if it differs.
    File(PathBuf),
    /// The same, already read.
    Given(serde_json::Value),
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
    pub warnings: Vec<Diagnostic>,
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
