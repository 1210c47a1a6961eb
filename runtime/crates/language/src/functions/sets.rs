//! Functions that treat lists as sets, and combine lists.

use std::collections::{BTreeMap, BTreeSet};

use super::function::{Function, FunctionArguments, FunctionResult};
use crate::value::{Value, ValueData};

/// Maximum number of elements that `setproduct` returns.
const MAX_PRODUCT_ELEMENTS: usize = 1 << 16;

pub(super) const FUNCTIONS: &[Function] = &[
    Function::new("setunion", &["list"], "Returns the elements that any of the lists contains, without duplicates.", |a| {
        let mut unique_keys = BTreeSet::new();
        filter_by_key(&a.elements()?, |key| unique_keys.insert(key))
    })
    .rest("lists"),
    Function::new("setintersection", &["list"], "Returns the elements that all lists contain, without duplicates.", |a| {
        let others: Vec<BTreeSet<String>> = (1..a.count()).map(|index| keys(a.list(index)?)).collect::<Result<_, String>>()?;
        let mut unique_keys = BTreeSet::new();
        filter_by_key(a.list(0)?, |key| others.iter().all(|other| other.contains(&key)) && unique_keys.insert(key))
    })
    .rest("lists"),
    Function::new("setsubtract", &["list", "removed"], "Returns the elements that only the first list contains.", |a| {
        let mut removed = keys(a.list(1)?)?;
        filter_by_key(a.list(0)?, |key| removed.insert(key))
    }),
    Function::new(
        "setproduct",
        &["list"],
        "Returns all combinations of one element from each list: `setproduct([\"a\", \"b\"], [1, 2])` starts with `[\"a\", 1]`.",
        product,
    )
    .rest("lists"),
    Function::new(
        "chunklist",
        &["list", "size"],
        "Splits the list into lists of at most `size` elements. Size 0 means no limit.",
        |a| {
            let size = usize::try_from(a.integer(1)?).map_err(|_| "`size` must not be negative")?;
            let chunks = a.list(0)?.chunks(if size == 0 { usize::MAX } else { size }).map(|chunk| Value::list(chunk.to_vec()));
            Ok(Value::list(chunks.collect::<Result<_, _>>()?)?)
        },
    ),
    Function::new(
        "matchkeys",
        &["values", "keys", "searched"],
        "Returns the elements of `values` for which the element of `keys` at the same index is in `searched`.",
        |a| {
            let values = a.list(0)?;
let searched = keys(a.list(2)?)?;
            let of = a.list(1)?;
            if values.len() != of.len() {
                return Err("`values` and `keys` must have the same length".to_owned());
            }
            let mut matching = Vec::new();
            for (value, of) in values.iter().zip(of) {
                if searched.contains(&key(of)?) {
                    matching.push(value.clone());
                }
            }
            Ok(Value::list(matching)?)
        },
    ),
    Function::new(
        "transpose",
        &["object"],
        "Exchanges keys and values of an object of lists of strings: `{a = [\"x\", \"y\"]}` becomes `{x = [\"a\"], y = [\"a\"]}`.",
        transpose,
    ),
];

/// Returns a text that identifies a value.
fn key(value: &Value) -> Result<String, String> {
    value
        .json()
        .map(|json| json.to_string())
        .ok_or_else(|| "the list contains a resource".to_owned())
}

fn keys(items: &[Value]) -> Result<BTreeSet<String>, String> {
    items.iter().map(key).collect()
}

/// Returns the elements whose key satisfies `predicate`.
fn filter_by_key(items: &[Value], mut predicate: impl FnMut(String) -> bool) -> FunctionResult {
    let mut matching = Vec::new();
    for item in items {
        if predicate(key(item)?) {
            matching.push(item.clone());
        }
    }
    Ok(Value::list(matching)?)
}

fn product(a: &FunctionArguments<'_>) -> FunctionResult {
    let mut rows: Vec<Vec<Value>> = vec![Vec::new()];
    for index in 0..a.count() {
        let items = a.list(index)?;
        if rows.len().saturating_mul(items.len()) > MAX_PRODUCT_ELEMENTS {
            return Err(format!("there are more than {MAX_PRODUCT_ELEMENTS} combinations"));
        }
        rows = rows
            .iter()
            .flat_map(|row| {
                items.iter().map(|item| [row.as_slice(), std::slice::from_ref(item)].concat())
            })
            .collect();
    }
    Ok(Value::list(rows.into_iter().map(Value::list).collect::<Result<_, _>>()?)?)
}

fn transpose(a: &FunctionArguments<'_>) -> FunctionResult {
    let mut transposed: BTreeMap<String, Vec<Value>> = BTreeMap::new();
    for (key, items) in a.object(0)? {
        let ValueData::List(items) = items.data() else {
            return Err(format!("`object` must contain lists, not {}", items.type_name()));
        };
        for item in items.iter() {
            let ValueData::Text(item) = item.data() else {
                return Err(format!(
                    "the lists in `object` must contain strings, not {}",
                    item.type_name()
                ));
            };
            transposed.entry(item.to_string()).or_default().push(Value::text(key.as_str())?);
        }
    }
    let members = transposed.into_iter().map(|(key, values)| Ok((key, Value::list(values)?)));
    Ok(Value::object(members.collect::<Result<_, String>>()?)?)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::tests::call;

    #[test]
    fn lists_are_combined() {
        for (name, arguments, expected) in [
            ("setunion", json!([["a", "b"], ["b", "c"], ["d"]]), json!(["a", "b", "c", "d"])),
            ("setintersection", json!([["a", "b", "b"], ["b", "c"], ["b", "d"]]), json!(["b"])),
            ("setsubtract", json!([["a", "b", "c", "b"], ["a", "c"]]), json!(["b"])),
            (
                "setproduct",
                json!([["a", "b"], [1, 2]]),
                json!([["a", 1], ["a", 2], ["b", 1], ["b", 2]]),
            ),
            ("setproduct", json!([["a"], []]), json!([])),
            ("chunklist", json!([[1, 2, 3], 2]), json!([[1, 2], [3]])),
            ("matchkeys", json!([["a", "b", "c"], [1, 2, 1], [1]]), json!(["a", "c"])),
            (
                "transpose",
                json!([{"a": ["1", "2"], "b": ["2"]}]),
                json!({"1": ["a"], "2": ["a", "b"]}),
            ),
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
        let many: Vec<u32> = (0..300).collect();
        for (name, arguments) in [
            ("setproduct", json!([many, many])),
            ("chunklist", json!([[1], -1])),
            ("matchkeys", json!([[1], [], [1]])),
            ("transpose", json!([{"a": "b"}])),
            ("transpose", json!([{"a": [1]}])),
        ] {
            assert!(call(name, arguments.as_array().unwrap()).is_err(), "{name}");
        }
    }
}
