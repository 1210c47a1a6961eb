//! The file that a run reads its bundle from.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::{Bundle, BundleError};

/// Bundle of a run.
#[derive(Debug, Clone)]
pub enum BundleFile {
    Path(PathBuf),
    /// Temporary file without a name, for a bundle that came through a pipe.
    Temporary(Arc<File>),
}

impl BundleFile {
    pub fn open(&self) -> Result<Bundle, BundleError> {
        match self {
            Self::Path(path) => Bundle::open(path),
            Self::Temporary(file) => {
                let file = file
                    .try_clone()
                    .map_err(|source| BundleError::Io { action: "open the bundle", source })?;
                Bundle::from_file(file)
            }
        }
    }

    /// Returns the path of a file that has one.
    pub fn path(&self) -> Option<&Path> {
        match self {
            Self::Path(path) => Some(path),
            Self::Temporary(_) => None,
        }
    }
}

impl From<PathBuf> for BundleFile {
    fn from(path: PathBuf) -> Self {
        Self::Path(path)
    }
}
