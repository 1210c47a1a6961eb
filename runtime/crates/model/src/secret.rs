//! Sensitive values. Debug output never shows them, and their memory is wiped when they are
//! dropped.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use serde_json::Value as Json;
use zeroize::Zeroizing;

use super::asset::SECRET_PREFIX;
use super::canonical::CanonicalJson;
use super::expression::{Expression, ExpressionKind};
use super::ids::SecretSlot;

/// Key of the object that replaces a sensitive value: `{"$secret":"SLOT"}`.
pub const SECRET_KEY: &str = "$secret";

/// Sensitive value, as canonical JSON.
///
/// Clones share the text. Dropping the last one wipes it. Debug output does not show it.
#[derive(Clone, PartialEq, Eq)]
pub struct SecretValue(Arc<Zeroizing<String>>);

impl SecretValue {
    /// Wraps a value of the manifest language.
    ///
    /// # Panics
    /// Never: such values hold no number that JSON cannot express.
    pub fn of(json: &Json) -> Self {
        let text =
            serde_jcs::to_string(json).expect("a value of the manifest language has a JSON form");
        Self(Arc::new(Zeroizing::new(text)))
    }

    pub fn json(&self) -> Json {
        serde_json::from_str(&self.0).expect("a secret value is stored as JSON")
    }

    /// Returns the canonical JSON, to write it to its only destination.
    pub fn text(&self) -> &str {
        &self.0
    }

    /// Returns every text in the value.
    pub fn texts(&self) -> Vec<Zeroizing<String>> {
        fn add(json: Json, texts: &mut Vec<Zeroizing<String>>) {
            match json {
                Json::String(text) => texts.push(Zeroizing::new(text)),
                Json::Array(items) => items.into_iter().for_each(|item| add(item, texts)),
                Json::Object(members) => {
                    members.into_iter().for_each(|(_, member)| add(member, texts))
                }
                Json::Null | Json::Bool(_) | Json::Number(_) => {}
            }
        }
        let mut texts = Vec::new();
        add(self.json(), &mut texts);
        texts
    }

    /// Returns the bytes to write to a file. `None` if the value is not a string.
    pub fn content(&self) -> Option<Zeroizing<Vec<u8>>> {
        match self.json() {
            Json::String(text) => Some(Zeroizing::new(text.into_bytes())),
            _ => None,
        }
    }
}

impl fmt::Debug for SecretValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SecretValue(not shown)")
    }
}

pub type Secrets = BTreeMap<SecretSlot, SecretValue>;

/// Returns the object that replaces a sensitive value: `{"$secret":"SLOT"}`.
pub fn placeholder(slot: &SecretSlot) -> Json {
    serde_json::json!({ SECRET_KEY: slot })
}

/// Returns the slot that `json` refers to. `None` if it is an ordinary value.
///
/// # Errors
/// If it has the reserved key but is not of the form `{"$secret":"SLOT"}`.
pub fn slot_of(json: &Json) -> Result<Option<SecretSlot>, ReservedKey> {
    let Some(members) = json.as_object().filter(|members| members.contains_key(SECRET_KEY)) else {
        return Ok(None);
    };
    let slot =
        if members.len() == 1 { members.get(SECRET_KEY).and_then(Json::as_str) } else { None };
    slot.and_then(|slot| slot.parse().ok()).map(Some).ok_or(ReservedKey)
}

/// Returns true for the placeholder of a sensitive value, and for the name of sensitive content.
fn is_slot(json: &Json) -> bool {
    json.get(SECRET_KEY).is_some()
        || json.as_str().is_some_and(|name| name.starts_with(SECRET_PREFIX))
}

/// Returns true if `after` has a slot in a place where `before` has an ordinary value.
pub(crate) fn has_become_sensitive(before: &Json, after: &Json) -> bool {
    match (before, after) {
        (Json::Null, _) => false,
        _ if is_slot(after) => !has_slot(before) && before != "",
        (_, Json::Object(members)) => {
            members.iter().any(|(key, member)| has_become_sensitive(&before[key], member))
        }
        // An edit can move the items of a list, so any item that is gone may have become the slot.
        (Json::Array(before), Json::Array(after)) => {
            let slots = |items: &[Json]| items.iter().filter(|item| has_slot(item)).count();
            slots(after) > slots(before)
                && before.iter().any(|item| !has_slot(item) && !after.contains(item))
        }
        _ => false,
    }
}

/// Error for an object that has the reserved key `$secret` but is not a valid slot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "the key `$secret` is reserved for sensitive values in the form `{{\"$secret\":\"SLOT\"}}`"
)]
pub struct ReservedKey;

/// Adds every slot that `json` refers to.
///
/// # Errors
/// If the reserved key is used for anything else.
pub fn add_slots(json: &Json, slots: &mut BTreeSet<SecretSlot>) -> Result<(), ReservedKey> {
    if let Some(slot) = slot_of(json)? {
        slots.insert(slot);
        return Ok(());
    }
    match json {
        Json::Array(items) => items.iter().try_for_each(|item| add_slots(item, slots)),
        Json::Object(members) => members.values().try_for_each(|member| add_slots(member, slots)),
        _ => Ok(()),
    }
}

/// Adds every slot that `json` refers to. The text is parsed only if it contains the reserved key.
pub fn add_slots_of_text(
    json: &CanonicalJson,
    slots: &mut BTreeSet<SecretSlot>,
) -> Result<(), ReservedKey> {
    // Canonical JSON never escapes this key.
    if json.text().contains(SECRET_KEY) { add_slots(&json.json(), slots) } else { Ok(()) }
}

/// Secrets that expressions of a catalog read.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct SecretReads<'e> {
    /// Slots in the bundle's secrets layer.
    pub slots: BTreeSet<&'e SecretSlot>,
    /// First arguments of `secret()`. `None` for an argument that is not constant, which catalogs
    /// may not have.
    pub names: BTreeSet<Option<&'e str>>,
    /// Those of the names that `generated_secret()` reads.
    pub generated: BTreeSet<&'e str>,
}

impl<'e> SecretReads<'e> {
    /// Adds the secrets that `expression` reads.
    pub fn add(&mut self, expression: &'e Expression) {
        expression.walk(&mut |part| match &part.kind {
            ExpressionKind::Secret(slot) => {
                self.slots.insert(slot);
            }
            ExpressionKind::Call { name, arguments, .. } if is_secret_function(name) => {
                self.names.insert(constant_secret_name(arguments));
                if name == GENERATED_SECRET_FUNCTION {
                    self.generated.extend(constant_secret_name(arguments));
                }
            }
            _ => {}
        });
    }

    pub fn is_empty(&self) -> bool {
        self.slots.is_empty() && self.names.is_empty()
    }
}

/// Name of the function that reads a node secret.
pub const SECRET_FUNCTION: &str = "secret";

/// Name of the function that also creates the secret, if the node has never had it.
pub const GENERATED_SECRET_FUNCTION: &str = "generated_secret";

pub fn is_secret_function(name: &str) -> bool {
    [SECRET_FUNCTION, GENERATED_SECRET_FUNCTION].contains(&name)
}

fn constant_secret_name(arguments: &[Expression]) -> Option<&str> {
    match arguments {
        [Expression { kind: ExpressionKind::Literal(Json::String(name)), .. }] => Some(name),
        _ => None,
    }
}

/// Returns true if `value` has a slot anywhere, also as the name of an asset.
pub fn has_slot(value: &Json) -> bool {
    match value {
        Json::String(asset) => asset.starts_with(SECRET_PREFIX),
        Json::Array(items) => items.iter().any(has_slot),
        Json::Object(members) => {
            slot_of(value).is_ok_and(|slot| slot.is_some()) || members.values().any(has_slot)
        }
        _ => false,
    }
}

/// Adds nothing, so that the key of a cache never depends on a secret.
impl std::hash::Hash for SecretValue {
    fn hash<H: std::hash::Hasher>(&self, _: &mut H) {}
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn value_becomes_sensitive_if_slot_replaces_it() {
        let slot = json!({"$secret": "s0"});
        for (before, after, expected) in [
            (json!("a"), slot.clone(), true),
            (json!({"a": "b", "c": slot}), json!({"a": slot, "c": slot}), true),
            (json!(["a", "b"]), json!(["c", "a", slot]), true),
            (json!("sha256:00"), json!("secret:s0"), true),
            (json!(null), slot.clone(), false),
            (json!({"$secret": "s1"}), slot.clone(), false),
            (json!({"a": "b"}), json!({"a": "c", "d": slot}), false),
            (json!(["a"]), json!([slot, "a"]), false),
        ] {
            assert_eq!(has_become_sensitive(&before, &after), expected, "{before} to {after}");
        }
    }

    #[test]
    fn secret_value_debug_is_redacted() {
        let value = SecretValue::of(&json!({"a": "hunter2"}));
        assert_eq!(format!("{value:?}"), "SecretValue(not shown)");
        assert_eq!((value.json(), value.content()), (json!({"a": "hunter2"}), None));
        assert_eq!(SecretValue::of(&json!("x")).content().unwrap().as_slice(), b"x");
    }

    #[test]
    fn add_slots_rejects_other_reserved_keys() {
        let mut slots = BTreeSet::new();
        add_slots(&json!({"a": [{"$secret": "file.a/x"}], "b": "$secret"}), &mut slots).unwrap();
        assert_eq!(slots.len(), 1);
        for bad in [
            json!({"$secret": 1}),
            json!([{"$secret": "a", "b": 1}]),
            json!({"x": {"$secret": "a b"}}),
        ] {
            assert_eq!(add_slots(&bad, &mut slots), Err(ReservedKey), "{bad}");
        }
    }
}
