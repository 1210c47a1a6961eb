//! Checks a component against the contract, with declarations from manifests.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use runtime_controller::manifest::{
    Declaration, DeclarationPart, Evaluation, EvaluationStack, ExportReadError, ExportedValue,
    Exports, NoFiles, VariableInputs,
};
use runtime_controller::{ControllerError, manifest, read_text};
use runtime_engine::{Engine, EngineOptions};
use runtime_language::diagnostic::Diagnostic;
use runtime_model::ids::{ResourceId, slot_text};
use serde_json::Value as Json;

use crate::{CheckReport, DEADLINE, OtherProcess, Sample, SampleBlock, Transcript};

/// Request to check a component.
#[derive(Debug, Clone)]
pub struct CheckRequest {
    pub builtins: runtime_model::builtins::Builtins,
    pub component: Vec<u8>,
    /// Declarations that come with a built-in module.
    pub samples: Vec<Sample>,
    /// Manifests with further declarations.
    pub declarations: Vec<PathBuf>,
    /// Directory for compiled code. `None` compiles each time.
    pub cache: Option<PathBuf>,
}

/// Checks a component against the contract. `other_process` is another process that makes the same
/// calls.
///
/// # Errors
/// If the component does not fit the contract at all, or a declaration cannot be read.
pub fn check_module(
    request: &CheckRequest,
    other_process: Option<&(dyn OtherProcess + Sync)>,
) -> Result<CheckReport, ControllerError> {
    Ok(crate::check(&engine(request)?, &request.component, &samples(request)?, other_process)?)
}

/// Returns the component's results in this process, for the process that started it.
pub fn transcribe_module(request: &CheckRequest) -> Result<Transcript, ControllerError> {
    Ok(crate::transcribe(&engine(request)?, &request.component, &samples(request)?)?)
}

fn engine(request: &CheckRequest) -> Result<Engine, ControllerError> {
    Ok(Engine::new(EngineOptions {
        builtins: request.builtins,
        cache: request.cache.clone(),
        definition_deadline: DEADLINE,
        ..EngineOptions::default()
    })?)
}

fn samples(request: &CheckRequest) -> Result<Vec<Sample>, ControllerError> {
    let mut samples = request.samples.clone();
    for path in &request.declarations {
        samples.extend(read_samples(&file_name(path), read_text(path)?)?);
    }
    Ok(samples)
}

fn file_name(path: &Path) -> String {
    path.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default()
}

/// Returns the resources of a manifest as declarations for checking a module. They cannot read
/// facts, files or other resources.
pub fn read_samples(name: &str, text: String) -> Result<Vec<Sample>, ControllerError> {
    let manifest = Arc::new(manifest::read(name, text).map_err(ControllerError::Manifest)?);
    let evaluation = Evaluation::new(manifest, &VariableInputs::default(), None, Arc::new(NoFiles))
        .map_err(ControllerError::Manifest)?;
    let samples: Vec<Option<Sample>> = evaluation
        .manifest()
        .resources
        .iter()
        .map(|declaration| sample(&evaluation, declaration))
        .collect();
    let diagnostics = evaluation.diagnostics();
    match samples.into_iter().collect() {
        Some(samples) if !diagnostics.has_errors() => Ok(samples),
        _ => Err(ControllerError::Manifest(diagnostics)),
    }
}

/// Returns one declaration, or `None` if it has errors, which are already reported.
fn sample(evaluation: &Evaluation, declaration: &Declaration) -> Option<Sample> {
    let blocks: Vec<Option<SampleBlock>> =
        (0..declaration.blocks.len()).map(|index| child(evaluation, declaration, index)).collect();
    let attributes = attributes(evaluation, declaration, DeclarationPart::Own);
    Some(Sample {
        type_name: declaration.id.type_name.clone(),
        name: declaration.id.name.to_string(),
        is_authored: true,
        attributes: attributes?,
        blocks: blocks.into_iter().collect::<Option<_>>()?,
    })
}

fn child(evaluation: &Evaluation, declaration: &Declaration, index: usize) -> Option<SampleBlock> {
    let block = &declaration.blocks[index];
    let label = match block.labels.as_slice() {
        [] => None,
        [(label, _)] => Some(label.clone()),
        [_, (_, second), ..] => {
            evaluation.add(Diagnostic::error(
                second,
                format!("unexpected second label of the block `{}`", block.name),
            ));
            return None;
        }
    };
    Some(SampleBlock {
        name: block.name.clone(),
        label,
        attributes: attributes(evaluation, declaration, DeclarationPart::Block(index))?,
    })
}

/// Returns the values of all attributes of a part, or `None` if one has no value.
fn attributes(
    evaluation: &Evaluation,
    declaration: &Declaration,
    part: DeclarationPart,
) -> Option<BTreeMap<String, Json>> {
    let attributes = declaration.attributes_of(part)?;
    let values: Vec<Option<(String, Json)>> = attributes
        .iter()
        .map(|(spelling, attribute)| {
            let value = evaluation
                .attribute(&declaration.id, part, spelling, &EvaluationStack::default(), &NoExports)
                .ok()
                .flatten()?;
            let value = value.with_addresses().ok()?;
            if value.marks().is_sensitive() {
                return Some((
                    spelling.clone(),
                    crate::slot(&slot_text(declaration.id.name.as_str()), spelling),
                ));
            }
            let json = value.json();
            if json.is_none() {
                let message = Diagnostic::error(
                    &attribute.value.span,
                    format!("`{spelling}` is known only on the node"),
                );
                evaluation.add(message.hint("use constant values to check a module".to_owned()));
            }
            Some((spelling.clone(), json?))
        })
        .collect();
    values.into_iter().collect()
}

/// Refuses to read other resources.
struct NoExports;

impl Exports for NoExports {
    fn export(
        &self,
        _resource: &ResourceId,
        _attribute: &str,
        _stack: &EvaluationStack,
    ) -> Result<ExportedValue, ExportReadError> {
        Err(ExportReadError::Refused(
            "declarations that check a module cannot read other resources".to_owned(),
        ))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn declarations_are_read_with_values() {
        let text = "variable \"key\" {\n  sensitive = true\n  default = \"k\"\n}\nlocals { n = 2 }\n\
                    resource \"thing\" \"a\" {\n  size = local.n * 2\n  key = var.key\n  none = null\n  part \"p\" {\n    x = [1]\n  }\n}\n";
        let samples = read_samples("samples.hcl", text.to_owned()).unwrap();
        assert_eq!(samples.len(), 1);
        assert_eq!((samples[0].name.as_str(), samples[0].is_authored), ("a", true));
        let attributes: Json =
            samples[0].attributes.clone().into_iter().collect::<serde_json::Map<_, _>>().into();
        let part = SampleBlock {
            name: "part".into(),
            label: Some("p".into()),
            attributes: BTreeMap::from([("x".into(), json!([1]))]),
        };
        assert_eq!(samples[0].blocks, [part]);
        assert_eq!(attributes, json!({"size": 4, "key": {"$secret": "a/key"}, "none": null}));
    }

    #[test]
    fn declarations_cannot_read_other_values() {
        let error_of = |value: &str| {
            let text = format!(
                "resource \"thing\" \"a\" {{\n  x = {value}\n}}\nresource \"thing\" \"b\" {{\n  y = 1\n}}\n"
            );
            read_samples("samples.hcl", text).unwrap_err().to_string()
        };
        assert!(
            error_of("facts.hostname").contains("known only on the node"),
            "{}",
            error_of("facts.hostname")
        );
        assert!(
            error_of("thing.b.y").contains("cannot read other resources"),
            "{}",
            error_of("thing.b.y")
        );
        assert!(error_of("file(\"x\")").contains("file not found"), "{}", error_of("file(\"x\")"));
    }
}
