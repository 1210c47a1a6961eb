//! Exports that other declarations read. The marks of everything that a module reads to compute an
//! export apply to its value.

use std::rc::Rc;
use std::sync::Arc;

use runtime_engine::{DefinitionError, Module, Parameters};
use runtime_language::value::{Marks, Taint};
use runtime_model::description::Output;
use runtime_model::ids::ResourceId;

use super::Compiler;
use super::attributes::DeclaredAttributes;
use crate::manifest::{EvaluationStack, ExportReadError, ExportedValue, Exports};

/// Access to the exports of all resources.
#[derive(Clone)]
pub(super) struct ExportScope(pub(super) Arc<Compiler>);

impl Exports for ExportScope {
    fn canonical(&self, resource: &ResourceId, attribute: &str) -> Option<String> {
        let module = self.0.modules.get(&resource.type_name)?;
        module.description().attribute(attribute).map(|found| found.name.clone())
    }

    fn export(
        &self,
        resource: &ResourceId,
        attribute: &str,
        stack: &EvaluationStack,
    ) -> Result<ExportedValue, ExportReadError> {
        let compiler = &self.0;
        let module = compiler.modules.get(&resource.type_name).ok_or(ExportReadError::Reported)?;
        let exported = module.description().attribute(attribute).filter(|found| found.exported);
        let output = module.description().output(attribute);
        if exported.is_none() && output.is_none() {
            return Err(ExportReadError::NotExported { exported: readable_names(module) });
        }
        if !compiler.declared.get(resource).is_some_and(|declared| declared.sound) {
            return Err(ExportReadError::Reported);
        }
        let Some(canonical) = exported.map(|found| &found.name) else {
            let mut marks = marks_of(resource, output);
            let taint =
                if module.is_builtin() { compiler.evaluation.taint(&[]) } else { Taint::Host };
            marks.join(&Marks::tainted(taint));
            return Ok(ExportedValue::Deferred(marks));
        };
        let attributes = DeclaredAttributes::new(self.clone(), resource.clone(), stack.clone());
        let mut marks = Marks::resource(resource);
        let resolved = module.resolve_export(
            resource,
            canonical,
            Rc::clone(&attributes) as Rc<dyn Parameters>,
        );

        // Like a host, a foreign module could lie. Even a declared value passes through the type that the module describes.
        let declared = (!module.is_builtin()).then(|| attributes.read(canonical));
        if !module.is_builtin() {
            marks.join(&Marks::tainted(Taint::Host));
        }
        marks.join(&attributes.marks());

        match resolved {
            Err(error @ DefinitionError::Call(_)) => Err(export_error(resource, canonical, &error)),
            _ if attributes.has_failed() => Err(ExportReadError::Reported),
            Ok(_) | Err(DefinitionError::Parameter) if attributes.deferred().is_some() => {
                Ok(ExportedValue::Deferred(marks))
            }
            Ok(json) => {
                let json = if let Some(Ok(Some(declared))) = declared { declared } else { json };
                let value = attributes
                    .reveal(&json)
                    .map_err(|error| export_error(resource, canonical, &error))?;
                Ok(ExportedValue::Known(value.marked(&marks)))
            }
            Err(error) => Err(export_error(resource, canonical, &error)),
        }
    }
}

fn export_error(
    resource: &ResourceId,
    attribute: &str,
    error: &dyn std::error::Error,
) -> ExportReadError {
    ExportReadError::Refused(format!("cannot read `{resource}.{attribute}`: {error}"))
}

/// Returns the marks of an output, whose value only the node knows.
fn marks_of(resource: &ResourceId, output: Option<&Output>) -> Marks {
    let mut marks = Marks::resource(resource);
    if output.is_some_and(|output| output.sensitive) {
        marks.join(&Marks::sensitive());
    }
    marks
}

/// Returns the names of all attributes and outputs that other resources may read.
fn readable_names(module: &Module) -> Vec<String> {
    let description = module.description();
    let exported = description.attributes.iter().filter(|a| a.exported).map(|a| a.name.clone());
    exported.chain(description.outputs.iter().map(|output| output.name.clone())).collect()
}
