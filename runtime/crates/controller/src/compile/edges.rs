//! Checks the dependencies and claims of the whole catalog.
use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::collections::HashSet;

use host_access::PATH;
use host_access::text::escape;
use runtime_engine::declaration::relations::{CycleHints, EdgeSet, RelationError, Relations};
use runtime_language::diagnostic::Diagnostic;
use runtime_model::cache::Cache;
use runtime_model::catalog::{CatalogState, Claim, Edge, EdgeReason, SourcePosition};
use runtime_model::expression::SourceSpan;
use runtime_model::ids::ResourceId;
use runtime_model::properties::Properties;

use super::resource::CompiledResource;
use super::{Compiler, graph, overlaps};
use crate::manifest::Declaration;

impl Compiler {
    /// Returns all edges, sorted: declared ones, references, and those that modules derive. Also
    /// returns the modules' advice for avoiding derived edges.
    pub(super) fn edges(
        &self,
        compiled: &[CompiledResource],
        declared: Vec<Edge>,
    ) -> (Vec<Edge>, CycleHints) {
        let mut edges = self.derived_edges(compiled, self.cache.as_deref());
        declared.into_iter().for_each(|edge| edges.add(edge));
        let cycle_hints = edges.cycle_hints().clone();
        let mut edges = edges.into_sorted();

        let role_orders = self.evaluation.role_orders();
        let is_between_roles =
            |edge: &Edge| edge.reason == EdgeReason::Require && role_orders.contains(&edge.source);
        let certain: Vec<&Edge> = edges.iter().filter(|edge| !is_between_roles(edge)).collect();
        let early = self.early_edges(compiled, &certain);
        // Of two equal edges, the one that a node can derive again stays.
        edges.extend(early);
        edges.sort_by(|left, right| left.key().cmp(&right.key()));
        edges.dedup_by(|later, first| later.key() == first.key());

        graph::relax(&mut edges, is_between_roles);
        (edges, cycle_hints)
    }

    /// Returns the edges from `meta` blocks and references. `compiled` has all resources of the
    /// manifest.
    pub(super) fn declared_edges(&self, compiled: &[CompiledResource]) -> Vec<Edge> {
        let mut edges = Vec::new();
        let unrefreshable = resources_without_refresh(compiled);
        let mut add = |prerequisite: &ResourceId, dependent: &ResourceId, reason, span| {
            let prerequisite = prerequisite.clone();
            let dependent = dependent.clone();
            edges.push(Edge {
                prerequisite,
                dependent,
                reason,
                source: SourcePosition::from(span),
            });
        };
        for (compiled, declaration) in compiled.iter().zip(&self.manifest().resources) {
            let id = &compiled.resource.id;
            let others = compiled.origins.iter().filter(|(read, _)| *read != id);
            others.for_each(|(read, span)| add(read, id, EdgeReason::Reference, span));
            let meta = &declaration.meta;
            meta.require.iter().for_each(|(other, span)| add(other, id, EdgeReason::Require, span));
            meta.subscribe
                .iter()
                .for_each(|(other, span)| add(other, id, EdgeReason::Subscribe, span));
            meta.notify.iter().for_each(|(other, span)| add(id, other, EdgeReason::Notify, span));
            meta.before.iter().for_each(|(other, span)| add(id, other, EdgeReason::Before, span));
            let required: BTreeSet<_> = meta.require.iter().map(|(other, _)| other).collect();
            for (other, span) in &meta.notify_role {
                if !unrefreshable.contains(other) {
                    add(id, other, EdgeReason::Notify, span);
                } else if !required.contains(other) {
                    // Of a role that it requires, a resource precedes only what it refreshes.
                    add(id, other, EdgeReason::Before, span);
                }
            }
            for (other, span) in &meta.subscribe_role {
                let reason = if unrefreshable.contains(id) {
                    EdgeReason::Require
                } else {
                    EdgeReason::Subscribe
                };
                add(other, id, reason, span);
            }
        }
        edges
    }

    /// Reports resources that act only on refresh, if no other resource refreshes them. Deferred
    /// resources are not checked.
    pub(super) fn check_refresh_only_resources(
        &self,
        compiled: &[CompiledResource],
        edges: &[Edge],
    ) {
        for compiled in compiled.iter().filter(|compiled| compiled.only_refreshed) {
            let id = &compiled.resource.id;
            if !edges.iter().any(|edge| edge.dependent == *id && edge.reason.is_subscription()) {
                let message = format!("`{id}` acts only on refresh, but no resource refreshes it");
                let hint = "set `subscribe` in its `meta` block, or `notify` in the `meta` block of another resource".to_owned();
                self.evaluation
                    .add(Diagnostic::error(&self.declaration(id).span, message).hint(hint));
            }
        }
    }

    /// Reports subscribers that do not support refresh. The node checks deferred resources.
    pub(super) fn check_subscriptions(&self, compiled: &[CompiledResource]) {
        let unrefreshable = resources_without_refresh(compiled);
        let report = |subscriber: &ResourceId, span: &SourceSpan| {
            let error = Diagnostic::error(span, format!("`{subscriber}` does not support refresh"));
            let error = error.label("requires a refresh");
            let hint =
                "to order the resources without a refresh, use `require` or `before`".to_owned();
            self.evaluation.add(error.hint(hint));
        };
        for Declaration { id, meta, .. } in &self.manifest().resources {
            if let Some((_, span)) = meta.subscribe.first()
                && unrefreshable.contains(id)
            {
                report(id, span);
            }
            for (other, span) in &meta.notify {
                if unrefreshable.contains(other) {
                    report(other, span);
                }
            }
        }
    }

    /// Checks that modules derive the same edges from final states as from drafts.
    pub(super) fn check_final_edges(&self, compiled: &[CompiledResource], edges: &[Edge]) {
        let drafted: BTreeSet<Edge> =
            edges.iter().filter(|edge| edge.reason.is_derived()).cloned().collect();
        let settled: BTreeSet<Edge> =
            self.derived_edges(compiled, None).into_sorted().into_iter().collect();
        let relations = Relations::new(compiled.iter().map(|compiled| &compiled.resource));
        let lost = drafted.difference(&settled).filter(|edge| !relations.may_be_early(edge));
        if let Some(edge) = lost.chain(settled.difference(&drafted)).next() {
            let what = format!(
                "orders `{}` and `{}` by the content of an asset",
                edge.prerequisite, edge.dependent
            );
            self.report_broken_module(
                &edge.dependent.type_name,
                self.declaration(&edge.dependent),
                &what,
            );
        }
    }

    fn derived_edges(&self, compiled: &[CompiledResource], cache: Option<&Cache>) -> EdgeSet {
        let relations = Relations::new(compiled.iter().map(|compiled| &compiled.resource));
        let modules = &self.modules;
        let (edges, errors) = relations.derive(|id| &modules[&id.type_name], cache);
        for error in errors {
            let declaration = self.declaration(error.deriving());
            match error {
                RelationError::Definition { source, .. } => {
                    self.report_definition_error(declaration, None, source)
                }
                error => self.evaluation.add(self.invalid_edge_error(declaration, &error)),
            }
        }
        edges
    }

    /// Returns the error for an invalid derived edge, with the positions of both ends.
    fn invalid_edge_error(&self, declaration: &Declaration, error: &RelationError) -> Diagnostic {
        let message = Diagnostic::error(&declaration.span, error.to_string())
            .label("derived for this resource");
        let ends = match error {
            RelationError::UnknownEnd { prerequisite, dependent, .. }
            | RelationError::Action { prerequisite, dependent, .. } => {
                [Some(prerequisite), Some(dependent)]
            }
            RelationError::Definition { .. } => [None, None],
        };
        let others = ends.into_iter().flatten().filter(|end| **end != declaration.id);
        let others = others.filter_map(|end| self.manifest().resource(end));
        let message = others
            .fold(message, |message, other| message.related(&other.span, "the other resource"));
        message.note("this is a bug in the module, not in the manifest")
    }

    /// Returns the indices of resources in an order that respects `edges`. `None` if there is a
    /// cycle, which is reported.
    pub(super) fn order(
        &self,
        compiled: &[CompiledResource],
        edges: &[Edge],
        cycle_hints: &CycleHints,
    ) -> Option<Vec<usize>> {
        let ids: Vec<ResourceId> =
            compiled.iter().map(|compiled| compiled.resource.id.clone()).collect();
        match graph::order(&ids, edges) {
            Ok(order) => Some(order),
            Err(cycles) => {
                cycles
                    .iter()
                    .for_each(|cycle| self.evaluation.add(self.cycle_error(cycle, cycle_hints)));
                None
            }
        }
    }

    fn cycle_error(&self, cycle: &graph::Cycle, cycle_hints: &CycleHints) -> Diagnostic {
        let (first, _) = &cycle.steps[0];
        let mut message =
            Diagnostic::error(&self.declaration(first).span, "dependency cycle between resources")
                .note(cycle.display());
        let ends = cycle.steps.iter().zip(cycle.steps.iter().cycle().skip(1));
        for (edge, (after, _)) in ends.map(|((_, edge), next)| (edge, next)) {
            let Edge { prerequisite, reason, source, .. } = edge;
            message = message
                .note(format!("`{prerequisite}` is applied before `{after}`: {reason} ({source})"));
        }
        let key =
            |edge: &Edge| (edge.prerequisite.clone(), edge.dependent.clone(), edge.reason.clone());
        let mut hints: Vec<&str> = cycle
            .steps
            .iter()
            .filter_map(|(_, edge)| cycle_hints.get(&key(edge)))
            .map(String::as_str)
            .collect();
        hints.dedup();
        message.hint((!hints.is_empty()).then(|| hints.join("; or ")))
    }

    /// Reports resources that claim the same object.
    pub(super) fn check_overlaps(&self, compiled: &[CompiledResource]) {
        let claims = compiled
            .iter()
            .enumerate()
            .flat_map(|(index, compiled)| compiled.resource.all_claims().map(move |c| (index, c)));
        let cached: Vec<OnceCell<Properties>> = compiled.iter().map(|_| OnceCell::new()).collect();
        let properties = |index: usize| {
            let resource = &compiled[index].resource;
            cached[index].get_or_init(|| {
                Properties::of(resource, self.modules[&resource.id.type_name].description())
            })
        };
        let conflict = |(index, claim): (usize, &Claim), (other, earlier): (usize, &Claim)| {
            if claim.overlaps(earlier)
                && !claim.can_coexist_with(earlier)
                && !claim.is_object_and_part(earlier)
            {
                return Some(describe_claimed_object(claim));
            }
            let is_same_path = claim.domain == PATH && claim.key == earlier.key;
            let property = is_same_path
                .then(|| properties(index).contradiction(claim, properties(other), earlier))??;
            Some(format!("{property} of `{}`", claim.key.display().trim_end_matches("/**")))
        };
        for (first, second, object) in overlaps::find(claims, conflict) {
            let first = self.declaration(&compiled[first].resource.id);
            let second = self.declaration(&compiled[second].resource.id);
            let summary = format!("`{}` and `{}` both manage the {object}", first.id, second.id);
            let message = Diagnostic::error(&second.span, summary);
            self.evaluation.add(if first.span == second.span {
                let name = if first.id.name.is_in_role() {
                    "a variable of the role"
                } else {
                    "`each.key`"
                };
                message.hint(format!("use {name} in the attribute that identifies the object"))
            } else {
                let hint = (first.id.type_name == second.id.type_name)
                    .then(|| "make both declarations equal, or remove one".to_owned());
                message
                    .label("declared again")
                    .related(&first.span, "first declared here")
                    .hint(hint)
            });
        }
    }
}

/// Returns the resources that do not support refresh. Deferred ones may support it.
fn resources_without_refresh(compiled: &[CompiledResource]) -> HashSet<&ResourceId> {
    let lacks_refresh = |state: &CatalogState| matches!(state, CatalogState::Compiled { semantics, .. } if !semantics.accepts_refresh);
    compiled
        .iter()
        .map(|compiled| &compiled.resource)
        .filter(|resource| lacks_refresh(&resource.state))
        .map(|resource| &resource.id)
        .collect()
}

/// Describes the claimed object for messages: domain, key, and qualifier if it is not empty.
fn describe_claimed_object(Claim { domain, key, qualifier }: &Claim) -> String {
    let domain = escape(domain);
    let qualifier = escape(qualifier);
    if qualifier.is_empty() {
        format!("{domain} `{key}`")
    } else {
        format!("{domain} `{key}` ({qualifier})")
    }
}
