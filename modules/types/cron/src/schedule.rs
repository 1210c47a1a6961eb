//! When a job runs: five fields, or a word such as `@daily`.

use jiff::civil::{Date, DateTime, Time};
use runtime_sdk::{AttributeType, Diagnostic, Type, Value};
use serde::{Deserialize, Serialize};

/// Words that stand for fields. `@reboot` has none.
const SCHEDULE_ALIASES: [(&str, &str); 8] = [
    ("@reboot", ""),
    ("@yearly", "0 0 1 1 *"),
    ("@annually", "0 0 1 1 *"),
    ("@monthly", "0 0 1 * *"),
    ("@weekly", "0 0 * * 0"),
    ("@daily", "0 0 * * *"),
    ("@midnight", "0 0 * * *"),
    ("@hourly", "0 * * * *"),
];

const MONTHS: [&str; 12] =
    ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];
const WEEKDAYS: [&str; 7] = ["sun", "mon", "tue", "wed", "thu", "fri", "sat"];

/// Number of days to search for the next run. February 29 can be eight years away.
const MAX_SEARCH_DAYS: usize = 366 * 8;

/// A schedule as in a crontab, with single spaces.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Schedule(String);

impl Schedule {
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Checks the schedule, since cron ignores a whole file with an invalid one.
    pub fn check(&self) -> Result<(), Diagnostic> {
        let is_valid = self.0 == "@reboot" || self.fields().is_some();
        let invalid = || {
            Diagnostic::at("schedule", "`schedule` is not valid for cron")
                .hint("write minute, hour, day of month, month and day of week, such as `30 2 * * *`, or a word such as `@daily`")
        };
        if is_valid && self.0 == single_spaced(&self.0) { Ok(()) } else { Err(invalid()) }
    }

    fn fields(&self) -> Option<Fields> {
        let text = SCHEDULE_ALIASES
            .iter()
            .find(|(word, _)| *word == self.0)
            .map_or(self.0.as_str(), |(_, fields)| fields);
        let [minute, hour, day, month, weekday] = text.split(' ').collect::<Vec<_>>()[..] else {
            return None;
        };
        let weekdays = parse_field(weekday, 0, 7, &WEEKDAYS)?;
        Some(Fields {
            minutes: parse_field(minute, 0, 59, &[])?,
            hours: parse_field(hour, 0, 23, &[])?,
            days: parse_field(day, 1, 31, &[])?,
            months: parse_field(month, 1, 12, &MONTHS)?,
            weekdays: weekdays | (weekdays >> 7 & 1),
            is_any_day: day.starts_with('*') || weekday.starts_with('*'),
        })
    }

    /// Returns the first time after `now` at which the job runs. `None` for `@reboot`, and for a
    /// day that does not exist.
    pub fn next(&self, now: DateTime) -> Option<DateTime> {
        let fields = self.fields()?;
        let days = std::iter::successors(Some(now.date()), |date| date.tomorrow().ok());
        let times = || {
            let hours = (0..24).filter(|hour| has_bit(fields.hours, *hour));
            hours.flat_map(|hour| {
                (0..60)
                    .filter(|minute| has_bit(fields.minutes, *minute))
                    .map(move |minute| (hour, minute))
            })
        };
        days.take(MAX_SEARCH_DAYS).filter(|date| fields.matches(*date)).find_map(|date| {
            let mut runs = times().filter_map(|(hour, minute)| {
                Some(date.to_datetime(Time::new(hour, minute, 0, 0).ok()?))
            });
            runs.find(|run| *run > now)
        })
    }
}

impl AttributeType for Schedule {
    fn attribute_type() -> Type {
        Type::String
    }

    fn from_value(attribute: &str, value: Value) -> Result<Self, Diagnostic> {
        let schedule = Self(single_spaced(&String::from_value(attribute, value)?));
        schedule.check()?;
        Ok(schedule)
    }
}

fn single_spaced(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Allowed values of each field, as bits.
struct Fields {
    minutes: u64,
    hours: u64,
    days: u64,
    months: u64,
    /// Bit 0 is Sunday.
    weekdays: u64,
    /// True if at most one of the two fields for days restricts them. Otherwise either one is
    /// enough.
    is_any_day: bool,
}

impl Fields {
    fn matches(&self, date: Date) -> bool {
        let day = has_bit(self.days, date.day());
        let weekday = has_bit(self.weekdays, date.weekday().to_sunday_zero_offset());
        has_bit(self.months, date.month())
            && if self.is_any_day { day && weekday } else { day || weekday }
    }
}

fn has_bit(values: u64, value: i8) -> bool {
    values >> value & 1 == 1
}

/// Parses a list of values, ranges and steps, such as `0-30/10,45`.
fn parse_field(field: &str, least: u32, most: u32, names: &[&str]) -> Option<u64> {
    let value = |text: &str| {
        let named = names
            .iter()
            .position(|name| text.eq_ignore_ascii_case(name))
            .and_then(|at| u32::try_from(at).ok());
        let number =
            || text.bytes().all(|byte| byte.is_ascii_digit()).then(|| text.parse().ok()).flatten();
        // Months start at 1, and weekdays at 0.
        named.map(|at| at + least).or_else(number).filter(|value| (least..=most).contains(value))
    };
    field.split(',').try_fold(0, |all, item| {
        let (range, step) =
            item.split_once('/').map_or((item, None), |(range, step)| (range, Some(step)));
        let (first, last) = match range.split_once('-') {
            _ if range == "*" => (least, most),
            Some((first, last)) => (value(first)?, value(last)?),
            None if step.is_some() => return None,
            None => (value(range)?, value(range)?),
        };
        let step: usize = step.map_or(Some(1), |step| step.parse().ok())?;
        let is_valid = first <= last && (1..=60).contains(&step);
        is_valid.then(|| (first..=last).step_by(step).fold(all, |all, value| all | 1 << value))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn next(schedule: &str, now: &str) -> Option<String> {
        let schedule = Schedule::from_value("schedule", schedule.into()).unwrap();
        schedule.next(now.parse().unwrap()).map(|next| next.to_string())
    }

    #[test]
    fn next_run_follows_crontab_rules() {
        let now = "2026-12-24T18:30:15";
        for (schedule, expected) in [
            ("30 18 * * *", "2026-12-25T18:30:00"),
            ("*/10 * * * *", "2026-12-24T18:40:00"),
            ("0 9-17/4 * * mon-fri", "2026-12-25T09:00:00"),
            ("0 0 * * 7", "2026-12-27T00:00:00"),
            ("0 0 31 * sun", "2026-12-27T00:00:00"),
            ("0 0 31 2,4,12 *", "2026-12-31T00:00:00"),
            ("15,45 0 29 FEB *", "2028-02-29T00:15:00"),
            ("@monthly", "2027-01-01T00:00:00"),
        ] {
            assert_eq!(next(schedule, now).as_deref(), Some(expected), "{schedule}");
        }
        assert_eq!((next("@reboot", now), next("0 0 30 2 *", now)), (None, None));
    }

    #[test]
    fn invalid_schedules_are_rejected() {
        for schedule in [
            "",
            "* * * *",
            "* * * * * *",
            "60 * * * *",
            "* 24 * * *",
            "* * 0 * *",
            "* * * 13 *",
            "* * * * 8",
            "5/2 * * * *",
        ] {
            assert!(Schedule::from_value("schedule", schedule.into()).is_err(), "{schedule:?}");
        }
        for schedule in [
            "*/0 * * * *",
            "5-1 * * * *",
            "* * L * *",
            "+1 * * * *",
            ", * * * *",
            "@never",
            "* * * foo *",
            "1- * * * *",
        ] {
            assert!(Schedule::from_value("schedule", schedule.into()).is_err(), "{schedule:?}");
        }
    }
}
