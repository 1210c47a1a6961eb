//! Alters a desired state in one place at a time.
use host_access::text::escape;
use runtime_model::description::is_secret_slot;
use serde_json::{Value as Json, json};

use super::values::{MARK, UNKNOWN_NAME};

/// Maximum number of mutations of one state.
const MAX_MUTATIONS: usize = 1_500;

/// Maximum size of an inserted text, in bytes.
const HUGE_BYTES: usize = 70_000;

/// Kind of change to a state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MutationKind {
    /// An unknown field was added.
    Unknown,
    /// A value was replaced by one of another JSON type.
    Type,
    /// A field or a list member was removed.
    Removed,
    /// A value was replaced by another of its type.
    Value,
}

/// An altered state.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Mutation {
    pub(super) kind: MutationKind,
    /// Path of the change, such as `.a[0].b`, and its description. Quotes names, but no values.
    pub(super) what: String,
    pub(super) state: Json,
}

#[derive(Debug, Clone)]
enum PathSegment {
    Field(String),
    Member(usize),
}

/// Returns the mutations of `state` in a fixed order, up to a maximum number.
pub(super) fn all(state: &Json) -> Vec<Mutation> {
    let mut mutations = Vec::new();
    let mut pending = vec![Vec::new()];
    while let Some(path) = pending.pop() {
        // Each mutation is a copy of the state, so none is created beyond the maximum.
        if mutations.len() >= MAX_MUTATIONS {
            break;
        }
        let Some(here) = get(state, &path) else { continue };
        let mut add = |kind, done: &str, state| {
            if mutations.len() < MAX_MUTATIONS {
                mutations.push(Mutation {
                    kind,
                    what: format!("`{}` {done}", display_path(&path)),
                    state,
                });
            }
        };
        if let Json::Object(map) = here
            && !is_secret_slot(here)
        {
            let mut more = map.clone();
            more.insert(UNKNOWN_NAME.to_owned(), json!(1));
            add(
                MutationKind::Unknown,
                "has an unknown field",
                with_value(state, &path, &Json::Object(more)),
            );
        }
        if !path.is_empty() {
            add(MutationKind::Removed, "is removed", without_value(state, &path));
        }
        values_of_other_types(here).iter().for_each(|(done, value)| {
            add(MutationKind::Type, done, with_value(state, &path, value))
        });
        values_of_same_type(here).iter().for_each(|(done, value)| {
            add(MutationKind::Value, done, with_value(state, &path, value))
        });
        pending.extend(
            members(here)
                .into_iter()
                .rev()
                .map(|segment| path.iter().cloned().chain([segment]).collect()),
        );
    }
    mutations
}

fn display_path(path: &[PathSegment]) -> String {
    let segments = path.iter().map(|segment| match segment {
        PathSegment::Field(name) => format!(".{}", escape(name)),
        PathSegment::Member(index) => format!("[{index}]"),
    });
    let text: String = segments.collect();
    if text.is_empty() { ".".to_owned() } else { text }
}

fn members(value: &Json) -> Vec<PathSegment> {
    match value {
        Json::Object(map) if !is_secret_slot(value) => {
            map.keys().cloned().map(PathSegment::Field).collect()
        }
        Json::Array(list) => (0..list.len()).map(PathSegment::Member).collect(),
        _ => Vec::new(),
    }
}

fn get<'a>(value: &'a Json, path: &[PathSegment]) -> Option<&'a Json> {
    path.iter().try_fold(value, |value, segment| match segment {
        PathSegment::Field(name) => value.get(name),
        PathSegment::Member(index) => value.get(index),
    })
}

fn with_value(state: &Json, path: &[PathSegment], value: &Json) -> Json {
    with_edit(state, path, |target| *target = value.clone())
}

fn without_value(state: &Json, path: &[PathSegment]) -> Json {
    let Some((last, parents)) = path.split_last() else { return state.clone() };
    with_edit(state, parents, |parent| match (last, parent) {
        (PathSegment::Field(name), Json::Object(map)) => drop(map.remove(name)),
        (PathSegment::Member(index), Json::Array(list)) if *index < list.len() => {
            drop(list.remove(*index))
        }
        _ => {}
    })
}

fn with_edit(state: &Json, path: &[PathSegment], change: impl FnOnce(&mut Json)) -> Json {
    let mut changed = state.clone();
    let target = path.iter().try_fold(&mut changed, |value, segment| match segment {
        PathSegment::Field(name) => value.get_mut(name),
        PathSegment::Member(index) => value.get_mut(index),
    });
    if let Some(target) = target {
        change(target);
    }
    changed
}

fn values_of_other_types(value: &Json) -> Vec<(&'static str, Json)> {
    let all = [
        ("is null", json!(null)),
        ("is a boolean", json!(true)),
        ("is a number", json!(7)),
        ("is text", json!(MARK)),
        ("is a list", json!([MARK])),
        ("is an object", json!({ UNKNOWN_NAME: MARK })),
    ];
    all.into_iter()
        .filter(|(_, other)| std::mem::discriminant(other) != std::mem::discriminant(value))
        .collect()
}

fn values_of_same_type(value: &Json) -> Vec<(&'static str, Json)> {
    match value {
        Json::Bool(flag) => vec![("is inverted", json!(!flag))],
        Json::Number(_) => vec![
            ("is negative", json!(-862_531_947)),
            ("is 2^53", json!(1_u64 << 53)),
            ("is a fraction", json!(0.5)),
            ("is 0", json!(0)),
        ],
        Json::String(text) => {
            let mut values = vec![
                ("is empty", json!("")),
                ("is other text", json!(MARK)),
                ("contains control characters", json!(format!("{text}\u{0}\u{1b}[31m\u{202e}"))),
                ("is very long", json!(MARK.repeat(HUGE_BYTES / MARK.len()))),
            ];
            if text.len() <= 32 {
                values.push(("is misspelled", json!(format!("{text}x"))));
            }
            values
        }
        Json::Array(list) if !list.is_empty() => {
            vec![
                ("is empty", json!([])),
                (
                    "contains its members twice",
                    Json::Array(list.iter().chain(list).cloned().collect()),
                ),
            ]
        }
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_part_is_altered() {
        let mutations = all(&json!({"a": {"b": [1]}, "s": {"$secret": "x"}}));
        let states = |kind| {
            mutations
                .iter()
                .filter(move |m| m.kind == kind)
                .map(|m| m.state.to_string())
                .collect::<Vec<_>>()
        };
        assert_eq!(
            states(MutationKind::Unknown),
            [
                r#"{"a":{"b":[1]},"no_such_name":1,"s":{"$secret":"x"}}"#,
                r#"{"a":{"b":[1],"no_such_name":1},"s":{"$secret":"x"}}"#
            ]
        );
        let removed = states(MutationKind::Removed);
        for expected in [
            r#"{"s":{"$secret":"x"}}"#,
            r#"{"a":{},"s":{"$secret":"x"}}"#,
            r#"{"a":{"b":[]},"s":{"$secret":"x"}}"#,
        ] {
            assert!(removed.contains(&expected.to_owned()), "{removed:?}");
        }
        assert!(mutations.iter().any(|m| m.what == "`.a.b[0]` is text"));
        assert!(mutations.iter().any(|m| m.what == "`.a.b[0]` is 2^53"));
        assert!(
            !mutations.iter().any(|m| m.what.contains("$secret")),
            "a slot is altered as a whole"
        );
    }

    #[test]
    fn number_of_mutations_is_bounded() {
        let wide: Json = (0..5_000)
            .map(|n| (n.to_string(), json!("x")))
            .collect::<serde_json::Map<_, _>>()
            .into();
        assert_eq!(all(&wide).len(), MAX_MUTATIONS);
    }
}
