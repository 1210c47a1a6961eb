//! Messages about a declaration, and their conversion to definition errors.
//!
//! A message describes an error and never quotes an attribute's value, which may be sensitive. The
//! host adds the position in the manifest.

use crate::json::JsonError;
use crate::{DefinitionError, Diagnostic, Ensure};

impl Diagnostic {
    /// Creates a message about the whole resource: one sentence without a full stop.
    pub fn new(message: impl Into<String>) -> Self {
        Self { attribute: None, message: message.into(), hint: None }
    }

    /// Creates a message about the attribute with this canonical name.
    pub fn at(attribute: &str, message: impl Into<String>) -> Self {
        Self { attribute: Some(attribute.into()), message: message.into(), hint: None }
    }

    /// Creates the error for an attribute that has no effect with this value of `ensure`.
    pub fn inapplicable(attribute: &str, ensure: impl Ensure) -> Self {
        let message = format!("`{attribute}` has no effect when `ensure` is `{}`", ensure.as_str());
        Self::at(attribute, message).hint(format!("remove `{attribute}`, or change `ensure`"))
    }

    /// Adds a suggestion for fixing the error.
    #[must_use]
    pub fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hint = Some(hint.into());
        self
    }
}

impl DefinitionError {
    /// Returns the first reason why a declaration is invalid. `None` for other errors.
    pub fn diagnostic(&self) -> Option<&Diagnostic> {
        if let Self::Invalid(diagnostics) = self { diagnostics.first() } else { None }
    }
}

impl From<Diagnostic> for DefinitionError {
    fn from(diagnostic: Diagnostic) -> Self {
        Self::Invalid(vec![diagnostic])
    }
}

impl From<JsonError> for DefinitionError {
    /// Converts the error for a desired or recorded state that does not have the module's format.
    fn from(error: JsonError) -> Self {
        Diagnostic::new(error.to_string()).into()
    }
}

/// Result of a definition function. Use `?` or `.into()` to convert a
/// [`Diagnostic`] to its error.
pub type DefinitionResult<T> = Result<T, DefinitionError>;
