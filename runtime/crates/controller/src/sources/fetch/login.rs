//! Logins for downloads: headers that go only to the addresses beneath a prefix.

use std::fmt;
use std::str::FromStr;

use base64::Engine as _;
use ureq::http::header::{AUTHORIZATION, HeaderName, HeaderValue};

use super::{Address, UrlPrefix};

/// Headers by prefix. Debug output does not show them.
#[derive(Clone, Default)]
pub struct Logins(Vec<(UrlPrefix, HeaderName, HeaderValue)>);

impl Logins {
    /// Returns the headers for `address`. Of several with one name, the first counts.
    pub(super) fn headers(
        &self,
        address: &Address,
    ) -> impl Iterator<Item = (&HeaderName, &HeaderValue)> {
        let mut names = Vec::new();
        let covering = self
            .0
            .iter()
            .filter(move |(prefix, ..)| prefix.covers(address))
            .map(|(_, name, value)| (name, value));
        covering
            .filter(move |(name, _)| (!names.contains(name)).then(|| names.push(*name)).is_some())
    }
}

/// Parses lines `PREFIX login USER:PASSWORD` and `PREFIX header NAME: VALUE`. The error is the
/// number of a line that is neither.
impl FromStr for Logins {
    type Err = usize;

    fn from_str(text: &str) -> Result<Self, usize> {
        let lines = text
            .lines()
            .map(str::trim)
            .zip(1..)
            .filter(|(line, _)| !line.is_empty() && !line.starts_with('#'));
        lines.map(|(line, number)| parse(line).ok_or(number)).collect::<Result<_, _>>().map(Self)
    }
}

fn parse(line: &str) -> Option<(UrlPrefix, HeaderName, HeaderValue)> {
    let (prefix, rest) = line.split_once(char::is_whitespace)?;
    let (kind, rest) = rest.trim_start().split_once(char::is_whitespace)?;
    let (name, mut value): (HeaderName, HeaderValue) =
        match (kind, rest.trim_start().split_once(':')?) {
            ("login", _) => (
                AUTHORIZATION,
                format!("Basic {}", base64::prelude::BASE64_STANDARD.encode(rest.trim_start()))
                    .parse()
                    .ok()?,
            ),
            ("header", (name, value)) => (name.parse().ok()?, value.trim().parse().ok()?),
            _ => return None,
        };
    value.set_sensitive(true);
    Some((prefix.parse().ok()?, name, value))
}

impl fmt::Debug for Logins {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Logins(not shown)")
    }
}
