//! Checks descriptions of components: unique names, valid defaults and selectors.

use std::collections::BTreeSet;

use runtime_model::description::{
    Attribute, AttributeType, Block, BlockKind, CONFIGURATION_BLOCK, Description, Selectors,
    is_secret_slot,
};
use runtime_model::instance_key::FOR_EACH;
use runtime_model::provider::ProviderDescription;
use serde_json::Value as Json;

/// Names that every resource has. Attributes and blocks cannot use them.
const RESERVED_NAMES: [&str; 2] = ["meta", FOR_EACH];

/// Checks the description of a resource type. Returns a message if the host cannot use it.
pub(super) fn check(description: &Description) -> Result<(), String> {
    if description.schema_version == 0 {
        return Err("`schema-version` must be at least 1".into());
    }
    check_names(description)?;
    check_attributes(&description.attributes)?;
    description.blocks.iter().try_for_each(check_block)?;
    check_ensure(description)?;
    crate::server::check_description(description)?;
    check_selectors(description)
}

/// Checks the description of a provider. Returns a message if the host cannot use it.
pub(super) fn check_provider(description: &ProviderDescription) -> Result<(), String> {
    if description.schema_version == 0 {
        return Err("`schema-version` must be at least 1".into());
    }
    description.module_name().map_err(|error| error.to_string())?;
    if RESERVED_NAMES.contains(&description.name.as_str()) {
        return Err(format!("the provider name `{}` is reserved", description.name));
    }
    if description.systems.is_empty() {
        return Err("`systems` is empty".into());
    }
    let ids: BTreeSet<&str> = description.systems.iter().map(|system| system.id.as_str()).collect();
    if ids.len() != description.systems.len() {
        return Err("`systems` contains a duplicate".into());
    }
    check_namespace(spellings(&description.options))?;
    check_block(&description.block())
}

/// Checks names. Attributes, aliases, blocks and outputs share one namespace. The attributes of
/// each block have a separate one.
fn check_names(description: &Description) -> Result<(), String> {
    let blocks = description.blocks.iter().map(|block| &block.name);
    let outputs = description.outputs.iter().map(|output| &output.name);
    check_namespace(spellings(&description.attributes).chain(blocks).chain(outputs))?;
    description.blocks.iter().try_for_each(|block| {
        check_namespace(spellings(&block.attributes))
            .map_err(|error| format!("in the block `{}`: {error}", block.name))
    })
}

fn spellings(attributes: &[Attribute]) -> impl Iterator<Item = &String> {
    attributes.iter().flat_map(|a| std::iter::once(&a.name).chain(&a.aliases))
}

fn check_namespace<'a>(names: impl Iterator<Item = &'a String>) -> Result<(), String> {
    let mut unique_names = BTreeSet::new();
    for name in names {
        let word = name.starts_with(|c: char| c.is_ascii_lowercase())
            && name.len() <= 63
            && name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_'));
        if !word {
            return Err(format!(
                "invalid name `{}`: expected lower-case letters, digits and `_`, starting with a letter, at most 63 bytes",
                host_access::text::escape(name)
            ));
        }
        if RESERVED_NAMES.contains(&name.as_str()) {
            return Err(format!("the name `{name}` is reserved"));
        }
        if !unique_names.insert(name) {
            return Err(format!("duplicate name `{name}`"));
        }
    }
    Ok(())
}

fn check_block(block: &Block) -> Result<(), String> {
    let name = &block.name;
    if let Some(exported) = block.attributes.iter().find(|attribute| attribute.exported) {
        return Err(format!(
            "the attribute `{}` of the block `{name}` cannot be exported",
            exported.name
        ));
    }
    check_attributes(&block.attributes).map_err(|error| format!("in the block `{name}`: {error}"))
}

fn check_attributes(attributes: &[Attribute]) -> Result<(), String> {
    attributes.iter().try_for_each(check_attribute)?;
    attributes.iter().try_for_each(|attribute| check_checksum(attribute, attributes))
}

/// Checks that a checksum belongs to a source in the same block, and is the only one for it.
fn check_checksum(attribute: &Attribute, all: &[Attribute]) -> Result<(), String> {
    let Some(of) = &attribute.checksum_of else { return Ok(()) };
    let name = &attribute.name;
    if !all.iter().any(|other| other.source && other.name == *of) {
        return Err(format!(
            "the checksum `{name}` refers to `{of}`, which is not a source attribute at the same level"
        ));
    }
    if attribute.attribute_type != AttributeType::String || attribute.sensitive {
        return Err(format!("the checksum `{name}` must be a string and not sensitive"));
    }
    if all.iter().any(|other| other.name != *name && other.checksum_of.as_ref() == Some(of)) {
        return Err(format!("the attribute `{name}` is a duplicate checksum of `{of}`"));
    }
    Ok(())
}

fn check_attribute(attribute: &Attribute) -> Result<(), String> {
    let name = &attribute.name;
    if attribute.identity && attribute.sensitive {
        return Err(format!("the identity attribute `{name}` cannot be sensitive"));
    }
    if attribute.source
        && (attribute.attribute_type != AttributeType::String || attribute.sensitive)
    {
        return Err(format!("the source attribute `{name}` must be a string and not sensitive"));
    }
    match &attribute.default {
        Some(_) if attribute.required => {
            Err(format!("the required attribute `{name}` cannot have a default"))
        }
        Some(default) if !attribute.attribute_type.accepts(default) || holds_slot(default) => {
            Err(format!("the default of the attribute `{name}` has the wrong type"))
        }
        _ => Ok(()),
    }
}

/// Returns true if `json` contains a secret slot. Only the host creates secret slots.
fn holds_slot(json: &Json) -> bool {
    match json {
        Json::Array(items) => items.iter().any(holds_slot),
        Json::Object(members) => is_secret_slot(json) || members.values().any(holds_slot),
        _ => false,
    }
}

fn check_ensure(description: &Description) -> Result<(), String> {
    let Some(ensure) = &description.ensure else { return Ok(()) };
    if !description.attributes.iter().any(|attribute| attribute.name == "ensure") {
        return Err("`ensure` has values, but there is no attribute `ensure`".into());
    }
    let known: BTreeSet<&str> = ensure.values.iter().map(|(word, _)| word.as_str()).collect();
    if known.len() != ensure.values.len() || known.is_empty() {
        return Err("the values of `ensure` are missing or contain a duplicate".into());
    }
    let unknown = ensure
        .aliases
        .iter()
        .find(|(alias, word)| known.contains(alias.as_str()) || !known.contains(word.as_str()));
    if let Some((alias, _)) = unknown {
        return Err(format!(
            "the `ensure` alias `{alias}` is also a value, or refers to an unknown value"
        ));
    }
    match &ensure.default {
        Some(word) if !known.contains(word.as_str()) => {
            Err(format!("the `ensure` default `{word}` is not one of its values"))
        }
        _ => Ok(()),
    }
}

fn check_selectors(description: &Description) -> Result<(), String> {
    let Selectors { equality, replace, replace_when, configuration, drift, stable_id } =
        &description.selectors;
    let comparable = |attributes: &[Attribute], name: &str| {
        attributes.iter().any(|a| a.name == name && !a.sensitive)
    };
    let is_unknown = |name: &&String| match name.split_once('.') {
        None => !comparable(&description.attributes, name),
        Some((outer, inner)) => match description.block(outer) {
            Some(block) => {
                block.kind != BlockKind::Single
                    || outer == CONFIGURATION_BLOCK
                    || !comparable(&block.attributes, inner)
            }
            None => {
                let has_keys = |attribute: &Attribute| {
                    matches!(attribute.attribute_type, AttributeType::Map(_) | AttributeType::Any)
                };
                inner.is_empty()
                    || !comparable(&description.attributes, outer)
                    || !description.attribute(outer).is_some_and(has_keys)
            }
        },
    };
    let of_inputs = || equality.iter().chain(replace).chain(replace_when);
    if let Some(name) = of_inputs().find(is_unknown) {
        if comparable(description.attributes_of(Some(CONFIGURATION_BLOCK)), name) {
            return Err(format!(
                "`{name}` is a setting of the block `{CONFIGURATION_BLOCK}`, so no rule of the module can compare its values"
            ));
        }
        return Err(format!("the selector `{name}` is not an attribute, or is sensitive"));
    }
    for (outer, inner) in of_inputs().filter_map(|name| name.split_once('.')) {
        if of_inputs().any(|name| name == outer) {
            return Err(format!("the selectors `{outer}` and `{outer}.{inner}` overlap"));
        }
    }
    let of_block =
        |name: &&String| !comparable(description.attributes_of(Some(CONFIGURATION_BLOCK)), name);
    if let Some(name) = configuration.iter().find(of_block) {
        return Err(format!(
            "the selector `{name}` is not an attribute of the block `{CONFIGURATION_BLOCK}`, or is sensitive"
        ));
    }
    let comparable = |name: &str| description.output(name).filter(|output| !output.sensitive);
    if let Some(name) = drift.iter().find(|name| comparable(name).is_none()) {
        return Err(format!("the selector `{name}` is not an output, or is sensitive"));
    }
    let replacing: Vec<&String> = replace.iter().chain(replace_when).collect();
    for names in [
        replacing,
        equality.iter().collect(),
        configuration.iter().collect(),
        drift.iter().collect(),
    ] {
        let mut unique_names = BTreeSet::new();
        if let Some(name) = names.into_iter().find(|name| !unique_names.insert(*name)) {
            return Err(format!("duplicate selector `{name}`"));
        }
    }
    match stable_id.as_deref().map(comparable) {
        None if !drift.is_empty() => return Err("`drift` selectors require a stable id".into()),
        Some(output) if output.is_none_or(|output| output.output_type != AttributeType::String) => {
            return Err("the stable id must be an output with text that is not sensitive".into());
        }
        _ => {}
    }
    if description.selectors.can_replace() && description.holds_data {
        return Err("objects that hold data cannot have rules for replacement".into());
    }
    if description.selectors.can_replace() && !description.can_delete() {
        return Err("objects can only be replaced if `ensure` has the value `absent`".into());
    }
    Ok(())
}

#[cfg(test)]
mod tests;
