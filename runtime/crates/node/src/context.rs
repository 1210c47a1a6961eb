//! Parts that a run opens before it reads the catalog: node, engine and policy.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use host_base::container::WithoutSandbox;
use host_base::error::HostCallError;
use host_base::native::Runner;
use host_functions::Node;
use host_functions::files;
use runtime_bundle::{Bundle, BundleFile};
use runtime_engine::Engine;
use runtime_model::ids::OwnerName;
use runtime_model::report::RunMode;
use runtime_policy::Policy;
use runtime_state::undo_logs::{read_json, write_json};
use runtime_state::{StateLocation, secret_files, untrusted_links};

use crate::admission::{self, AdmittedBundle};
use crate::cache_files::CacheFile;
use crate::error::NodeError;
use crate::foreign_modules::ForeignModules;
use crate::request::NodeRequest;
use crate::secrets::{SECRETS_PATH, sensitive_values};

/// File of the state that lists where the secrets of earlier applies are.
const SECRET_PLACES_FILE: &str = "access/secret-directories";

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
        // An undo runs modules too, and has no `--secrets-dir`, `--var-file` or bundle.
        let has_catalog = request.bundle.is_some() || request.manifest.is_some();
        let earlier = if has_catalog { Vec::new() } else { secret_places(request) };

        // No resource can access these paths. The bundle is among them because it can contain
        // secrets.
        let own = [request.program.as_deref(), request.policy.as_deref(), request.cache.as_deref()];
        let inputs = private_inputs(request);
        let own = own
            .into_iter()
            .chain(inputs.iter().map(|path| Some(path.as_path())))
            .chain([Some(request.state_dir.as_path()), Some(request.secrets_dir.as_path())]);
        let others = usual.iter().chain(&earlier).map(PathBuf::as_path);
        let protected: Vec<&Path> = own.flatten().chain(others).collect();

        let runner = Runner::this_program()
            .with_interrupt(Arc::clone(&request.interrupt))
            .passing_stdout(request.passes_stdout);
        let without_sandbox = match (request.mode, &request.policy) {
            (RunMode::Noop, _) => WithoutSandbox::Never,
            (RunMode::Apply, Some(_)) => WithoutSandbox::IfGranted,
            (RunMode::Apply, None) => WithoutSandbox::Always,
        };
        let node = Node::open_with(&request.root, &protected, runner)?;
        let node = node.revealing(request.revealed.clone()).allowing(without_sandbox);

        // Programs of manifests may run this program, but read none of its files.
        let readable = request.program.as_deref();
        let hidden = protected.iter().filter(|path| Some(**path) != readable);
        let root = real_path(&request.root);
        node.hide(
            hidden
                .filter_map(|path| {
                    Some(Path::new("/").join(real_path(path).strip_prefix(&root).ok()?))
                })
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

/// Returns the files of this command that may contain secrets.
fn private_inputs(request: &NodeRequest) -> Vec<PathBuf> {
    let bundle = request.bundle.as_ref().and_then(BundleFile::path).map(Path::to_owned);
    let of_manifest = request.manifest.iter().flat_map(|manifest| manifest.private_files());
    bundle.into_iter().chain(of_manifest.filter(|path| is_file(path))).collect()
}

/// Returns the places of the secrets of earlier applies that may still exist.
fn secret_places(request: &NodeRequest) -> Vec<PathBuf> {
    let mut places: Vec<PathBuf> =
        read_json(&request.state_dir.join(SECRET_PLACES_FILE)).unwrap_or_default();
    places.retain(|path| !matches!(rustix::fs::stat(path), Err(rustix::io::Errno::NOENT)));
    places
}

/// Stores where the secrets of this apply are, so that its undo hides them too. The caller must hold the lock of the state.
pub(crate) fn remember_secret_places(
    request: &NodeRequest,
    has_foreign_module: bool,
) -> Result<(), NodeError> {
    // Another manifest may manage such a file, and its undo can then no longer restore the file.
    let mut places = if has_foreign_module { private_inputs(request) } else { Vec::new() };
    places.retain(|path| is_file(path) && !path.starts_with(&request.state_dir));
    places.push(request.secrets_dir.clone());

    let mut known = secret_places(request);
    let count = known.len();
    for place in places.iter().map(|path| real_path(path)) {
        let is_new = place != Path::new(SECRETS_PATH) && !known.contains(&place);
        if is_new && place.to_str().is_some() && rustix::fs::stat(&place).is_ok() {
            known.push(place);
        }
    }
    if known.len() > count {
        write_json(&request.state_dir.join(SECRET_PLACES_FILE), &known)?;
    }
    Ok(())
}

/// Returns false for a pipe such as `/dev/stdin`, which needs no protection.
fn is_file(path: &Path) -> bool {
    rustix::fs::stat(path)
        .is_ok_and(|stat| rustix::fs::FileType::from_raw_mode(stat.st_mode).is_file())
}

/// Returns the absolute path, without symbolic links if the object exists.
#[expect(clippy::disallowed_methods, reason = "resolves the program's own paths")]
fn real_path(path: &Path) -> PathBuf {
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
