//! Resolves the path of a call, and runs all checks that need the node.

use std::sync::Arc;

use host_access::text::escape_bytes;
use host_access::{AccessRequest, DenialRule, NodePath, Operation, join, paths};
use host_base::error::HostCallError;
use host_base::files::resolved_path::{CheckedDirectory, ResolvedPath};
use host_base::tree::identity::{DirectoryIdentity, FileIdentity};
use host_base::tree::protected::ObjectImpact;
use host_base::tree::registry::ObjectHolder;
use host_base::tree::resolve::{self, PathTarget};
use rustix::fd::{AsFd as _, OwnedFd};
use rustix::fs::Stat;
use rustix::io::Errno;

use crate::shared::context::HostContext;

/// Result of resolving a path.
#[derive(Debug)]
pub(crate) enum PathLookup {
    /// The parent directory exists, and the call may use the path. Holds the metadata of the
    /// checked object.
    Resolved(ResolvedPath, Option<Stat>),
    /// The parent directory does not exist.
    MissingParent,
    /// Something above the path is not a directory. Holds its path.
    Blocked(String),
}

impl PathLookup {
    /// Returns the resolved path. Fails if its parent directory does not exist.
    pub(crate) fn require_parent(self) -> Result<ResolvedPath, HostCallError> {
        match self {
            PathLookup::Resolved(resolved, _) => Ok(resolved),
            PathLookup::MissingParent => Err(HostCallError::NotFound),
            PathLookup::Blocked(at) => {
                Err(HostCallError::WrongKind(format!("`{at}` is not a directory")))
            }
        }
    }

    /// Returns the resolved path, or `None` if no object can exist there.
    pub(crate) fn existing(self) -> Option<ResolvedPath> {
        match self {
            PathLookup::Resolved(resolved, _) => Some(resolved),
            PathLookup::MissingParent | PathLookup::Blocked(_) => None,
        }
    }
}

impl HostContext {
    /// Resolves `path` for an authorized `request`, and authorizes the request again for the
    /// resolved path.
    pub(crate) fn locate(
        &mut self,
        request: &AccessRequest,
        path: &NodePath,
    ) -> Result<PathLookup, HostCallError> {
        let found = self.look_up(request, path)?;
        let may_add =
            request.operation == Operation::Change && !request.function.ends_with("remove");
        if may_add && let PathLookup::Resolved(resolved, _) = &found {
            self.keep_reserve(&resolved.parent, 0)?;
        }
        Ok(found)
    }

    fn look_up(
        &mut self,
        request: &AccessRequest,
        path: &NodePath,
    ) -> Result<PathLookup, HostCallError> {
        let at = |parent, name: &[u8]| ResolvedPath {
            parent,
            name: name.to_vec(),
            display_path: path.to_string(),
        };
        let Some((named, name)) = path.split() else {
            let root = self.node().root().fd().try_clone_to_owned();
            let resolved = at(
                Arc::new(root.map_err(|_| HostCallError::system(Errno::MFILE, "accessing `/`"))?),
                b".",
            );
            self.check_path(request, b"/")?;
            self.check_parents(request, &resolved)?;
            return self.check_object(request, resolved, b"/");
        };
        if let Some(last) = self.last_directory.as_ref().filter(|last| last.named == named) {
            let resolved = at(Arc::clone(&last.fd), name);
            let real_path = join(&last.real, name);
            self.authorize_resolved(request, &real_path)?;
            self.check_path(request, &real_path)?;
            return self.check_object(request, resolved, &real_path);
        }
        match resolve::open_directory(self.node().root(), named)? {
            PathTarget::Opened { fd, path: real } => {
                let real_path = join(&real, name);
                self.authorize_resolved(request, &real_path)?;
                let resolved =
                    at(Arc::new(self.confine(request, &real_path, &real)?.unwrap_or(fd)), name);
                self.check_path(request, &real_path)?;
                self.check_parents(request, &resolved)?;
                if self.is_reused {
                    self.last_directory = Some(CheckedDirectory {
                        fd: Arc::clone(&resolved.parent),
                        named: named.to_vec(),
                        real,
                    });
                }
                self.check_object(request, resolved, &real_path)
            }
            PathTarget::Missing { path: directory } => {
                self.authorize_resolved(request, &join(&directory, name))?;
                Ok(PathLookup::MissingParent)
            }
            PathTarget::NotDirectory { at, path: directory } => {
                self.authorize_resolved(request, &join(&directory, name))?;
                Ok(PathLookup::Blocked(escape_bytes(&at)))
            }
        }
    }

    /// Reopens the directory in a way that cannot leave the granted directory. Returns `None` for
    /// built-in modules, which are not confined.
    fn confine(
        &self,
        request: &AccessRequest,
        real_path: &[u8],
        directory: &[u8],
    ) -> Result<Option<OwnedFd>, HostCallError> {
        let Some((_, operation)) = request.path() else { return Ok(None) };
        let Some(within) = paths::confinement(&self.authorization(), operation.access(), real_path)
        else {
            return Ok(None);
        };
        resolve::open_confined(self.node().root(), &within, directory).map(Some)
    }

    /// Fails if the path is protected or denied, also if nothing exists there.
    pub(crate) fn check_path(
        &mut self,
        request: &AccessRequest,
        real_path: &[u8],
    ) -> Result<(), HostCallError> {
        if let Some(what) = self.protected().find_path(real_path, object_impact(request)) {
            return Err(self.deny(request, DenialRule::Protected { what }));
        }
        if !self.may_read_secret(real_path)
            && self
                .secret_engine_directories()
                .iter()
                .any(|directory| host_access::is_beneath(real_path, directory))
        {
            return Err(self.deny(request, DenialRule::SecretFile { path: real_path.to_vec() }));
        }
        let denied =
            self.denied_objects().real_patterns.iter().find(|pattern| pattern.matches(real_path));
        denied
            .map(ToString::to_string)
            .map_or(Ok(()), |pattern| Err(self.deny(request, DenialRule::PolicyDenies { pattern })))
    }

    /// Fails if a parent directory is protected or denied under any path. A bind mount gives a
    /// directory another one.
    fn check_parents(
        &mut self,
        request: &AccessRequest,
        resolved: &ResolvedPath,
    ) -> Result<(), HostCallError> {
        let protected = self.protected();
        let parent = resolved.parent.as_fd();
        let failed = |errno| resolved.failed("accessing the parent directories of", errno);
        if let Some(what) = protected.find_parent(parent).map_err(failed)? {
            return Err(self.deny(request, DenialRule::Protected { what }));
        }
        let denied = &self.denied_objects().directories;
        if denied.is_empty() {
            return Ok(());
        }
        let pattern = protected
            .find_above(parent, |directory| denied.get(&directory).cloned())
            .map_err(failed)?;
        pattern
            .map_or(Ok(()), |pattern| Err(self.deny(request, DenialRule::PolicyDenies { pattern })))
    }

    /// Fails if the existing object is protected or denied, or if another resource holds it.
    fn check_object(
        &mut self,
        request: &AccessRequest,
        resolved: ResolvedPath,
        real_path: &[u8],
    ) -> Result<PathLookup, HostCallError> {
        let stat = self.guarded_stat(request, &resolved)?;
        self.hold(request, &resolved, real_path)?;
        if stat.is_some() && request.operation != Operation::Metadata {
            self.refuse_secret_of_other(request, &resolved)?;
        }
        if request.operation.changes() {
            self.mark_change();
        }
        Ok(PathLookup::Resolved(resolved, stat))
    }

    /// Registers the resource as the holder of the object. This is needed before a change, and
    /// before reading an object behind a symbolic link. Fails if another resource holds it.
    fn hold(
        &mut self,
        request: &AccessRequest,
        resolved: &ResolvedPath,
        real_path: &[u8],
    ) -> Result<(), HostCallError> {
        let Some((declared, _)) = request.path() else { return Ok(()) };
        let is_linked = declared.as_bytes() != real_path;
        if self.is_of_host
            || !(request.operation.changes() || is_linked)
            || !paths::holds(&self.authorization(), declared.as_bytes())
        {
            return Ok(());
        }
        let node = self.node().clone();
        let holder = ObjectHolder {
            resource: self.permissions().resource.clone(),
            path: declared.as_bytes().to_vec(),
        };
        let claims = if is_linked { node.path_claims() } else { None };
        let first = match claims.and_then(|claims| claims.other_holder(real_path, &holder.resource))
        {
            Some(other) => Err(other),
            None => {
                let directory = DirectoryIdentity::of_fd(&resolved.parent)
                    .map_err(|errno| resolved.failed("accessing the parent directory of", errno))?;
                node.registry().hold(directory, &resolved.name, holder)
            }
        };
        first.map_err(|first| {
            self.deny(
                request,
                DenialRule::Held { by: first.resource, path: escape_bytes(&first.path) },
            )
        })
    }

    /// Returns the metadata of the existing object. Fails if it is protected or denied.
    pub(super) fn guarded_stat(
        &mut self,
        request: &AccessRequest,
        resolved: &ResolvedPath,
    ) -> Result<Option<Stat>, HostCallError> {
        resolved.stat()?.map(|stat| self.guard(request, &stat).map(|()| stat)).transpose()
    }

    /// Fails if the opened object is protected or denied. It may have appeared after its path was
    /// checked.
    pub(crate) fn guard(
        &mut self,
        request: &AccessRequest,
        stat: &Stat,
    ) -> Result<(), HostCallError> {
        let touch = object_impact(request);
        if let Some(what) = self.protected().find_object(FileIdentity::of(stat), touch) {
            return Err(self.deny(request, DenialRule::Protected { what }));
        }
        match self.denied_objects().named.get(&FileIdentity::of(stat)).cloned() {
            Some(pattern) => Err(self.deny(request, DenialRule::PolicyDenies { pattern })),
            None => Ok(()),
        }
    }
}

/// Returns the effect of the request on the existing object.
fn object_impact(request: &AccessRequest) -> ObjectImpact {
    match request.path() {
        // An archive leaves its directory in place, and each of its members is checked by itself.
        _ if request.function.starts_with("archives.") => ObjectImpact::InPlace,
        Some((_, operation)) if operation.replaces() => ObjectImpact::Displace,
        _ => ObjectImpact::InPlace,
    }
}
