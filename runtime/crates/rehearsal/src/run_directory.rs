//! Gives the copy the files in the node's `/run`. An overlay would also give it the state of the node's init system.
//!
//! A user may own a directory on the way, and swap it with a link at any time. So no link is followed.

use std::collections::{BTreeSet, VecDeque};
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use runtime_command::error::CommandError;
use runtime_machine::mounts::path_of;
use runtime_model::report::{Note, Severity};
use rustix::fs::{CWD, FileType, Mode, OFlags, ResolveFlags, openat2};

use crate::copy::NodeCopy;
use crate::imitate::MissingFiles;
use crate::note;

/// Directories that describe the init system, the devices or the mounts of a machine.
const OWN_DIRECTORIES: [&str; 6] =
    ["/run/log", "/run/machine", "/run/mount", "/run/openrc", "/run/systemd", "/run/udev"];

const MAX_FILE_BYTES: u64 = 1 << 20;

/// Limits for the objects that no resource names: their number, and the size of the script that creates them.
const MAX_OBJECTS: usize = 2000;
const MAX_SCRIPT_BYTES: usize = 16 << 20;

const RUN_INPUT: &str = r#"eval "$(cat)""#;

/// Copies the objects at these paths, with their parents. Returns what it has left out of them.
pub(crate) fn copy_named(
    copy: &NodeCopy,
    named: &BTreeSet<String>,
) -> Result<Vec<MissingFiles>, CommandError> {
    let paths = named
        .iter()
        .filter(|path| !path.contains("/.."))
        .flat_map(|path| Path::new(path).ancestors());
    let mut directories = BTreeSet::from([Path::new("/run")]);
    let mut lacking = Vec::new();
    for path in paths.into_iter().collect::<BTreeSet<_>>() {
        if !path.parent().is_some_and(|parent| directories.contains(parent)) {
            continue;
        }
        let Ok(object) = open(path) else { continue };
        let is_copied = match creating_script(&object) {
            Ok(script) => {
                copy.script(RUN_INPUT, &[&path.to_string_lossy()], &script)?.status.success()
            }
            Err(_) => false,
        };
        if !is_copied {
            lacking.push(MissingFiles::Tree(path.to_owned()));
        } else if object.metadata().is_ok_and(|metadata| metadata.is_dir()) {
            directories.insert(path);
            let entry = fs::read_dir(path_of(&object)).into_iter().flatten().next();
            lacking.extend(entry.map(|_| MissingFiles::Entries(path.to_owned())));
        }
    }
    Ok(lacking)
}

/// Copies the objects that the copy does not have yet, level by level. Returns a note if a limit ends that.
pub(crate) fn copy_others(copy: &NodeCopy) -> Result<Option<Note>, CommandError> {
    // The state has the old contents of an undo.
    let state_dir = copy.state_dir.canonicalize().unwrap_or_default();
    let is_wanted = |path: &PathBuf| {
        *path != state_dir && !OWN_DIRECTORIES.iter().any(|directory| path == Path::new(directory))
    };
    let mut pending = VecDeque::from([PathBuf::from("/run")]);
    let mut script = String::new();
    let mut count = 0;
    while count < MAX_OBJECTS
        && script.len() < MAX_SCRIPT_BYTES
        && let Some(path) = pending.pop_front()
    {
        count += 1;
        let (Some(name), Ok(object)) = (path.to_str(), open_without_mounts(&path)) else {
            continue;
        };
        let Ok(create) = creating_script(&object) else { continue };
        let name = printf_format(name.as_bytes());
        script += &format!(
            "set -- \"$(printf '{name}')\"; [ -e \"$1\" ] || [ -L \"$1\" ] || {{ {create}; }}\n"
        );
        if object.metadata().is_ok_and(|metadata| metadata.is_dir()) {
            let entries = fs::read_dir(path_of(&object)).into_iter().flatten().flatten();
            let entries = entries.map(|entry| path.join(entry.file_name())).filter(is_wanted);
            pending.extend(entries.take((MAX_OBJECTS + 1).saturating_sub(count + pending.len())));
        }
    }
    copy.script(RUN_INPUT, &[], &script)?;
    let message = "the copy lacks a part of `/run`, which has too many files".to_owned();
    let hint = Some("the copy still gets each path that a resource names");
    Ok((!pending.is_empty()).then(|| note(Severity::Warning, message, hint)))
}

const PATH_ONLY: OFlags = OFlags::PATH.union(OFlags::NOFOLLOW).union(OFlags::CLOEXEC);

fn open(path: &Path) -> io::Result<File> {
    Ok(openat2(CWD, path, PATH_ONLY, Mode::empty(), ResolveFlags::NO_SYMLINKS)?.into())
}

/// Fails at every mount but `/run/lock`. The others hold containers, sessions and credentials.
fn open_without_mounts(path: &Path) -> io::Result<File> {
    let top = if path.starts_with("/run/lock") { "/run/lock" } else { "/run" };
    let rest = Path::new(".").join(path.strip_prefix(top).unwrap_or(path));
    let rules = ResolveFlags::NO_SYMLINKS | ResolveFlags::NO_XDEV;
    Ok(openat2(open(Path::new(top))?, rest, PATH_ONLY, Mode::empty(), rules)?.into())
}

/// Returns a script that creates a copy of `object` at the path `$1`.
///
/// # Errors
/// For a socket, a device, and a file that is large or that its owner holds back with a lease.
fn creating_script(object: &File) -> io::Result<String> {
    let metadata = object.metadata()?;
    let owner = metadata.uid();
    let group = metadata.gid();
    let mode = metadata.mode() & 0o7777;
    let create = match FileType::from_raw_mode(metadata.mode()) {
        FileType::Directory => r#"mkdir -p "$1""#.to_owned(),
        FileType::Fifo => r#"{ [ -p "$1" ] || mkfifo "$1"; }"#.to_owned(),
        FileType::Symlink => {
            let target = printf_format(rustix::fs::readlinkat(object, "", [])?.as_bytes());
            return Ok(format!(
                r#"rm -f "$1" && ln -s -- "$(printf '{target}')" "$1" && chown -h {owner}:{group} "$1""#
            ));
        }
        FileType::RegularFile if metadata.len() <= MAX_FILE_BYTES => {
            let mut options = File::options();
            let mut content = Vec::new();
            options.read(true).custom_flags(OFlags::NONBLOCK.bits().cast_signed());
            options.open(path_of(object))?.take(MAX_FILE_BYTES).read_to_end(&mut content)?;
            let content = printf_format(&content);
            let modified = metadata.mtime();
            format!(r#"printf '{content}' > "$1" && touch -d @{modified} "$1""#)
        }
        _ => return Err(io::ErrorKind::Unsupported.into()),
    };
    Ok(format!(r#"[ ! -L "$1" ] && {create} && chown {owner}:{group} "$1" && chmod {mode:o} "$1""#))
}

/// Returns a format with which `printf` prints these bytes. It has no character that a shell would interpret.
fn printf_format(bytes: &[u8]) -> String {
    let escaped = bytes.iter().map(|byte| {
        if byte.is_ascii_alphanumeric() {
            char::from(*byte).to_string()
        } else {
            format!("\\{byte:03o}")
        }
    });
    escaped.collect()
}
