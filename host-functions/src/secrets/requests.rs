//! Permissions that the functions of `secrets` need.

use host_access::{AccessRequest, HashScheme, Operation, Permission, SecretForm};

use super::text::GuestText;

/// The form depends on the hash, and decides the answer instead of a denial.
pub(crate) fn matches(slot: &str) -> AccessRequest {
    slot_request("secrets.matches", slot, None)
}

pub(crate) fn hash(slot: &str, scheme: HashScheme) -> AccessRequest {
    slot_request("secrets.hash", slot, Some(SecretForm::Hash(scheme)))
}

pub(crate) fn join(text: &GuestText) -> AccessRequest {
    AccessRequest::new("secrets.join", Operation::Content, "a text")
        .needs_all(text.permissions(&SecretForm::Plain))
}

pub(crate) fn changed(slot: &str) -> AccessRequest {
    slot_request("secrets.changed", slot, None)
}

fn slot_request(function: &'static str, slot: &str, form: Option<SecretForm>) -> AccessRequest {
    AccessRequest::new(function, Operation::Content, slot)
        .needs(Permission::Secret { slot: slot.to_owned(), form })
}
