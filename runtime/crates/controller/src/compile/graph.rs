//! Topological order of resources. Where edges leave a choice, the order of the manifest is kept.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};

use petgraph::algo::tarjan_scc;
use petgraph::graph::{DiGraph, NodeIndex};
use petgraph::graphmap::DiGraphMap;
use petgraph::visit::{Dfs, Walker as _};
use runtime_model::catalog::Edge;
use runtime_model::ids::ResourceId;

/// Resources that depend on each other in a circle.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Cycle {
    /// Each resource, with the edge to the next one. The last edge leads to the first resource.
    pub(super) steps: Vec<(ResourceId, Edge)>,
}

/// Returns the indices of `ids` in an order that respects `edges`. Where they leave a choice,
/// keeps the order of `ids`.
///
/// All edges must be between members of `ids`.
///
/// # Errors
/// Returns one cycle for each group of resources that depend on each other.
pub(super) fn order(ids: &[ResourceId], edges: &[Edge]) -> Result<Vec<usize>, Vec<Cycle>> {
    let indices: HashMap<&ResourceId, usize> =
        ids.iter().enumerate().map(|(index, id)| (id, index)).collect();
    let mut after: Vec<BTreeSet<usize>> = vec![BTreeSet::new(); ids.len()];
    let mut waiting = vec![0_usize; ids.len()];
    for edge in edges {
        let from = indices[&edge.prerequisite];
        let to = indices[&edge.dependent];
        if after[from].insert(to) {
            waiting[to] += 1;
        }
    }
    let mut ready: BinaryHeap<Reverse<usize>> =
        (0..ids.len()).filter(|index| waiting[*index] == 0).map(Reverse).collect();
    let mut order = Vec::with_capacity(ids.len());
    while let Some(Reverse(index)) = ready.pop() {
        order.push(index);
        for next in &after[index] {
            waiting[*next] -= 1;
            if waiting[*next] == 0 {
                ready.push(Reverse(*next));
            }
        }
    }
    if order.len() == ids.len() { Ok(order) } else { Err(cycles(ids, edges)) }
}

/// Removes the orders between whole roles that contradict a more specific one.
///
/// A role that requires another does not wait for a service that it refreshes there, for a resource that a
/// type puts later, or for what follows those. Other cycles stay.
pub(super) fn relax(edges: &mut Vec<Edge>, is_between_roles: impl Fn(&Edge) -> bool) {
    if !edges.iter().any(&is_between_roles) {
        return;
    }
    let graph: DiGraphMap<&ResourceId, ()> =
        edges.iter().map(|edge| (&edge.prerequisite, &edge.dependent)).collect();
    let components = tarjan_scc(&graph).into_iter().enumerate();
    let component: BTreeMap<&ResourceId, usize> =
        components.flat_map(|(index, ids)| ids.into_iter().map(move |id| (id, index))).collect();
    let is_in_cycle = |edge: &Edge| component[&edge.prerequisite] == component[&edge.dependent];
    let specific: Vec<&Edge> =
        edges.iter().filter(|edge| is_in_cycle(edge) && !is_between_roles(edge)).collect();
    let seeds =
        specific.iter().filter(|edge| edge.reason.is_subscription() || edge.reason.is_derived());
    let following: DiGraphMap<&ResourceId, ()> =
        specific.iter().map(|edge| (&edge.prerequisite, &edge.dependent)).collect();
    let mut search = Dfs::empty(&following);
    search.stack.extend(seeds.map(|edge| &edge.dependent));
    let later: BTreeSet<&ResourceId> = search.iter(&following).collect();
    let stays = |edge: &Edge| {
        !(is_between_roles(edge) && is_in_cycle(edge) && later.contains(&edge.prerequisite))
    };
    let mut stays = edges.iter().map(stays).collect::<Vec<_>>().into_iter();
    edges.retain(|_| stays.next().unwrap_or(true));
}

fn cycles(ids: &[ResourceId], edges: &[Edge]) -> Vec<Cycle> {
    let mut graph = DiGraph::<(), ()>::new();
    let nodes: BTreeMap<&ResourceId, NodeIndex> =
        ids.iter().map(|id| (id, graph.add_node(()))).collect();
    for edge in edges {
        graph.add_edge(nodes[&edge.prerequisite], nodes[&edge.dependent], ());
    }
    let components = tarjan_scc(&graph)
        .into_iter()
        .map(|component| component.iter().map(|node| &ids[node.index()]).collect::<BTreeSet<_>>());
    let mut found: Vec<Cycle> =
        components.filter_map(|component| cycle_in(&component, edges)).collect();
    found.sort_by(|left, right| left.steps[0].0.cmp(&right.steps[0].0));
    found
}

/// Returns a cycle within a strongly connected component. `None` for a single resource without an
/// edge to itself.
fn cycle_in(component: &BTreeSet<&ResourceId>, edges: &[Edge]) -> Option<Cycle> {
    let inner: Vec<&Edge> = edges
        .iter()
        .filter(|e| component.contains(&e.prerequisite) && component.contains(&e.dependent))
        .collect();
    let mut path: Vec<&Edge> = Vec::new();
    let mut at: &ResourceId = component.first()?;
    loop {
        let edge = inner.iter().find(|edge| edge.prerequisite == *at)?;
        if let Some(start) = path.iter().position(|earlier| earlier.prerequisite == *at) {
            let steps =
                path[start..].iter().map(|edge| (edge.prerequisite.clone(), Edge::clone(edge)));
            return Some(Cycle { steps: steps.collect() });
        }
        path.push(edge);
        at = &edge.dependent;
    }
}

impl Cycle {
    /// Formats the cycle: `file.a -> file.b -> file.a`.
    pub(super) fn display(&self) -> String {
        let names: Vec<String> = self.steps.iter().map(|(id, _)| id.to_string()).collect();
        format!("{} -> {}", names.join(" -> "), names[0])
    }
}

#[cfg(test)]
mod tests {
    use runtime_model::catalog::{EdgeReason, SourcePosition};

    use super::*;

    fn id(name: &str) -> ResourceId {
        format!("file.{name}").parse().unwrap()
    }

    fn ids(names: &[&str]) -> Vec<ResourceId> {
        names.iter().map(|name| id(name)).collect()
    }

    fn edges(pairs: &[(&str, &str)]) -> Vec<Edge> {
        let source = SourcePosition { file: "m".into(), line: 1, column: 1 };
        let edge = |(a, b): &(&str, &str)| Edge {
            prerequisite: id(a),
            dependent: id(b),
            reason: EdgeReason::Require,
            source: source.clone(),
        };
        pairs.iter().map(edge).collect()
    }

    #[test]
    fn order_keeps_manifest_order() {
        assert_eq!(order(&ids(&["c", "b", "a"]), &edges(&[])), Ok(vec![0, 1, 2]));
        assert_eq!(order(&ids(&["c", "b", "a"]), &edges(&[("a", "c")])), Ok(vec![1, 2, 0]));
    }

    #[test]
    fn order_returns_every_cycle() {
        let found = order(
            &ids(&["a", "b", "c", "d", "e"]),
            &edges(&[("a", "b"), ("b", "c"), ("c", "a"), ("d", "d"), ("a", "e")]),
        );
        let descriptions: Vec<String> = found.unwrap_err().iter().map(Cycle::display).collect();
        assert_eq!(descriptions, ["file.a -> file.b -> file.c -> file.a", "file.d -> file.d"]);
    }
}
