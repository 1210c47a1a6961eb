//! Validated names and identifiers. Clones share their text, because reports and messages clone
//! them often.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use host_access::text::truncate;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::instance_key;

/// Error for a name that breaks the syntax of its kind.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{}` is not a valid {kind}: {rule}", found.escape_debug())]
pub struct NameError {
    /// Expected kind of name.
    pub kind: &'static str,
    /// Syntax rule, for messages.
    pub rule: &'static str,
    /// The given text, cut to 80 characters.
    pub found: String,
}

macro_rules! name_type {
    ($(#[$doc:meta])* $name:ident, $kind:literal, $rule:literal, $check:expr) => {
        $(#[$doc])*
        #[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(Arc<str>);

        impl $name {
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl FromStr for $name {
            type Err = NameError;

            fn from_str(text: &str) -> Result<Self, NameError> {
                let check: fn(&str) -> bool = $check;
                if check(text) {
                    Ok(Self(text.into()))
                } else {
                    Err(NameError { kind: $kind, rule: $rule, found: truncate(text, 80) })
                }
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }

        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.serialize_str(&self.0)
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
            }
        }
    };
}

fn is_lower_case_name(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_lowercase())
        && text.len() <= 63
        && is_word(text, b"")
        && !text.bytes().any(|byte| byte.is_ascii_uppercase())
}

fn is_word(text: &str, more: &[u8]) -> bool {
    text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_' || more.contains(&byte))
}

name_type! {
    /// Name of a resource type and of the module that implements it.
    TypeName, "resource type name", "lower-case letters, digits and `_`, starting with a letter, at most 63 bytes",
    is_lower_case_name
}

name_type! {
    /// Name of a provider and of its options block, unique within the resource type.
    ProviderName, "provider name", "lower-case letters, digits and `_`, starting with a letter, at most 63 bytes",
    is_lower_case_name
}

name_type! {
    /// Name of a resource, unique within its type. The name of an instance ends in its key:
    /// `site["www"]`. The name of a resource in a role starts with the role: `web/vhost`.
    ResourceName, "resource name", "letters, digits, `_`, `-`, `.` and `:`, starting with a letter, digit or `_`, at most 255 bytes",
    |text| {
        let (roles, own) = split_roles(text);
        let (name, _) = split_instance(own);
        let is_name = !name.is_empty() && is_word(name, b"-.:") && !name.starts_with(['-', '.', ':']);
        is_name && text.len() <= 255 && roles.into_iter().chain([own]).all(has_valid_key)
    }
}

/// Splits `web["a"]/tls/key`, the name of a resource in two roles, into the roles `web["a"]` and
/// `tls`, and its own name `key`.
fn split_roles(text: &str) -> (Vec<&str>, &str) {
    let mut roles = Vec::new();
    let mut rest = text;
    if text.contains('/') {
        while let Some((role, after)) = rest.split_at_checked(role_length(rest))
            && !role.is_empty()
            && let Some(after) = after.strip_prefix('/')
        {
            roles.push(role);
            rest = after;
        }
    }
    (roles, rest)
}

/// Returns the length of the role at the start of a text: `web` or `web["a"]`.
fn role_length(text: &str) -> usize {
    let name = text.len()
        - text
            .trim_start_matches(|c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-'))
            .len();
    let Some(key) = text[name..].strip_prefix("[\"") else { return name };
    let mut is_escaped = false;
    let end = key.find(|c| {
        let is_end = c == '"' && !is_escaped;
        is_escaped = c == '\\' && !is_escaped;
        is_end
    });
    end.filter(|end| key[*end..].starts_with("\"]")).map_or(name, |end| name + end + 4)
}

fn has_valid_key(segment: &str) -> bool {
    let (_, key) = split_instance(segment);
    key.is_none_or(|key| instance_key::unescaped(key).is_some_and(|key| !key.is_empty()))
}

impl ResourceName {
    /// Returns true if the name starts with a role.
    pub fn is_in_role(&self) -> bool {
        !split_roles(&self.0).0.is_empty()
    }

    /// Returns true if the name ends in an instance key.
    pub fn is_instance(&self) -> bool {
        self.0.ends_with(']')
    }
}

/// Splits a name from its escaped key. A malformed key stays in the name, which is then invalid.
fn split_instance(text: &str) -> (&str, Option<&str>) {
    let parts = text.strip_suffix("\"]").and_then(|text| text.split_once("[\""));
    parts.map_or((text, None), |(name, key)| (name, Some(key)))
}

name_type! {
    /// Name of a manifest, which owns the objects that its bundles manage on a node.
    OwnerName, "manifest name", "letters, digits, `_`, `-` and `.`, starting with a letter or digit, at most 127 bytes",
    |text| text.starts_with(|c: char| c.is_ascii_alphanumeric()) && text.len() <= 127 && is_word(text, b"-.")
}

name_type! {
    /// Identifier of a sensitive value in its catalog: `file.motd/content`.
    SecretSlot, "secret slot", "letters, digits, `_`, `-`, `.`, `:`, `/` and `#`, at most 512 bytes",
    |text| !text.is_empty() && text.len() <= 512 && is_word(text, b"-.:/#")
}

name_type! {
    /// Name of a node secret, and of the file that holds it.
    SecretName, "secret name", "letters, digits, `_`, `-` and `.`, starting with a letter, digit or `_`, at most 127 bytes",
    |text| !text.is_empty() && text.len() <= 127 && is_word(text, b"-.") && !text.starts_with(['-', '.'])
}

name_type! {
    /// Random identifier of a run: 32 lower-case hex digits.
    RunId, "run id", "32 lower-case hex digits",
    |text| text.len() == 32 && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}

impl SecretSlot {
    /// Returns true if the slot holds a value that an expression reads, and no attribute has.
    pub fn is_input_of_expression(&self) -> bool {
        self.0.split_once('/').is_some_and(|(_, attribute)| attribute.contains('#'))
    }

    /// Returns the resource that the slot belongs to, from the text before the first `/`.
    pub fn resource(&self) -> Option<ResourceId> {
        let (resource, _) = self.0.split_once('/')?;
        if let Some(address) = resource.strip_prefix('#') {
            return from_slot_text(address)?.parse().ok();
        }
        match resource.split_once('#') {
            None => resource.parse().ok(),
            Some((group, key)) => {
                group.parse::<ResourceId>().ok()?.instance(&from_slot_text(key)?).ok()
            }
        }
    }
}

/// Escapes `text` for use in a slot. Each byte that a slot cannot hold becomes `:` and two hex
/// digits.
pub fn slot_text(text: &str) -> String {
    let byte = |byte: u8| match byte {
        b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'_' | b'-' | b'.' => {
            char::from(byte).to_string()
        }
        _ => format!(":{byte:02x}"),
    };
    text.bytes().map(byte).collect()
}

fn from_slot_text(text: &str) -> Option<String> {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.bytes();
    while let Some(byte) = rest.next() {
        bytes.push(match byte {
            b':' => {
                let digits = [rest.next()?, rest.next()?];
                u8::from_str_radix(std::str::from_utf8(&digits).ok()?, 16).ok()?
            }
            byte => byte,
        });
    }
    String::from_utf8(bytes).ok().filter(|key| slot_text(key) == text)
}

/// Type of the addresses of roles, such as `role.web`. No resource has it.
const ROLE_TYPE_NAME: &str = "role";

/// Address of a resource in its catalog: `file.motd`, `file.site["www"]`, or `role.web.file.vhost`
/// for a resource in a role.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ResourceId {
    pub type_name: TypeName,
    pub name: ResourceName,
}

impl ResourceId {
    /// Returns the address of the instance that `for_each` creates for `key`.
    ///
    /// # Errors
    /// If the key is empty or the name would be too long.
    pub fn instance(&self, key: &str) -> Result<Self, NameError> {
        let name = format!("{}[\"{}\"]", self.name, instance_key::escaped(key));
        Ok(Self { type_name: self.type_name.clone(), name: name.parse()? })
    }

    /// Returns the address of the resource with `for_each`, and the key. `None` if this is not an
    /// instance.
    pub fn split_key(&self) -> Option<(Self, String)> {
        let name = self.name.as_str();
        let (_, own) = split_roles(name);
        let (plain, Some(key)) = split_instance(own) else { return None };
        let group = name[..name.len() - own.len() + plain.len()].parse().ok()?;
        Some((
            Self { type_name: self.type_name.clone(), name: group },
            instance_key::unescaped(key)?,
        ))
    }

    /// Returns the address of a role: `role.web`.
    pub fn of_role(name: &str) -> Result<Self, NameError> {
        Ok(Self { type_name: ROLE_TYPE_NAME.parse()?, name: name.parse()? })
    }

    /// Returns true for the address of a role.
    pub fn is_role(&self) -> bool {
        self.type_name.as_str() == ROLE_TYPE_NAME
    }

    /// Returns the address that a resource of a role has in the manifest that uses the role.
    pub fn within(&self, role: &Self) -> Result<Self, NameError> {
        Ok(Self {
            type_name: self.type_name.clone(),
            name: format!("{}/{}", role.name, self.name).parse()?,
        })
    }

    /// Returns the address of the innermost role that contains the resource.
    pub fn role(&self) -> Option<Self> {
        let (roles, _) = split_roles(self.name.as_str());
        Self::of_role(&roles.join("/")).ok()
    }

    /// Returns true if the resource is in this role, or in any of its instances.
    pub fn is_in(&self, role: &Self) -> bool {
        let rest = self.name.as_str().strip_prefix(role.name.as_str());
        rest.is_some_and(|rest| {
            rest.starts_with('/')
                || rest.starts_with('[') && rest[role_length(rest)..].starts_with('/')
        })
    }

    /// Returns the prefix of the resource's secret slots: `file.site#www`.
    pub fn slot_path(&self) -> String {
        let (roles, _) = split_roles(self.name.as_str());
        if roles.iter().any(|role| role.ends_with(']')) {
            return format!("#{}", slot_text(&self.to_string()));
        }
        match self.split_key() {
            None => self.to_string(),
            Some((group, key)) => format!("{group}#{}", slot_text(&key)),
        }
    }

    /// Returns the slot for an attribute of its block `configuration`. `None` if the name is too long.
    pub fn configuration_slot(&self, attribute: &str) -> Option<SecretSlot> {
        format!("{}/configuration/0/{attribute}", self.slot_path()).parse().ok()
    }
}

impl fmt::Display for ResourceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (roles, name) = split_roles(self.name.as_str());
        roles.into_iter().try_for_each(|role| write!(f, "{ROLE_TYPE_NAME}.{role}."))?;
        [self.type_name.as_str(), ".", name].into_iter().try_for_each(|part| f.write_str(part))
    }
}

impl fmt::Debug for ResourceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for ResourceId {
    type Err = NameError;

    fn from_str(text: &str) -> Result<Self, NameError> {
        let mut roles = String::new();
        let mut rest = text;
        while let Some(after) = rest.strip_prefix("role.")
            && let (role, after) = after.split_at(role_length(after))
            && let Some(after) = after.strip_prefix('.')
        {
            roles = format!("{roles}{role}/");
            rest = after;
        }
        let (type_name, name) = rest.split_once('.').ok_or_else(|| NameError {
            kind: "resource address",
            rule: "it must be TYPE.NAME",
            found: truncate(text, 80),
        })?;
        let own: ResourceName = name.parse()?;
        if own.is_in_role() {
            // Each address has one form, and only `role.NAME` names a role in it.
            return Err(NameError {
                kind: "resource name",
                rule: "it cannot contain `/`",
                found: truncate(name, 80),
            });
        }
        let name = if roles.is_empty() { own } else { format!("{roles}{own}").parse()? };
        Ok(Self { type_name: type_name.parse()?, name })
    }
}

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn role_is_part_of_address() {
        let parse = |text: &str| text.parse::<ResourceId>().unwrap();
        for (text, name) in [
            ("role.web.file.vhost", "web/vhost"),
            ("role.web.role.tls.file.key", "web/tls/key"),
            (r#"role.web["a/b.c\"]"].file.site["x/y"]"#, r#"web["a/b.c\"]"]/site["x/y"]"#),
            ("role.web", "web"),
            ("role.web.role.tls", "web/tls"),
        ] {
            let id = parse(text);
            assert_eq!((id.name.as_str(), id.to_string().as_str()), (name, text));
            let slot: SecretSlot = format!("{}/content", id.slot_path()).parse().unwrap();
            assert_eq!(slot.resource(), Some(id));
        }
        let vhost = parse("file.vhost");
        let role = ResourceId::of_role("web").unwrap();
        let instance = role.instance("a").unwrap();
        assert_eq!(vhost.within(&instance).unwrap(), parse(r#"role.web["a"].file.vhost"#));
        assert!(
            vhost.within(&instance).unwrap().is_in(&role)
                && vhost.within(&role).unwrap().is_in(&role)
        );
        assert!(
            !parse("role.web2.file.vhost").is_in(&role) && !parse(r#"file.web["a"]"#).is_in(&role)
        );
        assert_eq!(
            parse(r#"role.web.file.site["x/y"]"#).split_key(),
            Some((parse("role.web.file.site"), "x/y".to_owned()))
        );
        for bad in [
            "role.web.",
            "role..file.a",
            r#"role.web[""].file.a"#,
            r#"role.web["\a"].file.a"#,
            "file.a/b",
            "file.a/b/",
            "file./a",
            "role.a.file.b/c",
        ] {
            assert!(bad.parse::<ResourceId>().is_err(), "{bad}");
        }
    }

    #[test]
    fn names_follow_their_syntax() {
        for good in ["file", "nginx_vhost", "a1"] {
            assert!(good.parse::<TypeName>().is_ok(), "{good}");
        }
        for bad in ["", "File", "1a", "a-b", "ä", &"a".repeat(64)] {
            assert!(bad.parse::<TypeName>().is_err(), "{bad}");
        }
        for good in ["a.b:c", "a/b", "site[\"www\"]", "a.b[\"a/b [\\\"x\\\"]\"]"] {
            assert!(good.parse::<ResourceName>().is_ok(), "{good}");
        }
        let wrong_keys = r#"a[ a[""] ["a"] a["b" a["b"]c a["b"]["c"]"#.split(' ');
        for bad in
            ["", "-a", ".a", "/b", "a/", "a b", "a\n", "a[\"\n\"]"].into_iter().chain(wrong_keys)
        {
            assert!(bad.parse::<ResourceName>().is_err(), "{bad}");
        }
        for bad in ["", ".", "..", "a/b", "-a", ".a", "a b", "a\0", &"a".repeat(128)] {
            assert!(bad.parse::<SecretName>().is_err(), "{bad}");
        }
        let slot =
            |text: &str| text.parse::<SecretSlot>().unwrap().resource().map(|id| id.to_string());
        assert_eq!(slot("file.a.b/content/0"), Some("file.a.b".into()));
        assert_eq!((slot("file.a"), slot("/content")), (None, None));
        assert_eq!("file.a.b".parse::<ResourceId>().unwrap().name.as_str(), "a.b");
        assert!("file".parse::<ResourceId>().is_err());
    }
}
