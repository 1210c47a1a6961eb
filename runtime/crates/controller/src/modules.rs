//! Loads the modules for compiling a manifest, both types and providers: those from the command
//! line, those of `module` blocks, and the built-in ones that neither replaces.

use std::collections::{BTreeMap, BTreeSet};

use host_access::text::error_chain;
use runtime_distribution::DistributionError;
use runtime_engine::{Engine, LoadedComponent, Module, Provider, on_large_stack};
use runtime_language::declared_type::DeclaredType;
use runtime_language::diagnostic::{Diagnostic, Diagnostics};
use runtime_language::suggest::did_you_mean;
use runtime_model::builtins::{Builtins, ModuleContent};
use runtime_model::description::declared_text;
use runtime_model::digest::ComponentDigest;
use runtime_model::error::ErrorKind;
use runtime_model::expression::SourceSpan;
use runtime_model::ids::TypeName;
use runtime_signing::ModuleMetadata;

use crate::compile::ProvidersByType;
use crate::error::ControllerError;
use crate::input_files::read;
use crate::manifest::{
    Declaration, FileError, LOCK_FILE, Lock, LockedModule, MODULES_DIRECTORY, Manifest,
    ModuleBlock, ModuleSource,
};
use crate::recorded_files::RecordedFiles;
use crate::request::CompileRequest;

/// Maximum size of the files of all `module` blocks, in bytes. Each counts with at least
/// `MIN_COUNTED_MODULE_BYTES`.
const MAX_TOTAL_MODULE_BYTES: usize = 256 << 20;
const MIN_COUNTED_MODULE_BYTES: usize = 1 << 20;

/// Modules that a manifest can use.
#[derive(Default)]
pub(super) struct LoadedModules {
    /// Modules by resource type.
    pub(super) types: BTreeMap<TypeName, Module>,
    pub(super) providers: ProvidersByType,
    /// Bytes of each component, for the bundle.
    pub(super) bytes: BTreeMap<ComponentDigest, ModuleContent>,
    /// Modules of the `module` blocks, by name.
    files: BTreeMap<String, ModuleFile>,
}

struct ModuleFile {
    digest: ComponentDigest,
    path: String,
    /// Position of the `module` block.
    span: SourceSpan,
}

/// Returns the path of a module's file, and its entry in the lock file if it comes from a registry.
fn locate(
    manifest: &Manifest,
    block: &ModuleBlock,
    (source, span): &(ModuleSource, SourceSpan),
    files: &RecordedFiles,
) -> Result<(String, Option<LockedModule>), FileError> {
    match source {
        ModuleSource::Path(path) => Ok((manifest.resolve_path(path, span)?, None)),
        ModuleSource::Registry(reference) => {
            let locked =
                Lock::read(files).ok().and_then(|mut lock| lock.modules.remove(&block.name));
            let locked = locked
                .filter(|locked| locked.source == reference.to_string())
                .ok_or(FileError::NotFound)?;
            Ok((locked.path(&block.name), Some(locked)))
        }
    }
}

/// Fails if a module is not the one that the lock file or the `signer` of its block names.
fn check_origin(
    block: &ModuleBlock,
    locked: Option<&LockedModule>,
    module: &[u8],
) -> Result<(), ControllerError> {
    let refused = |reason: String| {
        DistributionError::refused(format!("the module `{}` {reason}", block.name))
    };
    if locked.is_some_and(|locked| !locked.describes(module)) {
        let error = refused(format!("in `{MODULES_DIRECTORY}` does not match `{LOCK_FILE}`"));
        return Err(error.with_hint("run `runtime fetch` with the same manifest").into());
    }
    let metadata = ModuleMetadata::verified(module)
        .map_err(|error| refused(format!("is not what was signed: {error}")))?;
    match (&block.signer, metadata.map(|metadata| metadata.signer)) {
        (Some(_), None) => {
            Err(refused("has no signature, but its block names a `signer`".to_owned()).into())
        }
        (Some(expected), Some(found)) if found != *expected => {
            Err(refused(format!("is signed by another key, {found}, and not by {expected}")).into())
        }
        _ => Ok(()),
    }
}

/// Fails if the node denies a module. Loading the module would already run its code.
fn check_allowed(
    request: &CompileRequest,
    name: &str,
    module: &[u8],
) -> Result<(), ControllerError> {
    let Some(filter) = &request.module_filter else { return Ok(()) };
    filter(name, module).map_err(|reason| ErrorKind::Refused.error(reason).into())
}

/// Returns a resource that expects the built-in module which `block` replaces. A role must not
/// choose the module for the resources of others.
fn user_of_replaced_builtin<'m>(
    manifest: &'m Manifest,
    block: &ModuleBlock,
    builtins: Builtins,
) -> Option<&'m Declaration> {
    let name = builtins.named(block.name.as_str())?.name;
    let type_name = builtins.type_of_provider(name).unwrap_or(name);
    let lacks_block = |part: &Manifest| part.modules.iter().all(|other| other.name != block.name);
    if !lacks_block(manifest) {
        return None;
    }
    let others = manifest.with_roles().filter(|part| lacks_block(part));
    others
        .flat_map(|part| &part.resources)
        .find(|resource| resource.id.type_name.as_str() == type_name)
}

impl LoadedModules {
    /// Loads the modules from the command line. Each must have the name that it is given there.
    pub(super) fn from_paths(
        engine: &Engine,
        request: &CompileRequest,
    ) -> Result<Self, ControllerError> {
        let mut modules = Self::default();
        for (name, path) in &request.modules {
            let bytes = read(path)?;
            check_allowed(request, name, &bytes)?;
            let loaded = engine
                .load_any(&bytes)
                .map_err(|source| ControllerError::Module { name: name.clone(), source })?;
            let serves = loaded.name().to_string();
            if serves != *name {
                return Err(ErrorKind::Usage
                    .error(format!("the module passed as `{name}` is `{serves}`"))
                    .hint(format!("write `--module {serves}=…`"))
                    .into());
            }
            modules.add(loaded, ModuleContent::Foreign(bytes.into()));
        }
        Ok(modules)
    }

    /// Adds the modules of the `module` blocks in a manifest and its roles.
    ///
    /// # Errors
    /// If one cannot be used. The error includes those that the manifest has so far.
    pub(super) fn with_blocks(
        mut self,
        engine: &Engine,
        request: &CompileRequest,
        manifest: &Manifest,
        files: &RecordedFiles,
    ) -> Result<Self, ControllerError> {
        let blocks = || manifest.with_roles().flat_map(|part| &part.modules);
        let mut errors = Vec::new();
        let mut seen = BTreeSet::new();
        let mut size = 0;
        for block in blocks() {
            let Some(source @ (origin, span)) = &block.source else { continue };
            // `--module` and `--dev` take the place of the block.
            if request.modules.iter().any(|(name, _)| name == block.name.as_str()) {
                continue;
            }
            let read_new = |(path, locked): (String, _)| {
                let is_new = seen.insert((&block.name, &block.signer, path.clone()));
                is_new
                    .then(|| files.read_component(&path).map(|bytes| (path, locked, bytes)))
                    .transpose()
            };
            match (locate(manifest, block, source, files).and_then(read_new), origin) {
                (Ok(None), _) => continue,
                (Ok(Some((path, locked, bytes))), _) => {
                    check_origin(block, Option::as_ref(&locked), &bytes)?;
                    check_allowed(request, block.name.as_str(), &bytes)?;
                    // Its errors are in its own text.
                    let parse = |text| on_large_stack(|| DeclaredType::parse(&path, text));
                    declared_text(&bytes)
                        .map(parse)
                        .transpose()
                        .map_err(ControllerError::Manifest)?;
                    size += bytes.len().max(MIN_COUNTED_MODULE_BYTES);
                    let added = self.add_block(engine, manifest, block, path, bytes);
                    errors.extend(added.err().map(|error| *error));
                }
                (Err(FileError::NotFound), ModuleSource::Registry(_)) => {
                    let error = Diagnostic::error(
                        span,
                        format!("the module `{}` is not fetched", block.name),
                    );
                    errors
                        .push(error.hint("run `runtime fetch` with the same manifest".to_owned()));
                }
                (Err(error), _) => {
                    size += MIN_COUNTED_MODULE_BYTES;
                    let hint = match (&error, origin) {
                        (_, ModuleSource::Path(path)) if !path.ends_with(".wasm") && !path.ends_with(".hcl") => {
                            Some("a module is a resource type; for a directory with a manifest, write a `role` block".to_owned())
                        }
                        (FileError::NotFound, ModuleSource::Path(path)) => Some(format!(
                            "build it from its crate: `runtime module build DIR -o {path}`"
                        )),
                        _ => None,
                    };
                    let summary = format!("cannot read the module `{}`", block.name);
                    errors
                        .push(Diagnostic::error(span, summary).label(error.describe()).hint(hint));
                }
            }
            if size > MAX_TOTAL_MODULE_BYTES {
                let summary = format!(
                    "the modules exceed the limit of {} MiB, or of {} files",
                    MAX_TOTAL_MODULE_BYTES >> 20,
                    MAX_TOTAL_MODULE_BYTES / MIN_COUNTED_MODULE_BYTES
                );
                errors.push(Diagnostic::error(&block.span, summary));
                break;
            }
        }
        if errors.is_empty() && blocks().all(|block| block.source.is_some()) {
            return Ok(self);
        }
        errors.extend(manifest.errors.iter().cloned());
        let mut errors = Diagnostics { list: errors, sources: manifest.sources.clone() };
        errors.sort();
        Err(ControllerError::Manifest(errors))
    }

    fn add_block(
        &mut self,
        engine: &Engine,
        manifest: &Manifest,
        block: &ModuleBlock,
        path: String,
        bytes: Vec<u8>,
    ) -> Result<(), Box<Diagnostic>> {
        let ModuleBlock { name, span, .. } = block;
        if let Some(first) = self.files.get(name.as_str()) {
            if first.digest == ComponentDigest::of(&bytes) {
                return Ok(());
            }
            let summary = format!(
                "the module `{name}` has two sources that differ: `{}` and `{path}`",
                first.path
            );
            let error = Diagnostic::error(span, summary);
            return Err(Box::new(error.related(&first.span, "first defined here")));
        }
        if let Some(user) = user_of_replaced_builtin(manifest, block, engine.builtins()) {
            let summary = format!("a role replaces the built-in module `{name}`, which others use");
            let hint = "to replace it for all resources, add this block to the manifest itself";
            let error = Diagnostic::error(span, summary).related(&user.span, "used here");
            return Err(Box::new(error.hint(hint.to_owned())));
        }
        let loaded = engine.load_any(&bytes).map_err(|error| {
            let summary = format!("cannot load the module `{name}` from `{path}`");
            Box::new(Diagnostic::error(span, summary).note(error_chain(&error)))
        })?;
        let own = loaded.name();
        if own != *name {
            let summary = format!("`{path}` is the module `{own}`, not `{name}`");
            let hint = format!("write `module \"{own}\"`");
            return Err(Box::new(Diagnostic::error(span, summary).hint(hint)));
        }
        let digest = self.add(loaded, ModuleContent::Foreign(bytes.into()));
        self.files.insert(name.to_string(), ModuleFile { digest, path, span: span.clone() });
        Ok(())
    }

    /// Adds the built-in modules for the `declared` types, and checks all providers. A module from
    /// a file replaces the built-in one of its name, and with a type also its providers.
    ///
    /// For an unknown type, loads the modules with a similar name, so that the error can suggest one.
    pub(super) fn with_builtins(
        mut self,
        engine: &Engine,
        declared: &BTreeSet<&TypeName>,
    ) -> Result<Self, ControllerError> {
        let builtins = engine.builtins();
        // The name of a provider starts with its type.
        let type_of = |name: &str| name.split('_').next().unwrap_or_default().to_owned();
        let unknown: Vec<_> = declared
            .iter()
            .map(|name| name.as_str())
            .filter(|name| !self.files.contains_key(*name) && builtins.named(name).is_none())
            .collect();
        let similar = builtins
            .iter()
            .map(|builtin| builtin.name)
            .filter(|known| unknown.iter().any(|name| did_you_mean(name, [*known]).is_some()));
        let needed: BTreeSet<String> = declared
            .iter()
            .map(ToString::to_string)
            .chain(self.files.keys().map(|name| type_of(name)))
            .chain(similar.map(type_of))
            .collect();
        let is_needed = |name: &str| needed.contains(name) || needed.contains(&type_of(name));
        for builtin in builtins.iter().filter(|builtin| is_needed(builtin.name)) {
            let serves_foreign_type = builtins
                .type_of_provider(builtin.name)
                .and_then(|type_name| self.files.get(type_name))
                .is_some_and(|file| builtins.with_digest(&file.digest).is_none());
            if !serves_foreign_type && !self.files.contains_key(builtin.name) {
                self.add(engine.load_builtin(builtin)?, ModuleContent::Builtin(builtin));
            }
        }
        self.providers
            .values()
            .flat_map(BTreeMap::values)
            .try_for_each(|provider| self.check(provider))?;
        Ok(self)
    }

    fn add(&mut self, loaded: LoadedComponent, bytes: ModuleContent) -> ComponentDigest {
        let digest = match loaded {
            LoadedComponent::Type(module) => {
                let digest = module.digest();
                self.types.insert(module.type_name().clone(), module);
                digest
            }
            LoadedComponent::Provider(provider) => {
                let digest = provider.digest();
                let of_type = self.providers.entry(provider.type_name().clone()).or_default();
                of_type.insert(provider.name().clone(), provider);
                digest
            }
        };
        self.bytes.insert(digest, bytes);
        digest
    }

    /// Checks that the type of a provider accepts providers, and that the names of the provider
    /// and of its module are unique.
    fn check(&self, provider: &Provider) -> Result<(), ControllerError> {
        let name = provider.name();
        let type_name = provider.type_name();
        let reason = match self.types.get(type_name) {
            None => format!("its resource type `{type_name}` has no module"),
            Some(module) if !module.description().has_providers => {
                format!("the resource type `{type_name}` has no providers")
            }
            Some(module) => {
                let description = module.description();
                let is_attribute = description.spellings().contains(name.as_str());
                let is_taken = is_attribute
                    || description.block(name.as_str()).is_some()
                    || description.output(name.as_str()).is_some();
                if is_taken {
                    format!(
                        "`{name}` is already an attribute, a block or an output of the resource type `{type_name}`"
                    )
                } else if self.types.contains_key(&provider.module_name()) {
                    format!("a resource type is already named `{}`", provider.module_name())
                } else {
                    return Ok(());
                }
            }
        };
        Err(ErrorKind::BadData
            .error(format!("cannot use the provider `{}`: {reason}", provider.module_name()))
            .into())
    }
}
