//! `for_each`: replaces a resource by its instances before anything else is evaluated.
//!
//! Only the keys must be known at that point. A value that reads another resource is evaluated
//! later, where `each.value` is used.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use runtime_language::diagnostic::Diagnostic;
use runtime_language::evaluate::{EvaluationError, evaluate};
use runtime_language::value::{Marks, Taint, Value, ValueData};
use runtime_model::description::{LABEL_RULE, is_label};
use runtime_model::expression::{Expression, ExpressionKind, SourceSpan};
use runtime_model::ids::ResourceId;
use runtime_model::node_query::NodeQuery;
use runtime_model::secret::is_secret_function;

use super::evaluation_stack::{EvaluationFrame, EvaluationStack};
use super::roles::{expand_role_relations, with_member};
use super::scope::ExpressionScope;
use super::{Evaluation, ExportReadError, ExportedValue, Exports};
use crate::manifest::{
    Declaration, Manifest, ManifestAttribute, ManifestBlock, Relation, Repetition, TARGET_HINT,
};

/// Maximum number of instances in a manifest.
const MAX_INSTANCES: usize = 100_000;

/// Cost of an edge in evaluation steps, because it takes space in the catalog.
const STEPS_PER_EDGE: usize = 4;

/// Instances of one resource with `for_each`.
#[derive(Clone)]
pub(super) struct InstanceGroup {
    /// Each key with its `each.value`, in order.
    members: Arc<Vec<(String, Value)>>,
    /// Addresses of the instances by key.
    pub(super) addresses: Value,
}

/// Defers all reads of other resources, because their instances are not known yet.
pub(super) struct DeferredExports;

impl Exports for DeferredExports {
    fn export(
        &self,
        _resource: &ResourceId,
        _attribute: &str,
        _stack: &EvaluationStack,
    ) -> Result<ExportedValue, ExportReadError> {
        Ok(ExportedValue::Deferred(Marks::default()))
    }
}

impl Evaluation {
    /// Replaces resources with `for_each` by their instances, and evaluates computed addresses in
    /// `meta` blocks.
    pub(super) fn expand_instances(mut self) -> Self {
        self.add_roles();
        let is_plain = |one: &Declaration| {
            matches!(one.repetition, Repetition::Single)
                && one.meta.computed.is_empty()
                && !one.repeats_blocks()
        };
        if self.manifest.roles.is_empty() && self.manifest.resources.iter().all(is_plain) {
            return self;
        }
        let mut resources = Vec::new();
        let mut groups = Vec::new();
        let mut empty = std::mem::take(&mut self.state().empty_roles);
        for declaration in &self.manifest.resources {
            if !matches!(declaration.repetition, Repetition::Group(_)) {
                resources.push(declaration.clone());
                continue;
            }
            groups.push(declaration.clone());
            let count = resources.len();
            match self.add_instances(declaration, &mut resources) {
                Ok(()) if resources.len() == count => empty.push(declaration.clone()),
                Ok(()) => {}
                Err(failure) => self.report(failure),
            }
        }
        // An empty `for_each` stays as one resource for a moment, to pass its place in the order
        // on.
        let first_empty = resources.len();
        resources.extend(empty.into_iter().map(without_each));
        for declaration in &mut resources {
            self.resolve_computed_relations(declaration);
            if let Err(failure) = self.repeat_blocks(declaration) {
                self.report(failure.map(|message| message.within(Some(&declaration.id))));
            }
        }
        expand_role_relations(&mut resources, |count, span| {
            self.state().role_orders.insert(span.into());
            self.spend(STEPS_PER_EDGE * count, span).map_err(|failure| self.report(failure)).is_ok()
        });
        while resources.len() > first_empty {
            if let Err(failure) = self.remove_last_keeping_order(&mut resources) {
                self.report(failure);
            }
        }
        // Discard locals whose reads of other resources were deferred.
        self.state().locals.clear();
        let indices = resources
            .iter()
            .enumerate()
            .map(|(index, declaration)| (declaration.id.clone(), index))
            .collect();
        let manifest = Arc::unwrap_or_clone(self.manifest);
        Self { manifest: Arc::new(Manifest { resources, groups, indices, ..manifest }), ..self }
    }

    /// Removes the last resource. Those that came after it then require those that came before it.
    fn remove_last_keeping_order(
        &self,
        resources: &mut Vec<Declaration>,
    ) -> Result<(), EvaluationError> {
        let Some(Declaration { id, span, meta, .. }) = resources.pop() else { return Ok(()) };
        let mut earlier = [meta.require, meta.subscribe, meta.subscribe_role].concat();
        let mut later: BTreeSet<ResourceId> = [meta.before, meta.notify, meta.notify_role]
            .into_iter()
            .flatten()
            .map(|(id, _)| id)
            .collect();
        self.spend(resources.len() / 16, &span)?;
        for Declaration { id: other, meta, .. } in resources.iter_mut() {
            let take = |list: &mut Vec<(ResourceId, SourceSpan)>| {
                list.extract_if(.., |(named, _)| *named == id).last()
            };
            let precedes = [&mut meta.before, &mut meta.notify, &mut meta.notify_role]
                .map(take)
                .into_iter()
                .flatten();
            earlier.extend(precedes.map(|(_, span)| (other.clone(), span)));
            let follows = [&mut meta.require, &mut meta.subscribe, &mut meta.subscribe_role]
                .map(take)
                .into_iter()
                .flatten();
            later.extend(follows.map(|_| other.clone()));
        }
        self.spend(STEPS_PER_EDGE * earlier.len() * later.len(), &span)?;
        for resource in resources.iter_mut().filter(|resource| later.contains(&resource.id)) {
            resource.meta.require.extend(
                earlier.iter().filter(|(other, _)| *other != resource.id && *other != id).cloned(),
            );
        }
        Ok(())
    }

    fn add_instances(
        &self,
        declaration: &Declaration,
        resources: &mut Vec<Declaration>,
    ) -> Result<(), EvaluationError> {
        let scope = ExpressionScope {
            evaluation: self,
            exports: &DeferredExports,
            stack: &EvaluationStack::default(),
            repetition: &Repetition::Single,
        };
        let group = self.instance_group(&declaration.id, &scope, &declaration.span, 0)?;
        if resources.len() + group.members.len() > MAX_INSTANCES + self.manifest.resources.len() {
            let summary =
                format!("`for_each` creates more than {MAX_INSTANCES} resources in this manifest");
            return Err(EvaluationError::fatal(&declaration.span, summary));
        }
        let meta = &declaration.meta;
        let named =
            meta.require.len() + meta.before.len() + meta.subscribe.len() + meta.notify.len();
        for (key, value) in group.members.iter() {
            self.spend(1 + named, &declaration.span)?;
            let Ok(id) = declaration.id.instance(key) else { continue };
            let repetition = Repetition::Instance { key: key.clone(), value: value.clone() };
            resources.push(Declaration { id, repetition, ..declaration.clone() });
        }
        Ok(())
    }

    /// Evaluates an expression before the instances of resources are known.
    pub(super) fn early_value(
        &self,
        expression: &Expression,
        repetition: &Repetition,
    ) -> Result<Value, EvaluationError> {
        let stack = &EvaluationStack::default();
        let scope =
            ExpressionScope { evaluation: self, exports: &DeferredExports, stack, repetition };
        evaluate(expression, &scope, 0)
    }

    pub(super) fn spend(&self, steps: usize, span: &SourceSpan) -> Result<(), EvaluationError> {
        self.budget.spend(steps as u64).map_err(|limit| EvaluationError::fatal(span, limit))
    }

    /// Returns the instances of a resource with `for_each`. Errors are reported only once.
    pub(super) fn instance_group(
        &self,
        id: &ResourceId,
        scope: &ExpressionScope<'_>,
        span: &SourceSpan,
        depth: u32,
    ) -> Result<InstanceGroup, EvaluationError> {
        let frame = EvaluationFrame::ForEach(id.clone());
        if let Some(failure) = scope.cycle(&frame, span) {
            return Err(failure);
        }
        if let Some(known) = self.state().groups.get(id) {
            return known.clone().ok_or(EvaluationError::Reported);
        }
        let repetition = self.manifest.resource(id).map(|declaration| &declaration.repetition);
        let Some(Repetition::Group(expression)) = repetition else {
            return Err(EvaluationError::Reported);
        };
        let stack = scope.stack.within(frame, depth);
        let scope = ExpressionScope { stack: &stack, repetition: &Repetition::Single, ..*scope };
        let group = evaluate(expression, &scope, depth)
            .and_then(|value| group_of(id, &value, &expression.span));
        let group = group.map_err(|failure| self.report(failure)).ok();
        self.state().groups.insert(id.clone(), group.clone());
        group.ok_or(EvaluationError::Reported)
    }

    /// Replaces each child block with `for_each` by one block for each member.
    fn repeat_blocks(&self, declaration: &mut Declaration) -> Result<(), EvaluationError> {
        if !declaration.repeats_blocks() {
            return Ok(());
        }
        let mut blocks = Vec::new();
        for block in declaration.blocks.iter() {
            let Some(expression) = &block.for_each else {
                blocks.push(block.clone());
                continue;
            };
            let members = self
                .early_value(expression, &declaration.repetition)
                .and_then(|value| for_each_members(&value, &expression.span))?;
            self.spend(members.len() * (1 + block.attributes.len()), &expression.span)?;
            for member in members {
                if !is_label(&member.0) {
                    return Err(fatal_with_hint(
                        &expression.span,
                        "a key of `for_each` cannot be the label of a block",
                        LABEL_RULE,
                    ));
                }
                let member = self.member(member, &expression.span);
                let attribute = |attribute: &ManifestAttribute| {
                    Box::new(ManifestAttribute {
                        name_span: attribute.name_span.clone(),
                        value: with_member(&attribute.value, Some(&member)),
                    })
                };
                let attributes = block
                    .attributes
                    .iter()
                    .map(|(name, value)| (name.clone(), attribute(value)))
                    .collect();
                blocks.push(ManifestBlock {
                    labels: vec![(member.name, expression.span.clone())],
                    attributes,
                    ..block.clone()
                });
            }
        }
        declaration.blocks = Arc::new(blocks);
        Ok(())
    }

    /// Evaluates the computed addresses in a `meta` block.
    fn resolve_computed_relations(&self, declaration: &mut Declaration) {
        for (relation, expression) in Arc::clone(&declaration.meta.computed).iter() {
            let named = self.early_value(expression, &declaration.repetition).and_then(|value| {
                let mut named = addresses(*relation, &value, &expression.span)?;
                if let (ExpressionKind::Group(group), true) = (&expression.kind, named.is_empty()) {
                    named.insert(group.clone());
                }
                self.spend(STEPS_PER_EDGE * named.len(), &expression.span)?;
                Ok(named)
            });
            match named {
                Ok(named) if named.contains(&declaration.id) => {
                    let summary =
                        format!("`{}` refers to itself in `{}`", declaration.id, relation.as_str());
                    self.add(Diagnostic::error(&expression.span, summary));
                }
                Ok(mut named) => {
                    let list = declaration.meta.related(*relation);
                    for (earlier, _) in list.iter() {
                        named.remove(earlier);
                    }
                    list.extend(named.into_iter().map(|id| (id, expression.span.clone())));
                }
                Err(failure) => {
                    self.report(failure.map(|message| message.within(Some(&declaration.id))))
                }
            }
        }
    }
}

/// Returns a declaration with an empty `for_each`, without the parts that need a member.
fn without_each(mut declaration: Declaration) -> Declaration {
    Arc::make_mut(&mut declaration.meta.computed).retain(|(_, expression)| {
        let mut reads_each = false;
        expression.walk(&mut |part| reads_each |= matches!(part.kind, ExpressionKind::Each(_)));
        !reads_each
    });
    Declaration { blocks: Arc::default(), ..declaration }
}

/// Returns the addresses in an item of `require`, `before`, `subscribe` or `notify`. It can be one
/// address, a list, or all instances of a `for_each`.
fn addresses(
    relation: Relation,
    value: &Value,
    span: &SourceSpan,
) -> Result<BTreeSet<ResourceId>, EvaluationError> {
    let items: Vec<&Value> = match value.data() {
        ValueData::List(items) => items.iter().collect(),
        ValueData::Object(members) => members.values().collect(),
        _ => vec![value],
    };
    let address = |item: &Value| match item.data() {
        ValueData::Resource(id) => Ok(id.clone()),
        ValueData::Deferred(expression)
            if !matches!(expression.kind, ExpressionKind::Export { .. }) =>
        {
            Err(deferred_value_error(relation.as_str(), expression))
        }
        _ => Err(EvaluationError::Fatal(Box::new(relation.not_an_address_error(span)))),
    };
    items.into_iter().map(address).collect()
}

fn group_of(
    id: &ResourceId,
    value: &Value,
    span: &SourceSpan,
) -> Result<InstanceGroup, EvaluationError> {
    let members = for_each_members(value, span)?;
    let mut instances = BTreeMap::new();
    for (key, _) in &members {
        if key.is_empty() {
            return Err(fatal_with_hint(
                span,
                "a key of `for_each` is empty",
                "use a key with text: it is part of the resource's address",
            ));
        }
        let instance = id.instance(key);
        let instance = instance.map_err(|_| {
            let hint = "shorten the key: resource name and key can have at most 255 bytes together";
            fatal_with_hint(span, "a key of `for_each` is too long", hint)
        })?;
        instances.insert(key.clone(), Value::resource(&instance));
    }
    let instances = Value::object(instances)
        .map_err(|error| EvaluationError::fatal(span, error.to_string()))?;
    Ok(InstanceGroup {
        members: Arc::new(members),
        addresses: instances.marked(&Marks::tainted(taint_of_keys(value))),
    })
}

/// Returns the taint of the keys, which decide which instances exist.
pub(super) fn taint_of_keys(for_each: &Value) -> Taint {
    if let ValueData::List(_) = for_each.data() {
        for_each.marks().taint()
    } else {
        for_each.own_marks().taint()
    }
}

/// Returns the members of a map by key, or those of a list in its order. Each string of a list is its own key.
pub(super) fn for_each_members(
    value: &Value,
    span: &SourceSpan,
) -> Result<Vec<(String, Value)>, EvaluationError> {
    if value.own_marks().is_sensitive() {
        return Err(sensitive_keys_error(value, span));
    }
    let tainted = |member: &Value| {
        member
            .clone()
            .marked(&Marks::tainted(value.own_marks().taint()))
            .marked(&Marks::of_file(value.own_marks().file()))
    };
    let items = match value.data() {
        ValueData::Object(members) => {
            return Ok(members
                .iter()
                .map(|(key, member)| (key.clone(), tainted(member)))
                .collect());
        }
        ValueData::List(items) => items,
        ValueData::Deferred(expression) => {
            return Err(deferred_value_error("for_each", expression));
        }
        ValueData::Null => {
            return Err(fatal_with_hint(
                span,
                "`for_each` is null",
                "write `[]` to declare no resources",
            ));
        }
        _ => {
            let summary =
                format!("`for_each` must be a map or a list of strings, not {}", value.type_name());
            return Err(EvaluationError::fatal(span, summary));
        }
    };
    let mut members = Vec::new();
    let mut keys = BTreeSet::new();
    for item in items.iter() {
        let key = match item.data() {
            ValueData::Text(_) if item.own_marks().is_sensitive() => {
                return Err(sensitive_keys_error(item, span));
            }
            ValueData::Text(key) => key.to_string(),
            ValueData::Deferred(expression) => {
                return Err(deferred_value_error("for_each", expression));
            }
            ValueData::Failed(error) => {
                return Err(EvaluationError::Fatal(Box::new(error.as_ref().clone())));
            }
            _ => return Err(invalid_key_error(item, span)),
        };
        members.push((key.clone(), tainted(item)));
        if !keys.insert(key.clone()) {
            let summary = format!("duplicate key `{key}` in `for_each`");
            return Err(fatal_with_hint(span, &summary, "remove duplicates with `distinct(LIST)`"));
        }
    }
    Ok(members)
}

/// Returns `each.key`. It has the taint of the member.
pub(super) fn each_key(key: &str, member: &Value) -> Value {
    Value::text(key)
        .unwrap_or_else(|_| Value::null())
        .marked(&Marks::tainted(member.own_marks().taint()))
}

fn fatal_with_hint(span: &SourceSpan, summary: &str, hint: &str) -> EvaluationError {
    EvaluationError::Fatal(Box::new(Diagnostic::error(span, summary).hint(hint.to_owned())))
}

fn invalid_key_error(item: &Value, span: &SourceSpan) -> EvaluationError {
    let hint = match item.data() {
        ValueData::Object(_) => {
            "convert the list to a map: `{ for item in LIST : item.name => item }`"
        }
        ValueData::Number(_) | ValueData::Bool(_) => {
            "convert the elements to strings: `[for item in LIST : tostring(item)]`"
        }
        _ => "use a list of strings, each the key of a resource",
    };
    fatal_with_hint(
        span,
        &format!(
            "`for_each` must be a map or a list of strings, but the list contains {}",
            item.type_name()
        ),
        hint,
    )
}

fn sensitive_keys_error(value: &Value, span: &SourceSpan) -> EvaluationError {
    let hint = "if only the values of a map are secret, write `for_each = nonsensitive(keys(MAP))` and read `MAP[each.key]`";
    fatal_with_hint(span, "the keys of `for_each` cannot be sensitive: addresses show them", hint)
        .map(|message| value.own_marks().explain(message))
}

/// Returns the error for a value that only the node knows, at the subexpression that causes it.
fn deferred_value_error(attribute: &str, expression: &Expression) -> EvaluationError {
    let mut found = None;
    expression.walk(&mut |part| {
        let reason = match &part.kind {
            ExpressionKind::Fact(path) => {
                (format!("`facts.{}` is known only on the node", path.join(".")), TARGET_HINT)
            }
            ExpressionKind::Export { resource, attribute } => {
                let hint = "define the value as a local, and use the local in both resources";
                (format!("`{resource}.{attribute}` is not known yet"), hint)
            }
            ExpressionKind::Call { name, arguments, .. }
                if let Some((query, _)) = NodeQuery::of_call(name, arguments) =>
            {
                let hint = "use constant keys, and the function in `control`";
                (format!("only the node can answer `{}`", query.as_str()), hint)
            }
            ExpressionKind::Call { name, .. } if is_secret_function(name) => {
                let hint =
                    "use constant keys, and read the secret in an attribute: `secret(each.key)`";
                ("a secret is known only on the node".to_owned(), hint)
            }
            _ => return,
        };
        found.get_or_insert((part.span.clone(), reason));
    });
    let summary = match attribute {
        "for_each" => {
            "the keys of `for_each` must be known when the manifest is compiled".to_owned()
        }
        other => format!("the resources in `{other}` must be known when the manifest is compiled"),
    };
    let (span, (label, hint)) =
        found.unwrap_or_else(|| (expression.span.clone(), (String::new(), "use constants")));
    EvaluationError::Fatal(Box::new(
        Diagnostic::error(&span, summary).label(label).hint(hint.to_owned()),
    ))
}
