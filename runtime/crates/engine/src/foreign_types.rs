//! Keeps the types in a foreign description cheap to check, since the main process checks values
//! against them without a deadline.

use serde_json::Value as Json;

use super::convert::parse_json;

/// Maximum number of types that one type consists of.
const MAX_PARTS: usize = 32;

/// Replaces each pattern by plain text, so that the main process never compiles or runs one.
///
/// # Errors
/// If a type has too many parts.
pub(crate) fn simplify<'t>(types: impl Iterator<Item = &'t mut String>) -> Result<(), String> {
    for text in types {
        // The conversion reports invalid JSON, with the name of its attribute.
        let Ok(mut parsed) = parse_json(text) else { continue };
        if remove_patterns(&mut parsed) > MAX_PARTS {
            return Err(format!(
                "the type of an attribute or output has more than {MAX_PARTS} parts"
            ));
        }
        *text = parsed.to_string();
    }
    Ok(())
}

/// Returns the number of parts.
fn remove_patterns(ty: &mut Json) -> usize {
    if ty.get("text").is_some() {
        *ty = "string".into();
    }

    let mut parts = 1;
    for (kind, inner) in ty.as_object_mut().into_iter().flatten() {
        parts += match (kind.as_str(), inner) {
            ("enum", _) => 0,
            (_, Json::Array(members)) => members.iter_mut().map(remove_patterns).sum(),
            (_, item) => remove_patterns(item),
        };
    }
    parts
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn simplified(ty: Json) -> Result<String, String> {
        let mut text = ty.to_string();
        simplify(std::iter::once(&mut text)).map(|()| text)
    }

    #[test]
    fn patterns_become_plain_text() {
        let text = json!({ "text": { "pattern": "(?i)x", "is": "x" } });
        let ty = json!({ "list": { "union": [text, { "enum": ["text"] }] } });

        assert_eq!(simplified(ty).unwrap(), r#"{"list":{"union":["string",{"enum":["text"]}]}}"#);
    }

    #[test]
    fn large_type_is_refused() {
        assert!(simplified(json!({ "union": vec!["string"; MAX_PARTS] })).is_err());
    }
}
