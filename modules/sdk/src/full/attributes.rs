//! Structs whose fields are attributes, and the functions that their derive macro uses.

use serde::Serialize;
use serde_json::Value;

pub use crate::attribute_type::refusal;
use crate::{
    Attribute, AttributeType, Block, DefinitionError, DefinitionResult, Diagnostic,
    EnsureVocabulary, Parameters,
};

/// The attributes and child blocks of a resource type, or the attributes of a child block.
///
/// Derive it for a struct with one field for each attribute or block. The field's doc comment
/// becomes the documentation, and its type becomes the attribute's type. The derive also adds a
/// function for each field, with the field's name. It reads only that attribute and fills in the
/// default. So the host knows exactly which attributes a result depends on:
///
/// ```
/// # use std::collections::BTreeMap;
/// # use runtime_sdk::{Parameters, DefinitionResult, Presence, Sensitive};
/// #[derive(runtime_sdk::Attributes)]
/// struct Attributes {
///     /// Path of the certificate.
///     #[attribute(identity, exported)]
///     path: String,
///     /// Existence of the certificate.
///     #[attribute(ensure, identity, exported)]
///     ensure: Presence,
///     /// Validity in days.
///     #[attribute(default = 90, alias = "validity")]
///     days: u16,
///     /// Passphrase of the key.
///     phrase: Option<Sensitive<String>>,
///     /// Alternative names, each with its purpose.
///     #[attribute(block)]
///     name: BTreeMap<String, Name>,
/// }
///
/// #[derive(runtime_sdk::Attributes)]
/// struct Name {
///     /// Purpose of the name.
///     purpose: Option<String>,
/// }
///
/// fn footprint(given: &Parameters) -> DefinitionResult<String> {
///     Attributes::path(given) // `days` is not read
/// }
/// ```
///
/// The type of a field determines the rule for manifests:
///
/// - `T`: the attribute is required.
/// - `Option<T>`: the attribute may be omitted or null. `#[attribute(nullable = false)]` forbids
///   null.
/// - `T` with `#[attribute(default = …)]`: the attribute may be omitted or null, which selects the
///   default.
/// - `E` with `#[attribute(ensure)]`, where `E` is an [`Ensure`](trait@crate::Ensure): the value
///   is one of its words. If the vocabulary has no default, write `Option<E>`.
/// - `B` or `Option<B>` with `#[attribute(block)]`, where `B` is another such struct: the block
///   occurs exactly once, or at most once.
/// - `Vec<B>` or `BTreeMap<String, B>` with `#[attribute(block)]`: the block occurs any number of
///   times, without or with labels. `required` demands at least one.
///
/// Other options are `name = "type"` (for a name that Rust does not allow), `alias = "old"`,
/// `identity`, `exported`, `source`, `checksum_of = "source"`, `destructive`, `sensitive` and
/// `deprecated = "advice"`.
/// [`Attribute`] describes them. A field of type [`Sensitive`](crate::Sensitive) is flagged as
/// sensitive by default. With `sensitive = false` it accepts sensitive values, but does not treat
/// other values as sensitive.
pub trait Attributes: Sized {
    /// Returns the descriptors of the attributes, in the order of the fields.
    fn attributes() -> Vec<Attribute>;

    /// Returns the descriptors of the child blocks, in the order of the fields.
    fn blocks() -> Vec<Block> {
        Vec::new()
    }

    /// Returns the vocabulary of `ensure`, if it is one of the attributes.
    fn ensure_vocabulary() -> Option<EnsureVocabulary> {
        None
    }

    /// Reads every attribute and block. A definition that needs only some of them should read them
    /// one by one.
    fn read(parameters: &Parameters<'_>) -> DefinitionResult<Self>;

    /// Returns the value of an exported attribute, as its reader function does. Returns null if the
    /// attribute is omitted.
    fn export(attribute: &str, parameters: &Parameters<'_>) -> DefinitionResult<Value>;
}

/// For a type without attributes, or one that describes them by hand.
impl Attributes for () {
    fn attributes() -> Vec<Attribute> {
        Vec::new()
    }

    fn read(_parameters: &Parameters<'_>) -> DefinitionResult<Self> {
        Ok(())
    }

    fn export(attribute: &str, _parameters: &Parameters<'_>) -> DefinitionResult<Value> {
        Err(not_exported(attribute))
    }
}

/// Returns the value of a required attribute.
pub fn required<T: AttributeType>(parameters: &Parameters<'_>, name: &str) -> DefinitionResult<T> {
    match optional(parameters, name)? {
        Some(value) => Ok(value),
        None => Err(parameters.at(name, format!("`{name}` is missing")).into()),
    }
}

/// Returns the value of an attribute, or `None` if it is omitted or null.
pub fn optional<T: AttributeType>(
    parameters: &Parameters<'_>,
    name: &str,
) -> DefinitionResult<Option<T>> {
    match parameters.value(name)?.filter(|value| !value.is_null()) {
        Some(value) => Ok(Some(
            T::from_value(name, value)
                .map_err(|diagnostic| parameters.with_block_position(diagnostic))?,
        )),
        None => Ok(None),
    }
}

/// Returns the value of an attribute, or the default.
pub fn or_default<T: AttributeType, V: Into<Value>>(
    parameters: &Parameters<'_>,
    name: &str,
    default: impl FnOnce() -> V,
) -> DefinitionResult<T> {
    if let Some(value) = optional(parameters, name)? {
        return Ok(value);
    }
    let wrong = |_: Diagnostic| {
        DefinitionError::Other(format!("the default of `{name}` has the wrong type"))
    };
    T::from_value(name, default().into()).map_err(wrong)
}

/// Converts a value to JSON for other resources.
pub fn exported<T: Serialize>(value: &T) -> DefinitionResult<Value> {
    serde_json::to_value(value).map_err(|_| {
        DefinitionError::Other("an exported attribute cannot be converted to JSON".into())
    })
}

/// Returns the error for an attribute that other resources cannot read.
pub fn not_exported(attribute: &str) -> DefinitionError {
    DefinitionError::Unsupported(format!("`{attribute}` is not exported"))
}

#[cfg(test)]
mod tests;
