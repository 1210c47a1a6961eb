//! The reader of a manifest's blocks. Its methods are in `read.rs`, `resource.rs` and `health.rs`.

use std::ops::{Deref, DerefMut};

use runtime_language::blocks::Reader;

/// A block reader that knows the blocks of manifests.
pub(crate) struct ManifestReader<'s>(pub(crate) Reader<'s>);

impl<'s> Deref for ManifestReader<'s> {
    type Target = Reader<'s>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl DerefMut for ManifestReader<'_> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.0
    }
}
