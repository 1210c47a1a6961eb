//! Description of a resource type by its module: attributes, child blocks, outputs, capabilities,
//! selectors.

mod attribute_type;
mod text_form;

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

pub use self::attribute_type::{
    AttributeType, InvalidTypeError, holds_reserved_key, is_secret_slot,
};
pub use self::text_form::TextForm;
use super::ids::TypeName;
use super::kind::RedactedJson;

/// Description of a resource type by its module. docs/authors/full-lifecycle.md explains each part.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Description {
    pub type_name: TypeName,
    /// Schema version of its desired state, from 1.
    pub schema_version: u32,
    /// One sentence about the objects that it manages.
    pub summary: String,
    /// Attributes, in the module's order.
    pub attributes: Vec<Attribute>,
    /// Child blocks, in the module's order.
    pub blocks: Vec<Block>,
    /// Values that other resources can read after the resource was applied.
    pub outputs: Vec<Output>,
    /// Values of `ensure`, if the type has that attribute.
    pub ensure: Option<Ensure>,
    /// Permissions that the module requests.
    pub capabilities: Vec<Capability>,
    /// Rules for replacing an object.
    pub selectors: Selectors,
    /// True if a provider does the work on the node.
    pub has_providers: bool,
    /// True if only `ensure = "absent"` deletes an object, because it holds data.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub holds_data: bool,
    /// Attributes that give access, such as `superuser`.
    #[serde(default, skip_serializing_if = "<[_]>::is_empty")]
    pub rights: Box<[String]>,
    /// Attribute of the block `configuration` with the only server that a resource may reach.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server: Option<Box<str>>,
}

/// Value of `ensure` for an object that does not exist.
pub const ABSENT: &str = "absent";

/// Name of the child block that a manifest can set once for all resources of a type.
pub const CONFIGURATION_BLOCK: &str = "configuration";

impl Description {
    /// Returns the attributes that name the object.
    pub fn naming_attributes(&self) -> impl Iterator<Item = &Attribute> {
        self.attributes.iter().filter(|attribute| attribute.names_object())
    }

    /// Returns true if this attribute of the block `configuration` says where an object is. Others
    /// are credentials, for example.
    pub fn is_location_attribute(&self, name: &str) -> bool {
        let is_identity = |attribute: &Attribute| attribute.name == name && attribute.identity;
        self.selectors.configuration.iter().any(|selected| selected == name)
            || self.attributes_of(Some(CONFIGURATION_BLOCK)).iter().any(is_identity)
    }

    /// Returns true if two states differ in an identity attribute of the block `configuration`, such as the server, and no
    /// rule moves the object there.
    pub fn has_other_place(&self, last: &Json, desired: &Json) -> bool {
        self.attributes_of(Some(CONFIGURATION_BLOCK)).iter().any(
            |Attribute { name, identity, .. }| {
                let is_place = self.server.as_deref() == Some(name)
                    || (*identity && !self.selectors.configuration.contains(name));
                is_place && last[CONFIGURATION_BLOCK][name] != desired[CONFIGURATION_BLOCK][name]
            },
        )
    }

    /// Returns true if an attribute has this role.
    pub fn has_role(&self, role: Role) -> bool {
        self.attributes.iter().any(|attribute| attribute.role == Some(role))
    }

    /// Returns true if `ensure = "absent"` deletes an object of the type.
    pub fn can_delete(&self) -> bool {
        self.ensure.iter().any(|ensure| ensure.values.iter().any(|(value, _)| value == ABSENT))
    }

    /// Returns the attribute with this canonical name or alias.
    pub fn attribute(&self, name: &str) -> Option<&Attribute> {
        find_attribute(&self.attributes, name)
    }

    /// Returns the attributes of the child block with this name. `None` returns the type's own
    /// attributes.
    pub fn attributes_of(&self, block: Option<&str>) -> &[Attribute] {
        match block {
            None => &self.attributes,
            Some(name) => self.block(name).map_or(&[], |block| &block.attributes),
        }
    }

    pub fn block(&self, name: &str) -> Option<&Block> {
        self.blocks.iter().find(|block| block.name == name)
    }

    pub fn output(&self, name: &str) -> Option<&Output> {
        self.outputs.iter().find(|output| output.name == name)
    }

    /// Returns all names and aliases of its attributes.
    pub fn spellings(&self) -> BTreeSet<&str> {
        self.attributes.iter().flat_map(Attribute::spellings).collect()
    }
}

/// Returns all names and aliases that a message may suggest. Destructive attributes are left out.
pub fn suggestible_names(attributes: &[Attribute]) -> BTreeSet<&str> {
    attributes
        .iter()
        .filter(|attribute| !attribute.destructive)
        .flat_map(Attribute::spellings)
        .collect()
}

/// Returns the attribute with this canonical name or alias.
pub fn find_attribute<'a>(attributes: &'a [Attribute], name: &str) -> Option<&'a Attribute> {
    attributes.iter().find(|attribute| attribute.spellings().any(|spelling| spelling == name))
}

/// Attribute of a resource type. Debug output does not show the default value.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Attribute {
    /// Canonical name.
    pub name: String,
    /// Other names that manifests may use.
    pub aliases: Vec<String>,
    #[serde(rename = "type")]
    pub attribute_type: AttributeType,
    /// True if a declaration must set it.
    pub required: bool,
    /// True if `null` is allowed. It means the same as leaving the attribute out.
    pub nullable: bool,
    /// True if its values are always sensitive.
    pub sensitive: bool,
    /// True if other resources may read it.
    pub exported: bool,
    /// True if it identifies the object. Its value must be known on the controller.
    pub identity: bool,
    /// True if it names a file beneath the manifest's directory. Its value must be known on the
    /// controller.
    pub source: bool,
    /// True if it can delete something undeclared. Messages never suggest such an attribute.
    pub destructive: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<Role>,
    /// Default value, for documentation.
    pub default: Option<Json>,
    /// The attribute flagged `source` that this one is the checksum of.
    pub checksum_of: Option<String>,
    /// Advice on what to write instead, if manifests should no longer set it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deprecated: Option<String>,
    /// Documentation, one or more sentences.
    pub doc: String,
}

/// Meaning of an attribute for the host. The contract describes each.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Role {
    Owner,
    Group,
    Mode,
    Content,
    LinkTarget,
    Entries,
    Purge,
    Home,
    NeededUser,
    NeededGroup,
    NeededPath,
}

impl Attribute {
    /// Returns true if the object cannot be found without the attribute.
    pub fn names_object(&self) -> bool {
        self.identity && self.required
    }
}

/// A child block of a resource type.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Block {
    /// Name, unique among attributes and blocks.
    pub name: String,
    pub kind: BlockKind,
    /// True if at least one block is required.
    pub required: bool,
    pub attributes: Vec<Attribute>,
    /// Documentation, one or more sentences.
    pub doc: String,
}

impl Block {
    /// Returns the attribute with this canonical name or alias.
    pub fn attribute(&self, name: &str) -> Option<&Attribute> {
        find_attribute(&self.attributes, name)
    }

    /// Returns the syntax of the block for messages: `vhost "LABEL" { … }`.
    pub fn written(&self) -> String {
        match self.kind {
            BlockKind::Labelled => format!("{} \"LABEL\" {{ … }}", self.name),
            BlockKind::Single | BlockKind::Repeated => format!("{} {{ … }}", self.name),
        }
    }
}

/// Maximum number of child blocks of a resource.
pub const MAX_CHILD_BLOCKS: usize = 1_000;

/// Maximum length of a child block's label, in bytes.
pub const MAX_LABEL_BYTES: usize = 255;

/// Rule for labels, for messages.
pub const LABEL_RULE: &str = "a label is text of 1 to 255 bytes without control characters";

/// Returns true if `text` is a valid label of a child block.
pub fn is_label(text: &str) -> bool {
    (1..=MAX_LABEL_BYTES).contains(&text.len())
        && !text.chars().any(host_access::text::needs_escape)
}

/// Number of times that a child block may occur, and presence of a label.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum BlockKind {
    /// At most once, without a label.
    Single,
    /// Any number of times, without labels.
    Repeated,
    /// Any number of times, each with a unique label.
    Labelled,
}

/// Value that is known once a resource was applied.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Output {
    /// Name, unique among attributes, blocks and outputs.
    pub name: String,
    #[serde(rename = "type")]
    pub output_type: AttributeType,
    /// True if the value is sensitive.
    pub sensitive: bool,
    /// Documentation, one or more sentences.
    pub doc: String,
}

/// Error for a value that an attribute does not accept. It does not contain the value.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AttributeMismatch {
    /// Null, where null is not allowed.
    #[error("`{attribute}` may not be null")]
    Null { attribute: String },
    /// Value of another type.
    #[error("`{attribute}` must be {expected}, not {found}")]
    Type {
        attribute: String,
        /// Type of the attribute, for messages.
        expected: String,
        /// Kind of the given value, for messages.
        found: String,
    },
}

impl fmt::Debug for Attribute {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let flags = [
            (self.required, "required"),
            (self.nullable, "nullable"),
            (self.sensitive, "sensitive"),
            (self.exported, "exported"),
            (self.identity, "identity"),
            (self.source, "source"),
            (self.destructive, "destructive"),
        ];
        let flags: Vec<&str> =
            flags.into_iter().filter(|(set, _)| *set).map(|(_, word)| word).collect();
        f.debug_struct("Attribute")
            .field("name", &self.name)
            .field("aliases", &self.aliases)
            .field("attribute_type", &self.attribute_type)
            .field("flags", &flags)
            .field("default", &self.default.as_ref().map(RedactedJson))
            .field("checksum_of", &self.checksum_of)
            .finish_non_exhaustive()
    }
}

impl Attribute {
    /// Returns its name and aliases.
    pub fn spellings(&self) -> impl Iterator<Item = &str> {
        std::iter::once(&self.name).chain(&self.aliases).map(String::as_str)
    }

    /// Returns the value as modules receive it. `None` for null where null means omitted.
    ///
    /// # Errors
    /// If the value does not have the attribute's type. Values are never converted.
    pub fn check(&self, value: Json) -> Result<Option<Json>, AttributeMismatch> {
        if value.is_null() && self.nullable {
            return Ok(None);
        }
        if value.is_null() && !self.attribute_type.accepts(&value) {
            return Err(AttributeMismatch::Null { attribute: self.name.clone() });
        }
        if !self.attribute_type.accepts(&value) {
            let expected = self.attribute_type.to_string();
            return Err(AttributeMismatch::Type {
                attribute: self.name.clone(),
                expected,
                found: self.attribute_type.found(&value),
            });
        }
        Ok(Some(value))
    }
}

/// Values of the attribute `ensure`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Ensure {
    /// Canonical values, each with its meaning.
    pub values: Vec<(String, String)>,
    /// Aliases, each with its canonical value.
    pub aliases: Vec<(String, String)>,
    /// Value if `ensure` is left out.
    pub default: Option<String>,
}

/// Permission that a module requests.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Capability {
    /// Host interface, for example `files`.
    pub interface: String,
    /// Action on the interface, for example `write`.
    pub action: String,
    /// Objects that it applies to. For `files`, an absolute path with `*` and `**`.
    pub scope: String,
    /// Justification, for the administrator of the node.
    pub reason: String,
    /// Arguments and other inputs of the program in `scope`. `None` requests any arguments.
    pub program: Option<ProgramRequest>,
}

/// Everything that a requested program gets besides its path, in the patterns of policy.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ProgramRequest {
    pub arguments: Vec<String>,
    pub environment: Vec<String>,
    /// Working directories.
    pub directories: Vec<String>,
    /// Empty for the user of the run.
    pub users: Vec<String>,
    pub stdin: bool,
    /// Directories that the confined program writes.
    pub writes: Vec<String>,
    pub unconfined: bool,
}

/// Returns true if `name` is the attribute `outer`, or a part of it, such as `tags.zone`.
pub fn is_within(name: &str, outer: &str) -> bool {
    name.strip_prefix(outer).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

/// Rules for replacing an object.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Selectors {
    /// Attributes that the module's `equal` compares.
    pub equality: Vec<String>,
    /// Attributes whose change always replaces the object.
    pub replace: Vec<String>,
    /// Attributes whose change may replace the object.
    pub replace_when: Vec<String>,
    /// Attributes of the block `configuration` whose change replaces the object.
    pub configuration: Vec<String>,
    /// Outputs whose drift may replace the object.
    pub drift: Vec<String>,
    /// Output with the immutable id of the object.
    pub stable_id: Option<String>,
}

impl Selectors {
    /// Returns true if a change of this attribute or output can replace the object. Attributes of
    /// the block `configuration` have its name in front: `configuration.server`.
    pub fn replaces(&self, name: &str) -> bool {
        let configured =
            name.strip_prefix(CONFIGURATION_BLOCK).and_then(|rest| rest.strip_prefix('.'));
        let is_listed =
            |names: &[String], name: &str| names.iter().any(|listed| is_within(listed, name));
        match configured {
            Some(name) => is_listed(&self.configuration, name),
            None => [&self.replace, &self.replace_when, &self.drift]
                .iter()
                .any(|names| is_listed(names, name)),
        }
    }

    /// Returns true if a change can replace the object.
    pub fn can_replace(&self) -> bool {
        !(self.replace.is_empty()
            && self.replace_when.is_empty()
            && self.configuration.is_empty()
            && self.drift.is_empty())
    }
}

/// Returns the text of a declared type, or `None` for the bytes of any other module.
pub fn declared_text(bytes: &[u8]) -> Option<&str> {
    str::from_utf8(bytes).ok().filter(|text| !text.contains('\0') && text.contains("type"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn attribute(attribute_type: &str, nullable: bool) -> Attribute {
        let json = json!({
            "name": "a", "aliases": [], "type": attribute_type, "required": false, "nullable": nullable, "sensitive": false,
            "exported": false, "identity": false, "source": false, "destructive": false, "default": "hush", "checksum_of": null, "doc": "",
        });
        serde_json::from_value(json).unwrap()
    }

    #[test]
    fn null_means_omitted_if_nullable() {
        assert_eq!(attribute("string", true).check(Json::Null), Ok(None));
        assert_eq!(attribute("any", true).check(Json::Null), Ok(None));
        assert_eq!(attribute("any", false).check(Json::Null), Ok(Some(Json::Null)));
        assert_eq!(
            attribute("string", false).check(Json::Null),
            Err(AttributeMismatch::Null { attribute: "a".into() })
        );
    }

    #[test]
    fn messages_and_debug_hide_values() {
        let attribute = attribute("integer", false);
        let error = attribute.check(json!("hush")).unwrap_err();
        assert_eq!(error.to_string(), "`a` must be integer, not a string");
        let debug = format!("{attribute:?} {error:?}");
        assert!(!debug.contains("hush") && debug.contains("default: Some(a string)"), "{debug}");
    }

    #[test]
    fn labels_allow_only_printable_text() {
        assert!(is_label("www.example.org") && is_label(&"a".repeat(MAX_LABEL_BYTES)));
        for bad in ["", "a\nb", "\u{202e}", &"a".repeat(MAX_LABEL_BYTES + 1)] {
            assert!(!is_label(bad), "{bad:?}");
        }
    }
}
