//! Converts drafts to final states, once assets are acquired.
//!
//! A draft is compiled and validated with placeholders for assets. This allows checking claims,
//! effects, edges and deadlines of the whole manifest before anything is acquired. Only the names
//! of assets differ in the final state.

use std::collections::BTreeMap;
use std::sync::Arc;

use runtime_engine::declaration::compile::{AssetNames, OptionsDefinition};
use runtime_engine::{OneInstance, ValidatedState};
use runtime_model::cache::CacheKey;
use runtime_model::canonical::CanonicalJson;
use runtime_model::catalog::{CatalogState, Footprint, ProviderOptions};
use runtime_model::digest::AssetDigest;
use runtime_model::secret::SECRET_KEY;
use serde_json::Value as Json;

use super::Compiler;
use super::assets::{CollectedAssets, PendingAsset};
use super::compilation::{Compilation, OptionsBlock, sorted_assets};
use super::resource::{CompiledResource, DraftState};

/// Converts a desired state to the canonical text in the catalog.
pub(super) fn canonical(desired: &Json) -> CanonicalJson {
    CanonicalJson::new(desired)
        .expect("a state that a component returned or validated has a canonical form")
}

impl DraftState {
    pub(super) fn new(unassigned: Option<&Json>, pending: Vec<PendingAsset>) -> Self {
        Self {
            unassigned: if pending.is_empty() { None } else { unassigned.map(canonical) },
            pending,
        }
    }

    /// Returns true if the state has placeholders for assets.
    pub(super) fn has_placeholders(&self) -> bool {
        self.pending.iter().any(PendingAsset::needs_acquiring)
    }
}

/// Returns the digests of files for a deferred resource.
fn digests(names: AssetNames) -> BTreeMap<String, AssetDigest> {
    names.into_iter().filter_map(|(name, asset)| Some((name, asset.digest()?))).collect()
}

impl Compiler {
    /// Acquires the assets of a draft and makes it final. `None` if there are errors, which are
    /// reported.
    pub(super) fn finish(
        self: &Arc<Self>,
        mut draft: CompiledResource,
        assets: &CollectedAssets,
    ) -> Option<CompiledResource> {
        let footprint = draft.resource.footprint();
        let has_placeholders = draft.draft.has_placeholders();
        let CompiledResource {
            resource,
            only_refreshed,
            draft: DraftState { unassigned, pending },
            ..
        } = &mut draft;
        let mut is_changed = false;
        match &mut resource.state {
            CatalogState::Skipped => {}
            CatalogState::Deferred { sources, .. } => {
                *sources = digests(self.acquire(pending, false, assets)?)
            }
            CatalogState::Compiled { desired, semantics } => {
                let names = self.acquire(pending, semantics.sensitive, assets)?;
                if let Some(unassigned) = unassigned.take()
                    && has_placeholders
                {
                    let declaration = self.declaration(&resource.id);
                    let module = &self.modules[&resource.id.type_name];
                    let key = CacheKey::of(&(
                        "final",
                        module.digest(),
                        &resource.id,
                        &unassigned,
                        &names,
                    ));
                    // The name of a sensitive file is the digest of its content.
                    let cache = if semantics.sensitive { None } else { self.cache.as_deref() };
                    let cached = cache.and_then(|cache| str::from_utf8(cache.get(&key)?).ok());
                    let state = match cached {
                        Some(text) => CanonicalJson::from_canonical(text),
                        None => {
                            let validated = ValidatedState {
                                footprint: footprint.clone(),
                                semantics: semantics.clone(),
                                only_refreshed: *only_refreshed,
                                review: Default::default(),
                            };
                            let compilation = Compilation::new(self, declaration, None);
                            let instance = OneInstance::new(module);
                            let finished = compilation.finish(
                                &instance,
                                &unassigned.json(),
                                &names,
                                validated,
                            );
                            canonical(&finished.ok()?.0)
                        }
                    };
                    // Slots are compared with the secrets of each compilation.
                    if let Some(cache) = cache
                        && !state.text().contains(SECRET_KEY)
                    {
                        cache.insert(key, state.text().as_bytes());
                    }
                    is_changed = *desired != state;
                    *desired = state;
                    semantics.assets = sorted_assets(&names);
                }
            }
        }
        self.finish_options(&mut draft, &footprint, is_changed, assets)?;
        Some(draft)
    }

    /// Makes the provider options final: those that need assets, or all if the desired state
    /// `is_changed`.
    fn finish_options(
        self: &Arc<Self>,
        draft: &mut CompiledResource,
        footprint: &Footprint,
        is_changed: bool,
        assets: &CollectedAssets,
    ) -> Option<()> {
        let Some(providers) = &mut draft.resource.providers else { return Some(()) };
        let desired = draft.resource.state.desired().map(CanonicalJson::json);
        let declaration = self.declaration(&draft.resource.id);
        for (name, candidate) in &mut providers.candidates {
            let own = &draft.options[name];
            let DraftState { unassigned, pending } = own;
            if !is_changed && pending.is_empty() {
                continue;
            }
            match candidate {
                ProviderOptions::Refused { .. } => {}
                ProviderOptions::Deferred { sources, .. } => {
                    *sources = digests(self.acquire(pending, false, assets)?)
                }
                ProviderOptions::Compiled { options, semantics, added } => {
                    let names = self.acquire(pending, semantics.sensitive, assets)?;
                    if !is_changed && !own.has_placeholders() {
                        continue;
                    }
                    let provider = &self.providers[&declaration.id.type_name][name];
                    let part = declaration.blocks_named(name.as_str()).next().map(|(part, _)| part);
                    let compilation = Compilation::new(
                        self,
                        declaration,
                        Some(OptionsBlock { provider, part, is_named: true }),
                    );
                    let definition =
                        OptionsDefinition { provider, footprint, desired: desired.as_ref() };
                    let unassigned =
                        unassigned.as_ref().map_or_else(|| options.clone(), CanonicalJson::json);
                    let validated = ValidatedState {
                        footprint: added.clone(),
                        semantics: semantics.clone(),
                        only_refreshed: false,
                        review: Default::default(),
                    };
                    (*options, *semantics) =
                        compilation.finish(&definition, &unassigned, &names, validated).ok()?;
                }
            }
        }
        Some(())
    }
}
