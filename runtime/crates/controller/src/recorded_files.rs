//! The files beside a manifest, as a compilation reads them.

use std::collections::BTreeSet;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use runtime_engine::MAX_COMPONENT_BYTES;

use crate::manifest::{FileError, Files, ManifestDirectory};
use crate::request::{CompileRequest, UnsavedFiles};

/// Records which files are read, so that the bundle replaces none of them.
pub(crate) struct RecordedFiles {
    directory: ManifestDirectory,
    path: PathBuf,
    /// Texts that replace those of the files.
    unsaved: UnsavedFiles,
    read: Mutex<BTreeSet<PathBuf>>,
}

impl RecordedFiles {
    pub(crate) fn open(path: &Path, request: &CompileRequest) -> io::Result<Self> {
        Ok(Self {
            directory: ManifestDirectory::open(path)?,
            path: path.to_owned(),
            unsaved: Arc::clone(&request.unsaved),
            read: Mutex::default(),
        })
    }

    pub(crate) fn read_component(&self, path: &str) -> Result<Vec<u8>, FileError> {
        self.files_read().insert(self.path.join(path));
        self.directory.read_at_most(path, MAX_COMPONENT_BYTES as u64)
    }

    pub(crate) fn files_read(&self) -> MutexGuard<'_, BTreeSet<PathBuf>> {
        self.read.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Files for RecordedFiles {
    fn add_role(&self, directory: &str) -> Result<(), FileError> {
        self.directory.add_role(directory)
    }

    fn read(&self, path: &str) -> Result<Vec<u8>, FileError> {
        self.files_read().insert(self.path.join(path));
        match self.unsaved.get(&self.path.join(path)) {
            Some(text) => Ok(text.clone().into_bytes()),
            None => self.directory.read(path),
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
