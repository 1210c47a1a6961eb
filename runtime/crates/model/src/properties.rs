//! Properties of a path that a resource declares, by the usual names of their attributes. Resources
//! that share a path must not declare the same one differently.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value as Json;

use super::catalog::{
    CatalogState, Claim, DIRECTORY_QUALIFIER, PERMISSIONS_QUALIFIER, REST_QUALIFIER, Resource,
};
use super::description::ABSENT;
use super::expression::{Expression, ExpressionKind};

/// Names of the attributes that each object has.
pub const OWNERSHIP: [&str; 3] = ["owner", "group", "mode"];

/// Attributes that say how an object comes to exist, and nothing about its content.
const NON_CONTENT_ATTRIBUTES: [&str; 10] = [
    "backup",
    "ensure",
    "force",
    "if_exists",
    "leads_to",
    "links",
    "parents",
    "path",
    "validate",
    "write",
];

/// Declared attributes of a resource.
#[derive(Debug)]
pub struct Properties {
    /// Values by name. `None` is a value that only the node knows.
    values: BTreeMap<String, Option<Json>>,
    /// Keys of the attribute `files`, if they are known.
    pub files: Option<BTreeSet<String>>,
}

impl Properties {
    pub fn of(resource: &Resource) -> Self {
        let literal = |expression: &Expression| {
            if let ExpressionKind::Literal(json) = &expression.kind {
                Some(json.clone())
            } else {
                None
            }
        };
        match &resource.state {
            CatalogState::Compiled { desired, .. } => Self::of_desired(&desired.json()),
            CatalogState::Deferred { attributes, .. } => {
                let files = match attributes.get("files").map(|files| &files.kind) {
                    Some(ExpressionKind::Object(members)) => members
                        .iter()
                        .map(|(name, _)| Some(literal(name)?.as_str()?.to_owned()))
                        .collect(),
                    _ => None,
                };
                Self::new(
                    attributes.iter().map(|(name, value)| (name.clone(), literal(value))).collect(),
                    files,
                )
            }
            CatalogState::Skipped => Self::new(BTreeMap::new(), None),
        }
    }

    pub fn of_desired(desired: &Json) -> Self {
        // An archive keeps its owner with its source.
        let members =
            desired.as_object().into_iter().chain(desired["source"].as_object()).flatten();
        Self::new(members.map(|(name, value)| (name.clone(), Some(value.clone()))).collect(), None)
    }

    fn new(
        mut values: BTreeMap<String, Option<Json>>,
        mut files: Option<BTreeSet<String>>,
    ) -> Self {
        values.retain(|_, value| !matches!(value, Some(Json::Null | Json::Bool(false))));
        if let Some(Some(Json::Object(known))) = values.remove("files") {
            files = Some(known.into_iter().map(|(name, _)| name).collect());
        }
        Self { values, files }
    }

    pub fn declares(&self, name: &str) -> bool {
        self.values.contains_key(name)
    }

    /// Returns true if the resource only makes a file or directory exist, with its owner, group and
    /// mode.
    pub fn has_no_content(&self) -> bool {
        let is_absent =
            self.values.get("ensure").is_some_and(|ensure| *ensure == Some(ABSENT.into()));
        !is_absent
            && OWNERSHIP.iter().chain(&["ensure"]).any(|name| self.declares(name))
            && self.values.keys().all(|name| {
                NON_CONTENT_ATTRIBUTES.iter().chain(&OWNERSHIP).any(|known| known == name)
            })
    }

    /// Returns the property in which two resources contradict each other, although their claims on
    /// one path can be held together.
    pub fn contradiction(
        &self,
        claim: &Claim,
        other: &Self,
        other_claim: &Claim,
    ) -> Option<&'static str> {
        let differs = |name: &&str| match (self.values.get(*name), other.values.get(*name)) {
            (Some(own), Some(theirs)) => own.is_none() || own != theirs,
            _ => false,
        };
        let purges = |one: &Self, other: &Self| one.declares("purge") && other.files.is_none();
        match (
            [claim.qualifier.as_str(), other_claim.qualifier.as_str()],
            &self.files,
            &other.files,
        ) {
            (["", _], ..) if !self.has_no_content() => Some("content"),
            ([_, ""], ..) if !other.has_no_content() => Some("content"),
            ([DIRECTORY_QUALIFIER, DIRECTORY_QUALIFIER], ..) => {
                (self.declares("home") && other.declares("home")).then_some("home")
            }
            ([REST_QUALIFIER, REST_QUALIFIER], Some(own), Some(theirs)) => {
                (!own.is_disjoint(theirs)).then_some("files")
            }
            // Without their names, one would remove the files of the other.
            ([REST_QUALIFIER, REST_QUALIFIER], ..) => {
                (purges(self, other) || purges(other, self)).then_some("files")
            }
            (
                [REST_QUALIFIER, PERMISSIONS_QUALIFIER] | [PERMISSIONS_QUALIFIER, REST_QUALIFIER],
                None,
                None,
            ) => OWNERSHIP.into_iter().find(differs),
            (
                [DIRECTORY_QUALIFIER | PERMISSIONS_QUALIFIER, _]
                | [_, DIRECTORY_QUALIFIER | PERMISSIONS_QUALIFIER],
                ..,
            ) => None,
            _ => OWNERSHIP.into_iter().find(differs),
        }
    }
}
