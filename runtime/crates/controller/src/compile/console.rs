//! Evaluates one expression in a manifest, and finds the places that its value comes from.

use std::collections::BTreeSet;
use std::sync::Arc;

use runtime_language::diagnostic::{Diagnostic, Diagnostics};
use runtime_language::names::parameter;
use runtime_language::source::SourceText;
use runtime_language::value::{Value, ValueData};
use runtime_language::{Lowering, parse};
use runtime_model::expression::{Expression, ExpressionKind};
use runtime_model::ids::ResourceId;
use serde_json::Value as Json;

use super::exports::ExportScope;
use super::{CompileInputs, Compiler};
use crate::manifest::{Declaration, Manifest, VariableInputs};

/// The value of an expression, with its sources.
pub struct ExplainedValue {
    /// Sensitive parts, and those that only the node knows, are texts that say so.
    pub value: Json,
    /// A sentence for each variable, local and fact that the expression may read.
    pub origins: Vec<String>,
}

/// Evaluates `text`. It may also be the address of a resource, with any of its attributes.
pub fn explain(
    manifest: &Manifest,
    sources: &CompileInputs<'_>,
    text: &str,
) -> Result<ExplainedValue, Diagnostics> {
    sources.inputs.check(manifest)?;
    let source = Arc::new(SourceText::new("console", format!("value = {text}\n")));
    let (body, _) = parse::file(&source)?;
    let mut manifest = Arc::new(manifest.clone());
    Arc::make_mut(&mut manifest).sources.add(source.clone());
    runtime_engine::on_large_stack(|| {
        let compiler = Compiler::new(manifest, sources)?;
        let evaluation = &compiler.evaluation;
        let scope = ExportScope(Arc::clone(&compiler));
        let manifest = evaluation.manifest();
        let (value, expression) = match declared_attribute(manifest, text) {
            Some((declaration, expression)) => {
                (evaluation.expression(declaration, expression, &scope), expression.clone())
            }
            None => {
                let mut lowering = Lowering::new(&source, &manifest.names);
                let attribute = body.attributes().next().expect("the text starts with one");
                let expression = lowering.root(&attribute.value);
                lowering.into_errors().into_iter().for_each(|error| evaluation.add(error));
                (evaluation.value(&expression, &scope), expression)
            }
        };
        let Ok(value) = value else {
            let mut diagnostics = evaluation.diagnostics();
            if !diagnostics.has_errors() {
                diagnostics.list.push(Diagnostic::general("the expression has no value"));
            }
            return Err(diagnostics);
        };
        Ok(ExplainedValue {
            value: shown(&value),
            origins: origins(&expression, manifest, sources.inputs),
        })
    })
}

/// Finds the attribute that a text such as `role.web.file.conf.content` names.
fn declared_attribute<'m>(
    manifest: &'m Manifest,
    text: &str,
) -> Option<(&'m Declaration, &'m Expression)> {
    let (address, attribute) = text.trim().rsplit_once('.')?;
    let declaration = manifest.resource(&address.parse::<ResourceId>().ok()?)?;
    Some((declaration, &declaration.attributes.get(attribute)?.value))
}

fn shown(value: &Value) -> Json {
    match value.data() {
        _ if value.own_marks().is_sensitive() => "(sensitive)".into(),
        ValueData::List(items) => items.iter().map(shown).collect(),
        ValueData::Object(members) => {
            members.iter().map(|(name, member)| (name.clone(), shown(member))).collect()
        }
        _ if value.marks().is_sensitive() => "(sensitive)".into(),
        _ => value.json().unwrap_or_else(|| "(known on the node)".into()),
    }
}

fn origins(expression: &Expression, manifest: &Manifest, inputs: &VariableInputs) -> Vec<String> {
    let mut pending = vec![expression];
    let mut seen = BTreeSet::new();
    let mut origins = Vec::new();
    let place =
        |expression: &Expression| format!("{}:{}", expression.span.file, expression.span.line);
    while let Some(expression) = pending.pop() {
        expression.walk(&mut |part| {
            let (origin, definition) = match &part.kind {
                ExpressionKind::Variable(name) if manifest.variables.contains_key(name) => {
                    let default = manifest.locals.get(&parameter(name));
                    let mut places = inputs.origins(name);
                    let definition = if places.is_empty() { default } else { None };
                    places.extend(default.map(|span| format!("the default at {}", place(span))));
                    (
                        format!("var.{name} is from {}", places.join(", which overrides ")),
                        definition,
                    )
                }
                ExpressionKind::Local(name) => {
                    let Some(definition) = manifest.locals.get(name) else { return };
                    let name = if name.contains('/') { name } else { &format!("local.{name}") };
                    (format!("{name} is from {}", place(definition)), Some(definition))
                }
                ExpressionKind::Fact(path) => {
                    (format!("facts.{} is from the host", path.join(".")), None)
                }
                _ => return,
            };
            if seen.insert(origin.clone()) {
                origins.push(origin);
                pending.extend(definition);
            }
        });
    }
    origins
}
