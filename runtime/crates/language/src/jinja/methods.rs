//! Methods of Python's strings, lists and dictionaries.

use std::cell::RefCell;

use super::object::{Dict, JinjaArguments, JinjaResult, JinjaValue, position};
use super::operators::position_in;
use super::{formats, sequences};

const STRING_METHODS: &str = "capitalize casefold center count encode endswith expandtabs find format index isalnum isalpha isascii \
    isdecimal isdigit islower isnumeric isspace istitle isupper join ljust lower lstrip partition removeprefix removesuffix replace \
    rfind rindex rjust rpartition rsplit rstrip split splitlines startswith strip swapcase title translate upper zfill";
const LIST_METHODS: &str = "append clear copy count extend index insert pop remove reverse sort";
const DICT_METHODS: &str =
    "clear copy fromkeys get items keys pop popitem setdefault update values";

/// Fails if `name` is a method of the object. Ansible would give the method itself, even if a key
/// has that name.
pub(super) fn reject_uncalled_method(object: &JinjaValue, name: &str) -> JinjaResult<()> {
    let methods = match object {
        JinjaValue::Text(_) => STRING_METHODS,
        JinjaValue::List(_) => LIST_METHODS,
        JinjaValue::Tuple(_) => "count index",
        JinjaValue::Dict(_) => DICT_METHODS,
        JinjaValue::Bool(_) | JinjaValue::Integer(_) | JinjaValue::Float(_) => {
            "denominator hex imag numerator real"
        }
        _ => "",
    };
    if methods.split_whitespace().any(|method| method == name) {
        return Err(format!(
            "`{name}` is a method of `{}`: call it, or write `['{name}']` for a key",
            object.type_name()
        ));
    }
    Ok(())
}

pub(super) fn call(object: &JinjaValue, name: &str, arguments: &JinjaArguments) -> JinjaResult {
    match (object, name) {
        (JinjaValue::Text(text), _) => call_string_method(text, name, arguments),
        (JinjaValue::Dict(dict), _) => call_dict_method(dict, name, arguments),
        (JinjaValue::Namespace(_), "cycle") => {
            let index =
                object.member(&"index0".into())?.count()?.checked_rem(arguments.positional.len());
            Ok(arguments.positional[index.ok_or("expected values")?].clone())
        }
        (_, "index") => {
            let [item] = arguments.bind(["value"])?;
            Ok(position(&object.items()?, &item)?.ok_or("the list does not have the value")?.into())
        }
        (_, "count") => {
            let [item] = arguments.bind(["value"])?;
            Ok(object
                .items()?
                .iter()
                .map(|other| other.equals(&item).map(usize::from))
                .sum::<JinjaResult<usize>>()?
                .into())
        }
        (JinjaValue::List(items), _) => {
            // An argument can be the list itself, so the method works on a copy.
            let mut changed = items.borrow().clone();
            let result = call_list_method(&mut changed, name, arguments)?;
            items.replace(changed);
            Ok(result)
        }
        _ => unsupported(),
    }
}

fn unsupported() -> JinjaResult {
    Err("the method is not supported".to_owned())
}

fn call_list_method(
    items: &mut Vec<JinjaValue>,
    name: &str,
    arguments: &JinjaArguments,
) -> JinjaResult {
    match (name, arguments.positional.as_slice()) {
        ("sort", []) => {
            let [reverse] = arguments.bind(["reverse"])?;
            *items = sequences::sorted(
                items.iter().map(|item| (item.clone(), item.clone())).collect(),
                reverse.flag()?,
            )?;
        }
        _ if !arguments.named.is_empty() => return unsupported(),
        ("append", [item]) => items.push(item.clone()),
        ("extend", [more]) => items.extend(more.items()?),
        ("insert", [index, item]) => {
            let end = if index.integer()? < 0 { 0 } else { items.len() };
            items.insert(position_in(items.len(), index.integer()?).unwrap_or(end), item.clone());
        }
        ("remove", [item]) => {
            drop(items.remove(position(items, item)?.ok_or("the list does not have the value")?))
        }
        ("pop", index @ ([] | [_])) => {
            let index =
                position_in(items.len(), index.first().map_or(Ok(-1), JinjaValue::integer)?);
            return Ok(items.remove(index.ok_or("the list has no element at this index")?));
        }
        ("reverse", []) => items.reverse(),
        ("clear", []) => items.clear(),
        ("copy", []) => return Ok(items.clone().into()),
        _ => return unsupported(),
    }
    Ok(JinjaValue::None)
}

fn call_dict_method(dict: &RefCell<Dict>, name: &str, arguments: &JinjaArguments) -> JinjaResult {
    match name {
        "items" => arguments.return_if_empty(JinjaValue::from_iter(dict.borrow().pairs())),
        "keys" => arguments.return_if_empty(
            dict.borrow().pairs().into_iter().map(|(key, _)| key).collect::<JinjaValue>(),
        ),
        "values" => arguments.return_if_empty(
            dict.borrow().pairs().into_iter().map(|(_, value)| value).collect::<JinjaValue>(),
        ),
        "copy" => arguments.return_if_empty(dict.borrow().clone()),
        "update" => {
            let pairs = arguments.to_dict()?.pairs();
            pairs
                .into_iter()
                .try_for_each(|(key, value)| dict.borrow_mut().insert(key, value))
                .map(|()| JinjaValue::None)
        }
        "get" | "setdefault" | "pop" | "__setitem__" => {
            let [key, default] = arguments.bind(["key", "default"])?;
            let mut dict = dict.borrow_mut();
            let value = dict.get(&key)?.unwrap_or_else(|| default.or(JinjaValue::None));
            match name {
                "setdefault" => dict.insert(key, value.clone()).map(|()| value),
                "__setitem__" => dict.insert(key, default).map(|()| JinjaValue::None),
                "pop" if dict.remove(&key)?.is_none() && !default.is_defined() => {
                    Err("the key does not exist".to_owned())
                }
                _ => Ok(value),
            }
        }
        _ => unsupported(),
    }
}

fn is_space(c: char) -> bool {
    c.is_whitespace() || ('\x1c'..='\x1f').contains(&c)
}

/// Returns the lines of a text, without their ends.
pub(super) fn split_lines(text: &str) -> Vec<String> {
    let is_break = |c: char| {
        matches!(
            c,
            '\n' | '\r' | '\x0b' | '\x0c' | '\x1c'..='\x1e' | '\u{85}' | '\u{2028}' | '\u{2029}'
        )
    };
    text.replace("\r\n", "\n").split_terminator(is_break).map(str::to_owned).collect()
}

/// Returns a text in lower case, with a capital letter first and after each character that
/// `ends_word` accepts.
pub(super) fn capitalise(text: &str, ends_word: fn(char) -> bool) -> String {
    let starts = [true].into_iter().chain(text.chars().map(ends_word));
    text.chars()
        .zip(starts)
        .map(
            |(c, is_start)| {
                if is_start { c.to_uppercase().to_string() } else { c.to_lowercase().to_string() }
            },
        )
        .collect()
}

fn split(text: &str, is_from_end: bool, arguments: &JinjaArguments) -> JinjaResult {
    let [separator, limit] = arguments.bind(["sep", "maxsplit"])?;
    let parts = usize::try_from(limit.or(-1_i64).integer()?).map_or(usize::MAX, |limit| limit + 1);
    Ok(match (separator.non_null().map(JinjaValue::text).transpose()?, is_from_end) {
        (Some(""), _) => return Err("the separator is empty".to_owned()),
        (Some(separator), false) => text.splitn(parts, separator).collect(),
        (Some(separator), true) => {
            text.rsplitn(parts, separator).collect::<Vec<_>>().into_iter().rev().collect()
        }
        (None, true) if parts < usize::MAX => return Err("`maxsplit` needs a separator".to_owned()),
        (None, _) => {
            let mut words = Vec::new();
            let mut rest = text.trim_start_matches(is_space);
            while !rest.is_empty() {
                let split = if words.len() + 1 < parts { rest.split_once(is_space) } else { None };
                let (word, after) = split.unwrap_or((rest, ""));
                words.push(word);
                rest = after.trim_start_matches(is_space);
            }
            words.into_iter().collect()
        }
    })
}

pub(super) fn call_string_method(
    text: &str,
    name: &str,
    arguments: &JinjaArguments,
) -> JinjaResult {
    let all = |test: fn(char) -> bool| {
        arguments.return_if_empty(!text.is_empty() && text.chars().all(test))
    };
    let has = |test: fn(char) -> bool| text.chars().any(test);
    match name {
        "lower" => arguments.return_if_empty(text.to_lowercase()),
        "upper" => arguments.return_if_empty(text.to_uppercase()),
        "capitalize" => arguments.return_if_empty(capitalise(text, |_| false)),
        "title" => {
            arguments.return_if_empty(capitalise(text, |c| !c.is_lowercase() && !c.is_uppercase()))
        }
        "isdigit" | "isdecimal" | "isnumeric" if text.is_ascii() => all(|c| c.is_ascii_digit()),
        "isalpha" => all(char::is_alphabetic),
        "isalnum" => all(char::is_alphanumeric),
        "isspace" => all(is_space),
        "islower" => arguments.return_if_empty(has(char::is_lowercase) && !has(char::is_uppercase)),
        "isupper" => arguments.return_if_empty(has(char::is_uppercase) && !has(char::is_lowercase)),
        "splitlines" => arguments.return_if_empty(JinjaValue::from_iter(split_lines(text))),
        "split" | "rsplit" => split(text, name == "rsplit", arguments),
        "format" => formats::format_braces(text, arguments).map(JinjaValue::from),
        "strip" | "lstrip" | "rstrip" => {
            let [characters] = arguments.bind(["chars"])?;
            let characters = characters.non_null().map(JinjaValue::text).transpose()?;
            let is_stripped =
                |c: char| characters.map_or(is_space(c), |characters| characters.contains(c));
            let text = if name == "rstrip" { text } else { text.trim_start_matches(is_stripped) };
            Ok(if name == "lstrip" { text } else { text.trim_end_matches(is_stripped) }.into())
        }
        "replace" => {
            let [old, new, count] = arguments.bind(["old", "new", "count"])?;
            let count = count.non_null().map_or(Ok(-1), JinjaValue::integer)?;
            Ok(text
                .replacen(old.text()?, new.text()?, usize::try_from(count).unwrap_or(usize::MAX))
                .into())
        }
        "ljust" | "rjust" | "center" | "zfill" => {
            let [width, fill] = arguments.bind(["width", "fillchar"])?;
            let width = width.count()?;
            let fill = fill.or(if name == "zfill" { "0" } else { " " });
            let missing = width.saturating_sub(text.chars().count());
            let before = match name {
                "ljust" => 0,
                "center" => missing / 2 + (missing & width & 1),
                _ => missing,
            };
            let (sign, rest) =
                text.split_at(usize::from(name == "zfill" && text.starts_with(['+', '-'])));
            Ok(format!(
                "{sign}{}{rest}{}",
                fill.text()?.repeat(before),
                fill.text()?.repeat(missing - before)
            )
            .into())
        }
        _ => call_unary_string_method(text, name, arguments),
    }
}

fn call_unary_string_method(text: &str, name: &str, arguments: &JinjaArguments) -> JinjaResult {
    let [argument] = arguments.bind(["value"])?;
    let index = |offset: Option<usize>| {
        offset.map_or(JinjaValue::Integer(-1), |offset| text[..offset].chars().count().into())
    };
    Ok(match name {
        "join" => argument
            .items()?
            .iter()
            .map(JinjaValue::text)
            .collect::<JinjaResult<Vec<_>>>()?
            .join(text)
            .into(),
        "startswith" | "endswith" => {
            let affixes = if argument.is_list() { argument.items()? } else { vec![argument] };
            let matches = |affix: &str| {
                if name == "startswith" { text.starts_with(affix) } else { text.ends_with(affix) }
            };
            affixes
                .iter()
                .map(JinjaValue::text)
                .collect::<JinjaResult<Vec<_>>>()?
                .into_iter()
                .any(matches)
                .into()
        }
        "removeprefix" => text.strip_prefix(argument.text()?).unwrap_or(text).into(),
        "removesuffix" => text.strip_suffix(argument.text()?).unwrap_or(text).into(),
        "count" => text.matches(argument.text()?).count().into(),
        "find" => index(text.find(argument.text()?)),
        "rfind" => index(text.rfind(argument.text()?)),
        "index" => {
            index(Some(text.find(argument.text()?).ok_or("the string does not have the value")?))
        }
        "partition" | "rpartition" => {
            let separator = argument.text()?;
            let parts = match name {
                "partition" => text
                    .split_once(separator)
                    .map_or([text, "", ""], |(before, after)| [before, separator, after]),
                _ => text
                    .rsplit_once(separator)
                    .map_or(["", "", text], |(before, after)| [before, separator, after]),
            };
            JinjaValue::Tuple(parts.map(JinjaValue::from).into())
        }
        _ => return unsupported(),
    })
}
