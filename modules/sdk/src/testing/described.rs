//! Checks a declaration against the descriptors, as the host does. Declarations that the host
//! rejects never reach the definition.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::declaration::{Declaration, DeclaredValue, text};
use crate::block::BlockKind;
use crate::parameters::{ParameterError, Source, SourceChild};
use crate::{Attribute, Block, Definition, Diagnostic};

/// Attributes that a function may read.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum ReadScope {
    /// Only attributes that are flagged as identity.
    Identity,
    /// Every described attribute.
    All,
}

/// The attributes of a declaration or a child block, by canonical name.
pub(super) struct DescribedSource<'a> {
    declaration: &'a Declaration,
    attributes: Vec<Attribute>,
    blocks: Vec<Block>,
    reach: ReadScope,
}

impl<'a> DescribedSource<'a> {
    pub(super) fn of<T: Definition>(declaration: &'a Declaration, reach: ReadScope) -> Self {
        Self { declaration, attributes: T::attributes(), blocks: T::blocks(), reach }
    }

    fn value(&self, name: &str) -> Result<Option<Value>, ParameterError> {
        let unknown = || ParameterError::Unknown(name.into());
        let attribute = self
            .attributes
            .iter()
            .find(|attribute| attribute.name() == name)
            .ok_or_else(unknown)?;
        if self.reach == ReadScope::Identity && !attribute.is_identity() {
            return Err(unknown());
        }
        match attribute.spellings().find_map(|spelling| self.declaration.written(spelling)) {
            None => Ok(None),
            Some(DeclaredValue::Deferred) => Err(ParameterError::Deferred),
            Some(DeclaredValue::Value(Value::Null)) if attribute.is_nullable() => Ok(None),
            Some(DeclaredValue::Value(value)) if attribute.is_sensitive() && !is_slot(value) => {
                Ok(Some(json!({ "$secret": format!("{}/{name}", self.declaration.id()) })))
            }
            Some(DeclaredValue::Value(value)) => Ok(Some(value.clone())),
        }
    }
}

fn is_slot(value: &Value) -> bool {
    crate::values::secret_slot(value).is_some()
}

impl Source for DescribedSource<'_> {
    fn has(&self, name: &str) -> Result<bool, ParameterError> {
        self.declaration.note_asked(name);
        Ok(self.value(name)?.is_some())
    }

    fn read(&self, name: &str) -> Result<Option<String>, ParameterError> {
        self.declaration.note_read(name);
        self.value(name)?.as_ref().map(text).transpose()
    }

    fn children<'a>(&'a self, name: &str) -> Result<Vec<SourceChild<'a>>, ParameterError> {
        let block = self.blocks.iter().find(|block| block.name() == name);
        let block = block.ok_or_else(|| ParameterError::Unknown(name.into()))?;
        let children = self.declaration.blocks().get(name).map_or(&[][..], Vec::as_slice);
        let child = |(label, declaration): &'a (Option<String>, Declaration)| {
            let attributes = block.described().to_vec();
            let declaration =
                DescribedSource { declaration, attributes, blocks: Vec::new(), reach: self.reach };
            SourceChild { label: label.clone(), parameters: Box::new(declaration) }
        };
        Ok(children.iter().map(child).collect())
    }
}

/// Rejects declarations that the host rejects before it calls the definition.
pub(super) fn check<T: Definition>(declaration: &Declaration) -> Result<(), Diagnostic> {
    check_attributes(declaration, &T::attributes())?;
    let blocks = T::blocks();
    for (name, children) in declaration.blocks() {
        let block = blocks.iter().find(|block| block.name() == name);
        let block = block.ok_or_else(|| Diagnostic::at(name, format!("unknown block `{name}`")))?;
        check_children(block, children)?;
    }
    match blocks
        .iter()
        .find(|block| block.is_required() && !declaration.blocks().contains_key(block.name()))
    {
        Some(block) => {
            Err(Diagnostic::at(block.name(), format!("the block `{}` is missing", block.name())))
        }
        None => Ok(()),
    }
}

fn check_children(
    block: &Block,
    children: &[(Option<String>, Declaration)],
) -> Result<(), Diagnostic> {
    let name = block.name();
    let refuse = |what: &str| Err(Diagnostic::at(name, format!("the block `{name}` {what}")));
    if block.kind() == BlockKind::Single && children.len() > 1 {
        return Err(Diagnostic::at(name, format!("duplicate block `{name}`")));
    }
    let mut labels = BTreeSet::new();
    for (label, child) in children {
        match (block.kind(), label) {
            (BlockKind::Labelled, None) => return refuse("needs a label"),
            (BlockKind::Single | BlockKind::Repeated, Some(_)) => {
                return refuse("cannot have a label");
            }
            (BlockKind::Labelled, Some(label)) if !labels.insert(label) => {
                return refuse("has a duplicate label");
            }
            _ => {}
        }
        if !child.blocks().is_empty() {
            return refuse("cannot contain blocks");
        }
        check_attributes(child, block.described()).map_err(|error| {
            Diagnostic::at(name, format!("in the block `{name}`: {}", error.message))
        })?;
    }
    Ok(())
}

fn check_attributes(declaration: &Declaration, attributes: &[Attribute]) -> Result<(), Diagnostic> {
    let unknown = declaration.names().find(|name| {
        !attributes.iter().any(|attribute| attribute.spellings().any(|spelling| spelling == *name))
    });
    if let Some(name) = unknown {
        return Err(Diagnostic::at(name, format!("unknown attribute `{name}`")));
    }
    attributes.iter().try_for_each(|attribute| check_attribute(declaration, attribute))
}

fn check_attribute(declaration: &Declaration, attribute: &Attribute) -> Result<(), Diagnostic> {
    let name = attribute.name();
    let spelled: Vec<&str> =
        attribute.spellings().filter(|spelling| declaration.written(spelling).is_some()).collect();
    let value = match spelled.as_slice() {
        [] if attribute.is_required() => {
            return Err(Diagnostic::at(name, format!("`{name}` is missing")));
        }
        [] => return Ok(()),
        [spelling] => declaration.written(spelling),
        [first, second, ..] => {
            let message = format!("`{first}` and `{second}` are names of the same attribute");
            return Err(Diagnostic::at(name, message).hint("keep one of them"));
        }
    };
    match value {
        Some(DeclaredValue::Deferred)
            if attribute.is_identity()
                || attribute.is_source()
                || attribute.source_of_checksum().is_some() =>
        {
            Err(Diagnostic::at(name, format!("`{name}` must be known on the controller")))
        }
        Some(DeclaredValue::Value(Value::Null)) if !attribute.is_nullable() => {
            Err(Diagnostic::at(name, format!("`{name}` cannot be null")))
        }
        Some(DeclaredValue::Value(value))
            if !value.is_null() && !attribute.kind().accepts(value) =>
        {
            Err(Diagnostic::at(name, format!("`{name}` has the wrong type")))
        }
        _ => Ok(()),
    }
}
