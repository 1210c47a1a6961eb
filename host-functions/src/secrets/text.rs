//! Text in parts, as guests pass it to programs and servers. The host inserts its sensitive values.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use host_access::{Permission, SecretForm};
use host_base::error::HostCallError;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::processes::MAX_TEXT_BYTES;
use crate::shared::bindings::runtime::host::types;
use crate::shared::context::HostContext;

/// Maximum number of parts of a text.
const MAX_PARTS: usize = 256;

/// Maximum length of the text before a sensitive value that is encoded with it.
const MAX_PREFIX_BYTES: usize = 256;

/// The only texts that can stand before a token in its header, in any case. With a free text, a
/// module could have the server cut or decode the token, and repeat the result unnoticed.
pub(crate) const TOKEN_SCHEMES: [&str; 7] =
    ["Bearer ", "Token ", "Token token=", "ApiKey ", "Bot ", "SSWS ", "PVEAPIToken="];

/// Maximum length of the user in basic authentication with a credential.
const MAX_USER_BYTES: usize = 64;

/// Bytes that have a meaning in some part of a URL.
const URL_RESERVED: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Text from a guest: an argument, an environment variable, a header, or a whole input.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum GuestText {
    /// Plain text.
    Plain(String),
    /// Sensitive values, each after a plain text, and the plain text after the last.
    Sensitive(Vec<(String, SecretPart)>, String),
}

/// Sensitive value in a text.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecretPart {
    slot: String,
    encoding: SecretEncoding,
    /// Text that is encoded together with the value.
    prefix: String,
}

/// Notation of a sensitive value. The contract describes each.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
enum SecretEncoding {
    Raw,
    Line,
    Word,
    Json,
    Url,
    Base64,
    Sql,
    Mysql,
}

impl GuestText {
    /// Creates the text that is exactly the value in `slot`.
    #[cfg(test)]
    pub(crate) fn secret(slot: &str) -> Self {
        let part = SecretPart {
            slot: slot.to_owned(),
            encoding: SecretEncoding::Raw,
            prefix: String::new(),
        };
        Self::Sensitive(vec![(String::new(), part)], String::new())
    }

    /// Returns true for one secret that is alone, follows one of [`TOKEN_SCHEMES`], or is the password
    /// of basic authentication.
    pub(crate) fn is_credential(&self) -> bool {
        let Self::Sensitive(parts, after) = self else { return false };
        let [(before, SecretPart { encoding, prefix, .. })] = &parts[..] else { return false };

        let is_usual = match encoding {
            SecretEncoding::Raw => {
                let has_scheme = TOKEN_SCHEMES.iter().any(|name| name.eq_ignore_ascii_case(before));
                prefix.is_empty() && (before.is_empty() || has_scheme)
            }
            SecretEncoding::Base64 => {
                before == "Basic " && prefix.ends_with(':') && prefix.len() <= MAX_USER_BYTES
            }
            _ => false,
        };
        is_usual && after.is_empty()
    }

    /// Returns the text, or `None` if a part is sensitive.
    pub(crate) fn plain(&self) -> Option<String> {
        match self {
            Self::Plain(text) => Some(text.clone()),
            Self::Sensitive(..) => None,
        }
    }

    fn parts(&self) -> (&[(String, SecretPart)], &str) {
        match self {
            Self::Plain(text) => (&[], text),
            Self::Sensitive(parts, end) => (parts, end),
        }
    }

    /// Returns the texts around the sensitive values.
    pub(crate) fn plain_parts(&self) -> impl Iterator<Item = &str> {
        let (parts, end) = self.parts();
        parts.iter().map(|(before, _)| before.as_str()).chain([end])
    }

    pub(crate) fn slots(&self) -> impl Iterator<Item = &str> {
        self.parts().0.iter().map(|(_, part)| part.slot.as_str())
    }

    /// Returns the size of the plain texts and the names of the slots, in bytes.
    pub(crate) fn declared_size(&self) -> usize {
        self.plain_parts().chain(self.slots()).map(str::len).sum()
    }

    /// Returns the permissions to use its sensitive values in this form.
    pub(crate) fn permissions(&self, form: &SecretForm) -> Vec<Permission> {
        let permission =
            |slot: &str| Permission::Secret { slot: slot.to_owned(), form: Some(form.clone()) };
        self.slots().map(permission).collect()
    }
}

impl TryFrom<types::Text> for GuestText {
    type Error = HostCallError;

    fn try_from(text: types::Text) -> Result<Self, HostCallError> {
        if text.parts.len() > MAX_PARTS {
            return Err(HostCallError::TooLarge(format!("a text has at most {MAX_PARTS} parts")));
        }
        let mut secrets = Vec::new();
        let mut plain = String::new();
        for part in text.parts {
            match part {
                types::TextPart::Plain(text) => plain += &text,
                types::TextPart::Secret(types::SecretPart { slot, encoding, prefix }) => {
                    if prefix.len() > MAX_PREFIX_BYTES {
                        let limit = format!("a prefix has at most {MAX_PREFIX_BYTES} bytes");
                        return Err(HostCallError::TooLarge(limit));
                    }
                    let encoding = SecretEncoding::parse(&encoding)?;
                    secrets
                        .push((std::mem::take(&mut plain), SecretPart { slot, encoding, prefix }));
                }
            }
        }
        Ok(if secrets.is_empty() { Self::Plain(plain) } else { Self::Sensitive(secrets, plain) })
    }
}

impl SecretEncoding {
    fn parse(name: &str) -> Result<Self, HostCallError> {
        Ok(match name {
            "raw" => Self::Raw,
            "line" => Self::Line,
            "word" => Self::Word,
            "json" => Self::Json,
            "url" => Self::Url,
            "base64" => Self::Base64,
            "sql" => Self::Sql,
            "mysql" => Self::Mysql,
            _ => return Err(HostCallError::invalid("this program does not know the encoding")),
        })
    }

    /// Returns the rule of this notation that `value` breaks.
    fn broken_rule(&self, value: &[u8]) -> Option<&'static str> {
        let has_control = value.iter().any(u8::is_ascii_control);
        match self {
            Self::Line if has_control || value.ends_with(b"\\") => {
                Some("must have no control character, and no `\\` at its end")
            }
            Self::Word if has_control || value.iter().any(|byte| b" '\"`\\;&<>".contains(byte)) => {
                Some(
                    "is part of a longer text, so it must have no space, no quote and none of `\\;&<>`",
                )
            }
            _ => None,
        }
    }

    fn encode(&self, value: &[u8]) -> Zeroizing<Vec<u8>> {
        let quoted = |doubled: &[u8]| {
            let repeat =
                |byte: &u8| std::iter::repeat_n(*byte, 1 + usize::from(doubled.contains(byte)));
            b"'".iter().copied().chain(value.iter().flat_map(repeat)).chain(*b"'").collect()
        };
        Zeroizing::new(match self {
            Self::Raw | Self::Line | Self::Word => value.to_vec(),
            Self::Json => serde_json::to_vec(&String::from_utf8_lossy(value)).unwrap_or_default(),
            Self::Url => percent_encode(value, URL_RESERVED).to_string().into_bytes(),
            Self::Base64 => STANDARD.encode(value).into_bytes(),
            Self::Sql => quoted(b"'"),
            Self::Mysql => quoted(b"'\\"),
        })
    }
}

impl HostContext {
    /// Returns the bytes of a text that the call is authorised for.
    pub(crate) fn resolve_text(
        &self,
        text: &GuestText,
    ) -> Result<Zeroizing<Vec<u8>>, HostCallError> {
        let (parts, end) = text.parts();
        let values = self.encoded_secrets(text)?;
        let pieces =
            parts.iter().zip(&values).flat_map(|((plain, _), value)| [plain.as_bytes(), value]);
        Ok(Zeroizing::new(pieces.chain([end.as_bytes()]).collect::<Vec<_>>().concat()))
    }

    /// Fails if the texts of one call are too large with their sensitive values. Each of them can name the same large value.
    pub(crate) fn check_resolved_size<'t>(
        &self,
        texts: impl Iterator<Item = &'t GuestText>,
    ) -> Result<(), HostCallError> {
        let mut size = 0;
        for text in texts {
            let values = self.encoded_secrets(text)?;
            size += text.plain_parts().map(str::len).sum::<usize>();
            size += values.iter().map(|value| value.len()).sum::<usize>();
            if size > MAX_TEXT_BYTES {
                return Err(HostCallError::TooLarge(format!(
                    "the texts of a call have at most {MAX_TEXT_BYTES} bytes together"
                )));
            }
        }
        Ok(())
    }

    /// Returns the sensitive values of a text, as they appear in it.
    pub(crate) fn encoded_secrets(
        &self,
        text: &GuestText,
    ) -> Result<Vec<Zeroizing<Vec<u8>>>, HostCallError> {
        let mut size = text.declared_size();
        let mut values = Vec::new();
        for (_, part) in text.parts().0 {
            let value = [part.prefix.as_bytes(), &self.secret_value(&part.slot)?].concat();
            let value = part.encoding.encode(&Zeroizing::new(value));
            if let Some(rule) = part.encoding.broken_rule(&value) {
                return Err(HostCallError::invalid(format!("the sensitive value {rule}")));
            }
            size += value.len();
            values.push(value);
            if size > MAX_TEXT_BYTES {
                break;
            }
        }
        if size > MAX_TEXT_BYTES {
            return Err(HostCallError::TooLarge(format!(
                "a text has at most {MAX_TEXT_BYTES} bytes"
            )));
        }
        Ok(values)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credential_has_no_padding() {
        let part = |before: &str, encoding, prefix: &str| {
            (before.to_owned(), SecretPart { slot: "a".into(), encoding, prefix: prefix.into() })
        };
        let bearer = part("Bearer ", SecretEncoding::Raw, "");
        for (parts, expected) in [
            (vec![bearer.clone()], true),
            (vec![part("Basic ", SecretEncoding::Base64, "ann:")], true),
            (vec![part(&"A".repeat(200), SecretEncoding::Raw, "")], false),
            (vec![part("Basic ", SecretEncoding::Base64, "ann")], false),
            (vec![part("", SecretEncoding::Raw, "AAAA")], false),
            (vec![part("token ", SecretEncoding::Raw, "")], true),
            (vec![part("", SecretEncoding::Raw, "")], true),
            (vec![part("Basic ", SecretEncoding::Raw, "")], false),
            (vec![part("Bearer ", SecretEncoding::Base64, "ann:")], false),
            (vec![bearer.clone(), bearer.clone()], false),
        ] {
            let text = GuestText::Sensitive(parts, String::new());
            assert_eq!(text.is_credential(), expected, "{text:?}");
        }
        assert!(!GuestText::Sensitive(vec![bearer], "Ong=".into()).is_credential());
    }

    #[test]
    fn encodings_quote_their_special_characters() {
        for (name, expected) in [
            ("raw", r#"a'\" é"#),
            ("json", r#""a'\\\" é""#),
            ("url", "a%27%5C%22%20%C3%A9"),
            ("base64", "YSdcIiDDqQ=="),
            ("sql", r#"'a''\" é'"#),
            ("mysql", r#"'a''\\" é'"#),
        ] {
            let encoded = SecretEncoding::parse(name).unwrap().encode(r#"a'\" é"#.as_bytes());
            assert_eq!(String::from_utf8_lossy(&encoded), expected);
        }
        assert!(SecretEncoding::parse("rot13").is_err());
        assert!(SecretEncoding::Word.broken_rule(b"a\",\"admin").is_some());
        assert!(SecretEncoding::Word.broken_rule(b"SCRAM-SHA-256$4096:a+/=").is_none());
    }
}
