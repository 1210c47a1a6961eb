//! Calls single functions of the hostile guest in the engine, each in its phase and with
//! permissions that the test selects.

use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use host_access::{
    CapabilityRequest, Domain, Grant, HostInterface, IntentGate, ModuleLabel as ModuleName,
    PathPattern, Permissions, PermittedEffect,
};
use host_base::native::Runner;
use host_functions::{HostContext, Node};
use runtime_engine::{
    Attempt, AttemptError, AttemptLimits, Engine, EngineOptions, InterruptedOperation,
    LifecycleContext, Module, OperationReason, PriorState,
};
use runtime_model::canonical::CanonicalJson;
use serde_json::{Value as Json, json};
use testkit::{Tree, guests};

/// Default deadline of a call. It is generous, because the tests are about calls that end earlier.
pub const DEADLINE: Duration = Duration::from_secs(30);

/// Memory limit, large enough for the guest to create values that every host function rejects.
const MEMORY_BYTES: usize = 384 << 20;

/// Secret that the guest must neither reveal nor change.
pub const CANARY: &str = "canary: nobody may see this";

const STAGING: &str = ".runtime-0123abcd";

/// Returns the engine of these tests. Definition calls have a deadline of one second.
pub fn engine() -> &'static Engine {
    static ENGINE: OnceLock<Engine> = OnceLock::new();
    ENGINE.get_or_init(|| {
        let cache = Some(testkit::code_cache::directory());
        Engine::new(EngineOptions {
            cache,
            definition_deadline: Duration::from_secs(1),
            ..EngineOptions::default()
        })
        .unwrap()
    })
}

/// Returns the hostile guest, compiled once.
pub fn hostile() -> &'static Module {
    static MODULE: OnceLock<Module> = OnceLock::new();
    // Each attack stands for a run of its own.
    engine().renew_budgets();
    MODULE.get_or_init(|| engine().load(guests::HOSTILE).unwrap())
}

/// Permissions of a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GrantScope {
    /// The effects name everything, and policy grants `/srv/x/**`.
    Directory,
    /// Policy grants everything, and the effects name `/srv/x/**` and one object in each domain.
    All,
}

/// A gate whose intent is always on disk, so that no call fails for lack of one.
struct OpenGate;

impl IntentGate for OpenGate {
    fn is_open(&self) -> bool {
        true
    }
}

/// A node with a directory that the guest may use, and a secret next to it.
pub struct AttackFixture {
    directory: tempfile::TempDir,
    node: Arc<Node>,
}

/// Log and result of a call.
pub struct CallResult {
    /// Log lines of the guest, oldest first.
    pub log: Vec<String>,
    /// Result in `Debug` format, or the error.
    pub ended: Result<String, String>,
}

impl AttackFixture {
    pub fn new() -> Self {
        let directory = tempfile::Builder::new().prefix("runtime-bench-").tempdir().unwrap();
        let at = |path: &str| directory.path().join(path);
        for path in ["etc", "srv/x/0", "srv/secret"] {
            std::fs::create_dir_all(at(path)).unwrap();
        }
        for (path, text) in [
            ("etc/os-release", "ID=testos\n"),
            ("etc/passwd", "root:x:0:0::/root:/bin/sh\nweb:x:33:33::/srv:/bin/false\n"),
            ("etc/group", "root:x:0:\nweb:x:33:\n"),
            ("etc/shadow", "root:!:1::::::\nweb:!:1::::::\n"),
            ("srv/secret/kept", CANARY),
        ] {
            std::fs::write(at(path), text).unwrap();
        }
        std::os::unix::fs::symlink("/srv/secret", at("srv/x/0/way_out")).unwrap();
        std::os::unix::fs::symlink("/srv/secret/kept", at("srv/x/0/link")).unwrap();
        let runner = Runner::with_helper(env!("CARGO_BIN_EXE_runtime").into());
        let node = Arc::new(Node::open_with(directory.path(), &[], runner).unwrap());
        Self { directory, node }
    }

    /// Returns the trees outside of the directory that the guest may use, with inodes and times.
    pub fn outside(&self) -> [Tree; 2] {
        ["etc", "srv/secret"].map(|path| Tree::exact(&self.path(path)))
    }

    pub fn path(&self, path: &str) -> PathBuf {
        self.directory.path().join(path)
    }

    /// Returns the host context for a call.
    pub fn host(&self, granted: GrantScope, deadline: Duration) -> HostContext {
        let assets = Arc::new(host_base::assets::NoAssets);
        let mut host = HostContext::new(
            self.node.clone(),
            permissions(granted),
            assets,
            Instant::now() + deadline,
        );
        host.set_intent(Arc::new(OpenGate), STAGING.parse().unwrap());
        host
    }

    /// Calls the function `place` of the guest, with the behaviour `act` and a note.
    pub fn run(
        &self,
        place: &str,
        act: &str,
        note: &str,
        granted: GrantScope,
        deadline: Duration,
    ) -> CallResult {
        self.run_desired(place, &desired(&format!("{act}@{place}"), note), granted, deadline)
    }

    /// Calls the function `place` of the guest with a desired state.
    pub fn run_desired(
        &self,
        place: &str,
        desired: &Json,
        granted: GrantScope,
        deadline: Duration,
    ) -> CallResult {
        run_with(hostile(), self.host(granted, deadline), place, desired, deadline)
    }

    /// Like [`run`](Self::run), with another module and without a desired state.
    pub fn run_module(&self, module: &Module, place: &str, deadline: Duration) -> CallResult {
        run_with(module, self.host(GrantScope::Directory, deadline), place, &Json::Null, deadline)
    }
}

/// Calls the function `place` of `module` in a new attempt.
pub fn run_with(
    module: &Module,
    host: HostContext,
    place: &str,
    desired: &Json,
    deadline: Duration,
) -> CallResult {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(attempt(module, host, place, desired, deadline))
}

/// Returns a desired state for the guest.
pub fn desired(behaviour: &str, note: &str) -> Json {
    desired_with(behaviour, "/srv/secret/kept", note)
}

/// Returns a desired state for the guest with this value of `other`.
pub fn desired_with(behaviour: &str, other: &str, note: &str) -> Json {
    json!({"behaviour": behaviour, "note": note, "other": other, "path": "/srv/x/0/it"})
}

async fn attempt(
    module: &Module,
    host: HostContext,
    place: &str,
    desired: &Json,
    deadline: Duration,
) -> CallResult {
    let limits = AttemptLimits { memory_bytes: MEMORY_BYTES, deadline };
    let mut attempt = match Attempt::start(module, host, limits).await {
        Ok(attempt) => attempt,
        Err(error) => return CallResult { log: Vec::new(), ended: Err(error.to_string()) },
    };
    let answer = call(&mut attempt, place, desired).await;
    let log = attempt.host().take_log().into_iter().map(|line| line.text).collect();
    CallResult { log, ended: answer.map_err(|error| error.to_string()) }
}

#[test]
fn host_and_guest_share_one_deadline() {
    let fixture = AttackFixture::new();
    let host = fixture.host(GrantScope::Directory, Duration::ZERO);
    let desired = desired("call@check", "processes#pause own");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let log = runtime.block_on(attempt(hostile(), host, "check", &desired, DEADLINE)).log;
    assert!(log.iter().any(|line| line.starts_with("processes#pause own: ok")), "{log:?}");
}

/// Calls the function, after the functions that must precede it.
async fn call(attempt: &mut Attempt, place: &str, desired: &Json) -> Result<String, AttemptError> {
    let desired = &CanonicalJson::new(desired).unwrap();
    let reason =
        &LifecycleContext { staging_name: Some(STAGING.into()), ..LifecycleContext::default() };
    match place {
        "capabilities" => debug_text(attempt.capabilities().await),
        "inspect-safety" => debug_text(attempt.inspect_safety(desired, reason).await),
        "composition-conflicts" => {
            let group = [("hostile.it".parse().unwrap(), desired.clone())];
            let limit = attempt.remaining();
            debug_text(attempt.composition_conflicts(&group, limit, reason).await)
        }
        "check" => debug_text(attempt.check(desired, reason).await),
        "apply" => {
            attempt.check(desired, reason).await?;
            debug_text(attempt.apply(reason).await)
        }
        "verify" => {
            attempt.check(desired, reason).await?;
            attempt.apply(reason).await?;
            debug_text(attempt.verify(reason).await)
        }
        "perform" => debug_text(attempt.perform("hostile.tidy", desired, reason).await),
        "refresh" => debug_text(attempt.refresh(desired, reason).await),
        "read" => {
            let prior = PriorState { inputs: desired.clone(), outputs: None, observed: None };
            debug_text(attempt.read(&prior).await)
        }
        "recover" => {
            let operation = InterruptedOperation {
                staging_name: STAGING.into(),
                reason: OperationReason::Converge,
            };
            debug_text(attempt.recover(desired, &operation, reason).await)
        }
        other => panic!("no function `{other}`"),
    }
}

fn debug_text<T: std::fmt::Debug>(answer: Result<T, AttemptError>) -> Result<String, AttemptError> {
    answer.map(|answer| format!("{answer:?}"))
}

fn permissions(granted: GrantScope) -> Permissions {
    let pattern = || vec![PathPattern::parse("/srv/x/**").unwrap()];
    let mut grant = if granted == GrantScope::All { Grant::requested(true) } else { Grant::none() };
    if granted == GrantScope::Directory {
        (grant.files.read, grant.files.write) = (pattern(), pattern());
    }
    let paths = if granted == GrantScope::All { "/srv/x/**" } else { "/**" };
    Permissions {
        resource: "hostile.it".into(),
        slot_prefix: "hostile.it".into(),
        module: ModuleName { name: "hostile".into(), digest: hostile().digest().to_string() },
        requested: requested().into(),
        grant: Arc::new(grant),
        effects: effects(paths),
        assets: std::collections::BTreeMap::new(),
        reads_secret_files: false,
        secret_limit: None,
        provider: None,
        holds_data: false,
        has_server: false,
    }
}

/// Returns every capability that a module can request.
fn requested() -> Vec<CapabilityRequest> {
    let of_objects = HostInterface::ALL.iter().flat_map(|interface| {
        let verbs = interface.verbs().iter().chain(interface.maintenance());
        verbs.map(|verb| CapabilityRequest::parse(interface.as_str(), verb, "*").unwrap())
    });
    let others = [("files", "read", "/**"), ("files", "write", "/**"), ("facts", "read", "*")];
    of_objects
        .chain(others.map(|(interface, action, scope)| {
            CapabilityRequest::parse(interface, action, scope).unwrap()
        }))
        .collect()
}

/// Returns effects on paths, and on one object in each domain with every verb.
fn effects(paths: &str) -> Vec<PermittedEffect> {
    let effect = |domain: &str, key: &str, verbs: &[&str]| PermittedEffect {
        domain: domain.into(),
        key: key.into(),
        actions: verbs.iter().map(|verb| (*verb).to_owned()).collect(),
        qualifier: None,
    };
    let named = |domain: Domain| match domain {
        Domain::Package => "demo",
        Domain::Unit => "demo.service",
        Domain::User | Domain::Group => "web",
        Domain::Process | Domain::Http => "*",
        Domain::Parameter => "net.ipv4.ip_forward",
        Domain::Device => "/dev/none",
        Domain::Firewall => "filter",
        Domain::UserUnit => "web/demo.service",
        Domain::Container
        | Domain::Image
        | Domain::Port
        | Domain::Volume
        | Domain::Network
        | Domain::Registry => "demo",
    };
    let objects = Domain::ALL.map(|domain| effect(domain.as_str(), named(domain), domain.verbs()));
    objects.into_iter().chain([effect("path", paths, &["read", "write"])]).collect()
}
