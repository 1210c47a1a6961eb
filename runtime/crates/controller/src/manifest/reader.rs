//! The reader of a manifest's blocks. Its methods are in the files beside this one.

use std::ops::{Deref, DerefMut};

use runtime_language::blocks::BlockReader;

/// A block reader that knows the blocks of manifests.
pub(crate) struct ManifestReader<'s>(pub(crate) BlockReader<'s>);

impl<'s> Deref for ManifestReader<'s> {
    type Target = BlockReader<'s>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl DerefMut for ManifestReader<'_> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.0
    }
}
