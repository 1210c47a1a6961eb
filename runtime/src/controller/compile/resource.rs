//! Compiles one declaration: its claims, its desired state, and the options of its providers.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::Compiler;
use super::assets::{Origin, Pending};
use super::attributes::no_value;
use super::compilation::{Compilation, NotCompiled};
use super::exports::Scope;
use super::finish::canonical;
use super::origins::Origins;
use crate::controller::manifest::Declaration;
use crate::declaration::compile::CompileContext as _;
use crate::engine::{Module, OneInstance};
use crate::language::diagnostic::Diagnostic;
use crate::language::slots;
use crate::language::value::{Data, Value};
use crate::model::canonical::CanonicalJson;
use crate::model::catalog::{Control, Footprint, Resource, Source, State};
use crate::model::expression::Expression;
use crate::model::ids::ProviderName;

pub(super) struct CompiledResource {
    /// The resource, with placeholders for assets that are not acquired yet.
    pub(super) resource: Resource,
    /// Resources that it reads.
    pub(super) origins: Origins,
    /// True if it acts only on refresh. Also false if only the node can determine this.
    pub(super) only_refreshed: bool,
    pub(super) draft: Draft,
    /// Drafts of provider options.
    pub(super) options: BTreeMap<ProviderName, Draft>,
}

/// State that needs assets before it is final.
#[derive(Default)]
pub(super) struct Draft {
    /// Result of `compile`, before assets are assigned. `None` without assets, or if the node
    /// compiles the state.
    pub(super) unassigned: Option<CanonicalJson>,
    pub(super) pending: Vec<Pending>,
}

impl CompiledResource {
    /// Returns true if the state has placeholders for assets.
    pub(super) fn is_draft(&self) -> bool {
        self.pending().any(Pending::is_open)
    }

    pub(super) fn downloads(&self) -> bool {
        self.pending().any(|pending| matches!(pending.origin, Origin::Url(_)))
    }

    fn pending(&self) -> impl Iterator<Item = &Pending> {
        std::iter::once(&self.draft).chain(self.options.values()).flat_map(|draft| &draft.pending)
    }
}

impl Compiler {
    /// Compiles one declaration. `None` if it has errors, which are reported.
    pub(super) fn resource(self: &Arc<Self>, declaration: &Declaration) -> Option<CompiledResource> {
        let module = self.modules.get(&declaration.id.type_name)?;
        let mut origins = Origins::default();
        // Check `control` first, because its errors do not depend on the rest.
        let control = self.control(declaration, &mut origins);
        let is_sound = self.declared[&declaration.id].sound;
        let Some(mut compiled) = is_sound.then(|| self.compiled(declaration, module)).flatten() else {
            self.examine(&self.attributes(declaration));
            return None;
        };
        compiled.resource.control = control?.map(Box::new);
        compiled.origins.join(&origins);
        Some(compiled)
    }

    fn compiled(self: &Arc<Self>, declaration: &Declaration, module: &Module) -> Option<CompiledResource> {
        let mut compilation = Compilation::new(self, declaration, None);
        let instance = OneInstance::new(module);
        let footprint = instance.call("identity", |session| session.footprint(&declaration.id, compilation.attributes()));
        let footprint = compilation.check_identity(footprint).ok()?;
        let (state, unassigned, only_refreshed) = match compilation.compile(&instance, &footprint) {
            Ok(compiled) => {
                let state = State::Compiled { desired: canonical(&compiled.desired), semantics: compiled.validated.semantics };
                (state, Some(compiled.unassigned), compiled.validated.only_refreshed)
            }
            Err(NotCompiled::Deferred) => (compilation.deferred_state(module).ok()?, None, false),
            Err(NotCompiled::Unserved(_) | NotCompiled::Reported) => return None,
        };
        let Footprint { claims, effects, affected_paths } = footprint;
        let resource = Resource {
            id: declaration.id.clone(),
            source: Source::from(&declaration.span),
            claims,
            effects,
            affected_paths,
            timeout_ms: declaration.meta.timeout_ms,
            control: None,
            health: declaration.meta.health.clone().map(Box::new),
            state,
            providers: None,
            removed: declaration.meta.removed.unwrap_or(self.manifest().removed),
            is_removal: false,
        };
        let (origins, draft) = (compilation.attributes.origins(), Draft::new(unassigned.as_ref(), compilation.pending));
        let compiled = CompiledResource { resource, origins, only_refreshed, draft, options: BTreeMap::new() };
        if module.description().has_providers { self.with_providers(declaration, compiled) } else { Some(compiled) }
    }

    /// Evaluates the `control` block. `None` if it has errors, `Some(None)` if there is no such
    /// block.
    fn control(self: &Arc<Self>, declaration: &Declaration, origins: &mut Origins) -> Option<Option<Control>> {
        let Some(gate) = &declaration.meta.control else { return Some(None) };
        let mut condition = |word: &str, expression: &Option<Expression>| match expression {
            None => Some(None),
            Some(expression) => self.condition(declaration, word, expression, origins).map(Some),
        };
        let (if_, unless) = (condition("if", &gate.if_), condition("unless", &gate.unless));
        Some(Some(Control { if_: if_?, unless: unless? }))
    }

    fn condition(
        self: &Arc<Self>,
        declaration: &Declaration,
        word: &str,
        expression: &Expression,
        origins: &mut Origins,
    ) -> Option<Expression> {
        let value: Value = self.evaluation.expression(declaration, expression, &Scope(Arc::clone(self))).ok()?;
        let message = if value.marks().is_sensitive() {
            Diagnostic::error(&expression.span, "a condition in `control` cannot be sensitive")
        } else if let Some(id) = value.resources().first() {
            no_value(id, &expression.span)
        } else if value.is_known() && !matches!(value.data(), Data::Bool(_)) {
            let summary = format!("`control {{ {word} }}` must be true or false, not {}", value.type_name());
            Diagnostic::error(&expression.span, summary)
        } else {
            let deferred = value.to_expression(&expression.span);
            if !slots::holds_secret(&deferred) {
                origins.note(&value.marks(), &expression.span);
                origins.note_deferred(&deferred, &expression.span);
                return Some(deferred);
            }
            Diagnostic::error(&expression.span, "a condition in `control` cannot depend on a secret")
        };
        self.evaluation.add(message);
        None
    }
}
