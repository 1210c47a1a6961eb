//! Rust types for attribute values: their descriptors, and the conversion of a value.
//!
//! Values are never coerced: a text of digits is not a number. An error names the attribute and
//! never quotes the value.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::values::{Sensitive, secret_slot};
use crate::{Diagnostic, ResourceId, Type};

/// A type of attribute values.
///
/// It is implemented for text, numbers, `bool`, [`Value`] (any value), [`ResourceId`] (another
/// resource), [`Sensitive`], and lists and maps of these. Derive it for an enum of words. The
/// derive adds `Serialize` and `Deserialize` with the same words:
///
/// ```
/// # use runtime_sdk::AttributeType;
/// /// Manifests use the words `tcp` and `udp-lite`.
/// #[derive(AttributeType)]
/// enum Protocol {
///     Tcp,
///     #[attribute(word = "udp-lite")]
///     UdpLite,
/// }
/// ```
///
/// Derive it also for an untagged union, which uses the first variant that accepts the value:
///
/// ```
/// # use runtime_sdk::AttributeType;
/// #[derive(AttributeType)]
/// #[attribute(untagged)]
/// enum Account {
///     Name(String),
///     Id(u32),
/// }
/// ```
///
/// Implement it by hand for a type with its own grammar, such as text that must be a path.
/// Compiling and exporting then reject the same values, with the same error.
pub trait AttributeType: Sized {
    /// Returns the type for the descriptor.
    fn attribute_type() -> Type;

    /// Returns true if an attribute of this type is flagged as sensitive.
    fn is_sensitive() -> bool {
        false
    }

    /// Converts the value of `attribute`, which is not null.
    fn from_value(attribute: &str, value: Value) -> Result<Self, Diagnostic>;
}

/// Returns the error for a `value` that is not a `T`, because it is sensitive or has another type.
pub fn refusal<T: AttributeType>(attribute: &str, value: &Value) -> Diagnostic {
    if secret_slot(value).is_some() && !T::is_sensitive() {
        sensitive_not_allowed_error(attribute)
    } else {
        type_mismatch_error(attribute)
    }
}

pub(crate) fn sensitive_not_allowed_error(attribute: &str) -> Diagnostic {
    Diagnostic::at(attribute, format!("`{attribute}` cannot be sensitive"))
        .hint("use a value that is not sensitive, or an attribute whose documentation allows sensitive values")
}

pub(crate) fn type_mismatch_error(attribute: &str) -> Diagnostic {
    Diagnostic::at(attribute, format!("`{attribute}` has the wrong type"))
}

impl AttributeType for String {
    fn attribute_type() -> Type {
        Type::String
    }

    fn from_value(attribute: &str, value: Value) -> Result<Self, Diagnostic> {
        match value {
            Value::String(text) => Ok(text),
            other => Err(refusal::<Self>(attribute, &other)),
        }
    }
}

impl AttributeType for bool {
    fn attribute_type() -> Type {
        Type::Boolean
    }

    fn from_value(attribute: &str, value: Value) -> Result<Self, Diagnostic> {
        value.as_bool().ok_or_else(|| refusal::<Self>(attribute, &value))
    }
}

impl AttributeType for f64 {
    fn attribute_type() -> Type {
        Type::Number
    }

    fn from_value(attribute: &str, value: Value) -> Result<Self, Diagnostic> {
        value.as_f64().ok_or_else(|| refusal::<Self>(attribute, &value))
    }
}

macro_rules! whole_numbers {
    ($($number:ty),*) => {$(
        impl AttributeType for $number {
            fn attribute_type() -> Type {
                Type::Integer
            }

            fn from_value(attribute: &str, value: Value) -> Result<Self, Diagnostic> {
                let number = value.as_i64().ok_or_else(|| refusal::<Self>(attribute, &value))?;
                number.try_into().map_err(|_| out_of_range(attribute, &Self::MIN.to_string(), &Self::MAX.to_string()))
            }
        }
    )*};
}

whole_numbers!(i8, i16, i32, i64, u8, u16, u32, u64);

fn out_of_range(attribute: &str, least: &str, most: &str) -> Diagnostic {
    Diagnostic::at(attribute, format!("`{attribute}` is out of range"))
        .hint(format!("use a whole number from {least} to {most}"))
}

impl AttributeType for Value {
    fn attribute_type() -> Type {
        Type::Any
    }

    fn from_value(_attribute: &str, value: Value) -> Result<Self, Diagnostic> {
        Ok(value)
    }
}

impl AttributeType for ResourceId {
    fn attribute_type() -> Type {
        Type::Resource
    }

    fn from_value(attribute: &str, value: Value) -> Result<Self, Diagnostic> {
        value
            .as_str()
            .and_then(|text| text.parse().ok())
            .ok_or_else(|| refusal::<Self>(attribute, &value))
    }
}

impl<T: AttributeType> AttributeType for Vec<T> {
    fn attribute_type() -> Type {
        Type::List(Box::new(T::attribute_type()))
    }

    fn is_sensitive() -> bool {
        T::is_sensitive()
    }

    fn from_value(attribute: &str, value: Value) -> Result<Self, Diagnostic> {
        match value {
            Value::Array(items) => {
                items.into_iter().map(|item| T::from_value(attribute, item)).collect()
            }
            other => Err(refusal::<String>(attribute, &other)),
        }
    }
}

/// A list whose order and repetitions mean nothing.
impl<T: AttributeType + Ord> AttributeType for std::collections::BTreeSet<T> {
    fn attribute_type() -> Type {
        Vec::<T>::attribute_type()
    }

    fn from_value(attribute: &str, value: Value) -> Result<Self, Diagnostic> {
        Vec::from_value(attribute, value).map(Self::from_iter)
    }
}

impl<T: AttributeType> AttributeType for BTreeMap<String, T> {
    fn attribute_type() -> Type {
        Type::Map(Box::new(T::attribute_type()))
    }

    fn is_sensitive() -> bool {
        T::is_sensitive()
    }

    fn from_value(attribute: &str, value: Value) -> Result<Self, Diagnostic> {
        match value {
            Value::Object(fields) if secret_slot_of(&fields).is_none() => fields
                .into_iter()
                .map(|(name, item)| Ok((name, T::from_value(attribute, item)?)))
                .collect(),
            other => Err(refusal::<String>(attribute, &other)),
        }
    }
}

fn secret_slot_of(fields: &serde_json::Map<String, Value>) -> Option<&Value> {
    fields.get("$secret").filter(|slot| fields.len() == 1 && slot.is_string())
}

impl<T: AttributeType> AttributeType for Sensitive<T> {
    fn attribute_type() -> Type {
        T::attribute_type()
    }

    fn is_sensitive() -> bool {
        true
    }

    fn from_value(attribute: &str, value: Value) -> Result<Self, Diagnostic> {
        match secret_slot(&value) {
            Some(slot) => Ok(Self::Slot(slot.to_owned())),
            None => T::from_value(attribute, value).map(Self::Plain),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[derive(Debug, Clone, Copy, PartialEq, runtime_sdk_derive::AttributeType)]
    enum Protocol {
        Tcp,
        #[attribute(word = "udp-lite")]
        UdpLite,
    }

    #[derive(Debug, PartialEq, runtime_sdk_derive::AttributeType)]
    #[attribute(untagged)]
    enum Account {
        Name(String),
        Id(u32),
    }

    fn read<T: AttributeType>(value: Value) -> Result<T, String> {
        T::from_value("a", value).map_err(|diagnostic| diagnostic.message)
    }

    fn type_of<T: AttributeType>() -> String {
        T::attribute_type().json().to_string()
    }

    #[test]
    fn rust_types_map_to_contract_types() {
        assert_eq!(type_of::<String>(), r#""string""#);
        assert_eq!(type_of::<u16>(), r#""integer""#);
        assert_eq!(type_of::<f64>(), r#""number""#);
        assert_eq!(type_of::<bool>(), r#""boolean""#);
        assert_eq!(type_of::<Value>(), r#""any""#);
        assert_eq!(type_of::<ResourceId>(), r#""resource""#);
        assert_eq!(
            type_of::<Vec<BTreeMap<String, Sensitive<String>>>>(),
            r#"{"list":{"map":"string"}}"#
        );
        assert_eq!(type_of::<Protocol>(), r#"{"enum":["tcp","udp-lite"]}"#);
        assert_eq!(type_of::<Account>(), r#"{"union":["string","integer"]}"#);
        assert!(
            <Vec<BTreeMap<String, Sensitive<String>>>>::is_sensitive() && !Account::is_sensitive()
        );
    }

    #[test]
    fn values_are_never_coerced() {
        assert_eq!(read::<u8>(json!(255)), Ok(255));
        assert_eq!(read::<Protocol>(json!("udp-lite")), Ok(Protocol::UdpLite));
        assert_eq!(read::<Account>(json!("root")), Ok(Account::Name("root".into())));
        assert_eq!(read::<Account>(json!(0)), Ok(Account::Id(0)));
        assert_eq!(read::<f64>(json!(3)), Ok(3.0));
        assert_eq!(read::<Vec<bool>>(json!([true])), Ok(vec![true]));
        let error = Err("`a` has the wrong type".to_owned());
        assert_eq!(read::<u8>(json!("1")).map(|_| ()), error);
        assert_eq!(read::<u8>(json!(1.5)).map(|_| ()), error);
        assert_eq!(read::<String>(json!(1)).map(|_| ()), error);
        assert_eq!(read::<bool>(json!("true")).map(|_| ()), error);
        assert_eq!(read::<Vec<String>>(json!("x")).map(|_| ()), error);
        assert_eq!(read::<Protocol>(json!("UdpLite")).map(|_| ()), error);
        assert_eq!(read::<Account>(json!(-1)).map(|_| ()), error);
        assert_eq!(read::<ResourceId>(json!("motd")).map(|_| ()), error);
        assert_eq!(read::<u8>(json!(256)), Err("`a` is out of range".to_owned()));
    }

    #[test]
    fn sensitive_value_needs_sensitive_type() {
        let slot = || json!({"$secret": "s"});
        assert_eq!(read::<Sensitive<String>>(slot()), Ok(Sensitive::Slot("s".into())));
        assert_eq!(
            read::<Vec<Sensitive<String>>>(json!([slot(), "x"])).map(|list| list.len()),
            Ok(2)
        );
        assert_eq!(read::<Value>(slot()), Ok(slot()));
        let error = Err("`a` cannot be sensitive".to_owned());
        assert_eq!(read::<String>(slot()).map(|_| ()), error);
        assert_eq!(read::<Vec<String>>(json!([slot()])).map(|_| ()), error);
        assert_eq!(read::<BTreeMap<String, String>>(slot()).map(|_| ()), error);
        assert_eq!(read::<Account>(slot()).map(|_| ()), error);
        assert_eq!(read::<Protocol>(slot()).map(|_| ()), error);
    }

    #[test]
    fn enum_words_match_serde_format() {
        assert_eq!(serde_json::to_string(&Protocol::UdpLite).unwrap(), r#""udp-lite""#);
        assert_eq!(serde_json::from_str::<Protocol>(r#""tcp""#).unwrap(), Protocol::Tcp);
        let error = serde_json::from_str::<Protocol>(r#""hunter2""#).unwrap_err().to_string();
        assert!(!error.contains("hunter2"), "{error}");
    }
}
