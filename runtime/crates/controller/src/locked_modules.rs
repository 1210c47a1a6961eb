//! Copies modules from registries to the manifest's directory, and pins them in `runtime.lock`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use private_directory::Durability;
use runtime_distribution::{
    Address, ClientSettings, DistributionError, Reference, Registry, SignedModule,
};
use runtime_model::ids::TypeName;
use runtime_signing::ModuleMetadata;

use crate::error::ControllerError;
use crate::error::fetch_error;
use crate::fetch::{Pins, create_copies_directory, open_directory, write_lock};
use crate::manifest::{
    LOCK_FILE, Lock, LockedModule, MODULES_DIRECTORY, ManifestDirectory, ModuleBlock, ModuleSource,
};
use crate::preparation::ParsedManifest;
use crate::request::CompileRequest;

/// A module of the manifest after a fetch.
pub struct FetchedModule {
    pub name: TypeName,
    pub locked: LockedModule,
    /// The entry that the lock file had.
    pub earlier: Option<LockedModule>,
    /// True if the copy is new.
    pub is_new: bool,
}

impl FetchedModule {
    /// Returns why somebody must accept the upgrade. Empty if it needs nobody.
    pub fn concerns(&self) -> Vec<&'static str> {
        let Some(earlier) =
            self.earlier.as_ref().filter(|earlier| earlier.digest != self.locked.digest)
        else {
            return Vec::new();
        };
        let concerns = [
            (!self.locked.requests.is_subset(&earlier.requests), "asks for more"),
            (self.locked.signer != earlier.signer, "has another signer"),
            (self.locked.version < earlier.version, "is older"),
            (self.locked.version == earlier.version, "has the same version with other content"),
        ];
        concerns.into_iter().filter(|(applies, _)| *applies).map(|(_, text)| text).collect()
    }

    /// Returns a line for each request that comes or goes, and for each attribute that may break a manifest.
    pub fn differences(&self) -> Vec<String> {
        let new = &self.locked;
        let none = BTreeSet::new();
        let requests = self.earlier.as_ref().map_or(&none, |earlier| &earlier.requests);
        let mut lines: Vec<_> =
            new.requests.difference(requests).map(|request| format!("+ {request}")).collect();
        lines.extend(requests.difference(&new.requests).map(|request| format!("- {request}")));
        if let Some(earlier) = &self.earlier {
            let name = |attribute: &str| attribute.trim_end_matches(REQUIRED).to_owned();
            let names: BTreeSet<_> =
                new.attributes.iter().map(|attribute| name(attribute)).collect();
            let removed = earlier
                .attributes
                .iter()
                .map(|attribute| name(attribute))
                .filter(|name| !names.contains(name));
            lines.extend(removed.map(|name| format!("- attribute `{name}`")));
            let required = new
                .attributes
                .difference(&earlier.attributes)
                .filter(|attribute| attribute.ends_with(REQUIRED));
            lines.extend(
                required
                    .map(|attribute| format!("! attribute `{}` is now required", name(attribute))),
            );
        }
        lines
    }
}

const REQUIRED: &str = " (required)";

pub struct ModuleFetchOptions<'a> {
    pub client: &'a ClientSettings,
    pub pins: Pins,
    /// Modules whose upgrade may have [`concerns`](FetchedModule::concerns).
    pub accepted: &'a [TypeName],
}

impl ModuleFetchOptions<'_> {
    pub fn refuses(&self, module: &FetchedModule) -> bool {
        !module.concerns().is_empty() && !self.accepted.contains(&module.name)
    }
}

/// Fetches the modules of a manifest and its roles. Writes nothing if `options` refuse one of them.
///
/// # Errors
/// If a registry cannot be read, or a module is not what its signature or the manifest says.
pub fn fetch_modules(
    request: &CompileRequest,
    options: &ModuleFetchOptions<'_>,
) -> Result<Vec<FetchedModule>, ControllerError> {
    let ParsedManifest { manifest, directory, .. } = ParsedManifest::new(request)?;
    let failed = |reason: String| fetch_error(LOCK_FILE, &reason);
    let files = open_directory(&directory)?;
    let mut lock = Lock::read(&files).map_err(failed)?;
    let mut fetched: BTreeMap<&TypeName, (FetchedModule, Vec<u8>)> = BTreeMap::new();
    for block in manifest.with_roles().flat_map(|part| &part.modules) {
        let Some((ModuleSource::Registry(reference), _)) = &block.source else { continue };
        if !fetched.contains_key(&block.name) {
            let earlier = lock.modules.get(&block.name);
            let module = if manifest.modules.iter().any(|own| std::ptr::eq(own, block)) {
                fetch_module(block, reference, earlier, &files, request, options)
            } else {
                fetch_module_of_role(block, reference, earlier, &files, request, options)
            };
            fetched.insert(&block.name, module?);
        }
        let name = &block.name;
        let locked = &fetched[&block.name].0.locked;
        if locked.source != reference.to_string() {
            let message = format!(
                "the module `{name}` has two sources: `{}` and `{reference}`",
                locked.source
            );
            return Err(DistributionError::refused(message)
                .with_hint("write the same address in both blocks")
                .into());
        }
        if let Some(expected) = block.signer.as_ref().filter(|signer| **signer != locked.signer) {
            let message = format!(
                "the module `{name}` is signed by another key, {}, and not by {expected}",
                locked.signer
            );
            return Err(DistributionError::refused(message).into());
        }
    }
    if !fetched.is_empty() && !fetched.values().any(|(module, _)| options.refuses(module)) {
        for (module, bytes) in fetched.values() {
            if module.is_new {
                write_copy(&directory, &module.locked.path(&module.name), bytes)?;
            }
            lock.modules.insert(module.name.clone(), module.locked.clone());
        }
        write_lock(&directory, &lock).map_err(failed)?;
    }
    Ok(fetched.into_values().map(|(module, _)| module).collect())
}

/// A role can neither use the logins of the user, nor choose a connection without TLS.
fn fetch_module_of_role(
    block: &ModuleBlock,
    reference: &Reference,
    earlier: Option<&LockedModule>,
    files: &ManifestDirectory,
    request: &CompileRequest,
    options: &ModuleFetchOptions<'_>,
) -> Result<(FetchedModule, Vec<u8>), ControllerError> {
    let hint = "a role gets no login and needs TLS; to allow more, copy its `module` block to the top manifest";
    if reference.is_plain {
        let message = format!("a role names `{reference}`");
        return Err(DistributionError::refused(message).with_hint(hint).into());
    }
    let client = &ClientSettings { docker_config: None, ..options.client.clone() };
    let options = ModuleFetchOptions { client, ..*options };
    fetch_module(block, reference, earlier, files, request, &options).map_err(|error| match error {
        ControllerError::Distribution(error @ DistributionError::Login { .. }) => {
            error.with_hint(hint).into()
        }
        error => error,
    })
}

fn fetch_module(
    ModuleBlock { name, signer, .. }: &ModuleBlock,
    reference: &Reference,
    earlier: Option<&LockedModule>,
    files: &ManifestDirectory,
    request: &CompileRequest,
    options: &ModuleFetchOptions<'_>,
) -> Result<(FetchedModule, Vec<u8>), ControllerError> {
    // The agent runs a manifest that root has not read, and a login must not cross the network in the clear for it.
    let mut client = options.client.clone();
    if options.pins == Pins::Keep && reference.is_plain {
        client.docker_config = None;
    }

    let registry = Registry::new(Address::Registry(reference.clone()), &client);
    let source = reference.to_string();
    let result = |locked, is_new| FetchedModule {
        name: name.clone(),
        locked,
        earlier: earlier.cloned(),
        is_new,
    };
    let has_copy = |module: &LockedModule| {
        files
            .read_at_most(&module.path(name), module.size)
            .is_ok_and(|copy| module.describes(&copy))
    };
    let is_current = |module: &&LockedModule| {
        module.source == source && signer.as_ref().is_none_or(|key| *key == module.signer)
    };
    let pinned = options.pins.choose(earlier.filter(is_current));
    if let Some(locked) = pinned.map_err(|reason| fetch_error(&source, &reason))? {
        if has_copy(locked) {
            return Ok((result(locked.clone(), false), Vec::new()));
        }
        let SignedModule { bytes, .. } = registry.pull_locked_module(locked.digest, locked.size)?;
        if !locked.describes(&bytes) {
            let message = format!(
                "`{LOCK_FILE}` has another version, signer or request for `{name}` than the module with its digest"
            );
            return Err(DistributionError::refused(message).with_hint("restore that file").into());
        }
        return Ok((result(locked.clone(), true), bytes));
    }
    let SignedModule { bytes, metadata } = registry.pull_module()?;
    if metadata.name != *name {
        return Err(DistributionError::refused(format!(
            "`{source}` is the module `{}`, not `{name}`",
            metadata.name
        ))
        .into());
    }
    let (digest, description) =
        crate::describe_component(&bytes, request.builtins, request.cache.clone())?;
    let attributes = description.into_type().attributes.into_iter();
    let ModuleMetadata { version, signer, requests, .. } = metadata;
    let attributes = attributes
        .map(|attribute| attribute.name + if attribute.required { REQUIRED } else { "" })
        .collect();
    let locked = LockedModule {
        source,
        version,
        digest,
        size: bytes.len() as u64,
        signer,
        requests,
        attributes,
    };
    let is_new = !has_copy(&locked);
    Ok((result(locked, is_new), bytes))
}

fn write_copy(directory: &Path, name: &str, module: &[u8]) -> Result<(), DistributionError> {
    let path = directory.join(name);
    let write = || {
        create_copies_directory(directory, MODULES_DIRECTORY)?;
        private_directory::replace(&path, module, 0o644, Durability::Cached)
    };
    write().map_err(|source| DistributionError::Io {
        action: format!("write `{}`", path.display()),
        source,
    })
}
