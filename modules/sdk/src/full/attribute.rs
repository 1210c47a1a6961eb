//! Descriptors of attributes, built by chaining:
//! `Attribute::string("path").required().identity().doc("…")`.

use serde_json::{Value, json};

use crate::attribute_type::AttributeType;
use crate::bindings::exports::runtime::module::definition as wit;
use crate::ensure::{Ensure, Vocabulary};
use crate::values::secret_slot;

const ORIGIN_PATTERN: &str = "https?://[^/]+/?";

pub(crate) const ORIGIN_FORMAT: &str = "a URL without a path, such as `https://git.example.org`";

/// The type of an attribute's value. The host checks values against it and never coerces them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Type {
    /// Text.
    String,
    /// An integer from -2^53 to 2^53.
    Integer,
    /// Any number.
    Number,
    /// True or false.
    Boolean,
    /// Any value.
    Any,
    /// The address of another resource.
    Resource,
    /// The server of a type for an API, such as `https://git.example.org`. See [`Origin`](crate::simple::Origin).
    Origin,
    /// A list of values of one type.
    List(Box<Type>),
    /// A map from names to values of one type.
    Map(Box<Type>),
    /// One of several types.
    Union(Vec<Type>),
    /// One of these words.
    Enum(Vec<String>),
    /// Text in a certain format. The host checks every value, including sensitive values that the
    /// module never sees.
    Text {
        /// A regular expression that must match the whole text.
        pattern: String,
        /// Description of the format for the reader, such as "a crypt(5) hash".
        is: String,
    },
}

impl Type {
    /// Returns a type that accepts only these words.
    pub fn words(words: &[&str]) -> Self {
        Self::Enum(words.iter().map(|word| (*word).to_owned()).collect())
    }

    /// Returns a type for text in a certain format. `pattern` is a regular expression that must
    /// match the whole text. `is` describes the format.
    pub fn text(pattern: &str, is: &str) -> Self {
        Self::Text { pattern: pattern.to_owned(), is: is.to_owned() }
    }

    /// Returns true if the host accepts the value for this type. The slot of a sensitive value
    /// matches every type. This function does not check patterns: it accepts any text for
    /// `Type::Text`.
    pub fn accepts(&self, value: &Value) -> bool {
        match self {
            Self::Any => true,
            _ if secret_slot(value).is_some() => true,
            Self::String | Self::Origin | Self::Text { .. } => value.is_string(),
            Self::Integer => value.as_i64().is_some(),
            Self::Number => value.is_number(),
            Self::Boolean => value.is_boolean(),
            Self::Resource => value.as_str().is_some_and(|text| text.split_once('.').is_some()),
            Self::List(item) => {
                value.as_array().is_some_and(|items| items.iter().all(|value| item.accepts(value)))
            }
            Self::Map(item) => value
                .as_object()
                .is_some_and(|fields| fields.values().all(|value| item.accepts(value))),
            Self::Union(types) => types.iter().any(|kind| kind.accepts(value)),
            Self::Enum(words) => {
                value.as_str().is_some_and(|text| words.iter().any(|word| word == text))
            }
        }
    }

    pub(crate) fn json(&self) -> Value {
        match self {
            Self::String => json!("string"),
            Self::Integer => json!("integer"),
            Self::Number => json!("number"),
            Self::Boolean => json!("boolean"),
            Self::Any => json!("any"),
            Self::Resource => json!("resource"),
            Self::Origin => Self::text(ORIGIN_PATTERN, ORIGIN_FORMAT).json(),
            Self::List(item) => json!({ "list": item.json() }),
            Self::Map(item) => json!({ "map": item.json() }),
            Self::Union(types) => {
                json!({ "union": types.iter().map(Self::json).collect::<Vec<_>>() })
            }
            Self::Enum(words) => json!({ "enum": words }),
            Self::Text { pattern, is } => json!({ "text": { "pattern": pattern, "is": is } }),
        }
    }
}

/// The part of a resource that a field of a simple type stands for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FieldRole {
    Attribute,
    Configuration,
    Output,
}

/// One attribute of a resource type.
#[derive(Debug, Clone, PartialEq)]
#[must_use = "an attribute has no effect until `attributes` returns it"]
pub struct Attribute {
    name: String,
    aliases: Vec<String>,
    kind: Type,
    pub(crate) field_role: FieldRole,
    flags: wit::AttributeFlags,
    default: Option<Value>,
    role: Option<crate::Role>,
    checksum_of: Option<String>,
    deprecated: Option<String>,
    doc: String,
}

impl Attribute {
    /// Creates an attribute of this type.
    pub fn new(name: &str, kind: Type) -> Self {
        let (field_role, flags) = match kind {
            Type::Origin => (FieldRole::Configuration, wit::AttributeFlags::IDENTITY),
            _ => (FieldRole::Attribute, wit::AttributeFlags::empty()),
        };
        Self {
            name: name.into(),
            aliases: Vec::new(),
            kind,
            field_role,
            flags,
            default: None,
            role: None,
            checksum_of: None,
            deprecated: None,
            doc: String::new(),
        }
    }

    /// Creates an attribute whose value is read as a `T`. It is flagged as sensitive if `T` can
    /// contain a sensitive value ([`Sensitive`](crate::Sensitive)).
    pub fn of<T: AttributeType>(name: &str) -> Self {
        let attribute = Self::new(name, T::attribute_type());
        if T::is_sensitive() { attribute.sensitive() } else { attribute }
    }

    /// Creates an attribute for text.
    pub fn string(name: &str) -> Self {
        Self::new(name, Type::String)
    }

    /// Creates an attribute for an integer.
    pub fn integer(name: &str) -> Self {
        Self::new(name, Type::Integer)
    }

    /// Creates an attribute that is true or false.
    pub fn boolean(name: &str) -> Self {
        Self::new(name, Type::Boolean)
    }

    /// Creates the attribute `ensure`, with the words and the default of `E`.
    pub fn ensure<E: Ensure>() -> Self {
        let Vocabulary { words, aliases, default, nullable } = E::VOCABULARY;
        let all =
            words.iter().map(|(_, word, _)| *word).chain(aliases.iter().map(|(alias, _)| *alias));
        let mut attribute = Self::new("ensure", Type::Enum(all.map(str::to_owned).collect()));
        attribute.default = default.map(|word| json!(word.as_str()));
        if nullable { attribute.nullable() } else { attribute }
    }

    /// Adds an alternative name for manifests.
    pub fn alias(mut self, alias: &str) -> Self {
        self.aliases.push(alias.into());
        self
    }

    /// Makes the attribute required.
    pub fn required(self) -> Self {
        self.flag(wit::AttributeFlags::REQUIRED)
    }

    /// Accepts `null`, which means the same as omitting the attribute.
    pub fn nullable(self) -> Self {
        self.flag(wit::AttributeFlags::NULLABLE)
    }

    /// Treats every value of the attribute as sensitive.
    pub fn sensitive(self) -> Self {
        self.flag(wit::AttributeFlags::SENSITIVE)
    }

    /// Lets other resources read the attribute.
    pub fn exported(self) -> Self {
        self.flag(wit::AttributeFlags::EXPORTED)
    }

    /// Marks the attribute as part of the object's identity.
    /// [`footprint`](crate::Definition::footprint) may read it, and its value must be known on the
    /// controller.
    pub fn identity(self) -> Self {
        self.flag(wit::AttributeFlags::IDENTITY)
    }

    /// Marks the attribute as the source of an asset: a file beneath the manifest's directory, or
    /// an `https` address. `compile` requests the bytes with
    /// [`AssetSource::Local`](crate::AssetSource::Local) or
    /// [`AssetSource::Url`](crate::AssetSource::Url). The value must be known on the controller.
    pub fn source(self) -> Self {
        self.flag(wit::AttributeFlags::SOURCE)
    }

    /// Puts the field of a [`Simple`](crate::simple::Simple) type into the block `configuration`, which a
    /// manifest can write once for all resources of the type.
    pub fn configuration(mut self) -> Self {
        self.field_role = FieldRole::Configuration;
        self
    }

    /// Makes the field of a [`Simple`](crate::simple::Simple) type an output: `get` fills it, and no
    /// manifest sets it.
    pub fn output(mut self) -> Self {
        self.field_role = FieldRole::Output;
        self
    }

    /// Returns the attribute as a block can have it.
    pub(crate) fn not_exported(mut self) -> Self {
        self.flags.remove(wit::AttributeFlags::EXPORTED);
        self
    }

    /// Tells the host what the attribute means.
    pub fn role(mut self, role: crate::Role) -> Self {
        self.role = Some(role);
        self
    }

    pub(crate) fn names_needed_user(&self) -> bool {
        matches!(self.role, Some(crate::Role::NeededUser))
    }

    /// Marks the attribute as able to destroy data that no resource declares. Error messages never
    /// suggest it as a correction for a misspelled name.
    pub fn destructive(self) -> Self {
        self.flag(wit::AttributeFlags::DESTRUCTIVE)
    }

    /// Makes the attribute the checksum of the attribute `source`, which must be flagged
    /// [`source`](Self::source). Both values must be known on the controller.
    pub fn checksum_of(mut self, source: &str) -> Self {
        self.checksum_of = Some(source.into());
        self
    }

    /// Makes the host warn a manifest that sets the attribute. `advice` says what to write instead.
    pub fn deprecated(mut self, advice: &str) -> Self {
        self.deprecated = Some(advice.into());
        self
    }

    /// Documents the value that the resource type uses if the attribute is omitted. The host never
    /// inserts it.
    pub fn default_value(mut self, value: impl Into<Value>) -> Self {
        self.default = Some(value.into());
        self
    }

    /// Sets the documentation: one or more sentences in plain text.
    pub fn doc(mut self, doc: &str) -> Self {
        self.doc = doc.into();
        self
    }

    /// Returns the canonical name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the aliases, followed by the canonical name.
    pub fn spellings(&self) -> impl Iterator<Item = &str> {
        self.aliases.iter().chain([&self.name]).map(String::as_str)
    }

    /// Returns the type of the value.
    pub fn kind(&self) -> &Type {
        &self.kind
    }

    /// Returns the documentation.
    pub fn document(&self) -> &str {
        &self.doc
    }

    /// Returns the documented default.
    pub fn declared_default(&self) -> Option<&Value> {
        self.default.as_ref()
    }

    /// Returns true if the attribute is required.
    pub fn is_required(&self) -> bool {
        self.flags.contains(wit::AttributeFlags::REQUIRED)
    }

    /// Returns true if the attribute accepts `null`.
    pub fn is_nullable(&self) -> bool {
        self.flags.contains(wit::AttributeFlags::NULLABLE)
    }

    /// Returns true if every value of the attribute is treated as sensitive.
    pub fn is_sensitive(&self) -> bool {
        self.flags.contains(wit::AttributeFlags::SENSITIVE)
    }

    /// Returns true if the attribute names the source of an asset.
    pub fn is_source(&self) -> bool {
        self.flags.contains(wit::AttributeFlags::SOURCE)
    }

    /// Returns the name of the source attribute that this checksum belongs to.
    pub fn source_of_checksum(&self) -> Option<&str> {
        self.checksum_of.as_deref()
    }

    pub(crate) fn is_destructive(&self) -> bool {
        self.flags.contains(wit::AttributeFlags::DESTRUCTIVE)
    }

    /// Returns true if [`footprint`](crate::Definition::footprint) may read the attribute.
    pub fn is_identity(&self) -> bool {
        self.flags.contains(wit::AttributeFlags::IDENTITY)
    }

    /// Returns true if other resources may read the attribute.
    pub fn is_exported(&self) -> bool {
        self.flags.contains(wit::AttributeFlags::EXPORTED)
    }

    fn flag(mut self, flag: wit::AttributeFlags) -> Self {
        self.flags |= flag;
        self
    }
}

impl From<Attribute> for wit::Attribute {
    fn from(attribute: Attribute) -> Self {
        Self {
            type_json: canonical(&attribute.kind.json()),
            default_json: attribute.default.as_ref().map(canonical),
            name: attribute.name,
            aliases: attribute.aliases,
            attribute_flags: attribute.flags,
            role: attribute.role,
            checksum_of: attribute.checksum_of,
            deprecated: attribute.deprecated,
            doc: attribute.doc,
            more: Vec::new(),
        }
    }
}

/// Formats a default as canonical JSON. Panics if JSON cannot represent it, because `describe`
/// cannot return an error.
pub(crate) fn canonical(value: &Value) -> String {
    crate::json::canonical(value).expect("the default of an attribute has a canonical JSON form")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn descriptors_convert_to_canonical_json() {
        let kind = Type::Map(Box::new(Type::List(Box::new(Type::Union(vec![
            Type::String,
            Type::Enum(vec!["a".into()]),
        ])))));
        let attribute = Attribute::new("limits", kind)
            .alias("limit")
            .nullable()
            .exported()
            .default_value(json!({"b": 1, "a": []}));
        let wit = wit::Attribute::from(attribute.doc("Limits."));
        assert_eq!(wit.type_json, r#"{"map":{"list":{"union":["string",{"enum":["a"]}]}}}"#);
        assert_eq!(wit.default_json.as_deref(), Some(r#"{"a":[],"b":1}"#));
        assert_eq!(
            wit.attribute_flags,
            wit::AttributeFlags::NULLABLE | wit::AttributeFlags::EXPORTED
        );
        assert_eq!(
            (wit.name.as_str(), wit.aliases, wit.doc.as_str()),
            ("limits", vec!["limit".to_owned()], "Limits.")
        );
    }
}
