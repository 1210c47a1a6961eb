//! Combines the command line with the environment into requests for the node.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use runtime_command::environment::Environment;
use runtime_command::error::{CommandError, usage};
use runtime_controller::git::{Checkout, missing_work};
use runtime_controller::{CompileRequest, TargetFacts};
use runtime_model::author::RunAuthor;
use runtime_model::report::RunMode;
use runtime_node::secrets::SECRETS_PATH;
use runtime_node::{LocalCheckout, NodeRequest, Provenance, StateRequest, Waivers, WalkRequest};

use crate::cli::args::{NodeOptions, RunArgs, StateOptions};
use crate::cli::context;

/// Default number of resources that are processed in parallel. It exceeds the usual number of
/// processors, because most changes wait for the disk.
const DEFAULT_PARALLELISM: usize = 16;

/// Returns the request to compile the manifest of a run on this machine.
///
/// # Errors
/// If the current directory no longer exists.
pub fn compile_here_request(
    run: &RunArgs,
    environment: &Environment,
) -> Result<CompileRequest, CommandError> {
    let facts = TargetFacts::Own(root(run.node.state.root.as_deref()));
    Ok(CompileRequest { facts, ..context::run_inputs_request(run, environment)? })
}

#[derive(Debug)]
struct CheckoutOfUser {
    checkout: Checkout,
    user: String,
}

impl LocalCheckout for CheckoutOfUser {
    fn missing_work(&self, earlier: &RunAuthor) -> Option<String> {
        let author = RunAuthor { user: self.user.clone(), commit: self.checkout.head() };
        let missing = missing_work(Some(&self.checkout), &author, earlier)?;
        missing.is_certain.then_some(missing.message)
    }
}

/// Returns the request for a plan or an apply.
///
/// # Errors
/// If there is no directory for the state.
pub fn run_request(
    run: &RunArgs,
    mode: RunMode,
    environment: &Environment,
) -> Result<NodeRequest, CommandError> {
    let request = node_request(Some(&run.subject), &run.node, mode, environment)?;

    let mut contained_commits: BTreeSet<String> = run.contains.iter().cloned().collect();
    let checkout = context::checkout(&run.subject);
    if let Some(checkout) = &checkout {
        let revoking = runtime_node::revoking_commits(&request.state_dir);
        contained_commits.extend(checkout.contained(revoking));
    }
    // A plan records no author, and needs its commit only to judge revoked access.
    let needs_author = mode == RunMode::Apply || !contained_commits.is_empty();

    let user = context::user_name(environment);

    Ok(NodeRequest {
        waivers: Waivers {
            allow_older: run.allow_older,
            allow_removals: run.allow_removals,
            again: run.again,
            // The timer would apply a bad manifest and roll it back, again and again.
            retry: !run.subject.starts_with(super::apply::TIMER_DIRECTORY),
            ..request.waivers
        },
        provenance: Provenance {
            contained_commits,
            checkout: checkout.map(|checkout| Arc::new(CheckoutOfUser { checkout, user }) as _),
            origin: run.origin.or_else(|| context::origin(&run.subject)),
            author: needs_author.then(|| {
                run.author.clone().unwrap_or_else(|| context::author(&run.subject, environment))
            }),
            ..request.provenance
        },
        walk: WalkRequest { full: run.full, selection: run.selection(), ..request.walk },
        revealed: run.reveal.then(Default::default),
        run_id: run.run_id.clone(),
        secrets_dir: run.secrets_dir.clone().unwrap_or(request.secrets_dir),
        ..request
    })
}

/// Returns the request to work on a node. Only recovery works without a bundle.
///
/// # Errors
/// If there is no directory for the state.
pub fn node_request(
    bundle: Option<&Path>,
    node: &NodeOptions,
    mode: RunMode,
    environment: &Environment,
) -> Result<NodeRequest, CommandError> {
    // A resource can hold a few hundred: for the walk of a deep tree, or for the reserve of a disk.
    runtime_command::files::raise_open_file_limit();

    Ok(NodeRequest {
        builtins: crate::builtins::ALL,
        engine: Default::default(),
        manifest: None,
        revealed: None,
        bundle: bundle.map(context::bundle_file).transpose()?,
        root: root(node.state.root.as_deref()),
        state_dir: state_dir(&node.state, environment)?,
        // The policy of this machine also applies to another root. Files below that root must not
        // decide what may be done to it.
        policy: if node.is_without_policy() {
            None
        } else {
            node.policy.clone().or_else(|| environment.policy.clone())
        },
        secrets_dir: PathBuf::from(SECRETS_PATH),
        cache: node.cache_dir.clone().or_else(|| environment.cache()),
        scratch: environment.scratch.clone(),
        program: environment.program.clone(),
        mode,
        save_plan: None,
        approved: None,
        passes_stdout: false,
        builds_image: false,
        run_id: None,
        waivers: Waivers { without_policy: node.is_without_policy(), ..Default::default() },
        provenance: Default::default(),
        admission: Default::default(),
        walk: WalkRequest {
            parallelism: environment.settings.parallelism.unwrap_or(DEFAULT_PARALLELISM),
            ..Default::default()
        },
        rollback: Default::default(),
        interrupt: Arc::default(),
    })
}

/// Returns the directory that is the node's `/`.
pub fn root(explicit: Option<&Path>) -> PathBuf {
    explicit.unwrap_or(Path::new("/")).to_owned()
}

/// Returns the request to read the recorded state of a node.
///
/// # Errors
/// If there is no directory for the state.
pub fn state_request(
    state: &StateOptions,
    environment: &Environment,
) -> Result<StateRequest, CommandError> {
    Ok(StateRequest {
        root: root(state.root.as_deref()),
        state_dir: state_dir(state, environment)?,
        scratch: environment.scratch.clone(),
    })
}

fn state_dir(state: &StateOptions, environment: &Environment) -> Result<PathBuf, CommandError> {
    let beneath_root = || state.root.as_ref().map(|root| root.join("var/lib/runtime"));
    let chosen = state.state_dir.clone().or_else(beneath_root).or_else(|| environment.state_dir());
    chosen.ok_or_else(|| {
        usage(
            "no state directory: neither `XDG_STATE_HOME` nor `HOME` is an absolute path",
            "set `--state-dir`",
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use runtime_command::environment::POLICY_PATH;

    fn user() -> Environment {
        Environment { home: Some("/home/ann".into()), ..Environment::default() }
    }

    fn root_user() -> Environment {
        Environment { is_root: true, ..user() }
    }

    fn rooted(root: &str) -> NodeOptions {
        NodeOptions {
            state: StateOptions { root: Some(root.into()), state_dir: None },
            ..NodeOptions::default()
        }
    }

    fn request(node: &NodeOptions, environment: &Environment) -> NodeRequest {
        node_request(Some(Path::new("b.wasm.tar")), node, RunMode::Noop, environment).unwrap()
    }

    fn state(node: &NodeOptions, environment: &Environment) -> String {
        request(node, environment).state_dir.display().to_string()
    }

    #[test]
    fn state_directory_follows_precedence() {
        let none = NodeOptions::default();
        assert_eq!(state(&none, &root_user()), "/var/lib/runtime");
        assert_eq!(state(&none, &user()), "/home/ann/.local/state/runtime");
        let with_xdg = Environment { state_home: Some("/x".into()), ..user() };
        assert_eq!(state(&none, &with_xdg), "/x/runtime");
        let rooted = rooted("/mnt");
        assert_eq!(state(&rooted, &root_user()), "/mnt/var/lib/runtime");
        assert_eq!(
            state_request(&rooted.state, &user()).unwrap().state_dir,
            Path::new("/mnt/var/lib/runtime")
        );
        let explicit = NodeOptions {
            state: StateOptions { state_dir: Some("s".into()), ..rooted.state },
            ..rooted
        };
        assert_eq!(state(&explicit, &root_user()), "s");
        let homeless =
            node_request(None, &none, RunMode::Noop, &Environment::default()).unwrap_err();
        assert_eq!(homeless.hint().as_deref(), Some("set `--state-dir`"));
    }

    #[test]
    fn other_root_keeps_cache_and_policy() {
        let environment = Environment { policy: Some(POLICY_PATH.into()), ..root_user() };
        let request = request(&rooted("/mnt"), &environment);
        assert_eq!(request.cache.as_deref(), Some(Path::new("/var/cache/runtime")));
        assert_eq!(request.policy.as_deref(), Some(Path::new(POLICY_PATH)));
        assert_eq!(request.root, Path::new("/mnt"));
    }

    #[test]
    fn cache_directory_follows_precedence() {
        let rooted = rooted("/r");
        let cache =
            |node: &NodeOptions, environment: &Environment| request(node, environment).cache;
        assert_eq!(cache(&rooted, &user()).as_deref(), Some(Path::new("/home/ann/.cache/runtime")));
        assert_eq!(cache(&rooted, &Environment::default()), None);
        let named = Environment { cache_dir: Some("/c".into()), ..root_user() };
        assert_eq!(cache(&rooted, &named).as_deref(), Some(Path::new("/c")));
        let explicit = NodeOptions { cache_dir: Some("d".into()), ..rooted };
        assert_eq!(cache(&explicit, &named).as_deref(), Some(Path::new("d")));
    }

    #[test]
    fn parallelism_has_default() {
        assert_eq!(request(&NodeOptions::default(), &user()).walk.parallelism, DEFAULT_PARALLELISM);
        let mut wide = user();
        wide.settings.parallelism = Some(200);
        assert_eq!(request(&NodeOptions::default(), &wide).walk.parallelism, 200);
    }
}
