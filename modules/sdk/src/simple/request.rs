//! HTTP requests of a simple type.

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::undo::{record_step, require_current_answer};
use super::{Error, Result, Secret, host};
use crate::http::{Request as RawRequest, Response};
use crate::undo::Step;
use crate::{Encoding, HostError, Text};

/// Maximum size of a response's body, in bytes.
const BODY_LIMIT: u32 = 4 << 20;

/// Number of characters of a response's body in an error.
const ERROR_BODY_CHARS: usize = 300;

/// Returns `text` with `%XX` for all but letters, digits and `-._~`, as a part of a path or query.
pub fn url_encoded(text: &str) -> String {
    let encode = |byte: u8| {
        if byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) {
            char::from(byte).to_string()
        } else {
            format!("%{byte:02X}")
        }
    };
    text.bytes().map(encode).collect()
}

/// Converts compact JSON to a text that has a secret in the place of each of its slots.
fn with_secrets(mut json: &str) -> Text {
    let mut text = Text::empty();
    while let Some((before, slot)) = json.split_once(r#"{"$secret":""#)
        && let Some((slot, after)) = slot.split_once(r#""}"#)
    {
        text = text.plain(before).secret(slot, Encoding::Json);
        json = after;
    }
    text.plain(json)
}

/// An HTTP request. [`Need::http_read`](super::Need::http_read) and
/// [`Need::http_change`](super::Need::http_change) allow it.
#[derive(Debug, Clone)]
#[must_use = "a request does nothing until it is sent"]
pub struct Request(RawRequest);

impl Request {
    /// Creates a request. The URL starts with `http://`, `https://` or `unix:SOCKET:`.
    pub fn new(method: &str, url: impl Into<String>) -> Self {
        Self(RawRequest {
            method: method.to_owned(),
            url: url.into(),
            headers: Vec::new(),
            body: None,
            body_limit: BODY_LIMIT,
            ca_file: None,
            more: Vec::new(),
        })
    }

    /// Adds a header.
    pub fn header(mut self, name: &str, value: impl Into<Text>) -> Self {
        self.0.headers.push((name.to_owned(), value.into()));
        self
    }

    /// Adds the header `Authorization: Bearer TOKEN`. [`Need::token`](super::Need::token) allows it.
    pub fn bearer(self, token: &Secret) -> Self {
        self.header("Authorization", Text::from("Bearer ").secret(token, Encoding::Raw))
    }

    /// Sets the body and its media type.
    pub fn body(self, content_type: &str, body: impl Into<Text>) -> Self {
        self.untyped_body(body).header("Content-Type", content_type)
    }

    /// Sets the body, and no header.
    pub fn untyped_body(mut self, body: impl Into<Text>) -> Self {
        self.0.body = Some(body.into());
        self
    }

    /// Sets a body of JSON. The host inserts each [`Secret`] in it, which needs
    /// [`Need::PLAIN_SECRET`](super::Need::PLAIN_SECRET).
    pub fn json(self, value: &impl Serialize) -> Result<Self> {
        let body = serde_json::to_string(value).map_err(|_| Error::new("the body is no JSON"))?;
        Ok(self.body("application/json", with_secrets(&body)))
    }

    /// Sends a request that changes nothing, and returns the response with any status.
    ///
    /// # Errors
    /// [`Error::NotReady`] if nothing listens there. Also fails if the response is withheld.
    pub fn try_read(&self) -> Result<Response> {
        let response = self.send(host::http::read)?;
        if response.withheld {
            return Err(Error::new("the host withholds the response, which repeats a secret"));
        }
        Ok(response)
    }

    /// Parses the body of [`try_read`](Self::try_read) as JSON. Returns `None` for the status 404.
    ///
    /// # Errors
    /// Also for any other status than 2xx.
    pub fn read_json<T: DeserializeOwned>(&self) -> Result<Option<T>> {
        let response = self.try_read()?;
        if response.status == 404 {
            return Ok(None);
        }
        let parsed = serde_json::from_slice(&self.require_success(response)?.body);
        parsed.map(Some).map_err(|_| Error::new("the response is not the expected JSON"))
    }

    /// Sends a request that changes the server.
    ///
    /// # Errors
    /// For any other status than 2xx.
    pub fn change(&self) -> Result<()> {
        if record_step(|| Step::Request(self.0.clone())) {
            return Ok(());
        }
        self.require_success(self.send(host::http::change)?).map(drop)
    }

    fn send(&self, send: fn(&RawRequest) -> host::HostResult<Response>) -> Result<Response> {
        require_current_answer()?;
        send(&self.0).map_err(|error| match error {
            HostError::NotFound => Error::NotReady(format!("no server answers `{}`", self.line())),
            error => Error::of_host(&format!("send `{}`", self.line()), &error),
        })
    }

    /// Returns `response` if its status is 2xx, and otherwise an error with the start of its body.
    pub fn require_success(&self, response: Response) -> Result<Response> {
        let line = self.line();
        let status = response.status;
        let reason = match status {
            200..300 => return Ok(response),
            300..400 => "the host follows no redirect".to_owned(),
            _ if response.withheld => {
                "the host withholds the response, which repeats a secret".to_owned()
            }
            _ => String::from_utf8_lossy(&response.body).chars().take(ERROR_BODY_CHARS).collect(),
        };
        Err(Error::new(format!("`{line}` has the status {status}: {reason}")))
    }

    /// Returns the method and the URL without its query.
    fn line(&self) -> String {
        format!("{} {}", self.0.method, self.0.url.split('?').next().unwrap_or_default())
    }
}
