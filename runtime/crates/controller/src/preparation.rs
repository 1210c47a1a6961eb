//! Compiles a manifest and its modules to a bundle.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use runtime_bundle::{
    AssetContent, AssetFile, Bundle, BundleAsset, CompiledParts, PartSource, SALT_BYTES,
    SecretLayer,
};
use runtime_engine::on_large_stack;
use runtime_language::diagnostic::{Diagnostic, Diagnostics};
use runtime_language::source::without_byte_order_mark;
use runtime_language::suggest;
use runtime_model::builtins::ModuleContent;
use runtime_model::cache::{Cache, CacheSource};
use runtime_model::catalog::{Catalog, CatalogState};
use runtime_model::digest::{AssetDigest, BundleDigest, ComponentDigest};
use runtime_model::error::ErrorKind;
use runtime_model::expression::SourceSpan;
use serde_json::Value as Json;

use crate::compile::{
    AssetLocation, CompileInputs, CompiledAsset, CompiledManifest, ExplainedValue,
};
use crate::encrypted::read_variable_file;
use crate::error::{ControllerError, manifest_error};
use crate::git::Checkout;
use crate::host_bundle::HostBundle;
use crate::input_files::{directory_name, manifest_directory, read_text};
use crate::inventory::HOSTS_FILE;
use crate::known_facts::KnownFacts;
use crate::manifest;
use crate::manifest::{Files, Host, Inventory, Manifest, OtherHosts, RolloutBlock, VariableInputs};
use crate::manifest_tests::TestRun;
use crate::modules::LoadedModules;
use crate::recorded_files::RecordedFiles;
use crate::request::{CompileRequest, CompileSummary, TargetFacts};
use crate::sources::{Acquire, Acquirer, DownloadDirectories, DownloadProgress, NoProgress};

/// A compiled manifest with everything that its bundle contains.
pub(super) struct BundleContents {
    compiled: CompiledManifest,
    components: BTreeMap<ComponentDigest, ModuleContent>,
    secrets: Option<SecretLayer>,
    files: Arc<RecordedFiles>,
    /// Keeps the directory with fetched sources, which may be temporary.
    acquire: Arc<dyn Acquire>,
}

/// Digest of a bundle, and its size in bytes.
pub(super) struct BundleSummary {
    digest: BundleDigest,
    size: u64,
}

/// A manifest with its roles. Errors in it are in [`Manifest::errors`].
pub(super) struct ParsedManifest {
    pub(super) manifest: Manifest,
    pub(super) directory: PathBuf,
    /// Without encrypted variables. Empty if the manifest cannot read it.
    inventory: Inventory,
    /// They include the directories of roles beside the manifest's own.
    files: Arc<RecordedFiles>,
}

impl ParsedManifest {
    /// Reads the manifest of `request`.
    ///
    /// # Errors
    /// If a file cannot be read, or the manifest has a syntax error.
    pub(super) fn new(request: &CompileRequest) -> Result<Self, ControllerError> {
        request.check_paths()?;
        let name = request
            .manifest
            .file_name()
            .map(|name| name.to_string_lossy().into_owned())
            .unwrap_or_default();
        let of_directory = directory_name(&request.manifest);
        let is_directory = of_directory.is_some();
        let name = of_directory.unwrap_or(name);
        let directory = manifest_directory(&request.manifest);
        let files = RecordedFiles::open(&directory, request)
            .map(Arc::new)
            .map_err(|source| ControllerError::Input { path: directory.clone(), source })?;
        let texts = if is_directory {
            manifest::texts_of("", &*files).map_err(|error| {
                ErrorKind::BadData.error(format!(
                    "cannot read the manifest in `{}`: {}",
                    directory.display(),
                    error.describe()
                ))
            })?
        } else {
            match request.unsaved.get(&request.manifest) {
                Some(text) => vec![(name.clone(), text.clone())],
                None => vec![(name.clone(), read_text(&request.manifest)?)],
            }
        };
        let parse = |texts, inventory: &Inventory| {
            let mut manifest = manifest::read_texts(&name, texts, &inventory.hosts)
                .map_err(ControllerError::Manifest)?;
            manifest::add_roles(&mut manifest, &*files);
            Ok::<_, ControllerError>(manifest)
        };
        let is_named = request.hosts.is_some() || request.host.is_some();
        let mut inventory =
            if is_named { request.hosts_file().read()? } else { Inventory::from(Vec::new()) };
        let mut manifest = parse(texts.clone(), &inventory)?;
        // An inventory can be a command, so it is read only for a manifest that needs it.
        if !is_named && name != HOSTS_FILE && manifest.reads_hosts() {
            inventory = request.hosts_file().read()?;
            manifest = parse(texts, &inventory)?;
        }
        Ok(Self { manifest, directory, inventory, files })
    }
}

/// A manifest, and what its bundles for all machines have in common.
pub struct Preparation {
    request: CompileRequest,
    modules: LoadedModules,
    manifest: Arc<Manifest>,
    directory: PathBuf,
    /// Values from variable files.
    inputs: VariableInputs,
    /// Hosts that `rollout` blocks and their steps can name.
    inventory: Inventory,
    /// They include the directories of roles beside the manifest's own.
    files: Arc<RecordedFiles>,
    /// The engine has instance slots for one compilation at a time.
    compiling: Mutex<()>,
    /// They keep the directories with the downloads of [`HostBundle`]s, which may be temporary.
    acquirers: Mutex<Vec<Arc<dyn Acquire>>>,
    /// True for each file of variables that git may commit. Many hosts share one file.
    committable: Mutex<BTreeMap<String, Result<bool, String>>>,
}

impl Preparation {
    /// Reads the inputs of `request`, except its facts.
    ///
    /// # Errors
    /// If an input cannot be read or is invalid.
    pub fn new(request: &CompileRequest) -> Result<Self, ControllerError> {
        let engine = &request.engine()?;
        let ParsedManifest { manifest, directory, inventory, files } =
            ParsedManifest::new(request)?;
        let modules = LoadedModules::from_paths(engine, request)?
            .with_blocks(engine, request, &manifest, &files)?
            .with_builtins(engine, &manifest.types())?;
        let mut inputs = VariableInputs::default();
        inputs.allows_placeholders = matches!(
            request.keys.decryption,
            crate::Decryption::Optional | crate::Decryption::Never
        );
        for path in &request.variable_files {
            inputs.file(read_variable_file(
                path,
                crate::input_files::read(path)?,
                "hcl",
                &request.keys,
            )?);
        }
        if let Some(name) = &request.host {
            let known = &inventory.hosts;
            let host = known.iter().find(|host| host.name == *name).ok_or_else(|| {
                let hint = suggest::one_of(name, known.iter().map(|host| host.name.as_str()));
                let hint = hint.unwrap_or_else(|| {
                    format!("describe it in `{HOSTS_FILE}`, beside the manifest")
                });
                manifest_error(
                    Diagnostic::general(format!("unknown host `{name}` in `--host`")).hint(hint),
                )
            })?;
            let decrypted =
                request.hosts_file().read_decrypted(std::slice::from_ref(host), &request.keys)?;
            inputs.host(
                decrypted.hosts.iter().find(|host| host.name == *name).unwrap_or(host),
                &manifest,
            );
        }
        let saved =
            KnownFacts::new(&request.hosts_file(), &inventory.hosts, request.cache.as_deref());
        inputs.other_hosts = Some(Arc::new(saved));
        let compiling = Mutex::default();
        Ok(Self {
            request: request.clone(),
            modules,
            manifest: Arc::new(manifest),
            directory,
            inputs,
            inventory,
            files,
            compiling,
            acquirers: Mutex::default(),
            committable: Mutex::default(),
        })
    }

    /// Prepares bundles for a signed release, which says what project they belong to. Nodes with version 0.3.0 could not read
    /// the mark of a manifest without a name.
    #[must_use]
    pub fn for_release(mut self) -> Self {
        Arc::make_mut(&mut self.manifest).is_nameless = false;
        self
    }

    /// Returns the hosts that the manifest is for. Empty for any.
    pub fn audience(&self) -> &[String] {
        &self.manifest.audience
    }

    /// Returns true if the manifest may read the facts of its host.
    pub fn reads_facts(&self) -> bool {
        self.manifest.reads_facts()
    }

    /// Adds the `rollout` blocks of the inventory, and sets the source of `host_facts`.
    ///
    /// # Errors
    /// If a `rollout` block names no host.
    pub fn for_hosts(
        mut self,
        inventory: &Inventory,
        facts: Arc<dyn OtherHosts>,
    ) -> Result<Self, ControllerError> {
        let manifest = Arc::make_mut(&mut self.manifest);
        manifest.rollouts.splice(..0, inventory.rollouts.iter().cloned());
        manifest.sources = manifest.sources.joined(&inventory.sources);
        self.inventory = inventory.clone();
        self.inputs.other_hosts = Some(facts);
        for rollout in &self.manifest.rollouts {
            if rollout.selector != "all" {
                self.select(&rollout.selector, &rollout.span)?;
            }
        }
        Ok(self)
    }

    fn select(&self, selector: &str, span: &SourceSpan) -> Result<Vec<Host>, ControllerError> {
        self.inventory.select_known(selector).map_err(|error| {
            let list = vec![Diagnostic::error(span, error.message).hint(error.hint)];
            ControllerError::Manifest(Diagnostics { list, sources: self.manifest.sources.clone() })
        })
    }

    fn rollouts_of(&self, host: &Host) -> Vec<&RolloutBlock> {
        let holds = |rollout: &&RolloutBlock| {
            let hosts = self.inventory.select_known(&rollout.selector).unwrap_or_default();
            rollout.selector == "all" || hosts.iter().any(|selected| selected.name == host.name)
        };
        self.manifest.rollouts.iter().filter(holds).collect()
    }

    /// Returns the name of the manifest and the steps around a change of a host. An undo needs no more, so
    /// errors in resources do not count.
    ///
    /// # Errors
    /// If a step cannot be evaluated.
    pub fn steps_for(
        &self,
        host: &Host,
    ) -> Result<(runtime_model::ids::OwnerName, Vec<manifest::HostStep>), ControllerError> {
        let mut inputs = self.inputs.clone();
        inputs.host(host, &self.manifest);
        let evaluation = manifest::Evaluation::new(
            Arc::clone(&self.manifest),
            &inputs,
            None,
            Arc::clone(&self.files) as _,
        )
        .map_err(ControllerError::Manifest)?;
        let steps: Option<Vec<_>> = self
            .rollouts_of(host)
            .into_iter()
            .map(|rollout| evaluation.steps_alone(rollout))
            .collect();
        let steps = steps.ok_or_else(|| ControllerError::Manifest(evaluation.diagnostics()))?;
        Ok((self.manifest.name.clone(), steps.into_iter().flatten().collect()))
    }

    /// Compiles the bundle for a host. Without `facts`, the node evaluates what reads them.
    ///
    /// # Errors
    /// See [`ControllerError`].
    pub fn compile_for(
        &self,
        host: &Host,
        facts: Option<&Json>,
        progress: Arc<dyn DownloadProgress>,
    ) -> Result<HostBundle, ControllerError> {
        let mut inputs = self.inputs.clone();
        inputs.host(host, &self.manifest);
        self.distrust_facts(&mut inputs);
        let rollouts = self.rollouts_of(host);
        let packed = self.pack(inputs, facts, &rollouts, None, progress)?;
        let catalog = packed.encode_catalog()?;
        let assets = packed.asset_list();
        let parts =
            PartSource::new(&catalog, &packed.components, &assets, packed.secrets.as_ref())?;
        let CompiledManifest { catalog, warnings, steps, secrets, .. } = packed.compiled;
        for step in &steps {
            step.on.iter().try_for_each(|on| self.select(on, &step.span).map(drop))?;
        }
        self.acquirers.lock().unwrap_or_else(PoisonError::into_inner).push(packed.acquire);
        Ok(HostBundle {
            parts: Arc::new(parts),
            catalog,
            warnings: self.mistyped_variables(host).chain(warnings).collect(),
            steps,
            batch: rollouts.iter().map(|rollout| rollout.batch).min(),
            rollouts: rollouts.iter().map(|rollout| rollout.selector.clone()).collect(),
            secrets,
        })
    }

    /// Evaluates an expression, with the facts of `--target` or else the saved ones of `--host`.
    ///
    /// # Errors
    /// If the manifest or the expression is invalid.
    pub fn explain(&self, text: &str) -> Result<ExplainedValue, ControllerError> {
        let facts = match (
            &self.request.facts,
            self.inputs.target_host().zip(self.inputs.other_hosts.as_ref()),
        ) {
            (TargetFacts::File(path), _) => Some(read_facts(path)?),
            (_, Some((host, others))) => others.facts(&host.name).ok().map(|cached| cached.facts),
            (_, None) => None,
        };
        let acquire = self.acquirer(Arc::new(NoProgress))?;
        self.with_sources(self.inputs.clone(), facts.as_ref(), &acquire, |sources| {
            crate::compile::explain(&self.manifest, sources, text)
        })
    }

    /// Returns a warning for each variable of `host` that the manifest ignores, if the manifest has a
    /// similar one that the host does not set.
    fn mistyped_variables(&self, host: &Host) -> impl Iterator<Item = Diagnostic> {
        let declared = &self.manifest.variables;
        host.variables.keys().filter(|name| !declared.contains_key(*name)).filter_map(|name| {
            let unset = declared.keys().filter(|variable| !host.variables.contains_key(*variable));
            let hint = suggest::mistyping(name, unset.map(String::as_str))?;
            let warning = Diagnostic::general(format!(
                "the manifest has no variable `{name}`, which the host sets"
            ));
            Some(warning.hint(hint).into_warning())
        })
    }

    /// Returns a warning for each plain file with a secret that git does not ignore.
    fn secrets_in_git(&self, inputs: &VariableInputs) -> Vec<Diagnostic> {
        let mut committable = self.committable.lock().unwrap_or_else(PoisonError::into_inner);
        let mut warnings = Vec::new();
        for (file, variable) in inputs.plain_secrets(&self.manifest) {
            let is_committable = committable.entry(file.to_owned()).or_insert_with(|| {
                let path = Path::new(file);
                let place = Checkout::around(&manifest_directory(path)).zip(path.file_name());
                place.map_or(Ok(false), |(checkout, name)| checkout.may_commit_plain(name))
            });
            let risk = match is_committable {
                Ok(false) => continue,
                Ok(true) => "git does not ignore that file".to_owned(),
                Err(error) => format!(
                    "git cannot say whether it ignores that file ({})",
                    error.lines().next().unwrap_or_default()
                ),
            };
            let warning = Diagnostic::general(format!(
                "`{file}` has the sensitive variable `{variable}` in plain text, and {risk}"
            ));
            let hint = "encrypt the value (`runtime help secrets`), or keep the file out of git; change a value that was committed";
            warnings.push(warning.hint(hint.to_owned()).into_warning());
        }
        warnings
    }

    fn distrust_facts(&self, inputs: &mut VariableInputs) {
        let private_files = self.request.private_files();
        let names = private_files.iter().filter_map(|path| path.file_name());
        inputs.distrust_facts(names.map(|name| name.to_string_lossy().into_owned()).collect());
    }

    /// Compiles the manifest with the inputs of a test.
    pub(super) fn compile_test(
        &self,
        run: &TestRun,
        facts: Option<&Json>,
        progress: Arc<dyn DownloadProgress>,
    ) -> Result<BundleContents, ControllerError> {
        let mut inputs = self.inputs.clone();
        inputs.add_values(&format!("the test `{}`", run.name), run.variables.clone());
        run.node.clone().into_iter().for_each(|state| inputs.node_state(state));
        let packed = self.pack(inputs, facts, &[], None, progress)?;
        packed.encode_catalog()?;
        Ok(packed)
    }

    pub(super) fn modules(&self) -> &LoadedModules {
        &self.modules
    }

    /// Returns the errors in a manifest that somebody edits.
    pub(super) fn check(&self) -> Result<Diagnostics, ControllerError> {
        let mut inputs = self.inputs.clone();
        inputs.allow_missing_values();
        let acquire = self.acquirer(Arc::new(NoProgress))?;
        self.with_sources(inputs, None, &acquire, |sources| {
            crate::compile::check(Arc::clone(&self.manifest), sources)
        })
    }

    /// Returns an acquirer that knows the downloads without a checksum. Other errors of the
    /// manifest do not matter here.
    pub(super) fn find_downloads(
        &self,
        progress: Arc<dyn DownloadProgress>,
    ) -> Result<Arc<Acquirer>, ControllerError> {
        let mut inputs = self.inputs.clone();
        inputs.allow_missing_values();
        let facts = if let TargetFacts::File(path) = &self.request.facts {
            Some(read_facts(path)?)
        } else {
            None
        };
        let acquire = self.acquirer(progress)?;
        self.with_sources(inputs, facts.as_ref(), &acquire, |sources| {
            crate::compile::check(Arc::clone(&self.manifest), sources)
        })?;
        Ok(acquire)
    }

    #[expect(
        clippy::disallowed_methods,
        reason = "the directory of the manifest is relative to the working directory"
    )]
    fn acquirer(
        &self,
        progress: Arc<dyn DownloadProgress>,
    ) -> Result<Arc<Acquirer>, ControllerError> {
        let directory = std::path::absolute(&self.directory)
            .map_err(|source| ControllerError::Input { path: self.directory.clone(), source })?;
        let mut settings = self.request.sources.clone();
        for sibling in self.manifest.sibling_directories() {
            settings.directories.push(directory.join(&sibling));
        }
        let lock = manifest::Lock::read(&*self.files)
            .map_err(|reason| manifest_error(Diagnostic::general(reason)))?;
        settings.pins = lock.downloads;
        let downloads = DownloadDirectories {
            cache: self.request.cache.clone(),
            scratch: self.request.scratch.clone(),
        };
        Acquirer::new(&directory, settings, downloads, progress)
            .map(Arc::new)
            .map_err(ControllerError::Sources)
    }

    /// Calls `run` with everything that the compiler needs.
    fn with_sources<T>(
        &self,
        mut inputs: VariableInputs,
        facts: Option<&Json>,
        acquire: &Arc<Acquirer>,
        run: impl FnOnce(&CompileInputs<'_>) -> Result<T, Diagnostics>,
    ) -> Result<T, ControllerError> {
        for (name, value) in &self.request.variables {
            inputs.variable(&format!("{name}={value}")).map_err(|error| manifest_error(*error))?;
        }
        let sources = CompileInputs {
            inputs: &inputs,
            rollouts: &[],
            facts,
            files: Arc::clone(&self.files) as Arc<dyn Files>,
            acquire: Arc::clone(acquire) as Arc<dyn Acquire>,
            cache: None,
            modules: &self.modules.types,
            providers: &self.modules.providers,
        };
        let _alone = self.compiling.lock();
        run(&sources).map_err(ControllerError::Manifest)
    }

    /// Fails if a declaration is invalid. An error that only the placeholder for an encrypted value has caused does not count.
    fn check_placeholders(
        &self,
        inputs: &VariableInputs,
        facts: Option<&Json>,
        acquire: &Arc<Acquirer>,
    ) -> Result<(), ControllerError> {
        let check = |inputs| {
            self.with_sources(inputs, facts, acquire, |sources| {
                crate::compile::check_declarations(Arc::clone(&self.manifest), sources)
            })
        };
        if !inputs.has_placeholders() || check(inputs.clone()).is_ok() {
            return Ok(());
        }
        let mut draft = inputs.clone();
        draft.allow_missing_values();
        check(draft).and(Err(ControllerError::PartlyValidated))
    }

    fn pack(
        &self,
        inputs: VariableInputs,
        facts: Option<&Json>,
        rollouts: &[&RolloutBlock],
        cache: Option<&Arc<Cache>>,
        progress: Arc<dyn DownloadProgress>,
    ) -> Result<BundleContents, ControllerError> {
        let acquire = self.acquirer(progress)?;
        self.check_placeholders(&inputs, facts, &acquire)?;
        let compile = |sources: &CompileInputs<'_>| {
            let files = Arc::clone(&sources.files);
            let acquire = Arc::clone(&sources.acquire);
            let sources = CompileInputs { rollouts, files, acquire, cache, ..*sources };
            crate::compile::compile(Arc::clone(&self.manifest), &sources)
        };
        let lacks_keys = inputs.has_placeholders() && !self.request.is_untrusted;
        let secrets_in_git = self.secrets_in_git(&inputs);
        let mut compiled = self.with_sources(inputs, facts, &acquire, compile)?;
        compiled.warnings.extend(secrets_in_git);
        if lacks_keys {
            let warning = Diagnostic::general(
                "without a key, the values of encrypted variables are not checked",
            );
            compiled.warnings.push(
                warning
                    .hint("set $SOPS_AGE_KEY_FILE or $ANSIBLE_VAULT_PASSWORD_FILE".to_owned())
                    .into_warning(),
            );
        }
        if let TargetFacts::Own(_) = self.request.facts {
            // The bundle stays on this machine. Facts such as free memory may change before the
            // run.
            compiled.catalog.target_facts.clear();
        }
        compiled.catalog.host.clone_from(&self.request.host);
        let used: BTreeSet<ComponentDigest> =
            compiled.catalog.components().iter().map(|(_, module)| module.component).collect();
        let components = self.modules.bytes.iter().filter(|(digest, _)| used.contains(digest));
        let components = components.map(|(digest, bytes)| (*digest, bytes.clone())).collect();
        let secrets = SecretLayer::new(&compiled.secrets, random_salt());
        Ok(BundleContents {
            compiled,
            components,
            secrets,
            files: Arc::clone(&self.files),
            acquire,
        })
    }
}

pub(super) struct Compilation {
    pub(super) contents: BundleContents,
    pub(super) cache: Option<Arc<Cache>>,
    /// The manifests, and the files that their expressions have read.
    pub(super) texts: Vec<PathBuf>,
}

pub(super) fn compile_request(
    request: &CompileRequest,
    cache: CacheSource<'_>,
    progress: Arc<dyn DownloadProgress>,
) -> Result<Compilation, ControllerError> {
    // On one thread, each step reuses the memory that the step before has freed.
    on_large_stack(|| {
        let prepared = Preparation::new(request)?;
        let facts = match &request.facts {
            TargetFacts::File(path) => Some(read_facts(path)?),
            TargetFacts::Given(facts) => Some(facts.clone()),
            // Some facts take time to gather, and most manifests read none.
            #[cfg(target_os = "linux")]
            TargetFacts::Own(root) if prepared.reads_facts() => {
                Some(host_functions::Node::open(root, &[])?.facts().all())
            }
            TargetFacts::Own(_) | TargetFacts::Unknown => None,
        };
        let mut inputs = prepared.inputs.clone();
        // The facts come from that host, as under `--on`, or from an image.
        if matches!(
            (&request.facts, &request.host),
            (TargetFacts::File(_), Some(_)) | (TargetFacts::Given(_), _)
        ) {
            prepared.distrust_facts(&mut inputs);
        }
        let cache = cache(&prepared.manifest.name).map(Arc::new);
        let contents = prepared.pack(inputs, facts.as_ref(), &[], cache.as_ref(), progress)?;
        let texts =
            prepared.files.texts_read().iter().chain([&request.manifest]).cloned().collect();
        Ok(Compilation { contents, cache, texts })
    })
}

/// Returns a new salt for each bundle. A bundle without secrets does not use it and stays
/// reproducible.
fn random_salt() -> [u8; SALT_BYTES] {
    let mut salt = [0; SALT_BYTES];
    getrandom::fill(&mut salt).expect("the system provides random bytes");
    salt
}

/// Reads the output of `runtime facts`, with or without `--json`.
fn read_facts(path: &Path) -> Result<Json, ControllerError> {
    let invalid = |message| {
        ErrorKind::BadData
            .error(message)
            .hint("create the file on the node: `runtime facts > FACTS.json`")
    };
    let text = without_byte_order_mark(read_text(path)?);
    let json: Json = serde_json::from_str(&text).map_err(|error| {
        invalid(format!("invalid JSON in the facts file `{}`", path.display())).cause(error)
    })?;
    let facts = match json.get("record") {
        Some(_) => json.pointer("/data/facts").cloned(),
        None => Some(json),
    };
    facts.filter(Json::is_object).ok_or_else(|| {
        invalid(format!("`{}` does not contain the facts of a node", path.display())).into()
    })
}

impl BundleContents {
    pub(super) fn catalog(&self) -> &Catalog {
        &self.compiled.catalog
    }

    pub(super) fn assets(&self) -> &BTreeMap<AssetDigest, CompiledAsset> {
        &self.compiled.assets
    }

    /// Refuses an output path that is a source of the bundle. The command line checks the files
    /// that it names itself.
    #[expect(clippy::disallowed_methods, reason = "compares the real paths of files")]
    pub(super) fn check_output(&self, output: &Path) -> Result<(), ControllerError> {
        let Ok(output) = output.canonicalize() else { return Ok(()) };
        let size = output.metadata().ok().map(|metadata| metadata.len());
        let stored = self.compiled.assets.values().filter_map(|asset| match &asset.content {
            AssetLocation::Stored(stored) => Some(&stored.path),
            AssetLocation::Bytes(_) => None,
        });
        let may_be_output =
            |path: &&PathBuf| path.metadata().ok().map(|metadata| metadata.len()) == size;
        let read = self.files.files_read();
        match stored
            .chain(&*read)
            .filter(may_be_output)
            .find(|path| path.canonicalize().is_ok_and(|path| path == output))
        {
            Some(path) => Err(ErrorKind::Usage
                .error(format!(
                    "the output would overwrite `{}`, which is a source of the bundle",
                    path.display()
                ))
                .hint("choose another file with `--output`")
                .into()),
            None => Ok(()),
        }
    }

    pub(super) fn write(&self, output: &Path) -> Result<BundleSummary, ControllerError> {
        let catalog = self.encode_catalog()?;
        let components = self.component_list();
        let assets = self.asset_list();
        let (digest, size) =
            runtime_bundle::write(output, &catalog, &components, &assets, self.secrets.as_ref())?;
        Ok(BundleSummary { digest, size })
    }

    /// Writes the bundle to a temporary file without a name in `directory`.
    pub(super) fn write_temporary(&self, directory: &Path) -> Result<File, ControllerError> {
        let components = self.component_list();
        let assets = self.asset_list();
        Ok(runtime_bundle::write_temporary(
            directory,
            &self.encode_catalog()?,
            &components,
            &assets,
            self.secrets.as_ref(),
        )?)
    }

    /// Returns the bundle for a run of this process, with a temporary file in `directory`.
    pub(super) fn into_bundle(
        self,
        directory: &Path,
        cache: Option<&Cache>,
    ) -> Result<Bundle, ControllerError> {
        let encoded = runtime_bundle::catalog::digest_and_size(self.catalog(), cache)
            .map_err(|source| ControllerError::Catalog { source })?;
        let assets = self.asset_list();
        let CompiledManifest { catalog, secrets, .. } = self.compiled;
        let compiled = CompiledParts { catalog, encoded, secrets, layer: self.secrets };
        Ok(Bundle::of_compiled(directory, compiled, &self.components, &assets)?)
    }

    pub(super) fn measure(&self) -> Result<BundleSummary, ControllerError> {
        let (digest, size) = runtime_bundle::measure(
            &self.encode_catalog()?,
            &self.component_list(),
            &self.asset_list(),
            self.secrets.as_ref(),
        )?;
        Ok(BundleSummary { digest, size })
    }

    pub(super) fn summary(&self, measured: &BundleSummary) -> CompileSummary {
        let catalog = &self.compiled.catalog;
        let deferred = catalog
            .resources
            .iter()
            .filter(|resource| matches!(resource.state, CatalogState::Deferred { .. }));
        CompileSummary {
            bundle: measured.digest,
            size: measured.size,
            owner: catalog.owner.clone(),
            warnings: self.compiled.warnings.clone(),
            resources: catalog.resources.len(),
            deferred: deferred.count(),
            assets: catalog.assets.len(),
            secrets: catalog.secrets.len(),
            modules: catalog
                .components()
                .into_iter()
                .map(|(name, module)| (name, module.component))
                .collect(),
        }
    }

    fn encode_catalog(&self) -> Result<Vec<u8>, ControllerError> {
        runtime_bundle::catalog::encode(self.catalog())
            .map_err(|source| ControllerError::Catalog { source })
    }

    fn component_list(&self) -> Vec<(ComponentDigest, &[u8])> {
        self.components.iter().map(|(digest, bytes)| (*digest, bytes.as_ref())).collect()
    }

    fn asset_list(&self) -> Vec<BundleAsset> {
        self.compiled.assets.iter().map(|(digest, asset)| Self::asset(*digest, asset)).collect()
    }

    fn asset(digest: AssetDigest, asset: &CompiledAsset) -> BundleAsset {
        let content = match &asset.content {
            AssetLocation::Bytes(bytes) => AssetContent::Bytes(bytes.to_vec()),
            AssetLocation::Stored(stored) => AssetContent::File(AssetFile {
                path: stored.path.clone(),
                open: Arc::clone(&stored.open),
            }),
        };
        BundleAsset { digest, size: asset.size, content }
    }
}
