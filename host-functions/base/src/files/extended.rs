//! Extended attributes, access lists and security labels. A new file inherits them from the file
//! that it replaces.
//!
//! They cannot be set to other values. Attributes that describe the old content are not copied.

use host_access::text::escape_bytes;
use rustix::fd::BorrowedFd;
use rustix::fs::XattrFlags;
use rustix::io::Errno;

use super::proc_link::ProcLink;
use super::resolved_path::ResolvedPath;
use crate::error::HostCallError;

/// Maximum size of one value, and of all names together, in bytes. These are the limits of the
/// kernel.
pub const MAX_BYTES: usize = 64 * 1024;

/// Attributes that are not copied. They are wrong for other content, or belong to an underlying
/// file system or to the host.
const UNCOPIED_ATTRIBUTES: [&[u8]; 5] =
    [b"security.ima", b"security.evm", b"trusted.overlay.", b"trusted.runtime.", b"user.runtime."];

/// File capabilities, which let a program do some things that only root may do. Setting them needs
/// the same permission as set-ID bits.
pub const CAPABILITY: &[u8] = b"security.capability";

/// POSIX access list. It includes the permission bits.
pub const ACCESS_LIST: &[u8] = b"system.posix_acl_access";

/// Access list that a directory passes on to new objects in it.
pub(super) const DEFAULT_ACCESS_LIST: &[u8] = b"system.posix_acl_default";

/// Extended attributes of one file.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct ExtendedAttributes(pub Vec<(Vec<u8>, Vec<u8>)>);

impl ExtendedAttributes {
    /// Reads the attributes of the object behind `handle`, which need not be open for reading.
    pub fn of(resolved: &ResolvedPath, handle: BorrowedFd<'_>) -> Result<Self, HostCallError> {
        let failed = |errno| resolved.failed("reading the extended attributes of", errno);
        let link = ProcLink::to(resolved, handle)?;

        let mut names = vec![0; MAX_BYTES];
        let length = match rustix::fs::listxattr(link.path(), names.as_mut_slice()) {
            Ok(length) => length,
            Err(Errno::OPNOTSUPP) => return Ok(Self::default()),
            Err(errno) => return Err(failed(errno)),
        };

        let mut found = Vec::new();
        for name in names[..length].split(|byte| *byte == 0).filter(|name| is_copied(name)) {
            let mut value = vec![0; MAX_BYTES];
            match rustix::fs::getxattr(link.path(), name, value.as_mut_slice()) {
                Ok(length) => {
                    value.truncate(length);
                    found.push((name.to_vec(), value));
                }
                // The attribute was removed in the meantime.
                Err(Errno::NODATA) => {}
                Err(errno) => return Err(failed(errno)),
            }
        }

        Ok(Self(found))
    }

    pub fn without(mut self, names: &[&[u8]]) -> Self {
        self.0.retain(|(name, _)| !names.contains(&name.as_slice()));
        self
    }

    pub fn has_access_list(&self) -> bool {
        self.0.iter().any(|(name, _)| name == ACCESS_LIST)
    }

    /// Returns true if the file has capabilities.
    pub fn has_capabilities(&self) -> bool {
        self.0.iter().any(|(name, _)| name == CAPABILITY)
    }

    /// Sets the attributes on a new file. Set the owner before this call and the mode after it,
    /// because an access list affects both.
    pub fn apply_to(
        &self,
        resolved: &ResolvedPath,
        file: BorrowedFd<'_>,
    ) -> Result<(), HostCallError> {
        if !self.has_access_list() {
            remove_access_list(resolved, file)?;
        }

        for (name, value) in &self.0 {
            let set = rustix::fs::fsetxattr(file, name.as_slice(), value, XattrFlags::empty());
            // A file system with one label for all files shows that label, and takes none.
            if set == Err(Errno::OPNOTSUPP) && name == super::selinux::ATTRIBUTE {
                continue;
            }
            set.map_err(|errno| {
                let doing = format!("copying the extended attribute `{}` of", escape_bytes(name));
                resolved.failed(&doing, errno)
            })?;
        }

        Ok(())
    }
}

/// Capabilities of an open file. The kernel removes them when the owner or the content changes.
#[derive(Debug)]
pub struct Capabilities(Option<Vec<u8>>);

impl Capabilities {
    /// Maximum size of the value, with room to spare, in bytes.
    const MAX_BYTES: usize = 64;

    pub fn of(resolved: &ResolvedPath, file: BorrowedFd<'_>) -> Result<Self, HostCallError> {
        let mut value = vec![0; Self::MAX_BYTES];
        match rustix::fs::fgetxattr(file, CAPABILITY, value.as_mut_slice()) {
            Ok(length) => {
                value.truncate(length);
                Ok(Self(Some(value)))
            }
            Err(Errno::NODATA | Errno::OPNOTSUPP) => Ok(Self(None)),
            Err(errno) => Err(resolved.failed("reading the capabilities of", errno)),
        }
    }

    pub fn is_none(&self) -> bool {
        self.0.is_none()
    }

    /// Sets the capabilities again. If the run may not set capabilities, the file loses them, as
    /// its observation has reported.
    pub fn restore(
        &self,
        resolved: &ResolvedPath,
        file: BorrowedFd<'_>,
    ) -> Result<(), HostCallError> {
        let Some(value) = &self.0 else { return Ok(()) };
        match rustix::fs::fsetxattr(file, CAPABILITY, value, XattrFlags::empty()) {
            Ok(()) => Ok(()),
            Err(Errno::PERM) => {
                tracing::warn!(path = %resolved.display_path, "the file lost its capabilities, and this run may not restore them");
                Ok(())
            }
            Err(errno) => Err(resolved.failed("restoring the capabilities of", errno)),
        }
    }
}

fn is_copied(name: &[u8]) -> bool {
    !name.is_empty() && !UNCOPIED_ATTRIBUTES.iter().any(|never| name.starts_with(never))
}

/// Removes the access list that a new file may have inherited from its directory.
fn remove_access_list(resolved: &ResolvedPath, file: BorrowedFd<'_>) -> Result<(), HostCallError> {
    match rustix::fs::fremovexattr(file, ACCESS_LIST) {
        Ok(()) | Err(Errno::NODATA | Errno::OPNOTSUPP) => Ok(()),
        Err(errno) => Err(resolved.failed("removing the inherited access list of", errno)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attributes_of_old_content_are_skipped() {
        for name in [
            &b"user.note"[..],
            b"security.selinux",
            b"security.capability",
            ACCESS_LIST,
            b"trusted.mine",
        ] {
            assert!(is_copied(name), "{name:?}");
        }
        for name in [&b"security.ima"[..], b"security.evm", b"trusted.overlay.opaque", b""] {
            assert!(!is_copied(name), "{name:?}");
        }
    }
}
