//! Test kit: an attempt on a temporary root. The tests run as root, because they change owners,
//! mount file systems and make files immutable.

use std::collections::BTreeMap;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use host_access::digest::Digest;
use host_access::{
    AssetName, CapabilityRequest, Grant, IntentGate, ModuleLabel, PATH, Permissions,
    PermittedEffect, Phase, Sensitivity,
};
use host_base::assets::AssetSource;
use host_base::error::HostCallError;
use sha2::{Digest as _, Sha256};
use wasmtime::component::Resource;

use crate::files::{FileHandle, Staged};
use crate::shared::bindings::runtime::host::files::{self, HostObject as _, HostStaged as _};
use crate::shared::context::HostContext;
use crate::shared::node::Node;

pub(crate) const STAGING: &str = ".runtime-0123abcd";

/// Intent gate that a test opens and closes.
#[derive(Default)]
pub(crate) struct TestGate(pub AtomicBool);

impl IntentGate for TestGate {
    fn is_open(&self) -> bool {
        self.0.load(Ordering::SeqCst)
    }
}

/// Assets in memory. Tests may store one under a wrong digest. Every secret is the name of its
/// slot in upper case.
#[derive(Default)]
pub(crate) struct TestAssets(pub BTreeMap<Digest, Vec<u8>>);

impl AssetSource for TestAssets {
    fn size(&self, digest: &Digest) -> Option<u64> {
        self.0.get(digest).map(|bytes| bytes.len() as u64)
    }

    fn open(&self, digest: &Digest) -> std::io::Result<Box<dyn Read + Send>> {
        let bytes = self.0.get(digest).cloned().ok_or(std::io::ErrorKind::NotFound)?;
        Ok(Box::new(std::io::Cursor::new(bytes)))
    }

    fn secret(&self, slot: &str) -> Option<zeroize::Zeroizing<Vec<u8>>> {
        Some(zeroize::Zeroizing::new(slot.to_uppercase().into_bytes()))
    }
}

pub(crate) fn digest_of(bytes: &[u8]) -> Digest {
    Digest(Sha256::digest(bytes).into())
}

pub(crate) fn effect(key: &str, actions: &[&str]) -> PermittedEffect {
    let actions = actions.iter().map(|action| (*action).to_owned()).collect();
    PermittedEffect { domain: PATH.into(), key: key.into(), actions, qualifier: None }
}

/// Returns the permissions of a built-in module that may access everything.
pub(crate) fn all_permissions(resource: &str) -> Permissions {
    let capability = |action, scope| CapabilityRequest::parse("files", action, scope).unwrap();
    let program = |action| CapabilityRequest::parse("processes", action, "*").unwrap();
    let mut programs = effect("*", &["query", "run"]);
    programs.domain = "process".into();
    Permissions {
        resource: resource.into(),
        slot_prefix: resource.into(),
        module: ModuleLabel { name: "file".into(), digest: format!("sha256:{}", "0".repeat(64)) },
        requested: vec![
            capability("read", "/**"),
            capability("write", "/**"),
            capability("read", "/"),
            capability("write", "/"),
            program("query"),
            program("run"),
            CapabilityRequest::Accounts,
            CapabilityRequest::Facts,
        ]
        .into_iter()
        .chain(package_requests())
        .collect::<Vec<_>>()
        .into(),
        grant: Arc::new(Grant::requested(true)),
        effects: vec![
            effect("/**", &["read", "write"]),
            effect("/", &["read", "write"]),
            programs,
            package_effect("demo"),
        ],
        assets: BTreeMap::new(),
        reads_secret_files: false,
        secret_limit: None,
        provider: None,
        holds_data: false,
        has_server: false,
    }
}

/// Returns every capability request for packages.
pub(crate) fn package_requests() -> impl Iterator<Item = CapabilityRequest> {
    let packages = host_access::HostInterface::Packages;
    packages
        .verbs()
        .iter()
        .chain(packages.maintenance())
        .map(|verb| CapabilityRequest::parse("packages", verb, "*").unwrap())
}

/// Returns an effect with all package actions on one package.
pub(crate) fn package_effect(name: &str) -> PermittedEffect {
    let verbs = host_access::HostInterface::Packages.verbs();
    PermittedEffect { domain: "package".into(), ..effect(name, verbs) }
}

/// Returns permissions that allow nothing.
pub(crate) fn no_rights() -> Permissions {
    Permissions {
        requested: vec![].into(),
        grant: Arc::new(Grant::none()),
        effects: vec![],
        ..all_permissions("file.nobody")
    }
}

/// Returns the permissions of a third-party module. It requests and declares everything, but is
/// granted only what `grant` sets.
pub(crate) fn stranger(grant: impl FnOnce(&mut Grant)) -> Permissions {
    let mut granted = Grant::none();
    grant(&mut granted);
    Permissions { grant: Arc::new(granted), ..all_permissions("stranger.x") }
}

/// Attempt in the apply phase, with an open intent, on a temporary root.
pub(crate) struct TestAttempt {
    pub context: HostContext,
    pub gate: Arc<TestGate>,
    pub directory: tempfile::TempDir,
}

impl TestAttempt {
    /// Marks a file as one to which an earlier run has written a secret.
    pub(crate) fn mark_secret(&self, path: &str) {
        self.context
            .node()
            .secret_files()
            .add([crate::files::SecretFile::at(path.into())])
            .unwrap();
    }

    pub(crate) fn new() -> Self {
        Self::with(all_permissions("file.test"))
    }

    pub(crate) fn with(permissions: Permissions) -> Self {
        Self::with_assets(permissions, &[])
    }

    /// Creates an attempt with these assets, and lists them in its permissions as not sensitive.
    pub(crate) fn with_assets(mut permissions: Permissions, assets: &[&[u8]]) -> Self {
        assert!(
            rustix::process::geteuid().is_root(),
            "these tests change owners and mount file systems: run them as root"
        );
        let directory = tempfile::tempdir().unwrap();
        let assets: BTreeMap<_, _> =
            assets.iter().map(|bytes| (digest_of(bytes), bytes.to_vec())).collect();
        permissions
            .assets
            .extend(assets.keys().map(|digest| (AssetName::Plain(*digest), Sensitivity::Plain)));
        let node = Arc::new(Node::open(directory.path(), &[]).unwrap());
        let gate = Arc::new(TestGate(AtomicBool::new(true)));
        let context = attempt_on(node, permissions, Arc::new(TestAssets(assets)), gate.clone());
        Self { context, gate, directory }
    }

    /// Returns the path on this machine for a path on the node.
    pub(crate) fn host(&self, path: &str) -> PathBuf {
        self.directory.path().join(path.trim_start_matches('/'))
    }

    pub(crate) fn write(&self, path: &str, content: &[u8]) {
        let path = self.host(path);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, content).unwrap();
    }

    pub(crate) fn open(&mut self, path: &str) -> Result<Handle, HostCallError> {
        self.context.open(path.into()).map(|object| Handle(object.rep()))
    }

    /// Opens a handle and observes its object.
    pub(crate) fn observed(&mut self, path: &str) -> Handle {
        let handle = self.open(path).unwrap();
        self.observe(handle).unwrap();
        handle
    }

    pub(crate) fn observe(
        &mut self,
        handle: Handle,
    ) -> Result<Option<files::Observation>, HostCallError> {
        self.context.observe(handle.borrow(), files::Detail::empty())
    }

    pub(crate) fn digest(
        &mut self,
        handle: Handle,
    ) -> Result<Option<files::Observation>, HostCallError> {
        self.context.observe(handle.borrow(), files::Detail::DIGEST)
    }

    pub(crate) fn stage(
        &mut self,
        handle: Handle,
        content: &[u8],
    ) -> Result<StagedHandle, HostCallError> {
        self.stage_with(
            handle,
            files::Content::Inline(content.to_vec()),
            files::Attributes { owner: None, group: None, mode: None },
        )
    }

    pub(crate) fn stage_with(
        &mut self,
        handle: Handle,
        content: files::Content,
        attributes: files::Attributes,
    ) -> Result<StagedHandle, HostCallError> {
        self.context
            .stage(handle.borrow(), content, attributes)
            .map(|staged| StagedHandle(staged.rep()))
    }

    pub(crate) fn commit(&mut self, staged: StagedHandle) -> Result<(), HostCallError> {
        self.context.commit(Resource::<Staged>::new_borrow(staged.0))
    }

    pub(crate) fn drop_staged(&mut self, staged: StagedHandle) {
        files::HostStaged::drop(&mut self.context, Resource::new_own(staged.0)).unwrap();
    }

    /// Overwrites the file that the handle has observed.
    pub(crate) fn write_in_place(
        &mut self,
        handle: Handle,
        content: &[u8],
    ) -> Result<(), HostCallError> {
        let nothing = attributes(None, None, None);
        self.context.write_in_place(
            handle.borrow(),
            files::Content::Inline(content.to_vec()),
            nothing,
        )
    }

    /// Observes, stages and commits.
    pub(crate) fn put(&mut self, path: &str, content: &[u8]) -> Result<(), HostCallError> {
        let handle = self.open(path)?;
        let put = self.put_at(handle, content);
        files::HostObject::drop(&mut self.context, Resource::new_own(handle.0)).unwrap();
        put
    }

    fn put_at(&mut self, handle: Handle, content: &[u8]) -> Result<(), HostCallError> {
        self.observe(handle)?;
        let staged = self.stage(handle, content)?;
        let committed = self.commit(staged);
        self.drop_staged(staged);
        committed
    }

    /// Returns the sorted names in a directory of the node.
    pub(crate) fn names(&self, path: &str) -> Vec<String> {
        let mut names: Vec<_> = std::fs::read_dir(self.host(path))
            .unwrap()
            .map(|entry| entry.unwrap().file_name().to_string_lossy().into_owned())
            .collect();
        names.sort();
        names
    }
}

/// Creates a file at `path` on the node, through the host functions of `context`.
pub(crate) fn put_at(context: &mut HostContext, path: &str) -> Result<(), HostCallError> {
    let object = context.open(path.into())?.rep();
    context.observe(Resource::new_borrow(object), files::Detail::empty())?;
    let attributes = files::Attributes { owner: None, group: None, mode: None };
    let staged = context.stage(
        Resource::new_borrow(object),
        files::Content::Inline(b"x".to_vec()),
        attributes,
    )?;
    context.commit(Resource::new_borrow(staged.rep()))
}

/// Handle of a file object, as a guest would hold it.
#[derive(Clone, Copy)]
pub(crate) struct Handle(u32);

impl Handle {
    pub(crate) fn borrow(self) -> Resource<FileHandle> {
        Resource::new_borrow(self.0)
    }
}

/// Handle of a staged file.
#[derive(Clone, Copy)]
pub(crate) struct StagedHandle(u32);

impl StagedHandle {
    pub(crate) fn borrow(self) -> Resource<Staged> {
        Resource::new_borrow(self.0)
    }
}

pub(crate) fn attempt_on(
    node: Arc<Node>,
    permissions: Permissions,
    assets: Arc<dyn AssetSource>,
    gate: Arc<TestGate>,
) -> HostContext {
    node.audit().keep_records_in_memory();
    let mut context =
        HostContext::new(node, permissions, assets, Instant::now() + Duration::from_secs(60));
    context.set_intent(gate, STAGING.parse().unwrap());
    context.set_phase(Phase::Apply);
    context
}

pub(crate) fn attributes(
    owner: Option<u32>,
    group: Option<u32>,
    mode: Option<u32>,
) -> files::Attributes {
    files::Attributes { owner, group, mode }
}

/// Runs a program and panics if it fails.
pub(crate) fn run(program: &str, arguments: &[&str]) {
    let status = Command::new(program).args(arguments).status().unwrap();
    assert!(
        status.success(),
        "{program} {arguments:?} failed: these tests need the rights of root on a real system"
    );
}

/// Mount that is removed when this value is dropped.
pub(crate) struct TestMount(PathBuf);

impl TestMount {
    /// Runs `mount ARGUMENTS PATH`.
    pub(crate) fn new(arguments: &[&str], path: &Path) -> Self {
        let path_text = path.to_str().unwrap();
        run("mount", &[arguments, &[path_text]].concat());
        Self(path.to_owned())
    }
}

impl Drop for TestMount {
    fn drop(&mut self) {
        let path = self.0.to_str().unwrap();
        run("umount", &[path]);
    }
}

/// Asserts that a result is an error of this pattern.
macro_rules! assert_error {
    ($result:expr, $pattern:pat) => {
        match $result {
            Err($pattern) => {}
            Err(other) => panic!("unexpected error: {other:?}"),
            Ok(_) => panic!("expected {}, but the call succeeded", stringify!($pattern)),
        }
    };
}
pub(crate) use assert_error;

pub(crate) fn handle_at(path: &str) -> FileHandle {
    FileHandle::new(host_access::NodePath::parse(path.into()).unwrap())
}
