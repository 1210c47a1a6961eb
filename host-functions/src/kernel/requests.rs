//! Permissions for the functions of `kernel`.

use host_access::paths::is_kernel_path;
use host_access::{AccessRequest, Domain, NodePath, Operation, PathOperation, Permission};

use super::ParameterName;

pub(crate) fn read(name: &ParameterName) -> AccessRequest {
    AccessRequest::new("kernel.read-parameter", Operation::Content, name).needs_object(
        Domain::Parameter,
        "read",
        name.as_str(),
    )
}

pub(crate) fn set(name: &ParameterName) -> AccessRequest {
    AccessRequest::new("kernel.set-parameter", Operation::Change, name).needs_object(
        Domain::Parameter,
        "write",
        name.as_str(),
    )
}

pub(crate) fn read_firewall(table: &str) -> AccessRequest {
    AccessRequest::new("kernel.read-firewall", Operation::Content, table).needs_object(
        Domain::Firewall,
        "read",
        table,
    )
}

/// Trying makes `nft` parse the guest's text as root, so it needs the permission to write.
pub(crate) fn try_firewall(table: &str) -> AccessRequest {
    AccessRequest::new("kernel.try-firewall", Operation::Content, table).needs_object(
        Domain::Firewall,
        "write",
        table,
    )
}

pub(crate) fn set_firewall(table: &str) -> AccessRequest {
    AccessRequest::new("kernel.set-firewall", Operation::Change, table).needs_object(
        Domain::Firewall,
        "write",
        table,
    )
}

/// Every program can read the mounts of `/`, `/proc` and `/dev/shm`, for which no policy has a
/// grant.
pub(crate) fn read_mount(call: &'static str, path: &NodePath) -> AccessRequest {
    let request = AccessRequest::new(call, Operation::Metadata, path);
    if is_kernel_path(path.as_bytes()) || path.as_bytes() == b"/" {
        request
    } else {
        request.needs(Permission::Path { path: path.clone(), operation: PathOperation::Read })
    }
}

/// Every program can read the clock, so it needs no permission.
pub(crate) fn local_time() -> AccessRequest {
    AccessRequest::new("kernel.local-time", Operation::Message, "")
}
