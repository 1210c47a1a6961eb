//! Golden tests of manifests. A case is a file `NAME.hcl` in `tests/golden/manifests/valid` or
//! `invalid`.
//!
//! For a valid manifest, `NAME.json` contains the expected attribute values. For an invalid one,
//! `NAME.err` contains the whole error message. Optional for both: `NAME.facts.json` (facts of the
//! target), `NAME.vars` (one `--var` a line), and input files under `files/`. With `BLESS=1` in
//! the environment, the test writes the expected files instead of comparing them.
#![expect(
    clippy::disallowed_methods,
    reason = "cases are files, and the environment says whether to write them"
)]

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use runtime_controller::manifest::{
    DeclarationPart, Evaluation, EvaluationStack, ExportReadError, ExportedValue, Exports,
    Manifest, ManifestDirectory, VariableInputs, read,
};
use runtime_language::diagnostic::Diagnostics;
use runtime_language::value::Value;
use runtime_model::ids::ResourceId;
use serde_json::{Value as Json, json};

/// Exports every attribute with its declared value.
struct AsGiven<'e>(&'e Evaluation);

impl Exports for AsGiven<'_> {
    fn export(
        &self,
        resource: &ResourceId,
        attribute: &str,
        trail: &EvaluationStack,
    ) -> Result<ExportedValue, ExportReadError> {
        match self.0.attribute(resource, DeclarationPart::Own, attribute, trail, self) {
            Ok(Some(value)) if value.is_known() => Ok(ExportedValue::Known(value)),
            Ok(Some(value)) => Ok(ExportedValue::Deferred(value.marks())),
            Ok(None) => {
                let declaration = self.0.manifest().resource(resource);
                let exported =
                    declaration.map(|declaration| declaration.attributes.keys().cloned().collect());
                Err(ExportReadError::NotExported { exported: exported.unwrap_or_default() })
            }
            Err(_) => Err(ExportReadError::Reported),
        }
    }
}

fn directory(kind: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/golden/manifests").join(kind)
}

/// Evaluates the whole manifest at `path`.
fn evaluate(path: &Path) -> Result<Json, Diagnostics> {
    let name = path.file_name().unwrap().to_str().unwrap();
    let manifest = Arc::new(read(name, std::fs::read_to_string(path).unwrap())?);
    let mut inputs = VariableInputs::default();
    for line in std::fs::read_to_string(path.with_extension("vars")).unwrap_or_default().lines() {
        inputs.variable(line).unwrap();
    }
    let facts = std::fs::read_to_string(path.with_extension("facts.json")).ok();
    let facts = facts.map(|text| serde_json::from_str::<Json>(&text).unwrap());
    let files = Arc::new(ManifestDirectory::open(path.parent().unwrap()).unwrap());
    let evaluation = Evaluation::new(manifest, &inputs, facts.as_ref(), files)?;
    let exports = AsGiven(&evaluation);
    evaluation.check_locals(&exports);
    let resources: BTreeMap<String, Json> = evaluation
        .manifest()
        .resources
        .iter()
        .map(|declaration| (declaration.id.to_string(), resource(&evaluation, &declaration.id)))
        .collect();
    let diagnostics = evaluation.diagnostics();
    if diagnostics.has_errors() {
        return Err(diagnostics);
    }
    let facts_read: serde_json::Map<_, _> =
        evaluation.facts_read().into_iter().map(|(path, value)| (path.join("."), value)).collect();
    Ok(
        json!({ "manifest": header(evaluation.manifest()), "resources": resources, "facts_read": facts_read }),
    )
}

fn header(manifest: &Manifest) -> Json {
    json!({ "name": manifest.name, "serial": manifest.serial, "audience": manifest.audience })
}

fn resource(evaluation: &Evaluation, id: &ResourceId) -> Json {
    let exports = AsGiven(evaluation);
    let declaration = evaluation.manifest().resource(id).unwrap();
    let mut fields = serde_json::Map::new();
    for (name, attribute) in declaration.attributes.iter() {
        if let Ok(Some(value)) = evaluation.attribute(
            id,
            DeclarationPart::Own,
            name,
            &EvaluationStack::default(),
            &exports,
        ) {
            let value = value.with_addresses().unwrap();
            fields.insert(name.clone(), show(&value, &attribute.value.span));
        }
    }
    let mut meta = serde_json::Map::new();
    let addresses =
        |list: &[(ResourceId, _)]| json!(list.iter().map(|(id, _)| id).collect::<Vec<_>>());
    meta.insert("require".into(), addresses(&declaration.meta.require));
    meta.insert("before".into(), addresses(&declaration.meta.before));
    meta.insert("timeout_ms".into(), json!(declaration.meta.timeout_ms));
    let control = declaration.meta.control.iter();
    for (name, condition) in
        control.flat_map(|control| [("if", &control.if_), ("unless", &control.unless)])
    {
        if let Some(condition) = condition
            && let Ok(value) = evaluation.expression(declaration, condition, &exports)
        {
            meta.insert(name.into(), show(&value, &condition.span));
        }
    }
    meta.retain(|_, value| !value.is_null() && *value != json!([]));
    if meta.is_empty() { json!(fields) } else { json!({ "attributes": fields, "meta": meta }) }
}

/// Converts a value to JSON, with its sensitivity, its deferred part and the resources it comes
/// from.
fn show(value: &Value, span: &runtime_model::expression::SourceSpan) -> Json {
    let marks = value.marks();
    let plain = if !marks.is_sensitive() && marks.resources().next().is_none() {
        value.json()
    } else {
        None
    };
    if let Some(plain) = plain {
        return plain;
    }
    let mut fields = serde_json::Map::new();
    match value.json() {
        Some(json) => fields.insert("value".into(), json),
        None => fields.insert("deferred".into(), json!(value.to_expression(span))),
    };
    if marks.is_sensitive() {
        fields.insert("sensitive".into(), json!(true));
    }
    if marks.resources().next().is_some() {
        fields.insert("from".into(), json!(marks.resources().collect::<Vec<_>>()));
    }
    Json::Object(fields)
}

/// Evaluates a case on a thread with the stack size of a main thread, as the command does.
fn evaluate_like_main(case: &Path) -> Result<Json, Diagnostics> {
    std::thread::scope(|scope| {
        let thread =
            std::thread::Builder::new().stack_size(8 << 20).spawn_scoped(scope, || evaluate(case));
        thread.unwrap().join().unwrap()
    })
}

/// Compares the result of each case in a directory with its expected file.
fn run(
    kind: &str,
    extension: &str,
    outcome: impl Fn(Result<Json, Diagnostics>) -> Result<String, String>,
) {
    let bless = std::env::var_os("BLESS").is_some();
    let files: Vec<PathBuf> =
        std::fs::read_dir(directory(kind)).unwrap().map(|entry| entry.unwrap().path()).collect();
    let of = |extension: &str| -> Vec<PathBuf> {
        files
            .iter()
            .filter(|path| path.extension().is_some_and(|found| found == extension))
            .cloned()
            .collect()
    };
    let cases = of("hcl");
    assert!(!cases.is_empty(), "no cases in {kind}");
    let mut failures = Vec::new();
    for case in &cases {
        let expected = case.with_extension(extension);
        match outcome(evaluate_like_main(case)) {
            Err(message) => failures.push(format!("{}: {message}", case.display())),
            Ok(text) if bless => std::fs::write(&expected, text).unwrap(),
            Ok(text) => {
                let expected_text = std::fs::read_to_string(&expected).unwrap_or_default();
                if expected_text != text {
                    failures.push(format!(
                        "{}: expected\n{expected_text}\nfound\n{text}",
                        case.display()
                    ));
                }
            }
        }
    }
    for expected in
        of(extension).iter().filter(|path| !path.to_string_lossy().ends_with(".facts.json"))
    {
        if !expected.with_extension("hcl").exists() {
            failures.push(format!("{} belongs to no case", expected.display()));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

#[test]
fn valid_manifests_match_expected_values() {
    run("valid", "json", |result| match result {
        Ok(json) => Ok(serde_json::to_string_pretty(&json).unwrap() + "\n"),
        Err(errors) => Err(format!("refused\n{errors}")),
    });
}

#[test]
fn invalid_manifests_match_expected_errors() {
    run("invalid", "err", |result| match result {
        Ok(json) => Err(format!("accepted as {json}")),
        Err(errors) => Ok(errors.to_string()),
    });
}
