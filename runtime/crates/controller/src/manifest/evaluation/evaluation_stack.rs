//! Call stack of an evaluation, for detecting cycles.

use std::fmt;

use runtime_language::names::split_local;
use runtime_model::ids::ResourceId;

/// Maximum number of exports that may read one another in a chain.
pub(super) const MAX_EXPORTS: usize = 64;

/// A local, attribute, export or `for_each` under evaluation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum EvaluationFrame {
    Local(String),
    Attribute(ResourceId, String),
    Export(ResourceId, String),
    ForEach(ResourceId),
}

impl fmt::Display for EvaluationFrame {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Local(name) => match split_local(name) {
                Some((role, name)) => write!(f, "{role}.{name}"),
                None if name.starts_with("var.") => f.write_str(name),
                None => write!(f, "local.{name}"),
            },
            Self::ForEach(id) => write!(f, "{id}.for_each"),
            Self::Attribute(id, name) | Self::Export(id, name) => write!(f, "{id}.{name}"),
        }
    }
}

/// Steps under evaluation, outermost first. Start with an empty stack. Pass on the one that
/// [`super::Exports::export`] receives.
#[derive(Debug, Clone, Default)]
pub struct EvaluationStack {
    steps: Vec<EvaluationFrame>,
    depth: u32,
}

impl EvaluationStack {
    pub(super) fn within(&self, step: EvaluationFrame, depth: u32) -> Self {
        let mut steps = self.steps.clone();
        steps.push(step);
        Self { steps, depth }
    }

    pub(super) fn depth(&self) -> u32 {
        self.depth
    }

    /// Returns the resource whose attribute is being evaluated.
    pub(super) fn resource(&self) -> Option<&ResourceId> {
        self.steps.iter().rev().find_map(|step| match step {
            EvaluationFrame::Attribute(id, _) => Some(id),
            _ => None,
        })
    }

    pub(super) fn exports(&self) -> usize {
        self.steps.iter().filter(|step| matches!(step, EvaluationFrame::Export(..))).count()
    }

    /// Returns the cycle that `next` would close, as `a -> b -> a`.
    pub(super) fn cycle(&self, next: &EvaluationFrame) -> Option<String> {
        let start = self.steps.iter().position(|step| step == next)?;
        let mut names: Vec<String> = Vec::new();
        let steps: Vec<&EvaluationFrame> = self.steps[start..].iter().chain([next]).collect();
        for (index, step) in steps.iter().enumerate() {
            // Show an export and the attribute of the same name behind it once.
            let within_export = matches!(step, EvaluationFrame::Attribute(..))
                && index > 0
                && matches!(steps[index - 1], EvaluationFrame::Export(..));
            if !within_export || names.last() != Some(&step.to_string()) {
                names.push(step.to_string());
            }
        }
        Some(names.join(" -> "))
    }
}
