//! HTTP requests of a simple type.

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::undo::{record_step, require_current_answer};
use super::{Error, Result, Secret, host};
use crate::http::{Request as RawRequest, Response};
use crate::undo::Step;
use crate::{Encoding, HostError, Text, Value};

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

/// Puts `member` at a JSON pointer. Returns `None` unless the parent is an object, or a list with that index.
fn insert_at(document: &mut Value, pointer: &str, member: Value) -> Option<()> {
    let (parent, key) = pointer.rsplit_once('/')?;
    match document.pointer_mut(parent)? {
        Value::Object(members) => {
            members.insert(key.replace("~1", "/").replace("~0", "~"), member);
        }
        list => *list.get_mut(key.parse::<usize>().ok()?)? = member,
    }
    Some(())
}

/// Returns `body` as JSON, with each secret at its pointer.
fn json_text(body: &impl Serialize, secrets: &[(&str, Option<&Secret>)]) -> Result<Text> {
    let mut body = serde_json::to_value(body).map_err(|_| Error::new("the body is no JSON"))?;

    // A body can contain what a server has answered, and that must never choose the place of a secret.
    if body.to_string().contains(r#""$secret":"#) {
        return Err(Error::new(
            "the body has the key `$secret`; pass each secret beside the body, with its JSON pointer",
        ));
    }
    for (pointer, secret) in secrets {
        let Some(secret) = secret else { continue };
        insert_at(&mut body, pointer, serde_json::json!(secret)).ok_or_else(|| {
            Error::new(format!("the body has no place for the JSON pointer `{pointer}`"))
        })?;
    }

    let body = body.to_string();
    let mut rest = body.as_str();
    let mut text = Text::empty();
    while let Some((before, slot)) = rest.split_once(r#"{"$secret":""#)
        && let Some((slot, after)) = slot.split_once(r#""}"#)
    {
        text = text.plain(before).secret(slot, Encoding::Json);
        rest = after;
    }
    Ok(text.plain(rest))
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

    /// Adds the header `Authorization: Bearer TOKEN`. [`Need::TOKEN`](super::Need::TOKEN) allows it.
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

    /// Sets a body of JSON.
    ///
    /// # Errors
    /// If it contains a [`Secret`]. Use [`json_with_secrets`](Self::json_with_secrets).
    pub fn json(self, value: &impl Serialize) -> Result<Self> {
        self.json_with_secrets(value, &[])
    }

    /// Sets a body of JSON, in which the host puts each secret at its JSON pointer, such as
    /// `/config/password`. `None` adds nothing. It needs [`Need::PLAIN_SECRET`](super::Need::PLAIN_SECRET).
    ///
    /// # Errors
    /// If `value` lacks the parent of a pointer, or contains a [`Secret`] itself.
    pub fn json_with_secrets(
        self,
        value: &impl Serialize,
        secrets: &[(&str, Option<&Secret>)],
    ) -> Result<Self> {
        Ok(self.body("application/json", json_text(value, secrets)?))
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
            _ if response.body.is_empty() => {
                return Err(Error::new(format!("`{line}` has the status {status}")));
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

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::bindings::runtime::host::types::TextPart;

    fn body_with_secret(body: &Value, pointer: &str) -> Option<String> {
        let secret = Secret { slot: "hook.a/password".to_owned() };
        let text = json_text(body, &[(pointer, Some(&secret)), ("/unset", None)]).ok()?;
        let parts = text.parts.into_iter().map(|part| match part {
            TextPart::Plain(text) => text,
            TextPart::Secret(_) => "SECRET".to_owned(),
        });
        Some(parts.collect())
    }

    #[test]
    fn secret_goes_only_to_its_pointer() {
        let placeholder = json!({ "$secret": "hook.a/password" });
        for (body, pointer, expected) in [
            (json!({ "a": 1 }), "/b", Some(r#"{"a":1,"b":SECRET}"#)),
            (json!({ "a": { "b": 1 } }), "/a/b", Some(r#"{"a":{"b":SECRET}}"#)),
            (json!({}), "/a~1b~0", Some(r#"{"a/b~":SECRET}"#)),
            (json!([0, 1]), "/1", Some("[0,SECRET]")),
            (json!([0]), "/1", None),
            (json!({}), "/a/b", None),
            (json!({}), "b", None),
            (json!({ "a": placeholder }), "/b", None),
            (json!({ "a": { "!": 0, "$secret": "hook.a/password" } }), "/!", None),
            (
                json!({ "a": placeholder.to_string() }),
                "/b",
                Some(r#"{"a":"{\"$secret\":\"hook.a/password\"}","b":SECRET}"#),
            ),
        ] {
            assert_eq!(body_with_secret(&body, pointer).as_deref(), expected, "{body} {pointer}");
        }
    }
}
