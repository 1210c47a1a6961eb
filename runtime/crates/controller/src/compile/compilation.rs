//! Compiles one declaration with one component, and reports errors at their positions in the
//! manifest.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;

use runtime_engine::declaration::compile::{
    AssetNames, CompileContext, CompiledState, Definition, HasAssets, assign, compile,
};
use runtime_engine::declaration::providers::NoOptions;
use runtime_engine::{
    AssetRequest, CompiledDeclaration, DefinitionError, ModuleDiagnostic, ParameterError,
    Parameters, Provider, RequestedContent, ValidatedState,
};
use runtime_language::diagnostic::Diagnostic;
use runtime_language::value::Taint;
use runtime_model::asset::AssetRef;
use runtime_model::catalog::{Footprint, REST_QUALIFIER};
use runtime_model::description::is_secret_slot;
use runtime_model::digest::Checksum;
use runtime_model::expression::SourceSpan;
use runtime_model::ids::SecretSlot;
use runtime_model::secret;
use serde_json::Value as Json;

use super::Compiler;
use super::assets::{AssetOrigin, PendingAsset};
use super::attributes::DeclaredAttributes;
use crate::manifest::{Declaration, DeclarationPart};

/// Compilation of a declaration with one component: its resource type, or a provider.
pub(super) struct Compilation<'c> {
    pub(super) compiler: &'c Arc<Compiler>,
    pub(super) declaration: &'c Declaration,
    pub(super) attributes: Rc<DeclaredAttributes>,
    pub(super) provider: Option<OptionsBlock<'c>>,
    /// Assets that the compiled state needs, in the order of its requests.
    pub(super) pending: Vec<PendingAsset>,
    /// True if the resource fills a directory, so that its source can be one.
    fills_directory: bool,
    /// Requests that `pending` follows from.
    pub(super) requests: Vec<AssetRequest>,
    pub(super) has_warnings: Cell<bool>,
}

/// Options of one provider.
pub(super) struct OptionsBlock<'c> {
    pub(super) provider: &'c Provider,
    /// `None` for a declaration without such a block.
    pub(super) part: Option<DeclarationPart>,
    /// True if the declaration names the provider. Only then is a rejection an error of the
    /// manifest.
    pub(super) is_named: bool,
}

/// Reason why there is no compiled state on the controller.
pub(super) enum NotCompiled {
    /// An attribute is known only on the node.
    Deferred,
    /// The provider does not support the declaration, which does not name this provider.
    Unsupported(ModuleDiagnostic),
    /// There are errors, which are reported.
    Reported,
}

impl<'c> Compilation<'c> {
    pub(super) fn new(
        compiler: &'c Arc<Compiler>,
        declaration: &'c Declaration,
        provider: Option<OptionsBlock<'c>>,
    ) -> Self {
        Self {
            compiler,
            declaration,
            attributes: compiler.attributes(declaration),
            provider,
            pending: Vec::new(),
            fills_directory: false,
            requests: Vec::new(),
            has_warnings: Cell::new(false),
        }
    }

    pub(super) fn set_footprint(&mut self, footprint: &Footprint) {
        self.fills_directory =
            footprint.claims.iter().any(|claim| claim.qualifier == REST_QUALIFIER);
    }

    /// Checks the result of `identity`. All attributes that it reads must be known on the
    /// controller.
    pub(super) fn check_identity(
        &self,
        answer: Result<Footprint, DefinitionError>,
    ) -> Result<Footprint, NotCompiled> {
        match (answer, self.attributes.deferred()) {
            (Ok(_) | Err(DefinitionError::Parameter), Some((part, name))) => {
                self.needs_value(part, &name, "it identifies the managed object")
            }
            (Ok(_), None) if self.attributes.has_failed() => Err(NotCompiled::Reported),
            (answer, _) => answer.map_err(|error| self.failed(error)),
        }
    }

    /// Compiles the declaration, with placeholders for assets that are not acquired yet.
    /// `validate` must return the same `footprint` as `identity`.
    pub(super) fn compile<D: Definition>(
        &mut self,
        definition: &D,
        footprint: &Footprint,
    ) -> Result<CompiledState<D::Semantics>, NotCompiled> {
        let compiled = compile(definition, &self.declaration.id, self)?;
        if compiled.validated.footprint != *footprint {
            let [left, right] = [&compiled.validated.footprint, footprint].map(|footprint| {
                let claims =
                    footprint.claims.iter().map(|claim| (claim.domain.clone(), claim.key.clone()));
                claims
                    .chain(
                        footprint
                            .effects
                            .iter()
                            .map(|effect| (effect.domain.clone(), effect.key.clone())),
                    )
                    .collect::<BTreeSet<_>>()
            });
            let first = left.symmetric_difference(&right).next();
            let first = first.map(|(domain, key)| format!(", such as on the {domain} `{key}`"));
            return Err(self.broken(format!(
                "returns different claims or effects in `validate` and `identity`{}",
                first.unwrap_or_default()
            )));
        }
        let value = |slot: &SecretSlot| Some((slot.clone(), self.attributes.slot_value(slot)?));
        self.compiler.secrets().extend(compiled.slots.iter().filter_map(value));
        Ok(compiled)
    }

    /// Compiles the final state from acquired assets. Nothing else may differ from the `draft`.
    pub(super) fn finish<D: Definition>(
        &self,
        definition: &D,
        unassigned: &Json,
        names: &AssetNames,
        mut draft: ValidatedState<D::Semantics>,
    ) -> Result<(Json, D::Semantics), NotCompiled> {
        let (desired, validated) =
            assign(definition, unassigned, names).map_err(|error| self.failed(error))?;
        *draft.semantics.assets() = sorted_assets(names);
        // A draft does not keep these facts.
        draft.review.clone_from(&validated.review);
        if validated == draft && self.compiler.has_same_slots(&self.declaration.id, &desired) {
            return Ok((desired, validated.semantics));
        }
        let what = "returns different results for the draft and the final state, beyond the names of assets";
        Err(self.broken(what.to_owned()))
    }

    /// Reports an attribute that only the node knows. `why` says what the controller needs it for.
    pub(super) fn needs_value<T>(
        &self,
        part: DeclarationPart,
        name: &str,
        why: &str,
    ) -> Result<T, NotCompiled> {
        let attributes = self.attributes.for_part(part);
        self.report(self.compiler.deferred_attribute_error(
            &attributes,
            self.declaration,
            part,
            name,
            why,
        ))
    }

    pub(super) fn report<T>(&self, message: Diagnostic) -> Result<T, NotCompiled> {
        self.compiler.evaluation.add(message);
        Err(NotCompiled::Reported)
    }

    /// Converts a component's attribute path to a path in the declaration: options are in the
    /// provider's block.
    fn path(&self, path: &str) -> String {
        match &self.provider {
            Some(OptionsBlock { provider, part: Some(_), .. })
                if provider.description().options.iter().any(|option| option.name == path) =>
            {
                format!("{}[0].{path}", provider.name())
            }
            _ => path.to_owned(),
        }
    }

    fn pending_asset(&self, request: &AssetRequest) -> Result<PendingAsset, NotCompiled> {
        let span = self.compiler.span_at(self.declaration, &self.path(&request.attribute));
        let origin = match &request.source {
            RequestedContent::Inline(text) => AssetOrigin::Text(Arc::from(text.as_bytes())),
            RequestedContent::Parameter(path) => {
                self.content(&self.path(path), request.checksum)?
            }
            RequestedContent::Local(path) => {
                self.require_declared(request, "file", path)?;
                self.local_origin(&request.attribute, path, &span)?
            }
            RequestedContent::Url(address) => {
                self.require_declared(request, "URL", address)?;
                AssetOrigin::Url(address.clone())
            }
        };
        let pending = PendingAsset {
            name: request.slot.clone(),
            origin,
            checksum: request.checksum,
            checksum_error: request.checksum_error.clone(),
            span,
        };
        self.compiler.check_pending(&self.declaration.id, &pending).ok_or(NotCompiled::Reported)?;
        Ok(pending)
    }

    /// Fails unless `source` is the value of the request's attribute. Otherwise a module could read any file beside the
    /// manifest, and send requests with the controller's logins.
    fn require_declared(
        &self,
        request: &AssetRequest,
        kind: &str,
        source: &str,
    ) -> Result<(), NotCompiled> {
        let path = self.path(&request.attribute);
        let declared = self.attributes.read_path(&path);
        if matches!(declared, Ok(Some(Json::String(declared))) if declared == source)
            && !self.attributes.is_chosen_by_others(&path)
        {
            return Ok(());
        }
        let source = host_access::text::escape(&host_access::text::truncate(source, 200));
        Err(self
            .broken(format!("requests the {kind} `{source}`, which its declaration does not name")))
    }

    /// Returns the file that `attribute` names at `span`.
    pub(super) fn local_origin(
        &self,
        attribute: &str,
        path: &str,
        span: &SourceSpan,
    ) -> Result<AssetOrigin, NotCompiled> {
        let is_marked =
            path.starts_with("./") || self.attributes.is_spelled_source(&self.path(attribute));
        if self.is_foreign() && !is_marked {
            let path = host_access::text::escape(path);
            let summary =
                format!("a third-party module asks for `{path}` as a file of the project");
            let hint = format!("if the module may read that file, write `./{path}`");
            return self.report(Diagnostic::error(span, summary).hint(hint));
        }

        let located = self.compiler.manifest().resolve_path(path, span);
        // A directory may contain any file, so no fact selects one.
        let is_constant = || matches!(self.attributes.value("source"), Ok(Some((value, _))) if value.marks().taint() == Taint::None);
        located
            .map(if self.fills_directory && attribute == "source" && is_constant() {
                AssetOrigin::Directory
            } else {
                AssetOrigin::Local
            })
            .or_else(|error| {
                self.report(
                    Diagnostic::error(span, format!("cannot read the file `{path}`"))
                        .label(error.describe()),
                )
            })
    }

    fn is_foreign(&self) -> bool {
        match &self.provider {
            Some(OptionsBlock { provider, .. }) => !provider.is_builtin(),
            None => !self.compiler.modules[&self.declaration.id.type_name].is_builtin(),
        }
    }

    /// Returns the text of an attribute as content. An error about sensitive text omits its
    /// digest.
    fn content(&self, path: &str, checksum: Option<Checksum>) -> Result<AssetOrigin, NotCompiled> {
        let not_text = || self.broken(format!("requests `{path}` as content, which is not text"));
        let value = match self.attributes.read_path(path) {
            Ok(Some(Json::String(text))) => {
                return Ok(AssetOrigin::Text(Arc::from(text.into_bytes())));
            }
            Ok(Some(value)) if is_secret_slot(&value) => value,
            Err(ParameterError::Deferred) => return Err(NotCompiled::Deferred),
            Err(ParameterError::Failed) => return Err(NotCompiled::Reported),
            Ok(_) | Err(ParameterError::Unknown) => return Err(not_text()),
        };
        let slot = secret::slot_of(&value).ok().flatten().ok_or_else(not_text)?;
        let content = self
            .attributes
            .slot_value(&slot)
            .and_then(|value| value.content())
            .ok_or_else(not_text)?;
        if checksum.is_some_and(|expected| !expected.matches(&content)) {
            let span = self.compiler.span_at(self.declaration, path);
            return self.report(Diagnostic::error(&span, "checksum mismatch"));
        }
        Ok(AssetOrigin::Secret(slot))
    }
}

pub(super) fn sorted_assets(names: &AssetNames) -> Vec<AssetRef> {
    names.iter().map(|(_, asset)| asset).collect::<BTreeSet<_>>().into_iter().cloned().collect()
}

impl CompileContext for Compilation<'_> {
    type Error = NotCompiled;

    fn attributes(&self) -> Rc<dyn Parameters> {
        match &self.provider {
            None => Rc::clone(&self.attributes) as Rc<dyn Parameters>,
            Some(OptionsBlock { part: Some(part), .. }) => self.attributes.for_part(*part),
            Some(OptionsBlock { provider, .. }) => Rc::new(NoOptions((*provider).clone())),
        }
    }

    fn check_reads(
        &self,
        answer: Result<CompiledDeclaration, DefinitionError>,
    ) -> Result<CompiledDeclaration, NotCompiled> {
        match answer {
            Ok(_) if self.attributes.has_failed() => Err(NotCompiled::Reported),
            Ok(_) | Err(DefinitionError::Parameter) if self.attributes.deferred().is_some() => {
                Err(NotCompiled::Deferred)
            }
            Ok(compiled) => {
                for warning in &compiled.warnings {
                    self.has_warnings.set(true);
                    self.compiler.report_warning(self.declaration, warning.clone());
                }
                Ok(compiled)
            }
            Err(error) => Err(self.failed(error)),
        }
    }

    fn assets(&mut self, requests: &[AssetRequest]) -> Result<AssetNames, NotCompiled> {
        self.requests = requests.to_vec();
        // Check all requests, so that all errors are reported at once.
        let pending: Vec<Result<PendingAsset, NotCompiled>> =
            requests.iter().map(|request| self.pending_asset(request)).collect();
        if pending.iter().any(|pending| matches!(pending, Err(NotCompiled::Reported))) {
            return Err(NotCompiled::Reported);
        }
        self.pending = pending.into_iter().collect::<Result<_, _>>()?;
        Ok(self
            .pending
            .iter()
            .map(|pending| (pending.name.clone(), pending.placeholder()))
            .collect())
    }

    fn has_slot(&self, slot: &SecretSlot) -> bool {
        self.attributes.slot_value(slot).is_some()
    }

    fn failed(&self, error: DefinitionError) -> NotCompiled {
        let Some(OptionsBlock { part, is_named, .. }) = &self.provider else {
            self.compiler.report_definition_error(self.declaration, Some(&self.attributes), error);
            return NotCompiled::Reported;
        };
        let diagnostic = match error {
            DefinitionError::Invalid { first: diagnostic, .. } => diagnostic,
            DefinitionError::Unsupported { message, .. } => {
                ModuleDiagnostic { attribute: None, message, hint: None }
            }
            error => {
                self.compiler.report_definition_error(
                    self.declaration,
                    Some(&self.attributes),
                    error,
                );
                return NotCompiled::Reported;
            }
        };
        if !is_named {
            return NotCompiled::Unsupported(diagnostic);
        }
        let span = match &diagnostic.attribute {
            Some(path) => self.compiler.span_at(self.declaration, &self.path(path)),
            None => {
                part.map_or(&self.declaration.span, |part| self.declaration.span_of(part)).clone()
            }
        };
        self.compiler
            .evaluation
            .add(Diagnostic::error(&span, diagnostic.message).hint(diagnostic.hint));
        NotCompiled::Reported
    }

    fn broken(&self, what: String) -> NotCompiled {
        let type_name = &self.declaration.id.type_name;
        let module = self
            .provider
            .as_ref()
            .map_or_else(|| type_name.clone(), |options| options.provider.module_name());
        self.compiler.report_broken_module(&module, self.declaration, &what);
        NotCompiled::Reported
    }
}
