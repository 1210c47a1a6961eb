//! The secrets layer: the sensitive values that a catalog refers to, with a random salt.
//!
//! The digest of the layer is in the OCI manifest and in the node's records. Without the salt,
//! anyone could use it to test guesses. Salt and values have exactly one valid form. Errors never
//! quote the content.

use std::fmt;

use runtime_model::secret::{SecretValue, Secrets};
use serde::Deserialize;
use serde_json::Value as Json;
use zeroize::Zeroizing;

use super::error::DocumentError;
use super::limits::MAX_SECRETS_BYTES;
use super::oci::check_same_bytes;

/// Length of the salt, in bytes.
pub const SALT_BYTES: usize = 32;

/// Bytes of the secrets layer. Wiped when dropped, and not shown in debug output.
pub struct SecretLayer(Zeroizing<Vec<u8>>);

impl SecretLayer {
    /// Creates the layer. Returns `None` without values: such a bundle has no secrets layer.
    pub fn new(values: &Secrets, salt: [u8; SALT_BYTES]) -> Option<Self> {
        (!values.is_empty()).then(|| Self(render(values, &hex::encode(salt))))
    }

    pub(super) fn bytes(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Debug for SecretLayer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SecretLayer(not shown)")
    }
}

/// Writes canonical JSON. Slots are ASCII without characters to escape, so their order is that of
/// RFC 8785. Values are already canonical.
fn render(values: &Secrets, salt: &str) -> Zeroizing<Vec<u8>> {
    let size = values
        .iter()
        .map(|(slot, value)| slot.as_str().len() + value.text().len() + 4)
        .sum::<usize>();
    let mut bytes = Zeroizing::new(Vec::with_capacity(size + salt.len() + 32));
    bytes.extend_from_slice(format!("{{\"salt\":\"{salt}\",\"values\":{{").as_bytes());
    for (number, (slot, value)) in values.iter().enumerate() {
        let comma = if number == 0 { "" } else { "," };
        bytes.extend_from_slice(format!("{comma}\"{slot}\":").as_bytes());
        bytes.extend_from_slice(value.text().as_bytes());
    }
    bytes.extend_from_slice(b"}}");
    bytes
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Document {
    salt: String,
    values: serde_json::Map<String, Json>,
}

/// Parses a secrets layer. The caller has checked its digest.
///
/// # Errors
/// If the layer is invalid. The error omits the parser's message, which would quote the content.
pub(super) fn parse(bytes: &[u8]) -> Result<Secrets, DocumentError> {
    if bytes.len() as u64 > MAX_SECRETS_BYTES {
        return Err(DocumentError::TooLarge { size: bytes.len() as u64, cap: MAX_SECRETS_BYTES });
    }
    let wrong = |reason: &str| DocumentError::Syntax { reason: reason.to_owned() };
    let document: Document =
        serde_json::from_slice(bytes).map_err(|_| wrong("the document is not a secrets layer"))?;
    let is_hex = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
    if document.salt.len() != 2 * SALT_BYTES || !document.salt.bytes().all(is_hex) {
        return Err(wrong("`salt` must be 64 lower-case hex digits"));
    }
    if document.values.is_empty() {
        return Err(wrong("`values` is empty"));
    }
    let value = |(slot, json): (String, Json)| Ok((slot.parse()?, SecretValue::of(&json)));
    let values = document
        .values
        .into_iter()
        .map(value)
        .collect::<Result<Secrets, runtime_model::ids::NameError>>();
    let values = values.map_err(|_| wrong("`values` contains an invalid secret slot"))?;
    check_same_bytes(bytes, &render(&values, &document.salt))?;
    Ok(values)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn values() -> Secrets {
        let value = |slot: &str, json: Json| (slot.parse().unwrap(), SecretValue::of(&json));
        Secrets::from([
            value("file.a/content", json!("hunter2\n\u{1f512}")),
            value("file.a/tags/0", json!({"z": [1, null, 2.5], "a": true})),
        ])
    }

    fn text() -> String {
        let layer = SecretLayer::new(&values(), [7; SALT_BYTES]).unwrap();
        String::from_utf8(layer.bytes().to_vec()).unwrap()
    }

    #[test]
    fn layer_is_canonical_and_round_trips() {
        let text = text();
        let json: Json = serde_json::from_str(&text).unwrap();
        assert_eq!(serde_jcs::to_string(&json).unwrap(), text);
        assert_eq!(parse(text.as_bytes()).unwrap(), values());
        assert!(SecretLayer::new(&Secrets::new(), [7; SALT_BYTES]).is_none());
        assert_ne!(SecretLayer::new(&values(), [8; SALT_BYTES]).unwrap().bytes(), text.as_bytes());
    }

    #[test]
    fn damaged_layer_error_hides_content() {
        let good = text();
        let forms = [
            good.replacen(':', ": ", 1),
            good.replace("0707", "07"),
            good.replace("07", "0G"),
            good.replace("file.a/content", "file a"),
            good.replace("{\"a\":true,\"z\":[1,null,2.5]}", "{\"z\":[1,null,2.5],\"a\":true}"),
            good.replace("[1,", "[9007199254740993,"),
            good.replace("\"salt\"", "\"hunter2\""),
            format!("{},\"more\":\"hunter2\"}}", good.strip_suffix('}').unwrap()),
            "\"hunter2\"".to_owned(),
            String::new(),
        ];
        for form in forms {
            assert_ne!(form, good);
            let error = parse(form.as_bytes()).unwrap_err();
            assert!(!format!("{error} {error:?}").contains("hunter"), "{error:?}");
        }
        let size = MAX_SECRETS_BYTES + 1;
        assert_eq!(
            parse(&vec![b' '; size as usize]),
            Err(DocumentError::TooLarge { size, cap: MAX_SECRETS_BYTES })
        );
    }

    #[test]
    fn layer_debug_hides_values() {
        let layer = SecretLayer::new(&values(), [7; SALT_BYTES]);
        assert_eq!(format!("{layer:?}"), "Some(SecretLayer(not shown))");
    }
}
