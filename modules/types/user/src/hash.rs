//! Attribute `password_hash`. The hash never enters this module: the host checks its format.

use runtime_sdk::{AttributeType, Diagnostic, Type, Value};

/// Pattern of a hash: `$ID$`, then printable characters without `:`, `!` and `*`. The host checks
/// the same pattern before it passes a hash to the account tools.
const PATTERN: &str = r##"\$["#%-)+-9;-~]+\$["-)+-9;-~]*\$["#%-)+-9;-~]{8,}"##;

/// Marker for a declared hash. It does not contain the hash.
pub struct PasswordHash;

impl AttributeType for PasswordHash {
    fn attribute_type() -> Type {
        Type::text(PATTERN, "a password hash in the format of crypt(5) (`$6$…`, `$y$…`)")
    }

    fn from_value(attribute: &str, value: Value) -> Result<Self, Diagnostic> {
        String::from_value(attribute, value).map(|_| Self)
    }
}
