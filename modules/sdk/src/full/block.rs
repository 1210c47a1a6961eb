//! Descriptors of child blocks:
//! `Block::labelled("vhost").required().attributes(Vhost::attributes()).doc("…")`.

use crate::Attribute;
use crate::bindings::exports::runtime::module::definition as wit;
pub use crate::bindings::exports::runtime::module::definition::BlockKind;

/// A child block of a resource type.
#[derive(Debug, Clone, PartialEq)]
#[must_use = "a block has no effect until `blocks` returns it"]
pub struct Block {
    name: String,
    kind: BlockKind,
    required: bool,
    attributes: Vec<Attribute>,
    doc: String,
}

impl Block {
    /// Creates a block that may occur at most once, without a label.
    pub fn single(name: &str) -> Self {
        Self::new(name, BlockKind::Single)
    }

    /// Creates a block that may occur any number of times, without labels.
    pub fn repeated(name: &str) -> Self {
        Self::new(name, BlockKind::Repeated)
    }

    /// Creates a block that may occur any number of times, each with its own label.
    pub fn labelled(name: &str) -> Self {
        Self::new(name, BlockKind::Labelled)
    }

    fn new(name: &str, kind: BlockKind) -> Self {
        Self {
            name: name.into(),
            kind,
            required: false,
            attributes: Vec::new(),
            doc: String::new(),
        }
    }

    /// Requires at least one such block.
    pub fn required(mut self) -> Self {
        self.required = true;
        self
    }

    /// Adds an attribute, which must not be exported.
    pub fn attribute(mut self, attribute: Attribute) -> Self {
        self.attributes.push(attribute);
        self
    }

    /// Adds attributes, which must not be exported.
    pub fn attributes(mut self, attributes: impl IntoIterator<Item = Attribute>) -> Self {
        self.attributes.extend(attributes);
        self
    }

    /// Sets the documentation: one or more sentences in plain text.
    pub fn doc(mut self, doc: &str) -> Self {
        self.doc = doc.into();
        self
    }

    /// Returns the name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the kind, which determines the allowed number of blocks and whether they have
    /// labels.
    pub fn kind(&self) -> BlockKind {
        self.kind
    }

    /// Returns true if the block must occur at least once.
    pub fn is_required(&self) -> bool {
        self.required
    }

    /// Returns the attributes, in the order in which they were added.
    pub fn described(&self) -> &[Attribute] {
        &self.attributes
    }

    /// Returns the documentation.
    pub fn document(&self) -> &str {
        &self.doc
    }
}

impl From<Block> for wit::Block {
    fn from(block: Block) -> Self {
        let Block { name, kind, required, attributes, doc } = block;
        Self {
            name,
            kind,
            required,
            attributes: attributes.into_iter().map(Into::into).collect(),
            doc,
        }
    }
}
