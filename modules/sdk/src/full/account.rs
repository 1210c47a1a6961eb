//! Names and ids of users and groups in declarations. They follow the grammar of the host's
//! `accounts` interface, so that every value that compiles can be created.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::attribute_type::refusal;
use crate::{AttributeType, Diagnostic, HostCall as _, NodeResult, Type, accounts};

/// Maximum length of a name, in bytes.
const MAX_NAME_BYTES: usize = 32;

/// Largest id. The system uses the next number for "leave unchanged".
const MAX_ID: u32 = u32::MAX - 1;

/// The name of a user or group.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct AccountName(pub String);

impl AccountName {
    /// Returns true if an account can be created with this name.
    pub fn is_valid(&self) -> bool {
        let stem = self.0.strip_suffix('$').unwrap_or(&self.0);
        let begins = stem.starts_with(|first: char| first.is_ascii_alphabetic() || first == '_');
        let is_part = |byte: u8| byte.is_ascii_alphanumeric() || b"_.-".contains(&byte);
        begins && stem.bytes().all(is_part) && self.0.len() <= MAX_NAME_BYTES
    }

    /// Returns the reason why nothing can run as this user: the node does not have it. For
    /// [`StateType::obstacle`](crate::StateType::obstacle). Needs the capability `accounts.read`.
    ///
    /// # Errors
    /// If the accounts cannot be read.
    pub fn obstacle(&self) -> NodeResult<Option<String>> {
        let found = accounts::read_user(&self.0).before_change("look up the user")?;
        Ok(found.is_none().then(|| format!("the user `{}` does not exist", self.0)))
    }

    /// Returns the error for an invalid name.
    pub fn refusal(attribute: &str) -> Diagnostic {
        Diagnostic::at(attribute, format!("`{attribute}` is not a valid user or group name"))
            .hint("use letters, digits, `_`, `.` and `-`, starting with a letter or `_`, at most 32 characters")
    }
}

impl AttributeType for AccountName {
    fn attribute_type() -> Type {
        Type::String
    }

    fn from_value(attribute: &str, value: Value) -> Result<Self, Diagnostic> {
        let name = Self(String::from_value(attribute, value)?);
        if name.is_valid() { Ok(name) } else { Err(Self::refusal(attribute)) }
    }
}

/// A numeric id of a user or group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct AccountId(pub u32);

impl AccountId {
    /// Returns true if an account can be created with this id. 0 (the superuser) and 4294967295
    /// (which means "leave unchanged") are not valid.
    pub fn is_valid(self) -> bool {
        (1..=MAX_ID).contains(&self.0)
    }

    /// Returns the error for an invalid id.
    pub fn refusal(attribute: &str) -> Diagnostic {
        Diagnostic::at(attribute, format!("`{attribute}` is not a valid user or group id"))
            .hint("use a number from 1 to 4294967294")
    }
}

impl AttributeType for AccountId {
    fn attribute_type() -> Type {
        Type::Integer
    }

    fn from_value(attribute: &str, value: Value) -> Result<Self, Diagnostic> {
        let number = value.as_i64().ok_or_else(|| refusal::<Self>(attribute, &value))?;
        match u32::try_from(number).map(Self) {
            Ok(id) if id.is_valid() => Ok(id),
            _ => Err(Self::refusal(attribute)),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn account_names_match_tool_grammar() {
        for good in ["root", "_apt", "systemd-network", "web.2", "HOST$"] {
            assert!(AccountName::from_value("name", json!(good)).is_ok(), "{good}");
        }
        for bad in [
            "",
            "-r",
            "a:b",
            "a\nb",
            "a b",
            "0",
            "1a",
            "a,b",
            "a$b",
            "$",
            ".a",
            "ä",
            &"a".repeat(33),
        ] {
            let error = AccountName::from_value("name", json!(bad)).unwrap_err();
            assert_eq!(error.attribute.as_deref(), Some("name"), "{bad}");
        }
    }

    #[test]
    fn account_id_rejects_superuser() {
        assert_eq!(AccountId::from_value("uid", json!(1)), Ok(AccountId(1)));
        assert_eq!(
            AccountId::from_value("uid", json!(4_294_967_294_u32)),
            Ok(AccountId(4_294_967_294))
        );
        for bad in [json!(0), json!(-1), json!(4_294_967_295_u32), json!("7"), json!(1.5)] {
            assert!(AccountId::from_value("uid", bad.clone()).is_err(), "{bad}");
        }
    }
}
