//! Sends one HTTPS request and follows allowed redirects.

use std::io::Read;
use std::time::{Duration, Instant};

use host_access::text::truncate;
use ureq::http::{HeaderMap, Response, StatusCode, header};
use ureq::tls::Certificate;
use ureq::{Agent, Body, Error};

use super::{AcquireError, Address, Logins, ProxySettings, S3Settings};
use crate::sources::RedirectError;

/// Maximum number of redirects.
const MAX_REDIRECTS: usize = 5;

/// Maximum length of an `ETag` or `Last-Modified` value to send back, in bytes.
const MAX_VALIDATOR_BYTES: usize = 256;

/// HTTP client with proxy settings.
pub(super) struct Client {
    agent: Agent,
    proxy: ProxySettings,
    logins: Logins,
    s3: S3Settings,
}

/// Address to fetch, with the check for redirects.
pub(super) struct DownloadSource<'a> {
    pub(super) client: &'a Client,
    pub(super) address: &'a Address,
    pub(super) allows_redirect: &'a dyn Fn(&Address) -> bool,
}

/// Rest of a body. The server sends it only if the body has not changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct RemainingRange {
    /// Number of bytes already received.
    pub(super) offset: u64,
    /// `ETag` or `Last-Modified` value of the earlier response.
    pub(super) validator: String,
}

/// Response with a body.
pub(super) struct HttpResponse {
    /// Offset of this part in the whole body. 0 unless the server continues an earlier part.
    pub(super) offset: u64,
    /// Size of the whole body in bytes, if the server reports it.
    pub(super) total: Option<u64>,
    /// `ETag` or `Last-Modified` value, if the server sends one.
    pub(super) validator: Option<String>,
    pub(super) body: Box<dyn Read>,
}

impl Client {
    pub(super) fn new(
        roots: Vec<Certificate<'static>>,
        proxy: ProxySettings,
        logins: Logins,
        s3: S3Settings,
    ) -> Self {
        Self { agent: runtime_distribution::http::agent(&roots), proxy, logins, s3 }
    }

    fn send(
        &self,
        address: &Address,
        rest: Option<&RemainingRange>,
        deadline: Instant,
    ) -> Result<Response<Body>, AcquireError> {
        let proxy = self.proxy.proxy_for(address.host_name()).map(ureq::Proxy::new).transpose();
        let proxy =
            proxy.map_err(|_| AcquireError::Proxy { reason: "invalid proxy URL".to_owned() })?;
        let mut request = self
            .logins
            .headers(address)
            .filter(|_| address.is_encrypted())
            .fold(self.agent.get(address.as_str()), |request, (name, value)| {
                request.header(name, value)
            });
        if let Some(rest) = rest {
            request = request
                .header(header::RANGE, format!("bytes={}-", rest.offset))
                .header(header::IF_RANGE, &rest.validator);
        }
        let left = deadline.saturating_duration_since(Instant::now()).max(Duration::from_millis(1));
        let request = request
            .config()
            .https_only(address.is_encrypted())
            .proxy(proxy)
            .timeout_global(Some(left))
            .build();
        request.call().map_err(|error| convert_http_error(error, address))
    }
}

impl DownloadSource<'_> {
    /// Requests the whole body, or the rest of it.
    pub(super) fn send(
        &self,
        rest: Option<&RemainingRange>,
        deadline: Instant,
    ) -> Result<HttpResponse, AcquireError> {
        if self.address.is_s3() {
            // The signature follows no redirect.
            let signed = self.client.s3.sign(self.address)?;
            return parse_response(self.client.send(&signed, rest, deadline)?, rest);
        }

        let mut address = self.address.clone();
        for _ in 0..=MAX_REDIRECTS {
            let response = self.client.send(&address, rest, deadline)?;
            match redirect_target(&response) {
                Some(location) => address = self.follow(&address, &location)?,
                None => return parse_response(response, rest),
            }
        }
        Err(AcquireError::Redirect {
            to: address.without_query(),
            reason: RedirectError::TooMany { limit: MAX_REDIRECTS },
        })
    }

    fn follow(&self, from: &Address, location: &str) -> Result<Address, AcquireError> {
        let refuse = |to: String, reason| AcquireError::Redirect { to, reason };
        let to = from.join(location).map_err(|reason| {
            let without_query = location.split(['?', '#']).next().unwrap_or_default();
            refuse(truncate(without_query, 200), RedirectError::NotAnAddress { reason })
        })?;
        if (self.allows_redirect)(&to) {
            return Ok(to);
        }
        Err(refuse(to.without_query(), RedirectError::NotAllowed { prefix: to.suggested_prefix() }))
    }
}

/// Returns the target of a redirect.
fn redirect_target(response: &Response<Body>) -> Option<String> {
    let is_redirect = matches!(response.status().as_u16(), 301 | 302 | 303 | 307 | 308);
    let location = header_text(response.headers(), header::LOCATION)?;
    if !is_redirect {
        return None;
    }
    Some(location.to_owned())
}

fn parse_response(
    response: Response<Body>,
    rest: Option<&RemainingRange>,
) -> Result<HttpResponse, AcquireError> {
    let headers = response.headers();
    let length = response.body().content_length();
    let (offset, total) = match (response.status(), rest) {
        (StatusCode::OK, _) => (0, length),
        (StatusCode::PARTIAL_CONTENT, Some(rest)) => {
            match header_text(headers, header::CONTENT_RANGE).and_then(parse_content_range) {
                Some((offset, total)) if offset == rest.offset => (offset, total),
                // Another range than requested cannot be combined with the existing part.
                _ => return Err(AcquireError::Status { status: 206 }),
            }
        }
        (status, _) => return Err(AcquireError::Status { status: status.as_u16() }),
    };
    let validator = validator(headers);
    Ok(HttpResponse {
        offset,
        total,
        validator,
        body: Box::new(response.into_body().into_reader()),
    })
}

/// Parses `bytes 5-9/10`. Returns the offset, and the size of the whole body.
fn parse_content_range(text: &str) -> Option<(u64, Option<u64>)> {
    let (range, total) = text.strip_prefix("bytes ")?.split_once('/')?;
    let (from, _) = range.split_once('-')?;
    Some((from.trim().parse().ok()?, total.trim().parse().ok()))
}

/// Returns a value for `If-Range`: a strong `ETag`, otherwise `Last-Modified`.
fn validator(headers: &HeaderMap) -> Option<String> {
    let tag = header_text(headers, header::ETAG).filter(|tag| tag.starts_with('"'));
    let found = tag.or_else(|| header_text(headers, header::LAST_MODIFIED))?;
    (found.len() <= MAX_VALIDATOR_BYTES).then(|| found.to_owned())
}

fn header_text(headers: &HeaderMap, name: header::HeaderName) -> Option<&str> {
    headers.get(name)?.to_str().ok()
}

/// Converts an error of the HTTP client, with a clearer message for common ones.
fn convert_http_error(error: Error, address: &Address) -> AcquireError {
    let host = address.host();
    match error {
        Error::Timeout(_) => AcquireError::Unreachable { host, reason: "timed out".to_owned() },
        Error::HostNotFound => {
            AcquireError::Unreachable { host, reason: "host not found".to_owned() }
        }
        Error::Rustls(error) => AcquireError::Tls { host, reason: error.to_string() },
        Error::Tls(reason) => AcquireError::Tls { host, reason: reason.to_owned() },
        Error::ConnectProxyFailed(reason) => AcquireError::Proxy { reason },
        Error::InvalidProxyUrl => AcquireError::Proxy { reason: "invalid proxy URL".to_owned() },
        Error::BadUri(_) | Error::Http(_) => {
            AcquireError::NotAnAddress { reason: "rejected by the HTTP client".to_owned() }
        }
        Error::Io(error) => {
            match error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>()) {
                Some(error) => AcquireError::Tls { host, reason: error.to_string() },
                None => AcquireError::Unreachable { host, reason: error.to_string() },
            }
        }
        other => AcquireError::Unreachable { host, reason: other.to_string() },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn range_and_validator_parse_strictly() {
        assert_eq!(parse_content_range("bytes 5-9/10"), Some((5, Some(10))));
        assert_eq!(parse_content_range("bytes 5-9/*"), Some((5, None)));
        for bad in ["", "bytes */10", "items 5-9/10", "bytes -9/10", "bytes 5/10"] {
            assert_eq!(parse_content_range(bad), None, "{bad}");
        }
        let of = |pairs: &[(header::HeaderName, &str)]| {
            validator(
                &pairs.iter().map(|(name, value)| (name.clone(), value.parse().unwrap())).collect(),
            )
        };
        assert_eq!(
            of(&[(header::ETAG, "\"a\""), (header::LAST_MODIFIED, "then")]).as_deref(),
            Some("\"a\"")
        );
        assert_eq!(
            of(&[(header::ETAG, "W/\"a\""), (header::LAST_MODIFIED, "then")]).as_deref(),
            Some("then")
        );
        assert_eq!(
            of(&[(header::ETAG, "W/\"a\"")]),
            None,
            "a weak tag does not say that the bytes are the same"
        );
    }
}
