//! Writes YAML as Terraform does: each text in quotes, and each text with several lines as a block.

use serde_json::Value as Json;

/// Returns the YAML document of a value.
pub(super) fn encode(value: &Json) -> String {
    let mut text = String::new();
    write(value, 0, YamlPosition::Line, &mut text);
    if matches!(value, Json::Null | Json::Bool(_) | Json::Number(_)) {
        text.push_str("...\n");
    }
    text
}

/// Place where a value starts.
#[derive(Clone, Copy, PartialEq, Eq)]
enum YamlPosition {
    /// At the start of a line.
    Line,
    /// After `key:`.
    Key,
    /// After `-`.
    Item,
}

/// Writes a value that belongs to a collection with this indentation.
fn write(value: &Json, indent: usize, place: YamlPosition, text: &mut String) {
    let space = if place == YamlPosition::Line { "" } else { " " };
    match value {
        Json::Array(items) if !items.is_empty() => {
            // The first item of a list within a list follows its `-`.
            let mut start = if place == YamlPosition::Key { "\n" } else { space };
            for item in items {
                text.push_str(start);
                if start != " " {
                    text.push_str(&" ".repeat(indent));
                }
                text.push('-');
                write(item, indent + 2, YamlPosition::Item, text);
                start = "";
            }
        }
        Json::Object(members) if !members.is_empty() => {
            let mut start = if place == YamlPosition::Key { "\n" } else { space };
            for (key, member) in members {
                text.push_str(start);
                if start != " " {
                    text.push_str(&" ".repeat(indent));
                }
                text.push_str(&format!("{}:", Json::from(key.as_str())));
                let inner = if matches!(member, Json::Array(_)) { indent } else { indent + 2 };
                write(member, inner, YamlPosition::Key, text);
                start = "";
            }
        }
        Json::String(content) if is_block(content) => {
            let end = match content.strip_suffix('\n') {
                None => "-",
                Some(rest) if rest.ends_with('\n') => "+",
                Some(_) => "",
            };
            text.push_str(&format!("{space}|{end}\n"));
            let indentation = " ".repeat(indent.max(2));
            for line in content.lines() {
                if !line.is_empty() {
                    text.push_str(&indentation);
                }
                text.push_str(line);
                text.push('\n');
            }
        }
        // YAML reads JSON texts, numbers, `[]` and `{}`.
        _ => text.push_str(&format!("{space}{value}\n")),
    }
}

/// Returns true if a text can be written as a block of lines.
fn is_block(text: &str) -> bool {
    let is_plain = |c: char| c == '\n' || c == '\t' || !c.is_control() && c != '\u{feff}';
    text.contains('\n') && !text.starts_with([' ', '\t', '\n']) && text.chars().all(is_plain)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn collections_have_lines() {
        assert_eq!(encode(&json!(["foo", "bar", true])), "- \"foo\"\n- \"bar\"\n- true\n");
        assert_eq!(
            (encode(&json!(true)), encode(&json!("a"))),
            ("true\n...\n".to_owned(), "\"a\"\n".to_owned())
        );
        let nested =
            json!({"foo": [1, {"a": "b", "c": [2]}, [3, 4]], "bar": {"x": null}, "e": [], "f": {}});
        let text = "\"bar\":\n  \"x\": null\n\"e\": []\n\"f\": {}\n\"foo\":\n- 1\n- \"a\": \"b\"\n  \"c\":\n  - 2\n- - 3\n  - 4\n";
        assert_eq!(encode(&nested), text);
    }

    #[test]
    fn encoded_text_reads_back() {
        for content in [
            "a\nb",
            "a\nb\n",
            "a\n\nb\n\n",
            "\na",
            " a\nb",
            "a\r\nb",
            "a: #\n\tb\n",
            "\u{1}\n",
            "é\n",
        ] {
            for value in [json!(content), json!({"k": content, "l": [content, {"m": content}]})] {
                let text = encode(&value);
                assert_eq!(serde_saphyr::from_str::<Json>(&text).unwrap(), value, "{text}");
            }
        }
    }
}
