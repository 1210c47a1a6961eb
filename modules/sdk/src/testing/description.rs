//! Checks a description against the contract. The host makes most of these checks when it loads a
//! component.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::bindings::exports::runtime::module::definition as wit;
use crate::{Attribute, Definition, Type, adapter};

/// Checks the result of `describe` against the contract.
///
/// # Panics
///
/// If one of these conditions is true:
///
/// - a name is malformed or used twice;
/// - documentation is missing;
/// - a default does not have the type of its attribute;
/// - a block has an exported attribute;
/// - a checksum does not belong to a source;
/// - `ensure` has only an attribute or only a vocabulary, or the two do not match.
pub fn check_description<T: Definition>() {
    let description = adapter::describe::<T>();
    assert_eq!(description, adapter::describe::<T>(), "`describe` returns different results");
    assert!(
        is_name(&description.type_name),
        "`{}` is not a valid type name",
        description.type_name
    );
    assert!(description.schema_version >= 1, "schema versions start at 1");
    assert!(!description.summary.is_empty(), "the summary is missing");
    check_attributes(&T::attributes());
    let mut names = Names::default();
    T::attributes().iter().for_each(|attribute| names.take_attribute(attribute));
    for block in T::blocks() {
        names.take(block.name());
        assert!(!block.document().is_empty(), "the block `{}` has no documentation", block.name());
        let mut inner = Names::default();
        block.described().iter().for_each(|attribute| inner.take_attribute(attribute));
        check_attributes(block.described());
        let exported =
            block.described().iter().find(|attribute| attribute.is_exported()).map(Attribute::name);
        assert_eq!(exported, None, "attributes of the block `{}` cannot be exported", block.name());
    }
    for output in T::outputs() {
        names.take(output.name());
        assert!(
            !output.document().is_empty(),
            "the output `{}` has no documentation",
            output.name()
        );
    }
    check_ensure(&T::attributes(), description.ensure.as_ref());
}

#[derive(Default)]
struct Names(BTreeSet<String>);

impl Names {
    fn take_attribute(&mut self, attribute: &Attribute) {
        attribute.spellings().for_each(|name| self.take(name));
    }

    fn take(&mut self, name: &str) {
        assert!(is_name(name), "`{name}` is not a valid attribute name");
        assert!(!matches!(name, "meta" | "for_each"), "`{name}` is reserved: choose another name");
        assert!(self.0.insert(name.to_owned()), "duplicate name `{name}`");
    }
}

fn check_attributes(attributes: &[Attribute]) {
    for attribute in attributes {
        let name = attribute.name();
        assert!(!attribute.document().is_empty(), "`{name}` has no documentation");
        assert!(
            !(attribute.is_identity() && attribute.is_sensitive()),
            "`{name}` identifies the object and cannot be sensitive"
        );
        let is_plain = *attribute.kind() == Type::String && !attribute.is_sensitive();
        assert!(is_plain || !attribute.is_source(), "`{name}` is a source and must be plain text");
        if let Some(default) = attribute.declared_default() {
            assert!(!attribute.is_required(), "`{name}` is required and cannot have a default");
            assert!(
                attribute.kind().accepts(default),
                "the default of `{name}` has the wrong type"
            );
        }
        if let Some(of) = attribute.source_of_checksum() {
            let is_source = attributes.iter().any(|other| other.is_source() && other.name() == of);
            assert!(
                is_source && is_plain,
                "`{name}` must be plain text and the checksum of a source attribute"
            );
        }
    }
}

fn check_ensure(attributes: &[Attribute], ensure: Option<&wit::EnsureVocabulary>) {
    let attribute = attributes.iter().find(|attribute| attribute.name() == "ensure");
    let (Some(attribute), Some(ensure)) = (attribute, ensure) else {
        assert!(
            attribute.is_none() && ensure.is_none(),
            "`ensure` needs both an attribute and a vocabulary"
        );
        return;
    };
    let canonical: BTreeSet<&str> = ensure.values.iter().map(|(word, _)| word.as_str()).collect();
    assert!(
        canonical.len() == ensure.values.len() && !canonical.is_empty(),
        "`ensure` has no values or duplicate values"
    );
    for (word, meaning) in &ensure.aliases {
        assert!(
            canonical.contains(meaning.as_str()),
            "the alias `{word}` stands for `{meaning}`, which is not a canonical value of `ensure`"
        );
        assert!(
            !canonical.contains(word.as_str()),
            "`{word}` is both a canonical value and an alias of `ensure`"
        );
    }
    let accepted =
        canonical.iter().copied().chain(ensure.aliases.iter().map(|(word, _)| word.as_str()));
    for word in accepted {
        assert!(
            attribute.kind().accepts(&word.into()),
            "the attribute `ensure` does not accept `{word}`"
        );
    }
    let default = attribute.declared_default().and_then(Value::as_str);
    assert_eq!(
        default,
        ensure.default_value.as_deref(),
        "the attribute and the vocabulary of `ensure` have different defaults"
    );
}

fn is_name(name: &str) -> bool {
    let is_part = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_';
    name.len() <= 63
        && name.starts_with(|first: char| first.is_ascii_lowercase())
        && name.bytes().all(is_part)
}
