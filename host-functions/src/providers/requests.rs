//! Permissions for the functions of `providers`: the resource needs a provider. The provider's own
//! calls need permissions of their own.

use host_access::{AccessRequest, Operation, Permission};

pub(crate) fn selected() -> AccessRequest {
    provider_request("providers.selected", Operation::Metadata, "the provider")
}

pub(crate) fn inspect() -> AccessRequest {
    provider_request("providers.inspect", Operation::Metadata, "the provider")
}

pub(crate) fn read() -> AccessRequest {
    provider_request("providers.read", Operation::Content, "the provider")
}

pub(crate) fn apply() -> AccessRequest {
    provider_request("providers.apply", Operation::Change, "the provider")
}

pub(crate) fn refresh() -> AccessRequest {
    provider_request("providers.refresh", Operation::Change, "the provider")
}

pub(crate) fn perform(action: &str) -> AccessRequest {
    provider_request("providers.perform", Operation::Maintenance, action)
}

pub(crate) fn recover() -> AccessRequest {
    provider_request("providers.recover", Operation::Cleanup, "the provider")
}

fn provider_request(function: &'static str, operation: Operation, subject: &str) -> AccessRequest {
    AccessRequest::new(function, operation, subject).needs(Permission::Provider)
}
