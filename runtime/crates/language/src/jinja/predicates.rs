//! Tests, as in `value is defined`.

use std::cmp::Ordering;

use minijinja::machinery::ast::BinOpKind;

use super::object::{Arguments, Object, Outcome};
use super::{filters, methods, operators, patterns};

pub(super) fn test(name: &str, input: &Object, arguments: &Arguments) -> Outcome<bool> {
    let name = filters::short_name(name);
    if let Some(operator) = comparison(name).or((name == "in").then_some(BinOpKind::In)) {
        let [other] = arguments.bind(["other"])?;
        return operators::binary(operator, input, &other)?.is_true();
    }
    let result = match name {
        "defined" => input.is_defined(),
        "undefined" => !input.is_defined(),
        _ if !input.is_defined() => return input.wrong("a value"),
        "none" => matches!(input, Object::None),
        "boolean" => matches!(input, Object::Bool(_)),
        "true" => matches!(input, Object::Bool(true)),
        "false" => matches!(input, Object::Bool(false)),
        "integer" => matches!(input, Object::Integer(_)),
        "float" => matches!(input, Object::Float(_)),
        "number" => input.float().is_ok(),
        "string" => input.text().is_ok(),
        "mapping" => matches!(input, Object::Dict(_)),
        "iterable" | "sequence" => input.length().is_ok(),
        "truthy" => input.is_true()?,
        "falsy" => !input.is_true()?,
        "even" => input.integer()? % 2 == 0,
        "odd" => input.integer()? % 2 != 0,
        "lower" | "upper" => methods::of_text(&input.string()?, &format!("is{name}"), arguments)?.is_true()?,
        "abs" | "is_abs" => input.text()?.starts_with('/'),
        "any" => input.items()?.iter().map(Object::is_true).collect::<Outcome<Vec<_>>>()?.contains(&true),
        "all" => !input.items()?.iter().map(Object::is_true).collect::<Outcome<Vec<_>>>()?.contains(&false),
        "match" => return Ok(patterns::find(input, arguments)? == Some(0)),
        "search" | "regex" => return Ok(patterns::find(input, arguments)?.is_some()),
        "version" | "version_compare" => return version(input, arguments),
        _ => return with_one_argument(name, input, arguments),
    };
    arguments.bind([]).map(|[]| result)
}

fn with_one_argument(name: &str, input: &Object, arguments: &Arguments) -> Outcome<bool> {
    let [other] = arguments.bind(["other"])?;
    let includes =
        |all: &Object, some: &Object| some.items()?.iter().try_fold(true, |so_far, item| Ok(so_far && all.contains(item)?));
    match (name, &other) {
        ("sameas", Object::None | Object::Bool(_)) => Ok(input.type_name() == other.type_name() && input.equals(&other)?),
        ("divisibleby", _) => Ok(!operators::binary(BinOpKind::Rem, input, &other)?.is_true()?),
        ("contains", _) => input.contains(&other),
        ("subset" | "issubset", _) => includes(&other.items()?.into(), input),
        ("superset" | "issuperset", _) => includes(&input.items()?.into(), &other),
        _ => Err(format!("the test `{name}` is not supported")),
    }
}

fn comparison(name: &str) -> Option<BinOpKind> {
    Some(match name {
        "==" | "=" | "eq" | "equalto" => BinOpKind::Eq,
        "!=" | "<>" | "ne" => BinOpKind::Ne,
        "<" | "lt" | "lessthan" => BinOpKind::Lt,
        "<=" | "le" => BinOpKind::Lte,
        ">" | "gt" | "greaterthan" => BinOpKind::Gt,
        ">=" | "ge" => BinOpKind::Gte,
        _ => return None,
    })
}

/// Compares versions as Python's `LooseVersion` does.
fn version(input: &Object, arguments: &Arguments) -> Outcome<bool> {
    let [other, operator] = arguments.bind(["version", "operator"])?;
    let operator = comparison(operator.or("eq").text()?).ok_or("unknown operator for versions")?;
    let parts = |version: &Object| {
        let text = version.string()?;
        let class = |c: &u8| (c.is_ascii_digit(), c.is_ascii_lowercase(), *c == b'.');
        let parts = text.as_bytes().chunk_by(|left, right| class(left) == class(right)).filter(|part| part[0] != b'.');
        let part = |part| {
            String::from_utf8_lossy(part)
                .parse::<i64>()
                .map_or_else(|_| String::from_utf8_lossy(part).as_ref().into(), Object::from)
        };
        if text.is_empty() { Err("a version cannot be empty".to_owned()) } else { Ok(parts.map(part).collect::<Object>()) }
    };
    let order: Ordering = parts(input)?.compare(&parts(&other)?)?;
    operators::binary(operator, &Object::Integer(order as i64), &Object::Integer(0))?.is_true()
}
