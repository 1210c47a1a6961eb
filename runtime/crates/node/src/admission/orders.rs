//! Compares the edges of a catalog with those that its modules derive and its expressions require.
//!
//! Edges that come from the manifest itself are stored only in the catalog, so a node cannot
//! detect that one is missing. These are `require`, `before`, and references whose values were
//! known at compile time.
use std::collections::{BTreeMap, BTreeSet};

use host_access::text::escape;
use runtime_engine::declaration::relations::{RelationError, Relations};
use runtime_model::cache::Cache;
use runtime_model::catalog::{Catalog, CatalogState, Edge, EdgeReason, Resource};
use runtime_model::expression::{Expression, ExpressionKind};
use runtime_model::ids::{ResourceId, TypeName};

use super::{AdmissionError, AdmittedModule, OrderError};

type Modules = BTreeMap<TypeName, AdmittedModule>;

/// Compares the edges that modules derive with those of the catalog.
pub(super) fn check_derived(
    catalog: &Catalog,
    modules: &Modules,
    cache: Option<&Cache>,
) -> Result<(), AdmissionError> {
    let relations = Relations::new(&catalog.resources);
    let (edges, errors) = relations.derive(|id| &modules[&id.type_name].module, cache);
    if let Some(error) = errors.into_iter().next() {
        return Err(match error {
            RelationError::Definition { deriving, source } => {
                AdmissionError::Definition { resource: deriving, source }
            }
            error => AdmissionError::Order(OrderError::Relation(error)),
        });
    }

    let derived: BTreeSet<Edge> = edges.into_sorted().into_iter().collect();
    let mut in_catalog: BTreeSet<Edge> =
        catalog.edges.iter().filter(|edge| edge.reason.is_derived()).cloned().collect();
    in_catalog.retain(|edge| derived.contains(edge) || !relations.may_be_early(edge));

    match first_edge_difference(&derived, &in_catalog) {
        Some(error) => Err(AdmissionError::Order(error)),
        None => Ok(()),
    }
}

/// Returns the first difference between the derived edges and those of the catalog.
fn first_edge_difference(
    derived: &BTreeSet<Edge>,
    in_catalog: &BTreeSet<Edge>,
) -> Option<OrderError> {
    let same_ends = |edge: &Edge, other: &&Edge| {
        (&edge.prerequisite, &edge.dependent) == (&other.prerequisite, &other.dependent)
    };
    let boxed = |edge: &Edge| Box::new(edge.clone());

    let missing = derived.difference(in_catalog).next();
    if let Some(missing) = missing {
        let instead = in_catalog.difference(derived).find(|other| same_ends(missing, other));
        return Some(match instead {
            Some(in_catalog) => {
                OrderError::Changed { in_catalog: boxed(in_catalog), derived: boxed(missing) }
            }
            None => OrderError::Missing(boxed(missing)),
        });
    }

    in_catalog.difference(derived).next().map(|extra| OrderError::Fabricated(boxed(extra)))
}

/// Checks that every subscriber supports refreshes. Resources that are compiled on the node are
/// checked during the run.
pub(super) fn check_subscriptions(catalog: &Catalog) -> Result<(), AdmissionError> {
    let rejects_refresh = |state: &CatalogState| matches!(state, CatalogState::Compiled { semantics, .. } if !semantics.accepts_refresh);

    let unrefreshable: BTreeSet<&ResourceId> = catalog
        .resources
        .iter()
        .filter(|resource| rejects_refresh(&resource.state))
        .map(|resource| &resource.id)
        .collect();
    let invalid_edge = catalog
        .edges
        .iter()
        .find(|edge| edge.reason.is_subscription() && unrefreshable.contains(&edge.dependent));

    match invalid_edge {
        Some(Edge { prerequisite, dependent, .. }) => {
            let prerequisite = prerequisite.clone();
            let subscriber = dependent.clone();
            Err(AdmissionError::Order(OrderError::NoRefresh { prerequisite, subscriber }))
        }
        None => Ok(()),
    }
}

/// Checks the references that expressions read on the node. Each must name an existing export or
/// output, and the catalog must order its resource first.
pub(super) fn check_reads(catalog: &Catalog, modules: &Modules) -> Result<(), AdmissionError> {
    let references = catalog.edges.iter().filter(|edge| edge.reason == EdgeReason::Reference);
    let references: BTreeSet<(&ResourceId, &ResourceId)> =
        references.map(|edge| (&edge.prerequisite, &edge.dependent)).collect();

    for resource in &catalog.resources {
        for (attribute, expression) in expressions(resource) {
            for (read, name) in referenced_values(expression) {
                let description = modules[&read.type_name].module.description();
                let exported = description.attribute(name).is_some_and(|found| found.exported);

                if !exported && description.output(name).is_none() {
                    let reason =
                        format!("`{read}.{}` is neither an export nor an output", escape(name));
                    return Err(AdmissionError::Deferred {
                        resource: resource.id.clone(),
                        attribute: escape(attribute),
                        reason,
                    });
                }

                if !references.contains(&(read, &resource.id)) {
                    let prerequisite = read.clone();
                    let dependent = resource.id.clone();
                    return Err(AdmissionError::Order(OrderError::Unordered {
                        prerequisite,
                        dependent,
                        name: name.to_owned(),
                    }));
                }
            }
        }
    }

    Ok(())
}

/// Returns the expressions of a resource that are evaluated on the node, each with the name of its
/// attribute.
fn expressions(resource: &Resource) -> Vec<(&str, &Expression)> {
    let mut all = Vec::new();
    if let Some(control) = &resource.control {
        all.extend(control.if_.iter().map(|condition| ("control.if", condition)));
        all.extend(control.unless.iter().map(|condition| ("control.unless", condition)));
    }
    all.extend(resource.deferred());
    all
}

fn referenced_values(expression: &Expression) -> Vec<(&ResourceId, &str)> {
    let mut found = Vec::new();
    expression.walk(&mut |part| {
        if let ExpressionKind::Export { resource, attribute } = &part.kind {
            found.push((resource, attribute.as_str()));
        }
    });
    found
}

#[cfg(test)]
mod tests {
    use runtime_model::catalog::SourcePosition;

    use super::*;

    fn edge(dependent: &str, reason: EdgeReason, line: u32) -> Edge {
        let source = SourcePosition { file: "site.hcl".into(), line, column: 1 };
        Edge {
            prerequisite: "file.a".parse().unwrap(),
            dependent: dependent.parse().unwrap(),
            reason,
            source,
        }
    }

    fn message(derived: &[Edge], in_catalog: &[Edge]) -> String {
        let set = |edges: &[Edge]| edges.iter().cloned().collect();
        first_edge_difference(&set(derived), &set(in_catalog))
            .map(|error| error.to_string())
            .unwrap_or_default()
    }

    #[test]
    fn difference_names_both_resources() {
        let order = |words: &str| edge("file.b", EdgeReason::Derived(words.into()), 3);
        let action = edge("file.b", EdgeReason::Action("reload".into()), 3);
        insta::assert_snapshot!(message(&[order("x")], &[]), @"a module orders `file.a` before `file.b`, but the catalog does not: x (site.hcl:3:1)");
        insta::assert_snapshot!(message(&[], std::slice::from_ref(&action)), @"the catalog orders `file.a` before `file.b`, but no module does: the action `reload` runs in between (site.hcl:3:1)");
        insta::assert_snapshot!(message(&[order("x")], std::slice::from_ref(&action)), @"the catalog and a module give different reasons to order `file.a` before `file.b`: the action `reload` runs in between (site.hcl:3:1), and x (site.hcl:3:1)");
        let elsewhere = edge("file.b", EdgeReason::Derived("x".into()), 4);
        insta::assert_snapshot!(message(&[order("x")], &[elsewhere]), @"the catalog and a module give different reasons to order `file.a` before `file.b`: x (site.hcl:4:1), and x (site.hcl:3:1)");
        assert_eq!(message(&[order("x"), action.clone()], &[action, order("x")]), "");
        assert!(!message(&[], &[order("\u{1b}c")]).contains('\u{1b}'));
    }
}
