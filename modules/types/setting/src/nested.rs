//! Changes values in JSON, TOML and YAML.

use std::ops::Range;
use std::str::FromStr as _;

use jsonc_parser::ParseOptions;
use jsonc_parser::cst::{CstInputValue, CstObject, CstRootNode};
use runtime_sdk::{Diagnostic, Value};
use serde_json::Map;
use text_files::text_file::Lines;
use toml_edit::{DocumentMut, Item, TableLike};
use yaml_edit::{Document, Mapping, YamlNode, YamlValue};

use crate::{Format, Settings};

/// Returns the text with the values. Fails unless parsing it again finds them, and all others as
/// they were.
pub fn edit(format: Format, values: &Settings, text: &str) -> Result<String, Diagnostic> {
    let mut lines = Lines::of(text);
    let plain: String = lines.list.iter().flat_map(|line| [line, "\n"]).collect();
    let mut before = parse(format, &plain)?;
    let mut expected = before.clone();
    merge(&mut expected, &values.0)?;
    let document = (format == Format::Yaml).then(|| Document::from_str(&plain).ok()).flatten();
    if let Some(mapping) = document.and_then(|document| document.as_mapping()) {
        forget_ambiguous(&mapping, &values.0, &mut before);
    }
    if is_same(&expected, &before) {
        return Ok(text.to_owned());
    }
    let differing = pending_values(&values.0, &before);
    let changed = match format {
        Format::Json => edit_json(&differing, &plain),
        Format::Toml => edit_toml(&differing, &plain),
        _ => edit_yaml(&differing, &plain),
    }?;
    if !parse(format, &changed).is_ok_and(|after| is_same(&expected, &after)) {
        let message = "`setting` cannot make this change without changing other values, for example through an anchor";
        return Err(Diagnostic::at("path", message).hint("use `file` with a template"));
    }
    lines.list = changed.lines().map(str::to_owned).collect();
    Ok(lines.text(text))
}

/// Returns the values of a file, as a program reads them.
fn parse(format: Format, text: &str) -> Result<Value, Diagnostic> {
    let (name, value) = match format {
        Format::Json => {
            let root = CstRootNode::parse(text, &ParseOptions::default())
                .map_err(|error| parse_error("JSON", error))?;
            ("JSON", root.value().and_then(|value| value.to_serde_value()).unwrap_or_default())
        }
        Format::Toml => (
            "TOML",
            from_toml(
                DocumentMut::from_str(text)
                    .map_err(|error| parse_error("TOML", error.message()))?
                    .as_item(),
            ),
        ),
        _ => {
            // The message of the parser quotes the file.
            let line = |error: serde_saphyr::Error| {
                error.location().map_or("it has several documents".to_owned(), |at| {
                    format!("line {}", at.line())
                })
            };
            (
                "YAML",
                serde_saphyr::from_str(text).map_err(|error| parse_error("YAML", line(error)))?,
            )
        }
    };
    match value {
        Value::Null => Ok(Map::new().into()),
        Value::Object(_) => Ok(value),
        _ => Err(not_an_object_error(name)),
    }
}

fn from_toml(item: &Item) -> Value {
    if let Some(table) = item.as_table_like() {
        return table.iter().map(|(name, item)| (name.to_owned(), from_toml(item))).collect();
    }
    match item {
        Item::ArrayOfTables(tables) => {
            tables.iter().map(|table| from_toml(&Item::Table(table.clone()))).collect()
        }
        Item::Value(toml_edit::Value::Array(items)) => {
            items.iter().map(|item| from_toml(&Item::Value(item.clone()))).collect()
        }
        _ => {
            let text = item
                .as_str()
                .map(str::to_owned)
                .or_else(|| item.as_datetime().map(ToString::to_string));
            let number = item.as_integer().map(Value::from).or(item.as_float().map(Value::from));
            text.map(Value::from).or(number).or(item.as_bool().map(Value::from)).unwrap_or_default()
        }
    }
}

/// Applies the declared values to those of a file.
fn merge(found: &mut Value, values: &Map<String, Value>) -> Result<(), Diagnostic> {
    let Value::Object(found) = found else { return Ok(()) };
    for (name, value) in values {
        match (found.get_mut(name), value) {
            (_, Value::Null) => drop(found.remove(name)),
            (Some(old @ Value::Object(_)), Value::Object(nested)) => merge(old, nested)?,
            _ if only_removes(value) => {}
            (Some(old), Value::Object(_)) if !old.is_null() => {
                let message = format!(
                    "`{name}` is declared as an object, but the file has a list or a single value there"
                );
                return Err(Diagnostic::at("values", message)
                    .hint("remove it first with `null`, or declare the whole list"));
            }
            _ => drop(found.insert(name.clone(), without_nulls(value))),
        }
    }
    Ok(())
}

/// Returns the declared values that the file does not have yet.
fn pending_values(values: &Map<String, Value>, found: &Value) -> Map<String, Value> {
    let differing = values.iter().filter_map(|(name, value)| match (found.get(name), value) {
        (Some(old @ Value::Object(_)), Value::Object(nested)) => Some(pending_values(nested, old))
            .filter(|nested| !nested.is_empty())
            .map(|nested| (name.clone(), nested.into())),
        (Some(_), Value::Null) => Some((name.clone(), Value::Null)),
        (old, _) => (!only_removes(value) && !old.is_some_and(|old| is_same(old, value)))
            .then(|| (name.clone(), value.clone())),
    });
    differing.collect()
}

/// Compares two values. `1` is the same as `1.0`.
fn is_same(one: &Value, other: &Value) -> bool {
    match (one, other) {
        (Value::Number(one), Value::Number(other)) => {
            one == other || (one.is_f64() != other.is_f64() && one.as_f64() == other.as_f64())
        }
        (Value::Array(one), Value::Array(other)) => {
            one.len() == other.len()
                && one.iter().zip(other).all(|(one, other)| is_same(one, other))
        }
        (Value::Object(one), Value::Object(other)) => {
            one.len() == other.len()
                && one
                    .iter()
                    .all(|(name, one)| other.get(name).is_some_and(|other| is_same(one, other)))
        }
        _ => one == other,
    }
}

fn parse_error(format: &str, error: impl std::fmt::Display) -> Diagnostic {
    Diagnostic::at("path", format!("the file is not valid {format}: {error}"))
}

fn not_an_object_error(format: &str) -> Diagnostic {
    Diagnostic::at("path", format!("the file does not contain a {format} object"))
        .hint("correct the file by hand")
}

/// Returns the values that are not `null`, also in nested objects.
fn without_nulls(value: &Value) -> Value {
    match value {
        Value::Object(members) => {
            let remaining = members.iter().filter(|(_, value)| !only_removes(value));
            remaining
                .map(|(name, value)| (name.clone(), without_nulls(value)))
                .collect::<Map<_, _>>()
                .into()
        }
        other => other.clone(),
    }
}

/// Returns true if a missing `value` needs no change, because it only removes something.
fn only_removes(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Object(members) => !members.is_empty() && members.values().all(only_removes),
        _ => false,
    }
}

fn edit_json(values: &Map<String, Value>, text: &str) -> Result<String, Diagnostic> {
    let root = CstRootNode::parse(
        if text.trim().is_empty() { "{}\n" } else { text },
        &ParseOptions::default(),
    );
    let root = root.map_err(|error| parse_error("JSON", error))?;
    set_json(&root.object_value_or_set(), values);
    Ok(root.to_string())
}

fn set_json(object: &CstObject, values: &Map<String, Value>) {
    for (name, value) in values {
        match (object.get(name), value) {
            (Some(property), Value::Null) => property.remove(),
            (Some(property), Value::Object(nested))
                if let Some(object) = property.object_value() =>
            {
                set_json(&object, nested)
            }
            (Some(property), value) => property.set_value(json_input(&without_nulls(value))),
            (None, value) => drop(object.append(name, json_input(&without_nulls(value)))),
        }
    }
}

fn json_input(value: &Value) -> CstInputValue {
    match value {
        Value::Null => CstInputValue::Null,
        Value::Bool(is_true) => CstInputValue::Bool(*is_true),
        Value::Number(number) => CstInputValue::Number(number.to_string()),
        Value::String(text) => CstInputValue::String(text.clone()),
        Value::Array(items) => CstInputValue::Array(items.iter().map(json_input).collect()),
        Value::Object(members) => CstInputValue::Object(
            members.iter().map(|(name, value)| (name.clone(), json_input(value))).collect(),
        ),
    }
}

fn edit_toml(values: &Map<String, Value>, text: &str) -> Result<String, Diagnostic> {
    let text = &without_removed_lines(values, text);
    let mut document =
        DocumentMut::from_str(text).map_err(|error| parse_error("TOML", error.message()))?;
    set_toml(document.as_table_mut(), values)?;
    Ok(document.to_string())
}

/// Removes the lines of the values that are `null`. The library would also remove the comments
/// above them.
fn without_removed_lines(values: &Map<String, Value>, text: &str) -> String {
    fn add_spans(item: &Item, values: &Value, spans: &mut Vec<Range<usize>>) {
        let tables =
            item.as_table().into_iter().chain(item.as_array_of_tables().into_iter().flatten());
        for table in tables {
            let has_header = !table.is_implicit() && !table.is_dotted();
            if values.is_null() && has_header {
                spans.extend(table.span().map(|span| span.start..span.start));
            }
            for (name, inner) in table {
                let Some(values) = values.get(name).or(values.is_null().then_some(values)) else {
                    continue;
                };
                let start = if values.is_null() {
                    table.key(name).and_then(toml_edit::Key::span)
                } else {
                    None
                };
                spans.extend(
                    start
                        .zip(inner.as_value().and_then(toml_edit::Value::span))
                        .map(|(key, value)| key.start..value.end),
                );
                add_spans(inner, values, spans);
            }
        }
    }
    let Ok(document) = toml_edit::Document::parse(text) else { return text.to_owned() };
    let mut spans = Vec::new();
    add_spans(document.as_item(), &Value::Object(values.clone()), &mut spans);
    let mut end = 0;
    let lines = text.split_inclusive('\n').filter(|line| {
        let start = end;
        end += line.len();
        !spans.iter().any(|span| span.start < end && start <= span.end)
    });
    lines.collect()
}

fn set_toml(table: &mut dyn TableLike, values: &Map<String, Value>) -> Result<(), Diagnostic> {
    for (name, value) in values {
        match (table.get_mut(name), value) {
            (_, Value::Null) => drop(table.remove(name)),
            (Some(item), Value::Object(nested)) => {
                item.as_table_like_mut().map_or(Ok(()), |table| set_toml(table, nested))?
            }
            (Some(Item::Value(old)), value) => {
                let decor = old.decor().clone();
                // A manifest does not distinguish `2.0` from `2`.
                let float = if old.is_float() { value.as_f64() } else { None };
                *old = float.map_or_else(|| toml_value(value), |number| Ok(number.into()))?;
                *old.decor_mut() = decor;
            }
            (None, _) if only_removes(value) => {}
            (None, Value::Object(nested)) => {
                let mut new = toml_edit::Table::new();
                set_toml(&mut new, nested)?;
                table.insert(name, Item::Table(new));
            }
            (_, value) => drop(table.insert(name, Item::Value(toml_value(value)?))),
        }
    }
    Ok(())
}

fn toml_value(value: &Value) -> Result<toml_edit::Value, Diagnostic> {
    Ok(match value {
        Value::Null => return Err(Diagnostic::at("values", "TOML has no `null` in lists")),
        Value::Bool(is_true) => (*is_true).into(),
        Value::Number(number) => match number.as_i64() {
            Some(integer) => integer.into(),
            None => number.as_f64().unwrap_or_default().into(),
        },
        Value::String(text) => text.as_str().into(),
        Value::Array(items) => {
            items.iter().map(toml_value).collect::<Result<toml_edit::Array, _>>()?.into()
        }
        Value::Object(members) => {
            let members =
                members.iter().map(|(name, value)| Ok((name.as_str(), toml_value(value)?)));
            members.collect::<Result<toml_edit::InlineTable, Diagnostic>>()?.into()
        }
    })
}

fn edit_yaml(values: &Map<String, Value>, text: &str) -> Result<String, Diagnostic> {
    // The library edits a document, which begins after the first comments and may end before the
    // last ones.
    let document = Document::from_str(text).ok().filter(|document| document.as_mapping().is_some());
    let (document, old) = document.map_or_else(
        || (Document::new_mapping(), None),
        |document| (document.clone(), Some(document.to_string())),
    );
    set_yaml(&document.as_mapping().ok_or_else(|| not_an_object_error("YAML"))?, values);
    match old {
        Some(old) => Ok(text.replacen(&old, &document.to_string(), 1)),
        None => Ok(format!("{text}{document}")),
    }
}

/// Sets those declared values of `found` to `null` that YAML 1.1 reads differently, so that they
/// are written again.
fn forget_ambiguous(mapping: &Mapping, values: &Map<String, Value>, found: &mut Value) {
    fn is_ambiguous(written: &str, value: &Value) -> bool {
        match value {
            Value::Array(items) => items.iter().any(|item| is_ambiguous(written, item)),
            Value::Number(number) => written.trim().strip_prefix('0') == Some(&number.to_string()),
            Value::String(text) => {
                let is_numeric = text.starts_with(|c: char| c.is_ascii_digit())
                    && text.chars().all(|c| c.is_ascii_digit() || ":_-".contains(c));
                is_numeric
                    && !written.contains(&format!("'{text}'"))
                    && !written.contains(&format!("\"{text}\""))
            }
            _ => false,
        }
    }
    for (name, value) in values {
        match (mapping.get(name.as_str()), value, found.get_mut(name)) {
            (Some(YamlNode::Mapping(nested)), Value::Object(values), Some(found)) => {
                forget_ambiguous(&nested, values, found)
            }
            (Some(node), _, Some(found)) if is_ambiguous(&node.to_string(), value) => {
                *found = Value::Null
            }
            _ => {}
        }
    }
}

fn set_yaml(mapping: &Mapping, values: &Map<String, Value>) {
    for (name, value) in values {
        match (mapping.get(name.as_str()), value) {
            (_, Value::Null) => drop(mapping.remove(name.as_str())),
            (Some(YamlNode::Mapping(nested)), Value::Object(values)) => set_yaml(&nested, values),
            _ => mapping.set(name.as_str(), yaml_value(&without_nulls(value))),
        }
    }
}

fn yaml_value(value: &Value) -> YamlValue {
    match value {
        Value::Null => YamlValue::scalar(yaml_edit::ScalarValue::null()),
        Value::Bool(is_true) => YamlValue::scalar(*is_true),
        Value::Number(number) => match number.as_i64() {
            Some(integer) => YamlValue::scalar(integer),
            None => YamlValue::scalar(number.as_f64().unwrap_or_default()),
        },
        // Programs that read YAML 1.1 take `22:22`, `1_000` and dates for other types.
        Value::String(text)
            if text.starts_with(|c: char| c.is_alphabetic() || c == '/') && text.len() > 1 =>
        {
            YamlValue::scalar(text.as_str())
        }
        Value::String(text) if text.contains(char::is_control) => {
            YamlValue::scalar(yaml_edit::ScalarValue::double_quoted(text))
        }
        Value::String(text) => YamlValue::scalar(yaml_edit::ScalarValue::single_quoted(text)),
        Value::Array(items) => YamlValue::Sequence(items.iter().map(yaml_value).collect()),
        Value::Object(members) => YamlValue::Mapping(
            members.iter().map(|(name, value)| (name.clone(), yaml_value(value))).collect(),
        ),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn edited(format: Format, values: Value, text: &str) -> Result<String, Diagnostic> {
        let Value::Object(values) = values else { panic!("no object") };
        edit(format, &Settings(values), text)
    }

    fn changed(format: Format, values: Value, text: &str) -> String {
        let once = edited(format, values.clone(), text).unwrap();
        assert_eq!(edited(format, values, &once).unwrap(), once, "the second edit changes nothing");
        once
    }

    #[test]
    fn other_values_are_never_lost() {
        let inherits = "d: &d\n  env: {A: 1, B: 2}\nweb:\n  <<: *d\n";
        assert_eq!(
            changed(Format::Yaml, json!({ "web": { "env": { "A": 1 } } }), inherits),
            inherits
        );
        assert_eq!(
            changed(Format::Json, json!({ "log": { "size": null } }), r#"{"log": "a"}"#),
            r#"{"log": "a"}"#
        );
        for (format, values, text) in [
            (Format::Yaml, json!({ "web": { "env": { "A": 3 } } }), inherits),
            (Format::Yaml, json!({ "web": { "env": null } }), inherits),
            (Format::Yaml, json!({ "d": { "a": 1 } }), inherits),
            (Format::Yaml, json!({ "a": 2 }), "a: 1\n---\na: 1\n"),
            (Format::Toml, json!({ "inputs": { "a": 5 } }), "[[inputs]]\n[[inputs]]\n"),
        ] {
            assert!(edited(format, values, text).is_err(), "{text}");
        }
    }

    #[test]
    fn texts_and_line_ends_stay_what_they_are() {
        assert_eq!(
            changed(Format::Yaml, json!({ "a": "22:22", "b": "yes" }), "c: 1\n"),
            "c: 1\na: '22:22'\nb: 'yes'\n"
        );
        assert_eq!(
            changed(Format::Toml, json!({ "a": 2 }), "\u{feff}a = 1\r\nb = 1\r\n"),
            "\u{feff}a = 2\r\nb = 1\r\n"
        );
    }

    #[test]
    fn json_keeps_comments_and_order() {
        let before = "{\n  // why\n  \"b\": 1,\n  \"log\": { \"max\": \"10m\" }\n}\n";
        let after =
            changed(Format::Json, json!({ "b": 2, "log": { "file": "3" }, "a": [1, "x"] }), before);
        assert_eq!(
            after,
            "{\n  // why\n  \"b\": 2,\n  \"log\": {\n    \"max\": \"10m\",\n    \"file\": \"3\"\n  },\n  \"a\": [1, \"x\"]\n}\n"
        );
        assert_eq!(
            changed(Format::Json, json!({ "b": null, "c": null }), before),
            "{\n  // why\n  \"log\": { \"max\": \"10m\" }\n}\n"
        );
        assert_eq!(changed(Format::Json, json!({ "a": 1 }), ""), "{\n  \"a\": 1\n}\n");
        assert!(edited(Format::Json, json!({ "a": 1 }), "[1]").is_err());
    }

    #[test]
    fn removal_from_toml_keeps_comments_above() {
        let text = "# head\n\n# of a\na = [\n  1,\n]\nb = 2\n# of t\n[t]\n# of c\nc = 3\n[u]\n# of d\nd = 4\n";
        let values = serde_json::json!({ "a": null, "t": null, "u": { "d": null } });
        assert_eq!(
            edit_toml(values.as_object().unwrap(), text).unwrap(),
            "# head\n\n# of a\nb = 2\n# of t\n# of c\n[u]\n# of d\n"
        );
    }

    #[test]
    fn toml_keeps_comments_and_order() {
        let before = "# why\nb = 1 # one\n\n[log]\nmax = \"10m\"\n";
        let after = changed(
            Format::Toml,
            json!({ "b": 2, "log": { "file": 3 }, "new": { "x": [1] } }),
            before,
        );
        assert_eq!(
            after,
            "# why\nb = 2 # one\n\n[log]\nmax = \"10m\"\nfile = 3\n\n[new]\nx = [1]\n"
        );
        assert_eq!(
            changed(Format::Toml, json!({ "log": { "max": null } }), before),
            "# why\nb = 1 # one\n\n[log]\n"
        );
    }

    #[test]
    fn yaml_keeps_comments_and_order() {
        let before = "# why\nb: 1 # one\nlog:\n  max: 10m\nlist:\n- a\n";
        let after =
            changed(Format::Yaml, json!({ "b": 2, "log": { "file": "3" }, "a": true }), before);
        assert_eq!(
            after,
            "# why\nb: 2 # one\nlog:\n  max: 10m\n  file: '3'\nlist:\n- a\na: true\n"
        );
        assert_eq!(
            changed(
                Format::Yaml,
                json!({ "log": { "max": null }, "x": null }),
                "a: 1\nlog:\n  max: 1\n  min: 2\n"
            ),
            "a: 1\nlog:\n  min: 2\n"
        );
    }
}
