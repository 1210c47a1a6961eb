//! Parses the amounts with units in a policy.

use std::time::Duration;

use runtime_model::units;

/// Minimum memory limit in bytes: one page of WebAssembly memory.
const MIN_MEMORY_BYTES: u64 = 64 << 10;

/// Maximum memory limit in bytes: a complete 32-bit memory.
const MAX_MEMORY_BYTES: u64 = 4 << 30;

/// Maximum deadline: 24 hours.
const MAX_DEADLINE: Duration = Duration::from_secs(86_400);

/// Parses a size such as `64MiB` and returns it in bytes.
pub(super) fn parse_memory(text: &str) -> Result<u64, String> {
    let bytes = Some(parse_size(text)?)
        .filter(|bytes| (MIN_MEMORY_BYTES..=MAX_MEMORY_BYTES).contains(bytes));
    bytes.ok_or_else(|| "`memory` must be from 64KiB to 4GiB".to_owned())
}

/// Parses a size such as `1GiB`.
pub(super) fn parse_size(text: &str) -> Result<u64, String> {
    units::bytes(text).ok_or_else(|| {
        "expected a whole number with `KiB`, `MiB` or `GiB`, such as `64MiB`".to_owned()
    })
}

/// Parses a duration such as `30s`.
pub(super) fn parse_deadline(text: &str) -> Result<Duration, String> {
    let time = units::milliseconds(text)
        .ok_or("expected a whole number with `ms`, `s`, `m` or `h`, such as `30s`")?;
    let time = Some(Duration::from_millis(time));
    let time = time.filter(|time| !time.is_zero() && *time <= MAX_DEADLINE);
    time.ok_or_else(|| "`deadline` must be from 1ms to 24h".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_requires_unit_and_range() {
        assert_eq!(parse_memory("64MiB"), Ok(64 << 20));
        assert_eq!(parse_memory("64KiB"), Ok(64 << 10));
        assert_eq!(parse_memory("4GiB"), Ok(4 << 30));
        for bad in [
            "",
            "64",
            "MiB",
            "64MB",
            "64 MiB",
            "-1MiB",
            "0MiB",
            "5GiB",
            "63KiB",
            "99999999999999999999GiB",
            "1.5GiB",
        ] {
            assert!(parse_memory(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn deadline_requires_unit_and_range() {
        assert_eq!(parse_deadline("30s"), Ok(Duration::from_secs(30)));
        assert_eq!(parse_deadline("1ms"), Ok(Duration::from_millis(1)));
        assert_eq!(parse_deadline("24h"), Ok(MAX_DEADLINE));
        for bad in
            ["", "30", "s", "30sec", "0s", "25h", "1441m", "18446744073709551615h", "1.5s", "1m30s"]
        {
            assert!(parse_deadline(bad).is_err(), "{bad}");
        }
    }
}
