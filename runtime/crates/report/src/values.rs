//! Formats the values of attributes.

use host_access::terminal::{line, shortened};
use runtime_model::description::is_secret_slot;
use serde_json::Value as Json;

/// Maximum length of a shown value, in characters.
const MAX_VALUE_CHARS: usize = 200;

/// Returns `value` as JSON on one line, shortened. A sensitive value becomes `(sensitive)`.
pub fn value(value: &Json) -> String {
    shortened(&whole_value(value), MAX_VALUE_CHARS)
}

pub(super) fn whole_value(value: &Json) -> String {
    line(&without_secrets(value).to_string())
}

/// Shortens a SHA-256 digest to 12 digits. Returns other values unchanged.
pub(super) fn short_digest(value: &Json) -> Json {
    let digits = value.as_str().and_then(|text| text.strip_prefix("sha256:"));
    match digits.filter(|digits| digits.len() == 64) {
        Some(digits) => {
            Json::String(format!("sha256:{}…", digits.chars().take(12).collect::<String>()))
        }
        None => value.clone(),
    }
}

/// Replaces secret slots at any depth, because their names mean nothing to a reader.
fn without_secrets(value: &Json) -> Json {
    match value {
        slot if is_secret_slot(slot) => Json::String("(sensitive)".to_owned()),
        Json::Array(list) => list.iter().map(without_secrets).collect(),
        Json::Object(map) => {
            map.iter().map(|(key, value)| (key.clone(), without_secrets(value))).collect()
        }
        plain => plain.clone(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn values_are_json_without_slots() {
        assert_eq!(value(&json!("0644")), r#""0644""#);
        assert_eq!(value(&json!({"a": [1, {"$secret": "s0"}]})), r#"{"a":[1,"(sensitive)"]}"#);
        assert_eq!(value(&json!("\u{9b}31m")), r#""\u{9b}31m""#);
    }

    #[test]
    fn long_values_are_cut() {
        let text = value(&json!("x".repeat(1000)));
        assert!(text.ends_with("... (1002 characters)") && text.len() < 230, "{text}");
    }
}
