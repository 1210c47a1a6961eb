//! Objects that exist in the copy, but not yet on the node.

use std::os::unix::fs::{PermissionsExt as _, lchown, symlink};
use std::path::Path;
use std::{fs, io};

use super::super::view::{PlannedKind, PlannedObject, PrivateCopy};

/// Directories of systemd unit files. A service has its runtime directory only while it runs, but
/// programs such as `sshd -t` need it.
const UNIT_DIRECTORIES: [&str; 3] =
    ["/usr/lib/systemd/system", "/lib/systemd/system", "/etc/systemd/system"];

/// Creates the planned objects in the copy that this process is in, and the runtime directories of
/// all services. An object that cannot be created is left out, so the program finds it missing.
///
/// # Errors
/// If the copy is read-only, because the kernel has put no overlay on it. The program would judge
/// the old files.
#[allow(clippy::disallowed_methods, reason = "this process is in a private copy of the node")]
pub(super) fn make(view: &PrivateCopy) -> io::Result<()> {
    if view.objects.is_empty() {
        return Ok(());
    }
    for name in
        UNIT_DIRECTORIES.iter().flat_map(|directory| runtime_directories(Path::new(directory)))
    {
        let _ = fs::create_dir_all(Path::new("/run").join(name));
    }
    let mut errors = view.objects.iter().filter_map(|object| make_object(object).err());
    errors
        .find(|error| {
            matches!(error.kind(), io::ErrorKind::ReadOnlyFilesystem | io::ErrorKind::StorageFull)
        })
        .map_or(Ok(()), Err)
}

#[allow(clippy::disallowed_methods, reason = "this process is in a private copy of the node")]
fn make_object(object: &PlannedObject) -> io::Result<()> {
    let path = &object.path;
    let found = fs::symlink_metadata(path).ok().map(|found| found.file_type());
    let stays = match object.kind {
        PlannedKind::Directory => found.is_some_and(|found| found.is_dir()),
        PlannedKind::File(_) => found.is_some_and(|found| found.is_file()),
        PlannedKind::Absent | PlannedKind::Symlink(_) => false,
    };
    match found {
        Some(found) if !stays && found.is_dir() => fs::remove_dir_all(path)?,
        Some(_) if !stays => fs::remove_file(path)?,
        _ => {}
    }
    if let (false, Some(parent)) = (matches!(object.kind, PlannedKind::Absent), path.parent()) {
        fs::create_dir_all(parent)?;
    }
    match &object.kind {
        PlannedKind::Absent => return Ok(()),
        PlannedKind::Symlink(target) => symlink(target, path)?,
        PlannedKind::Directory if !stays => fs::create_dir(path)?,
        PlannedKind::File(Some(content)) => fs::write(path, content.bytes.as_slice())?,
        PlannedKind::File(None) if !stays => fs::write(path, "")?,
        PlannedKind::Directory | PlannedKind::File(None) => {}
    }
    lchown(path, object.owner, object.group)?;
    match (object.mode, &object.kind) {
        (Some(mode), PlannedKind::Directory | PlannedKind::File(_)) => {
            fs::set_permissions(path, fs::Permissions::from_mode(mode))
        }
        _ => Ok(()),
    }
}

/// Returns the names in `RuntimeDirectory=` of all services in a directory of unit files.
#[allow(clippy::disallowed_methods, reason = "this process is in a private copy of the node")]
fn runtime_directories(units: &Path) -> Vec<String> {
    let entries = fs::read_dir(units).into_iter().flatten().filter_map(Result::ok);
    let services = entries
        .map(|entry| entry.path())
        .filter(|path| path.extension().is_some_and(|ending| ending == "service"));
    let texts = services.filter_map(|path| fs::read_to_string(path).ok());
    texts.flat_map(|text| parse_runtime_directories(&text)).collect()
}

fn parse_runtime_directories(text: &str) -> Vec<String> {
    let values = text
        .lines()
        .filter_map(|line| line.trim().strip_prefix("RuntimeDirectory="))
        .flat_map(str::split_whitespace);
    // `%` starts a specifier of systemd. An absolute path or `..` would leave `/run`, and systemd
    // refuses those too.
    values
        .filter(|name| !name.contains(['%', '"']) && !name.starts_with('/') && !name.contains(".."))
        .map(str::to_owned)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runtime_directories_are_read_from_units() {
        let unit = "[Service]\nRuntimeDirectory=sshd app/one\nRuntimeDirectory=%p ../etc /etc\nRuntimeDirectoryMode=0755\n";
        assert_eq!(parse_runtime_directories(unit), ["sshd", "app/one"]);
    }
}
