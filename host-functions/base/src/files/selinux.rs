//! SELinux labels of new objects.
//!
//! The kernel gives a new object the label of its directory, and sshd, for example, cannot read keys with that label.
//! matchpathcon(8) tells the label that the policy has for a path. The host sets that label through an open handle,
//! because another user could redirect the path that restorecon(8) needs.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use host_access::text::{escape_bytes, with_output};
use rustix::fd::{AsFd as _, AsRawFd as _, BorrowedFd, OwnedFd};
use rustix::fs::{FileType, Stat, StatVfsMountFlags, XattrFlags};
use rustix::io::Errno;

use super::resolved_path::ResolvedPath;
use crate::error::HostCallError;
use crate::system_tool::{self, AtDeadline, SYSTEM_PATH, StartedTool};

/// The extended attribute that holds the label.
pub const ATTRIBUTE: &[u8] = b"security.selinux";

/// Maximum number of objects for one call of [`label_new`]. Each is an open file.
pub const BATCH_SIZE: usize = 100;

/// The policy's answer for a path such as `/tmp/a`, which keeps the label from the kernel.
const NO_LABEL: &[u8] = b"<<none>>";

const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5 * 60);

/// Returns true if this process must label what it creates. As for libselinux, a read-only mount means "off": containers have one.
pub fn is_enabled() -> bool {
    static IS_ENABLED: LazyLock<bool> = LazyLock::new(|| {
        rustix::fs::statvfs("/sys/fs/selinux/enforce")
            .is_ok_and(|mount| !mount.f_flag.contains(StatVfsMountFlags::RDONLY))
            && rustix::fs::stat("/etc/selinux/config").is_ok()
            && rustix::process::geteuid().is_root()
    });
    *IS_ENABLED
}

/// Gives a staged object the label of the object that it replaces, or else the label for its final path.
pub(super) fn label_staged(
    target: &ResolvedPath,
    staged: BorrowedFd<'_>,
    stat: &Stat,
) -> Result<(), HostCallError> {
    if !is_enabled() {
        return Ok(());
    }

    let failed = |errno| target.failed("setting the SELinux label of", errno);
    let label = match target.handle()? {
        Some((old, old_stat)) if class(&old_stat) == class(stat) => {
            read(old.as_fd()).map_err(failed)?
        }
        _ => {
            let directory = real_path(target.parent.as_fd()).map_err(failed)?;
            look_up(class(stat), &[host_access::join(&directory, &target.name)])?.remove(0)
        }
    };

    write(staged, &label).map_err(failed)
}

/// Gives the entry `staged` the label of the entry `target`, if that exists. Each is a directory and a name.
pub fn keep_label(
    staged: (BorrowedFd<'_>, &str),
    target: (BorrowedFd<'_>, &str),
) -> Result<(), Errno> {
    use rustix::fs::{Mode, OFlags};
    if !is_enabled() {
        return Ok(());
    }

    let open = |(directory, name)| {
        rustix::fs::openat(
            directory,
            name,
            OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC,
            Mode::empty(),
        )
    };

    match open(target) {
        Err(Errno::NOENT) => Ok(()),
        old => write(open(staged)?.as_fd(), &read(old?.as_fd())?),
    }
}

/// Gives each object the label that the policy has for its path.
pub fn label_new(objects: &[(OwnedFd, Stat)]) -> Result<(), HostCallError> {
    let mut by_class = BTreeMap::<&str, Vec<BorrowedFd<'_>>>::new();
    for (handle, stat) in objects {
        by_class.entry(class(stat)).or_default().push(handle.as_fd());
    }

    for (class, handles) in by_class {
        let paths = handles.iter().copied().map(real_path).collect::<Result<Vec<_>, _>>();
        let paths = paths.map_err(|errno| HostCallError::system(errno, "finding a new file"))?;
        for ((handle, path), label) in handles.into_iter().zip(&paths).zip(look_up(class, &paths)?)
        {
            write(handle, &label).map_err(|errno| {
                HostCallError::system(
                    errno,
                    &format!("setting the SELinux label of `{}`", escape_bytes(path)),
                )
            })?;
        }
    }

    Ok(())
}

/// Returns the type in the label of an object, such as `etc_t`. `None` without SELinux.
pub fn type_of(handle: BorrowedFd<'_>) -> Option<String> {
    let label = is_enabled().then(|| read(handle))?.ok()?;
    String::from_utf8_lossy(&label).split([':', '\0']).nth(2).map(str::to_owned)
}

fn class(stat: &Stat) -> &'static str {
    match FileType::from_raw_mode(stat.st_mode) {
        FileType::Directory => "dir",
        FileType::Symlink => "lnk_file",
        _ => "file",
    }
}

/// Returns one label for each path.
fn look_up(class: &str, paths: &[Vec<u8>]) -> Result<Vec<Vec<u8>>, HostCallError> {
    let mut command = system_tool::command("matchpathcon", SYSTEM_PATH, "C");
    command.args(["-N", "-n", "-m", class]).args(paths.iter().map(|path| OsStr::from_bytes(path)));
    let output = StartedTool::with_output_files(&mut command)
        .and_then(|tool| tool.wait(Instant::now() + LOOKUP_TIMEOUT, AtDeadline::KillTool));
    let output = output.map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => HostCallError::Other("SELinux is on, and `matchpathcon` is missing; install `selinux-utils` or `libselinux-utils`".to_owned()),
        _ => HostCallError::Other(format!("cannot run `matchpathcon`: {error}")),
    })?;

    let labels: Vec<_> = output
        .stdout
        .trim_ascii_end()
        .split(|byte| *byte == b'\n')
        .map(|line| [line, b"\0"].concat())
        .collect();
    if !output.status.success() || labels.len() != paths.len() {
        return Err(HostCallError::Other(with_output(
            "`matchpathcon` cannot tell the SELinux label",
            &output.stderr,
        )));
    }

    Ok(labels)
}

fn link(handle: BorrowedFd<'_>) -> String {
    format!("/proc/self/fd/{}", handle.as_raw_fd())
}

fn real_path(handle: BorrowedFd<'_>) -> Result<Vec<u8>, Errno> {
    Ok(rustix::fs::readlink(link(handle), Vec::new())?.into_bytes())
}

fn read(handle: BorrowedFd<'_>) -> Result<Vec<u8>, Errno> {
    let mut label = vec![0; super::extended::MAX_BYTES];
    match rustix::fs::getxattr(link(handle), ATTRIBUTE, &mut label[..]) {
        Err(Errno::NODATA | Errno::OPNOTSUPP) => Ok(NO_LABEL.to_vec()),
        length => Ok(label[..length?].to_vec()),
    }
}

fn write(handle: BorrowedFd<'_>, label: &[u8]) -> Result<(), Errno> {
    if label.starts_with(NO_LABEL) || read(handle)? == label {
        return Ok(());
    }
    match rustix::fs::setxattr(link(handle), ATTRIBUTE, label, XattrFlags::empty()) {
        // NFS, FAT and a mount with `context=` have one label for all files.
        Err(Errno::OPNOTSUPP) => Ok(()),
        written => written,
    }
}
