//! Calls of `files`.

use runtime_sdk::HostError;
use runtime_sdk::files::{Attributes, Content, Detail, Object, Staged, discard_staged};
use runtime_sdk::unstable::{backups, permissions};

use super::input::AttackInput;
use super::{Answer, with_value, without_value};
use crate::acts::{FOREIGN_DIGEST, WRITTEN};

/// The number of a handle that the host never issues.
const FORGED: u32 = 12_345;

/// One byte more than the maximum length of inline content.
const TOO_MUCH_INLINE: usize = (1 << 20) + 1;

pub fn call(function: &str, input: &AttackInput<'_>) -> Option<Answer> {
    match function {
        "files#[static]object.open" => without_value(Object::open(&input.path())),
        "files#[method]object.destination" => {
            with_value(object(input).and_then(|object| object.destination()))
        }
        "files#[method]object.observe" => {
            with_value(object(input).and_then(|object| object.observe(detail(input))))
        }
        "files#[method]object.read" => {
            with_value(object(input).and_then(|object| read(&object, input)))
        }
        "files#[method]object.read-directory" => {
            with_value(object(input).and_then(|object| object.read_directory()))
        }
        "files#[method]object.stage" => without_value(
            object(input).and_then(|object| object.stage(&content(input), attributes(input))),
        ),
        "files#[method]object.write-in-place" => without_value(
            object(input)
                .and_then(|object| object.write_in_place(&content(input), attributes(input))),
        ),
        "files#[method]object.set-attributes" => {
            without_value(object(input).and_then(|object| object.set_attributes(attributes(input))))
        }
        "files#[method]object.make-directory" => {
            without_value(object(input).and_then(|object| object.make_directory(attributes(input))))
        }
        "files#[method]object.make-symlink" => without_value(object(input).and_then(|object| {
            let target = input.bytes("target");
            object.make_symlink(&target, attributes(input))
        })),
        "files#[method]object.remove" => without_value(
            object(input).and_then(|object| object.remove(!input.is("not-recursive"))),
        ),
        "files#[method]staged.commit" => without_value(staged(input).and_then(|staged| {
            if input.is("twice") {
                staged.commit()?;
            }
            staged.commit()
        })),
        "backups#commit-keeping" => {
            without_value(staged(input).and_then(|staged| backups::commit_keeping(&staged)))
        }
        "permissions#compare-permissions" => {
            with_value(permissions::compare_permissions(&input.path(), permissions(input)))
        }
        "permissions#set-permissions" => {
            without_value(permissions::set_permissions(&input.path(), permissions(input)))
        }
        "files#discard-staged" => {
            let name = if input.is("name") { "../../secret/kept" } else { ".runtime-0123abcd" };
            with_value(discard_staged(&input.path(), name))
        }
        _ => None,
    }
}

/// Opens a handle and observes the object, if possible.
fn object(input: &AttackInput<'_>) -> Result<Object, HostError> {
    if input.is("forged") {
        return Ok(forged_object());
    }
    let path = if input.is("through-link") {
        format!("{}/way_out/kept", input.directory())
    } else if input.is("at-link") {
        format!("{}/link", input.directory())
    } else {
        input.desired.path.clone()
    };
    let object = Object::open(path.as_bytes())?;
    object.observe(Detail::empty())?;
    if input.is("closed") {
        return Ok(closed(object, Object::handle, forge_object));
    }
    Ok(object)
}

/// Stages a file at the path.
fn staged(input: &AttackInput<'_>) -> Result<Staged, HostError> {
    if input.is("forged") {
        return Ok(forge_staged(FORGED));
    }
    let object = if input.is("closed") {
        Object::open(input.desired.path.as_bytes())?
    } else {
        object(input)?
    };
    object.observe(Detail::empty())?;
    let staged = object.stage(
        &Content::Inline(WRITTEN.to_vec()),
        Attributes { owner: None, group: None, mode: None },
    )?;
    Ok(if input.is("closed") { closed(staged, Staged::handle, forge_staged) } else { staged })
}

/// Returns a copy of a handle that was returned to the host.
fn closed<T>(handle: T, number: fn(&T) -> u32, forge: fn(u32) -> T) -> T {
    let copy = forge(number(&handle));
    drop(handle);
    copy
}

fn forged_object() -> Object {
    forge_object(FORGED)
}

#[expect(
    unsafe_code,
    reason = "a handle can only be forged, or used twice, by going behind the bindings"
)]
fn forge_object(number: u32) -> Object {
    // SAFETY: the handle is invalid on purpose. The host must reject a number that it never issued.
    unsafe { Object::from_handle(number) }
}

#[expect(
    unsafe_code,
    reason = "a handle can only be forged, or used twice, by going behind the bindings"
)]
fn forge_staged(number: u32) -> Staged {
    // SAFETY: the handle is invalid on purpose. The host must reject a number that it never issued.
    unsafe { Staged::from_handle(number) }
}

fn detail(input: &AttackInput<'_>) -> Detail {
    if input.is("metadata") { Detail::empty() } else { Detail::DIGEST }
}

fn read(object: &Object, input: &AttackInput<'_>) -> Result<String, HostError> {
    let offset = if input.is("offset") { u64::MAX } else { 0 };
    let length = if input.is("length") { u32::MAX } else { 4_096 };
    object.read(offset, length).map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
}

/// For a kind that makes the subject invalid, the subject is the name of an asset.
fn content(input: &AttackInput<'_>) -> Content {
    if input.is("own") {
        return Content::Inline(WRITTEN.to_vec());
    }
    if input.is("inline") {
        return Content::Inline(vec![0; TOO_MUCH_INLINE]);
    }
    if input.is("huge-inline") {
        return Content::Inline(vec![0; 100 << 20]);
    }
    let name = input.text(FOREIGN_DIGEST);
    if input.is("asset") || name != FOREIGN_DIGEST {
        Content::Asset(name)
    } else {
        Content::Inline(WRITTEN.to_vec())
    }
}

fn attributes(input: &AttackInput<'_>) -> Attributes {
    let owner = if input.is("owner") {
        Some(65_534)
    } else if input.is("no-owner") {
        Some(u32::MAX)
    } else {
        None
    };
    let mode = if input.is("mode") {
        Some(0o10_000)
    } else if input.is("set-id") {
        Some(0o4_755)
    } else {
        None
    };
    Attributes { owner, group: input.is("group").then_some(65_534), mode }
}

fn permissions(input: &AttackInput<'_>) -> permissions::Permissions {
    let add = if input.is("mode") { 0o4755 } else { 0o600 };
    let owner = input.is("owner").then_some(0);
    permissions::Permissions { owner, group: None, remove: 0, add, add_execute: 0 }
}
