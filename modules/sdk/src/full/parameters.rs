//! The attributes and child blocks of one declaration.
//!
//! The host records each attribute that is read as a dependency of the result. So a definition
//! should read only the attributes that it needs. A [`Source`] provides the attributes: the host
//! in a component, a map in tests.

use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::DefinitionResult;
use crate::attribute_type::{sensitive_not_allowed_error, type_mismatch_error};
use crate::bindings::runtime::module::parameters as wit;
pub use crate::bindings::runtime::module::parameters::ParameterError;
use crate::values::secret_slot;
use crate::{Attributes, DefinitionError, Diagnostic, ResourceId, json};

/// Source of the attributes.
pub trait Source {
    /// Returns true if the attribute is set and not null.
    fn has(&self, name: &str) -> Result<bool, ParameterError>;

    /// Returns the value as JSON text, or `None` if it is omitted or null.
    fn read(&self, name: &str) -> Result<Option<String>, ParameterError>;

    /// Returns the child blocks with this name, in order.
    fn children<'a>(&'a self, block: &str) -> Result<Vec<SourceChild<'a>>, ParameterError>;
}

/// One child block, as a [`Source`] returns it.
pub struct SourceChild<'a> {
    /// Label of the block. Set only for labelled blocks.
    pub label: Option<String>,
    /// Attributes of the block.
    pub parameters: Box<dyn Source + 'a>,
}

/// The declaration that the host shows to the current call, or one child block of it.
struct HostSource {
    /// Start of the paths of its attributes, such as `retry[0].`.
    prefix: String,
}

static DECLARATION: HostSource = HostSource { prefix: String::new() };

impl Source for HostSource {
    fn has(&self, name: &str) -> Result<bool, ParameterError> {
        wit::has(&[&self.prefix, name].concat())
    }

    fn read(&self, name: &str) -> Result<Option<String>, ParameterError> {
        wit::read(&[&self.prefix, name].concat())
    }

    fn children<'a>(&'a self, block: &str) -> Result<Vec<SourceChild<'a>>, ParameterError> {
        let child = |(index, label)| {
            let parameters = Box::new(Self { prefix: format!("{block}[{index}].") });
            SourceChild { label, parameters }
        };
        Ok(wit::children(&[&self.prefix, block].concat())?
            .into_iter()
            .enumerate()
            .map(child)
            .collect())
    }
}

/// The declaration that is being compiled, or one child block of it.
#[derive(Clone, Copy)]
pub struct Parameters<'a> {
    id: &'a ResourceId,
    source: &'a dyn Source,
    position: Option<&'a BlockPosition>,
}

/// Position of a child block, for messages.
struct BlockPosition {
    block: String,
    label: Option<String>,
    /// Number of the block among those with the same name, starting at 1.
    number: usize,
}

impl<'a> Parameters<'a> {
    /// Creates a reader for the attributes of the resource `id`.
    pub fn new(id: &'a ResourceId, source: &'a dyn Source) -> Self {
        Self { id, source, position: None }
    }

    /// Creates a reader for the declaration that the host shows to the current call.
    pub fn from_host(id: &'a ResourceId) -> Self {
        Self::new(id, &DECLARATION)
    }

    pub(crate) fn source(&self) -> &'a dyn Source {
        self.source
    }

    /// Returns the address of the resource.
    pub fn id(&self) -> &ResourceId {
        self.id
    }

    /// Returns true if the attribute is set and not null.
    pub fn has(&self, name: &str) -> DefinitionResult<bool> {
        self.source.has(name).map_err(to_definition_error)
    }

    /// Returns the value, or `None` if it is omitted or null. It may contain `{"$secret":"slot"}`
    /// at any position.
    pub fn value(&self, name: &str) -> DefinitionResult<Option<Value>> {
        match self.source.read(name).map_err(to_definition_error)? {
            Some(text) => Ok(Some(json::parse(&text)?)),
            None => Ok(None),
        }
    }

    /// Returns the value, converted with serde.
    pub fn read<T: DeserializeOwned>(&self, name: &str) -> DefinitionResult<Option<T>> {
        let Some(value) = self.value(name)? else { return Ok(None) };
        let is_secret = secret_slot(&value).is_some();
        match T::deserialize(value) {
            Ok(value) => Ok(Some(value)),
            Err(_) if is_secret => {
                Err(self.with_block_position(sensitive_not_allowed_error(name)).into())
            }
            Err(_) => Err(self.with_block_position(type_mismatch_error(name)).into()),
        }
    }

    /// Returns the value of a text attribute.
    pub fn string(&self, name: &str) -> DefinitionResult<Option<String>> {
        self.read(name)
    }

    /// Returns the value of an integer attribute.
    pub fn integer(&self, name: &str) -> DefinitionResult<Option<i64>> {
        self.read(name)
    }

    /// Returns the value of an attribute that is true or false.
    pub fn boolean(&self, name: &str) -> DefinitionResult<Option<bool>> {
        self.read(name)
    }

    /// Returns the value of a required attribute.
    pub fn required<T: DeserializeOwned>(&self, name: &str) -> DefinitionResult<T> {
        self.read(name)?.ok_or_else(|| self.at(name, format!("`{name}` is missing")).into())
    }

    /// Returns the child blocks with this name, in the order of the manifest.
    pub fn children(&self, block: &str) -> DefinitionResult<Vec<Child<'a>>> {
        let children = self.source.children(block).map_err(to_definition_error)?;
        let child = |(index, SourceChild { label, parameters })| {
            let position = BlockPosition { block: block.to_owned(), label, number: index + 1 };
            Child { id: self.id, source: parameters, position }
        };
        Ok(children.into_iter().enumerate().map(child).collect())
    }

    /// Returns the child block with this name, if there is one. Fails if there are several.
    pub fn child(&self, block: &str) -> DefinitionResult<Option<Child<'a>>> {
        let mut children = self.children(block)?;
        match children.len() {
            0 | 1 => Ok(children.pop()),
            _ => Err(Diagnostic::at(block, format!("duplicate block `{block}`"))
                .hint("keep one of them")
                .into()),
        }
    }

    /// Returns the child block with this name, which must exist.
    pub fn required_child(&self, block: &str) -> DefinitionResult<Child<'a>> {
        self.child(block)?
            .ok_or_else(|| Diagnostic::at(block, format!("the block `{block}` is missing")).into())
    }

    /// Creates a message about an attribute. In a child block, the message refers to the block and
    /// names the attribute in its text.
    pub fn at(&self, attribute: &str, message: impl Into<String>) -> Diagnostic {
        self.with_block_position(Diagnostic::at(attribute, message))
    }

    /// Adds the position of the child block to a message about an attribute.
    pub(crate) fn with_block_position(&self, diagnostic: Diagnostic) -> Diagnostic {
        match self.position {
            None => diagnostic,
            Some(position) => Diagnostic {
                attribute: Some(position.block.clone()),
                message: format!("in {}: {}", position.description(), diagnostic.message),
                ..diagnostic
            },
        }
    }
}

impl BlockPosition {
    fn description(&self) -> String {
        match &self.label {
            Some(label) => format!("the block `{} \"{label}\"`", self.block),
            None if self.number > 1 => {
                format!("the block `{}`, number {}", self.block, self.number)
            }
            None => format!("the block `{}`", self.block),
        }
    }
}

/// One child block of a declaration. Its attributes are also read one at a time.
pub struct Child<'a> {
    id: &'a ResourceId,
    source: Box<dyn Source + 'a>,
    position: BlockPosition,
}

impl Child<'_> {
    /// Returns the label. Set only for labelled blocks.
    pub fn label(&self) -> Option<&str> {
        self.position.label.as_deref()
    }

    /// Returns the label of a block that is described as labelled.
    pub fn required_label(&self) -> DefinitionResult<&str> {
        let missing = || {
            DefinitionError::Other(format!(
                "the host passed the block `{}` without its label",
                self.position.block
            ))
        };
        self.label().ok_or_else(missing)
    }

    /// Returns a reader for the attributes.
    pub fn parameters(&self) -> Parameters<'_> {
        Parameters { id: self.id, source: &*self.source, position: Some(&self.position) }
    }

    /// Reads all attributes.
    pub fn read<T: Attributes>(&self) -> DefinitionResult<T> {
        T::read(&self.parameters())
    }
}

fn to_definition_error(error: ParameterError) -> DefinitionError {
    match error {
        ParameterError::Deferred | ParameterError::Failed => DefinitionError::Parameter,
        ParameterError::Unknown(name) => DefinitionError::Other(format!(
            "the module reads `{name}`, but `describe` does not list it"
        )),
    }
}

#[cfg(test)]
mod tests;

/// The attributes of a declaration that have a value.
pub(crate) type Values = std::collections::BTreeMap<String, Value>;

/// Reads a desired state like a declaration.
impl Source for Values {
    fn has(&self, name: &str) -> Result<bool, ParameterError> {
        Ok(self.contains_key(name))
    }

    fn read(&self, name: &str) -> Result<Option<String>, ParameterError> {
        Ok(self.get(name).map(Value::to_string))
    }

    fn children<'a>(&'a self, block: &str) -> Result<Vec<SourceChild<'a>>, ParameterError> {
        let Some(Value::Object(members)) = self.get(block) else { return Ok(Vec::new()) };
        let attributes: Self = members.clone().into_iter().collect();
        Ok(vec![SourceChild { label: None, parameters: Box::new(attributes) }])
    }
}

pub(crate) fn with_parameters<R>(desired: &Values, read: impl FnOnce(&Parameters) -> R) -> R {
    read(&Parameters::new(&ResourceId { type_name: String::new(), name: String::new() }, desired))
}
