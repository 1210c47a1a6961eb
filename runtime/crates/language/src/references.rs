//! References: `var.x`, `local.x`, `facts.a.b`, `TYPE.NAME.ATTRIBUTE` and names bound by `for`,
//! with the steps after them.

use hcl_edit::expr::{self as hcl, TraversalOperator};
use hcl_edit::{Decorated, Span};
use runtime_model::canonical::MAX_EXACT_INTEGER;
use runtime_model::expression::{EachPart, Expression, ExpressionKind, SourceSpan};
use runtime_model::ids::ResourceId;
use serde_json::{Value as Json, json};

use super::diagnostic::Diagnostic;
use super::lower::{Lowering, MAX_REFERENCE_STEPS};
use super::names::{DeclaredNames, HOST_MEMBERS, host_member, local_of, output as output_name};

/// Name of the element in a splat. No identifier can have this name.
const SPLAT_ELEMENT_NAME: &str = "*";

type TraversalSteps<'t> = &'t [Decorated<TraversalOperator>];

impl Lowering<'_> {
    /// Converts a reference: a first word or another expression, and the steps after it.
    pub(super) fn reference(
        &mut self,
        root: &hcl::Expression,
        steps: TraversalSteps<'_>,
        span: &SourceSpan,
    ) -> Expression {
        if steps.len() > MAX_REFERENCE_STEPS {
            let error = Diagnostic::error(
                span,
                format!("the reference has more than {MAX_REFERENCE_STEPS} parts"),
            );
            return Expression { kind: self.fail(error), span: span.clone() };
        }
        let hcl::Expression::Variable(name) = root else {
            let base = self.expression(root);
            return self.apply_steps(base, steps);
        };
        let name_span = self.span(name.span());
        match self.resolve_root_name(name.as_str(), &name_span, steps, span) {
            Ok((kind, taken)) => {
                let end = taken.checked_sub(1).and_then(|last| steps[last].value().span());
                let base = Expression { kind, span: self.span_through(root, end) };
                self.apply_steps(base, &steps[taken..])
            }
            Err(error) => Expression { kind: self.fail(*error), span: span.clone() },
        }
    }

    /// Resolves a first word. Returns its expression and the number of steps that belong to it.
    fn resolve_root_name(
        &mut self,
        name: &str,
        at: &SourceSpan,
        steps: TraversalSteps<'_>,
        whole: &SourceSpan,
    ) -> Result<(ExpressionKind, usize), Box<Diagnostic>> {
        let Some(names) = self.names else {
            return Ok((ExpressionKind::Iterator(name.to_owned()), 0));
        };
        if self.bound.iter().any(|bound| bound == name) {
            return Ok((ExpressionKind::Iterator(name.to_owned()), 0));
        }
        let member = steps.first().and_then(attribute_step);
        // `host` is also a resource type. A declared resource takes precedence.
        let is_host = name == "host"
            && !names
                .resources
                .get(name)
                .is_some_and(|declared| member.is_none_or(|member| declared.contains(member)))
            && (member.is_some_and(|member| HOST_MEMBERS.contains(&member))
                || !names.resources.contains_key(name));
        match (name, member) {
            _ if names.is_from_git && (is_host || name == "hosts") => {
                let error = Diagnostic::error(at, format!("a role from git cannot read `{name}`"));
                Err(Box::new(
                    error.hint("declare a variable, and set it in the `role` block".to_owned()),
                ))
            }
            (_, Some(member)) if is_host && HOST_MEMBERS.contains(&member) => {
                Ok((ExpressionKind::Variable(host_member(member)), 1))
            }
            _ if is_host && steps.len() < 2 => {
                let error = Diagnostic::error(
                    whole,
                    "`host` has the members `name`, `address`, `labels` and `variables`",
                );
                Err(Box::new(error.hint("write `host.name`".to_owned())))
            }
            ("var", Some(member)) if names.variables.contains(member) => {
                Ok((ExpressionKind::Variable(member.to_owned()), 1))
            }
            ("var", Some(member)) => Err(Box::new(names.unknown_variable(whole, member))),
            ("local", Some(member)) if names.locals.contains(member) => {
                Ok((ExpressionKind::Local(member.to_owned()), 1))
            }
            ("local", Some(member)) => Err(Box::new(names.unknown_local(whole, member))),
            ("var" | "local" | "facts", None) => {
                let error = Diagnostic::error(whole, format!("`{name}` alone is not a value"));
                Err(Box::new(error.hint(format!("write `{name}.NAME`"))))
            }
            ("each", member) if self.each => {
                each_part(member, whole).map(|part| (ExpressionKind::Each(part), 1))
            }
            ("each", _) => Err(Box::new(names.unknown_root(at, name, &self.bound))),
            // Paths are relative to the manifest or role that contains them.
            ("path", Some("module")) => {
                Ok((ExpressionKind::Literal(Json::String(".".to_owned())), 1))
            }
            ("facts", _) => {
                let _ = names.reads_facts.set(());
                let path: Vec<String> =
                    steps.iter().map_while(attribute_step).map(str::to_owned).collect();
                let taken = path.len();
                Ok((ExpressionKind::Fact(path), taken))
            }
            ("hosts", _) => {
                let _ = names.reads_hosts.set(());
                match steps.first().and_then(resource_step) {
                    Some(host) => match names.hosts.get(host) {
                        Some(entry) => Ok((ExpressionKind::Literal(entry.clone()), 1)),
                        None => Err(Box::new(names.unknown_host(whole, host))),
                    },
                    None => Ok((ExpressionKind::Literal(names.hosts.clone().into()), 0)),
                }
            }
            ("role", _) => resolve_role(names, steps, whole),
            _ if names.resources.contains_key(name) || steps.len() >= 2 => {
                self.export(names, name, steps, at, whole)
            }
            _ => Err(Box::new(names.unknown_root(at, name, &self.bound))),
        }
    }

    fn export(
        &self,
        names: &DeclaredNames,
        name: &str,
        steps: TraversalSteps<'_>,
        at: &SourceSpan,
        whole: &SourceSpan,
    ) -> Result<(ExpressionKind, usize), Box<Diagnostic>> {
        let parsed = steps.first().and_then(resource_step).and_then(|step| address(name, step));
        let known = names.resources.contains_key(name);
        let Some(id) = parsed.filter(|id| known || names.has_resource(id)) else {
            if known {
                let error = Diagnostic::error(whole, format!("`{name}` alone is not a value"));
                return Err(Box::new(error.hint(format!("write `{name}.NAME.ATTRIBUTE`"))));
            }
            return Err(Box::new(names.unknown_root(at, name, &self.bound)));
        };
        if !names.has_resource(&id) {
            return Err(Box::new(names.unknown_resource(whole, &id)));
        }
        if names.groups.contains(&id) {
            return resolve_instance_group(id, steps.get(1), whole);
        }
        if let Some(TraversalOperator::Index(_)) = steps.get(1).map(Decorated::value) {
            let error = Diagnostic::error(
                whole,
                format!("`{id}` has no instances, because it has no `for_each`"),
            );
            return Err(Box::new(error.hint(format!("write `{id}.ATTRIBUTE`, without a key"))));
        }
        let Some(attribute) = steps.get(1).and_then(attribute_step) else {
            let error = Diagnostic::error(whole, format!("the resource `{id}` is not a value"));
            return Err(Box::new(error.hint(super::lower::address_hint(&id))));
        };
        if self.current_resource.as_ref() == Some(&id) {
            let error =
                Diagnostic::error(whole, format!("`{id}` reads its own attribute `{attribute}`"));
            return Err(Box::new(error.hint(
                "define the value as a local, and use the local in both attributes".to_owned(),
            )));
        }
        Ok((ExpressionKind::Export { resource: id, attribute: attribute.to_owned() }, 2))
    }

    /// Returns the address in a traversal that names a declared resource and reads no attribute.
    pub(super) fn bare_address(&self, traversal: &hcl::Traversal) -> Option<ResourceId> {
        let hcl::Expression::Variable(type_name) = &traversal.expr else { return None };
        if type_name.as_str() == "role" {
            let names = self.names?;
            if !self.roles {
                return None;
            }
            let role = role_address(traversal)?;
            return names
                .roles
                .contains(
                    role.split_key().map_or_else(|| role.clone(), |(role, _)| role).name.as_str(),
                )
                .then_some(role);
        }
        let [step] = traversal.operators.as_slice() else { return None };
        let id = address(type_name.as_str(), resource_step(step)?)?;
        let is_bound = self.bound.iter().any(|bound| bound == type_name.as_str());
        self.names
            .filter(|names| !is_bound && names.has_resource(&id) && !names.groups.contains(&id))
            .map(|_| id)
    }

    /// Applies the steps to `base`.
    fn apply_steps(&mut self, mut base: Expression, steps: TraversalSteps<'_>) -> Expression {
        for (index, step) in steps.iter().enumerate() {
            let span = base.span.clone();
            let kind = match step.value() {
                TraversalOperator::GetAttr(name) => {
                    ExpressionKind::Get { of: Box::new(base), name: name.as_str().to_owned() }
                }
                TraversalOperator::Index(key) => {
                    ExpressionKind::Index { of: Box::new(base), key: self.boxed(key) }
                }
                TraversalOperator::LegacyIndex(position) => {
                    self.legacy_index(base, *position.value())
                }
                TraversalOperator::FullSplat(_) => return self.splat(base, &steps[index + 1..]),
                TraversalOperator::AttrSplat(_) => {
                    let attributes = steps[index + 1..]
                        .iter()
                        .take_while(|step| attribute_step(step).is_some())
                        .count();
                    let end = index + 1 + attributes;
                    let splat = self.splat(base, &steps[index + 1..end]);
                    return self.apply_steps(splat, &steps[end..]);
                }
            };
            base = Expression { kind, span };
        }
        base
    }

    fn splat(&mut self, base: Expression, each: TraversalSteps<'_>) -> Expression {
        let span = base.span.clone();
        let element =
            Expression::new(ExpressionKind::Iterator(SPLAT_ELEMENT_NAME.to_owned()), &span);
        let each = Box::new(self.apply_steps(element, each));
        Expression {
            kind: ExpressionKind::Splat {
                of: Box::new(base),
                name: SPLAT_ELEMENT_NAME.to_owned(),
                each,
            },
            span,
        }
    }

    fn legacy_index(&mut self, base: Expression, position: u64) -> ExpressionKind {
        let span = base.span.clone();
        let key = if position <= MAX_EXACT_INTEGER { json!(position) } else { Json::Null };
        ExpressionKind::Index {
            of: Box::new(base),
            key: Box::new(Expression::new(ExpressionKind::Literal(key), &span)),
        }
    }

    /// Returns the span from the start of `root` to `end`.
    fn span_through(
        &self,
        root: &hcl::Expression,
        end: Option<std::ops::Range<usize>>,
    ) -> SourceSpan {
        let start = root.span().unwrap_or(0..0);
        let end = end.map_or(start.end, |end| end.end.max(start.end));
        self.source.span(start.start..end)
    }
}

/// Resolves `role.NAME.OUTPUT`. Returns its expression and the number of steps that belong to it.
fn resolve_role(
    names: &DeclaredNames,
    steps: TraversalSteps<'_>,
    whole: &SourceSpan,
) -> Result<(ExpressionKind, usize), Box<Diagnostic>> {
    let Some(name) = steps.first().and_then(attribute_step) else {
        let error = Diagnostic::error(whole, "`role` alone is not a value");
        return Err(Box::new(error.hint("write `role.NAME.OUTPUT`".to_owned())));
    };
    let id = if names.roles.contains(name) { ResourceId::of_role(name).ok() } else { None };
    let Some(id) = id else { return Err(Box::new(names.unknown_role(whole, name))) };
    let next = steps.get(1);
    if !names.groups.contains(&id) {
        return match next.and_then(attribute_step) {
            Some(output) => Ok((ExpressionKind::Local(local_of(&id, &output_name(output))), 2)),
            None => {
                let error = Diagnostic::error(whole, format!("the role `{id}` is not a value"));
                let hint = format!(
                    "write `{id}.OUTPUT` to read an output, or `meta {{ require = [{id}] }}` to order resources"
                );
                Err(Box::new(error.hint(hint)))
            }
        };
    }
    let key = next.and_then(|step| {
        if let TraversalOperator::Index(hcl::Expression::String(key)) = step.value() {
            Some(key)
        } else {
            None
        }
    });
    let instance = key.and_then(|key| id.instance(key.as_str()).ok());
    match (instance, steps.get(2).and_then(attribute_step)) {
        (Some(instance), Some(output)) => {
            Ok((ExpressionKind::Local(local_of(&instance, &output_name(output))), 3))
        }
        _ => {
            let all = ExpressionKind::Local(local_of(&id, &output_name("")));
            let is_splat = |step: &Decorated<TraversalOperator>| {
                matches!(
                    step.value(),
                    TraversalOperator::FullSplat(_) | TraversalOperator::AttrSplat(_)
                )
            };
            Ok((if next.is_some_and(is_splat) { values_of(all, whole) } else { all }, 1))
        }
    }
}

/// Returns the address in `role.NAME` or `role.NAME["KEY"]`.
pub fn role_address(traversal: &hcl::Traversal) -> Option<ResourceId> {
    let (name, key) = traversal.operators.split_first()?;
    let role = ResourceId::of_role(attribute_step(name)?).ok()?;
    match key {
        [] => Some(role),
        [key] if let TraversalOperator::Index(hcl::Expression::String(key)) = key.value() => {
            role.instance(key.as_str()).ok()
        }
        _ => None,
    }
}

/// Returns the part of `each` that `member` names.
fn each_part(member: Option<&str>, whole: &SourceSpan) -> Result<EachPart, Box<Diagnostic>> {
    let summary = match member {
        Some("key") => return Ok(EachPart::Key),
        Some("value") => return Ok(EachPart::Value),
        Some(other) => format!("`each` has no attribute `{other}`"),
        None => "`each` alone is not a value".to_owned(),
    };
    Err(Box::new(
        Diagnostic::error(whole, summary).hint("write `each.key` or `each.value`".to_owned()),
    ))
}

/// Resolves a reference to a resource with `for_each`. Returns its expression and the number of
/// steps that belong to it. `[*]` reads all instances.
fn resolve_instance_group(
    id: ResourceId,
    next: Option<&Decorated<TraversalOperator>>,
    whole: &SourceSpan,
) -> Result<(ExpressionKind, usize), Box<Diagnostic>> {
    match next.map(Decorated::value) {
        Some(TraversalOperator::GetAttr(name)) => {
            let name = name.as_str();
            let error = Diagnostic::error(
                whole,
                format!("`{id}` has `for_each`, so `{name}` needs the key of an instance"),
            );
            let all = format!("`{id}[*].{name}` for all instances");
            Err(Box::new(error.hint(format!("write `{id}[\"KEY\"].{name}`, or {all}"))))
        }
        Some(TraversalOperator::FullSplat(_) | TraversalOperator::AttrSplat(_)) => {
            Ok((values_of(ExpressionKind::Group(id), whole), 1))
        }
        _ => Ok((ExpressionKind::Group(id), 1)),
    }
}

fn values_of(object: ExpressionKind, span: &SourceSpan) -> ExpressionKind {
    let arguments = vec![Expression::new(object, span)];
    ExpressionKind::Call { name: "values".to_owned(), arguments, expand: false }
}

fn address(type_name: &str, name: &str) -> Option<ResourceId> {
    Some(ResourceId { type_name: type_name.parse().ok()?, name: name.parse().ok()? })
}

fn attribute_step(step: &Decorated<TraversalOperator>) -> Option<&str> {
    match step.value() {
        TraversalOperator::GetAttr(name) => Some(name.as_str()),
        _ => None,
    }
}

/// Returns the name of a resource, from `.motd` or `["a.b"]`.
pub(super) fn resource_step(step: &Decorated<TraversalOperator>) -> Option<&str> {
    match step.value() {
        TraversalOperator::GetAttr(name) => Some(name.as_str()),
        TraversalOperator::Index(hcl::Expression::String(name)) => Some(name.value()),
        _ => None,
    }
}
