//! How a value was written: the order of an object's members, and the `.0` of a whole number.
//!
//! The language ignores both. Jinja templates print them.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use runtime_model::description::Attribute;
use runtime_model::expression::{Expression, ExpressionKind};
use serde::de::{Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use serde::ser::{Error as _, Serialize, Serializer};
use serde_json::Value as Json;

use super::value::{Value, ValueData, ValueError};

#[derive(Clone)]
pub(super) enum Notation {
    /// A number has a fraction only if it needs one. Members are sorted.
    Usual,
    Float,
    Order(Arc<[String]>),
}

/// Notations do not make values differ.
impl PartialEq for Notation {
    fn eq(&self, _other: &Self) -> bool {
        true
    }
}

/// Omits the keys, which may be sensitive.
impl fmt::Debug for Notation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("notation")
    }
}

impl Value {
    /// Creates an object that remembers the order of its members. A repeated key keeps its first
    /// place and its last value.
    pub fn ordered_object(
        members: impl IntoIterator<Item = (String, Value)>,
    ) -> Result<Self, ValueError> {
        let mut sorted = BTreeMap::new();
        let mut order = Vec::new();
        for (key, value) in members {
            order.extend(sorted.insert(key.clone(), value).is_none().then_some(key));
        }
        let mut object = Self::object(sorted)?;
        if !order.is_sorted() {
            object.notation = Notation::Order(order.into());
        }
        Ok(object)
    }

    /// Returns the members of an object as they were written. Other values have none.
    pub fn ordered_members(&self) -> Vec<(&String, &Value)> {
        match (self.data(), &self.notation) {
            (ValueData::Object(members), Notation::Order(keys)) => {
                keys.iter().filter_map(|key| members.get_key_value(key)).collect()
            }
            (ValueData::Object(members), _) => members.iter().collect(),
            _ => Vec::new(),
        }
    }

    /// Returns true if the value or a part of it has a notation that JSON values and expressions of
    /// the catalog lose.
    pub fn has_notation(&self) -> bool {
        match (self.data(), &self.notation) {
            (_, Notation::Float | Notation::Order(_)) => true,
            (ValueData::List(items), _) => items.iter().any(Self::has_notation),
            (ValueData::Object(members), _) => members.values().any(Self::has_notation),
            _ => false,
        }
    }

    /// Returns a whole number or a boolean as a string, also in a map, if the attribute takes only that. `1.10`
    /// would lose a digit, and a mode could be meant as decimal, so these stay numbers.
    #[must_use]
    pub fn converted_for(self, attribute: &Attribute) -> Self {
        let accepts_member =
            |member: Json| attribute.attribute_type.accepts(&serde_json::json!({ "a": member }));
        if let ValueData::Object(members) = self.data()
            && members
                .values()
                .any(|member| matches!(member.data(), ValueData::Number(_) | ValueData::Bool(_)))
            && accepts_member("".into())
            && !accepts_member(0.into())
        {
            let text = Attribute {
                attribute_type: runtime_model::description::AttributeType::String,
                ..attribute.clone()
            };
            let converted = Self::object(
                members
                    .iter()
                    .map(|(name, member)| (name.clone(), member.clone().converted_for(&text)))
                    .collect(),
            );
            return converted.map(|map| map.marked(self.own_marks())).unwrap_or(self);
        }
        let is_exact = matches!(self.notation, Notation::Usual)
            && !matches!(self.data(), ValueData::Number(number) if number.fract() != 0.0);
        let needs_text = || {
            let accepts = |json: Json| attribute.attribute_type.accepts(&json);
            accepts("".into())
                && !self.json().is_some_and(accepts)
                && !attribute.name.ends_with("mode")
                && attribute.name != "umask"
        };
        let is_converted = matches!(self.data(), ValueData::Number(_) | ValueData::Bool(_))
            && is_exact
            && needs_text();
        let text = is_converted.then(|| Self::text(self.json()?.to_string()).ok()).flatten();
        text.map(|text| text.marked(self.own_marks())).unwrap_or(self)
    }

    /// Returns the value of an expression that has only literals.
    pub fn of_constant(expression: &Expression) -> Option<Self> {
        let member = |(key, value): &(Expression, Expression)| match &key.kind {
            ExpressionKind::Literal(Json::String(key)) => {
                Some((key.clone(), Self::of_constant(value)?))
            }
            _ => None,
        };
        match &expression.kind {
            ExpressionKind::Literal(json) => Self::from_json(json).ok(),
            ExpressionKind::List(items) => {
                Self::list(items.iter().map(Self::of_constant).collect::<Option<_>>()?).ok()
            }
            ExpressionKind::Object(members) => {
                Self::ordered_object(members.iter().map(member).collect::<Option<Vec<_>>>()?).ok()
            }
            _ => None,
        }
    }
}

/// Serialises a known value with its notation.
pub struct WithNotation<'v>(pub &'v Value);

impl Serialize for WithNotation<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match (self.0.data(), &self.0.notation) {
            (ValueData::Number(number), Notation::Float) => serializer.serialize_f64(*number),
            (ValueData::List(items), _) => serializer.collect_seq(items.iter().map(WithNotation)),
            (ValueData::Object(_), _) => serializer.collect_map(
                self.0.ordered_members().into_iter().map(|(key, value)| (key, WithNotation(value))),
            ),
            _ => self
                .0
                .json()
                .ok_or_else(|| S::Error::custom("the value is not known"))?
                .serialize(serializer),
        }
    }
}

/// A value from a JSON or YAML document, with its notation.
pub struct DecodedValue(pub Result<Value, ValueError>);

impl<'de> Deserialize<'de> for DecodedValue {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(DocumentVisitor).map(Self)
    }
}

struct DocumentVisitor;

macro_rules! visit_scalars {
    ($($method:ident: $type:ty),*) => {
        $(fn $method<E>(self, scalar: $type) -> Result<Self::Value, E> {
            Ok(Value::from_json(&scalar.into()))
        })*
    };
}

impl<'de> Visitor<'de> for DocumentVisitor {
    type Value = Result<Value, ValueError>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a value")
    }

    visit_scalars!(visit_bool: bool, visit_i64: i64, visit_u64: u64, visit_f64: f64, visit_str: &str);

    fn visit_unit<E>(self) -> Result<Self::Value, E> {
        Ok(Ok(Value::null()))
    }

    fn visit_none<E>(self) -> Result<Self::Value, E> {
        Ok(Ok(Value::null()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut access: A) -> Result<Self::Value, A::Error> {
        let items: Vec<DecodedValue> =
            std::iter::from_fn(|| access.next_element().transpose()).collect::<Result<_, _>>()?;
        Ok(items.into_iter().map(|item| item.0).collect::<Result<_, _>>().and_then(Value::list))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut access: A) -> Result<Self::Value, A::Error> {
        let members: Vec<(String, DecodedValue)> =
            std::iter::from_fn(|| access.next_entry().transpose()).collect::<Result<_, _>>()?;
        let members: Result<Vec<_>, _> =
            members.into_iter().map(|(key, value)| Ok((key, value.0?))).collect();
        Ok(members.and_then(Value::ordered_object))
    }
}

/// Parses a YAML document. The error quotes nothing of it.
pub fn decode_yaml(text: &str) -> Result<Value, String> {
    let DecodedValue(value) =
        serde_saphyr::from_str(text).map_err(|error| match error.location() {
            Some(location) => {
                format!("invalid YAML at line {}, column {}", location.line(), location.column())
            }
            None => "invalid YAML".to_owned(),
        })?;
    Ok(value?)
}
