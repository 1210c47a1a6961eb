//! Parses `resource` blocks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use hcl_edit::Span;
use hcl_edit::expr::{Expression as Hcl, TraversalOperator};
use hcl_edit::structure::{Attribute, Block, BlockLabel, Structure};
use runtime_language::blocks::{AllowedNames, BlockContent};
use runtime_language::diagnostic::Diagnostic;
use runtime_language::names::{DeclaredNames, RESERVED};
use runtime_language::{Lowering, role_address};
use runtime_model::catalog::{MAX_TIMEOUT_MS, Removed};
use runtime_model::description::{LABEL_RULE, is_label};
use runtime_model::expression::{Expression, ExpressionKind, Operator, SourceSpan};
use runtime_model::ids::{ProviderName, ResourceId};
use runtime_model::instance_key::FOR_EACH;
use runtime_model::selection::is_tag;
use runtime_model::units;
use serde_json::Value as Json;

use super::reader::ManifestReader;
use super::{Declaration, Gate, ManifestAttribute, ManifestBlock, MetaBlock, Relation, Repetition};

pub(super) const META_NAMES: AllowedNames = AllowedNames {
    block: "a `meta` block",
    attributes: &[
        "require",
        "before",
        "subscribe",
        "notify",
        "timeout",
        "provider",
        "removed",
        "replace",
        "adopt",
        "reboot",
        "needs",
        "tags",
    ],
    blocks: &["control", "precondition", "health"],
    later: &[],
};

pub(super) const CONTROL_NAMES: AllowedNames = AllowedNames {
    block: "a `control` block",
    attributes: &["if", "unless"],
    blocks: &[],
    later: &[],
};

/// Joins two conditions that may be missing.
pub(super) fn join_conditions(
    left: Option<Expression>,
    right: Option<Expression>,
    operator: Operator,
) -> Option<Expression> {
    match (left, right) {
        (Some(left), Some(right)) => {
            let span = right.span.clone();
            Some(Expression::new(
                ExpressionKind::Binary { operator, left: Box::new(left), right: Box::new(right) },
                &span,
            ))
        }
        (left, right) => left.or(right),
    }
}

impl ManifestReader<'_> {
    /// Parses a resource block with a valid header.
    pub(super) fn resource(
        &mut self,
        block: &Block,
        id: ResourceId,
        names: &DeclaredNames,
    ) -> Declaration {
        let span = self.header(block);
        let type_span = self.span(block.labels.first().and_then(Span::span));
        let mut attributes = BTreeMap::new();
        let mut blocks = Vec::new();
        let mut repetition = Repetition::Single;
        let mut meta: Option<&Block> = None;
        for structure in block.body.iter() {
            match structure {
                Structure::Attribute(attribute) if attribute.key.as_str() == FOR_EACH => {
                    repetition = Repetition::Group(self.top_level_value(attribute, names));
                }
                Structure::Attribute(attribute) => {
                    attributes.insert(
                        attribute.key.as_str().to_owned(),
                        self.attribute(attribute, &id, names, false),
                    );
                }
                Structure::Block(inner) if inner.ident.as_str() == "meta" => match meta
                    .replace(inner)
                {
                    None => {
                        self.labels::<0>(inner);
                    }
                    Some(first) => {
                        let second = self.header(inner);
                        let first = self.header(first);
                        let error =
                            Diagnostic::error(&second, format!("duplicate `meta` block in `{id}`"));
                        self.errors.push(error.related(&first, "first defined here"));
                    }
                },
                Structure::Block(inner) if inner.ident.as_str() == "dynamic" => {
                    let name = inner.labels.first().map_or("NAME", BlockLabel::as_str);
                    let span = self.header(inner);
                    let error = self.error(&span, "a resource cannot contain the block `dynamic`");
                    error.hint = Some(format!(
                        "write `{name} {{ for_each = … }}`, with the attributes in the same block"
                    ));
                }
                Structure::Block(inner) => blocks.push(self.child_block(inner, &id, names)),
            }
        }
        if let Some(on) = attributes.get(super::roles::ON_ATTRIBUTE)
            && id.is_role()
            && names.is_from_git
        {
            self.error(&on.name_span, "a role from git cannot choose hosts with `on`");
        }
        let meta = meta.map(|meta| self.meta(meta, &id, names)).unwrap_or_default();
        let attributes = Arc::new(attributes);
        let blocks = Arc::new(blocks);
        Declaration { id, span, type_span, repetition, attributes, blocks, meta }
    }

    /// Parses a child block. Its resource type decides later whether the block is allowed.
    pub(super) fn child_block(
        &mut self,
        block: &Block,
        id: &ResourceId,
        names: &DeclaredNames,
    ) -> ManifestBlock {
        let name = block.ident.as_str();
        let for_each = block
            .body
            .get_attribute(FOR_EACH)
            .map(|attribute| self.expression(&attribute.value, id, names));
        let mut attributes = BTreeMap::new();
        for structure in block.body.iter() {
            match structure {
                Structure::Attribute(attribute) if attribute.key.as_str() == FOR_EACH => {}
                Structure::Attribute(attribute) => {
                    attributes.insert(
                        attribute.key.as_str().to_owned(),
                        self.attribute(attribute, id, names, for_each.is_some()),
                    );
                }
                Structure::Block(inner) => self.nested_block(inner, name),
            }
        }
        let labels: Vec<_> = block.labels.iter().map(|label| self.label(label)).collect();
        if let Some((_, span)) = labels.first()
            && for_each.is_some()
        {
            let error = self.error(span, "a block with `for_each` cannot have a label");
            error.hint = Some("remove the label: each block gets its key as label".to_owned());
        }
        ManifestBlock {
            name: name.to_owned(),
            labels,
            span: self.header(block),
            for_each,
            attributes,
            is_shared: false,
        }
    }

    fn label(&mut self, label: &BlockLabel) -> (String, SourceSpan) {
        let span = self.span(label.span());
        if !is_label(label.as_str()) {
            self.error(&span, "invalid block label").hint = Some(LABEL_RULE.to_owned());
        }
        (label.as_str().to_owned(), span)
    }

    fn nested_block(&mut self, block: &Block, outer: &str) {
        let span = self.header(block);
        let name = block.ident.as_str();
        let error = self.error(&span, format!("the block `{outer}` cannot contain blocks"));
        error.label = "only attributes are allowed here".to_owned();
        error.hint = Some(match name {
            "meta" => "move `meta { … }` to the resource itself".to_owned(),
            _ => format!("to set an attribute to an object, write `{name} = {{ … }}`"),
        });
    }

    /// Parses an attribute of the resource type. Its value may contain resource addresses.
    /// `repeated` is true in a block with `for_each`.
    fn attribute(
        &mut self,
        attribute: &Attribute,
        id: &ResourceId,
        names: &DeclaredNames,
        repeated: bool,
    ) -> Box<ManifestAttribute> {
        let mut lowering = Lowering::new(self.source, names);
        lowering.within(id);
        if repeated {
            lowering.accept_each();
        }
        let value = lowering.attribute(&attribute.value);
        self.errors.extend(lowering.into_errors());
        Box::new(ManifestAttribute { name_span: self.span(attribute.key.span()), value })
    }

    fn expression(
        &mut self,
        expression: &Hcl,
        id: &ResourceId,
        names: &DeclaredNames,
    ) -> Expression {
        let mut lowering = Lowering::new(self.source, names);
        lowering.within(id);
        let lowered = lowering.root(expression);
        self.errors.extend(lowering.into_errors());
        lowered
    }

    fn meta(&mut self, block: &Block, id: &ResourceId, names: &DeclaredNames) -> MetaBlock {
        let found = self.content(&block.body, &META_NAMES);
        let mut meta = MetaBlock {
            timeout_ms: self.timeout(&found),
            control: found
                .blocks
                .get("control")
                .map(|control| Arc::new(self.control(control, id, names))),
            provider: self.provider(&found),
            health: block
                .body
                .get_blocks("health")
                .filter_map(|block| {
                    let (health, command) = self.health(block)?;
                    Some((health, self.expression(command, id, names)))
                })
                .collect(),
            replace: self.flag(&found, "replace"),
            adopt: self.flag(&found, "adopt"),
            reboot: self.flag(&found, "reboot"),
            needs: self.needs(&found),
            tags: self.tags(&found),
            removed: self.removed(&found),
            ..MetaBlock::default()
        };
        for precondition in block.body.get_blocks("precondition") {
            let Some(assertion) = self.assertion(precondition, |reader, condition| {
                reader.expression(&condition.value, id, names)
            }) else {
                continue;
            };
            // It becomes the last part of `if`, so it is tested only if neither condition skips the
            // resource.
            let Gate { if_, unless } = meta.control.as_deref().cloned().unwrap_or_default();
            let if_ = join_conditions(
                if_,
                join_conditions(unless.clone(), Some(assertion), Operator::Or),
                Operator::And,
            );
            meta.control = Some(Arc::new(Gate { if_, unless }));
        }
        for relation in Relation::ALL {
            self.addresses(&found, relation, id, names, &mut meta);
        }
        meta
    }

    fn control(&mut self, block: &Block, id: &ResourceId, names: &DeclaredNames) -> Gate {
        let found = self.content(&block.body, &CONTROL_NAMES);
        if found.attributes.is_empty() {
            let span = self.header(block);
            self.error(&span, "a `control` block needs `if` or `unless`");
        }
        let mut condition = |name| {
            found.attributes.get(name).map(|attribute| self.expression(&attribute.value, id, names))
        };
        Gate { if_: condition("if"), unless: condition("unless") }
    }

    pub(super) fn removed(&mut self, found: &BlockContent<'_>) -> Option<Removed> {
        let parse = |json: &Json| Removed::parse(json.as_str()?);
        self.constant_as(found, "removed", "`\"keep\"` or `\"delete\"`", parse)
            .map(|(removed, _)| removed)
    }

    fn needs(&mut self, found: &BlockContent<'_>) -> BTreeSet<runtime_model::rehearsal::Facility> {
        let expected = "a list with `\"device\"`, `\"kernel\"` or `\"network\"`";
        self.constant_as(found, "needs", expected, |json| serde_json::from_value(json.clone()).ok())
            .map(|(needs, _)| needs)
            .unwrap_or_default()
    }

    fn tags(&mut self, found: &BlockContent<'_>) -> BTreeSet<String> {
        let tag = |json: &Json| json.as_str().filter(|text| is_tag(text)).map(str::to_owned);
        let expected = "a list of words with letters, digits, `_` and `-`";
        self.constant_as(found, "tags", expected, |json| json.as_array()?.iter().map(tag).collect())
            .map(|(tags, _)| tags)
            .unwrap_or_default()
    }

    pub(super) fn flag(&mut self, found: &BlockContent<'_>, name: &str) -> Option<bool> {
        self.constant_as(found, name, "`true` or `false`", Json::as_bool).map(|(value, _)| value)
    }

    fn provider(&mut self, found: &BlockContent<'_>) -> Option<(ProviderName, SourceSpan)> {
        let (text, span) = self.text(found, "provider")?;
        match text.parse() {
            Ok(name) => Some((name, span)),
            Err(error) => {
                self.error(&span, error.to_string());
                None
            }
        }
    }

    fn timeout(&mut self, found: &BlockContent<'_>) -> Option<u64> {
        let (text, span) = self.text(found, "timeout")?;
        let parsed = units::milliseconds(&text).filter(|ms| (1..=MAX_TIMEOUT_MS).contains(ms));
        if parsed.is_none() {
            let error = self.error(&span, "`timeout` must be a duration from 1 ms to 24 h");
            error.hint = Some(
                "write a whole number and a unit, `ms`, `s`, `m` or `h`: `\"90s\"`".to_owned(),
            );
        }
        parsed
    }

    /// Parses a list of addresses, or a single one.
    fn addresses(
        &mut self,
        found: &BlockContent<'_>,
        relation: Relation,
        id: &ResourceId,
        names: &DeclaredNames,
        meta: &mut MetaBlock,
    ) {
        let name = relation.as_str();
        let Some(attribute) = found.attributes.get(name) else { return };
        let items: Vec<&Hcl> = match &attribute.value {
            Hcl::Array(items) => items.iter().collect(),
            single => vec![single],
        };
        for item in items {
            if is_computed(item, names) {
                let mut lowering = Lowering::new(self.source, names);
                lowering.within(id);
                lowering.accept_roles();
                let named = lowering.attribute(item);
                self.errors.extend(lowering.into_errors());
                Arc::make_mut(&mut meta.computed).push((relation, named));
                continue;
            }
            let Some((address, span)) = self.address(item, relation, names) else { continue };
            let addresses = meta.related(relation);
            if address == *id {
                self.error(&span, format!("`{id}` refers to itself in `{name}`"));
            } else if let Some((_, first)) =
                addresses.iter().find(|(earlier, _)| *earlier == address)
            {
                let error =
                    Diagnostic::error(&span, format!("duplicate address `{address}` in `{name}`"));
                self.errors.push(error.related(first, "first defined here"));
            } else {
                addresses.push((address, span));
            }
        }
    }

    fn address(
        &mut self,
        expression: &Hcl,
        relation: Relation,
        names: &DeclaredNames,
    ) -> Option<(ResourceId, SourceSpan)> {
        let span = self.span(expression.span());
        if names.refers_to_invalid(expression) {
            return None;
        }
        let Some(address) = parse_address(expression) else {
            self.errors.push(relation.not_an_address_error(&span));
            return None;
        };
        if !names.has_resource(&address) {
            self.errors.push(names.unknown_resource(&span, &address));
            return None;
        }
        Some((address, span))
    }
}

/// Returns true if an item must be evaluated to get its addresses, such as a `for_each` group or a
/// condition.
fn is_computed(item: &Hcl, names: &DeclaredNames) -> bool {
    match item {
        Hcl::Traversal(_) if names.refers_to_invalid(item) => false,
        Hcl::Traversal(_) => {
            parse_address(item).is_none_or(|id| !id.is_role() && names.groups.contains(&id))
        }
        Hcl::Conditional(_) | Hcl::ForExpr(_) | Hcl::FuncCall(_) | Hcl::Parenthesis(_) => true,
        _ => false,
    }
}

/// Parses `TYPE.NAME`, `TYPE["NAME"]`, `role.NAME` or `role.NAME["KEY"]`. Other reserved names such
/// as `each` are not addresses.
fn parse_address(expression: &Hcl) -> Option<ResourceId> {
    let Hcl::Traversal(traversal) = expression else { return None };
    let Hcl::Variable(type_name) = &traversal.expr else { return None };
    if type_name.as_str() == "role" {
        return role_address(traversal);
    }
    if RESERVED.contains(&type_name.as_str()) {
        return None;
    }
    let [step] = traversal.operators.as_slice() else { return None };
    let name = match step.value() {
        TraversalOperator::GetAttr(name) => name.as_str(),
        TraversalOperator::Index(Hcl::String(name)) => name.as_str(),
        _ => return None,
    };
    Some(ResourceId { type_name: type_name.as_str().parse().ok()?, name: name.parse().ok()? })
}
