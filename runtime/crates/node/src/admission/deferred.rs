//! Checks what is known of a deferred resource before it is compiled on the node.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use runtime_engine::{ChildBlock, Module, ParameterError, Parameters};
use runtime_language::{check_node_expression, slots};
use runtime_model::catalog::{CatalogState, DeferredBlock, Resource};
use runtime_model::description::{Attribute, BlockKind, Description};
use runtime_model::expression::Expression;
use runtime_model::provider::ProviderDescription;
use serde_json::Value as Json;

use super::AdmissionError;

/// Checks the blocks, the attributes and the footprint of a deferred resource.
///
/// # Errors
/// If an attribute or block does not exist or cannot be evaluated on a node. Also if the module
/// computes another footprint than the catalog has.
pub(super) fn check(resource: &Resource, module: &Module) -> Result<(), AdmissionError> {
    check_blocks(resource, module.description())?;
    check_attributes(resource, module.description())?;

    let footprint = module.footprint(
        &resource.id,
        Rc::new(ResourceLiterals { state: Rc::new(resource.state.clone()), block: None }),
    );
    let footprint = footprint
        .map_err(|source| AdmissionError::Definition { resource: resource.id.clone(), source })?;

    let same = [
        ("claims", footprint.claims == resource.claims),
        ("effects", footprint.effects == resource.effects),
        ("affected paths", footprint.affected_paths == resource.affected_paths),
    ];
    match same.into_iter().find(|(_, same)| !same) {
        Some((what, _)) => {
            Err(AdmissionError::CatalogMismatch { resource: resource.id.clone(), what })
        }
        None => Ok(()),
    }
}

/// Checks that the type has every attribute, and that their expressions can be evaluated on a
/// node.
fn check_attributes(resource: &Resource, description: &Description) -> Result<(), AdmissionError> {
    for (block, attributes) in resource.state.deferred_parts() {
        let known = description.attributes_of(block.map(|block| block.name.as_str()));
        for (name, expression) in attributes {
            let reason = if known.iter().any(|attribute| attribute.name == *name) {
                check_node_expression(expression).err().map(|error| error.to_string())
            } else {
                Some("unknown attribute".to_owned())
            };
            if let Some(reason) = reason {
                let within = block.map_or_else(String::new, |block| format!("{}.", block.name));
                return Err(invalid_attribute(resource, &format!("{within}{name}"), reason));
            }
        }
    }
    Ok(())
}

/// Checks that the provider has every option, and that their expressions can be evaluated on a
/// node. Required options must be present.
pub(super) fn check_options(
    resource: &Resource,
    provider: &ProviderDescription,
    attributes: &BTreeMap<String, Expression>,
) -> Result<(), AdmissionError> {
    for (name, expression) in attributes {
        let reason = if provider.options.iter().any(|option| option.name == *name) {
            check_node_expression(expression).err().map(|error| error.to_string())
        } else {
            Some("unknown provider option".to_owned())
        };
        if let Some(reason) = reason {
            return Err(invalid_attribute(resource, &format!("{}.{name}", provider.name), reason));
        }
    }

    match provider
        .options
        .iter()
        .find(|option| option.required && !attributes.contains_key(&option.name))
    {
        Some(missing) => Err(invalid_attribute(
            resource,
            &format!("{}.{}", provider.name, missing.name),
            "missing required option".into(),
        )),
        None => Ok(()),
    }
}

/// Deferred options, with the values that are known without the node.
pub(super) struct OptionLiterals {
    pub(super) attributes: BTreeMap<String, Expression>,
    pub(super) options: Vec<Attribute>,
}

impl Parameters for OptionLiterals {
    fn read(&self, name: &str) -> Result<Option<Json>, ParameterError> {
        if !self.options.iter().any(|option| option.name == name) {
            return Err(ParameterError::Unknown);
        }
        literal(self.attributes.get(name))
    }

    fn children(&self, _block: &str) -> Result<Vec<ChildBlock>, ParameterError> {
        Err(ParameterError::Unknown)
    }
}

/// Returns the value of a literal, with slots for its sensitive parts. Other expressions are
/// deferred, because their values depend on the node.
fn literal(expression: Option<&Expression>) -> Result<Option<Json>, ParameterError> {
    let value = expression
        .map(|expression| slots::outline(expression).ok_or(ParameterError::Deferred))
        .transpose()?;
    Ok(value.filter(|value| !value.is_null()))
}

/// Checks that the type has every block, and that the number and the labels of the blocks match
/// its description. Required blocks must be present.
fn check_blocks(resource: &Resource, description: &Description) -> Result<(), AdmissionError> {
    let parts = resource.state.deferred_parts();
    let mut declared_blocks: BTreeSet<(&str, Option<&str>)> = BTreeSet::new();

    for block in parts.iter().filter_map(|(block, _)| *block) {
        let name = block.name.as_str();
        let label = block.label.as_deref();
        let Some(described) = description.block(name) else {
            return Err(invalid_attribute(resource, name, "unknown block".into()));
        };
        if label.is_some() != (described.kind == BlockKind::Labelled) {
            return Err(invalid_attribute(resource, name, "missing or unexpected label".into()));
        }

        let first = declared_blocks.insert((name, label));
        if !first && described.kind != BlockKind::Repeated {
            return Err(invalid_attribute(resource, name, "duplicate block".into()));
        }
    }

    match description.blocks.iter().find(|block| {
        block.required && !declared_blocks.iter().any(|(name, _)| *name == block.name)
    }) {
        Some(missing) => {
            Err(invalid_attribute(resource, &missing.name, "missing required block".into()))
        }
        None => Ok(()),
    }
}

/// Checks that the conditions of the gate can be evaluated on a node.
pub(super) fn check_gate(resource: &Resource) -> Result<(), AdmissionError> {
    let Some(control) = &resource.control else { return Ok(()) };
    for (attribute, condition) in
        [("control.if", &control.if_), ("control.unless", &control.unless)]
    {
        if let Some(error) =
            condition.as_ref().and_then(|condition| check_node_expression(condition).err())
        {
            return Err(invalid_attribute(resource, attribute, error.to_string()));
        }
    }
    Ok(())
}

fn invalid_attribute(resource: &Resource, attribute: &str, reason: String) -> AdmissionError {
    AdmissionError::Deferred {
        resource: resource.id.clone(),
        attribute: host_access::text::escape(attribute),
        reason,
    }
}

/// Attributes of a deferred resource or one of its blocks, with the values that are known without
/// the node.
struct ResourceLiterals {
    state: Rc<CatalogState>,
    /// Index of the block; `None` for the resource itself.
    block: Option<usize>,
}

impl ResourceLiterals {
    fn expression(&self, name: &str) -> Option<&Expression> {
        match (&*self.state, self.block) {
            (CatalogState::Compiled { .. } | CatalogState::Skipped, _) => None,
            (CatalogState::Deferred { attributes, .. }, None) => attributes.get(name),
            (CatalogState::Deferred { blocks, .. }, Some(index)) => {
                blocks.get(index)?.attributes.get(name)
            }
        }
    }

    fn blocks(&self) -> &[DeferredBlock] {
        match (&*self.state, self.block) {
            (CatalogState::Deferred { blocks, .. }, None) => blocks,
            _ => &[],
        }
    }
}

impl Parameters for ResourceLiterals {
    fn read(&self, name: &str) -> Result<Option<Json>, ParameterError> {
        literal(self.expression(name))
    }

    fn children(&self, name: &str) -> Result<Vec<ChildBlock>, ParameterError> {
        let named = self.blocks().iter().enumerate().filter(|(_, block)| block.name == name);
        let child = |(index, block): (usize, &DeferredBlock)| ChildBlock {
            label: block.label.clone(),
            parameters: Rc::new(Self { state: Rc::clone(&self.state), block: Some(index) }),
        };
        Ok(named.map(child).collect())
    }
}
