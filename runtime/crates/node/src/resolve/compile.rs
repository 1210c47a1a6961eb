//! Compiles the deferred parts of the catalog on this node, with the same steps as the controller.

use std::collections::BTreeMap;
use std::rc::Rc;

use runtime_engine::declaration::compile::{
    AssetNames, CompileContext, CompiledState, Definition, compile,
};
use runtime_engine::{
    AssetRequest, CompiledDeclaration, DefinitionError, Parameters, RequestedContent,
};
use runtime_language::value::Value;
use runtime_model::asset::AssetRef;
use runtime_model::description::is_secret_slot;
use runtime_model::digest::AssetDigest;
use runtime_model::digest::Checksum;
use runtime_model::ids::{ResourceId, SecretSlot};
use runtime_model::secret;
use serde_json::Value as Json;
use zeroize::Zeroizing;

use super::assets::NodeAssets;
use super::attributes::DeferredAttributes;
use super::error::ResolveError;

/// Compiles the attributes of a resource, or the options of its provider. Adds inline content to
/// `node_assets`. `sources` are the files in the bundle, by the path of the attribute that names
/// them.
pub(super) fn compile_on_node<D: Definition>(
    definition: &D,
    id: &ResourceId,
    attributes: &Rc<DeferredAttributes>,
    sources: &BTreeMap<String, AssetDigest>,
    node_assets: &mut NodeAssets,
) -> Result<CompiledState<D::Semantics>, ResolveError> {
    compile(definition, id, &mut NodeCompileContext { attributes, sources, node_assets })
}

struct NodeCompileContext<'c> {
    attributes: &'c Rc<DeferredAttributes>,
    sources: &'c BTreeMap<String, AssetDigest>,
    node_assets: &'c mut NodeAssets,
}

impl CompileContext for NodeCompileContext<'_> {
    type Error = ResolveError;

    fn attributes(&self) -> Rc<dyn Parameters> {
        Rc::clone(self.attributes) as Rc<dyn Parameters>
    }

    fn check_reads(
        &self,
        answer: Result<CompiledDeclaration, DefinitionError>,
    ) -> Result<CompiledDeclaration, ResolveError> {
        let compiled = answer.map_err(|error| self.failed(error))?;
        if self.attributes.has_failed() {
            Err(self.failed(DefinitionError::Parameter))
        } else {
            Ok(compiled)
        }
    }

    fn assets(&mut self, requests: &[AssetRequest]) -> Result<AssetNames, ResolveError> {
        requests.iter().map(|request| Ok((request.slot.clone(), self.asset(request)?))).collect()
    }

    fn has_slot(&self, slot: &SecretSlot) -> bool {
        self.attributes.slots().contains_key(slot)
    }

    fn failed(&self, error: DefinitionError) -> ResolveError {
        self.attributes.to_resolve_error(error)
    }

    fn broken(&self, what: String) -> ResolveError {
        ResolveError::failed(format!("the module {what}"))
    }
}

impl NodeCompileContext<'_> {
    fn asset(&mut self, request: &AssetRequest) -> Result<AssetRef, ResolveError> {
        let text = match &request.source {
            RequestedContent::Inline(text) => text.clone(),
            RequestedContent::Parameter(path) => match self.attributes.read_path(path) {
                Ok(Some(Json::String(text))) => text,
                Ok(Some(value)) if is_secret_slot(&value) => {
                    return self.secret_asset(request, &value);
                }
                Ok(_) => {
                    return Err(ResolveError::failed(format!(
                        "`{path}` is used as content, but is not text"
                    )));
                }
                Err(_) => return Err(self.failed(DefinitionError::Parameter)),
            },
            // The bundle contains the content, even if it came from a URL. A node downloads
            // nothing.
            RequestedContent::Local(_) | RequestedContent::Url(_) => {
                let missing = || {
                    ResolveError::failed(format!(
                        "the bundle does not contain the file that `{}` names",
                        request.attribute
                    ))
                };
                let digest = *self.sources.get(&request.attribute).ok_or_else(missing)?;
                // The controller has verified any other kind of checksum.
                check_sum(
                    request,
                    digest,
                    |checksum| !matches!(checksum, Checksum::Sha256(other) if *other != digest),
                )?;
                return Ok(AssetRef::Plain(digest));
            }
        };

        let digest = AssetDigest::of(text.as_bytes());
        check_sum(request, digest, |checksum| checksum.matches(text.as_bytes()))?;
        self.node_assets.insert(digest, text.into_bytes().into());
        Ok(AssetRef::Plain(digest))
    }

    /// Returns a reference to the slot of sensitive content. No message contains its digest.
    fn secret_asset(&self, request: &AssetRequest, value: &Json) -> Result<AssetRef, ResolveError> {
        let error = |what: &str| {
            ResolveError::failed(format!("the content of `{}` {what}", request.attribute))
        };
        let slot = secret::slot_of(value).ok().flatten().ok_or_else(|| error("is not text"))?;
        let value = self.attributes.slots().get(&slot).and_then(Value::json);
        let Some(Json::String(text)) = value else { return Err(error("is not text")) };
        let text = Zeroizing::new(text);
        if request.checksum.is_some_and(|expected| !expected.matches(text.as_bytes())) {
            return Err(error("does not match its checksum"));
        }
        Ok(AssetRef::Secret(slot))
    }
}

fn check_sum(
    request: &AssetRequest,
    found: AssetDigest,
    matches: impl Fn(&Checksum) -> bool,
) -> Result<(), ResolveError> {
    if request.checksum.as_ref().is_none_or(matches) {
        return Ok(());
    }
    let own = || format!("the content of `{}` does not match its checksum", request.attribute);
    let message = request.checksum_error.clone().unwrap_or_else(own);
    Err(ResolveError::failed(format!("{message}: found {found}")))
}
