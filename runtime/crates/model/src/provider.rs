//! Description of a provider: its resource type, supported systems and options.

use std::fmt;
use std::str::FromStr;

use host_access::text::truncate;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::description::{Attribute, Block, BlockKind, Capability, Description, Selectors};
use super::ids::{ProviderName, TypeName};

/// Description of a provider by its component. docs/authors/full-lifecycle.md explains each part.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ProviderDescription {
    /// Resource type that it implements.
    pub type_name: TypeName,
    /// Name, unique among the providers of that type.
    pub name: ProviderName,
    /// Schema version of its options, from 1.
    pub schema_version: u32,
    /// One sentence about the tool that it uses.
    pub summary: String,
    /// Supported systems.
    pub systems: Vec<System>,
    /// Further conditions on the running node.
    pub conditions: Vec<Condition>,
    /// Options, in the provider's order.
    pub options: Vec<Attribute>,
    /// Permissions that the provider requests.
    pub capabilities: Vec<Capability>,
}

impl ProviderDescription {
    /// Returns the name of its module in policy: `TYPE_NAME`.
    pub fn module_name(&self) -> Result<TypeName, super::ids::NameError> {
        module_name(&self.type_name, &self.name)
    }

    /// Returns its options as the description of a resource type, for code that reads such
    /// descriptions.
    ///
    /// # Panics
    /// If the module name is too long. Loading rejects such a provider.
    pub fn options_as_type(&self) -> Description {
        Description {
            type_name: self.module_name().expect("loading rejects a longer name"),
            schema_version: self.schema_version,
            summary: self.summary.clone(),
            attributes: self.options.clone(),
            blocks: Vec::new(),
            outputs: Vec::new(),
            ensure: None,
            capabilities: self.capabilities.clone(),
            selectors: Selectors::default(),
            has_providers: false,
            holds_data: false,
            rights: Box::default(),
            server: None,
        }
    }

    /// Returns the description of its options block.
    pub fn block(&self) -> Block {
        Block {
            name: self.name.to_string(),
            kind: BlockKind::Single,
            required: false,
            attributes: self.options.clone(),
            doc: format!("Options of the provider `{}`.", self.name),
        }
    }
}

/// Returns the name of a provider's module, for example `package_apt`.
pub fn module_name(
    type_name: &TypeName,
    provider: &ProviderName,
) -> Result<TypeName, super::ids::NameError> {
    format!("{type_name}_{provider}").parse()
}

/// Wildcard for any system.
pub const ANY_SYSTEM: &str = "*";

/// Operating system that a provider supports.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct System {
    /// `ID` from os-release, or [`ANY_SYSTEM`].
    pub id: String,
    /// Supported values of `VERSION_ID`. Empty for any.
    pub versions: Vec<String>,
}

/// Condition on the running node.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Condition {
    /// `init:NAME`: the node runs this init system.
    Init(String),
}

/// Error for text that is not a [`Condition`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid condition `{}`: write `init:` and the name of an init system", found.escape_debug())]
pub struct ConditionError {
    /// The given text, cut to 80 characters.
    pub found: String,
}

impl Condition {
    /// Describes the condition for messages: "systemd as the init system".
    pub fn needs(&self) -> String {
        match self {
            Self::Init(name) => format!("{name} as the init system"),
        }
    }
}

impl FromStr for Condition {
    type Err = ConditionError;

    fn from_str(text: &str) -> Result<Self, ConditionError> {
        let is_word = |name: &&str| {
            (1..=63).contains(&name.len())
                && name.bytes().all(|b| matches!(b, b'a'..=b'z' | b'0'..=b'9' | b'_' | b'-' | b'.'))
        };
        let name = text.strip_prefix("init:").filter(is_word);
        name.map(|name| Self::Init(name.to_owned()))
            .ok_or_else(|| ConditionError { found: truncate(text, 80) })
    }
}

impl fmt::Display for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Init(name) => write!(f, "init:{name}"),
        }
    }
}

impl Serialize for Condition {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Condition {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn condition_parses_init_system() {
        let condition: Condition = "init:systemd".parse().unwrap();
        assert_eq!(
            (condition.to_string().as_str(), condition.needs().as_str()),
            ("init:systemd", "systemd as the init system")
        );
        for bad in [
            "",
            "init:",
            "init",
            "systemd",
            "init:a b",
            "init:A",
            "kernel:6",
            &format!("init:{}", "a".repeat(64)),
        ] {
            assert!(bad.parse::<Condition>().is_err(), "{bad}");
        }
    }

    #[test]
    fn module_name_joins_type_and_provider() {
        let name =
            |provider: &str| module_name(&"package".parse().unwrap(), &provider.parse().unwrap());
        assert_eq!(name("apt").unwrap().as_str(), "package_apt");
        assert!(name(&"a".repeat(60)).is_err(), "too long for one name");
    }
}
