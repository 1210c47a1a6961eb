//! Canonical JSON (RFC 8785), the format in which values pass between host and module.
//!
//! Writing rejects integers beyond 2^53, which other JSON readers could round. Reading a desired
//! state is strict: the text must equal the canonical form of the value. So each state has exactly
//! one text.

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// Largest absolute value of an integer: 2^53.
pub const MAX_INTEGER: u64 = 1 << 53;

/// Error of writing or reading JSON.
#[derive(Debug, thiserror::Error)]
pub enum JsonError {
    /// The value has no JSON form (a map whose keys are not strings, a NaN).
    #[error("the value cannot be converted to JSON")]
    Write(#[source] serde_json::Error),
    /// An integer is beyond 2^53.
    #[error("an integer exceeds the limit of 2^53")]
    Integer,
    /// The text is not JSON, or does not have the expected structure.
    #[error("invalid JSON: {}", category(.0))]
    Read(#[source] serde_json::Error),
    /// The text has the right structure, but is not in canonical form.
    #[error("the JSON is not in canonical form")]
    NotCanonical,
}

/// Describes the kind of error. Does not use serde's own text, which quotes values.
fn category(error: &serde_json::Error) -> &'static str {
    match error.classify() {
        serde_json::error::Category::Io => "read error",
        serde_json::error::Category::Syntax => "syntax error",
        serde_json::error::Category::Data => "a field is unknown, missing or has the wrong type",
        serde_json::error::Category::Eof => "unexpected end",
    }
}

/// Converts `value` to JSON.
pub fn value<T: Serialize + ?Sized>(value: &T) -> Result<Value, JsonError> {
    let value = serde_json::to_value(value).map_err(JsonError::Write)?;
    check_integers(&value)?;
    Ok(value)
}

/// Returns the canonical text of a value.
pub fn canonical<T: Serialize + ?Sized>(object: &T) -> Result<String, JsonError> {
    let value = value(object)?;
    // `serde_jcs` takes several times as long.
    let text = if serializes_canonically(&value) {
        serde_json::to_string(&value)
    } else {
        serde_jcs::to_string(&value)
    };
    text.map_err(JsonError::Write)
}

/// Returns true if `serde_json` writes the canonical form: numbers are integers, and keys are
/// sorted ASCII.
fn serializes_canonically(value: &Value) -> bool {
    match value {
        Value::Number(number) => !number.is_f64(),
        Value::Array(items) => items.iter().all(serializes_canonically),
        Value::Object(fields) => {
            fields.keys().is_sorted()
                && fields.iter().all(|(key, value)| key.is_ascii() && serializes_canonically(value))
        }
        Value::Null | Value::Bool(_) | Value::String(_) => true,
    }
}

/// Parses a text. `T` decides how to handle unknown fields. Rejects integers beyond 2^53.
pub fn parse<T: DeserializeOwned>(text: &str) -> Result<T, JsonError> {
    let value: Value = serde_json::from_str(text).map_err(JsonError::Read)?;
    check_integers(&value)?;
    T::deserialize(value).map_err(JsonError::Read)
}

/// Parses a text that must be byte for byte the canonical form of its value.
pub fn parse_canonical<T: Serialize + DeserializeOwned>(text: &str) -> Result<T, JsonError> {
    let value: T = serde_json::from_str(text).map_err(JsonError::Read)?;
    if canonical(&value)? == text { Ok(value) } else { Err(JsonError::NotCanonical) }
}

/// The recursion is bounded, because serde_json reads and creates at most 128 levels.
fn check_integers(value: &Value) -> Result<(), JsonError> {
    match value {
        Value::Number(number) => {
            let magnitude = number.as_u64().or_else(|| number.as_i64().map(i64::unsigned_abs));
            if magnitude.is_some_and(|magnitude| magnitude > MAX_INTEGER) {
                Err(JsonError::Integer)
            } else {
                Ok(())
            }
        }
        Value::Array(items) => items.iter().try_for_each(check_integers),
        Value::Object(fields) => fields.values().try_for_each(check_integers),
        Value::Null | Value::Bool(_) | Value::String(_) => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde::Deserialize;
    use serde_json::json;

    use super::*;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Pair {
        b: i64,
        #[serde(skip_serializing_if = "Option::is_none")]
        a: Option<String>,
    }

    #[test]
    fn canonical_writes_rfc_8785() {
        // Keys are sorted by UTF-16 units, so U+10000 comes before U+FFFD.
        let value = json!({"b": 1.0, "a": "\u{7}é\"", "\u{fffd}": [], "\u{10000}": null});
        assert_eq!(
            canonical(&value).unwrap(),
            "{\"a\":\"\\u0007é\\\"\",\"b\":1,\"\u{10000}\":null,\"\u{fffd}\":[]}"
        );
    }

    #[test]
    fn integers_beyond_2_53_are_rejected() {
        assert_eq!(canonical(&json!(9_007_199_254_740_992_u64)).unwrap(), "9007199254740992");
        assert_eq!(canonical(&json!(-9_007_199_254_740_992_i64)).unwrap(), "-9007199254740992");
        assert!(matches!(canonical(&json!([9_007_199_254_740_993_u64])), Err(JsonError::Integer)));
        assert!(matches!(canonical(&json!({"a": i64::MIN})), Err(JsonError::Integer)));
        assert!(matches!(parse::<i64>("9007199254740993"), Err(JsonError::Integer)));
    }

    #[test]
    fn parse_canonical_rejects_other_forms() {
        let read = parse_canonical::<Pair>;
        assert_eq!(read(r#"{"a":"x","b":1}"#).unwrap(), Pair { a: Some("x".into()), b: 1 });
        for other in [
            r#"{"b":1,"a":"x"}"#,
            r#"{ "b":1}"#,
            r#"{"a":null,"b":1}"#,
            "{\"b\":1}\n",
            r#"{"a":"\u0078","b":1}"#,
        ] {
            assert!(matches!(read(other), Err(JsonError::NotCanonical)), "{other}");
        }
        for wrong in
            [r#"{"b":1,"c":2}"#, r#"{"a":"x"}"#, r#"{"b":1,"b":1}"#, r#"{"b":"1"}"#, "", "[1]"]
        {
            assert!(matches!(read(wrong), Err(JsonError::Read(_))), "{wrong}");
        }
    }

    #[test]
    fn errors_do_not_quote_values() {
        let error = parse_canonical::<Pair>(r#"{"b":"hunter2"}"#).unwrap_err();
        assert_eq!(
            error.to_string(),
            "invalid JSON: a field is unknown, missing or has the wrong type"
        );
    }

    #[test]
    fn deep_nesting_is_rejected() {
        let deep = "[".repeat(100_000);
        assert!(matches!(parse::<Value>(&deep), Err(JsonError::Read(_))));
    }

    proptest! {
        #[test]
        fn plain_values_have_same_text(
            fields in proptest::collection::btree_map("[\\x00-\\x7f]{0,3}", ("(?s).*", -(1_i64 << 53)..=(1_i64 << 53)), 0..6),
        ) {
            prop_assert_eq!(canonical(&fields).unwrap(), serde_jcs::to_string(&fields).unwrap());
        }

        #[test]
        fn canonical_json_round_trips(b in -(1_i64 << 53)..=(1_i64 << 53), a in proptest::option::of(".*")) {
            let pair = Pair { a, b };
            let text = canonical(&pair).unwrap();
            prop_assert_eq!(parse_canonical::<Pair>(&text).unwrap(), pair);
        }
    }
}
