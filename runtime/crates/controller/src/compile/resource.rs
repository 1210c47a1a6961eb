//! Compiles one declaration: its claims, its desired state, and the options of its providers.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use runtime_engine::{Module, OneInstance};
use runtime_language::diagnostic::Diagnostic;
use runtime_language::names::host_member;
use runtime_language::slots;
use runtime_language::value::{Taint, Value, ValueData};
use runtime_model::canonical::CanonicalJson;
use runtime_model::catalog::{CatalogState, Control, Footprint, Resource, SourcePosition};
use runtime_model::description::CONFIGURATION_BLOCK;
use runtime_model::expression::{Expression, ExpressionKind, Operator};
use runtime_model::health::Health;
use runtime_model::ids::{ProviderName, ResourceId, SecretSlot};

use super::Compiler;
use super::assets::{AssetOrigin, PendingAsset};
use super::attributes::{ClaimAttributes, not_a_value_error};
use super::cached::CompiledDraft;
use super::compilation::{Compilation, NotCompiled};
use super::exports::ExportScope;
use super::origins::Origins;
use crate::manifest::{Declaration, Repetition};

pub(super) struct CompiledResource {
    /// The resource, with placeholders for assets that are not acquired yet.
    pub(super) resource: Resource,
    /// Resources that it reads.
    pub(super) origins: Origins,
    /// True if it acts only on refresh. Also false if only the node can determine this.
    pub(super) only_refreshed: bool,
    /// True if only the answers of a host that may lie decide whether it is skipped.
    is_guarded_by_facts: bool,
    pub(super) draft: DraftState,
    /// Drafts of provider options.
    pub(super) options: BTreeMap<ProviderName, DraftState>,
}

/// State that needs assets before it is final.
#[derive(Default)]
pub(super) struct DraftState {
    /// Result of `compile`, before assets are assigned. `None` without assets, or if the node
    /// compiles the state.
    pub(super) unassigned: Option<CanonicalJson>,
    pub(super) pending: Vec<PendingAsset>,
}

impl CompiledResource {
    /// Returns true if the state has placeholders for assets.
    pub(super) fn is_draft(&self) -> bool {
        self.pending().any(PendingAsset::needs_acquiring)
    }

    pub(super) fn has_downloads(&self) -> bool {
        self.pending().any(|pending| matches!(pending.origin, AssetOrigin::Url(_)))
    }

    pub(super) fn pending(&self) -> impl Iterator<Item = &PendingAsset> {
        std::iter::once(&self.draft).chain(self.options.values()).flat_map(|draft| &draft.pending)
    }
}

/// Returns the operands of a chain of `operator`, such as `a && b && c`.
fn operands(expression: &Expression, chain: Operator) -> Vec<&Expression> {
    match &expression.kind {
        ExpressionKind::Binary { operator, left, right } if *operator == chain => {
            [operands(left, chain), operands(right, chain)].concat()
        }
        _ => vec![expression],
    }
}

impl Compiler {
    /// Compiles one declaration. `None` if it has errors, which are reported.
    pub(super) fn resource(
        self: &Arc<Self>,
        declaration: &Declaration,
    ) -> Option<CompiledResource> {
        let module = self.modules.get(&declaration.id.type_name)?;
        let mut origins = Origins::default();
        // Check `control` first, because its errors do not depend on the rest.
        let mut taint = match &declaration.repetition {
            Repetition::Instance { value, .. } => value.own_marks().taint(),
            _ => Taint::None,
        };
        let is_repeated_by_facts = taint == Taint::Host;
        let control = self.control(declaration, &mut origins, &mut taint);
        let is_sound = self.declared[&declaration.id].sound;
        let compiled = match &control {
            _ if !is_sound => None,
            // Its attributes may have no value for this host, and must not reach it.
            Some(Some(control)) if control.always_skips() => {
                Some(self.base_resource(declaration, Footprint::default(), CatalogState::Skipped))
            }
            _ => self.compile_with_module(declaration, module),
        };
        let Some(mut compiled) = compiled else {
            self.report_remaining_errors(&self.attributes(declaration));
            return None;
        };
        if compiled.resource.state != CatalogState::Skipped {
            let checks = declaration.meta.health.iter();
            let checks = checks.map(|(health, command)| self.health(declaration, health, command));
            compiled.resource.health =
                checks.into_iter().collect::<Vec<_>>().into_iter().collect::<Option<_>>()?;
        }
        compiled.resource.control = control?.map(Box::new);
        compiled.origins.join(&origins);
        compiled.is_guarded_by_facts =
            is_repeated_by_facts || (taint != Taint::None && !self.is_guarded_by_host(declaration));
        Some(compiled)
    }

    /// Returns a health check with its command. The command must be known here, so that a policy can judge it.
    fn health(
        self: &Arc<Self>,
        declaration: &Declaration,
        health: &Health,
        command: &Expression,
    ) -> Option<Health> {
        let value = self
            .evaluation
            .expression(declaration, command, &ExportScope(Arc::clone(self)))
            .ok()?;
        let problem = match value.json().map(serde_json::from_value) {
            _ if value.marks().is_sensitive() => {
                "the `command` of a health check cannot be sensitive".to_owned()
            }
            _ if !value.is_known() => {
                "the `command` of a health check cannot depend on the node".to_owned()
            }
            Some(Ok(command)) => {
                let health = Health { command, ..health.clone() };
                let Some(problem) = health.problem() else { return Some(health) };
                problem.to_string()
            }
            _ => "`command` must be a list of strings".to_owned(),
        };
        let hint = "write `command = [\"/usr/bin/curl\", \"-fsS\", \"http://127.0.0.1/\"]`";
        self.evaluation.add(Diagnostic::error(&command.span, problem).hint(hint.to_owned()));
        None
    }

    /// Returns true if one condition that must hold reads the inventory, and nothing about
    /// which a host can lie, and if no other narrows it by facts that identify a host.
    fn is_guarded_by_host(self: &Arc<Self>, declaration: &Declaration) -> bool {
        let Some(gate) = &declaration.meta.control else { return false };
        let required = gate.if_.iter().flat_map(|condition| operands(condition, Operator::And));
        let forbidden = gate.unless.iter().flat_map(|condition| operands(condition, Operator::Or));
        let mut has_host_test = false;
        for condition in required.chain(forbidden) {
            let Ok(value) =
                self.evaluation.expression(declaration, condition, &ExportScope(Arc::clone(self)))
            else {
                continue;
            };
            match value.marks().taint() {
                Taint::None => has_host_test |= self.reads_host(condition),
                Taint::Host if value.is_known() => return false,
                Taint::System | Taint::Host => {}
            }
        }
        has_host_test
    }

    /// Returns true if the expression reads `host`, itself or through locals.
    fn reads_host(&self, expression: &Expression) -> bool {
        let mut pending = vec![expression];
        let mut visited = BTreeSet::new();
        let mut is_found = false;
        while let Some(expression) = pending.pop() {
            expression.walk(&mut |part| match &part.kind {
                ExpressionKind::Variable(name) => is_found |= name.starts_with(&host_member("")),
                ExpressionKind::Local(name) if visited.insert(name.clone()) => {
                    pending.extend(self.manifest().locals.get(name))
                }
                _ => {}
            });
        }
        is_found
    }

    /// Returns a resource without assets, providers and `control`.
    fn base_resource(
        &self,
        declaration: &Declaration,
        footprint: Footprint,
        state: CatalogState,
    ) -> CompiledResource {
        let Footprint { claims, effects, affected_paths } = footprint;
        let resource = Resource {
            id: declaration.id.clone(),
            source: SourcePosition::from(&declaration.span),
            claims,
            effects,
            affected_paths,
            timeout_ms: declaration.meta.timeout_ms,
            control: None,
            health: Vec::new(),
            forbids_replacement: declaration.meta.replace == Some(false),
            adopts: declaration.meta.adopt == Some(true),
            has_own_configuration: declaration
                .blocks
                .iter()
                .any(|block| block.name == CONFIGURATION_BLOCK && !block.is_shared),
            needs: declaration.meta.needs.clone(),
            state,
            providers: None,
            removed: declaration.meta.removed.unwrap_or(self.manifest().removed),
            needs_reboot: declaration.meta.reboot == Some(true),
            tags: declaration.meta.tags.clone(),
            duplicates: BTreeSet::new(),
            is_removal: false,
        };
        let (origins, draft, options) = Default::default();
        CompiledResource {
            resource,
            origins,
            only_refreshed: false,
            is_guarded_by_facts: false,
            draft,
            options,
        }
    }

    /// Warns of each secret that a host gets because of what it says about itself.
    pub(super) fn check_guards(&self, compiled: &[CompiledResource]) {
        let holders: BTreeSet<ResourceId> =
            self.secrets().keys().filter_map(SecretSlot::resource).collect();
        for CompiledResource { resource, .. } in
            compiled.iter().filter(|compiled| compiled.is_guarded_by_facts)
        {
            let is_sensitive = matches!(&resource.state, CatalogState::Compiled { semantics, .. } if semantics.sensitive);
            if is_sensitive || holders.contains(&resource.id) {
                let guard = if resource.control.is_some() { "control" } else { "for_each" };
                let summary = format!(
                    "only a `{guard}` on facts keeps the secret of `{}` from other hosts",
                    resource.id
                );
                let hint = "a host can lie about its facts: test `host.name` or `host.labels` in their place".to_owned();
                let message =
                    Diagnostic::error(&self.declaration(&resource.id).span, summary).hint(hint);
                self.evaluation.add(message.into_warning());
            }
        }
    }

    fn compile_with_module(
        self: &Arc<Self>,
        declaration: &Declaration,
        module: &Module,
    ) -> Option<CompiledResource> {
        let mut compilation = Compilation::new(self, declaration, None);
        let cache = self.cache.as_deref().map(|cache| (cache, compilation.cache_key(module)));
        let draft = match cache.and_then(|(cache, key)| compilation.cached_draft(cache, &key)) {
            Some(cached) => cached.ok()?,
            None => {
                // The comparison may have read an attribute that `identity` must not see.
                compilation = Compilation::new(self, declaration, None);
                cache.inspect(|_| compilation.attributes.record_reads());
                let instance = OneInstance::new(module);
                let attributes = Rc::new(ClaimAttributes(Rc::clone(&compilation.attributes)));
                let footprint = instance
                    .call("identity", |session| session.footprint(&declaration.id, attributes));
                let footprint = compilation.check_identity(footprint).ok()?;
                compilation.set_footprint(&footprint);
                match compilation.compile(&instance, &footprint) {
                    Ok(compiled) => compilation.new_draft(compiled, cache),
                    Err(NotCompiled::Deferred) => {
                        let state = compilation.deferred_state(module).ok()?;
                        let compiled = self.base_resource(declaration, footprint, state);
                        return self.complete(compilation, module, compiled);
                    }
                    Err(NotCompiled::Unsupported(_) | NotCompiled::Reported) => return None,
                }
            }
        };
        let CompiledDraft { desired, unassigned, validated } = draft;
        let state = CatalogState::Compiled { desired, semantics: validated.semantics };
        let mut compiled = self.base_resource(declaration, validated.footprint, state);
        compiled.only_refreshed = validated.only_refreshed;
        compiled.draft.unassigned = unassigned;
        self.complete(compilation, module, compiled)
    }

    /// Adds what the resource has read and requested, and the options of its providers.
    fn complete(
        self: &Arc<Self>,
        compilation: Compilation<'_>,
        module: &Module,
        mut compiled: CompiledResource,
    ) -> Option<CompiledResource> {
        let declaration = compilation.declaration;
        compiled.origins = compilation.attributes.origins();
        compiled.draft.pending = compilation.pending;
        if module.description().has_providers {
            self.with_providers(declaration, compiled)
        } else {
            Some(compiled)
        }
    }

    /// Evaluates the `control` block. `None` if it has errors, `Some(None)` if there is no such
    /// block. Raises `taint` to that of its conditions.
    fn control(
        self: &Arc<Self>,
        declaration: &Declaration,
        origins: &mut Origins,
        taint: &mut Taint,
    ) -> Option<Option<Control>> {
        let Some(gate) = &declaration.meta.control else { return Some(None) };
        let mut condition = |word: &str, expression: &Option<Expression>| match expression {
            None => Some(None),
            Some(expression) => {
                self.condition(declaration, word, expression, origins, taint).map(Some)
            }
        };
        let if_ = condition("if", &gate.if_);
        let unless = condition("unless", &gate.unless);
        Some(Some(Control { if_: if_?, unless: unless? }))
    }

    fn condition(
        self: &Arc<Self>,
        declaration: &Declaration,
        word: &str,
        expression: &Expression,
        origins: &mut Origins,
        taint: &mut Taint,
    ) -> Option<Expression> {
        let value: Value = self
            .evaluation
            .expression(declaration, expression, &ExportScope(Arc::clone(self)))
            .ok()?;
        *taint = value.marks().taint().max(*taint);
        let message = if value.marks().is_sensitive() {
            value.marks().explain(Diagnostic::error(
                &expression.span,
                "a condition in `control` cannot be sensitive",
            ))
        } else if let Some(id) = value.resources().first() {
            not_a_value_error(id, &expression.span)
        } else if value.is_known() && !matches!(value.data(), ValueData::Bool(_)) {
            let summary =
                format!("`control {{ {word} }}` must be true or false, not {}", value.type_name());
            Diagnostic::error(&expression.span, summary)
        } else {
            let deferred = value.to_expression(&expression.span);
            if !slots::holds_secret(&deferred) {
                origins.note(&value.marks(), &expression.span);
                origins.note_deferred(&deferred, &expression.span);
                return Some(deferred);
            }
            Diagnostic::error(
                &expression.span,
                "a condition in `control` cannot depend on a secret",
            )
        };
        self.evaluation.add(message);
        None
    }
}
