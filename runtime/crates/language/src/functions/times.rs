//! Functions on points in time. They are texts as in RFC 3339, such as `2018-01-04T23:12:01Z`.

use std::cmp::Ordering;

use jiff::civil::DateTime;
use jiff::fmt::temporal::Pieces;
use jiff::tz::Offset;
use jiff::{SignedDuration, Timestamp};

use super::function::{BoundedText, Function, FunctionArguments, FunctionResult};
use crate::value::Value;

/// Error for letters of a format that have no meaning.
const UNKNOWN_LETTERS_MESSAGE: &str =
    "`spec` contains letters without a meaning; write other text between `'`";

const RFC_3339: &str = "YYYY-MM-DD'T'hh:mm:ssZ";

pub(super) const FUNCTIONS: &[Function] = &[
    Function::new(
        "formatdate",
        &["spec", "time"],
        "Writes a time: `formatdate(\"DD MMM YYYY hh:mm ZZZ\", \"2018-01-04T23:12:01Z\")` is `04 Jan 2018 23:12 UTC`. Letters stand for \
         year `YYYY`, month `MMMM`, `MMM`, `MM`, day `DD`, weekday `EEEE`, `EEE`, hour `hh`, with AM and PM `HH` and `AA`, minute `mm`, \
         second `ss` and zone `ZZZZZ`, `ZZZZ`, `ZZZ`, `Z`. A single letter omits the leading zero. Text between `'` stays as it is.",
        |a| OffsetTime::from_argument(a, 1)?.write(a.text(0)?),
    ),
    Function::new(
        "timeadd",
        &["time", "duration"],
        "Adds a duration, such as `1h30m` or `-10s`, to a time.",
        |a| {
            let moment = OffsetTime::from_argument(a, 0)?;
            let failed = "the result is beyond the year 9999";
            let duration = if a.text(1)? == "0" { "0s" } else { a.text(1)? };
            let duration: SignedDuration = duration
                .parse()
                .map_err(|_| "`duration` must be a duration such as `1h30m` or `-10s`")?;
            let time = moment.timestamp.checked_add(duration).map_err(|_| failed)?;
            OffsetTime { timestamp: time, local: moment.offset.to_datetime(time), ..moment }
                .write(RFC_3339)
        },
    ),
    Function::new(
        "timecmp",
        &["time", "other"],
        "Returns -1 if the first time is earlier, 0 if both are equal, and 1 otherwise.",
        |a| {
            sign(
                OffsetTime::from_argument(a, 0)?
                    .timestamp
                    .cmp(&OffsetTime::from_argument(a, 1)?.timestamp),
            )
        },
    ),
];

/// Returns -1, 0 or 1.
pub(super) fn sign(ordering: Ordering) -> FunctionResult {
    Ok(Value::number(f64::from(ordering as i8))?)
}

/// A point in time, with the offset of its time zone.
#[derive(Clone, Copy)]
struct OffsetTime {
    timestamp: Timestamp,
    local: DateTime,
    offset: Offset,
}

impl OffsetTime {
    fn from_argument(a: &FunctionArguments<'_>, index: usize) -> Result<Self, String> {
        let wrong = || format!("`{}` must be a time such as `2018-01-04T23:12:01Z`", a.name(index));
        Self::parse(a.text(index)?).ok_or_else(wrong)
    }

    fn parse(text: &str) -> Option<Self> {
        let pieces = Pieces::parse(text).ok()?;
        let local = pieces.date().to_datetime(pieces.time()?);
        let offset = pieces.to_numeric_offset()?;
        Some(Self { timestamp: offset.to_timestamp(local).ok()?, local, offset })
    }

    fn write(&self, spec: &str) -> FunctionResult {
        let mut text = BoundedText::default();
        let mut rest = spec;
        while let Some(first) = rest.chars().next() {
            if let Some(after) = rest.strip_prefix("''") {
                text.push("'")?;
                rest = after;
                continue;
            }
            if first == '\'' {
                rest = copy_quoted_text(&rest[1..], &mut text)?;
                continue;
            }
            let length = if first.is_ascii_alphabetic() {
                rest.len() - rest.trim_start_matches(first).len()
            } else {
                first.len_utf8()
            };
            let (part, after) = rest.split_at(length);
            rest = after;
            text.push(&if first.is_ascii_alphabetic() {
                self.format_field(part)?
            } else {
                part.to_owned()
            })?;
        }
        Ok(text.value()?)
    }

    /// Returns the text for equal letters of a format.
    fn format_field(&self, letters: &str) -> Result<String, String> {
        let local = self.local;
        let [month, day] = ["%B", "%A"].map(|field| local.strftime(field).to_string());
        let half = if local.hour() < 12 { "AM" } else { "PM" };
        let short = |number: i8| match letters.len() {
            1 => Ok(number.to_string()),
            2 => Ok(format!("{number:02}")),
            _ => Err(UNKNOWN_LETTERS_MESSAGE.to_owned()),
        };
        Ok(match letters {
            "YYYY" => format!("{:04}", local.year()),
            "YY" => format!("{:02}", local.year().rem_euclid(100)),
            "MMMM" => month,
            "MMM" => month[..3].to_owned(),
            "EEEE" => day,
            "EEE" => day[..3].to_owned(),
            "AA" => half.to_owned(),
            "aa" => half.to_lowercase(),
            "Z" | "ZZZ" | "ZZZZ" | "ZZZZZ" => self.format_zone(letters),
            _ if letters.starts_with('M') => short(local.month())?,
            _ if letters.starts_with('D') => short(local.day())?,
            _ if letters.starts_with('h') => short(local.hour())?,
            _ if letters.starts_with('H') => short((local.hour() + 11) % 12 + 1)?,
            _ if letters.starts_with('m') => short(local.minute())?,
            _ if letters.starts_with('s') => short(local.second())?,
            _ => return Err(UNKNOWN_LETTERS_MESSAGE.to_owned()),
        })
    }

    fn format_zone(&self, letters: &str) -> String {
        let seconds = self.offset.seconds();
        let sign = if seconds < 0 { '-' } else { '+' };
        let minutes = seconds.unsigned_abs() / 60;
        match letters {
            "Z" if seconds == 0 => "Z".to_owned(),
            "ZZZ" if seconds == 0 => "UTC".to_owned(),
            "Z" | "ZZZZZ" => format!("{sign}{:02}:{:02}", minutes / 60, minutes % 60),
            _ => format!("{sign}{:02}{:02}", minutes / 60, minutes % 60),
        }
    }
}

/// Copies the text up to the closing `'`. Two of them stand for one. Returns the rest.
fn copy_quoted_text<'s>(mut rest: &'s str, text: &mut BoundedText) -> Result<&'s str, String> {
    loop {
        let (part, after) =
            rest.split_once('\'').ok_or("`spec` has an opening `'` without a closing one")?;
        text.push(part)?;
        match after.strip_prefix('\'') {
            Some(after) => {
                text.push("'")?;
                rest = after;
            }
            None => return Ok(after),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::tests::call;

    #[test]
    fn times_are_written() {
        for (spec, time, expected) in [
            ("D''YY", "2018-01-04T23:12:01Z", "4'18"),
            ("DD MMM YYYY hh:mm ZZZ", "2018-01-04T23:12:01Z", "04 Jan 2018 23:12 UTC"),
            ("EEEE, D-M-YY H aa", "2018-01-04T00:12:01Z", "Thursday, 4-1-18 12 am"),
            (
                "EEE HH:m:s AA ZZZZZ ZZZZ Z",
                "2018-12-02T13:02:01-07:30",
                "Sun 01:2:1 PM -07:30 -0730 -07:30",
            ),
            ("'Week' h 'o''clock'", "2018-01-04T05:12:01+01:00", "Week 5 o'clock"),
        ] {
            assert_eq!(
                call("formatdate", &[json!(spec), json!(time)]),
                Ok(json!(expected)),
                "{spec}"
            );
        }
        for (spec, time) in [
            ("x", "2018-01-04T23:12:01Z"),
            ("MMMMM", "2018-01-04T23:12:01Z"),
            ("'", "2018-01-04T23:12:01Z"),
            ("D", "2018"),
        ] {
            assert!(call("formatdate", &[json!(spec), json!(time)]).is_err(), "{spec} {time}");
        }
    }

    #[test]
    fn durations_are_added() {
        for (time, duration, expected) in [
            ("2017-11-22T00:00:00Z", "1s", "2017-11-22T00:00:01Z"),
            ("2017-11-22T00:00:00Z", "-10m", "2017-11-21T23:50:00Z"),
            ("2017-12-31T23:00:00+01:00", "1h30m", "2018-01-01T00:30:00+01:00"),
        ] {
            assert_eq!(
                call("timeadd", &[json!(time), json!(duration)]),
                Ok(json!(expected)),
                "{time} {duration}"
            );
        }
        assert!(call("timeadd", &[json!("2017-11-22T00:00:00Z"), json!("soon")]).is_err());
    }

    #[test]
    fn times_are_compared_across_zones() {
        let compared =
            |left: &str, right: &str| call("timecmp", &[json!(left), json!(right)]).unwrap();
        assert_eq!(compared("2017-11-22T01:00:00+01:00", "2017-11-22T00:00:00Z"), json!(0));
        assert_eq!(compared("2017-11-22T00:00:00+01:00", "2017-11-22T00:00:00Z"), json!(-1));
        assert_eq!(compared("2017-11-22T00:00:01Z", "2017-11-22T00:00:00Z"), json!(1));
    }
}
