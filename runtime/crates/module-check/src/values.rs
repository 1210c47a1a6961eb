//! Invented values of a type, for generated declarations and for finding messages that quote
//! values.

use runtime_model::description::AttributeType;
use serde_json::{Value as Json, json};

/// Text that does not occur by chance. Messages are searched for it.
pub(super) const MARK: &str = "zqx7mark";

/// Name that does not exist. Messages may quote names.
pub(super) const UNKNOWN_NAME: &str = "no_such_name";

/// Number that does not occur by chance.
const MARKED_NUMBER: i64 = 862_531_947;

/// Returns values that a type accepts, the most plausible first. Patterns cannot be guessed, so a
/// path and a word represent all text.
pub(super) fn plausible(ty: &AttributeType) -> Vec<Json> {
    values_from(ty, &[json!("/srv/sample"), json!("sample")], &[json!(1)])
}

/// Returns values that a type accepts and that contain a mark, as far as the type allows one.
pub(super) fn marked(ty: &AttributeType) -> Vec<Json> {
    let texts =
        [json!(MARK), json!(format!("/{MARK}/../x\u{1b}[31m")), json!(format!("{MARK} {MARK}\n"))];
    values_from(ty, &texts, &[json!(MARKED_NUMBER), json!(-MARKED_NUMBER)])
        .into_iter()
        .filter(carries_mark)
        .collect()
}

fn values_from(ty: &AttributeType, texts: &[Json], numbers: &[Json]) -> Vec<Json> {
    match ty {
        AttributeType::Boolean => vec![json!(true), json!(false)],
        AttributeType::Integer | AttributeType::Number => numbers.to_vec(),
        AttributeType::String | AttributeType::Any => texts.to_vec(),
        AttributeType::Resource => vec![json!("sample.other")],
        AttributeType::List(member) => {
            values_from(member, texts, numbers).into_iter().map(|value| json!([value])).collect()
        }
        AttributeType::Map(member) => values_from(member, texts, numbers)
            .into_iter()
            .map(|value| json!({ "sample": value }))
            .collect(),
        AttributeType::Union(members) => {
            members.iter().flat_map(|member| values_from(member, texts, numbers)).collect()
        }
        AttributeType::Text(_) => texts.iter().filter(|text| ty.accepts(text)).cloned().collect(),
        AttributeType::Enum(words) => words.iter().map(|word| json!(word)).collect(),
    }
}

fn carries_mark(value: &Json) -> bool {
    match value {
        Json::String(text) => text.contains(MARK),
        Json::Number(number) => number.as_i64().is_some_and(|number| number.abs() == MARKED_NUMBER),
        Json::Array(list) => list.iter().any(carries_mark),
        Json::Object(map) => map.values().any(carries_mark),
        Json::Null | Json::Bool(_) => false,
    }
}

/// Returns true if a message quotes a marked value, even in part or in another notation.
pub(super) fn quotes_mark(message: &str) -> bool {
    message.contains(MARK) || message.contains(&MARKED_NUMBER.to_string())
}

/// Returns `state` with `change` applied to each text.
pub(super) fn map_texts(state: &Json, change: &dyn Fn(&str) -> String) -> Json {
    match state {
        Json::String(text) => Json::String(change(text)),
        Json::Array(list) => list.iter().map(|member| map_texts(member, change)).collect(),
        Json::Object(map) => {
            map.iter().map(|(key, value)| (key.clone(), map_texts(value, change))).collect()
        }
        other => other.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generated_values_match_their_type() {
        for json in [
            json!("boolean"),
            json!("integer"),
            json!("number"),
            json!("string"),
            json!("any"),
            json!("resource"),
            json!({"list": {"map": "string"}}),
            json!({"union": ["string", "integer"]}),
            json!({"enum": ["a", "b"]}),
            json!({"text": {"pattern": "[a-z/ ]+", "is": "letters"}}),
        ] {
            let ty = AttributeType::parse(&json).unwrap();
            let values = plausible(&ty);
            assert!(
                !values.is_empty()
                    && values.iter().chain(&marked(&ty)).all(|value| ty.accepts(value)),
                "{json}"
            );
        }
    }

    #[test]
    fn marks_are_found_in_messages() {
        let ty = AttributeType::parse(&json!({"union": [{"list": "string"}, "integer"]})).unwrap();
        assert_eq!(marked(&ty).len(), 5);
        assert!(marked(&ty).iter().all(|value| quotes_mark(&value.to_string())));
        assert!(!quotes_mark("`path` is not absolute"));
    }
}
