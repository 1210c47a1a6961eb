//! Byte strings that are usually text: paths and keys of claims.

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use host_access::text::escape_bytes;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Bytes of a path or of a claim's key.
///
/// The JSON form is a string for UTF-8, and otherwise `{"$bytes":"BASE64"}`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Key(pub Vec<u8>);

impl Key {
    /// Returns the key for display. Control and bidi characters and invalid UTF-8 are escaped.
    pub fn display(&self) -> String {
        escape_bytes(&self.0)
    }
}

impl From<&str> for Key {
    fn from(text: &str) -> Self {
        Self(text.as_bytes().to_vec())
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.display())
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.display())
    }
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Form {
    Text(String),
    Bytes(Bytes),
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Bytes {
    #[serde(rename = "$bytes")]
    bytes: String,
}

impl Serialize for Key {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match std::str::from_utf8(&self.0) {
            Ok(text) => serializer.serialize_str(text),
            Err(_) => Bytes { bytes: STANDARD.encode(&self.0) }.serialize(serializer),
        }
    }
}

impl<'de> Deserialize<'de> for Key {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        match Form::deserialize(deserializer)? {
            Form::Text(text) => Ok(Self(text.into_bytes())),
            Form::Bytes(form) => {
                let bytes = STANDARD.decode(&form.bytes).map_err(D::Error::custom)?;
                if std::str::from_utf8(&bytes).is_ok() {
                    return Err(D::Error::custom(
                        "`$bytes` contains UTF-8 text: write it as a string",
                    ));
                }
                Ok(Self(bytes))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_has_one_json_form() {
        let text = serde_json::to_string(&Key::from("/etc/motd")).unwrap();
        assert_eq!(text, r#""/etc/motd""#);
        let bytes = Key(vec![b'/', 0xff]);
        let json = serde_json::to_string(&bytes).unwrap();
        assert_eq!(json, r#"{"$bytes":"L/8="}"#);
        assert_eq!(serde_json::from_str::<Key>(&json).unwrap(), bytes);
        assert!(
            serde_json::from_str::<Key>(r#"{"$bytes":"Lw=="}"#).is_err(),
            "text in the bytes form is refused"
        );
    }

    #[test]
    fn display_escapes_misleading_characters() {
        assert_eq!(Key::from("/a\u{1b}[0m\n\u{202e}b").display(), "/a\\u{1b}[0m\\u{a}\\u{202e}b");
    }
}
