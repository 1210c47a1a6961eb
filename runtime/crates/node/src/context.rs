//! Parts that a run opens before it reads the catalog: node, engine and policy.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use host_base::container::WithoutSandbox;
use host_base::error::HostCallError;
use host_base::native::Runner;
use host_functions::Node;
use host_functions::files;
use runtime_bundle::Bundle;
use runtime_engine::Engine;
use runtime_model::ids::OwnerName;
use runtime_model::report::RunMode;
use runtime_policy::Policy;
use runtime_state::{StateLocation, secret_files, untrusted_links};

use crate::admission::{self, AdmittedBundle};
use crate::cache_files::CacheFile;
use crate::error::NodeError;
use crate::foreign_modules::ForeignModules;
use crate::request::NodeRequest;
use crate::secrets::{places, sensitive_values};

/// Default places of policy, settings of the agent, secrets, facts, state and compiled code, below a root.
const DEFAULT_RUNTIME_PATHS: [&str; 6] = [
    "etc/runtime/agent.hcl",
    "etc/runtime/policy.hcl",
    "etc/runtime/secrets",
    "etc/runtime/facts.d",
    "var/lib/runtime",
    "var/cache/runtime",
];

/// Node, engine, policy and async runtime of a run.
pub(crate) struct RunContext {
    pub(crate) node: Arc<Node>,
    pub(crate) engine: Engine,
    pub(crate) policy: Policy,
    pub(crate) foreign_modules: ForeignModules,
    pub(crate) runtime: tokio::runtime::Runtime,
    location: StateLocation,
}

impl RunContext {
    pub(crate) fn open(request: &NodeRequest) -> Result<Self, NodeError> {
        let policy =
            request.load_policy()?.with_released_builtins(&request.admission.released_builtins);
        let rebuilt = request.admission.rebuilt_modules.iter();
        let policy = rebuilt
            .fold(policy, |policy, (name, digest)| policy.with_rebuilt_module(name, *digest));
        // A removal and an undo may need a secret that no manifest declares any more.
        let policy = policy.with_generated_secrets(crate::secrets::generated::recorded(request));
        let context = Self::with_policy(request, policy)?;
        if let Some(marks) = secret_files::read(&request.state_dir)? {
            context.node.secret_files().load(marks).expect("nothing saves marks yet");
        }
        context.node.root().untrusted_links().load(untrusted_links::read(&request.state_dir)?);
        sensitive_values::load(request, &context.node)?;
        Ok(context)
    }

    /// Lets host functions store what later runs must know. The caller must hold the lock of the state.
    pub(crate) fn persist_marks(&self, state_dir: &Path) -> Result<(), NodeError> {
        secret_files::persist(state_dir, self.node.secret_files())?;
        Ok(untrusted_links::persist(state_dir, self.node.root().untrusted_links())?)
    }

    /// Returns the content of a file of the node for the operator. Refuses what no module may read, and files
    /// that hold a secret.
    pub(crate) fn inspect(&self, path: &[u8]) -> Result<Option<Vec<u8>>, HostCallError> {
        files::inspect(&self.node, self.policy.denied_files(), path)
    }

    pub(crate) fn with_policy(request: &NodeRequest, policy: Policy) -> Result<Self, NodeError> {
        // A later run on the root itself uses these, whatever the options of this run name.
        let usual: Vec<PathBuf> =
            DEFAULT_RUNTIME_PATHS.iter().map(|place| request.root.join(place)).collect();
        let secret_places = places::to_hide(request)?;

        // No resource can access these paths. The bundle is among them because it can contain
        // secrets.
        let own = [request.program.as_deref(), request.policy.as_deref(), request.cache.as_deref()];
        let inputs = places::private_inputs(request);
        let own = own
            .into_iter()
            .chain(inputs.iter().map(|path| Some(path.as_path())))
            .chain([Some(request.state_dir.as_path()), Some(request.secrets_dir.as_path())]);
        let others = usual.iter().chain(&secret_places.hidden_from_all).map(PathBuf::as_path);
        let protected: Vec<&Path> = own.flatten().chain(others).collect();

        let runner = Runner::this_program()
            .with_interrupt(Arc::clone(&request.interrupt))
            .passing_stdout(request.passes_stdout);
        let without_sandbox = match (request.mode, &request.policy) {
            (RunMode::Noop, _) => WithoutSandbox::Never,
            (RunMode::Apply, Some(_)) => WithoutSandbox::IfGranted,
            (RunMode::Apply, None) => WithoutSandbox::Always,
        };
        let mut node = Node::open_with(&request.root, &protected, runner)?;
        node.protect_from_foreign(&secret_places.hidden_from_foreign)?;
        let node = node.revealing(request.revealed.clone()).allowing(without_sandbox);

        // Programs of manifests may run this program, but read none of its files.
        let readable = request.program.as_deref();
        let hidden = protected.iter().filter(|path| Some(**path) != readable);
        let root = real_path(&request.root);
        node.hide(
            hidden.filter_map(|path| path_on_node(&root, path)).collect(),
            secret_places
                .hidden_from_foreign
                .iter()
                .filter_map(|path| path_on_node(&root, path))
                .collect(),
        );

        Ok(Self {
            node: Arc::new(node),
            engine: request.start_engine()?,
            policy,
            foreign_modules: ForeignModules::of(request),
            runtime: tokio_runtime()?,
            location: request.location(),
        })
    }

    pub(crate) fn admit(&self, bundle: Bundle) -> Result<AdmittedBundle, NodeError> {
        let cache = |owner: &OwnerName| CacheFile::Compiled.read(&self.location, owner);
        let mut admitted =
            admission::admit(bundle, &self.policy, &self.engine, self.node.facts(), &cache)?;
        admitted.notes.extend(admission::denied_links::check(&admitted, &self.node)?);
        Ok(admitted)
    }
}

/// Returns the path of an object as the node sees it. `None` if the object is outside of `root`.
pub(crate) fn path_on_node(root: &Path, path: &Path) -> Option<PathBuf> {
    Some(Path::new("/").join(real_path(path).strip_prefix(root).ok()?))
}

/// Returns the absolute path, without symbolic links if the object exists.
#[expect(clippy::disallowed_methods, reason = "resolves the program's own paths")]
pub(crate) fn real_path(path: &Path) -> PathBuf {
    std::fs::canonicalize(path)
        .or_else(|_| std::path::absolute(path))
        .unwrap_or_else(|_| path.to_owned())
}

/// Creates the async runtime in which attempts wait. They run on the threads of `walk`.
fn tokio_runtime() -> Result<tokio::runtime::Runtime, NodeError> {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    builder.worker_threads(1).enable_time();
    builder.build().map_err(NodeError::Thread)
}
