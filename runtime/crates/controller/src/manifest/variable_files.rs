//! Parses files of variables: HCL, JSON or YAML.

use std::sync::Arc;

use hcl_edit::Span;
use runtime_language::blocks::BlockReader;
use runtime_language::diagnostic::{Diagnostic, Diagnostics};
use runtime_language::notation::{DecodedValue, decode_yaml};
use runtime_language::parse;
use runtime_language::source::{SourceText, SourceTexts};
use runtime_language::value::{Marks, Value, ValueData};
use runtime_model::expression::SourceSpan;
use serde_json::Value as Json;

/// The content of a file of variables.
pub struct VariableFile {
    /// Name for messages.
    pub name: String,
    pub is_yaml: bool,
    pub(crate) values: Vec<(String, Value, Option<SourceSpan>)>,
    pub(super) source: Arc<SourceText>,
    /// Set if the file is encrypted, and was not decrypted.
    pub hidden: Option<HiddenNames>,
}

/// The variables that an encrypted file may set.
#[derive(Debug, Clone, PartialEq)]
pub enum HiddenNames {
    Any,
    Only(Vec<String>),
}

impl HiddenNames {
    pub(super) fn may_have(&self, name: &String) -> bool {
        match self {
            Self::Any => true,
            Self::Only(names) => names.contains(name),
        }
    }
}

impl VariableFile {
    /// Returns the name and the value of each entry.
    pub fn entries(&self) -> impl Iterator<Item = (&str, Option<serde_json::Value>)> {
        self.values.iter().map(|(name, value, _)| (name.as_str(), value.json()))
    }

    /// Marks all values as sensitive.
    pub fn into_sensitive(mut self) -> Self {
        for (_, value, _) in &mut self.values {
            *value = value.clone().marked(&Marks::sensitive());
        }
        self
    }
}

/// Parses a file in the format that `extension` names. Any other than JSON and YAML is HCL.
pub fn read_variables(
    name: &str,
    extension: &str,
    text: String,
) -> Result<VariableFile, Diagnostics> {
    // Any value in the file may belong to a sensitive variable.
    let source = Arc::new(SourceText::private(name, text));
    let is_yaml = matches!(extension, "yaml" | "yml");
    let values = if is_yaml || extension == "json" {
        read_document(&source, is_yaml).map_err(|reason| vec![Diagnostic::general(reason)])
    } else {
        read_attributes(&source)
    };
    match values {
        Ok(values) => {
            Ok(VariableFile { name: name.to_owned(), is_yaml, values, source, hidden: None })
        }
        Err(list) => {
            let mut sources = SourceTexts::default();
            sources.add(source);
            Err(Diagnostics { list, sources })
        }
    }
}

type FileValues = Vec<(String, Value, Option<SourceSpan>)>;

fn read_document(source: &SourceText, is_yaml: bool) -> Result<FileValues, String> {
    let name = source.name();
    let text = source.text();
    if text.len() > parse::MAX_SOURCE_BYTES {
        return Err(format!("`{name}` is larger than {} MiB", parse::MAX_SOURCE_BYTES >> 20));
    }
    let document = if is_yaml {
        decode_yaml(text).map_err(|reason| format!("`{name}`: {reason}"))?
    } else {
        let DecodedValue(document) = serde_json::from_str(text).map_err(|error| {
            format!("invalid JSON in `{name}` at line {}, column {}", error.line(), error.column())
        })?;
        document.map_err(|error| format!("`{name}`: {error}"))?
    };
    if let Some(line) = is_yaml.then(|| respelled_number(text, &document)).flatten() {
        return Err(format!(
            "the number in line {line} of `{name}` would lose a zero: put it in quotes, or remove the zero"
        ));
    }
    match document.data() {
        ValueData::Null if is_yaml => Ok(Vec::new()),
        ValueData::Object(_) => {
            let members = document.ordered_members().into_iter();
            Ok(members.map(|(name, value)| (name.clone(), value.clone(), None)).collect())
        }
        _ if is_yaml => Err(format!("`{name}` must contain a YAML mapping")),
        _ => Err(format!("`{name}` must contain a JSON object")),
    }
}

/// Returns the line of a number such as `0644` or `1.10`, which is a mode or a version more often than not.
fn respelled_number(text: &str, document: &Value) -> Option<usize> {
    fn has_number(json: &Json, number: f64) -> bool {
        match json {
            Json::Array(items) => items.iter().any(|item| has_number(item, number)),
            Json::Object(members) => members.values().any(|member| has_number(member, number)),
            _ => json.as_f64() == Some(number),
        }
    }
    let pattern = regex::Regex::new(r"(?:[:,-] +|[\[,])(0[0-9]+|[0-9]+\.[0-9]+0) *(?:$|[#,\]}])")
        .expect("it is valid");
    let json = document.json()?;
    let is_respelled = |line: &str| {
        let mut numbers = pattern.captures_iter(line).filter_map(|found| found[1].parse().ok());
        !line.trim_start().starts_with('#') && numbers.any(|number| has_number(&json, number))
    };
    text.lines().position(is_respelled).map(|index| index + 1)
}

fn read_attributes(source: &SourceText) -> Result<FileValues, Vec<Diagnostic>> {
    let body = parse::body(source).map_err(|error| vec![*error])?;
    let mut reader = BlockReader { source, errors: Vec::new() };
    for block in body.blocks() {
        let span = reader.header(block);
        let error = reader.error(&span, "a variable file cannot contain blocks");
        error.hint = Some("write `NAME = VALUE` for each variable".to_owned());
    }
    let values: Vec<_> = body
        .attributes()
        .filter_map(|attribute| {
            let (value, _) = reader.constant_value(attribute)?;
            Some((
                attribute.key.as_str().to_owned(),
                value,
                Some(reader.span(attribute.key.span())),
            ))
        })
        .collect();
    if reader.errors.is_empty() { Ok(values) } else { Err(reader.errors) }
}
