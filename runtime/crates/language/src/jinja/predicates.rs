//! Tests, as in `value is defined`.

use std::cmp::Ordering;

use minijinja::machinery::ast::BinOpKind;

use super::object::{JinjaArguments, JinjaResult, JinjaValue};
use super::{filters, methods, operators, patterns};

pub(super) fn test(
    name: &str,
    input: &JinjaValue,
    arguments: &JinjaArguments,
) -> JinjaResult<bool> {
    let name = filters::short_name(name);
    if let Some(operator) = comparison(name).or((name == "in").then_some(BinOpKind::In)) {
        let [other] = arguments.bind(["other"])?;
        return operators::binary(operator, input, &other)?.is_true();
    }
    let result = match name {
        "defined" => input.is_defined(),
        "undefined" => !input.is_defined(),
        _ if !input.is_defined() => return input.type_error("a value"),
        "none" => matches!(input, JinjaValue::None),
        "boolean" => matches!(input, JinjaValue::Bool(_)),
        "true" => matches!(input, JinjaValue::Bool(true)),
        "false" => matches!(input, JinjaValue::Bool(false)),
        "integer" => matches!(input, JinjaValue::Integer(_)),
        "float" => matches!(input, JinjaValue::Float(_)),
        "number" => input.float().is_ok(),
        "string" => input.text().is_ok(),
        "mapping" => matches!(input, JinjaValue::Dict(_)),
        "iterable" | "sequence" => input.length().is_ok(),
        "truthy" => input.is_true()?,
        "falsy" => !input.is_true()?,
        "even" => input.integer()? % 2 == 0,
        "odd" => input.integer()? % 2 != 0,
        "lower" | "upper" => {
            methods::call_string_method(&input.string()?, &format!("is{name}"), arguments)?
                .is_true()?
        }
        "abs" | "is_abs" => input.text()?.starts_with('/'),
        "any" | "all" => {
            let truths =
                input.items()?.iter().map(JinjaValue::is_true).collect::<JinjaResult<Vec<_>>>()?;
            if name == "any" { truths.contains(&true) } else { !truths.contains(&false) }
        }
        "match" => return Ok(patterns::find(input, arguments)? == Some(0)),
        "search" | "regex" => return Ok(patterns::find(input, arguments)?.is_some()),
        "version" | "version_compare" => return version(input, arguments),
        _ => return test_with_argument(name, input, arguments),
    };
    arguments.bind([]).map(|[]| result)
}

fn test_with_argument(
    name: &str,
    input: &JinjaValue,
    arguments: &JinjaArguments,
) -> JinjaResult<bool> {
    let [other] = arguments.bind(["other"])?;
    let includes = |all: &JinjaValue, some: &JinjaValue| {
        some.items()?.iter().try_fold(true, |so_far, item| Ok(so_far && all.contains(item)?))
    };
    match (name, &other) {
        ("sameas", JinjaValue::None | JinjaValue::Bool(_)) => {
            Ok(input.type_name() == other.type_name() && input.equals(&other)?)
        }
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
fn version(input: &JinjaValue, arguments: &JinjaArguments) -> JinjaResult<bool> {
    let [other, operator] = arguments.bind(["version", "operator"])?;
    let operator = comparison(operator.or("eq").text()?).ok_or("unknown operator for versions")?;
    let parts = |version: &JinjaValue| {
        let text = version.string()?;
        let class = |c: &u8| (c.is_ascii_digit(), c.is_ascii_lowercase(), *c == b'.');
        let parts = text
            .as_bytes()
            .chunk_by(|left, right| class(left) == class(right))
            .filter(|part| part[0] != b'.');
        let part = |part| {
            String::from_utf8_lossy(part)
                .parse::<i64>()
                .map_or_else(|_| String::from_utf8_lossy(part).as_ref().into(), JinjaValue::from)
        };
        if text.is_empty() {
            Err("a version cannot be empty".to_owned())
        } else {
            Ok(parts.map(part).collect::<JinjaValue>())
        }
    };
    let order: Ordering = parts(input)?.compare(&parts(&other)?)?;
    operators::binary(operator, &JinjaValue::Integer(order as i64), &JinjaValue::Integer(0))?
        .is_true()
}
