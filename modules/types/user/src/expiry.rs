//! Expiry of an account: a day, or never.

use runtime_sdk::{AttributeType, Diagnostic, Type, Value};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// First day on which an account cannot be used.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Expiry {
    Never,
    /// Days since 1970-01-01, up to the end of the year 9999.
    Day(u32),
}

/// Last day that a manifest can name, 9999-12-31.
const LAST_DAY: u32 = 2_932_896;

impl Expiry {
    /// Converts the day that the host returns for an account.
    pub fn of(day: Option<u32>) -> Self {
        day.map_or(Self::Never, Self::Day)
    }

    fn parse(text: &str) -> Option<Self> {
        if text == "never" {
            return Some(Self::Never);
        }
        let is_plain =
            text.len() == 10 && text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'-');
        if !is_plain {
            return None;
        }

        let mut parts = text.splitn(3, '-');
        let mut next = || parts.next()?.parse::<u32>().ok();
        let day = days_since_epoch(next()?, next()?, next()?)?;
        // A day that does not exist, such as 2030-02-30, converts to another one.
        (Self::Day(day).to_string() == text).then_some(Self::Day(day))
    }
}

/// Returns the days from 1970-01-01 to a date of the Gregorian calendar.
fn days_since_epoch(year: u32, month: u32, day: u32) -> Option<u32> {
    if !(1970..=9999).contains(&year) || !(1..=12).contains(&month) || !(1..=31).contains(&day) {
        return None;
    }
    // Years start in March here, so that the leap day comes last.
    let (year, month) = if month > 2 { (year, month - 3) } else { (year - 1, month + 9) };
    let era = year / 400;
    let of_era = year % 400;
    let of_year = (153 * month + 2) / 5 + day - 1;
    let whole = era * 146_097 + of_era * 365 + of_era / 4 - of_era / 100 + of_year;
    whole.checked_sub(719_468)
}

/// Returns year, month and day for a number of days since 1970-01-01.
fn date_from_days(days: u32) -> (u32, u32, u32) {
    let whole = days + 719_468;
    let era = whole / 146_097;
    let of_era = whole % 146_097;
    let year_of_era = (of_era - of_era / 1_460 + of_era / 36_524 - of_era / 146_096) / 365;
    let of_year = of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let from_march = (5 * of_year + 2) / 153;
    let day = of_year - (153 * from_march + 2) / 5 + 1;
    let month = if from_march < 10 { from_march + 3 } else { from_march - 9 };
    (era * 400 + year_of_era + u32::from(month <= 2), month, day)
}

impl std::fmt::Display for Expiry {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Never => f.write_str("never"),
            Self::Day(days) if *days > LAST_DAY => write!(f, "day {days}"),
            Self::Day(days) => {
                let (year, month, day) = date_from_days(*days);
                write!(f, "{year:04}-{month:02}-{day:02}")
            }
        }
    }
}

impl AttributeType for Expiry {
    fn attribute_type() -> Type {
        Type::String
    }

    fn from_value(attribute: &str, value: Value) -> Result<Self, Diagnostic> {
        let text = String::from_value(attribute, value)?;
        let refusal = || {
            Diagnostic::at(attribute, format!("`{attribute}` is not a valid date"))
                .hint("write a date such as `2030-06-30`, or `never`")
        };
        Self::parse(&text).ok_or_else(refusal)
    }
}

impl Serialize for Expiry {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Expiry {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        Self::parse(&text).ok_or_else(|| D::Error::custom("expected a date or `never`"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_convert_to_days() {
        for (text, day) in [
            ("1970-01-01", 0),
            ("1970-03-01", 59),
            ("2000-02-29", 11_016),
            ("2024-12-31", 20_088),
            ("2030-06-30", 22_095),
            ("9999-12-31", LAST_DAY),
        ] {
            assert_eq!(Expiry::parse(text), Some(Expiry::Day(day)), "{text}");
            assert_eq!(Expiry::Day(day).to_string(), text);
        }
        assert_eq!(Expiry::parse("never"), Some(Expiry::Never));
        assert_eq!(
            Expiry::Day(u32::MAX).to_string(),
            "day 4294967295",
            "what somebody else put there"
        );
    }

    #[test]
    fn days_round_trip_through_text() {
        for day in 0..15_000 {
            let text = Expiry::Day(day).to_string();
            assert_eq!(Expiry::parse(&text), Some(Expiry::Day(day)), "{text}");
        }
    }

    #[test]
    fn parse_rejects_invalid_dates() {
        let texts = [
            "",
            "0",
            "2030-02-29",
            "2030-13-01",
            "2030-00-01",
            "2030-01-32",
            "2030-1-1",
            "1969-12-31",
            "10000-01-01",
        ];
        for text in texts.into_iter().chain(["2030/01/01", "+030-01-01", "Never", "2030-01-01 "]) {
            assert_eq!(Expiry::parse(text), None, "{text}");
        }
    }
}
