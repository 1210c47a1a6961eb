//! Permissions that the functions of `archives` need.

use host_access::{
    AccessRequest, AssetUse, Attributes, NodePath, Operation, PathOperation, Permission,
};

use super::Archive;
use crate::files::requests::path_request;

pub(crate) fn compare(path: &NodePath, archive: &Archive) -> AccessRequest {
    path_request("archives.compare", Operation::Content, path, PathOperation::ReadDirectory)
        .needs(asset_permission(archive))
}

pub(crate) fn observe(path: &NodePath) -> AccessRequest {
    path_request("archives.observe", Operation::Content, path, PathOperation::ReadDirectory)
}

pub(crate) fn unpack(path: &NodePath, archive: &Archive) -> AccessRequest {
    let attributes = Attributes { owner: archive.owner, group: archive.group, mode: None };
    path_request("archives.unpack", Operation::Change, path, PathOperation::RemoveTree)
        .needs(Permission::Attributes(attributes))
        .needs(asset_permission(archive))
}

pub(crate) fn remove(path: &NodePath) -> AccessRequest {
    path_request("archives.remove", Operation::Change, path, PathOperation::RemoveTree)
}

pub(crate) fn discard_staged(path: &NodePath, staging_name: &str) -> AccessRequest {
    path_request("archives.discard-staged", Operation::Cleanup, path, PathOperation::RemoveTree)
        .needs(Permission::Staged { name: staging_name.to_owned() })
}

/// The names in an archive are shown to the guest, so a sensitive one is refused.
fn asset_permission(archive: &Archive) -> Permission {
    Permission::Asset { name: archive.asset.clone(), usage: AssetUse::Read }
}
