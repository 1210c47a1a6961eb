//! Python's two ways to format: `"%s" % value` and `"{}".format(value)`.

use std::sync::LazyLock;

use regex::{Captures, Regex};

use super::object::{JinjaArguments, JinjaResult, JinjaValue};

static PERCENT_CONVERSION: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"(?s)%(?:\((?<name>[^)]*)\))?(?<flags>[-0+]*)(?<width>[0-9]*)(?:\.(?<precision>[0-9]+))?(?<type>.?)")
        .expect("valid")
});

static BRACE_FIELD: LazyLock<Regex> = LazyLock::new(|| {
    let spec = r"(?:(?<fill>.)?(?<align>[<>^]))?(?<flags>\+?0?)(?<width>[0-9]*)(?:\.(?<precision>[0-9]+))?(?<type>[a-zX]?)";
    Regex::new(&format!(r"\{{\{{|\}}\}}|\{{(?<name>\w*)(?::{spec})?\}}|(?<invalid>[{{}}])"))
        .expect("valid")
});

fn group<'t>(captures: &Captures<'t>, name: &str) -> &'t str {
    captures.name(name).map_or("", |found| found.as_str())
}

fn replace_each(
    pattern: &Regex,
    text: &str,
    mut replace: impl FnMut(&Captures<'_>) -> JinjaResult<String>,
) -> JinjaResult<String> {
    let mut result = String::new();
    let mut end = 0;
    for captures in pattern.captures_iter(text) {
        let whole = captures.get_match();
        result += &text[end..whole.start()];
        result += &replace(&captures)?;
        end = whole.end();
    }
    Ok(result + &text[end..])
}

pub(super) fn format_percent(format: &str, values: &JinjaValue) -> JinjaResult<String> {
    let mut remaining =
        if let JinjaValue::Tuple(items) = values { items.to_vec() } else { vec![values.clone()] }
            .into_iter();
    let text = replace_each(&PERCENT_CONVERSION, format, |spec| {
        let value = match (&spec[0], group(spec, "name")) {
            ("%%", _) => return Ok("%".to_owned()),
            (_, "") => remaining.next().ok_or("the format has too few arguments")?,
            (_, name) => values.member(&name.into())?,
        };
        let value = match (group(spec, "type"), value) {
            ("s", value) => value.string()?.into(),
            ("r", value) => value.repr()?.into(),
            ("d" | "i", JinjaValue::Float(number)) => super::filters::truncate(number)?,
            ("", _) => return Err("the format is incomplete".to_owned()),
            (_, value) => value,
        };
        let is_left = group(spec, "flags").contains('-');
        let has_zeros = group(spec, "flags").contains('0') && !is_left && value.text().is_err();
        pad(
            &convert(&value, spec)?,
            spec,
            if has_zeros { ("0", "=") } else { (" ", if is_left { "<" } else { ">" }) },
        )
    })?;
    let is_complete = remaining.len() == 0 || matches!(values, JinjaValue::Dict(_));
    if is_complete { Ok(text) } else { Err("the format has too many arguments".to_owned()) }
}

pub(super) fn format_braces(format: &str, arguments: &JinjaArguments) -> JinjaResult<String> {
    let mut next = 0..;
    replace_each(&BRACE_FIELD, format, |spec| {
        let value = match (&spec[0], group(spec, "name")) {
            ("{{" | "}}", _) => return Ok(spec[0][1..].to_owned()),
            _ if spec.name("invalid").is_some() => {
                return Err("this form of a field is not supported".to_owned());
            }
            (_, "") => next.next().and_then(|index: usize| arguments.positional.get(index)),
            (_, name) => match name.parse::<usize>() {
                Ok(index) => arguments.positional.get(index),
                Err(_) => arguments
                    .named
                    .iter()
                    .find(|(keyword, _)| keyword == name)
                    .map(|(_, value)| value),
            },
        };
        let value = match value.ok_or("a field has no argument")? {
            JinjaValue::Bool(flag) if spec[0].contains(':') => {
                &JinjaValue::Integer(i64::from(*flag))
            }
            value => value,
        };
        let has_zeros = group(spec, "flags").contains('0');
        let is_number = value.float().is_ok();
        let fill = Some(group(spec, "fill"))
            .filter(|fill| !fill.is_empty())
            .unwrap_or(if has_zeros { "0" } else { " " });
        let align = match (group(spec, "align"), is_number, has_zeros) {
            ("", false, _) => "<",
            ("", true, false) => ">",
            ("", true, true) => "=",
            (align, ..) => align,
        };
        pad(&convert(value, spec)?, spec, (fill, align))
    })
}

fn convert(value: &JinjaValue, spec: &Captures<'_>) -> JinjaResult<String> {
    let precision = group(spec, "precision").parse::<u16>().ok().map(usize::from);
    let whole = |digits: fn(u64) -> String| {
        value.integer().map(|number| {
            format!("{}{}", if number < 0 { "-" } else { "" }, digits(number.unsigned_abs()))
        })
    };
    let text = match (group(spec, "type"), precision) {
        ("s" | "r" | "", Some(precision)) => value.text()?.chars().take(precision).collect(),
        ("s" | "r" | "", None) => value.string()?,
        ("d" | "i", None) => value.integer()?.to_string(),
        ("x", None) => whole(|number| format!("{number:x}"))?,
        ("X", None) => whole(|number| format!("{number:X}"))?,
        ("o", None) => whole(|number| format!("{number:o}"))?,
        ("f", _) => format!("{:.*}", precision.unwrap_or(6), value.float()?),
        _ => return Err(format!("the format `{}` is not supported", &spec[0])),
    };
    let has_plus =
        group(spec, "flags").contains('+') && value.float().is_ok() && !text.starts_with('-');
    Ok(if has_plus { format!("+{text}") } else { text })
}

/// Pads a text to the width of `spec`. The alignment `=` pads after the sign.
fn pad(text: &str, spec: &Captures<'_>, (fill, align): (&str, &str)) -> JinjaResult<String> {
    let width = format!("0{}", group(spec, "width"))
        .parse::<u16>()
        .map_err(|_| "the width is too large")?;
    let missing = usize::from(width).saturating_sub(text.chars().count());
    let (sign, rest) = text.split_at(usize::from(align == "=" && text.starts_with(['+', '-'])));
    let before = match align {
        "<" => 0,
        "^" => missing / 2,
        _ => missing,
    };
    Ok(format!("{sign}{}{rest}{}", fill.repeat(before), fill.repeat(missing - before)))
}
