//! What a resource declares about its path and about the objects that it needs, by the [`Role`] of
//! each attribute. Resources that share a path must not declare the same property differently.

use std::collections::{BTreeMap, BTreeSet};

use host_access::{Domain, PATH};
use serde_json::Value as Json;

use super::catalog::{
    CatalogState, Claim, DIRECTORY_QUALIFIER, PERMISSIONS_QUALIFIER, REST_QUALIFIER, Resource,
};
use super::description::{ABSENT, Description, Role};
use super::expression::{Expression, ExpressionKind};

/// The properties that each path has, with their names for messages.
pub const OWNERSHIP: [(Role, &str); 3] =
    [(Role::Owner, "owner"), (Role::Group, "group"), (Role::Mode, "mode")];

/// Declared attributes of a resource that have a role.
#[derive(Debug, Default)]
pub struct Properties {
    /// `None` is a value that only the node knows.
    values: Vec<(Role, Option<Json>)>,
    /// Names of the files that the resource puts into its directory, if they are known.
    pub files: Option<BTreeSet<String>>,
    is_absent: bool,
    /// True if the type can declare the content of a file.
    can_set_content: bool,
}

fn literal(expression: &Expression) -> Option<Json> {
    if let ExpressionKind::Literal(json) = &expression.kind { Some(json.clone()) } else { None }
}

/// Returns an object with the keys of `expression`, if they are known and its values are not.
fn known_keys(expression: &Expression) -> Option<Json> {
    let ExpressionKind::Object(members) = &expression.kind else { return None };
    let member = |(name, _): &(Expression, _)| Some((literal(name)?.as_str()?.to_owned(), true));
    Some(members.iter().map(member).collect::<Option<BTreeMap<_, _>>>()?.into_iter().collect())
}

impl Properties {
    pub fn of(resource: &Resource, description: &Description) -> Self {
        match &resource.state {
            CatalogState::Compiled { desired, .. } => {
                Self::of_desired(&desired.json(), description)
            }
            CatalogState::Deferred { attributes, .. } => Self::new(description, |name| {
                attributes.get(name).map(|value| literal(value).or_else(|| known_keys(value)))
            }),
            CatalogState::Skipped => Self::default(),
        }
    }

    pub fn of_desired(desired: &Json, description: &Description) -> Self {
        Self::new(description, |name| desired.get(name).cloned().map(Some))
    }

    /// `value_of` returns `None` for an attribute that is left out, and `Some(None)` for one that only the
    /// node knows.
    fn new(description: &Description, value_of: impl Fn(&str) -> Option<Option<Json>>) -> Self {
        let values = description.attributes.iter();
        let mut values: Vec<_> = values
            .filter_map(|attribute| Some((attribute.role?, value_of(&attribute.name)?)))
            .collect();
        values.retain(|(_, value)| !matches!(value, Some(Json::Null | Json::Bool(false))));
        let files = values.iter().find_map(|value| match value {
            (Role::Entries, Some(Json::Object(files))) => Some(files.keys().cloned().collect()),
            _ => None,
        });
        Self {
            values,
            files,
            is_absent: value_of("ensure") == Some(Some(ABSENT.into())),
            can_set_content: description.has_role(Role::Content),
        }
    }

    fn value(&self, role: Role) -> Option<&Option<Json>> {
        self.values.iter().find(|(other, _)| *other == role).map(|(_, value)| value)
    }

    pub fn declares(&self, role: Role) -> bool {
        self.value(role).is_some()
    }

    /// Returns true if the resource only makes a file or directory exist, with its owner, group and
    /// mode.
    pub fn has_no_content(&self) -> bool {
        self.can_set_content
            && !self.is_absent
            && !self.declares(Role::Content)
            && !self.declares(Role::LinkTarget)
    }

    /// Returns the texts in the attributes with one of these roles.
    pub fn names<'p>(&'p self, roles: &'p [Role]) -> impl Iterator<Item = &'p str> {
        let values = self.values.iter().filter(|(role, _)| roles.contains(role));
        values
            .filter_map(|(_, value)| value.as_ref())
            .flat_map(|value| value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice))
            .filter_map(Json::as_str)
    }

    /// Returns true if the resource needs the object of `claim`, such as its owner or its issuer.
    pub fn needs(&self, claim: &Claim) -> bool {
        let roles: &[Role] = match Domain::parse(&claim.domain) {
            Some(Domain::User) => &[Role::Owner, Role::NeededUser],
            Some(Domain::Group) => &[Role::Group, Role::NeededGroup],
            None if claim.domain == PATH => &[Role::LinkTarget, Role::NeededPath],
            _ => &[],
        };
        !self.is_absent && self.names(roles).any(|name| name.as_bytes() == claim.key.0)
    }

    /// Returns the property in which two resources contradict each other, although their claims on
    /// one path can be held together.
    pub fn contradiction(
        &self,
        claim: &Claim,
        other: &Self,
        other_claim: &Claim,
    ) -> Option<&'static str> {
        let differs = |(role, _): &(Role, &str)| match (self.value(*role), other.value(*role)) {
            (Some(own), Some(theirs)) => own.is_none() || own != theirs,
            _ => false,
        };
        let purges = |one: &Self, other: &Self| one.declares(Role::Purge) && other.files.is_none();
        match (
            [claim.qualifier.as_str(), other_claim.qualifier.as_str()],
            &self.files,
            &other.files,
        ) {
            (["", _], ..) if !self.has_no_content() => Some("content"),
            ([_, ""], ..) if !other.has_no_content() => Some("content"),
            ([DIRECTORY_QUALIFIER, DIRECTORY_QUALIFIER], ..) => {
                (self.declares(Role::Home) && other.declares(Role::Home)).then_some("home")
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
            ) => OWNERSHIP.into_iter().find(differs).map(|(_, name)| name),
            (
                [DIRECTORY_QUALIFIER | PERMISSIONS_QUALIFIER, _]
                | [_, DIRECTORY_QUALIFIER | PERMISSIONS_QUALIFIER],
                ..,
            ) => None,
            _ => OWNERSHIP.into_iter().find(differs).map(|(_, name)| name),
        }
    }
}
