//! Records the resources that a declaration reads, with their positions.

use std::collections::BTreeMap;

use runtime_language::value::Marks;
use runtime_model::expression::{Expression, ExpressionKind, SourceSpan};
use runtime_model::ids::ResourceId;

/// Resources that values came from, each with the first position in the text that reads it.
#[derive(Debug, Clone, Default)]
pub(super) struct Origins(BTreeMap<ResourceId, SourceSpan>);

impl Origins {
    /// Records the resources in the marks of a value at `span`.
    pub(super) fn note(&mut self, marks: &Marks, span: &SourceSpan) {
        marks.resources().for_each(|id| self.insert_earliest(id, span));
    }

    /// Records the resources that an expression at `span` will read on the node. Each read needs
    /// an edge in the catalog.
    pub(super) fn note_deferred(&mut self, expression: &Expression, span: &SourceSpan) {
        expression.walk(&mut |part| {
            if let ExpressionKind::Export { resource, .. } = &part.kind {
                self.insert_earliest(resource, span);
            }
        });
    }

    /// Adds the resources of `other`.
    pub(super) fn join(&mut self, other: &Origins) {
        other.iter().for_each(|(id, span)| self.insert_earliest(id, span));
    }

    /// Returns the resources with their positions, sorted by address.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&ResourceId, &SourceSpan)> {
        self.0.iter()
    }

    fn insert_earliest(&mut self, id: &ResourceId, span: &SourceSpan) {
        let first = self.0.entry(id.clone()).or_insert_with(|| span.clone());
        if span < first {
            *first = span.clone();
        }
    }
}
