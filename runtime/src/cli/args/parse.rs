//! Parsers for the values of arguments.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use clap::builder::{OsStringValueParser, TypedValueParser};
use runtime_language::suggest;
use runtime_model::author::RunAuthor;
use runtime_model::catalog::ClaimedObject;
use runtime_model::confirm::ConfirmMode;
use runtime_model::ids::TypeName;
use runtime_model::key::Key;
use runtime_model::project::WorkingDirectory;
use runtime_model::units;
use runtime_module_check::ContractRule;

/// Parses `KEY=VALUE`. The value can be empty or contain another `=`.
pub(super) fn variable(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((key, value)) if !key.is_empty() => Ok((key.to_owned(), value.to_owned())),
        _ => Err("expected KEY=VALUE".to_owned()),
    }
}

/// Parses `NAME=PATH`, where the name is that of a resource type.
pub(super) fn module(text: &str) -> Result<(String, PathBuf), String> {
    let (name, path) = text.split_once('=').ok_or("expected NAME=PATH")?;
    name.parse::<TypeName>().map_err(|error| error.to_string())?;
    if path.is_empty() {
        return Err("the path is empty".to_owned());
    }
    Ok((name.to_owned(), PathBuf::from(path)))
}

/// Parses the name of a rule of `module check`.
pub(super) fn rule(text: &str) -> Result<ContractRule, String> {
    let hint = || {
        suggest::one_of(text, ContractRule::ALL.iter().map(|rule| rule.id())).unwrap_or_default()
    };
    ContractRule::named(text).ok_or_else(|| format!("unknown rule; {}", hint()))
}

/// Parses the id of a run, or the beginning of one.
pub(super) fn run(text: &str) -> Result<String, String> {
    let is_one = (1..=32).contains(&text.len())
        && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    if is_one {
        Ok(text.to_owned())
    } else {
        Err("expected 1 to 32 lower-case hex digits".to_owned())
    }
}

/// Returns a parser for `DOMAIN:KEY`. The key can contain any bytes, because file names can.
pub(super) fn object() -> impl TypedValueParser<Value = ClaimedObject> {
    OsStringValueParser::new().try_map(|text| {
        let bytes = text.into_encoded_bytes();
        let colon = bytes
            .iter()
            .position(|byte| *byte == b':')
            .filter(|at| *at > 0 && *at + 1 < bytes.len());
        let at = colon.ok_or("expected DOMAIN:KEY, such as `path:/etc/motd`")?;
        let domain =
            std::str::from_utf8(&bytes[..at]).map_err(|_| "the domain is not valid UTF-8")?;
        Ok::<_, &'static str>(ClaimedObject {
            domain: domain.to_owned(),
            key: Key(bytes[at + 1..].to_vec()),
        })
    })
}

/// Parses a size such as `64MiB` and returns it in bytes. Rejects zero.
pub fn size(text: &str) -> Result<u64, String> {
    units::bytes(text).filter(|size| *size > 0).ok_or_else(|| {
        "expected a whole number with `KiB`, `MiB` or `GiB`, such as `64MiB`".to_owned()
    })
}

/// Parses a duration such as `30s`, of at most 24 hours. Rejects zero.
pub fn time(text: &str) -> Result<Duration, String> {
    let time = units::milliseconds(text).filter(|ms| (1..=MAX_TIME_MS).contains(ms));
    time.map(Duration::from_millis)
        .ok_or_else(|| "expected a whole number with `s`, `m` or `h`, up to `24h`".to_owned())
}

pub(super) fn percent(text: &str) -> Result<u8, String> {
    let number = text.trim_end_matches('%').parse().ok().filter(|percent| *percent <= 100);
    number.ok_or_else(|| "expected a whole number from 0 to 100".to_owned())
}

/// Maximum duration, in milliseconds: 24 hours.
const MAX_TIME_MS: u64 = 86_400_000;

/// Parses the time for which a release is valid, of at most ten years.
pub(super) fn validity(text: &str) -> Result<Duration, String> {
    let days =
        text.strip_suffix('d').and_then(|days| days.parse::<u64>().ok()?.checked_mul(MAX_TIME_MS));
    let time = days
        .or_else(|| units::milliseconds(text))
        .filter(|ms| (1_000..=3_653 * MAX_TIME_MS).contains(ms));
    time.map(Duration::from_millis).ok_or_else(|| {
        "expected a whole number with `s`, `m`, `h` or `d`, such as `30d`".to_owned()
    })
}

/// Parses the period of a timer. It must divide a minute, an hour or a day, so that all periods are equal.
pub(super) fn interval(text: &str) -> Result<Duration, String> {
    let interval = time(text)?;
    let divides = |(unit, whole): (u128, u128)| {
        interval.as_millis().is_multiple_of(unit) && whole.is_multiple_of(interval.as_millis())
    };
    let is_even =
        [(1_000, 60_000), (60_000, 3_600_000), (3_600_000, 86_400_000)].into_iter().any(divides);
    is_even.then_some(interval).ok_or_else(|| {
        "expected an even part of a minute, an hour or a day, such as `20s`, `30m` or `6h`"
            .to_owned()
    })
}

/// Parses `PATH` or `LABEL,LABEL=PATH`.
pub(super) fn bundle_to_push(text: &str) -> Result<runtime_distribution::BundleToPush, String> {
    let (labels, path) =
        match text.split_once('=').filter(|(labels, _)| !labels.contains(['/', '\\'])) {
            Some((labels, path)) => (labels.split(',').map(str::to_owned).collect(), path),
            None => (BTreeSet::<String>::new(), text),
        };
    if labels.iter().any(|label| label.is_empty() || label.contains(['*', '!', ' '])) {
        return Err("expected labels such as `web,production=BUNDLE`, without patterns".to_owned());
    }
    Ok(runtime_distribution::BundleToPush { labels, path: path.into() })
}

/// Parses a number of hosts from 1 to 1,000.
pub fn batch(text: &str) -> Result<usize, String> {
    let count = text.parse().ok().filter(|count| (1..=1_000).contains(count));
    count.ok_or_else(|| "expected a number from 1 to 1000".to_owned())
}

pub(super) fn author(json: &str) -> Result<RunAuthor, String> {
    serde_json::from_str(json).map_err(|error| error.to_string())
}

pub(super) fn working_directory(json: &str) -> Result<WorkingDirectory, String> {
    serde_json::from_str(json).map_err(|error| error.to_string())
}

/// Splits a list at the commas outside the keys of addresses.
pub(super) fn selectors(list: &str) -> Vec<String> {
    let mut is_in_key = false;
    let is_separator = move |c: char| {
        is_in_key ^= c == '"';
        c == ',' && !is_in_key
    };
    list.split(is_separator).map(|selector| selector.trim().to_owned()).collect()
}

/// Parses the value of `--confirm`.
///
/// # Errors
/// If it is neither `auto`, nor `off`, nor a duration from 5 seconds to an hour.
pub fn confirm_mode(text: &str) -> Result<ConfirmMode, String> {
    match (text, units::milliseconds(text)) {
        ("auto", _) => Ok(ConfirmMode::Auto),
        ("controller", _) => Ok(ConfirmMode::ByController),
        ("off", _) => Ok(ConfirmMode::Off),
        (_, Some(time @ 5_000..=3_600_000)) => Ok(ConfirmMode::Within(Duration::from_millis(time))),
        _ => Err("expected `auto`, `off`, or a time from `5s` to `1h`, such as `60s`".to_owned()),
    }
}

pub fn boolean(text: &str) -> Result<bool, String> {
    text.parse().map_err(|_| "expected `true` or `false`".to_owned())
}

pub fn count(text: &str) -> Result<usize, String> {
    text.parse().map_err(|_| "expected a whole number".to_owned())
}

pub fn parallelism(text: &str) -> Result<usize, String> {
    let limit = runtime_engine::MAX_ATTEMPTS as usize;
    let count = text.parse().ok().filter(|count| (1..=limit).contains(count));
    count.ok_or_else(|| format!("expected a number from 1 to {limit}"))
}

pub fn path(text: &str, base: &std::path::Path) -> Result<PathBuf, String> {
    if text.is_empty() { Err("expected a path".to_owned()) } else { Ok(base.join(text)) }
}

pub fn url_prefix(text: &str) -> Result<runtime_controller::sources::UrlPrefix, String> {
    text.parse().map_err(|error| format!("{error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pairs_split_at_first_equals() {
        assert_eq!(variable("a=b=c"), Ok(("a".to_owned(), "b=c".to_owned())));
        assert_eq!(variable("a="), Ok(("a".to_owned(), String::new())));
        assert!(variable("a").is_err() && variable("=b").is_err());
        assert_eq!(module("nginx=x=y.wasm"), Ok(("nginx".to_owned(), PathBuf::from("x=y.wasm"))));
        assert!(
            module("nginx=").is_err() && module("Nginx=a").is_err() && module("nginx").is_err()
        );
    }

    #[test]
    fn run_accepts_beginning_of_id() {
        assert_eq!(run("0a9f"), Ok("0a9f".to_owned()));
        assert!(
            run("").is_err()
                && run("0A").is_err()
                && run(&"0".repeat(33)).is_err()
                && run("last").is_err()
        );
    }

    #[test]
    fn object_key_accepts_any_bytes() {
        use std::os::unix::ffi::OsStrExt as _;
        let command = clap::Command::new("x").arg(clap::Arg::new("object").value_parser(object()));
        let read = |bytes: &[u8]| {
            let typed = [std::ffi::OsStr::new("x"), std::ffi::OsStr::from_bytes(bytes)];
            command
                .clone()
                .try_get_matches_from(typed)
                .ok()
                .and_then(|mut found| found.remove_one::<ClaimedObject>("object"))
        };
        let one = |domain: &str, key: &[u8]| {
            Some(ClaimedObject { domain: domain.to_owned(), key: Key(key.to_vec()) })
        };
        assert_eq!(read(b"path:/a:b"), one("path", b"/a:b"));
        assert_eq!(read(b"thing/port:\xff"), one("thing/port", b"\xff"));
        assert_eq!(
            (read(b"path:"), read(b":/a"), read(b"/a"), read(b"\xff:/a")),
            (None, None, None, None)
        );
    }

    #[test]
    fn size_and_time_reject_zero() {
        assert_eq!(size("2GiB"), Ok(2 << 30));
        assert_eq!(time("90s"), Ok(Duration::from_secs(90)));
        assert!(size("0KiB").is_err() && size("5").is_err() && size("5MB").is_err());
        assert!(time("0s").is_err() && time("25h").is_err() && time("5").is_err());
    }
}
