//! A declaration in memory that records which attributes are read.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use crate::parameters::{ParameterError, Source, SourceChild};
use crate::{Parameters, ResourceId, json as canonical_json};

/// Value of one attribute.
#[derive(Clone)]
pub(super) enum DeclaredValue {
    Value(Value),
    /// The value is only known on the node.
    Deferred,
}

/// The attributes and child blocks of a declaration, by the names that it uses.
#[derive(Clone)]
pub struct Declaration {
    id: ResourceId,
    values: BTreeMap<String, DeclaredValue>,
    children: BTreeMap<String, Vec<(Option<String>, Declaration)>>,
    asked: RefCell<BTreeSet<String>>,
    read: RefCell<BTreeSet<String>>,
}

impl Default for Declaration {
    fn default() -> Self {
        Self::new()
    }
}

impl Declaration {
    /// Creates a declaration without attributes, for the resource `test.it` or for a child block.
    pub fn new() -> Self {
        Self {
            id: ResourceId { type_name: "test".into(), name: "it".into() },
            values: BTreeMap::new(),
            children: BTreeMap::new(),
            asked: RefCell::default(),
            read: RefCell::default(),
        }
    }

    /// Changes the address to `type_name.name`.
    #[must_use]
    pub fn named(mut self, type_name: &str, name: &str) -> Self {
        self.id = ResourceId { type_name: type_name.into(), name: name.into() };
        self
    }

    /// Sets an attribute. Null is kept as null, and the attribute's descriptor determines its
    /// meaning.
    #[must_use]
    pub fn set(mut self, name: &str, value: impl Into<Value>) -> Self {
        self.values.insert(name.into(), DeclaredValue::Value(value.into()));
        self
    }

    /// Removes an attribute, if it is set.
    #[must_use]
    pub fn unset(mut self, name: &str) -> Self {
        self.values.remove(name);
        self
    }

    /// Sets an attribute whose value is only known on the node.
    #[must_use]
    pub fn deferred(mut self, name: &str) -> Self {
        self.values.insert(name.into(), DeclaredValue::Deferred);
        self
    }

    /// Sets an attribute to a sensitive value, which the host keeps under `slot`.
    #[must_use]
    pub fn sensitive(self, name: &str, slot: &str) -> Self {
        self.set(name, json!({ "$secret": slot }))
    }

    /// Adds a child block without a label.
    #[must_use]
    pub fn child(mut self, block: &str, child: Declaration) -> Self {
        self.children.entry(block.into()).or_default().push((None, child));
        self
    }

    /// Adds a child block with a label.
    #[must_use]
    pub fn labelled(mut self, block: &str, label: &str, child: Declaration) -> Self {
        self.children.entry(block.into()).or_default().push((Some(label.into()), child));
        self
    }

    /// Returns a reader for the attributes, for testing a function that reads them. It uses the
    /// names of the declaration and does not run the host's checks. Null counts as omitted.
    pub fn parameters(&self) -> Parameters<'_> {
        Parameters::new(&self.id, self)
    }

    /// Returns the names of the attributes whose values any function of [`testing`](crate::testing)
    /// has read so far. Attributes of child blocks are included as `BLOCK.NAME`. The block's own
    /// `Declaration` lists them too.
    pub fn values_read(&self) -> Vec<String> {
        self.noted(&self.read, Self::values_read)
    }

    /// Returns the names in [`values_read`](Self::values_read), and those of attributes that were
    /// only tested for presence. The host counts both as dependencies of the result.
    pub fn asked(&self) -> Vec<String> {
        self.noted(&self.asked, Self::asked)
    }

    /// Clears the recorded names.
    pub fn forget(&self) {
        self.asked.borrow_mut().clear();
        self.read.borrow_mut().clear();
        self.children.values().flatten().for_each(|(_, child)| child.forget());
    }

    fn noted(&self, own: &RefCell<BTreeSet<String>>, of: fn(&Self) -> Vec<String>) -> Vec<String> {
        let mut names = own.borrow().clone();
        for (block, children) in &self.children {
            names.extend(
                children
                    .iter()
                    .flat_map(|(_, child)| of(child))
                    .map(|name| format!("{block}.{name}")),
            );
        }
        names.into_iter().collect()
    }

    pub(super) fn id(&self) -> &ResourceId {
        &self.id
    }

    pub(super) fn written(&self, name: &str) -> Option<&DeclaredValue> {
        self.values.get(name)
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.values.keys().map(String::as_str)
    }

    pub(super) fn blocks(&self) -> &BTreeMap<String, Vec<(Option<String>, Declaration)>> {
        &self.children
    }

    pub(super) fn note_asked(&self, name: &str) {
        self.asked.borrow_mut().insert(name.into());
    }

    pub(super) fn note_read(&self, name: &str) {
        self.note_asked(name);
        self.read.borrow_mut().insert(name.into());
    }
}

/// Formats a value as the host passes it.
pub(super) fn text(value: &Value) -> Result<String, ParameterError> {
    canonical_json::canonical(value).map_err(|_| ParameterError::Failed)
}

impl Source for Declaration {
    fn has(&self, name: &str) -> Result<bool, ParameterError> {
        self.note_asked(name);
        match self.values.get(name) {
            None | Some(DeclaredValue::Value(Value::Null)) => Ok(false),
            Some(DeclaredValue::Deferred) => Err(ParameterError::Deferred),
            Some(DeclaredValue::Value(_)) => Ok(true),
        }
    }

    fn read(&self, name: &str) -> Result<Option<String>, ParameterError> {
        self.note_read(name);
        match self.values.get(name) {
            None | Some(DeclaredValue::Value(Value::Null)) => Ok(None),
            Some(DeclaredValue::Deferred) => Err(ParameterError::Deferred),
            Some(DeclaredValue::Value(value)) => text(value).map(Some),
        }
    }

    fn children<'a>(&'a self, block: &str) -> Result<Vec<SourceChild<'a>>, ParameterError> {
        let children = self.children.get(block).map_or(&[][..], Vec::as_slice);
        Ok(children
            .iter()
            .map(|(label, child)| SourceChild {
                label: label.clone(),
                parameters: Box::new(ChildSource(child)),
            })
            .collect())
    }
}

/// A borrowed child block.
struct ChildSource<'a>(&'a Declaration);

impl Source for ChildSource<'_> {
    fn has(&self, name: &str) -> Result<bool, ParameterError> {
        self.0.has(name)
    }

    fn read(&self, name: &str) -> Result<Option<String>, ParameterError> {
        self.0.read(name)
    }

    fn children<'a>(&'a self, block: &str) -> Result<Vec<SourceChild<'a>>, ParameterError> {
        self.0.children(block)
    }
}
