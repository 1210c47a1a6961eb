//! Converts complete results to JSON. They are only compared, and never shown.

use runtime_engine::{
    AssetRequest, CompiledDeclaration, DefinitionError, DerivedEdge, RequestedContent, TestedState,
    ValidatedState,
};
use runtime_model::catalog::Footprint;
use runtime_model::description::Description;
use serde_json::{Value as Json, json};

/// Result of a definition function.
pub(super) trait ToJson {
    /// Returns the complete result.
    fn to_json(&self) -> Json;
}

/// Converts a result or an error.
pub(super) fn result_to_json<T: ToJson>(answer: &Result<T, DefinitionError>) -> Json {
    match answer {
        Ok(answer) => json!({ "answer": answer.to_json() }),
        Err(DefinitionError::Invalid { first: message, .. }) => {
            json!({ "invalid": [message.attribute, message.message, message.hint] })
        }
        Err(error) => json!({ "refused": error.to_string() }),
    }
}

impl ToJson for Result<Description, String> {
    fn to_json(&self) -> Json {
        match self {
            Ok(description) => json!(description),
            Err(why) => json!({ "bad": why }),
        }
    }
}

impl ToJson for Json {
    fn to_json(&self) -> Json {
        self.clone()
    }
}

impl ToJson for Footprint {
    fn to_json(&self) -> Json {
        json!([self.claims, self.effects, self.affected_paths])
    }
}

impl ToJson for CompiledDeclaration {
    fn to_json(&self) -> Json {
        json!({ "desired": self.desired, "assets": self.assets.iter().map(request).collect::<Vec<_>>() })
    }
}

pub(super) fn request(request: &AssetRequest) -> Json {
    let (kind, text) = match &request.source {
        RequestedContent::Parameter(text) => ("parameter", text),
        RequestedContent::Inline(text) => ("inline", text),
        RequestedContent::Local(text) => ("local", text),
        RequestedContent::Url(text) => ("url", text),
    };
    json!([request.slot, kind, text, request.checksum, request.checksum_error, request.attribute])
}

impl ToJson for TestedState {
    fn to_json(&self) -> Json {
        json!([self.attributes, self.content])
    }
}

impl ToJson for ValidatedState {
    fn to_json(&self) -> Json {
        json!([self.footprint.to_json(), self.semantics, self.only_refreshed])
    }
}

impl ToJson for Vec<DerivedEdge> {
    fn to_json(&self) -> Json {
        self.iter()
            .map(|edge| json!([edge.prerequisite, edge.dependent, edge.reason, edge.cycle_hint]))
            .collect()
    }
}
