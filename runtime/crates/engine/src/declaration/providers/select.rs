//! Selects the provider of a resource on a node, from data alone.
//!
//! Levels are tried in order: `ID` from os-release, each entry of `ID_LIKE` (closest first), then
//! any system. The first level with a supporting provider decides. Two providers at that level are
//! an error, because there are no priorities.
//!
//! Conditions on the running node, supported versions and policy exclude providers first.
//! Installed tools do not matter.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use runtime_model::ids::{ProviderName, TypeName};
use runtime_model::provider::{ANY_SYSTEM, Condition, ProviderDescription};
use serde_json::Value as Json;

/// Properties of a node that determine its providers.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NodeIdentity {
    /// `ID` from os-release.
    pub id: String,
    /// `ID_LIKE` from os-release, in its order.
    pub id_like: Vec<String>,
    /// `VERSION_ID` from os-release. `None` on rolling releases.
    pub version_id: Option<String>,
    /// Conditions that the running node meets.
    pub conditions: BTreeSet<Condition>,
}

impl NodeIdentity {
    /// Reads the properties with `fact`, which returns the fact at a path.
    pub fn new(fact: impl Fn([&str; 2]) -> Option<Json>) -> Self {
        let text = |path| fact(path)?.as_str().map(str::to_owned);
        let like = fact(["os", "id_like"]).unwrap_or_default();
        Self {
            // Default from os-release(5).
            id: text(["os", "id"]).unwrap_or_else(|| "linux".to_owned()),
            id_like: like
                .as_array()
                .into_iter()
                .flatten()
                .filter_map(Json::as_str)
                .map(str::to_owned)
                .collect(),
            version_id: text(["os", "version_id"]),
            conditions: text(["init", "system"])
                .or_else(|| text(["init", "at_boot"]))
                .into_iter()
                .map(Condition::Init)
                .collect(),
        }
    }
}

/// Providers that the manifest and the node's policy name.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ProviderPreference {
    /// Provider that the manifest requires for the resource.
    pub forced: Option<ProviderName>,
    /// Provider that policy sets for the resource type.
    pub required_by_policy: Option<ProviderName>,
    /// Providers of the type that policy forbids.
    pub forbidden: BTreeSet<ProviderName>,
}

/// Reason why no provider was selected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProviderSelectionError {
    /// No provider supports the resource here. The resource is skipped with this reason.
    #[error("{0}")]
    None(String),
    /// Several providers support the same level. This is an error.
    #[error("several providers support {level}: {}", names(found))]
    Ambiguous {
        /// Level at which they conflict, for example `ID=debian`.
        level: String,
        found: Vec<ProviderName>,
    },
    /// The manifest requires a provider that policy does not allow. The resource is refused.
    #[error("{0}")]
    Forbidden(String),
}

/// Excluded provider, with the reason.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExcludedProvider {
    pub provider: ProviderName,
    pub why: ExclusionReason,
}

/// Reason for excluding a provider that supports the system.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ExclusionReason {
    /// The running node does not meet a condition of the provider.
    Condition(Condition),
    /// The provider supports only other versions of the system.
    Version {
        /// Version of the node.
        found: String,
        supported: Vec<String>,
    },
    /// Policy forbids the provider.
    Policy,
}

impl fmt::Display for ExcludedProvider {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let provider = &self.provider;
        match &self.why {
            ExclusionReason::Condition(condition) => {
                write!(f, "{provider} needs {}", condition.needs())
            }
            ExclusionReason::Version { found, supported } => {
                write!(f, "{provider} supports VERSION_ID {}, not {found}", supported.join(", "))
            }
            ExclusionReason::Policy => write!(f, "{provider} is forbidden by policy"),
        }
    }
}

/// Returns the available providers by name.
pub fn candidates_of<'p>(
    providers: impl IntoIterator<Item = &'p ProviderDescription>,
) -> BTreeMap<ProviderName, &'p ProviderDescription> {
    providers.into_iter().map(|provider| (provider.name.clone(), provider)).collect()
}

/// Selects the provider for a resource of `type_name` on `node`.
///
/// A provider that the manifest or policy names may be used on any system. Its conditions must
/// still be met.
///
/// # Errors
/// If no provider remains, several do, or the manifest requires one that policy does not allow.
pub fn select(
    type_name: &TypeName,
    candidates: &BTreeMap<ProviderName, &ProviderDescription>,
    node: &NodeIdentity,
    preference: &ProviderPreference,
) -> Result<ProviderName, ProviderSelectionError> {
    let ProviderPreference { forced, required_by_policy, forbidden } = preference;
    if let Some(name) = forced {
        if forbidden.contains(name) {
            let message = format!(
                "the manifest requires the provider `{name}`, which the policy of this node forbids"
            );
            return Err(ProviderSelectionError::Forbidden(message));
        }
        if let Some(used) = required_by_policy.as_ref().filter(|used| *used != name) {
            let message = format!(
                "the manifest requires the provider `{name}`, but the policy of this node requires `{used}`"
            );
            return Err(ProviderSelectionError::Forbidden(message));
        }
    }
    if let Some(name) = forced.as_ref().or(required_by_policy.as_ref()) {
        return check_named_provider(
            type_name,
            candidates.get(name).copied(),
            name,
            node,
            forbidden,
        );
    }
    select_by_identity(type_name, candidates, node, forbidden)
}

/// Checks a provider that the manifest or policy names.
fn check_named_provider(
    type_name: &TypeName,
    candidate: Option<&ProviderDescription>,
    name: &ProviderName,
    node: &NodeIdentity,
    forbidden: &BTreeSet<ProviderName>,
) -> Result<ProviderName, ProviderSelectionError> {
    let Some(candidate) = candidate else {
        let message = format!(
            "no {} provider on this node: {name} is required, but unavailable",
            capitalized_type_name(type_name)
        );
        return Err(ProviderSelectionError::None(message));
    };
    let unmet = unmet_condition(candidate, node).map(ExclusionReason::Condition);
    match unmet.or_else(|| forbidden.contains(name).then_some(ExclusionReason::Policy)) {
        Some(why) => {
            Err(all_excluded_error(type_name, &[ExcludedProvider { provider: name.clone(), why }]))
        }
        None => Ok(name.clone()),
    }
}

fn select_by_identity(
    type_name: &TypeName,
    candidates: &BTreeMap<ProviderName, &ProviderDescription>,
    node: &NodeIdentity,
    forbidden: &BTreeSet<ProviderName>,
) -> Result<ProviderName, ProviderSelectionError> {
    let mut exclusions = Vec::new();
    let like = node.id_like.iter().map(|id| (id.as_str(), format!("ID_LIKE={id}")));
    let own = (node.id.as_str(), format!("ID={}", node.id));
    let levels = std::iter::once(own).chain(like).chain([(ANY_SYSTEM, "any system".to_owned())]);
    for (id, level) in levels {
        let mut found = Vec::new();
        for (name, candidate) in candidates {
            let Some(system) = candidate.systems.iter().find(|system| system.id == id) else {
                continue;
            };
            let excluded = unmet_condition(candidate, node).map(ExclusionReason::Condition);
            let excluded =
                excluded.or_else(|| forbidden.contains(name).then_some(ExclusionReason::Policy));
            match excluded.or_else(|| version_exclusion(&system.versions, node)) {
                Some(why) => exclusions.push(ExcludedProvider { provider: name.clone(), why }),
                None => found.push(name.clone()),
            }
        }
        match found.as_slice() {
            [] => {}
            [only] => return Ok(only.clone()),
            _ => return Err(ProviderSelectionError::Ambiguous { level, found }),
        }
    }
    if !exclusions.is_empty() {
        return Err(all_excluded_error(type_name, &exclusions));
    }
    let like = if node.id_like.is_empty() {
        "ID_LIKE unset".to_owned()
    } else {
        format!("ID_LIKE={}", node.id_like.join(" "))
    };
    Err(ProviderSelectionError::None(format!(
        "no {} provider supports ID={}, {like}",
        capitalized_type_name(type_name),
        node.id
    )))
}

fn unmet_condition(candidate: &ProviderDescription, node: &NodeIdentity) -> Option<Condition> {
    candidate.conditions.iter().find(|condition| !node.conditions.contains(condition)).cloned()
}

/// Returns an exclusion if the provider lists versions and the node has another one. A node
/// without a version matches any list.
fn version_exclusion(supported: &[String], node: &NodeIdentity) -> Option<ExclusionReason> {
    let found = node.version_id.as_ref()?;
    if supported.is_empty() {
        return None;
    }
    (!supported.contains(found))
        .then(|| ExclusionReason::Version { found: found.clone(), supported: supported.to_vec() })
}

fn all_excluded_error(
    type_name: &TypeName,
    exclusions: &[ExcludedProvider],
) -> ProviderSelectionError {
    // Removes duplicates: a provider can support both `ID` and an entry of `ID_LIKE`.
    let reasons: BTreeSet<String> = exclusions.iter().map(ExcludedProvider::to_string).collect();
    let reasons: Vec<String> = reasons.into_iter().collect();
    ProviderSelectionError::None(format!(
        "no {} provider on this node: {}",
        capitalized_type_name(type_name),
        reasons.join("; ")
    ))
}

/// Capitalizes the name of a type for messages: `Package`.
fn capitalized_type_name(type_name: &TypeName) -> String {
    let (first, rest) = type_name.as_str().split_at(1);
    format!("{}{rest}", first.to_ascii_uppercase())
}

fn names(found: &[ProviderName]) -> String {
    found.iter().map(|name| format!("`{name}`")).collect::<Vec<_>>().join(" and ")
}

#[cfg(test)]
mod tests;
