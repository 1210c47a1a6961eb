//! Permissions that the functions of `files` need.

use host_access::{
    AccessRequest, AssetUse, Attributes, NodePath, Operation, PathOperation, Permission,
};

use super::{Detail, FileContent};

pub(crate) fn open(path: &NodePath) -> AccessRequest {
    path_request("files.object.open", Operation::Metadata, path, PathOperation::Read)
}

pub(crate) fn observe(path: &NodePath, detail: Detail) -> AccessRequest {
    let operation =
        if detail == Detail::default() { Operation::Metadata } else { Operation::Content };
    path_request("files.object.observe", operation, path, PathOperation::Read)
}

pub(crate) fn destination(path: &NodePath) -> AccessRequest {
    path_request("files.object.destination", Operation::Metadata, path, PathOperation::Read)
}

pub(crate) fn read(path: &NodePath) -> AccessRequest {
    path_request("files.object.read", Operation::Content, path, PathOperation::Read)
        .needs(Permission::Content)
}

pub(crate) fn read_directory(path: &NodePath) -> AccessRequest {
    path_request(
        "files.object.read-directory",
        Operation::Content,
        path,
        PathOperation::ReadDirectory,
    )
}

pub(crate) fn stage(
    path: &NodePath,
    content: &FileContent,
    attributes: Attributes,
) -> AccessRequest {
    write_request("files.object.stage", path, PathOperation::Replace, content, attributes)
}

pub(crate) fn write_in_place(
    path: &NodePath,
    content: &FileContent,
    attributes: Attributes,
) -> AccessRequest {
    write_request("files.object.write-in-place", path, PathOperation::Modify, content, attributes)
}

pub(crate) fn set_attributes(path: &NodePath, attributes: Attributes) -> AccessRequest {
    change_request("files.object.set-attributes", path, PathOperation::Modify)
        .needs(Permission::Attributes(attributes))
}

pub(crate) fn make_directory(path: &NodePath, attributes: Attributes) -> AccessRequest {
    let is_plain = attributes == Attributes::default();
    let operation = if is_plain { PathOperation::MakeDirectory } else { PathOperation::Modify };
    change_request("files.object.make-directory", path, operation)
        .needs(Permission::Attributes(attributes))
}

pub(crate) fn make_symlink(
    path: &NodePath,
    target: &[u8],
    attributes: Attributes,
) -> AccessRequest {
    change_request("files.object.make-symlink", path, PathOperation::Replace)
        .needs(Permission::Attributes(attributes))
        .needs(Permission::LinkTarget { path: path.clone(), target: target.to_vec() })
}

pub(crate) fn remove(path: &NodePath, recursive: bool) -> AccessRequest {
    change_request(
        "files.object.remove",
        path,
        if recursive { PathOperation::RemoveTree } else { PathOperation::Replace },
    )
}

pub(crate) fn compare_permissions(path: &NodePath) -> AccessRequest {
    path_request(
        "permissions.compare-permissions",
        Operation::Content,
        path,
        PathOperation::ReadDirectory,
    )
}

pub(crate) fn set_permissions(path: &NodePath, attributes: Attributes) -> AccessRequest {
    change_request("permissions.set-permissions", path, PathOperation::RemoveTree)
        .needs(Permission::Attributes(attributes))
}

pub(crate) fn commit(path: &NodePath) -> AccessRequest {
    change_request("files.staged.commit", path, PathOperation::Replace)
}

pub(crate) fn commit_keeping(path: &NodePath) -> AccessRequest {
    change_request("backups.commit-keeping", path, PathOperation::Replace)
        .needs(Permission::Backups { path: path.clone() })
}

/// The staged object may be a directory, so the right to make one is enough.
pub(crate) fn discard_staged(path: &NodePath, staging_name: &str) -> AccessRequest {
    path_request("files.discard-staged", Operation::Cleanup, path, PathOperation::MakeDirectory)
        .needs(Permission::Staged { name: staging_name.to_owned() })
}

fn write_request(
    function: &'static str,
    path: &NodePath,
    operation: PathOperation,
    content: &FileContent,
    attributes: Attributes,
) -> AccessRequest {
    let asset = match content {
        FileContent::Asset(name) => {
            Some(Permission::Asset { name: name.clone(), usage: AssetUse::Write })
        }
        FileContent::Inline(_) => None,
    };
    change_request(function, path, operation)
        .needs(Permission::Attributes(attributes))
        .needs_all(asset)
}

fn change_request(
    function: &'static str,
    path: &NodePath,
    operation: PathOperation,
) -> AccessRequest {
    path_request(function, Operation::Change, path, operation)
}

pub(crate) fn path_request(
    function: &'static str,
    kind: Operation,
    path: &NodePath,
    operation: PathOperation,
) -> AccessRequest {
    AccessRequest::new(function, kind, path)
        .needs(Permission::Path { path: path.clone(), operation })
}
