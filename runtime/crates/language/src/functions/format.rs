//! The function `format`, which works like Go's `fmt`, as in Terraform.

use std::collections::BTreeSet;

use super::function::{BoundedText, Function, FunctionArguments, FunctionResult, scalar_text};
use crate::value::{Value, ValueData};

pub(super) const FUNCTIONS: &[Function] = &[
    Function::new("format", &["spec"], "Inserts the values into `spec`. Verbs: `%s` (string, number or boolean), `%q` (as JSON string), `%v` (as `%s`, else JSON), `%t`, \
          `%d`, `%x`, `%X`, `%o`, `%b` (whole numbers), `%f`, `%e`, `%g`, `%%`. Between `%` and verb: flags `-`, `+`, `0`, space, then width, `.` and \
          precision.", |a| format(a.text(0)?, a.from(1)))
    .rest("values"),
    Function::new(
        "formatlist",
        &["spec"],
        "Calls `format` for each element of the lists in `values`, and returns the results. Other values are the same for all.",
        format_list,
    )
    .rest("values"),
];

/// Maximum width and precision.
const MAX_WIDTH: usize = 1024;

#[derive(Debug, Default)]
struct FormatDirective {
    left: bool,
    plus: bool,
    zero: bool,
    space: bool,
    width: usize,
    precision: Option<usize>,
    verb: char,
}

fn format_list(a: &FunctionArguments<'_>) -> FunctionResult {
    let lists = a.from(1).iter().filter_map(|value| {
        if let ValueData::List(items) = value.data() { Some(items.len()) } else { None }
    });
    let lengths: BTreeSet<usize> = lists.collect();
    if lengths.len() > 1 {
        return Err("the lists in `values` must have the same length".to_owned());
    }
    let row = |index: usize| {
        let item = |value: &Value| {
            if let ValueData::List(items) = value.data() {
                items[index].clone()
            } else {
                value.clone()
            }
        };
        format(a.text(0)?, &a.from(1).iter().map(item).collect::<Vec<_>>())
    };
    let rows = (0..lengths.first().copied().unwrap_or(1)).map(row);
    Ok(Value::list(rows.collect::<Result<_, _>>()?)?)
}

fn format(spec: &str, values: &[Value]) -> FunctionResult {
    let mut rest = spec;
    let mut values = values.iter();
    let mut text = BoundedText::default();
    while let Some(start) = rest.find('%') {
        text.push(&rest[..start])?;
        let (directive, after) = parse(&rest[start + 1..])?;
        rest = after;
        if directive.verb == '%' {
            text.push("%")?;
            continue;
        }
        let value = values.next().ok_or_else(|| {
            format!("`spec` has more verbs than values (at `%{}`)", directive.verb)
        })?;
        text.push(&pad(&directive, write(&directive, value)?))?;
    }
    text.push(rest)?;
    if values.next().is_some() {
        return Err("`spec` has fewer verbs than values".to_owned());
    }
    Ok(text.value()?)
}

/// Parses the directive after a `%`. Returns it with the text that follows.
fn parse(text: &str) -> Result<(FormatDirective, &str), String> {
    let mut directive = FormatDirective::default();
    let mut rest = text;
    while let Some(flag) = rest.chars().next().filter(|c| matches!(c, '-' | '+' | '0' | ' ')) {
        match flag {
            '-' => directive.left = true,
            '+' => directive.plus = true,
            '0' => directive.zero = true,
            _ => directive.space = true,
        }
        rest = &rest[1..];
    }
    directive.width = number(&mut rest)?.unwrap_or(0);
    if let Some(after) = rest.strip_prefix('.') {
        rest = after;
        directive.precision = Some(number(&mut rest)?.unwrap_or(0));
    }
    directive.verb = rest.chars().next().ok_or("`spec` ends within a verb")?;
    let after = &rest[directive.verb.len_utf8()..];
    Ok((directive, after))
}

fn number(rest: &mut &str) -> Result<Option<usize>, String> {
    let digits = rest.bytes().take_while(u8::is_ascii_digit).count();
    let (number, after) = rest.split_at(digits);
    *rest = after;
    match number {
        "" => Ok(None),
        number => match number.parse() {
            Ok(number) if number <= MAX_WIDTH => Ok(Some(number)),
            _ => Err(format!("a width or precision in `spec` is larger than {MAX_WIDTH}")),
        },
    }
}

fn write(directive: &FormatDirective, value: &Value) -> Result<String, String> {
    let wrong = |expected: &str| {
        Err(format!(
            "`%{}` expects {expected}, found {}",
            directive.verb.escape_debug(),
            value.type_name()
        ))
    };
    let text = match directive.verb {
        's' | 'v' => match scalar_text(value) {
            Some(text) => text,
            None if directive.verb == 'v' => json(value)?,
            None => return wrong("a string, a number or a boolean"),
        },
        'q' => match value.data() {
            ValueData::Text(text) => {
                let most = directive.precision.unwrap_or(usize::MAX);
                serde_json::Value::from(text.chars().take(most).collect::<String>()).to_string()
            }
            _ => return wrong("a string"),
        },
        't' => match value.data() {
            ValueData::Bool(flag) => flag.to_string(),
            _ => return wrong("a boolean"),
        },
        'd' | 'x' | 'X' | 'o' | 'b' => match value.data() {
            ValueData::Number(number) if number.fract() == 0.0 => {
                format_integer(directive, *number as i64)
            }
            _ => return wrong("a whole number"),
        },
        'g' if directive.precision.is_some() => {
            return Err("`%g` takes no precision; use `%f` or `%e`".to_owned());
        }
        'f' | 'e' | 'g' => match value.data() {
            ValueData::Number(number) => format_float(directive, *number),
            _ => return wrong("a number"),
        },
        verb => return Err(format!("unknown verb `%{}` in `spec`", verb.escape_debug())),
    };
    Ok(match (directive.verb, directive.precision) {
        ('s' | 'v', Some(most)) => text.chars().take(most).collect(),
        _ => text,
    })
}

fn json(value: &Value) -> Result<String, String> {
    let json = value.json().ok_or("cannot convert the value to JSON")?;
    serde_jcs::to_string(&json).map_err(|_| "cannot convert the value to JSON".to_owned())
}

fn format_integer(directive: &FormatDirective, number: i64) -> String {
    let digits = match directive.verb {
        'x' => format!("{:x}", number.unsigned_abs()),
        'X' => format!("{:X}", number.unsigned_abs()),
        'o' => format!("{:o}", number.unsigned_abs()),
        'b' => format!("{:b}", number.unsigned_abs()),
        _ => number.unsigned_abs().to_string(),
    };
    with_sign(directive, number < 0, &digits)
}

fn format_float(directive: &FormatDirective, number: f64) -> String {
    let magnitude = number.abs();
    let digits = match directive.verb {
        'f' => format!("{magnitude:.*}", directive.precision.unwrap_or(6)),
        'e' => to_go_exponent(&format!("{magnitude:.*e}", directive.precision.unwrap_or(6))),
        _ => magnitude.to_string(),
    };
    with_sign(directive, number < 0.0, &digits)
}

/// Converts an exponent from Rust's form `1.5e3` to Go's form `1.5e+03`.
fn to_go_exponent(text: &str) -> String {
    let (mantissa, exponent) = text.split_once('e').unwrap_or((text, "0"));
    let (sign, digits) = exponent.strip_prefix('-').map_or(('+', exponent), |digits| ('-', digits));
    format!("{mantissa}e{sign}{digits:0>2}")
}

fn with_sign(directive: &FormatDirective, negative: bool, digits: &str) -> String {
    let sign = match () {
        () if negative => "-",
        () if directive.plus => "+",
        () if directive.space => " ",
        () => "",
    };
    let zeros = if directive.zero && !directive.left {
        directive.width.saturating_sub(sign.len() + digits.len())
    } else {
        0
    };
    format!("{sign}{}{digits}", "0".repeat(zeros))
}

fn pad(directive: &FormatDirective, text: String) -> String {
    let missing = directive.width.saturating_sub(text.chars().count());
    let spaces = " ".repeat(missing);
    if directive.left { text + &spaces } else { spaces + &text }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value as Json, json};

    use super::super::tests::call;

    fn format(arguments: Json) -> Result<Json, String> {
        call("format", arguments.as_array().unwrap())
    }

    #[test]
    fn verbs_write_values() {
        for (arguments, expected) in [
            (json!(["Hello, %s! %d%%", "Ann", 5]), "Hello, Ann! 5%"),
            (json!(["%q|%v|%t", "a\"b", [1, "x"], true]), "\"a\\\"b\"|[1,\"x\"]|true"),
            (json!(["%5d|%-5d|%05d|%+d|% d", 42, 42, -42, 42, 42]), "   42|42   |-0042|+42| 42"),
            (json!(["%x %X %o %b", 255, 255, 8, 5]), "ff FF 10 101"),
            (
                json!(["%f %.2f %8.3f %e %g", 1.5, 2.345, 7.1416, 1500, 0.25]),
                "1.500000 2.35    7.142 1.500000e+03 0.25",
            ),
            (json!(["%.2q", "hello"]), "\"he\""),
            (json!(["%.2s|%4s", "héllo", "é"]), "hé|   é"),
        ] {
            assert_eq!(format(arguments.clone()), Ok(json!(expected)), "{arguments}");
        }
    }

    #[test]
    fn lists_give_one_text_each() {
        let list = |arguments: Json| call("formatlist", arguments.as_array().unwrap());
        assert_eq!(list(json!(["%s:%d", ["a", "b"], 80])), Ok(json!(["a:80", "b:80"])));
        assert_eq!(list(json!(["%s", []])), Ok(json!([])));
        assert!(list(json!(["%s%s", ["a"], ["b", "c"]])).is_err());
    }

    #[test]
    fn misuse_is_refused() {
        for (arguments, expected) in [
            (json!(["%s"]), "more verbs"),
            (json!(["x", 1]), "fewer verbs"),
            (json!(["%d", "1"]), "`%d` expects a whole number, found a string"),
            (json!(["%d", 1.5]), "`%d` expects a whole number"),
            (json!(["%s", null]), "found null"),
            (json!(["%y", 1]), "unknown verb `%y`"),
            (json!(["%"]), "ends within a verb"),
            (json!(["%99999999999d", 1]), "larger than 1024"),
        ] {
            let error = format(arguments).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}
