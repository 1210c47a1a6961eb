//! Values of variables, from `--var NAME=VALUE` and variable files.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use hcl_edit::expr::Expression as Hcl;
use runtime_language::blocks::BlockReader;
use runtime_language::diagnostic::{Diagnostic, Diagnostics};
use runtime_language::names::host_member;
use runtime_language::source::{SourceText, SourceTexts};
use runtime_language::value::{Marks, Value, ValueError};
use runtime_language::{parse, suggest};
use runtime_model::expression::SourceSpan;
use runtime_model::node_query::NodeState;
use serde_json::{Map, Value as Json, json};

use super::HiddenNames;
use super::{Host, Manifest, ManifestVariable, VariableFile, VariableType};

/// Value for a variable. Debug output does not show it.
#[derive(Clone)]
enum VariableInput {
    /// Text from the command line, to parse according to the variable's type.
    Text(String),
    /// Value from a variable file.
    Value { value: Result<Value, ValueError>, span: Option<SourceSpan> },
}

impl fmt::Debug for VariableInput {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text(_) => f.write_str("text"),
            Self::Value { value, .. } => value.fmt(f),
        }
    }
}

/// Values for variables, in the given order. Later values override earlier ones.
#[derive(Debug, Clone, Default)]
pub struct VariableInputs {
    entries: Vec<(String, String, VariableInput)>,
    /// Variables with a value from an encrypted file.
    sensitive: BTreeSet<String>,
    /// Each variable with a value in a plain file, and the name of that file.
    in_plain_files: BTreeSet<(String, String)>,
    sources: SourceTexts,
    /// State of the node in a test. Without it, the node answers questions such as `path_exists`.
    pub(super) node_state: Option<NodeState>,
    /// True if variables may have no value, while somebody edits the manifest.
    pub(super) is_draft: bool,
    /// True if a placeholder may stand for a value that is not decrypted.
    pub allows_placeholders: bool,
    /// Variables of the files that are not decrypted.
    hidden: Vec<HiddenNames>,
    /// Host for which the manifest is compiled.
    host: Option<Arc<Host>>,
    /// Set if the facts come from a host that may lie. Holds the names of files that no fact may
    /// select.
    pub(super) private_files: Option<BTreeSet<String>>,
    /// Source of `host_facts`.
    pub other_hosts: Option<Arc<dyn OtherHosts>>,
}

/// Facts that a host has reported.
#[derive(Debug, Clone)]
pub struct OtherFacts {
    pub facts: Json,
    /// `None` if the host has reported them in this run.
    pub age: Option<std::time::Duration>,
}

/// Source of the facts of all hosts.
pub trait OtherHosts: fmt::Debug + Send + Sync {
    /// Returns the facts of the host with this name, or the reason why there are none.
    fn facts(&self, name: &str) -> Result<OtherFacts, String>;
}

/// Returns true for a value that is neither encrypted nor empty.
pub(super) fn is_plain_value(value: &Value) -> bool {
    !value.marks().is_sensitive() && value.json().is_some_and(|json| !json.is_null() && json != "")
}

impl VariableInputs {
    /// Allows variables without a value. What reads them is not checked.
    pub fn allow_missing_values(&mut self) {
        self.is_draft = true;
    }

    pub fn has_placeholders(&self) -> bool {
        self.allows_placeholders && !self.hidden.is_empty()
    }

    /// Sets the state of the node, for a test.
    pub fn node_state(&mut self, state: NodeState) {
        self.node_state = Some(state);
    }

    /// Adds a value in the form `NAME=VALUE`.
    ///
    /// # Errors
    /// If there is no `=`.
    pub fn variable(&mut self, text: &str) -> Result<(), Box<Diagnostic>> {
        let Some((name, value)) = text.split_once('=') else {
            // Do not quote the text: it may be a secret without its name.
            let error = Diagnostic::general("missing `=` in `--var`");
            return Err(Box::new(error.hint("write `--var NAME=VALUE`".to_owned())));
        };
        self.entries.push((
            name.trim().to_owned(),
            "`--var`".to_owned(),
            VariableInput::Text(value.to_owned()),
        ));
        Ok(())
    }

    /// Adds the values of a file. A variable with a sensitive value stays sensitive if another value
    /// overrides it.
    pub fn file(&mut self, file: VariableFile) {
        self.sources.add(file.source);
        self.hidden.extend(file.hidden);
        for (name, value, span) in file.values {
            self.sensitive.extend(value.marks().is_sensitive().then(|| name.clone()));
            self.in_plain_files
                .extend(is_plain_value(&value).then(|| (name.clone(), file.name.clone())));
            let input = VariableInput::Value { value: Ok(value), span };
            self.entries.push((name, format!("`{}`", file.name), input));
        }
    }

    /// Returns the names of the plain files that set a sensitive variable, each with one such variable.
    pub(crate) fn plain_secrets(&self, manifest: &Manifest) -> BTreeMap<&str, &str> {
        let secrets = self.in_plain_files.iter().filter(|(name, _)| {
            manifest.variables.get(name).is_some_and(|variable| variable.sensitive)
        });
        secrets.map(|(variable, file)| (file.as_str(), variable.as_str())).collect()
    }

    /// Returns the places that set a variable. The first overrides the others.
    pub fn origins(&self, variable: &str) -> Vec<String> {
        let entries = self.entries.iter().rev().filter(|(name, ..)| name == variable);
        let of_host = self.host.as_ref().and_then(|host| host.origins.get(variable));
        let of_host: Vec<_> = of_host.into_iter().flatten().map(ToString::to_string).collect();
        let with_overridden = |(_, origin, _): &(_, String, _)| match of_host.first() {
            Some(first) if first == origin => of_host.clone(),
            _ => vec![origin.clone()],
        };
        entries.flat_map(with_overridden).collect()
    }

    /// Returns the host for which the manifest is compiled.
    pub fn target_host(&self) -> Option<&Arc<Host>> {
        self.host.as_ref()
    }

    /// Adds values of variables. `origin` names their source for messages.
    pub fn add_values(&mut self, origin: &str, values: Map<String, Json>) {
        let entry = |(name, json)| {
            (
                name,
                origin.to_owned(),
                VariableInput::Value { value: Value::from_json(&json), span: None },
            )
        };
        self.entries.extend(values.into_iter().map(entry));
    }

    /// Keeps the facts from selecting secrets and files. `private_files` are the names of files
    /// with secrets, without their directories.
    pub fn distrust_facts(&mut self, private_files: BTreeSet<String>) {
        self.private_files = Some(private_files);
    }

    /// Sets `host`, and adds its values for variables that the manifest declares. Other manifests
    /// may use the others. Values from the command line override them.
    pub fn host(&mut self, host: &Host, manifest: &Manifest) {
        self.host = Some(Arc::new(host.clone()));
        self.hidden.extend_from_slice(&host.hidden);
        let declared =
            host.variables.iter().filter(|(name, _)| manifest.variables.contains_key(*name));
        self.in_plain_files.extend(host.in_plain_files.iter().cloned());
        let origin = |name: &String| host.origins[name][0].to_string();
        let entry = |(name, value): (&String, &Value)| {
            (
                name.clone(),
                origin(name),
                VariableInput::Value { value: Ok(value.clone()), span: None },
            )
        };
        self.entries.splice(..0, declared.map(entry));
    }

    /// Fails if a value is invalid. A variable may have none.
    pub fn check(&self, manifest: &Manifest) -> Result<(), Diagnostics> {
        let (_, errors) = Self { is_draft: true, ..self.clone() }.values(manifest);
        if errors.has_errors() { Err(errors) } else { Ok(()) }
    }

    /// Returns the given values of a manifest's variables with their marks, and all errors.
    /// Variables with errors are left out.
    pub(super) fn values(&self, manifest: &Manifest) -> (BTreeMap<String, Value>, Diagnostics) {
        let mut errors = Vec::new();
        let mut marked = BTreeMap::new();
        for (name, origin, input) in &self.entries {
            match manifest.variables.get(name) {
                None => errors.push(unknown_variable_error(manifest, name, origin, input)),
                Some(variable) if variable.has_errors => {}
                Some(variable) => {
                    let variable = ManifestVariable {
                        sensitive: variable.sensitive || self.sensitive.contains(name),
                        ..variable.clone()
                    };
                    match accepted_value(name, &variable, origin, input) {
                        Ok(value) => drop(marked.insert(name.clone(), value)),
                        Err(error) => errors.push(*error),
                    }
                }
            }
        }
        for (name, variable) in &manifest.variables {
            if variable.has_default
                || variable.has_errors
                || self.entries.iter().any(|(other, ..)| other == name)
            {
                continue;
            }
            let is_hidden =
                self.allows_placeholders && self.hidden.iter().any(|names| names.may_have(name));
            if is_hidden && !self.is_draft {
                let placeholder = Value::from_json(&variable.type_.placeholder())
                    .ok()
                    .and_then(|value| variable.accept(value.marked(&Marks::sensitive())).ok());
                marked.extend(placeholder.map(|value| (name.clone(), value)));
            } else if !is_hidden && (!self.is_draft || self.allows_placeholders) {
                errors.push(missing_value_error(name, variable));
            }
        }
        if let Some(host) = &self.host {
            let is_passed = |name: &String| self.entries.iter().any(|(other, ..)| other == name);
            for name in host
                .unreadable
                .iter()
                .filter(|name| manifest.variables.contains_key(*name) && !is_passed(name))
            {
                let summary = format!(
                    "the variable `{name}` of the host `{}` has a template, or is encrypted in an inventory of Ansible",
                    host.name
                );
                errors.push(
                    Diagnostic::general(summary).hint(
                        "give it a plain value, or use `--var-file`; only a JSON or HCL file can have `{{` as text"
                            .to_owned(),
                    ),
                );
            }
            match host_values(host, manifest) {
                Ok(values) => {
                    marked.extend(values.map(|(member, value)| (host_member(member), value)))
                }
                Err(error) => {
                    errors.push(Diagnostic::general(format!("the host `{}`: {error}", host.name)))
                }
            }
        }
        if self.is_draft && self.has_placeholders() {
            marked.remove(&host_member("variables"));
        }
        (marked, Diagnostics { list: errors, sources: manifest.sources.joined(&self.sources) })
    }
}

/// Returns the members of `host`. A variable is sensitive unless the manifest declares it as not
/// sensitive.
fn host_values(host: &Host, manifest: &Manifest) -> Result<[(&'static str, Value); 4], ValueError> {
    let variable = |(name, value): (&String, &Value)| {
        let is_plain = manifest.variables.get(name).is_some_and(|variable| !variable.sensitive);
        (
            name.clone(),
            value.clone().marked(&if is_plain { Marks::default() } else { Marks::sensitive() }),
        )
    };
    Ok([
        ("address", Value::text(host.network_address())?),
        ("labels", Value::from_json(&json!(host.labels))?),
        ("name", Value::text(host.name.as_str())?),
        ("variables", Value::object(host.variables.iter().map(variable).collect())?),
    ])
}

fn missing_value_error(name: &str, variable: &ManifestVariable) -> Diagnostic {
    Diagnostic::error(&variable.span, format!("no value for the variable `{name}`"))
        .label("no default")
        .hint(if variable.sensitive {
            "set it in a `--var-file`, or in an encrypted file (`runtime help secrets`)".to_owned()
        } else {
            format!("pass `--var {name}=…` or a `--var-file`")
        })
}

fn unknown_variable_error(
    manifest: &Manifest,
    name: &str,
    origin: &str,
    input: &VariableInput,
) -> Diagnostic {
    // A typo such as `{token:VALUE}` in YAML makes a secret a part of the name.
    if name.contains(|c: char| !c.is_alphanumeric() && !"_-".contains(c)) {
        let summary =
            format!("{origin} sets a variable whose name has a character that no name can have");
        let hint = "check the separator between each name and its value";
        return Diagnostic::general(summary).hint(hint.to_owned());
    }

    let summary = format!("unknown variable `{name}` in {origin}");
    let message = match input {
        VariableInput::Value { span: Some(span), .. } => Diagnostic::error(span, summary),
        _ => Diagnostic::general(summary),
    };
    message.hint(suggest::one_of(name, manifest.variables.keys().map(String::as_str)))
}

fn accepted_value(
    name: &str,
    variable: &ManifestVariable,
    origin: &str,
    input: &VariableInput,
) -> Result<Value, Box<Diagnostic>> {
    let (value, span) = match input {
        VariableInput::Text(text) => (
            read_text(text, &variable.type_)
                .ok_or_else(|| "cannot parse the text as this type".to_owned()),
            None,
        ),
        VariableInput::Value { value, span } => {
            (value.clone().map_err(String::from), span.as_ref())
        }
    };
    let wrong = |label: String| {
        let summary = format!(
            "the value for `{name}` from {origin} does not match the type `{}`",
            variable.type_
        );
        Box::new(Diagnostic::error(span.unwrap_or(&variable.span), summary).label(label))
    };
    value.and_then(|value| variable.accept(value)).map_err(wrong)
}

/// Parses text from the command line: a string as it is, any other type as an HCL constant.
fn read_text(text: &str, type_: &VariableType) -> Option<Value> {
    if matches!(type_, VariableType::Any | VariableType::String) {
        return Value::text(text).ok();
    }
    if text.len() > parse::MAX_SOURCE_BYTES {
        return None;
    }
    let source = SourceText::new("--var", format!("v = {text}\n"));
    let body = parse::body(&source).ok()?;
    let mut attributes = body.attributes();
    let attribute =
        attributes.next().filter(|attribute| !matches!(attribute.value, Hcl::Variable(_)))?;
    let mut reader = BlockReader { source: &source, errors: Vec::new() };
    let (value, _) = reader.constant_value(attribute)?;
    (attributes.next().is_none() && body.blocks().next().is_none() && reader.errors.is_empty())
        .then_some(value)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::manifest::{read, read_variables};

    fn manifest() -> Manifest {
        let text = r#"
            variable "name" { type = string }
            variable "ports" {
              type = list(integer)
              default = [80]
            }
            variable "maybe" {
              type = string
              default = null
            }
            variable "token" {
              sensitive = true
              default = "x"
            }
        "#;
        read("site.hcl", text.to_owned()).unwrap()
    }

    fn values(variables: &[&str]) -> Result<BTreeMap<String, Value>, String> {
        let mut inputs = VariableInputs::default();
        variables.iter().for_each(|text| inputs.variable(text).unwrap());
        resolved_values(&inputs)
    }

    fn resolved_values(inputs: &VariableInputs) -> Result<BTreeMap<String, Value>, String> {
        let (values, errors) = inputs.values(&manifest());
        if errors.list.is_empty() { Ok(values) } else { Err(errors.to_string()) }
    }

    #[test]
    fn text_parses_by_type_last_wins() {
        let values = values(&["name=a=b", "ports=[1]", "ports=[2, 3]", "token=t"]).unwrap();
        assert_eq!(values["name"].json(), Some(json!("a=b")));
        assert_eq!(values["ports"].json(), Some(json!([2, 3])));
        assert!(!values.contains_key("maybe"), "a default is evaluated later");
        assert!(values["token"].marks().is_sensitive());
        assert!(!values["name"].marks().is_sensitive());
    }

    #[test]
    fn invalid_inputs_are_rejected_without_values() {
        assert!(values(&[]).unwrap_err().contains("no value for the variable `name`"));
        let text = values(&["nam=hush", "name=x", "ports=hush", "ports=[1]\nx = 2"]).unwrap_err();
        assert!(
            text.contains("did you mean `name`?")
                && text.contains("`list(integer)`")
                && !text.contains("hush"),
            "{text}"
        );
        assert!(
            values(&["name=x", "ports=[\"hush\"]"])
                .unwrap_err()
                .contains("expected a whole number at `[0]`, found a string")
        );
        let mut inputs = VariableInputs::default();
        inputs.variable("token=hush").unwrap();
        inputs.file(read_variables("a.json", "json", "{\"token\": \"hush\"}".to_owned()).unwrap());
        assert!(!format!("{inputs:?} {:?}", resolved_values(&inputs)).contains("hush"));
        let error = VariableInputs::default().variable("hush").unwrap_err();
        assert!(!error.summary.contains("hush"));
    }

    #[test]
    fn variable_files_are_hcl_or_json() {
        let mut inputs = VariableInputs::default();
        inputs.file(
            read_variables("a.hcl", "hcl", "name = \"x\"\nports = [1]\n".to_owned()).unwrap(),
        );
        inputs.file(read_variables("b.json", "json", "{\"ports\": [9]}".to_owned()).unwrap());
        assert_eq!(resolved_values(&inputs).unwrap()["ports"].json(), Some(json!([9])));
        let error = read_variables("c.hcl", "hcl", "name = local.x\nblock {}\n".to_owned())
            .err()
            .unwrap()
            .to_string();
        assert!(error.contains("c.hcl:1:8") && error.contains("cannot contain blocks"), "{error}");
        assert!(
            read_variables("d.json", "json", "[1]".to_owned())
                .err()
                .unwrap()
                .to_string()
                .contains("must contain a JSON object")
        );
    }
}
