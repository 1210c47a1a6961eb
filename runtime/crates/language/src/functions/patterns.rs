//! Functions with regular expressions. Patterns and texts are limited in size, and matching takes
//! linear time.

use regex::{Captures, Regex, RegexBuilder};

use super::function::{BoundedText, Function, FunctionArguments, FunctionResult};
use crate::value::Value;

/// Maximum length of a pattern, in bytes.
const MAX_PATTERN_BYTES: usize = 4096;

/// Maximum memory of a compiled pattern, in bytes.
const MAX_COMPILED_BYTES: usize = 256 << 10;

/// Maximum length of a searched text, in bytes.
const MAX_SEARCHED_BYTES: usize = 1 << 20;

pub(super) const FUNCTIONS: &[Function] = &[
    Function::pattern(
        "replace",
        &["string", "search", "replacement"],
        "Replaces each occurrence of `search`. A `search` between slashes, `/…/`, is a regular expression, and `$1` or `${name}` in the \
              replacement insert its groups.",
        replace,
    ),
    Function::pattern(
        "regex",
        &["pattern", "string"],
        "Returns the first match: a string, a list of unnamed groups, or an object of named groups. No match is an error.",
        first_match,
    ),
    Function::pattern(
        "regexall",
        &["pattern", "string"],
        "Returns a list of all matches, in the same form as `regex`.",
        all_matches,
    ),
];

fn compile(pattern: &str) -> Result<Regex, String> {
    if pattern.len() > MAX_PATTERN_BYTES {
        return Err(format!("the pattern is longer than {MAX_PATTERN_BYTES} bytes"));
    }
    let built = RegexBuilder::new(pattern).size_limit(MAX_COMPILED_BYTES).build();
    built.map_err(|error| match error {
        regex::Error::CompiledTooBig(_) => "the pattern is too large".to_owned(),
        // The message of the error quotes the pattern, which may be sensitive.
        _ => "the pattern is not a valid regular expression".to_owned(),
    })
}

fn check_searched_text(text: &str) -> Result<&str, String> {
    if text.len() > MAX_SEARCHED_BYTES {
        return Err(format!(
            "the string is longer than {} MiB, the limit for patterns",
            MAX_SEARCHED_BYTES >> 20
        ));
    }
    Ok(text)
}

fn replace(a: &FunctionArguments<'_>) -> FunctionResult {
    let string = a.text(0)?;
    let search = a.text(1)?;
    let replacement = a.text(2)?;
    let mut text = BoundedText::default();
    let pattern = search.strip_prefix('/').and_then(|rest| rest.strip_suffix('/'));
    let mut last = 0;
    match pattern {
        Some(pattern) => {
            for groups in compile(pattern)?.captures_iter(check_searched_text(string)?) {
                let whole = groups.get_match();
                text.push(&string[last..whole.start()])?;
                let mut expanded = String::new();
                groups.expand(replacement, &mut expanded);
                text.push(&expanded)?;
                last = whole.end();
            }
        }
        None => {
            for (start, part) in string.match_indices(search) {
                text.push(&string[last..start])?;
                text.push(replacement)?;
                last = start + part.len();
            }
        }
    }
    text.push(&string[last..])?;
    Ok(text.value()?)
}

fn first_match(a: &FunctionArguments<'_>) -> FunctionResult {
    let pattern = compile(a.text(0)?)?;
    let groups = pattern
        .captures(check_searched_text(a.text(1)?)?)
        .ok_or("the pattern does not match the string")?;
    match_value(&pattern, &groups)
}

fn all_matches(a: &FunctionArguments<'_>) -> FunctionResult {
    let pattern = compile(a.text(0)?)?;
    let matches = pattern
        .captures_iter(check_searched_text(a.text(1)?)?)
        .map(|groups| match_value(&pattern, &groups));
    Ok(Value::list(matches.collect::<Result<_, _>>()?)?)
}

fn match_value(pattern: &Regex, groups: &Captures<'_>) -> FunctionResult {
    let group =
        |index| groups.get(index).map_or(Ok(Value::null()), |group| Value::text(group.as_str()));
    let names: Vec<&str> = pattern.capture_names().flatten().collect();
    if groups.len() == 1 {
        return Ok(group(0)?);
    }
    if names.is_empty() {
        return Ok(Value::list((1..groups.len()).map(group).collect::<Result<_, _>>()?)?);
    }
    if names.len() + 1 != groups.len() {
        return Err("the pattern mixes named and unnamed groups".to_owned());
    }
    let named = pattern
        .capture_names()
        .enumerate()
        .filter_map(|(index, name)| Some((name?.to_owned(), group(index))));
    Ok(Value::object(
        named.map(|(name, value)| Ok((name, value?))).collect::<Result<_, String>>()?,
    )?)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::tests::call;

    #[test]
    fn patterns_match_and_replace() {
        for (name, arguments, expected) in [
            ("replace", json!(["1 + 2 + 3", "+", "-"]), json!("1 - 2 - 3")),
            ("replace", json!(["hello world", "/w.*d/", "all"]), json!("hello all")),
            ("replace", json!(["a-b", "/(\\w)-(\\w)/", "$2-$1"]), json!("b-a")),
            ("replace", json!(["ab", "", "."]), json!(".a.b.")),
            ("regex", json!(["[a-z]+", "53453453.345345aaabbbccc23454"]), json!("aaabbbccc")),
            ("regex", json!(["(\\d+)-(\\d+)", "2019-02"]), json!(["2019", "02"])),
            (
                "regex",
                json!(["(?P<y>\\d+)-(?P<m>\\d+)?", "2019-"]),
                json!({"y": "2019", "m": null}),
            ),
            ("regexall", json!(["[a-z]+", "1a2bc"]), json!(["a", "bc"])),
            ("regexall", json!(["z", "a"]), json!([])),
        ] {
            assert_eq!(
                call(name, arguments.as_array().unwrap()),
                Ok(expected),
                "{name} {arguments}"
            );
        }
    }

    #[test]
    fn hostile_patterns_are_refused() {
        let error_of = |pattern: &str| call("regexall", &[json!(pattern), json!("a")]).unwrap_err();
        assert_eq!(error_of("((a{1000}){1000}){1000}"), "the pattern is too large");
        assert_eq!(error_of(&"a".repeat(5000)), "the pattern is longer than 4096 bytes");
        assert_eq!(error_of("(secret"), "the pattern is not a valid regular expression");
        assert!(call("regex", &[json!("(a)(?P<n>b)"), json!("ab")]).unwrap_err().contains("mixes"));
        let huge = "a".repeat((1 << 20) + 1);
        assert!(
            call("regex", &[json!("a"), json!(huge)])
                .unwrap_err()
                .contains("the limit for patterns")
        );
        let widened =
            call("replace", &[json!("a".repeat(1 << 16)), json!("a"), json!("x".repeat(1 << 12))]);
        assert!(widened.unwrap_err().contains("larger than"));
    }
}
