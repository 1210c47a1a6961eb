//! Addresses, and the prefixes that allow them. Both are compared in the same normalized form that
//! requests use, so that only allowed addresses are requested.

use std::fmt;
use std::str::FromStr;

use url::Url;

/// Maximum length of an address, in bytes.
const MAX_ADDRESS_BYTES: usize = 2_048;

/// A normalized `https`, `http` or `s3` address: lower-case host, no default port, no `.` and `..`, no fragment,
/// no credentials.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Address(Url);

impl Address {
    /// Parses an address.
    pub fn parse(text: &str) -> Result<Self, String> {
        check_text(text)?;
        Self::check(Url::parse(text).map_err(|error| error.to_string())?)
    }

    /// Resolves the target of a redirect, which may be relative to this address.
    pub(super) fn join(&self, location: &str) -> Result<Self, String> {
        check_text(location)?;
        let next = Self::check(self.0.join(location).map_err(|error| error.to_string())?)?;
        if next.is_s3() {
            return Err("it leads to `s3:`".to_owned());
        }
        if self.is_encrypted() && !next.is_encrypted() {
            return Err("it leads from `https:` to `http:`".to_owned());
        }
        Ok(next)
    }

    pub(super) fn check(mut url: Url) -> Result<Self, String> {
        if !matches!(url.scheme(), "https" | "http" | "s3") {
            return Err(format!("unsupported scheme `{}:`, expected `https:`", url.scheme()));
        }
        if url.scheme() == "s3" && !names_object(&url) {
            return Err("expected `s3://BUCKET/KEY`, without a port or a query".to_owned());
        }
        if !url.username().is_empty() || url.password().is_some() {
            return Err(
                "a user name or password is not allowed, because logs would show it; put the login into the file of the setting `url_logins`".to_owned()
            );
        }
        if has_dot_segments(url.path()) {
            return Err("`.` or `..` after an encoded slash is not allowed".to_owned());
        }
        url.set_fragment(None);
        Ok(Self(url))
    }

    /// Returns the address as sent in requests.
    pub(super) fn as_str(&self) -> &str {
        self.0.as_str()
    }

    /// Returns true for `https`.
    pub(super) fn is_encrypted(&self) -> bool {
        self.0.scheme() == "https"
    }

    pub(super) fn is_s3(&self) -> bool {
        self.0.scheme() == "s3"
    }

    pub(super) fn path(&self) -> &str {
        self.0.path()
    }

    /// Returns host and port, for messages and proxies.
    pub(super) fn host(&self) -> String {
        let host = self.0.host_str().unwrap_or_default();
        self.0.port().map_or_else(|| host.to_owned(), |port| format!("{host}:{port}"))
    }

    /// Returns the host without the port.
    pub(super) fn host_name(&self) -> &str {
        self.0.host_str().unwrap_or_default()
    }

    /// Returns the address for messages, without the query, which may contain a token.
    pub(super) fn without_query(&self) -> String {
        let mut url = self.0.clone();
        url.set_query(None);
        url.into()
    }

    /// Returns a prefix that would allow this address and others in the same directory.
    pub(super) fn suggested_prefix(&self) -> String {
        let text = self.without_query();
        let end = text.rfind('/').map_or(text.len(), |slash| slash + 1);
        text[..end].to_owned()
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.without_query())
    }
}

/// An `https` address beneath which all addresses may be fetched.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UrlPrefix(Address);

/// Error for text that is not a valid prefix.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct PrefixError(String);

impl FromStr for UrlPrefix {
    type Err = PrefixError;

    fn from_str(text: &str) -> Result<Self, PrefixError> {
        let address = Address::parse(text).map_err(PrefixError)?;
        if address.0.query().is_some() || text.contains('#') {
            return Err(PrefixError("a prefix cannot contain `?` or `#`".to_owned()));
        }
        Ok(Self(address))
    }
}

impl UrlPrefix {
    /// Returns true if the prefix allows `address`: same host and port, and a path equal to or
    /// beneath its own.
    pub fn covers(&self, address: &Address) -> bool {
        let own = &self.0.0;
        let other = &address.0;
        let same_server = own.scheme() == other.scheme()
            && own.host_str() == other.host_str()
            && own.port_or_known_default() == other.port_or_known_default();
        let beneath = other.path().strip_prefix(own.path());
        same_server
            && beneath.is_some_and(|rest| {
                rest.is_empty() || own.path().ends_with('/') || rest.starts_with('/')
            })
    }
}

/// Returns true if an `s3` URL has a valid name of a bucket, which becomes a part of a host or a path.
fn names_object(url: &Url) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b".-_".contains(&byte);
    let is_bucket = |name: &str| !name.starts_with('.') && name.bytes().all(is_allowed);
    url.host_str().is_some_and(is_bucket) && url.port().is_none() && url.query().is_none()
}

/// Rejects characters that the URL parser would silently remove.
fn check_text(text: &str) -> Result<(), String> {
    if text.len() > MAX_ADDRESS_BYTES {
        return Err(format!("longer than {MAX_ADDRESS_BYTES} bytes"));
    }
    if text.chars().any(|c| c.is_control() || c.is_whitespace()) {
        return Err("white space and control characters are not allowed".to_owned());
    }
    if text.contains('\\') {
        return Err("a backslash is not allowed".to_owned());
    }
    Ok(())
}

/// Returns true if `..` or an encoded form of it could lead a server to another path.
fn has_dot_segments(path: &str) -> bool {
    let decoded =
        path.to_ascii_lowercase().replace("%2f", "/").replace("%5c", "/").replace("%2e", ".");
    decoded.split('/').any(|step| step == "." || step == "..")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn covers(prefix: &str, address: &str) -> bool {
        prefix.parse::<UrlPrefix>().unwrap().covers(&Address::parse(address).unwrap())
    }

    #[test]
    fn prefix_covers_host_and_subpaths() {
        let prefix = "https://example.org/pub";
        for inside in [
            "https://example.org/pub",
            "https://EXAMPLE.org:443/pub/a",
            "https://example.org/x/../pub/a?b=c#d",
            "https://example.org/pub/%2e%2e/pub/a",
            "https://example.org/pub/group%2Fname/a",
        ] {
            assert!(covers(prefix, inside), "{inside}");
        }
        for outside in [
            "https://example.org/public/a",
            "https://example.org/pub/../secret",
            "https://example.org/pub/%2E./secret",
            "https://example.org:444/pub/a",
            "https://example.org.evil.net/pub/a",
            "https://www.example.org/pub/a",
            "https://example.org/PUB/a",
        ] {
            assert!(!covers(prefix, outside), "{outside}");
        }
        assert!(covers("https://example.org", "https://example.org/any/thing"));
        assert!(!covers("https://example.org/pub/", "https://example.org/pub"));
    }

    #[test]
    fn misleading_addresses_are_rejected() {
        for (bad, why) in [
            ("ftp://example.org/a", "`ftp:`"),
            ("https://user:pass@example.org/a", "password"),
            ("https://example.org@evil.net/a", "user name"),
            ("https://example.org/pub/..%2fsecret", "encoded slash"),
            ("https://example.org/pub/a%5C..%5Cb", "encoded slash"),
            ("https://example.org\\@evil.net/", "backslash"),
            ("https://exam\tple.org/", "control"),
            (" https://example.org/", "white space"),
            ("https:///a b", "white space"),
            ("motd", "relative URL"),
        ] {
            let error = Address::parse(bad).unwrap_err();
            assert!(error.contains(why), "{bad}: {error}");
        }
        assert!(
            Address::parse(&format!("https://example.org/{}", "a".repeat(MAX_ADDRESS_BYTES)))
                .unwrap_err()
                .contains("longer")
        );
        assert!(
            "https://example.org/?a".parse::<UrlPrefix>().is_err()
                && "https://example.org/#a".parse::<UrlPrefix>().is_err()
        );
    }

    #[test]
    fn messages_omit_query() {
        let address = Address::parse("https://Example.org:8443/pub/a.tar?token=hunter2#x").unwrap();
        assert_eq!(address.to_string(), "https://example.org:8443/pub/a.tar");
        assert_eq!(address.host(), "example.org:8443");
        assert_eq!(address.suggested_prefix(), "https://example.org:8443/pub/");
        assert_eq!(address.as_str(), "https://example.org:8443/pub/a.tar?token=hunter2");
        assert_eq!(address.join("../b").unwrap().as_str(), "https://example.org:8443/b");
        assert!(address.join("http://example.org/b").is_err());
    }
}
