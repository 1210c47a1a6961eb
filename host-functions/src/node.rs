//! The managed node during one run: its file tree, and a service for each interface.

use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use host_access::{AuditTrail, Permissions, join, split};
use rustix::fs::{OFlags, Stat};

use crate::Interrupt;
use crate::accounts::Accounts;
use crate::container::{self, WithoutSandbox};
use crate::error::HostCallError;
use crate::facts::{Facts, FactsError};
use crate::known_secrets::KnownSecrets;
use crate::openrc::Openrc;
use crate::packages::cache::PackageCache;
use crate::processes::RevealedOutput;
use crate::processes::native::Runner;
use crate::systemd::Systemd;
use crate::tree::identity::FileIdentity;
use crate::tree::protected::ProtectedObjects;
use crate::tree::registry::{HolderRegistry, PathClaims};
use crate::tree::resolve::{self, PathTarget, open_directory};
use crate::tree::root::{Root, RootError};
use crate::tree::secret_files::SecretFiles;
use crate::undo::recorder::Recorder;
use crate::worker_permits::WorkerPermits;

/// State that all attempts of a run share. Each run creates a new one, also within a long-lived
/// process.
#[derive(Debug)]
pub struct Node {
    root: Arc<Root>,
    facts: Arc<Facts>,
    accounts: Accounts,
    systemd: Systemd,
    openrc: Openrc,
    protected: ProtectedObjects,
    registry: HolderRegistry,
    path_claims: OnceLock<Arc<dyn PathClaims>>,
    hidden: OnceLock<Vec<PathBuf>>,
    /// Result of the last search for private files among the programs of the system.
    pub(crate) private_system_paths: Mutex<Option<Vec<Vec<u8>>>>,
    known_secrets: Arc<KnownSecrets>,
    revealed: Option<Arc<RevealedOutput>>,
    secret_files: SecretFiles,
    recorder: Recorder,
    trace_key: OnceLock<[u8; 32]>,
    reads_all_files: AtomicBool,
    packages: PackageCache,
    worker_permits: WorkerPermits,
    audit: AuditTrail,
    files_read: Mutex<HashSet<FileIdentity>>,
    runner: Runner,
    without_sandbox: WithoutSandbox,
    sandbox_lacks: OnceLock<String>,
    firewall_declarations: OnceLock<Vec<String>>,
}

/// Error of opening a node.
#[derive(Debug, thiserror::Error)]
pub enum OpenNodeError {
    /// The root directory is unusable.
    #[error("cannot use the root directory of the node")]
    Root(#[source] RootError),
    /// The facts cannot be gathered.
    #[error("cannot gather the facts of the node")]
    Facts(#[source] FactsError),
    /// An object cannot be protected from resources.
    #[error("cannot protect `{}` from resources", path.display())]
    Protect {
        /// Path of the object, as the host sees it.
        path: PathBuf,
        /// Error of the operating system.
        #[source]
        source: std::io::Error,
    },
}

impl Node {
    /// Returns true if the run manages the running system, and false for another root.
    pub fn is_live(&self) -> bool {
        self.root().is_system()
    }

    /// Returns true for another root, and in `docker build`. Neither has a kernel or services of its own.
    pub fn is_image(&self) -> bool {
        !self.is_live() || container::is_bare()
    }

    /// Sets what may run in a container that [lacks namespaces](container::lacks_namespaces).
    #[must_use]
    pub fn allowing(self, without_sandbox: WithoutSandbox) -> Self {
        Self { without_sandbox, ..self }
    }

    pub(crate) fn without_sandbox(&self) -> WithoutSandbox {
        self.without_sandbox
    }

    /// Returns false in a plan.
    pub(crate) fn is_applying(&self) -> bool {
        self.without_sandbox != WithoutSandbox::Never
    }

    pub(crate) fn note_weak_sandbox(&self, missing_feature: &str) {
        self.sandbox_lacks.get_or_init(|| missing_feature.to_owned());
    }

    /// Returns the feature of the kernel without which a sandbox of this run has been made.
    pub fn sandbox_lacks(&self) -> Option<&str> {
        self.sandbox_lacks.get().map(String::as_str)
    }

    /// Opens the node whose root is the directory `root`. Gathers the built-in facts that are
    /// cheap to read, and the operator's own facts.
    ///
    /// No resource can access the objects at `protected` or anything beneath them, even if they do
    /// not exist yet. These are paths as this process sees them: its binary, the policy file, the
    /// state directory and the code cache.
    ///
    /// # Errors
    /// Fails if the root cannot be opened, if the kernel lacks `openat2`, or if a fact file or
    /// protected object cannot be read.
    pub fn open(root: &Path, protected: &[&Path]) -> Result<Self, OpenNodeError> {
        Self::open_with(root, protected, Runner::this_program())
    }

    /// Opens the node like [`open`](Self::open), with another executable as the helper that runs
    /// programs.
    pub fn open_with(
        root: &Path,
        protected: &[&Path],
        runner: Runner,
    ) -> Result<Self, OpenNodeError> {
        let root = Arc::new(Root::open(root).map_err(OpenNodeError::Root)?);
        let facts = Arc::new(Facts::of(&root, &runner).map_err(OpenNodeError::Facts)?);
        let accounts = Accounts::of(&root);
        // Services run only if the root is that of the running system.
        let running = root.is_system().then(|| Path::new("/"));
        let protected_objects = ProtectedObjects::new(&root);
        let node = Self {
            root,
            facts,
            accounts,
            systemd: Systemd::new(running),
            openrc: Openrc::new(running),
            protected: protected_objects,
            registry: HolderRegistry::default(),
            path_claims: OnceLock::new(),
            hidden: OnceLock::new(),
            private_system_paths: Default::default(),
            known_secrets: Arc::default(),
            revealed: None,
            secret_files: SecretFiles::default(),
            recorder: Recorder::default(),
            trace_key: OnceLock::new(),
            reads_all_files: AtomicBool::new(false),
            packages: PackageCache::default(),
            worker_permits: WorkerPermits::default(),
            audit: AuditTrail::default(),
            files_read: Mutex::default(),
            runner,
            without_sandbox: WithoutSandbox::default(),
            sandbox_lacks: OnceLock::new(),
            firewall_declarations: OnceLock::new(),
        };
        protected.iter().try_for_each(|path| node.protect(path))?;
        Ok(node)
    }

    /// Protects one more object and everything beneath it from all resources. Use it for objects
    /// created after the node was opened.
    ///
    /// # Errors
    /// Fails if the object cannot be read. A missing object is not an error.
    pub fn protect(&self, path: &Path) -> Result<(), OpenNodeError> {
        self.protected
            .add(path)
            .map_err(|source| OpenNodeError::Protect { path: path.to_owned(), source })
    }

    /// Hides these paths of the node from programs that only read. Only the first call has an
    /// effect.
    pub fn hide(&self, paths: Vec<PathBuf>) {
        let _ = self.hidden.set(paths);
    }

    pub(crate) fn hidden(&self) -> &[PathBuf] {
        self.hidden.get().map(Vec::as_slice).unwrap_or_default()
    }

    /// Collects the hidden output of programs in `revealed`.
    #[must_use]
    pub fn revealing(self, revealed: Option<Arc<RevealedOutput>>) -> Self {
        Self { revealed, ..self }
    }

    pub(crate) fn revealed(&self) -> Option<&RevealedOutput> {
        self.revealed.as_deref()
    }

    /// Returns the sensitive values that no output may repeat. The caller adds those of the run.
    pub fn known_secrets(&self) -> &Arc<KnownSecrets> {
        &self.known_secrets
    }

    /// Returns the files that hold a secret. The caller adds those of earlier runs.
    pub fn secret_files(&self) -> &SecretFiles {
        &self.secret_files
    }

    /// Sets the key for the digests in [traces](crate::trace). Without one, no check with a secret
    /// is traced.
    pub fn set_trace_key(&self, key: [u8; 32]) {
        self.trace_key.get_or_init(|| key);
    }

    pub(crate) fn trace_key(&self) -> Option<&[u8; 32]> {
        self.trace_key.get()
    }

    /// Returns the record of how objects were before this run changed them.
    pub fn recorder(&self) -> &Recorder {
        &self.recorder
    }

    /// Makes host functions compare content, even where the metadata of a file has not changed.
    pub fn read_all_files(&self) {
        self.reads_all_files.store(true, Ordering::Relaxed);
    }

    pub(crate) fn reads_all_files(&self) -> bool {
        self.reads_all_files.load(Ordering::Relaxed)
    }

    /// Announces the objects that resources of the run may touch, as domain and key of their
    /// effects. One query then reads the packages of all resources. This grants no permissions.
    pub fn announce<'e>(&self, objects: impl IntoIterator<Item = (&'e str, &'e [u8])>) {
        self.packages.announce(objects);
    }

    /// Sets the answer of `kernel.firewall-declarations`. Only the first call has an effect.
    pub fn set_firewall_declarations(&self, desired_states: Vec<String>) {
        let _ = self.firewall_declarations.set(desired_states);
    }

    pub(crate) fn firewall_declarations(&self) -> Vec<String> {
        self.firewall_declarations.get().cloned().unwrap_or_default()
    }

    /// Sets the paths that resources of the run claim. Only the first call has an effect.
    pub fn set_path_claims(&self, claims: Arc<dyn PathClaims>) {
        let _ = self.path_claims.set(claims);
    }

    pub(crate) fn path_claims(&self) -> Option<&dyn PathClaims> {
        self.path_claims.get().map(AsRef::as_ref)
    }

    /// Resolves the symbolic links in the directory path `path`, which need not exist. Returns
    /// `None` if a link may not be followed.
    pub fn real_directory(&self, path: &[u8]) -> Option<Vec<u8>> {
        Some(open_directory(&self.root, path).ok()?.path().to_vec())
    }

    /// Resolves the symbolic links above the last name of `path`. Returns `None` for `/`, and if a
    /// link may not be followed.
    pub(crate) fn real_entry(&self, path: &[u8]) -> Option<Vec<u8>> {
        let (directory, name) = split(path)?;
        Some(join(&self.real_directory(directory)?, name))
    }

    /// Returns true if an object exists at the absolute path `path`. Follows trusted symbolic
    /// links.
    pub fn path_exists(&self, path: &[u8]) -> Result<bool, HostCallError> {
        Ok(matches!(resolve::open(&self.root, path, OFlags::PATH)?, PathTarget::Opened { .. }))
    }

    /// Returns the size of the regular file at `path`, and the time of its last change in Unix
    /// milliseconds. No program can set that time, as `cp -p` and `mv` do with that of the last write.
    pub fn file_size_and_ctime(&self, path: &[u8]) -> Option<(i64, i64)> {
        let stat = self.regular_file(path)?;
        Some((
            stat.st_size,
            stat.st_ctime
                .saturating_mul(1_000)
                .saturating_add(stat.st_ctime_nsec as i64 / 1_000_000),
        ))
    }

    /// Returns a text that differs after each change of the regular file at `path`, or `None` if
    /// there is none.
    pub fn file_stamp(&self, path: &[u8]) -> Option<String> {
        let stat = self.regular_file(path)?;
        Some(format!("{} {}.{:09}", stat.st_ino, stat.st_ctime, stat.st_ctime_nsec))
    }

    fn regular_file(&self, path: &[u8]) -> Option<Stat> {
        let PathTarget::Opened { fd, .. } = resolve::open(&self.root, path, OFlags::PATH).ok()?
        else {
            return None;
        };
        rustix::fs::fstat(fd)
            .ok()
            .filter(|stat| rustix::fs::FileType::from_raw_mode(stat.st_mode).is_file())
    }

    /// Returns the requests to end the run.
    pub fn interrupt(&self) -> &Interrupt {
        self.runner.interrupt()
    }

    /// Returns the permits for resources in progress.
    pub fn worker_permits(&self) -> &WorkerPermits {
        &self.worker_permits
    }

    /// Declares what a resource may change, and which resources it requires. A package transaction
    /// of another resource then waits for it, and may make its changes too.
    pub fn declare(&self, permissions: Permissions, requires: impl IntoIterator<Item = String>) {
        self.packages.declared().add(permissions, requires);
    }

    /// Returns how many resources may wait for the same package transaction.
    pub fn package_waiters(&self) -> usize {
        self.packages.declared().max_waiters()
    }

    /// Records that a resource has finished. `is_met` is true if resources that require it may
    /// start.
    pub fn end(&self, resource: &str, is_met: bool) {
        self.packages.declared().end(resource, is_met);
    }

    /// Records that no further resource will start.
    pub fn stop(&self) {
        self.packages.declared().stop();
    }

    /// Returns the root directory.
    pub fn root(&self) -> &Root {
        &self.root
    }

    /// Returns the facts.
    pub fn facts(&self) -> &Arc<Facts> {
        &self.facts
    }

    /// Returns the audit trail of the run's host calls.
    pub fn audit(&self) -> &AuditTrail {
        &self.audit
    }

    /// Returns the number of files whose content a function of `files` has read or hashed.
    pub fn files_read(&self) -> usize {
        self.files_read.lock().unwrap_or_else(PoisonError::into_inner).len()
    }

    pub(crate) fn record_file_read(&self, file: &Stat) {
        self.files_read
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(FileIdentity::of(file));
    }

    /// Returns the user ID and group ID of the run. New objects belong to them.
    pub fn run_as(&self) -> (u32, u32) {
        self.root.run_as()
    }

    pub(crate) fn runner(&self) -> &Runner {
        &self.runner
    }

    /// Returns the connection to systemd.
    pub fn systemd(&self) -> &Systemd {
        &self.systemd
    }

    pub(crate) fn openrc(&self) -> &Openrc {
        &self.openrc
    }

    pub(crate) fn accounts(&self) -> &Accounts {
        &self.accounts
    }

    pub(crate) fn protected(&self) -> &ProtectedObjects {
        &self.protected
    }

    pub(crate) fn packages(&self) -> &PackageCache {
        &self.packages
    }

    pub(crate) fn registry(&self) -> &HolderRegistry {
        &self.registry
    }
}
