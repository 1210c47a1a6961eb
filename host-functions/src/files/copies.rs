//! Host function of `copies`: a file of the node becomes an asset, so the usual functions compare and write its copy.

use std::fs::File;
use std::io::{self, Read, Seek as _};
use std::sync::Arc;

use host_access::digest::Digest;
use host_access::{
    AccessRequest, AssetName, DenialRule, NodePath, SecretLimit, Sensitivity, split,
};
use host_base::assets::AssetSource;
use host_base::error::HostCallError;
use host_base::tree::resolve::{self, PathTarget};
use host_base::tree::secret_files::SecretFile;
use rustix::fs::OFlags;
use zeroize::Zeroizing;

use super::observe::digest_of;
use super::undo::open_existing_file;
use super::{FileKind, requests};
use crate::shared::bindings::runtime::unstable::copies;
use crate::shared::context::HostContext;

/// A sensitive asset is held in memory.
const MAX_PRIVATE_BYTES: u64 = 64 << 20;

/// The assets of the run, and one open file. Whoever copies an asset verifies its digest, and so notices a change.
struct WithNodeSource {
    others: Arc<dyn AssetSource>,
    digest: Digest,
    size: u64,
    file: File,
}

impl AssetSource for WithNodeSource {
    fn size(&self, digest: &Digest) -> Option<u64> {
        if *digest == self.digest { Some(self.size) } else { self.others.size(digest) }
    }

    fn open(&self, digest: &Digest) -> io::Result<Box<dyn Read + Send>> {
        if *digest != self.digest {
            return self.others.open(digest);
        }
        let mut file = self.file.try_clone()?;
        file.rewind()?;
        Ok(Box::new(file.take(self.size)))
    }

    fn secret(&self, slot: &str) -> Option<Zeroizing<Vec<u8>>> {
        self.others.secret(slot)
    }
}

impl copies::Host for HostContext {
    fn open_source(
        &mut self,
        source: String,
        destination: String,
    ) -> Result<String, HostCallError> {
        let source = NodePath::parse(source.into_bytes())?;
        let mut request =
            AccessRequest { function: "copies.open-source", ..requests::read(&source) };
        // The module gets no content.
        request
            .permissions
            .retain(|permission| !matches!(permission, host_access::Permission::Content));
        self.authorize(&request)?;
        if !self.permissions().grant.builtin {
            return Err(HostCallError::Unsupported(
                "only a built-in module can copy a file of the node".to_owned(),
            ));
        }
        self.spoil_trace();
        let asset = match self.node_source.take() {
            Some(asset) => asset,
            None => self.add_node_source(&request, &source, destination.as_bytes())?,
        };
        Ok(self.node_source.insert(asset).to_string())
    }
}

impl HostContext {
    fn add_node_source(
        &mut self,
        request: &AccessRequest,
        source: &NodePath,
        destination: &[u8],
    ) -> Result<AssetName, HostCallError> {
        let real = NodePath::parse(
            resolve::open(self.node().root(), source.as_bytes(), OFlags::PATH)?.path().to_vec(),
        )?;
        self.authorize_resolved(request, real.as_bytes())?;
        let resolved = self.locate(request, &real)?.existing().ok_or(HostCallError::NotFound)?;
        let (_handle, stat) = resolved.handle()?.ok_or(HostCallError::NotFound)?;
        self.guard(request, &stat)?;
        resolved.require_kind(&stat, FileKind::File)?;
        let file = std::os::fd::OwnedFd::from(open_existing_file(&resolved, &stat)?);
        let size = stat.st_size.unsigned_abs();
        let too_large = || {
            HostCallError::TooLarge(format!(
                "`{source}` is too large to copy; a private file can have 64 MiB"
            ))
        };
        let mark = self.find_secret_mark(&resolved, &stat);
        if mark.is_none() && stat.st_mode & 0o004 != 0 && self.is_reachable_by_all(real.as_bytes())
        {
            let digest =
                digest_of(&resolved, &file, &stat, self.deadline())?.ok_or_else(too_large)?;
            self.extend_assets(
                Arc::new(WithNodeSource {
                    others: Arc::clone(self.assets()),
                    digest,
                    size,
                    file: file.into(),
                }),
                None,
            );
            let mut permissions = self.permissions().clone();
            permissions.assets.insert(AssetName::Plain(digest), Sensitivity::Plain);
            self.replace_permissions(permissions);
            return Ok(AssetName::Plain(digest));
        }
        // The manifest has chosen the readers of the copy for another file.
        if self.has_moved_secret(&resolved, &stat)? {
            return Err(self.deny(request, DenialRule::SecretExposed));
        }
        // The secret may be that of another manifest. With `code`, this manifest is root anyway.
        let files = &self.permissions().grant.files;
        if let Some(SecretFile { path, .. }) = &mark
            && !files.code
            && !files.secrets.iter().any(|pattern| pattern.matches(path))
        {
            return Err(self.deny(request, DenialRule::SecretFile { path: path.clone() }));
        }
        // Another user could have linked a file here that only root may read.
        self.refuse_hard_links(&resolved, FileKind::File, &stat)?;
        if size > MAX_PRIVATE_BYTES {
            return Err(too_large());
        }
        mark.into_iter()
            .try_for_each(|mark| self.inherit_secret_limit(request, &mark, destination))?;
        let mut bytes = Zeroizing::new(vec![0; usize::try_from(size).map_err(|_| too_large())?]);
        File::from(file).read_exact(&mut bytes).map_err(|error| {
            HostCallError::Other(format!("reading `{source}`: {}", error.kind()))
        })?;
        self.derive_slot(true, |_| Ok(bytes)).map(AssetName::Secret)
    }

    fn is_reachable_by_all(&self, path: &[u8]) -> bool {
        std::iter::successors(split(path), |(directory, _)| split(directory)).all(
            |(directory, _)| {
                let Ok(PathTarget::Opened { fd, .. }) =
                    resolve::open(self.node().root(), directory, OFlags::PATH)
                else {
                    return false;
                };
                rustix::fs::fstat(fd).is_ok_and(|stat| stat.st_mode & 0o001 != 0)
            },
        )
    }

    /// Binds the resource to the rules for the secrets of the node that the marked file holds.
    fn inherit_secret_limit(
        &mut self,
        request: &AccessRequest,
        mark: &SecretFile,
        destination: &[u8],
    ) -> Result<(), HostCallError> {
        let limits: Option<Vec<_>> = mark
            .secrets
            .iter()
            .map(|name| self.node().secret_files().current_limit(name, destination))
            .collect();
        // The mark of a moved or edited file may have a limit, but no longer the names of its secrets.
        let is_nameless = mark.secrets.is_empty()
            && mark.widest_mode.is_some_and(|mode| mode != SecretLimit::ANY_MODE);
        let (Some(limits), false) = (limits, is_nameless) else {
            return Err(self.deny(request, DenialRule::SecretPath { path: destination.to_vec() }));
        };
        let mut permissions = self.permissions().clone();
        permissions.secret_limit =
            limits.into_iter().chain(permissions.secret_limit).reduce(SecretLimit::intersection);
        self.replace_permissions(permissions);
        Ok(())
    }
}
