//! Permissions for the function of `facts`.

use host_access::{AccessRequest, Operation, Permission};

pub(crate) fn get(name: &str) -> AccessRequest {
    AccessRequest::new("facts.get", Operation::Metadata, name).needs(Permission::Facts)
}
