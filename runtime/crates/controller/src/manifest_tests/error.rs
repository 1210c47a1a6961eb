//! Errors in expectations.

use runtime_engine::DefinitionError;
use runtime_model::ids::ResourceId;

/// Error for an expectation that cannot be checked.
#[derive(Debug, thiserror::Error)]
pub enum ExpectationError {
    #[error("unknown resource `{id}`{}", hint.as_ref().map(|hint| format!(": {hint}")).unwrap_or_default())]
    UnknownResource {
        id: ResourceId,
        /// Similar or known addresses.
        hint: Option<String>,
    },
    /// No module implements the resource type.
    #[error("no module for `{id}`")]
    NoModule { id: ResourceId },
    /// The state of the resource is known only on the node.
    #[error("the state of `{id}` is known only on the node: add `facts` or `node` to the test")]
    Deferred { id: ResourceId },
    #[error("`{id}` has no attribute `{}`; it has `{}`", attribute.escape_debug(), declared.join("`, `"))]
    UnknownAttribute {
        id: ResourceId,
        attribute: String,
        /// Attributes of the resource type.
        declared: Vec<String>,
    },
    /// The attribute exists, but is not part of the test view.
    #[error(
        "the attribute `{attribute}` of `{id}` cannot be tested: test the managed content instead"
    )]
    NotInTestView { id: ResourceId, attribute: String },
    /// The module failed to return the test view.
    #[error("cannot read the state of `{id}`")]
    View {
        id: ResourceId,
        #[source]
        source: DefinitionError,
    },
    #[error("cannot read the content of `{id}`")]
    Content {
        id: ResourceId,
        #[source]
        source: std::io::Error,
    },
    /// The content exceeds `super::MAX_CONTENT`.
    #[error("the content of `{id}` is larger than {} MiB, the limit for tests", super::MAX_CONTENT >> 20)]
    TooLarge { id: ResourceId },
    #[error("the content of `{id}` is not UTF-8 text")]
    NotText { id: ResourceId },
    /// The pattern is not a valid regular expression.
    #[error("`{}` is not a valid regular expression", pattern.escape_debug())]
    Pattern {
        pattern: String,
        #[source]
        source: regex::Error,
    },
}
