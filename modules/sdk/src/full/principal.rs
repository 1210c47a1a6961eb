//! Owners and groups, by name or by numeric id. The node looks names up.
use serde::{Deserialize, Serialize};

use crate::node::{HostCall as _, NodeResult, unchanged};
use crate::{AttributeType, DefinitionResult, Diagnostic, HostError, Type, Value, accounts};

/// Maximum length of a name, in bytes. No system allows longer names.
const MAX_NAME_BYTES: usize = 256;

/// A user or a group. A name that consists only of digits is an id.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Principal {
    /// A numeric id.
    Id(u32),
    /// A name.
    Name(String),
}

/// The forms that a manifest accepts.
#[derive(runtime_sdk_derive::AttributeType)]
#[attribute(untagged)]
enum RawPrincipal {
    /// A name, or a number as text.
    Text(String),
    /// A number.
    Number(i64),
}

impl AttributeType for Principal {
    fn attribute_type() -> Type {
        RawPrincipal::attribute_type()
    }

    fn from_value(attribute: &str, value: Value) -> Result<Self, Diagnostic> {
        Self::from_raw(attribute, RawPrincipal::from_value(attribute, value)?)
    }
}

impl Principal {
    /// Converts the value of the attribute `attribute`.
    fn from_raw(attribute: &str, written: RawPrincipal) -> Result<Self, Diagnostic> {
        let principal = match written {
            RawPrincipal::Number(number) => parse_id(number.to_string().as_str()),
            RawPrincipal::Text(text) if is_number(&text) => parse_id(&text),
            RawPrincipal::Text(text) => Some(Self::Name(text)),
        };
        match principal {
            Some(principal) if principal.is_valid() => Ok(principal),
            _ => Err(Self::refusal(attribute)),
        }
    }

    /// Returns true if a declaration can contain this principal.
    pub fn is_valid(&self) -> bool {
        match self {
            // The largest id means "leave unchanged" in system calls.
            Self::Id(id) => *id != u32::MAX,
            Self::Name(name) => is_name(name) && !is_number(name),
        }
    }

    /// Fails if `attribute` is set to a principal that is not valid.
    pub fn check(attribute: &str, principal: Option<&Self>) -> DefinitionResult<()> {
        if principal.is_none_or(Self::is_valid) {
            Ok(())
        } else {
            Err(Self::refusal(attribute).into())
        }
    }

    /// Returns the numeric id of the user on this node. Fails if the user does not exist.
    /// `attribute` is the attribute that contains the name.
    pub fn find_user(&self, attribute: &str) -> NodeResult<u32> {
        self.look_up_user(attribute)?.ok_or_else(|| unchanged(Self::unknown(attribute, "user")))
    }

    /// Returns the numeric id of the group on this node. Fails if the group does not exist.
    /// `attribute` is the attribute that contains the name.
    pub fn find_group(&self, attribute: &str) -> NodeResult<u32> {
        self.look_up_group(attribute)?.ok_or_else(|| unchanged(Self::unknown(attribute, "group")))
    }

    /// Returns the numeric id of the user, or `None` if the user does not exist yet. In a plan,
    /// another resource may still create it.
    pub fn look_up_user(&self, attribute: &str) -> NodeResult<Option<u32>> {
        self.look_up(attribute, accounts::find_user)
    }

    /// Returns the numeric id of the group, or `None` if the group does not exist yet.
    pub fn look_up_group(&self, attribute: &str) -> NodeResult<Option<u32>> {
        self.look_up(attribute, accounts::find_group)
    }

    fn look_up(
        &self,
        attribute: &str,
        find: impl Fn(&str) -> Result<Option<u32>, HostError>,
    ) -> NodeResult<Option<u32>> {
        match self {
            Self::Id(id) => Ok(Some(*id)),
            Self::Name(name) => find(name).before_change(&format!("look up `{attribute}`")),
        }
    }

    /// Returns the error for a name that does not exist on this node. `what` is `user` or `group`.
    pub fn unknown(attribute: &str, what: &str) -> Diagnostic {
        Diagnostic::at(
            attribute,
            format!("the {what} in `{attribute}` does not exist on this node"),
        )
        .hint(format!("create the {what} before this resource, or use a numeric id"))
    }

    /// Returns the error for an invalid principal.
    pub fn refusal(attribute: &str) -> Diagnostic {
        Diagnostic::at(attribute, format!("`{attribute}` is not a valid name or numeric id"))
            .hint("use one name or one id, such as `www-data` or `33`; for `USER:GROUP`, set `owner` and `group` separately")
    }
}

fn parse_id(digits: &str) -> Option<Principal> {
    digits.parse().ok().map(Principal::Id)
}

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

fn is_name(name: &str) -> bool {
    let is_bad = |c: char| c.is_control() || matches!(c, ':' | '/' | ',');
    !name.is_empty()
        && name.len() <= MAX_NAME_BYTES
        && name.trim() == name
        && !name.starts_with('-')
        && !name.contains(is_bad)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::LifecycleError;

    fn parse(json: &str) -> Option<Principal> {
        Principal::from_value("owner", serde_json::from_str(json).unwrap()).ok()
    }

    #[test]
    fn digits_are_parsed_as_id() {
        assert_eq!(parse(r#""root""#), Some(Principal::Name("root".into())));
        assert_eq!(parse(r#""0""#), Some(Principal::Id(0)));
        assert_eq!(parse("1000"), Some(Principal::Id(1000)));
        assert_eq!(parse(r#""1000""#), parse("1000"));
        assert_eq!(parse(r#""00""#), parse("0"));
        assert_eq!(
            parse(r#""EXAMPLE\\domain users""#),
            Some(Principal::Name(r"EXAMPLE\domain users".into()))
        );
    }

    #[test]
    fn invalid_names_and_ids_are_rejected() {
        for wrong in [
            "-1",
            "4294967295",
            "4294967296",
            r#""4294967295""#,
            r#""""#,
            r#""a:b""#,
            r#"" a""#,
            r#""-a""#,
            r#""a\n""#,
        ] {
            assert_eq!(parse(wrong), None, "{wrong}");
        }
        assert_eq!(parse(&format!("\"{}\"", "a".repeat(257))), None);
        assert!(
            !Principal::Name("7".into()).is_valid(),
            "a name of digits has another canonical form"
        );
    }

    #[test]
    fn only_names_are_looked_up() {
        let find = |name: &str| if name == "root" { Ok(Some(0)) } else { Ok(None) };
        assert_eq!(Principal::Id(7).look_up("owner", find).unwrap(), Some(7));
        assert_eq!(Principal::Name("root".into()).look_up("owner", find).unwrap(), Some(0));
        assert_eq!(Principal::Name("nobody".into()).look_up("group", find).unwrap(), None);
        let unknown = Principal::unknown("group", "group");
        assert_eq!(unknown.attribute.as_deref(), Some("group"));
        assert_eq!(unknown.message, "the group in `group` does not exist on this node");
    }

    #[test]
    fn denied_lookup_is_not_unknown_account() {
        let find = |_: &str| Err(HostError::Denied("no rule".into()));
        let error = Principal::Name("root".into()).look_up("owner", find).unwrap_err();
        assert!(matches!(error, LifecycleError::Denied(_)));
    }
}
