//! Evaluates attributes on demand, each at most once.
//!
//! An attribute may read exports of other resources, which only a module can compute. The
//! evaluation calls [`Exports`], which usually calls this evaluation again for attributes of the
//! other resource. The [`EvaluationStack`] is passed along to detect cycles and report them in
//! full.
//!
//! No mutex is locked during these calls. Declarations that read no exports can be evaluated in
//! parallel.

mod evaluation_stack;
mod instances;
mod role_arguments;
mod roles;
mod scope;
mod steps;
mod taint;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use runtime_language::diagnostic::{Diagnostic, Diagnostics};
use runtime_language::evaluate::{
    Budget, EvaluationError, EvaluationResult, EvaluationScope as _, evaluate,
};
use runtime_language::names::parameter;
use runtime_language::source::SourceTexts;
use runtime_language::value::{Marks, Taint, Value, ValueError};
use runtime_model::expression::{EachPart, Expression, ExpressionKind, MAX_EXPRESSION_DEPTH};
use runtime_model::ids::ResourceId;
use runtime_model::node_query::NodeState;
use serde_json::Value as Json;

use self::evaluation_stack::EvaluationFrame;
pub use self::evaluation_stack::EvaluationStack;
use self::instances::InstanceGroup;
pub use self::role_arguments::RoleArgument;
use self::scope::ExpressionScope;
use super::{
    Declaration, DeclarationPart, Files, Manifest, OtherHosts, Repetition, VariableInputs,
};

/// Maximum size of a literal text that is not stored as a value, in bytes.
const MAX_UNSTORED_TEXT_BYTES: usize = 256;

/// Access to the exports of other resources.
pub trait Exports {
    /// Returns the canonical name of an alias. `None` if `attribute` is canonical or unknown.
    fn canonical(&self, resource: &ResourceId, attribute: &str) -> Option<String> {
        let _ = (resource, attribute);
        None
    }

    /// Returns the value of an exported attribute. Pass `stack` on to every attribute that is read
    /// to compute it.
    fn export(
        &self,
        resource: &ResourceId,
        attribute: &str,
        stack: &EvaluationStack,
    ) -> Result<ExportedValue, ExportReadError>;
}

/// An exported value.
#[derive(Debug, Clone)]
pub enum ExportedValue {
    /// Value, with the marks of everything that it was computed from.
    Known(Value),
    /// The node evaluates it. The marks are those of the known inputs.
    Deferred(Marks),
}

/// Error for an export.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ExportReadError {
    /// The resource type does not export this attribute.
    #[error("the resource type does not export this attribute")]
    NotExported {
        /// Names that it exports.
        exported: Vec<String>,
    },
    /// Any other error. The message quotes no value.
    #[error("{0}")]
    Refused(String),
    /// An input failed. Its error is already reported.
    #[error("a value that it depends on failed")]
    Reported,
}

/// Evaluation failed. The error is in `Evaluation::diagnostics`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("cannot evaluate an expression of the manifest")]
pub struct EvaluationFailed;

/// Evaluation of one manifest with its inputs.
pub struct Evaluation {
    manifest: Arc<Manifest>,
    variables: BTreeMap<String, Value>,
    facts: Option<Value>,
    /// State of the node in a test of the manifest.
    node_state: Option<NodeState>,
    /// Set if the facts come from a host that may lie. Holds the names of files that no fact may
    /// select.
    private_files: Option<BTreeSet<String>>,
    /// True if inputs may be missing, while somebody edits the manifest.
    is_draft: bool,
    other_hosts: Option<Arc<dyn OtherHosts>>,
    files: Arc<dyn Files>,
    budget: Budget,
    state: Mutex<EvaluationState>,
}

#[derive(Default)]
struct EvaluationState {
    locals: BTreeMap<String, EvaluationResult>,
    /// `None` if the `for_each` has an error.
    groups: BTreeMap<ResourceId, Option<InstanceGroup>>,
    attributes: BTreeMap<(ResourceId, DeclarationPart, String), Result<Value, EvaluationFailed>>,
    templates: BTreeMap<String, Arc<Expression>>,
    files: BTreeMap<String, Arc<str>>,
    facts_read: BTreeMap<Vec<String>, Json>,
    /// Parts of `each` whose marks or notation an expression cannot hold, by the name of the
    /// variable that stands for them.
    carried: BTreeMap<String, Value>,
    /// All `role` blocks, also those inside roles.
    roles: Vec<Declaration>,
    /// Each instance of a built-in role, with the variables that the manifest sets.
    builtin_roles: BTreeMap<ResourceId, Vec<String>>,
    /// Blocks `role` that add no resources.
    empty_roles: Vec<Declaration>,
    /// Roles whose `control` is false, or whose `on` names other hosts.
    skipped_roles: BTreeSet<ResourceId>,
    /// Systems that each role supports, if the node certainly gets the role.
    systems: BTreeMap<String, Vec<String>>,
    /// Places where `require` or a similar list names a whole role.
    role_orders: BTreeSet<runtime_model::catalog::SourcePosition>,
    /// Time that Jinja templates have taken.
    jinja_time: Duration,
    diagnostics: Vec<Diagnostic>,
    /// Texts of other files that messages refer to: templates and variable files.
    texts: SourceTexts,
}

impl Evaluation {
    /// Starts an evaluation. Without `facts`, everything that reads facts is deferred to the node.
    ///
    /// Errors in the manifest and the inputs are reported, not returned. Everything that does not
    /// depend on them is still evaluated.
    ///
    /// # Errors
    /// If the facts cannot be represented in the manifest language.
    pub fn new(
        manifest: Arc<Manifest>,
        inputs: &VariableInputs,
        facts: Option<&Json>,
        files: Arc<dyn Files>,
    ) -> Result<Self, Diagnostics> {
        let (variables, mut input_errors) = inputs.values(&manifest);
        let (parsed, warning) = match (facts, inputs.target_host(), &inputs.private_files) {
            (Some(facts), Some(host), Some(_)) => {
                Some(crate::reported_facts::parse(&host.name, facts.clone()))
            }
            _ => None,
        }
        .unzip();
        input_errors.list.extend(warning.flatten());
        let facts = parsed.as_ref().or(facts);
        let facts = facts.map(Value::from_json).transpose().map_err(|error| Diagnostics {
            list: vec![Diagnostic::general(format!("invalid facts of the target: {error}"))],
            sources: SourceTexts::default(),
        })?;
        let diagnostics = manifest.errors.iter().cloned().chain(input_errors.list).collect();
        let state = Mutex::new(EvaluationState {
            diagnostics,
            texts: input_errors.sources,
            ..EvaluationState::default()
        });
        let node_state = inputs.node_state.clone();
        let private_files = inputs.private_files.clone();
        let is_draft = inputs.is_draft;
        let budget = Budget::new(Budget::MANIFEST);
        Ok(Self {
            manifest,
            variables,
            facts,
            node_state,
            private_files,
            is_draft,
            other_hosts: inputs.other_hosts.clone(),
            files,
            budget,
            state,
        }
        .expand_instances())
    }

    /// Returns the manifest, with the instances of each `for_each`.
    pub fn manifest(&self) -> &Arc<Manifest> {
        &self.manifest
    }

    /// Returns the value of an attribute by its name in the text. `None` if it is not set.
    ///
    /// # Errors
    /// If evaluation fails. The message is in [`Evaluation::diagnostics`].
    pub fn attribute(
        &self,
        resource: &ResourceId,
        part: DeclarationPart,
        name: &str,
        stack: &EvaluationStack,
        exports: &dyn Exports,
    ) -> Result<Option<Value>, EvaluationFailed> {
        let Some(declaration) = self.manifest.resource(resource) else { return Ok(None) };
        let Some(attribute) =
            declaration.attributes_of(part).and_then(|attributes| attributes.get(name))
        else {
            return Ok(None);
        };
        // Most attributes are short texts, which are cheaper to convert again than to store.
        if let ExpressionKind::Literal(json @ Json::String(text)) = &attribute.value.kind
            && text.len() <= MAX_UNSTORED_TEXT_BYTES
            && let Ok(value) = Value::from_json(json)
        {
            return Ok(Some(value));
        }
        let key = (resource.clone(), part, name.to_owned());
        if let Some(known) = self.state().attributes.get(&key) {
            return known.clone().map(Some);
        }
        let frame =
            EvaluationFrame::Attribute(resource.clone(), declaration.path(part, name).to_string());
        let stack = stack.within(frame, stack.depth());
        let value =
            self.evaluate_or_report(&attribute.value, &declaration.repetition, &stack, exports);
        // Each resource gets a copy, and the host chooses both their number and its size.
        let value = value.and_then(|value| {
            let bytes = if value.marks().taint() == Taint::None { 0 } else { value.weight() };
            self.spend((bytes / 16) as usize, &attribute.value.span).map(|()| value).map_err(
                |failure| {
                    self.report(failure);
                    EvaluationFailed
                },
            )
        });
        self.state().attributes.insert(key, value.clone());
        value.map(Some)
    }

    /// Returns the value of an expression in a resource's `meta` block.
    ///
    /// # Errors
    /// If evaluation fails. The message is in [`Evaluation::diagnostics`].
    pub fn expression(
        &self,
        declaration: &Declaration,
        expression: &Expression,
        exports: &dyn Exports,
    ) -> Result<Value, EvaluationFailed> {
        let stack = EvaluationStack::default()
            .within(EvaluationFrame::Attribute(declaration.id.clone(), "meta".to_owned()), 0);
        self.evaluate_or_report(expression, &declaration.repetition, &stack, exports)
    }

    /// Returns the value of an expression outside of any resource.
    ///
    /// # Errors
    /// If evaluation fails. The message is in [`Evaluation::diagnostics`].
    pub fn value(
        &self,
        expression: &Expression,
        exports: &dyn Exports,
    ) -> Result<Value, EvaluationFailed> {
        self.evaluate_or_report(
            expression,
            &Repetition::Single,
            &EvaluationStack::default(),
            exports,
        )
    }

    /// Returns the roles that are not evaluated, because their `control` is false.
    pub fn skipped_roles(&self) -> Vec<ResourceId> {
        self.state().skipped_roles.iter().cloned().collect()
    }

    /// Returns the supported systems, by the name of the manifest or the address of the role that lists them.
    pub fn systems(&self) -> BTreeMap<String, Vec<String>> {
        let mut systems = self.state().systems.clone();
        systems.insert(self.manifest.name.to_string(), self.manifest.systems.clone());
        systems.retain(|_, supported| !supported.is_empty());
        for supported in systems.values_mut() {
            supported.extend_from_slice(&self.manifest.untested_systems);
        }
        systems
    }

    /// Returns the places where `require` or a similar list names a whole role.
    pub fn role_orders(&self) -> BTreeSet<runtime_model::catalog::SourcePosition> {
        self.state().role_orders.clone()
    }

    /// Evaluates all locals, to find errors in unused ones too.
    pub fn check_locals(&self, exports: &dyn Exports) {
        let scope = ExpressionScope {
            evaluation: self,
            exports,
            stack: &EvaluationStack::default(),
            repetition: &Repetition::Single,
        };
        let is_replaced = |name: &str| {
            name.strip_prefix(&parameter("")).is_some_and(|name| self.variables.contains_key(name))
        };
        for (name, expression) in self.manifest.locals.iter().filter(|(name, _)| !is_replaced(name))
        {
            match scope.local(name, &expression.span, 0) {
                Ok(value) => value.failures().into_iter().for_each(|error| self.add(error.clone())),
                Err(failure) => self.report(failure),
            }
        }
    }

    /// Returns true if `declaration` may read an export of another resource. Call
    /// [`Evaluation::check_locals`] first.
    pub fn may_read_exports(&self, declaration: &Declaration) -> bool {
        let local_may_read = |name: &str| !matches!(self.state().locals.get(name), Some(Ok(value)) if !value.has_resources());
        let may_read = |kind: &ExpressionKind| match (kind, &declaration.repetition) {
            (
                ExpressionKind::Export { .. }
                | ExpressionKind::Address(_)
                | ExpressionKind::Group(_),
                _,
            ) => true,
            (ExpressionKind::Local(name), _) => local_may_read(name),
            (ExpressionKind::Variable(name), _) if self.manifest.variables.contains_key(name) => {
                !self.variables.contains_key(name) && local_may_read(&parameter(name))
            }
            (ExpressionKind::Each(EachPart::Value), Repetition::Instance { value, .. }) => {
                !value.is_known() || value.has_resources()
            }
            _ => false,
        };
        let in_blocks = declaration.blocks.iter().flat_map(|block| block.attributes.values());
        let attributes =
            declaration.attributes.values().chain(in_blocks).map(|attribute| &attribute.value);
        let conditions =
            declaration.meta.control.iter().flat_map(|gate| gate.if_.iter().chain(&gate.unless));
        let mut found = false;
        attributes
            .chain(conditions)
            .for_each(|expression| expression.walk(&mut |part| found |= may_read(&part.kind)));
        found
    }

    /// Frees the values of attributes, once nothing reads them again.
    pub fn free_attributes(&self) {
        self.state().attributes.clear();
    }

    /// Returns the facts that were read, by path. Missing facts are null.
    pub fn facts_read(&self) -> BTreeMap<Vec<String>, Json> {
        self.state().facts_read.clone()
    }

    /// Adds a message.
    pub fn add(&self, diagnostic: Diagnostic) {
        self.state().diagnostics.push(diagnostic);
    }

    /// Returns all messages so far, sorted by position.
    pub fn diagnostics(&self) -> Diagnostics {
        let state = self.state();
        let sources = self.manifest.sources.joined(&state.texts);
        let mut diagnostics = Diagnostics { list: state.diagnostics.clone(), sources };
        roles::point_to_role_blocks(&state.roles, &mut diagnostics);
        diagnostics.sort();
        diagnostics
    }

    fn state(&self) -> MutexGuard<'_, EvaluationState> {
        // No code panics while it holds the lock, and every statement leaves the state consistent.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn evaluate_or_report(
        &self,
        expression: &Expression,
        repetition: &Repetition,
        stack: &EvaluationStack,
        exports: &dyn Exports,
    ) -> Result<Value, EvaluationFailed> {
        let scope = ExpressionScope { evaluation: self, exports, stack, repetition };
        let value = evaluate(expression, &scope, stack.depth()).and_then(|value| {
            let deep = !value.is_known()
                && value.to_expression(&expression.span).depth() > MAX_EXPRESSION_DEPTH;
            if deep {
                Err(EvaluationError::fatal(
                    &expression.span,
                    ValueError::ExpressionTooDeep.to_string(),
                ))
            } else {
                Ok(value)
            }
        });
        match value {
            Ok(value) if value.failures().is_empty() => Ok(value),
            Ok(value) => {
                value
                    .failures()
                    .into_iter()
                    .for_each(|error| self.add(error.clone().within(stack.resource())));
                Err(EvaluationFailed)
            }
            Err(failure) => {
                self.report(failure.map(|message| message.within(stack.resource())));
                Err(EvaluationFailed)
            }
        }
    }

    fn report(&self, failure: EvaluationError) {
        if let EvaluationError::Catchable(message) | EvaluationError::Fatal(message) = failure {
            self.add(*message);
        }
    }
}
