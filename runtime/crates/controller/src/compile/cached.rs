//! Answers of modules, from the last compilation of the manifest on this node.
//!
//! A module is deterministic, and learns nothing but the attributes that it reads. So if these
//! have the same values, its answer is the same. The attributes are evaluated in every
//! compilation, so a file, a fact or a variable counts through the values that depend on it.

use runtime_engine::declaration::compile::{CompileContext as _, CompiledState};
use runtime_engine::{AssetRequest, Module, Parameters as _, ValidatedState};
use runtime_model::cache::{Cache, CacheKey};
use runtime_model::canonical::CanonicalJson;
use runtime_model::catalog::Semantics;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use super::compilation::{Compilation, NotCompiled};
use super::finish::canonical;
use crate::manifest::DeclarationPart;

/// An attribute that a module has read, with the digest of its value.
#[derive(Serialize, Deserialize)]
pub(super) struct AttributeRead(DeclarationPart, String, [u64; 2]);

impl AttributeRead {
    pub(super) fn new(part: DeclarationPart, name: &str, value: Option<&Json>) -> Self {
        Self(part, name.to_owned(), value_digest(value))
    }

    pub(super) fn is_of(&self, part: DeclarationPart, name: &str) -> bool {
        self.0 == part && self.1 == name
    }
}

fn value_digest(value: Option<&Json>) -> [u64; 2] {
    CacheKey::of(&serde_json::to_vec(&value).expect("JSON is plain data")).short()
}

/// A declaration that its module has compiled and validated.
pub(super) struct CompiledDraft {
    pub(super) desired: CanonicalJson,
    /// The state before assets are assigned. `None` if `desired` has no placeholder.
    pub(super) unassigned: Option<CanonicalJson>,
    pub(super) validated: ValidatedState,
}

/// Reads, requests, desired state, state without assets, and semantics. A tuple, because names of
/// fields would be a tenth of the file.
type CachedDraft = (Vec<AttributeRead>, Vec<AssetRequest>, String, Option<String>, ValidatedState);

impl Compilation<'_> {
    /// Returns the key of the declaration in the cache. It covers all that a module can learn
    /// without reading a value.
    pub(super) fn cache_key(&self, module: &Module) -> CacheKey {
        let declaration = self.declaration;
        let names: Vec<_> = self.compiler.declared[&declaration.id].canonical_names().collect();
        let blocks = declaration.blocks.iter();
        let blocks =
            blocks.map(|block| (&block.name, block.labels.first().map(|(label, _)| label)));
        CacheKey::of(&(
            "draft",
            module.digest(),
            &declaration.id,
            names,
            blocks.into_iter().collect::<Vec<_>>(),
        ))
    }

    /// Returns the draft of the last compilation, if the module would read the same values.
    pub(super) fn cached_draft(
        &mut self,
        cache: &Cache,
        key: &CacheKey,
    ) -> Option<Result<CompiledDraft, NotCompiled>> {
        let (reads, requests, desired, unassigned, validated): CachedDraft =
            serde_json::from_slice(cache.get(key)?).ok()?;
        // In the order of the module, which may not read the attributes after a different one.
        for AttributeRead(part, name, digest) in &reads {
            let value = self.attributes.for_part(*part).read(name).ok()?;
            if value_digest(value.as_ref()) != *digest {
                return None;
            }
        }
        cache.confirm(key);
        self.set_footprint(&validated.footprint);
        let desired = CanonicalJson::from_canonical(desired);
        let unassigned = unassigned.map(CanonicalJson::from_canonical);
        Some(self.assets(&requests).map(|_| CompiledDraft { desired, unassigned, validated }))
    }

    /// Returns the draft of a state that the module has just compiled, and adds it to the cache.
    pub(super) fn new_draft(
        &mut self,
        compiled: CompiledState<Semantics>,
        cache: Option<(&Cache, CacheKey)>,
    ) -> CompiledDraft {
        let has_placeholders = self.pending.iter().any(|pending| pending.needs_acquiring());
        let draft = CompiledDraft {
            desired: canonical(&compiled.desired),
            unassigned: has_placeholders.then(|| canonical(&compiled.unassigned)),
            validated: compiled.validated,
        };
        if let Some((cache, key)) = cache
            && !draft.validated.semantics.sensitive
            && !self.has_warnings.get()
            && let Some(reads) = self.attributes.take_plain_reads()
        {
            let unassigned = draft.unassigned.as_ref().map(CanonicalJson::text);
            let cached =
                (reads, &self.requests, draft.desired.text(), unassigned, &draft.validated);
            cache.insert(key, &serde_json::to_vec(&cached).expect("a draft is plain data"));
        }
        draft
    }
}
