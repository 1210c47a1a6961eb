//! Functions on strings. Characters are grapheme clusters, as in Terraform.

use unicode_segmentation::UnicodeSegmentation as _;

use super::function::{BoundedText, Function, FunctionArguments, FunctionResult, scalar_text};
use crate::value::Value;

pub(super) const FUNCTIONS: &[Function] = &[
    Function::new("upper", &["string"], "Converts all letters to upper case.", |a| Ok(Value::text(a.text(0)?.to_uppercase())?)),
    Function::new("lower", &["string"], "Converts all letters to lower case.", |a| Ok(Value::text(a.text(0)?.to_lowercase())?)),
    Function::new("title", &["string"], "Converts the first letter of each word to upper case.", title),
    Function::new("trim", &["string", "characters"], "Removes the given characters from both ends of the string.", |a| {
        let characters: std::collections::BTreeSet<char> = a.text(1)?.chars().collect();
        Ok(Value::text(a.text(0)?.trim_matches(|c| characters.contains(&c)))?)
    }),
    Function::new("trimspace", &["string"], "Removes white space from both ends of the string.", |a| {
        Ok(Value::text(a.text(0)?.trim())?)
    }),
    Function::new("trimprefix", &["string", "prefix"], "Removes `prefix` from the start of the string, if present.", |a| {
        Ok(Value::text(a.text(0)?.strip_prefix(a.text(1)?).unwrap_or(a.text(0)?))?)
    }),
    Function::new("trimsuffix", &["string", "suffix"], "Removes `suffix` from the end of the string, if present.", |a| {
        Ok(Value::text(a.text(0)?.strip_suffix(a.text(1)?).unwrap_or(a.text(0)?))?)
    }),
    Function::new("chomp", &["string"], "Removes all line ends from the end of the string.", |a| {
        Ok(Value::text(a.text(0)?.trim_end_matches(['\n', '\r']))?)
    }),
    Function::new("indent", &["spaces", "string"], "Adds `spaces` spaces to the start of each line except the first.", indent),
    Function::new("split", &["separator", "string"], "Splits the string at each separator into a list.", split),
    Function::new(
        "join",
        &["separator"],
        "Joins the elements of all lists into one string. Converts numbers and booleans as in a template.",
        join,
    )
    .rest("lists"),
    Function::new(
        "substr",
        &["string", "offset", "length"],
        "Returns `length` characters from `offset`. A negative offset counts from the end. Length -1 returns all the rest.",
        substr,
    ),
    Function::new("strrev", &["string"], "Reverses the order of the characters.", |a| {
        Ok(Value::text(a.text(0)?.graphemes(true).rev().collect::<String>())?)
    }),
    Function::new("startswith", &["string", "prefix"], "Returns true if the string starts with `prefix`.", |a| {
        Ok(Value::bool(a.text(0)?.starts_with(a.text(1)?)))
    }),
    Function::new("endswith", &["string", "suffix"], "Returns true if the string ends with `suffix`.", |a| {
        Ok(Value::bool(a.text(0)?.ends_with(a.text(1)?)))
    }),
    Function::new("strcontains", &["string", "part"], "Returns true if the string contains `part`.", |a| {
        Ok(Value::bool(a.text(0)?.contains(a.text(1)?)))
    }),
    Function::new("basename", &["path"], "Returns the last part of a path.", |a| {
        let path = a.text(0)?.trim_end_matches('/');
        let name = path.rsplit('/').next().filter(|name| !name.is_empty());
        Ok(Value::text(name.unwrap_or(if a.text(0)?.is_empty() { "." } else { "/" }))?)
    }),
    Function::new("dirname", &["path"], "Returns a path without its last part.", |a| {
        let directory = a.text(0)?.rsplit_once('/').map_or(".", |(directory, _)| directory.trim_end_matches('/'));
        Ok(Value::text(if directory.is_empty() { "/" } else { directory })?)
    }),
];

fn title(a: &FunctionArguments<'_>) -> FunctionResult {
    let mut titled = String::new();
    let mut within_word = false;
    for c in a.text(0)?.chars() {
        if within_word {
            titled.push(c);
        } else {
            titled.extend(c.to_uppercase());
        }
        within_word = c.is_alphanumeric() || matches!(c, '_' | '\'');
    }
    Ok(Value::text(titled)?)
}

fn indent(a: &FunctionArguments<'_>) -> FunctionResult {
    let spaces =
        usize::try_from(a.integer(0)?).map_err(|_| "`spaces` must not be negative".to_owned())?;
    let mut text = BoundedText::default();
    for (index, line) in a.text(1)?.split('\n').enumerate() {
        if index > 0 {
            text.push("\n")?;
            text.repeat(" ", spaces)?;
        }
        text.push(line)?;
    }
    Ok(text.value()?)
}

fn split(a: &FunctionArguments<'_>) -> FunctionResult {
    let separator = a.text(0)?;
    let text = a.text(1)?;
    let parts: Vec<&str> = match separator {
        "" => text.graphemes(true).collect(),
        _ => text.split(separator).collect(),
    };
    let parts: Result<_, _> = parts.into_iter().map(Value::text).collect();
    Ok(Value::list(parts?)?)
}

fn join(a: &FunctionArguments<'_>) -> FunctionResult {
    let separator = a.text(0)?;
    let mut text = BoundedText::default();
    let mut first = true;
    for index in 1..a.count() {
        for item in a.list(index)? {
            let word = scalar_text(item)
                .ok_or_else(|| format!("`lists` cannot contain {}", item.type_name()))?;
            if !first {
                text.push(separator)?;
            }
            first = false;
            text.push(&word)?;
        }
    }
    Ok(text.value()?)
}

fn substr(a: &FunctionArguments<'_>) -> FunctionResult {
    let characters: Vec<&str> = a.text(0)?.graphemes(true).collect();
    let offset = a.integer(1)?;
    let length = a.integer(2)?;
    let count = characters.len() as i64;
    let start = if offset < 0 { (count + offset).max(0) } else { offset.min(count) };
    let end = match length {
        -1 => count,
        length if length < 0 => return Err("`length` must be -1 or more".to_owned()),
        length => start.saturating_add(length).min(count),
    };
    Ok(Value::text(characters[start as usize..end as usize].concat())?)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::tests::call;

    #[test]
    fn strings_are_changed() {
        for (name, arguments, expected) in [
            ("upper", json!(["straße"]), json!("STRASSE")),
            ("lower", json!(["ÄB"]), json!("äb")),
            ("title", json!(["hello wide-world it's"]), json!("Hello Wide-World It's")),
            ("trim", json!(["?!hello?!", "!?"]), json!("hello")),
            ("trimspace", json!([" a \n"]), json!("a")),
            ("trimprefix", json!(["helloworld", "hello"]), json!("world")),
            ("trimprefix", json!(["a", "b"]), json!("a")),
            ("trimsuffix", json!(["helloworld", "world"]), json!("hello")),
            ("chomp", json!(["a\r\n\n"]), json!("a")),
            ("indent", json!([2, "a\nb\n"]), json!("a\n  b\n  ")),
            ("split", json!([",", "a,b,"]), json!(["a", "b", ""])),
            ("split", json!([",", ""]), json!([""])),
            ("join", json!([", ", ["a", 1], [true]]), json!("a, 1, true")),
            ("join", json!([","]), json!("")),
            ("substr", json!(["hello world", 1, 4]), json!("ello")),
            ("substr", json!(["hello", -2, -1]), json!("lo")),
            ("substr", json!(["e\u{301}a", 0, 1]), json!("e\u{301}")),
            ("substr", json!(["abc", 9, 9]), json!("")),
            ("strrev", json!(["abe\u{301}"]), json!("e\u{301}ba")),
            ("startswith", json!(["ab", "a"]), json!(true)),
            ("endswith", json!(["ab", "a"]), json!(false)),
            ("strcontains", json!(["abc", "b"]), json!(true)),
            ("basename", json!(["/etc/motd"]), json!("motd")),
            ("basename", json!(["/"]), json!("/")),
            ("dirname", json!(["/etc/motd"]), json!("/etc")),
            ("dirname", json!(["/etc"]), json!("/")),
            ("dirname", json!(["motd"]), json!(".")),
        ] {
            let arguments = arguments.as_array().unwrap();
            assert_eq!(call(name, arguments), Ok(expected), "{name} {arguments:?}");
        }
    }

    #[test]
    fn oversized_results_are_refused() {
        assert!(
            call("indent", &[json!(1_i64 << 53), json!("a\nb")])
                .unwrap_err()
                .contains("larger than")
        );
        assert!(call("indent", &[json!(-1), json!("a\nb")]).is_err());
        let wide = "x".repeat(1 << 20);
        let many: Vec<&str> = vec![""; 100];
        assert!(call("join", &[json!(wide), json!(many)]).unwrap_err().contains("larger than"));
        assert!(
            call("join", &[json!(","), json!([null])]).unwrap_err().contains("cannot contain null")
        );
    }
}
