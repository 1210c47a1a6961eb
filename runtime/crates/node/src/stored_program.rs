//! Copies of this program for the node's own units. With `--on`, a node has no installed program.

#![expect(clippy::disallowed_methods, reason = "stores this program")]

use std::fs;
use std::io;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use runtime_model::report::{Note, Severity};
use rustix::fs::{AtFlags, CWD};

const OWN: &str = "/proc/self/exe";

/// Place of the program of the last run, for as long as [`USERS_DIRECTORY`] has an entry.
const CURRENT_PATH: &str = "/usr/lib/runtime-program";

/// A role that needs the program between runs declares a file in this directory.
const USERS_DIRECTORY: &str = "/usr/lib/runtime-program.d";

/// Stores or deletes the program at [`CURRENT_PATH`]. Returns a warning if that fails.
pub(crate) fn keep_current() -> Option<Note> {
    let error = update().err()?;
    Some(Note {
        kind: None,
        severity: Severity::Warning,
        message: format!("cannot store this program as `{CURRENT_PATH}`: {error}"),
        hint: Some(format!(
            "until the next apply has stored it, the jobs in `{USERS_DIRECTORY}` may not work"
        )),
    })
}

fn update() -> io::Result<()> {
    let stored = fs::symlink_metadata(CURRENT_PATH).ok();
    let is_wanted = match fs::read_dir(USERS_DIRECTORY) {
        Ok(mut users) => users.next().is_some(),
        Err(_) if stored.is_none() => false,
        Err(error) if error.kind() == io::ErrorKind::NotFound => false,
        Err(error) => return Err(error),
    };
    if !is_wanted {
        return stored.map_or(Ok(()), |_| fs::remove_file(CURRENT_PATH));
    }

    let stamp = |file: &fs::Metadata| (file.len(), file.modified().ok());
    if stored.as_ref().map(stamp) == Some(stamp(&fs::metadata(OWN)?)) {
        return Ok(());
    }
    // A timer may start the program at any moment.
    let staged = store(Path::new(CURRENT_PATH).with_extension("new"))?;
    fs::rename(staged, CURRENT_PATH)
}

/// Puts this program at `path`, so that it outlasts an upgrade and a reboot. Returns that path.
pub(crate) fn store(path: PathBuf) -> io::Result<PathBuf> {
    let _ = fs::remove_file(&path);
    let write = || {
        let own = rustix::fs::stat(OWN)?;
        // A hard link needs no space. But root must not run a file that another user can change.
        let is_of_root = own.st_uid == 0 && own.st_mode & 0o022 == 0;
        if !is_of_root || rustix::fs::linkat(CWD, OWN, CWD, &path, AtFlags::SYMLINK_FOLLOW).is_err()
        {
            let mut copy =
                fs::File::options().write(true).create_new(true).mode(0o700).open(&path)?;
            io::copy(&mut fs::File::open(OWN)?, &mut copy)?;
            copy.set_modified(fs::metadata(OWN)?.modified()?)?;
        }
        rustix::fs::access(&path, rustix::fs::Access::EXEC_OK)?;
        path.ancestors().take(2).try_for_each(|object| fs::File::open(object)?.sync_all())
    };
    write().inspect_err(|_| drop(fs::remove_file(&path)))?;
    Ok(path)
}
