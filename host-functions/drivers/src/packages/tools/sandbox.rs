//! Confines a program to the node's root, and to read-only file systems if it only reads. Prepared
//! before the fork and entered after it.

use std::ffi::CString;
use std::os::unix::ffi::OsStrExt as _;

use host_base::native::own_root;
use host_base::tree::identity::FileIdentity;
use host_base::tree::root::Root;
use rustix::io::Errno;
use rustix::process::Signal;

use super::{ToolInvocation, ToolMode, mount_flags};

/// Root and file system access of a program.
pub(super) struct ToolSandbox {
    /// Path of the root. A file descriptor would still refer to the outer mount namespace.
    root_path: CString,
    identity: FileIdentity,
    is_system: bool,
    mode: ToolMode,
    /// False for a program that may write, and in a container without namespaces.
    is_read_only: bool,
    scratch: Vec<ScratchOverlay>,
}

impl ToolSandbox {
    pub(super) fn of(root: &Root, invocation: &ToolInvocation) -> std::io::Result<Self> {
        let root_path = CString::new(root.path().as_os_str().as_bytes())?;
        let scratch = invocation
            .scratch
            .iter()
            .enumerate()
            .map(|(number, directory)| ScratchOverlay::of(number, directory))
            .collect::<Result<_, _>>()?;
        Ok(Self {
            root_path,
            identity: root.identity(),
            is_system: root.is_system(),
            mode: invocation.mode,
            is_read_only: invocation.mode == ToolMode::Read
                && !host_base::container::lacks_namespaces(),
            scratch,
        })
    }

    /// Applies the confinement. Runs between fork and exec, so it may only make system calls.
    pub(super) fn enter(&self) -> Result<(), Errno> {
        // Signals from the terminal of this process do not reach another session.
        rustix::process::setsid()?;
        if self.mode != ToolMode::Change {
            rustix::process::set_parent_process_death_signal(Some(Signal::KILL))?;
        }
        if self.is_read_only {
            remount_read_only()?;
        }
        if !self.is_system || self.is_read_only {
            // `ENOENT` would look like a missing program.
            rustix::process::chdir(self.root_path.as_c_str()).map_err(|_| Errno::STALE)?;
            if FileIdentity::of(&rustix::fs::stat(c".")?) != self.identity {
                return Err(Errno::STALE);
            }
        }
        if !self.is_system {
            own_root::enter()?;
        }
        if self.is_read_only {
            mount_temporary_directories();
            self.scratch.iter().try_for_each(ScratchOverlay::mount)?;
        }
        if !self.is_system {
            own_root::limit_rights()?;
        }
        rustix::process::chdir(c"/")
    }
}

/// Makes all file systems read-only for this process, in its own mount namespace.
fn remount_read_only() -> Result<(), Errno> {
    nix::sched::unshare(nix::sched::CloneFlags::CLONE_NEWNS)
        .map_err(|errno| Errno::from_raw_os_error(errno as i32))?;
    let private =
        rustix::mount::MountPropagationFlags::PRIVATE | rustix::mount::MountPropagationFlags::REC;
    rustix::mount::mount_change(c"/", private)?;
    mount_flags::make_read_only()
}

/// Mounts temporary file systems on directories that programs must write to. They disappear with
/// the process. Ignores missing directories.
fn mount_temporary_directories() {
    for directory in [c"/tmp", c"/var/tmp", c"/var/log", c"/run/lock"] {
        let flags = rustix::mount::MountFlags::NOSUID | rustix::mount::MountFlags::NODEV;
        let _ =
            rustix::mount::mount(c"tmpfs", directory, c"tmpfs", flags, Some(c"size=1g,mode=1777"));
    }
}

/// Directory with a temporary overlay, which disappears with the process.
struct ScratchOverlay {
    directory: CString,
    layers: [CString; 3],
    options: CString,
}

impl ScratchOverlay {
    fn of(number: usize, directory: &str) -> std::io::Result<Self> {
        let layer = format!("/tmp/{number}");
        let upper = format!("/tmp/{number}/upper");
        let work = format!("/tmp/{number}/work");
        let options = format!("lowerdir={directory},upperdir={upper},workdir={work}");
        let layers = [CString::new(layer)?, CString::new(upper)?, CString::new(work)?];
        Ok(Self { directory: CString::new(directory)?, layers, options: CString::new(options)? })
    }

    /// Mounts the overlay. Runs between fork and exec, so it may only make system calls. Skips a
    /// missing directory, and a symbolic link, whose target has its own overlay.
    fn mount(&self) -> Result<(), Errno> {
        let stat = rustix::fs::statat(
            rustix::fs::CWD,
            &self.directory,
            rustix::fs::AtFlags::SYMLINK_NOFOLLOW,
        );
        if !stat.is_ok_and(|stat| {
            rustix::fs::FileType::from_raw_mode(stat.st_mode) == rustix::fs::FileType::Directory
        }) {
            return Ok(());
        }
        for directory in &self.layers {
            rustix::fs::mkdir(directory, rustix::fs::Mode::RWXU)?;
        }
        let flags = rustix::mount::MountFlags::NOSUID | rustix::mount::MountFlags::NODEV;
        rustix::mount::mount(
            c"overlay",
            &self.directory,
            c"overlay",
            flags,
            Some(self.options.as_c_str()),
        )
    }
}
