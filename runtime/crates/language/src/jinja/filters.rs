//! Filters of Jinja and Ansible. Those for lists and dictionaries are in `sequences`.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use sha2::Digest as _;

use super::object::{JinjaArguments, JinjaResult, JinjaValue};
use super::{addresses, documents, formats, methods, patterns, sequences};

/// Returns the name of a filter or test without its collection.
pub(super) fn short_name(name: &str) -> &str {
    let collections =
        ["ansible.builtin.", "ansible.legacy.", "ansible.utils.", "ansible.netcommon."];
    collections.iter().find_map(|collection| name.strip_prefix(collection)).unwrap_or(name)
}

pub(super) fn apply(name: &str, input: &JinjaValue, arguments: &JinjaArguments) -> JinjaResult {
    let name = short_name(name);
    let input = if input.is_omitted() { &"".into() } else { input };
    let result = match name {
        "default" | "d" => {
            let [default, replaces_false] = arguments.bind(["default_value", "boolean"])?;
            let has_default = !arguments.positional.is_empty() || default.is_defined();
            let is_replaced = !input.is_defined() || replaces_false.flag()? && !input.is_true()?;
            return Ok(if !is_replaced {
                input.clone()
            } else if has_default {
                default
            } else {
                "".into()
            });
        }
        "mandatory" if input.is_defined() => Ok(input.clone()),
        "mandatory" => input.type_error("a value"),
        // An undefined value passes through all other filters, so that a later `default` can
        // replace it.
        _ if !input.is_defined() => Ok(input.clone()),
        "ternary" => arguments.bind(["true_val", "false_val", "none_val"]).and_then(
            |[yes, no, none]| match (input, none.non_null()) {
                (JinjaValue::None, Some(none)) => Ok(none.clone()),
                _ => Ok(if input.is_true()? { yes } else { no }),
            },
        ),
        _ if let Some(undefined) = arguments.undefined() => Ok(undefined.clone()),
        _ => sequences::apply(name, input, arguments)
            .unwrap_or_else(|| apply_to_value(name, input, arguments)),
    };
    result.map_err(|error| format!("`{name}`: {error}"))
}

fn apply_to_value(name: &str, input: &JinjaValue, arguments: &JinjaArguments) -> JinjaResult {
    match name {
        "bool" => arguments.return_if_empty(match input {
            JinjaValue::Text(text) => {
                matches!(text.to_lowercase().as_str(), "yes" | "on" | "true" | "1")
            }
            _ => input.float() == Ok(1.0),
        }),
        "int" => integer(input, arguments),
        "float" => arguments
            .bind(["default"])
            .map(|[default]| parse_float(input).map_or(default.or(0.0), JinjaValue::from)),
        "abs" => match input {
            JinjaValue::Float(number) => arguments.return_if_empty(number.abs()),
            _ => arguments.return_if_empty(input.integer()?.saturating_abs()),
        },
        "round" => round(input, arguments),
        "pow" => arguments
            .bind(["y"])
            .and_then(|[exponent]| Ok(input.float()?.powf(exponent.float()?).into())),
        "type_debug" => arguments.return_if_empty(input.type_name()),
        "to_json" | "to_nice_json" | "tojson" => documents::to_json(name, input, arguments),
        "to_yaml" | "to_nice_yaml" => documents::to_yaml(name == "to_nice_yaml", input, arguments),
        "from_json" => arguments.return_if_empty(
            serde_json::from_str::<JinjaValue>(input.text()?).map_err(|error| error.to_string())?,
        ),
        "from_yaml" => arguments.return_if_empty(
            input.text().map_or_else(|_| Ok(input.clone()), documents::from_yaml)?,
        ),
        "regex_replace" => patterns::replace(input, arguments),
        "regex_search" => patterns::search(input, arguments),
        "regex_findall" => patterns::list_matches(input, arguments),
        "ipaddr" | "ipv4" | "ipv6" | "ipwrap" => addresses::apply(name, input, arguments),
        "quote" => arguments.return_if_empty(quote(
            &input.non_null().map_or(Ok(String::new()), JinjaValue::string)?,
        )),
        "path_join" if input.is_list() => {
            let join = |path: String, part: &JinjaValue| match part.text()? {
                part if part.starts_with('/') || path.is_empty() => {
                    Ok::<_, String>(part.to_owned())
                }
                part => Ok(format!("{}/{part}", path.strip_suffix('/').unwrap_or(&path))),
            };
            arguments.return_if_empty(input.items()?.iter().try_fold(String::new(), join)?)
        }
        "urlencode" | "path_join" => apply_to_text(name, input.text()?, arguments),
        _ => apply_to_text(name, &input.string()?, arguments),
    }
}

fn apply_to_text(name: &str, text: &str, arguments: &JinjaArguments) -> JinjaResult {
    const URL_ESCAPED_CHARS: &AsciiSet =
        &NON_ALPHANUMERIC.remove(b'/').remove(b'_').remove(b'.').remove(b'-').remove(b'~');
    let (directory, file_name) = text.split_at(text.rfind('/').map_or(0, |slash| slash + 1));
    match name {
        "string" | "safe" | "path_join" => arguments.return_if_empty(text),
        "lower" | "upper" | "capitalize" | "split" => methods::call_string_method(text, name, arguments),
        "trim" => methods::call_string_method(text, "strip", arguments),
        "title" => arguments.return_if_empty(methods::capitalise(text, |c| c.is_whitespace() || "-({[<".contains(c))),
        "center" => {
            let [width] = arguments.bind(["width"])?;
            methods::call_string_method(text, name, &JinjaArguments { positional: vec![width.or(80_i64)], named: Vec::new() })
        }
        "replace" => {
            let [old, new, count] = arguments.bind(["old", "new", "count"])?;
            let positional = vec![old.string()?.into(), new.string()?.into(), count];
            methods::call_string_method(text, name, &JinjaArguments { positional, named: Vec::new() })
        }
        "format" if arguments.named.is_empty() => {
            formats::format_percent(text, &JinjaValue::Tuple(arguments.positional.clone().into())).map(JinjaValue::from)
        }
        "format" => formats::format_percent(text, &arguments.to_dict()?.into()).map(JinjaValue::from),
        "indent" => indent(text, arguments),
        "comment" => comment(text, arguments),
        "regex_escape" => arguments.return_if_empty(patterns::escape(text)),
        "basename" => arguments.return_if_empty(file_name),
        "dirname" => arguments.return_if_empty(Some(directory.trim_end_matches('/')).filter(|name| !name.is_empty()).unwrap_or(directory)),
        "splitext" => {
            let extension = file_name.trim_start_matches('.').rsplit_once('.').map_or(0, |(_, extension)| extension.len() + 1);
            let (stem, extension) = text.split_at(text.len() - extension);
            arguments.return_if_empty((JinjaValue::from(stem), JinjaValue::from(extension)))
        }
        "b64encode" => arguments.return_if_empty(STANDARD.encode(text)),
        "b64decode" => {
            let bytes = STANDARD.decode(text.replace(['\n', ' '], "")).map_err(|_| "expected Base64")?;
            arguments.return_if_empty(String::from_utf8(bytes).map_err(|_| "the result is not UTF-8 text")?)
        }
        "urlencode" => arguments.return_if_empty(utf8_percent_encode(text, URL_ESCAPED_CHARS).to_string()),
        "e" | "escape" => {
            let entities = [("&", "&amp;"), ("<", "&lt;"), (">", "&gt;"), ("'", "&#39;"), ("\"", "&#34;")];
            arguments.return_if_empty(entities.iter().fold(text.to_owned(), |text, (character, entity)| text.replace(character, entity)))
        }
        "md5" | "sha1" | "checksum" => arguments.return_if_empty(digest(if name == "md5" { name } else { "sha1" }, text)?),
        "hash" => arguments.bind(["hashtype"]).and_then(|[algorithm]| digest(algorithm.or("sha1").text()?, text)),
        _ => Err("the filter is not supported: compute the value in the manifest, and pass it as a variable".to_owned()),
    }
}

fn digest(algorithm: &str, text: &str) -> JinjaResult {
    Ok(JinjaValue::from(match algorithm {
        "md5" => hex::encode(md5::Md5::digest(text)),
        "sha1" => hex::encode(sha1::Sha1::digest(text)),
        "sha256" => hex::encode(sha2::Sha256::digest(text)),
        "sha384" => hex::encode(sha2::Sha384::digest(text)),
        "sha512" => hex::encode(sha2::Sha512::digest(text)),
        _ => return Err("the algorithm is not supported".to_owned()),
    }))
}

/// Returns the whole part of a number.
pub(super) fn truncate(number: f64) -> JinjaResult {
    if number.abs() < 9e18 {
        Ok(JinjaValue::Integer(number as i64))
    } else {
        Err("the number is too large".to_owned())
    }
}

/// Removes the spaces around a number, and the underscores between its digits.
fn strip_number_separators(text: &str) -> String {
    let is_between_digits = |index: usize| {
        text[..index].ends_with(|c: char| c.is_ascii_digit())
            && text[index + 1..].starts_with(|c: char| c.is_ascii_digit())
    };
    text.char_indices()
        .filter(|(index, c)| *c != '_' || !is_between_digits(*index))
        .map(|(_, c)| c)
        .collect::<String>()
        .trim()
        .to_owned()
}

fn parse_float(input: &JinjaValue) -> Option<f64> {
    input
        .text()
        .map_or_else(|_| input.float().ok(), |text| strip_number_separators(text).parse().ok())
}

fn integer(input: &JinjaValue, arguments: &JinjaArguments) -> JinjaResult {
    let [default, base] = arguments.bind(["default", "base"])?;
    let exact = match (input, base.or(10_i64).integer()?) {
        (JinjaValue::Text(text), 10) => strip_number_separators(text).parse().ok(),
        (JinjaValue::Text(text), 16) => {
            i64::from_str_radix(text.trim().trim_start_matches("0x"), 16).ok()
        }
        (JinjaValue::Text(text), 8) => {
            i64::from_str_radix(text.trim().trim_start_matches("0o"), 8).ok()
        }
        (JinjaValue::Text(text), 2) => {
            i64::from_str_radix(text.trim().trim_start_matches("0b"), 2).ok()
        }
        (JinjaValue::Text(_), _) => return Err("the base is not supported".to_owned()),
        _ => input.integer().ok(),
    };
    exact
        .map(|number| Ok(number.into()))
        .or_else(|| parse_float(input).map(truncate))
        .unwrap_or_else(|| Ok(default.or(0_i64)))
}

fn round(input: &JinjaValue, arguments: &JinjaArguments) -> JinjaResult {
    let [precision, method] = arguments.bind(["precision", "method"])?;
    let precision = u8::try_from(precision.or(0_i64).integer()?)
        .map_err(|_| "the precision is not supported")?;
    let number = input.float()?;
    let scale = 10_f64.powi(precision.into());
    Ok(match (method.or("common").text()?, input) {
        // Python rounds the exact value, with ties to the even digit. So does this format.
        ("common", JinjaValue::Float(_)) => {
            format!("{number:.*}", usize::from(precision)).parse().unwrap_or(number).into()
        }
        ("common", _) => input.integer()?.into(),
        // The sum turns -0.0 into 0.0.
        ("ceil", _) => (((number * scale).ceil() + 0.0) / scale).into(),
        ("floor", _) => (((number * scale).floor() + 0.0) / scale).into(),
        _ => return Err("unknown method".to_owned()),
    })
}

fn quote(text: &str) -> String {
    let is_plain = !text.is_empty()
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "_@%+=:,./-".contains(c));
    if is_plain { text.to_owned() } else { format!("'{}'", text.replace('\'', "'\"'\"'")) }
}

fn indent(text: &str, arguments: &JinjaArguments) -> JinjaResult {
    let [width, indents_first, indents_blank] = arguments.bind(["width", "first", "blank"])?;
    let prefix = width
        .text()
        .map(str::to_owned)
        .or_else(|_| width.or(4_i64).count().map(|width| " ".repeat(width)))?;
    let indents_first = indents_first.flag()?;
    let indents_blank = indents_blank.flag()?;
    let lines =
        methods::split_lines(&format!("{text}\n")).into_iter().enumerate().map(|(index, line)| {
            let is_indented =
                if index == 0 { indents_first } else { indents_blank || !line.is_empty() };
            if is_indented { format!("{prefix}{line}") } else { line }
        });
    Ok(lines.collect::<Vec<_>>().join("\n").into())
}

fn comment(text: &str, arguments: &JinjaArguments) -> JinjaResult {
    let [style, decoration, beginning, end, prefix, postfix, prefix_count, postfix_count] =
        arguments.bind([
            "style",
            "decoration",
            "beginning",
            "end",
            "prefix",
            "postfix",
            "prefix_count",
            "postfix_count",
        ])?;
    let usual = match style.or("plain").text()? {
        "plain" => ["", "# ", ""],
        "erlang" => ["", "% ", ""],
        "c" => ["", "// ", ""],
        "cblock" => ["/*", " * ", " */"],
        "xml" => ["<!--", " - ", "-->"],
        _ => return Err("unknown style".to_owned()),
    };
    let beginning = beginning.or(usual[0]).string()?;
    let decoration = decoration.or(usual[1]).string()?;
    let end = end.or(usual[2]).string()?;
    let bare = decoration.trim_end();
    let prefix = prefix.or(bare).string()?;
    let postfix = postfix.or(bare).string()?;
    let body = format!("{decoration}{}", text.replace('\n', &format!("\n{decoration}")));
    let mut lines: Vec<_> = (!beginning.is_empty()).then_some(beginning).into_iter().collect();
    if !prefix.is_empty() {
        lines.extend(vec![
            if prefix == "\n" { String::new() } else { prefix };
            prefix_count.or(1_i64).count()?
        ]);
    }
    lines.push(body.replace(&format!("{decoration}\n"), &format!("{bare}\n")));
    lines.extend(vec![postfix; postfix_count.or(1_i64).count()?]);
    lines.extend((!end.is_empty()).then_some(end));
    Ok(lines.join("\n").into())
}
