//! Orders a resource that the node compiles by those of its values that are known already.
//!
//! A module derives orders from a desired state, which such a resource gets only on the node. By then, no order can be added.
//! So its module compiles the known values alone, and derives orders from that state, which is then discarded.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::rc::Rc;

use petgraph::algo::has_path_connecting;
use petgraph::graphmap::DiGraphMap;
use runtime_engine::declaration::relations::Relations;
use runtime_engine::{ChildBlock, Module, ParameterError, Parameters, map_on_large_stacks};
use runtime_language::slots;
use runtime_model::catalog::{CatalogState, DeferredBlock, Edge, Resource};
use runtime_model::expression::{Expression, ExpressionKind};
use runtime_model::ids::ResourceId;
use serde_json::Value as Json;

use super::Compiler;
use super::resource::CompiledResource;

/// The attributes of a declaration, without each part that only the node knows.
struct KnownAttributes {
    attributes: BTreeMap<String, Expression>,
    blocks: Vec<DeferredBlock>,
    /// Names of the attributes that cannot be left out. If unknown, they get some text.
    required: Vec<String>,
}

impl Parameters for KnownAttributes {
    fn read(&self, name: &str) -> Result<Option<Json>, ParameterError> {
        match self.attributes.get(name).map(known_part) {
            Some(None) if self.required.iter().any(|required| required == name) => {
                Ok(Some("unknown".into()))
            }
            known => Ok(known.flatten().filter(|value| !value.is_null())),
        }
    }

    fn children(&self, name: &str) -> Result<Vec<ChildBlock>, ParameterError> {
        let child = |block: &DeferredBlock| ChildBlock {
            label: block.label.clone(),
            parameters: Rc::new(Self {
                attributes: block.attributes.clone(),
                blocks: Vec::new(),
                required: Vec::new(),
            }),
        };
        Ok(self.blocks.iter().filter(|block| block.name == name).map(child).collect())
    }
}

/// Returns the value without its unknown items and members, and with a slot for each secret.
fn known_part(expression: &Expression) -> Option<Json> {
    match &expression.kind {
        ExpressionKind::List(items) => Some(items.iter().filter_map(known_part).collect()),
        ExpressionKind::Object(members) => {
            let known_member = |(name, value): &(Expression, Expression)| {
                Some((known_part(name)?.as_str()?.to_owned(), known_part(value)?))
            };
            Some(Json::Object(members.iter().filter_map(known_member).collect()))
        }
        _ => slots::outline(expression),
    }
}

/// Returns `None` if the module rejects the known values alone. The node then names each order that the manifest must state.
fn edges_of(resource: &Resource, module: &Module, relations: &Relations) -> Option<Vec<Edge>> {
    let CatalogState::Deferred { attributes, blocks, .. } = &resource.state else { return None };
    let required = module.description().attributes.iter().filter(|attribute| attribute.required);
    let known = KnownAttributes {
        attributes: attributes.clone(),
        blocks: blocks.clone(),
        required: required.map(|attribute| attribute.name.clone()).collect(),
    };

    let compiled = module.compile(&resource.id, Rc::new(known)).ok()?;
    let mut edges = relations.of(&resource.id, module, Some(&compiled.desired)).ok()?;
    edges.retain(|edge| relations.may_be_early(edge));
    Some(edges)
}

/// Returns the `candidates` that close no cycle. A default in place of an unknown value may give an order that the real value would not.
fn without_cycles(certain: &[&Edge], candidates: &[Edge]) -> Vec<Edge> {
    let mut graph: DiGraphMap<&ResourceId, ()> =
        certain.iter().map(|edge| (&edge.prerequisite, &edge.dependent)).collect();

    let mut accepted = Vec::new();
    for edge in candidates {
        let first = graph.add_node(&edge.prerequisite);
        let second = graph.add_node(&edge.dependent);
        if graph.contains_edge(first, second) || !has_path_connecting(&graph, second, first, None) {
            graph.add_edge(first, second, ());
            accepted.push(edge.clone());
        }
    }
    accepted
}

impl Compiler {
    /// Returns the edges that follow from the known values of deferred resources, and that agree with the `certain` edges.
    pub(super) fn early_edges(
        &self,
        compiled: &[CompiledResource],
        certain: &[&Edge],
    ) -> Vec<Edge> {
        let resources = compiled.iter().map(|compiled| &compiled.resource);
        let deferred: Vec<&Resource> = resources
            .clone()
            .filter(|resource| matches!(resource.state, CatalogState::Deferred { .. }))
            .collect();
        if deferred.is_empty() {
            return Vec::new();
        }

        let relations = Relations::new(resources);
        let Ok(derived) = map_on_large_stacks(deferred, |resource| {
            let module = &self.modules[&resource.id.type_name];
            Ok::<_, Infallible>(edges_of(resource, module, &relations).unwrap_or_default())
        });

        without_cycles(certain, &derived.concat())
    }
}
