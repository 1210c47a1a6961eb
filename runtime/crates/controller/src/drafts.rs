//! Checks manifests while somebody edits them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use runtime_engine::Engine;
use runtime_language::diagnostic::Diagnostics;
use runtime_model::description::Description;
use runtime_model::ids::TypeName;

use crate::compile::with_options;
use crate::error::ControllerError;
use crate::modules::LoadedModules;
use crate::preparation::Preparation;
use crate::request::{CompileRequest, UnsavedFiles};

/// Manifests in an editor, with the modules that they can use.
pub struct DraftChecker {
    /// Request without a manifest.
    request: CompileRequest,
    engine: Engine,
    /// Descriptions by type. `None` for a type without a module.
    described: BTreeMap<TypeName, Option<Description>>,
}

impl DraftChecker {
    /// Uses the modules and variables of `request`.
    pub fn new(request: CompileRequest) -> Result<Self, ControllerError> {
        let engine = request.engine()?;
        Ok(Self { request, engine, described: BTreeMap::new() })
    }

    /// Returns the errors in a manifest. Variables without a value are none. Nothing is downloaded.
    /// From now on, [`describe`](Self::describe) knows the modules of this manifest.
    pub fn check(
        &mut self,
        manifest: &Path,
        unsaved: &UnsavedFiles,
    ) -> Result<Diagnostics, ControllerError> {
        let request = CompileRequest {
            manifest: manifest.to_owned(),
            unsaved: Arc::clone(unsaved),
            ..self.request.clone()
        };
        self.engine.forget_foreign_modules();
        let checked = Preparation::new(&request).and_then(|prepared| {
            let modules = prepared.modules();
            for (name, module) in &modules.types {
                let description = with_options(module, modules.providers.get(name));
                self.described.insert(name.clone(), Some(description));
            }
            prepared.check()
        });
        match checked {
            Err(ControllerError::Manifest(errors)) => Ok(errors),
            result => result,
        }
    }

    /// Returns the description of a resource type, if there is a module for it.
    pub fn describe(&mut self, name: &str) -> Option<&Description> {
        if !self.modules().any(|known| known == name) {
            return None;
        }
        let name: TypeName = name.parse().ok()?;
        let engine = &self.engine;
        let request = &self.request;
        let describe = |name: &TypeName| {
            let modules = LoadedModules::from_paths(engine, request).ok()?;
            let modules = modules.with_builtins(engine, &BTreeSet::from([name])).ok()?;
            modules.types.get(name).map(|module| with_options(module, modules.providers.get(name)))
        };
        self.described.entry(name).or_insert_with_key(describe).as_ref()
    }

    /// Returns the names of all modules, some of them twice.
    pub fn modules(&self) -> impl Iterator<Item = &str> {
        let own = self.request.builtins.iter().map(|builtin| builtin.name);
        own.chain(self.request.modules.iter().map(|(name, _)| name.as_str()))
            .chain(self.described.keys().map(TypeName::as_str))
    }
}
