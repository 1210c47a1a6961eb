//! Types of attributes.

use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use super::text_form::TextForm;
use crate::expression::json_depth;
use crate::kind::kind_of;

/// Maximum nesting of an attribute type.
const MAX_TYPE_DEPTH: usize = 8;

/// Maximum number of members of a union or an enum.
const MAX_TYPE_MEMBERS: usize = 256;

/// Type of an attribute. Values are checked against it and never converted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum AttributeType {
    /// `true` or `false`.
    Boolean,
    /// An integer between -2^53 and 2^53.
    Integer,
    Number,
    String,
    /// Address of a resource in the catalog, as text.
    Resource,
    /// Any value.
    Any,
    /// A list whose items all have this type.
    List(Box<AttributeType>),
    /// A map from strings to this type.
    Map(Box<AttributeType>),
    /// A value of any of these types.
    Union(Vec<AttributeType>),
    /// One of these strings.
    Enum(Vec<String>),
    /// A string that matches a pattern.
    Text(TextForm),
}

/// Error for an invalid type.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid attribute type: {reason}")]
pub struct InvalidTypeError {
    pub reason: String,
}

impl AttributeType {
    /// Parses the JSON form of a type, with at most 8 levels.
    ///
    /// # Errors
    /// If it is not a type, nests too deep, or has a union or enum that is empty or too large.
    pub fn parse(json: &Json) -> Result<Self, InvalidTypeError> {
        if json_depth(json) > 2 * MAX_TYPE_DEPTH {
            return Err(InvalidTypeError {
                reason: format!("the type is nested deeper than {MAX_TYPE_DEPTH} levels"),
            });
        }
        let parsed: Self = serde_json::from_value(json.clone())
            .map_err(|error| InvalidTypeError { reason: error.to_string() })?;
        parsed.check_members()?;
        Ok(parsed)
    }

    fn check_members(&self) -> Result<(), InvalidTypeError> {
        let check_count = |count: usize| match count {
            0 => Err(InvalidTypeError { reason: "a union or enum has no members".into() }),
            n if n > MAX_TYPE_MEMBERS => Err(InvalidTypeError {
                reason: format!("a union or enum has more than {MAX_TYPE_MEMBERS} members"),
            }),
            _ => Ok(()),
        };
        match self {
            Self::List(member) | Self::Map(member) => member.check_members(),
            Self::Union(members) => {
                check_count(members.len())?;
                members.iter().try_for_each(Self::check_members)
            }
            Self::Enum(words) => {
                check_count(words.len())?;
                let different: std::collections::BTreeSet<&String> = words.iter().collect();
                if different.len() == words.len() {
                    Ok(())
                } else {
                    Err(InvalidTypeError { reason: "duplicate enum value".into() })
                }
            }
            Self::Text(form) => form.check(),
            Self::Boolean
            | Self::Integer
            | Self::Number
            | Self::String
            | Self::Resource
            | Self::Any => Ok(()),
        }
    }

    /// Describes a `value` that does not have this type, without showing it. For lists and maps it
    /// describes the member that has the wrong type.
    pub fn found(&self, value: &Json) -> String {
        match (self, value) {
            (Self::Enum(_) | Self::Text(_), Json::String(_)) => "another string".to_owned(),
            (Self::Integer, Json::Number(_)) => "a fractional number".to_owned(),
            (Self::List(member), Json::Array(items)) => {
                let wrong = items.iter().enumerate().find(|(_, item)| !member.accepts(item));
                wrong.map_or_else(
                    || kind_of(value).to_owned(),
                    |(at, item)| format!("a list whose item {at} is {}", member.found(item)),
                )
            }
            (Self::Map(member), Json::Object(entries)) => {
                let wrong = entries.values().find(|entry| !member.accepts(entry));
                wrong.map_or_else(
                    || kind_of(value).to_owned(),
                    |entry| format!("an object with an entry that is {}", member.found(entry)),
                )
            }
            (Self::Union(members), _) => {
                let closer = members
                    .iter()
                    .map(|member| member.found(value))
                    .find(|found| found != kind_of(value));
                closer.unwrap_or_else(|| kind_of(value).to_owned())
            }
            _ => kind_of(value).to_owned(),
        }
    }

    /// Returns true if `value` has this type. The slot of a sensitive value (`{"$secret":…}`) has
    /// every type: the content is checked where it is known.
    pub fn accepts(&self, value: &Json) -> bool {
        match self {
            Self::Any => true,
            _ if is_secret_slot(value) => true,
            Self::Boolean => value.is_boolean(),
            Self::Integer => value.as_i64().is_some(),
            Self::Number => value.is_number(),
            Self::String => value.is_string(),
            Self::Resource => {
                value.as_str().is_some_and(|text| text.parse::<crate::ids::ResourceId>().is_ok())
            }
            Self::List(member) => {
                value.as_array().is_some_and(|list| list.iter().all(|v| member.accepts(v)))
            }
            Self::Map(member) => {
                value.as_object().is_some_and(|map| map.values().all(|v| member.accepts(v)))
            }
            Self::Union(members) => members.iter().any(|member| member.accepts(value)),
            Self::Enum(words) => {
                value.as_str().is_some_and(|text| words.iter().any(|word| word == text))
            }
            Self::Text(form) => value.as_str().is_some_and(|text| form.matches(text)),
        }
    }

    /// Returns the resource addresses in a value of this type. Text that a union also accepts as a
    /// plain string is not an address.
    pub fn addresses<'v>(&self, value: &'v Json) -> Vec<&'v str> {
        match (self, value) {
            (Self::Resource, Json::String(text)) => vec![text],
            (Self::List(of), Json::Array(items)) => {
                items.iter().flat_map(|item| of.addresses(item)).collect()
            }
            (Self::Map(of), Json::Object(members)) => {
                members.values().flat_map(|member| of.addresses(member)).collect()
            }
            (Self::Union(types), _) => {
                let fitting = || types.iter().filter(|of| of.accepts(value));
                if fitting().any(|of| !of.holds_addresses()) {
                    Vec::new()
                } else {
                    fitting().next().map(|of| of.addresses(value)).unwrap_or_default()
                }
            }
            _ => Vec::new(),
        }
    }

    /// Returns true if a value of this type can be or contain a resource address.
    pub fn holds_addresses(&self) -> bool {
        match self {
            Self::Resource => true,
            Self::List(of) | Self::Map(of) => of.holds_addresses(),
            Self::Union(types) => types.iter().any(Self::holds_addresses),
            Self::Boolean
            | Self::Integer
            | Self::Number
            | Self::String
            | Self::Any
            | Self::Enum(_)
            | Self::Text(_) => false,
        }
    }
}

/// Returns true if `value` is the slot of a sensitive value: `{"$secret":…}`.
pub fn is_secret_slot(value: &Json) -> bool {
    value.as_object().is_some_and(|map| {
        map.len() == 1 && map.get(crate::secret::SECRET_KEY).is_some_and(Json::is_string)
    })
}

/// Returns true if `value` contains the key `$secret` at any depth. The key is reserved for
/// sensitive values.
pub fn holds_reserved_key(value: &Json) -> bool {
    match value {
        Json::Array(list) => list.iter().any(holds_reserved_key),
        Json::Object(map) => map
            .iter()
            .any(|(key, value)| key == crate::secret::SECRET_KEY || holds_reserved_key(value)),
        _ => false,
    }
}

impl fmt::Display for AttributeType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Boolean => f.write_str("boolean"),
            Self::Integer => f.write_str("integer"),
            Self::Number => f.write_str("number"),
            Self::String => f.write_str("string"),
            Self::Resource => f.write_str("resource"),
            Self::Any => f.write_str("any"),
            Self::List(member) => write!(f, "list of {member}"),
            Self::Map(member) => write!(f, "map of {member}"),
            Self::Union(members) => {
                let names: Vec<String> = members.iter().map(ToString::to_string).collect();
                f.write_str(&names.join(" or "))
            }
            Self::Text(form) => form.fmt(f),
            Self::Enum(words) => {
                let quoted: Vec<String> = words.iter().map(|word| format!("\"{word}\"")).collect();
                f.write_str(&quoted.join(" | "))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn types_check_values_without_coercion() {
        let parse = |json: Json| AttributeType::parse(&json).unwrap();
        assert!(
            parse(json!("string")).accepts(&json!("1"))
                && !parse(json!("string")).accepts(&json!(1))
        );
        assert!(
            parse(json!("integer")).accepts(&json!(1))
                && !parse(json!("integer")).accepts(&json!(1.5))
        );
        let list = parse(json!({"list": {"union": ["string", "integer"]}}));
        assert!(list.accepts(&json!(["a", 1])) && !list.accepts(&json!([true])));
        assert_eq!(list.to_string(), "list of string or integer");
        assert!(parse(json!({"enum": ["a", "b"]})).accepts(&json!("b")));
        assert!(parse(json!("integer")).accepts(&json!({"$secret": "s0"})));
        let hex = parse(json!({"text": {"pattern": "[0-9a-f]+", "is": "a number in hex"}}));
        assert!(hex.accepts(&json!("1f")) && !hex.accepts(&json!("1g")) && !hex.accepts(&json!(1)));
        assert_eq!(
            (hex.to_string(), hex.found(&json!("hush"))),
            ("a number in hex".into(), "another string".into())
        );
    }

    #[test]
    fn addresses_come_only_from_resource_types() {
        let of = |json: Json, value: &Json| -> Vec<String> {
            AttributeType::parse(&json)
                .unwrap()
                .addresses(value)
                .into_iter()
                .map(str::to_owned)
                .collect()
        };
        let address = json!("file.a");
        assert_eq!(of(json!("resource"), &address), ["file.a"]);
        assert!(of(json!("string"), &address).is_empty() && of(json!("any"), &address).is_empty());
        assert_eq!(
            of(json!({"map": {"list": "resource"}}), &json!({"x": ["file.a", "file.b"]})),
            ["file.a", "file.b"]
        );
        assert!(
            of(json!({"union": ["resource", "string"]}), &address).is_empty(),
            "it may be text"
        );
        assert_eq!(of(json!({"union": ["integer", "resource"]}), &address), ["file.a"]);
        assert!(!AttributeType::parse(&json!({"list": "string"})).unwrap().holds_addresses());
    }

    #[test]
    fn found_describes_type_without_value() {
        let found = |text: &str, value: Json| {
            AttributeType::parse(&serde_json::from_str(text).unwrap()).unwrap().found(&value)
        };
        assert_eq!(found(r#"{"enum":["a","b"]}"#, json!("hush")), "another string");
        assert_eq!(found(r#"{"enum":["a","b"]}"#, json!(1)), "a number");
        assert_eq!(found(r#""integer""#, json!(1.5)), "a fractional number");
        assert_eq!(
            found(r#"{"list":"string"}"#, json!(["x", 1])),
            "a list whose item 1 is a number"
        );
        assert_eq!(
            found(r#"{"map":{"list":"integer"}}"#, json!({"k": ["x"]})),
            "an object with an entry that is a list whose item 0 is a string"
        );
        assert_eq!(
            found(r#"{"union":["integer",{"enum":["a"]}]}"#, json!("hush")),
            "another string"
        );
        assert_eq!(found(r#""string""#, json!([])), "a list");
    }

    #[test]
    fn parse_rejects_invalid_types() {
        let mut deep = json!("string");
        for _ in 0..64 {
            deep = json!({ "list": deep });
        }
        for bad in [
            json!("text"),
            json!({"list": "x"}),
            json!({"enum": []}),
            json!({"enum": ["a", "a"]}),
            json!({"union": []}),
            json!({"list": {"text": {"pattern": "(", "is": "a word"}}}),
            json!({"text": {"pattern": "a"}}),
            json!(3),
            deep,
        ] {
            assert!(AttributeType::parse(&bad).is_err(), "{bad}");
        }
    }
}
