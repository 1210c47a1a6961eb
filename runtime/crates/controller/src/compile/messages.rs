//! Reports errors of components, at their positions in the manifest.

use runtime_engine::{DefinitionError, ModuleDiagnostic};
use runtime_language::diagnostic::Diagnostic;
use runtime_language::slots;
use runtime_model::ids::TypeName;
use runtime_model::node_query::first_query;

use super::Compiler;
use super::attributes::DeclaredAttributes;
use crate::manifest::{Declaration, DeclarationPart, TARGET_HINT};

impl Compiler {
    /// Reports an error of a module, unless it is caused by `attributes` whose error is already
    /// reported.
    pub(super) fn report_definition_error(
        &self,
        declaration: &Declaration,
        attributes: Option<&DeclaredAttributes>,
        error: DefinitionError,
    ) {
        let message = match error {
            DefinitionError::Parameter
                if attributes.is_some_and(DeclaredAttributes::has_failed) =>
            {
                return;
            }
            DefinitionError::Parameter => {
                let summary =
                    format!("the module `{}` failed without a reason", declaration.id.type_name);
                Diagnostic::error(&declaration.span, summary)
            }
            DefinitionError::Invalid { first: message, others } => {
                for other in others {
                    let other = self.diagnostic_at_attribute(declaration, other);
                    self.evaluation.add(other.within(Some(&declaration.id)));
                }
                let name = message.attribute.clone();
                let diagnostic = self.diagnostic_at_attribute(declaration, message);
                match attributes.zip(name) {
                    Some((attributes, name)) => {
                        attributes.explain_sensitive_identity(&name, diagnostic)
                    }
                    None => diagnostic,
                }
            }
            DefinitionError::Call(call) => {
                Diagnostic::error(&declaration.span, call.to_string()).hint(call.definition_hint())
            }
            error => Diagnostic::error(&declaration.span, error.to_string()),
        };
        self.evaluation.add(message.within(Some(&declaration.id)));
    }

    /// Reports a module's warning about a declaration.
    pub(super) fn report_warning(&self, declaration: &Declaration, warning: ModuleDiagnostic) {
        let message = self.diagnostic_at_attribute(declaration, warning);
        self.evaluation.add(message.into_warning());
    }

    fn diagnostic_at_attribute(
        &self,
        declaration: &Declaration,
        message: ModuleDiagnostic,
    ) -> Diagnostic {
        let span = message
            .attribute
            .as_ref()
            .map_or_else(|| declaration.span.clone(), |path| self.span_at(declaration, path));
        Diagnostic::error(&span, message.message).hint(message.hint)
    }

    /// Returns the error for an attribute that only the node knows, but the controller needs.
    pub(super) fn deferred_attribute_error(
        &self,
        attributes: &DeclaredAttributes,
        declaration: &Declaration,
        part: DeclarationPart,
        name: &str,
        why: &str,
    ) -> Diagnostic {
        let span = self.span_of(&declaration.id, part, name);
        let message =
            Diagnostic::error(&span, format!("`{name}` must be known on the controller: {why}"))
                .label("known only on the node");
        if let Some(output) = attributes.first_output_dependency(name) {
            return message
                .note(format!("`{output}` is known only after its resource is applied"))
                .hint("use a value that is known when the manifest is compiled, and set it in both resources".to_owned());
        }
        let value =
            attributes.value(name).ok().flatten().map(|(value, span)| value.to_expression(&span));
        if let Some(query) = value.as_ref().and_then(first_query) {
            let hint = "use the function in `control`, or in other attributes, such as the content of a file";
            return message
                .note(format!("only the node can answer `{}`", query.as_str()))
                .hint(hint.to_owned());
        }
        let secret = value.is_some_and(|value| slots::holds_secret(&value));
        let hint = if secret {
            "use a value without secrets; secrets are allowed in content and in attributes that accept them"
        } else {
            TARGET_HINT
        };
        message.hint(hint.to_owned())
    }

    /// Reports a module that violates the contract.
    pub(super) fn report_broken_module(
        &self,
        module: &TypeName,
        declaration: &Declaration,
        what: &str,
    ) {
        let message = Diagnostic::error(&declaration.span, format!("the module `{module}` {what}"));
        self.evaluation.add(message.note("this is a bug in the module, not in the manifest"));
    }
}
