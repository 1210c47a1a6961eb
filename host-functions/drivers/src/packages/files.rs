//! Writes a package file from an asset to the node, so that its manager can read it.

use std::fs::File;
use std::io::Read as _;
use std::time::Instant;

use host_access::digest::Digest;
use host_base::assets::AssetSource;
use host_base::error::HostCallError;
use host_base::tree::resolve::{PathTarget, open_directory};
use host_base::tree::root::Root;
use rustix::fd::OwnedFd;
use rustix::fs::{AtFlags, MemfdFlags, Mode, OFlags, SeekFrom};
use sha2::{Digest as _, Sha256};

/// Maximum size of a package file, in bytes.
const MAX_PACKAGE_BYTES: u64 = 4 * 1024 * 1024 * 1024;

/// Directory for package files. Only root can write there.
const STAGING_DIRECTORY: &[u8] = b"/var/cache";

/// Temporary package file on the node. Dropping this value deletes it.
pub struct StagedPackageFile {
    directory: OwnedFd,
    name: String,
}

impl StagedPackageFile {
    /// Writes an asset to a file that the manager can read. `name` must be unique.
    pub fn write(
        root: &Root,
        name: String,
        assets: &dyn AssetSource,
        digest: &Digest,
        deadline: Instant,
    ) -> Result<Self, HostCallError> {
        let PathTarget::Opened { fd: directory, .. } = open_directory(root, STAGING_DIRECTORY)?
        else {
            return Err(HostCallError::NotFound);
        };
        let failed = |errno| HostCallError::system(errno, "writing a package file to `/var/cache`");
        let flags =
            OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let file = rustix::fs::openat(&directory, name.as_str(), flags, Mode::from_raw_mode(0o644))
            .map_err(failed)?;
        let waiting = Self { directory, name };
        copy(&mut file.into(), assets, digest, deadline)?;
        Ok(waiting)
    }

    /// Returns the path of the file on the node.
    pub fn path(&self) -> String {
        format!("{}/{}", String::from_utf8_lossy(STAGING_DIRECTORY), self.name)
    }
}

impl Drop for StagedPackageFile {
    fn drop(&mut self) {
        if let Err(errno) =
            rustix::fs::unlinkat(&self.directory, self.name.as_str(), AtFlags::empty())
        {
            tracing::warn!(name = %self.name, %errno, "cannot remove a temporary package file from `/var/cache`");
        }
    }
}

/// Returns an asset as a file in memory, since a plan writes nothing to the node.
pub fn in_memory(
    assets: &dyn AssetSource,
    digest: &Digest,
    deadline: Instant,
) -> Result<File, HostCallError> {
    let failed = |errno| HostCallError::system(errno, "reading a package file");
    let mut file =
        File::from(rustix::fs::memfd_create(c"package", MemfdFlags::CLOEXEC).map_err(failed)?);
    copy(&mut file, assets, digest, deadline)?;
    rustix::fs::seek(&file, SeekFrom::Start(0)).map_err(failed)?;
    Ok(file)
}

/// Copies an asset and checks its digest.
fn copy(
    file: &mut File,
    assets: &dyn AssetSource,
    digest: &Digest,
    deadline: Instant,
) -> Result<(), HostCallError> {
    let failed = |error: std::io::Error| {
        HostCallError::Other(format!("copying a package file: {}", error.kind()))
    };
    let mut content = assets.open(digest).map_err(failed)?.take(MAX_PACKAGE_BYTES + 1);
    let mut hasher = Sha256::new();
    let mut size = 0;
    let mut block = vec![0; 256 * 1024];
    loop {
        host_base::error::check_deadline(deadline)?;
        let read = content.read(&mut block).map_err(failed)?;
        if read == 0 {
            break;
        }
        size += read as u64;
        if size > MAX_PACKAGE_BYTES {
            return Err(HostCallError::TooLarge(format!(
                "the package file exceeds the limit of {MAX_PACKAGE_BYTES} bytes"
            )));
        }
        hasher.update(&block[..read]);
        std::io::Write::write_all(file, &block[..read]).map_err(failed)?;
    }
    if Digest(hasher.finalize().into()) == *digest {
        Ok(())
    } else {
        Err(HostCallError::Other(
            "digest mismatch: the package file in the bundle is damaged".into(),
        ))
    }
}
