//! The files beside a manifest, as a compilation reads them.

use std::collections::BTreeSet;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use runtime_engine::MAX_COMPONENT_BYTES;

use crate::error::ControllerError;
use crate::manifest::{FileError, Files, ManifestDirectory};
use crate::project::Project;
use crate::request::{CompileRequest, UnsavedFiles};

/// Records which files are read, so that the bundle replaces none of them.
pub(crate) struct RecordedFiles {
    directory: ManifestDirectory,
    path: PathBuf,
    project: Project,
    is_untrusted: bool,
    /// Texts that replace those of the files.
    unsaved: UnsavedFiles,
    read: Mutex<BTreeSet<PathBuf>>,
    /// Those of `read` that expressions can read, and the manifests. Any of them may contain a secret.
    texts: Mutex<BTreeSet<PathBuf>>,
}

impl RecordedFiles {
    pub(crate) fn open(path: &Path, request: &CompileRequest) -> io::Result<Self> {
        Ok(Self {
            directory: ManifestDirectory::open(path)?,
            path: path.to_owned(),
            project: request.project().trusting_owner_of(&request.manifest),
            is_untrusted: request.is_untrusted,
            unsaved: Arc::clone(&request.unsaved),
            read: Mutex::default(),
            texts: Mutex::default(),
        })
    }

    pub(crate) fn read_component(&self, path: &str) -> Result<Vec<u8>, FileError> {
        self.files_read().insert(self.path.join(path));
        self.directory.read_at_most(path, MAX_COMPONENT_BYTES as u64)
    }

    pub(crate) fn texts_read(&self) -> MutexGuard<'_, BTreeSet<PathBuf>> {
        self.texts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn files_read(&self) -> MutexGuard<'_, BTreeSet<PathBuf>> {
        self.read.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Files for RecordedFiles {
    fn add_role(&self, directory: &str) -> Result<(), FileError> {
        // A role beside the manifest's directory makes that whole neighbour readable.
        if self.is_untrusted
            && let Some((name, _)) = crate::manifest::split_sibling(directory)
        {
            self.project
                .confine(&self.path.join("..").join(name))
                .map_err(|_| FileError::Outside)?;
        }
        self.directory.add_role(directory)
    }

    fn read(&self, path: &str) -> Result<Vec<u8>, FileError> {
        self.files_read().insert(self.path.join(path));
        self.texts_read().insert(self.path.join(path));
        match self.unsaved.get(&self.path.join(path)) {
            Some(text) => Ok(text.clone().into_bytes()),
            None => {
                let bytes = self.directory.read(path)?;
                // The manifest names its other files. These are found in a directory.
                let is_found = path.ends_with(".hcl") || path.ends_with(".lock");
                match is_found.then(|| self.project.check_owner(&self.path.join(path))) {
                    Some(Err(error @ ControllerError::ForeignOwner { .. })) => {
                        Err(FileError::Refused(error.to_string()))
                    }
                    _ => Ok(bytes),
                }
            }
        }
    }

    fn open(&self, path: &str) -> Result<Box<dyn Read + Send>, FileError> {
        self.files_read().insert(self.path.join(path));
        self.directory.open(path)
    }

    fn exists(&self, path: &str) -> Result<bool, FileError> {
        self.directory.exists(path)
    }

    fn list(&self, directory: &str) -> Result<Vec<String>, FileError> {
        self.directory.list(directory)
    }
}
