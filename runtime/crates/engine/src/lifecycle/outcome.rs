//! Converts the result of applying. Outputs must match the list in `describe`.
use host_access::text::escape;
use runtime_model::description::{Description, holds_reserved_key};
use runtime_model::kind::kind_of;
use serde_json::Value as Json;

use super::answers::ApplyOutcome;
use super::{Attempt, AttemptError};
use crate::bindings::exports::runtime::module::lifecycle as wit;
use crate::convert;
use crate::error::GuestCallError;

/// Maximum length of text for the operator, in bytes. Longer text is truncated.
const MAX_OPERATOR_TEXT_BYTES: usize = 64 << 10;

/// Maximum size of the outputs of one resource, in bytes of JSON. They are stored, and stay in
/// memory until the run ends.
const MAX_OUTPUTS_BYTES: usize = 1 << 20;

impl Attempt {
    /// Converts the result of a call. With `requires_outputs`, a type that has outputs must return
    /// them.
    pub(super) fn outcome(
        &mut self,
        function: &'static str,
        from: wit::Outcome,
        requires_outputs: bool,
    ) -> Result<ApplyOutcome, AttemptError> {
        let outputs = self.outputs(function, from.outputs)?;
        if outputs.is_none() && requires_outputs && !self.module.description().outputs.is_empty() {
            return Err(self
                .contract_violation(
                    function,
                    "the outputs that `describe` lists are missing".into(),
                )
                .into());
        }
        Ok(ApplyOutcome {
            outputs,
            executed: from.executed,
            handled_refresh: from.handled_refresh,
            unchanged: from.unchanged,
            output: from.output.map(|text| {
                let end = text.floor_char_boundary(MAX_OPERATOR_TEXT_BYTES);
                text[..end].lines().map(escape).collect::<Vec<_>>().join("\n")
            }),
        })
    }

    /// Checks the outputs in an answer, if it has any.
    pub(super) fn outputs(
        &mut self,
        function: &'static str,
        text: Option<String>,
    ) -> Result<Option<Json>, GuestCallError> {
        let checked =
            text.as_deref().map(|text| parse_outputs(self.module.description(), text)).transpose();
        checked.map_err(|message| self.contract_violation(function, message))
    }
}

/// Parses outputs from a guest's text: an object with exactly the outputs in `describe`, each of
/// its type.
///
/// # Errors
/// A message that quotes no value.
fn parse_outputs(description: &Description, text: &str) -> Result<Json, String> {
    if text.len() > MAX_OUTPUTS_BYTES {
        return Err(format!(
            "the outputs have {} bytes, which exceeds the limit of {MAX_OUTPUTS_BYTES}",
            text.len()
        ));
    }
    let outputs = convert::parse_json(text)?;
    let Some(members) = outputs.as_object() else {
        return Err(format!("the outputs must be an object, not {}", kind_of(&outputs)));
    };
    if let Some(name) = members.keys().find(|name| description.output(name).is_none()) {
        return Err(format!("`describe` does not list the output `{}`", convert::message(name)));
    }
    for output in &description.outputs {
        let name = &output.name;
        let Some(value) = members.get(name) else {
            return Err(format!("the output `{name}` that `describe` lists is missing"));
        };
        if holds_reserved_key(value) {
            return Err(format!("the output `{name}` contains the reserved key `$secret`"));
        }
        if description.selectors.stable_id.as_ref() == Some(name) && value.as_str() == Some("") {
            return Err(format!(
                "the output `{name}` is the id of the object, and cannot be empty"
            ));
        }
        if !output.output_type.accepts(value) {
            return Err(format!(
                "the output `{name}` must be {}, not {}",
                output.output_type,
                output.output_type.found(value)
            ));
        }
    }
    Ok(outputs)
}

#[cfg(test)]
mod tests {
    use runtime_model::description::{AttributeType, Output, Selectors};

    use super::*;

    fn described() -> Description {
        let output = |name: &str, output_type| Output {
            name: name.into(),
            output_type,
            sensitive: false,
            doc: String::new(),
        };
        Description {
            type_name: "thing".parse().unwrap(),
            schema_version: 1,
            summary: String::new(),
            attributes: vec![],
            blocks: vec![],
            outputs: vec![
                output("id", AttributeType::String),
                output("size", AttributeType::Integer),
            ],
            ensure: None,
            capabilities: vec![],
            selectors: Selectors::default(),
            has_providers: false,
            holds_data: false,
            rights: Box::default(),
            server: None,
        }
    }

    #[test]
    fn outputs_must_match_description() {
        let parse_outputs = |text: &str| parse_outputs(&described(), text);
        assert!(parse_outputs(r#"{"id":"a","size":1}"#).is_ok());
        for (bad, words) in [
            ("[]", "must be an object, not a list"),
            (r#"{"id":"a"}"#, "`size` that `describe` lists is missing"),
            (r#"{"id":"a","more":1,"size":1}"#, "does not list the output `more`"),
            (r#"{"id":"a","size":1.5}"#, "`size` must be integer, not a fractional number"),
            (r#"{"id":null,"size":1}"#, "`id` must be string, not null"),
            (r#"{"id":{"$secret":"a"},"size":1}"#, "reserved"),
            ("{", "invalid JSON"),
        ] {
            let error = parse_outputs(bad).unwrap_err();
            assert!(error.contains(words), "{bad}: {error}");
        }
        let huge = format!("\"{}\"", "x".repeat(MAX_OUTPUTS_BYTES));
        assert!(parse_outputs(&huge).unwrap_err().contains("limit of 1048576"));
        assert!(!parse_outputs(r#"{"\u001b":1}"#).unwrap_err().contains('\u{1b}'));
    }
}
