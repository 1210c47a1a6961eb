//! Attribute `group`: the primary group, by name or by id.

use runtime_sdk::{AccountName, AttributeType, Diagnostic, Type, Value};
use serde::{Deserialize, Serialize};

/// Group by name or by numeric id. A text of digits is an id.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum PrimaryGroup {
    Id(u32),
    Name(AccountName),
}

/// Value as written in a manifest.
#[derive(AttributeType)]
#[attribute(untagged)]
enum RawPrimaryGroup {
    /// Name, or number as text.
    Text(String),
    Number(i64),
}

impl AttributeType for PrimaryGroup {
    fn attribute_type() -> Type {
        RawPrimaryGroup::attribute_type()
    }

    fn from_value(attribute: &str, value: Value) -> Result<Self, Diagnostic> {
        let group = match RawPrimaryGroup::from_value(attribute, value)? {
            RawPrimaryGroup::Number(number) => u32::try_from(number).ok().map(Self::Id),
            RawPrimaryGroup::Text(text)
                if !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit()) =>
            {
                text.parse().ok().map(Self::Id)
            }
            RawPrimaryGroup::Text(text) => Some(Self::Name(AccountName(text))),
        };
        group.filter(Self::is_valid).ok_or_else(|| Self::refusal(attribute))
    }
}

impl PrimaryGroup {
    /// Returns true if a declaration may use this group.
    pub fn is_valid(&self) -> bool {
        match self {
            Self::Id(id) => *id != u32::MAX,
            Self::Name(name) => name.is_valid(),
        }
    }

    /// Returns the error for an invalid group.
    pub fn refusal(attribute: &str) -> Diagnostic {
        Diagnostic::at(
            attribute,
            format!("`{attribute}` is neither the name nor the numeric id of a group"),
        )
        .hint("an id is from 0 to 4294967294; a name begins with a letter or `_`")
    }

    /// Returns the group as host calls and effects name it.
    pub fn text(&self) -> String {
        match self {
            Self::Id(id) => id.to_string(),
            Self::Name(name) => name.0.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn group_is_name_or_id() {
        let parse = |value| PrimaryGroup::from_value("group", value).ok();
        assert_eq!(parse(json!("web")), Some(PrimaryGroup::Name(AccountName("web".into()))));
        assert_eq!(parse(json!("007")), Some(PrimaryGroup::Id(7)));
        assert_eq!(parse(json!(0)), Some(PrimaryGroup::Id(0)));
        for bad in [
            json!(-1),
            json!(4_294_967_295_u32),
            json!("a:b"),
            json!(""),
            json!("4294967295"),
            json!("1a"),
        ] {
            assert_eq!(parse(bad.clone()), None, "{bad}");
        }
    }
}
