//! Request for a run on the node.

use std::error::Error;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use host_base::interrupt::Interrupt;
use host_drivers::packages::MAX_WAITING_RESOURCES;
use host_functions::processes::RevealedOutput;
use runtime_bundle::{Bundle, BundleFile};
use runtime_engine::{Engine, EngineOptions, SharedEngine};
use runtime_model::author::RunAuthor;
use runtime_model::builtins::Builtins;
use runtime_model::cache::CacheSource;
use runtime_model::confirm::ConfirmMode;
use runtime_model::digest::ComponentDigest;
use runtime_model::error::ErrorKind;
use runtime_model::ids::{OwnerName, TypeName};
use runtime_model::project::OriginDigest;
use runtime_model::report::RunMode;
use runtime_model::saved_plan::SavedPlan;
use runtime_model::selection::Selection;
use runtime_state::{StateLocation, StateView};

use crate::cache_files::CacheFile;
use crate::error::NodeError;
use runtime_engine::ModuleFilter;
use runtime_policy::Policy;

/// Compiles the manifest of a run.
pub trait ManifestCompiler: fmt::Debug + Send + Sync {
    /// Returns the bundle. All calls return the same one.
    fn compile(
        &self,
        engine: &SharedEngine,
        module_filter: ModuleFilter,
        cache: CacheSource<'_>,
    ) -> Result<Bundle, Box<dyn Error + Send + Sync>>;

    /// Returns the new file of the cache, if it differs. Later calls return `None`.
    fn take_cache_file(&self) -> Option<Vec<u8>>;

    /// Returns the inputs that may have sensitive values, such as files of variables.
    fn private_files(&self) -> Vec<PathBuf>;

    /// Returns the manifests, and the files that their expressions have read. Empty before the compilation.
    fn texts(&self) -> Vec<PathBuf>;
}

/// The git checkout from which a manifest is applied on the node itself. With `--on`, the controller asks its own checkout.
pub trait LocalCheckout: fmt::Debug + Send + Sync {
    /// Says what this checkout certainly lacks of the apply of `earlier`.
    fn missing_work(&self, earlier: &RunAuthor) -> Option<String>;
}

/// The revision that the agent applies. A registry or a user can make the agent apply it late, or return to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AgentRevision {
    /// Time of the push or of the commit, in milliseconds since 1970. The run may give back what was revoked before then.
    pub published_at: i64,
}

/// Request for a run on a node.
#[derive(Debug, Clone)]
pub struct NodeRequest {
    pub builtins: Builtins,
    pub engine: SharedEngine,
    /// `None` for a manifest. Only recovery works without either.
    pub bundle: Option<BundleFile>,
    pub manifest: Option<Arc<dyn ManifestCompiler>>,
    /// Directory that is the node's `/`.
    pub root: PathBuf,
    /// Directory of the state.
    pub state_dir: PathBuf,
    /// Policy file. `None` uses the default policy.
    pub policy: Option<PathBuf>,
    /// Directory of the node's secrets.
    pub secrets_dir: PathBuf,
    /// Directory for compiled code.
    pub cache: Option<PathBuf>,
    /// Directory for a private copy of the state, which is needed to read it after a crash.
    pub scratch: PathBuf,
    /// This program's executable, which resources cannot change.
    pub program: Option<PathBuf>,
    pub mode: RunMode,
    /// File for the plan. Only with [`RunMode::Noop`].
    pub save_plan: Option<PathBuf>,
    /// Saved plan that limits the run to its changes.
    pub approved: Option<Arc<SavedPlan>>,
    /// True if the commands of resources write to the standard output of this process.
    pub passes_stdout: bool,
    /// True if the running container becomes an image.
    pub builds_image: bool,
    /// Id of an apply that has the same on all its hosts.
    pub run_id: Option<runtime_model::ids::RunId>,
    /// Gets the hidden output of programs, with `--reveal`.
    pub revealed: Option<Arc<RevealedOutput>>,
    /// Requests to end the run early.
    pub interrupt: Arc<Interrupt>,
    pub waivers: Waivers,
    pub provenance: Provenance,
    pub admission: AdmissionOptions,
    pub walk: WalkRequest,
    pub rollback: RollbackOptions,
}

/// The refusals that the operator has lifted. The checks before a run read them.
#[derive(Debug, Clone, Default)]
pub struct Waivers {
    /// True to accept an older release than the newest one that the node has accepted, and to give revoked access back.
    pub allow_older: bool,
    /// True to delete more than half of a manifest's objects, or those of another origin, if they are no longer declared.
    pub allow_removals: bool,
    /// True to apply a release that an undo has rolled back.
    pub again: bool,
    /// True to apply a release that was rolled back because it has failed. Its cause may have been on the node.
    pub retry: bool,
    /// True to accept that the policy file of earlier runs is missing.
    pub without_policy: bool,
}

/// Source of the manifest. It decides which project a run belongs to, and which access it may give back.
#[derive(Debug, Clone, Default)]
pub struct Provenance {
    pub author: Option<RunAuthor>,
    /// Place of the manifest. `None` if it is unknown.
    pub origin: Option<OriginDigest>,
    pub checkout: Option<Arc<dyn LocalCheckout>>,
    /// Those of the [`revoking_commits`](crate::revoking_commits) that the checkout of the manifest contains.
    pub contained_commits: std::collections::BTreeSet<String>,
    /// True for the bundle of a signed release, whose signer may use the bundle's name.
    pub is_signed_release: bool,
    /// For a run of the agent. It replaces `allow_older` in the decision whether revoked access may return.
    pub agent_revision: Option<AgentRevision>,
    /// Manifests that an agent applies. What this run adds to one of them is deleted by the first run that lacks it.
    pub manifests_of_agent: std::collections::BTreeSet<OwnerName>,
}

/// The components that count as others when the bundle is admitted.
#[derive(Debug, Clone, Default)]
pub struct AdmissionOptions {
    /// Components built by `--dev`. The policy rule with the same name accepts their digest.
    pub rebuilt_modules: Vec<(TypeName, ComponentDigest)>,
    /// Components that a signed release names as built-in modules of another version.
    pub released_builtins: std::collections::BTreeSet<ComponentDigest>,
}

/// What the walk over the resources covers, and how it goes.
#[derive(Debug, Clone, Default)]
pub struct WalkRequest {
    /// Part of the catalog that the run processes.
    pub selection: Selection,
    /// Maximum number of resources that are processed in parallel.
    pub parallelism: usize,
    /// True to stop after the first failure.
    pub fail_fast: bool,
    /// True to read all files, also those that have not changed since the last run.
    pub full: bool,
    /// True to run health checks only. Allowed only with [`RunMode::Noop`].
    pub health_only: bool,
    /// Also runs the health checks that other manifests have left.
    pub checks_other_manifests: bool,
}

/// When a run is rolled back, and what it keeps for that.
#[derive(Debug, Clone, Default)]
pub struct RollbackOptions {
    /// True to roll the run back if a resource or a health check fails.
    pub undo_on_failure: bool,
    pub confirm: ConfirmMode,
    /// True to keep all undo logs, beyond the limits of the policy. The caller may roll several runs back.
    pub keeps_undo_logs: bool,
}

impl NodeRequest {
    pub(crate) fn load_policy(&self) -> Result<Policy, NodeError> {
        Ok(match &self.policy {
            Some(path) => Policy::load(path, self.builtins)?,
            None => Policy::without_file(self.builtins),
        })
    }

    /// Returns the bundle, which is not admitted yet. Compiles a manifest.
    pub fn open_bundle(&self) -> Result<Bundle, NodeError> {
        let location = self.location();
        let cache = |owner: &OwnerName| CacheFile::Compiled.read(&location, owner);

        match &self.manifest {
            Some(manifest) => {
                // The compiler alone would start an engine with too few slots for the run.
                self.start_engine()?;
                let policy = self.load_policy()?;
                let filter = Arc::new(move |name: &str, module: &[u8]| {
                    policy.check_denied_file(name, module).map_err(|refusal| refusal.reason)
                });
                manifest.compile(&self.engine, filter, &cache).map_err(NodeError::Compile)
            }
            None => Ok(self
                .bundle
                .as_ref()
                .ok_or(
                    ErrorKind::Usage
                        .error("a bundle is required")
                        .hint("pass the path of a bundle"),
                )?
                .open()?),
        }
    }

    /// Returns the engine of the run. Only the first call starts it.
    pub(crate) fn start_engine(&self) -> Result<Engine, NodeError> {
        Ok(self.engine.get_or_start(EngineOptions {
            builtins: self.builtins,
            cache: self.cache.clone(),
            attempts: self.walk.parallelism + MAX_WAITING_RESOURCES,
            ..EngineOptions::default()
        })?)
    }

    pub(crate) fn location(&self) -> StateLocation {
        StateLocation { directory: self.state_dir.clone(), root: self.root.clone() }
    }

    /// Returns true if the run manages the running system, and not an image.
    pub(crate) fn is_for_system(&self) -> bool {
        self.root == Path::new("/") && !self.builds_image
    }

    /// Fails if the policy file of earlier runs is missing.
    pub fn check_policy(&self) -> Result<(), NodeError> {
        self.require_policy(
            runtime_state::StateSnapshot::open(&self.location(), &self.scratch)?.view(),
        )
    }

    /// Fails if this run has no policy file, but earlier ones had. An image never had one: its
    /// policy is that of the machine that builds it.
    pub(crate) fn require_policy(&self, view: &StateView) -> Result<(), NodeError> {
        let is_missing =
            self.policy.is_none() && !self.waivers.without_policy && self.is_for_system();
        if is_missing && view.origin(&self.root)?.had_policy {
            Err(ErrorKind::Refused
                .error("earlier runs had a policy file, and this run has none")
                .hint(
                    "pass `--policy FILE`, put the policy into `/etc/runtime/policy.hcl`, \
                     or pass `--policy=none` once to run without a policy from now on",
                )
                .into())
        } else {
            Ok(())
        }
    }
}
