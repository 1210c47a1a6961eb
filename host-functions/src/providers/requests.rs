//! Permissions for the functions of `providers`: the resource needs a provider. The provider's own
//! calls need permissions of their own.

use host_access::{AccessRequest, Operation, Permission};

pub(crate) fn selected() -> AccessRequest {
    about("providers.selected", Operation::Metadata, "the provider")
}

pub(crate) fn inspect() -> AccessRequest {
    about("providers.inspect", Operation::Metadata, "the provider")
}

pub(crate) fn read() -> AccessRequest {
    about("providers.read", Operation::Content, "the provider")
}

pub(crate) fn apply() -> AccessRequest {
    about("providers.apply", Operation::Change, "the provider")
}

pub(crate) fn refresh() -> AccessRequest {
    about("providers.refresh", Operation::Change, "the provider")
}

pub(crate) fn perform(action: &str) -> AccessRequest {
    about("providers.perform", Operation::Maintenance, action)
}

pub(crate) fn recover() -> AccessRequest {
    about("providers.recover", Operation::Cleanup, "the provider")
}

fn about(function: &'static str, operation: Operation, subject: &str) -> AccessRequest {
    AccessRequest::new(function, operation, subject).needs(Permission::Provider)
}
