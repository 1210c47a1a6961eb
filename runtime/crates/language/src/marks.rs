//! Marks that values carry.

use std::collections::BTreeSet;
use std::sync::Arc;

use runtime_model::expression::SourceSpan;
use runtime_model::ids::ResourceId;

use super::diagnostic::Diagnostic;

/// Influence of a host on a value. Only a controller that serves several hosts tracks it, because a
/// host can lie to get what is meant for another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum Taint {
    #[default]
    None,
    /// From facts that describe the system, each of them one plain path element.
    System,
    /// From any other fact or answer of the host.
    Host,
}

/// Part that files of the controller have in a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum FileUse {
    #[default]
    None,
    /// It contains a file.
    Read,
    /// It contains a file that a fact has selected.
    Selected,
}

/// Sensitivity of a value, and where it comes from.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Marks {
    resources: Option<Arc<BTreeSet<ResourceId>>>,
    sensitive: bool,
    /// Place that has made the value sensitive.
    sensitive_origin: Option<Arc<SourceSpan>>,
    taint: Taint,
    file: FileUse,
    /// True if a host has picked the value by a key of its choice.
    is_picked: bool,
}

impl Marks {
    /// Returns the mark of a value that was read from a resource.
    pub fn resource(id: &ResourceId) -> Self {
        Self { resources: Some(Arc::new(BTreeSet::from([id.clone()]))), ..Self::default() }
    }

    /// Returns the mark of a sensitive value.
    pub fn sensitive() -> Self {
        Self { sensitive: true, ..Self::default() }
    }

    /// Returns the mark of a value that the manifest makes sensitive at `origin`.
    pub fn sensitive_at(origin: &SourceSpan) -> Self {
        Self { sensitive_origin: Some(Arc::new(origin.clone())), ..Self::sensitive() }
    }

    /// Adds the place that has made the value sensitive to a message.
    pub fn explain(&self, message: Diagnostic) -> Diagnostic {
        match self
            .sensitive_origin
            .as_deref()
            .filter(|origin| message.span.as_ref() != Some(origin))
        {
            Some(origin) => message.related(origin, "it is sensitive because of this"),
            None => message,
        }
    }

    pub fn tainted(taint: Taint) -> Self {
        Self { taint, ..Self::default() }
    }

    /// Returns the mark of a value that was taken from a collection by a key with this taint.
    pub(super) fn picked(taint: Taint) -> Self {
        Self { is_picked: taint == Taint::Host, ..Self::default() }
    }

    /// Returns true if a host has chosen the value among others of the controller.
    pub fn is_selected(&self) -> bool {
        self.is_picked || self.file == FileUse::Selected
    }

    /// Returns only the resources that the value comes from.
    pub(super) fn only_resources(&self) -> Self {
        Self { resources: self.resources.clone(), ..Self::default() }
    }

    pub fn of_file(file: FileUse) -> Self {
        Self { file, ..Self::default() }
    }

    pub fn taint(&self) -> Taint {
        self.taint
    }

    pub fn file(&self) -> FileUse {
        self.file
    }

    /// Returns true if the value must not be shown.
    pub fn is_sensitive(&self) -> bool {
        self.sensitive
    }

    /// Returns the resources whose attributes are part of the value.
    pub fn resources(&self) -> impl Iterator<Item = &ResourceId> {
        self.resources.iter().flat_map(|resources| resources.iter())
    }

    /// Adds the marks of `other`.
    pub fn join(&mut self, other: &Marks) {
        self.sensitive |= other.sensitive;
        self.sensitive_origin =
            self.sensitive_origin.take().or_else(|| other.sensitive_origin.clone());
        self.taint = self.taint.max(other.taint);
        self.file = self.file.max(other.file);
        self.is_picked |= other.is_picked;
        match (&mut self.resources, &other.resources) {
            (_, None) => {}
            (own @ None, Some(theirs)) => *own = Some(theirs.clone()),
            (Some(own), Some(theirs)) if theirs.is_subset(own) => {}
            (Some(own), Some(theirs)) => Arc::make_mut(own).extend(theirs.iter().cloned()),
        }
    }

    pub(super) fn without_sensitivity(&self) -> Self {
        Self { sensitive: false, sensitive_origin: None, ..self.clone() }
    }
}
