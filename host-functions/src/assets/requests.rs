//! Permissions for the functions of `assets`.

use host_access::{AccessRequest, AssetName, AssetUse, Operation, Permission, SecretForm};

pub(crate) fn size(name: &AssetName) -> AccessRequest {
    asset_request("assets.size", name, AssetUse::Size)
}

pub(crate) fn read(name: &AssetName) -> AccessRequest {
    asset_request("assets.read", name, AssetUse::Read)
}

pub(crate) fn read_secret(slot: &str) -> AccessRequest {
    AccessRequest::new("assets.read", Operation::Content, AssetName::Secret(slot.to_owned()))
        .needs(Permission::Secret { slot: slot.to_owned(), form: Some(SecretForm::Plain) })
}

fn asset_request(function: &'static str, name: &AssetName, usage: AssetUse) -> AccessRequest {
    AccessRequest::new(function, Operation::Content, name)
        .needs(Permission::Asset { name: name.clone(), usage })
}
