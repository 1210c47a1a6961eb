//! Arguments and results of definition functions.

use std::collections::BTreeMap;
use std::fmt;
use std::rc::Rc;

use runtime_model::asset::AssetRef;
use runtime_model::canonical::CanonicalJson;
use runtime_model::catalog::{Claim, EdgeReason, Effect, Footprint, Semantics};
use runtime_model::digest::Checksum;
use runtime_model::ids::ResourceId;
use runtime_model::key::Key;
use runtime_model::kind::RedactedJson;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use crate::error::ModuleDiagnostic;

/// Attributes of one declaration, as a definition function reads them.
pub trait Parameters {
    /// Returns true if the attribute is set and not null.
    fn has(&self, name: &str) -> Result<bool, ParameterError> {
        Ok(self.read(name)?.is_some())
    }

    /// Returns the value of the attribute, or `None` if it is omitted or null.
    ///
    /// # Errors
    /// If the value is deferred to the node, its evaluation failed, or the attribute does not
    /// exist.
    fn read(&self, name: &str) -> Result<Option<Json>, ParameterError>;

    /// Returns the child blocks with this name, in the order of the manifest.
    ///
    /// # Errors
    /// If the type has no such block.
    fn children(&self, block: &str) -> Result<Vec<ChildBlock>, ParameterError>;
}

pub struct ChildBlock {
    /// Label of the block, if its kind has labels.
    pub label: Option<String>,
    pub parameters: Rc<dyn Parameters>,
}

/// Reason why a parameter has no value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ParameterError {
    /// The value is only known on the node.
    Deferred,
    /// Evaluation failed. The [`Parameters`] keeps the reason.
    Failed,
    /// The attribute does not exist.
    Unknown,
}

/// Another resource of the catalog, as a definition function sees it. Debug output omits the
/// desired state.
#[derive(Clone, PartialEq)]
pub struct Peer {
    pub id: ResourceId,
    /// Desired state, or `None` while it is deferred to the node. A module sees it only for
    /// resources of its own type.
    pub desired: Option<CanonicalJson>,
    pub claims: Vec<Claim>,
    pub effects: Vec<Effect>,
    /// Paths that change when this resource changes.
    pub affected_paths: Vec<Key>,
}

impl fmt::Debug for Peer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Peer")
            .field("id", &self.id)
            .field("claims", &self.claims)
            .finish_non_exhaustive()
    }
}

/// A compiled declaration, or compiled options of a provider. Debug output omits values.
#[derive(Clone, PartialEq)]
pub struct CompiledDeclaration {
    /// Desired state, with placeholders for assets.
    pub desired: Json,
    pub assets: Vec<AssetRequest>,
    /// Warnings for the author of the manifest.
    pub warnings: Vec<ModuleDiagnostic>,
}

impl fmt::Debug for CompiledDeclaration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Compiled")
            .field("desired", &RedactedJson(&self.desired))
            .field("assets", &self.assets)
            .finish()
    }
}

/// File content that a compiled resource needs on the node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AssetRequest {
    /// Name of the asset within the resource.
    pub slot: String,
    pub source: RequestedContent,
    /// Expected digest.
    pub checksum: Option<Checksum>,
    /// Error message for a wrong digest.
    pub checksum_error: Option<String>,
    /// Path of the attribute that errors refer to.
    pub attribute: String,
}

/// Source of an asset's content. Debug output omits text.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RequestedContent {
    /// Text of the attribute at this path.
    Parameter(String),
    /// Literal text.
    Inline(String),
    /// File below the manifest's directory.
    Local(String),
    /// `https` URL.
    Url(String),
}

impl fmt::Debug for RequestedContent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Parameter(path) => write!(f, "Parameter({path})"),
            Self::Inline(text) => write!(f, "Inline({} bytes)", text.len()),
            Self::Local(_) => f.write_str("Local"),
            Self::Url(_) => f.write_str("Url"),
        }
    }
}

/// Result of validating a desired state or the options of a provider.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ValidatedState<S = Semantics> {
    /// Claims, effects and affected paths. For options: only those beyond the footprint of the
    /// resource type.
    pub footprint: Footprint,
    pub semantics: S,
    /// True for a resource that acts only on refresh.
    pub only_refreshed: bool,
    /// Only for a plan, so no catalog has them.
    #[serde(skip)]
    pub review: ReviewFacts,
}

/// What a plan says about a desired state, besides its changes.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct ReviewFacts {
    pub impacts: Vec<runtime_model::review::DeclaredImpact>,
    /// Standard input of each of [`Semantics::programs`]. `None` if the program has none, or a sensitive one.
    pub inputs: Vec<Option<String>>,
}

/// Order of two resources, derived by their type.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DerivedEdge {
    /// Resource that is applied first.
    pub prerequisite: ResourceId,
    /// Resource that is applied after it.
    pub dependent: ResourceId,
    /// A reason for which [`EdgeReason::is_derived`] holds.
    pub reason: EdgeReason,
    /// Advice for the author of the manifest on how to avoid this order.
    pub cycle_hint: Option<String>,
}

/// Desired state as manifest tests see it. Debug output omits values.
#[derive(Clone, PartialEq)]
pub struct TestedState {
    /// Values by canonical attribute name.
    pub attributes: BTreeMap<String, Json>,
    /// Asset that holds the managed content, if any.
    pub content: Option<AssetRef>,
}

impl fmt::Debug for TestedState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kinds: BTreeMap<&String, RedactedJson<'_>> =
            self.attributes.iter().map(|(name, value)| (name, RedactedJson(value))).collect();
        f.debug_struct("TestedState")
            .field("attributes", &kinds)
            .field("content", &self.content)
            .finish()
    }
}

/// State recorded by an earlier run. It has no debug output because it holds only values.
#[derive(Clone, PartialEq)]
pub struct RecordedState {
    /// Desired state.
    pub inputs: Json,
    /// Outputs known after the resource was applied.
    pub outputs: Option<Json>,
}
