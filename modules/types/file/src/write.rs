//! Attribute `write`: the method of replacing the content of an existing file.

use runtime_sdk::Value;

/// Method of replacing the content of an existing file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, runtime_sdk::AttributeType)]
pub enum Write {
    /// A complete new file replaces the old one at once.
    #[default]
    Atomic,
    /// The existing file is overwritten and stays the same object.
    #[attribute(word = "in-place")]
    InPlace,
}

/// Converts the attribute's default for `describe`.
impl From<Write> for Value {
    fn from(write: Write) -> Self {
        serde_json::json!(write)
    }
}

impl Write {
    /// Returns true for the default.
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }
}
