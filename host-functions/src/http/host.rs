//! Host functions of `http`. No trace repeats them.

use std::collections::BTreeMap;

use host_access::objects::http::overrides_method;
use host_access::{HttpTarget, NodePath};
use host_base::error::HostCallError;
use serde::de::IgnoredAny;
use ureq::http::HeaderName;
use ureq::http::header::CONTENT_TYPE;

use super::{HttpRequest, MAX_BODY_BYTES, requests};
use crate::processes::MAX_TEXT_BYTES;
use crate::secrets::text::GuestText;
use crate::shared::bindings::runtime::host::http as wit;
use crate::shared::context::HostContext;
use crate::shared::contract::supported;
use crate::undo::UndoAction;

const MAX_HEADERS: usize = 64;

/// Starts of the names of headers that only the host sets, or that make a server take the request
/// for another one than policy has seen. A compressed or partial response could hide a secret.
const RESERVED_HEADERS: [&str; 20] = [
    "accept-encoding",
    "connection",
    "content-length",
    "expect",
    "forwarded",
    "host",
    "proxy-",
    "range",
    "request-range",
    "te",
    "transfer-encoding",
    "upgrade",
    "x-envoy-",
    "x-forwarded-",
    "x-http-method",
    "x-method-",
    "x-original-",
    "x-real-",
    "x-rewrite-",
    "x-script-",
];

/// The only headers of a module whose server the manifest names, besides those that end in [`HARMLESS_SUFFIXES`].
/// Any other could mean another path or user to some server.
const STANDARD_HEADERS: [&str; 14] = [
    "accept",
    "accept-language",
    "authorization",
    "cache-control",
    "content-type",
    "idempotency-key",
    "if-match",
    "if-modified-since",
    "if-none-match",
    "if-unmodified-since",
    "prefer",
    "user-agent",
    "x-requested-by",
    "x-requested-with",
];

const HARMLESS_SUFFIXES: [&str; 2] = ["-version", "-xsrf"];

impl wit::Host for HostContext {
    fn read(&mut self, request: wit::Request) -> Result<wit::Response, HostCallError> {
        let request = self.http_request(request)?;
        let access = requests::read(&request);
        self.authorize(&access)?;
        let agent = self.http_agent(&access, "read", &request)?;
        let slots = request.headers.iter().flat_map(|(_, value)| value.slots());
        self.slots_of_reads.extend(slots.map(str::to_owned));
        self.exchange(&agent, &request)
    }

    fn change(&mut self, request: wit::Request) -> Result<wit::Response, HostCallError> {
        let request = self.http_request(request)?;
        let access = requests::change(&request);
        self.authorize(&access)?;
        let agent = self.http_agent(&access, "change", &request)?;
        self.record_action(UndoAction::has_sent(&access.subject))?;
        self.mark_change();
        let response = self.exchange(&agent, &request)?;
        // A proxy also answers with "Request Timeout" while its server is still at work.
        let is_refused = (400..500).contains(&response.status) && response.status != 408;
        self.refused_requests += u64::from(is_refused);
        Ok(response)
    }
}

impl HostContext {
    /// Converts the request of a guest. Fails if it pads a secret that it may not use as `plain`, because a
    /// server might then repeat only a part of that secret.
    pub(super) fn http_request(&self, from: wit::Request) -> Result<HttpRequest, HostCallError> {
        let request = HttpRequest::try_from(from)?;
        if self.permissions().has_server {
            request.headers.iter().try_for_each(require_standard_header)?;
            // With an authority of its own, the module could have its token sent to an impostor.
            if request.ca_file.is_some() {
                return Err(HostCallError::invalid(
                    "a type whose server the manifest names cannot set `ca-file`; add the authority to the certificates of the node",
                ));
            }
        }

        // A server joins the headers with one name, which would pad the credential too.
        for (name, value) in &request.headers {
            let count = request.headers.iter().filter(|(other, _)| other == name).count();
            let has_credential = value.slots().any(|slot| self.is_credential(slot));
            if has_credential && (count > 1 || !value.is_credential()) {
                return Err(HostCallError::invalid(format!(
                    "a token must be alone in its header, or follow `{}`",
                    crate::secrets::text::TOKEN_SCHEMES.join("`, `")
                )));
            }
        }
        Ok(request)
    }
}

impl TryFrom<wit::Request> for HttpRequest {
    type Error = HostCallError;

    fn try_from(from: wit::Request) -> Result<Self, HostCallError> {
        let from = supported(from)?;
        if from.headers.len() > MAX_HEADERS || from.body_limit > MAX_BODY_BYTES {
            return Err(HostCallError::TooLarge(format!(
                "a request has at most {MAX_HEADERS} headers, and a response {MAX_BODY_BYTES} bytes"
            )));
        }
        let header =
            |(name, value): (String, _)| Ok((header_name(&name)?, GuestText::try_from(value)?));
        let request = Self {
            target: HttpTarget::parse(&from.method, &from.url)
                .map_err(|error| HostCallError::invalid(error.to_string()))?,
            headers: from.headers.into_iter().map(header).collect::<Result<_, HostCallError>>()?,
            body: from.body.map(GuestText::try_from).transpose()?,
            body_limit: from.body_limit,
            ca_file: from.ca_file.map(|path| NodePath::parse(path.into_bytes())).transpose()?,
        };
        if request.texts().map(GuestText::declared_size).sum::<usize>() > MAX_TEXT_BYTES {
            return Err(HostCallError::TooLarge(format!(
                "a request has at most {MAX_TEXT_BYTES} bytes"
            )));
        }
        if let Some(body) = &request.body {
            if matches!(request.target.method.as_str(), "GET" | "HEAD") {
                return Err(HostCallError::invalid("`GET` and `HEAD` have no body"));
            }
            if body_overrides_method(&request.headers, body) {
                return Err(HostCallError::invalid("a body cannot set `_method`"));
            }
        }
        Ok(request)
    }
}

/// In JSON, only a member of the top object can be the field `_method`, and no text can.
fn body_overrides_method(headers: &[(HeaderName, GuestText)], body: &GuestText) -> bool {
    let text = body.plain_parts().collect::<Vec<_>>().join("null");
    let members = serde_json::from_str::<BTreeMap<String, IgnoredAny>>(&text);
    if members.iter().flat_map(BTreeMap::keys).any(|name| name.eq_ignore_ascii_case("_method")) {
        return true;
    }

    let types: Vec<_> =
        headers.iter().filter(|(name, _)| name.as_str().starts_with("content")).collect();
    let is_json = matches!(types[..], [(name, GuestText::Plain(value))] if name == CONTENT_TYPE && value == "application/json");
    !(is_json && members.is_ok()) && overrides_method(&body.plain_parts().collect::<String>())
}

fn require_standard_header((name, value): &(HeaderName, GuestText)) -> Result<(), HostCallError> {
    // Each parser of multipart has its own spellings of the field `_method`.
    let is_multipart = name == CONTENT_TYPE
        && value.plain_parts().any(|text| text.to_ascii_lowercase().contains("multipart"));
    if is_standard(name) && !is_multipart {
        return Ok(());
    }

    let what =
        if is_multipart { "a multipart body".to_owned() } else { format!("the header `{name}`") };
    Err(HostCallError::invalid(format!(
        "a type whose server the manifest names cannot send {what}; leave it out, or give the type a constant origin"
    )))
}

fn is_standard(name: &HeaderName) -> bool {
    STANDARD_HEADERS.contains(&name.as_str())
        || HARMLESS_SUFFIXES.iter().any(|suffix| name.as_str().ends_with(suffix))
}

fn header_name(name: &str) -> Result<HeaderName, HostCallError> {
    // Some servers read any other character as `-`, or take such a name for a variable of CGI.
    let is_plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
    let (true, Ok(name)) = (is_plain, HeaderName::try_from(name)) else {
        return Err(HostCallError::invalid(
            "the name of a header is invalid; write it with letters, digits and `-` only",
        ));
    };

    let is_reserved = |reserved: &&str| {
        name == *reserved || (reserved.contains('-') && name.as_str().starts_with(reserved))
    };
    match RESERVED_HEADERS.iter().find(|reserved| is_reserved(reserved)) {
        Some(reserved) => Err(HostCallError::invalid(format!("a module cannot set `{reserved}`"))),
        None => Ok(name),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn header_has_one_spelling() {
        for name in ["Accept~Encoding", "SCRIPT_NAME", "X.Forwarded.For", "X-Script-Name", "Host"] {
            assert!(header_name(name).is_err(), "{name}");
        }
        for (name, expected) in [("X-GitHub-Api-Version", true), ("Accept", true), ("Sudo", false)]
        {
            assert_eq!(is_standard(&header_name(name).unwrap()), expected, "{name}");
        }
    }

    #[test]
    fn multipart_is_not_standard() {
        let header = |value: &str| (CONTENT_TYPE, GuestText::Plain(value.to_owned()));
        assert!(require_standard_header(&header("application/json")).is_ok());
        assert!(require_standard_header(&header("Multipart/form-data; boundary=b")).is_err());
    }

    #[test]
    fn body_cannot_name_another_method() {
        const JSON: &str = "application/json";
        const FORM: &str = "application/x-www-form-urlencoded";
        const PARTS: &str = "multipart/form-data; boundary=b";

        for (content_type, body, overrides) in [
            (JSON, r#"{"_method":"DELETE"}"#, true),
            (JSON, r#"{"\u005fmethod":"DELETE"}"#, true),
            (JSON, r#"{"text":"a; method=GET &_method=PUT","inner":{"_method":1}}"#, false),
            (FORM, r#"{"text":"&_method=DELETE&"}"#, true),
            (JSON, r#"{"_METHOD":"DELETE"}"#, true),
            ("application/json; charset=utf-8", r#"{"\u005fmethod":"DELETE"}"#, true),
            (FORM, "a=1&[_method]=DELETE", true),
            (FORM, ".method%00a=DELETE", true),
            (PARTS, "Content-Disposition: form-data; name=\".method\"\r\n\r\nDELETE", true),
            (PARTS, "Content-Disposition: form-data; name=\"method\"\r\n\r\npost", false),
            (FORM, "payment_method=card&method=post", false),
            (PARTS, "Content-Disposition: form-data; name=_method\r\n\r\nDELETE", true),
            (PARTS, "Content-Disposition: form-data; name=\"\\_met\\hod\"\r\n\r\nDELETE", true),
        ] {
            let headers = [(CONTENT_TYPE, GuestText::Plain(content_type.to_owned()))];
            let text = GuestText::Plain(body.to_owned());
            assert_eq!(body_overrides_method(&headers, &text), overrides, "{body}");
        }
    }
}
