//! Conversions between types.

use super::function::{Function, FunctionArguments, FunctionResult, scalar_text};
use crate::value::{Value, ValueData};

pub(super) const FUNCTIONS: &[Function] = &[
    Function::new(
        "tostring",
        &["value"],
        "Converts a number or boolean to a string. Null stays null.",
        to_string,
    ),
    Function::new(
        "tonumber",
        &["value"],
        "Converts a string with a decimal number to a number. Null stays null.",
        to_number,
    ),
    Function::new(
        "tobool",
        &["value"],
        "Converts the string `true` or `false` to a boolean. Null stays null.",
        to_bool,
    ),
    Function::new("tolist", &["list"], "Returns the list: all lists have the same type.", |a| {
        a.list(0)?;
        Ok(a.value(0)?.clone())
    }),
    Function::new(
        "tomap",
        &["object"],
        "Returns the object: maps and objects have the same type.",
        |a| {
            a.object(0)?;
            Ok(a.value(0)?.clone())
        },
    ),
];

fn to_string(a: &FunctionArguments<'_>) -> FunctionResult {
    let value = a.value(0)?;
    match scalar_text(value) {
        Some(text) => Ok(Value::text(text)?),
        None if *value.data() == ValueData::Null => Ok(Value::null()),
        None => Err(a.type_error(0, "a string, a number or a boolean", value)),
    }
}

fn to_number(a: &FunctionArguments<'_>) -> FunctionResult {
    let value = a.value(0)?;
    match value.data() {
        ValueData::Null | ValueData::Number(_) => Ok(value.clone()),
        ValueData::Text(text) => {
            let decimal =
                text.bytes().all(|byte| byte.is_ascii_digit() || b"+-.eE".contains(&byte));
            let number = if decimal { text.parse().ok() } else { None };
            let number = number.ok_or("the string is not a number")?;
            Ok(Value::number(number)?)
        }
        _ => Err(a.type_error(0, "a string or a number", value)),
    }
}

fn to_bool(a: &FunctionArguments<'_>) -> FunctionResult {
    let value = a.value(0)?;
    match value.data() {
        ValueData::Null | ValueData::Bool(_) => Ok(value.clone()),
        ValueData::Text(text) => match text.as_ref() {
            "true" => Ok(Value::bool(true)),
            "false" => Ok(Value::bool(false)),
            _ => Err("the string is neither `true` nor `false`".to_owned()),
        },
        _ => Err(a.type_error(0, "a string or a boolean", value)),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::tests::call;

    #[test]
    fn values_are_converted() {
        for (name, arguments, expected) in [
            ("tostring", json!([1.5]), json!("1.5")),
            ("tostring", json!([null]), json!(null)),
            ("tonumber", json!(["-1e3"]), json!(-1000)),
            ("tonumber", json!([7]), json!(7)),
            ("tobool", json!(["true"]), json!(true)),
            ("tolist", json!([[1]]), json!([1])),
            ("tomap", json!([{"a": 1}]), json!({"a": 1})),
        ] {
            assert_eq!(call(name, arguments.as_array().unwrap()), Ok(expected), "{name}");
        }
    }

    #[test]
    fn conversion_errors_do_not_quote_value() {
        for (name, argument) in [
            ("tostring", json!(["secret"])),
            ("tonumber", json!("secret")),
            ("tonumber", json!("inf")),
            ("tonumber", json!("1e300")),
            ("tobool", json!("secret")),
        ] {
            let error = call(name, &[argument]).unwrap_err();
            assert!(!error.contains("secret"), "{error}");
        }
    }
}
