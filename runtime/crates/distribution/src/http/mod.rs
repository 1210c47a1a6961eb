//! The HTTP client, for registries, web servers and the downloads of manifests.

mod proxy;
mod trust;

use std::cell::OnceCell;
use std::io::Read as _;
use std::sync::Arc;
use std::time::{Duration, Instant};

pub use proxy::ProxySettings;
pub use trust::{CertificatesError, trusted_roots};
use ureq::http::request::Builder;
use ureq::http::{Request, Response, header};
use ureq::tls::{Certificate, RootCerts, TlsConfig, TlsProvider};
use ureq::{Agent, AsSendBody, Body, ProxyProtocol};
use url::Url;

use crate::{ClientSettings, DistributionError};

/// Timeout for connecting, and for each read and write.
const IO_TIMEOUT: Duration = Duration::from_secs(30);

/// Returns when the transfer of this many bytes must have ended, with all its redirects and logins. A slow
/// server must not hold up a node.
pub(crate) fn deadline(bytes: u64) -> Instant {
    const MIN_BYTES_PER_SECOND: u64 = 50_000;
    Instant::now() + IO_TIMEOUT + Duration::from_secs(bytes / MIN_BYTES_PER_SECOND)
}

/// Maximum size of the response headers, in bytes.
const MAX_HEADER_BYTES: usize = 64 << 10;

const MAX_REDIRECTS: usize = 5;

/// Returns a client that follows no redirect, and returns every status.
pub fn agent(roots: &[Certificate<'static>]) -> Agent {
    #[expect(deprecated, reason = "see `rustls` in the workspace's Cargo.toml")]
    let tls = TlsConfig::builder()
        .provider(TlsProvider::Rustls)
        .unversioned_rustls_crypto_provider(Arc::new(rustls::crypto::ring::default_provider()))
        .root_certs(RootCerts::new_with_certs(roots))
        .build();
    Agent::config_builder()
        .tls_config(tls)
        .http_status_as_error(false)
        .max_redirects(0)
        .max_redirects_will_error(false)
        .proxy(None)
        .user_agent(concat!("runtime/", env!("CARGO_PKG_VERSION")))
        // A digest applies to the original bytes.
        .accept_encoding("identity")
        .timeout_connect(Some(IO_TIMEOUT))
        .timeout_per_read(Some(IO_TIMEOUT))
        .timeout_per_write(Some(IO_TIMEOUT))
        .max_response_header_size(MAX_HEADER_BYTES)
        .build()
        .new_agent()
}

pub(crate) struct HttpClient {
    pub(crate) settings: ClientSettings,
    plain: Agent,
    /// Certificates are read for the first `https` address.
    secure: OnceCell<Agent>,
}

/// A response, with the address that has sent it.
pub(crate) struct Answer {
    pub(crate) url: Url,
    pub(crate) response: Response<Body>,
}

impl HttpClient {
    pub(crate) fn new(settings: ClientSettings) -> Self {
        Self { settings, plain: agent(&[]), secure: OnceCell::new() }
    }

    /// Sends one request.
    pub(crate) fn send(
        &self,
        url: &Url,
        request: Builder,
        body: impl AsSendBody,
        deadline: Instant,
    ) -> Result<Answer, DistributionError> {
        let failed = |reason: &dyn std::fmt::Display| {
            let origin = url.origin().ascii_serialization();
            let error = DistributionError::transfer(format!("cannot reach {origin}: {reason}"));
            match reason.to_string() {
                it if it.contains("UnknownIssuer") => {
                    error.with_hint("name the certificate of its authority with `--ca-file` or the setting `ca_file`")
                }
                it if it.contains("InvalidContentType") => {
                    error.with_hint("for a server without TLS, write `oci+http://` or `http://`")
                }
                _ => error,
            }
        };
        let agent = match self.secure.get() {
            _ if url.scheme() == "http" => &self.plain,
            Some(agent) => agent,
            None => {
                let roots = trusted_roots(self.settings.ca_file.as_deref())
                    .map_err(|error| failed(&error))?;
                self.secure.get_or_init(|| agent(&roots))
            }
        };
        let proxy = self.settings.proxy.proxy_for(url.host_str().unwrap_or_default());
        let proxy = if url.scheme() == "https" {
            proxy.map(ureq::Proxy::new).transpose()
        } else {
            Ok(None)
        };
        let proxy = proxy.map_err(|_| failed(&"the address of the proxy is invalid"))?;
        let is_http = |proxy: &ureq::Proxy| {
            matches!(proxy.protocol(), ProxyProtocol::Http | ProxyProtocol::Https)
        };
        if !proxy.iter().all(is_http) {
            return Err(failed(&"the proxy must be one for HTTP, not SOCKS"));
        }
        let request: Request<_> =
            request.uri(url.as_str()).body(body).map_err(|error| failed(&error))?;
        let timeout =
            deadline.saturating_duration_since(Instant::now()).max(Duration::from_millis(1));
        let request = agent.configure_request(request).proxy(proxy).timeout_global(Some(timeout));
        let response = agent.run(request.build()).map_err(|error| failed(&error))?;
        Ok(Answer { url: url.clone(), response })
    }
}

/// Calls `send` for an address, and for those that it redirects to.
pub(crate) fn follow_redirects(
    url: &Url,
    send: impl Fn(&Url) -> Result<Answer, DistributionError>,
) -> Result<Answer, DistributionError> {
    let mut address = url.clone();
    for _ in 0..=MAX_REDIRECTS {
        let answer = send(&address)?;
        if !matches!(answer.status(), 301 | 302 | 303 | 307 | 308) {
            return Ok(answer);
        }
        address = answer.location()?;
    }
    Err(DistributionError::transfer(format!(
        "{} redirects too often",
        url.origin().ascii_serialization()
    )))
}

impl Answer {
    pub(crate) fn status(&self) -> u16 {
        self.response.status().as_u16()
    }

    pub(crate) fn header(&self, name: header::HeaderName) -> Option<&str> {
        self.response.headers().get(name)?.to_str().ok()
    }

    /// Resolves an address that the server has named. It cannot lead from `https` to `http`.
    pub(crate) fn resolve(&self, text: &str) -> Result<Url, DistributionError> {
        let url = self.url.join(text).ok();
        let url = url.filter(|url| url.scheme() == "https" || url.scheme() == self.url.scheme());
        url.ok_or_else(|| {
            let origin = self.url.origin().ascii_serialization();
            DistributionError::transfer(format!(
                "{origin} refers to an address that is not `https`"
            ))
        })
    }

    pub(crate) fn location(&self) -> Result<Url, DistributionError> {
        self.resolve(self.header(header::LOCATION).unwrap_or("missing:"))
    }

    /// Returns the answer if it is a success. `None` for the status 404.
    pub(crate) fn found(self) -> Result<Option<Self>, DistributionError> {
        if self.status() == 404 { Ok(None) } else { self.success().map(Some) }
    }

    pub(crate) fn success(self) -> Result<Self, DistributionError> {
        if self.response.status().is_success() {
            return Ok(self);
        }
        let origin = self.url.origin().ascii_serialization();
        let status = self.response.status();
        // The query may hold a token.
        let mut message = format!("{origin}{} answers {status}", self.url.path());
        let body = self.response.into_body().into_reader().take(4096);
        let body: serde_json::Value = serde_json::from_reader(body).unwrap_or_default();
        // Any other text could repeat the login.
        let is_code = |text: &&str| {
            text.len() <= 40 && text.bytes().all(|byte| byte.is_ascii_uppercase() || byte == b'_')
        };
        message.extend(
            body["errors"][0]["code"].as_str().filter(is_code).map(|code| format!(" ({code})")),
        );
        Err(DistributionError::transfer(message))
    }
}
