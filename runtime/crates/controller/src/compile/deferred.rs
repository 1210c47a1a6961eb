//! Prepares declarations that the node compiles. The catalog stores their attributes as
//! expressions, and the bundle includes the files that they name.

use std::collections::BTreeMap;

use runtime_engine::{Module, Parameters as _};
use runtime_language::diagnostic::Diagnostic;
use runtime_model::catalog::{CatalogState, DeferredBlock};
use runtime_model::description::{Attribute, BlockKind};
use runtime_model::digest::Checksum;
use runtime_model::expression::{Expression, SourceSpan};
use serde_json::Value as Json;

use super::assets::{AssetOrigin, PendingAsset};
use super::attributes::DeclaredAttributes;
use super::compilation::{Compilation, NotCompiled};
use crate::manifest::DeclarationPart;
use crate::sources::is_address;

impl Compilation<'_> {
    /// Returns the declaration as expressions for the node.
    pub(super) fn deferred_state(&mut self, module: &Module) -> Result<CatalogState, NotCompiled> {
        let attributes = self.deferred_attributes(DeclarationPart::Own)?;
        let mut blocks = Vec::new();
        for (index, block) in self.declaration.blocks.iter().enumerate() {
            // All other blocks are options of a provider.
            let Some(known) = module.description().block(&block.name) else { continue };
            let label = if known.kind == BlockKind::Labelled {
                block.labels.first().map(|(label, _)| label.clone())
            } else {
                None
            };
            let attributes = self.deferred_attributes(DeclarationPart::Block(index))?;
            blocks.push(DeferredBlock { name: block.name.clone(), label, attributes });
        }
        Ok(CatalogState::Deferred { attributes, sources: BTreeMap::new(), blocks })
    }

    /// Returns the attributes of one part as expressions for the node. Adds their files to the
    /// pending assets.
    pub(super) fn deferred_attributes(
        &mut self,
        part: DeclarationPart,
    ) -> Result<BTreeMap<String, Expression>, NotCompiled> {
        let attributes = self.attributes.for_part(part);
        let known = attributes.descriptors().map_err(|_| NotCompiled::Reported)?;
        let mut deferred = BTreeMap::new();
        for attribute in known {
            let Ok(Some((value, span))) = attributes.value(&attribute.name) else { continue };
            let Ok(expression) = attributes.deferred_value(&attribute.name, &value, &span) else {
                continue;
            };
            deferred.insert(attribute.name.clone(), expression);
            if !value.is_known() {
                if attribute.source {
                    return self.needs_value(
                        part,
                        &attribute.name,
                        "it identifies a file for the bundle",
                    );
                }
                continue;
            }
            // Check known values now, as far as possible without the module.
            let value = attributes.read(&attribute.name).map_err(|_| NotCompiled::Reported)?;
            if let (true, Some(Json::String(text))) = (attribute.source, value) {
                let checksum = self.checksum_of(&attributes, part, known, &attribute.name)?;
                self.pending.push(self.pending_source(
                    part,
                    &attribute.name,
                    text,
                    checksum,
                    span,
                )?);
            }
        }
        if self.attributes.has_failed() { Err(NotCompiled::Reported) } else { Ok(deferred) }
    }

    /// Returns the declared checksum for the attribute `source`.
    fn checksum_of(
        &self,
        attributes: &DeclaredAttributes,
        part: DeclarationPart,
        known: &[Attribute],
        source: &str,
    ) -> Result<Option<Checksum>, NotCompiled> {
        let checksum =
            known.iter().find(|attribute| attribute.checksum_of.as_deref() == Some(source));
        let Some(Attribute { name, .. }) = checksum else { return Ok(None) };
        let value = attributes.value(name).map_err(|_| NotCompiled::Reported)?;
        let Some((value, span)) = value else { return Ok(None) };
        if !value.is_known() {
            return self.needs_value(part, name, "it is the checksum of a file for the bundle");
        }
        let Some(value) = attributes.read(name).map_err(|_| NotCompiled::Reported)? else {
            return Ok(None);
        };
        let digest = value.as_str().and_then(|text| text.parse().ok());
        if digest.is_none() {
            let message = Diagnostic::error(&span, "invalid checksum");
            let hint = "write `sha256:` and 64 lower-case hex digits".to_owned();
            return self.report(message.hint(hint));
        }
        Ok(digest)
    }

    /// Returns the pending asset for an attribute that names a file or address.
    fn pending_source(
        &self,
        part: DeclarationPart,
        name: &str,
        text: String,
        checksum: Option<Checksum>,
        span: SourceSpan,
    ) -> Result<PendingAsset, NotCompiled> {
        let name = match self.provider {
            Some(_) => name.to_owned(),
            None => self.declaration.path(part, name).to_string(),
        };
        let origin = if is_address(&text) {
            AssetOrigin::Url(text)
        } else {
            self.local_origin(&name, &text, &span)?
        };
        let pending = PendingAsset { name, origin, checksum, checksum_error: None, span };
        self.compiler.check_pending(&self.declaration.id, &pending).ok_or(NotCompiled::Reported)?;
        Ok(pending)
    }
}
