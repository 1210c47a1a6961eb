//! Types for values in desired and observed states: sensitive values, assets and bytes.

use std::fmt;
use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Value, json};

use crate::{AssetRef, DefinitionError, DefinitionResult, ResourceId};

/// Key of the JSON object that represents a sensitive value.
const SECRET_KEY: &str = "$secret";

/// Returns the slot if `value` represents a sensitive value.
pub fn secret_slot(value: &Value) -> Option<&str> {
    match value.as_object() {
        Some(fields) if fields.len() == 1 => fields.get(SECRET_KEY)?.as_str(),
        _ => None,
    }
}

/// A value that may be sensitive. The host keeps a sensitive value and inserts it in host calls,
/// so the module sees only its slot. `Debug` shows the slot, but hides a plain value. The author
/// of a manifest may consider that value secret even if it is not marked as sensitive.
#[derive(Clone, PartialEq, Eq)]
pub enum Sensitive<T> {
    /// An ordinary value.
    Plain(T),
    /// The slot of a sensitive value.
    Slot(String),
}

impl<T> fmt::Debug for Sensitive<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Plain(_) => f.write_str("Plain(..)"),
            Self::Slot(slot) => f.debug_tuple("Slot").field(slot).finish(),
        }
    }
}

impl<T: Serialize> Serialize for Sensitive<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Plain(value) => value.serialize(serializer),
            Self::Slot(slot) => json!({ SECRET_KEY: slot }).serialize(serializer),
        }
    }
}

impl<'de, T: DeserializeOwned> Deserialize<'de> for Sensitive<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let value = Value::deserialize(deserializer)?;
        match secret_slot(&value) {
            Some(slot) => Ok(Self::Slot(slot.to_owned())),
            // serde's own text quotes values.
            None => {
                T::deserialize(value).map(Self::Plain).map_err(|_| D::Error::custom("wrong type"))
            }
        }
    }
}

/// Text for a file, plain or sensitive. Unlike [`Sensitive`], it does not make each value of its
/// attribute sensitive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct FileText(pub Sensitive<String>);

impl FileText {
    /// Returns the text, or `(sensitive)`.
    pub fn as_str(&self) -> &str {
        match &self.0 {
            Sensitive::Plain(text) => text,
            Sensitive::Slot(_) => SENSITIVE_MASK,
        }
    }

    /// Returns true if the host keeps the text.
    pub fn is_sensitive(&self) -> bool {
        matches!(self.0, Sensitive::Slot(_))
    }
}

impl crate::AttributeType for FileText {
    fn attribute_type() -> crate::Type {
        crate::Type::String
    }

    fn from_value(attribute: &str, value: Value) -> Result<Self, crate::Diagnostic> {
        Sensitive::from_value(attribute, value).map(Self)
    }
}

/// Text that stands for a sensitive value.
const SENSITIVE_MASK: &str = "(sensitive)";

/// Returns each sensitive part of `value`.
pub fn secrets_in(value: &mut Value) -> Vec<&mut Value> {
    if secret_slot(value).is_some() {
        return vec![value];
    }
    match value {
        Value::Array(items) => items.iter_mut().flat_map(secrets_in).collect(),
        Value::Object(members) => members.values_mut().flat_map(secrets_in).collect(),
        _ => Vec::new(),
    }
}

/// Returns `value` with the text `(sensitive)` for each sensitive part.
pub fn masked(mut value: Value) -> Value {
    secrets_in(&mut value).into_iter().for_each(|secret| *secret = SENSITIVE_MASK.into());
    value
}

/// Splits the roles from the start of a text, where each stands between `before` and `after`.
fn split_roles<'t>(mut text: &'t str, before: &str, after: char) -> (Vec<&'t str>, &'t str) {
    let mut roles = Vec::new();
    while let Some(rest) = text.strip_prefix(before) {
        // The key of an instance is in quotes, and may contain anything.
        let mut is_quoted = false;
        let mut is_escaped = false;
        let Some((role, rest)) = rest.split_once(|c| {
            is_quoted ^= c == '"' && !is_escaped;
            is_escaped = c == '\\' && !is_escaped;
            c == after && !is_quoted
        }) else {
            break;
        };
        roles.push(role);
        text = rest;
    }
    (roles, text)
}

/// Formats the address as `TYPE.NAME`, after `role.NAME.` for each role that contains the resource.
impl fmt::Display for ResourceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (roles, name) = split_roles(&self.name, "", '/');
        roles.into_iter().try_for_each(|role| write!(f, "role.{role}."))?;
        write!(f, "{}.{name}", self.type_name)
    }
}

impl FromStr for ResourceId {
    type Err = NotAnAddress;

    fn from_str(text: &str) -> Result<Self, NotAnAddress> {
        let (mut names, rest) = split_roles(text, "role.", '.');
        match rest.split_once('.') {
            Some((type_name, name)) if !type_name.is_empty() && !name.is_empty() => {
                names.push(name);
                Ok(Self { type_name: type_name.into(), name: names.join("/") })
            }
            _ => Err(NotAnAddress),
        }
    }
}

/// The text is not an address of the form `TYPE.NAME`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("invalid resource address: expected `TYPE.NAME`")]
pub struct NotAnAddress;

impl Serialize for ResourceId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for ResourceId {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
    }
}

/// The name of an asset in a desired state. It is empty until
/// [`assign_asset`](crate::Definition::assign_asset) sets it.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Asset(String);

impl Asset {
    /// Returns the placeholder that `compile` uses.
    pub fn pending() -> Self {
        Self::default()
    }

    /// Sets the name.
    pub fn assign(&mut self, asset: AssetRef) {
        self.0 = asset;
    }

    /// Implements `assign_asset` for a type whose only asset, if it has `requested` one, is in `own_slot`.
    pub fn assign_slot(
        requested: Option<&mut Self>,
        own_slot: &str,
        slot: &str,
        asset: AssetRef,
    ) -> DefinitionResult<()> {
        let unknown =
            || DefinitionError::Other(format!("no asset was requested for the slot `{slot}`"));
        let requested = if slot == own_slot { requested } else { None };
        requested.ok_or_else(unknown)?.assign(asset);
        Ok(())
    }

    /// Returns the name, or `None` if it is not set or not valid.
    pub fn name(&self) -> Option<&str> {
        is_asset_ref(&self.0).then_some(self.0.as_str())
    }
}

/// Returns true if the text is the name of an asset: a digest, or `secret:` and a slot.
pub fn is_asset_ref(text: &str) -> bool {
    is_digest(text) || text.strip_prefix("secret:").is_some_and(|slot| !slot.is_empty())
}

/// Returns true if the text is `sha256:` and 64 lower-case hex digits.
pub fn is_digest(text: &str) -> bool {
    let is_hex = |byte: u8| byte.is_ascii_digit() || (b'a'..=b'f').contains(&byte);
    text.strip_prefix("sha256:").is_some_and(|hex| hex.len() == 64 && hex.bytes().all(is_hex))
}

/// Bytes that are usually text, such as the target of a link. The JSON form is a string for valid
/// UTF-8, and `{"$bytes":"BASE64"}` otherwise.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Bytes(pub Vec<u8>);

impl Serialize for Bytes {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match std::str::from_utf8(&self.0) {
            Ok(text) => serializer.serialize_str(text),
            Err(_) => json!({ "$bytes": STANDARD.encode(&self.0) }).serialize(serializer),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sensitive_value_serializes_as_slot() {
        let slot: Sensitive<String> = serde_json::from_str(r#"{"$secret":"s0"}"#).unwrap();
        assert_eq!(slot, Sensitive::Slot("s0".into()));
        assert_eq!(serde_json::to_string(&slot).unwrap(), r#"{"$secret":"s0"}"#);
        let plain: Sensitive<String> = serde_json::from_str(r#""x""#).unwrap();
        assert_eq!(plain, Sensitive::Plain("x".into()));
        assert!(serde_json::from_str::<Sensitive<String>>(r#"{"$secret":"s0","a":1}"#).is_err());
    }

    #[test]
    fn debug_hides_value() {
        #[derive(Debug)]
        #[expect(dead_code, reason = "the test reads only its `Debug` output")]
        struct Desired {
            password: Sensitive<String>,
        }
        let debug = |password| format!("{:?}", Desired { password });
        assert_eq!(debug(Sensitive::Plain("hunter2".into())), "Desired { password: Plain(..) }");
        assert_eq!(
            debug(Sensitive::Slot("user.web/password".into())),
            r#"Desired { password: Slot("user.web/password") }"#
        );
        let error = serde_json::from_str::<Sensitive<u8>>(r#""hunter2""#).unwrap_err().to_string();
        assert!(!error.contains("hunter2"), "{error}");
    }

    #[test]
    fn address_consists_of_type_and_name() {
        let id: ResourceId = serde_json::from_str(r#""file.motd""#).unwrap();
        assert_eq!((id.type_name.as_str(), id.name.as_str()), ("file", "motd"));
        assert_eq!(serde_json::to_string(&id).unwrap(), r#""file.motd""#);
        assert!(
            ["file", ".motd", "file.", ""].iter().all(|text| text.parse::<ResourceId>().is_err())
        );
    }

    #[test]
    fn asset_has_name_after_assignment() {
        let mut asset = Asset::pending();
        assert_eq!(asset.name(), None);
        asset.assign(format!("sha256:{}", "0a".repeat(32)));
        assert!(asset.name().is_some());
        asset.assign("secret:file.motd/content".to_owned());
        assert_eq!(asset.name(), Some("secret:file.motd/content"));
        asset.assign("secret:".to_owned());
        assert_eq!(asset.name(), None);
        for wrong in [
            "sha256:",
            &format!("sha256:{}", "0A".repeat(32)),
            &"0a".repeat(32),
            &format!("sha512:{}", "0a".repeat(32)),
        ] {
            assert!(!is_digest(wrong), "{wrong}");
        }
    }

    #[test]
    fn utf8_bytes_serialize_as_text() {
        assert_eq!(serde_json::to_string(&Bytes(b"/etc".to_vec())).unwrap(), r#""/etc""#);
        assert_eq!(
            serde_json::to_string(&Bytes(vec![b'/', 0xff])).unwrap(),
            r#"{"$bytes":"L/8="}"#
        );
    }
}
