//! Functions on lists and objects.

use std::collections::BTreeSet;

use indexmap::IndexMap;
use unicode_segmentation::UnicodeSegmentation as _;

use super::function::{Function, FunctionArguments, FunctionResult};
use crate::value::{Value, ValueData};

/// Maximum number of elements that `range` returns.
const MAX_RANGE_ELEMENTS: usize = 1 << 16;

pub(super) const FUNCTIONS: &[Function] = &[
    Function::new("length", &["value"], "Returns the number of elements in a list or object, or of characters in a string.", length),
    Function::new("concat", &["list"], "Joins all lists into one.", |a| Ok(Value::list(a.elements()?)?)).rest("lists"),
    Function::new("contains", &["list", "value"], "Returns true if the list contains the value.", contains),
    Function::new("distinct", &["list"], "Removes duplicate elements from the list.", distinct),
    Function::new("toset", &["list"], "Same as `distinct`: there is no set type, and `for_each` accepts lists.", distinct),
    Function::new("compact", &["list"], "Removes nulls and empty strings from the list.", |a| Ok(Value::list(a.list(0)?.iter().filter(|item| !is_empty(item)).cloned().collect())?)),
    Function::new("flatten", &["list"], "Replaces lists in the list with their elements, at any depth.", |a| {
            let mut flat = Vec::new();
            flatten(a.list(0)?, &mut flat);
            Ok(Value::list(flat)?)
        }),
    Function::new("sort", &["list"], "Sorts a list of strings by code point.", sort),
    Function::new("reverse", &["list"], "Reverses the order of the elements.", |a| Ok(Value::list(a.list(0)?.iter().rev().cloned().collect())?)),
    Function::new("element", &["list", "index"], "Returns the element at an index. The index wraps around at both ends.", element),
    Function::new("slice", &["list", "start", "end"], "Returns the elements from `start` up to, but not including, `end`.", slice),
    Function::new("range", &["start", "limit", "step"], "Returns the numbers from `start` up to, but not including, `limit`. `range(limit)` starts at 0. The default step is 1 or -1.", range).optional(2),
    Function::new("keys", &["object"], "Returns the keys, sorted by code point.", |a| {
            let keys = a.object(0)?.keys().map(|key| Value::text(key.as_str()));
            Ok(Value::list(keys.collect::<Result<_, _>>()?)?)
        }),
    Function::new("values", &["object"], "Returns the values, in the order of their keys.", |a| Ok(Value::list(a.object(0)?.values().cloned().collect())?)),
    Function::new("lookup", &["object", "key", "default"], "Returns the value of a key, or the default if the key does not exist. Without a default, a missing key is an error.", lookup).optional(1),
    Function::new("merge", &["object"], "Merges all objects into one. For a duplicate key, the last object wins. Ignores null arguments.", merge).rest("objects"),
    Function::new("deepmerge", &["object"], "Like `merge`, but also merges two objects that have the same key. Lists are replaced.", merge).rest("objects"),
    Function::new("zipmap", &["keys", "values"], "Creates an object from a list of keys and a list of values of the same length.", zipmap),
    Function::new("coalesce", &["value"], "Returns the first value that is neither null nor an empty string.", |a| {
            let first = a.from(0).iter().find(|value| !is_empty(value));
            first.cloned().ok_or_else(|| "every value is null or an empty string".to_owned())
        }).rest("values"),
    Function::new("coalescelist", &["list"], "Returns the first list that is not empty.", |a| {
        for index in 0..a.count() {
            if !a.list(index)?.is_empty() {
                return Ok(a.value(index)?.clone());
            }
        }
        Err("every list is empty".to_owned())
    })
    .rest("lists"),
    Function::new("one", &["list"], "Returns the only element of the list, or null if the list is empty.", |a| match a.list(0)? {
        [] => Ok(Value::null()),
        [one] => Ok(one.clone()),
        _ => Err("the list has more than one element".to_owned()),
    }),
    Function::new("index", &["list", "value"], "Returns the index of the first element that is equal to the value.", |a| {
        let list = a.list(0)?;
let needle = a.value(1)?;
        let index = list.iter().position(|item| item.same(needle));
        index.map(Value::count).ok_or_else(|| "the list does not contain the value".to_owned())
    }),
    Function::new("alltrue", &["list"], "Returns true if all elements are true, or the list is empty.", |a| {
        Ok(Value::bool(boolean_list(a)?.into_iter().all(|flag| flag)))
    }),
    Function::new("anytrue", &["list"], "Returns true if at least one element is true.", |a| {
        Ok(Value::bool(boolean_list(a)?.into_iter().any(|flag| flag)))
    }),
];

fn is_empty(value: &Value) -> bool {
    match value.data() {
        ValueData::Null => true,
        ValueData::Text(text) => text.is_empty(),
        _ => false,
    }
}

/// Returns a list of booleans. Accepts the strings `true` and `false`, as Terraform does.
fn boolean_list(a: &FunctionArguments<'_>) -> Result<Vec<bool>, String> {
    let flag = |item: &Value| match item.data() {
        ValueData::Bool(flag) => Ok(*flag),
        ValueData::Text(text) if matches!(text.as_ref(), "true" | "false") => {
            Ok(text.as_ref() == "true")
        }
        _ => Err(format!("`list` must contain only booleans, not {}", item.type_name())),
    };
    a.list(0)?.iter().map(flag).collect()
}

fn length(a: &FunctionArguments<'_>) -> FunctionResult {
    let value = a.value(0)?;
    Ok(Value::count(match value.data() {
        ValueData::List(items) => items.len(),
        ValueData::Object(members) => members.len(),
        ValueData::Text(text) => text.graphemes(true).count(),
        _ => return Err(a.type_error(0, "a list, an object or a string", value)),
    }))
}

fn contains(a: &FunctionArguments<'_>) -> FunctionResult {
    let needle = a.value(1)?;
    Ok(Value::bool(a.list(0)?.iter().any(|item| item.same(needle))))
}

fn distinct(a: &FunctionArguments<'_>) -> FunctionResult {
    let mut unique_keys = BTreeSet::new();
    let mut unique = Vec::new();
    for item in a.list(0)? {
        let is_new = match item.json() {
            Some(json) => unique_keys.insert(json.to_string()),
            None => !unique.iter().any(|other: &Value| other.same(item)),
        };
        if is_new {
            unique.push(item.clone());
        }
    }
    Ok(Value::list(unique)?)
}

/// The recursion is bounded, because values have a maximum depth.
fn flatten(items: &[Value], flat: &mut Vec<Value>) {
    for item in items {
        match item.data() {
            ValueData::List(inner) => flatten(inner, flat),
            _ => flat.push(item.clone()),
        }
    }
}

fn sort(a: &FunctionArguments<'_>) -> FunctionResult {
    let mut texts = Vec::new();
    for item in a.list(0)? {
        match item.data() {
            ValueData::Text(text) => texts.push((text.clone(), item.clone())),
            _ => return Err(format!("`list` must contain only strings, not {}", item.type_name())),
        }
    }
    texts.sort_by(|left, right| left.0.cmp(&right.0));
    Ok(Value::list(texts.into_iter().map(|(_, item)| item).collect())?)
}

fn element(a: &FunctionArguments<'_>) -> FunctionResult {
    let items = a.list(0)?;
    let count = items.len() as i64;
    if count == 0 {
        return Err("the list is empty".to_owned());
    }
    Ok(items[a.integer(1)?.rem_euclid(count) as usize].clone())
}

fn slice(a: &FunctionArguments<'_>) -> FunctionResult {
    let items = a.list(0)?;
    let index = |at| {
        usize::try_from(a.integer(at)?)
            .map_err(|_| format!("`{}` must not be negative", a.name(at)))
    };
    let start = index(1)?;
    let end = index(2)?;
    let part = items
        .get(start..end)
        .ok_or("`start` and `end` must be within the list, and `start` cannot be after `end`")?;
    Ok(Value::list(part.to_vec())?)
}

fn range(a: &FunctionArguments<'_>) -> FunctionResult {
    let (start, limit) =
        if a.count() == 1 { (0.0, a.number(0)?) } else { (a.number(0)?, a.number(1)?) };
    let step = match a.count() {
        3 => a.number(2)?,
        _ if limit < start => -1.0,
        _ => 1.0,
    };
    if step == 0.0 || limit != start && (step > 0.0) != (limit > start) {
        return Err("`step` must lead from `start` to `limit`".to_owned());
    }
    let mut numbers = Vec::new();
    let mut next = start;
    while if step > 0.0 { next < limit } else { next > limit } {
        if numbers.len() == MAX_RANGE_ELEMENTS {
            return Err(format!("the range has more than {MAX_RANGE_ELEMENTS} numbers"));
        }
        numbers.push(Value::number(next)?);
        next += step;
    }
    Ok(Value::list(numbers)?)
}

fn lookup(a: &FunctionArguments<'_>) -> FunctionResult {
    match a.object(0)?.get(a.text(1)?) {
        Some(value) => Ok(value.clone()),
        None if a.count() == 3 => Ok(a.value(2)?.clone()),
        None => Err("the object does not contain the key, and there is no default".to_owned()),
    }
}

fn merge(a: &FunctionArguments<'_>) -> FunctionResult {
    let objects: Vec<&Value> =
        a.from(0).iter().filter(|value| *value.data() != ValueData::Null).collect();
    match objects.iter().find(|value| !matches!(value.data(), ValueData::Object(_))) {
        Some(other) => Err(a.type_error(0, "an object", other)),
        None => merge_objects(&objects, a.function_name() == "deepmerge"),
    }
}

fn merge_objects(objects: &[&Value], is_deep: bool) -> FunctionResult {
    let mut merged: IndexMap<String, Value> = IndexMap::new();
    for (key, new) in objects.iter().flat_map(|object| object.ordered_members()) {
        let value = match merged.get(key) {
            Some(old)
                if is_deep
                    && matches!(
                        (old.data(), new.data()),
                        (ValueData::Object(_), ValueData::Object(_))
                    ) =>
            {
                merge_objects(&[old, new], true)?.marked(old.own_marks()).marked(new.own_marks())
            }
            _ => new.clone(),
        };
        merged.insert(key.clone(), value);
    }
    Ok(Value::ordered_object(merged)?)
}

fn zipmap(a: &FunctionArguments<'_>) -> FunctionResult {
    let keys = a.list(0)?;
    let values = a.list(1)?;
    if keys.len() != values.len() {
        return Err("`keys` and `values` must have the same length".to_owned());
    }
    let mut members = IndexMap::new();
    for (key, value) in keys.iter().zip(values) {
        match key.data() {
            ValueData::Text(key) => members.insert(key.to_string(), value.clone()),
            _ => return Err(format!("`keys` must contain only strings, not {}", key.type_name())),
        };
    }
    Ok(Value::ordered_object(members)?)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::tests::call;

    #[test]
    fn collection_functions_return_values() {
        for (name, arguments, expected) in [
            ("length", json!([[1, 2]]), json!(2)),
            ("length", json!([{"a": 1}]), json!(1)),
            ("length", json!(["e\u{301}a"]), json!(2)),
            ("concat", json!([[1], [2, 3]]), json!([1, 2, 3])),
            ("contains", json!([[1, "2"], 2]), json!(false)),
            ("contains", json!([[[1]], [1]]), json!(true)),
            ("distinct", json!([[1, "1", 1, {"a": 1}, {"a": 1}]]), json!([1, "1", {"a": 1}])),
            ("compact", json!([["a", "", null, 0]]), json!(["a", 0])),
            ("flatten", json!([[[1, [2]], 3]]), json!([1, 2, 3])),
            ("sort", json!([["b", "a", "C"]]), json!(["C", "a", "b"])),
            ("reverse", json!([[1, 2]]), json!([2, 1])),
            ("element", json!([["a", "b", "c"], 4]), json!("b")),
            ("element", json!([["a", "b", "c"], -1]), json!("c")),
            ("slice", json!([["a", "b", "c"], 1, 3]), json!(["b", "c"])),
            ("range", json!([3]), json!([0, 1, 2])),
            ("range", json!([1, 8, 3]), json!([1, 4, 7])),
            ("range", json!([4, 1]), json!([4, 3, 2])),
            ("range", json!([0]), json!([])),
            ("keys", json!([{"b": 1, "a": 2}]), json!(["a", "b"])),
            ("values", json!([{"b": 1, "a": 2}]), json!([2, 1])),
            ("lookup", json!([{"a": 1}, "a"]), json!(1)),
            ("lookup", json!([{"a": 1}, "b", 2]), json!(2)),
            ("merge", json!([{"a": 1, "b": 1}, null, {"b": 2}]), json!({"a": 1, "b": 2})),
            (
                "deepmerge",
                json!([{"a": {"x": 1, "y": [1]}}, {"a": {"y": [2]}}]),
                json!({"a": {"x": 1, "y": [2]}}),
            ),
            ("zipmap", json!([["a", "b"], [1, 2]]), json!({"a": 1, "b": 2})),
            ("coalesce", json!([null, "", "x"]), json!("x")),
            ("coalescelist", json!([[], ["a"], ["b"]]), json!(["a"])),
            ("one", json!([[]]), json!(null)),
            ("one", json!([["a"]]), json!("a")),
            ("index", json!([["a", "b", "b"], "b"]), json!(1)),
            ("alltrue", json!([["true", true]]), json!(true)),
            ("alltrue", json!([[true, false]]), json!(false)),
            ("anytrue", json!([[]]), json!(false)),
            ("anytrue", json!([[false, true]]), json!(true)),
        ] {
            assert_eq!(
                call(name, arguments.as_array().unwrap()),
                Ok(expected),
                "{name} {arguments}"
            );
        }
    }

    #[test]
    fn misuse_is_refused() {
        for (name, arguments) in [
            ("length", json!([1])),
            ("sort", json!([[1]])),
            ("element", json!([[], 0])),
            ("slice", json!([[1], 1, 0])),
            ("slice", json!([[1], 0, 2])),
            ("slice", json!([[1], -1, 1])),
            ("range", json!([1_000_000])),
            ("range", json!([0, 5, 0])),
            ("range", json!([0, 5, -1])),
            ("range", json!([9007199254740990_i64, 9007199254740992_i64, 0.1])),
            ("lookup", json!([{"a": 1}, "b"])),
            ("merge", json!([1])),
            ("zipmap", json!([["a"], []])),
            ("zipmap", json!([[1], [1]])),
            ("coalesce", json!(["", null])),
            ("coalescelist", json!([[], []])),
            ("one", json!([[1, 2]])),
            ("index", json!([["a"], "b"])),
            ("alltrue", json!([[1]])),
        ] {
            assert!(call(name, arguments.as_array().unwrap()).is_err(), "{name} {arguments}");
        }
    }
}
