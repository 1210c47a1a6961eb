//! Python's regular expressions.

use fancy_regex::{Captures, Regex, RegexBuilder};

use super::object::{JinjaArguments, JinjaResult, JinjaValue};

/// Compiles a pattern of Python. Rewrites the parts that `fancy-regex` reads in another way.
fn compile(
    pattern: &JinjaValue,
    ignores_case: &JinjaValue,
    multiline: &JinjaValue,
) -> JinjaResult<RegexBuilder> {
    let pattern = pattern.text()?;
    let flags = pattern
        .strip_prefix("(?")
        .and_then(|rest| rest.split_once(')'))
        .map_or("", |(flags, _)| flags);
    let is_multiline =
        multiline.flag()? || flags.contains('m') && flags.chars().all(|c| c.is_ascii_lowercase());
    let mut rewritten = String::new();
    let mut characters = pattern.chars();
    // Length of `rewritten` at the first member of the open class.
    let mut class_start = None;
    while let Some(c) = characters.next() {
        match (c, class_start) {
            ('\\', _) => match characters.next().ok_or("the pattern ends with a backslash")? {
                'Z' => rewritten += r"\z",
                c if c.is_ascii_alphanumeric() => rewritten.extend(['\\', c]),
                c => rewritten += &format!(r"\x{{{:x}}}", u32::from(c)),
            },
            ('[', None) => {
                rewritten.push(c);
                class_start =
                    Some(rewritten.len() + usize::from(characters.as_str().starts_with('^')));
            }
            (']', Some(start)) if rewritten.len() > start => {
                rewritten.push(c);
                class_start = None;
            }
            ('[' | ']' | '&' | '~', Some(_)) => rewritten.extend(['\\', c]),
            ('-', Some(_)) if rewritten.ends_with('-') => rewritten += r"\-",
            ('$', None) if !is_multiline => rewritten += r"(?=\n?\z)",
            _ => rewritten.push(c),
        }
    }
    let mut builder = RegexBuilder::new(&rewritten);
    builder.case_insensitive(ignores_case.flag()?).multi_line(is_multiline);
    Ok(builder)
}

fn regex_error_message(error: fancy_regex::Error) -> String {
    format!("cannot use the pattern: {error}")
}

/// Returns all matches as Python finds them: an empty one can follow another match, but not another
/// empty one.
fn find_all<'t>(mut builder: RegexBuilder, text: &'t str) -> JinjaResult<Vec<Captures<'t, str>>> {
    let pattern = builder.build().map_err(regex_error_message)?;
    let mut not_empty: Option<Option<Regex>> = None;
    let mut matches = Vec::new();
    let mut position = 0;
    let range = |captures: &Captures<'_, str>| captures.get(0).map_or(0..0, |whole| whole.range());
    while let Some(captures) =
        pattern.captures_from_pos(text, position).map_err(regex_error_message)?
    {
        let found = range(&captures);
        matches.push(captures);
        position = found.end;
        if found.is_empty() {
            let Some(next) = text[position..].chars().next() else { break };
            // A pattern that matches only the empty string does not compile with this option.
            let not_empty =
                not_empty.get_or_insert_with(|| builder.find_not_empty(true).build().ok());
            let longer = not_empty
                .as_ref()
                .map(|pattern| pattern.captures_from_pos(text, position))
                .transpose()
                .map_err(regex_error_message)?;
            let longer = longer.flatten().filter(|captures| range(captures).start == position);
            position =
                longer.as_ref().map_or(position + next.len_utf8(), |captures| range(captures).end);
            matches.extend(longer);
        }
    }
    Ok(matches)
}

fn group<'t>(captures: &Captures<'t, str>, name: &str) -> JinjaResult<Option<&'t str>> {
    Ok(match name.parse::<usize>() {
        Ok(index) if index >= captures.len() => {
            return Err(format!("the pattern has no group {index}"));
        }
        Ok(index) => captures.get(index),
        Err(_) => captures.name(name),
    }
    .map(|found| found.as_str()))
}

/// Returns the replacement with its groups, `\1` and `\g<name>`, and its escapes.
fn expand(replacement: &str, captures: &Captures<'_, str>) -> JinjaResult<String> {
    let mut expanded = String::new();
    let mut rest = replacement;
    while let Some((before, after)) = rest.split_once('\\') {
        let digits = after.bytes().take_while(u8::is_ascii_digit).count();
        let named = after.strip_prefix("g<").and_then(|name| name.split_once('>'));
        let (text, after) = match (named, after.chars().next()) {
            (Some((name, after)), _) => (group(captures, name)?.unwrap_or_default(), after),
            (_, Some('1'..='9')) if digits < 3 => {
                (group(captures, &after[..digits])?.unwrap_or_default(), &after[digits..])
            }
            (_, Some('n')) => ("\n", &after[1..]),
            (_, Some('r')) => ("\r", &after[1..]),
            (_, Some('t')) => ("\t", &after[1..]),
            (_, Some('\\')) => ("\\", &after[1..]),
            (_, Some(c)) if !c.is_ascii_alphanumeric() => ("\\", after),
            _ => return Err("the replacement has an escape that is not supported".to_owned()),
        };
        expanded.extend([before, text]);
        rest = after;
    }
    Ok(expanded + rest)
}

pub(super) fn replace(input: &JinjaValue, arguments: &JinjaArguments) -> JinjaResult {
    let [pattern, replacement, ignores_case, multiline, count] =
        arguments.bind(["pattern", "replacement", "ignorecase", "multiline", "count"])?;
    let text = input.string()?;
    let count = Some(count.or(0_i64).count()?).filter(|count| *count > 0);
    let mut replaced = String::new();
    let mut end = 0;
    for captures in find_all(compile(&pattern, &ignores_case, &multiline)?, &text)?
        .iter()
        .take(count.unwrap_or(usize::MAX))
    {
        let whole = captures.get(0).map_or(end..end, |whole| whole.range());
        replaced.extend([&text[end..whole.start], &expand(replacement.or("").text()?, captures)?]);
        end = whole.end;
    }
    Ok((replaced + &text[end..]).into())
}

pub(super) fn search(input: &JinjaValue, arguments: &JinjaArguments) -> JinjaResult {
    let [ignores_case, multiline] = arguments.options().bind(["ignorecase", "multiline"])?;
    let text = input.string()?;
    let (pattern, groups) = arguments.positional.split_first().ok_or("expected a pattern")?;
    let pattern =
        compile(pattern, &ignores_case, &multiline)?.build().map_err(regex_error_message)?;
    let Some(captures) = pattern.captures(text.as_str()).map_err(regex_error_message)? else {
        return Ok(JinjaValue::None);
    };
    let value = |name: &str| Ok(group(&captures, name)?.map_or(JinjaValue::None, JinjaValue::from));
    let name =
        |reference: &str| reference.trim_start_matches("\\g<").trim_matches(['\\', '>']).to_owned();
    if groups.is_empty() {
        value("0")
    } else {
        groups.iter().map(|reference| value(&name(reference.text()?))).collect()
    }
}

pub(super) fn list_matches(input: &JinjaValue, arguments: &JinjaArguments) -> JinjaResult {
    let [pattern, multiline, ignores_case] =
        arguments.bind(["regex", "multiline", "ignorecase"])?;
    let text = input.string()?;
    let value = |captures: &Captures<'_, str>| {
        let groups: Vec<JinjaValue> =
            captures.iter().map(|found| found.map_or("", |found| found.as_str()).into()).collect();
        match groups.as_slice() {
            [only] | [_, only] => only.clone(),
            all => JinjaValue::Tuple(all[1..].into()),
        }
    };
    Ok(find_all(compile(&pattern, &ignores_case, &multiline)?, &text)?.iter().map(value).collect())
}

/// Returns the offset of the first match.
pub(super) fn find(input: &JinjaValue, arguments: &JinjaArguments) -> JinjaResult<Option<usize>> {
    let [pattern, ignores_case, multiline] =
        arguments.bind(["pattern", "ignorecase", "multiline"])?;
    let pattern =
        compile(&pattern, &ignores_case, &multiline)?.build().map_err(regex_error_message)?;
    Ok(pattern
        .find(input.string()?.as_str())
        .map_err(regex_error_message)?
        .map(|found| found.start()))
}

pub(super) fn escape(text: &str) -> String {
    let is_special = |c: char| "()[]{}?*+-|^$\\.&~# \t\n\r\x0b\x0c".contains(c);
    text.chars().flat_map(|c| is_special(c).then_some('\\').into_iter().chain([c])).collect()
}
