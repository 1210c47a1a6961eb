//! Wall-clock time. It never determines the order of runs.

/// Returns the current time in RFC 3339 format, in UTC.
pub(crate) fn now() -> String {
    to_rfc3339(jiff::Timestamp::now())
}

/// Returns the current Unix time in milliseconds.
pub(crate) fn now_unix_ms() -> i64 {
    jiff::Timestamp::now().as_millisecond()
}

/// Converts Unix time in milliseconds to RFC 3339 format, in UTC. Returns `None` if the time is
/// out of range.
pub fn unix_ms_to_rfc3339(time: i64) -> Option<String> {
    jiff::Timestamp::from_millisecond(time).ok().map(to_rfc3339)
}

fn to_rfc3339(time: jiff::Timestamp) -> String {
    time.strftime("%Y-%m-%dT%H:%M:%S%.3fZ").to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_formatted_in_utc() {
        assert_eq!(
            unix_ms_to_rfc3339(1_735_689_600_500).as_deref(),
            Some("2025-01-01T00:00:00.500Z")
        );
        assert_eq!(unix_ms_to_rfc3339(i64::MAX), None);
    }
}
