//! Values of expressions. Marks record where a value comes from, and if it is sensitive. Parts of a
//! value can be deferred: only the node knows them.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use runtime_model::expression::{Expression, ExpressionKind, MAX_EXPRESSION_DEPTH, SourceSpan};
use runtime_model::ids::ResourceId;
use runtime_model::secret::SecretValue;
use serde_json::{Map, Value as Json};

use super::diagnostic::Diagnostic;
pub use super::marks::{FileUse, Marks, Taint};
use super::notation::Notation;
use super::number;

/// Maximum weight of a value: roughly its size as JSON, in bytes. Shared parts count each time
/// they occur.
pub const MAX_WEIGHT: u64 = 64 << 20;

/// Maximum weight of a deferred expression, which the node evaluates.
pub const MAX_DEFERRED_WEIGHT: u64 = 16 << 20;

/// Maximum nesting depth of lists and objects in a value.
pub const MAX_VALUE_DEPTH: u32 = 48;

/// Content of a value. Debug output shows only its type.
#[derive(Clone, PartialEq)]
pub enum ValueData {
    Null,
    Bool(bool),
    /// A number that `number::check` accepts.
    Number(f64),
    Text(Arc<str>),
    List(Arc<Vec<Value>>),
    /// An object, which Terraform also calls a map.
    Object(Arc<BTreeMap<String, Value>>),
    /// A resource. Its attributes are read one by one.
    Resource(ResourceId),
    /// Computed on the node by this expression.
    Deferred(Arc<Expression>),
    /// A member of a list or object whose evaluation failed. It is an error only where it is used.
    Failed(Arc<Diagnostic>),
}

impl ValueData {
    /// Returns the type with its article, for messages.
    fn kind(&self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Bool(_) => "a boolean",
            Self::Number(_) => "a number",
            Self::Text(_) => "a string",
            Self::List(_) => "a list",
            Self::Object(_) => "an object",
            Self::Resource(_) => "a resource",
            Self::Deferred(_) => "a value that only the node knows",
            Self::Failed(_) => "an error",
        }
    }
}

impl fmt::Debug for ValueData {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.kind())
    }
}

/// A value with its marks. Cheap to clone, because content is shared. Debug output shows the type
/// and the marks.
#[derive(Debug, Clone, PartialEq)]
pub struct Value {
    data: ValueData,
    marks: Marks,
    pub(super) notation: Notation,
    weight: u64,
    depth: u32,
    /// True if no part is deferred or failed.
    known: bool,
    /// True if a part failed.
    failed: bool,
    /// True if it contains a resource, which has no JSON form.
    resources: bool,
}

/// A value exceeds [`MAX_WEIGHT`] or [`MAX_VALUE_DEPTH`], or has a number that cannot be
/// represented.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ValueError {
    #[error("the value is larger than {} MiB", MAX_WEIGHT >> 20)]
    TooLarge,
    #[error("the expression that the node evaluates is larger than {} MiB", MAX_DEFERRED_WEIGHT >> 20)]
    ExpressionTooLarge,
    #[error("the value is nested deeper than {MAX_VALUE_DEPTH} levels")]
    TooDeep,
    #[error(
        "the expression that the node evaluates is nested deeper than {MAX_EXPRESSION_DEPTH} levels"
    )]
    ExpressionTooDeep,
    #[error("{}", number::TOO_LARGE)]
    Number,
}

impl Value {
    fn scalar(data: ValueData, weight: u64) -> Self {
        Self {
            data,
            marks: Marks::default(),
            notation: Notation::Usual,
            weight,
            depth: 0,
            known: true,
            failed: false,
            resources: false,
        }
    }

    /// Creates a value that refers to a resource.
    pub fn resource(id: &ResourceId) -> Self {
        let weight = id.name.as_str().len() as u64 + 64;
        Self { resources: true, ..Self::scalar(ValueData::Resource(id.clone()), weight) }
            .marked(&Marks::resource(id))
    }

    pub fn null() -> Self {
        Self::scalar(ValueData::Null, 4)
    }

    pub fn bool(flag: bool) -> Self {
        Self::scalar(ValueData::Bool(flag), 5)
    }

    /// Creates a number.
    ///
    /// # Errors
    /// If it is not finite or is beyond 2^53.
    pub fn number(number: f64) -> Result<Self, ValueError> {
        number::check(number)
            .map(|number| Self::scalar(ValueData::Number(number), 8))
            .map_err(|_| ValueError::Number)
    }

    /// Creates a number from the size of a collection.
    pub fn count(count: usize) -> Self {
        Self::scalar(ValueData::Number(count as f64), 8)
    }

    /// Creates a string.
    pub fn text(text: impl Into<Arc<str>>) -> Result<Self, ValueError> {
        let text = text.into();
        let weight = text.len() as u64 + 2;
        Self::scalar(ValueData::Text(text), weight).check_limits()
    }

    /// Creates a list.
    pub fn list(items: Vec<Value>) -> Result<Self, ValueError> {
        Self::composite(measure(items.iter(), 0), ValueData::List(Arc::new(items)))
    }

    /// Creates an object.
    pub fn object(members: BTreeMap<String, Value>) -> Result<Self, ValueError> {
        let keys = members.keys().map(|key| key.len() as u64 + 4).sum();
        Self::composite(measure(members.values(), keys), ValueData::Object(Arc::new(members)))
    }

    /// Creates a value that the node computes by `expression`. Lists and objects in the result do
    /// not count towards its depth.
    pub fn deferred(expression: Expression, marks: Marks) -> Result<Self, ValueError> {
        if expression.depth() > MAX_EXPRESSION_DEPTH {
            return Err(ValueError::ExpressionTooDeep);
        }
        let weight = weigh(&expression);
        check_deferred_weight(weight)?;
        let mut resources = false;
        expression.walk(&mut |part| resources |= matches!(part.kind, ExpressionKind::Address(_)));
        Self {
            marks,
            known: false,
            resources,
            ..Self::scalar(ValueData::Deferred(Arc::new(expression)), weight)
        }
        .check_limits()
    }

    /// Creates a member whose evaluation failed.
    pub fn failed(error: Diagnostic) -> Self {
        let weight = 48 + error.summary.len() as u64;
        Self {
            failed: true,
            known: false,
            ..Self::scalar(ValueData::Failed(Arc::new(error)), weight)
        }
    }

    fn composite(measured: ValueMetrics, data: ValueData) -> Result<Self, ValueError> {
        let ValueMetrics { weight, depth, known, failed, resources } = measured;
        Self { depth, known, failed, resources, ..Self::scalar(data, weight) }.check_limits()
    }

    /// Creates a known value from JSON, without marks.
    ///
    /// # Errors
    /// If it is too large or too deep, or has a number that cannot be represented.
    pub fn from_json(json: &Json) -> Result<Self, ValueError> {
        Self::from_json_at(json, 0)
    }

    fn from_json_at(json: &Json, depth: u32) -> Result<Self, ValueError> {
        if depth > MAX_VALUE_DEPTH {
            return Err(ValueError::TooDeep);
        }
        match json {
            Json::Null => Ok(Self::null()),
            Json::Bool(flag) => Ok(Self::bool(*flag)),
            Json::Number(number) => {
                let value =
                    Self::number(number::from_json(number).map_err(|_| ValueError::Number)?)?;
                Ok(Self {
                    notation: if number.is_f64() { Notation::Float } else { Notation::Usual },
                    ..value
                })
            }
            Json::String(text) => Self::text(text.as_str()),
            Json::Array(items) => {
                let items = items.iter().map(|item| Self::from_json_at(item, depth + 1));
                Self::list(items.collect::<Result<_, _>>()?)
            }
            Json::Object(members) => {
                let members = members
                    .iter()
                    .map(|(key, value)| Ok((key.clone(), Self::from_json_at(value, depth + 1)?)));
                Self::object(members.collect::<Result<_, ValueError>>()?)
            }
        }
    }

    fn check_limits(self) -> Result<Self, ValueError> {
        if self.weight > MAX_WEIGHT {
            return Err(ValueError::TooLarge);
        }
        if self.depth > MAX_VALUE_DEPTH {
            return Err(ValueError::TooDeep);
        }
        Ok(self)
    }

    /// Adds marks to the value.
    #[must_use]
    pub fn marked(mut self, marks: &Marks) -> Self {
        self.marks.join(marks);
        self
    }

    /// Returns the value without any sensitive marks, including those of its members.
    #[must_use]
    pub fn revealed(&self) -> Self {
        let data = match &self.data {
            ValueData::List(items) => {
                ValueData::List(Arc::new(items.iter().map(Self::revealed).collect()))
            }
            ValueData::Object(members) => ValueData::Object(Arc::new(
                members.iter().map(|(key, value)| (key.clone(), value.revealed())).collect(),
            )),
            other => other.clone(),
        };
        Self {
            data,
            marks: self.marks.without_sensitivity(),
            notation: self.notation.clone(),
            ..*self
        }
    }

    pub fn data(&self) -> &ValueData {
        &self.data
    }

    /// Returns the marks of the value itself, without those of its members.
    pub fn own_marks(&self) -> &Marks {
        &self.marks
    }

    /// Returns the marks of the value and of all its members.
    pub fn marks(&self) -> Marks {
        let mut marks = self.marks.clone();
        match &self.data {
            ValueData::List(items) => items.iter().for_each(|item| marks.join(&item.marks())),
            ValueData::Object(members) => {
                members.values().for_each(|value| marks.join(&value.marks()))
            }
            _ => {}
        }
        marks
    }

    /// Returns true if every part is known.
    pub fn is_known(&self) -> bool {
        self.known
    }

    /// Returns true if a part is deferred. A failed part is not known either, but is not deferred.
    pub fn has_deferred(&self) -> bool {
        match self.data() {
            ValueData::Deferred(_) => true,
            ValueData::List(items) if !self.known => items.iter().any(Self::has_deferred),
            ValueData::Object(members) if !self.known => members.values().any(Self::has_deferred),
            _ => false,
        }
    }

    /// Returns true if [`Value::resources`] may find any.
    pub fn has_resources(&self) -> bool {
        self.resources
    }

    /// Returns the resources in the value and in its deferred expressions.
    pub fn resources(&self) -> Vec<&ResourceId> {
        match &self.data {
            _ if !self.resources => Vec::new(),
            ValueData::Resource(id) => vec![id],
            ValueData::Deferred(expression) => {
                let mut resources = Vec::new();
                expression.walk(&mut |part| {
                    if let ExpressionKind::Address(id) = &part.kind {
                        resources.push(id);
                    }
                });
                resources
            }
            ValueData::List(items) => items.iter().flat_map(Self::resources).collect(),
            ValueData::Object(members) => members.values().flat_map(Self::resources).collect(),
            _ => Vec::new(),
        }
    }

    /// Replaces each resource with its address as text.
    pub fn with_addresses(&self) -> Result<Self, ValueError> {
        let value = match &self.data {
            _ if !self.resources => return Ok(self.clone()),
            ValueData::Resource(id) => Self::text(id.to_string()),
            ValueData::List(items) => {
                Self::list(items.iter().map(Self::with_addresses).collect::<Result<_, _>>()?)
            }
            ValueData::Object(members) => {
                let members =
                    members.iter().map(|(key, value)| Ok((key.clone(), value.with_addresses()?)));
                Self::object(members.collect::<Result<_, ValueError>>()?)
            }
            ValueData::Deferred(expression) => {
                let with_addresses =
                    expression.as_ref().clone().map_leaves(&mut |leaf| match leaf {
                        ExpressionKind::Address(id) => {
                            ExpressionKind::Literal(Json::String(id.to_string()))
                        }
                        leaf => leaf,
                    });
                Self::deferred(with_addresses, Marks::default())
            }
            _ => return Ok(self.clone()),
        };
        Ok(value?.marked(&self.marks))
    }

    /// Returns the errors of all members whose evaluation failed.
    pub fn failures(&self) -> Vec<&Diagnostic> {
        match &self.data {
            _ if !self.failed => Vec::new(),
            ValueData::Failed(error) => vec![error],
            ValueData::List(items) => items.iter().flat_map(Self::failures).collect(),
            ValueData::Object(members) => members.values().flat_map(Self::failures).collect(),
            _ => Vec::new(),
        }
    }

    /// Returns the approximate size as JSON, in bytes.
    pub fn weight(&self) -> u64 {
        self.weight
    }

    /// Returns true if two known values are equal, regardless of their marks. Values of different
    /// types differ.
    pub fn same(&self, other: &Value) -> bool {
        match (&self.data, &other.data) {
            (ValueData::List(left), ValueData::List(right)) => {
                left.len() == right.len()
                    && left.iter().zip(right.iter()).all(|(left, right)| left.same(right))
            }
            (ValueData::Object(left), ValueData::Object(right)) => {
                let pairs = || left.iter().zip(right.iter());
                left.len() == right.len()
                    && pairs().all(|(left, right)| left.0 == right.0 && left.1.same(right.1))
            }
            (left, right) => left == right,
        }
    }

    /// Returns the type with its article, for messages.
    pub fn type_name(&self) -> &'static str {
        self.data.kind()
    }

    /// Returns the value as JSON, if every part is known and none is a resource.
    pub fn json(&self) -> Option<Json> {
        Some(match &self.data {
            ValueData::Null => Json::Null,
            ValueData::Bool(flag) => Json::Bool(*flag),
            ValueData::Number(number) => number::to_json(*number).ok()?,
            ValueData::Text(text) => Json::String(text.to_string()),
            ValueData::List(items) => {
                Json::Array(items.iter().map(Self::json).collect::<Option<_>>()?)
            }
            ValueData::Object(members) => {
                let members = members.iter().map(|(key, value)| Some((key.clone(), value.json()?)));
                Json::Object(members.collect::<Option<Map<_, _>>>()?)
            }
            ValueData::Resource(_) | ValueData::Deferred(_) | ValueData::Failed(_) => return None,
        })
    }

    /// Returns an expression that gives the value on the node. Known parts become literals, and
    /// sensitive ones [`ExpressionKind::Hidden`].
    pub fn to_expression(&self, span: &SourceSpan) -> Expression {
        self.to_expression_within(span, false)
    }

    /// Like [`Self::to_expression`]. `sensitive` is true if the value is inside a sensitive one.
    pub(super) fn to_expression_within(&self, span: &SourceSpan, sensitive: bool) -> Expression {
        let sensitive = sensitive || self.marks.is_sensitive();
        if self.known && !self.resources && (sensitive || !self.marks().is_sensitive()) {
            return Expression::new(self.known_kind(sensitive), span);
        }
        match &self.data {
            ValueData::List(items) => {
                let items =
                    items.iter().map(|item| item.to_expression_within(span, sensitive)).collect();
                Expression::new(ExpressionKind::List(items), span)
            }
            ValueData::Object(members) => {
                let key = |key: &String| {
                    Expression::new(ExpressionKind::Literal(Json::String(key.clone())), span)
                };
                let member = |(name, value): (&String, &Value)| {
                    (key(name), value.to_expression_within(span, sensitive))
                };
                Expression::new(ExpressionKind::Object(members.iter().map(member).collect()), span)
            }
            ValueData::Resource(id) => Expression::new(ExpressionKind::Address(id.clone()), span),
            ValueData::Deferred(expression) => expression.as_ref().clone(),
            ValueData::Failed(error) => Expression::new(
                ExpressionKind::Fail(error.summary.clone()),
                error.span.as_ref().unwrap_or(span),
            ),
            _ => Expression::new(self.known_kind(sensitive), span),
        }
    }

    fn known_kind(&self, sensitive: bool) -> ExpressionKind {
        match self.json().unwrap_or(Json::Null) {
            // A null value reveals no secret.
            Json::Null => ExpressionKind::Literal(Json::Null),
            json if sensitive => ExpressionKind::Hidden(SecretValue::of(&json)),
            json => ExpressionKind::Literal(json),
        }
    }
}

struct ValueMetrics {
    weight: u64,
    depth: u32,
    known: bool,
    failed: bool,
    resources: bool,
}

fn measure<'v>(values: impl Iterator<Item = &'v Value>, start: u64) -> ValueMetrics {
    let empty =
        ValueMetrics { weight: start + 2, depth: 1, known: true, failed: false, resources: false };
    values.fold(empty, |sum, value| ValueMetrics {
        weight: sum.weight.saturating_add(value.weight + 1),
        depth: sum.depth.max(value.depth + 1),
        known: sum.known && value.known,
        failed: sum.failed || value.failed,
        resources: sum.resources || value.resources,
    })
}

/// Checks the weight of a deferred expression before it is built.
pub fn check_deferred_weight(weight: u64) -> Result<(), ValueError> {
    if weight > MAX_DEFERRED_WEIGHT { Err(ValueError::ExpressionTooLarge) } else { Ok(()) }
}

/// Returns the approximate size of an expression as JSON, in bytes.
fn weigh(expression: &Expression) -> u64 {
    let mut weight = 0_u64;
    expression.walk(&mut |part| {
        weight = weight.saturating_add(match &part.kind {
            ExpressionKind::Literal(json) => 24 + json_weight(json),
            ExpressionKind::Hidden(value) => 24 + value.text().len() as u64,
            ExpressionKind::Fail(message) => 24 + message.len() as u64,
            _ => 48,
        });
    });
    weight
}

fn json_weight(json: &Json) -> u64 {
    match json {
        Json::String(text) => text.len() as u64 + 2,
        Json::Array(items) => 2 + items.iter().map(|item| json_weight(item) + 1).sum::<u64>(),
        Json::Object(members) => {
            2 + members
                .iter()
                .map(|(key, value)| key.len() as u64 + 4 + json_weight(value))
                .sum::<u64>()
        }
        _ => 8,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn json_round_trips() {
        let json = json!({"a": [1, 2.5, null, true, "x"], "b": {}});
        let value = Value::from_json(&json).unwrap();
        assert!(value.is_known());
        assert_eq!(value.json().unwrap(), json);
    }

    #[test]
    fn marks_include_those_of_members() {
        let id: ResourceId = "file.a".parse().unwrap();
        let secret = Value::text("s").unwrap().marked(&Marks::sensitive());
        let exported = Value::text("p").unwrap().marked(&Marks::resource(&id));
        let list = Value::list(vec![secret, exported, Value::bool(true)]).unwrap();
        assert!(!list.own_marks().is_sensitive());
        assert!(list.marks().is_sensitive());
        assert_eq!(list.marks().resources().collect::<Vec<_>>(), [&id]);
        let revealed = list.revealed();
        assert!(!revealed.marks().is_sensitive());
        assert_eq!(revealed.marks().resources().count(), 1, "only sensitivity is taken away");
    }

    #[test]
    fn debug_output_hides_values() {
        let value =
            Value::from_json(&json!({"hush": ["hush", 4711]})).unwrap().marked(&Marks::sensitive());
        let span = SourceSpan { file: "a".into(), line: 1, column: 1, length: 1 };
        let left_over = value.to_expression(&span);
        let all = [value.clone(), Value::list(vec![value.clone()]).unwrap()];
        let deferred = Value::deferred(left_over.clone(), Marks::default()).unwrap();
        let debug = format!("{value:?} {all:?} {left_over:?} {deferred:?} {:?}", value.data());
        assert!(!debug.contains("hush") && !debug.contains("4711"), "{debug}");
        assert!(debug.contains("an object") && debug.contains("sensitive: true"), "{debug}");
    }

    #[test]
    fn shared_parts_count_each_time() {
        let mut value = Value::text("x".repeat(1 << 20)).unwrap();
        for _ in 0..5 {
            value = Value::list(vec![value.clone(), value]).unwrap();
        }
        assert_eq!(
            Value::list(vec![value.clone(), value.clone(), value]),
            Err(ValueError::TooLarge)
        );
        let deep = (0..MAX_VALUE_DEPTH)
            .try_fold(Value::null(), |inner, _| Value::list(vec![inner]))
            .unwrap();
        assert_eq!(Value::list(vec![deep]), Err(ValueError::TooDeep));
    }
}
