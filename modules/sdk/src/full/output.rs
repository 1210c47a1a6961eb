//! Descriptors of outputs: `Output::string("stdout").sensitive().doc("…")`.

use crate::bindings::exports::runtime::module::definition as wit;
use crate::{AttributeType, Type, attribute};

/// A value that is known once the resource has been applied, and that other resources can read.
#[derive(Debug, Clone, PartialEq)]
#[must_use = "an output has no effect until `outputs` returns it"]
pub struct Output {
    name: String,
    kind: Type,
    sensitive: bool,
    doc: String,
}

impl Output {
    /// Creates an output of this type.
    pub fn new(name: &str, kind: Type) -> Self {
        Self { name: name.into(), kind, sensitive: false, doc: String::new() }
    }

    /// Creates an output with the type of `T`. It is sensitive if `T` can contain a sensitive
    /// value.
    pub fn of<T: AttributeType>(name: &str) -> Self {
        Self { sensitive: T::is_sensitive(), ..Self::new(name, T::attribute_type()) }
    }

    /// Creates an output for text.
    pub fn string(name: &str) -> Self {
        Self::new(name, Type::String)
    }

    /// Creates an output for an integer.
    pub fn integer(name: &str) -> Self {
        Self::new(name, Type::Integer)
    }

    /// Creates an output that is true or false.
    pub fn boolean(name: &str) -> Self {
        Self::new(name, Type::Boolean)
    }

    /// Marks the output as sensitive. Other resources then read it as a sensitive value.
    pub fn sensitive(mut self) -> Self {
        self.sensitive = true;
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

    /// Returns the type of the value.
    pub fn kind(&self) -> &Type {
        &self.kind
    }

    /// Returns the documentation.
    pub fn document(&self) -> &str {
        &self.doc
    }
}

impl From<Output> for wit::Output {
    fn from(output: Output) -> Self {
        let Output { name, kind, sensitive, doc } = output;
        Self { name, type_json: attribute::canonical(&kind.json()), sensitive, doc }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Sensitive;

    #[test]
    fn outputs_convert_to_wit_descriptors() {
        let wit = wit::Output::from(Output::string("stdout").sensitive().doc("What it wrote."));
        assert_eq!(
            (wit.name.as_str(), wit.type_json.as_str(), wit.sensitive),
            ("stdout", r#""string""#, true)
        );
        assert_eq!(wit.doc, "What it wrote.");
        assert_eq!(
            Output::of::<Sensitive<String>>("stdout").doc("What it wrote."),
            Output::string("stdout").sensitive().doc("What it wrote.")
        );
    }
}
