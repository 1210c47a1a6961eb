//! The host calls of simple types. Outside a component they go to the fake host of a test.

use crate::HostError;
#[cfg(not(target_family = "wasm"))]
pub(super) use crate::testing::fake_host::{files, http, processes, secrets, undo};
#[cfg(target_family = "wasm")]
pub(super) use crate::{http, processes, secrets, undo};

pub(crate) type HostResult<T> = Result<T, HostError>;

#[cfg(target_family = "wasm")]
pub(super) mod files {
    use super::HostResult;
    use crate::HostError;
    use crate::files::{Attributes, Content, Detail, Kind, Object};

    /// Maximum size of a file, in bytes.
    const MAX_BYTES: u32 = 1 << 20;

    /// Returns a handle on the path, and true if an object of this kind is there.
    fn open_as(path: &str, kind: Kind) -> HostResult<(Object, bool)> {
        let handle = Object::open(path.as_bytes())?;
        let name = if kind == Kind::File { "regular file" } else { "directory" };
        match handle.observe(Detail::empty())? {
            Some(found) if found.kind != kind => {
                Err(HostError::WrongKind(format!("it is not a {name}")))
            }
            found => Ok((handle, found.is_some())),
        }
    }

    fn open(path: &str) -> HostResult<(Object, bool)> {
        open_as(path, Kind::File)
    }

    fn attributes(owner: Option<u32>, mode: Option<u32>) -> Attributes {
        Attributes { owner, group: None, mode }
    }

    pub(crate) fn read(path: &str) -> HostResult<Option<Vec<u8>>> {
        let (handle, true) = open(path)? else { return Ok(None) };
        let bytes = handle.read(0, MAX_BYTES)?;
        if !handle.read(bytes.len() as u64, 1)?.is_empty() {
            return Err(HostError::TooLarge(format!("it has more than {MAX_BYTES} bytes")));
        }
        Ok(Some(bytes))
    }

    pub(crate) fn write(
        path: &str,
        text: &crate::Text,
        owner: Option<u32>,
        mode: Option<u32>,
    ) -> HostResult<()> {
        let content = match text.to_plain() {
            Some(text) => Content::Inline(text.into()),
            None => Content::Asset(format!("secret:{}", crate::secrets::join(text)?)),
        };
        open(path)?.0.stage(&content, attributes(owner, mode))?.commit()
    }

    /// Returns the owner and mode of a file or directory.
    pub(crate) fn access(path: &str) -> HostResult<Option<(u32, u32)>> {
        match Object::open(path.as_bytes())?.observe(Detail::empty())? {
            Some(found) if !matches!(found.kind, Kind::File | Kind::Directory) => {
                Err(HostError::WrongKind("it is a link or a special file".to_owned()))
            }
            found => Ok(found.map(|found| (found.owner, found.mode))),
        }
    }

    pub(crate) fn set_access(path: &str, owner: u32, mode: u32) -> HostResult<()> {
        open(path)?.0.set_attributes(attributes(Some(owner), Some(mode)))
    }

    pub(crate) fn list(path: &str) -> HostResult<Option<Vec<String>>> {
        let (handle, true) = open_as(path, Kind::Directory)? else { return Ok(None) };
        let names = handle.read_directory()?;
        Ok(Some(names.iter().map(|name| String::from_utf8_lossy(name).into_owned()).collect()))
    }

    pub(crate) fn make_directory(path: &str, owner: u32) -> HostResult<()> {
        let (handle, false) = open_as(path, Kind::Directory)? else { return Ok(()) };
        handle.make_directory(attributes(Some(owner).filter(|id| *id != 0), Some(0o755)))
    }

    pub(crate) fn remove_tree(path: &str) -> HostResult<()> {
        let (handle, true) = open_as(path, Kind::Directory)? else { return Ok(()) };
        handle.remove(true)
    }

    pub(crate) fn find_user(name: &str) -> HostResult<Option<u32>> {
        crate::accounts::find_user(name)
    }

    pub(crate) fn remove(path: &str) -> HostResult<()> {
        let (handle, true) = open(path)? else { return Ok(()) };
        handle.remove(false)
    }

    pub(crate) fn discard_staged(path: &[u8], staging_name: &str) -> HostResult<bool> {
        crate::files::discard_staged(path, staging_name)
    }
}
