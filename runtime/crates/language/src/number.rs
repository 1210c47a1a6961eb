//! Numbers: whole up to 2^53, and IEEE doubles otherwise. All of them survive a round trip through
//! JSON.

use runtime_model::canonical::MAX_EXACT_INTEGER;
use serde_json::{Number, Value as Json};

/// Error message for a number that cannot be represented.
pub const TOO_LARGE: &str = "the number must be from -2^53 to 2^53";

/// Checks that a number is finite and at most 2^53 in either direction. Negative zero becomes
/// zero.
pub fn check(number: f64) -> Result<f64, &'static str> {
    if !number.is_finite() || number.abs() > MAX_EXACT_INTEGER as f64 {
        return Err(TOO_LARGE);
    }
    Ok(if number == 0.0 { 0.0 } else { number })
}

/// Converts a number to JSON. Whole numbers have no fraction.
pub fn to_json(number: f64) -> Result<Json, &'static str> {
    let number = check(number)?;
    if number.fract() == 0.0 {
        // Checked above: at most 2^53.
        return Ok(Json::Number(Number::from(number as i64)));
    }
    Number::from_f64(number).map(Json::Number).ok_or(TOO_LARGE)
}

/// Converts a number from JSON. Whole numbers are checked before they can be rounded.
pub fn from_json(number: &Number) -> Result<f64, &'static str> {
    let is_too_large = number.as_u64().is_some_and(|whole| whole > MAX_EXACT_INTEGER)
        || number.as_i64().is_some_and(|whole| whole.unsigned_abs() > MAX_EXACT_INTEGER);
    if is_too_large {
        return Err(TOO_LARGE);
    }
    check(number.as_f64().unwrap_or(f64::INFINITY))
}

/// Returns the shortest text that reads back as the same number, without an exponent.
pub fn to_text(number: f64) -> String {
    format!("{number}")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn whole_numbers_are_exact_or_refused() {
        let exact = json!(9_007_199_254_740_992_u64);
        let Json::Number(number) = &exact else { unreachable!() };
        assert_eq!(to_json(from_json(number).unwrap()).unwrap(), exact);
        for large in [
            json!(9_007_199_254_740_993_u64),
            json!(-9_007_199_254_740_993_i64),
            json!(u64::MAX),
            json!(1e300),
        ] {
            let Json::Number(number) = &large else { unreachable!() };
            assert_eq!(from_json(number), Err(TOO_LARGE), "{large}");
        }
        assert_eq!(to_json(-0.0).unwrap(), json!(0));
        assert!(to_json(f64::NAN).is_err());
    }

    /// Needs `float_roundtrip` of serde_json. Without it, some numbers are read as a neighbouring
    /// one.
    #[test]
    fn fractions_read_back_unchanged() {
        for fraction in [90.422_252_909_423_83, -3.591_744_324_346_332e-155, 5e-324, 0.1 + 0.2] {
            let text = serde_jcs::to_string(&to_json(fraction).unwrap()).unwrap();
            let Json::Number(read) = serde_json::from_str(&text).unwrap() else { panic!("{text}") };
            assert_eq!(from_json(&read), Ok(fraction), "{text}");
        }
    }

    #[test]
    fn text_has_no_exponent() {
        assert_eq!(to_text(1e-7), "0.0000001");
        assert_eq!(to_text(1.0), "1");
        assert_eq!(to_text(0.1), "0.1");
    }
}
