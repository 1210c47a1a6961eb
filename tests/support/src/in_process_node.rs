//! A scratch node on which the pipeline runs in the test process, through `runtime_node`.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use host_access::text::error_chain;
use runtime::cli::Exit;
use runtime_controller::sources::NoProgress;
use runtime_controller::{CompileRequest, CompileSummary, ControllerError, TargetFacts};
use runtime_engine::SharedEngine;
use runtime_model::digest::ComponentDigest;
use runtime_model::error::ErrorKind;
use runtime_model::report::{Outcome, Report, ResourceReport, RunMode};
use runtime_node::{NodeError, NodeRequest, RunObserver};

use crate::{Ledger, Tree, code_cache};

/// A directory with a node's root (`root`), its state (`state`) and its manifests (`site`).
#[derive(Debug)]
pub struct InProcessNode {
    directory: Directory,
    /// Files of modules that are not built in, by resource type.
    modules: Vec<(String, PathBuf)>,
    policy: Option<String>,
    engine: SharedEngine,
}

#[derive(Debug)]
enum Directory {
    Own(tempfile::TempDir),
    Shared(PathBuf),
}

impl Directory {
    fn path(&self) -> &Path {
        match self {
            Self::Own(directory) => directory.path(),
            Self::Shared(path) => path,
        }
    }
}

const OS_RELEASE: &str =
    "ID=testos\nID_LIKE=debian\nVERSION_ID=\"12\"\nPRETTY_NAME=\"Test OS 12\"\n";

impl Default for InProcessNode {
    fn default() -> Self {
        Self::new()
    }
}

impl InProcessNode {
    /// Creates a node with its own accounts and facts, and an empty `/srv`.
    ///
    /// # Panics
    /// If its directories cannot be created.
    pub fn new() -> Self {
        let directory = tempfile::Builder::new()
            .prefix("runtime-node-")
            .tempdir()
            .expect("a temporary directory can be made");
        let node = Self {
            directory: Directory::Own(directory),
            modules: Vec::new(),
            policy: None,
            engine: SharedEngine::default(),
        };
        for name in ["root/etc", "root/srv", "site", "scratch"] {
            fs::create_dir_all(node.path(name)).expect("a directory can be made");
        }
        node.write("root/etc/os-release", OS_RELEASE);
        node.write("root/etc/hostname", "db1\n");
        node.write("root/etc/passwd", "root:x:0:0::/root:/bin/sh\nweb:x:33:33::/srv:/bin/false\n");
        node.write("root/etc/group", "root:x:0:\nweb:x:33:\n");
        node
    }

    /// Opens the node that another process created in `directory`. Dropping this value does not
    /// delete it.
    pub fn shared(directory: &Path) -> Self {
        Self {
            directory: Directory::Shared(directory.to_owned()),
            modules: Vec::new(),
            policy: None,
            engine: SharedEngine::default(),
        }
    }

    /// Adds the component `bytes`, like `--module NAME=…`.
    ///
    /// # Panics
    /// If the component cannot be written.
    #[must_use]
    pub fn with_module(mut self, name: &str, bytes: &[u8]) -> Self {
        self.write(&format!("{name}.wasm"), bytes);
        self.modules.push((name.to_owned(), self.path(&format!("{name}.wasm"))));
        self
    }

    /// Adds a policy rule that lets the module `name` read and write all files.
    ///
    /// # Panics
    /// If no such module was added.
    #[must_use]
    pub fn allowing(mut self, name: &str) -> Self {
        let (_, path) = self
            .modules
            .iter()
            .find(|(module_name, _)| module_name == name)
            .expect("the module was added to the node");
        let digest = ComponentDigest::of(&fs::read(path).expect("it was written there"));
        let files = "files {\n    read  = [\"/**\"]\n    write = [\"/**\"]\n    code = true\n  }";
        let rule = format!("module \"{name}\" {{\n  digest = \"{digest}\"\n  {files}\n}}\n");
        self.set_policy(&format!("{}{rule}", self.policy().unwrap_or_default()));
        self
    }

    /// Replaces the rules of the node's policy. Built-in types keep all permissions that no rule
    /// restricts.
    ///
    /// # Panics
    /// If the policy cannot be written.
    pub fn set_policy(&mut self, text: &str) {
        self.write("policy.hcl", format!("{text}\n{}", crate::ALLOW_BUILTINS));
        self.policy = Some(text.to_owned());
    }

    /// Returns the policy of the node, if one is set.
    pub fn policy(&self) -> Option<&str> {
        self.policy.as_deref()
    }

    /// Adds the policy rule that the refusal of the bundle `name` suggests.
    ///
    /// # Panics
    /// If the bundle is not refused, or if the refusal suggests no rule.
    #[track_caller]
    pub fn allow_suggested_rule(&mut self, name: &str) {
        let error = self.try_noop(name).expect_err("a run without a policy rule must be refused");
        assert_eq!(error_code(&error), 4, "{error}");
        let hint = error.hint().expect("the refusal suggests a rule");
        let (_, rule) = hint.split_once('\n').expect("the rule has lines of its own");
        self.set_policy(&format!("{}{rule}\n", self.policy().unwrap_or_default()));
    }

    /// Returns the directory that contains root, state and manifests.
    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// Returns a path in the directory of the node.
    pub fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Returns the location of a path on the node, below its root.
    pub fn rooted(&self, path: &str) -> PathBuf {
        self.path("root").join(path.trim_start_matches('/'))
    }

    /// Writes a file in the directory of the node.
    ///
    /// # Panics
    /// If the file cannot be written.
    #[track_caller]
    pub fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        fs::write(self.path(name), content)
            .unwrap_or_else(|error| panic!("cannot write `{name}`: {error}"));
    }

    /// Returns the text of a file on the node.
    ///
    /// # Panics
    /// If the file cannot be read.
    #[track_caller]
    pub fn read(&self, path: &str) -> String {
        fs::read_to_string(self.rooted(path))
            .unwrap_or_else(|error| panic!("cannot read `{path}`: {error}"))
    }

    /// Returns the tree below the node's root, with inodes and times. Every write changes it.
    #[track_caller]
    pub fn exact(&self) -> Tree {
        Tree::exact(&self.path("root"))
    }

    /// Returns the tree below the node's root, with only the attributes that an apply manages.
    #[track_caller]
    pub fn state(&self) -> Tree {
        Tree::state(&self.path("root"))
    }

    /// Returns the intents, claims and runs recorded in the state.
    #[track_caller]
    pub fn ledger(&self) -> Ledger {
        Ledger::read(&self.path("state"))
    }

    /// Compiles `manifest` as `NAME.hcl` to `NAME.wasm.tar`.
    pub fn try_compile(
        &self,
        name: &str,
        manifest: &str,
    ) -> Result<CompileSummary, ControllerError> {
        self.write(&format!("site/{name}.hcl"), manifest);
        runtime_controller::compile(&self.compile_request(name), Arc::new(NoProgress))
    }

    /// Compiles a valid manifest and returns the path of the bundle.
    ///
    /// # Panics
    /// If the manifest does not compile.
    #[track_caller]
    pub fn compile(&self, name: &str, manifest: &str) -> PathBuf {
        if let Err(error) = self.try_compile(name, manifest) {
            panic!("{}", error_message(&error));
        }
        self.bundle(name)
    }

    /// Returns the path of the bundle `name`.
    pub fn bundle(&self, name: &str) -> PathBuf {
        self.path(&format!("{name}.wasm.tar"))
    }

    /// Returns the request that compiles `NAME.hcl`.
    pub fn compile_request(&self, name: &str) -> CompileRequest {
        CompileRequest {
            builtins: runtime::builtins::ALL,
            engine: self.engine.clone(),
            manifest: self.path(&format!("site/{name}.hcl")),
            output: self.bundle(name),
            variables: Vec::new(),
            variable_files: Vec::new(),
            keys: Default::default(),
            is_untrusted: false,
            hosts: None,
            host: None,
            facts: TargetFacts::Unknown,
            modules: self.modules.clone(),
            module_filter: None,
            sources: runtime_controller::sources::SourceSettings::default(),
            cache: Some(code_cache::directory()),
            scratch: self.path("scratch"),
            unsaved: Default::default(),
        }
    }

    /// Returns the request for a run with the bundle `name`.
    pub fn request(&self, name: &str, mode: RunMode) -> NodeRequest {
        NodeRequest {
            builtins: runtime::builtins::ALL,
            engine: self.engine.clone(),
            bundle: Some(self.bundle(name).into()),
            manifest: None,
            revealed: None,
            root: self.path("root"),
            state_dir: self.path("state"),
            policy: self.policy.as_ref().map(|_| self.path("policy.hcl")),
            secrets_dir: self.path("secrets"),
            cache: Some(code_cache::directory()),
            scratch: self.path("scratch"),
            program: None,
            mode,
            save_plan: None,
            approved: None,
            passes_stdout: false,
            builds_image: false,
            run_id: None,
            waivers: Default::default(),
            provenance: runtime_node::Provenance {
                origin: Some(runtime_model::project::OriginDigest::of(b"site")),
                ..Default::default()
            },
            admission: Default::default(),
            walk: runtime_node::WalkRequest { parallelism: 4, ..Default::default() },
            rollback: Default::default(),
            interrupt: Arc::default(),
        }
    }

    /// Applies the bundle `name`.
    pub fn try_apply(&self, name: &str) -> Result<Report, NodeError> {
        apply(&self.request(name, RunMode::Apply), &Recorder::default())
    }

    /// Applies the bundle `name` and returns the report.
    ///
    /// # Panics
    /// If the run returns an error instead of a report.
    #[track_caller]
    pub fn apply(&self, name: &str) -> Report {
        self.try_apply(name).unwrap_or_else(|error| panic!("{}", error_message(&error)))
    }

    /// Plans the bundle `name`.
    pub fn try_noop(&self, name: &str) -> Result<Report, NodeError> {
        apply(&self.request(name, RunMode::Noop), &Recorder::default())
    }

    /// Plans the bundle `name`, and checks that this changes no file.
    ///
    /// # Panics
    /// If the run returns an error, or if root, state or scratch directory changed.
    #[track_caller]
    pub fn noop(&self, name: &str) -> Report {
        let before = (
            self.exact(),
            Tree::exact(&self.path("state")),
            Tree::exact(&self.path("scratch")).paths().count(),
        );
        let report =
            self.try_noop(name).unwrap_or_else(|error| panic!("{}", error_message(&error)));
        assert_eq!(self.exact(), before.0, "noop changes nothing on the node");
        assert_eq!(
            Tree::exact(&self.path("state")),
            before.1,
            "noop changes nothing in the state directory"
        );
        assert_eq!(
            Tree::exact(&self.path("scratch")).paths().count(),
            before.2,
            "noop leaves nothing behind"
        );
        self.check_traces(name, &report);
        report
    }

    /// Checks that a plan gives the same report without the traces of earlier checks.
    #[track_caller]
    fn check_traces(&self, name: &str, report: &Report) {
        let (traces, aside) =
            (self.path(&format!("state/traces-{}", report.owner)), self.path("traces"));
        if fs::rename(&traces, &aside).is_ok() {
            let without =
                self.try_noop(name).unwrap_or_else(|error| panic!("{}", error_message(&error)));
            fs::rename(&aside, &traces).expect("it was there before");
            assert_eq!(
                unmeasured(report),
                unmeasured(&without),
                "traces change nothing in a report"
            );
        }
    }
}

/// Calls [`runtime_node::apply`] without an observer of the journal.
pub fn apply(request: &NodeRequest, observer: &dyn RunObserver) -> Result<Report, NodeError> {
    runtime_node::apply(request, observer, None)
}

/// Error of the controller or of the node.
pub trait CommandError: std::error::Error {
    fn hint(&self) -> Option<String>;
    fn kind(&self) -> ErrorKind;
}

impl CommandError for ControllerError {
    fn hint(&self) -> Option<String> {
        self.hint()
    }

    fn kind(&self) -> ErrorKind {
        self.kind()
    }
}

impl CommandError for NodeError {
    fn hint(&self) -> Option<String> {
        self.hint()
    }

    fn kind(&self) -> ErrorKind {
        self.kind()
    }
}

/// Formats an error like the command line, with its causes and its hint.
pub fn error_message(error: &impl CommandError) -> String {
    let text = error_chain(error);
    match error.hint() {
        Some(hint) => format!("{text}\nhint: {hint}"),
        None => text,
    }
}

/// Returns the exit code for a report. `detailed` corresponds to `--detailed-exitcode`.
pub fn exit_code(report: &Report, detailed: bool) -> u8 {
    Exit::of_report(report, detailed).code()
}

/// Returns the exit code for an error.
pub fn error_code(error: &impl CommandError) -> u8 {
    Exit::from(error.kind()).code()
}

/// Returns one resource of a report.
///
/// # Panics
/// If the report does not contain it.
#[track_caller]
pub fn of<'r>(report: &'r Report, id: &str) -> &'r ResourceReport {
    let found = report.resources.iter().find(|resource| resource.id.to_string() == id);
    found.unwrap_or_else(|| panic!("no `{id}` in {report:?}"))
}

/// Returns the reports of all resources without durations and used memory.
fn unmeasured(report: &Report) -> Report {
    let mut report =
        Report { started: String::new(), ended: String::new(), files_read: 0, ..report.clone() };
    for resource in &mut report.resources {
        resource.duration_us = 0;
        resource.limits.iter_mut().for_each(|limits| limits.memory_used_bytes = 0);
    }
    report
}

/// Returns the outcome of each resource in catalog order, such as `file.a changed`.
pub fn outcomes(report: &Report) -> Vec<String> {
    report
        .resources
        .iter()
        .map(|resource| format!("{} {}", resource.id, resource.outcome.as_str()))
        .collect()
}

/// Checks that every resource has this outcome.
///
/// # Panics
/// If one has another outcome.
#[track_caller]
pub fn assert_all(report: &Report, outcome: Outcome) {
    for resource in &report.resources {
        assert_eq!(resource.outcome, outcome, "{resource:?}");
    }
}

/// Records the order in which resources finish.
#[derive(Debug, Default)]
pub struct Recorder {
    ended: Mutex<Vec<String>>,
}

impl Recorder {
    /// Returns the addresses of the finished resources, in order.
    pub fn ended(&self) -> Vec<String> {
        self.ended.lock().expect("the mutex is not poisoned").clone()
    }
}

impl RunObserver for Recorder {
    fn run_started(&self, _total: usize) {}

    fn resource_finished(&self, report: &ResourceReport) {
        self.ended.lock().expect("the mutex is not poisoned").push(report.id.to_string());
    }
}
