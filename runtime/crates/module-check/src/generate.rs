//! Generates declarations from a description: one with the required attributes only, and one for
//! each optional attribute and each value of an enum.
//!
//! The module may refuse some of them, and those are not used. Generated declarations therefore
//! add to the author's own, and do not replace them.

use std::collections::BTreeMap;

use runtime_model::description::{Attribute, Block, BlockKind, CONFIGURATION_BLOCK, Description};
use serde_json::Value as Json;

use super::sample::{Sample, SampleBlock};
use super::values;

/// Maximum number of declarations that are generated from one base.
const MAX_VARIATIONS: usize = 48;

/// Maximum number of values that are tried for one attribute.
const MAX_VALUES: usize = 8;

/// Returns the smallest declarations, one for each guess at the meaning of text.
pub(super) fn bases(description: &Description) -> Vec<Sample> {
    let mut bases: Vec<Sample> = (0..2).map(|guess| base(description, guess)).collect();
    bases.dedup_by(|one, other| one.attributes == other.attributes);
    bases
}

/// Returns a declaration with the required parts only. `guess` selects among the values of each
/// attribute.
fn base(description: &Description, guess: usize) -> Sample {
    let mut sample = Sample {
        type_name: description.type_name.clone(),
        name: "made".to_owned(),
        is_authored: false,
        attributes: required_attributes(&description.attributes, guess),
        blocks: description
            .blocks
            .iter()
            .filter(|block| block.required)
            .map(|block| minimal_block(block, guess))
            .collect(),
    };

    let configuration = sample.blocks.iter_mut().find(|block| block.name == CONFIGURATION_BLOCK);
    if let Some((block, name)) = configuration.zip(description.server.as_deref()) {
        block.attributes.insert(name.to_owned(), "https://sample.example".into());
    }
    sample
}

fn required_attributes(attributes: &[Attribute], guess: usize) -> BTreeMap<String, Json> {
    let needed = attributes.iter().filter(|attribute| attribute.required);
    needed
        .filter_map(|attribute| Some((attribute.name.clone(), guess_value(attribute, guess)?)))
        .collect()
}

fn guess_value(attribute: &Attribute, guess: usize) -> Option<Json> {
    let values = values::plausible(&attribute.attribute_type);
    values.get(guess).or_else(|| values.first()).cloned()
}

fn minimal_block(block: &Block, guess: usize) -> SampleBlock {
    SampleBlock {
        name: block.name.clone(),
        label: (block.kind == BlockKind::Labelled).then(|| "sample".to_owned()),
        attributes: required_attributes(&block.attributes, guess),
    }
}

/// Returns copies of `base` that each differ in one attribute or have one more block.
pub(super) fn variations(description: &Description, base: &Sample) -> Vec<Sample> {
    let mut samples: Vec<Sample> = Vec::new();
    let mut add = |sample: Sample| {
        let is_new =
            |known: &Sample| known.attributes != sample.attributes || known.blocks != sample.blocks;
        if samples.len() < MAX_VARIATIONS && is_new(base) && samples.iter().all(is_new) {
            samples.push(Sample { is_authored: false, ..sample });
        }
    };
    for attribute in &description.attributes {
        let default = attribute.default.clone();
        let candidates = default.into_iter().chain(values::plausible(&attribute.attribute_type));
        candidates.take(MAX_VALUES).for_each(|value| add(base.with(&attribute.name, Some(value))));
        if !attribute.required {
            add(base.with(&attribute.name, None));
        }
    }
    for block in &description.blocks {
        let mut more = base.clone();
        more.blocks.push(minimal_block(block, 0));
        add(more);
    }
    samples
}

#[cfg(test)]
mod tests {
    use runtime_model::description::AttributeType;
    use serde_json::json;

    use super::*;
    use crate::testing::{attribute, description};

    #[test]
    fn variations_cover_attributes_and_enum_values() {
        let path = Attribute { required: true, ..attribute("path") };
        let kind = AttributeType::parse(&json!({"enum": ["a", "b"]})).unwrap();
        let kind = Attribute { attribute_type: kind, ..attribute("kind") };
        let description = description(vec![path, kind, attribute("note")]);
        let base = &bases(&description)[0];
        assert_eq!(base.display_json(), json!({"path": "/srv/sample"}));
        let samples: Vec<Json> =
            variations(&description, base).iter().map(Sample::display_json).collect();
        for expected in [
            json!({"path": "/srv/sample", "kind": "b"}),
            json!({"path": "/srv/sample", "note": "sample"}),
        ] {
            assert!(samples.contains(&expected), "{samples:?}");
        }
        assert!(samples.len() <= MAX_VARIATIONS);
    }
}
