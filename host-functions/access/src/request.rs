//! Host calls as data: the function, its object, and every permission that it needs.

use std::fmt;

use super::asset_name::AssetName;
use super::objects::{Domain, HostInterface, HttpTarget, ProgramInputs};
use super::path::NodePath;
use super::paths::PathOperation;
use super::phase::Operation;
use crate::secret_form::SecretForm;
use crate::text::{escape, truncate};

/// Maximum length of a request's subject, in bytes.
const MAX_SUBJECT_BYTES: usize = 512;

/// Host call of a guest. [`authorize`](super::authorize()) decides on it, and the audit trail
/// records it.
///
/// Each interface builds its own requests, next to its functions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AccessRequest {
    /// Name of the host function, such as `files.object.stage`.
    pub function: &'static str,
    /// Kind of call, which decides the phases that allow it.
    pub operation: Operation,
    /// Object of the call, escaped and truncated. Never content.
    pub subject: String,
    /// Required permissions. The call needs all of them, and a denial names the first missing one.
    pub permissions: Vec<Permission>,
}

/// Permission that a call needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Permission {
    /// Read or change a path.
    Path {
        /// Path as the guest named it.
        path: NodePath,
        /// Operation on the path.
        operation: PathOperation,
    },
    /// Keep backups of the file at a path.
    Backups {
        /// Path of the current version.
        path: NodePath,
    },
    /// Make a symbolic link.
    LinkTarget {
        /// Path of the link.
        path: NodePath,
        /// Target as written.
        target: Vec<u8>,
    },
    /// Set ownership and permissions.
    Attributes(Attributes),
    /// Read the content of the resource's files.
    Content,
    /// Remove a staged file of an earlier attempt.
    Staged {
        /// Staging name of the file.
        name: String,
    },
    /// Use an asset.
    Asset {
        /// Name of the asset.
        name: AssetName,
        /// Purpose of the access.
        usage: AssetUse,
    },
    /// Use a sensitive value.
    Secret {
        /// Slot of the value.
        slot: String,
        /// Form in which it leaves the host. `None` if it does not.
        form: Option<SecretForm>,
    },
    /// Send an HTTP request.
    Http {
        /// `read` or `change`.
        verb: &'static str,
        /// Method and URL.
        target: HttpTarget,
    },
    /// Act on a package, unit, user or group.
    Object {
        /// Kind of object.
        domain: Domain,
        /// Requested action.
        verb: &'static str,
        /// Name of the object.
        name: String,
    },
    /// Act on an object as a consequence of another permission. The effects need not name it.
    ImpliedObject {
        /// Kind of object.
        domain: Domain,
        /// Requested action.
        verb: &'static str,
        /// Name of the object.
        name: String,
    },
    /// Install a package in this version.
    PackageVersion {
        /// `install`, `upgrade` or `downgrade`.
        verb: &'static str,
        /// Name of the package.
        name: String,
        /// Version to install. `None` is any version.
        version: Option<String>,
    },
    /// Run a program, or connect to a socket.
    Command {
        /// `query`, `run` or `connect`.
        verb: &'static str,
        /// Program and its arguments. `None` is a sensitive value.
        arguments: Vec<Option<String>>,
        /// Other inputs of the program.
        inputs: ProgramInputs,
    },
    /// Do a shared action.
    SharedAction {
        /// Interface of the action.
        interface: HostInterface,
        /// Name of the action.
        verb: &'static str,
    },
    /// Look up users and groups.
    Accounts,
    /// Read facts.
    Facts,
    /// Read general data of the package manager, such as its index.
    Packages,
    /// Call the selected provider of the resource.
    Provider,
}

/// Purpose of an asset access.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AssetUse {
    /// Read its size. The size of a sensitive value is sensitive too.
    Size,
    /// Read its bytes in the guest.
    Read,
    /// Let the host write it to its destination.
    Write,
}

/// Ownership and permissions to set. `None` leaves a value unchanged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Attributes {
    /// Numeric user id of the owner.
    pub owner: Option<u32>,
    /// Numeric group id.
    pub group: Option<u32>,
    /// Permission bits, 0 to 0o7777.
    pub mode: Option<u32>,
}

impl AccessRequest {
    /// Creates a request that needs no permissions yet. `subject` is escaped and truncated.
    pub fn new(function: &'static str, operation: Operation, subject: impl fmt::Display) -> Self {
        let subject = truncate(escape(&subject.to_string()), MAX_SUBJECT_BYTES);
        Self { function, operation, subject, permissions: Vec::new() }
    }

    /// Adds a permission that the call needs.
    #[must_use]
    pub fn needs(mut self, permission: Permission) -> Self {
        self.permissions.push(permission);
        self
    }

    /// Adds several permissions that the call needs.
    #[must_use]
    pub fn needs_all(mut self, permissions: impl IntoIterator<Item = Permission>) -> Self {
        self.permissions.extend(permissions);
        self
    }

    /// Adds the permission for an action on an object.
    #[must_use]
    pub fn needs_object(self, domain: Domain, verb: &'static str, name: &str) -> Self {
        self.needs(Permission::Object { domain, verb, name: name.to_owned() })
    }

    /// Returns the path and operation of a request about files.
    pub fn path(&self) -> Option<(&NodePath, PathOperation)> {
        self.permissions.iter().find_map(|permission| match permission {
            Permission::Path { path, operation } => Some((path, *operation)),
            _ => None,
        })
    }
}
