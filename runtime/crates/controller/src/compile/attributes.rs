//! Attributes of one declaration, as its module reads them. The marks of every value that is read
//! apply to the result, regardless of what the module does with the value.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;

use runtime_engine::{ChildBlock, ParameterError, Parameters};
use runtime_language::diagnostic::Diagnostic;
use runtime_language::evaluate::{has_controller_secret, secret_selection_error};
use runtime_language::slots::{RevealError, SlotPath, SlotValues};
use runtime_language::value::{FileUse, Marks, Taint, Value, ValueData, ValueError};
use runtime_language::{address_hint, slots};
use runtime_model::attribute_path::AttributePath;
use runtime_model::description::{Attribute, AttributeType, BlockKind, holds_reserved_key};
use runtime_model::expression::{Expression, ExpressionKind, MAX_EXPRESSION_DEPTH, SourceSpan};
use runtime_model::ids::{ResourceId, SecretSlot};
use runtime_model::secret::{SecretValue, Secrets};
use serde_json::Value as Json;

use super::Compiler;
use super::cached::AttributeRead;
use super::exports::ExportScope;
use super::origins::Origins;
use crate::manifest::{Declaration, DeclarationPart, EvaluationStack};

/// Attribute by which a resource declares its content as sensitive.
const SENSITIVE_ATTRIBUTE: &str = "sensitive";

/// Attributes of a declaration or of one of its child blocks. Each is evaluated when it is read.
pub(super) struct DeclaredAttributes {
    scope: ExportScope,
    id: ResourceId,
    part: DeclarationPart,
    stack: EvaluationStack,
    reads: Rc<ReadRecord>,
}

/// Record of all reads in one declaration, including its child blocks.
#[derive(Default)]
struct ReadRecord {
    marks: RefCell<Marks>,
    /// Resources that the values came from, each with the attribute that reads it.
    origins: RefCell<Origins>,
    /// First attribute that was read and is known only on the node.
    deferred: RefCell<Option<(DeclarationPart, String)>>,
    failed: Cell<bool>,
    /// Sensitive values that the module received as slots.
    slots: RefCell<SlotValues>,
    /// First read of each attribute that is set, in order. `None` unless they are recorded, and
    /// after a value that the controller does not know.
    values: RefCell<Option<Vec<AttributeRead>>>,
}

impl DeclaredAttributes {
    /// Creates a reader for the declaration's own attributes.
    pub(super) fn new(scope: ExportScope, id: ResourceId, stack: EvaluationStack) -> Rc<Self> {
        Rc::new(Self { scope, id, part: DeclarationPart::Own, stack, reads: Rc::default() })
    }

    /// Returns a reader for another part of the declaration. Both share one record.
    pub(super) fn for_part(&self, part: DeclarationPart) -> Rc<Self> {
        let scope = self.scope.clone();
        let id = self.id.clone();
        let stack = self.stack.clone();
        Rc::new(Self { scope, id, part, stack, reads: Rc::clone(&self.reads) })
    }

    /// Records the values that are read from now on.
    pub(super) fn record_reads(&self) {
        self.reads.values.replace(Some(Vec::new()));
    }

    /// Returns the recorded reads. `None` if a value was sensitive or unknown.
    pub(super) fn take_plain_reads(&self) -> Option<Vec<AttributeRead>> {
        let is_plain = !self.marks().is_sensitive() && self.reads.slots.borrow().is_empty();
        if is_plain { self.reads.values.take() } else { None }
    }

    /// Returns the marks of everything that was read.
    pub(super) fn marks(&self) -> Marks {
        self.reads.marks.borrow().clone()
    }

    /// Returns the resources from which something was read.
    pub(super) fn origins(&self) -> Origins {
        self.reads.origins.borrow().clone()
    }

    /// Returns the first attribute that is known only on the node. `None` if a read failed.
    pub(super) fn deferred(&self) -> Option<(DeclarationPart, String)> {
        if self.has_failed() { None } else { self.reads.deferred.borrow().clone() }
    }

    /// Returns true if a read failed. Its error is already reported.
    pub(super) fn has_failed(&self) -> bool {
        self.reads.failed.get()
    }

    /// Returns the value and position of an attribute by canonical name. `None` if it is not set.
    pub(super) fn value(&self, name: &str) -> Result<Option<(Value, SourceSpan)>, ParameterError> {
        let compiler = &self.scope.0;
        let Some(spelling) =
            compiler.declared.get(&self.id).and_then(|declared| declared.spelling(self.part, name))
        else {
            return Ok(None);
        };
        let evaluated =
            compiler.evaluation.attribute(&self.id, self.part, spelling, &self.stack, &self.scope);
        let value = evaluated.map_err(|_| self.fail())?.ok_or(ParameterError::Unknown)?;
        let attribute = self.descriptor(name)?;
        let span = compiler.span_of(&self.id, self.part, name);
        let value = self.with_addresses(attribute, value, &span)?.converted_for(attribute);
        let mut marks = value.marks();
        if attribute.sensitive {
            marks.join(&Marks::sensitive());
            if let Some(source) = compiler.evaluation.manifest().sources.get(&span.file) {
                source.hide_quoted(&span);
            }
        }
        self.record_origins(&marks, name);
        // A module decides on texts, alone or in an object. It gets only their slots.
        let has_texts =
            matches!(attribute.attribute_type, AttributeType::String | AttributeType::Any);
        if (attribute.source
            || attribute.checksum_of.is_some()
            || (attribute.identity && !has_texts))
            && marks.is_sensitive()
            && value.is_known()
        {
            return Err(self.refuse(marks.explain(sensitive_value_error(attribute, &span))));
        }
        self.check_selection(attribute, &value, &span).map_err(|message| self.refuse(*message))?;
        Ok(Some((value, span)))
    }

    /// Checks that the facts of a host select no file that they must not.
    fn check_selection(
        &self,
        attribute: &Attribute,
        value: &Value,
        span: &SourceSpan,
    ) -> Result<(), Box<Diagnostic>> {
        let marks = value.marks();
        if let (true, ValueData::Text(path)) = (attribute.source, value.data()) {
            self.scope.0.evaluation.check_path(path, marks.taint(), span)?;
        }
        let is_selected =
            marks.file() == FileUse::Selected || (attribute.source && marks.taint() != Taint::None);
        let is_declared_sensitive = || {
            let flag = (attribute.name != SENSITIVE_ATTRIBUTE)
                .then(|| self.for_part(DeclarationPart::Own).value(SENSITIVE_ATTRIBUTE));
            matches!(flag, Some(Ok(Some((flag, _)))) if *flag.data() != ValueData::Bool(false))
        };
        let becomes_secret = (is_selected || marks.is_selected())
            && (attribute.sensitive || is_declared_sensitive());
        if becomes_secret || (is_selected && has_controller_secret(value, span)) {
            return Err(Box::new(secret_selection_error(span)));
        }
        Ok(())
    }

    /// Converts resources in a value to their addresses. Reports an error if the attribute does
    /// not accept them.
    fn with_addresses(
        &self,
        attribute: &Attribute,
        value: Value,
        span: &SourceSpan,
    ) -> Result<Value, ParameterError> {
        if attribute.attribute_type.holds_addresses() {
            let is_list =
                attribute.attribute_type == AttributeType::List(Box::new(AttributeType::Resource));
            let value =
                if is_list && matches!(value.data(), ValueData::List(_) | ValueData::Object(_)) {
                    flat_list(&value)
                } else {
                    Ok(value)
                };
            return value
                .and_then(|value| value.with_addresses())
                .map_err(|error| self.refuse(Diagnostic::error(span, error.to_string())));
        }
        match value.resources().first() {
            None => Ok(value),
            Some(id) => Err(self.refuse(not_a_value_error(id, span))),
        }
    }

    /// Records the origins of an attribute's value.
    fn record_origins(&self, marks: &Marks, name: &str) {
        self.reads.marks.borrow_mut().join(marks);
        let (name_span, _) = self.scope.0.spans_of(&self.id, self.part, name);
        self.reads.origins.borrow_mut().note(marks, name_span);
    }

    /// Adds to an error about the attribute `name` why its value is sensitive, if it is and identifies the
    /// object. Few types accept that.
    pub(super) fn explain_sensitive_identity(&self, name: &str, error: Diagnostic) -> Diagnostic {
        let is_identity = self.descriptor(name).is_ok_and(|attribute| attribute.identity);
        match self.value(name) {
            Ok(Some((value, _))) if is_identity && value.marks().is_sensitive() => {
                let hint = if value.is_known() {
                    "if the value is not secret, use `nonsensitive()`"
                } else {
                    "use a value without secrets; secrets are allowed in content and in attributes that accept them"
                };
                let hint = error.hint.clone().unwrap_or_else(|| hint.to_owned());
                value.marks().explain(error.label("sensitive").hint(hint))
            }
            _ => error,
        }
    }

    /// Returns the first output that the attribute depends on, as `TYPE.NAME.OUTPUT`.
    pub(super) fn first_output_dependency(&self, name: &str) -> Option<String> {
        let (value, span) = self.value(name).ok()??;
        let deferred = value.to_expression(&span);
        let mut found = None;
        deferred.walk(&mut |part| match &part.kind {
            ExpressionKind::Export { resource, attribute }
                if found.is_none() && self.is_output(resource, attribute) =>
            {
                found = Some(format!("{resource}.{attribute}"));
            }
            _ => {}
        });
        found
    }

    fn is_output(&self, resource: &ResourceId, name: &str) -> bool {
        self.scope
            .0
            .modules
            .get(&resource.type_name)
            .is_some_and(|module| module.description().output(name).is_some())
    }

    /// Returns the sensitive value behind a slot that the module received.
    pub(super) fn slot_value(&self, slot: &SecretSlot) -> Option<SecretValue> {
        self.reads.slots.borrow().get(slot)?.json().map(|json| SecretValue::of(&json))
    }

    /// Converts JSON from a module to a value, and replaces slots by their sensitive values.
    pub(super) fn reveal(&self, json: &Json) -> Result<Value, RevealError> {
        slots::reveal(json, &self.reads.slots.borrow())
    }

    /// Returns the expression of an attribute for the node to evaluate. Its sensitive values go
    /// into the bundle.
    pub(super) fn deferred_value(
        &self,
        name: &str,
        value: &Value,
        span: &SourceSpan,
    ) -> Result<Expression, ParameterError> {
        let mut secrets = Secrets::new();
        let expression = slots::to_node_expression(value, self.descriptor(name)?.sensitive, span);
        let expression = slots::extract(expression, &self.slot_path(name), &mut secrets);
        let expression = expression.map_err(|_| self.refuse(slot_path_error(name, span)))?;
        if expression.depth() > MAX_EXPRESSION_DEPTH {
            return Err(
                self.refuse(Diagnostic::error(span, ValueError::ExpressionTooDeep.to_string()))
            );
        }
        self.reads.origins.borrow_mut().note_deferred(&expression, span);
        self.scope.0.secrets().extend(secrets);
        Ok(expression)
    }

    fn slot_path(&self, name: &str) -> SlotPath {
        SlotPath::attribute(&self.id, &self.declaration().path(self.part, name))
    }

    /// Returns true if a host or a foreign module has had a part in the value at an attribute path.
    pub(super) fn is_chosen_by_others(&self, path: &str) -> bool {
        let value = path.parse::<AttributePath>().ok().and_then(|path| {
            let part = self.declaration().part(&path)?;
            self.for_part(part).value(path.name.as_deref()?).ok()?
        });
        value.is_some_and(|(value, _)| value.marks().taint() == Taint::Host)
    }

    /// Returns true if the manifest itself calls the attribute at `path` a source. A flag or an alias is the choice of the module.
    pub(super) fn is_spelled_source(&self, path: &str) -> bool {
        let Ok(path) = path.parse::<AttributePath>() else { return false };
        let has_one_name = |part| {
            self.for_part(part).descriptor("source").is_ok_and(|known| known.aliases.is_empty())
        };
        path.name.as_deref() == Some("source")
            && self.declaration().part(&path).is_some_and(has_one_name)
    }

    /// Returns the value at an attribute path.
    pub(super) fn read_path(&self, path: &str) -> Result<Option<Json>, ParameterError> {
        let path: AttributePath = path.parse().map_err(|_| ParameterError::Unknown)?;
        let part = self.declaration().part(&path).ok_or(ParameterError::Unknown)?;
        self.for_part(part).read(path.name.as_deref().ok_or(ParameterError::Unknown)?)
    }

    fn declaration(&self) -> &Declaration {
        self.scope.0.declaration(&self.id)
    }

    /// Returns the descriptors of the attributes in this part.
    pub(super) fn descriptors(&self) -> Result<&[Attribute], ParameterError> {
        let described =
            self.scope.0.described.get(&self.id.type_name).ok_or(ParameterError::Failed)?;
        let block = match self.part {
            DeclarationPart::Own => None,
            DeclarationPart::Block(index) => {
                self.declaration().blocks.get(index).map(|block| block.name.as_str())
            }
        };
        Ok(described.attributes_of(block))
    }

    fn descriptor(&self, name: &str) -> Result<&Attribute, ParameterError> {
        self.descriptors()?
            .iter()
            .find(|attribute| attribute.name == name)
            .ok_or(ParameterError::Unknown)
    }

    /// Checks that the resource addresses in a value are declared, and records them. The
    /// declaration is applied after each resource that it names.
    fn record_addresses(
        &self,
        attribute: &Attribute,
        json: &Json,
        span: &SourceSpan,
    ) -> Result<(), ParameterError> {
        for text in attribute.attribute_type.addresses(json) {
            // The type guarantees a valid address. Do not quote the value, which may be secret.
            let id: ResourceId = text.parse().map_err(|_| ParameterError::Unknown)?;
            let message = if id == self.id {
                Diagnostic::error(
                    span,
                    format!("`{}` refers to itself in `{}`", self.id, attribute.name),
                )
            } else if self.scope.0.manifest().resource(&id).is_none() {
                Diagnostic::error(
                    span,
                    format!("`{}` refers to a resource that is not declared", attribute.name),
                )
                .hint("write the address without quotes: `TYPE.NAME`".to_owned())
            } else {
                self.record_origins(&Marks::resource(&id), &attribute.name);
                continue;
            };
            return Err(self.refuse(message));
        }
        Ok(())
    }

    fn fail(&self) -> ParameterError {
        self.reads.failed.set(true);
        ParameterError::Failed
    }

    fn refuse(&self, message: Diagnostic) -> ParameterError {
        self.scope.0.evaluation.add(message.within(Some(&self.id)));
        self.fail()
    }
}

/// Returns the error for a resource where a value is expected.
pub(super) fn not_a_value_error(id: &ResourceId, span: &SourceSpan) -> Diagnostic {
    Diagnostic::error(span, format!("the resource `{id}` is not a value")).hint(address_hint(id))
}

/// Returns one list of all items, so that a resource with `for_each` stands for its instances.
fn flat_list(value: &Value) -> Result<Value, ValueError> {
    fn items(value: &Value) -> Vec<Value> {
        match value.data() {
            ValueData::List(list) => list.iter().flat_map(items).collect(),
            ValueData::Object(members) => members.values().flat_map(items).collect(),
            _ => vec![value.clone()],
        }
    }
    Ok(Value::list(items(value))?.marked(value.own_marks()))
}

/// Returns the error for a sensitive value in an attribute that is visible in claims or file
/// names.
fn sensitive_value_error(attribute: &Attribute, span: &SourceSpan) -> Diagnostic {
    let why = if attribute.identity {
        "it identifies the managed object"
    } else {
        "it identifies a file for the bundle"
    };
    Diagnostic::error(span, format!("`{}` cannot be sensitive: {why}", attribute.name))
        .label("sensitive")
        .hint("if the value is not secret, use `nonsensitive()`".to_owned())
}

fn slot_path_error(name: &str, span: &SourceSpan) -> Diagnostic {
    let summary =
        format!("a sensitive part of `{name}` is nested too deep, or its keys are too long");
    Diagnostic::error(span, summary)
        .hint("mark the whole value as sensitive with `sensitive()`".to_owned())
}

impl DeclaredAttributes {
    /// Checks the value of an attribute, and returns it as its module gets it.
    fn checked_json(
        &self,
        attribute: &Attribute,
        value: &Value,
        span: SourceSpan,
    ) -> Result<Option<Json>, ParameterError> {
        let name = attribute.name.as_str();
        let Some(json) = value.json() else {
            self.reads.deferred.borrow_mut().get_or_insert_with(|| (self.part, name.to_owned()));
            return Err(ParameterError::Deferred);
        };
        if holds_reserved_key(&json) {
            return Err(self.refuse(
                Diagnostic::error(&span, "the key `$secret` is reserved").label("in this value"),
            ));
        }
        let checked = attribute.check(json).map_err(|mismatch| {
            let hint = crate::other_tools::advice_for_value(self.id.type_name.as_str(), name)
                .or_else(|| conversion_hint(&attribute.attribute_type, &value.json()?));
            self.refuse(Diagnostic::error(&span, mismatch.to_string()).hint(hint))
        })?;
        let Some(json) = checked else { return Ok(None) };
        self.record_addresses(attribute, &json, &span)?;
        if !attribute.sensitive && !value.marks().is_sensitive() {
            return Ok(value.json());
        }
        // The checks need the real value. The module receives slots instead of sensitive parts.
        let concealed = slots::conceal(
            value,
            attribute.sensitive,
            &self.slot_path(name),
            &mut self.reads.slots.borrow_mut(),
        );
        concealed.map_err(|_| self.refuse(slot_path_error(name, &span)))
    }
}

impl Parameters for DeclaredAttributes {
    fn read(&self, name: &str) -> Result<Option<Json>, ParameterError> {
        let attribute = self.descriptor(name)?;
        let Some((value, span)) = self.value(name)? else { return Ok(None) };
        let json = self.checked_json(attribute, &value, span)?;
        if let Some(reads) = &mut *self.reads.values.borrow_mut()
            && !reads.iter().any(|read| read.is_of(self.part, name))
        {
            reads.push(AttributeRead::new(self.part, name, json.as_ref()));
        }
        Ok(json)
    }

    fn children(&self, block: &str) -> Result<Vec<ChildBlock>, ParameterError> {
        let module = self.scope.0.modules.get(&self.id.type_name).ok_or(ParameterError::Failed)?;
        if self.part != DeclarationPart::Own {
            return Err(ParameterError::Unknown);
        }
        let described = module.description().block(block).ok_or(ParameterError::Unknown)?;
        let children = self.declaration().blocks_named(block).map(|(part, child)| ChildBlock {
            label: if described.kind == BlockKind::Labelled {
                child.labels.first().map(|(label, _)| label.clone())
            } else {
                None
            },
            parameters: self.for_part(part),
        });
        Ok(children.collect())
    }
}

/// Attributes for the claims of a resource. Sensitive parts are slots, even those that only the
/// node knows.
pub(super) struct ClaimAttributes(pub(super) Rc<DeclaredAttributes>);

impl Parameters for ClaimAttributes {
    fn read(&self, name: &str) -> Result<Option<Json>, ParameterError> {
        let deferred = self.0.value(name)?.filter(|(value, _)| !value.is_known());
        match deferred.and_then(|(value, span)| {
            slots::outline(&slots::to_node_expression(&value, false, &span))
        }) {
            Some(json) => {
                self.0.reads.values.take();
                Ok(Some(json))
            }
            None => self.0.read(name),
        }
    }

    fn children(&self, block: &str) -> Result<Vec<ChildBlock>, ParameterError> {
        self.0.children(block)
    }
}

impl Compiler {
    pub(super) fn attributes(
        self: &Arc<Self>,
        declaration: &Declaration,
    ) -> Rc<DeclaredAttributes> {
        DeclaredAttributes::new(
            ExportScope(Arc::clone(self)),
            declaration.id.clone(),
            EvaluationStack::default(),
        )
    }

    /// Returns the position of an attribute's value by canonical name, or of the whole part if it
    /// is not set.
    pub(super) fn span_of(&self, id: &ResourceId, part: DeclarationPart, name: &str) -> SourceSpan {
        self.spans_of(id, part, name).1.clone()
    }

    /// Like [`Self::span_of`], with the position of the attribute's name before that of its value.
    fn spans_of(
        &self,
        id: &ResourceId,
        part: DeclarationPart,
        name: &str,
    ) -> (&SourceSpan, &SourceSpan) {
        let declaration = self.declaration(id);
        let spelling = self
            .declared
            .get(id)
            .and_then(|declared| declared.spelling(part, name))
            .unwrap_or(name);
        match declaration.attributes_of(part).and_then(|attributes| attributes.get(spelling)) {
            Some(attribute) => (&attribute.name_span, &attribute.value.span),
            None => (declaration.span_of(part), declaration.span_of(part)),
        }
    }

    /// Returns the position for an attribute path from a module, or of the declaration if the path
    /// is invalid.
    pub(super) fn span_at(&self, declaration: &Declaration, path: &str) -> SourceSpan {
        let found = path
            .parse::<AttributePath>()
            .ok()
            .and_then(|path| Some((declaration.part(&path)?, path)));
        match found {
            Some((part, AttributePath { name: Some(name), .. })) => {
                self.span_of(&declaration.id, part, &name)
            }
            Some((part, AttributePath { name: None, .. })) => declaration.span_of(part).clone(),
            None => declaration.span.clone(),
        }
    }

    /// Reads all attributes of a declaration that already has errors, to report all other errors
    /// too.
    pub(super) fn report_remaining_errors(&self, attributes: &DeclaredAttributes) {
        let Some(declared) = self.declared.get(&attributes.id) else { return };
        for (part, name) in declared.canonical_names() {
            // Only the reported errors matter, not the values.
            drop(attributes.for_part(part).read(name));
        }
    }
}

/// Says how to write a value in the expected type. It does not quote the value, which may be secret.
fn conversion_hint(expected: &AttributeType, found: &Json) -> Option<String> {
    let hint = match (expected, found) {
        (AttributeType::Boolean, _) => "write `true` or `false`, without quotes",
        (AttributeType::Integer | AttributeType::Number, Json::String(_)) => {
            "write the number without quotes"
        }
        (AttributeType::String | AttributeType::Text(_), Json::Number(_)) => {
            "put the number in quotes, such as `\"0644\"`"
        }
        (AttributeType::List(_), Json::String(_) | Json::Number(_)) => {
            "write a list, such as `[\"a\", \"b\"]`"
        }
        (AttributeType::Map(_), Json::String(_) | Json::Array(_)) => {
            "write a map, such as `{ NAME = \"value\" }`"
        }
        _ => return None,
    };
    Some(hint.to_owned())
}
