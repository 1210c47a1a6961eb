//! Functions on numbers.

use super::function::{Function, FunctionArguments, FunctionResult};
use crate::value::{Value, ValueData};

pub(super) const FUNCTIONS: &[Function] = &[
    Function::new("min", &["number"], "Returns the smallest number.", |a| fold(a, f64::min))
        .rest("numbers"),
    Function::new("max", &["number"], "Returns the largest number.", |a| fold(a, f64::max))
        .rest("numbers"),
    Function::new("abs", &["number"], "Returns the absolute value of the number.", |a| {
        Ok(Value::number(a.number(0)?.abs())?)
    }),
    Function::new("ceil", &["number"], "Rounds the number up to a whole number.", |a| {
        Ok(Value::number(a.number(0)?.ceil())?)
    }),
    Function::new("floor", &["number"], "Rounds the number down to a whole number.", |a| {
        Ok(Value::number(a.number(0)?.floor())?)
    }),
    Function::new("sum", &["list"], "Returns the sum of the numbers in the list.", |a| {
        let number = |item: &Value| match item.data() {
            ValueData::Number(number) => Ok(*number),
            _ => Err(format!("`list` must contain only numbers, not {}", item.type_name())),
        };
        let numbers = a.list(0)?.iter().map(number).collect::<Result<Vec<_>, _>>()?;
        if numbers.is_empty() {
            Err("the list is empty".to_owned())
        } else {
            Ok(Value::number(numbers.iter().sum())?)
        }
    }),
    Function::new("pow", &["number", "power"], "Raises the number to a power.", |a| {
        Ok(Value::number(a.number(0)?.powf(a.number(1)?))?)
    }),
    Function::new(
        "log",
        &["number", "base"],
        "Returns the logarithm of the number in a base.",
        |a| Ok(Value::number(a.number(0)?.ln() / a.number(1)?.ln())?),
    ),
    Function::new(
        "signum",
        &["number"],
        "Returns -1 for a negative number, 0 for 0 and 1 for a positive number.",
        |a| {
            let number = a.number(0)?;
            Ok(Value::number(if number == 0.0 { 0.0 } else { number.signum() })?)
        },
    ),
    Function::new(
        "parseint",
        &["string", "base"],
        "Converts a whole number in a base from 2 to 62: `parseint(\"ff\", 16)`. Above 36, upper-case letters follow the lower-case ones.",
        parse_integer,
    ),
];

fn parse_integer(a: &FunctionArguments<'_>) -> FunctionResult {
    let base = a.integer(1)?;
    if !(2..=62).contains(&base) {
        return Err("`base` must be from 2 to 62".to_owned());
    }
    let (is_negative, digits) =
        a.text(0)?.strip_prefix('-').map_or((false, a.text(0)?), |digits| (true, digits));
    let value = |c: char| match c {
        'A'..='Z' if base > 36 => Some(i64::from(u32::from(c) - u32::from('A')) + 36),
        _ => c.to_digit(36).map(i64::from),
    };
    let add = |number: i64, c: char| {
        number.checked_mul(base)?.checked_add(value(c).filter(|digit| *digit < base)?)
    };
    let number = if digits.is_empty() { None } else { digits.chars().try_fold(0_i64, add) };
    let number = number.ok_or("the string is not a whole number in this base")?;
    Ok(Value::from_json(&if is_negative { -number } else { number }.into())?)
}

fn fold(a: &FunctionArguments<'_>, choose: fn(f64, f64) -> f64) -> FunctionResult {
    let first = a.number(0)?;
    let chosen = (1..a.count())
        .try_fold(first, |chosen, index| Ok::<_, String>(choose(chosen, a.number(index)?)));
    Ok(Value::number(chosen?)?)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::tests::call;

    #[test]
    fn numbers_are_compared_and_rounded() {
        for (name, arguments, expected) in [
            ("min", json!([3, 1.5, 2]), json!(1.5)),
            ("max", json!([3]), json!(3)),
            ("abs", json!([-2.5]), json!(2.5)),
            ("ceil", json!([1.2]), json!(2)),
            ("floor", json!([-1.2]), json!(-2)),
            ("ceil", json!([-0.5]), json!(0)),
            ("sum", json!([[2340.5, 10, 3]]), json!(2353.5)),
            ("pow", json!([3, 2]), json!(9)),
            ("log", json!([1, 10]), json!(0)),
            ("signum", json!([-12]), json!(-1)),
            ("signum", json!([0]), json!(0)),
            ("parseint", json!(["-FF", 16]), json!(-255)),
            ("parseint", json!(["aA", 62]), json!(656)),
        ] {
            assert_eq!(call(name, arguments.as_array().unwrap()), Ok(expected), "{name}");
        }
        for (name, arguments) in [
            ("sum", json!([[]])),
            ("sum", json!([["1"]])),
            ("pow", json!([0, -1])),
            ("log", json!([0, 10])),
            ("parseint", json!(["12", 2])),
            ("parseint", json!(["12", 63])),
            ("parseint", json!(["", 10])),
            ("parseint", json!(["9007199254740993", 10])),
        ] {
            assert!(call(name, arguments.as_array().unwrap()).is_err(), "{name}");
        }
        assert_eq!(
            call("max", &[json!(1), json!("2")]),
            Err("`numbers` must be a number, not a string".into())
        );
    }
}
