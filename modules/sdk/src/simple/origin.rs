//! The server of a type for an API, which the manifest names.

use serde::Serialize;

use super::Request;
use crate::attribute::ORIGIN_FORMAT;
use crate::{AttributeType, Diagnostic, Type, Value};

/// Scheme, host and port of a server, such as `https://git.example.org:443`.
///
/// A field of this type belongs to the block `configuration`. The host then lets the resource send
/// requests only to this server. It puts each secret of that block only into the header `Authorization`
/// ([`Need::TOKEN`](super::Need::TOKEN)), so the module never gets it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Origin(String);

impl Origin {
    /// Creates a request to this server. `path` starts with `/`, and may have a query.
    pub fn request(&self, method: &str, path: &str) -> Request {
        Request::new(method, format!("{}{path}", self.0))
    }

    /// Returns the origin in lower case, with its port.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    fn parse(text: &str) -> Option<Self> {
        let text = text.strip_suffix('/').unwrap_or(text).to_ascii_lowercase();
        let (scheme, authority) = text.split_once("://")?;
        let default_port = match scheme {
            "http" => "80",
            "https" => "443",
            _ => return None,
        };

        let with_port = if authority.ends_with(']') { None } else { authority.rsplit_once(':') };
        let (host, port) = with_port.unwrap_or((authority, default_port));
        let port: u16 = port.parse().ok()?;
        is_host(host).then(|| Self(format!("{scheme}://{host}:{port}")))
    }
}

/// Returns true for a host name, an IPv4 address, or an IPv6 address in brackets.
fn is_host(host: &str) -> bool {
    if let Some(address) = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
        return address.parse::<std::net::Ipv6Addr>().is_ok();
    }
    (1..=253).contains(&host.len())
        && host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte))
}

impl AttributeType for Origin {
    fn attribute_type() -> Type {
        Type::Origin
    }

    fn from_value(attribute: &str, value: Value) -> Result<Self, Diagnostic> {
        Self::parse(&String::from_value(attribute, value)?).ok_or_else(|| {
            Diagnostic::at(attribute, format!("`{attribute}` must be {ORIGIN_FORMAT}"))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn origin_has_one_spelling() {
        for (text, expected) in [
            ("https://Git.example.org/", Some("https://git.example.org:443")),
            ("http://127.0.0.1:3000", Some("http://127.0.0.1:3000")),
            ("http://[::1]", Some("http://[::1]:80")),
            ("https://git.example.org/api", None),
            ("https://user@git.example.org", None),
            ("https://*.example.org", None),
            ("ftp://example.org", None),
        ] {
            assert_eq!(Origin::parse(text).as_ref().map(Origin::as_str), expected, "{text}");
        }
    }
}
