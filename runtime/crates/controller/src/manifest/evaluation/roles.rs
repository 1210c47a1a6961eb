//! Replaces `role` blocks by the resources of the roles, before anything else is evaluated.
//!
//! A role keeps its own names: its variables, locals and outputs become locals of the manifest,
//! such as `web/var.port` for the role `web`, which no other part of the manifest can name.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use runtime_language::diagnostic::Diagnostic;
use runtime_language::diagnostic::{DiagnosticSeverity, Diagnostics};
use runtime_language::evaluate::EvaluationError;
use runtime_language::names::{host_member, local_of, output, parameter};
use runtime_language::suggest;
use runtime_language::value::{Marks, Taint, Value, ValueData};
use runtime_model::catalog::BUILTIN_ROLE_PREFIX;
use runtime_model::expression::{EachPart, Expression, ExpressionKind, Operator, SourceSpan};
use runtime_model::ids::ResourceId;
use runtime_model::instance_key::FOR_EACH;
use serde_json::Value as Json;

use super::Evaluation;
use super::instances::{each_key, for_each_members, taint_of_keys};
use crate::manifest::builtin_roles::BuiltinRole;
use crate::manifest::resource::join_conditions;
use crate::manifest::roles::{ON_ATTRIBUTE, SOURCE_ATTRIBUTE, directory_of};
use crate::manifest::{
    AttributeMap, Declaration, Gate, Manifest, ManifestAttribute, ManifestBlock, MetaBlock,
    Repetition,
};

/// Maximum number of roles in a manifest, and of the resources and values that they add.
const MAX_ROLES: usize = 10_000;
const MAX_ITEMS_FROM_ROLES: usize = 200_000;

/// Bytes of a role's text that cost one step for each instance.
const BYTES_PER_STEP: usize = 2;

/// A member of `for_each`.
pub(super) struct ForEachMember {
    pub(super) name: String,
    /// Replacement for `each.key`.
    key: ExpressionKind,
    /// Replacement for `each.value`.
    value: ExpressionKind,
}

/// Address of a role, and its member if it has `for_each`.
type RoleInstance = (ResourceId, Option<ForEachMember>);

/// Numbers of roles and items added to a manifest so far. Each role can use others twice, so the
/// numbers can explode.
#[derive(Default)]
struct RoleTotals {
    roles: usize,
    items: usize,
    is_over_limit: bool,
}

impl Evaluation {
    /// Adds the resources and values of all roles to the manifest.
    pub(super) fn add_roles(&mut self) {
        let mut roles: VecDeque<Declaration> = self.manifest.roles.iter().cloned().collect();
        let mut totals = RoleTotals::default();
        while !totals.is_over_limit
            && let Some(role) = roles.pop_front()
        {
            if let Err(failure) = self.add_role(&role, &mut roles, &mut totals) {
                self.report(failure);
            }
        }
    }

    /// Returns true if one of the roles around a resource comes from git.
    pub fn is_in_role_from_git(&self, resource: &ResourceId) -> bool {
        let is_from_git = |role: &&Declaration| {
            directory_of(role).is_ok_and(|it| crate::manifest::git::split_copy(&it).is_some())
        };
        let around: Vec<ResourceId> = std::iter::successors(resource.role(), ResourceId::role)
            .map(|role| role.split_key().map_or(role.clone(), |(group, _)| group))
            .collect();
        self.state().roles.iter().filter(is_from_git).any(|role| around.contains(&role.id))
    }

    pub(super) fn member(
        &self,
        (name, value): (String, Value),
        span: &SourceSpan,
    ) -> ForEachMember {
        ForEachMember {
            key: self.expression_keeping_marks(&each_key(&name, &value), span).kind,
            value: self.expression_keeping_marks(&value, span).kind,
            name,
        }
    }

    /// Adds one role. Roles in it are added to `rest`.
    fn add_role(
        &mut self,
        role: &Declaration,
        rest: &mut VecDeque<Declaration>,
        totals: &mut RoleTotals,
    ) -> Result<(), EvaluationError> {
        // If there is no content, reading the role has already reported why.
        let Ok(directory) = directory_of(role) else { return Ok(()) };
        let Some(body) = self.manifest.bodies.get(&directory).cloned() else { return Ok(()) };
        self.check_role(role, &body);
        self.state().roles.push(role.clone());
        if !self.is_on_this_host(role)? || self.is_skipped(role, None) {
            let mut state = self.state();
            state.skipped_roles.insert(role.id.clone());
            state.empty_roles.push(role.clone());
            return Ok(());
        }
        let (mut instances, taint) = self.instances_of(role)?;
        let skipped = instances.extract_if(.., |(_, member)| {
            member.is_some() && self.is_skipped(role, member.as_ref())
        });
        let skipped: Vec<ResourceId> = skipped.map(|(id, _)| id).collect();
        self.state().skipped_roles.extend(skipped);
        let is_certain = |(_, member): &RoleInstance| self.is_certain(role, member.as_ref());
        if !body.systems.is_empty() && instances.iter().any(is_certain) {
            self.state().systems.insert(role.id.to_string(), body.systems.clone());
        }
        // A host that chooses the instances also decides if their resources exist, and what the
        // outputs are.
        let host_decides = (taint != Taint::None).then(|| {
            self.expression_keeping_marks(
                &Value::bool(true).marked(&Marks::tainted(taint)),
                &role.span,
            )
        });
        let guarded = host_decides.clone().map(|condition| with_condition(role, condition));
        let role = guarded.as_ref().unwrap_or(role);
        if instances.is_empty() {
            self.state().empty_roles.push(role.clone());
        }
        for (id, member) in &instances {
            totals.roles += 1;
            totals.items +=
                body.resources.len() + body.roles.len() + body.locals.len() + body.variables.len();
            // Each instance copies the expressions of the role.
            let spent = self.spend(1 + body.sources.bytes() / BYTES_PER_STEP, &role.span);
            totals.is_over_limit =
                spent.is_err() || totals.roles > MAX_ROLES || totals.items > MAX_ITEMS_FROM_ROLES;
            spent?;
            if totals.is_over_limit {
                let limits = format!(
                    "{MAX_ROLES} roles, or {MAX_ITEMS_FROM_ROLES} resources and values in them"
                );
                return Err(EvaluationError::fatal(
                    &role.span,
                    format!("the manifest has more than {limits}"),
                ));
            }
            self.inline(role, id, member.as_ref(), &body, rest);

            if BuiltinRole::in_directory(&directory).is_some() {
                let given = body.variables.iter().filter(|(name, variable)| {
                    !variable.sensitive && role.attributes.contains_key(name.as_str())
                });
                let names = given.map(|(name, _)| name.clone()).collect();
                self.state().builtin_roles.insert(id.clone(), names);
            }
        }
        if let Repetition::Group(expression) = &role.repetition {
            let node = |kind| Expression::new(kind, &expression.span);
            let text = |text: &str| node(ExpressionKind::Literal(text.into()));
            let outputs = |id: &ResourceId| {
                let names = body.locals.keys().filter_map(|name| name.strip_prefix(&output("")));
                let value = |name| node(ExpressionKind::Local(local_of(id, &output(name))));
                node(ExpressionKind::Object(names.map(|name| (text(name), value(name))).collect()))
            };
            let all = instances
                .iter()
                .filter_map(|(id, member)| Some((text(&member.as_ref()?.name), outputs(id))))
                .collect();
            let mut all = node(ExpressionKind::Object(all));
            if let Some(condition) = host_decides {
                let [condition, then, otherwise] = [condition, all, text("")].map(Box::new);
                all = node(ExpressionKind::If { condition, then, otherwise });
            }
            Arc::make_mut(&mut self.manifest).locals.insert(local_of(&role.id, &output("")), all);
        }
        Ok(())
    }

    /// Returns true if the `control` of a role is certainly false. Its resources report any error in it.
    fn is_skipped(&self, role: &Declaration, member: Option<&ForEachMember>) -> bool {
        let Some(gate) = &role.meta.control else { return false };
        let has_value = |condition: &Option<Expression>, wanted| {
            condition
                .as_ref()
                .is_some_and(|condition| self.early_truth(condition, member) == Some(wanted))
        };
        has_value(&gate.if_, false) || has_value(&gate.unless, true)
    }

    /// Returns true unless only the node can decide the `control` of a role that is not skipped.
    fn is_certain(&self, role: &Declaration, member: Option<&ForEachMember>) -> bool {
        let mut conditions =
            role.meta.control.iter().flat_map(|gate| gate.if_.iter().chain(&gate.unless));
        conditions.all(|condition| self.early_truth(condition, member).is_some())
    }

    /// Returns the value of a condition, if it is already known.
    fn early_truth(&self, condition: &Expression, member: Option<&ForEachMember>) -> Option<bool> {
        let reported = self.state().diagnostics.len();
        let value = self.early_value(&with_member(condition, member), &Repetition::Single);
        let mut state = self.state();
        // The condition may read an output of a role that is not added yet.
        if value.is_err() || state.diagnostics.len() > reported {
            state.diagnostics.truncate(reported);
            state.locals.clear();
            state.groups.clear();
            return None;
        }
        let value = value.ok()?;
        match value.data() {
            ValueData::Bool(truth) if !value.marks().is_sensitive() => Some(*truth),
            _ => None,
        }
    }

    /// Returns false if the role has `on`, and that names neither this host nor one of its labels.
    fn is_on_this_host(&self, role: &Declaration) -> Result<bool, EvaluationError> {
        let Some(ManifestAttribute { value: on, .. }) =
            role.attributes.get(ON_ATTRIBUTE).map(|attribute| &**attribute)
        else {
            return Ok(true);
        };
        let words = |expression: &Expression| {
            let value = self.early_value(expression, &Repetition::Single)?;
            let word = |item: &Value| match item.data() {
                ValueData::Text(text) if !item.marks().is_sensitive() => Some(text.to_string()),
                _ => None,
            };
            Ok::<Option<Vec<String>>, EvaluationError>(match value.data() {
                ValueData::List(items) => items.iter().map(word).collect(),
                _ => word(&value).map(|word| vec![word]),
            })
        };
        let Some(wanted) = words(on)? else {
            let summary = "`on` must be the name of a group or of a host, or a list of them";
            return Err(EvaluationError::fatal(&on.span, summary));
        };
        let hosts = &self.manifest.names.hosts;
        let labels = hosts.values().filter_map(|host| host["labels"].as_array()).flatten();
        let known: Vec<&str> =
            labels.filter_map(Json::as_str).chain(hosts.keys().map(String::as_str)).collect();
        for name in
            wanted.iter().filter(|name| !known.is_empty() && !known.contains(&name.as_str()))
        {
            let warning = Diagnostic::error(&on.span, format!("no host is in the group `{name}`"))
                .into_warning();
            self.add(warning.hint(suggest::did_you_mean(name, known.iter().copied())));
        }
        let of_host = |member| {
            words(&Expression::new(ExpressionKind::Variable(host_member(member)), &on.span))
        };
        // While somebody edits the manifest, the host is unknown.
        let (Some(name), Some(labels)) = (of_host("name")?, of_host("labels")?) else {
            return Ok(true);
        };
        Ok(name.iter().chain(&labels).any(|label| wanted.contains(label)))
    }

    /// Reports variables that the role does not have or that are missing, and unsupported content.
    fn check_role(&self, role: &Declaration, body: &Manifest) {
        let id = &role.id;
        for (name, attribute) in role
            .attributes
            .iter()
            .filter(|(name, _)| ![SOURCE_ATTRIBUTE, ON_ATTRIBUTE].contains(&name.as_str()))
        {
            if !body.variables.contains_key(name) {
                let error = Diagnostic::error(
                    &attribute.name_span,
                    format!("`{id}` has no variable `{name}`"),
                );
                let advice =
                    if ["hosts", "when", "tags", "become", "depends_on"].contains(&name.as_str()) {
                        crate::other_tools::advice_for_attribute("", name)
                    } else {
                        None
                    };
                let hint = advice
                    .or_else(|| suggest::one_of(name, body.variables.keys().map(String::as_str)));
                self.add(error.hint(hint));
            }
        }
        for (name, variable) in &body.variables {
            if [SOURCE_ATTRIBUTE, ON_ATTRIBUTE, FOR_EACH].contains(&name.as_str()) {
                let error = Diagnostic::error(
                    &variable.span,
                    format!("a variable of a role cannot be called `{name}`"),
                );
                self.add(error.hint("choose another name: the attribute of a `role` block has a meaning of its own".to_owned()));
            }
            if !variable.has_default && !variable.has_errors && !role.attributes.contains_key(name)
            {
                let error =
                    Diagnostic::error(&role.span, format!("`{id}` needs the variable `{name}`"));
                self.add(error.related(&variable.span, "declared here"));
            }
        }
        for block in role.blocks.iter() {
            let error = Diagnostic::error(
                &block.span,
                format!("a role cannot contain the block `{}`", block.name),
            );
            self.add(
                error.hint(format!(
                    "to set a variable to an object, write `{} = {{ … }}`",
                    block.name
                )),
            );
        }
        if role.meta.provider.is_some() || !role.meta.health.is_empty() {
            let error = Diagnostic::error(
                &role.span,
                "the `meta` block of a role cannot contain `provider` and `health`",
            );
            self.add(error.hint("set them in the resources of the role".to_owned()));
        }
    }

    fn instances_of(
        &self,
        role: &Declaration,
    ) -> Result<(Vec<RoleInstance>, Taint), EvaluationError> {
        let Repetition::Group(expression) = &role.repetition else {
            return Ok((vec![(role.id.clone(), None)], Taint::None));
        };
        let for_each = self.early_value(expression, &Repetition::Single)?;
        let instance = |(key, value): (String, Value)| match role.id.instance(&key) {
            Ok(id) => Ok((id, Some(self.member((key, value), &expression.span)))),
            Err(_) => Err(EvaluationError::fatal(
                &expression.span,
                "a key of `for_each` is empty or too long",
            )),
        };
        let instances = for_each_members(&for_each, &expression.span)?
            .into_iter()
            .map(instance)
            .collect::<Result<_, _>>()?;
        Ok((instances, taint_of_keys(&for_each)))
    }

    /// Adds one instance of a role to the manifest.
    fn inline(
        &mut self,
        role: &Declaration,
        id: &ResourceId,
        member: Option<&ForEachMember>,
        body: &Manifest,
        rest: &mut VecDeque<Declaration>,
    ) {
        let MetaBlock { require, before, notify, notify_role, subscribe, subscribe_role, .. } =
            &role.meta;
        let orders: usize = [require, before, notify, notify_role, subscribe, subscribe_role]
            .map(Vec::len)
            .iter()
            .sum();
        if let Err(failure) =
            self.spend(orders * (body.resources.len() + body.roles.len()), &role.span)
        {
            self.report(failure);
            return;
        }
        let mut too_long = Vec::new();
        let mut declare = |one: &Declaration| {
            let declared = resource_in_role(one, id, role, member);
            if declared.is_none() {
                too_long.push(Diagnostic::error(
                    &one.span,
                    format!("the address of `{}` in `{id}` is too long", one.id),
                ));
            }
            declared
        };
        rest.extend(body.roles.iter().filter_map(&mut declare));
        let resources: Vec<Declaration> = body.resources.iter().filter_map(&mut declare).collect();
        let manifest = Arc::make_mut(&mut self.manifest);
        for resource in resources {
            manifest.indices.insert(resource.id.clone(), manifest.resources.len());
            manifest.resources.push(resource);
        }
        let local = |(name, value): (&String, &Expression)| {
            let mut value = qualify_role_names(value, id).map_leaves(&mut |leaf| match leaf {
                // An invalid value of a variable: the message names the role that got it.
                ExpressionKind::Fail(message) => ExpressionKind::Fail(format!("`{id}`: {message}")),
                leaf => leaf,
            });
            if let Some((variable, _)) =
                name.strip_prefix("validation.").and_then(|rest| rest.split_once('.'))
                && let ExpressionKind::If { otherwise: failure, .. } = &mut value.kind
            {
                failure.span = role
                    .attributes
                    .get(variable)
                    .map_or(&role.span, |attribute| &attribute.name_span)
                    .clone();
            }
            (local_of(id, name), value)
        };
        let locals = body.locals.iter().map(local);
        manifest.locals.extend(locals);
        for (name, variable) in &body.variables {
            let argument =
                role.attributes.get(name).map(|attribute| with_member(&attribute.value, member));
            let local = local_of(id, &parameter(name));
            let missing = (!variable.has_default)
                .then(|| Expression::new(ExpressionKind::Hole, &variable.span));
            manifest.locals.extend(argument.or(missing).map(|value| (local.clone(), value)));
            manifest.parameters.insert(local, variable.clone());
        }
        too_long.into_iter().for_each(|error| self.add(error));
    }
}

/// Moves each error inside a built-in role, which no user can edit, to the variable in the `role` block that has caused it.
pub(super) fn point_to_role_blocks(
    roles: &[Declaration],
    Diagnostics { list, sources }: &mut Diagnostics,
) {
    let is_error = |message: &Diagnostic| message.severity == DiagnosticSeverity::Error;
    let explained: Vec<_> = list
        .iter()
        .filter(|message| is_error(message))
        .filter_map(|error| error.span.clone())
        .collect();
    list.retain_mut(|error| {
        let Some(span) = error
            .span
            .clone()
            .filter(|span| is_error(error) && span.file.starts_with(BUILTIN_ROLE_PREFIX))
        else {
            return true;
        };
        let is_of_file = |role: &&Declaration| {
            directory_of(role).is_ok_and(|directory| span.file.starts_with(&(directory + "/")))
        };
        let mut blocks: Vec<_> = roles.iter().filter(is_of_file).collect();
        if blocks.len() > 1 {
            blocks.retain(|role| {
                error
                    .notes
                    .iter()
                    .chain([&error.summary])
                    .any(|text| text.contains(&format!("`{}.", role.id)))
            });
        }
        let ([role], Some(source)) = (&blocks[..], sources.get(&span.file)) else { return true };
        let above = (1..span.line)
            .rev()
            .map(|number| source.line(number))
            .take_while(|line| !line.starts_with('}'));
        let lines = [source.line(span.line)]
            .into_iter()
            .chain(above.filter(|line| line.contains(FOR_EACH)));
        let mut names = lines
            .flat_map(|line| line.split("var.").skip(1))
            .filter_map(|rest| rest.split(|c: char| !c.is_alphanumeric() && c != '_').next());
        error.span = Some(
            names
                .find_map(|name| role.attributes.get(name))
                .map_or(&role.span, |attribute| &attribute.name_span)
                .clone(),
        );
        // The role's own validation says it better.
        role.attributes.values().all(|attribute| !explained.contains(&attribute.name_span))
    });
}

/// Returns the role with one more condition in `control`.
fn with_condition(role: &Declaration, condition: Expression) -> Declaration {
    let Gate { if_, unless } = role.meta.control.as_deref().cloned().unwrap_or_default();
    let control =
        Some(Arc::new(Gate { if_: join_conditions(if_, Some(condition), Operator::And), unless }));
    Declaration { meta: MetaBlock { control, ..role.meta.clone() }, ..role.clone() }
}

/// Replaces roles in `require` and similar lists by their resources. `may_add` gets the number of
/// new orders.
pub(super) fn expand_role_relations(
    resources: &mut [Declaration],
    may_add: impl Fn(usize, &SourceSpan) -> bool,
) {
    let ids: Vec<ResourceId> = resources.iter().map(|resource| resource.id.clone()).collect();
    let mut known: BTreeMap<ResourceId, Vec<ResourceId>> = BTreeMap::new();
    let mut take = |own: &ResourceId, list: &mut Vec<(ResourceId, SourceSpan)>| {
        let roles: Vec<_> = list.extract_if(.., |(id, _)| id.is_role()).collect();
        let mut found = Vec::new();
        for (role, span) in roles {
            let members = known.entry(role).or_insert_with_key(|role| {
                ids.iter().filter(|id| id.is_in(role) || *id == role).cloned().collect()
            });
            if !may_add(members.len(), &span) {
                break;
            }
            found.extend(
                members.iter().filter(|id| *id != own).map(|id| (id.clone(), span.clone())),
            );
        }
        found
    };
    for Declaration { id, meta, .. } in resources {
        for list in
            [&mut meta.require, &mut meta.before, &mut meta.subscribe, &mut meta.subscribe_role]
        {
            let found = take(id, list);
            list.extend(found);
        }
        let notified = [take(id, &mut meta.notify), take(id, &mut meta.notify_role)].concat();
        meta.notify_role.extend(notified);
    }
}

/// Returns a resource of a role as a part of the manifest. `None` if its address would be too long.
fn resource_in_role(
    one: &Declaration,
    id: &ResourceId,
    role: &Declaration,
    member: Option<&ForEachMember>,
) -> Option<Declaration> {
    let attributes = |attributes: &AttributeMap| {
        let attribute = |attribute: &ManifestAttribute| {
            Box::new(ManifestAttribute {
                name_span: attribute.name_span.clone(),
                value: qualify_role_names(&attribute.value, id),
            })
        };
        attributes.iter().map(|(name, value)| (name.clone(), attribute(value))).collect()
    };
    let block = |block: &ManifestBlock| ManifestBlock {
        for_each: block.for_each.as_ref().map(|expression| qualify_role_names(expression, id)),
        attributes: attributes(&block.attributes),
        ..block.clone()
    };
    let repetition = match &one.repetition {
        Repetition::Group(expression) => Repetition::Group(qualify_role_names(expression, id)),
        other => other.clone(),
    };
    Some(Declaration {
        id: one.id.within(id).ok()?,
        repetition,
        attributes: Arc::new(attributes(&one.attributes)),
        blocks: Arc::new(one.blocks.iter().map(block).collect()),
        meta: meta_in_role(&one.meta, id, &role.meta, member),
        ..one.clone()
    })
}

/// Returns the `meta` block of a resource, with what the one of its role adds.
fn meta_in_role(
    own: &MetaBlock,
    id: &ResourceId,
    outer: &MetaBlock,
    member: Option<&ForEachMember>,
) -> MetaBlock {
    let related = |own: &[(ResourceId, SourceSpan)], outer: &[(ResourceId, SourceSpan)]| {
        let own =
            own.iter().filter_map(|(other, span)| Some((other.within(id).ok()?, span.clone())));
        own.chain(outer.iter().cloned()).collect()
    };
    let computed = own
        .computed
        .iter()
        .map(|(relation, expression)| (*relation, qualify_role_names(expression, id)));
    let outer_computed = outer
        .computed
        .iter()
        .map(|(relation, expression)| (*relation, with_member(expression, member)));
    let gate = |gate: &Gate, change: &dyn Fn(&Expression) -> Expression| {
        [gate.if_.as_ref().map(change), gate.unless.as_ref().map(change)]
    };
    let [inner_if, inner_unless] = own
        .control
        .as_ref()
        .map(|own| gate(own, &|condition| qualify_role_names(condition, id)))
        .unwrap_or_default();
    let [outer_if, outer_unless] = outer
        .control
        .as_ref()
        .map(|outer| gate(outer, &|condition| with_member(condition, member)))
        .unwrap_or_default();
    let if_ = join_conditions(outer_if, inner_if, Operator::And);
    let unless = join_conditions(outer_unless, inner_unless, Operator::Or);
    MetaBlock {
        require: related(&own.require, &outer.require),
        before: related(&own.before, &outer.before),
        subscribe: related(&own.subscribe, &[]),
        notify: related(&own.notify, &outer.notify),
        notify_role: related(&own.notify_role, &outer.notify_role),
        subscribe_role: related(
            &own.subscribe_role,
            &[outer.subscribe.as_slice(), &outer.subscribe_role].concat(),
        ),
        computed: Arc::new(computed.chain(outer_computed).collect()),
        health: own
            .health
            .iter()
            .map(|(health, command)| {
                // The user of a role has no other way to give its checks more time.
                let mut health = health.clone();
                health.timeout_ms = health.timeout_ms.max(outer.timeout_ms.unwrap_or_default());
                (health, qualify_role_names(command, id))
            })
            .collect(),
        timeout_ms: own.timeout_ms.or(outer.timeout_ms),
        control: (if_.is_some() || unless.is_some()).then(|| Arc::new(Gate { if_, unless })),
        removed: own.removed.or(outer.removed),
        replace: own.replace.or(outer.replace),
        adopt: own.adopt.or(outer.adopt),
        reboot: own.reboot.or(outer.reboot),
        needs: &own.needs | &outer.needs,
        tags: &own.tags | &outer.tags,
        ..own.clone()
    }
}

/// Returns an expression of a role with the names that its parts have in the manifest.
fn qualify_role_names(expression: &Expression, role: &ResourceId) -> Expression {
    let within = |id: ResourceId| id.within(role).unwrap_or(id);
    expression.clone().map_leaves(&mut |leaf| match leaf {
        // Names with a dot, such as `host.name`, mean the same everywhere.
        ExpressionKind::Variable(name) if !name.contains('.') => {
            ExpressionKind::Local(local_of(role, &parameter(&name)))
        }
        ExpressionKind::Local(name) => ExpressionKind::Local(local_of(role, &name)),
        ExpressionKind::Export { resource, attribute } => {
            ExpressionKind::Export { resource: within(resource), attribute }
        }
        ExpressionKind::Address(id) => ExpressionKind::Address(within(id)),
        ExpressionKind::Group(id) => ExpressionKind::Group(within(id)),
        leaf => leaf,
    })
}

/// Replaces `each` in an expression of a block with `for_each`.
pub(super) fn with_member(expression: &Expression, member: Option<&ForEachMember>) -> Expression {
    let Some(ForEachMember { key, value, .. }) = member else { return expression.clone() };
    expression.clone().map_leaves(&mut |leaf| match leaf {
        ExpressionKind::Each(EachPart::Key) => key.clone(),
        ExpressionKind::Each(EachPart::Value) => value.clone(),
        leaf => leaf,
    })
}
