//! Manifests, evaluated up to the values of their attributes.
//!
//! Each deferred value must survive encoding in a catalog, and a node must accept it.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use runtime_controller::manifest::{
    DeclarationPart, Evaluation, EvaluationStack, ExportReadError, ExportedValue, Exports,
    FileError, Files, VariableInputs, read,
};
use runtime_language::check_node_expression;
use runtime_language::value::Value;
use runtime_model::expression::Expression;
use runtime_model::ids::ResourceId;
use serde_json::{Value as Json, json};

use super::{Target, plainly};
use crate::seeds;

const WORDS: &[&str] = &[
    "${",
    "%{ if ",
    "%{ for x in ",
    "%{ endif }",
    "%{ endfor }",
    "~}",
    "<<-A\n",
    "\nA\n",
    "[for x in ",
    "{for k, v in ",
    " : x]",
    " => ",
    "...",
    "? ",
    " : ",
    "[*]",
    ".*.",
    "\\u0000",
    "\\u{1f512}",
    "facts.os.family",
    "var.v",
    "local.a",
    "secret(\"a\")",
    "file(\"a.txt\")",
    "templatefile(\"a.tftpl\", {})",
    "try(",
    "can(",
    "regexall(",
    "\"(a*)*$\"",
    "range(",
    "format(\"%09d\", ",
    "jsondecode(",
    "jsonencode(",
    "merge(",
    "flatten(",
    "setproduct(",
    "substr(",
    "replace(",
    "join(",
    "cidrhost(",
    "null",
    "true",
    "-1",
    "resource \"file\" \"a\" {\n",
    "meta {\n",
    "control {\n if = ",
    "require = [",
    "manifest {\n",
    "variable \"v\" {\n",
    "locals {\n",
    "output \"o\" {\n",
    "}\n",
    "sensitive = true\n",
    "#",
    "/*",
    "e\u{301}",
    "\u{202e}",
    "\r\n",
];

pub(super) fn target() -> Target {
    Target {
        name: "manifest",
        seeds: || {
            let mut seeds = seeds::files("docs/examples", "hcl");
            seeds.extend(seeds::files("tests/golden/manifests", "hcl"));
            seeds.extend(seeds::blocks("docs"));
            seeds.retain(|seed| seed.len() < 20_000);
            seeds
        },
        words: WORDS,
        change: plainly,
        run: |input| drop(evaluate(input)),
        // The evaluation budget of ten million steps takes seconds, and longer with coverage
        // counters. Each 64 bytes of a value cost a step.
        time: Duration::from_secs(30),
        memory: 1 << 30,
    }
}

/// Evaluates a manifest without facts and with the facts of a target. Returns all deferred values.
pub(super) fn evaluate(input: &[u8]) -> Vec<Json> {
    let Ok(text) = std::str::from_utf8(input) else { return Vec::new() };
    let manifest = match read("fuzz.hcl", text.to_owned()) {
        Ok(manifest) => Arc::new(manifest),
        Err(errors) => {
            let _ = errors.to_string();
            return Vec::new();
        }
    };
    let target = json!({"os": {"id": "debian", "family": "debian", "version_id": "12"}, "hostname": "web1", "cpus": [1, 2, 3]});
    let mut left = Vec::new();
    for facts in [None, Some(&target)] {
        let Ok(evaluation) = Evaluation::new(
            manifest.clone(),
            &VariableInputs::default(),
            facts,
            Arc::new(FakeFiles),
        ) else {
            continue;
        };
        let exports = AsGiven(&evaluation);
        evaluation.check_locals(&exports);
        for declaration in &evaluation.manifest().resources {
            for (name, attribute) in declaration.attributes.iter() {
                if let Ok(Some(value)) = evaluation.attribute(
                    &declaration.id,
                    DeclarationPart::Own,
                    name,
                    &EvaluationStack::default(),
                    &exports,
                ) {
                    left.extend(deferred_json(&value, &attribute.value));
                }
            }
            let gates = declaration
                .meta
                .control
                .iter()
                .flat_map(|gate| gate.if_.iter().chain(&gate.unless));
            gates.for_each(|gate| drop(evaluation.expression(declaration, gate, &exports)));
        }
        let _ = evaluation.diagnostics().to_string();
    }
    left
}

/// Returns a deferred value as a catalog contains it, or `None` for a known value.
fn deferred_json(value: &Value, source: &Expression) -> Option<Json> {
    if value.is_known() {
        return None;
    }
    let expression = value.with_addresses().ok()?.to_expression(&source.span);
    // Sensitive values cannot be serialized. Catalogs do not contain them.
    let json = serde_json::to_value(&expression).ok()?;
    let read: Expression =
        serde_json::from_value(json.clone()).expect("a serialized expression parses");
    assert_eq!(read, expression, "the expression must round-trip");
    check_node_expression(&read).expect("a node accepts a deferred expression");
    Some(json)
}

/// Exports every attribute with its declared value.
struct AsGiven<'e>(&'e Evaluation);

impl Exports for AsGiven<'_> {
    fn export(
        &self,
        resource: &ResourceId,
        attribute: &str,
        stack: &EvaluationStack,
    ) -> Result<ExportedValue, ExportReadError> {
        match self.0.attribute(resource, DeclarationPart::Own, attribute, stack, self) {
            Ok(Some(value)) if value.is_known() => Ok(ExportedValue::Known(value)),
            Ok(Some(value)) => Ok(ExportedValue::Deferred(value.marks())),
            Ok(None) => Err(ExportReadError::NotExported { exported: Vec::new() }),
            Err(_) => Err(ExportReadError::Reported),
        }
    }
}

/// Files next to the manifest.
struct FakeFiles;

impl Files for FakeFiles {
    fn read(&self, path: &str) -> Result<Vec<u8>, FileError> {
        match path {
            "a.txt" => Ok(b"line\nline\n".to_vec()),
            "a.tftpl" => Ok(b"%{ for x in xs ~}\n${x}\n%{ endfor ~}\n".to_vec()),
            _ => Err(FileError::NotFound),
        }
    }

    fn open(&self, path: &str) -> Result<Box<dyn io::Read + Send>, FileError> {
        Ok(Box::new(io::Cursor::new(self.read(path)?)))
    }
}
