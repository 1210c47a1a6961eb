//! Errors of the admission of a bundle.
use std::fmt;

use host_access::CapabilityRequestError;
use host_access::text::escape;
use runtime_bundle::BundleError;
use runtime_engine::declaration::relations::RelationError;
use runtime_engine::{DefinitionError, EngineError};
use runtime_model::catalog::Edge;
use runtime_model::digest::ComponentDigest;
use runtime_model::ids::{ResourceId, TypeName};
use runtime_policy::Refusal;
use serde_json::Value as Json;

/// Reasons why a node does not admit a bundle. Nothing has changed.
#[derive(Debug, thiserror::Error)]
pub enum AdmissionError {
    /// The bundle is invalid or cannot be read.
    #[error(transparent)]
    Bundle(#[from] BundleError),
    /// Policy refuses components, secrets, health checks, or access that resources declare.
    #[error("{}", join_lines(.0))]
    Policy(Vec<Refusal>),
    /// The component cannot be loaded.
    #[error("cannot load the component of the resource type `{type_name}`")]
    Component {
        /// Resource type that the component serves.
        type_name: TypeName,
        #[source]
        source: EngineError,
    },
    /// The component is not the module that the catalog names.
    #[error(
        "the component {digest} does not match the catalog: expected `{expected}`, found `{found}`"
    )]
    ModuleMismatch {
        digest: ComponentDigest,
        /// Type and schema version in the catalog.
        expected: String,
        /// Type and schema version of the component.
        found: String,
    },
    #[error("the module `{type_name}` requests an invalid capability")]
    CapabilityRequest {
        type_name: TypeName,
        #[source]
        source: CapabilityRequestError,
    },
    /// The module rejects a desired state of the catalog.
    #[error("the module cannot validate the catalog entry of `{resource}`")]
    Definition {
        resource: ResourceId,
        #[source]
        source: DefinitionError,
    },
    /// The module and the catalog disagree about a resource.
    #[error("the catalog and the module disagree on the {what} of `{resource}`")]
    CatalogMismatch {
        resource: ResourceId,
        /// Name of the part that differs.
        what: &'static str,
    },
    /// An edge of the catalog is missing, invented or changed.
    #[error(transparent)]
    Order(OrderError),
    /// An attribute cannot be evaluated on a node.
    #[error("invalid `{attribute}` of `{resource}` in the catalog: {reason}")]
    Deferred { resource: ResourceId, attribute: String, reason: String },
    /// The bundle was compiled for a node with other facts.
    #[error("the bundle was compiled for another node: {}", join_lines(.0))]
    TargetFacts(Vec<FactDifference>),
}

/// A fact whose value differs from the one that the controller assumed.
#[derive(Debug, Clone, PartialEq)]
pub struct FactDifference {
    /// Dotted path of the fact.
    pub path: String,
    /// Value that the controller assumed.
    pub expected: Json,
    /// Value on this node; null if the fact does not exist.
    pub found: Json,
}

impl fmt::Display for FactDifference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { path, expected, found } = self;
        let display_value =
            |json: &Json| escape(&json.to_string().chars().take(240).collect::<String>());
        write!(
            f,
            "`facts.{}` is {} here, not {}",
            escape(path),
            display_value(found),
            display_value(expected)
        )
    }
}

impl AdmissionError {
    /// Returns true if the bundle is valid, but this node refuses it.
    pub fn is_refusal(&self) -> bool {
        matches!(self, Self::Policy(_) | Self::TargetFacts(_))
            || matches!(self, Self::Component { source, .. } if source.is_refusal())
    }

    /// Returns true if reading the bundle failed, for example because of the disk.
    pub fn is_io(&self) -> bool {
        matches!(self, Self::Bundle(error) if error.is_io())
    }

    /// Returns advice on how to fix the error.
    pub fn hint(&self) -> Option<String> {
        match self {
            Self::Bundle(error) => error.hint(),
            Self::Policy(refusals) => {
                let rules: Vec<&str> =
                    refusals.iter().filter_map(|refusal| refusal.rule.as_deref()).collect();
                (!rules.is_empty()).then(|| {
                    format!("to allow this, add to the policy file:\n{}", rules.join("\n"))
                })
            }
            Self::TargetFacts(_) => {
                Some("compile the manifest with `--target` and the facts of this node".to_owned())
            }
            Self::CatalogMismatch { .. }
            | Self::ModuleMismatch { .. }
            | Self::Definition { .. }
            | Self::Order(_)
            | Self::Deferred { .. } => Some("compile the manifest again".to_owned()),
            Self::Component { .. } | Self::CapabilityRequest { .. } => None,
        }
    }
}

fn join_lines<T: ToString>(items: &[T]) -> String {
    items.iter().map(T::to_string).collect::<Vec<_>>().join("\n")
}

/// An error in the edges of a catalog. The message names both resources.
#[derive(Debug, thiserror::Error)]
pub enum OrderError {
    /// A module derives the edge, but the catalog does not have it.
    #[error("a module orders `{}` before `{}`, but the catalog does not: {} ({})", .0.prerequisite, .0.dependent, .0.reason, .0.source)]
    Missing(Box<Edge>),
    /// The catalog lists the edge as derived, but no module derives it.
    #[error("the catalog orders `{}` before `{}`, but no module does: {} ({})", .0.prerequisite, .0.dependent, .0.reason, .0.source)]
    Fabricated(Box<Edge>),
    /// The catalog and the module give different reasons for the edge.
    #[error(
        "the catalog and a module give different reasons to order `{}` before `{}`: {} ({}), and {} ({})",
        in_catalog.prerequisite, in_catalog.dependent, in_catalog.reason, in_catalog.source, derived.reason, derived.source
    )]
    Changed {
        /// Edge in the catalog.
        in_catalog: Box<Edge>,
        /// Edge that the module derives.
        derived: Box<Edge>,
    },
    /// A resource reads another one on the node, but the catalog has no edge between them.
    #[error(
        "the catalog does not order `{prerequisite}` before `{dependent}`, which reads `{prerequisite}.{}` on the node",
        escape(name)
    )]
    Unordered {
        /// Resource that is read.
        prerequisite: ResourceId,
        /// Resource that reads it.
        dependent: ResourceId,
        /// Attribute or output that is read.
        name: String,
    },
    /// The subscriber does not support refreshes.
    #[error(
        "the catalog refreshes `{subscriber}` after `{prerequisite}`, but `{subscriber}` does not support refreshes"
    )]
    NoRefresh {
        /// Resource whose change causes the refresh.
        prerequisite: ResourceId,
        subscriber: ResourceId,
    },
    /// A module derives an edge that is not allowed.
    #[error(transparent)]
    Relation(RelationError),
}
