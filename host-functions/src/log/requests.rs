//! Permissions for the functions of `log`. Every phase that allows messages is enough.

use host_access::{AccessRequest, Operation};

pub(crate) fn write() -> AccessRequest {
    AccessRequest::new("log.write", Operation::Message, "the log")
}

pub(crate) fn panic() -> AccessRequest {
    AccessRequest::new("log.panic", Operation::Message, "the log")
}
