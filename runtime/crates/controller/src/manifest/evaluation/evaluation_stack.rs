//! Call stack of an evaluation, for detecting cycles.

use std::fmt;

use runtime_language::names::split_local;
use runtime_model::ids::ResourceId;

/// Maximum number of exports that may read one another in a chain.
pub(super) const MAX_EXPORT_DEPTH: usize = 64;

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

/// Frames under evaluation, outermost first. Start with an empty stack. Pass on the one that
/// [`super::Exports::export`] receives.
#[derive(Debug, Clone, Default)]
pub struct EvaluationStack {
    frames: Vec<EvaluationFrame>,
    depth: u32,
}

impl EvaluationStack {
    pub(super) fn within(&self, frame: EvaluationFrame, depth: u32) -> Self {
        let mut frames = self.frames.clone();
        frames.push(frame);
        Self { frames, depth }
    }

    pub(super) fn depth(&self) -> u32 {
        self.depth
    }

    /// Returns the resource whose attribute is being evaluated.
    pub(super) fn resource(&self) -> Option<&ResourceId> {
        self.frames.iter().rev().find_map(|frame| match frame {
            EvaluationFrame::Attribute(id, _) => Some(id),
            _ => None,
        })
    }

    pub(super) fn export_depth(&self) -> usize {
        self.frames.iter().filter(|frame| matches!(frame, EvaluationFrame::Export(..))).count()
    }

    /// Returns the cycle that `next` would close, as `a -> b -> a`.
    pub(super) fn cycle(&self, next: &EvaluationFrame) -> Option<String> {
        let start = self.frames.iter().position(|frame| frame == next)?;
        let mut names: Vec<String> = Vec::new();
        let frames: Vec<&EvaluationFrame> = self.frames[start..].iter().chain([next]).collect();
        for (index, frame) in frames.iter().enumerate() {
            // Show an export and the attribute of the same name behind it once.
            let within_export = matches!(frame, EvaluationFrame::Attribute(..))
                && index > 0
                && matches!(frames[index - 1], EvaluationFrame::Export(..));
            if !within_export || names.last() != Some(&frame.to_string()) {
                names.push(frame.to_string());
            }
        }
        Some(names.join(" -> "))
    }
}
