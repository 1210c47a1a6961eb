//! Descriptions of JSON values that reveal only their type, for messages and debug output.

use std::fmt;

use serde_json::Value as Json;

/// Returns the type of `json` with its article, for messages.
pub fn kind_of(json: &Json) -> &'static str {
    match json {
        Json::Null => "null",
        Json::Bool(_) => "a boolean",
        Json::Number(_) => "a number",
        Json::String(_) => "a string",
        Json::Array(_) => "a list",
        Json::Object(_) => "an object",
    }
}

/// Wrapper whose debug output shows only the type of the value.
pub struct RedactedJson<'j>(pub &'j Json);

impl fmt::Debug for RedactedJson<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(kind_of(self.0))
    }
}
