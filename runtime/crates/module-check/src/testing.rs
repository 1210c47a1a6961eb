//! Descriptions for unit tests.

use runtime_model::description::{Attribute, AttributeType, Description, Selectors};

/// Returns an optional text attribute.
pub(crate) fn attribute(name: &str) -> Attribute {
    Attribute {
        name: name.into(),
        aliases: vec![],
        attribute_type: AttributeType::String,
        required: false,
        nullable: false,
        sensitive: false,
        exported: false,
        identity: false,
        source: false,
        destructive: false,
        role: None,
        default: None,
        checksum_of: None,
        doc: format!("What is called {name}."),
        deprecated: None,
    }
}

/// Returns the description of a type `thing`.
pub(crate) fn description(attributes: Vec<Attribute>) -> Description {
    Description {
        type_name: "thing".parse().unwrap(),
        schema_version: 1,
        summary: "A thing.".into(),
        attributes,
        blocks: vec![],
        outputs: vec![],
        ensure: None,
        capabilities: vec![],
        selectors: Selectors::default(),
        has_providers: false,
        holds_data: false,
        rights: Box::default(),
        server: None,
    }
}
