//! Functions that only rearrange the members of their arguments. Each member keeps its own marks,
//! and may be unknown.

use std::collections::BTreeMap;

use crate::value::{Value, ValueData};

/// Functions that read only the outermost level of all their arguments.
const SHALLOW_FUNCTIONS: [&str; 12] = [
    "chunklist",
    "coalescelist",
    "concat",
    "element",
    "keys",
    "length",
    "merge",
    "one",
    "reverse",
    "setproduct",
    "slice",
    "values",
];

/// Returns true if the function can succeed although a member of an argument has failed.
pub fn may_skip_members(function: &str) -> bool {
    SHALLOW_FUNCTIONS.contains(&function)
        || compares_members(function)
        || matches!(function, "deepmerge" | "flatten" | "lookup" | "zipmap")
}

/// Returns the parts of the arguments that decide the shape of the result. Their members do not
/// count.
///
/// Returns `None` if the function reads all parts, or if one of those that it reads is not known
/// yet.
pub fn inspected_parts<'v>(function: &str, arguments: &'v [Value]) -> Option<Vec<&'v Value>> {
    let are_known = arguments.iter().all(Value::is_known);
    let mut parts: Vec<&Value> = arguments.iter().collect();
    match function {
        _ if SHALLOW_FUNCTIONS.contains(&function) => {}
        "lookup" => parts.truncate(2),
        "zipmap" => parts.extend(elements(arguments.first()?)),
        "flatten" => add_lists(arguments.first()?, &mut parts)?,
        "deepmerge" if are_known || !may_merge_unknown(&parts) => {}
        // These reveal only that a member is empty, or equal to another.
        "coalesce" if are_known => parts.clear(),
        "compact" | "distinct" | "setunion" | "toset" if are_known => {}
        _ => return None,
    }
    parts.iter().all(|part| is_present(part)).then_some(parts)
}

/// Returns true if the values of the members decide which of them the result has.
pub fn compares_members(function: &str) -> bool {
    matches!(function, "coalesce" | "compact" | "distinct" | "setunion" | "toset")
}

fn is_present(value: &Value) -> bool {
    !matches!(value.data(), ValueData::Deferred(_) | ValueData::Failed(_))
}

fn elements(value: &Value) -> &[Value] {
    if let ValueData::List(items) = value.data() { items } else { &[] }
}

/// Adds the lists in `list`, at any depth. Returns `None` if an element may turn out to be one.
fn add_lists<'v>(list: &'v Value, parts: &mut Vec<&'v Value>) -> Option<()> {
    for item in elements(list) {
        is_present(item).then_some(())?;
        parts.extend(matches!(item.data(), ValueData::List(_)).then_some(item));
        add_lists(item, parts)?;
    }
    Some(())
}

/// Returns true if an unknown member has the key of another one that may be an object.
fn may_merge_unknown(objects: &[&Value]) -> bool {
    let mut by_key: BTreeMap<&String, Vec<&Value>> = BTreeMap::new();
    for (key, member) in objects.iter().flat_map(|object| object.ordered_members()) {
        by_key.entry(key).or_default().extend(
            (!is_present(member) || matches!(member.data(), ValueData::Object(_)))
                .then_some(member),
        );
    }
    by_key.values().any(|members| {
        members.len() > 1
            && (!members.iter().all(|member| is_present(member)) || may_merge_unknown(members))
    })
}
