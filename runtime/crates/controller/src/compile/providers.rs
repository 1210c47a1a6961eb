//! Compiles the options of each provider that a node may select for a declaration.
//!
//! The node selects the provider, so every one is compiled, with or without an options block. A
//! rejection is an error only if the declaration names the provider. Otherwise the catalog records
//! it, and the resource fails on a node that selects this provider.

use std::collections::BTreeMap;
use std::sync::Arc;

use runtime_engine::DefinitionError;
use runtime_engine::declaration::compile::{CompileContext as _, OptionsDefinition};
use runtime_engine::declaration::providers::missing_option;
use runtime_language::diagnostic::Diagnostic;
use runtime_model::catalog::{ProviderCandidates, ProviderOptions};

use super::Compiler;
use super::compilation::{Compilation, NotCompiled, OptionsBlock};
use super::resource::{CompiledResource, DraftState};
use crate::manifest::Declaration;

impl Compiler {
    /// Adds the providers to a resource. `None` if there are errors, which are reported.
    pub(super) fn with_providers(
        self: &Arc<Self>,
        declaration: &Declaration,
        mut compiled: CompiledResource,
    ) -> Option<CompiledResource> {
        let type_name = &declaration.id.type_name;
        let Some(known) = self.providers.get(type_name) else {
            let message = Diagnostic::error(
                &declaration.type_span,
                format!("no provider for the resource type `{type_name}`"),
            );
            self.evaluation.add(message.hint(format!(
                "name one: `module \"{type_name}_NAME\" {{ source = \"./PATH.wasm\" }}`"
            )));
            return None;
        };
        let forced = declaration.meta.provider.as_ref().map(|(name, _)| name.clone());
        let footprint = compiled.resource.footprint();
        let desired = compiled.resource.state.desired().map(|desired| desired.json());
        let mut candidates = BTreeMap::new();
        let mut is_sound = true;
        // Compile all of them, so that all errors are reported at once.
        for (name, provider) in
            known.iter().filter(|(name, _)| forced.as_ref().is_none_or(|forced| forced == *name))
        {
            let part = declaration.blocks_named(name.as_str()).next().map(|(part, _)| part);
            let block =
                OptionsBlock { provider, part, is_named: part.is_some() || forced.is_some() };
            let mut compilation = Compilation::new(self, declaration, Some(block));
            let options =
                OptionsDefinition { provider, footprint: &footprint, desired: desired.as_ref() };
            let candidate = match compilation.compile_provider_options(&options) {
                Err(NotCompiled::Unsupported(refusal)) => Some((
                    ProviderOptions::Refused { message: refusal.message, hint: refusal.hint },
                    DraftState::default(),
                )),
                candidate => candidate.ok(),
            };
            compiled.origins.join(&compilation.attributes.origins());
            is_sound &= candidate.is_some();
            if let Some((candidate, draft)) = candidate {
                candidates.insert(name.clone(), candidate);
                compiled.options.insert(name.clone(), draft);
            }
        }
        compiled.resource.providers = Some(Box::new(ProviderCandidates { forced, candidates }));
        is_sound.then_some(compiled)
    }
}

impl Compilation<'_> {
    /// Compiles the options for `options.provider`.
    fn compile_provider_options(
        &mut self,
        options: &OptionsDefinition<'_>,
    ) -> Result<(ProviderOptions, DraftState), NotCompiled> {
        let part = self.provider.as_ref().and_then(|block| block.part);
        if let Some(missing) = missing_option(options.provider)
            && part.is_none()
        {
            return Err(
                self.failed(DefinitionError::Invalid { first: missing, others: Vec::new() })
            );
        }
        let footprint =
            options.provider.footprint(&self.declaration.id, options.footprint, self.attributes());
        let added = self.check_identity(footprint)?;
        let (candidate, unassigned) = match (self.compile(options, &added), part) {
            (Ok(compiled), _) => {
                let semantics = compiled.validated.semantics;
                (
                    ProviderOptions::Compiled { options: compiled.desired, semantics, added },
                    Some(compiled.unassigned),
                )
            }
            (Err(NotCompiled::Deferred), Some(part)) => {
                let attributes = self.deferred_attributes(part)?;
                (ProviderOptions::Deferred { attributes, sources: BTreeMap::new(), added }, None)
            }
            (Err(error), _) => return Err(error),
        };
        Ok((candidate, DraftState::new(unassigned.as_ref(), std::mem::take(&mut self.pending))))
    }
}
