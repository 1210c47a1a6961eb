//! HTTP requests as policy sees them, and their patterns.

use std::fmt;
use std::str::FromStr;

use super::pattern::may_overlap;
use super::{ANY, MAX_NAME, NamePattern};
use crate::path_pattern::PathPattern;

/// Start of an origin that is a local socket.
pub const UNIX_ORIGIN: &str = "unix:";

/// Error for an invalid request or pattern of requests. It never quotes the input.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum HttpTargetError {
    /// The method is not a word in upper case.
    #[error("a request must start with a method in upper case, such as `GET`")]
    Method,
    /// The URL has no valid origin.
    #[error(
        "a URL must start with `http://HOST`, `https://HOST` or `unix:/SOCKET:`, without a login"
    )]
    Origin,
    /// A server could take the path for another one.
    #[error(
        "the path of a URL must be in normal form: visible ASCII, without `.`, `..`, `//` or `#`"
    )]
    Path,
}

/// Method and URL of a request.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct HttpTarget {
    /// Method in upper case.
    pub method: String,
    /// `SCHEME://HOST:PORT` in lower case, or `unix:SOCKET`.
    pub origin: String,
    /// Path and query, as they are sent.
    pub path_and_query: String,
}

impl HttpTarget {
    /// Parses a request's method and URL.
    pub fn parse(method: &str, url: &str) -> Result<Self, HttpTargetError> {
        let (origin, rest) = split_url(url)
            .filter(|(origin, _)| !origin.contains('*'))
            .ok_or(HttpTargetError::Origin)?;
        let target = Self { method: parse_method(method)?, origin, path_and_query: rest.into() };
        let is_visible = rest.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'#');
        let has_method = rest.split_once('?').is_some_and(|(_, query)| overrides_method(query));
        if rest.len() > 2 * MAX_NAME || !is_visible || has_method || !is_normal(target.path()) {
            return Err(HttpTargetError::Path);
        }
        Ok(target)
    }

    /// Returns the path, without the query and a last `/`.
    pub fn path(&self) -> &str {
        let path = self.path_and_query.split('?').next().unwrap_or_default();
        path.strip_suffix('/').filter(|path| path.len() > 1).unwrap_or(path)
    }
}

/// Leaves out the query, which may be sensitive.
impl fmt::Display for HttpTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.method, url(&self.origin, self.path()))
    }
}

/// Returns true if a query or a form has the field `_method`, from which some frameworks take the
/// method. PHP reads several characters as `_`, and Rack drops brackets and backslashes.
pub fn overrides_method(fields: &str) -> bool {
    let fields = decoded(fields).to_ascii_lowercase().replace('\\', "");
    // PHP also ends a name at a NUL byte.
    let is_override = |field: &str| {
        let rest =
            field.trim_start().trim_start_matches(['_', '.', '+', '[']).strip_prefix("method");
        rest.is_some_and(|rest| rest.starts_with(['=', '\0', '"', '\'', '\r', '\n']))
            && !field.starts_with("method")
    };

    let mut parts = fields.split("name=").skip(1).map(|name| name.trim_start_matches(['"', '\'']));
    let mut words = fields.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
    fields.split(['&', ';']).any(is_override)
        || parts.any(is_override)
        || words.any(|word| word == "_method")
}

/// Joins an origin and a path.
pub fn url(origin: &str, path: &str) -> String {
    format!("{origin}{}{path}", if origin.starts_with(UNIX_ORIGIN) { ":" } else { "" })
}

/// Set of requests: `METHOD URL`. `*` stands for any method, any URL, or a part of the origin. The
/// path is a [`PathPattern`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RequestPattern {
    text: String,
    /// `None` matches all.
    method: Option<String>,
    origin: NamePattern,
    /// `None` matches all.
    path: Option<PathPattern>,
}

impl RequestPattern {
    /// Parses the request of a module. It may have only a path after the method, for the server that
    /// the manifest names.
    pub fn of_module(text: &str) -> Result<Self, HttpTargetError> {
        if !lacks_server(text) {
            return text.parse();
        }
        let pattern: Self = text.replacen(" /", " http://server/", 1).parse()?;
        Ok(Self { text: text.to_owned(), origin: NamePattern::everything(), ..pattern })
    }

    /// Returns the pattern of its requests to `origin`. `None` if it has no such requests, or no path.
    pub fn at(&self, origin: &str) -> Option<String> {
        if !self.origin.matches(origin) {
            return None;
        }
        let path = self.path.as_ref()?;
        Some(format!("{} {}", self.method.as_deref().unwrap_or(ANY), url(origin, path.as_str())))
    }

    /// Returns true if the request matches.
    pub fn matches(&self, target: &HttpTarget) -> bool {
        self.method.as_ref().is_none_or(|method| *method == target.method)
            && self.origin.matches(&target.origin)
            && self.path.as_ref().is_none_or(|pattern| has_path(target, pattern))
    }

    /// Returns false if no request can match both patterns.
    pub fn may_overlap(&self, other: &Self) -> bool {
        let paths = self.path.as_ref().zip(other.path.as_ref());
        self.method.as_ref().zip(other.method.as_ref()).is_none_or(|(own, theirs)| own == theirs)
            && may_overlap(self.origin.as_str(), other.origin.as_str())
            && paths.is_none_or(|(own, theirs)| may_overlap(own.as_str(), theirs.as_str()))
    }

    /// Returns the pattern of the origin.
    pub fn origin(&self) -> &NamePattern {
        &self.origin
    }

    /// Returns true if it matches only methods that change nothing, by the rules of HTTP.
    pub fn is_safe(&self) -> bool {
        matches!(self.method.as_deref(), Some("GET" | "HEAD"))
    }
}

/// Returns true for a pattern of requests that has only a path after its method.
pub fn lacks_server(pattern: &str) -> bool {
    pattern.split_once(' ').is_some_and(|(_, url)| url.starts_with('/'))
}

/// Returns the origin of a server that a manifest names, in its normal form.
pub fn parse_server(url: &str) -> Option<String> {
    let origin = parse_origin(url.strip_suffix('/').unwrap_or(url))?;
    (!origin.contains('*') && !origin.starts_with(UNIX_ORIGIN)).then_some(origin)
}

fn has_path(target: &HttpTarget, pattern: &PathPattern) -> bool {
    // A server may read `%2F` and `\` as `/`, so a `*` does not cover them. The start of the pattern may have them.
    let literal = pattern.as_str().split('*').next().unwrap_or_default();
    let (start, rest) =
        target.path().strip_prefix(literal).map_or(("", target.path()), |rest| (literal, rest));
    let as_read = start.to_owned() + &decoded(rest).replace('\\', "/");

    // A proxy may pass the decoded path on. A server then ends it at one of these characters or at a space, and drops an empty part.
    let is_special = |c: char| matches!(c, '?' | '#' | ';') || c.is_control();
    let is_cut = as_read[start.len()..].contains(is_special)
        || ["//", "/ "].iter().any(|empty_part| as_read.contains(empty_part));
    let before_space = as_read.split(' ').next().unwrap_or_default();

    let readings = [target.path(), &as_read, before_space];
    pattern.as_str() == target.path()
        || (!is_cut && readings.iter().all(|path| pattern.matches(path.as_bytes())))
}

impl FromStr for RequestPattern {
    type Err = HttpTargetError;

    fn from_str(text: &str) -> Result<Self, HttpTargetError> {
        let (method, url) = match text {
            ANY => (ANY, ANY),
            text => text.split_once(' ').ok_or(HttpTargetError::Method)?,
        };
        let method = (method != ANY).then(|| parse_method(method)).transpose()?;
        let (origin, path) = match url {
            ANY => (NamePattern::everything(), None),
            url => {
                let (origin, path) = split_url(url).ok_or(HttpTargetError::Origin)?;
                let path = PathPattern::parse(path).map_err(|_| HttpTargetError::Path)?;
                (origin.parse().map_err(|_| HttpTargetError::Origin)?, Some(path))
            }
        };
        Ok(Self { text: text.to_owned(), method, origin, path })
    }
}

impl fmt::Display for RequestPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

fn parse_method(method: &str) -> Result<String, HttpTargetError> {
    let is_word =
        (1..=20).contains(&method.len()) && method.bytes().all(|b| b.is_ascii_uppercase());
    // These open a tunnel, or return the request with its secrets.
    let is_allowed = is_word && !matches!(method, "CONNECT" | "TRACE");
    is_allowed.then(|| method.to_owned()).ok_or(HttpTargetError::Method)
}

/// Splits a URL into its normalised origin and the rest, which starts with `/`.
fn split_url(url: &str) -> Option<(String, &str)> {
    let (origin, rest) = match url.strip_prefix(UNIX_ORIGIN) {
        Some(socket) => {
            let end = UNIX_ORIGIN.len() + socket.find(":/")?;
            (&url[..end], &url[end + 1..])
        }
        None => {
            let start = url.find("://")? + "://".len();
            url[start..].find('/').map_or((url, "/"), |slash| url.split_at(start + slash))
        }
    };
    Some((parse_origin(origin)?, rest))
}

/// Returns an origin in its normal form, which has a port. It may contain `*`.
pub fn parse_origin(origin: &str) -> Option<String> {
    if let Some(socket) = origin.strip_prefix(UNIX_ORIGIN) {
        let is_visible = socket.bytes().all(|byte| byte.is_ascii_graphic() && byte != b':');
        let is_path = socket.starts_with('/') && socket.len() < MAX_NAME && is_normal(socket);
        return (is_visible && is_path).then(|| origin.to_owned());
    }
    let origin = origin.to_ascii_lowercase();
    let (scheme, authority) = origin.split_once("://")?;
    let default_port = match scheme {
        "http" => "80",
        "https" => "443",
        _ => return None,
    };
    let with_port = if !authority.ends_with(']') { authority.rsplit_once(':') } else { None };
    let (host, port) = with_port.unwrap_or((authority, default_port));
    let port = if port == ANY { port.to_owned() } else { port.parse::<u16>().ok()?.to_string() };
    is_host(&host.replace('*', "x")).then(|| format!("{scheme}://{host}:{port}"))
}

/// Returns true for a host name, an IPv4 address, or an IPv6 address in brackets.
pub fn is_host(host: &str) -> bool {
    match host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
        Some(address) => address.parse::<std::net::Ipv6Addr>().is_ok(),
        None => {
            let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b".-_".contains(&byte);
            (1..=253).contains(&host.len()) && host.bytes().all(is_allowed)
        }
    }
}

/// Returns true if no server resolves `path` to one outside its literal parents.
fn is_normal(path: &str) -> bool {
    let is_dots = |part: &str| {
        // Some servers drop what follows a `;`, and spaces at the end.
        let name = part.split([';', '?', '#', '\0']).next().unwrap_or_default().trim();
        matches!(name, "." | "..")
    };
    path == "/"
        || !(path.split('/').skip(1).any(str::is_empty)
            || decoded(path).split(['/', '\\']).any(is_dots))
}

/// Decodes `%XX`, also where that gives another `%XX`: proxies may decode a path several times.
fn decoded(text: &str) -> String {
    let mut bytes = Vec::with_capacity(text.len());
    for byte in text.bytes() {
        bytes.push(byte);
        while let [.., b'%', high, low] = bytes[..]
            && let (Some(high), Some(low)) =
                (char::from(high).to_digit(16), char::from(low).to_digit(16))
        {
            bytes.truncate(bytes.len() - 3);
            bytes.push((high << 4 | low) as u8);
        }
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn matches(pattern: &str, method: &str, url: &str) -> bool {
        pattern.parse::<RequestPattern>().unwrap().matches(&HttpTarget::parse(method, url).unwrap())
    }

    #[test]
    fn pattern_matches_method_origin_and_path() {
        let api = "GET http://Example.org/api/**";
        assert!(matches(api, "GET", "http://example.org:80/api/a%2Fb/?q=/../x"));
        for (method, url) in [
            ("POST", "http://example.org/api/a"),
            ("GET", "https://example.org:80/api/a"),
            ("GET", "http://example.org:81/api/a"),
            ("GET", "http://example.org.evil.test/api/a"),
            ("GET", "http://example.org/apis/a"),
            ("GET", "http://example.org/admin?/api/a"),
        ] {
            assert!(!matches(api, method, url), "{method} {url}");
        }
        assert!(!matches("GET http://a/api/*", "GET", "http://a/api/b%2Fsecret"));
        assert!(matches("PUT http://a/api/%2F/*", "PUT", "http://a/api/%2F/b"));
        assert!(!matches("PUT http://a/api/**", "PUT", "http://a/api/%2F"));
        for (path, is_covered) in [
            ("b/c/d%20e", true),
            ("b%20/c/d", false),
            ("b/c/%20", false),
            ("b/c/%3F", false),
            ("b/c/;", false),
            ("b%23/c/d", false),
            ("b/c/d%0D%0Ae", false),
        ] {
            let url = format!("http://a/{path}");
            assert_eq!(matches("PUT http://a/*/c/*", "PUT", &url), is_covered, "{path}");
        }
        assert!(!matches("PUT http://a/api/%2F/*", "PUT", "http://a/api/%2F/b%2Fsecret"));
        assert!(matches("* unix:/run/d.sock:/networks/**", "PUT", "unix:/run/d.sock:/networks/a"));
        assert!(matches("GET https://*.example.org/", "GET", "https://a.example.org"));
        assert!(matches("*", "GET", "http://[::1]:8080/"));
    }

    #[test]
    fn ambiguous_urls_are_rejected() {
        for path in [
            "/api/../admin",
            "/api/%2e%2E/admin",
            "/api/%252e%252e/admin",
            "/api/..%2fadmin",
            "/api/..;/admin",
            "/api/..\\admin",
            "/api//admin",
            "//",
            "/api/a b",
            "/api/a#b",
            "/api/a?_method=DELETE",
            "/api/a?b=1&.method=DELETE",
            "/api/a?[_method]=DELETE",
        ] {
            let parsed = HttpTarget::parse("GET", &format!("http://a{path}"));
            assert_eq!(parsed, Err(HttpTargetError::Path), "{path}");
        }
        for url in ["http://a@b/", "ftp://a/", "http://a:70000/", "http://*/", "a/b", "unix:a:/"] {
            assert_eq!(HttpTarget::parse("GET", url), Err(HttpTargetError::Origin), "{url}");
        }
        for method in ["get", "TRACE", "GET /x", ""] {
            assert_eq!(HttpTarget::parse(method, "http://a/"), Err(HttpTargetError::Method));
        }
    }
}
