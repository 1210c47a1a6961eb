//! Registry of the objects that the resources of a run change.
//!
//! Claims are compared as text before the run. Two different paths can still lead to one object,
//! through a symbolic link or a bind mount in a parent. The registry detects this before the
//! second change.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};

use super::identity::DirectoryIdentity;

/// Objects that the run has changed or is about to change.
#[derive(Debug, Default)]
pub struct HolderRegistry {
    held: Mutex<HashMap<(DirectoryIdentity, Vec<u8>), ObjectHolder>>,
    /// Addresses of resources by the paths that they manage in the real home of a user.
    home_path_holders: Mutex<HashMap<Vec<u8>, String>>,
}

/// Finds the resource of the run that claims a path. Used for paths behind symbolic links, which
/// the text comparison of claims does not cover.
pub trait PathClaims: std::fmt::Debug + Send + Sync {
    /// Returns a resource other than `resource` that claims `path`, or else the nearest tree around
    /// it.
    fn other_holder(&self, path: &[u8], resource: &str) -> Option<ObjectHolder>;

    /// Returns for owner, group and mode of `path` whether another resource decides on it, instead
    /// of `resource`, which manages all of `directory`. `None` if no other one has a say.
    fn declared_by_others(
        &self,
        _directory: &[u8],
        _path: &[u8],
        _resource: &str,
    ) -> Option<[bool; 3]> {
        None
    }
}

/// Finds the objects of other manifests behind symbolic links.
pub trait ClaimsOfOthers: std::fmt::Debug + Send + Sync {
    /// Returns the manifest and the resource whose object `resource` would change at `declared`, which leads to `real`.
    fn holder(
        &self,
        resource: &str,
        declared: &[u8],
        real: &[u8],
    ) -> Option<(String, ObjectHolder)>;
}

/// Resource that holds an object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObjectHolder {
    /// Address of the resource, such as `file.motd`.
    pub resource: String,
    /// Path under which the resource declared the object.
    pub path: Vec<u8>,
}

impl HolderRegistry {
    pub fn note_in_home(&self, path: &[u8], resource: &str) {
        self.home_path_holders
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(path.to_vec(), resource.to_owned());
    }

    pub fn holder_in_home(&self, path: &[u8]) -> Option<ObjectHolder> {
        let resource = self
            .home_path_holders
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .get(path)?
            .clone();
        Some(ObjectHolder { resource, path: path.to_vec() })
    }

    /// Records `holder` as the holder of the object `name` in `directory`.
    ///
    /// Two resources that declare the same path both pass, because their claims were already
    /// compared. A second resource that reaches the object by a different path is rejected.
    ///
    /// # Errors
    /// Returns the first holder.
    pub fn hold(
        &self,
        directory: DirectoryIdentity,
        name: &[u8],
        holder: ObjectHolder,
    ) -> Result<(), ObjectHolder> {
        let mut held = self.held.lock().unwrap_or_else(PoisonError::into_inner);
        let first = held.entry((directory, name.to_vec())).or_insert_with(|| holder.clone());
        if first.resource == holder.resource || first.path == holder.path {
            Ok(())
        } else {
            Err(first.clone())
        }
    }
}
