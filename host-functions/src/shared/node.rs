//! The managed node during one run: its file tree, and what all interfaces share.

use std::any::Any;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use host_access::{AuditTrail, Grant, join, split};
use host_base::container::{self, WithoutSandbox};
use host_base::error::HostCallError;
use host_base::interrupt::Interrupt;
use host_base::known_secrets::KnownSecrets;
use host_base::native::Runner;
use host_base::tree::protected::ProtectedObjects;
use host_base::tree::registry::{ClaimsOfOthers, HolderRegistry, PathClaims};
use host_base::tree::resolve::{self, PathTarget};
use host_base::tree::root::{Root, RootError};
use host_base::tree::secret_files::SecretFiles;
use host_drivers::facts::{Facts, FactsError};
use rustix::fs::{OFlags, Stat};

use crate::processes::RevealedOutput;
use crate::shared::worker_permits::WorkerPermits;

/// State that all attempts of a run share. Each run creates a new one, also within a long-lived
/// process.
#[derive(Debug)]
pub struct Node {
    root: Arc<Root>,
    facts: Arc<Facts>,
    protected: ProtectedObjects,
    /// Includes all objects of `protected`.
    protected_from_foreign: Option<ProtectedObjects>,
    registry: HolderRegistry,
    path_claims: OnceLock<Arc<dyn PathClaims>>,
    claims_of_others: OnceLock<Box<dyn ClaimsOfOthers>>,
    known_secrets: Arc<KnownSecrets>,
    revealed: Option<Arc<RevealedOutput>>,
    secret_files: SecretFiles,
    reads_all_files: AtomicBool,
    worker_permits: WorkerPermits,
    audit: AuditTrail,
    runner: Runner,
    without_sandbox: WithoutSandbox,
    interfaces: InterfaceStates,
}

/// A list with one value of each type. It only grows, so a reference stays valid without a lock.
#[derive(Debug, Default)]
struct InterfaceStates(OnceLock<(Box<dyn Any + Send + Sync>, Box<Self>)>);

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
    /// Returns the state that an interface keeps for the whole run. Its first use calls `create`, which must not use another state.
    pub(crate) fn state<T: Any + Send + Sync>(&self, create: impl Fn() -> T) -> &T {
        let mut list = &self.interfaces;
        loop {
            let (state, rest) = list.0.get_or_init(|| (Box::new(create()), Box::default()));
            match state.downcast_ref() {
                Some(state) => return state,
                None => list = rest,
            }
        }
    }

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
        let protected_objects = ProtectedObjects::new(&root);
        let node = Self {
            root,
            facts,
            protected: protected_objects,
            protected_from_foreign: None,
            registry: HolderRegistry::default(),
            path_claims: OnceLock::new(),
            claims_of_others: OnceLock::new(),
            known_secrets: Arc::default(),
            revealed: None,
            secret_files: SecretFiles::default(),
            reads_all_files: AtomicBool::new(false),
            worker_permits: WorkerPermits::default(),
            audit: AuditTrail::default(),
            runner,
            without_sandbox: WithoutSandbox::default(),
            interfaces: InterfaceStates::default(),
        };
        protected.iter().try_for_each(|path| node.protect(path))?;
        node.watch_container_directories();
        Ok(node)
    }

    /// Protects one more object and everything beneath it from all resources. Use it for objects
    /// created after the node was opened.
    ///
    /// # Errors
    /// Fails if the object cannot be read. A missing object is not an error.
    pub fn protect(&self, path: &Path) -> Result<(), OpenNodeError> {
        let mut all = [&self.protected].into_iter().chain(&self.protected_from_foreign);
        all.try_for_each(|protected| add_protected(protected, path))
    }

    /// Protects the objects at `paths`, and everything beneath them, from modules that are not built in.
    ///
    /// # Errors
    /// Fails if an object cannot be read. A missing object is not an error.
    pub fn protect_from_foreign(&mut self, paths: &[PathBuf]) -> Result<(), OpenNodeError> {
        let protected = self.protected_from_foreign.get_or_insert_with(|| self.protected.clone());
        paths.iter().try_for_each(|path| add_protected(protected, path))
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

    /// Makes host functions compare content, even where the metadata of a file has not changed.
    pub fn read_all_files(&self) {
        self.reads_all_files.store(true, Ordering::Relaxed);
    }

    pub(crate) fn reads_all_files(&self) -> bool {
        self.reads_all_files.load(Ordering::Relaxed)
    }

    /// Sets the paths that resources of the run claim. Only the first call has an effect.
    pub fn set_path_claims(&self, claims: Arc<dyn PathClaims>) {
        let _ = self.path_claims.set(claims);
    }

    pub(crate) fn path_claims(&self) -> Option<&dyn PathClaims> {
        self.path_claims.get().map(AsRef::as_ref)
    }

    /// Sets the paths that other manifests claim. Only the first call has an effect.
    pub fn set_claims_of_others(&self, claims: Box<dyn ClaimsOfOthers>) {
        let _ = self.claims_of_others.set(claims);
    }

    pub(crate) fn claims_of_others(&self) -> Option<&dyn ClaimsOfOthers> {
        self.claims_of_others.get().map(AsRef::as_ref)
    }

    /// See [`Root::has_untrusted_link`].
    pub fn has_untrusted_link(&self, path: &[u8]) -> bool {
        self.root.has_untrusted_link(path)
    }

    /// See [`Root::real_directory`].
    pub fn real_directory(&self, path: &[u8]) -> Option<Vec<u8>> {
        self.root.real_directory(path)
    }

    /// Resolves the symbolic links above the last name of `path`. Returns `None` for `/`, and if a
    /// link may not be followed.
    pub(crate) fn real_entry(&self, path: &[u8]) -> Option<Vec<u8>> {
        let (directory, name) = split(path)?;
        Some(join(&self.real_directory(directory)?, name))
    }

    /// Returns true if both paths name one entry of one directory, as they can through two mounts of a file system.
    pub fn is_same_entry(&self, path: &[u8], other: &[u8]) -> bool {
        let identity = |directory| match resolve::open_directory(&self.root, directory) {
            Ok(PathTarget::Opened { fd, .. }) => {
                host_base::tree::identity::FileIdentity::of_fd(fd).ok()
            }
            _ => None,
        };
        split(path).zip(split(other)).is_some_and(
            |((directory, name), (other_directory, other_name))| {
                name == other_name
                    && identity(directory).is_some_and(|own| identity(other_directory) == Some(own))
            },
        )
    }

    /// See [`Root::path_exists`].
    pub fn path_exists(&self, path: &[u8]) -> Result<bool, HostCallError> {
        self.root.path_exists(path)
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

    /// Returns the user ID and group ID of the run. New objects belong to them.
    pub fn run_as(&self) -> (u32, u32) {
        self.root.run_as()
    }

    pub(crate) fn runner(&self) -> &Runner {
        &self.runner
    }

    /// Returns the objects that a module with `grant` cannot access.
    pub(crate) fn protected(&self, grant: &Grant) -> &ProtectedObjects {
        match &self.protected_from_foreign {
            Some(protected) if !grant.builtin => protected,
            _ => &self.protected,
        }
    }

    pub(crate) fn registry(&self) -> &HolderRegistry {
        &self.registry
    }
}

fn add_protected(protected: &ProtectedObjects, path: &Path) -> Result<(), OpenNodeError> {
    protected.add(path).map_err(|source| OpenNodeError::Protect { path: path.to_owned(), source })
}
