//! A declaration in memory, as a definition function reads it. Records the names that were read.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use host_access::text::escape;
use runtime_engine::{ChildBlock, ParameterError, Parameters};
use runtime_model::description::Description;
use serde_json::Value as Json;

use super::sample::Sample;

/// Names that were read from a declaration. An attribute of a block is `block.attribute`.
#[derive(Debug, Default)]
pub(super) struct ReadNames {
    /// Names that exist in `describe`.
    pub(super) known: RefCell<BTreeSet<String>>,
    /// Names that do not exist in `describe`.
    pub(super) unknown: RefCell<BTreeSet<String>>,
    /// Names of deferred attributes.
    pub(super) waiting: RefCell<BTreeSet<String>>,
}

/// A child block with its label, if it has one.
type LabelledBlock = (Option<String>, Rc<SampleParameters>);

/// The attributes of a declaration or of one child block.
pub(super) struct SampleParameters {
    prefix: String,
    names: BTreeSet<String>,
    values: BTreeMap<String, Json>,
    waiting: BTreeSet<String>,
    /// Child blocks by name, with an entry for each block in `describe`.
    children: BTreeMap<String, Vec<LabelledBlock>>,
    reads: Rc<ReadNames>,
}

impl SampleParameters {
    /// Creates the parameters of a declaration. The attributes in `waiting` are deferred to the
    /// node.
    pub(super) fn new(
        sample: &Sample,
        description: &Description,
        waiting: &[&str],
    ) -> (Rc<Self>, Rc<ReadNames>) {
        let reads = Rc::new(ReadNames::default());
        let mut children: BTreeMap<String, Vec<LabelledBlock>> =
            description.blocks.iter().map(|block| (block.name.clone(), Vec::new())).collect();
        for child in &sample.blocks {
            let Some(block) = description.block(&child.name) else { continue };
            let parameters = Self {
                prefix: format!("{}.", child.name),
                names: block.attributes.iter().map(|attribute| attribute.name.clone()).collect(),
                values: child.attributes.clone(),
                waiting: BTreeSet::new(),
                children: BTreeMap::new(),
                reads: Rc::clone(&reads),
            };
            children
                .entry(child.name.clone())
                .or_default()
                .push((child.label.clone(), Rc::new(parameters)));
        }
        let parameters = Self {
            prefix: String::new(),
            names: description.attributes.iter().map(|attribute| attribute.name.clone()).collect(),
            values: sample.attributes.clone(),
            waiting: waiting.iter().map(|name| (*name).to_owned()).collect(),
            children,
            reads: Rc::clone(&reads),
        };
        (Rc::new(parameters), reads)
    }

    fn unknown(&self, name: &str) -> ParameterError {
        let display_name: String = host_access::text::truncate(escape(name), 80);
        self.reads.unknown.borrow_mut().insert(format!("{}{display_name}", self.prefix));
        ParameterError::Unknown
    }
}

impl Parameters for SampleParameters {
    fn read(&self, name: &str) -> Result<Option<Json>, ParameterError> {
        if !self.names.contains(name) {
            return Err(self.unknown(name));
        }
        self.reads.known.borrow_mut().insert(format!("{}{name}", self.prefix));
        if self.waiting.contains(name) {
            self.reads.waiting.borrow_mut().insert(name.to_owned());
            return Err(ParameterError::Deferred);
        }
        Ok(self.values.get(name).cloned())
    }

    fn children(&self, block: &str) -> Result<Vec<ChildBlock>, ParameterError> {
        let Some(children) = self.children.get(block) else { return Err(self.unknown(block)) };
        self.reads.known.borrow_mut().insert(block.to_owned());
        let child = |(label, parameters): &LabelledBlock| ChildBlock {
            label: label.clone(),
            parameters: Rc::clone(parameters) as Rc<dyn Parameters>,
        };
        Ok(children.iter().map(child).collect())
    }
}
