//! HTTP requests of guests. The host decides where each one goes, inserts its secrets, and keeps
//! them out of the response.

mod host;
pub(crate) mod requests;
pub(crate) mod undo;

use std::fs::File;
use std::io::{ErrorKind, Read as _};
use std::os::fd::AsRawFd as _;
use std::sync::Arc;

use host_access::objects::http::UNIX_ORIGIN;
use host_access::text::escape;
use host_access::{AccessRequest, DenialRule, HttpTarget, NodePath, SecretForm};
use host_base::error::HostCallError;
use host_base::known_secrets::MIN_SECRET_BYTES;
use host_base::tcp_server::TcpServer;
use host_base::tree::resolve::{self, PathTarget};
use host_drivers::transport::{FixedAddresses, UnixConnector};
use memchr::memmem;
use rustix::fs::{FileType, Mode, OFlags};
use ureq::http::{HeaderName, HeaderValue, Request};
use ureq::tls::{Certificate, PemItem, RootCerts, TlsConfig, TlsProvider, parse_pem};
use ureq::unversioned::transport::DefaultConnector;
use ureq::{Agent, Error};
use zeroize::Zeroizing;

use crate::log::Level;
use crate::secrets::text::GuestText;
use crate::shared::bindings::runtime::host::http::Response;
use crate::shared::context::HostContext;
use crate::shared::network::another_root_error;

/// Maximum size of a response's body, in bytes.
const MAX_BODY_BYTES: u32 = 4 << 20;

/// Maximum size of a file with certificates, in bytes.
const MAX_CA_FILE_BYTES: u64 = 4 << 20;

/// Length of the start of an error answer that `--reveal` shows, in characters.
const QUOTED_ERROR_CHARS: usize = 300;

/// Request with all its inputs. Contains the slots of sensitive values, not the values.
#[derive(Debug)]
pub(crate) struct HttpRequest {
    target: HttpTarget,
    headers: Vec<(HeaderName, GuestText)>,
    body: Option<GuestText>,
    /// Maximum size of the response's body, in bytes.
    body_limit: u32,
    ca_file: Option<NodePath>,
}

impl HttpRequest {
    fn texts(&self) -> impl Iterator<Item = &GuestText> {
        self.headers.iter().map(|(_, value)| value).chain(&self.body)
    }
}

impl HostContext {
    /// Returns a client that reaches only the server of an authorised request.
    fn http_agent(
        &mut self,
        access: &AccessRequest,
        verb: &'static str,
        request: &HttpRequest,
    ) -> Result<Agent, HostCallError> {
        if !self.node().is_live() {
            return Err(another_root_error());
        }
        let origin = &request.target.origin;
        let roots = if origin.starts_with("https:") {
            self.trusted_roots(access, request.ca_file.as_ref())?
        } else {
            Vec::new()
        };
        #[expect(deprecated, reason = "see `rustls` in the workspace's Cargo.toml")]
        let tls = TlsConfig::builder()
            .provider(TlsProvider::Rustls)
            .unversioned_rustls_crypto_provider(Arc::new(rustls::crypto::ring::default_provider()))
            .root_certs(RootCerts::new_with_certs(&roots));
        let config = Agent::config_builder()
            .tls_config(tls.build())
            .http_status_as_error(false)
            .allow_non_standard_methods(true)
            .max_redirects(0)
            .max_redirects_will_error(false)
            .proxy(None)
            .user_agent(concat!("runtime/", env!("CARGO_PKG_VERSION")))
            .accept_encoding("identity")
            .timeout_global(Some(self.remaining()))
            .build();
        if let Some(socket) = origin.strip_prefix(UNIX_ORIGIN) {
            let PathTarget::Opened { fd, path } =
                resolve::open(self.node().root(), socket.as_bytes(), OFlags::PATH)?
            else {
                return Err(HostCallError::NotFound);
            };
            let origin = format!("{UNIX_ORIGIN}{}", String::from_utf8_lossy(&path));
            let real = HttpTarget { origin, ..request.target.clone() };
            let grant = &self.permissions().grant;
            if !grant.objects.grants_request(verb, &real, false)
                || grant.files.deny.iter().any(|pattern| pattern.matches(&path))
            {
                let rule = DenialRule::RequestNotGranted { verb, request: real.to_string() };
                return Err(self.deny(access, rule));
            }
            return Ok(Agent::with_parts(config, UnixConnector(fd), FixedAddresses::unused()));
        }
        let server = TcpServer::parse(origin.split_once("://").map_or("", |(_, server)| server))?;
        let may_be_local =
            self.permissions().grant.objects.grants_request(verb, &request.target, true);
        let addresses = FixedAddresses(self.resolve_server(access, &server, may_be_local)?);
        Ok(Agent::with_parts(config, DefaultConnector::new(), addresses))
    }

    /// Returns the certificates in `ca_file`, or else those of the node.
    fn trusted_roots(
        &mut self,
        access: &AccessRequest,
        ca_file: Option<&NodePath>,
    ) -> Result<Vec<Certificate<'static>>, HostCallError> {
        let Some(ca_file) = ca_file else {
            let found = rustls_native_certs::load_native_certs().certs;
            return Ok(found.iter().map(|der| Certificate::from_der(der).to_owned()).collect());
        };
        let unusable = || HostCallError::invalid(format!("`{ca_file}` holds no certificate"));
        let PathTarget::Opened { fd, path } =
            resolve::open(self.node().root(), ca_file.as_bytes(), OFlags::PATH)?
        else {
            return Err(unusable());
        };
        self.authorize_resolved(access, &path)?;

        // Opening a pipe or a device can have an effect.
        if !rustix::fs::fstat(&fd).is_ok_and(|stat| FileType::from_raw_mode(stat.st_mode).is_file())
        {
            return Err(unusable());
        }
        let by_descriptor = format!("/proc/self/fd/{}", fd.as_raw_fd());
        let file =
            rustix::fs::open(by_descriptor, OFlags::NONBLOCK | OFlags::CLOEXEC, Mode::empty());

        let mut text = Vec::new();
        File::from(file.map_err(|_| unusable())?)
            .take(MAX_CA_FILE_BYTES)
            .read_to_end(&mut text)
            .map_err(|_| unusable())?;
        let certificates = parse_pem(&text).map_while(Result::ok).filter_map(|item| match item {
            PemItem::Certificate(certificate) => Some(certificate),
            _ => None,
        });
        Some(certificates.collect::<Vec<_>>())
            .filter(|found| !found.is_empty())
            .ok_or_else(unusable)
    }

    fn send(&self, agent: &Agent, request: &HttpRequest) -> Result<Response, HostCallError> {
        self.check_resolved_size(request.texts())?;

        let HttpTarget { method, origin, path_and_query } = &request.target;
        let origin = if origin.starts_with(UNIX_ORIGIN) { "http://localhost" } else { origin };
        let mut builder =
            Request::builder().method(method.as_str()).uri(format!("{origin}{path_and_query}"));
        // A server that ignores the body must not take it for a second request.
        builder = builder.header("Connection", "close");
        for (name, value) in &request.headers {
            let mut value = HeaderValue::from_bytes(&self.resolve_text(value)?)
                .map_err(|_| HostCallError::invalid(format!("the value of `{name}` is invalid")))?;
            value.set_sensitive(true);
            builder = builder.header(name, value);
        }

        let invalid = |_| HostCallError::invalid("the URL is invalid");
        let answer = match &request.body {
            Some(body) => agent.run(builder.body(&self.resolve_text(body)?[..]).map_err(invalid)?),
            None => agent.run(builder.body(()).map_err(invalid)?),
        };
        let mut response = answer.map_err(|error| self.http_error(&error))?;
        let mut body = Vec::new();
        let mut reader = response.body_mut().as_reader();
        let read = reader.by_ref().take(u64::from(MAX_BODY_BYTES) + 1).read_to_end(&mut body);
        read.map_err(|error| self.http_error(&error.into()))?;
        drop(reader);

        let text = |value: &HeaderValue| String::from_utf8_lossy(value.as_bytes()).into_owned();
        let headers =
            response.headers().iter().map(|(name, value)| (name.to_string(), text(value)));
        let mut headers: Vec<(String, String)> = headers.collect();
        let values = headers.iter().flat_map(|(name, value)| [name.as_bytes(), value.as_bytes()]);
        let answer = values.chain([&body[..]]).collect::<Vec<_>>().join(&b'\n');
        let is_encoded =
            |(name, value): &(String, String)| name == "content-encoding" && value != "identity";
        let withheld = self.repeats_sent_secret(request, &answer)?
            || self.has_known_secret(&answer)
            || (self.credentials(request).next().is_some() && headers.iter().any(is_encoded));
        if withheld {
            (headers, body) = Default::default();
        }
        Ok(Response { status: response.status().as_u16(), headers, body, withheld })
    }

    /// Sends the request of a guest.
    ///
    /// An error page may quote the start of the request. With a longer URL, the guest could make that quote end inside
    /// its token. So it gets only the status of such an answer. Nor does the report get the page: any filter for parts of
    /// the token would confirm a guess of such a part.
    fn exchange(
        &mut self,
        agent: &Agent,
        request: &HttpRequest,
    ) -> Result<Response, HostCallError> {
        let response = self.send(agent, request)?;
        let status = response.status;
        if !(200..300).contains(&status) && self.credentials(request).next().is_some() {
            if status != 404 && !response.body.is_empty() {
                self.reveal_error_page(request, &response);
            }
            return Ok(Response { status, headers: Vec::new(), body: Vec::new(), withheld: false });
        }

        // The guest's own limit comes last, or it would show the length of a secret.
        if response.body.len() > request.body_limit as usize {
            let limit = request.body_limit;
            return Err(HostCallError::TooLarge(format!(
                "the response has more than {limit} bytes"
            )));
        }
        Ok(response)
    }

    fn reveal_error_page(&mut self, request: &HttpRequest, response: &Response) {
        if self.node().revealed().is_none() {
            let status = response.status;
            let hint = format!("the server answers {status}; pass `--reveal` to see its reason");
            self.log.add(Level::Info, &hint);
            return;
        }

        let page = String::from_utf8_lossy(&response.body);
        let start = page.trim().chars().take(QUOTED_ERROR_CHARS).collect();
        let slots = request.texts().flat_map(GuestText::slots);
        self.reveal_text(&request.target.origin, start, slots);
    }

    /// Returns the values of the headers with a secret that the module may not read.
    fn credentials<'r>(&self, request: &'r HttpRequest) -> impl Iterator<Item = &'r GuestText> {
        let values = request.headers.iter().map(|(_, value)| value);
        values.filter(|value| value.slots().any(|slot| self.is_credential(slot)))
    }

    fn is_credential(&self, slot: &str) -> bool {
        !self.permissions().allows_form(slot, &SecretForm::Plain)
    }

    /// Returns true if `answer` has a secret of `request`, also with the escapes of JSON or a URL.
    fn repeats_sent_secret(
        &self,
        request: &HttpRequest,
        answer: &[u8],
    ) -> Result<bool, HostCallError> {
        let mut sent = Vec::new();
        for text in request.texts() {
            sent.extend(self.encoded_secrets(text)?);
            sent.extend(text.slots().filter_map(|slot| self.assets().secret(slot)));
        }
        if sent.is_empty() {
            return Ok(false);
        }

        let bare_answers = bare_readings(answer);
        Ok(sent.iter().any(|secret| {
            memmem::find(answer, secret).is_some()
                || bare_answers.iter().any(|bare| has_bare_secret(bare, secret))
                || has_json_secret(answer, secret)
        }))
    }

    fn http_error(&self, error: &Error) -> HostCallError {
        match error {
            Error::Timeout(_) => HostCallError::Deadline,
            Error::Io(error) if error.kind() == ErrorKind::ConnectionRefused => {
                HostCallError::NotFound
            }
            // Their texts may quote the response.
            Error::Protocol(_) | Error::Http(_) => {
                HostCallError::Other("the request or its response is not valid HTTP".to_owned())
            }
            error => HostCallError::Other(escape(&error.to_string())),
        }
    }
}

/// Returns true if an answer [`without_escapes`] has the letters and digits of `secret`.
///
/// A part of the secret may look like an escape, such as `%41`. The server keeps it, or escapes its first character.
fn has_bare_secret(bare_answer: &[u8], secret: &[u8]) -> bool {
    let alphanumerics = secret.iter().filter(|byte| byte.is_ascii_alphanumeric());
    [without_escapes(secret), alphanumerics.map(u8::to_ascii_lowercase).collect()]
        .iter()
        .any(|bare| bare.len() >= MIN_SECRET_BYTES && memmem::find(bare_answer, bare).is_some())
}

/// Returns true if `answer` has `secret` with the escapes that JSON has for control characters and other scripts.
fn has_json_secret(answer: &[u8], secret: &[u8]) -> bool {
    let Ok(text) = str::from_utf8(secret) else { return false };
    if !text.contains(|c: char| c.is_control() || !c.is_ascii()) {
        return false;
    }

    let quoted = Zeroizing::new(serde_json::Value::from(text).to_string());
    let mut ascii = Zeroizing::new(String::new());
    for unit in quoted[1..quoted.len() - 1].encode_utf16() {
        match u8::try_from(unit) {
            Ok(byte) if byte.is_ascii() => ascii.push(byte.to_ascii_lowercase().into()),
            _ => ascii.push_str(&format!("\\u{unit:04x}")),
        }
    }
    memmem::find(answer, &quoted.as_bytes()[1..quoted.len() - 1]).is_some()
        || memmem::find(&answer.to_ascii_lowercase(), ascii.as_bytes()).is_some()
}

/// Returns `answer` [`without_escapes`], and again as if the server had escaped it several times, as in `%252F` or `&amp;lt;`.
fn bare_readings(answer: &[u8]) -> [Vec<u8>; 2] {
    let mut escaped_once = Vec::with_capacity(answer.len());
    let mut rest = answer;
    while let [first, after @ ..] = rest {
        escaped_once.push(*first);
        rest = after;
        let repetition: &[u8] = match first {
            b'%' => b"25",
            b'&' => b"amp;",
            _ => continue,
        };
        while let Some(after) = rest.strip_prefix(repetition) {
            rest = after;
        }
    }
    [without_escapes(answer), without_escapes(&escaped_once)]
}

/// Returns the ASCII letters and digits of `text` in lower case, without those of `%XX`, `\xXX`, `\uXXXX`
/// and `&NAME;`. Servers escape only other characters.
fn without_escapes(mut text: &[u8]) -> Vec<u8> {
    let is_hex = |digits: &[u8]| digits.iter().all(u8::is_ascii_hexdigit);
    let mut alphanumerics = Vec::new();
    while let [first, rest @ ..] = text {
        text = match (first, rest) {
            (b'%', _) if rest.get(..2).is_some_and(is_hex) => &rest[2..],
            (b'\\', [b'u', digits @ ..]) if digits.get(..4).is_some_and(is_hex) => &digits[4..],
            (b'\\', [b'x', digits @ ..]) if digits.get(..2).is_some_and(is_hex) => &digits[2..],
            (b'&', _) if let Some(end) = rest.iter().take(6).position(|byte| *byte == b';') => {
                &rest[end..]
            }
            _ => {
                alphanumerics
                    .extend(first.is_ascii_alphanumeric().then(|| first.to_ascii_lowercase()));
                rest
            }
        };
    }
    alphanumerics
}

#[cfg(test)]
mod tests {
    #[test]
    fn secret_may_look_like_an_escape() {
        for answer in ["long%2541se%26ab%3Bcret", "long%41se&ab;cret"] {
            let bare_answer = super::without_escapes(answer.as_bytes());
            assert!(super::has_bare_secret(&bare_answer, b"long%41se&ab;cret"), "{answer}");
        }
    }

    #[test]
    fn json_does_not_hide_a_secret() {
        for (secret, answer) in
            [("Пароль\"", r#"["\u041F\u0430\u0440\u043e\u043b\u044c\""]"#), ("a\tb", r#""a\tb""#)]
        {
            assert!(super::has_json_secret(answer.as_bytes(), secret.as_bytes()), "{answer}");
        }
    }

    #[test]
    fn escapes_do_not_hide_a_secret() {
        for spelling in ["a/b<é", "a\\/b\\u003c\\u00e9", "a%2Fb%3C%C3%A9", "A/B&lt;é"] {
            assert_eq!(super::without_escapes(spelling.as_bytes()), b"ab", "{spelling}");
        }
    }

    #[test]
    fn repeated_escapes_do_not_hide_a_secret() {
        for spelling in [r"a\x2fb", r"a\\u002fb", "a%252Fb", "a%25252Fb", "a&amp;#x2F;b"] {
            let readings = super::bare_readings(spelling.as_bytes());
            assert!(readings.contains(&b"ab".to_vec()), "{spelling}");
        }
    }
}
