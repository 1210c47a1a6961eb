//! The functions of the language, in one table. Their reference documentation is generated from
//! it.
//!
//! A function that Terraform also has keeps its name and behaviour. A function is pure: the same
//! arguments give the same value on every machine. Functions that need more than the values of
//! their arguments are [`SpecialFunction`], and the evaluator implements them.

mod collections;
mod convert;
mod digests;
mod encodings;
mod format;
mod function;
mod networks;
mod numbers;
mod patterns;
mod sets;
mod special;
mod structure;
mod text;
mod times;
mod versions;
mod yaml;

pub use function::{BoundedText, Function, FunctionBody, SLOW_STEPS, SpecialFunction, scalar_text};
pub use structure::{compares_members, inspected_parts, may_skip_members};

const FUNCTION_TABLES: [&[Function]; 13] = [
    text::FUNCTIONS,
    format::FUNCTIONS,
    patterns::FUNCTIONS,
    collections::FUNCTIONS,
    sets::FUNCTIONS,
    numbers::FUNCTIONS,
    convert::FUNCTIONS,
    encodings::FUNCTIONS,
    digests::FUNCTIONS,
    times::FUNCTIONS,
    networks::FUNCTIONS,
    versions::FUNCTIONS,
    special::FUNCTIONS,
];

/// Returns all functions in the order of the reference.
pub fn all() -> impl Iterator<Item = &'static Function> {
    FUNCTION_TABLES.into_iter().flatten()
}

pub fn names() -> impl Iterator<Item = &'static str> {
    all().map(|function| function.name)
}

pub fn find(name: &str) -> Option<&'static Function> {
    all().find(|function| function.name == name)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use serde_json::{Value as Json, json};

    use super::*;
    use crate::value::Value;

    /// Calls a pure function with JSON arguments.
    pub(super) fn call(name: &str, arguments: &[Json]) -> Result<Json, String> {
        let values: Vec<Value> =
            arguments.iter().map(|json| Value::from_json(json).unwrap()).collect();
        find(name).unwrap().apply(&values).map(|value| value.json().unwrap())
    }

    #[test]
    fn functions_have_unique_names_and_docs() {
        let names: BTreeSet<&str> = names().collect();
        assert_eq!(names.len(), all().count());
        for function in all() {
            assert!(
                function.doc.ends_with('.') && function.required <= function.parameters.len(),
                "{}",
                function.name
            );
        }
    }

    #[test]
    fn argument_counts_are_checked() {
        let count =
            |name: &str, arguments, expand| find(name).unwrap().check_count(arguments, expand);
        assert_eq!(count("upper", 2, false), Err("1 argument".into()));
        assert_eq!(count("lookup", 1, false), Err("2 to 3 arguments".into()));
        assert_eq!(count("format", 0, false), Err("at least 1 argument".into()));
        assert!(count("lookup", 1, true).is_ok());
        assert_eq!(find("lookup").unwrap().signature(), "lookup(object, key, [default])");
        assert_eq!(find("format").unwrap().signature(), "format(spec, values...)");
    }

    #[test]
    fn type_errors_do_not_quote_values() {
        assert_eq!(
            call("upper", &[json!(["secret"])]),
            Err("`string` must be a string, not a list".into())
        );
        assert_eq!(
            call("substr", &[json!("x"), json!(0.5), json!(1)]),
            Err("`offset` must be a whole number".into())
        );
    }
}
