//! Declarations for checking a component: those of the author, and their canonical form.

use std::collections::BTreeMap;

use runtime_model::attribute_path::AttributePath;
use runtime_model::description::{Attribute, Block, BlockKind, Description, find_attribute};
use runtime_model::ids::{ResourceId, TypeName};
use serde_json::{Value as Json, json};

/// A declaration. Its names are as written, or those of `describe` after `canonical`.
#[derive(Debug, Clone, PartialEq)]
pub struct Sample {
    pub type_name: TypeName,
    /// Name of the declaration in findings.
    pub name: String,
    /// True if the author wrote it, false if it was generated.
    pub is_authored: bool,
    pub attributes: BTreeMap<String, Json>,
    /// Child blocks, in order.
    pub blocks: Vec<SampleBlock>,
}

/// A child block of a declaration.
#[derive(Debug, Clone, PartialEq)]
pub struct SampleBlock {
    pub name: String,
    /// Label of the block, if its kind has labels.
    pub label: Option<String>,
    pub attributes: BTreeMap<String, Json>,
}

impl Sample {
    /// Returns the sample as a module sees it: with canonical names, without meaningless nulls,
    /// and with slots for sensitive attributes.
    ///
    /// # Errors
    /// A message that quotes no value, if the description does not allow the declaration.
    pub(super) fn canonical(&self, description: &Description) -> Result<Self, String> {
        if self.type_name != description.type_name {
            return Err(format!(
                "expected a declaration of `{}`, found `{}`",
                description.type_name, self.type_name
            ));
        }
        let attributes = canonical(&self.attributes, &description.attributes, &self.name)?;
        let mut blocks = Vec::new();
        for child in &self.blocks {
            let Some(block) = description.block(&child.name) else {
                return Err(format!("unknown block `{}`", child.name));
            };
            if (block.kind == BlockKind::Labelled) != child.label.is_some() {
                return Err(format!(
                    "the block `{}` has an unexpected label, or lacks a required one",
                    child.name
                ));
            }
            let attributes = canonical(
                &child.attributes,
                &block.attributes,
                &format!("{}.{}", self.name, child.name),
            )?;
            blocks.push(SampleBlock { attributes, ..child.clone() });
        }
        for block in &description.blocks {
            check_count(block, blocks.iter().filter(|child| child.name == block.name).count())?;
        }
        Ok(Self { attributes, blocks, ..self.clone() })
    }

    /// Returns the address under which the sample is compiled.
    pub(super) fn id(&self, description: &Description) -> ResourceId {
        let name = self
            .name
            .parse()
            .unwrap_or_else(|_| "sample".parse().expect("`sample` is a valid resource name"));
        ResourceId { type_name: description.type_name.clone(), name }
    }

    /// Returns the sample with an attribute set, or removed if `value` is `None`.
    pub(super) fn with(&self, name: &str, value: Option<Json>) -> Self {
        let mut changed = self.clone();
        match value {
            Some(value) => drop(changed.attributes.insert(name.to_owned(), value)),
            None => drop(changed.attributes.remove(name)),
        }
        changed
    }

    /// Returns the sample without the attribute at this path, which can be in a child block.
    pub(super) fn without(&self, path: &str) -> Self {
        let mut changed = self.clone();
        let Ok(AttributePath { block, name: Some(name) }) = path.parse() else { return changed };
        match block {
            None => drop(changed.attributes.remove(&name)),
            Some((block, index)) => {
                if let Some(child) =
                    changed.blocks.iter_mut().filter(|child| child.name == block).nth(index)
                {
                    child.attributes.remove(&name);
                }
            }
        }
        changed
    }

    /// Returns the attributes and blocks for display.
    pub(super) fn display_json(&self) -> Json {
        let mut object: serde_json::Map<String, Json> =
            self.attributes.clone().into_iter().collect();
        for child in &self.blocks {
            let list = object.entry(child.name.clone()).or_insert_with(|| json!([]));
            if let Json::Array(list) = list {
                list.push(json!({ "label": child.label, "attributes": child.attributes }));
            }
        }
        Json::Object(object)
    }
}

fn check_count(block: &Block, count: usize) -> Result<(), String> {
    match count {
        0 if block.required => Err(format!("the block `{}` is missing", block.name)),
        2.. if block.kind == BlockKind::Single => Err(format!("duplicate block `{}`", block.name)),
        _ => Ok(()),
    }
}

fn canonical(
    attributes: &BTreeMap<String, Json>,
    described: &[Attribute],
    prefix: &str,
) -> Result<BTreeMap<String, Json>, String> {
    let mut canonical = BTreeMap::new();
    for (spelling, value) in attributes {
        let attribute = find_attribute(described, spelling)
            .ok_or_else(|| format!("unknown attribute `{spelling}`"))?;
        let checked = attribute.check(value.clone()).map_err(|mismatch| mismatch.to_string())?;
        let value = checked
            .map(|value| if attribute.sensitive { slot(prefix, &attribute.name) } else { value });
        if let Some(value) = value
            && canonical.insert(attribute.name.clone(), value).is_some()
        {
            return Err(format!("`{}` is set under two names", attribute.name));
        }
    }
    match described
        .iter()
        .find(|attribute| attribute.required && !canonical.contains_key(&attribute.name))
    {
        Some(missing) => Err(format!("the attribute `{}` is missing", missing.name)),
        None => Ok(canonical),
    }
}

/// Returns the placeholder for a sensitive value.
pub fn slot(prefix: &str, attribute: &str) -> Json {
    json!({ "$secret": format!("{prefix}/{attribute}") })
}

/// Returns `base`, with a number appended if that name is taken.
pub(super) fn free_name<'a>(base: &str, taken: impl Iterator<Item = &'a str> + Clone) -> String {
    let mut name = base.to_owned();
    let mut number = 1_usize;
    while taken.clone().any(|known| known == name) {
        number += 1;
        name = format!("{base}:{number}");
    }
    name
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{attribute, description};

    fn sample(attributes: Json) -> Sample {
        let Json::Object(attributes) = attributes else { panic!("an object") };
        Sample {
            type_name: "thing".parse().unwrap(),
            name: "s".into(),
            is_authored: true,
            attributes: attributes.into_iter().collect(),
            blocks: vec![],
        }
    }

    #[test]
    fn sample_becomes_canonical() {
        let mut key = attribute("key");
        key.sensitive = true;
        key.nullable = true;
        let path = Attribute { aliases: vec!["name".into()], required: true, ..attribute("path") };
        let description = description(vec![path, key]);
        let canonical =
            |json: Json| sample(json).canonical(&description).map(|sample| sample.display_json());
        assert_eq!(
            canonical(json!({"name": "/a", "key": "k"})).unwrap(),
            json!({"path": "/a", "key": {"$secret": "s/key"}})
        );
        assert_eq!(canonical(json!({"path": "/a", "key": null})).unwrap(), json!({"path": "/a"}));
        assert!(canonical(json!({"path": "/a", "name": "/a"})).unwrap_err().contains("two names"));
        assert!(canonical(json!({"key": "k"})).unwrap_err().contains("`path` is missing"));
        assert!(canonical(json!({"path": 3})).unwrap_err().contains("must be string"));
        assert!(
            canonical(json!({"path": "/a", "more": 1}))
                .unwrap_err()
                .contains("unknown attribute `more`")
        );
    }
}
